//! Sealing keys, requests for access and lockdowns in scripts. Keys are numbers; what is declared is sealed under 0.

use std::time::Duration;

use holdfast_ops::incident::IncidentChange;
use holdfast_state::access::elevation::{AccessChange, AccessDecision, AccessWish};
use holdfast_state::access::sealed_parts::SealedPart;
use holdfast_state::access::sealing::{Resealed, SealingChange};
use holdfast_state::{Command, View};
use holdfast_types::AgentId;
use holdfast_types::id::IncidentId;
use holdfast_types::sealed::{Sealed, SealingKeyId};
use holdfast_types::spec::CheckKind;
use holdfast_types::zone::tsig::{TsigAlgorithm, TsigKey};

use crate::scenarios::parse::{Words, parse, service};

/// The verbs of [`command`].
pub(crate) const VERBS: [&str; 12] = [
    "ask",
    "grant",
    "deny",
    "revoke",
    "lock",
    "unlock",
    "commander",
    "holds",
    "seal_with",
    "reseal",
    "secret",
    "tsig",
];

fn key(number: &str) -> SealingKeyId {
    SealingKeyId([parse(number); 8])
}

fn sealed(secret: u8) -> Sealed {
    Sealed { key: key("0"), nonce: [0; 12], ciphertext: vec![secret; 32] }
}

/// `holds 1 0,1` (of agent 1), `seal_with 1`, `reseal 1 [unseen=7]` (without that secret), `tsig NAME`, `secret shop 7
/// pools=…` (a service whose check sends that secret), `commander 8 ben`, and those of [`access`].
pub(crate) fn command(words: &Words, view: &View) -> Command {
    match words.verb.as_str() {
        "holds" => {
            let (agent, keys) = (AgentId(parse(words.nth(0))), words.nth(1).split(',').map(key));
            Command::ChangeSealing(SealingChange::Hold { agent, keys: keys.collect() })
        }
        "seal_with" => Command::ChangeSealing(SealingChange::Use(key(words.nth(0)))),
        "reseal" => Command::ChangeSealing(SealingChange::Reseal(resealed(words, view))),
        "tsig" => {
            let key = TsigKey { algorithm: TsigAlgorithm::HmacSha256, secret: sealed(1) };
            Command::ApplyTsigKey { name: parse(words.nth(0)), key, replace: false }
        }
        "secret" => {
            let mut service = service(words);
            let CheckKind::Tcp(tcp) = &mut service.checks[0].kind else { panic!("it is no TCP") };
            tcp.send = sealed(parse(words.nth(1))).to_text().into_bytes();
            Command::ApplyService { service, if_revision: None }
        }
        "commander" => {
            let change =
                IncidentChange::Assign { role: "commander".into(), person: words.nth(1).into() };
            Command::ChangeIncident { id: IncidentId(parse(words.nth(0))), change }
        }
        _ => Command::ChangeAccess(access(words)),
    }
}

/// `ask ROLE [on=PLACE] [for=1h]`, `grant 7`, `deny 7`, `revoke 7`, `lock INCIDENT [for=1h]` and `unlock`.
fn access(words: &Words) -> AccessChange {
    let (lasting, reason) =
        (words.duration("for").unwrap_or(Duration::from_secs(3600)), "why".into());
    let review = |decision| AccessChange::Review {
        id: parse(words.nth(0)),
        decision,
        comment: String::new(),
    };
    match words.verb.as_str() {
        "ask" => {
            let on = words.key("on").map(str::to_owned).into_iter().collect();
            AccessChange::Request(AccessWish { role: parse(words.nth(0)), on, lasting, reason })
        }
        "grant" => review(AccessDecision::Approve),
        "deny" => review(AccessDecision::Deny),
        "revoke" => review(AccessDecision::Revoke),
        "lock" => AccessChange::Lock { incident: IncidentId(parse(words.nth(0))), lasting, reason },
        _ => AccessChange::Unlock { reason },
    }
}

fn resealed(words: &Words, view: &View) -> Vec<Resealed> {
    let unseen = words.key("unseen").map(|secret| sealed(parse(secret)).to_text());
    let anew = |old: String| {
        let new =
            Sealed { key: key(words.nth(0)), ..Sealed::from_text(&old).expect("it is sealed") };
        (old, new.to_text())
    };
    let object = |(name, parts): (String, Vec<SealedPart>)| {
        let seen =
            parts.iter().flat_map(SealedPart::texts).filter(|old| Some(old) != unseen.as_ref());
        Resealed { name, texts: seen.map(anew).collect() }
    };
    view.sealed_parts().into_iter().map(object).collect()
}

/// A line for each key under which something is sealed, and the serial of each zone.
pub(crate) fn shown(view: &View) -> Vec<String> {
    let keys = view.sealed_under().into_iter();
    let keys =
        keys.map(|(key, names)| format!("{}: {}", key.0[0], Vec::from_iter(names).join(" ")));
    let zones =
        view.answers.zones.iter().map(|(apex, zone)| format!("{apex} serial {}", zone.serial));
    keys.chain(zones).collect()
}

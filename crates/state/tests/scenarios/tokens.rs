//! API tokens in scripts. A command with `by=token:NAME` is sent with the token of that name.

use std::time::Duration;

use holdfast_state::Command;
use holdfast_state::access::api_tokens::{ApiToken, NewApiToken, TokenScope};
use holdfast_state::access::credentials::{CredentialChange, Revocation};
use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_types::hash::Hash;

use super::parse::{Words, parse};
use super::trace::START;

/// The verbs of [`command`].
pub(crate) const VERBS: [&str; 3] = ["token", "revoke_token", "revoke_certificate"];

/// Finds a token in the audit log, which still has it after it has ended.
pub(crate) fn named<'a>(records: &'a [Record], name: &str) -> &'a ApiToken {
    let tokens = records.iter().filter_map(|record| match &record.content.event {
        Event::ApiTokenChanged(change) => Some(&change.token),
        _ => None,
    });
    tokens.rev().find(|token| token.name == name).expect("the script created this token")
}

/// `token NAME allow=read,report [on=service/shop] for=1h [workload=ci] [certificate=1a]`,
/// `revoke_token NAME` or `revoke_certificate SERIAL [holder=user:ann]`.
pub(crate) fn command(words: &Words, records: &[Record]) -> Command {
    let text = |key| words.key(key).unwrap_or_default().to_owned();
    let list = |key| words.key(key).into_iter().flat_map(|items| items.split(','));
    let name = words.nth(0);
    Command::ChangeCredentials(match words.verb.as_str() {
        "token" => CredentialChange::CreateApiToken(NewApiToken {
            name: name.into(),
            workload: text("workload"),
            scope: TokenScope {
                allow: list("allow").map(parse).collect(),
                on: list("on").map(str::to_owned).collect(),
            },
            lasting: words.duration("for").unwrap_or_default(),
            digest: Hash::of(name.as_bytes()),
            certificate: text("certificate"),
        }),
        "revoke_token" => {
            CredentialChange::RevokeApiToken { id: named(records, name).id, reason: "lost".into() }
        }
        _ => {
            let (holder, until) =
                (text("holder").replace(':', " "), START + Duration::from_hours(24));
            let one = Revocation {
                serial: name.into(),
                holder,
                until,
                reason: "lost".into(),
                ..Revocation::default()
            };
            CredentialChange::Revoke { certificates: vec![one], if_revision: None }
        }
    })
}

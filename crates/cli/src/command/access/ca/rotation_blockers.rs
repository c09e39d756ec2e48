//! Conditions that block the next step of a CA rotation, including unresponsive members.

use holdfast_state::access::holder::{HolderRole, holder_role};
use holdfast_wire::tls::{CertificateFacts, TlsMaterial};

use super::rotate::Step;
use super::usage::{AgentUse, Usage, certificate_id};
use crate::humanize;

/// The two authorities of a rotation.
#[derive(Debug)]
pub(super) struct Authorities {
    pub(super) old: CertificateFacts,
    pub(super) new: CertificateFacts,
}

/// Who would be locked out by a step; `own` is the caller's certificate.
pub(super) fn obstacles(
    step: Step,
    authorities: &Authorities,
    usage: &Usage,
    own: Option<&TlsMaterial>,
) -> Vec<String> {
    let [old, new] = [&authorities.old, &authorities.new].map(|one| one.fingerprint.to_string());
    let revoked = usage.revocation_list();
    let of_agent = |agent: &AgentUse| {
        let is_old = agent.certificate.as_ref().is_some_and(|one| one.signer == old);
        let what = match step {
            _ if !agent.silence.is_empty() => agent.silence.as_str(),
            _ if !agent.trusts.contains(&new) => "does not trust the new CA",
            Step::Drop if is_old => "presents a certificate from the old CA",
            Step::Finish if agent.trusts.contains(&old) => "trusts the old CA",
            _ => return None,
        };
        let why = Some(&agent.problem).filter(|problem| !problem.is_empty());
        Some(format!(
            "{} {what}{}",
            agent.name,
            why.map_or(String::new(), |why| format!(" ({why})"))
        ))
    };
    let mut found: Vec<String> = usage.agents.iter().filter_map(of_agent).collect();
    if usage.agents.is_empty() {
        found.push("the agent returned an empty member list".to_owned());
    }
    if own.is_some_and(|own| !own.authorities().contains(&authorities.new)) {
        found.push("your own ca.pem lacks the new CA".to_owned());
    }
    if step == Step::Reissue {
        found.extend(usage.known.tokens.iter().map(|token| {
            let name = &token.name;
            format!("{name} has an open join token (holdfast cluster token --cancel --name {name})")
        }));
    }
    if step == Step::Drop {
        if own.is_some_and(|own| *own.signer() == authorities.old) {
            found.push("your own certificate is from the old CA".to_owned());
        }
        found.extend(usage.known.clients.iter().filter_map(|client| {
            let one = client.certificate.as_ref()?;
            let (holder, when) = (&one.holder, humanize::moment(client.connected_at_ms));
            (one.signer == old && !revoked.covers(certificate_id(one))).then(|| {
                format!("{holder} last connected with an old certificate, at {when} (renew or revoke it, or add --lock-out-clients)")
            })
        }));
    }
    found
}

/// Clients that could no longer reach an agent with a certificate from the new CA.
///
/// A connected client that reports lacking it always counts. `strict` adds those that report
/// nothing, and workloads that are not connected, such as a guard behind a partition.
pub(super) fn clients_lacking_new_ca(
    new: &CertificateFacts,
    usage: &Usage,
    own: Option<&TlsMaterial>,
    strict: bool,
) -> Vec<String> {
    let new = new.fingerprint.to_string();
    let revoked = usage.revocation_list();
    let mut found = Vec::new();
    for client in usage.known.clients.iter().filter(|client| !client.trusts.contains(&new)) {
        let Some(one) = &client.certificate else { continue };
        let is_own = own.is_some_and(|own| own.certificate().serial == one.serial);
        if is_own || revoked.covers(certificate_id(one)) {
            continue;
        }
        let holder = &one.holder;
        if client.connected && !client.trusts.is_empty() {
            found.push(format!("{holder} does not trust the new CA"));
        } else if strict && (client.connected || holder_role(holder) == Some(HolderRole::Workload))
        {
            found.push(format!(
                "{holder} has not confirmed that it trusts the new CA (if you gave it ca.pem, add \
                 --lock-out-clients)"
            ));
        }
    }
    found
}

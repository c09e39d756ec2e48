//! Asks every known agent before the client trusts a new CA.
//!
//! A removed voter keeps the CA key, so it can endorse a CA and present any identity. It can also
//! list its own ports as members, and so win a count. But it cannot answer at the addresses of the
//! real members, which is why one objection outweighs all confirmations.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::CertificateFacts;

use super::INTERVAL;
use crate::failure::Failure;
use crate::stubs::credentials;
use crate::{Client, Member, should_try_next_member};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reply {
    Confirms,
    Objects,
    /// It is unreachable, or no longer part of the cluster.
    Abstains,
}

/// Errors: an agent does not trust these CAs, or too few do.
pub(super) async fn confirm(
    client: &Client,
    new: &[&CertificateFacts],
    discovers: bool,
) -> Result<(), Failure> {
    let roster = client.roster();
    let members = client.members();
    // Without discovery, one address does not show that the cluster has only one member.
    let active = members.iter().filter(|one| !roster.demoted.contains(one)).count();
    let needed = if discovers && active <= 1 { 1 } else { 2 };
    let addresses = BTreeSet::from_iter(members.iter().chain(&roster.seen));
    let replies = addresses.into_iter().map(|address| async move {
        let reply = tokio::time::timeout(client.within(INTERVAL / 2), ask(client, address, new));
        (address.as_str(), reply.await.unwrap_or(Reply::Abstains))
    });
    decide(&join_all(replies).await, needed)
}

async fn ask(client: &Client, address: &str, new: &[&CertificateFacts]) -> Reply {
    let security = &client.connection().security;
    let Some(material) = security.material() else { return Reply::Abstains };
    let Ok(member) = Member::new(address, security) else { return Reply::Abstains };
    let channel = member.channel(security);
    let request = super::renewal::request(client, &material, true);
    let pem = match credentials(channel.clone()).renew_certificate(request).await {
        Ok(response) => response.into_inner().authorities,
        Err(status) if should_try_next_member(&status) => return Reply::Abstains,
        Err(_) => String::new(),
    };
    let trusted = CertificateFacts::all_in(pem.as_bytes(), "the response").unwrap_or_default();
    if new.iter().all(|one| trusted.contains(one)) {
        return Reply::Confirms;
    }
    // A removed agent that was left running must not block every later rotation.
    let is_outside = |report: &pb::GetClusterResponse| {
        !report.quorum
            || report.dismissed
            || material.identity().cluster.as_ref() != Some(&report.cluster)
    };
    match client.describe(channel).await {
        Ok(report) if is_outside(report.get_ref()) => Reply::Abstains,
        _ => Reply::Objects,
    }
}

fn decide(replies: &[(&str, Reply)], needed: usize) -> Result<(), Failure> {
    let with = |wanted| {
        let matching = replies.iter().filter(|(_, reply)| *reply == wanted);
        Vec::from_iter(matching.map(|(address, _)| *address))
    };
    let objecting = with(Reply::Objects);
    let why = if !objecting.is_empty() {
        format!("the CA is missing at {}", objecting.join(", "))
    } else if with(Reply::Confirms).len() < needed {
        "no second agent confirms it".to_owned()
    } else {
        return Ok(());
    };
    Err(Failure::error(format!(
        "an agent offers a new CA, but {why}; if you are rotating the CA, copy ca.pem to every \
         agent, or to this client"
    )))
}

#[cfg(test)]
mod tests {
    use super::Reply::{Abstains, Confirms, Objects};
    use super::*;

    #[test]
    fn one_objection_outweighs_a_majority_and_silence_confirms_nothing() {
        for (replies, is_trusted) in [
            ([Confirms, Confirms, Abstains], true),
            ([Confirms, Confirms, Objects], false),
            ([Confirms, Abstains, Abstains], false),
        ] {
            assert_eq!(
                decide(&replies.map(|one| ("a", one)), 2).is_ok(),
                is_trusted,
                "{replies:?}"
            );
        }
    }
}

//! Refers questions about another region's zone to the agents of that region.
//!
//! A copy of that zone misses the region's failovers during a partition, and has none of its leases.
//! So resolvers always get the parent's delegation, and have it before a partition begins. Clients
//! that ask for recursion follow no referral, and get the copy unless it needs a lease.

use std::sync::Arc;

use holdfast_failover::answer::{self, Answer, AnswerData, Code, Kind};
use holdfast_failover::steer::Client;
use holdfast_types::DnsName;
use holdfast_types::spec::RecordData;

use crate::view::publish::Published;

/// Ends an answer with a referral where it enters a delegated zone. `None` if it enters none.
pub(super) fn referral_for_resolver(
    published: &Arc<Published>,
    copy: &Answer,
    name: &DnsName,
    kind: Kind,
    client: &Client,
) -> Option<Answer> {
    // Secondaries read the serial before they transfer the copy.
    if !published.is_joined() || kind == Kind::SOA && published.answers().zones.contains_key(name) {
        return None;
    }
    if published.is_name_delegated(&name.to_wire()) {
        return referral_from_parent(published, name, kind, client);
    }
    if copy.code == Code::ServerFailure {
        // A failure has none of the CNAMEs that led to it.
        return referral_from_parent(published, name, kind, client);
    }
    if matches!(kind, Kind::CNAME | Kind::ANY) {
        return None;
    }
    let (last, target) = copy.answers.iter().enumerate().find_map(|(place, record)| {
        let AnswerData::Record(RecordData::Cname(target)) = &record.data else { return None };
        published.is_name_delegated(&target.to_wire()).then_some((place, target))
    })?;
    let answers = copy.answers[..=last].to_vec();
    let mut leased = copy.leased.clone();
    leased.retain(|name| answers.iter().any(|record| record.name == *name));
    Some(Answer {
        authoritative: true,
        answers,
        scope: copy.scope,
        lease: copy.lease,
        leased,
        ..referral_from_parent(published, target, kind, client)?
    })
}

/// Returns the parent's referral in place of an answer whose lease this agent can never hold.
pub(super) fn referral_to_region(
    published: &Arc<Published>,
    withheld: &Answer,
    name: &DnsName,
    kind: Kind,
    client: &Client,
) -> Option<Answer> {
    // Resolvers stop asking a server that refers them to itself.
    let is_foreign =
        |name: &DnsName| published.lane_of(&name.to_wire()).is_some_and(|lane| lane.is_foreign());
    if !withheld.leased.iter().all(is_foreign) {
        return None;
    }
    referral_from_parent(published, name, kind, client)
}

/// Returns the global group's own answer, if that is a referral.
fn referral_from_parent(
    published: &Arc<Published>,
    name: &DnsName,
    kind: Kind,
    client: &Client,
) -> Option<Answer> {
    let referral = answer::answer(published.global()?.answers(), name, kind, client);
    let refers = referral.authority.iter().any(|record| record.data.kind() == Kind::NS);
    (refers && referral.leased.is_empty()).then_some(referral)
}

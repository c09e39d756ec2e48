//! Refers questions for another region's exclusive names to the agents of that region.
//!
//! Every agent answers a region's zone from its copy, so resolvers that come through the parent zone
//! never see the delegation. But only the region's own agents can hold its leases.

use holdfast_failover::answer::{self, Answer, Kind};
use holdfast_failover::steer::Client;
use holdfast_types::DnsName;

use crate::view::publish::Published;

/// Returns the parent's referral in place of an answer whose lease this agent can never hold.
pub(super) fn to_region(
    published: &std::sync::Arc<Published>,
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
    // The global lane answers the root, which lies in no zone.
    let global = published.lane_of(&[0])?;
    let referral = answer::answer(global.answers(), name, kind, client);
    let refers = referral.authority.iter().any(|record| record.data.kind() == Kind::NS);
    (refers && referral.leased.is_empty()).then_some(referral)
}

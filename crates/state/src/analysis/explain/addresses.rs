//! Explains what the clients of each address family get, and what host names resolve to.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::decision::Basis;
use holdfast_failover::intent::Intent;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::logic_version::CNAME_FLATTENING;
use holdfast_types::spec::AddressFamily;

use super::{Reason, agent_name};
use crate::analysis::eligibility::ServiceWithOverrides;
use crate::view::View;

/// Returns a node for each family, if the service has both or one fails.
pub(super) fn families(status: &ServiceStatus, records: &[Intent]) -> Vec<Reason> {
    let (selection, hosts) = (&status.selection, &status.hosts);
    let is_declared =
        |family| status.spec.endpoints().any(|(_, one)| hosts.has(&one.address, family));
    let is_resolved = selection.served.iter().any(|one| !hosts.ips(&one.address).is_empty());
    if selection.family.is_none()
        && !(is_resolved && AddressFamily::ALL.into_iter().all(is_declared))
    {
        return Vec::new();
    }
    let failing = status.failing_family();
    let reason = |family: AddressFamily| {
        let served = selection.served_to(family, hosts);
        let served: Vec<String> =
            served.map(|one| format!("{}/{}", one.pool, one.endpoint)).collect();
        let waits = blocked_move(status, family).filter(|_| failing == Some(family));
        let has_recovered = selection
            .served_to(family, hosts)
            .all(|one| status.endpoint(&one.endpoint).is_some_and(|it| it.verdict == Verdict::Up));
        let (outcome, why) = match selection.separate(family) {
            _ if served.is_empty() && waits.is_some() => ("down", "no address"),
            _ if served.is_empty() && failing == Some(family) && status.is_any_up(family) => {
                ("down", "no address: an override or a rule excludes their healthy endpoints")
            }
            _ if served.is_empty() && failing == Some(family) => {
                ("down", "no address: no endpoint can serve them")
            }
            _ if served.is_empty() && is_any_excluded(status, records, family) => {
                ("excluded", "no address: overrides exclude their endpoints")
            }
            _ if served.is_empty() => ("none", "no address: no served endpoint has one"),
            _ if selection.basis == Basis::AllDown && has_recovered => {
                ("last_resort", ", by the all_down policy")
            }
            _ if failing == Some(family) || selection.basis == Basis::AllDown => {
                ("down", ", found down")
            }
            Some(answer) if answer.pool.is_some() => {
                ("failed_over", ", because the active pool cannot serve them")
            }
            Some(_) => ("last_resort", ", because nothing else can serve them"),
            None => ("served", ""),
        };
        let waits = waits.unwrap_or_default();
        let text = format!("{family} clients get {}{why}{waits}", served.join(", "));
        Reason::new("family", outcome, text).fact("family", family.label())
    };
    AddressFamily::ALL.map(reason).into()
}

/// Returns `true` if an override drains or forces down an endpoint of this family in a pool that serves.
fn is_any_excluded(status: &ServiceStatus, records: &[Intent], family: AddressFamily) -> bool {
    let service = ServiceWithOverrides { status, records };
    let active = status.selection.active.as_ref();
    status
        .spec
        .endpoints()
        .filter(|(pool, _)| active.is_none_or(|active| *active == pool.name))
        .filter(|(_, endpoint)| status.hosts.has(&endpoint.address, family))
        .any(|(pool, endpoint)| service.is_excluded(&pool.name, &endpoint.name))
}

/// Returns a clause about the blocked move that would give a family a working address.
fn blocked_move(status: &ServiceStatus, family: AddressFamily) -> Option<String> {
    let blocked = status.blocked.as_ref()?;
    let wanted = &blocked.wanted;
    let reason = blocked.reason.explanation();
    let pool = &wanted.served_to(family, &status.hosts).next()?.pool;
    let helps = wanted.basis != Basis::AllDown && !wanted.is_all_down_in(family);
    helps.then(|| format!(": their move to pool {pool} is blocked, because {reason}"))
}

/// Returns a node for each host name.
pub(super) fn hosts(view: &View, status: &ServiceStatus) -> Vec<Reason> {
    let names = status.spec.host_names().filter(|_| view.answers.logic_version >= CNAME_FLATTENING);
    let reason = |name| {
        let Some(host) = status.hosts.0.get(name) else {
            let text =
                format!("no agent has resolved {name}; check the name and the agents' resolvers");
            return Reason::new("host_name", "unresolved", text);
        };
        let addresses = Vec::from_iter(host.addresses.iter().map(ToString::to_string)).join(", ");
        let (outcome, text) = match host.agent.map(|agent| agent_name(view, agent)) {
            Some(agent) => ("resolved", format!("{name} resolves to {addresses} at {agent}")),
            None => (
                "stale",
                format!("no agent can resolve {name}; its last addresses are {addresses}"),
            ),
        };
        Reason::new("host_name", outcome, text)
    };
    BTreeSet::from_iter(names).into_iter().map(reason).collect()
}

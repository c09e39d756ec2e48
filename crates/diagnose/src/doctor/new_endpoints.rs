//! Identifies endpoints that are too new to have a verdict, which is not a fault.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use holdfast_wire::pb::v1 as pb;

use super::services;
use crate::{Facts, Finding};

/// The maximum number of services to inspect; the others count as established.
const MAX_INSPECTED_SERVICES: usize = 20;
/// The time for a probe result to reach the leader. Agents report once a second by default.
const REPORTED_WITHIN_MS: u64 = 2_000;

/// Separates the services that only wait for the first results of new endpoints from the others.
pub(super) async fn partition_services_by_new_endpoints(
    facts: &Facts,
    overview: &pb::GetStatusResponse,
) -> (BTreeSet<String>, Vec<pb::ServiceLine>) {
    let now = facts.now.0.max(overview.at_ms);
    let unknown =
        overview.services.iter().filter(|line| services::has_only_unknown_endpoints(line));
    let asked = unknown.take(MAX_INSPECTED_SERVICES).map(|line| async move {
        let stored = facts.service(&line.id).await?;
        is_awaiting_first_probe(&stored, now).then(|| line.id.clone())
    });
    let new: BTreeSet<String> = join_all(asked).await.into_iter().flatten().collect();
    let others = overview.services.iter().filter(|line| !new.contains(&line.id));
    let others = others.cloned().collect();
    (new, others)
}

pub(super) fn finding(new: &BTreeSet<String>) -> Option<Finding> {
    let names: Vec<&str> = new.iter().map(String::as_str).collect();
    let text = format!(
        "new endpoints are waiting for their first probe or heartbeat: {}",
        names.join(", ")
    );
    (!new.is_empty()).then(|| Finding::ok("services", text))
}

/// Returns `true` if no endpoint of unknown health is overdue for its first result.
fn is_awaiting_first_probe(stored: &pb::ServiceEntry, now: u64) -> bool {
    let checks = stored.spec.iter().flat_map(|spec| &spec.checks);
    let grace_ms = checks.map(first_probe_grace_ms).max().unwrap_or(0);
    let endpoints = stored.status.iter().flat_map(|status| &status.endpoints);
    let mut unknown = endpoints.filter(|one| one.verdict() == pb::Verdict::Unknown);
    unknown.all(|one| now.saturating_sub(one.since_ms) <= grace_ms)
}

/// Returns how long a check may take to produce its first result.
fn first_probe_grace_ms(check: &pb::Check) -> u64 {
    let first = if let Some(pb::check::Kind::Heartbeat(heartbeat)) = &check.kind {
        heartbeat.ttl_ms
    } else {
        let probes = u64::from(check.rise.max(check.fall));
        let each = check.confirm_ms.max(check.timeout_ms);
        check.interval_ms.saturating_add(probes.saturating_mul(each))
    };
    first.saturating_add(REPORTED_WITHIN_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(kind: pb::check::Kind, since: &[u64]) -> pb::ServiceEntry {
        let check = pb::Check {
            interval_ms: 5_000,
            timeout_ms: 1_000,
            confirm_ms: 500,
            rise: 2,
            fall: 3,
            kind: Some(kind),
            ..pb::Check::default()
        };
        let endpoint = |since_ms: &u64| pb::EndpointStatus {
            verdict: pb::Verdict::Unknown.into(),
            since_ms: *since_ms,
            ..pb::EndpointStatus::default()
        };
        let endpoints = since.iter().map(endpoint).collect();
        pb::ServiceEntry {
            spec: Some(pb::Service { checks: vec![check], ..pb::Service::default() }),
            status: Some(pb::ServiceStatus { endpoints, ..pb::ServiceStatus::default() }),
            ..pb::ServiceEntry::default()
        }
    }

    #[test]
    fn an_endpoint_is_new_until_its_first_probes_or_its_heartbeat_are_due() {
        let tcp = || pb::check::Kind::Tcp(pb::TcpCheck::default());
        let beats = || pb::check::Kind::Heartbeat(pb::HeartbeatCheck { ttl_ms: 3_000 });
        let at = 100_000;
        for (kind, due) in [(tcp(), 5_000 + 3 * 1_000), (beats(), 3_000)] {
            let stored = stored(kind, &[at]);
            let due = at + due + REPORTED_WITHIN_MS;
            assert!(
                is_awaiting_first_probe(&stored, at + 1_000)
                    && is_awaiting_first_probe(&stored, due)
            );
            assert!(!is_awaiting_first_probe(&stored, due + 1));
        }
        let mixed = stored(beats(), &[at, at - 60_000]);
        assert!(!is_awaiting_first_probe(&mixed, at), "one of them is old");
    }

    #[test]
    fn services_that_are_waited_for_are_no_fault() {
        assert_eq!(finding(&BTreeSet::new()), None);
        let described = finding(&BTreeSet::from(["shop".to_owned()]));
        let text = "new endpoints are waiting for their first probe or heartbeat: shop";
        assert_eq!(described, Some(Finding::ok("services", text)));
    }
}

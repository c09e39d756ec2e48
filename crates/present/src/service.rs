//! The state of a service, and its parts in words.

use holdfast_types::spec::CheckKind;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::{humanize, summary};

/// Most acknowledged alerts that the notes of a service name.
const MAX_ACKNOWLEDGED: usize = 2;

/// Most failing checks, and most flapping endpoints, that are named.
const MAX_NAMES: usize = 2;

/// The endpoints by the states that count; an older agent tells their verdicts alone.
pub fn counted(line: &pb::ServiceLine) -> pb::EndpointCounts {
    let pb::ServiceLine { up, down, unknown, served_down, .. } = *line;
    line.counted.unwrap_or(pb::EndpointCounts { up, down, unknown, forced: 0, served_down })
}

/// The state of a service: `up`, `degraded`, `down`, `refused` or `unknown`.
pub fn state(line: &pb::ServiceLine) -> &'static str {
    let counted = counted(line);
    // A force-up hides a failure from the counts, but clients may still meet it.
    let served_down = counted.served_down.max(line.served_down);
    match line.basis() {
        _ if line.refused => "refused",
        _ if line.writer.as_ref().is_some_and(|writer| !writer.outage.is_empty()) => "down",
        // Whatever else is up: clients are sent to nothing that lives, as an override may want it.
        _ if line.served > 0 && served_down + line.served_standbys >= line.served => "down",
        _ if line.failing_family() == pb::AddressFamily::Ipv4 => "down",
        _ if summary::pending_deliveries(line).any(|it| it.empty) => "down",
        _ if summary::pending_deliveries(line)
            .any(|it| it.served > 0 && it.served_down == it.served) =>
        {
            "down"
        }
        // A brake, such as observe mode, keeps the answer of an outage after something is up again.
        pb::Basis::AllDown if counted.up == 0 => "down",
        pb::Basis::Unjudged | pb::Basis::Unspecified => "unknown",
        _ if line.several_primaries || !strain(line).is_empty() => "degraded",
        _ if served_down > 0 || counted.down > 0 || line.stale || line.partial => "degraded",
        _ if summary::pending_deliveries(line).any(|it| it.behind) => "degraded",
        _ if !line.unresolved.is_empty() => "degraded",
        _ if line.writer.as_ref().is_some_and(|writer| !writer.behind.is_empty()) => "degraded",
        _ if line.writer.as_ref().is_some_and(|it| !it.failing_guards.is_empty()) => "degraded",
        _ => "up",
    }
}

/// Describes the acknowledged alerts of a service.
fn acknowledgements(line: &pb::ServiceLine, now: u64) -> Vec<String> {
    let taken = line.acknowledged.iter();
    let taken = taken.filter_map(|alert| Some((&alert.key, alert.acknowledged.as_ref()?)));
    let taken = taken.map(|(key, one)| format!("{key} {}", humanize::acknowledged(one, now)));
    let mut notes: Vec<String> = taken.take(MAX_ACKNOWLEDGED).collect();
    if line.acknowledged.len() > MAX_ACKNOWLEDGED {
        notes.push(format!("{} more acknowledged", line.acknowledged.len() - MAX_ACKNOWLEDGED));
    }
    notes
}

/// Says in a few words what a blocked traffic change is waiting for.
pub fn blocked_change_note(line: &pb::ServiceLine, now_ms: u64) -> Option<String> {
    use pb::BlockReason as Reason;
    let left = humanize::time_left(line.blocked_until_ms, now_ms);
    let when = left.map_or_else(|| "pending".to_owned(), |left| format!("in {left}"));
    Some(match line.blocked() {
        Reason::Unspecified => return None,
        Reason::HoldDown => format!("failback {when}"),
        Reason::Cooldown => format!("traffic change {when} (cooldown)"),
        Reason::WarmUp => format!("traffic change {when} (new leader warming up)"),
        Reason::ServiceBudget => "failover budget used up".into(),
        Reason::GroupBudget => "cluster failover budget used up".into(),
        Reason::RemovalBudget => "endpoint removal limit reached".into(),
        Reason::Panic => "panic threshold reached".into(),
        Reason::Paused => "traffic change blocked while paused".into(),
        Reason::ObserveMode => "would move traffic if enforced".into(),
        Reason::ManualFailback => "ready for manual failback".into(),
        Reason::ManualMode => "needs a manual failover".into(),
        Reason::Maintenance => "failback after maintenance".into(),
        Reason::Approval => "failover needs approval".into(),
        Reason::CrossRegion => "cross-region failover needs approval".into(),
        Reason::Capacity => "failover needs approval (no headroom)".into(),
        Reason::Switchover => "waiting for a switchover".into(),
        Reason::AwaitsPlan => "waiting for its recovery plan".into(),
        Reason::SafetyRule => "failover blocked by a safety rule".into(),
    })
}

/// Everything that is unusual about a service, in one line; `-` if nothing is.
pub fn notes(line: &pb::ServiceLine, now: u64) -> String {
    let mut notes = acknowledgements(line, now);
    notes.extend(blocked_change_note(line, now));
    notes.extend(
        line.failing_family.map(|it| format!("{} clients are not served", humanize::family(it))),
    );
    notes.extend(line.family.as_ref().and_then(humanize::family_pool));
    notes.extend(humanize::roles(line));
    notes.extend(strain(line));
    if !line.expired_leases.is_empty() {
        notes.push(format!("lease {} expired", humanize::first(&line.expired_leases, 2)));
    }
    if !line.unresolved.is_empty() {
        notes.push(format!("cannot resolve {}", humanize::first(&line.unresolved, 2)));
    }
    notes.extend(line.authorization.as_ref().map(humanize::writer));
    if let Some(writer) = &line.writer {
        notes.extend((!writer.diagnosis.is_empty()).then(|| writer.diagnosis.clone()));
        notes.extend(
            writer.failing_guards.iter().map(|name| format!("the guard's hook fails on {name}")),
        );
        let is_refused =
            line.blocked() == pb::BlockReason::Switchover && !writer.refusal.is_empty();
        notes.extend(is_refused.then(|| writer.refusal.clone()));
        let lasted = humanize::duration(now.saturating_sub(writer.outage_since_ms));
        notes.extend(
            (!writer.outage.is_empty())
                .then(|| format!("no writes for {lasted}: {}", writer.outage)),
        );
        notes.extend(
            writer
                .behind
                .iter()
                .filter(|_| !is_refused)
                .map(|name| format!("{name} has not rejoined")),
        );
    }
    notes.extend(summary::notes(line, now));
    notes.extend(line.rerouted.iter().map(|region| format!("region {region} is rerouted")));
    let counted = counted(line);
    if counted.forced > 0 {
        notes.push(format!("{} forced", humanize::count(counted.forced as usize, "endpoint")));
    }
    if line.served_down > 0 {
        let is_forced_up = counted.served_down < line.served_down;
        let health = if is_forced_up { "failing their checks" } else { "down" };
        notes.push(if line.served_down == line.served {
            format!("all endpoints in DNS are {health}")
        } else {
            format!("{} of {} endpoints in DNS are {health}", line.served_down, line.served)
        });
    }
    if !line.unjudged.is_empty() {
        let mut checks: Vec<&str> = line.unjudged.iter().map(|one| one.check.as_str()).collect();
        checks.dedup();
        notes.push(format!("cannot evaluate check {}", humanize::first(&checks, MAX_NAMES)));
    }
    if line.stale {
        notes.push("stale health status".to_owned());
    }
    if line.partial {
        notes.push("observers disagree".to_owned());
    }
    if notes.is_empty() { "-".to_owned() } else { notes.join(", ") }
}

/// Describes failing checks that cause no failover, flapping, and a lack of capacity.
pub fn strain(line: &pb::ServiceLine) -> Vec<String> {
    let failing = line.failing_checks.iter().take(MAX_NAMES);
    let mut notes: Vec<String> = failing.map(|one| one.summary.clone()).collect();
    if line.failing_checks.len() > MAX_NAMES {
        notes.push(humanize::count(line.failing_checks.len() - MAX_NAMES, "more failing check"));
    }
    if !line.flapping.is_empty() {
        notes.push(format!("{} flapping", humanize::first(&line.flapping, MAX_NAMES)));
    }
    notes.extend((line.basis() == pb::Basis::Spill).then(|| "spilling over".to_owned()));
    notes.extend(line.capacity_percent.map(|it| format!("capacity for {it}% of the traffic")));
    notes
}

/// The name of a service's policy.
pub fn policy(spec: &pb::Service) -> &'static str {
    match spec.policy.as_ref().and_then(|policy| policy.policy.as_ref()) {
        Some(pb::policy::Policy::Failover(_)) => "failover",
        Some(pb::policy::Policy::Weighted(_)) => "weighted",
        Some(pb::policy::Policy::Multivalue(_)) => "multivalue",
        Some(pb::policy::Policy::Sticky(_)) => "sticky",
        Some(pb::policy::Policy::Geo(_)) => "geo",
        Some(pb::policy::Policy::Nearest(_)) => "nearest",
        None => "-",
    }
}

/// The address of an endpoint with its port.
pub fn address(endpoint: &pb::Endpoint) -> String {
    use pb::endpoint::Address;
    match &endpoint.address {
        Some(Address::Ip(ip)) if ip.contains(':') => format!("[{ip}]:{}", endpoint.port),
        Some(Address::Ip(host) | Address::HostName(host)) => format!("{host}:{}", endpoint.port),
        None => "-".to_owned(),
    }
}

/// The kind of a check.
pub fn kind(check: &pb::Check) -> &'static str {
    let kind = check.kind.clone().and_then(|kind| CheckKind::from_proto(kind).ok());
    kind.map_or("-", |kind| kind.label())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_down_counts_down_to_the_failback() {
        let line = pb::ServiceLine {
            blocked: pb::BlockReason::HoldDown.into(),
            blocked_until_ms: Some(300_000),
            ..Default::default()
        };
        assert_eq!(notes(&line, 20_000), "failback in 4m40s");
        assert_eq!(notes(&line, 400_000), "failback pending");
    }

    #[test]
    fn a_manual_failover_shows_its_author_and_expiry() {
        let record = Some(pb::OverrideRecord {
            source: pb::OverrideSource::Failover.into(),
            pools: vec!["us".into()],
            actor: "ann".into(),
            expires_at_ms: Some(86_400_000),
            ..Default::default()
        });
        let overrides = vec![pb::OverrideSummary { record, ..Default::default() }];
        let summary = Some(pb::ServiceSummary { overrides, ..Default::default() });
        let line = pb::ServiceLine { summary, ..Default::default() };
        assert_eq!(notes(&line, 0), "manual failover to us by ann (expires in 24h)");
    }

    #[test]
    fn a_name_without_records_at_a_provider_is_down() {
        let delivery = pb::DeliverySummary {
            provider: "corp".into(),
            behind: true,
            cause: pb::LagCause::Rejected.into(),
            empty: true,
            ..Default::default()
        };
        let summary = Some(pb::ServiceSummary { deliveries: vec![delivery], ..Default::default() });
        let line =
            pb::ServiceLine { basis: pb::Basis::Healthy.into(), summary, ..Default::default() };
        assert_eq!(state(&line), "down");
        assert_eq!(notes(&line, 0), "provider corp has no address (rejected)");
    }

    #[test]
    fn a_lagging_provider_decides_the_state_and_is_named() {
        for (served_down, expected) in [(0, "degraded"), (1, "degraded"), (2, "down")] {
            let delivery = pb::DeliverySummary {
                provider: "corp".into(),
                behind: true,
                cause: pb::LagCause::Rejected.into(),
                pools: vec!["eu".into()],
                served: 2,
                served_down,
                ..Default::default()
            };
            let summary =
                Some(pb::ServiceSummary { deliveries: vec![delivery], ..Default::default() });
            let line =
                pb::ServiceLine { basis: pb::Basis::Healthy.into(), summary, ..Default::default() };
            assert_eq!(state(&line), expected);
            assert_eq!(notes(&line, 0), "provider corp still answers eu (rejected)");
        }
    }

    #[test]
    fn a_forced_up_endpoint_that_fails_its_checks_counts_against_the_state() {
        let counted = Some(pb::EndpointCounts { up: 2, forced: 1, ..Default::default() });
        let basis = pb::Basis::Ordered.into();
        let line = pb::ServiceLine { basis, counted, served_down: 1, ..Default::default() };
        assert_eq!(state(&pb::ServiceLine { served: 2, ..line.clone() }), "degraded");
        assert_eq!(state(&pb::ServiceLine { served: 1, ..line }), "down");
    }

    #[test]
    fn a_service_whose_observers_abstain_is_not_up() {
        let line =
            pb::ServiceLine { basis: pb::Basis::Healthy.into(), up: 2, ..Default::default() };
        assert_eq!(state(&line), "up");
        assert_eq!(state(&pb::ServiceLine { stale: true, ..line }), "degraded");
    }
}

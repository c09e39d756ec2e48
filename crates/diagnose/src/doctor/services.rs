//! Reports unhealthy services, and services that could not fail over.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use holdfast_failover::sample::Failure;
use holdfast_present::humanize;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::{Facts, Finding, Level};

/// The maximum number of names in a finding.
const MAX_NAMED: usize = 5;

/// What is wrong with a service, the worst first.
const FAULTS: [(ServiceFault, Level, &str); 13] = [
    (ServiceFault::NoWriter, Level::Bad, "no endpoint accepts writes"),
    (ServiceFault::NoPrimary, Level::Bad, "clients cannot reach a primary"),
    (ServiceFault::NothingUp, Level::Bad, "no endpoint is healthy"),
    (
        ServiceFault::ServesDead,
        Level::Bad,
        "clients are sent to an endpoint that is down, though another is up",
    ),
    (
        ServiceFault::Undecidable,
        Level::Bad,
        "too few observers have a check result, so a failure could not be detected",
    ),
    (ServiceFault::GuardHook, Level::Bad, "a guard is missing or cannot run the switchover hook"),
    (
        ServiceFault::SeveralPrimaries,
        Level::Warning,
        "several endpoints are primaries, and their data may diverge",
    ),
    (ServiceFault::HeldBack, Level::Warning, "an automatic failover or failback is held back"),
    (ServiceFault::Partial, Level::Warning, "observers disagree on endpoint health"),
    (ServiceFault::Down, Level::Warning, "endpoints are down"),
    (ServiceFault::Unknown, Level::Warning, "endpoints have no probe result or heartbeat yet"),
    (ServiceFault::Behind, Level::Warning, "standbys are lagging or have not rejoined"),
    (
        ServiceFault::LeaseExpired,
        Level::Warning,
        "a self-registered endpoint has stopped renewing its lease",
    ),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ServiceFault {
    NoWriter,
    NoPrimary,
    NothingUp,
    ServesDead,
    Undecidable,
    GuardHook,
    SeveralPrimaries,
    HeldBack,
    Partial,
    Down,
    Unknown,
    Behind,
    LeaseExpired,
}

/// Reports global and scoped pauses of automation.
pub(super) fn check_automation_pauses(overview: &pb::GetStatusResponse) -> Vec<Finding> {
    let all = overview.pause.iter().map(|pause| {
        let until = humanize::moment(pause.expires_at_ms);
        let text =
            format!("automation is PAUSED by {} until {until}: nothing fails over", pause.actor);
        Finding::warning("services", text, "holdfast resume")
    });
    let parts = overview.pauses.iter().take(MAX_NAMED).map(|one| {
        let (text, resume) = humanize::part_pause(one);
        Finding::warning("services", text, resume)
    });
    all.chain(parts).collect()
}

/// Why an endpoint of a service is down, by service.
pub(super) type Causes = BTreeMap<String, String>;

/// Looks up why endpoints are down, for the first few affected services.
pub(super) async fn causes(facts: &Facts, services: &[pb::ServiceLine]) -> Causes {
    let down = services.iter().filter(|line| line.down > 0).take(MAX_NAMED);
    let asked = down.map(|line| async move {
        let stored = facts.service(&line.id).await?;
        Some((line.id.clone(), cause(&stored.status?)?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

fn cause(status: &pb::ServiceStatus) -> Option<String> {
    let mut down = status.endpoints.iter().filter(|one| one.verdict() == pb::Verdict::Down);
    let endpoint = down.next()?;
    let required =
        || endpoint.checks.iter().filter(|it| it.effect() == pb::CheckEffect::Unspecified);
    let mut opinions = required().flat_map(|check| &check.opinions);
    let why = opinions.find_map(|opinion| Failure::from_proto(opinion.failure.clone()?).ok());
    let is_silent =
        |check: &pb::CheckStatus| check.verdict() == pb::Verdict::Down && check.opinions.is_empty();
    let why = match why {
        Some(why) => format!(": {why}"),
        None if required().any(is_silent) => ": no heartbeats are arriving".to_owned(),
        None => String::new(),
    };
    let more = match down.count() {
        0 => String::new(),
        more => format!("; {more} more down"),
    };
    Some(format!("{}{why}{more}", endpoint.endpoint))
}

/// Groups the services by their worst fault.
pub(super) fn check(services: &[pb::ServiceLine], causes: &Causes) -> Vec<Finding> {
    let findings: Vec<Finding> =
        FAULTS.iter().filter_map(|fault| finding(services, *fault, causes)).collect();
    if findings.is_empty() {
        let text = format!("{}, all endpoints up", humanize::count(services.len(), "service"));
        return vec![Finding::ok("services", text)];
    }
    findings
}

/// The services that have this fault and no worse one.
fn finding(
    services: &[pb::ServiceLine],
    (fault, level, what): (ServiceFault, Level, &str),
    causes: &Causes,
) -> Option<Finding> {
    let affected =
        services.iter().filter(|line| worst_fault(line) == Some(fault)).map(|line| &line.id);
    let first = affected.clone().next()?;
    let affected: Vec<String> = affected
        .map(|id| causes.get(id).map_or_else(|| id.clone(), |cause| format!("{id} ({cause})")))
        .collect();
    let text = format!("{what}: {}", humanize::first(&affected, MAX_NAMED));
    let next = format!("holdfast service explain {first}");
    Some(Finding { level, check: "services", text, next: Some(next) })
}

/// Returns `true` if the block will not clear soon. Pauses are reported separately.
fn needs_operator(blocked: pb::BlockReason) -> bool {
    use pb::BlockReason::{
        Approval, AwaitsPlan, Capacity, Cooldown, CrossRegion, GroupBudget, HoldDown, Maintenance,
        ManualFailback, ManualMode, ObserveMode, Panic, Paused, RemovalBudget, SafetyRule,
        ServiceBudget, Switchover, Unspecified, WarmUp,
    };
    match blocked {
        Cooldown | GroupBudget | ManualFailback | ObserveMode | ServiceBudget => true,
        Approval | AwaitsPlan | ManualMode | SafetyRule | Switchover => true,
        Capacity | CrossRegion | Panic | RemovalBudget => true,
        HoldDown | Maintenance | Paused | Unspecified | WarmUp => false,
    }
}

pub(super) fn has_only_unknown_endpoints(line: &pb::ServiceLine) -> bool {
    worst_fault(line) == Some(ServiceFault::Unknown)
}

fn worst_fault(line: &pb::ServiceLine) -> Option<ServiceFault> {
    if line.writer.as_ref().is_some_and(|writer| !writer.outage.is_empty()) {
        return Some(ServiceFault::NoWriter);
    }
    if line.no_primary || line.served > 0 && line.served_standbys == line.served {
        return Some(ServiceFault::NoPrimary);
    }
    let serves_dead = line.served_down > 0
        || holdfast_present::summary::pending_deliveries(line).any(|it| it.served_down > 0);
    // A guardrail can keep the all-down answer after an endpoint has recovered.
    if line.basis() == pb::Basis::AllDown && (line.up == 0 || line.refused) {
        Some(ServiceFault::NothingUp)
    } else if serves_dead && line.up > 0 {
        Some(ServiceFault::ServesDead)
    } else if line.stale {
        Some(ServiceFault::Undecidable)
    } else if line.writer.as_ref().is_some_and(|writer| !writer.failing_guards.is_empty()) {
        Some(ServiceFault::GuardHook)
    } else if line.several_primaries {
        Some(ServiceFault::SeveralPrimaries)
    } else if needs_operator(line.blocked()) {
        Some(ServiceFault::HeldBack)
    } else if line.partial {
        Some(ServiceFault::Partial)
    } else if line.down > 0 {
        Some(ServiceFault::Down)
    } else if line.unknown > 0 {
        Some(ServiceFault::Unknown)
    } else {
        let is_behind = line.writer.as_ref().is_some_and(|writer| !writer.behind.is_empty());
        let behind = (is_behind || !line.lagging.is_empty()).then_some(ServiceFault::Behind);
        behind.or(line.expired_leases.first().map(|_| ServiceFault::LeaseExpired))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_silence_is_reported_and_who_else_is_down() {
        let down = i32::from(pb::Verdict::Down);
        let silent = pb::CheckStatus { verdict: down, ..Default::default() };
        let endpoint = |name: &str| pb::EndpointStatus {
            endpoint: name.to_owned(),
            verdict: down,
            checks: vec![silent.clone()],
            ..Default::default()
        };
        let endpoints = vec![endpoint("e1"), endpoint("e2")];
        let status = pb::ServiceStatus { endpoints, ..Default::default() };
        assert_eq!(cause(&status).as_deref(), Some("e1: no heartbeats are arriving; 1 more down"));
    }

    #[test]
    fn services_are_named_by_their_worst_fault() {
        let line = |id: &str| pb::ServiceLine { id: id.to_owned(), up: 2, ..Default::default() };
        let described = |services: Vec<pb::ServiceLine>| {
            let findings = check(&services, &Causes::new()).into_iter();
            findings.map(|one| (one.level, one.text)).collect::<Vec<_>>()
        };
        assert_eq!(
            described(vec![line("a")]),
            [(Level::Ok, "1 service, all endpoints up".to_owned())]
        );
        let mut services: Vec<_> =
            ["a", "b", "c", "d", "e", "f"].map(|id| pb::ServiceLine { down: 1, ..line(id) }).into();
        services.push(pb::ServiceLine { stale: true, down: 1, ..line("g") });
        let all_down = pb::ServiceLine { basis: pb::Basis::AllDown.into(), ..line("h") };
        let observed = pb::BlockReason::ObserveMode.into();
        let recovered = described(vec![pb::ServiceLine { blocked: observed, ..all_down.clone() }]);
        assert!(recovered[0].1.ends_with("held back: h"), "{recovered:?}");
        services.push(pb::ServiceLine { up: 0, ..all_down });
        let found = described(services);
        let dead = pb::ServiceLine { served_down: 1, down: 1, ..line("pinned") };
        assert!(
            described(vec![dead])[0].1.starts_with("clients are sent to an endpoint that is down")
        );
        let blocked = pb::BlockReason::ManualFailback.into();
        let held = described(vec![pb::ServiceLine { blocked, ..line("held") }]);
        assert!(held[0].1.ends_with("held back: held"), "{held:?}");
        let silent = pb::ServiceLine { unknown: 1, ..line("silent") };
        assert_eq!(described(vec![silent])[0].0, Level::Warning);
        let split = pb::ServiceLine { several_primaries: true, ..line("split") };
        assert_eq!(worst_fault(&split), Some(ServiceFault::SeveralPrimaries));
        let slow = pb::ServiceLine { lagging: vec!["e2".to_owned()], ..line("slow") };
        assert_eq!(described(vec![slow])[0].1, "standbys are lagging or have not rejoined: slow");
        assert_eq!(found.len(), 3);
        assert_eq!(found[0], (Level::Bad, "no endpoint is healthy: h".to_owned()));
        assert!(found[1].1.ends_with("could not be detected: g"), "{found:?}");
        let down = "endpoints are down: a, b, c, d, e and 1 more";
        assert_eq!(found[2], (Level::Warning, down.to_owned()));
    }
}

//! Shows a service's status after an override is set or cleared. The operator may have picked the
//! wrong pool, and a drained endpoint may not return immediately.

use holdfast_present::events::sentence;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use super::Scope;
use crate::client::{Client, rpc};
use crate::command::failover::{explain, service};
use crate::output::note;
use crate::{clock, humanize};

/// Endpoints that a line names.
const MAX_NAMED: usize = 5;

/// What the operator did.
#[derive(Debug, Clone, Copy)]
pub(super) enum OverrideChange<'a> {
    /// Set an override, which may drain something.
    Set(Option<&'a Scope>),
    /// Ended one.
    Ended,
}

/// The service of an override, according to the local state of the agent that is queried.
pub(super) async fn service_of(client: &Client, id: u64) -> Option<ServiceId> {
    let consistency = i32::from(pb::Consistency::Stale);
    let message = pb::ListOverridesRequest { consistency, service: String::new() };
    let answer = rpc!(client.call("list overrides"), overrides.list_overrides(message));
    let listed = answer.await.ok()?.overrides;
    listed.iter().find(|one| one.id == id)?.service.parse().ok()
}

/// Prints what the operator may not expect of the service.
pub(super) async fn report(client: &Client, service: &ServiceId, change: OverrideChange<'_>) {
    let stored = service::get(client, service, false).await.ok();
    let Some(status) = stored.and_then(|stored| stored.service?.status) else { return };
    warnings(service, change, &status).iter().for_each(|text| note(text));
    let Some(blocked) = describe_blocked_change(&status, clock::now().0) else { return };
    match explain::step_to_unblock(client, service).await {
        Some(step) => note(&format!("{blocked}: {step}")),
        None => note(&blocked),
    }
}

fn warnings(
    service: &ServiceId,
    change: OverrideChange<'_>,
    status: &pb::ServiceStatus,
) -> Vec<String> {
    let (kept, missing) = match change {
        OverrideChange::Set(drained) => {
            (drained.and_then(|scope| served_in(scope, status)), Vec::new())
        }
        OverrideChange::Ended => (None, down(status, false)),
    };
    let kept = kept.map(|kept| {
        format!("{kept} is still served, because {}: wait before you stop it", why_kept(status))
    });
    let next = format!("holdfast service explain {service}");
    let dead = down(status, true)
        .first()
        .map(|dead| format!("{service} resolves to {dead}, which is down: {next}"));
    let missing = (!missing.is_empty()).then(|| {
        let missing = humanize::first(&missing, MAX_NAMED);
        format!("{service} is served without {missing}, whose checks fail: {next}")
    });
    [kept, dead, missing].into_iter().flatten().collect()
}

/// Prints why a drain would leave its endpoint in the answer, if it would.
pub(super) async fn preview_drain(client: &Client, service: &ServiceId, drained: &Scope) {
    let stored = service::get(client, service, false).await.ok();
    let Some(status) = stored.and_then(|stored| stored.service?.status) else { return };
    if let Some(kept) = served_in(drained, &status) {
        note(&format!("{kept} would still be served, because {}", why_kept(&status)));
    }
}

/// Why something is answered although it is drained.
fn why_kept(status: &pb::ServiceStatus) -> &'static str {
    let is_pin = |step: &pb::Step| matches!(step.step, Some(pb::step::Step::Pinned(_)));
    let served = status.selection.as_ref().map_or(&[][..], |selection| selection.served.as_slice());
    let mut up = status.endpoints.iter().filter(|one| one.verdict() == pb::Verdict::Up);
    if status.blocked.as_ref().is_some_and(|it| it.reason() == pb::BlockReason::Switchover) {
        "its switchover has not finished"
    } else if status.steps.iter().any(is_pin) {
        "an override pins its pool"
    } else if up.any(|one| served.iter().all(|served| served.endpoint != one.endpoint)) {
        "no other endpoint is eligible"
    } else {
        "nothing else is up"
    }
}

/// The first endpoint of what is drained that is answered all the same.
fn served_in(scope: &Scope, status: &pb::ServiceStatus) -> Option<String> {
    let is_in = |served: &&pb::Served| match scope {
        Scope::Endpoint(name) | Scope::Named(name) => served.endpoint == name.as_str(),
        Scope::Pool(name) => served.pool == name.as_str(),
    };
    Some(status.selection.as_ref()?.served.iter().find(is_in)?.endpoint.clone())
}

/// The endpoints that are down, and are answered or not.
fn down(status: &pb::ServiceStatus, answered: bool) -> Vec<&str> {
    let served = status.selection.iter().flat_map(|selection| &selection.served);
    let served: Vec<&str> = served.map(|one| one.endpoint.as_str()).collect();
    let down = status.endpoints.iter().filter(|one| one.verdict() == pb::Verdict::Down);
    let names = down.map(|one| one.endpoint.as_str());
    names.filter(|name| served.contains(name) == answered).collect()
}

/// Says which pool or endpoint a guardrail keeps out of the answer, and for how long.
fn describe_blocked_change(status: &pb::ServiceStatus, now: u64) -> Option<String> {
    use pb::BlockReason::{Cooldown, HoldDown, Maintenance, ManualFailback, ServiceBudget};
    let blocked = status.blocked.as_ref()?;
    // The choice of the all-down policy is down too, so it takes nothing over.
    let wanted = blocked.wanted.as_ref().filter(|it| it.basis() != pb::Basis::AllDown)?;
    let present = status.selection.clone().unwrap_or_default();
    let is_new = |one: &&pb::Served| !present.served.iter().any(|it| it.endpoint == one.endpoint);
    let pool = wanted.active.as_ref().filter(|pool| present.active.as_ref() != Some(*pool));
    let who = match pool {
        Some(pool) => pool,
        None => &wanted.served.iter().find(is_new)?.endpoint,
    };
    if blocked.reason() == pb::BlockReason::Switchover {
        return Some(format!("a switchover to {who} is requested"));
    }
    // One address family may have moved there already.
    wanted.served.iter().find(is_new)?;
    let (does, would) = match blocked.reason() {
        Cooldown | HoldDown | Maintenance | ManualFailback | ServiceBudget => ("returns", "return"),
        _ => ("takes over", "take over"),
    };
    let when = match blocked.until_ms {
        Some(until) => format!("{who} {does} in {}", humanize::duration(until.saturating_sub(now))),
        None => format!("{who} does not {would} automatically"),
    };
    Some(format!("{when}, because {}", sentence::brake(blocked.reason())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selection(pool: &str, endpoint: &str) -> pb::Selection {
        let active = Some(pool.into());
        let (pool, endpoint) = (pool.into(), endpoint.into());
        let served = vec![pb::Served { pool, endpoint, ..Default::default() }];
        pb::Selection { active, served, ..Default::default() }
    }

    fn endpoint(name: &str, verdict: pb::Verdict) -> pb::EndpointStatus {
        pb::EndpointStatus { endpoint: name.into(), verdict: verdict.into(), ..Default::default() }
    }

    /// How a service stands whose pool `us` is answered.
    fn status(eu: pb::Verdict, blocked: Option<pb::Blocked>) -> pb::ServiceStatus {
        pb::ServiceStatus {
            selection: Some(selection("us", "us-1")),
            endpoints: vec![endpoint("eu-1", eu), endpoint("us-1", pb::Verdict::Up)],
            blocked,
            ..Default::default()
        }
    }

    fn lines(change: OverrideChange<'_>, status: &pb::ServiceStatus) -> Vec<String> {
        warnings(&"shop".parse().expect("a name"), change, status)
    }

    fn blocked(
        reason: pb::BlockReason,
        until_ms: Option<u64>,
        wanted: pb::Selection,
    ) -> Option<String> {
        let blocked = pb::Blocked { reason: reason.into(), until_ms, wanted: Some(wanted) };
        describe_blocked_change(&status(pb::Verdict::Up, Some(blocked)), 1000)
    }

    #[test]
    fn a_pool_that_waits_for_its_return_is_named_with_the_guardrail() {
        assert_eq!(
            blocked(pb::BlockReason::HoldDown, Some(300_000), selection("eu", "eu-1")).as_deref(),
            Some("eu returns in 4m59s, because the hold-down after recovery is still running")
        );
        assert_eq!(
            blocked(pb::BlockReason::ManualFailback, None, selection("eu", "eu-1")).as_deref(),
            Some("eu does not return automatically, because failback is manual")
        );
        assert_eq!(describe_blocked_change(&status(pb::Verdict::Up, None), 1000), None);
    }

    #[test]
    fn an_endpoint_that_waits_within_its_pool_is_named() {
        assert_eq!(
            blocked(pb::BlockReason::HoldDown, Some(61_000), selection("us", "us-2")).as_deref(),
            Some("us-2 returns in 1m00s, because the hold-down after recovery is still running")
        );
    }

    #[test]
    fn a_blocked_change_that_adds_no_endpoint_is_not_announced() {
        let wanted = pb::Selection { active: Some("eu".into()), ..selection("us", "us-1") };
        assert_eq!(blocked(pb::BlockReason::ManualMode, None, wanted), None);
    }

    #[test]
    fn a_blocked_change_to_dead_endpoints_is_not_announced() {
        let mut wanted = selection("us", "us-2");
        wanted.set_basis(pb::Basis::AllDown);
        assert_eq!(blocked(pb::BlockReason::Paused, Some(61_000), wanted), None);
    }

    #[test]
    fn what_is_down_is_named_when_an_override_ends_and_what_is_kept_when_one_begins() {
        let down = status(pb::Verdict::Down, None);
        let notes = lines(OverrideChange::Ended, &down);
        assert!(notes.len() == 1 && notes[0].contains("without eu-1, whose"), "{notes:?}");
        assert_eq!(lines(OverrideChange::Set(None), &down), [""; 0]);
        let scope = Scope::Pool("us".parse().expect("a name"));
        let notes = lines(OverrideChange::Set(Some(&scope)), &down);
        assert!(notes.len() == 1 && notes[0].starts_with("us-1 is still served"), "{notes:?}");
    }

    #[test]
    fn a_drained_endpoint_that_stays_is_reported_with_the_true_reason() {
        assert_eq!(why_kept(&status(pb::Verdict::Down, None)), "nothing else is up");
        let mut pinned = status(pb::Verdict::Up, None);
        assert_eq!(why_kept(&pinned), "no other endpoint is eligible");
        pinned.steps.push(pb::Step { step: Some(pb::step::Step::Pinned(Default::default())) });
        assert_eq!(why_kept(&pinned), "an override pins its pool");
    }
}

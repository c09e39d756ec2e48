//! Shows a service's status after an override is set or cleared. The operator may have picked the
//! wrong pool, and a drained endpoint may not return immediately.

use holdfast_present::events::sentence;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use super::Scope;
use crate::client::{Client, rpc};
use crate::command::failover::service;
use crate::output::note;
use crate::{clock, humanize};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// Endpoints that a line names.
const MAX_NAMED: usize = 5;

/// What people did.
#[derive(Debug, Clone, Copy)]
pub(super) enum OverrideChange<'a> {
    /// They gave an order, which may drain something.
    Ordered(Option<&'a Scope>),
    /// They ended one.
    Ended,
}

/// The service that an order is about, as the member asked has it.
pub(super) async fn service_of(client: &Client, id: u64) -> Option<ServiceId> {
    let consistency = i32::from(pb::Consistency::Stale);
    let message = pb::ListOverridesRequest { consistency, service: String::new() };
    let answer = rpc!(client.call("list overrides"), overrides.list_overrides(message));
    let listed = answer.await.ok()?.overrides;
    listed.iter().find(|one| one.id == id)?.service.parse().ok()
}

/// Tells people what they may not expect of the service.
pub(super) async fn tell(client: &Client, service: &ServiceId, deed: OverrideChange<'_>) {
    let stored = service::get(client, service, false).await.ok();
    let Some(status) = stored.and_then(|stored| stored.service?.status) else { return };
    told(service, deed, &status, clock::now().0).iter().for_each(|text| note(text));
}

fn told(
    service: &ServiceId,
    deed: OverrideChange<'_>,
    status: &pb::ServiceStatus,
    now: u64,
) -> Vec<String> {
    let (kept, missing) = match deed {
        OverrideChange::Ordered(drained) => {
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
    [kept, dead, missing, held_back(service, status, now)].into_iter().flatten().collect()
}

/// Tells people why a drain that would change no answer would leave its endpoint in them.
pub(super) async fn foretell(client: &Client, service: &ServiceId, drained: &Scope) {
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

/// What waits to be answered again and for how long, with the order that does not wait.
fn held_back(service: &ServiceId, status: &pb::ServiceStatus, now: u64) -> Option<String> {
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
        return Some(format!("a switchover to {who} is requested: holdfast explain {service}"));
    }
    let (does, would) = match blocked.reason() {
        Cooldown | HoldDown | Maintenance | ManualFailback | ServiceBudget => ("returns", "return"),
        _ => ("takes over", "take over"),
    };
    let left = blocked.until_ms.map(|until| until.saturating_sub(now));
    let when = match left {
        Some(left) => format!("{who} {does} in {}", humanize::duration(left)),
        None => format!("{who} does not {would} automatically"),
    };
    let told = format!("{when}, because {}", sentence::brake(blocked.reason()));
    let Some(pool) = pool else { return Some(told) };
    if matches!(blocked.reason(), pb::BlockReason::Approval | pb::BlockReason::Capacity) {
        return Some(format!("{told}: holdfast service approve {service} --to {pool} --reason …"));
    }
    // A pin holds both address families, so it would take IPv4 from the pool that answers it.
    if wanted.family.as_ref().is_some_and(|it| it.family() == pb::AddressFamily::Ipv4) {
        return Some(told);
    }
    // Once a shorter order has ended, the pool would have to wait again.
    let minutes = left.unwrap_or(HOUR_MS).div_ceil(MINUTE_MS).max(1);
    Some(format!(
        "{told}; immediately: holdfast override set {service} --pin {pool} --for {minutes}m \
         --reason \"{pool} is back\""
    ))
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

    fn lines(deed: OverrideChange<'_>, status: &pb::ServiceStatus) -> Vec<String> {
        told(&"shop".parse().expect("a name"), deed, status, 1000)
    }

    #[test]
    fn a_pool_that_waits_for_its_return_is_told_with_the_order_that_does_not() {
        let blocked = |reason: pb::BlockReason, until_ms| {
            let wanted = Some(selection("eu", "eu-1"));
            status(pb::Verdict::Up, Some(pb::Blocked { reason: reason.into(), until_ms, wanted }))
        };
        let held = blocked(pb::BlockReason::HoldDown, Some(300_000));
        let order = "holdfast override set shop --pin eu --for 5m --reason \"eu is back\"";
        let expected = format!(
            "eu returns in 4m59s, because the hold-down after recovery is still running; \
             immediately: {order}"
        );
        assert_eq!(lines(OverrideChange::Ended, &held), [expected.as_str()]);
        assert_eq!(lines(OverrideChange::Ordered(None), &held), [expected.as_str()]);
        let told = lines(OverrideChange::Ended, &blocked(pb::BlockReason::ManualFailback, None));
        assert!(
            told[0].starts_with("eu does not return automatically, because failback is manual"),
            "{told:?}"
        );
        assert_eq!(lines(OverrideChange::Ended, &status(pb::Verdict::Up, None)), [""; 0]);
    }

    #[test]
    fn an_endpoint_that_waits_within_its_pool_is_named_without_a_pin() {
        let wanted = Some(selection("us", "us-2"));
        let reason = pb::BlockReason::HoldDown.into();
        let blocked = pb::Blocked { reason, until_ms: Some(61_000), wanted };
        let told = lines(OverrideChange::Ended, &status(pb::Verdict::Up, Some(blocked)));
        assert_eq!(
            told,
            ["us-2 returns in 1m00s, because the hold-down after recovery is still running"]
        );
    }

    #[test]
    fn a_blocked_change_to_dead_endpoints_is_not_announced() {
        let mut wanted = selection("us", "us-2");
        wanted.set_basis(pb::Basis::AllDown);
        let reason = pb::BlockReason::Paused.into();
        let blocked = pb::Blocked { reason, until_ms: Some(61_000), wanted: Some(wanted) };
        let status = status(pb::Verdict::Down, Some(blocked));
        assert_eq!(lines(OverrideChange::Ordered(None), &status), [""; 0]);
    }

    #[test]
    fn no_pin_is_suggested_for_a_pool_that_cannot_serve_ipv4() {
        let family = pb::AddressFamily::Ipv4.into();
        let family = Some(pb::FamilyAnswer { family, ..Default::default() });
        let wanted = Some(pb::Selection { family, ..selection("eu", "eu-1") });
        let reason = pb::BlockReason::HoldDown.into();
        let blocked = pb::Blocked { reason, until_ms: Some(61_000), wanted };
        assert_eq!(
            lines(OverrideChange::Ended, &status(pb::Verdict::Up, Some(blocked))),
            ["eu returns in 1m00s, because the hold-down after recovery is still running"]
        );
    }

    #[test]
    fn what_is_down_is_named_when_an_order_ends_and_what_is_kept_when_one_begins() {
        let down = status(pb::Verdict::Down, None);
        let told = lines(OverrideChange::Ended, &down);
        assert!(told.len() == 1 && told[0].contains("without eu-1, whose"), "{told:?}");
        assert_eq!(lines(OverrideChange::Ordered(None), &down), [""; 0]);
        let scope = Scope::Pool("us".parse().expect("a name"));
        let told = lines(OverrideChange::Ordered(Some(&scope)), &down);
        assert!(told.len() == 1 && told[0].starts_with("us-1 is still served"), "{told:?}");
    }

    #[test]
    fn a_drained_endpoint_that_stays_is_told_with_the_true_reason() {
        assert_eq!(why_kept(&status(pb::Verdict::Down, None)), "nothing else is up");
        let mut pinned = status(pb::Verdict::Up, None);
        assert_eq!(why_kept(&pinned), "no other endpoint is eligible");
        pinned.steps.push(pb::Step { step: Some(pb::step::Step::Pinned(Default::default())) });
        assert_eq!(why_kept(&pinned), "an override pins its pool");
    }
}

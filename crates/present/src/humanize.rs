//! Formats states, durations and times consistently for all commands.

use std::borrow::Borrow;
use std::time::Duration;

use holdfast_failover::overrides::with_ticket;
use holdfast_ops::resource::Resource;
use holdfast_state::analysis::explain::nobody_can_judge;
use holdfast_types::spec::AllDown;
use holdfast_types::time::readable_duration;
use holdfast_types::{Sealed, Timestamp};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::spec_to_json;
use holdfast_wire::pb::v1 as pb;
use serde_json::Value;

pub use crate::duration::parse as parse_duration;

/// Parses a moment: a time in RFC 3339, or a duration before `now`. Errors: what is allowed.
pub fn parse_moment(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    let text = text.trim();
    if let Ok(ago) = parse_duration(text.strip_suffix(" ago").unwrap_or(text)) {
        return Ok(now.before(ago));
    }
    let midnight = format!("{text}T00:00:00Z");
    if text.len() == "2026-01-31".len()
        && let Ok(day) = midnight.parse()
    {
        return Ok(day);
    }
    text.parse().map_err(|_| {
        format!(
            "{text:?} is not a valid time; write 30m for half an hour ago, or 2026-01-31T14:00:00Z"
        )
    })
}

/// A duration in few characters: `850ms`, `3.2s`, `4m05s`, `2h03m`, `5d04h`.
pub fn duration(ms: u64) -> String {
    readable_duration(Duration::from_millis(ms))
}

/// A TTL or interval in whole seconds where it is one: `30s`, `1.5s`.
pub fn seconds(ms: u64) -> String {
    if ms.is_multiple_of(1000) { format!("{}s", ms / 1000) } else { duration(ms) }
}

/// A text; `-` for an empty one.
pub fn dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// How long ago something was; `-` where it never was.
pub fn since(now: u64, then: u64) -> String {
    if then == 0 { "-".to_owned() } else { duration(now.saturating_sub(then)) }
}

/// Returns the time until a deadline; `None` if there is none, or it has passed.
pub fn time_left(deadline_ms: Option<u64>, now_ms: u64) -> Option<String> {
    deadline_ms?.checked_sub(now_ms).filter(|left| *left > 0).map(duration)
}

/// Who takes care of an alert, and since when: `acknowledged by ann 4m05s ago`.
pub fn acknowledged(one: &pb::AlertAcknowledgement, now: u64) -> String {
    format!("acknowledged by {} {} ago", one.by, since(now, one.at_ms))
}

/// The time of day: `14:01:52.114Z`.
pub fn time_of_day(at_ms: u64) -> String {
    let text = Timestamp(at_ms).to_string();
    text.split_once('T').map_or(text.clone(), |(_, time)| time.to_owned())
}

/// The time of day, and the date before it unless it is today's.
pub fn near(at_ms: u64, now: Timestamp) -> String {
    const DAY: u64 = 86_400_000;
    if at_ms / DAY == now.0 / DAY { time_of_day(at_ms) } else { moment(at_ms) }
}

/// Returns a time to the minute, with its date unless that is today: `04:52 UTC`.
pub fn format_to_minute(at: Timestamp, now: Timestamp) -> String {
    let exact = near(at.0, now).replace('T', " ");
    format!("{} UTC", exact.rsplit_once(':').map_or(exact.as_str(), |(minute, _)| minute))
}

/// Date and time: `2026-11-21T14:01:52.114Z`.
pub fn moment(at_ms: u64) -> String {
    Timestamp(at_ms).to_string()
}

/// What a pause covers: `region eu` or `service shop`.
pub fn paused_part(part: Option<&pb::PausedPart>) -> String {
    use pb::paused_part::Part;
    match part.and_then(|part| part.part.as_ref()) {
        Some(Part::Region(name)) => format!("region {name}"),
        Some(Part::Service(id)) => format!("service {id}"),
        None => "automation".to_owned(),
    }
}

/// The pause of a part with the command that ends it: who paused, until when, and why.
pub fn part_pause(one: &pb::PartPause) -> (String, String) {
    let pause = one.pause.clone().unwrap_or_default();
    let part = paused_part(one.part.as_ref());
    let (until, why) = (moment(pause.expires_at_ms), with_ticket(&pause.reason, &pause.ticket));
    let text = format!("{part} is PAUSED by {} until {until}: {why}", pause.actor);
    (text, format!("holdfast resume --{part}"))
}

/// The kind and name of a declaration.
pub fn resource(key: Option<&pb::ResourceKey>) -> String {
    key.map_or_else(String::new, |key| format!("{} {}", key.kind, key.name))
}

/// A resource as it was declared.
pub fn declared(resource: Option<&pb::Resource>) -> String {
    let Some(resource) = resource else { return String::new() };
    // A support bundle leaves the spec out.
    if resource.spec.is_none() {
        return format!("{} {}", resource.kind, resource.name);
    }
    let spec = Resource::from_proto(resource.clone()).map(|known| spec_to_json(&known.spec));
    let spec = spec.map(|spec| mask_secrets(&Value::Object(spec)).to_string()).unwrap_or_default();
    format!("{} {} {spec}", resource.kind, resource.name)
}

/// Replaces each sealed secret, whose ciphertext would fill the screen.
pub fn mask_secrets(value: &Value) -> Value {
    match value {
        Value::String(text) if Sealed::from_text(text).is_some() => "(sealed)".into(),
        Value::Array(items) => items.iter().map(mask_secrets).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, item)| (key.clone(), mask_secrets(item))).collect()
        }
        other => other.clone(),
    }
}

macro_rules! words {
    ($($(#[$doc:meta])* $function:ident: $enumeration:ident, $prefix:literal;)+) => {
        $(
            $(#[$doc])*
            pub fn $function(number: i32) -> String {
                match pb::$enumeration::try_from(number) {
                    Ok(known) => known.as_str_name().strip_prefix($prefix).unwrap_or_default().to_ascii_lowercase(),
                    Err(_) => format!("kind {number}"),
                }
            }
        )+
    };
}

words! {
    /// `primary`, `standby` or `lagging`.
    endpoint_role: EndpointRole, "ENDPOINT_ROLE_";
    /// A verdict.
    verdict: Verdict, "VERDICT_";
    /// A footing.
    basis: Basis, "BASIS_";
    /// A cause.
    cause: Cause, "CAUSE_";
    /// How a failover came to be told outside.
    convergence_ending: ConvergenceEnding, "CONVERGENCE_ENDING_";
    /// What forbids a move.
    block: BlockReason, "BLOCK_REASON_";
    /// What an override asks for.
    effect: OverrideEffect, "OVERRIDE_EFFECT_";
    /// What prevents an automatic failover.
    failover_obstacle: FailoverObstacle, "FAILOVER_OBSTACLE_";
    /// Why a DNS provider lacks an answer.
    lag_cause: LagCause, "LAG_CAUSE_";
    /// How far a drill has come.
    drill_stage: DrillStage, "DRILL_STAGE_";
    /// The result of a drill.
    drill_outcome: DrillOutcome, "DRILL_OUTCOME_";
    /// A role in Raft.
    role: Role, "ROLE_";
    /// How a chain was tampered with.
    tampering: TamperingKind, "TAMPERING_KIND_";
    /// Whether decisions move the answer.
    mode: Mode, "MODE_";
    /// Whether the answer goes back by itself.
    failback: Failback, "FAILBACK_";
    /// Why a TTL is what it is.
    ttl_cause: TtlCause, "TTL_CAUSE_";
    /// The part of a probe in which it failed.
    phase: Phase, "PHASE_";
    /// Why a probe failed.
    failure_kind: FailureKind, "FAILURE_KIND_";
    /// Kind of the cause of an incident.
    incident_cause: IncidentCause, "INCIDENT_CAUSE_";
    /// Status of an incident.
    incident_status: IncidentStatus, "INCIDENT_STATUS_";
    /// Status of a postmortem.
    postmortem_status: PostmortemStatus, "POSTMORTEM_STATUS_";
    /// How an objective does.
    slo_condition: SloCondition, "SLO_CONDITION_";
    /// What the gate says of a change.
    gate_answer: GateAnswer, "GATE_ANSWER_";
    /// State of a run.
    run_state: RunState, "RUN_STATE_";
    /// State of a step of a run.
    step_state: StepState, "STEP_STATE_";
    /// Change of a run.
    run_change: RunChange, "RUN_CHANGE_";
    /// What becomes of a notification.
    notification_state: NotificationState, "NOTIFICATION_STATE_";
    /// What came of a test of a receiver.
    test_result: TestResult, "TEST_RESULT_";
    /// What kept an observer from judging.
    abstention_kind: AbstentionKind, "ABSTENTION_KIND_";
}

/// Why an observer cannot judge: `denied: 127.0.0.1 is not probed`.
pub fn abstention(why: Option<&pb::Abstention>) -> String {
    let Some(why) = why else { return "no reason given".to_owned() };
    let kind = abstention_kind(why.kind);
    if why.detail.is_empty() { kind } else { format!("{kind}: {}", why.detail) }
}

/// A check that nobody can judge: `shop: no observer can judge check web of eu-1: …`.
pub fn unjudged(service: &str, one: &pb::UnjudgedCheck) -> String {
    let (of, why) = ((&one.check as &_, &one.endpoint as &_), abstention(one.why.as_ref()));
    format!("{service}: {}", nobody_can_judge(of, one.endpoints as usize, &why))
}

/// An observer that cannot judge what others can: `a2 cannot judge 14 checks: no_route: …`.
pub fn troubled(one: &pb::TroubledObserver) -> String {
    let checks = count(one.checks as usize, "check");
    format!("{} cannot evaluate {checks}: {}", one.agent, abstention(one.why.as_ref()))
}

/// Returns the active pool, unless the all-down policy answers only from one other pool.
pub(crate) fn reported_pool(selection: &pb::Selection) -> Option<&str> {
    let active = selection.active.as_deref()?;
    let first = selection.served.first().map_or(active, |one| one.pool.as_str());
    let is_only_pool = selection.served.iter().all(|one| one.pool == first);
    Some(if is_only_pool && selection.basis() == pb::Basis::AllDown { first } else { active })
}

/// A selection as CSV output has it: `eu[e1,e2]`, `[e1]`, `SERVFAIL`, `nothing`.
pub fn selection(selection: Option<&pb::Selection>) -> String {
    let Some(selection) = selection else { return "nothing".to_owned() };
    if selection.refused {
        return "SERVFAIL".to_owned();
    }
    let names: Vec<&str> = selection.served.iter().map(|one| one.endpoint.as_str()).collect();
    match (reported_pool(selection), names.is_empty()) {
        (Some(pool), _) => match selection.family.as_ref().and_then(family_pool) {
            Some(family) => format!("{pool}[{}] ({family})", names.join(",")),
            None => format!("{pool}[{}]", names.join(",")),
        },
        (None, false) => format!("[{}]", names.join(",")),
        (None, true) => "nothing".to_owned(),
    }
}

/// An address family: `IPv4`, `IPv6`.
pub fn family(family: i32) -> &'static str {
    if family == pb::AddressFamily::Ipv6 as i32 { "IPv6" } else { "IPv4" }
}

/// Where an address family has failed over to: `IPv4 from pool us`.
pub fn family_pool(answer: &pb::FamilyAnswer) -> Option<String> {
    Some(format!("{} from pool {}", family(answer.family), answer.pool.as_ref()?))
}

/// The policy for when nothing is up: `fail_open`, `fallback us`.
pub fn all_down(policy: &pb::AllDown) -> String {
    let known = AllDown::from_proto(policy.clone());
    known.map_or("a policy unknown to this version".to_owned(), |policy| policy.to_string())
}

/// Describes what the all-down policy does, as a clause.
pub(crate) fn describe_all_down_effect(policy: &pb::AllDown) -> String {
    match AllDown::from_proto(policy.clone()) {
        Ok(AllDown::FailOpen) => "all endpoints are served".to_owned(),
        Ok(AllDown::LastKnownGood) => "the last healthy answer is served".to_owned(),
        Ok(AllDown::Fallback(pool)) => format!("the fallback pool {pool} is served"),
        Ok(AllDown::FailClosed) => "no endpoint is served".to_owned(),
        Err(_) => "the all-down policy applies".to_owned(),
    }
}

/// Removes the numbers that the standard library appends to operating system errors.
pub fn without_errno(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    plain.extend(parts.map(|part| part.split_once(')').map_or("", |(_number, rest)| rest)));
    plain
}

/// An order: `pin eu`, `force_down endpoint/e1`.
pub fn order(order: Option<&pb::Order>) -> String {
    use pb::order::Order;
    match order.and_then(|order| order.order.as_ref()) {
        Some(Order::Pin(pool)) => format!("pin {pool}"),
        Some(Order::ForceUp(of)) => format!("force_up {}", scope(of)),
        Some(Order::ForceDown(of)) => format!("force_down {}", scope(of)),
        Some(Order::Drain(of)) => format!("drain {}", scope(of)),
        Some(Order::LowerTtlMs(to)) => format!("lower_ttl {}", seconds(*to)),
        None => "an override that this version does not know".to_owned(),
    }
}

/// What an override does: its order, or `failover to pool/us`.
pub fn describe_stored_override(stored: &pb::Override) -> String {
    match &stored.target {
        Some(pool) => format!("failover to pool/{pool}"),
        None => order(stored.order.as_ref()),
    }
}

fn scope(scope: &pb::Scope) -> String {
    match &scope.scope {
        Some(pb::scope::Scope::Endpoint(name)) => format!("endpoint/{name}"),
        Some(pb::scope::Scope::Pool(name)) => format!("pool/{name}"),
        None => "something".to_owned(),
    }
}

/// So many names at the most, and how many more there are: `e1, e2 and 3 more`.
pub fn first(names: &[impl Borrow<str>], most: usize) -> String {
    let more = names.len().saturating_sub(most);
    let named = names[..names.len() - more].join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}

/// The registration lease of an endpoint; `-` if it has none.
pub fn endpoint_lease(endpoint: Option<&pb::EndpointStatus>) -> String {
    match endpoint.and_then(|endpoint| endpoint.lease.as_ref()) {
        Some(lease) if lease.expired => format!("{} (expired)", lease.id),
        Some(lease) => lease.id.clone(),
        None => "-".to_owned(),
    }
}

/// `1 service`, `2 services`.
pub fn count(number: usize, one: &str) -> String {
    if number == 1 { format!("1 {one}") } else { format!("{number} {one}s") }
}

/// The writer of an exclusive service, or the one for which its move waits.
pub fn writer(grant: &pb::Authorization) -> String {
    let endpoint = grant.holder.as_ref().map_or("", |holder| &holder.endpoint);
    match &grant.withdrawal {
        Some(open) if open.restored => "no writer until an operator names one".to_owned(),
        None => format!("writer {endpoint} (epoch {})", grant.epoch),
        Some(_) => format!("no writer until {endpoint} has stopped (epoch {})", grant.epoch),
    }
}

/// Notes on the roles in a service that need attention.
pub fn roles(line: &pb::ServiceLine) -> Vec<String> {
    let mut notes = Vec::new();
    if line.no_primary {
        notes.push("no primary".to_owned());
    } else if line.served_standbys > 0 {
        notes.push("DNS points to a standby".to_owned());
    }
    if line.several_primaries {
        notes.push("several primaries".to_owned());
    }
    if !line.lagging.is_empty() {
        notes.push(format!("lagging: {}", first(&line.lagging, 2)));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_absolute_or_before_now() {
        let now = Timestamp(10_000_000);
        assert_eq!(parse_moment("30m", now), Ok(Timestamp(8_200_000)));
        assert_eq!(parse_moment("1970-01-01T00:00:01Z", now), Ok(Timestamp(1000)));
        assert_eq!(parse_moment("30m ago", now), Ok(Timestamp(8_200_000)));
        assert_eq!(parse_moment("1970-01-02", now), Ok(Timestamp(86_400_000)));
        assert!(parse_moment("yesterday", now).is_err());
    }

    #[test]
    fn numbers_become_words() {
        assert_eq!(verdict(pb::Verdict::Up as i32), "up");
        assert_eq!(block(pb::BlockReason::HoldDown as i32), "hold_down");
        assert_eq!(role(99), "kind 99");
        assert_eq!(time_of_day(1_795_227_886_123), "02:24:46.123Z");
        let (at, day) = (1_795_227_886_123, 86_400_000);
        assert_eq!(near(at, Timestamp(at + 60_000)), "02:24:46.123Z");
        assert_eq!(near(at, Timestamp(at + day)), "2026-11-21T02:24:46.123Z");
        assert_eq!(format_to_minute(Timestamp(at), Timestamp(at)), "02:24 UTC");
        assert_eq!(format_to_minute(Timestamp(at), Timestamp(at + day)), "2026-11-21 02:24 UTC");
        assert_eq!(seconds(30_000), "30s");
        assert_eq!([1, 3].map(|days| duration(days * day)), ["24h", "3d"]);
        assert_eq!(seconds(1500), "1.5s");
        assert_eq!(since(10_000, 0), "-");
    }

    #[test]
    fn an_all_down_answer_in_csv_names_the_pool_of_its_endpoints() {
        let served = |pool: &str| pb::Served {
            pool: pool.into(),
            endpoint: format!("{pool}-1"),
            ..pb::Served::default()
        };
        for (pools, expected) in
            [(vec!["us"], "us[us-1]"), (vec!["us", "eu"], "eu[us-1,eu-1]"), (vec![], "eu[]")]
        {
            let answer = pb::Selection {
                active: Some("eu".into()),
                basis: pb::Basis::AllDown.into(),
                served: pools.into_iter().map(served).collect(),
                ..pb::Selection::default()
            };
            assert_eq!(selection(Some(&answer)), expected);
        }
    }

    #[test]
    fn selections_and_orders_are_short() {
        let served = |name: &str| pb::Served { endpoint: name.into(), ..pb::Served::default() };
        let mut chosen = pb::Selection { active: Some("eu".into()), ..pb::Selection::default() };
        chosen.served = vec![served("e1"), served("e2")];
        assert_eq!(selection(Some(&chosen)), "eu[e1,e2]");
        chosen.active = None;
        assert_eq!(selection(Some(&chosen)), "[e1,e2]");
        chosen.refused = true;
        assert_eq!(selection(Some(&chosen)), "SERVFAIL");
        assert_eq!(selection(None), "nothing");
        let pin = pb::Order { order: Some(pb::order::Order::Pin("us".into())) };
        assert_eq!(order(Some(&pin)), "pin us");
    }
}

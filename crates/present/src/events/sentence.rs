//! Describes audit records in plain sentences, without event codes or JSON.

use holdfast_failover::decision::BlockReason;
use holdfast_failover::overrides::with_ticket;
use holdfast_types::Timestamp;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use pb::event::Event;

use super::alert_keys::describe_alert;
use super::{by, detail_of, failure, with_link, with_reason};
use crate::humanize;
use crate::sanitize::shown;

/// Returns the time of a record, followed by its description.
pub fn sentence(record: &pb::AuditRecord, now: Timestamp) -> String {
    format!("{} {}", humanize::near(record.at_ms, now), describe(record))
}

/// Says what happened.
pub fn describe(record: &pb::AuditRecord) -> String {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    let text = event.and_then(|event| {
        describe_operational_event(record, event)
            .or_else(|| describe_administrative_event(record, event))
    });
    shown(&text.unwrap_or_else(|| describe_event_by_kind(record))).into_owned()
}

/// Describes a rare event by its kind in words, such as `drill started by ann: lose-eu (run 4)`.
fn describe_event_by_kind(record: &pb::AuditRecord) -> String {
    let mut title = record.kind.replace(['.', '_'], " ");
    if !record.service.is_empty() {
        title += &format!(" for {}", record.service);
    }
    with_reason(format!("{title} {}", by(record)).trim_end().to_owned(), &detail_of(record))
}

/// Describes a change of configuration or membership, or a notification.
fn describe_administrative_event(record: &pb::AuditRecord, event: &Event) -> Option<String> {
    let service = &record.service;
    let who = record.actor.as_ref().map_or("someone", |actor| actor.name.as_str());
    Some(match event {
        Event::ServiceApplied(_) => format!("{who} changed the configuration of {service}"),
        Event::ServiceDeleted(_) => format!("{who} deleted service {service}"),
        Event::ZoneApplied(e) => format!("{who} applied zone {}", e.zone),
        Event::ZoneDeleted(e) => format!("{who} deleted zone {}", e.zone),
        Event::ZoneFresh(e) => format!("secondary zone {} is up to date again", e.zone),
        Event::ResourceApplied(e) => {
            let resource = e.resource.as_ref()?;
            format!("{who} applied {} {}", resource.kind, resource.name)
        }
        Event::ResourceDeleted(_) => format!("{who} deleted {}", detail_of(record)),
        Event::ChangeExplained(_) => format!("reason given by {who}: {}", detail_of(record)),
        Event::TermBegan(e) => format!("agent {} became the leader (term {})", e.leader, e.term),
        Event::AgentAdmitted(e) => format!("agent {} joined: {}", e.agent, e.description),
        Event::AgentRemoved(e) => format!("agent {} was removed", e.agent),
        Event::ObserverSilenced(e) => format!("agent {} stopped reporting check results", e.agent),
        Event::ObserverHeard(e) => format!("agent {} is reporting check results", e.agent),
        Event::ObserverCertified(e) => format!("agent {} now signs its check results", e.agent),
        Event::LogicVersionRaised(e) => format!("the cluster version was raised to {}", e.version),
        Event::NotificationDelivered(e) => format!("a notification was sent to {}", e.receiver),
        Event::NotificationRefused(e) => {
            with_reason(format!("receiver {} rejected a notification", e.receiver), &e.reason)
        }
        Event::NotificationDropped(e) => {
            format!("a notification to {} was dropped, because the queue is full", e.receiver)
        }
        Event::RunStarted(_) => format!("{who} started {}", detail_of(record)),
        Event::RunStepChanged(_)
        | Event::RunEnded(_)
        | Event::ChangeStays(_)
        | Event::Spooled(_)
        | Event::CheckUnjudged(_)
        | Event::CheckJudged(_)
        | Event::EjectionChanged(_)
        | Event::ReachChanged(_)
        | Event::Rerouted(_) => match service.as_str() {
            "" => detail_of(record),
            _ => format!("{service}: {}", detail_of(record)),
        },
        _ => return None,
    })
}

/// Says how far a new answer has propagated.
fn describe_propagation(service: &str, event: &pb::FailoverConverged) -> String {
    let reached: Vec<String> = [("name servers", event.servers), ("resolvers", event.resolvers)]
        .into_iter()
        .filter_map(|(servers, figures)| {
            let figures = figures.filter(|figures| figures.asked > 0)?;
            let took = humanize::duration(figures.t100_ms.unwrap_or(event.followed_ms));
            Some(format!("{} of {} {servers} in {took}", figures.agreed, figures.asked))
        })
        .collect();
    if reached.is_empty() {
        return format!("the agents could not query any name server or resolver for {service}");
    }
    format!("the new DNS answer of {service} reached {}", reached.join(", and "))
}

/// Describes an event about health, traffic, alerts or incidents.
fn describe_operational_event(record: &pb::AuditRecord, event: &Event) -> Option<String> {
    let service = &record.service;
    let who = record.actor.as_ref().map_or("someone", |actor| actor.name.as_str());
    Some(match event {
        Event::SelectionChanged(e) => describe_move_with_cause(service, e, cause(e)),
        Event::MoveBlocked(e) => {
            format!("{service}: {}", blocked_change_sentence(e.wanted.as_ref(), e.reason()))
        }
        Event::MoveWithheld(e) => {
            let wanted = answer(e.wanted.as_ref());
            format!("{service} would fail over to {wanted}, but it is in observe mode")
        }
        Event::VerdictChanged(e) => {
            let down = e.evidence.iter().find_map(|one| one.failure.as_ref());
            let down = down.filter(|_| e.after() == pb::Verdict::Down);
            let why = down.map_or(String::new(), |why| format!(" ({})", failure(why)));
            let verdict = humanize::verdict(e.after);
            format!("endpoint {} of {service} is {verdict} by check {}{why}", e.endpoint, e.check)
        }
        Event::OverrideSet(order) => {
            let what = humanize::describe_stored_override(order);
            let until = humanize::moment(order.expires_at_ms);
            let text =
                format!("{} set the override {what} for {service} until {until}", order.actor);
            with_reason(text, &with_ticket(&order.reason, &order.ticket))
        }
        Event::OverrideEnded(e) => {
            let ended = e.r#override.as_ref();
            let what =
                ended.map_or_else(|| humanize::order(None), humanize::describe_stored_override);
            with_reason(format!("{} ended the override {what} for {service}", e.by), &e.reason)
        }
        Event::Guided(change) => format!("{service}: {}", super::guided(change)?),
        Event::AutomationPaused(pause) => paused("automatic failover", pause),
        Event::PartPaused(e) => {
            let part = humanize::paused_part(e.part.as_ref());
            paused(&format!("automatic failover of {part}"), e.pause.as_ref()?)
        }
        Event::AutomationResumed(e) => {
            with_reason(format!("{} resumed automatic failover", e.by), &e.reason)
        }
        Event::PartResumed(e) => {
            let part = humanize::paused_part(e.part.as_ref());
            with_reason(format!("{} resumed automatic failover of {part}", e.by), &e.reason)
        }
        Event::BreakglassUsed(e) => format!("{who} used the breakglass role: {}", e.command),
        Event::LockdownBegan(e) => {
            format!("{who} locked down the cluster: {}", super::access::lockdown(e))
        }
        Event::LockdownEnded(e) => with_reason(format!("{who} ended the lockdown"), &e.reason),
        Event::AlertBegan(e) => format!("{} fired ({})", describe_alert(&e.key), e.severity),
        Event::AlertEnded(e) => format!("{} resolved", describe_alert(&e.key)),
        Event::AlertAcknowledged(e) => {
            let what = if e.withdrawn { "unacknowledged" } else { "acknowledged" };
            with_reason(format!("{who} {what} {}", describe_alert(&e.key)), &e.comment)
        }
        Event::OutsideChangeBegan(e) => {
            with_link(format!("{} started a change: {}", e.author, e.text), &e.link)
        }
        Event::OutsideChangeEnded(e) if e.rolled_back => {
            format!("change {} was rolled back: {}", e.change, e.text)
        }
        Event::OutsideChangeEnded(e) => format!("change {} ended: {}", e.change, e.text),
        Event::IncidentChanged(e) => {
            let change = reworded(&e.change);
            format!("incident {}: {change} {}", e.incident, by(record)).trim_end().to_owned()
        }
        Event::FailoverConverged(e) => describe_propagation(service, e),
        Event::TtlChanged(e) => {
            let before = humanize::seconds(e.before_ms);
            let after = humanize::seconds(e.after_ms);
            format!("the TTL of {service} changed from {before} to {after}")
        }
        Event::Ownership(e) => super::ownership(e),
        _ => return None,
    })
}

fn paused(what: &str, pause: &pb::Pause) -> String {
    let until = humanize::moment(pause.expires_at_ms);
    let text = format!("{} paused {what} until {until}", pause.actor);
    with_reason(text, &with_ticket(&pause.reason, &pause.ticket))
}

/// Explains why an answer changed, as a clause that can follow "because".
pub(super) fn cause(change: &pb::SelectionChanged) -> &'static str {
    let is_empty = |selection: Option<&pb::Selection>| {
        selection.is_none_or(|it| it.served.is_empty() && !it.refused)
    };
    match change.cause() {
        pb::Cause::Declared
            if is_empty(change.before.as_ref()) && !is_empty(change.after.as_ref()) =>
        {
            "it received its first endpoints"
        }
        pb::Cause::Declared => "its configuration changed",
        pb::Cause::Ordered => "the move was requested",
        pb::Cause::Failed => "the endpoints it was serving are down",
        pb::Cause::Recovered => "endpoints recovered",
        pb::Cause::Judged => "a new endpoint came up for the first time",
        pb::Cause::Load => "its load or its capacity changed",
        pb::Cause::Unspecified => "of a cause that this version does not know",
    }
}

/// Describes a change of the answer whose cause is known from elsewhere.
pub fn describe_move_with_cause(service: &str, e: &pb::SelectionChanged, why: &str) -> String {
    let way = match (place(e.before.as_ref()), place(e.after.as_ref())) {
        (Some(before), Some(after)) => format!("moved from {before} to {after}"),
        _ => format!("now resolves to {}", answer(e.after.as_ref())),
    };
    let text = format!("{service} {way}, because {why}");
    match e.all_down.as_ref().map(humanize::describe_all_down_effect) {
        Some(effect) => format!("{text}: no healthy endpoint is in rotation, so {effect}"),
        None => text,
    }
}

/// Where an answer leads, such as `pool eu (e1, e2)`; `None` if nowhere.
fn place(selection: Option<&pb::Selection>) -> Option<String> {
    let selection = selection.filter(|selection| !selection.refused)?;
    let names: Vec<&str> = selection.served.iter().map(|one| one.endpoint.as_str()).collect();
    // An answer that fails open or is split has endpoints outside the active pool.
    let spans_pools = selection.family.is_none()
        && selection.served.windows(2).any(|pair| pair[0].pool != pair[1].pool);
    let pool = humanize::reported_pool(selection).filter(|_| !spans_pools);
    if names.is_empty() {
        return pool.map(|pool| format!("pool {pool}"));
    }
    let names = names.join(", ");
    Some(match (pool, selection.family.as_ref().and_then(describe_family)) {
        (Some(pool), Some(family)) => format!("pool {pool} ({names}; {family})"),
        (Some(pool), None) => format!("pool {pool} ({names})"),
        (None, Some(family)) => format!("{names} ({family})"),
        (None, None) => names,
    })
}

/// Says that an address family has failed over, or is served although it is down.
fn describe_family(answer: &pb::FamilyAnswer) -> Option<String> {
    let is_down = is_served_while_down(answer);
    humanize::family_pool(answer)
        .or_else(|| is_down.then(|| format!("{} is down", humanize::family(answer.family))))
}

fn is_served_while_down(answer: &pb::FamilyAnswer) -> bool {
    answer.basis() == pb::Basis::AllDown && !answer.endpoints.is_empty()
}

/// Returns where a selection sends traffic.
pub fn answer(selection: Option<&pb::Selection>) -> String {
    place(selection).unwrap_or_else(|| humanize::selection(selection))
}

/// Explains a guardrail, as a clause that can follow "because".
pub fn brake(reason: pb::BlockReason) -> &'static str {
    BlockReason::from_proto(reason as i32).map_or("a guardrail applies", BlockReason::explanation)
}

/// Names the change that a guardrail blocks, such as `failback to pool eu (e1)`.
fn describe_blocked_change(wanted: Option<&pb::Selection>, reason: pb::BlockReason) -> String {
    use pb::BlockReason::{HoldDown, Maintenance, ManualFailback};
    let is_failback = matches!(reason, HoldDown | Maintenance | ManualFailback);
    let change = if is_failback { "failback" } else { "failover" };
    if wanted.and_then(|it| it.family.as_ref()).is_some_and(is_served_while_down) {
        return format!("the change to {}", answer(wanted));
    }
    if let Some(pb::Selection { active: Some(active), family: Some(separate), served, .. }) = wanted
        && let Some(first) = served.iter().find(|it| separate.endpoints.contains(&it.endpoint))
        && first.pool != *active
    {
        let pool = &first.pool;
        let moved = humanize::family(separate.family);
        let other = if separate.family() == pb::AddressFamily::Ipv6 { "IPv4" } else { "IPv6" };
        return format!("{change} to pool {pool} for {moved} (with {other} on pool {active})");
    }
    format!("{change} to {}", answer(wanted))
}

/// Says which change was blocked, and by what.
pub fn blocked_change_sentence(wanted: Option<&pb::Selection>, reason: pb::BlockReason) -> String {
    format!("{} was blocked ({})", describe_blocked_change(wanted, reason), brake(reason))
}

/// Says which change is blocked now, for how long, and why.
pub fn blocked(blocked: &pb::Blocked, now_ms: u64) -> String {
    let change = describe_blocked_change(blocked.wanted.as_ref(), blocked.reason());
    let left = humanize::time_left(blocked.until_ms, now_ms);
    let left = left.map(|left| format!(" for another {left}")).unwrap_or_default();
    format!("{change} is blocked{left}, because {}", brake(blocked.reason()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selection(pool: &str, endpoint: &str) -> Option<pb::Selection> {
        let endpoint = endpoint.into();
        let served = vec![pb::Served { pool: pool.into(), endpoint, ..Default::default() }];
        Some(pb::Selection { active: Some(pool.into()), served, ..Default::default() })
    }

    fn said(event: Event) -> String {
        let ann = pb::Actor {
            kind: pb::ActorKind::Person as i32,
            name: "ann".into(),
            ..Default::default()
        };
        let record = pb::AuditRecord {
            service: "shop".into(),
            at_ms: 1000,
            actor: Some(ann),
            event: Some(pb::Event { event: Some(event) }),
            ..Default::default()
        };
        sentence(&record, Timestamp(1000))
    }

    #[test]
    fn no_policy_code_or_error_number_is_shown() {
        let all_down = Some(holdfast_types::spec::AllDown::FailOpen.to_proto());
        let text =
            said(Event::SelectionChanged(pb::SelectionChanged { all_down, ..Default::default() }));
        assert!(text.ends_with("so all endpoints are served"), "{text}");
        let detail = "refused (os error 111), reset (os error 104)".to_owned();
        assert!(failure(&pb::Failure { detail, ..Default::default() }).ends_with("refused, reset"));
    }

    #[test]
    fn an_answer_says_that_an_address_family_is_served_while_down() {
        let mut served = selection("eu", "e4").expect("a selection");
        served.family = Some(pb::FamilyAnswer {
            family: pb::AddressFamily::Ipv4.into(),
            pool: None,
            endpoints: vec!["e4".into()],
            basis: pb::Basis::AllDown.into(),
        });
        assert_eq!(answer(Some(&served)), "pool eu (e4; IPv4 is down)");
        assert_eq!(
            describe_blocked_change(Some(&served), pb::BlockReason::Paused),
            "the change to pool eu (e4; IPv4 is down)"
        );
        served.active = None;
        assert_eq!(answer(Some(&served)), "e4 (IPv4 is down)");
    }

    #[test]
    fn a_blocked_change_names_the_pool_of_each_address_family() {
        let family = pb::AddressFamily::Ipv6.into();
        let separate =
            pb::FamilyAnswer { family, endpoints: vec!["u6".into()], ..Default::default() };
        let mut wanted = selection("eu", "e4").expect("a selection");
        wanted.served.extend(selection("us", "u6").expect("a selection").served);
        wanted.family = Some(separate);
        assert_eq!(
            describe_blocked_change(Some(&wanted), pb::BlockReason::ManualMode),
            "failover to pool us for IPv6 (with IPv4 on pool eu)"
        );
    }

    #[test]
    fn a_new_service_has_first_endpoints_only_if_it_serves_any() {
        let created = |after| pb::SelectionChanged {
            after,
            cause: pb::Cause::Declared as i32,
            ..Default::default()
        };
        assert_eq!(cause(&created(selection("eu", "e1"))), "it received its first endpoints");
        assert_eq!(cause(&created(Some(pb::Selection::default()))), "its configuration changed");
    }

    #[test]
    fn people_read_sentences_without_kinds_of_the_audit_log() {
        let (before, after) = (selection("eu", "e1"), selection("us", "e2"));
        let moved = pb::SelectionChanged {
            before,
            after: after.clone(),
            cause: pb::Cause::Failed as i32,
            ..Default::default()
        };
        let reason = pb::BlockReason::HoldDown as i32;
        let began = pb::OutsideChangeBegan {
            author: "ann".into(),
            text: "release 1.4".into(),
            ..Default::default()
        };
        let changed = pb::IncidentChanged { incident: 812, change: "ben is commander".into() };
        for (event, expected) in [
            (
                Event::SelectionChanged(moved),
                "shop moved from pool eu (e1) to pool us (e2), because the endpoints it was serving are down",
            ),
            (
                Event::MoveBlocked(pb::MoveBlocked { reason, wanted: after }),
                "shop: failback to pool us (e2) was blocked (the hold-down after recovery is still \
                 running)",
            ),
            (
                Event::FailoverConverged(pb::FailoverConverged::default()),
                "the agents could not query any name server or resolver for shop",
            ),
            (Event::OutsideChangeBegan(began), "ann started a change: release 1.4"),
            (Event::IncidentChanged(changed), "incident 812: ben is commander by ann"),
        ] {
            assert_eq!(said(event), format!("00:00:01.000Z {expected}"));
        }
    }

    #[test]
    fn endpoints_of_several_pools_are_not_attributed_to_the_active_one() {
        let served = ["eu", "us"].map(|pool| pb::Served {
            pool: pool.into(),
            endpoint: format!("{pool}-1"),
            ..Default::default()
        });
        let both = pb::Selection {
            active: Some("eu".into()),
            served: served.into(),
            ..Default::default()
        };
        assert_eq!(answer(Some(&both)), "eu-1, us-1");
    }

    #[test]
    fn no_event_code_or_group_key_is_shown() {
        let sent = pb::NotificationDelivered { receiver: "chat".into(), group: "{}/{}:{}".into() };
        assert!(
            said(Event::NotificationDelivered(sent)).ends_with("a notification was sent to chat")
        );
        let unknown = pb::AuditRecord { kind: "load_test.started".into(), ..Default::default() };
        assert_eq!(describe(&unknown), "load test started");
    }

    #[test]
    fn a_reason_is_reworded_only_if_the_cluster_gave_it() {
        let shown = |kind: pb::ActorKind| {
            let reason = "nobody confirmed it in time".to_owned();
            let event =
                Event::ChangeExplained(pb::ChangeExplained { reason, ..Default::default() });
            detail_of(&pb::AuditRecord {
                actor: Some(pb::Actor { kind: kind.into(), ..Default::default() }),
                event: Some(pb::Event { event: Some(event) }),
                ..Default::default()
            })
        };
        assert_eq!(shown(pb::ActorKind::System), "it was not confirmed in time");
        assert_eq!(shown(pb::ActorKind::Person), "nobody confirmed it in time");
    }
}

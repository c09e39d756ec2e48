//! Facts in sentences, for reports whose readers do not know the kinds of the audit log:
//! `shop moved from eu (e1) to us (e2), because what it answered with is down`.

use holdfast_failover::overrides::with_ticket;
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use pb::event::Event;

use super::{all_down, by, failure, line, with_link, with_reason};
use crate::humanize;
use crate::sanitize::shown;

/// The time of a record, and what happened. A rare kind has its line of the audit log.
pub fn sentence(record: &pb::AuditRecord, now: Timestamp) -> String {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    match event.and_then(|event| told(record, event)) {
        Some(text) => shown(&format!("{} {text}", humanize::near(record.at_ms, now))).into_owned(),
        None => line(record, false, now),
    }
}

fn told(record: &pb::AuditRecord, event: &Event) -> Option<String> {
    let service = &record.service;
    let who = record.actor.as_ref().map_or("somebody", |actor| actor.name.as_str());
    Some(match event {
        Event::SelectionChanged(e) => moved(service, e),
        Event::MoveBlocked(e) => {
            let (wanted, why) = (answer(e.wanted.as_ref()), brake(e.reason()));
            format!("{service} does not move to {wanted}, because {why}")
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
            let (what, until) =
                (humanize::stored_override(order), humanize::moment(order.expires_at_ms));
            let text =
                format!("{} set the override {what} for {service} until {until}", order.actor);
            with_reason(text, &with_ticket(&order.reason, &order.ticket))
        }
        Event::OverrideEnded(e) => {
            let ended = e.r#override.as_ref();
            let what = ended.map_or_else(|| humanize::order(None), humanize::stored_override);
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
        Event::BreakglassUsed(e) => format!("{who} used the role breakglass: {}", e.command),
        Event::LockdownBegan(e) => format!("{who} locked down: {}", super::access::lockdown(e)),
        Event::LockdownEnded(e) => with_reason(format!("{who} ended the lockdown"), &e.reason),
        Event::AlertBegan(e) => format!("alert {} fired ({})", e.key, e.severity),
        Event::AlertEnded(e) => format!("alert {} resolved", e.key),
        Event::AlertAcknowledged(e) => {
            let what = if e.withdrawn { "unacknowledged" } else { "acknowledged" };
            with_reason(format!("{who} {what} alert {}", e.key), &e.comment)
        }
        Event::OutsideChangeBegan(e) => {
            with_link(format!("{} started a change: {}", e.author, e.text), &e.link)
        }
        Event::OutsideChangeEnded(e) => format!("change {} ended: {}", e.change, e.text),
        Event::IncidentChanged(e) => {
            let change = reworded(&e.change);
            format!("incident {}: {change} {}", e.incident, by(record)).trim_end().to_owned()
        }
        Event::FailoverConverged(e)
            if e.servers.iter().chain(&e.resolvers).all(|figures| figures.asked == 0) =>
        {
            format!("the agents could not query any name server or resolver for {service}")
        }
        Event::Ownership(e) => super::ownership(e),
        Event::ServiceApplied(_) => format!("{who} changed the configuration of {service}"),
        _ => return None,
    })
}

fn paused(what: &str, pause: &pb::Pause) -> String {
    let until = humanize::moment(pause.expires_at_ms);
    let text = format!("{} paused {what} until {until}", pause.actor);
    with_reason(text, &with_ticket(&pause.reason, &pause.ticket))
}

fn moved(service: &str, e: &pb::SelectionChanged) -> String {
    let why = match e.cause() {
        pb::Cause::Declared => "its configuration changed",
        pb::Cause::Ordered => "the move was requested",
        pb::Cause::Failed => "the endpoints it was serving are down",
        pb::Cause::Recovered => "endpoints recovered",
        pb::Cause::Judged => "a new endpoint came up for the first time",
        pb::Cause::Load => "its load or its capacity changed",
        pb::Cause::Unspecified => "of a cause that this version does not know",
    };
    moved_because(service, e, why)
}

/// Describes a change of the answer whose cause is known from elsewhere.
pub fn moved_because(service: &str, e: &pb::SelectionChanged, why: &str) -> String {
    let way = match (place(e.before.as_ref()), place(e.after.as_ref())) {
        (Some(before), Some(after)) => format!("moved from {before} to {after}"),
        _ => format!("now resolves to {}", answer(e.after.as_ref())),
    };
    format!("{service} {way}, because {why}{}", all_down(e))
}

/// Where an answer leads, such as `eu (e1, e2)`; `None` if nowhere.
fn place(selection: Option<&pb::Selection>) -> Option<String> {
    let selection = selection.filter(|selection| !selection.refused)?;
    let names: Vec<&str> = selection.served.iter().map(|one| one.endpoint.as_str()).collect();
    match (&selection.active, names.is_empty()) {
        (Some(pool), true) => Some(pool.clone()),
        (Some(pool), false) => {
            let family = selection.family.as_ref().and_then(humanize::family_pool);
            let family = family.map(|text| format!("; {text}")).unwrap_or_default();
            Some(format!("{pool} ({}{family})", names.join(", ")))
        }
        (None, false) => Some(names.join(", ")),
        (None, true) => None,
    }
}

/// Returns where a selection sends traffic.
pub fn answer(selection: Option<&pb::Selection>) -> String {
    place(selection).unwrap_or_else(|| humanize::selection(selection))
}

/// Why something holds a move back.
pub fn brake(reason: pb::BlockReason) -> &'static str {
    use pb::BlockReason as B;
    match reason {
        B::Paused => "automatic failover is paused",
        B::WarmUp => "a new leader was elected only recently",
        B::Cooldown => "it failed over only recently",
        B::HoldDown => "what recovered has not been up for long enough",
        B::ManualFailback => "failback is manual",
        B::ServiceBudget => "it has used up its failover budget",
        B::GroupBudget => "the cluster has used up its failover budget",
        B::ObserveMode => "it is in observe mode",
        B::Maintenance => "a maintenance window blocks failback",
        B::Approval => "the failover is waiting for approval",
        B::ManualMode => "it is in manual mode",
        B::Switchover => "its writer has to be switched over first",
        B::AwaitsPlan => "only its plan can fail it over",
        B::SafetyRule => "a safety rule blocks the failover",
        B::CrossRegion => "a cross-region failover is waiting for approval",
        B::Capacity => "a failover to a pool without headroom is waiting for approval",
        B::RemovalBudget => "the cluster has removed as many endpoints as its window allows",
        B::Panic => "so many endpoints are down that the health checks are in doubt",
        B::Unspecified => "of a guardrail that this version does not know",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selection(pool: &str, endpoint: &str) -> Option<pb::Selection> {
        let served = vec![pb::Served { endpoint: endpoint.into(), ..Default::default() }];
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
                "shop moved from eu (e1) to us (e2), because the endpoints it was serving are down",
            ),
            (
                Event::MoveBlocked(pb::MoveBlocked { reason, wanted: after }),
                "shop does not move to us (e2), because what recovered has not been up for \
                 long enough",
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
    fn a_reason_is_reworded_only_if_the_cluster_gave_it() {
        let shown = |kind: pb::ActorKind| {
            let reason = "nobody confirmed it in time".to_owned();
            let event =
                Event::ChangeExplained(pb::ChangeExplained { reason, ..Default::default() });
            super::super::detail_of(&pb::AuditRecord {
                actor: Some(pb::Actor { kind: kind.into(), ..Default::default() }),
                event: Some(pb::Event { event: Some(event) }),
                ..Default::default()
            })
        };
        assert_eq!(shown(pb::ActorKind::System), "it was not confirmed in time");
        assert_eq!(shown(pb::ActorKind::Person), "nobody confirmed it in time");
    }
}

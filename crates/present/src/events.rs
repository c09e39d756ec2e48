//! One line per fact, for people: when, about what, what kind, and what came of what.

pub mod access;
mod alert_keys;
pub mod api_tokens;
pub mod backups;
pub mod changes;
mod convergence;
mod regional;
pub mod retention;
pub mod sentence;

use std::time::Duration;

use holdfast_failover::overrides::with_ticket;
use holdfast_failover::placement::GuidanceChange;
use holdfast_failover::ttl::TtlCause;
use holdfast_ops::slo::LedgerEntry;
use holdfast_state::analysis::explain::too_few_can_judge;
use holdfast_state::recovery::hook_call::CallResult;
use holdfast_types::spec::Settings;
use holdfast_types::time::spelled;
use holdfast_types::{Generation, Timestamp};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use pb::event::Event;

use self::alert_keys::describe_alert_group;
use crate::humanize;
use crate::sanitize::shown;

pub use self::sentence::sentence;

/// What happened to a region group, or to the owner of a zone.
fn ownership(news: &pb::OwnershipNews) -> String {
    let news = holdfast_state::regions::registry::OwnershipNews::from_proto(news.clone());
    news.map_or(String::new(), |news| news.told())
}

/// What happened on an agent without a quorum.
fn spooled(record: &pb::Spooled) -> String {
    let event = record.event.clone().map(holdfast_state::audit::spool::SpooledEvent::from_proto);
    event.and_then(Result::ok).map_or(String::new(), |event| reworded(&event.told(&record.agent)))
}

/// Returns the log line of a record: its time, subject, kind and details.
pub fn line(record: &pb::AuditRecord, wide: bool, now: Timestamp) -> String {
    let subject = if record.service.is_empty() { "cluster" } else { record.service.as_str() };
    let detail = if wide { detail_of(record) } else { short_detail(record) };
    let mut line = match wide {
        true => format!(
            "#{} {} {subject} {}",
            record.sequence,
            humanize::moment(record.at_ms),
            record.kind
        ),
        false => format!("{} {subject} {}", humanize::near(record.at_ms, now), record.kind),
    };
    for part in [detail, by(record)] {
        if !part.is_empty() {
            line = format!("{line} {part}");
        }
    }
    if wide {
        let short = record.hash.get(..12).unwrap_or(&record.hash);
        line = format!(
            "{line} [index {} request {} hash {short}]",
            record.index,
            humanize::dash(&record.request_id)
        );
    }
    shown(&line).into_owned()
}

/// Returns the details of a record without the spec of an applied resource.
fn short_detail(record: &pb::AuditRecord) -> String {
    match record.event.as_ref().and_then(|event| event.event.as_ref()) {
        Some(Event::ResourceApplied(pb::ResourceApplied { resource: Some(resource) })) => {
            format!("{} {}", resource.kind, resource.name)
        }
        _ => detail_of(record),
    }
}

/// What came of what, without the rest of the line.
pub fn detail_of(record: &pb::AuditRecord) -> String {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    event.map_or_else(String::new, |event| detail(event, record))
}

/// What a plan, a drill or a safety rule did; nothing if this version does not know it.
fn guided(change: &pb::GuidanceChange) -> Option<String> {
    GuidanceChange::from_proto(change.clone()).ok().map(|change| reworded(&change.to_string()))
}

/// Rewords a reason that the cluster gave; one that a user gave stays as written.
fn reason_of(record: &pb::AuditRecord, stored: &str) -> String {
    match record.actor.as_ref().map(pb::Actor::kind) {
        Some(pb::ActorKind::System) => reworded(stored),
        _ => stored.to_owned(),
    }
}

/// Who did it, where it was not the cluster itself and the fact does not say so already.
fn by(record: &pb::AuditRecord) -> String {
    let told = record.event.as_ref().and_then(|event| event.event.as_ref());
    let says_itself = matches!(
        told,
        Some(
            Event::OverrideSet(_)
                | Event::OverrideEnded(_)
                | Event::AutomationPaused(_)
                | Event::AutomationResumed(_)
                | Event::PartPaused(_)
                | Event::PartResumed(_)
        )
    );
    let author = match told {
        Some(Event::OutsideChangeBegan(change)) => Some(&change.author),
        _ => None,
    };
    match &record.actor {
        Some(actor)
            if (actor.token.is_some() || !says_itself && author != Some(&actor.name))
                && matches!(actor.kind(), pb::ActorKind::Person | pb::ActorKind::Workload) =>
        {
            format!("by {}", api_tokens::actor(actor))
        }
        _ => String::new(),
    }
}

fn detail(event: &Event, record: &pb::AuditRecord) -> String {
    let reason = |stored| reason_of(record, stored);
    match event {
        Event::EndpointRegistered(e) => format!("{} at {}", e.endpoint, e.address),
        Event::EndpointDeregistered(e) => e.endpoint.clone(),
        Event::VerdictChanged(e) => verdict_changed(e),
        Event::ReachChanged(e) => regional::reach_changed(e),
        Event::Rerouted(e) => regional::rerouted(e),
        Event::SelectionChanged(e) => selection_changed(e),
        Event::DecisionUnsettled(_) => {
            "the failover rules did not reach a stable result: report a bug with this log"
                .to_owned()
        }
        Event::MoveBlocked(e) => sentence::blocked_change_sentence(e.wanted.as_ref(), e.reason()),
        Event::MoveWithheld(e) => {
            format!("would answer {}", sentence::answer(e.wanted.as_ref()))
        }
        Event::OverrideSet(order) => format!(
            "{} by {} until {}: {} (override {})",
            humanize::describe_stored_override(order),
            order.actor,
            humanize::moment(order.expires_at_ms),
            with_ticket(&order.reason, &order.ticket),
            order.id
        ),
        Event::OverrideEnded(e) => {
            let order = e.r#override.as_ref();
            let number = order.map_or(0, |order| order.id);
            let what =
                order.map_or_else(|| humanize::order(None), humanize::describe_stored_override);
            with_reason(format!("{what} ended by {} (override {number})", e.by), &reason(&e.reason))
        }
        Event::Guided(change) => guided(change).unwrap_or_default(),
        Event::AutomationPaused(pause) => paused(pause),
        Event::AutomationResumed(e) => with_reason(format!("by {}", e.by), &e.reason),
        Event::PartPaused(e) => {
            let pause = e.pause.as_ref().map(paused).unwrap_or_default();
            format!("{} {pause}", humanize::paused_part(e.part.as_ref()))
        }
        Event::PartResumed(e) => {
            let part = humanize::paused_part(e.part.as_ref());
            with_reason(format!("{part} by {}", e.by), &e.reason)
        }
        Event::CallOpened(e) => {
            format!("{} {} for {}, epoch {} ({})", e.hook, e.action, e.owner, e.epoch, e.key)
        }
        Event::CallEnded(e) => {
            let result = e.result.clone().and_then(|result| CallResult::from_proto(result).ok());
            let result = result.map(|result| result.to_string()).unwrap_or_default();
            format!("{} {} {result} ({})", e.hook, e.action, e.key)
        }
        Event::SecretRead(e) => e.what.clone(),
        Event::AuditAltered(e) => {
            format!("{}, records {}..{}: {}", e.agent, e.first_sequence, e.last_sequence, e.reason)
        }
        Event::BreakglassUsed(e) => format!("{} (binding {})", e.command, e.binding),
        Event::SealingKeyUsed(e) => e.key.clone(),
        Event::SecretsResealed(e) => format!("{} under {}", humanize::first(&e.names, 5), e.key),
        Event::ApprovalChanged(e) => changes::approval(e),
        Event::DriftDetected(e) => changes::drift(e),
        Event::DriftResolved(e) => format!("{} was {}", e.resource, e.how),
        Event::AccessChanged(e) => access::request(e),
        Event::LockdownBegan(e) => access::lockdown(e),
        Event::LockdownEnded(e) => {
            with_reason(format!("incident {}", e.incident), &reason(&e.reason))
        }
        Event::RunStarted(e) => {
            with_reason(format!("run {} of plan {}", e.run, e.plan), &reason(&e.reason))
        }
        Event::RunStepChanged(e) => {
            let state = holdfast_state::recovery::run::StepState::from_proto(e.state);
            let (state, wave) = (state.map_or("", |state| state.label()), u64::from(e.wave) + 1);
            with_reason(
                format!("run {}, wave {wave}: {} {state}", e.run, e.step),
                &reworded(&e.note),
            )
        }
        Event::RunChanged(e) => {
            let change = holdfast_state::recovery::run::RunChange::from_proto(e.change);
            let change = change.map_or("change", |change| change.label());
            with_reason(format!("{change} of run {}", e.run), &e.reason)
        }
        Event::RunEnded(e) => {
            let state = holdfast_state::recovery::run::RunState::from_proto(e.state);
            let state = state.map_or("", |state| state.label());
            with_reason(format!("run {} of plan {} {state}", e.run, e.plan), &reworded(&e.note))
        }
        Event::ObjectiveRecorded(e) => {
            let entry = e.entry.clone().and_then(|entry| LedgerEntry::from_proto(entry).ok());
            entry.map_or_else(|| e.slo.clone(), |entry| format!("{} {entry}", e.slo))
        }
        Event::AuthorizationChanged(e) => {
            let step = holdfast_failover::writer_lease::AuthorizationStep::from_proto(e.step);
            format!("{} {} (epoch {})", e.endpoint, step.map_or("?", |step| step.label()), e.epoch)
        }
        Event::CheckUnjudged(e) => {
            let why = humanize::abstention(e.why.as_ref());
            too_few_can_judge((&e.check, &e.endpoint), e.endpoints as usize, &why)
        }
        Event::CheckJudged(e) => format!("observers can evaluate check {} again", e.check),
        Event::TtlChanged(e) => ttl_changed(e),
        Event::DrillStarted(e) => with_reason(format!("{} (run {})", e.drill, e.run), &e.reason),
        Event::Spooled(e) => spooled(e),
        Event::DrillSkipped(e) => with_reason(e.drill.clone(), &reworded(&e.why)),
        Event::DrillEnded(e) => {
            let outcome = humanize::drill_outcome(e.outcome);
            with_reason(format!("{} (run {}) {outcome}", e.drill, e.id), &reworded(&e.note))
        }
        Event::RetentionChanged(e) => with_reason(retention::changed(e), &e.reason),
        Event::AuditPruned(e) => retention::pruned(e),
        Event::RecordPruned(e) => {
            format!("class {}, by pruning run {}", retention::class(e.class), e.pruning)
        }
        Event::CertificateRevoked(e) => {
            with_reason(format!("{} {}", e.serial, e.holder).trim().to_owned(), &e.reason)
        }
        Event::ApiTokenChanged(e) => api_tokens::changed(e),
        Event::SubjectRevoked(e) => with_reason(e.subject.clone(), &e.reason),
        Event::SessionEnded(e) => e.subject.clone(),
        Event::JoinChanged(e) => with_reason(format!("{} (agent {})", e.name, e.agent), &e.note),
        Event::Backup(e) => backups::told(e),
        Event::Ownership(e) => ownership(e),
        Event::DrillSigned(e) => with_reason(format!("run {}", e.run), &e.comment),
        Event::FailoverConverged(e) => convergence::summary(e),
        Event::ZoneApplied(e) => format!("{} ({})", e.zone, short(&e.digest)),
        Event::ZoneDeleted(e) => e.zone.clone(),
        Event::ZoneCopied(e) => format!(
            "{} serial {} from {}: {} records added, {} removed ({})",
            e.zone,
            e.serial,
            e.from,
            e.added,
            e.removed,
            short(&e.digest)
        ),
        Event::ZoneStale(e) => {
            let what = match holdfast_types::zone::copied::Problem::of(Some(&e.problem)).failure {
                Some(_) => "zone transfer from its primaries failed: ",
                None => "",
            };
            format!("{}: {what}{}", e.zone, e.problem)
        }
        Event::ZoneFresh(e) => e.zone.clone(),
        Event::ZoneUpdated(e) => zone_updated(e),
        Event::ChangeExplained(e) => [reason(&e.reason).as_str(), e.ticket.as_str()]
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join(", ticket "),
        Event::ChangeConfirmed(e) => format!("the changes of {} are confirmed", e.id),
        Event::ChangeStays(e) => {
            format!("{} could not be rolled back: {}", e.name, reworded(&e.problem))
        }
        Event::ResourceApplied(e) => humanize::declared(e.resource.as_ref()),
        Event::ResourceDeleted(e) => humanize::resource(e.key.as_ref()),
        Event::TsigKeyApplied(e) => format!("{} ({})", e.key, e.algorithm),
        Event::TsigKeyRemoved(e) => e.key.clone(),
        Event::ZoneSigningChanged(e) => {
            let text = format!("{}: {}, keys {:?}", e.zone, e.change, e.tags);
            with_reason(text, &e.reason)
        }
        Event::ServiceApplied(e) => format!("({})", short(&e.digest)),
        Event::AgentAdmitted(e) => format!("agent {}: {}", e.agent, e.description),
        Event::AgentRemoved(e) => format!("agent {}", e.agent),
        Event::ObserverSilenced(e) => format!("agent {}: its check results are discarded", e.agent),
        Event::ObserverHeard(e) => format!("agent {}", e.agent),
        Event::ObserverCertified(e) => format!("agent {} signs its check results", e.agent),
        Event::TermBegan(e) => format!("{}: agent {} is the leader", e.term, e.leader),
        Event::EjectionChanged(e) => describe_ejection(e),
        Event::MonitoringChanged(e) => {
            with_reason(String::from(if e.running { "resumed" } else { "stopped" }), &e.reason)
        }
        Event::LogicVersionRaised(e) => format!("to {}", e.version),
        Event::GroupRecovered(e) => recovered(e),
        Event::GroupRestored(e) => restored(e),
        Event::MembershipRequested(e) => membership(e),
        Event::AlertBegan(e) => format!("{} ({})", e.key, e.severity),
        Event::AlertEnded(e) => e.key.clone(),
        Event::AlertAcknowledged(e) => acknowledged(e),
        Event::NotificationDelivered(e) => {
            format!("to {} about {}", e.receiver, describe_alert_group(&e.group))
        }
        Event::NotificationRefused(e) => with_reason(
            format!("by {} about {}", e.receiver, describe_alert_group(&e.group)),
            &e.reason,
        ),
        Event::NotificationDropped(e) => {
            format!("to {} about {}: the queue is full", e.receiver, describe_alert_group(&e.group))
        }
        Event::IncidentChanged(e) => format!("{}: {}", e.incident, reworded(&e.change)),
        Event::OutsideChangeBegan(e) => with_link(format!("{}: {}", e.author, e.text), &e.link),
        Event::OutsideChangeEnded(e) if e.rolled_back => {
            format!("{} (change {}, rolled back)", e.text, e.change)
        }
        Event::OutsideChangeEnded(e) => format!("{} (change {})", e.text, e.change),
        Event::CommandRefused(e) => {
            format!("{}: {} ({})", e.command, reworded(&e.message), e.reason)
        }
        Event::SettingsChanged(e) => settings(e),
        Event::ServiceDeleted(_) => String::new(),
    }
}

fn paused(pause: &pb::Pause) -> String {
    let until = humanize::moment(pause.expires_at_ms);
    format!("by {} until {until}: {}", pause.actor, with_ticket(&pause.reason, &pause.ticket))
}

/// Returns the `upgrade_after` setting in its released format, which scripts compare.
pub fn upgrade_after(settings: &pb::Settings) -> String {
    spelled(settings.upgrade_after_ms.map_or(Settings::UPGRADE_AFTER, Duration::from_millis))
}

/// The settings that differ.
fn settings(event: &pb::SettingsChanged) -> String {
    let (before, after) = (event.before.unwrap_or_default(), event.after.unwrap_or_default());
    let moves = |most: Option<u32>| most.map_or("none".to_owned(), |most| most.to_string());
    let of = |settings: pb::Settings| {
        [
            ("ttl_floor", humanize::seconds(settings.ttl_floor_ms)),
            ("warm_up", humanize::seconds(settings.warm_up_ms)),
            ("max_moves", moves(settings.max_moves)),
            ("window", humanize::seconds(settings.window_ms)),
            ("upgrade_after", upgrade_after(&settings)),
            ("max_removed_percent", moves(settings.max_removed_percent)),
            ("panic_percent", moves(settings.panic_percent)),
            ("evacuate_by_others", settings.evacuate_by_others.to_string()),
            ("exempt_outages", settings.exempt_outages.to_string()),
            ("open_registration", settings.open_registration.to_string()),
            ("strict_admission", settings.strict_admission.to_string()),
        ]
    };
    let changed = of(before).into_iter().zip(of(after)).filter(|(before, after)| before != after);
    let told = changed.map(|((name, before), (_, after))| format!("{name} {before} to {after}"));
    told.collect::<Vec<_>>().join(", ")
}

/// The actor follows, so the comment stands in parentheses.
fn acknowledged(event: &pb::AlertAcknowledged) -> String {
    let withdrawn = if event.withdrawn { " unacknowledged" } else { "" };
    let comment = match event.comment.as_str() {
        "" => String::new(),
        comment => format!(" ({comment})"),
    };
    format!("{}{withdrawn}{comment}", event.key)
}

fn zone_updated(event: &pb::ZoneUpdated) -> String {
    let more = match event.unnamed {
        0 => String::new(),
        more => format!(", and {more} more"),
    };
    format!("{} by key {}: {}{more}", event.zone, event.key, event.changes.join(", "))
}

fn restored(event: &pb::GroupRestored) -> String {
    let pb::GroupRestored { agent, index, state_hash, .. } = event;
    // A generation is the moment of its restore.
    let age = humanize::duration(event.generation.saturating_sub(event.known_until_ms));
    let until = Timestamp(event.known_until_ms);
    let text = format!(
        "from the backup of {until} ({age} old) by {agent}, index {index}, state {state_hash:.12}"
    );
    with_reason(text, &event.reason)
}

fn recovered(event: &pb::GroupRecovered) -> String {
    let left_out: Vec<String> = event.left_out.iter().map(u64::to_string).collect();
    let left_out = if left_out.is_empty() {
        String::new()
    } else {
        format!(" without agents {}", left_out.join(", "))
    };
    let text = format!(
        "agent {} continues alone{left_out}, generation {}",
        event.survivor,
        Generation(event.generation)
    );
    with_reason(text, &event.reason)
}

/// A change of who is in the group, in words.
pub fn membership(change: &pb::MembershipChange) -> String {
    use pb::membership_change::Change;
    match &change.change {
        Some(Change::Add(new)) => {
            format!("add {} in {} (agent {}) at {}", new.name, new.region, new.id, new.peer_address)
        }
        Some(Change::Promote(id)) => format!("promote agent {id}"),
        Some(Change::Remove(id)) => format!("remove agent {id}"),
        Some(Change::TransferLeadership(id)) => format!("transfer leadership to agent {id}"),
        Some(Change::Update(moved)) => {
            let addresses = [("peers", &moved.peer_address), ("clients", &moved.api_address)];
            let known = addresses.iter().filter_map(|(whom, address)| {
                address.as_ref().map(|address| format!("{address} for {whom}"))
            });
            format!(
                "change the address of agent {} to {}",
                moved.id,
                known.collect::<Vec<_>>().join(", ")
            )
        }
        None => "an unknown change (upgrade this client)".to_owned(),
    }
}

fn short(digest: &str) -> &str {
    digest.get(..12).unwrap_or(digest)
}

fn with_link(text: String, link: &str) -> String {
    if link.is_empty() { text } else { format!("{text} ({link})") }
}

fn with_reason(text: String, reason: &str) -> String {
    if reason.is_empty() { text } else { format!("{text}: {reason}") }
}

/// Describes the start or end of an ejection.
pub fn describe_ejection(event: &pb::EjectionChanged) -> String {
    let pb::EjectionChanged { endpoint, ejected, failure_percent } = event;
    if *ejected {
        format!("{endpoint} was ejected for failing {failure_percent}% of its probes")
    } else {
        format!("{endpoint} is no longer ejected")
    }
}

fn verdict_changed(e: &pb::VerdictChanged) -> String {
    let says = |state| e.evidence.iter().filter(move |one| one.state() == state);
    let agree = match e.after() {
        pb::Verdict::Up => says(pb::ObserverState::Up).count(),
        pb::Verdict::Down => says(pb::ObserverState::Down).count(),
        pb::Verdict::Unknown | pb::Verdict::Unspecified => 0,
    };
    let mut text = format!(
        "{} {} → {} by check {}",
        e.endpoint,
        humanize::verdict(e.before),
        humanize::verdict(e.after),
        e.check
    );
    if agree > 0 {
        text = format!("{text}, {agree} of {} observers agree", e.evidence.len());
    }
    match says(pb::ObserverState::Down).find_map(|one| one.failure.as_ref()) {
        Some(failure) if e.after() == pb::Verdict::Down => {
            text = format!("{text} ({})", self::failure(failure));
        }
        Some(_) | None => {}
    }
    let abstained: Vec<_> = e.evidence.iter().filter_map(|one| one.abstention.as_ref()).collect();
    match abstained.first() {
        Some(why) => {
            format!(
                "{text}; {} cannot evaluate ({})",
                abstained.len(),
                humanize::abstention(Some(why))
            )
        }
        None => text,
    }
}

/// Why a probe failed: `connect refused: no listener`.
pub fn failure(failure: &pb::Failure) -> String {
    let (phase, kind) = (humanize::phase(failure.phase), humanize::failure_kind(failure.kind));
    with_reason(format!("{phase} {kind}"), &humanize::without_errno(&failure.detail))
}

fn ttl_changed(e: &pb::TtlChanged) -> String {
    let told = format!(
        "{} → {} ({})",
        humanize::seconds(e.before_ms),
        humanize::seconds(e.after_ms),
        TtlCause::from_proto(e.cause).map_or("unknown cause", TtlCause::meaning)
    );
    if e.after_ms >= e.before_ms {
        return told;
    }
    format!("{told}, answers with the longer TTL expire at {}", humanize::moment(e.forgotten_at_ms))
}

fn selection_changed(e: &pb::SelectionChanged) -> String {
    format!(
        "{} → {}, because {}{} (epoch {})",
        sentence::answer(e.before.as_ref()),
        sentence::answer(e.after.as_ref()),
        sentence::cause(e),
        all_down(e),
        e.epoch
    )
}

/// What chose an answer where it was not the verdicts.
fn all_down(e: &pb::SelectionChanged) -> String {
    e.all_down.as_ref().map_or(String::new(), |policy| {
        let policy = humanize::all_down(policy);
        format!(": no healthy endpoint is in rotation, so the all-down policy applies: {policy}")
    })
}

#[cfg(test)]
mod tests;

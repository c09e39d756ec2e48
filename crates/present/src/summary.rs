//! Renders the summary that the agent computes for a service.

use holdfast_wire::pb::v1 as pb;

use crate::humanize;

/// Most overrides in the notes of a service.
const MAX_OVERRIDES: usize = 3;
/// Most pools, endpoints or windows that the notes name.
const MAX_NAMES: usize = 2;

/// Returns short notes for a list: what steers the service, and why it would not fail over.
pub fn notes(line: &pb::ServiceLine, now_ms: u64) -> Vec<String> {
    let Some(summary) = &line.summary else { return legacy_agent_notes(line) };
    let mut overrides: Vec<String> = Vec::new();
    for note in summary.overrides.iter().filter_map(|it| override_note(it, now_ms)) {
        if !overrides.contains(&note) {
            overrides.push(note);
        }
    }
    let away_from = summary.away_from.as_ref().filter(|_| overrides.is_empty());
    let mut notes: Vec<String> = pending_deliveries(line).map(delivery_note).collect();
    notes.extend(away_from.map(|pool| format!("failed over from {pool}")));
    notes.extend((!overrides.is_empty()).then(|| humanize::first(&overrides, MAX_OVERRIDES)));
    let mut obstacles = summary.failover.iter().flat_map(pb::FailoverReadiness::obstacles);
    notes.extend(obstacles.find_map(failover_blocker_note));
    notes
}

/// Returns the DNS providers that lack the current answer of a service.
pub fn pending_deliveries(line: &pb::ServiceLine) -> impl Iterator<Item = &pb::DeliverySummary> {
    line.summary.iter().flat_map(|summary| &summary.deliveries).filter(|it| !it.delivered)
}

/// Describes an undelivered answer in a few words.
pub fn delivery_note(delivery: &pb::DeliverySummary) -> String {
    let provider = &delivery.provider;
    let cause = humanize::lag_cause(delivery.cause);
    if delivery.empty {
        return format!("provider {provider} has no address ({cause})");
    }
    if delivery.pools.is_empty() {
        return format!("provider {provider} is behind ({cause})");
    }
    let pools = humanize::first(&delivery.pools, MAX_NAMES);
    format!("provider {provider} still answers {pools} ({cause})")
}

fn override_note(summary: &pb::OverrideSummary, now_ms: u64) -> Option<String> {
    use pb::OverrideSource as Source;
    let record = summary.record.as_ref()?;
    let name = &record.name;
    let targets = if record.pools.is_empty() { &record.endpoints } else { &record.pools };
    let targets = humanize::first(targets, MAX_NAMES);
    let is_drain = record.effect() == pb::OverrideEffect::Drain;
    let note = match record.source() {
        Source::Pause | Source::Failback => return None,
        Source::Failover => {
            let direction = if is_drain { "from" } else { "to" };
            let mut note = format!("manual failover {direction} {targets}");
            note.extend((!record.actor.is_empty()).then(|| format!(" by {}", record.actor)));
            let left = humanize::time_left(record.expires_at_ms, now_ms);
            note.extend(left.map(|left| format!(" (expires in {left})")));
            note
        }
        Source::Evacuation if is_drain => format!("evacuation of {name}"),
        Source::Evacuation => format!("evacuation to {targets}"),
        Source::Maintenance => format!("maintenance {name}"),
        Source::Plan if record.ttl_ms.is_some() => format!("TTL lowered by plan {name}"),
        Source::Plan => format!("pinned by plan {name}"),
        Source::Drill => format!("fault injected by drill {name}"),
        Source::Operator | Source::Unspecified => {
            let argument = record.ttl_ms.map_or(targets, humanize::seconds);
            format!("{} {argument}", humanize::effect(record.effect))
        }
    };
    Some(match summary.state() {
        pb::OverrideState::Outranked => format!("{note} (outranked)"),
        pb::OverrideState::Unmet => format!("{note} (unmet)"),
        pb::OverrideState::Effective | pb::OverrideState::Unspecified => note,
    })
}

fn failover_blocker_note(obstacle: pb::FailoverObstacle) -> Option<String> {
    use pb::FailoverObstacle::{NoHealthyStandby, NoQuorum, NoStandby, UncheckedStandby, WarmUp};
    let words = || humanize::failover_obstacle(obstacle.into()).replace('_', " ");
    match obstacle {
        // A list shows these in its heading and its count of endpoints.
        NoQuorum | WarmUp | NoStandby => None,
        NoHealthyStandby => Some(words()),
        UncheckedStandby => Some("standby health unknown".to_owned()),
        _ => Some(format!("no automatic failover ({})", words())),
    }
}

/// An agent of an earlier release reports which overrides exist, but not their state.
fn legacy_agent_notes(line: &pb::ServiceLine) -> Vec<String> {
    let mut notes = Vec::new();
    if line.overrides > 0 {
        notes.push(humanize::count(line.overrides as usize, "override"));
    }
    notes.extend(line.placement.iter().map(|placed| format!("pinned by plan {}", placed.plan)));
    notes.extend(line.fault.iter().map(|fault| format!("fault injected by drill {}", fault.drill)));
    notes.extend(line.windows.iter().take(MAX_NAMES).map(|name| format!("maintenance {name}")));
    if line.windows.len() > MAX_NAMES {
        let more = humanize::count(line.windows.len() - MAX_NAMES, "more window");
        notes.push(format!("{more} (holdfast maintenance list)"));
    }
    notes
}

/// Returns a full summary as sentences: the last move, providers, overrides and failover readiness.
pub fn summary_sentences(summary: &pb::ServiceSummary, now: u64) -> Vec<String> {
    let last_move = summary.last_move.iter().map(|last| {
        format!("traffic moved {} ago, because {}", humanize::since(now, last.at_ms), last.text)
    });
    let overrides = summary.overrides.iter().map(|it| it.text.clone());
    let failover = summary.failover.iter().map(|it| format!("automatic failover is {}", it.text));
    let deliveries = summary.deliveries.iter().map(|it| it.text.clone());
    last_move.chain(deliveries).chain(overrides).chain(failover).collect()
}

/// Returns the last move of a service if an override caused it, and this record is about it.
pub fn move_caused_by_override<'a>(
    line: &'a pb::ServiceLine,
    record: &pb::AuditRecord,
) -> Option<&'a pb::MoveSummary> {
    let pb::event::Event::SelectionChanged(change) = record.event.as_ref()?.event.as_ref()? else {
        return None;
    };
    let last = line.summary.as_ref()?.last_move.as_ref()?;
    (line.id == record.service && line.epoch == change.epoch && last.by.is_some()).then_some(last)
}

/// Returns `true` if an override other than a manual failover drains an endpoint of a pool.
pub fn is_drained(line: &pb::ServiceLine, pool: &str, endpoint: &str) -> bool {
    line.summary
        .iter()
        .flat_map(|summary| &summary.overrides)
        .filter(|it| it.state() == pb::OverrideState::Effective)
        .filter_map(|it| it.record.as_ref())
        .filter(|record| record.effect() == pb::OverrideEffect::Drain)
        .filter(|record| record.source() != pb::OverrideSource::Failover)
        .any(|record| {
            record.pools.iter().any(|it| it == pool)
                || record.endpoints.iter().any(|it| it == endpoint)
        })
}

/// Describes an evacuation in force, with the command that ends it.
pub fn describe_evacuation(evacuation: &pb::EvacuationSummary) -> String {
    let pb::EvacuationSummary { region, to, actor, reason, .. } = evacuation;
    if evacuation.returning {
        return format!(
            "region {region} has not fully returned from its evacuation (holdfast plan status)"
        );
    }
    let mut text = format!("region {region} is EVACUATED");
    text.extend(to.iter().map(|to| format!(" to {to}")));
    text += &format!(" since {}", humanize::moment(evacuation.started_at_ms));
    if !actor.is_empty() {
        text += &format!(" by {actor}: {reason}");
    }
    if evacuation.remaining > 0 {
        let services = humanize::count(evacuation.remaining as usize, "service");
        text += &format!("; it still serves {services}");
    }
    format!("{} (holdfast region return {region} --reason TEXT)", crate::sanitize::shown(&text))
}

/// Returns the pools of a service that evacuations cover.
pub fn evacuated_pools(line: &pb::ServiceLine) -> impl Iterator<Item = &String> {
    let overrides = line.summary.iter().flat_map(|summary| &summary.overrides);
    overrides
        .filter_map(|one| one.record.as_ref())
        .filter(|record| record.source() == pb::OverrideSource::Evacuation)
        .filter(|record| record.effect() == pb::OverrideEffect::Drain)
        .flat_map(|record| &record.pools)
}

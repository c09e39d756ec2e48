//! Converts service summaries to their messages.

use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, IntentSelector};
use holdfast_failover::status::ServiceStatus;
use holdfast_state::View;
use holdfast_state::analysis::summary::{
    self, DeliverySummary, FailoverObstacle, OverrideState, OverrideSummary, ServiceSummary,
    describe_move,
};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::server::services::count;

/// Returns a summary without free text, which a list would repeat for thousands of services.
pub(super) fn encode_brief_summary(summary: &ServiceSummary<'_>) -> pb::ServiceSummary {
    let obstacles = &summary.failover.obstacles;
    pb::ServiceSummary {
        serving_pools: names(&summary.serving_pools),
        away_from: summary.away_from.map(ToString::to_string),
        last_move: None,
        deliveries: summary.deliveries.iter().map(encode_delivery).collect(),
        overrides: summary
            .overrides
            .iter()
            .map(|it| encode_override_summary(it, brief_override_record))
            .collect(),
        failover: Some(pb::FailoverReadiness {
            ready: obstacles.is_empty(),
            obstacles: obstacles.iter().map(|it| encode_failover_obstacle(it).into()).collect(),
            ..Default::default()
        }),
    }
}

/// Returns a summary with all its fields.
pub(super) fn encode_full_summary(
    summary: &ServiceSummary<'_>,
    view: &View,
    status: &ServiceStatus,
    now: Timestamp,
) -> pb::ServiceSummary {
    let brief = encode_brief_summary(summary);
    let last_move = summary.last_move.map(|last| pb::MoveSummary {
        at_ms: status.selected_at.0,
        cause: last.cause.to_proto(),
        former_pool: last.from.as_ref().map(ToString::to_string),
        by: last.by.as_ref().map(full_override_record),
        ended: last.has_ended,
        text: describe_move(last),
    });
    let overrides = summary.overrides.iter().map(|it| pb::OverrideSummary {
        text: it.describe(view, &status.spec, now),
        end_command: it.command_to_end_override(view, &status.spec.id),
        ..encode_override_summary(it, full_override_record)
    });
    let failover = brief.failover.map(|failover| pb::FailoverReadiness {
        standbys: names(&summary.failover.standbys),
        text: summary.failover.describe(),
        ..failover
    });
    let deliveries = summary
        .deliveries
        .iter()
        .map(|it| pb::DeliverySummary { text: it.describe(view), ..encode_delivery(it) })
        .collect();
    pb::ServiceSummary { last_move, overrides: overrides.collect(), failover, deliveries, ..brief }
}

fn encode_delivery(summary: &DeliverySummary<'_>) -> pb::DeliverySummary {
    pb::DeliverySummary {
        provider: summary.delivery.provider.to_string(),
        delivered: summary.delivery.is_delivered(),
        behind: summary.is_behind(),
        cause: summary.cause.map_or(0, |cause| cause.to_proto()),
        pools: names(summary.outdated_pools()),
        served: count(summary.outdated.destination_count()),
        served_down: count(summary.outdated_down),
        empty: summary.outdated.is_empty,
        text: String::new(),
    }
}

/// Returns the evacuations in force.
pub(super) fn evacuations(view: &View) -> Vec<pb::EvacuationSummary> {
    summary::evacuations(view)
        .into_iter()
        .map(|(region, evacuation)| pb::EvacuationSummary {
            region: region.to_string(),
            to: evacuation.to.map(ToString::to_string),
            actor: evacuation.actor.to_owned(),
            reason: evacuation.reason.to_owned(),
            started_at_ms: evacuation.started_at.0,
            returning: evacuation.is_returning,
            remaining: count(evacuation.remaining),
        })
        .collect()
}

fn names(all: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    all.into_iter().map(|name| name.to_string()).collect()
}

fn encode_override_summary(
    summary: &OverrideSummary,
    convert: fn(&Intent) -> pb::OverrideRecord,
) -> pb::OverrideSummary {
    let mut message =
        pb::OverrideSummary { record: Some(convert(&summary.record)), ..Default::default() };
    match &summary.state {
        OverrideState::Effective => message.set_state(pb::OverrideState::Effective),
        OverrideState::Outranked(winner) => {
            message.set_state(pb::OverrideState::Outranked);
            message.outranked_by = Some(convert(winner));
        }
        OverrideState::Unmet(reason) => {
            message.set_state(pb::OverrideState::Unmet);
            message.unmet_reason = reason.label().to_owned();
        }
    }
    message
}

fn full_override_record(record: &Intent) -> pb::OverrideRecord {
    pb::OverrideRecord {
        actor: record.actor.clone(),
        reason: record.reason.clone(),
        ..brief_override_record(record)
    }
}

fn brief_override_record(record: &Intent) -> pb::OverrideRecord {
    let (source, name) = source(&record.owner);
    let mut message = pb::OverrideRecord {
        source: source.into(),
        name,
        effect: encode_effect(record.effect).into(),
        started_at_ms: record.start.0,
        expires_at_ms: record.expiry.map(|expiry| expiry.0),
        ..Default::default()
    };
    if source == pb::OverrideSource::Failover {
        message.actor.clone_from(&record.actor);
    }
    match &record.selector {
        IntentSelector::Service => {}
        IntentSelector::Pools(pools) => message.pools = names(pools),
        IntentSelector::Endpoints(endpoints) => message.endpoints = names(endpoints),
    }
    match record.effect {
        IntentEffect::Share(percent) => message.share_percent = Some(percent.into()),
        IntentEffect::Ttl(ttl) => message.ttl_ms = Some(millis(ttl)),
        _ => {}
    }
    message
}

fn source(owner: &IntentOwner) -> (pb::OverrideSource, String) {
    use pb::OverrideSource as Source;
    match owner {
        IntentOwner::Override(id) => (Source::Operator, id.to_string()),
        IntentOwner::Failover(id) => (Source::Failover, id.to_string()),
        IntentOwner::Failback => (Source::Failback, String::new()),
        IntentOwner::Evacuation(region) => (Source::Evacuation, region.to_string()),
        IntentOwner::Window(name) => (Source::Maintenance, name.to_string()),
        IntentOwner::Plan(name) => (Source::Plan, name.to_string()),
        IntentOwner::Drill(name) => (Source::Drill, name.to_string()),
        IntentOwner::Pause(Some(part)) => (Source::Pause, part.to_string()),
        IntentOwner::Pause(None) => (Source::Pause, String::new()),
    }
}

fn encode_effect(effect: IntentEffect) -> pb::OverrideEffect {
    use pb::OverrideEffect as Effect;
    match effect {
        IntentEffect::Pin => Effect::Pin,
        IntentEffect::Avoid => Effect::Drain,
        IntentEffect::Prefer => Effect::Prefer,
        IntentEffect::Share(_) => Effect::Share,
        IntentEffect::ForceUp => Effect::ForceUp,
        IntentEffect::ForceDown => Effect::ForceDown,
        IntentEffect::HoldAll => Effect::HoldAll,
        IntentEffect::HoldFailback => Effect::HoldFailback,
        IntentEffect::Ttl(_) => Effect::LowerTtl,
    }
}

fn encode_failover_obstacle(obstacle: &FailoverObstacle) -> pb::FailoverObstacle {
    use pb::FailoverObstacle as Message;
    match obstacle {
        FailoverObstacle::NoQuorum => Message::NoQuorum,
        FailoverObstacle::ZoneMoving => Message::ZoneMoving,
        FailoverObstacle::DnsProvider(..) => Message::DnsProvider,
        FailoverObstacle::ObserveMode => Message::ObserveMode,
        FailoverObstacle::Paused(_) => Message::Paused,
        FailoverObstacle::Pinned(_) => Message::Pinned,
        FailoverObstacle::ForcedUp(_) => Message::ForcedUp,
        FailoverObstacle::ManualMode => Message::ManualMode,
        FailoverObstacle::Approval | FailoverObstacle::CrossRegion | FailoverObstacle::Capacity => {
            Message::NeedsApproval
        }
        FailoverObstacle::NeedsPlan => Message::NeedsPlan,
        FailoverObstacle::SafetyRule(_) => Message::SafetyRule,
        FailoverObstacle::TooFewObservers => Message::TooFewObservers,
        FailoverObstacle::NoStandby => Message::NoStandby,
        FailoverObstacle::UncheckedStandby => Message::UncheckedStandby,
        FailoverObstacle::GuardHook => Message::GuardHook,
        FailoverObstacle::NoHealthyStandby | FailoverObstacle::NoIpv4Standby => {
            Message::NoHealthyStandby
        }
        FailoverObstacle::ClusterLimit(_) => Message::ClusterLimit,
        FailoverObstacle::WarmUp => Message::WarmUp,
    }
}

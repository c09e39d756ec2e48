//! Decides which unmet override of a service raises `OverrideUnmet`.
//!
//! Services have override records only from logic version 19, so nothing fires below it.

use holdfast_failover::decision::Basis;
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, IntentStatus};
use holdfast_failover::quorum::Verdict;
use holdfast_types::spec::Pool;

use crate::ServiceState;
use crate::analysis::summary::{OverrideEvaluator, OverrideState, UnmetReason};

/// Returns the strongest unmet override that needs an operator.
pub(super) fn override_needing_operator(service: &ServiceState) -> Option<Intent> {
    if service.selection.basis == Basis::Unjudged {
        return None;
    }
    let facts = OverrideEvaluator {
        spec: &service.spec,
        answer: &service.selection,
        blocked: service.blocked.as_deref(),
        writer: service.writer.as_deref(),
        is_up: &|name| {
            service.endpoints.get(name).is_some_and(|it| it.verdict == Verdict::Up && !it.ejected)
        },
    };
    facts.overrides(&service.guidance.intents).into_iter().find_map(|it| match &it.state {
        OverrideState::Unmet(why) if needs_operator(service, &it.record, why) => Some(it.record),
        _ => None,
    })
}

fn needs_operator(service: &ServiceState, record: &Intent, reason: &UnmetReason) -> bool {
    if matches!(record.owner, IntentOwner::Drill(_) | IntentOwner::Failback) {
        return false;
    }
    match reason {
        // Outages, refused switchovers and stuck runs have alerts of their own.
        UnmetReason::AllDown | UnmetReason::Switchover | UnmetReason::Pending => false,
        // An evacuation or a window can cover thousands of services that have nowhere to go.
        UnmetReason::CoversAll => matches!(record.owner, IntentOwner::Override(_)),
        // Waiting for a preferred pool is harmless, but serving a drained one is not.
        UnmetReason::Blocked => {
            !is_pool_preference(record) || service.blocked.iter().any(|it| it.until.is_none())
        }
        UnmetReason::TargetNotUp => failed_preferred_pool(service, record).is_some(),
        UnmetReason::Obstacle(_) => !is_pool_preference(record),
        UnmetReason::NoAlternative => true,
    }
}

fn is_pool_preference(record: &Intent) -> bool {
    matches!(record.effect, IntentEffect::Prefer | IntentEffect::Share(_))
}

/// Returns a pool that a record prefers, and in which an endpoint has failed unexpectedly.
pub(super) fn failed_preferred_pool<'a>(
    service: &'a ServiceState,
    record: &Intent,
) -> Option<&'a Pool> {
    let mut targets = service.spec.pools.iter().filter(|it| record.selector.covers_pool(&it.name));
    targets.find(|pool| {
        let mut states = pool.endpoints.iter().filter_map(|it| service.endpoints.get(&it.name));
        is_pool_preference(record)
            && states.any(|state| state.is_down_or_ejected() && !state.expected_down)
    })
}

/// Returns `true` if an override prefers a pool, and other pools serve only because it cannot.
pub(super) fn is_preferred_pool_lost(service: &ServiceState, pool: &Pool) -> bool {
    let records = &service.guidance.intents;
    service.selection.basis != Basis::AllDown
        && records.iter().any(|record| {
            record.has_active_effect(IntentEffect::Prefer)
                && record.selector.covers_pool(&pool.name)
                && record.status(records, &service.spec, &service.selection) == IntentStatus::Unmet
        })
}

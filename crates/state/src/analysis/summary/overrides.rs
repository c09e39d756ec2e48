//! Reports each override as effective, outranked or unmet, with the reason.
//!
//! The alert `OverrideUnmet` follows [`OverrideEvaluator::overrides`], so a change of that function
//! needs a new logic version. The wording does not.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;

use holdfast_failover::decision::{Basis, BlockReason, Selection};
use holdfast_failover::intent::{
    Intent, IntentEffect, IntentObstacle, IntentOwner, IntentStatus, Precedence,
};
use holdfast_failover::overrides::{Order, Scope, is_failover_reason};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::Blocked;
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::writer::Writer;
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::spec::{Pool, Service};
use holdfast_types::time::{Timestamp, readable_duration};

use super::why_blocked;
use crate::view::View;

/// An override with its state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverrideSummary {
    /// The override.
    pub record: Intent,
    /// Whether the answer follows it.
    pub state: OverrideState,
}

/// Whether the answer follows an override.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OverrideState {
    /// It does.
    Effective,
    /// It follows this override instead.
    Outranked(Box<Intent>),
    /// It cannot.
    Unmet(UnmetReason),
}

/// Why an override is unmet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnmetReason {
    /// Nothing is up, so the all-down policy decides.
    AllDown,
    /// It drains every endpoint of the service.
    CoversAll,
    /// It was not applied.
    Obstacle(IntentObstacle),
    /// The writer has not been switched over yet.
    Switchover,
    /// A guardrail holds the change that would meet it.
    Blocked,
    /// Nothing that it leaves in rotation can serve.
    NoAlternative,
    /// The pool that it prefers has too few endpoints up.
    TargetNotUp,
    /// Its plan or drill has not moved the traffic yet.
    Pending,
}

impl OverrideState {
    /// Returns `effective`, `outranked` or `unmet`.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Effective => "effective",
            Self::Outranked(_) => "outranked",
            Self::Unmet(_) => "unmet",
        }
    }
}

impl UnmetReason {
    /// Returns the name of the reason in the API.
    pub fn label(&self) -> &'static str {
        match self {
            Self::AllDown => "all_down",
            Self::CoversAll => "covers_all",
            Self::Obstacle(IntentObstacle::SafetyRule(_)) => "safety_rule",
            Self::Obstacle(IntentObstacle::Dependency(_)) => "dependency",
            Self::Obstacle(IntentObstacle::NoSwitchoverHook) => "no_switchover_hook",
            Self::Switchover => "switchover",
            Self::Blocked => "blocked",
            Self::NoAlternative => "no_alternative",
            Self::TargetNotUp => "target_not_up",
            Self::Pending => "pending",
        }
    }

    /// Returns the reason as a clause that can follow "because".
    pub(crate) fn describe(&self, view: &View, spec: &Service) -> String {
        let is_declared = |id| spec.context.depends_on.iter().any(|it| &it.service == id);
        match self {
            Self::AllDown => "no healthy endpoint is in rotation".into(),
            Self::CoversAll => "the service has no other endpoint".into(),
            // The reader may not be allowed to know of that service.
            Self::Obstacle(IntentObstacle::Dependency(id)) if !is_declared(id) => {
                "an indirect dependency has not moved".into()
            }
            Self::Obstacle(obstacle) => obstacle.to_string(),
            Self::Switchover | Self::Blocked => {
                why_blocked(view, &spec.id).unwrap_or_else(|| "a switchover is in progress".into())
            }
            // The frozen selector can stay on a drained pool although another has recovered.
            Self::NoAlternative if view.answers.logic_version < OVERRIDE_RECORDS => {
                "no other endpoint has taken the traffic".into()
            }
            Self::NoAlternative => "no other endpoint can take the traffic".into(),
            Self::TargetNotUp => "that pool is not up".into(),
            Self::Pending => "traffic has not moved yet".into(),
        }
    }
}

/// The parts of a service that its overrides are compared with, in the state or in a view.
pub(crate) struct OverrideEvaluator<'a> {
    pub(crate) spec: &'a Service,
    pub(crate) answer: &'a Selection,
    pub(crate) blocked: Option<&'a Blocked>,
    pub(crate) writer: Option<&'a Writer>,
    pub(crate) is_up: &'a dyn Fn(&EndpointName) -> bool,
}

impl OverrideEvaluator<'_> {
    /// Returns the overrides, the strongest first. A manual failover appears once, by its target.
    pub(crate) fn overrides(&self, records: &[Intent]) -> Vec<OverrideSummary> {
        let is_implied = |record: &Intent| {
            record.effect == IntentEffect::Avoid
                && records.iter().any(|it| it.is_failover_target() && it.owner == record.owner)
        };
        let mut overrides: Vec<_> = records
            .iter()
            .filter(|record| !is_implied(record))
            .map(|it| OverrideSummary {
                record: it.clone(),
                state: self.override_state(it, records),
            })
            .collect();
        overrides.sort_by_key(|it| Reverse(it.record.precedence()));
        overrides
    }

    fn override_state(&self, record: &Intent, all: &[Intent]) -> OverrideState {
        // A standby whose drain was refused is not served, but can get traffic at any time.
        let is_refused = matches!(record.obstacle, Some(IntentObstacle::SafetyRule(_)));
        match record.status(all, self.spec, self.answer) {
            IntentStatus::Effective if !is_refused => OverrideState::Effective,
            IntentStatus::Outranked(winner) => OverrideState::Outranked(Box::new(winner.clone())),
            _ => OverrideState::Unmet(self.unmet_reason(record, all)),
        }
    }

    fn unmet_reason(&self, record: &Intent, all: &[Intent]) -> UnmetReason {
        let excludes = matches!(record.effect, IntentEffect::Avoid | IntentEffect::ForceDown);
        let mut endpoints = self.spec.endpoints();
        let is_switching = self.writer.is_some_and(|writer| writer.switchover.is_some())
            || self.blocked.is_some_and(|blocked| blocked.reason == BlockReason::Switchover);
        let would_be_met = |blocked: &Blocked| {
            record.status(all, self.spec, &blocked.wanted) == IntentStatus::Effective
        };
        let mut targets = self.spec.pools.iter().filter(|it| record.selector.covers_pool(&it.name));
        if self.answer.basis == Basis::AllDown {
            UnmetReason::AllDown
        } else if excludes
            && endpoints.all(|(pool, it)| record.selector.covers(&pool.name, &it.name))
        {
            UnmetReason::CoversAll
        } else if let Some(obstacle) = &record.obstacle {
            UnmetReason::Obstacle(obstacle.clone())
        } else if is_switching {
            UnmetReason::Switchover
        } else if self.blocked.is_some_and(would_be_met) {
            UnmetReason::Blocked
        } else if matches!(record.owner, IntentOwner::Drill(_)) {
            UnmetReason::Pending
        } else if excludes {
            UnmetReason::NoAlternative
        } else if targets.any(|pool| self.meets_min_up(pool)) {
            UnmetReason::Pending
        } else {
            UnmetReason::TargetNotUp
        }
    }

    fn meets_min_up(&self, pool: &Pool) -> bool {
        let up = pool.endpoints.iter().filter(|endpoint| (self.is_up)(&endpoint.name));
        up.count() >= usize::from(pool.min_up)
    }
}

impl OverrideSummary {
    /// Returns the overrides of a service in a view, given its records.
    pub(crate) fn all(status: &ServiceStatus, records: &[Intent]) -> Vec<Self> {
        let facts = OverrideEvaluator {
            spec: &status.spec,
            answer: &status.selection,
            blocked: status.blocked.as_deref(),
            writer: status.writer.as_deref(),
            is_up: &|name| {
                status.endpoint(name).is_some_and(|it| it.verdict == Verdict::Up && !it.ejected)
            },
        };
        facts.overrides(records)
    }

    /// Returns a sentence such as `override 9 pins pool eu for another 5m00s (ann: test)`.
    ///
    /// The state follows unless the override is effective.
    pub fn describe(&self, view: &View, spec: &Service, now: Timestamp) -> String {
        let record = &self.record;
        let left =
            record.expiry.map(|end| format!(" for another {}", readable_duration(end.since(now))));
        let state = match &self.state {
            OverrideState::Effective => String::new(),
            OverrideState::Outranked(winner) => format!(": outranked, because {winner}"),
            OverrideState::Unmet(why) => format!(": unmet, because {}", why.describe(view, spec)),
        };
        format!("{record}{}{}{state}", left.unwrap_or_default(), format_actor_and_reason(record))
    }

    /// Returns the command that ends the override.
    pub fn command_to_end_override(&self, view: &View, service: &ServiceId) -> String {
        let order = match &self.record.owner {
            IntentOwner::Plan(_) => {
                return format!("holdfast service unplace {service} --reason …");
            }
            // A failback is refused while the pool that it returns to is drained.
            IntentOwner::Failover(id) if has_drain(view, service) => {
                return format!("holdfast override clear {id}");
            }
            IntentOwner::Override(id) => view.overrides.get(id).map(|stored| &stored.order),
            _ => None,
        };
        match order {
            Some(Order::Drain(Scope::Pool(name))) => {
                format!("holdfast undrain {service} pool/{name}")
            }
            Some(Order::Drain(Scope::Endpoint(name))) => {
                format!("holdfast undrain {service} endpoint/{name}")
            }
            _ => self.record.owner.end_command(service),
        }
    }
}

fn has_drain(view: &View, service: &ServiceId) -> bool {
    let mut records = view.services.get(service).into_iter().flat_map(|it| &it.guidance.intents);
    records.any(|record| record.precedence() == Precedence::Drain)
}

/// Returns the actor and reason of a record in parentheses, as far as they are known.
pub(super) fn format_actor_and_reason(record: &Intent) -> String {
    match (record.actor.as_str(), operator_reason(record)) {
        ("", "") => String::new(),
        (known, "") | ("", known) => format!(" ({known})"),
        (actor, reason) => format!(" ({actor}: {reason})"),
    }
}

/// Returns the reason without the prefix that a manual failover stores before it.
fn operator_reason(record: &Intent) -> &str {
    if matches!(record.owner, IntentOwner::Failover(_)) && is_failover_reason(&record.reason) {
        return record.reason.split_once(": ").map_or("", |(_, given)| given);
    }
    &record.reason
}

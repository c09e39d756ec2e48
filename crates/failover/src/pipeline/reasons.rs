//! The cause and the explanation of a decision, for the audit log and `explain`.

use alloc::vec::Vec;

use holdfast_types::spec::Pool;

use super::gates::ChangeMotive;
use super::{DraftDecision, Pipeline, RoutingMemory, pin_in_force};
use crate::decision::{Basis, Cause, Selection, Served, Standing, Step};
use crate::intent::IntentOwner;
use crate::quorum::Verdict;
use crate::selection::Decision;

impl<'a> Pipeline<'a> {
    /// Returns the cause of a change; `None` if it only completes an override or an edit.
    pub(super) fn change_cause(
        &self,
        draft: &DraftDecision<'a>,
        to: &Selection,
        motive: ChangeMotive<'_>,
    ) -> Option<Cause> {
        let from = &draft.answer;
        let is_down = |served: &Served| self.health(&served.endpoint).judged == Verdict::Down;
        let served_a_failure = self.has_failures
            && from.basis != Basis::AllDown
            && self.inputs.previous.answer.served.iter().any(is_down);
        let leaves_only_failures = from.changes_pool(to)
            && from.left_by(to).next().is_some()
            && from.left_by(to).all(|served| self.has_failed(&served.endpoint));
        match motive {
            ChangeMotive::FirstVerdict => Some(Cause::Judged),
            ChangeMotive::Load => None,
            ChangeMotive::Failure if served_a_failure => Some(Cause::Failed),
            ChangeMotive::Failure if draft.is_overridden => None,
            ChangeMotive::Failure if self.was_ipv6_failover_blocked() => Some(Cause::Failed),
            _ if leaves_only_failures => Some(Cause::Failed),
            _ => Some(Cause::Recovered),
        }
    }

    pub(super) fn finish_decision(&self, mut draft: DraftDecision<'a>, settled: bool) -> Decision {
        let previous = self.inputs.previous;
        let has_new_load = previous.memory.lowered != draft.memory.lowered
            || previous.memory.spill_pools != draft.memory.spill_pools
            || *previous.memory.spill_capacities != draft.memory.spill_capacities;
        if has_new_load && !draft.is_overridden && !draft.answer.same_records(previous.answer) {
            draft.cause.get_or_insert(Cause::Load);
        }
        let limit = self.inputs.limits.removals;
        Decision {
            steps: self.explanation_steps(&draft),
            removed: limit
                .map_or(0, |_| self.count_removals_toward_limit(previous.answer, &draft.answer)),
            automatic: draft.memory.into_stored(),
            selection: draft.answer,
            cause: draft.cause,
            blocked: draft.blocked,
            recheck: draft.recheck,
            settled,
        }
    }

    fn explanation_steps(&self, draft: &DraftDecision<'a>) -> Vec<Step> {
        let spec = self.inputs.spec;
        let mut steps = Vec::new();
        if let Some((pin, pool)) = pin_in_force(spec, self.inputs.overrides)
            && let IntentOwner::Override(order) = pin.owner
        {
            steps.push(Step::Pinned { pool: pool.name.clone(), order });
        }
        steps.extend(self.pools.iter().map(|pool| self.explain_pool(pool, &draft.memory)));
        let wanted = draft.blocked.as_ref().map_or(&draft.answer, |blocked| &blocked.wanted);
        if wanted.basis == Basis::AllDown {
            steps.push(Step::AllDown { policy: spec.failover.all_down.clone() });
        }
        let endpoints = u16::try_from(wanted.served.len()).unwrap_or(u16::MAX);
        steps.push(Step::Wanted { active: wanted.active.clone(), endpoints });
        if let Some(blocked) = &draft.blocked {
            steps.push(Step::Blocked { reason: blocked.reason, until: blocked.until });
        }
        steps.push(draft.cause.map_or(Step::Kept, |cause| Step::Moved { cause }));
        steps
    }

    fn explain_pool(&self, pool: &Pool, memory: &RoutingMemory<'a>) -> Step {
        let mut up = 0;
        let mut held = 0;
        let mut out = 0;
        for endpoint in &pool.endpoints {
            let health = self.health(&endpoint.name);
            match health.verdict() {
                _ if health.drained || !self.is_alive(endpoint, memory) => out += 1,
                Verdict::Down => out += 1,
                Verdict::Unknown => held += 1,
                Verdict::Up => up += 1,
            }
        }
        let Pool { priority, min_up, .. } = *pool;
        let standing = if up >= min_up {
            Standing::Up
        } else if up + held >= min_up {
            Standing::Unsure
        } else {
            Standing::Down
        };
        Step::Pool { pool: pool.name.clone(), priority, up, held, out, min_up, standing }
    }
}

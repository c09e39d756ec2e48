//! `Steer`: the commands on the traffic of one service, which can override named safety rules.

use alloc::format;
use core::time::Duration;

use holdfast_failover::decision::BlockReason;
use holdfast_failover::placement::{EVACUATE, GuidanceChange, SteerRequest};
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::id::{PoolName, ResourceName, ServiceId};

use crate::State;
use crate::failover::traffic::TrafficRequest;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::check_safety::overridden;
use crate::recovery::safety::Shift;
use crate::validate::{check_order, not_found};

impl State {
    pub(crate) fn steer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        request: &SteerRequest,
        reason: &str,
        overriding: &[ResourceName],
    ) -> Result<Reply, Rejection> {
        self.service(id)?;
        self.check_rule_names(overriding)?;
        // A move has a default reason.
        if !matches!(request, SteerRequest::Move { .. }) {
            check_order(reason, "", Duration::from_secs(1))?;
        }
        match request {
            SteerRequest::Move { goal, lasting, ticket } => {
                let actor = &work.entry.actor.name;
                let request = TrafficRequest {
                    service: id,
                    goal,
                    lasting: *lasting,
                    actor,
                    reason,
                    ticket,
                    overriding,
                };
                self.move_traffic(work, &request)
            }
            SteerRequest::Order { order, lasting, ticket, failover } => {
                let order = (order, *failover);
                self.set_override(work, id, order, overriding, (reason, ticket), *lasting)
            }
            SteerRequest::Approve(pool) => self.approve_move(work, id, pool, reason, overriding),
            SteerRequest::Switchover { pool, force } => {
                self.request_switchover(work, id, pool, *force, reason, overriding)
            }
            SteerRequest::Unplace => {
                // Clients see an evacuation as a placement, unless a plan has one.
                let placed = self.service(id)?.guidance.placement.as_ref();
                let is_evacuation = placed.is_none_or(|placed| placed.plan.as_str() == EVACUATE);
                let mut ended = self.end_placement(work, id, false, reason);
                if is_evacuation {
                    ended = ended.or(self.exempt_from_evacuations(work, id, reason));
                }
                let missing = || not_found("placement", format!("of service {id}"));
                work.emit(Some(id), ended.ok_or_else(missing)?);
                Ok(Reply::Done)
            }
        }
    }

    /// Checks that each of these names is that of a safety rule. Errors: the first that is not.
    pub(crate) fn check_rule_names(&self, names: &[ResourceName]) -> Result<(), Rejection> {
        let kind = ResourceKind::SafetyRule;
        let is_missing = |name: &&ResourceName| {
            !self.data.resources.contains_key(&ResourceKey { kind, name: (*name).clone() })
        };
        names.iter().find(is_missing).map_or(Ok(()), |name| Err(not_found(kind.noun(), name)))
    }

    /// Lets one held move happen in this entry; the next one is held again.
    fn approve_move(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        pool: &PoolName,
        reason: &str,
        overriding: &[ResourceName],
    ) -> Result<Reply, Rejection> {
        let refused = |problem| {
            let next_step = format!("holdfast service explain {id}");
            Err(Rejection::Unsafe { problem, next_step })
        };
        let Some(blocked) = &self.service(id)?.blocked else {
            return refused(format!("no move of service {id} is held"));
        };
        if !matches!(
            blocked.reason,
            BlockReason::Approval
                | BlockReason::SafetyRule
                | BlockReason::CrossRegion
                | BlockReason::Capacity
        ) {
            let brake = blocked.reason.label();
            return refused(format!("no approval lifts the brake {brake} of service {id}"));
        }
        let wanted = self.service(id)?.selection.destination(&blocked.wanted);
        if let Some(wanted) = wanted.filter(|wanted| *wanted != pool) {
            return refused(format!("service {id} would move to pool {wanted}, not to {pool}"));
        }
        // These brakes may have begun since the last decision.
        let is_exempt = self.data.settings.exempt_outages
            && self.service(id)?.earliest_failure_time().is_some();
        let budget_wait = self.move_budget_available_at(id).filter(|_| !is_exempt);
        if let Some(until) = self.hidden_until(id).max(budget_wait) {
            let brakes = "a pause, the warm-up or the group's budget";
            return refused(format!("{brakes} holds service {id} until {until}"));
        }
        for refusal in self.ask_rules(id, Shift::Move, overriding)? {
            work.emit(Some(id), overridden(refusal));
        }
        let approved = GuidanceChange::MoveApproved { pool: pool.clone(), reason: reason.into() };
        work.emit(Some(id), Event::Guided(approved));
        work.touch(id, Touch::Approved);
        Ok(Reply::Done)
    }
}

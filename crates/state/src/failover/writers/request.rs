//! Reads the selection of an exclusive service as a request, and keeps the answer on the writer.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, BlockReason, EndpointHealth, Selection, Step};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Admission, Blocked, Decision, serve};
use holdfast_failover::writer::{SwitchoverOrigin, WriterAction};
use holdfast_types::id::{EndpointName, PoolName, ServiceId};
use holdfast_types::spec::AllDown;

use super::{Promoter, WriterReconciler};
use crate::pipeline::ApplyContext;
use crate::{ServiceState, State};

/// What led to a decision.
pub(crate) struct Proposal<'a> {
    pub(crate) footings: &'a BTreeMap<EndpointName, EndpointHealth>,
    /// `true` if an operator has approved the move.
    pub(crate) is_approved: bool,
}

/// A request of the selection for another writer.
pub(super) struct Request {
    pub(super) to: EndpointName,
    pub(super) origin: SwitchoverOrigin,
    pub(super) is_of_plan: bool,
    pub(super) is_pinned: bool,
}

impl State {
    /// Advances the switchover that a decision asks for, and keeps the decision on the writer.
    pub(crate) fn follow_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        proposal: &Proposal<'_>,
        decision: &mut Decision,
    ) {
        self.with_writer(work, id, |pass| {
            let request = pass.request_of(proposal, decision);
            pass.switch_over(request.as_ref());
            pass.confine(decision, request.is_some());
            decision.recheck = decision.recheck.into_iter().chain(pass.due).min();
        });
    }
}

impl ServiceState {
    /// Returns `true` if a switchover that an operator approved is still being checked.
    pub(crate) fn has_approved_switchover(&self) -> bool {
        let Some(writer) = &self.writer else { return false };
        let open = writer.switchover.as_ref().filter(|it| it.to != *writer.selected());
        open.is_some_and(|it| it.origin == SwitchoverOrigin::Approval)
    }

    /// Hides the standbys that are behind or lag from the selection, if a better one is up.
    pub(crate) fn prefer_ready_standbys(
        &self,
        footings: &mut BTreeMap<EndpointName, EndpointHealth>,
    ) {
        let Some(writer) = &self.writer else { return };
        let is_placed = self
            .guidance
            .placement
            .as_ref()
            .is_some_and(|it| !it.reached && it.layout.pool.is_some());
        if is_placed || *writer.selected() != writer.endpoint.endpoint {
            return;
        }
        let ranks = writer.standbys.iter().filter_map(|(name, standby)| {
            footings.get(name).filter(|it| !it.drained && it.verdict() == Verdict::Up)?;
            let lag = standby.retry.as_ref().filter(|it| it.action == WriterAction::Lag);
            Some((name, (standby.behind, lag.map(|retry| retry.at))))
        });
        let ranks: Vec<_> = ranks.collect();
        let best = ranks.iter().map(|(_, rank)| *rank).min();
        for (name, _) in ranks.into_iter().filter(|(_, rank)| Some(*rank) != best) {
            footings.entry(name.clone()).and_modify(|footing| footing.drained = true);
        }
    }
}

impl WriterReconciler<'_, '_> {
    /// Returns the request in a decision. A changed declaration or priority alone is none.
    fn request_of(&self, proposal: &Proposal<'_>, decision: &Decision) -> Option<Request> {
        let Selection { active, served, basis, .. } = &decision.selection;
        let (from, _) = self.service.spec.endpoint(self.writer.selected())?;
        let to = served.iter().find(|one| Some(&one.pool) == active.as_ref());
        let to = to.filter(|to| to.pool != from.name && *basis != Basis::AllDown)?;
        let footing = proposal.footings.get(self.writer.selected())?;
        let is_out = footing.drained || footing.forced.unwrap_or(footing.judged) == Verdict::Down;
        let is_pinned = decision.steps.iter().any(|step| matches!(step, Step::Pinned { .. }));
        // Only a placement, or its end, puts another pool in charge between two decisions.
        let is_led = self.service.automatic.active.as_ref() == Some(&to.pool);
        let origin = match is_led && self.service.guidance.placement.is_none() {
            true => SwitchoverOrigin::Command,
            false if proposal.is_approved => SwitchoverOrigin::Approval,
            false => SwitchoverOrigin::Selection,
        };
        let is_of_plan = is_led || self.service.guidance.drains(&from.name);
        (is_out || is_pinned || is_led).then(|| Request {
            to: to.endpoint.clone(),
            origin,
            is_of_plan,
            is_pinned,
        })
    }

    /// Changes a decision so that it selects the writer, and shows a request as a blocked move.
    fn confine(&self, decision: &mut Decision, is_requested: bool) {
        let spec = &self.service.spec;
        let Some(writer) = spec.endpoint(self.writer.selected()).map(serve) else { return };
        let active: Option<PoolName> = Some(writer.pool.clone());
        (decision.automatic.active, decision.automatic.detour) = (active.clone(), None);
        // With a hook, no pool is a place to which the service should return.
        let is_failback = |it: &mut Blocked| {
            it.reason == BlockReason::ManualFailback
                || it.wanted.active != active && self.is(&writer.endpoint, Verdict::Up)
        };
        if self.has_hook() && decision.blocked.take_if(is_failback).is_some() {
            decision
                .steps
                .retain(|step| !matches!(step, Step::Blocked { .. } | Step::Wanted { .. }));
        }
        if decision.selection.active == active {
            return;
        }
        let was_out =
            self.service.automatic.admission.get(&writer.endpoint) == Some(&Admission::Out);
        let is_out = was_out && !self.is(&writer.endpoint, Verdict::Up);
        let (admission, basis) = match decision.selection.basis {
            _ if is_out => (Admission::Out, Basis::AllDown),
            Basis::Unjudged => (Admission::In, Basis::Unjudged),
            _ => (Admission::In, Basis::Healthy),
        };
        decision.automatic.admission.insert(writer.endpoint.clone(), admission);
        let refused = is_out && spec.failover.all_down == AllDown::FailClosed;
        let served = Vec::from_iter((!refused).then_some(writer));
        let kept = Selection { active, served, refused, basis, family: None };
        let wanted = core::mem::replace(&mut decision.selection, kept);
        (decision.cause, decision.blocked, decision.removed) = (None, None, 0);
        decision.steps.retain(|step| matches!(step, Step::Pool { .. } | Step::Pinned { .. }));
        if is_requested {
            let reason = match self.promoter {
                Promoter::Plan { .. } => BlockReason::AwaitsPlan,
                Promoter::None | Promoter::Hook(_) => BlockReason::Switchover,
            };
            decision.steps.push(Step::Wanted { active: wanted.active.clone(), endpoints: 1 });
            decision.steps.push(Step::Blocked { reason, until: None });
            decision.blocked = Some(Blocked { reason, until: None, wanted });
        }
    }
}

//! The command `switchover`: an operator asks for another writer, or names the writer by force.

use alloc::format;
use alloc::string::{String, ToString};

use holdfast_failover::overrides::Order;
use holdfast_failover::pipeline::strongest_avoiding_intent;
use holdfast_failover::placement::GuidanceChange;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::{
    SwitchoverOrigin, SwitchoverPhase, Writer, WriterAction, WriterState,
};
use holdfast_types::id::{EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::time::Timestamp;

use super::WriterReconciler;
use crate::log::command::{ActorKind, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::check_safety::overridden;
use crate::recovery::safety::Shift;
use crate::validate::not_found;
use crate::{ServiceState, State};

fn refused<T>(problem: String, next_step: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::Unsafe { problem, next_step: next_step.into() })
}

impl State {
    /// Carries out `Steer` with a switchover.
    pub(crate) fn request_switchover(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        pool: &PoolName,
        force: bool,
        reason: &str,
        overriding: &[ResourceName],
    ) -> Result<Reply, Rejection> {
        let to = self.check_switchover(id, pool, force)?;
        if force && work.entry.actor.kind == ActorKind::Workload {
            let problem =
                "a forced switchover can lose data, so only a person can ask for it".into();
            return Err(Rejection::Denied {
                problem,
                next_step: "use a user's certificate".into(),
            });
        }
        let moves = self.writer_of(id).is_some_and(|it| it.endpoint.endpoint != to);
        if moves {
            for refusal in
                self.ask_rules(id, Shift::Order(&Order::Pin(pool.clone())), overriding)?
            {
                work.emit(Some(id), overridden(refusal));
            }
        }
        let requested = GuidanceChange::SwitchoverRequested {
            pool: pool.clone(),
            force,
            reason: reason.into(),
        };
        work.emit(Some(id), Event::Guided(requested));
        self.with_writer(work, id, |pass| {
            pass.writer.refusal.clear();
            pass.writer.ended_overrides.clear();
            pass.writer.created_override = None;
            pass.writer.standbys.entry(to.clone()).and_modify(|standby| {
                (standby.avoided_until, standby.retry) = (Timestamp(0), None)
            });
            if force {
                pass.cancel_if(|_| true);
                pass.writer.needs_promotion = false;
                pass.writer.standbys.values_mut().for_each(|standby| standby.behind = true);
                (pass.writer.switchover, pass.writer.revertible, pass.writer.retry) =
                    (None, false, None);
            }
            match (moves, force) {
                (true, true) => pass.begin(&to, SwitchoverPhase::Fence, SwitchoverOrigin::Force),
                (true, false) => pass.begin(&to, SwitchoverPhase::Check, SwitchoverOrigin::Command),
                (false, true) => {
                    (pass.writer.state, pass.writer.previous) = (WriterState::Demoted, Some(to))
                }
                // A request for the present writer cancels a switchover that is still being checked.
                (false, false) if pass.state.data.logic_version >= OVERRIDE_RECORDS => {
                    pass.writer.switchover = None;
                    pass.cancel_if(|action| action == WriterAction::Lag);
                }
                (false, false) => {}
            }
        });
        if force {
            self.change_service(id, |service, _| service.select_writer());
            self.confirm_writer(id);
        }
        if moves && self.service(id)?.guidance.evacuated_home.is_some() {
            // The return of a region must not undo this choice.
            self.change_service(id, |service, _| service.guidance.evacuated_home = None);
        }
        work.touch(id, Touch::Ordered);
        Ok(Reply::Done)
    }

    /// Returns the endpoint of a pool. Errors: it cannot become the writer now.
    fn check_switchover(
        &self,
        id: &ServiceId,
        name: &PoolName,
        force: bool,
    ) -> Result<EndpointName, Rejection> {
        let service = self.data.services.get(id).ok_or_else(|| not_found("service", id))?;
        let Some(writer) = &service.writer else {
            let next = "switch over with the database's own tools, or declare failover.exclusive";
            return refused(
                format!("service {id} is not exclusive, or has no endpoints, so it has no writer"),
                next,
            );
        };
        let found = service.spec.endpoints().find(|(pool, _)| pool.name == *name);
        let (pool, endpoint) =
            found.ok_or_else(|| not_found("pool", format!("{name} of service {id}")))?;
        if let Some(pin) =
            self.orders_of(id).find(|it| matches!(&it.order, Order::Pin(to) if to != name))
        {
            return refused(
                format!("override {} pins another pool", pin.id),
                format!("holdfast override clear {}", pin.id),
            );
        }
        if endpoint.name != writer.endpoint.endpoint && self.is_taken_out(service, (pool, endpoint))
        {
            if let Some(drain) =
                strongest_avoiding_intent(&service.guidance.intents, name, &endpoint.name)
            {
                return refused(drain.to_string(), drain.owner.end_command(id));
            }
            return refused(
                format!("{} is drained or forced down", endpoint.name),
                format!("holdfast explain {id}"),
            );
        }
        if let Some(run) =
            self.data.runs.values().find(|run| run.is_open() && run.targets.contains_key(id))
        {
            let problem = format!("run {} of plan {} has service {id}", run.id, run.plan);
            return refused(
                problem,
                format!("wait for it, or end it: holdfast plan abort {}", run.id),
            );
        }
        let moves = !writer.unknown && endpoint.name != writer.endpoint.endpoint;
        if moves && self.verdict_adjusted_for_role(service, writer, &endpoint.name) == Verdict::Down
        {
            let problem = format!("{} is down", endpoint.name);
            let problem = self.append_missing_heartbeat_note(problem, service, &endpoint.name);
            return refused(problem, format!("holdfast explain {id}"));
        }
        if !force {
            self.check_unforced(service, writer, &endpoint.name)?;
        }
        Ok(endpoint.name.clone())
    }

    fn check_unforced(
        &self,
        service: &ServiceState,
        writer: &Writer,
        to: &EndpointName,
    ) -> Result<(), Rejection> {
        let id = &service.spec.id;
        if writer.unknown {
            let next = "find the endpoint with the newest data, stop the others, and name its pool with --force";
            return refused(format!("the last writer of {id} is unknown"), next);
        }
        self.check_not_plan_managed(service)?;
        if writer.needs_promotion && service.spec.switchover().is_none() {
            let next =
                "declare failover.exclusive.switchover, or add --force if it needs no promotion";
            return refused(format!("no plan or hook would promote {to}"), next);
        }
        if let Some(open) =
            writer.switchover.as_ref().filter(|it| it.phase != SwitchoverPhase::Check)
        {
            return refused(
                format!("a switchover to {} is under way", open.to),
                format!("holdfast explain {id}"),
            );
        }
        if !self.can_take_over(service, writer, to) {
            let problem =
                self.append_missing_heartbeat_note(format!("{to} is not up"), service, to);
            return refused(problem, format!("holdfast explain {id}"));
        }
        Ok(())
    }
}

impl WriterReconciler<'_, '_> {
    /// Undoes a command's changes to overrides if its switchover has failed.
    pub(super) fn finish_switchover_command(&mut self) {
        let has_failed = !self.writer.refusal.is_empty();
        let has_succeeded = self.writer.switchover.is_none() && self.writer.published;
        if !has_failed && !has_succeeded {
            return;
        }
        let ended = core::mem::take(&mut self.writer.ended_overrides);
        let created = self.writer.created_override.take();
        if !has_failed {
            return;
        }
        if let Some(id) = created {
            self.state.end_override(self.work, id, "its switchover failed", false);
            self.due = Some(self.at);
        }
        for stored in ended.into_iter().filter(|stored| stored.expires_at > self.at) {
            self.work.emit_as_group(Some(&stored.service), Event::OverrideSet(stored.clone()));
            self.state.put_order(stored);
            self.due = Some(self.at);
        }
    }
}

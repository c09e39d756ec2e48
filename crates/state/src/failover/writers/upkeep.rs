//! The second half of a switchover: makes the holder of the lease writable.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use holdfast_failover::diagnosis::WriterFault;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::{SwitchoverPhase, WriteOutage, WriterAction, WriterState};
use holdfast_failover::writer_lease::AuthorizationStep;
use holdfast_types::id::ServiceId;

use super::{Promoter, WriterReconciler};
use crate::State;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::run::{PlanRun, RunState};

/// Time beyond the lease that a switchover may take without an alert.
const GRACE: Duration = Duration::from_secs(20);

impl State {
    /// Takes the next step for the holder of the lease, and records whether it accepts writes.
    pub(crate) fn keep_writer(&mut self, work: &mut ApplyContext<'_>, id: &ServiceId) {
        self.with_writer(work, id, |pass| {
            // A hook's result in this entry may have changed what the selection relied on.
            let was_kept = pass.writer.is_down_without_failover();
            pass.update_writer_diagnosis();
            if pass.writer.is_down_without_failover() != was_kept {
                pass.due = Some(pass.at);
            }
            let has_lease =
                pass.state.data.authorizations.get(id).is_some_and(|it| it.active().is_some());
            pass.writer.needs_promotion |= !matches!(pass.promoter, Promoter::None);
            if has_lease {
                pass.writer.fence = pass.service.spec.fence().cloned();
                pass.writer.fence_error = None;
            }
            if has_lease
                && pass.writer.switchover.iter().all(|it| it.phase == SwitchoverPhase::Check)
            {
                pass.keep();
            }
            pass.check_guards();
            pass.note_outage();
        });
    }
}

impl WriterReconciler<'_, '_> {
    fn keep(&mut self) {
        let writer = &self.writer;
        let from = writer.previous.clone().filter(|it| self.service.spec.endpoint(it).is_some());
        let from = from.unwrap_or_else(|| writer.endpoint.endpoint.clone());
        match (writer.state, &self.promoter) {
            (WriterState::Demoted | WriterState::AwaitsPlan, Promoter::None)
                if writer.needs_promotion => {}
            (WriterState::Writable, _)
            | (_, Promoter::None)
            | (WriterState::Unverified, Promoter::Plan { .. }) => {
                self.finish();
                self.keep_standbys();
                self.request_test_commit();
            }
            (WriterState::AwaitsPlan, Promoter::Plan { .. }) => {}
            (WriterState::Unverified | WriterState::AwaitsPlan, Promoter::Hook(_)) => {
                // The writer's commits may hang for a dead standby, which no verification passes.
                let is_waiting =
                    self.fresh_diagnosis().is_some_and(|it| it.fault == WriterFault::AwaitsStandby);
                if is_waiting || writer.retry.is_some() {
                    self.keep_standbys();
                }
                if !is_waiting {
                    self.call(WriterAction::Verify, &from);
                }
            }
            (WriterState::Demoted, Promoter::Plan { .. }) if self.is_left_to_run() => {}
            // A promotion would mark the standbys that can still replace a dead writer.
            (WriterState::Demoted, _) if self.is_writer_down() && self.has_successor() => {}
            (WriterState::Demoted, _) => self.call(WriterAction::Promote, &from),
        }
    }

    /// Records that the writer accepts writes.
    pub(super) fn finish(&mut self) {
        let writer = &mut self.writer;
        (writer.state, writer.published, writer.retry) = (WriterState::Writable, true, None);
        (writer.previous, writer.revertible) = (None, false);
    }

    fn has_successor(&self) -> bool {
        self.writer
            .standbys
            .iter()
            .any(|(name, standby)| !standby.behind && self.is(name, Verdict::Up))
    }

    fn last_run(&self) -> Option<&PlanRun> {
        let runs = self.state.data.runs.values().filter(|run| run.targets.contains_key(self.id()));
        runs.max_by_key(|run| (run.is_open(), run.id)).map(|run| &**run)
    }

    /// Returns `true` if a run has the service, or was to leave its writer demoted.
    fn is_left_to_run(&self) -> bool {
        self.last_run().is_some_and(|run| {
            let is_recent =
                self.writer.outage.as_ref().is_some_and(|it| Some(it.since) <= run.ended_at);
            run.is_open()
                || run.state == RunState::Succeeded && is_recent && self.writer.previous.is_none()
        })
    }

    /// Says that commits may wait for a dead standby, if the hook fails to detach one.
    fn failed_detach(&self) -> Option<String> {
        self.writer.standbys.iter().find_map(|(name, standby)| {
            let retry = standby
                .retry
                .as_ref()
                .filter(|it| it.action == WriterAction::Detach && !it.problem.is_empty())?;
            (!standby.detached && self.is(name, Verdict::Down))
                .then(|| format!("commits may wait for {name}, which is down: {}", retry.problem))
        })
    }

    /// Returns why no endpoint accepts writes, and whether something has failed.
    fn outage_cause(&self) -> Option<(String, bool)> {
        let (id, writer) = (self.id(), &self.writer);
        let name = &writer.endpoint.endpoint;
        if writer.unknown {
            let cause = format!(
                "the last writer is unknown; name the pool with the newest data with `holdfast switchover {id} --to POOL --force --reason TEXT`"
            );
            return Some((cause, true));
        }
        let Some(grant) = self.state.data.authorizations.get(id) else {
            return Some(("no endpoint has the lease".into(), false));
        };
        let has_crashed = !matches!(self.promoter, Promoter::None) && self.is_writer_down();
        if let Some(open) = &grant.withdrawal {
            let mut cause = format!("{} may not have stopped yet", grant.holder.endpoint);
            if open.endpoint
                && let Some(error) = &writer.fence_error
            {
                cause = format!("{cause}: {error}");
            }
            return Some((cause, open.overdue || has_crashed));
        }
        if let Some(retry) = &writer.retry {
            return Some((format!("{name} is not writable: {}", retry.problem), true));
        }
        let is_abandoned =
            || writer.call.is_none() && !self.last_run().is_some_and(PlanRun::is_open);
        Some(match (writer.state, &self.promoter) {
            (WriterState::Writable, _) => {
                if let Some(cause) = self.failed_detach() {
                    return Some((cause, false));
                }
                self.service.endpoints.get(name).filter(|it| it.is_standby())?;
                (format!("{name} has the lease, but its checks see a standby"), false)
            }
            (_, Promoter::Plan { plan, .. }) if is_abandoned() => (
                format!(
                    "{name} has the lease, but is not promoted; see `holdfast plan status {plan}`"
                ),
                true,
            ),
            (_, Promoter::None) => {
                let force = format!(
                    "holdfast switchover {id} --to {} --force --reason TEXT",
                    writer.endpoint.pool
                );
                (
                    format!(
                        "no plan or hook promotes {name} any more; if it needs none, run `{force}`"
                    ),
                    true,
                )
            }
            (WriterState::Unverified, _) => (format!("{name} is not verified yet"), false),
            (WriterState::Demoted, _) if writer.previous.is_none() => {
                (format!("{name} is demoted"), false)
            }
            _ => (format!("{name} is not promoted yet"), false),
        })
    }

    pub(super) fn note_outage(&mut self) {
        let cause = self.outage_cause().map(|(cause, has_failed)| {
            let next = self.writer.selected();
            match self.writer.unknown {
                true => (cause, has_failed),
                false => (
                    self.state.append_missing_heartbeat_note(cause, &self.service, next),
                    has_failed,
                ),
            }
        });
        self.record_outage(cause);
    }

    /// Updates the outage, and records its beginning and end for reports.
    pub(super) fn record_outage(&mut self, cause: Option<(String, bool)>) {
        let before = self.writer.outage.take();
        let grant = self.state.data.authorizations.get(self.id());
        let (epoch, lease) =
            grant.map_or((self.service.epoch, Duration::ZERO), |it| (it.epoch, it.lease));
        if cause.is_some() != before.is_some() {
            let step = if cause.is_some() {
                AuthorizationStep::Unwritable
            } else {
                AuthorizationStep::Writable
            };
            let endpoint = self.writer.endpoint.endpoint.clone();
            self.work.emit_as_group(
                Some(&self.service.spec.id),
                Event::AuthorizationChanged { epoch, endpoint, step },
            );
        }
        let Some((cause, has_failed)) = cause else { return };
        let (since, alerted) = before.map_or((self.at, false), |it| (it.since, it.alerts));
        let alerts = alerted || has_failed || !self.waits_until(since + lease + GRACE);
        self.writer.outage = Some(WriteOutage { since, cause, alerts });
    }
}

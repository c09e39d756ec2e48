//! Detaches the standbys that hold up commits, and lets them rejoin.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::diagnosis::{DETACH_WITHIN, Symptom, TestCommit, WriterFault};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::EndpointRole;
use holdfast_failover::writer::{Standby, WriterAction as Action, WriterState};
use holdfast_types::id::EndpointName;
use holdfast_types::spec::Mode;
use holdfast_types::time::Timestamp;

use super::WriterReconciler;

/// Number of failures in a row after which an action is taken not to work.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;
/// Pause before a standby that stalled commits rejoins. It quadruples with each relapse.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// A stall within this time after the pause is a relapse.
const RELAPSE_WITHIN: Duration = Duration::from_secs(60);

/// Returns the end of the pause after a standby's last stall.
fn earliest_rejoin_time(standby: &Standby) -> Timestamp {
    let Some(relapses) = standby.stalls.checked_sub(1) else { return Timestamp(0) };
    let pause = FIRST_PAUSE.saturating_mul(4_u32.saturating_pow(relapses));
    standby.stalled_at + pause.min(LONGEST_PAUSE)
}

impl WriterReconciler<'_, '_> {
    pub(super) fn keep_standbys(&mut self) {
        if self.service.spec.failover.mode == Mode::Observe {
            return;
        }
        let names: Vec<EndpointName> = self.writer.standbys.keys().cloned().collect();
        for name in &names {
            let is_up = self.is(name, Verdict::Up);
            // A standby that runs may become synchronous by itself.
            self.writer.standbys.entry(name.clone()).and_modify(|it| it.detached &= !is_up);
        }
        match self.fresh_diagnosis() {
            Some(it) if it.fault == WriterFault::AwaitsStandby => {
                return self.detach_blocking_standbys(&names, it.detach_start_time());
            }
            Some(it) if it.symptom == Symptom::AwaitsStandby => self.retry_detach(&names),
            // Detaching would not let it commit, and would disqualify its successor.
            Some(it) if it.symptom == Symptom::Unwritable => {}
            _ => self.detach_down_standbys(&names),
        }
        self.rejoin_standbys();
    }

    /// Returns `true` if something suggests that commits could wait for this standby.
    fn is_standby_faulty(&self, name: &EndpointName) -> bool {
        let Some(standby) = self.writer.standbys.get(name) else { return false };
        let role = self.service.endpoints.get(name).and_then(|endpoint| endpoint.role);
        standby.behind
            || role == Some(EndpointRole::Lagging)
            || self.is(name, Verdict::Down)
            || standby
                .retry
                .iter()
                .any(|it| it.action == Action::Lag && it.attempts >= MAX_CONSECUTIVE_FAILURES)
    }

    pub(super) fn has_faulty_standby(&self) -> bool {
        self.writer.standbys.iter().any(|(name, it)| !it.detached && self.is_standby_faulty(name))
    }

    /// Detaches the faulty standbys, and the others if there are none or that is not enough.
    fn detach_blocking_standbys(&mut self, names: &[EndpointName], since: Timestamp) {
        let is_overloaded =
            self.writer.diagnosis.is_some_and(|it| it.symptom == Symptom::Overloaded);
        let spares_others = names.iter().any(|name| self.is_standby_faulty(name))
            && (is_overloaded || self.waits_until(since + DETACH_WITHIN / 2));
        for name in names {
            if spares_others && !self.is_standby_faulty(name) {
                continue;
            }
            // These wait for a commit themselves, and a rejoin would attach the standby again.
            self.cancel_if(|action| matches!(action, Action::Rejoin | Action::Verify));
            self.call(Action::Detach, name);
        }
    }

    /// Keeps trying to detach, in turns with the steps towards a failover.
    fn retry_detach(&mut self, names: &[EndpointName]) {
        for name in names {
            let retry = self.writer.standbys.get(name).and_then(|it| it.retry.as_ref());
            // A detach would mark the standby as behind, so `lag` and `rejoin` get their tries first.
            let awaits_other_retry = retry.is_some_and(|it| {
                it.action != Action::Detach
                    && it.attempts < MAX_CONSECUTIVE_FAILURES
                    && it.at >= self.at
            });
            if !awaits_other_retry || self.is(name, Verdict::Down) {
                self.call(Action::Detach, name);
            }
        }
    }

    /// Detaches the standbys that are down, repeatedly while that may be why the writer is down.
    fn detach_down_standbys(&mut self, names: &[EndpointName]) {
        let is_writer_down = self.is_writer_down();
        for name in names {
            let Some(standby) = self.writer.standbys.get(name) else { continue };
            if !self.is(name, Verdict::Down) || standby.detached && !is_writer_down {
                continue;
            }
            // A standby may be down because its own rejoin restarts it.
            let is_own = self.writer.call.iter().any(|call| call.other == *name);
            let is_due = standby.retry.iter().all(|retry| retry.action != Action::Detach);
            self.cancel_if(|action| {
                action == Action::Rejoin && is_due && (is_writer_down || !is_own)
            });
            self.call(Action::Detach, name);
        }
    }

    /// Lets the standbys rejoin that are up and behind.
    fn rejoin_standbys(&mut self) {
        if self.writer.state != WriterState::Writable {
            return;
        }
        let is_waiting =
            self.writer.diagnosis.is_some_and(|it| it.symptom == Symptom::AwaitsStandby);
        let mut rejoining = Vec::new();
        for (name, standby) in &self.writer.standbys {
            let retry = standby.retry.as_ref();
            let needs_detach = is_waiting
                && retry.is_some_and(|it| it.action == Action::Detach && !it.problem.is_empty());
            if standby.behind && !needs_detach && self.is(name, Verdict::Up) {
                let is_wanted = self.writer.switchover.iter().any(|it| it.to == *name);
                let not_before = (!is_wanted).then(|| earliest_rejoin_time(standby));
                rejoining.push((retry.map(|retry| retry.at), name.clone(), not_before));
            }
        }
        rejoining.sort();
        let paused_until = self.state.paused_until(self.id());
        for (_, name, not_before) in rejoining {
            if !paused_until.max(not_before).is_some_and(|until| self.waits_until(until)) {
                self.call(Action::Rejoin, &name);
            }
        }
    }

    /// Records the result of `detach`; `problem` is `None` after a success.
    pub(super) fn record_detach(&mut self, name: &EndpointName, problem: Option<String>) {
        let is_up = self.is(name, Verdict::Up);
        let standby = self.writer.standbys.entry(name.clone()).or_default();
        standby.detached |= problem.is_none();
        if let Some(diagnosis) = &mut self.writer.diagnosis {
            if diagnosis.fault == WriterFault::AwaitsStandby {
                diagnosis.test_commit = TestCommit::Untested;
            }
            // No check will show when a standby that is up has recovered.
            if is_up && problem.is_none() {
                if diagnosis.since > earliest_rejoin_time(standby) + RELAPSE_WITHIN {
                    standby.stalls = 0;
                }
                let is_new = standby.stalled_at < diagnosis.since;
                standby.stalls = standby.stalls.saturating_add(is_new.into());
                standby.stalled_at = self.at;
            }
        }
        self.postpone(Action::Detach, name, problem.unwrap_or_default());
        let mut retries = self.writer.standbys.values().filter_map(|it| it.retry.as_ref());
        let has_failed = retries.any(|it| it.action == Action::Detach && !it.problem.is_empty());
        if !has_failed && let Some(diagnosis) = &mut self.writer.diagnosis {
            diagnosis.waiting_since = None;
        }
    }
}

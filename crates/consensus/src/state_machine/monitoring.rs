//! Keeps a slow or panicking monitoring stage from holding up failover (ADR 16).
//!
//! ```text
//! panic ─▶ state before the entry ─┬▶ a majority panicked too ─▶ the entry again, without monitoring
//!                                  ├▶ a peer applied it ─▶ halt, as after any other panic
//!                                  └▶ peers lag or are unreachable ─▶ wait, with Raft running
//! ```
//!
//! Invariant: no replica stops monitoring on its own, because that would fork the audit chain.
//! Silence never halts a replica that votes: its peers may need it to learn that the entry is committed.

use std::collections::BTreeSet;
use std::io::Result;
use std::sync::Arc;
use std::time::Duration;

use holdfast_state::{Applied, Entry, OpinionLog, State, View};
use holdfast_watch::WatchExt as _;
use tokio::sync::watch;

use super::{Machine, Panic, Stage, StateMachine, contain};
use crate::rt;
use crate::types::{LogId, Membership};

/// The least time that a replica waits for a majority before it halts.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(3);

/// The entries at which monitoring panicked.
#[derive(Debug, Default)]
pub(crate) struct MonitoringPanics {
    /// The entry that this replica waits at, with the membership in force there.
    pub(crate) pending: Option<(LogId, Membership)>,
    /// The index at which this replica votes to stop monitoring.
    pub(crate) vote: Option<u64>,
    /// Whether to give up on the pending entry: a peer applied it, or the group has shut down.
    pub(crate) gives_up: bool,
    /// The [`position`] of each entry at which a majority voted so.
    pub(crate) agreed: BTreeSet<(u64, u64)>,
}

/// Returns the index and term of an entry. A forced recovery can reuse an index.
pub(crate) fn position(id: LogId) -> (u64, u64) {
    (id.index, *id.leader_id)
}

impl StateMachine {
    pub(crate) fn early_view(&self) -> watch::Receiver<Arc<View>> {
        self.0.early_view.subscribe()
    }

    pub(crate) fn monitoring_panics(&self) -> &watch::Sender<MonitoringPanics> {
        &self.0.monitoring_panics
    }

    /// Applies an entry, and hands a failover to DNS before monitoring runs.
    pub(super) fn apply_in_stages(
        &self,
        machine: &mut Machine,
        id: LogId,
        entry: &Entry,
    ) -> Applied {
        self.stop_monitoring_if_agreed(&mut machine.state, id);
        let mut decided = machine.state.begin_apply(id.index, entry);
        let applied = if id.index > machine.inherited
            && let Some(view) = decided.early_view()
        {
            self.0.early_view.send_replace(view);
            // The publisher that was just woken may be queued on this thread.
            rt::at_length(|| decided.finish())
        } else {
            decided.finish()
        };
        #[cfg(test)]
        assert!(!crate::testing::is_monitoring_broken(&machine.state), "injected");
        applied
    }

    pub(super) fn stop_monitoring_if_agreed(&self, state: &mut State, id: LogId) {
        if self.0.monitoring_panics.read(|panics| panics.agreed.contains(&position(id))) {
            state.stop_monitoring(id.index);
        }
    }

    /// Returns to the state before an entry. `false` if that fails, or monitoring was not the cause.
    pub(super) fn undo_monitoring_panic(
        &self,
        machine: &mut Machine,
        id: LogId,
        panic: &Panic,
    ) -> bool {
        let in_monitoring = machine.state.panicked_in_monitoring();
        #[cfg(test)]
        let in_monitoring = in_monitoring || crate::testing::is_monitoring_broken(&machine.state);
        if !in_monitoring {
            return false;
        }
        tracing::error!(index = id.index, command = panic.command, "monitoring panicked");
        self.0.monitoring_panics.send_modify(|panics| {
            panics.pending = Some((id, machine.membership.membership().clone()));
            panics.gives_up = false;
            // An earlier process may have applied and acknowledged an inherited entry.
            panics.vote = (id.index > machine.inherited).then_some(id.index);
        });
        rt::at_length(|| match contain(Stage::Restore, id.index, || self.rebuild(id.index)) {
            Ok(Ok((state, applied))) if applied == machine.applied => {
                machine.opinions = OpinionLog::new(state.snapshot());
                machine.state = state;
                true
            }
            _ => false,
        })
    }

    /// Waits for the agreement to stop monitoring at an entry, and halts if it gives up.
    pub(super) async fn await_monitoring_stop(&self, id: LogId, panic: &Panic) -> Result<()> {
        // Nothing polls the peers while Raft replays the log at its start.
        if self.0.monitoring_panics.is_closed() {
            return Err(self.halt_after(panic));
        }
        let mut panics = self.0.monitoring_panics.subscribe();
        let agreed = panics.wait_for(|panics| panics.agreed.contains(&position(id)));
        if tokio::time::timeout(AGREEMENT_TIMEOUT, agreed).await.is_ok() {
            return Ok(());
        }
        tracing::error!(
            index = id.index,
            "monitoring has failed, and disabling it requires a quorum; start or reconnect the \
             missing voters, and do not restart this agent"
        );
        let is_agreed = |panics: &MonitoringPanics| panics.agreed.contains(&position(id));
        let settled = panics.wait_for(|it| is_agreed(it) || it.gives_up || it.vote.is_none());
        let is_agreed = settled.await.is_ok_and(|panics| is_agreed(&panics));
        if is_agreed { Ok(()) } else { Err(self.halt_after(panic)) }
    }
}

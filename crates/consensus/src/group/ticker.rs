//! What a leader owes the state: word that its term began, word that time has passed when something falls due, and the
//! end of a change of voters that is half done.
//!
//! ```text
//! not leading ──elected──▶ BeginTerm ─┬▶ wait for next deadline ─▶ AdvanceTime ─▶ … ──deposed──▶ not leading
//!                                     └▶ wait for half a change ─▶ the other half ─▶ …
//! ```
//!
//! It waits for leadership, for deadlines and for changes of either; it never polls. A tick that changes nothing is
//! followed by a pause of [`TICK_FLOOR`], so that a deadline which does not move cannot spin.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_state::{Actor, Command};
use holdfast_types::AgentId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::command::Proposal;
use openraft::ServerState;
use openraft::vote::RaftLeaderId as _;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::propose::Proposer;
use crate::state_machine::Progress;

/// The shortest time between two ticks.
const TICK_FLOOR: Duration = Duration::from_millis(2);
/// The pause before `BeginTerm` is tried again.
const RETRY: Duration = Duration::from_millis(20);
/// The pause before a change of voters is looked after again.
const COMPLETION_PAUSE: Duration = Duration::from_millis(500);
/// How long one proposal may take before leadership is looked at again.
const PATIENCE: Duration = Duration::from_secs(2);

pub(crate) struct Ticker {
    pub(crate) me: AgentId,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) stop: CancellationToken,
}

impl Ticker {
    pub(crate) async fn run(self) {
        let stop = self.stop.clone();
        let work = async {
            while let Some(term) = self.elected().await {
                let deposed = tokio::select! {
                    biased;
                    deposed = self.deposed(term) => deposed,
                    () = self.lead(term) => false,
                };
                // Raft that has ended says for good what it was last.
                if !deposed {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = work => {}
        }
    }

    /// Waits until this agent leads; `None` when Raft is gone.
    async fn elected(&self) -> Option<u64> {
        let mut roles = self.proposer.roles.clone();
        let elected = roles.wait_for(|roles| roles.state == ServerState::Leader).await.ok()?;
        Some(elected.vote.leader_id().term())
    }

    /// Waits until this agent no longer leads in `term`; returns `false` when Raft is gone.
    async fn deposed(&self, term: u64) -> bool {
        let mut roles = self.proposer.roles.clone();
        let deposed = roles.wait_for(|roles| {
            roles.state != ServerState::Leader || roles.vote.leader_id().term() != term
        });
        deposed.await.is_ok()
    }

    async fn lead(&self, term: u64) {
        while !self.propose(Command::BeginTerm { term, leader: self.me }).await {
            tokio::time::sleep(RETRY).await;
        }
        self.proposer.begun_term.store(term, Ordering::Relaxed);
        tracing::info!(term, leader = %self.me, "this agent leads the group");
        tokio::select! {
            biased;
            () = self.tick() => {}
            () = self.complete_changes() => {}
        }
    }

    /// Completes what is half done of a change of voters, whoever asked for it; until Raft is gone.
    async fn complete_changes(&self) {
        let mut progress = self.proposer.machine.progress();
        while progress.wait_for(|progress| progress.joint).await.is_ok() {
            // Whoever carries the change out holds this.
            let alone = self.proposer.changing.lock().await;
            let completed = self.proposer.complete_change(Instant::now() + PATIENCE).await;
            drop(alone);
            if let Err(failure) = completed {
                let why = failure.message;
                tracing::warn!(why, "a membership change is incomplete; retrying");
            }
            tokio::time::sleep(COMPLETION_PAUSE).await;
        }
    }

    /// Says that time has passed whenever something falls due; until Raft is gone.
    async fn tick(&self) {
        let mut progress = self.proposer.machine.progress();
        loop {
            let deadline = progress.read_and_update(|progress| progress.deadline.clone());
            let Some(deadline) = deadline else {
                if progress.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let wait = deadline.at.since(self.proposer.stamp());
            tokio::select! {
                biased;
                is_running = self.superseded(&mut progress, wait.is_zero()) => {
                    if !is_running {
                        return;
                    }
                }
                () = tokio::time::sleep(wait.max(TICK_FLOOR)) => {
                    tracing::debug!(reason = deadline.reason, "a scheduled deadline is due");
                    self.propose(Command::AdvanceTime).await;
                }
            }
        }
    }

    /// Waits for an entry after which the deadline must be read again; returns `false` when Raft is gone.
    ///
    /// Only ticks continue a sweep, so other entries do not put off a tick that stays due.
    async fn superseded(&self, progress: &mut watch::Receiver<Progress>, is_due: bool) -> bool {
        while progress.changed().await.is_ok() {
            let next = progress.read(|progress| progress.deadline.as_ref().map(|next| next.at));
            if !is_due || next.is_none_or(|at| at > self.proposer.stamp()) {
                return true;
            }
        }
        false
    }

    async fn propose(&self, command: Command) -> bool {
        let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
        match self.proposer.propose(&proposal, Instant::now() + PATIENCE).await {
            Ok(_) => true,
            Err(failure) => {
                tracing::debug!(
                    failure = failure.message,
                    "the leader could not commit an internal command"
                );
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing_net::Cluster;

    /// Time stands still while anything is ready to run, so what never waits would show here.
    #[tokio::test(start_paused = true)]
    async fn ends_with_raft_that_led_to_the_last() {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        let proposer = cluster.group(leader).0.proposer.clone().expect("it runs");
        let (me, stop) = (AgentId(leader), CancellationToken::new());
        let ticker = tokio::spawn(Ticker { me, proposer: proposer.clone(), stop }.run());
        proposer.raft.shutdown().await.expect("it ends");
        for _ in 0..10_000 {
            tokio::task::yield_now().await;
        }
        assert!(ticker.is_finished());
    }
}

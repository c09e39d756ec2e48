//! Scripted moves of the exclusive service, each with one lease that the leader could overlook.
//!
//! Under random faults, another holder's lease usually hides such a mistake. Here all others
//! acknowledge or have long been silent, so only that lease prevents a second writer.

use std::sync::Arc;

use holdfast_failover::writer_lease::{LeaseHolder, held_for};
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep};

use super::{MOVE, Writers, answered, move_among, set_lease};
use crate::stage::{Live, Stage};
use crate::trace::note;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trial {
    /// No lease is left, so the move must not wait for one.
    SilentGuard,
    ThroughFollower,
    ThroughOlderAgent,
    NewLeader,
    ReelectedLeader,
    ChangedLease,
    IsolatedFollower,
    IsolatedLeader,
}

const TRIALS: [Trial; 8] = [
    Trial::SilentGuard,
    Trial::ThroughFollower,
    Trial::ThroughOlderAgent,
    Trial::NewLeader,
    Trial::ReelectedLeader,
    Trial::ChangedLease,
    Trial::IsolatedFollower,
    Trial::IsolatedLeader,
];

/// Plays the trial that `number` selects, while no other guards run.
pub(crate) async fn play_trial(stage: &Arc<Stage>, number: u64) -> Result<(), String> {
    let trial = TRIALS[number as usize % TRIALS.len()];
    note!(stage.trace, "lease trial {trial:?}");
    let writers = Writers::new(stage);
    let _checks = writers.keep_checking();
    let answers = |live: &Live| answered(&live.answers, &stage.vault).is_some();
    stage.until_all("a first writer", MOVE, answers).await?;
    // Afterwards, no start or election is recent enough to delay the move.
    sleep(writers.lease()).await;
    let rest = writers.prepare(trial).await?;
    let has_leader = || stage.leader().is_some_and(|leader| rest.contains(&leader));
    stage.until("a leader for the move", MOVE, has_leader).await?;
    let begun = Instant::now();
    move_among(stage, &rest).await?;
    stage.net.mend();
    let took = begun.elapsed();
    // A lost acknowledgement is a valid reason to wait.
    if trial == Trial::SilentGuard && stage.plan.loss_permille == 0 && took >= writers.lease() {
        return Err(format!("a move waited {took:?} for a lease that had already ended"));
    }
    Ok(())
}

impl Writers {
    /// Sets a trial up, and returns the agents that keep their quorum.
    async fn prepare(&self, trial: Trial) -> Result<Vec<AgentId>, String> {
        let stage = &self.stage;
        stage.until("a leader for the trial", MOVE, || stage.leader().is_some()).await?;
        let leader = stage.leader().ok_or("nobody leads")?;
        let follower = stage.agents().into_iter().find(|id| *id != leader && stage.votes(*id));
        let follower = follower.ok_or("only the leader votes")?;
        let first = stage.agent(leader).ok_or("the leader has stopped")?;
        let second = stage.agent(follower).ok_or("a follower has stopped")?;
        match trial {
            Trial::SilentGuard => {}
            Trial::ThroughFollower => self.renew_once(&second, None).await,
            Trial::ThroughOlderAgent => self.renew_once(&second, Some(LeaseHolder::Unknown)).await,
            Trial::NewLeader => {
                self.renew_once(&first, None).await;
                self.hand_over(&first, follower).await?;
            }
            Trial::ReelectedLeader => {
                self.hand_over(&first, follower).await?;
                self.renew_once(&second, None).await;
                self.hand_over(&second, leader).await?;
            }
            Trial::ChangedLease => {
                set_lease(&first, &self.vault, 2 * self.lease()).await;
                self.renew_once(&second, None).await;
                set_lease(&first, &self.vault, self.lease()).await;
            }
            Trial::IsolatedFollower => return Ok(self.isolate(follower)),
            Trial::IsolatedLeader => {
                self.renew_once(&first, None).await;
                return Ok(self.isolate(leader));
            }
        }
        Ok(stage.agents())
    }

    /// Lets the writer's guard renew on a slow clock and fall silent. `shown_as` replaces its name.
    async fn renew_once(&self, live: &Live, shown_as: Option<LeaseHolder>) {
        let Some(before) = live.view().authorizations.get(&self.vault.id).cloned() else { return };
        let place = usize::from(before.holder.pool != self.vault.pools[0].name);
        let sent = Instant::now();
        let grant = self.read(live, shown_as.unwrap_or_else(|| self.holder(place))).await;
        if let Some(grant) = grant.filter(|grant| grant.active() == Some(&before.holder)) {
            self.lets_write(place, sent + held_for(grant.lease) * 100 / 99);
        }
    }

    async fn hand_over(&self, leader: &Live, successor: AgentId) -> Result<(), String> {
        leader.group.yield_to(successor).await;
        let is_settled = |live: &Live| {
            let known = live.group.status().read(|status| status.leader);
            known.is_some() && known == self.stage.leader()
        };
        // Statuses follow Raft with a delay.
        sleep(2 * super::LOOK_EVERY).await;
        self.stage.until_all("a leader after the transfer", MOVE, is_settled).await.map(drop)
    }

    /// Cuts an agent off, and returns the others.
    fn isolate(&self, agent: AgentId) -> Vec<AgentId> {
        const KIND: &str = "partition";
        let mut rest = self.stage.agents();
        rest.retain(|other| *other != agent);
        self.stage.coverage.applied(KIND);
        for other in &rest {
            self.stage.net.cut(agent, *other, KIND);
            self.stage.net.cut(*other, agent, KIND);
        }
        rest
    }
}

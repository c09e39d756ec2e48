//! Detects a member that was started on an older copy of its data directory, and stops it.
//!
//! ```text
//! restart ─▶ ask the others what this member promised ─▶ takes part
//!                       │                                   │ a message says otherwise
//!                       ▼ it promised more than it holds    ▼
//!                     the directory is retired, the group stops here; DNS answers from the last view
//! ```
//!
//! If the original agent still runs, this one runs on a copy of its directory and stops
//! ([`make_way`]).
//!
//! A member that does not answer in time may still know of a promise. So every later message is
//! checked too, before Raft gets it. After a power failure or a kill, the directory holds all
//! promises, and never looks like an older copy.

use std::sync::Arc;
use std::time::Duration;

use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{PeerAddress, PeerRefusal, RefusalReason};

use super::peer_addresses::make_way;
use super::{Group, Raft};
use crate::codec::decode;
use crate::codec::rpc::{Call, IdentifyReply, PromiseRecord};
use crate::config::{GroupConfig, Member};
use crate::identity::retire;
use crate::network::{IDENTIFY, Link};
use crate::raft_watch::RaftWatchExt as _;
use crate::state_machine::StateMachine;

/// The time limit for the answers of the other members after a restart.
const PATIENCE: Duration = Duration::from_secs(1);

/// The task that asks the other members for this member's promises after a restart.
pub(super) struct RollbackDetector {
    pub(super) config: GroupConfig,
    pub(super) link: Arc<Link>,
    pub(super) machine: StateMachine,
    pub(super) raft: Raft,
}

impl RollbackDetector {
    pub(super) async fn run(self) {
        let who = self.link.introduction();
        let asks = self.others().into_iter().map(|peer| {
            let (link, who) = (self.link.clone(), who.clone());
            async move { link.ask(&peer, IDENTIFY, who, PATIENCE + link.leeway).await }
        });
        let answers = futures_util::future::join_all(asks).await;
        let replies = answers.iter().flatten();
        let replies: Vec<IdentifyReply> =
            replies.flat_map(|answer| decode("identity", answer)).collect();
        // A copy lacks what the agent has promised since; to remove that agent would be the wrong way out.
        if let Some(reply) = replies.iter().find(|reply| !reply.twin.is_empty()) {
            return make_way(&self.machine, self.link.me, &reply.twin);
        }
        let mut promises = replies.iter().filter_map(IdentifyReply::promise);
        if promises.any(|promise| self.link.promises.breaks(promise)) {
            return give_up(&self.config, &self.machine);
        }
        self.link.promises.vouch();
    }

    fn others(&self) -> Vec<PeerAddress> {
        let stored = self.raft.metrics().read(|metrics| metrics.membership_config.clone());
        let nodes = stored.membership().nodes();
        let members =
            nodes.map(|(id, node)| PeerAddress { id: AgentId(*id), address: node.address.clone() });
        let members: Vec<PeerAddress> = members.collect();
        let configured = || self.config.peers.iter().map(Member::peer).collect();
        let known = if members.is_empty() { configured() } else { members };
        known.into_iter().filter(|peer| peer.id != self.link.me).collect()
    }
}

impl Group {
    /// Checks that neither member has an older copy of its directory, and records the promises that
    /// the sender knows.
    pub(super) fn check_promises(&self, from: AgentId, call: &Call) -> Result<(), PeerRefusal> {
        let (promises, me) = (&self.0.link.promises, self.0.link.me);
        let refuse = |agent| Err(PeerRefusal::new(RefusalReason::Denied, outdated(agent)));
        let records = || call.promises.iter();
        if records().any(|record| record.agent() == me && promises.breaks(record.promise())) {
            give_up(&self.0.config, &self.0.machine);
            return refuse(me);
        }
        let own = records().find(|record| record.agent() == from).map(PromiseRecord::promise);
        let began = call.began.as_ref().map(PromiseRecord::promise);
        if let (Some(own), Some(began)) = (own, began)
            && promises.broken_by(from, own.boot, began)
        {
            return refuse(from);
        }
        records().for_each(|record| promises.note(record.agent(), record.promise()));
        Ok(())
    }
}

/// Retires this member's directory for good, because it is an older copy.
fn give_up(config: &GroupConfig, machine: &StateMachine) {
    if machine.halted().current().is_some() {
        return;
    }
    machine.halt(outdated(config.me.id));
    if let Err(error) = retire(&config.storage) {
        tracing::error!(%error, "cannot move the outdated raft log aside; do not start this agent again");
    }
}

/// The message for an agent whose directory lacks some of its promises.
pub(super) fn outdated(agent: AgentId) -> String {
    format!(
        "the data directory of agent {agent} is an older copy, so it must not vote again; run `holdfast cluster remove {agent}` \
         on another agent (without a quorum `holdfast cluster recover` instead), empty the directory, and join under a new id"
    )
}

#[cfg(test)]
mod tests {
    use super::super::RaftRole;
    use super::*;
    use crate::config::Storage;
    use crate::log_store::MemoryDisk;
    use crate::testing::zone_name;
    use crate::testing_net::Cluster;

    fn disk(cluster: &Cluster, id: u64) -> MemoryDisk {
        match &cluster.storages[&id] {
            Storage::Memory(disk) => disk.clone(),
            Storage::Directory(_) => unreachable!("simulated"),
        }
    }

    /// Waits until the agent is refused, and checks that it says what to do.
    async fn await_refusal(cluster: &Cluster, id: u64) {
        cluster.wait_status(id, |status| status.halted.is_some()).await;
        let why = cluster.status(id).halted.expect("waited for");
        assert!(why.contains("an older copy"), "{why}");
        assert!(why.contains(&format!("holdfast cluster remove {id}")), "{why}");
    }

    /// The leader, and the two others.
    async fn roles(cluster: &Cluster) -> [u64; 3] {
        let leader = cluster.leader().await;
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    /// Lets `hurt` and the leader alone hold zone 2, and puts an older copy of its disk in place.
    async fn exchange(cluster: &mut Cluster, copy: MemoryDisk, [leader, hurt, away]: [u64; 3]) {
        cluster.net.isolate(&[away]);
        cluster.declare(leader, 2).await;
        cluster.net.heal();
        cluster.kill(hurt);
        cluster.storages.insert(hurt, Storage::Memory(copy));
    }

    #[tokio::test(start_paused = true)]
    async fn an_older_copy_neither_votes_nor_acknowledges_and_nothing_is_lost() {
        for live in [false, true] {
            let mut cluster = Cluster::formed(3).await;
            let [leader, hurt, away] = roles(&cluster).await;
            cluster.declare(leader, 1).await;
            cluster.wait_view(hurt, |view| view.zones.len() == 1).await;
            let copy = disk(&cluster, hurt).copy();
            if !live {
                cluster.stop(hurt).await;
                cluster.start(hurt).await;
                cluster.wait_status(hurt, |status| status.leader.is_some()).await;
            }
            exchange(&mut cluster, copy, [leader, hurt, away]).await;
            cluster.start(hurt).await;
            await_refusal(&cluster, hurt).await;

            // With its vote the third would lead, without zone 2.
            cluster.kill(leader);
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert_ne!(cluster.status(away).role, RaftRole::Leader);
            cluster.start(leader).await;
            let next = cluster.leader_among(&[leader, away]).await;
            cluster.wait_view(next, |view| view.zones.contains_key(&zone_name(2))).await;

            cluster.stop(hurt).await;
            cluster.start(hurt).await;
            await_refusal(&cluster, hurt).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_heard_of_a_promise_recognises_the_older_copy_without_the_leader() {
        let mut cluster = Cluster::formed(3).await;
        let [leader, hurt, away] = roles(&cluster).await;
        let copy = disk(&cluster, hurt).copy();
        cluster.declare(leader, 1).await;
        cluster.stop(hurt).await;
        cluster.start(hurt).await;
        cluster.wait_status(hurt, |status| status.leader.is_some()).await;
        cluster.wait_view(away, |view| view.zones.len() == 1).await;
        // It knows after a restart as well.
        cluster.stop(away).await;
        cluster.kill(leader);
        cluster.start(away).await;
        cluster.kill(hurt);
        cluster.storages.insert(hurt, Storage::Memory(copy));
        cluster.start(hurt).await;
        await_refusal(&cluster, hurt).await;
    }

    #[tokio::test(start_paused = true)]
    async fn agents_that_are_killed_again_and_again_are_never_taken_for_older_copies() {
        let mut cluster = Cluster::formed(3).await;
        for number in 1..=12 {
            let leader = cluster.leader().await;
            cluster.declare(leader, number).await;
            let killed = number % 3 + 1;
            cluster.kill(killed);
            cluster.start(killed).await;
        }
        cluster.leader().await;
        cluster.agree().await;
        for id in 1..=3 {
            assert_eq!(cluster.status(id).halted, None, "agent {id}");
        }
    }
}

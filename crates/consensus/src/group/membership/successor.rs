//! Chooses the voter to which a leader transfers its leadership.
//!
//! A transfer cannot be taken back. If its target does not take over, the group serves no read
//! until a timeout and an election have passed, which can outlast a writer lease. A recent
//! acknowledgement does not rule that out, because the target may have restarted since.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use holdfast_types::AgentId;

use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::group::Group;
use crate::group::route::address_of;
use crate::network::IDENTIFY;
use crate::raft_watch::RaftWatchExt as _;

impl Group {
    /// Returns the successor of a leader that has to stop: if possible, one that can lead now.
    pub(crate) async fn successor(&self) -> Option<AgentId> {
        let candidates = self.successor_candidates();
        for (_, id) in candidates.iter().rev() {
            if self.can_lead(*id, self.0.config.timings.heartbeat).await {
                return Some(*id);
            }
        }
        candidates.last().map(|(_, id)| *id)
    }

    /// Asks a member whether it would accept the leadership now.
    pub(crate) async fn can_lead(&self, member: AgentId, timeout: Duration) -> bool {
        let Some(peer) = self.raft().ok().and_then(|raft| address_of(raft, member)) else {
            return false;
        };
        let Ok(reply) = self.0.link.ask(&peer, IDENTIFY, Bytes::new(), timeout).await else {
            return false;
        };
        decode::<IdentifyReply>("identity", &reply).is_ok_and(|reply| !reply.is_restarting)
    }

    /// Returns the other voters that respond to this leader, sorted by their last log index.
    pub(super) fn successor_candidates(&self) -> Vec<(Option<u64>, AgentId)> {
        let Ok(raft) = self.raft() else { return Vec::new() };
        let metrics = raft.metrics().read(Clone::clone);
        let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
        let others = metrics.replication.iter().flatten().filter(|(id, _)| {
            **id != self.0.config.me.id.0 && voters.contains(id) && self.answers(AgentId(**id))
        });
        let mut candidates = Vec::new();
        for (id, matched) in others {
            let candidate = (matched.as_ref().map(|at| at.index), AgentId(*id));
            candidates.insert(candidates.partition_point(|it| *it < candidate), candidate);
        }
        candidates
    }

    /// Returns `true` if the member has acknowledged something to this leader lately.
    fn answers(&self, member: AgentId) -> bool {
        let last = self.0.link.gate.last_acknowledged(member.0);
        last.is_some_and(|at| at.elapsed() <= self.0.config.timings.election_max)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::cluster::membership::MembershipChange;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::config::Timings;
    use crate::testing_net::Cluster;

    const TIMINGS: Timings = Timings::from_millis(250, 750, 1500);

    async fn settled() -> (Cluster, u64) {
        let cluster = Cluster::formed_with(3, TIMINGS).await;
        let leader = cluster.leader().await;
        sleep(2 * TIMINGS.election_max).await;
        cluster.agree().await;
        (cluster, leader)
    }

    #[tokio::test(start_paused = true)]
    async fn reads_continue_while_a_requested_transfer_waits_for_a_restart() {
        let (mut cluster, leader) = settled().await;
        let target = leader % 3 + 1;
        cluster.stop(target).await;
        cluster.start(target).await;
        let reads = async {
            for _ in 0..20 {
                let read = timeout(TIMINGS.heartbeat, cluster.group(leader).read_index()).await;
                assert!(matches!(read, Ok(Ok(_))), "{read:?}");
                sleep(TIMINGS.heartbeat).await;
            }
        };
        let transfer = MembershipChange::TransferLeadership(AgentId(target));
        tokio::join!(cluster.change(leader, 1, transfer), reads);
        assert_eq!(cluster.leader().await, target);
    }

    #[tokio::test(start_paused = true)]
    async fn a_voter_is_passed_over_before_during_and_just_after_its_restart() {
        async fn is_passed_over(group: &Group, voter: u64) -> bool {
            let voter = AgentId(voter);
            group.successor().await.is_some_and(|id| id != voter) && !group.yield_to(voter).await
        }

        let (mut cluster, leader) = settled().await;
        let term = cluster.status(leader).term;
        let voter = cluster.group(leader).successor().await.expect("two follow").0;
        cluster.group(voter).renewal().cancel();
        assert!(is_passed_over(cluster.group(leader), voter).await);
        cluster.stop(voter).await;
        assert!(is_passed_over(cluster.group(leader), voter).await);
        cluster.start(voter).await;
        assert!(is_passed_over(cluster.group(leader), voter).await);
        sleep(2 * TIMINGS.hold()).await;
        assert_eq!(cluster.status(leader).term, term);
        assert!(cluster.group(leader).yield_to(AgentId(voter)).await);
    }
}

//! Notifies removed members that are still running.
//!
//! ```text
//! members with a quorum ──every 2 s──▶ removed members: the group stops, DNS answers SERVFAIL
//! ```
//!
//! A member dropped by removal or forced recovery may never see that entry. Two of them could elect
//! a leader and serve outdated answers. Every member sends the notice, since a recovery's survivor
//! may be gone. Member IDs are never reused, so a notice stays valid.
//!
//! A removed member may have moved or be unknown (if it joined the earlier of two recoveries), so a
//! member without a quorum also asks its known peers whether it is still a member.
//!
//! SERVFAIL sends resolvers to other name servers. If notices stop, no other server may be left, so
//! the last known answers are served again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::PeerAddress;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Group, GroupStatus};
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::network::{FAREWELL, IDENTIFY, Link};
use crate::state_machine::StateMachine;

/// How often former members are told.
const TELL_EVERY: Duration = Duration::from_secs(2);
/// How long one of them may take to answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long it counts that one was told.
pub(super) const TOLD_FOR: Duration = Duration::from_secs(10);
/// For how long they are told: afterwards their addresses may be somebody else's.
const TELL_FOR: Duration = Duration::from_hours(30 * 24);

/// Tells former members.
pub(super) struct RemovalNotifier {
    pub(super) link: Arc<Link>,
    pub(super) machine: StateMachine,
    /// The members of the configuration.
    pub(super) peers: Vec<PeerAddress>,
    pub(super) status: watch::Receiver<GroupStatus>,
    pub(super) stop: CancellationToken,
}

impl RemovalNotifier {
    pub(super) async fn run(self) {
        let tell = async {
            loop {
                tokio::time::sleep(TELL_EVERY).await;
                if self.status.read(|status| status.quorum_ok) {
                    self.tell().await
                } else {
                    self.ask().await
                }
            }
        };
        self.stop.run_until_cancelled(tell).await;
    }

    async fn tell(&self) {
        let now = self.link.clocks.own();
        let former = self.machine.former();
        let recent = former.into_iter().filter(|(_, former)| former.since + TELL_FOR > now);
        let asks = recent.map(|(id, former)| async move {
            // After a restore, a member may have the number of a lost one, and move to its address.
            let kind = if self.machine.has_member(id) { IDENTIFY } else { FAREWELL };
            let peer = PeerAddress { id, address: former.peer_address };
            // Most are gone; and one of an older generation refuses, having heard it.
            let _ = self.link.ask(&peer, kind, Bytes::new(), PATIENCE + self.link.leeway).await;
        });
        futures_util::future::join_all(asks).await;
    }

    /// Asks all that it knows. Who refuses for its later generation is heeded where all refusals are.
    async fn ask(&self) {
        let others = acquaintances(&self.link, &self.machine, &self.peers);
        let asks = others.into_iter().map(|peer| async move {
            let answer = self
                .link
                .ask(&peer, IDENTIFY, Bytes::new(), PATIENCE + self.link.leeway)
                .await
                .ok()?;
            decode::<IdentifyReply>("identity", &answer).ok()
        });
        let replies = futures_util::future::join_all(asks).await;
        if replies.iter().flatten().any(|reply| reply.former) {
            dismiss(&self.link, &self.machine);
        }
    }
}

/// All others that are or were members, and those of the configuration.
pub(super) fn acquaintances(
    link: &Link,
    machine: &StateMachine,
    configured: &[PeerAddress],
) -> Vec<PeerAddress> {
    let members = machine.members().into_iter().map(|(id, member)| (id, member.peer_address));
    let former = machine.former().into_iter().map(|(id, former)| (id, former.peer_address));
    let configured = configured.iter().map(|peer| (peer.id, peer.address.clone()));
    let known: BTreeSet<_> = members.chain(former).chain(configured).collect();
    let others = known.into_iter().filter(|(id, _)| *id != link.me);
    others.map(|(id, address)| PeerAddress { id, address }).collect()
}

/// The group says that this member was removed.
fn dismiss(link: &Link, machine: &StateMachine) {
    link.dismissed.now();
    if machine.halted().current().is_none() {
        machine.halt(format!(
            "agent {} was removed from the group; stop it, or move its data directory aside and let it join under a new \
             id: holdfast join (after a manual setup: holdfast cluster add)",
            link.me
        ));
    }
}

impl Group {
    /// Whether members of the group say that it goes on without this agent.
    pub fn is_dismissed(&self) -> bool {
        // One that still runs may be a member of the later generation, and asks for that.
        self.0.link.dismissed.lately() && self.0.machine.halted().current().is_some()
    }

    /// The names of former members, as far as they are remembered.
    pub fn former_names(&self) -> Vec<String> {
        self.0.machine.former().into_values().map(|former| former.name).collect()
    }

    /// A member says that this agent was removed.
    pub(super) fn take_farewell(&self) -> Bytes {
        dismiss(&self.0.link, &self.0.machine);
        Bytes::new()
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::cluster::membership::MembershipChange;
    use holdfast_types::AgentId;

    use crate::RaftRole;
    use crate::testing_net::Cluster;

    /// Three agents, the leader, and the one that was removed while it was off.
    async fn removed_while_away() -> (Cluster, u64, u64) {
        removed_under(2).await
    }

    /// The same, under the rules of this version.
    async fn removed_under(version: u32) -> (Cluster, u64, u64) {
        let mut cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        if version > 1 {
            cluster.raise_rules(leader).await;
        }
        let removed = leader % 3 + 1;
        cluster.kill(removed);
        cluster.change(leader, 1, MembershipChange::Remove(AgentId(removed))).await;
        (cluster, leader, removed)
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_was_removed_while_it_was_away_is_told_so() {
        let (mut cluster, leader, removed) = removed_while_away().await;
        cluster.start(removed).await;
        cluster.wait_status(removed, |status| status.role == RaftRole::Stopped).await;
        let why = cluster.status(removed).halted.expect("it says why");
        assert!(why.contains("was removed") && why.contains("cluster add"), "{why}");
        assert!(why.contains("holdfast join"), "{why}");
        assert!(cluster.group(removed).is_dismissed());
        // Nobody is left who would answer in its place.
        for id in [leader, 6 - leader - removed] {
            cluster.kill(id);
        }
        tokio::time::sleep(2 * super::TOLD_FOR).await;
        assert!(!cluster.group(removed).is_dismissed());
    }

    /// Under these rules nobody knows where it was, and so nobody tells it.
    #[tokio::test(start_paused = true)]
    async fn a_member_that_was_removed_under_the_first_rules_hears_of_it_when_it_asks() {
        let (mut cluster, _, removed) = removed_under(1).await;
        cluster.start(removed).await;
        cluster.wait_status(removed, |status| status.role == RaftRole::Stopped).await;
        assert!(cluster.group(removed).is_dismissed());
    }

    /// Nobody can tell it, as where it moved; it can ask.
    #[tokio::test(start_paused = true)]
    #[ignore = "slow; .ci/long runs it"]
    async fn a_member_that_nobody_can_tell_hears_of_its_removal_when_it_asks() {
        let (mut cluster, _, removed) = removed_while_away().await;
        cluster.net.move_to(removed, "10.0.0.77:7000");
        cluster.start(removed).await;
        cluster.wait_status(removed, |status| status.role == RaftRole::Stopped).await;
        tokio::time::sleep(6 * super::TOLD_FOR).await;
        assert!(cluster.group(removed).is_dismissed(), "others answer in its place");
    }
}

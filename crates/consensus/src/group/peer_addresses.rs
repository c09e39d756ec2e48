//! Address changes: a member announces its new address, and its peers verify it.
//!
//! ```text
//! the member, while no leader is heard ──"I listen at B"──▶ every other member
//! each of them: does it answer at A, where it was? ─▶ does it answer at B? ─▶ use B
//!                                                                         └▶ leader checks, logs B
//! ```
//!
//! Only the member's own announcement and its own reply at B count. If it still responds at A, A is
//! kept: the announcer runs on a copied data directory and stops before it participates. A copy
//! started by mistake therefore never replaces a reachable member.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_state::cluster::membership::{Member, MembershipChange, shared_address};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, PeerAddress, WireError};
use openraft_rt::AsyncRuntime as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Group, GroupStatus, RaftRole};
use crate::codec::decode;
use crate::codec::rpc::{IdentifyCall, IdentifyReply};
use crate::config::ListenAddresses;
use crate::network::{IDENTIFY, Link};
use crate::rt::Rt;
use crate::state_machine::StateMachine;

/// How often a member says where it listens while it hears no leader.
const SAY_EVERY: Duration = Duration::from_millis(200);
/// How often it does so while it is recorded elsewhere and takes part all the same.
const REMIND_EVERY: Duration = Duration::from_secs(2);
/// How long the others may take to look.
const PATIENCE: Duration = Duration::from_millis(2300);
/// How long a member may take to answer at one address; longer than a connection may take to open.
const LOOK: Duration = Duration::from_secs(1);

/// Says where this member listens.
pub(super) struct AddressAnnouncer {
    pub(super) link: Arc<Link>,
    /// Where others are by this member's configuration: when two move at once, it may know better than the membership.
    pub(super) peers: Vec<PeerAddress>,
    pub(super) machine: StateMachine,
    pub(super) status: watch::Receiver<GroupStatus>,
    pub(super) stop: CancellationToken,
}

impl AddressAnnouncer {
    pub(super) async fn run(self) {
        let Some(listens) = self.link.listens.clone() else { return };
        let say = async {
            loop {
                let has_quorum = self.status.read(|status| status.quorum_ok);
                let pause = if has_quorum { REMIND_EVERY } else { SAY_EVERY };
                tokio::time::sleep(pause).await;
                if self.is_due(&listens)
                    && let Some(twin) = self.say().await
                {
                    return make_way(&self.machine, self.link.me, &twin);
                }
            }
        };
        self.stop.run_until_cancelled(say).await;
    }

    fn is_due(&self, listens: &ListenAddresses) -> bool {
        self.status.read(|status| {
            let me = status.members.iter().find(|member| member.id == self.link.me);
            let elsewhere = me.is_some_and(|me| me.address != listens.peer);
            status.role != RaftRole::Stopped && me.is_some() && (elsewhere || !status.quorum_ok)
        })
    }

    /// Tells all others; returns where another process runs on this member's directory, if one of them knows.
    async fn say(&self) -> Option<String> {
        let who = self.link.introduction();
        let others = self.status.read(|status| status.others(self.link.me));
        let asks = others.iter().map(|peer| self.say_to(peer, &who));
        let answers = futures_util::future::join_all(asks).await;
        let replies = answers.iter().flatten();
        let mut replies = replies.flat_map(|answer| decode::<IdentifyReply>("identity", answer));
        replies.find(|reply| !reply.twin.is_empty()).map(|reply| reply.twin)
    }

    /// Tells another member, where it is known to be or else where the configuration says.
    async fn say_to(&self, peer: &PeerAddress, who: &Bytes) -> Result<Bytes, WireError> {
        // Once for this connection, and once for that of the member who looks.
        let patience = PATIENCE + 2 * self.link.leeway;
        let said = self.link.ask_at(peer, IDENTIFY, who.clone(), patience).await;
        let configured = self.peers.iter().find(|one| one.id == peer.id && *one != peer);
        match (said, configured) {
            (Err(_), Some(other)) => self.link.ask_at(other, IDENTIFY, who.clone(), patience).await,
            (said, _) => said,
        }
    }
}

/// Another process runs on this member's directory, or on a copy of it, and is the member: this one takes part in
/// nothing. It is started again later, and goes on once the other one has ended.
pub(super) fn make_way(machine: &StateMachine, me: AgentId, twin: &str) {
    machine.halt_for_now(format!(
        "agent {me} is already running at {twin}, on this data directory or a copy of it; stop \
         one of the two"
    ));
}

/// Who is at an address where a member may be.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// The member: this start of its directory; 0 where it does not say, as one of 3d42453.
    Process(u64),
    /// Nobody, or somebody else.
    Nobody,
    /// Somebody who takes the question and does not answer in time.
    Silent,
}

impl Group {
    /// Hears a member that says where it listens. Returns where another process answers with its directory.
    pub(super) async fn meet(&self, message: &Message) -> Option<String> {
        let said: IdentifyCall = decode("introduction", &message.body).ok()?;
        let (id, listens) =
            (message.from, ListenAddresses { peer: said.peer_address, api: said.api_address });
        // The certificate of one that is not known was compared with nothing.
        if listens.peer.is_empty() || self.name_of(id).is_none() {
            return None;
        }
        let member = self.0.machine.member(id)?;
        let places = &self.0.link.places;
        let place = places.of(&PeerAddress { id, address: member.peer_address.clone() });
        if place.address != listens.peer {
            match self.look(&place, member.directory).await {
                Seen::Nobody => {}
                Seen::Process(boot) if boot != said.boot => return Some(place.address),
                Seen::Process(_) | Seen::Silent => return None,
            }
            let new = PeerAddress { id, address: listens.peer.clone() };
            if !self.may_be_at(id, &member.moved(Some(&listens.peer), None))
                || self.look(&new, member.directory).await != Seen::Process(said.boot)
            {
                return None;
            }
            tracing::info!(agent = %id, from = place.address, to = new.address, "an agent's address has changed");
            places.find(id, listens);
        }
        if let Some(found) = places.take_unrecorded(id) {
            drop(Rt::spawn(self.clone().record(id, member, found)));
        }
        None
    }

    /// Looks whether a process on the member's directory answers there.
    pub(super) async fn look(&self, place: &PeerAddress, directory: u128) -> Seen {
        let patience = LOOK + self.leeway();
        let answer = match self.0.link.ask_at(place, IDENTIFY, Bytes::new(), patience).await {
            Ok(answer) => answer,
            Err(WireError::Timeout(_)) => return Seen::Silent,
            Err(_) => return Seen::Nobody,
        };
        match decode::<IdentifyReply>("identity", &answer) {
            Ok(reply) if reply.directory() == directory => Seen::Process(reply.boot),
            _ => Seen::Nobody,
        }
    }

    /// Whether the address is one at all, and no other member's.
    fn may_be_at(&self, id: AgentId, moved: &Member) -> bool {
        let is_address = moved.peer_address.parse::<std::net::SocketAddr>().is_ok();
        let mut others = self.0.machine.members().into_iter().filter(|(other, _)| *other != id);
        is_address && others.all(|(_, other)| shared_address([moved, &other]).is_none())
    }

    /// Asks the group to record where the member is, as `holdfast cluster update` does.
    async fn record(self, id: AgentId, member: Member, found: ListenAddresses) {
        // An API that is reached elsewhere than the agent, such as behind a balancer, stays there.
        let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
        let beside = host(&member.api_address) == host(&member.peer_address);
        let (peer_address, api_address) = (Some(found.peer), beside.then_some(found.api));
        let change = MembershipChange::Update { id, peer_address, api_address };
        let name = self.0.config.me.name.clone();
        let actor = Actor::new(ActorKind::Agent, name);
        match self.propose(None, actor, Command::RequestMembership(change)).await {
            Ok(outcome) => {
                if let Err(rejection) = outcome.result {
                    tracing::warn!(agent = %id, %rejection, "cannot record an agent's new address");
                }
            }
            Err(error) => {
                tracing::debug!(agent = %id, %error, "cannot record an agent's new address yet");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Storage;
    use crate::testing_net::{Cluster, member};

    fn new_address(id: u64) -> String {
        format!("10.0.1.{id}:7000")
    }

    /// Starts an agent that was killed at a new address.
    async fn arrive(cluster: &mut Cluster, id: u64) {
        cluster.net.move_to(id, &new_address(id));
        cluster.start(id).await;
    }

    /// Where the group recorded the member, as agent `at` knows.
    fn recorded(cluster: &Cluster, at: u64, id: u64) -> String {
        let member = cluster.group(at).0.machine.member(AgentId(id));
        member.expect("it is a member").peer_address
    }

    async fn await_record(cluster: &Cluster, at: u64, id: u64) {
        let recorded = cluster.wait_status(at, |status| {
            status.applied > 0 && recorded(cluster, at, id) == new_address(id)
        });
        recorded.await;
    }

    /// The leader, and the two others.
    async fn roles(cluster: &Cluster) -> [u64; 3] {
        let leader = cluster.leader().await;
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    #[tokio::test(start_paused = true)]
    async fn a_moved_agent_is_reached_though_the_leader_dies_before_that_is_recorded() {
        for rules in [1, 2] {
            let mut cluster = Cluster::formed(3).await;
            let [leader, moved, left] = roles(&cluster).await;
            if rules == 2 {
                cluster.raise_rules(leader).await;
            }
            cluster.kill(moved);
            cluster.declare(leader, 1).await;
            cluster.wait_view(left, |view| view.zones.len() == 1).await;
            cluster.kill(leader);
            arrive(&mut cluster, moved).await;
            // The moved one lacks an entry, so only the other can lead.
            assert_eq!(cluster.leader().await, left);
            cluster.declare(left, 2).await;
            cluster.wait_view(moved, |view| view.zones.len() == 2).await;
            if rules == 2 {
                await_record(&cluster, moved, moved).await;
            } else {
                assert_eq!(recorded(&cluster, left, moved), member(moved).address, "too old");
            }

            // All forget what is not recorded.
            for id in [moved, left] {
                cluster.kill(id);
            }
            for id in [moved, left] {
                cluster.start(id).await;
            }
            cluster.declare(moved, 3).await;
        }
    }

    /// A new connection with TLS takes three round trips until its first answer.
    #[tokio::test(start_paused = true)]
    async fn a_far_member_is_seen_over_a_new_connection() {
        for (heartbeat, round_trip) in [(250, 166), (500, 333), (1000, 666)] {
            let timings = crate::Timings::from_millis(heartbeat, 3 * heartbeat, 6 * heartbeat);
            let cluster = Cluster::formed_with(3, timings).await;
            cluster.net.slow_down(2, 3 * Duration::from_millis(round_trip));
            let directory = cluster.group(2).0.link.directory;
            let seen = cluster.group(1).look(&member(2).peer(), directory).await;
            assert!(matches!(seen, Seen::Process(_)), "{seen:?} at {round_trip} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn agents_that_move_at_once_find_each_other() {
        let mut cluster = Cluster::formed(3).await;
        let [stays, one, other] = roles(&cluster).await;
        cluster.raise_rules(stays).await;
        for id in [one, other] {
            cluster.kill(id);
        }
        for id in [one, other] {
            arrive(&mut cluster, id).await;
        }
        for at in [one, other] {
            await_record(&cluster, at, one).await;
            await_record(&cluster, at, other).await;
        }
        cluster.kill(stays);
        let next = cluster.leader().await;
        cluster.declare(next, 1).await;
    }

    /// Nobody is left who knows both, but for the configuration of one of them.
    #[tokio::test(start_paused = true)]
    async fn agents_that_move_at_once_find_each_other_by_their_configuration() {
        let mut cluster = Cluster::formed(3).await;
        let [gone, one, other] = roles(&cluster).await;
        for id in [gone, one, other] {
            cluster.kill(id);
        }
        arrive(&mut cluster, one).await;
        cluster.net.move_to(other, &new_address(other));
        let peers = vec![crate::Member { address: new_address(one), ..member(one) }];
        let config = crate::GroupConfig { peers, ..cluster.config(other) };
        cluster.try_start(config).await.expect("the group starts");
        let next = cluster.leader().await;
        cluster.declare(next, 1).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_is_started_elsewhere_makes_way_for_the_agent() {
        for is_leader in [false, true] {
            let mut cluster = Cluster::formed(3).await;
            let [leader, follower, _] = roles(&cluster).await;
            cluster.raise_rules(leader).await;
            cluster.agree().await;
            let original = if is_leader { leader } else { follower };
            let Storage::Memory(disk) = &cluster.storages[&original] else { panic!("simulated") };
            let copy = disk.copy();
            let address = new_address(original);
            let twin = cluster.start_twin(original, &address, copy.clone()).await;
            let why = tokio::time::timeout(Duration::from_secs(5), twin.lost()).await;
            let why = why.expect("it gives up, and may be started again");
            assert!(why.contains(&format!("running at {}", member(original).address)), "{why}");
            assert!(why.contains("stop one of the two"), "{why}");
            assert_eq!(cluster.status(original).halted, None);
            assert_eq!(cluster.leader().await, leader);
            cluster.declare(original, 1).await;
            twin.shutdown().await;
            let again = cluster.start_twin(original, &address, copy).await;
            let why = tokio::time::timeout(Duration::from_secs(5), again.lost()).await;
            let why = why.expect("it lacks an entry, and is told of the agent all the same");
            assert!(why.contains("stop one of the two"), "{why}");
            assert_eq!(recorded(&cluster, leader, original), member(original).address);
        }
    }
}

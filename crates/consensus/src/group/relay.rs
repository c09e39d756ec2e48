//! Copies new decisions of the group from other members, while this member does not hear the leader
//! or has stopped.
//!
//! ```text
//! leader silent ─▶ a copy of the state ───────┐
//! stopped ─▶ the snapshot of another member ──┴▶ + entries that it knows as committed ─▶ its view, for DNS alone
//! ```
//!
//! Otherwise such a member would answer dead addresses. A member that only the leader cannot reach
//! causes no election, and a damaged disk waits for people.
//!
//! A copy that is far behind takes the [present state](super::relay_snapshot) of one member. So an agent
//! that replays a long log at its start does not replay it twice.
//!
//! A copy that panics is discarded. The entry is not tried again: only the state of a member that
//! could apply it, such as one with a fixed version, takes the copy past it.
//!
//! Invariant: the copy holds only committed entries, never becomes the replica's state, and
//! acknowledges nothing. So it equals the state that the replica will have once it hears the leader
//! again.

use std::sync::{Arc, Weak};
use std::time::Duration;

use holdfast_state::{State, View};
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{MessageKind, PeerAddress};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::log_repair::ask_in_parts;
use super::relay_snapshot::Demand;
use super::{GroupStatus, RaftRole};
use crate::codec::rpc::{EntriesCall, EntriesReply};
use crate::codec::{decode, decode_entry, encode};
use crate::network::{Link, READ_ENTRIES, READ_SNAPSHOT, READ_STATE};
use crate::rt;
use crate::state_machine::{Panic, Stage, StateMachine, contain, replay};
use crate::types::RaftEntry;

/// The time between two requests to another member, while the leader is silent.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// The time limit for an answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The longest pause after an unusable answer, which may have cost the other member a whole state.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// A copy that lacks more entries than this takes a whole state in their place.
const FAR_BEHIND: u64 = 500;

/// Follows other members while the leader is silent.
pub(super) struct Relay {
    pub(super) link: Arc<Link>,
    pub(super) machine: StateMachine,
    /// The members that are asked while no membership is known.
    pub(super) peers: Vec<PeerAddress>,
    pub(super) status: watch::Receiver<GroupStatus>,
    /// Publishes the views of the copy.
    pub(super) views: watch::Sender<Arc<View>>,
    pub(super) copied: CopiedState,
    pub(super) stop: CancellationToken,
}

/// Gives readers the copy, while there is one.
#[derive(Debug, Clone, Default)]
pub(super) struct CopiedState(Arc<Mutex<Weak<Mutex<Copy>>>>);

impl CopiedState {
    /// Reads the copy, if it is at this index.
    pub(super) fn read_at<T>(&self, index: u64, read: impl FnOnce(&State) -> T) -> Option<T> {
        let copy = self.0.lock().upgrade()?;
        let copy = copy.lock();
        (copy.state.index() == index).then(|| read(&copy.state))
    }
}

/// A copy of the state that is newer than the replica.
struct Copy {
    state: State,
    /// The index of the first entry that is not in the copy.
    next: u64,
    /// True if the replica's own state may be used. False after a stop, whose reason may be that
    /// state.
    follows_own: bool,
    /// The index at which an earlier copy panicked.
    panicked_at: Option<u64>,
}

/// The result of asking another member for new entries.
enum CopyProgress {
    More,
    Nothing,
    Unusable,
}

fn is_deaf(status: &GroupStatus) -> bool {
    !status.quorum_ok && (status.role == RaftRole::Stopped || !status.members.is_empty())
}

impl Relay {
    pub(super) async fn run(mut self) {
        let stop = self.stop.clone();
        let work = async {
            while self.status.wait_for(is_deaf).await.is_ok() {
                self.follow().await;
                self.release_outdated_view().await;
            }
        };
        stop.run_until_cancelled(work).await;
    }

    /// Frees the copy's last view once the replica has caught up with it, because it may share
    /// nothing with the replica's state. Returns early if the leader falls silent again.
    async fn release_outdated_view(&self) {
        let place = |view: &View| (view.answers.generation, view.answers.index);
        let relayed = place(&self.views.current());
        let own = self.machine.view();
        let mut status = self.status.clone();
        while place(&own.current()) < relayed {
            if tokio::time::timeout(ASK_EVERY, status.wait_for(is_deaf)).await.is_ok() {
                return;
            }
        }
        if relayed.1 > 0 {
            self.views.send_replace(Arc::default());
        }
    }

    /// Follows all other members until the leader is heard. A dead member does not delay the
    /// others.
    async fn follow(&mut self) {
        let stopped = self.status.read(|status| status.role) == RaftRole::Stopped;
        let copy = Arc::new(Mutex::new(if stopped { self.nothing() } else { self.copy() }));
        *self.copied.0.lock() = Arc::downgrade(&copy);
        let (others, demand) = (self.others(), Demand::new());
        let follow = others.iter().map(|peer| self.follow_one(peer, &copy, &demand));
        let follow = async {
            futures_util::future::join_all(follow).await;
            // There is no other to follow.
            std::future::pending::<()>().await;
        };
        let mut status = self.status.clone();
        let generation = status.read(|status| status.generation);
        let heard = async {
            let changed = |status: &GroupStatus| {
                !is_deaf(status)
                    || generation != status.generation
                    || stopped != (status.role == RaftRole::Stopped)
            };
            if status.wait_for(changed).await.is_err() {
                // The group ends, and this with it.
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = heard => {}
            () = follow => {}
        }
    }

    fn copy(&self) -> Copy {
        let (state, index) = self.machine.copy();
        Copy { state, next: index + 1, follows_own: true, panicked_at: None }
    }

    fn nothing(&self) -> Copy {
        // Entry 0 names the first members.
        Copy { state: State::new(self.link.group), next: 0, follows_own: false, panicked_at: None }
    }

    fn others(&self) -> Vec<PeerAddress> {
        let status = self.status.current();
        let me = self.link.me;
        if status.members.is_empty() {
            return self.peers.iter().filter(|peer| peer.id != me).cloned().collect();
        }
        status.others(me)
    }

    async fn follow_one(&self, peer: &PeerAddress, copy: &Mutex<Copy>, demand: &Demand) {
        let mut pause = ASK_EVERY;
        loop {
            let progress = self.advance(peer, copy, demand).await;
            pause = match progress.unwrap_or(CopyProgress::Unusable) {
                CopyProgress::More => continue,
                CopyProgress::Nothing => ASK_EVERY,
                CopyProgress::Unusable => (pause * 2).min(LONGEST_PAUSE),
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Applies the committed entries of `peer` that the copy lacks. `None` if its answer is
    /// unusable.
    async fn advance(
        &self,
        peer: &PeerAddress,
        copy: &Mutex<Copy>,
        demand: &Demand,
    ) -> Option<CopyProgress> {
        let Copy { next, panicked_at, .. } = *self.lock(copy);
        let call = encode(&EntriesCall { from: next, to: u64::MAX });
        // One that is cut off is asked again as soon as one that has nothing new.
        let patience = PATIENCE + self.link.leeway;
        let Ok(answer) = self.link.ask(peer, READ_ENTRIES, call.into(), patience).await else {
            return Some(CopyProgress::Nothing);
        };
        let reply: EntriesReply = decode("entries", &answer).ok()?;
        if reply.committed < next {
            return Some(CopyProgress::Nothing);
        }
        if let Some(index) = panicked_at.filter(|index| *index >= next)
            && let Some(present) = self.state_of(peer, READ_STATE, index).await
        {
            return self.extend(copy, Some(present), &[], reply.committed);
        }
        if reply.committed - next > FAR_BEHIND {
            let fetch = self.state_of(peer, READ_STATE, reply.committed - FAR_BEHIND);
            if let Some(present) = demand.ask(peer.id, fetch).await {
                return self.extend(copy, Some(present), &[], reply.committed);
            }
            if self.lock(copy).next != next {
                return Some(CopyProgress::More);
            }
        }
        let entries = reply.entries.iter().map_while(|bytes| decode_entry(bytes).ok());
        let agreed = entries.take_while(|entry| entry.log_id.index <= reply.committed);
        let agreed: Vec<RaftEntry> = agreed.collect();
        let begins_later = agreed.first().is_none_or(|first| first.log_id.index != next);
        let restored =
            if begins_later { Some(self.state_of(peer, READ_SNAPSHOT, next).await?) } else { None };
        self.extend(copy, restored, &agreed, reply.committed)
    }

    /// Brings the copy up to a state and to entries, of a member that knows `committed`.
    fn extend(
        &self,
        copy: &Mutex<Copy>,
        restored: Option<Copy>,
        agreed: &[RaftEntry],
        committed: u64,
    ) -> Option<CopyProgress> {
        let mut copy = self.lock(copy);
        if let Some(restored) = restored.filter(|restored| restored.next > copy.next) {
            *copy =
                Copy { follows_own: copy.follows_own, panicked_at: copy.panicked_at, ..restored };
        }
        let mut advance = || -> Result<bool, Panic> {
            let took_all = copy.take(agreed)?;
            // What it was on the way there is no answer.
            if copy.follows_own || copy.next > committed {
                self.views.send_replace(contain(Stage::View, copy.next - 1, || copy.state.view())?);
            }
            Ok(took_all)
        };
        let took_all = advance().inspect_err(|panic| {
            self.report(panic);
            let fresh = if copy.follows_own { self.copy() } else { self.nothing() };
            *copy = Copy { panicked_at: Some(panic.index), ..fresh };
        });
        took_all.ok()?.then_some(CopyProgress::More)
    }

    fn report(&self, panic: &Panic) {
        panic.count(self.link.group);
        tracing::error!(%panic, "cannot fetch DNS data from other members; serving the last known answers");
    }

    /// Locks the copy, and first brings it up to the replica's state.
    fn lock<'a>(&self, copy: &'a Mutex<Copy>) -> MutexGuard<'a, Copy> {
        let mut copy = copy.lock();
        if copy.follows_own && copy.next <= self.machine.applied_index() {
            *copy = Copy { panicked_at: copy.panicked_at, ..self.copy() };
        }
        copy
    }

    /// Fetches the stored or the present state of a peer, which must include the entry `reach`.
    async fn state_of(&self, peer: &PeerAddress, kind: MessageKind, reach: u64) -> Option<Copy> {
        let generation = self.link.generation.number();
        let (meta, body) = ask_in_parts(&self.link, peer, generation, kind, reach).await?;
        let index = meta.last_log_id?.index;
        let restore = || {
            let snapshot = holdfast_wire::snapshot::decode(&body).ok()?;
            (snapshot.logic_version <= State::LOGIC_VERSION).then(|| State::restore(snapshot))
        };
        let restored = contain(Stage::Restore, index, || rt::at_length(restore));
        let state = restored.inspect_err(|panic| self.report(panic)).ok()??;
        Some(Copy { state, next: index + 1, follows_own: false, panicked_at: None })
    }
}

impl Copy {
    /// Applies the entries that the copy lacks. False if this program cannot apply one of them.
    fn take(&mut self, entries: &[RaftEntry]) -> Result<bool, Panic> {
        for entry in entries {
            let index = entry.log_id.index;
            if index != self.next {
                continue;
            }
            if self.panicked_at == Some(index)
                || contain(Stage::Apply, index, || replay(&mut self.state, entry))?.is_none()
            {
                return Ok(false);
            }
            self.next = index + 1;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use holdfast_watch::WatchExt as _;

    use super::{READ_ENTRIES, READ_SNAPSHOT, READ_STATE};
    use crate::testing_net::Cluster;

    /// Waits until agent `id` knows so many zones from others.
    async fn relayed(cluster: &Cluster, id: u64, zones: usize) {
        let mut views = cluster.group(id).relayed();
        let told = views.wait_for(|view| view.zones.len() == zones);
        let limit = Duration::from_secs(5);
        tokio::time::timeout(limit, told).await.expect("in time").expect("the group runs");
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_the_leader_alone_cannot_reach_follows_the_others() {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        cluster.declare(leader, 1).await;
        cluster.agree().await;
        let (deaf, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        cluster.net.part(leader, deaf);
        cluster.wait_status(deaf, |status| !status.quorum_ok).await;
        for number in 2..=3 {
            cluster.declare(leader, number).await;
            relayed(&cluster, deaf, number as usize).await;
            assert_eq!(cluster.view(deaf).zones.len(), 1, "its replica waits for the leader");
        }
        let copied = cluster.group(deaf).relayed().read(Arc::downgrade);
        cluster.net.heal();
        relayed(&cluster, deaf, 0).await;
        assert_eq!(
            cluster.view(deaf).zones.len(),
            3,
            "the copy stays until the replica has caught up"
        );
        assert_eq!(copied.strong_count(), 0, "the copy is freed");
        cluster.agree().await;
        assert!(cluster.view(other).answers.index >= 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_whose_group_has_stopped_follows_the_others() {
        for snapshots in [10_000, 20] {
            let mut cluster =
                Cluster::new(3, crate::SyncPolicy::Immediate).with_snapshots_every(snapshots);
            cluster.form().await;
            let leader = cluster.leader().await;
            cluster.agree().await;
            let stopped = leader % 3 + 1;
            for number in 1..=30 {
                cluster.declare(leader, number).await;
            }
            cluster.group(stopped).0.machine.halt("its disk lost something".into());
            for number in 31..=60 {
                cluster.declare(leader, number).await;
            }
            relayed(&cluster, stopped, 60).await;
            cluster.declare(leader, 61).await;
            relayed(&cluster, stopped, 61).await;
            let known = cluster.group(stopped).relayed().current().members.clone();
            assert_eq!(known, cluster.view(leader).members);
            assert!(cluster.view(stopped).zones.len() <= 30, "its replica takes part in nothing");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn it_takes_a_snapshot_where_the_others_have_forgotten_the_entries() {
        let mut cluster = Cluster::new(3, crate::SyncPolicy::Immediate).with_snapshots_every(20);
        cluster.form().await;
        let leader = cluster.leader().await;
        cluster.agree().await;
        let deaf = leader % 3 + 1;
        cluster.net.isolate(&[deaf]);
        for number in 1..=60 {
            cluster.declare(leader, number).await;
        }
        cluster.net.heal();
        cluster.net.part(leader, deaf);
        relayed(&cluster, deaf, 60).await;
    }

    /// Five members with 1,500 entries and two zones, and their leader.
    async fn with_a_long_log() -> (Cluster, u64) {
        let cluster = Cluster::formed(5).await;
        let leader = cluster.leader().await;
        cluster.fill(leader, 15).await;
        cluster.declare(leader, 2).await;
        cluster.agree().await;
        (cluster, leader)
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_is_far_behind_takes_one_state_in_place_of_the_log() {
        let (cluster, leader) = with_a_long_log().await;
        let stopped = leader % 5 + 1;
        let before = cluster.net.calls(READ_ENTRIES);
        cluster.group(stopped).0.machine.halt("it starts".into());
        relayed(&cluster, stopped, 2).await;
        assert_eq!([READ_STATE, READ_SNAPSHOT].map(|kind| cluster.net.calls(kind)), [1, 0]);
        assert_eq!(cluster.net.calls(READ_ENTRIES) - before, 4, "each is asked how far it is");
        cluster.declare(leader, 3).await;
        relayed(&cluster, stopped, 3).await;
        let (index, hash, _) = cluster.group(leader).0.machine.fingerprint();
        assert_eq!(
            cluster.group(stopped).0.copied.read_at(index, |state| state.hash()),
            Some(hash)
        );
        assert!((1..=5).all(|id| cluster.status(id).snapshot_index == 0), "nobody stores it");
    }

    #[tokio::test(start_paused = true)]
    async fn it_reads_the_whole_log_of_older_programs() {
        let (cluster, leader) = with_a_long_log().await;
        let stopped = leader % 5 + 1;
        cluster.net.refuse(READ_STATE);
        cluster.group(stopped).0.machine.halt("it starts".into());
        relayed(&cluster, stopped, 2).await;
        assert_eq!(cluster.net.calls(READ_STATE), 4, "each refuses once");
    }
}

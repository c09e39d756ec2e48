//! The answer feed: distributes each region group's DNS answers to agents outside that group.
//!
//! ```text
//! agents of region eu ══long polls══▶ Lane ─▶ DNS of an agent in us
//! any other agent ════ if none of them is heard ════╝
//! ```
//!
//! An agent polls up to five agents of each region at once. So it needs no time to find out that
//! one is dead, or has lost its leader. Its own region's lane is fed only while its own group
//! does not fill it, such as after it has joined or lost its log. Every agent gives what it has.
//!
//! The messages belong to the global group, so only its members are heard. Without a region group
//! nothing is sent. An agent whose global group does not run goes on taking answers, by the
//! register that the others relay to it.
//!
//! Each poll names the generation that its sender serves. So members of a region's group that a
//! recovery left behind hear of it from any agent, although they reach no member of the new group.
//!
//! Invariant: a lane is dropped only if the register has had its group, and has it no more. A
//! view of the global group that is behind drops nothing.

mod applied;
mod deltas;
mod lane;
mod polling;
mod snapshots;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_consensus::Group;
use holdfast_dns::{AnswersSource, Publisher};
use holdfast_state::View;
use holdfast_state::regions::registry::RegionGroup;
use holdfast_types::GroupId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::feed::{AskApplied, AskLane, LaneNews};
use holdfast_wire::peer::{Message, MessageKind, PeerAddress, PeerRefusal, RefusalReason};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

pub(crate) use self::applied::AppliedWaiter;
use self::lane::Lane;
use crate::config::AgentConfig;
use crate::context::peers::Peers;
use crate::context::tasks::Tasks;
use crate::regions::tier_handle::RegionTier;

/// The metric of the index that a lane serves.
pub(crate) const LANE_INDEX: &str = "holdfast_dns_region_view_index";
/// The metric of the time since a lane was known to be up to date.
pub(crate) const LANE_AGE: &str = "holdfast_dns_region_view_age_seconds";

/// The most agents of a region that are polled: as many as may vote in it.
const MOST_SOURCES: usize = 5;
/// The most requests of other agents that wait here at once.
const MOST_HELD: usize = 4096;
/// The time between two looks at the own region's group.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The time without a leader after which an agent is fed its own region's answers.
const OUT_OF_TOUCH: Duration = Duration::from_secs(3);

/// Gives and takes the answers of region groups.
#[derive(Debug)]
pub(crate) struct Feed {
    cluster: String,
    /// This agent's name and region.
    me: (String, String),
    serves_dns: bool,
    /// The age from which answers are marked as stale, if there is one.
    stale_after: Option<Duration>,
    /// The global group.
    group: Group,
    peers: Peers,
    publisher: Publisher,
    answers: AnswersSource,
    home: watch::Receiver<Option<RegionTier>>,
    lanes: Mutex<BTreeMap<GroupId, Arc<Lane>>>,
    held: Semaphore,
    cancel: CancellationToken,
}

/// Starts the task `feed` for the global group, whether that runs here or follows the others.
pub(crate) fn start(
    tasks: &Tasks,
    config: &AgentConfig,
    group: &Group,
    peers: Peers,
    publisher: &Publisher,
    home: watch::Receiver<Option<RegionTier>>,
) -> Arc<Feed> {
    let (publisher, answers) = publisher.lane(GroupId::GLOBAL);
    let feed = Arc::new(Feed {
        cluster: config.cluster.id.clone(),
        me: (config.node.name.to_string(), config.node.region.to_string()),
        serves_dns: !config.listen.dns.is_empty(),
        stale_after: config.dns.stale_after,
        group: group.clone(),
        peers,
        publisher,
        answers,
        home,
        lanes: Mutex::default(),
        held: Semaphore::new(MOST_HELD),
        cancel: tasks.cancel_token(),
    });
    let running = feed.clone();
    tasks.supervise("feed", move || running.clone().run());
    feed
}

/// The tasks that fill lanes, each with the agents that it polls.
type Followers = BTreeMap<GroupId, (Vec<PeerAddress>, AbortHandle)>;

impl Feed {
    /// Keeps a follower running for each lane that needs one.
    async fn run(self: Arc<Self>) {
        let (mut tasks, mut followers) = (JoinSet::new(), Followers::new());
        let (mut views, mut relayed) = (self.group.steady_view(), self.group.relayed());
        loop {
            views.mark_unchanged();
            relayed.mark_unchanged();
            let view = self.view();
            self.drop_removed(&view);
            let wanted = view.region_groups.values().filter_map(|entry| self.look_at(entry));
            self.arrange(wanted.collect(), &mut followers, &mut tasks);
            let is_idle = view.region_groups.is_empty();
            tokio::select! {
                biased;
                () = self.cancel.cancelled() => break,
                // A group that has stopped here has no more views of its own.
                Ok(()) = views.changed() => {}
                Ok(()) = relayed.changed() => {}
                () = tokio::time::sleep(LOOK_EVERY), if !is_idle => {}
            }
        }
        tasks.shutdown().await;
    }

    /// The newest view of the global group: this agent's own, or the one that others relay.
    fn view(&self) -> Arc<View> {
        let relayed = self.group.relayed().current();
        let own = self.group.view().current();
        let place = |view: &View| (view.answers.generation, view.answers.index);
        if place(&relayed) > place(&own) { relayed } else { own }
    }

    fn arrange(
        &self,
        wanted: Vec<(Arc<Lane>, Vec<PeerAddress>)>,
        followers: &mut Followers,
        tasks: &mut JoinSet<()>,
    ) {
        followers.retain(|group, (sources, task)| {
            let is_wanted = wanted.iter().any(|(lane, now)| lane.id == *group && now == sources);
            if !is_wanted {
                task.abort();
            }
            is_wanted && !task.is_finished()
        });
        while tasks.try_join_next().is_some() {}
        for (lane, sources) in wanted {
            followers.entry(lane.id).or_insert_with(|| {
                (sources.clone(), tasks.spawn(polling::follow(lane, self.peers.clone(), sources)))
            });
        }
    }

    /// Measures a group's lane, and returns it with the agents to poll if it has to be fed.
    fn look_at(&self, entry: &RegionGroup) -> Option<(Arc<Lane>, Vec<PeerAddress>)> {
        let lane = self.lane_of(entry);
        let is_home = entry.region.as_str() == self.me.1;
        if let Some((generation, _)) = lane.place() {
            self.tell_home(entry.id, generation);
        }
        if is_home && self.is_in_touch(entry.id) {
            lane.note_home();
        }
        lane.measure();
        if !is_home {
            lane.mark_decisions_current();
        }
        if let Some(bound) = self.stale_after.filter(|_| !is_home) {
            lane.keep_fresh(bound);
        }
        if is_home && lane.home_within(OUT_OF_TOUCH) {
            return None;
        }
        let there = self.peers.contacts().into_iter();
        let there = there.filter(|(_, region)| region == entry.region.as_str()).map(|it| it.0);
        Some((lane, there.take(MOST_SOURCES).collect()))
    }

    /// Tells the group of this agent's region, if it is this one, of a generation that agents serve.
    fn tell_home(&self, group: GroupId, generation: u64) {
        let home = self.home.read(|home| home.as_ref().map(|tier| tier.group.clone()));
        if let Some(home) = home.filter(|home| home.id() == group) {
            home.hear_of(generation);
        }
    }

    /// Tells whether this agent hears the leader of its region's group, and serves what that decides.
    fn is_in_touch(&self, group: GroupId) -> bool {
        let home = self.home.current();
        home.filter(|tier| tier.group.id() == group).is_some_and(|tier| {
            let view = tier.group.view().current();
            let is_member = view.members.contains(&self.peers.me());
            let status = tier.group.status().current();
            let served = tier.answers.current().map(|served| served.position());
            let is_live =
                served.is_some_and(|it| it.live && it.generation == view.answers.generation);
            is_member && is_live && status.leader.is_some() && status.quorum_ok
        })
    }

    fn lanes(&self) -> MutexGuard<'_, BTreeMap<GroupId, Arc<Lane>>> {
        self.lanes.lock()
    }

    fn lane_of(&self, entry: &RegionGroup) -> Arc<Lane> {
        let make = || {
            let pair = self.publisher.lane(entry.id);
            pair.0.name_region(entry.region.as_str());
            if entry.region.as_str() != self.me.1 {
                pair.0.mark_foreign();
            }
            Arc::new(Lane::new(&self.cluster, entry.region.as_str(), pair))
        };
        self.lanes().entry(entry.id).or_insert_with(make).clone()
    }

    /// The lane of a group in the register, as this agent knows it.
    fn registered(&self, group: GroupId) -> Option<Arc<Lane>> {
        self.view().ownership.group(group).map(|entry| self.lane_of(entry))
    }

    fn drop_removed(&self, view: &View) {
        for group in self.answers.groups().into_iter().filter(|group| is_removed(view, *group)) {
            tracing::info!(
                group = group.0,
                "a region group was removed, and its answers are dropped"
            );
            self.publisher.drop_lane(group);
            if let Some(lane) = self.lanes().remove(&group) {
                lane.end_measuring();
            }
        }
    }

    /// Answers a message of a member. It may wait for news, until this agent stops.
    pub(crate) async fn handle(&self, message: &Message) -> Result<Bytes, PeerRefusal> {
        let refusal = |reason, why: &str| PeerRefusal::new(reason, why);
        let malformed = |error: holdfast_wire::DecodeError| {
            refusal(RefusalReason::Malformed, &error.to_string())
        };
        let Ok(_place) = self.held.try_acquire() else {
            return Err(refusal(RefusalReason::Busy, "too many requests are waiting; retry"));
        };
        let answer = async {
            if message.kind == MessageKind::Applied {
                let ask = AskApplied::decode(&message.body).map_err(malformed)?;
                return Ok(self.applied(ask).await.encode());
            }
            let ask = AskLane::decode(&message.body).map_err(malformed)?;
            self.tell_home(ask.group, ask.place.0);
            let lane =
                self.registered(ask.group).ok_or("the agent has not learned of this group yet");
            let news = match lane {
                Ok(lane) => lane.give(ask).await,
                Err(why) => Err(why),
            };
            news.map(LaneNews::encode).map_err(|why| refusal(RefusalReason::StartingUp, why))
        };
        let answer = self.cancel.run_until_cancelled(answer).await;
        let stops = || Err(refusal(RefusalReason::StartingUp, "the agent is stopping"));
        answer.unwrap_or_else(stops).map(Bytes::from)
    }
}

/// Tells whether the register has had a group, and has it no more. Ids are never used again.
///
/// That includes the groups of a lost generation, whose ids lie below this one's time in seconds.
fn is_removed(view: &View, group: GroupId) -> bool {
    let ownership = &view.ownership;
    let last = u64::from(ownership.last_group).max(view.answers.generation / 1000);
    group.is_regional() && u64::from(group.0) <= last && ownership.group(group).is_none()
}

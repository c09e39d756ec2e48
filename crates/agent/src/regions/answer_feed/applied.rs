//! Waits until the DNS of this agent, or of all agents, answers from a log index.
//!
//! Each agent waits for its own lane, and replies at once when that is served. An agent that does
//! not reply is asked again until the wait is over: it may still be giving older answers.
//!
//! The index is one of the asked agent's generation. Answers of an earlier one never count.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use holdfast_api::node::{AgentProgress, Answering, Awaited, DnsProgress};
use holdfast_consensus::MemberStatus;
use holdfast_dns::{AnswersSource, Position};
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::{AgentId, GroupId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::feed::{AskApplied, LaneApplied, LogPlace};
use holdfast_wire::peer::{MessageKind, RefusalReason, WireError};
use tokio::time::{Instant, sleep, timeout};

use super::Feed;

/// The longest time for which the request of another agent is held.
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// The longest time that the way to an agent and back may take.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause before an agent that did not reply is asked again.
const PAUSE: Duration = Duration::from_millis(200);

fn place_of(position: Position) -> LogPlace {
    (position.generation, position.index)
}

impl Feed {
    /// Waits until this agent answers from a place, or the wait is over, and says where it is.
    pub(super) async fn applied(&self, ask: AskApplied) -> LaneApplied {
        if !self.serves_dns {
            return LaneApplied { serves_dns: false, place: None };
        }
        let _ = timeout(ask.wait.min(LONGEST_WAIT), self.reach(ask.group, ask.place)).await;
        let lane = self.answers.of_group(ask.group).filter(|lane| lane.served().is_some());
        let announced = lane.and_then(|lane| lane.changes().current());
        LaneApplied { serves_dns: true, place: announced.map(place_of) }
    }

    async fn reach(&self, group: GroupId, place: LogPlace) {
        if group == GroupId::GLOBAL {
            return reached(&self.answers, place).await;
        }
        let mut views = self.group.view();
        let mut lane = self.registered(group);
        while lane.is_none() && views.changed().await.is_ok() {
            lane = self.registered(group);
        }
        if let Some(lane) = lane {
            let _eager = lane.clone().eager();
            reached(&lane.answers, place).await;
        }
    }

    /// Asks another agent until it has reached the place, or the wait is over.
    async fn progress_of(&self, agent: AgentId, ask: AskApplied, extra: Duration) -> DnsProgress {
        if !self.group.view().current().roles_of(agent).dns {
            return DnsProgress::NoDns;
        }
        let until = Instant::now() + ask.wait;
        loop {
            let wait = until.saturating_duration_since(Instant::now());
            let body = AskApplied { wait, ..ask }.encode();
            let why = match self.peers.call(agent, MessageKind::Applied, body, wait + extra).await {
                Ok(reply) => match LaneApplied::decode(&reply) {
                    Ok(applied) => return progress(applied, ask.place),
                    Err(error) => error.to_string(),
                },
                Err(WireError::Refused(it)) if it.reason == RefusalReason::UnknownKind => {
                    "the agent's version cannot report this; upgrade it".to_owned()
                }
                Err(error) => error.to_string(),
            };
            if Instant::now() + PAUSE >= until {
                return DnsProgress::Unknown(why);
            }
            sleep(PAUSE).await;
        }
    }

    fn group_named(&self, name: &str) -> Option<GroupId> {
        let view = self.view();
        let region = view.region_groups.values().find(|entry| entry.region.as_str() == name);
        region.map(|entry| entry.id).or((name == GLOBAL_NAME).then_some(GroupId::GLOBAL))
    }
}

async fn reached(answers: &AnswersSource, place: LogPlace) {
    let mut changes = answers.changes();
    // The source holds the sender, so the channel cannot close.
    let _ = changes.wait_for(|served| served.is_some_and(|it| covers(place_of(it), place))).await;
}

/// Tells whether answers of a place have the wanted index, in that generation or a later one.
fn covers(served: LogPlace, wanted: LogPlace) -> bool {
    served.0 >= wanted.0 && served.1 >= wanted.1
}

pub(super) fn progress(applied: LaneApplied, wanted: LogPlace) -> DnsProgress {
    match applied.place {
        _ if !applied.serves_dns => DnsProgress::NoDns,
        Some(served) if covers(served, wanted) => DnsProgress::Reached(served.1),
        place => DnsProgress::Behind(place.map(|(_, index)| index)),
    }
}

/// What the API of one tier asks the feed.
#[derive(Debug, Clone)]
pub(crate) struct AppliedWaiter {
    pub(crate) feed: Arc<Feed>,
    /// The tier's group.
    pub(crate) group: GroupId,
}

impl Answering for AppliedWaiter {
    fn wait(&self, awaited: Awaited) -> BoxFuture<'_, Option<Vec<AgentProgress>>> {
        Box::pin(async move {
            let Awaited { group, index, all, wait, within } = awaited;
            let feed = &*self.feed;
            let group = group.map_or(Some(self.group), |name| feed.group_named(&name))?;
            let served = feed.answers.of_group(group).and_then(|lane| lane.current());
            let generation = served.map_or(0, |served| served.position().generation);
            let ask = AskApplied { group, place: (generation, index), wait };
            let extra = PATIENCE.min(within.saturating_sub(wait) / 2);
            let mut members = feed.group.status().read(|status| status.members.clone());
            if all && members.is_empty() {
                let (name, region) = feed.me.clone();
                let progress =
                    DnsProgress::Unknown("the agent has not discovered its peers yet".to_owned());
                return Some(vec![AgentProgress { name, region, progress }]);
            }
            members.retain(|member| all && !feed.peers.is_self(member.id));
            let mut others = Vec::new();
            for MemberStatus { id, name, region, .. } in members {
                others.push(async move {
                    AgentProgress { name, region, progress: feed.progress_of(id, ask, extra).await }
                });
            }
            let waiting = async { tokio::join!(feed.applied(ask), join_all(others)) };
            let (own, mut agents) = match feed.cancel.run_until_cancelled(waiting).await {
                Some((own, others)) => (progress(own, ask.place), others),
                None => (DnsProgress::Unknown("the agent is stopping".to_owned()), Vec::new()),
            };
            let (name, region) = feed.me.clone();
            agents.push(AgentProgress { name, region, progress: own });
            agents.sort_by(|one, other| one.name.cmp(&other.name));
            Some(agents)
        })
    }

    fn problems(&self) -> Vec<String> {
        let lanes = self.feed.lanes();
        lanes.values().filter(|_| self.feed.serves_dns).filter_map(|lane| lane.problem()).collect()
    }
}

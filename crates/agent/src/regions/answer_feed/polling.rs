//! Polls the agents from which one lane is fed.
//!
//! The agents of the region are polled all at once. While none of them has recent answers, the
//! other agents are asked in turn, and the first that has some is polled. So a broken link between
//! two regions is bridged by a third.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::feed::{AskLane, LaneNews};
use holdfast_wire::peer::{MessageKind, PeerAddress};
use tokio::sync::watch;
use tokio::time::sleep;

use super::lane::{Lane, LaneSource, POLL};
use crate::context::peers::Peers;

/// The time that a request may take beyond its wait.
const PATIENCE: Duration = Duration::from_secs(3);
/// The pause after a first failure. Each further one doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause, and that between two agents of other regions.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// The age up to which a source's answers are recent: it has had the reply to its own last poll.
const RECENT: Duration = Duration::from_secs(15);

/// Another member of the global group.
struct Member<'a>(&'a Peers, &'a PeerAddress);

#[async_trait]
impl LaneSource for Member<'_> {
    async fn ask(&self, ask: AskLane) -> Result<LaneNews, String> {
        let (Self(peers, to), agent) = (self, self.1.id);
        let timeout = ask.wait + PATIENCE + peers.leeway();
        let reply = peers.call_at(to, MessageKind::Lane, ask.encode(), timeout).await;
        let reply = reply.map_err(|error| format!("agent {agent}: {error}"))?;
        LaneNews::decode(&reply).map_err(|error| format!("agent {agent}: {error}"))
    }
}

fn is_recent(polled: &Result<Option<Duration>, String>) -> bool {
    matches!(polled, Ok(Some(age)) if *age < RECENT)
}

/// Fills a lane from these agents of its region, or else from others. It never ends.
pub(super) async fn follow(lane: Arc<Lane>, peers: Peers, sources: Vec<PeerAddress>) {
    let hopeful =
        watch::Sender::new(sources.iter().map(|source| source.id).collect::<BTreeSet<_>>());
    let mut polls = Vec::new();
    for agent in &sources {
        polls.push(poll_region(&lane, Member(&peers, agent), &hopeful));
    }
    tokio::join!(join_all(polls), poll_others(&lane, &peers, &sources, &hopeful));
}

/// Polls an agent of the region, which is in `hopeful` unless its last poll brought nothing recent.
async fn poll_region(lane: &Lane, source: Member<'_>, hopeful: &watch::Sender<BTreeSet<AgentId>>) {
    let (mut wait, mut pause) = (Duration::ZERO, FIRST_PAUSE);
    loop {
        let polled = lane.poll(&source, wait).await;
        hopeful.send_if_modified(|agents| match is_recent(&polled) {
            true => agents.insert(source.1.id),
            false => agents.remove(&source.1.id),
        });
        match polled {
            Ok(_) => (wait, pause) = (POLL, FIRST_PAUSE),
            Err(why) => {
                tracing::debug!(
                    group = lane.id.0,
                    why,
                    "cannot fetch a region's DNS answers from a peer"
                );
                sleep(pause).await;
                (wait, pause) = (Duration::ZERO, LONGEST_PAUSE.min(2 * pause));
            }
        }
    }
}

/// Polls the other agents in turn, while no agent of the region is hopeful.
async fn poll_others(
    lane: &Lane,
    peers: &Peers,
    sources: &[PeerAddress],
    hopeful: &watch::Sender<BTreeSet<AgentId>>,
) {
    let (mut changes, mut last) = (hopeful.subscribe(), None::<PeerAddress>);
    while changes.wait_for(BTreeSet::is_empty).await.is_ok() {
        let next = next_other(peers, sources, last.as_ref());
        if let Some(agent) = &next {
            let mut wait = Duration::ZERO;
            while is_recent(&lane.poll(&Member(peers, agent), wait).await) && is_empty(hopeful) {
                wait = POLL;
            }
        }
        last = next;
        sleep(LONGEST_PAUSE).await;
    }
}

/// The agent outside the region whose turn it is after the last one.
fn next_other(
    peers: &Peers,
    sources: &[PeerAddress],
    last: Option<&PeerAddress>,
) -> Option<PeerAddress> {
    let others = peers.contacts().into_iter().map(|(agent, _)| agent);
    let others: BTreeSet<_> = others.filter(|agent| !sources.contains(agent)).collect();
    others.iter().find(|agent| Some(*agent) > last).or(others.first()).cloned()
}

fn is_empty(hopeful: &watch::Sender<BTreeSet<AgentId>>) -> bool {
    hopeful.read(|hopeful| hopeful.is_empty())
}

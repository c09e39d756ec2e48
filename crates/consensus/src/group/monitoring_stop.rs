//! Agrees with the other members to stop monitoring at an entry where it panicked (ADR 16).
//!
//! The log does not record the result, but every replay must repeat it. So it is stored in a file,
//! and the entry is purged from the log so that lagging members receive a snapshot instead.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_types::AgentId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::peer::PeerAddress;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Group, Raft};
use crate::codec::rpc::{EntriesCall, EntriesReply};
use crate::codec::{decode, encode};
use crate::config::Storage;
use crate::files::{checked, with_sum};
use crate::network::{Link, READ_ENTRIES};
use crate::raft_watch::RaftWatchExt as _;
use crate::state_machine::{StateMachine, position};
use crate::types::{LogId, Membership};

/// Holds one line per agreed entry, with its index and term.
const FILE: &str = "monitoring-stops";
/// The first pause between two requests to a peer, which doubles up to [`LONGEST_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the agreed entries; `None` if the file is absent or damaged.
pub(super) fn load(storage: &Storage) -> Option<BTreeSet<(u64, u64)>> {
    let bytes = storage.read(FILE).ok()??;
    let parse = |line: &str| -> Option<(u64, u64)> {
        let (index, term) = line.split_once(' ')?;
        Some((index.parse().ok()?, term.parse().ok()?))
    };
    checked(std::str::from_utf8(&bytes).ok()?)?.lines().map(parse).collect()
}

/// The task that collects votes. It also runs on a halted member.
pub(super) struct MonitoringStop {
    link: Arc<Link>,
    machine: StateMachine,
    storage: Storage,
    raft: Option<Raft>,
    /// Cancelled to start the group again.
    renewal: CancellationToken,
}

impl MonitoringStop {
    pub(super) fn of(group: &Group) -> Self {
        Self {
            link: group.0.link.clone(),
            machine: group.0.machine.clone(),
            storage: group.0.config.storage.clone(),
            raft: group.raft().ok().cloned(),
            renewal: group.renewal(),
        }
    }

    pub(super) async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(futures_util::future::join(self.agree(), self.purge())).await;
        self.give_up();
    }

    /// Lets the state machine halt instead of waiting for a majority indefinitely.
    fn give_up(&self) {
        let panics = self.machine.monitoring_panics();
        panics.send_if_modified(|panics| !std::mem::replace(&mut panics.gives_up, true));
    }

    async fn agree(&self) -> Option<()> {
        let mut panics = self.machine.monitoring_panics().subscribe();
        let (mut progress, mut halted) = (self.machine.progress(), self.machine.halted());
        loop {
            let (id, members) =
                panics.wait_for(|it| it.pending.is_some()).await.ok()?.pending.clone()?;
            self.await_majority(id, &members).await?;
            self.record(id).await;
            tokio::select! {
                biased;
                _ = progress.wait_for(|progress| progress.applied >= id.index) => {}
                _ = halted.wait_for(Option::is_some) => self.renewal.cancel(),
            }
        }
    }

    /// Waits until a majority votes for the stop, or a peer knows of one. `None` if there is none.
    async fn await_majority(&self, id: LogId, members: &Membership) -> Option<()> {
        let mut votes = BTreeSet::new();
        if self.machine.monitoring_panics().read(|panics| panics.vote) == Some(id.index) {
            votes.insert(self.link.me.0);
        }
        let mut replies = FuturesUnordered::new();
        for (agent, node) in members.nodes().filter(|(agent, _)| **agent != self.link.me.0) {
            let peer = PeerAddress { id: AgentId(*agent), address: node.address.clone() };
            replies.push(self.await_vote(peer, id));
        }
        while !is_majority(&votes, members) {
            let (agent, is_agreed) = replies.next().await?;
            if is_agreed {
                break;
            }
            votes.insert(agent.0);
        }
        Some(())
    }

    /// Polls a peer until it supports the stop. Returns whether it already knows of a majority.
    async fn await_vote(&self, peer: PeerAddress, id: LogId) -> (AgentId, bool) {
        let ((index, term), mut pause) = (position(id), FIRST_PAUSE);
        let timeout = REQUEST_TIMEOUT + self.link.leeway;
        loop {
            let call = encode(&EntriesCall { from: index, to: index });
            let answer = self.link.ask(&peer, READ_ENTRIES, call.into(), timeout).await.ok();
            let reply: EntriesReply =
                answer.and_then(|bytes| decode("entries", &bytes).ok()).unwrap_or_default();
            let is_agreed = reply.monitoring_stopped_in == Some(term);
            if is_agreed || reply.monitoring_panicked {
                return (peer.id, is_agreed);
            }
            if reply.applied >= index {
                // A halted replica follows that peer's answers, and still votes.
                self.give_up();
            }
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    /// Stores the agreement, and then lets the state machine continue.
    async fn record(&self, id: LogId) {
        let mut agreed = self.machine.monitoring_panics().read(|panics| panics.agreed.clone());
        agreed.insert(position(id));
        let lines: Vec<_> =
            agreed.iter().map(|(index, term)| format!("{index} {term}\n")).collect();
        let text = with_sum(&lines.concat());
        while let Err(error) = self.storage.replace_beside(FILE, text.clone().into()).await {
            tracing::error!(%error, "cannot record that monitoring has stopped; retrying");
            sleep(LONGEST_PAUSE).await;
        }
        tracing::error!(
            index = id.index,
            "monitoring is stopped and failover continues; see docs/runbooks/monitoring-stopped.md"
        );
        self.machine.monitoring_panics().send_modify(|panics| {
            (panics.pending, panics.agreed) = (None, agreed);
        });
    }

    /// Snapshots and purges the log through each agreed entry, until Raft ends.
    async fn purge(&self) -> Option<()> {
        let raft = self.raft.as_ref()?;
        let (metrics, mut progress) = (raft.metrics(), self.machine.progress());
        let mut panics = self.machine.monitoring_panics().subscribe();
        loop {
            let last =
                panics.read_and_update(|panics| panics.agreed.last().map(|(index, _)| *index));
            let purged = metrics.read(|metrics| metrics.purged).map(|id| id.index);
            let Some(index) = last.filter(|_| purged < last) else {
                panics.changed().await.ok()?;
                continue;
            };
            drop(progress.wait_for(|progress| progress.applied >= index).await.ok()?);
            let snapshot = metrics.read(|metrics| metrics.snapshot).map(|id| id.index);
            if snapshot < last {
                raft.trigger().snapshot().await.ok()?;
            } else {
                raft.trigger().purge_log(index).await.ok()?;
            }
            sleep(LONGEST_PAUSE).await;
        }
    }
}

/// During a change of voters, both the old and the new ones need a majority.
fn is_majority(votes: &BTreeSet<u64>, members: &Membership) -> bool {
    let mut configs = members.get_joint_config().iter();
    configs.all(|voters| 2 * voters.intersection(votes).count() > voters.len())
}

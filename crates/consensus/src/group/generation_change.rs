//! A member hears of a later generation: it follows if the recovered group has kept it, and else stops.
//!
//! ```text
//!                                  ┌ kept, and its log is a part of theirs ─▶ takes the generation, and runs on
//! superseded ─▶ ask that group ────┼ kept, with any other log ─▶ their snapshot is the seed ─▶ starts again
//! (no message of Raft passes)      └ left out, or no answer for long ─▶ stops
//! ```
//!
//! The first way needs no restart, so the group of the member's region notices nothing. The second is that of a
//! [restore](crate::restoration). A member that stopped for lack of an answer goes on asking.
//!
//! Invariant: a member enters a generation with no entry, state or audit record that this generation lacks.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_state::Command;
use holdfast_types::Generation;
use holdfast_types::logic_version::RECOVERY_KEEPS_MEMBERS;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{PeerAddress, RefusalReason, WireError};
use openraft::EntryPayload;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::log_repair::{ask, ask_snapshot};
use super::removed_members::acquaintances;
use crate::codec::rpc::{EntriesCall, EntriesReply, IdentifyReply};
use crate::codec::{decode_entry, encode};
use crate::config::Storage;
use crate::error::RestoreError;
use crate::log_store::{LogStore, READ_BYTES};
use crate::network::{IDENTIFY, Link, READ_ENTRIES};
use crate::restoration::{RECOVERED, Restore, SEED};
use crate::rt;
use crate::state_machine::{SnapshotIo, StateMachine};
use crate::types::RaftEntry;

/// The time limit for the answer of another member.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time without a clear answer after which a member stops. The survivor has to apply its log first.
const PATIENCE: Duration = Duration::from_secs(15);
/// The pause between two questions, before and after that time.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];
/// The most parts of the other log that are compared. A member that lags more takes a snapshot.
const MOST_PARTS: usize = 64;

/// The parts of a member that follow a later generation.
pub(super) struct Following {
    pub(super) link: Arc<Link>,
    pub(super) machine: StateMachine,
    pub(super) log: Option<LogStore>,
    /// The members of the configuration.
    pub(super) peers: Vec<PeerAddress>,
    pub(super) storage: Storage,
    pub(super) renewal: CancellationToken,
}

/// What a later generation says of this member.
enum Standing {
    /// It is a member, says this one, which has applied its log up to this index.
    Kept(PeerAddress, u64),
    LeftOut,
}

impl Following {
    pub(super) async fn run(self, stop: CancellationToken) {
        let mut superseded_by = self.link.generation.superseded_by();
        let stored = superseded_by.current();
        let follow = async {
            stored.into_iter().for_each(|by| self.halt(by));
            while superseded_by.wait_for(Option::is_some).await.is_ok() && self.follow().await {}
        };
        stop.run_until_cancelled(follow).await;
    }

    /// Returns `true` if this member runs on in the later generation.
    async fn follow(&self) -> bool {
        let (life, heard) = (&self.link.generation, Instant::now());
        loop {
            let Some(by) = life.superseded_by().current() else { return true };
            // Who could not follow a staged restore keeps its declarations for an export.
            let log = self.log.as_ref().filter(|_| life.staged() != Some(by));
            let standing = match log {
                Some(_) => self.standing_in(by).await,
                None => Some(Standing::LeftOut),
            };
            match standing {
                Some(Standing::Kept(peer, applied)) => {
                    let runs = self.machine.halted().current().is_none();
                    let fits = runs && self.is_part_of(&peer, by).await;
                    let is_done = if fits {
                        self.enter(by)
                    } else {
                        self.begin_anew(&peer, by, applied).await
                    };
                    if is_done {
                        return fits;
                    }
                }
                Some(Standing::LeftOut) => {
                    self.halt(by);
                    return false;
                }
                None => {}
            }
            let is_late = heard.elapsed() >= PATIENCE;
            if is_late {
                self.halt(by);
            }
            sleep(PAUSES[usize::from(is_late)]).await;
        }
    }

    /// The first clear answer of a member of this generation.
    async fn standing_in(&self, generation: u64) -> Option<Standing> {
        let others = acquaintances(&self.link, &self.machine, &self.peers);
        let mut asks: FuturesUnordered<_> =
            others.into_iter().map(|peer| self.standing_at(peer, generation)).collect();
        while let Some(standing) = asks.next().await {
            if standing.is_some() {
                return standing;
            }
        }
        None
    }

    async fn standing_at(&self, peer: PeerAddress, generation: u64) -> Option<Standing> {
        // Only its members are spoken to in that generation: others would take this one for such a member.
        let refused =
            self.link.ask(&peer, IDENTIFY, Bytes::new(), ASK_TIMEOUT + self.link.leeway).await;
        let Err(WireError::Refused(refusal)) = refused else { return None };
        if refusal.reason != (RefusalReason::OldGeneration { present: generation }) {
            return None;
        }
        let reply: IdentifyReply = ask(&self.link, &peer, generation, IDENTIFY, Vec::new()).await?;
        if reply.former || reply.logic_version() < RECOVERY_KEEPS_MEMBERS {
            return Some(Standing::LeftOut);
        }
        let is_kept = reply.yours().is_some_and(|known| known == 0 || known == self.link.directory);
        let standing = match is_kept {
            true => Standing::Kept(peer, reply.applied?),
            false => Standing::LeftOut,
        };
        reply.has_entered.then_some(standing)
    }

    /// Whether the log of `peer` has this member's last entry, and leads from it straight to the recovery.
    ///
    /// The entry must be a command, whose time tells it from one of another generation at the same place.
    async fn is_part_of(&self, peer: &PeerAddress, generation: u64) -> bool {
        let Some(log) = &self.log else { return false };
        let last = log.last_index();
        let own = log.entries(last, last + 1, READ_BYTES).ok().and_then(|mut found| found.pop());
        let Some(own) = own.filter(|own| matches!(own.payload, EntryPayload::Normal(_))) else {
            return false;
        };
        let (mut next, mut memberships) = (last, 0);
        for _ in 0..MOST_PARTS {
            let call = encode(&EntriesCall { from: next, to: u64::MAX });
            let reply = ask::<EntriesReply>(&self.link, peer, generation, READ_ENTRIES, call).await;
            let Some(reply) = reply.filter(|reply| !reply.entries.is_empty()) else { break };
            for bytes in &reply.entries {
                let Ok(entry) = decode_entry(bytes) else { return false };
                let is_own = (entry.log_id, &entry.payload) == (own.log_id, &own.payload);
                if entry.log_id.index != next || next == last && !is_own {
                    return false;
                }
                memberships += usize::from(matches!(entry.payload, EntryPayload::Membership(_)));
                if let Some(recovered) = recovery_in(&entry).filter(|_| next > last) {
                    // With older members, or a vote in a term of the recovery, it could count on other leaders.
                    let is_later = *entry.log_id.leader_id > self.link.promises.durable().term;
                    let is_unchanged = log.last_id() == Some(own.log_id);
                    return recovered == generation && memberships == 1 && is_later && is_unchanged;
                }
                next += 1;
            }
        }
        false
    }

    /// Takes the generation, whose leader sends the rest. Returns `false` if it cannot be stored.
    fn enter(&self, generation: u64) -> bool {
        if let Err(error) = self.link.generation.enter(generation) {
            tracing::warn!(%error, "cannot write the generation file after the forced recovery yet");
            return false;
        }
        self.link.dismissed.forget();
        tracing::warn!(
            generation,
            "the Raft group was recovered by force, and this agent stays a member"
        );
        true
    }

    /// Orders that the snapshot of `peer` replaces all that this member has. Returns `false` if it gave none.
    async fn begin_anew(&self, peer: &PeerAddress, generation: u64, reach: u64) -> bool {
        let Some((meta, body)) = ask_snapshot(&self.link, peer, generation, reach).await else {
            return false;
        };
        let state = rt::at_length(|| holdfast_wire::snapshot::decode(&body));
        if !state.is_ok_and(|state| state.generation == generation) {
            return false;
        }
        let life = &self.link.generation;
        let order = || -> Result<(), RestoreError> {
            self.storage.replace(SEED, SnapshotIo::file(&meta, &body))?;
            self.machine
                .audit()
                .distrust("the Raft group was recovered by force from a different raft log");
            life.order_seed(Restore { generation, backup: RECOVERED.to_owned(), is_done: false })
        };
        if let Err(error) = rt::at_length(order) {
            tracing::warn!(%error, "this agent cannot write the recovered cluster state to disk yet");
            return false;
        }
        tracing::warn!(
            generation,
            "the group was recovered by force; this agent is restarting with the recovered state"
        );
        self.renewal.cancel();
        true
    }

    fn halt(&self, by: u64) {
        if self.machine.halted_for_good() {
            return;
        }
        self.machine.halt(format!(
            "the group was recovered by force without this agent: the group is at generation {}, \
             and this agent at {}; stop this agent, move its data directory aside, and let it \
             join under a new id: holdfast join (after a manual setup: holdfast cluster add)",
            Generation(by),
            Generation(self.link.generation.number())
        ));
    }
}

/// The generation that an entry begins.
fn recovery_in(entry: &RaftEntry) -> Option<u64> {
    let EntryPayload::Normal(blob) = &entry.payload else { return None };
    match holdfast_wire::entry::decode(&blob.0).ok()?.command {
        Command::RecoverGroup { generation, .. } => Some(generation),
        _ => None,
    }
}

#[cfg(test)]
mod tests;

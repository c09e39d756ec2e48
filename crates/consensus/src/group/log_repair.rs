//! Replaces damaged entries and snapshots with those of other members, before the group starts.
//!
//! ```text
//! snapshot damaged, gone or too old ─▶ the snapshot of another member
//! entry damaged ─▶ covered by the snapshot: dropped │ the same entry of another member │ a snapshot that covers it
//! ```
//!
//! A state that differs from that of most members counts as damaged too. Another member's snapshot
//! replaces it, and all entries from which it was made.
//!
//! No entry that this member acknowledged is lost. A replacement must be the same entry: it fits
//! the stored checksum, or both members know its index as committed. A snapshot holds only
//! committed entries. The vote cannot be replaced, since no other member knows it for certain.
//!
//! A snapshot of a later term ends the entries that do not follow it: they can never be committed.
//! The member enters that term, or it would look like an older copy that lacks these entries.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{MAX_CHUNK_BYTES, MessageKind, PeerAddress, PeerRefusal};
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use openraft::vote::RaftLeaderId as _;
use tokio::sync::oneshot;

use super::Group;
use super::serve::{internal, malformed};
use crate::codec::rpc::{EntriesCall, EntriesReply, SnapshotPartCall, SnapshotPartReply};
use crate::codec::{self, decode, encode};
use crate::config::{Member, Storage};
use crate::log_store::{Job, LogIo, LogStore, READ_BYTES, Write, entry_of, log_id_of};
use crate::network::{Link, READ_ENTRIES, READ_SNAPSHOT, READ_STATE};
use crate::state_machine::SnapshotIo;
use crate::types::{LogId, SnapshotMeta, vote_for_nobody};

/// The time limit for the answer of another member.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same for its present state, which it first has to encode.
const PATIENCE_FOR_STATE: Duration = Duration::from_secs(15);
/// The number of requests for a snapshot that the other member has to make first. The next constant
/// is the pause.
const SNAPSHOT_TRIES: u32 = 10;
const SNAPSHOT_PAUSE: Duration = Duration::from_millis(200);

/// Finds and replaces the damaged parts of the stored log and snapshot.
pub(super) struct LogRepairer<'a> {
    pub(super) link: &'a Link,
    pub(super) peers: &'a [Member],
    pub(super) io: &'a dyn LogIo,
    pub(super) snapshots: &'a SnapshotIo,
    pub(super) storage: &'a Storage,
}

/// The file with the index up to which the state is wrong.
const DISTRUSTED: &str = "distrusted";

impl LogRepairer<'_> {
    /// Replaces all damage, and returns the last log id of the snapshot. Errors: no member could
    /// replace it.
    pub(super) async fn mend(&self) -> io::Result<Option<LogId>> {
        if let Some(text) = self.storage.read(DISTRUSTED)? {
            let index = String::from_utf8_lossy(&text).trim().parse().unwrap_or(0);
            self.fetch_snapshot(index, "this agent's state differs from that of most agents")
                .await?;
            self.storage.remove(DISTRUSTED)?;
        }
        let stored = self.io.load()?;
        let purged = stored.purged.as_deref().map(log_id_of);
        let reach = match &purged {
            Some(Ok(purged)) => Some(purged.index),
            // It is where the snapshot is, or before.
            Some(Err(_)) => Some(0),
            None => None,
        };
        let mut snapshot = self.snapshot(reach).await?;
        if matches!(purged, Some(Err(_)))
            && let Some(last) = snapshot
        {
            self.forget(last).await?;
        }
        let Some((last, _)) = stored.last else { return Ok(snapshot) };
        let first = reach.map_or(0, |reach| reach + 1);
        let mut damaged = self.damaged(first, last)?;
        if damaged.is_empty() {
            return Ok(snapshot);
        }
        let covered = |snapshot: Option<LogId>, index: u64| {
            snapshot.is_some_and(|snapshot| index <= snapshot.index)
        };
        if damaged.iter().any(|(index, _)| covered(snapshot, *index)) {
            self.forget(snapshot.expect("it covers one")).await?;
            damaged.retain(|(index, _)| !covered(snapshot, *index));
        }
        let count = damaged.len();
        let committed = stored.committed.as_deref().and_then(|bytes| log_id_of(bytes).ok());
        self.replace(&mut damaged, committed.map_or(0, |id| id.index)).await;
        if let Some((index, _)) = damaged.last() {
            let why = format!("Raft log entries are damaged, the last one at index {index}");
            snapshot = Some(self.fetch_snapshot(*index, &why).await?);
        }
        tracing::warn!(count, "damaged Raft log entries were repaired from other agents");
        Ok(snapshot)
    }

    /// The last log id of the stored snapshot, which is fetched from another member if it is
    /// unusable.
    ///
    /// The snapshot must include the entry `reach`, if that is set.
    async fn snapshot(&self, reach: Option<u64>) -> io::Result<Option<LogId>> {
        let why = match self.snapshots.load() {
            Ok(found) => {
                let last = found.and_then(|(meta, _)| meta.last_log_id);
                if reach.is_none_or(|reach| last.is_some_and(|last| last.index >= reach)) {
                    return Ok(last);
                }
                "the Raft snapshot is missing or too old".to_owned()
            }
            Err(error) => error.to_string(),
        };
        // Where nothing was purged the log has it all.
        let Some(reach) = reach else {
            tracing::warn!(why, "rebuilding the state from the raft log");
            self.snapshots.remove()?;
            return Ok(None);
        };
        self.fetch_snapshot(reach, &why).await.map(Some)
    }

    /// Replaces the snapshot by another member's that includes the entry `reach`, and removes the
    /// covered entries.
    async fn fetch_snapshot(&self, reach: u64, why: &str) -> io::Result<LogId> {
        let generation = self.link.generation.number();
        for peer in self.peers {
            let Some((meta, body)) = ask_snapshot(self.link, &peer.peer(), generation, reach).await
            else {
                continue;
            };
            let Some(last) = meta.last_log_id.filter(|last| last.index >= reach) else { continue };
            self.snapshots.save(meta, body).await?;
            self.forget(last).await?;
            tracing::warn!(why, agent = %peer.id, index = last.index, "replacing the local snapshot with one from another agent");
            return Ok(last);
        }
        Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("{why}, and no other agent provided a snapshot up to index {reach}"),
        ))
    }

    /// Removes the entries that the snapshot covers, and later ones that do not follow it.
    async fn forget(&self, snapshot: LogId) -> io::Result<()> {
        let mark = codec::seal(&codec::encode_log_id(&snapshot));
        self.perform(Write::Purge { upto: snapshot.index, mark }).await?;
        let next = snapshot.index + 1;
        let following = self.io.read(next, next + 1, READ_BYTES)?;
        let entry = following.first().and_then(|(index, bytes)| entry_of(*index, bytes).ok());
        if entry.is_some_and(|entry| entry.log_id < snapshot) {
            self.perform(Write::Truncate { from: next }).await?;
        }
        Ok(())
    }

    /// Finds the unreadable entries of `first..=last`, and returns their stored bytes.
    fn damaged(&self, first: u64, last: u64) -> io::Result<Vec<(u64, Bytes)>> {
        let mut damaged = Vec::new();
        let mut next = first;
        while next <= last {
            let entries = self.io.read(next, last + 1, READ_BYTES)?;
            let found = entries.last().map_or(last, |(index, _)| *index);
            for (index, bytes) in entries {
                damaged.extend((next..index).map(|missing| (missing, Bytes::new())));
                if matches!(entry_of(index, &bytes), Err(error) if !is_newer(&error)) {
                    damaged.push((index, bytes));
                }
                next = index + 1;
            }
            next = next.max(found + 1);
        }
        Ok(damaged)
    }

    /// Replaces damaged entries by those of other members, and removes them from `damaged`.
    async fn replace(&self, damaged: &mut Vec<(u64, Bytes)>, committed: u64) {
        for peer in self.peers {
            while self.replace_by(&peer.peer(), damaged, committed).await {}
        }
    }

    /// Replaces the damaged entries that one answer of a member holds. False if there were none.
    async fn replace_by(
        &self,
        peer: &PeerAddress,
        damaged: &mut Vec<(u64, Bytes)>,
        committed: u64,
    ) -> bool {
        let (Some((from, _)), Some((last, _))) = (damaged.first(), damaged.last()) else {
            return false;
        };
        let call = EntriesCall { from: *from, to: last + 1 };
        let generation = self.link.generation.number();
        let Some(reply) =
            ask::<EntriesReply>(self.link, peer, generation, READ_ENTRIES, encode(&call)).await
        else {
            return false;
        };
        let known = committed.min(reply.committed);
        let fits = |index: u64, stored: &[u8], record: &[u8]| {
            index <= known || codec::restores(stored, record)
        };
        let mut writes = Vec::new();
        for record in reply.entries {
            let Ok(entry) = codec::decode_entry(&record) else { break };
            let index = entry.log_id.index;
            if damaged.iter().any(|(at, stored)| *at == index && fits(index, stored, &record)) {
                writes.push((index, record));
            }
        }
        let replaced: Vec<u64> = writes.iter().map(|(index, _)| *index).collect();
        if replaced.is_empty() || self.perform(Write::Append(writes)).await.is_err() {
            return false;
        }
        damaged.retain(|(index, _)| !replaced.contains(index));
        true
    }

    async fn perform(&self, write: Write) -> io::Result<()> {
        perform(self.io, write).await
    }
}

/// Enters the term of the snapshot if the vote is older, without voting for a member in it.
pub(super) async fn learn_term(log: &LogStore, snapshot: Option<LogId>) -> io::Result<()> {
    let voted = log.durable().0.map_or(0, |vote| vote.leader_id().term());
    match snapshot.map(|last| *last.leader_id).filter(|term| *term > voted) {
        Some(term) => log.clone().save_vote(&vote_for_nobody(term)).await,
        None => Ok(()),
    }
}

/// Writes to the log, and returns when the write is durable.
pub(crate) async fn perform(io: &dyn LogIo, write: Write) -> io::Result<()> {
    let (sender, durable) = oneshot::channel();
    let done = Box::new(move || sender.send(()).unwrap_or_default());
    io.write(Job { write, done }).await;
    durable.await.map_err(|_| io::Error::other("the Raft log cannot be written"))
}

/// Fetches the snapshot of a member of a generation, which must include the entry `reach`.
pub(super) async fn ask_snapshot(
    link: &Link,
    peer: &PeerAddress,
    generation: u64,
    reach: u64,
) -> Option<(SnapshotMeta, Bytes)> {
    ask_in_parts(link, peer, generation, READ_SNAPSHOT, reach).await
}

/// Fetches the file of a snapshot by requests of this kind.
pub(super) async fn ask_in_parts(
    link: &Link,
    peer: &PeerAddress,
    generation: u64,
    kind: MessageKind,
    reach: u64,
) -> Option<(SnapshotMeta, Bytes)> {
    let mut file = BytesMut::new();
    let mut tries = 0;
    loop {
        let call = SnapshotPartCall { offset: file.len() as u64, reach };
        let reply: SnapshotPartReply = ask(link, peer, generation, kind, encode(&call)).await?;
        file.extend_from_slice(&reply.part);
        if reply.length > 0 && file.len() as u64 >= reply.length {
            let whole = SnapshotIo::read(&file.split().freeze());
            if let Ok(whole) = whole {
                return Some(whole);
            }
        } else if !reply.part.is_empty() {
            continue;
        }
        // It has to be made, or was replaced meanwhile.
        file.clear();
        tries += 1;
        if tries > SNAPSHOT_TRIES {
            return None;
        }
        tokio::time::sleep(SNAPSHOT_PAUSE).await;
    }
}

/// Asks a member of a generation, such as for a part of its log or snapshot.
pub(super) async fn ask<M: prost::Message + Default>(
    link: &Link,
    peer: &PeerAddress,
    generation: u64,
    kind: MessageKind,
    body: Vec<u8>,
) -> Option<M> {
    let patience = if kind == READ_STATE { PATIENCE_FOR_STATE } else { PATIENCE } + link.leeway;
    let answer = link.ask_in(&link.places.of(peer), generation, kind, body.into(), patience).await;
    let unable = |error: &_| tracing::info!(agent = %peer.id, %error, "cannot fetch raft log entries from an agent");
    decode("answer", &answer.inspect_err(unable).ok()?).ok()
}

/// Tells whether a newer program wrote a record, which is then not damaged.
fn is_newer(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<codec::CodecError>());
    matches!(inner, Some(codec::CodecError::TooNew { .. }))
}

impl Group {
    /// Stops the group on this agent, because its state differs from that of most members.
    ///
    /// The next start replaces the state with theirs.
    pub fn distrust(&self, reason: &str) {
        let index = self.0.machine.applied_index();
        if self.0.machine.halted().current().is_some() {
            return;
        }
        match self.0.config.storage.replace(DISTRUSTED, index.to_string().into()) {
            Ok(()) => self.0.machine.halt_for_now(reason.to_owned()),
            Err(error) => {
                self.0.machine.halt(format!("{reason}; recording this also failed: {error}"))
            }
        }
    }

    /// Answers the request [`EntriesCall`] for log entries.
    pub(super) async fn give_entries(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let EntriesCall { from, to } =
            decode("request for log entries", body).map_err(malformed)?;
        let mut log = self.0.log.clone().ok_or_else(|| internal("this agent has no raft log"))?;
        let entries = log.limited_get_log_entries(from, to).await.map_err(internal)?;
        let entries = entries.iter().map(|entry| codec::encode_entry(entry).into()).collect();
        let committed = self.0.status.read(|status| status.committed);
        // Read first, so that an entry that was applied after a stop is reported with that stop.
        let applied = self.0.machine.applied_index();
        let (monitoring_panicked, monitoring_stopped_in) =
            self.0.machine.monitoring_panics().read(|panics| {
                let agreed = panics.agreed.iter().rfind(|(index, _)| *index == from);
                (panics.vote == Some(from), agreed.map(|(_, term)| *term))
            });
        let reply = EntriesReply {
            entries,
            committed,
            monitoring_panicked,
            monitoring_stopped_in,
            applied,
        };
        Ok(encode(&reply).into())
    }

    /// Answers the request [`SnapshotPartCall`], and first makes a snapshot if the existing one is
    /// too old.
    pub(super) async fn give_snapshot(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let call: SnapshotPartCall = decode("request for a snapshot", body).map_err(malformed)?;
        let (reached, snapshots) = self.0.machine.snapshots();
        if reached.is_none_or(|last| last.index < call.reach) {
            let raft = self.raft().map_err(internal)?;
            raft.trigger().snapshot().await.map_err(internal)?;
            return Ok(encode(&SnapshotPartReply::default()).into());
        }
        let (part, length) = snapshots.part(call.offset, MAX_CHUNK_BYTES).map_err(internal)?;
        Ok(encode(&SnapshotPartReply { part, length }).into())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::AgentId;

    use super::*;
    use crate::config::GroupConfig;
    use crate::error::StartError;
    use crate::log_store::{MemoryDisk, SyncPolicy};
    use crate::testing_net::{Cluster, member};
    use crate::types::Blob;

    /// A cluster with 30 zones, of which one follower is stopped; it and its disk.
    async fn stopped(mut cluster: Cluster) -> (Cluster, u64, MemoryDisk) {
        cluster.form().await;
        let leader = cluster.leader().await;
        for number in 1..=30 {
            cluster.declare(leader, number).await;
        }
        let hurt = leader % 3 + 1;
        cluster.wait_view(hurt, |view| view.zones.len() == 30).await;
        cluster.stop(hurt).await;
        let Storage::Memory(disk) = cluster.storages[&hurt].clone() else {
            unreachable!("simulated")
        };
        (cluster, hurt, disk)
    }

    fn config(cluster: &Cluster, hurt: u64) -> GroupConfig {
        let peers = (1..=3).filter(|id| *id != hurt).map(member).collect();
        GroupConfig { peers, ..cluster.config(hurt) }
    }

    /// Starts the hurt agent, which must come to hold what the others do.
    async fn check_is_mended(cluster: Cluster, hurt: u64) {
        check_is_mended_to(cluster, hurt, 31).await;
    }

    /// The same, with so many zones at the end.
    async fn check_is_mended_to(mut cluster: Cluster, hurt: u64, zones: usize) {
        cluster.try_start(config(&cluster, hurt)).await.expect("it is mended");
        cluster.declare(hurt, zones as u64).await;
        cluster.wait_view(hurt, |view| view.zones.len() == zones).await;
        cluster.agree().await;
        assert_eq!(cluster.status(hurt).halted, None);
    }

    fn last_index(disk: &MemoryDisk) -> u64 {
        disk.open().load().expect("readable").last.expect("it has entries").0
    }

    #[tokio::test(start_paused = true)]
    async fn damaged_entries_are_replaced_by_those_of_other_agents() {
        let (mut cluster, hurt, disk) = stopped(Cluster::new(3, SyncPolicy::Immediate)).await;
        let last = last_index(&disk);
        [0, 7, 8, last].into_iter().for_each(|index| disk.damage(index));
        cluster.net.isolate(&[hurt]);
        let refused = cluster.try_start(config(&cluster, hurt)).await.expect_err("nobody helps");
        assert!(matches!(refused, StartError::Damaged { .. }), "{refused}");
        let text = refused.to_string();
        assert!(
            text.contains("start the other agents") && text.contains("cluster remove"),
            "{text}"
        );
        cluster.net.heal();
        check_is_mended(cluster, hurt).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_damaged_or_missing_snapshot_is_replaced_by_that_of_another_agent() {
        for missing in [false, true] {
            let cluster = Cluster::new(3, SyncPolicy::Immediate).with_snapshots_every(10);
            let (cluster, hurt, disk) = stopped(cluster).await;
            let mut snapshot = disk.file("snapshot").expect("there is one").to_vec();
            let middle = snapshot.len() / 2;
            snapshot[middle] ^= 1;
            disk.put_file("snapshot", snapshot.into()).expect("writable");
            if missing {
                disk.remove_file("snapshot");
            }
            check_is_mended(cluster, hurt).await;
        }
    }

    /// As that of one that joined later, or has outlived those that the cluster began with.
    #[tokio::test(start_paused = true)]
    async fn an_agent_whose_configuration_names_nobody_is_mended_by_the_members_it_knew() {
        // What releases stored has no list of members, but most of it a snapshot.
        for (hurts_snapshot, is_listed) in [(true, true), (false, true), (false, false)] {
            let cluster = Cluster::new(3, SyncPolicy::Immediate).with_snapshots_every(20);
            let (mut cluster, hurt, disk) = stopped(cluster).await;
            assert!(disk.file("snapshot").is_some());
            if hurts_snapshot {
                disk.put_file("snapshot", Bytes::from("noise")).expect("writable");
            } else {
                disk.damage(last_index(&disk));
            }
            if !is_listed {
                disk.remove_file("members");
            }
            cluster.start(hurt).await;
            cluster.agree().await;
            assert_eq!(cluster.status(hurt).halted, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_state_that_is_not_trusted_is_replaced_by_that_of_another_agent() {
        let mut cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        cluster.declare(leader, 1).await;
        let hurt = leader % 3 + 1;
        cluster.wait_view(hurt, |view| view.zones.len() == 1).await;
        let group = cluster.group(hurt).clone();
        group.distrust("it differs");
        assert_eq!(group.lost().await, "it differs");
        cluster.stop(hurt).await;
        check_is_mended_to(cluster, hurt, 2).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_loses_entries_which_nobody_committed_is_no_older_copy() {
        let mut cluster = Cluster::formed(3).await;
        let hurt = cluster.leader().await;
        let others = [hurt % 3 + 1, (hurt + 1) % 3 + 1];
        cluster.declare(hurt, 1).await;
        let committed = cluster.status(hurt).last_log_index;
        cluster.net.isolate(&[hurt]);
        let raft = cluster.group(hurt).raft().expect("it runs").clone();
        let lost = vec![Blob(Bytes::from("lost")); 20];
        drop(
            raft.client_write_many(lost, openraft::raft::WriteOption::default())
                .await
                .expect("it runs"),
        );
        cluster.wait_status(hurt, |status| status.last_log_index >= committed + 20).await;
        // Any message of the leader tells the others how far its log reaches.
        let promised = cluster.group(hurt).0.link.promises.own();
        for other in others {
            cluster.group(other).0.link.promises.note(AgentId(hurt), promised);
        }
        let next = cluster.leader_among(&others).await;
        cluster.declare(next, 2).await;
        assert!(promised.index > cluster.status(next).last_log_index, "{promised:?}");
        cluster.kill(hurt);
        let Storage::Memory(disk) = &cluster.storages[&hurt] else { unreachable!("simulated") };
        disk.damage(committed + 1);
        cluster.net.heal();
        check_is_mended_to(cluster, hurt, 3).await;
    }

    /// Entries below the snapshot are kept for members that lag; this one does without them.
    #[tokio::test(start_paused = true)]
    async fn entries_that_the_own_snapshot_covers_need_nobody() {
        let cluster = Cluster::new(3, SyncPolicy::Immediate);
        let (cluster, hurt, disk) = stopped(cluster).await;
        let snapshots = SnapshotIo::Memory(disk.clone());
        let (meta, body) = {
            let (_, snapshots) = cluster.group(hurt % 3 + 1).0.machine.snapshots();
            let raft = cluster.group(hurt % 3 + 1).raft().expect("it runs").clone();
            raft.trigger().snapshot().await.expect("it runs");
            cluster.wait_status(hurt % 3 + 1, |status| status.snapshot_index > 0).await;
            snapshots.load().expect("readable").expect("there is one")
        };
        snapshots.save(meta, body).await.expect("writable");
        disk.damage(5);
        cluster.net.isolate(&[hurt]);
        let mut cluster = cluster;
        cluster.try_start(config(&cluster, hurt)).await.expect("it needs nobody");
        cluster.net.heal();
        cluster.agree().await;
    }
}

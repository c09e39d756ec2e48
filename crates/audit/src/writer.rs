//! Writes the audit log: stages a group of work, writes and syncs it once, and then answers the
//! callers.
//!
//! ```text
//! Append ──┐          ┌ puts: sequence ─▶ bytes ┐
//! Reach  ──┼─ stage ─▶┤ position                ├─▶ write ─▶ sync ─▶ publish ─▶ replies
//! Backfill ┘          └ clear                   ┘
//! ```
//!
//! In an agent a thread runs the writer, and in a simulation the caller itself.
//!
//! A failed write or sync halts the writer for good. After a failed fsync, the content of the disk
//! is unknown. Only a lack of room or of file descriptors leaves the earlier records as they were,
//! so that the log can be mended.
//!
//! A pruning is carried out with its record. While there is a hole, one that is not trusted yet, or
//! may list missing records, waits until the hole is filled.
//!
//! The log may derive a record again. Then it must equal the stored one, or its stub. Otherwise this replica has
//! diverged, and the writer halts.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use holdfast_state::audit::chain::{Head, Link, Record};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::index::IndexedStore;
use crate::position::{Durable, Hole, Position};
use crate::prune::{carry_out, pruning_in, prunings_in};
use crate::recovery::{follows, recover};
use crate::shared::Shared;
use crate::store::{AuditStore as _, StoreOpenError};
use crate::tamper_detection::Witness;
use crate::{BackfillError, Halted, StoreError};

/// The size limit of an encoded record, which no record of the core reaches.
pub(crate) const MAX_RECORD_BYTES: usize = 4 << 20;

/// A piece of work for the writer.
#[derive(Debug)]
pub(crate) enum WriterJob {
    /// Store records. With them, all records up to the log index `through` are complete.
    Append { records: Vec<Arc<Record>>, through: u64 },
    /// Extend the chain to this head, and leave a hole.
    ///
    /// `through` is the log index of an installed snapshot. Without one, the log can still derive
    /// the missing records.
    Reach { head: Head, through: Option<u64> },
    /// Let the chain begin after this head, if the records up to it are in the hole.
    Rebase(Head),
    /// Store the records of another agent.
    Backfill { records: Vec<Record>, reply: oneshot::Sender<Result<Filled, BackfillError>> },
    /// Reply when all earlier work is durable.
    Settle { reply: oneshot::Sender<Result<Durable, Halted>> },
    /// Open the store again after a halt, and reply with its position.
    Mend { reply: oneshot::Sender<Result<Position, Halted>> },
}

/// The result of a back-fill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filled {
    /// The number of new records.
    pub taken: u64,
    /// The sequence numbers that are still missing.
    pub missing: Option<RangeInclusive<u64>>,
}

/// The records and the position of the next write.
#[derive(Debug)]
struct Stage {
    position: Position,
    puts: BTreeMap<u64, Vec<u8>>,
    /// The records of `puts` that extend the chain.
    appended: Vec<Arc<Record>>,
    /// True if the store may hold old records in the hole, which are removed after the write.
    ///
    /// So a crash never loses records on which the position relies.
    clear: bool,
    /// The sequences of new records of pruning.
    prunings: Vec<u64>,
    /// The sequence from which prunings have waited for a hole that is filled now.
    waited_from: Option<u64>,
    replies: Vec<DeferredReply>,
}

/// A reply that is sent after the write of its group.
#[derive(Debug)]
enum DeferredReply {
    Filled(oneshot::Sender<Result<Filled, BackfillError>>, Result<Filled, BackfillError>),
    Settled(oneshot::Sender<Result<Durable, Halted>>),
}

/// The writer of one audit log.
#[derive(Debug)]
pub(crate) struct Writer {
    store: Arc<IndexedStore>,
    shared: Arc<Shared>,
    position: Position,
    tail_check: u64,
    pub(crate) witness: Witness,
}

impl Writer {
    /// Makes a writer that continues at `position`. After a mend it checks the last `tail_check`
    /// records.
    pub(crate) fn new(
        store: Arc<IndexedStore>,
        shared: Arc<Shared>,
        position: Position,
        tail_check: u64,
    ) -> Self {
        Self { store, shared, position, tail_check, witness: Witness::default() }
    }

    /// Carries out work, with one sync for all of it between two mends.
    pub(crate) fn process(&mut self, works: Vec<WriterJob>) {
        let mut group = Vec::new();
        for work in works {
            match work {
                WriterJob::Mend { reply } => {
                    self.process_group(std::mem::take(&mut group));
                    // Whoever asked may have left; then the log stays halted until somebody asks again.
                    drop(reply.send(self.mend()));
                }
                work => group.push(work),
            }
        }
        self.process_group(group);
    }

    /// Opens the store again, recovers its position, and tests with a write whether there is room.
    ///
    /// A damaged store is set aside, as at a start.
    fn mend(&mut self) -> Result<Position, Halted> {
        self.store.reopen().map_err(|error| no_room(error.to_string()))?;
        let position = match recover(&*self.store, self.tail_check, self.witness.synced()) {
            Err(StoreOpenError::Damaged(reason)) => {
                self.store.set_aside(&reason).map_err(|error| no_room(error.to_string()))?;
                recover(&*self.store, self.tail_check, 0)
            }
            other => other,
        };
        let position = position.map_err(|error| no_room(error.to_string()))?;
        let trial = self.store.write(&BTreeMap::new(), &position.encode());
        trial.and_then(|()| self.store.sync()).map_err(|error| failed(&error))?;
        self.witness.compare(&*self.store, &position);
        self.position = position.clone();
        Ok(position)
    }

    /// Carries out a group of work with one sync.
    fn process_group(&mut self, group: Vec<WriterJob>) {
        // Another thread may resume the log at any moment, so an earlier error must not halt it again.
        if let Some(halted) = self.shared.halted() {
            group.into_iter().for_each(|work| self.refuse(work, &halted));
            return;
        }
        let mut stage = Stage {
            position: self.position.clone(),
            puts: BTreeMap::new(),
            appended: Vec::new(),
            clear: false,
            prunings: Vec::new(),
            waited_from: None,
            replies: Vec::new(),
        };
        let mut group = group.into_iter();
        let mut trouble = None;
        while trouble.is_none() {
            let Some(work) = group.next() else { break };
            trouble = self.stage(work, &mut stage).err();
        }
        let trouble = self.commit(&stage).err().or(trouble);
        if let Some(halted) = &trouble {
            self.shared.halt(halted);
        }
        self.answer(stage.replies, trouble.as_ref());
        if let Some(halted) = trouble {
            group.for_each(|work| self.refuse(work, &halted));
        }
    }

    fn stage(&self, work: WriterJob, stage: &mut Stage) -> Result<(), Halted> {
        match work {
            WriterJob::Append { records, through } => {
                self.shared.dequeued(records.len());
                for record in &records {
                    self.stage_record(record, stage)?;
                }
                stage.position.index = stage.position.index.max(through);
                Ok(())
            }
            WriterJob::Reach { head, through } => {
                self.stage_reach(head, through, stage)?;
                stage.position.index = stage.position.index.max(through.unwrap_or(0));
                Ok(())
            }
            WriterJob::Rebase(base) => {
                stage.position.rebase(base);
                Ok(())
            }
            WriterJob::Backfill { records, reply } => {
                let result = stage_backfill(&records, stage);
                stage.replies.push(DeferredReply::Filled(reply, result));
                Ok(())
            }
            WriterJob::Settle { reply } => {
                stage.replies.push(DeferredReply::Settled(reply));
                Ok(())
            }
            WriterJob::Mend { .. } => unreachable!("it is done between two groups"),
        }
    }

    fn stage_record(&self, record: &Arc<Record>, stage: &mut Stage) -> Result<(), Halted> {
        let bytes = record.as_bytes();
        let sequence = record.sequence;
        if bytes.len() > MAX_RECORD_BYTES {
            return Err(halted(format!(
                "audit record {sequence} has {} bytes; the limit is {MAX_RECORD_BYTES}",
                bytes.len()
            )));
        }
        if sequence > stage.position.head.length {
            if !follows(record, &stage.position.head) {
                return Err(diverges(
                    sequence,
                    "the record does not continue the stored hash chain",
                ));
            }
            stage.position.head = record.head();
            stage.puts.insert(sequence, bytes.to_vec());
            stage.appended.push(Arc::clone(record));
            stage.prunings.extend(pruning_in(record).map(|_| sequence));
            return Ok(());
        }
        if stage.position.missing().is_some_and(|hole| hole.contains(&sequence)) {
            // Derived again after a restart: as good as a peer's where it is next, and of no use where it is not.
            let _ = stage_backfill(std::slice::from_ref(&**record), stage);
            return Ok(());
        }
        if sequence <= stage.position.base.length {
            return Ok(());
        }
        match self.stored(sequence, stage)? {
            Some(stored) if stored == bytes => Ok(()),
            Some(stored) if is_stub_of(&stored, record) => Ok(()),
            Some(_) => Err(diverges(
                sequence,
                "the audit record replayed from the Raft log differs from the stored one",
            )),
            None => Err(diverges(sequence, "the record is missing from the audit store")),
        }
    }

    fn stage_reach(
        &self,
        head: Head,
        through: Option<u64>,
        stage: &mut Stage,
    ) -> Result<(), Halted> {
        let position = &mut stage.position;
        if head.length > position.head.length {
            let owed = through.is_none().then(|| position.durable().index);
            let hole = match position.hole.take() {
                // What lies above the old hole is dropped: one hole, which ends in a trusted hash.
                Some(hole) => Hole { to: head, owed, ..hole },
                None => Hole { start: position.head, low: position.head, to: head, owed },
            };
            stage.clear = true;
            stage.puts.retain(|sequence, _| *sequence <= hole.low.length);
            stage.appended.clear();
            position.hole = Some(hole);
            position.head = head;
            return Ok(());
        }
        let hole = position.hole.as_ref();
        let known = match head.length {
            length if length == position.head.length => Some(position.head.hash),
            length if length == position.base.length => Some(position.base.hash),
            length if length < position.base.length => None,
            length if hole.is_some_and(|hole| hole.missing().contains(&length)) => None,
            length => {
                let bytes = self.stored(length, stage)?;
                let link = bytes.as_deref().and_then(Link::read);
                Some(
                    link.ok_or_else(|| {
                        diverges(length, "the record is missing from the audit store")
                    })?
                    .hash,
                )
            }
        };
        match known {
            Some(hash) if hash != head.hash => Err(diverges(
                head.length,
                "the record's hash differs from the one in the Raft snapshot",
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn stored(&self, sequence: u64, stage: &Stage) -> Result<Option<Vec<u8>>, Halted> {
        if let Some(bytes) = stage.puts.get(&sequence) {
            return Ok(Some(bytes.clone()));
        }
        self.store.get(sequence).map_err(|error| failed(&error))
    }

    fn commit(&mut self, stage: &Stage) -> Result<(), Halted> {
        let index_only =
            Position { index: self.position.index, ..stage.position.clone() } == self.position;
        if !index_only || !stage.puts.is_empty() {
            let started = Instant::now();
            self.write(stage).map_err(|error| failed(&error))?;
            self.witness.follow(stage.position.head);
            self.shared.metrics.sync.record(started.elapsed().as_secs_f64());
            let taken = u64::try_from(stage.puts.len()).expect("a group is bounded");
            self.shared.metrics.records.increment(taken);
        }
        self.position = stage.position.clone();
        self.shared.publish(&self.position);
        Ok(())
    }

    fn write(&self, stage: &Stage) -> Result<(), StoreError> {
        if stage.prunings.is_empty() && stage.waited_from.is_none() {
            self.store.write(&stage.puts, &stage.position.encode())?;
            self.store.index_appended_records(&stage.appended);
        } else {
            let old_mark = self.position.encode();
            self.store.write(&stage.puts, &old_mark)?;
            self.prune(stage, &old_mark)?;
            self.store.write(&BTreeMap::new(), &stage.position.encode())?;
        }
        self.store.sync()?;
        match stage.position.missing() {
            Some(range) if stage.clear => self.store.remove(range),
            Some(_) | None => Ok(()),
        }
    }

    /// Carries out the prunings that need not wait.
    ///
    /// A hole may turn out to be filled from another chain, which must not prune what lies below it.
    fn prune(&self, stage: &Stage, mark: &[u8]) -> Result<(), StoreError> {
        let last = match &stage.position.hole {
            None => stage.position.head.length,
            Some(hole) if hole.start.length == 0 => hole.low.length,
            Some(hole) => hole.start.length,
        };
        let mut sequences: BTreeSet<u64> = stage.prunings.iter().copied().collect();
        if let Some(first) = stage.waited_from {
            let waited = prunings_in(&*self.store, first..=last)?;
            sequences.extend(waited.into_iter().map(|(_, sequence)| sequence));
        }
        sequences.range(..=last).try_for_each(|sequence| carry_out(&*self.store, *sequence, mark))
    }

    fn answer(&self, replies: Vec<DeferredReply>, trouble: Option<&Halted>) {
        for reply in replies {
            // Whoever asked may have left; then nobody needs the answer.
            match (reply, trouble) {
                (DeferredReply::Filled(reply, result), None) => drop(reply.send(result)),
                (DeferredReply::Filled(reply, _), Some(halted)) => {
                    drop(reply.send(Err(BackfillError::Halted(halted.clone()))));
                }
                (DeferredReply::Settled(reply), None) => {
                    drop(reply.send(Ok(self.position.durable())));
                }
                (DeferredReply::Settled(reply), Some(halted)) => {
                    drop(reply.send(Err(halted.clone())));
                }
            }
        }
    }

    fn refuse(&self, work: WriterJob, halted: &Halted) {
        match work {
            WriterJob::Append { records, .. } => self.shared.dequeued(records.len()),
            WriterJob::Reach { .. } | WriterJob::Rebase(_) => {}
            WriterJob::Backfill { reply, .. } => drop(reply.send(Err(halted.clone().into()))),
            WriterJob::Settle { reply } => drop(reply.send(Err(halted.clone()))),
            WriterJob::Mend { .. } => unreachable!("it is done between two groups"),
        }
    }
}

/// Stages another agent's records at the low end of the hole. After an error the stage is
/// unchanged.
fn stage_backfill(records: &[Record], stage: &mut Stage) -> Result<Filled, BackfillError> {
    let hole = stage.position.hole.clone().ok_or(BackfillError::NothingMissing)?;
    let (mut low, mut puts) = (hole.low, BTreeMap::new());
    let wanted = records.iter().filter(|record| hole.missing().contains(&record.sequence));
    for record in wanted {
        if record.sequence != low.length + 1 {
            return Err(BackfillError::Unexpected {
                expected: low.length + 1,
                got: record.sequence,
            });
        }
        if !follows(record, &low) {
            let reason =
                "the record does not match its own hash or that of the previous record".into();
            return Err(BackfillError::Broken { sequence: record.sequence, reason });
        }
        low = record.head();
        puts.insert(record.sequence, record.as_bytes().to_vec());
    }
    let Some(taken) = u64::try_from(puts.len()).ok().filter(|taken| *taken > 0) else {
        let got = records.first().map_or(0, |record| record.sequence);
        return Err(BackfillError::Unexpected { expected: low.length + 1, got });
    };
    if low.length == hole.to.length && low.hash != hole.to.hash {
        let emptied = Hole { low: hole.start, ..hole };
        stage.clear = true;
        stage.puts.retain(|sequence, _| !emptied.missing().contains(sequence));
        stage.position.hole = Some(emptied);
        return Err(BackfillError::WrongChain { sequence: low.length });
    }
    let prunings = records.iter().filter(|record| pruning_in(record).is_some());
    stage.prunings.extend(prunings.map(|one| one.sequence).filter(|one| puts.contains_key(one)));
    if low.length == hole.to.length {
        let done = if hole.start.length == 0 { hole.to } else { hole.start };
        stage.waited_from.get_or_insert(done.length + 1);
    }
    stage.position.hole = (low.length < hole.to.length).then_some(Hole { low, ..hole });
    stage.puts.append(&mut puts);
    Ok(Filled { taken, missing: stage.position.missing() })
}

/// Tells whether stored bytes are the stub of this record.
fn is_stub_of(stored: &[u8], record: &Record) -> bool {
    Link::read(stored).is_some_and(|link| link.is_pruned && link.hash == record.hash)
}

/// Makes a halt that lasts until people act.
fn halted(reason: String) -> Halted {
    Halted { reason, mendable: false }
}

/// Makes a halt that is repaired when there is room again.
fn no_room(reason: String) -> Halted {
    Halted { reason, mendable: true }
}

fn failed(error: &StoreError) -> Halted {
    Halted { reason: error.to_string(), mendable: error.is_full() }
}

fn diverges(sequence: u64, reason: &str) -> Halted {
    halted(format!("audit record {sequence} diverges from the hash chain: {reason}"))
}

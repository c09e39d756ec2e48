//! Rewrites segments whose records were overwritten, because sled keeps their space and content.
//!
//! ```text
//! FIRST ─copy─▶ compacting      FIRST ─rename─▶ FIRST.old      compacting ─rename─▶ FIRST
//! ```
//!
//! Nothing waits for the copy. It is discarded if the segment has changed meanwhile, or is in use.
//! The next opening of the segment deletes `FIRST.old`, or moves it back if `FIRST` is absent.

use std::fs;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use super::ScanOrder;
use super::database::Database;
use super::packing::PackingMode;
use super::segments::{OLD, OVERWRITTEN, Segments, last_of, remove_dir};
use crate::StoreError;

/// The name of the copy.
const COPY: &str = "compacting";
/// The bytes after which a batch of the copy ends.
const BATCH_BYTES: usize = if cfg!(test) { 20 } else { 256 << 10 };

impl Segments {
    /// Tries to compact the next due segment above `after`, and returns its first sequence number.
    pub(super) fn compact(&self, after: u64, packing: PackingMode) -> Option<u64> {
        let _turn = self.compacting.lock();
        let mut firsts: Vec<u64> = self.slots.lock().keys().copied().collect();
        // The writer still appends to the newest one.
        firsts.pop();
        let is_due = |first: &u64| *first > after && self.path(*first).join(OVERWRITTEN).exists();
        let first = firsts.into_iter().find(is_due)?;
        let copy = self.path(first).with_file_name(COPY);
        let rewritten = self.rewrite(first, &copy, packing);
        if let Err(error) = rewritten.and(remove_dir(&copy).map_err(failed)) {
            tracing::warn!(first, %error, "cannot compact an audit segment; retrying");
        }
        Some(first)
    }

    fn rewrite(&self, first: u64, copy: &Path, packing: PackingMode) -> Result<(), StoreError> {
        let source = self.database_of(first)?;
        let changes = source.changes();
        source.check_room_for_copy()?;
        copy_records(&source, self.empty(copy)?, first..=last_of(first), packing)?;
        let Some(slot) = self.slot(first) else { return Ok(()) };
        let mut open = slot.lock();
        // Held until here, so that the segment stayed open and kept its count of changes.
        drop(source);
        let is_idle =
            |open: &mut Arc<Database>| Arc::get_mut(open).is_some_and(|db| db.changes() == changes);
        if open.take_if(is_idle).is_none() {
            return Ok(());
        }
        let path = self.path(first);
        fs::rename(&path, path.with_extension(OLD)).map_err(failed)?;
        fs::rename(copy, &path).map_err(failed)?;
        drop(open);
        self.database_of(first).map(drop)
    }
}

/// Copies a range, then syncs and closes the target. Fails on a gap, so damage is kept as evidence.
fn copy_records(
    source: &Database,
    target: Arc<Database>,
    range: RangeInclusive<u64>,
    packing: PackingMode,
) -> Result<(), StoreError> {
    let (mut next, last) = range.into_inner();
    while next <= last {
        let (mut batch, mut size) = (Vec::new(), 0);
        let _flow = source.scan(next..=last, ScanOrder::Ascending, &mut |sequence, bytes| {
            if sequence != next || size >= BATCH_BYTES {
                return ControlFlow::Break(());
            }
            batch.push((sequence, bytes.to_vec()));
            (next, size) = (next + 1, size + bytes.len());
            ControlFlow::Continue(())
        })?;
        if batch.is_empty() {
            let reason = format!("audit record {next} is missing; run `holdfast audit verify`");
            return Err(StoreError::new("compaction", reason));
        }
        let records: Vec<_> = batch.iter().map(|(key, bytes)| (*key, bytes.as_slice())).collect();
        target.insert(&records, packing)?;
    }
    target.sync()
}

fn failed(error: std::io::Error) -> StoreError {
    StoreError::new("compaction", error)
}

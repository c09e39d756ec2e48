//! Visits the records that may match a filter, with a bounded amount of reading.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, RangeInclusive};

use holdfast_state::audit::retention::PrunedClass;

use super::summary::{
    BLOCK_RECORDS, RecordStripMask, STRIP_RECORDS, sequences_in_block, strip_mask_for_record,
};
use crate::query::SCAN_RECORDS;
use crate::{AuditLog, Filter, ScanOrder, StoreError};

/// The blocks in a segment of an agent's store.
const SEGMENT_BLOCKS: u64 = 16_384 / BLOCK_RECORDS;
/// The segments that one search reads from, because opening one is expensive.
const MAX_SEGMENTS: usize = 3;

/// What a search does after a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Continue,
    /// Stop, and let the next page continue.
    Pause,
    /// Stop, because no further record can match.
    Finish,
}

type RecordVisitor<'a> = &'a mut dyn FnMut(u64, &[u8]) -> Step;

/// The search for one page.
#[derive(Debug)]
pub(crate) struct Search<'a> {
    log: &'a AuditLog,
    filter: &'a Filter,
    order: ScanOrder,
    visited: usize,
    segments: BTreeSet<u64>,
    /// The last sequence number that was visited or skipped.
    reached: Option<u64>,
    /// The totals of the stubs that the filter covers and that were not visited.
    pub(crate) pruned: Vec<PrunedClass>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(log: &'a AuditLog, filter: &'a Filter, order: ScanOrder) -> Self {
        let segments = BTreeSet::new();
        Self { log, filter, order, visited: 0, segments, reached: None, pruned: Vec::new() }
    }

    /// Searches a range that is not empty. Returns the token of the next page, if there is one.
    pub(crate) fn run(
        &mut self,
        range: RangeInclusive<u64>,
        visit: RecordVisitor<'_>,
    ) -> Result<Option<u64>, StoreError> {
        let end = self.last_sequence_in_scan_order(&range);
        let is_indexed = self.filter.kind.is_some() || self.filter.service.is_some();
        let step =
            if is_indexed { self.read_blocks(range, visit)? } else { self.read(range, visit)? };
        Ok(self.reached.filter(|reached| step == Step::Pause && *reached != end))
    }

    fn read_blocks(
        &mut self,
        range: RangeInclusive<u64>,
        visit: RecordVisitor<'_>,
    ) -> Result<Step, StoreError> {
        for part in aligned_subranges(range, BLOCK_RECORDS, self.order) {
            let Some(wanted) = self.candidate_record_strips(&part) else { return Ok(Step::Pause) };
            let strips = aligned_subranges(part.clone(), STRIP_RECORDS, self.order);
            for strip in strips.filter(|strip| wanted & strip_mask_for_record(*strip.start()) != 0)
            {
                let step = self.read(strip, visit)?;
                if step != Step::Continue {
                    return Ok(step);
                }
            }
            self.reached = Some(self.last_sequence_in_scan_order(&part));
        }
        Ok(Step::Continue)
    }

    /// Chooses the strips to read in a part of one block; `None` if it is left to the next page.
    fn candidate_record_strips(&mut self, part: &RangeInclusive<u64>) -> Option<RecordStripMask> {
        let block = part.start() / BLOCK_RECORDS;
        let mut summary = self.log.index().summary(block);
        if summary.is_none() {
            self.reserve_segment_read(block)?;
            if block < self.log.head().length / BLOCK_RECORDS {
                summary = self.log.index().summarize(block);
            }
        }
        let Some(summary) = summary else { return Some(RecordStripMask::MAX) };
        if *part == sequences_in_block(block)
            && let Some(totals) = summary.pruned_counts_if_no_record_matches(self.filter)
        {
            totals.iter().for_each(|total| total.add_to(&mut self.pruned));
            return Some(0);
        }
        let strips = summary.record_strips_matching(self.filter);
        if strips != 0 {
            self.reserve_segment_read(block)?;
        }
        Some(strips)
    }

    /// Counts the segment of a block as read; `None` if that exceeds the limit.
    fn reserve_segment_read(&mut self, block: u64) -> Option<()> {
        self.segments.insert(block / SEGMENT_BLOCKS);
        (self.segments.len() <= MAX_SEGMENTS).then_some(())
    }

    fn read(
        &mut self,
        range: RangeInclusive<u64>,
        visit: RecordVisitor<'_>,
    ) -> Result<Step, StoreError> {
        let mut step = Step::Continue;
        let log = self.log;
        log.store().scan(range, self.order, &mut |sequence, bytes| {
            self.visited += 1;
            self.reached = Some(sequence);
            step = match visit(sequence, bytes) {
                Step::Continue if self.visited == SCAN_RECORDS => Step::Pause,
                step => step,
            };
            if step == Step::Continue { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(step)
    }

    fn last_sequence_in_scan_order(&self, range: &RangeInclusive<u64>) -> u64 {
        match self.order {
            ScanOrder::Ascending => *range.end(),
            ScanOrder::Descending => *range.start(),
        }
    }
}

/// Splits a range at the multiples of `size`, and yields the parts in this order.
fn aligned_subranges(
    range: RangeInclusive<u64>,
    size: u64,
    order: ScanOrder,
) -> impl Iterator<Item = RangeInclusive<u64>> {
    let (first, last) = range.into_inner();
    let mut parts = first / size..=last / size;
    std::iter::from_fn(move || {
        let part = if order == ScanOrder::Ascending { parts.next() } else { parts.next_back() };
        let start = part? * size;
        Some(first.max(start)..=last.min(start + (size - 1)))
    })
}

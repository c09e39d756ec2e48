//! Zone patches: a zone's new declaration as the difference to the stored one.
//!
//! So one changed record is a small log entry.
//!
//! ```text
//! agent: stored zone, declared zone ─▶ ZonePatch ══log══▶ apply: stored zone + patch = declared zone
//! ```
//!
//! A patch names records by their places among the stored ones, so it fits only one revision.
//!
//! Invariant: a patch gives exactly the declared zone with its records in order, or nothing.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::logic_version::ZONE_PATCHES;
use crate::spec::{Record, Zone};

/// Most records that are compared one by one.
///
/// If zones differ by more, the patch holds everything from the first difference to the last.
const MAX_EDITS: usize = 1000;

/// Difference between a stored zone and its new declaration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZonePatch {
    /// Revision of the stored zone.
    pub since: u64,
    /// The declared zone without its records.
    pub head: Zone,
    /// Differences of the records, in ascending order.
    pub splices: Vec<Splice>,
}

/// Records that replace stored ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splice {
    /// Place of the first replaced record.
    pub at: u32,
    /// Number of replaced records.
    pub gone: u32,
    /// The new records.
    pub come: Vec<Record>,
}

impl ZonePatch {
    /// Logic version from which a group accepts patches.
    pub const LOGIC_VERSION: u32 = ZONE_PATCHES;

    /// Creates the patch from the stored zone at a revision to the declared one.
    pub fn between((stored, since): (&Zone, u64), declared: &Zone) -> Self {
        let splices = splices(&stored.records, &declared.records);
        Self { since, head: declared.head(), splices }
    }

    /// Returns the declared zone; `None` if the patch does not fit the stored one.
    pub fn applied_to(&self, stored: &Zone) -> Option<Zone> {
        let come: usize = self.splices.iter().map(|splice| splice.come.len()).sum();
        let mut records = Vec::with_capacity(stored.records.len() + come);
        let mut behind = 0;
        for Splice { at, gone, come } in &self.splices {
            let at = *at as usize;
            records.extend_from_slice(stored.records.get(behind..at)?);
            records.extend_from_slice(come);
            behind = at.checked_add(*gone as usize)?;
        }
        records.extend_from_slice(stored.records.get(behind..)?);
        Some(Zone { records, ..self.head.clone() })
    }
}

/// Numbers of compared records in the old list and in the new one.
type DiffPoint = (usize, usize);

fn splices(old: &[Record], new: &[Record]) -> Vec<Splice> {
    let start = in_common(old.iter(), new.iter());
    let (old, new) = (&old[start..], &new[start..]);
    let end = in_common(old.iter().rev(), new.iter().rev());
    let (old, new) = (&old[..old.len() - end], &new[..new.len() - end]);
    let mut ranges: Vec<(DiffPoint, DiffPoint)> = Vec::new();
    match edits(old, new) {
        Some(edits) => {
            for (from, to) in edits {
                match ranges.last_mut().filter(|(_, end)| *end == from) {
                    Some((_, end)) => *end = to,
                    None => ranges.push((from, to)),
                }
            }
        }
        None => ranges.push(((0, 0), (old.len(), new.len()))),
    }
    let splice = |(from, to): (DiffPoint, DiffPoint)| Splice {
        // Zone::MAX_RECORDS fits.
        at: (start + from.0) as u32,
        gone: (to.0 - from.0) as u32,
        come: new[from.1..to.1].to_vec(),
    };
    ranges.into_iter().map(splice).collect()
}

fn in_common<'a>(
    old: impl Iterator<Item = &'a Record>,
    new: impl Iterator<Item = &'a Record>,
) -> usize {
    old.zip(new).take_while(|(old, new)| old == new).count()
}

/// Returns the fewest single edits between two lists; `None` if there are too many.
///
/// It is the greedy algorithm of Myers, "An O(ND) Difference Algorithm and Its Variations" (1986).
fn edits(old: &[Record], new: &[Record]) -> Option<Vec<(DiffPoint, DiffPoint)>> {
    let skip = |(x, y): DiffPoint| {
        let same = in_common(old[x..].iter(), new[y..].iter());
        (x + same, y + same)
    };
    // Of so many edits, and as many among them that bring a record, the furthest place.
    let mut rounds = Vec::from([Vec::from([Some(skip((0, 0)))])]);
    while !rounds.last()?.contains(&Some((old.len(), new.len()))) {
        let last = rounds.last()?;
        if last.len() > MAX_EDITS {
            return None;
        }
        let round = (0..=last.len()).map(|come| Some(skip(step(old, new, last, come)?.1)));
        let round = round.collect();
        rounds.push(round);
    }
    let end = Some((old.len(), new.len()));
    let mut come = rounds.pop()?.iter().position(|place| *place == end)?;
    let mut edits = Vec::with_capacity(rounds.len());
    for round in rounds.iter().rev() {
        let (from, to) = step(old, new, round, come)?;
        come -= to.1 - from.1;
        edits.push((from, to));
    }
    edits.reverse();
    Some(edits)
}

/// Returns the last edit of a path on which `come` edits add a record, from the furthest point
/// before it.
fn step(
    old: &[Record],
    new: &[Record],
    before: &[Option<DiffPoint>],
    come: usize,
) -> Option<(DiffPoint, DiffPoint)> {
    let from = |come: Option<usize>| before.get(come?).copied().flatten();
    let gone = from(Some(come)).filter(|(x, _)| *x < old.len());
    let came = from(come.checked_sub(1)).filter(|(_, y)| *y < new.len());
    let gone = gone.map(|(x, y)| ((x, y), (x + 1, y)));
    let came = came.map(|(x, y)| ((x, y), (x, y + 1)));
    gone.into_iter().chain(came).max_by_key(|(_, to)| *to)
}

#[cfg(test)]
mod tests;

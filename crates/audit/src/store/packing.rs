//! Packs consecutive records into one sled value, because sled copies a page for each key it writes.
//!
//! ```text
//!                  key                                  value
//! one record       sequence (8 bytes)                   the record
//! several records  last sequence (8) │ their count (1)  for each: length (4) │ the record
//! ```
//!
//! Values never overlap, so the first key at or after a sequence number is the only one that can
//! hold it. Releases before logic version 19 read only the first form.

use std::ops::RangeInclusive;

/// The most records in one value, which is part of the stored format. It is small in tests.
pub(super) const MAX_RECORDS: u8 = if cfg!(test) { 3 } else { 32 };
/// The most bytes of new records that share a value. A full page then needs no blob file.
const MAX_BYTES: usize = 6 << 10;

/// A sequence number with its encoded record.
pub(super) type Entry<'a> = (u64, &'a [u8]);

/// How new records are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PackingMode {
    Single,
    Packed,
}

impl PackingMode {
    /// Splits ascending records into the groups that share a value.
    pub(super) fn groups<'a>(
        self,
        records: &'a [Entry<'a>],
    ) -> impl Iterator<Item = &'a [Entry<'a>]> {
        let mut rest = records;
        std::iter::from_fn(move || {
            let count =
                if self == Self::Packed { count_records_fitting_one_value(rest).max(1) } else { 1 };
            let (group, later) = rest.split_at_checked(count)?;
            rest = later;
            Some(group)
        })
    }
}

/// Counts the leading records that fit into one value.
fn count_records_fitting_one_value(records: &[Entry<'_>]) -> usize {
    let mut bytes = 0;
    let candidates = (0..u64::from(MAX_RECORDS)).zip(records);
    candidates
        .take_while(|(offset, (sequence, record))| {
            bytes += record.len();
            *sequence == records[0].0 + offset && bytes <= MAX_BYTES
        })
        .count()
}

/// A key of the records tree, with its value.
#[derive(Debug)]
pub(super) struct PackedRecords {
    pub(super) sequences: RangeInclusive<u64>,
    pub(super) key: ::sled::IVec,
    pub(super) value: ::sled::IVec,
}

impl PackedRecords {
    /// Encodes between one and [`MAX_RECORDS`] consecutive records.
    pub(super) fn encode(records: &[Entry<'_>]) -> Self {
        let sequences = records[0].0..=records[records.len() - 1].0;
        let mut key = sequences.end().to_be_bytes().to_vec();
        if let [(_, record)] = records {
            return Self { sequences, key: key.into(), value: (*record).into() };
        }
        key.push(u8::try_from(records.len()).expect("a value has few records"));
        let size: usize = records.iter().map(|(_, record)| size_of::<u32>() + record.len()).sum();
        let mut value = Vec::<u8>::with_capacity(size);
        for (_, record) in records {
            let length = u32::try_from(record.len()).expect("the size of a record is limited");
            value.extend_from_slice(&length.to_be_bytes());
            value.extend_from_slice(record);
        }
        Self { sequences, key: key.into(), value: value.into() }
    }

    /// Returns `None` if the key has neither form.
    pub(super) fn parse(key: ::sled::IVec, value: ::sled::IVec) -> Option<Self> {
        let (last, count) = key.split_first_chunk::<8>()?;
        let last = u64::from_be_bytes(*last);
        let first = match *count {
            [] => last,
            [count @ 2..=MAX_RECORDS] => last.checked_sub(u64::from(count) - 1)?,
            _ => return None,
        };
        Some(Self { sequences: first..=last, key, value })
    }

    /// Returns the records. Those behind a damaged length are empty, so verification reports them.
    pub(super) fn records(&self) -> Vec<Entry<'_>> {
        let mut rest: &[u8] = &self.value;
        if self.sequences.start() == self.sequences.end() {
            return vec![(*self.sequences.start(), rest)];
        }
        let mut records = Vec::with_capacity(MAX_RECORDS.into());
        for sequence in self.sequences.clone() {
            let (record, later) = split_first_record(rest).unwrap_or_default();
            records.push((sequence, record));
            rest = later;
        }
        records
    }

    /// Returns the value with some of its records replaced. Its key stays the same.
    pub(super) fn with_records_replaced(&self, replacements: &[Entry<'_>]) -> Self {
        let mut records = self.records();
        for entry in &mut records {
            if let Some(new) = replacements.iter().find(|new| new.0 == entry.0) {
                *entry = *new;
            }
        }
        Self::encode(&records)
    }

    /// Returns the values that remain when a range is removed.
    pub(super) fn without(&self, range: &RangeInclusive<u64>) -> Vec<Self> {
        let mut records = self.records();
        records.retain(|(sequence, _)| !range.contains(sequence));
        records.chunk_by(|one, next| one.0 + 1 == next.0).map(Self::encode).collect()
    }
}

fn split_first_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;
    use std::sync::Arc;

    use super::*;
    use crate::store::ScanOrder;
    use crate::store::database::Database;

    #[test]
    fn both_forms_of_keys_are_found_across_pages() {
        let dir = tempfile::tempdir().expect("a directory");
        let database = Arc::new(Database::open(dir.path(), 1 << 20).expect("opens"));
        let values = Vec::from_iter((0..600_u64).map(u64::to_be_bytes));
        let records = Vec::from_iter((0..).zip(values.iter().map(|value| &value[..])));
        for write in records.chunks(7) {
            database.insert(write, PackingMode::Packed).expect("writes");
        }
        let removed = 100..=249;
        database.remove(removed.clone()).expect("removes");
        for (sequence, bytes) in records {
            let expected = (!removed.contains(&sequence)).then_some(bytes);
            assert_eq!(database.get(sequence).expect("reads").as_deref(), expected);
            let range = sequence.saturating_sub(40)..=sequence;
            let mut found = Vec::new();
            let flow = database.scan(range.clone(), ScanOrder::Descending, &mut |key, _| {
                found.push(key);
                ControlFlow::Continue(())
            });
            assert!(flow.expect("reads").is_continue());
            assert_eq!(found, Vec::from_iter(range.rev().filter(|key| !removed.contains(key))));
        }
    }

    #[test]
    fn a_gap_or_a_limit_ends_a_value() {
        let large = [0_u8; MAX_BYTES + 1];
        let mut records = [1, 2, 3, 4, 6, 7, 8, 9].map(|sequence| (sequence, &large[..1]));
        records[6].1 = &large;
        assert_eq!(
            Vec::from_iter(PackingMode::Packed.groups(&records).map(<[_]>::len)),
            [3, 1, 2, 1, 1]
        );
        assert_eq!(PackingMode::Single.groups(&records).count(), 8);
    }

    #[test]
    fn a_truncated_value_keeps_its_earlier_records() {
        let whole = PackedRecords::encode(&[(4, &b"one"[..]), (5, &b"two"[..])]);
        let cut =
            PackedRecords::parse(whole.key, whole.value[..12].into()).expect("the key is whole");
        assert_eq!(cut.records(), [(4, &b"one"[..]), (5, &b""[..])]);
    }
}

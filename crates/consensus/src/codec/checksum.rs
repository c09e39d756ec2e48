//! A checksum before every record of the log, verified whenever the record is read.
//!
//! ```text
//! 0x79 │ the first 8 bytes of the record's SHA-256 │ record
//! ```
//!
//! To protobuf these nine bytes are a field that no record has, so a program of 3d42453 skips them and reads the rest.
//! Its own records have none and are taken as they are: they begin with another byte, several bits away.

use holdfast_state::audit::chain::Hash;

use super::CodecError;

/// Field 15 with a value of eight bytes.
const MARK: u8 = 0x79;
pub(crate) const SUM_BYTES: usize = 8;
/// What a record without a checksum begins with: its first or its second field, both plain numbers.
const UNSEALED: [u8; 2] = [0x08, 0x10];

/// The record with its checksum.
pub(crate) fn seal(record: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(1 + SUM_BYTES + record.len());
    sealed.push(MARK);
    sealed.extend_from_slice(&sum(record));
    sealed.extend_from_slice(record);
    sealed
}

/// The record. Errors: it is not what was stored.
pub(crate) fn unseal<'a>(what: &'static str, stored: &'a [u8]) -> Result<&'a [u8], CodecError> {
    let damaged = CodecError::Damaged { what };
    match stored.first() {
        Some(&MARK) => {
            let (sealed, record) = parts(stored).ok_or(damaged.clone())?;
            if sealed == sum(record) { Ok(record) } else { Err(damaged) }
        }
        Some(first) if !UNSEALED.contains(first) => Err(damaged),
        Some(_) | None => Ok(stored),
    }
}

/// Whether `record` is what was stored, of which the checksum or the rest may be damaged, but not both.
pub(crate) fn restores(stored: &[u8], record: &[u8]) -> bool {
    parts(stored).is_some_and(|(sealed, rest)| sealed == sum(record) || rest == record)
}

fn parts(stored: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = stored.get(1..)?;
    (rest.len() >= SUM_BYTES).then(|| rest.split_at(SUM_BYTES))
}

/// The checksum of a record.
pub(crate) fn sum(record: &[u8]) -> [u8; SUM_BYTES] {
    let hash = Hash::of(record).0;
    std::array::from_fn(|at| hash[at])
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry as _;

    use super::super::{decode_entry, encode_entry, encode_log_id, encode_vote};
    use super::*;
    use crate::testing::{log_id, vote};
    use crate::types::{Blob, RaftEntry};

    fn records() -> [Vec<u8>; 4] {
        let blob = EntryPayload::Normal(Blob(vec![0x79; 40].into()));
        let entry = RaftEntry::new(log_id(3, 9), blob);
        let [first, later] = [log_id(0, 0), log_id(0, 7)];
        [
            encode_entry(&entry),
            encode_vote(&vote(4, 2)),
            encode_log_id(&first),
            encode_log_id(&later),
        ]
    }

    #[test]
    fn any_changed_bit_is_noticed() {
        for record in records() {
            let sealed = seal(&record);
            assert_eq!(unseal("record", &sealed), Ok(&*record));
            for bit in 0..sealed.len() * 8 {
                let mut changed = sealed.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                assert!(unseal("record", &changed).is_err(), "bit {bit}");
                assert!(restores(&changed, &record), "bit {bit}");
                assert!(!restores(&changed, b"another"), "bit {bit}");
            }
        }
    }

    /// An entry is read by 3d42453 with the checksum before it, and its own are read here without one.
    #[test]
    fn a_program_that_knows_no_checksums_reads_past_them() {
        for record in records() {
            assert_eq!(unseal("record", &record), Ok(&*record));
        }
        let [entry, ..] = records();
        assert_eq!(decode_entry(&seal(&entry)), decode_entry(&entry));
    }
}

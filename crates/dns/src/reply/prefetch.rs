//! Prefetches the data for a batch of queries into the CPU cache.
//!
//! ```text
//! batch ─▶ hashes of the names ─┬▶ their shards ─▶ their slots ─▶ their entries ─▶ their records
//!                               └▶ the buckets that limit answers to them
//!            each arrow is one loop: its cache misses are independent, so they overlap
//! ```
//!
//! Otherwise, with many names, each query incurs five serial cache misses, which take longer than
//! the rest of the answer.
//!
//! Invariant: prefetching is stateless and never changes an answer, whatever the input.

use std::net::SocketAddr;

use crate::base::limits::{BATCH, HEADER, MAX_NAME};
use crate::reply::rate_limit::{Limiter, prefix_of};
use crate::view::table::{Entry, Table, hash_of_any_case};

/// Smaller tables are expected to stay in the CPU cache.
const MIN_NAMES: usize = 256;
/// Smaller batches have too few cache misses to overlap.
const MIN_BATCH: usize = 4;

/// Looks ahead for these messages and whom they are from, of which it takes [`BATCH`] at most.
pub(crate) fn look_ahead<'a>(
    table: &Table,
    limiter: Option<&Limiter>,
    messages: impl Iterator<Item = (&'a [u8], SocketAddr)>,
) {
    let (_, max_count) = messages.size_hint();
    if table.len() < MIN_NAMES || max_count.is_some_and(|count| count < MIN_BATCH) {
        return;
    }
    let mut hashes = [0; BATCH];
    let mut prefixes = [0; BATCH];
    let mut count = 0;
    let asked = messages.filter_map(|(message, from)| Some((asked(message)?, from)));
    for (hash, from) in asked.take(BATCH) {
        hashes[count] = hash;
        prefixes[count] = prefix_of(from.ip());
        count += 1;
    }
    let hashes = &hashes[..count];
    if let Some(limiter) = limiter {
        limiter.prefetch_buckets(&prefixes, hashes);
    }
    table.prefetch_shards(hashes);
    let mut entries: [Option<Entry<'_>>; BATCH] = [None; BATCH];
    for (entry, hash) in entries.iter_mut().zip(hashes) {
        *entry = table.likely(*hash);
    }
    for entry in entries.iter().flatten() {
        entry.visit();
    }
    for entry in entries.iter().flatten() {
        entry.node().visit();
    }
}

/// The hash of the name that a message seems to ask for.
fn asked(message: &[u8]) -> Option<u64> {
    let name = message.get(HEADER..)?;
    let mut end = 0;
    while *name.get(end)? != 0 {
        end += 1 + usize::from(name[end]);
    }
    name.get(..=end).filter(|name| name.len() <= MAX_NAME).map(hash_of_any_case)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::table::hash_of;

    #[test]
    fn a_name_is_hashed_in_any_case_and_what_is_none_is_passed_over() {
        let message = |name: &[u8]| [&[0; HEADER], name, &[0, 1, 0, 1]].concat();
        let hash = asked(&message(b"\x01A\x04TEST\0"));
        assert_eq!(hash, Some(hash_of(b"\x01a\x04test\0")));
        assert_ne!(hash, asked(&message(b"\x01b\x04test\0")));
        let long = [&[63; 64].repeat(5)[..], &[0]].concat();
        for wrong in [&b"\xff"[..], b"\x3fa", &long] {
            assert_eq!(asked(&message(wrong)), None, "{wrong:?}");
        }
        assert_eq!(asked(&[0; HEADER]), None);
        assert_eq!(asked(&[]), None);
    }
}

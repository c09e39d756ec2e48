//! Chains against checkpoints: a cut end, a rewrite, and the fork of a restore.

use holdfast_state::audit::chain::Hash;
use holdfast_state::backup::restoration::RestoredBackup;

use super::*;
use crate::merkle::{leaf, root};
use crate::{
    Anchoring, Anchors, Contiguity, Mismatch, TreeHead, record_to_json, verify_export_with,
};

/// A checkpoint of these records, made right after the last one.
fn signed(records: &[Record]) -> (TreeHead, Timestamp) {
    let root = root(records.iter().map(|record| leaf(&record.hash.0)));
    let last = records.last().expect("not empty");
    (TreeHead { head: last.head(), root }, Timestamp(last.content.at.0 + 1))
}

/// Compares records, as Windows saves their export, with checkpoints.
fn compared(records: &[Record], checkpoints: &[(TreeHead, Timestamp)]) -> Anchoring {
    let lines: Vec<String> = records.iter().map(record_to_json).collect();
    let file = format!("\u{feff}{}\r\n\r\n", lines.join("\r\n"));
    let mut anchors = Anchors::new(checkpoints.iter().copied());
    let mut seen = |record: &Record| anchors.see(record);
    let checked = verify_export_with(&mut file.as_bytes(), Contiguity::Chain, None, &mut seen);
    assert_eq!(checked.expect("it can be read").finding, None, "its own hashes show nothing");
    anchors.finish()
}

/// Continues a chain with this content.
fn push(records: &mut Vec<Record>, content: Content) {
    records.push(Record::after(&head_of(records), content, holdfast_state::State::LOGIC_VERSION));
}

#[test]
fn a_chain_matches_its_checkpoints_and_so_does_a_part_of_it() {
    let records = chain(30);
    let checkpoints = [20, 5, 20, 12].map(|size| signed(&records[..size]));
    let whole = compared(&records, &checkpoints);
    assert_eq!((whole.matching, whole.covered, whole.difference), (4, 20, None));
    let part = compared(&records[9..], &checkpoints);
    assert_eq!((part.matching, part.covered, part.difference), (3, 20, None));
    let (tree, at) = checkpoints[1];
    let other_root = compared(&records, &[(TreeHead { root: Hash::GENESIS, ..tree }, at)]);
    assert_eq!(other_root.difference, Some(Mismatch::Rewritten { first: 1, last: 5 }));
}

#[test]
fn a_cut_end_and_a_rewrite_are_pinpointed() {
    let records = chain(30);
    let checkpoints = [5, 12, 20, 30].map(|size| signed(&records[..size]));
    let difference = |records: &[Record]| compared(records, &checkpoints).difference;
    assert_eq!(difference(&records[..29]), Some(Mismatch::Truncated { end: 29, signed: 30 }));
    assert_eq!(difference(&records[..7]), Some(Mismatch::Truncated { end: 7, signed: 30 }));
    assert_eq!(difference(&other_chain(30)), Some(Mismatch::Rewritten { first: 1, last: 5 }));
    let mut rewritten = records[..14].to_vec();
    (115..120).chain(20..=40).for_each(|other| push(&mut rewritten, content(other)));
    assert_eq!(difference(&rewritten), Some(Mismatch::Rewritten { first: 13, last: 20 }));
    assert_eq!(difference(&rewritten[15..]), Some(Mismatch::Rewritten { first: 1, last: 20 }));
}

#[test]
fn checkpoints_of_what_a_restore_has_abandoned_are_a_fork_and_excuse_no_rewrite() {
    let (old, restore) = (chain(30), content(100));
    let at = restore.at;
    let mut new = old[..10].to_vec();
    push(&mut new, Content { event: restored(), ..restore });
    (101..105).for_each(|later| push(&mut new, content(later)));
    let empty_cluster = (signed(&other_chain(3)).0, Timestamp(at.0 - 1));
    let mut checkpoints = vec![empty_cluster, signed(&new)];
    checkpoints.extend([8, 12, 30].map(|size| signed(&old[..size])));
    let found = compared(&new, &checkpoints);
    assert_eq!(found.difference, Some(Mismatch::Forked { restore: 11, at, signed: 30 }));
    assert_eq!(found.covered, 15);
    let cut = compared(&new[..14], &checkpoints).difference;
    assert_eq!(cut, Some(Mismatch::Truncated { end: 14, signed: 15 }));
    checkpoints.push(signed(&other_chain(9)));
    let rewritten = compared(&new, &checkpoints).difference;
    assert_eq!(rewritten, Some(Mismatch::Rewritten { first: 9, last: 9 }));
}

fn restored() -> Event {
    Event::GroupRestored(RestoredBackup {
        generation: 2,
        state_hash: String::new(),
        index: 20,
        agent: "a1".into(),
        known_until: Timestamp(1),
        missing_records: 0,
        reason: String::new(),
    })
}

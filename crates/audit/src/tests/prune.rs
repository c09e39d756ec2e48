//! Pruning: what is chosen, what the store does, and what verifies afterwards.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_state::audit::retention::{
    HoldScope, KeepRule, LegalHold, Pruning, Retention, RetentionClass, StreamCursor,
};
use holdfast_types::stored::LOGIC_VERSION;

use super::*;
use crate::{AuditStore as _, Contiguity, DueCount, DueSearch, Filter, Query, verify_export};

const CLASS: RetentionClass = RetentionClass::Audit;
/// The records that [`pruned_chain`] prunes.
const LISTED: [u64; 5] = [2, 3, 4, 9, 15];

fn told(head: &Head, pruning: Pruning) -> Record {
    let content = Content { event: Event::AuditPruned(pruning), ..content(head.length + 1) };
    Record::after(head, content, LOGIC_VERSION)
}

/// 20 whole records, the record of a pruning, and four more.
fn pruned_chain() -> Vec<Record> {
    let mut records = chain(20);
    let listed = records.iter().filter(|record| LISTED.contains(&record.sequence));
    let (pruning, _) = Pruning::of(7, CLASS, &listed.cloned().collect::<Vec<_>>());
    records.push(told(&head_of(&records), pruning));
    records.extend(chain_after(head_of(&records), 4));
    records
}

async fn pruned() -> (MemoryStore, AuditLog) {
    let store = MemoryStore::new();
    let log = over(&store);
    log.append(pruned_chain(), 50).await.expect("appends");
    (store, log)
}

fn all(log: &AuditLog) -> Vec<Record> {
    log.read(1..=u64::MAX, usize::MAX).expect("reads")
}

fn stubs(log: &AuditLog) -> Vec<u64> {
    all(log).iter().filter(|record| record.is_pruned()).map(|stub| stub.sequence).collect()
}

fn put(store: &MemoryStore, records: &[Record]) {
    let puts: BTreeMap<_, _> =
        records.iter().map(|record| (record.sequence, record.as_bytes().to_vec())).collect();
    store.write(&puts, &store.mark().expect("reads").expect("it has one")).expect("writes");
}

/// The first bad record in the store, and in its export.
fn findings(log: &AuditLog) -> [Option<u64>; 2] {
    let lines = log.export(&Query::default()).expect("exports").lines;
    let stored = log.verify(1..=u64::MAX, Some(log.head())).expect("walks");
    let exported = verify_export(&mut lines.as_bytes(), Contiguity::Chain, Some(&log.head()));
    [stored, exported.expect("reads")].map(|found| found.finding.map(|finding| finding.sequence))
}

#[tokio::test]
async fn a_pruning_leaves_stubs_and_the_rest_verifies_whole_and_in_parts() {
    let (store, log) = pruned().await;
    assert_eq!(stubs(&log), LISTED);
    assert_eq!(findings(&log), [None, None]);
    for (first, last) in [(1, 3), (3, 9), (9, 9), (10, 22)] {
        assert!(log.verify(first..=last, None).expect("walks").is_ok(), "{first}..{last}");
    }
    assert_eq!(log.verify(1..=u64::MAX, None).expect("walks").pruned, 5);
    let lines = log.export(&Query::default()).expect("exports").lines;
    assert!(!lines.contains("digest-4\"") && lines.contains("digest-8\""), "{lines}");
    store.crash();
    let log = over(&store);
    log.append(pruned_chain(), 50).await.expect("the log derives the whole records again");
    assert_eq!(stubs(&log), LISTED);
}

#[tokio::test]
async fn a_search_counts_the_stubs_that_may_have_matched() {
    let (_, log) = pruned().await;
    let service = Some(ServiceId::new("shop").expect("valid"));
    let filter = Filter { service, whole_only: true, ..Filter::default() };
    let page = log.query(&Query { filter, ..Query::default() }).expect("reads");
    assert!(page.records.iter().all(|record| !record.is_pruned()));
    let counted: Vec<_> = page.pruned.iter().map(|one| (one.records, one.through)).collect();
    assert_eq!(counted, [(3, content(15).at)]);
}

#[tokio::test]
async fn nobody_hides_a_record_by_making_it_a_stub() {
    for (sequence, number) in [(1, 7), (5, 7), (5, 8), (20, 7), (23, 7)] {
        let (store, log) = pruned().await;
        let hidden = log.read(sequence..=sequence, usize::MAX).expect("reads");
        put(&store, &Pruning::of(number, CLASS, &hidden).1);
        assert!(findings(&log).iter().all(Option::is_some), "{sequence} by {number}");
        assert!(!log.verify(sequence..=sequence, None).expect("walks").is_ok(), "{sequence}");
    }
}

#[tokio::test]
async fn nobody_forges_a_record_behind_the_hash_of_a_stub() {
    let (store, log) = pruned().await;
    let records = all(&log);
    let forged = Record::after(&records[6].head(), Content { index: 1, ..content(8) }, 1);
    let Record { sequence, content, hash, .. } = records[8].clone();
    let relinked = Record::from_parts(sequence, forged.hash, content, hash);
    put(&store, &[forged, relinked]);
    assert_eq!(findings(&log), [Some(9), Some(9)]);
}

#[tokio::test]
async fn back_fill_brings_no_pruned_content_back() {
    let whole = pruned_chain();
    // The record of pruning lies in the hole, or above it; the agent is new, or was away.
    for (had, hole_to) in [(0, 25), (0, 18), (5, 25), (5, 18)] {
        let log = over(&MemoryStore::new());
        log.append(whole[..had].to_vec(), 10).await.expect("appends");
        log.set_head(whole[hole_to - 1].head(), 50).await.expect("announces");
        log.append(whole[hole_to..].to_vec(), 50).await.expect("appends");
        for part in whole[had..hole_to].chunks(6) {
            log.backfill(part.to_vec()).await.expect("fills");
        }
        assert_eq!(stubs(&log), LISTED, "had {had}, hole to {hole_to}");
        assert_eq!(findings(&log), [None, None]);
    }
}

#[tokio::test]
async fn a_new_agent_takes_the_stubs_of_its_peer() {
    let ((_, peer), log) = (pruned().await, over(&MemoryStore::new()));
    log.set_head(peer.head(), 50).await.expect("announces");
    log.backfill(all(&peer)).await.expect("fills");
    assert_eq!((all(&log), findings(&log)), (all(&peer), [None, None]));
}

#[tokio::test]
async fn a_crash_between_a_record_of_pruning_and_its_stubs_prunes_at_the_next_start() {
    let (store, log) = filled(20).await;
    drop(log);
    put(&store, &pruned_chain()[20..]);
    assert_eq!(stubs(&over(&store)), LISTED);
}

#[tokio::test]
async fn records_that_are_not_those_of_the_pruning_stay_as_evidence() {
    let (store, log) = filled(20).await;
    put(&store, &other_chain(3)[2..]);
    log.append(pruned_chain().split_off(20), 50).await.expect("appends");
    assert_eq!(stubs(&log), [0; 0]);
    assert!(findings(&log)[0].is_some());
}

/// A rule under which the records up to `sequence` are old at [`now`].
fn old_up_to(sequence: u64) -> Retention {
    let keep = Some(Duration::from_secs(10_000 - sequence));
    Retention { rules: vec![KeepRule { class: CLASS, keep }], ..Retention::default() }
}

fn now() -> Timestamp {
    content(10_000).at
}

fn hold(scope: HoldScope) -> Vec<LegalHold> {
    vec![LegalHold { id: 1, scope, reason: "case".into(), by: "ann".into(), at: now() }]
}

fn chosen(log: &AuditLog, retention: &Retention) -> Vec<u64> {
    let mut search = DueSearch::new(CLASS);
    assert!(!search.advance(log, retention, now()).expect("reads"));
    search.take(1).iter().flat_map(|(pruning, _)| pruning.sequences()).collect()
}

#[tokio::test]
async fn old_records_are_chosen_but_for_the_standing_the_held_and_the_unsent() {
    // Services are declared by 4 (pay), 8 (eu/mail) and 12 (shop), and pay is deleted by 10.
    let (_, log) = filled(30).await;
    assert_eq!(chosen(&log, &Retention::default()), [0; 0]);
    assert_eq!(chosen(&log, &old_up_to(9)), [1, 2, 3, 5, 6, 7, 9]);
    assert_eq!(chosen(&log, &old_up_to(12)), [1, 2, 3, 4, 5, 6, 7, 9, 10, 11]);
    let service = Some(ServiceId::new("shop").expect("valid"));
    let holds = hold(HoldScope { service, ..HoldScope::default() });
    assert_eq!(chosen(&log, &Retention { holds, ..old_up_to(9) }), [1, 2, 5]);
    // The declaration of pay stood during the hold, so its deletion stays too.
    let (from, until) = (Some(content(5).at), Some(content(7).at));
    let holds = hold(HoldScope { from, until, service: None });
    let mut retention = Retention { holds, ..old_up_to(12) };
    assert_eq!(chosen(&log, &retention), [1, 2, 3, 7, 9, 11]);
    let name = "siem".parse().expect("valid");
    retention.streams.push(StreamCursor { name, sent: 3, problem: String::new(), rewinds: 0 });
    assert_eq!(chosen(&log, &retention), [1, 2, 3]);
    let count = log.count_due(CLASS, &retention, now()).expect("reads");
    assert_eq!(count, DueCount { pruned: 3, held: 3, unsent: 3, standing: 3 });
}

#[tokio::test]
async fn a_long_chain_is_pruned_in_parts_that_keep_to_the_limits() {
    let (_, log) = filled(5000).await;
    let service = Some(ServiceId::new("shop").expect("valid"));
    let holds = hold(HoldScope { service, ..HoldScope::default() });
    let retention = Retention { holds, ..old_up_to(5000) };
    let expected = log.count_due(CLASS, &retention, now()).expect("reads").pruned;
    let (mut search, mut number) = (DueSearch::new(CLASS), 0);
    search.advance(&log, &retention, now()).expect("reads");
    while let Some((pruning, _)) = search.take(number) {
        assert!(pruning.is_well_formed());
        log.append(vec![told(&log.head(), pruning)], 10_000).await.expect("appends");
        number += 1;
    }
    let verified = log.verify(1..=u64::MAX, None).expect("walks");
    assert!(number > 1 && verified.is_ok(), "{number} prunings: {verified:?}");
    assert_eq!(verified.pruned, expected);
}

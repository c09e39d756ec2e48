//! The index, whose blocks hold 64 records each in tests.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_failover::decision::{Cause, Selection, Served};
use holdfast_state::audit::retention::{Pruning, RetentionClass};
use holdfast_types::Epoch;
use holdfast_types::spec::Address;
use holdfast_types::stored::LOGIC_VERSION;

use super::*;
use crate::{AuditStore, Filter, Query, ScanOrder, StoreError, Visit};

/// The only records of the kind `automation.resumed` and of the service `rare`.
const RARE: [u64; 4] = [1, 63, 64, 200];

/// A store that counts the records that are read.
#[derive(Debug, Default)]
struct CountingStore {
    store: MemoryStore,
    reads: AtomicU64,
}

impl AuditStore for CountingStore {
    fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.store.get(sequence)
    }

    fn scan(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        self.store.scan(range, order, &mut |sequence, bytes| {
            self.reads.fetch_add(1, Ordering::Relaxed);
            visit(sequence, bytes)
        })
    }

    fn last(&self) -> Result<Option<u64>, StoreError> {
        self.store.last()
    }

    fn mark(&self) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.mark()
    }

    fn write(&self, records: &BTreeMap<u64, Vec<u8>>, mark: &[u8]) -> Result<(), StoreError> {
        self.store.write(records, mark)
    }

    fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        self.store.remove(range)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.store.sync()
    }
}

fn sparse_chain(count: u64) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    for sequence in 1..=count {
        let mut content = content(sequence);
        if RARE.contains(&sequence) {
            content.service = by_service().service;
            content.event = Event::AutomationResumed { by: "ann".into(), reason: "test".into() };
        }
        records.push(Record::after(&records.last().map_or(Head::EMPTY, Record::head), content, 1));
    }
    records
}

fn selection(pool: &str, endpoint: &str) -> Selection {
    let served = Served {
        pool: pool.parse().expect("a name"),
        endpoint: endpoint.parse().expect("a name"),
        address: Address::Ip([192, 0, 2, 1].into()),
        port: 80,
        weight: 1,
    };
    Selection { served: vec![served], ..Selection::default() }
}

/// Changes of selections after failures, of which only the rare ones leave the pool.
fn selections(count: u64) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    for sequence in 1..=count {
        let event = Event::SelectionChanged {
            epoch: Epoch(1),
            from: selection("eu", "e1"),
            to: selection(if RARE.contains(&sequence) { "us" } else { "eu" }, "e2"),
            cause: Cause::Failed,
            trouble_since: None,
            all_down: None,
        };
        let head = records.last().map_or(Head::EMPTY, Record::head);
        let content = Content { event, service: by_service().service, ..content(sequence) };
        records.push(Record::after(&head, content, LOGIC_VERSION));
    }
    records
}

async fn indexed(count: u64) -> (Arc<CountingStore>, AuditLog) {
    with_index(sparse_chain(count)).await
}

async fn with_index(records: Vec<Record>) -> (Arc<CountingStore>, AuditLog) {
    let through = head_of(&records).length * 2;
    let store = Arc::new(CountingStore::default());
    let (log, _) = AuditLog::synchronous(store.clone(), &Config::default()).expect("opens");
    log.append(records, through).await.expect("appends");
    let mut next = Some(0);
    while let Some(from) = next {
        next = log.extend_index(from);
    }
    (store, log)
}

fn by_kind(kind: &str) -> Filter {
    Filter { kind: Some(kind.to_owned()), ..Filter::default() }
}

fn by_service() -> Filter {
    Filter { service: Some(ServiceId::new("rare").expect("valid")), ..Filter::default() }
}

/// Returns the matches and the number of reported stubs, on which both orders must agree.
fn search(log: &AuditLog, filter: &Filter) -> (Vec<u64>, u64) {
    let [ascending, mut descending] = [ScanOrder::Ascending, ScanOrder::Descending].map(|order| {
        let mut query = Query { filter: filter.clone(), order, limit: 3, after: None };
        let mut sequences = Vec::new();
        let mut stubs = 0;
        loop {
            let page = log.query(&query).expect("reads");
            sequences.extend(page.records.iter().map(|record| record.sequence));
            stubs += page.pruned.iter().map(|class| class.records).sum::<u64>();
            query.after = page.next;
            if page.next.is_none() {
                break (sequences, stubs);
            }
        }
    });
    descending.0.reverse();
    assert_eq!(ascending, descending);
    ascending
}

#[tokio::test]
async fn ten_times_the_records_cost_a_search_no_more_reads() {
    let mut reads = Vec::new();
    for count in [256, 2560] {
        let (store, log) = indexed(count).await;
        store.reads.store(0, Ordering::Relaxed);
        for filter in [by_kind("automation.resumed"), by_kind("automation.*"), by_service()] {
            assert_eq!(search(&log, &Filter { from: Some(Timestamp(0)), ..filter }).0, RARE);
        }
        reads.push(store.reads.load(Ordering::Relaxed));
    }
    assert!(reads[1] <= reads[0] && reads[0] < 100, "{reads:?}");
}

#[tokio::test]
async fn blocks_that_lost_their_service_entries_are_read() {
    let (_, log) = indexed(3200).await;
    assert_eq!(search(&log, &by_service()).0, RARE);
}

#[tokio::test]
async fn a_pruning_of_indexed_records_is_reported_exactly() {
    let (_, log) = indexed(300).await;
    let (pruning, _) = Pruning::of(1, RetentionClass::Audit, &sparse_chain(195)[63..]);
    let pruned = Content { event: Event::AuditPruned(pruning), ..content(301) };
    let record = Record::after(&log.head(), pruned, LOGIC_VERSION);
    log.append(vec![record], 602).await.expect("appends");
    assert_eq!(search(&log, &by_kind("automation.*")), (vec![1, 63, 200], 132));
    assert_eq!(search(&log, &by_kind("record.pruned")), ((64..=195).collect(), 0));
    assert_eq!(search(&log, &Filter { whole_only: true, ..by_service() }), (vec![1, 63, 200], 1));
    let recent = Filter { from: Some(content(100).at), ..by_kind("automation.*") };
    assert_eq!(search(&log, &recent), (vec![200], 96));
}

#[tokio::test]
async fn records_that_fill_an_indexed_hole_are_found() {
    let log = over(&MemoryStore::new());
    let records = sparse_chain(300);
    log.set_head(head_of(&records), 600).await.expect("sets");
    assert!(search(&log, &by_service()).0.is_empty());
    log.backfill(records).await.expect("fills");
    assert_eq!(search(&log, &by_service()).0, RARE);
}

#[tokio::test]
async fn a_damaged_record_is_reported_and_hides_no_other() {
    let (store, log) = filled(200).await;
    let mark = store.mark().expect("reads").expect("exists");
    log.store().write(&BTreeMap::from([(101, vec![1])]), &mark).expect("writes");
    let filter = Filter { until: Some(content(151).at), ..Filter::default() };
    assert_eq!(search(&log, &filter).0.len(), 149);
    let query = Query { filter: by_kind("no.such"), ..Query::default() };
    assert_eq!(log.query(&query).expect("reads").undecodable, 1);
}

#[tokio::test]
async fn a_search_for_failovers_skips_changes_within_a_pool() {
    let (store, log) = with_index(selections(640)).await;
    store.reads.store(0, Ordering::Relaxed);
    let filter = Filter { pool_failovers: true, ..by_kind("selection.changed") };
    assert_eq!(search(&log, &filter).0, RARE);
    assert!(store.reads.load(Ordering::Relaxed) < 32);
}

#[tokio::test]
async fn appended_records_are_indexed_without_reading_them_back() {
    let (store, log) = indexed(10).await;
    store.reads.store(0, Ordering::Relaxed);
    for batch in sparse_chain(330)[10..].chunks(50) {
        log.append(batch.to_vec(), head_of(batch).length * 2).await.expect("appends");
    }
    assert_eq!(log.extend_index(0), None);
    assert_eq!(store.reads.load(Ordering::Relaxed), 0);
    let reopened = over(&store.store);
    assert_eq!(reopened.extend_index(0), None);
    for block in 0..5 {
        let expected = reopened.index().summary(block).expect("the block is complete");
        assert_eq!(log.index().summary(block), Some(expected), "block {block}");
    }
}

#[tokio::test]
async fn a_block_that_spans_a_restart_is_indexed_whole() {
    let (store, _) = indexed(100).await;
    let log = over(&store.store);
    log.append(sparse_chain(300).split_off(100), 600).await.expect("appends");
    assert_eq!(search(&log, &by_service()).0, RARE);
}

#[tokio::test]
async fn a_pruning_within_the_last_block_is_indexed() {
    let (_, log) = indexed(100).await;
    let (pruning, _) = Pruning::of(1, RetentionClass::Audit, &sparse_chain(80)[70..]);
    let pruned = Content { event: Event::AuditPruned(pruning), ..content(101) };
    let record = Record::after(&log.head(), pruned, LOGIC_VERSION);
    log.append(vec![record], 202).await.expect("appends");
    log.append(chain_after(log.head(), 99), 400).await.expect("appends");
    assert_eq!(search(&log, &by_kind("record.pruned")), ((71..=80).collect(), 0));
}

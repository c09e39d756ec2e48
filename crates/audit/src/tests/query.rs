//! Searching, and where the newest begin.

use super::*;
use crate::query::SCAN_RECORDS;
use crate::{Filter, PAGE_BYTES, Query, ScanOrder};

const COUNT: u64 = 60;

fn at(sequence: u64) -> Timestamp {
    content(sequence).at
}

/// The sequences that a filter finds, read page by page; ascending and descending must agree.
fn found(log: &AuditLog, filter: &Filter) -> Vec<u64> {
    let pages = |order, limit| {
        let mut query = Query { filter: filter.clone(), order, limit, after: None };
        let mut sequences = Vec::new();
        loop {
            let page = log.query(&query).expect("reads");
            assert!(page.records.len() <= limit);
            sequences.extend(page.records.iter().map(|r| r.sequence));
            query.after = page.next;
            if page.next.is_none() {
                break sequences;
            }
        }
    };
    let ascending = pages(ScanOrder::Ascending, 7);
    let mut descending = pages(ScanOrder::Descending, 1000);
    descending.reverse();
    assert_eq!(ascending, descending);
    ascending
}

#[tokio::test]
async fn each_condition_finds_what_a_plain_scan_finds() {
    let (_, log) = filled(COUNT).await;
    let filters = [
        Filter::default(),
        Filter { from: Some(at(20)), ..Filter::default() },
        Filter { until: Some(at(20)), ..Filter::default() },
        Filter { from: Some(at(20)), until: Some(at(20)), ..Filter::default() },
        Filter { from: Some(Timestamp(0)), until: Some(at(999)), ..Filter::default() },
        Filter { service: Some(ServiceId::new("shop").expect("valid")), ..Filter::default() },
        Filter { actor: Some("alice".into()), ..Filter::default() },
        Filter { kind: Some("service.*".into()), ..Filter::default() },
        Filter { kind: Some("term.began".into()), from: Some(at(9)), ..Filter::default() },
        Filter { request_id: content(15).request_id, ..Filter::default() },
        Filter { sequences: Some(10..=12), ..Filter::default() },
        Filter { kind: Some("no.such".into()), ..Filter::default() },
    ];
    let mut sizes = Vec::new();
    for filter in filters {
        let all = chain(COUNT);
        let plain: Vec<u64> =
            all.iter().filter(|r| filter.matches(r)).map(|r| r.sequence).collect();
        assert_eq!(found(&log, &filter), plain, "{filter:?}");
        sizes.push(plain.len());
    }
    assert_eq!(sizes, [60, 41, 19, 0, 60, 18, 30, 30, 13, 1, 3, 0]);
}

#[tokio::test]
async fn the_newest_begin_where_so_many_fit() {
    let (_, log) = filled(COUNT).await;
    let begin = |filter: &Filter, count| log.begin_of_last(filter, count).expect("reads");
    let all = Filter::default();
    assert_eq!([0, 3, 500].map(|count| begin(&all, count)), [COUNT + 1, 58, 1]);
    let alice = Filter { actor: Some("alice".into()), ..Filter::default() };
    let found = found(&log, &alice);
    assert_eq!(begin(&alice, 4), found[found.len() - 4]);
    let nobody = Filter { actor: Some("nobody".into()), ..Filter::default() };
    assert_eq!(begin(&nobody, 4), COUNT + 1);
}

/// Reasons of 1 MB are in logs of the first release: a page of such records must fit into a message.
#[tokio::test]
async fn a_page_ends_after_so_many_bytes() {
    let reason = "r".repeat(PAGE_BYTES / 2);
    let mut head = Head::EMPTY;
    let records: Vec<Record> = (1..=5)
        .map(|sequence| {
            let by = "ann".into();
            let event = Event::AutomationResumed { by, reason: reason.clone() };
            let record = Record::after(&head, Content { event, ..content(sequence) }, 1);
            head = record.head();
            record
        })
        .collect();
    let (_, log) = filled(0).await;
    log.append(records, 9).await.expect("appends");
    log.settle().await.expect("settles");
    let first = log.query(&Query::default()).expect("reads");
    assert_eq!((first.records.len(), first.next), (2, Some(2)));
    assert_eq!(found(&log, &Filter::default()), [1, 2, 3, 4, 5]);
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn a_search_looks_at_a_bounded_number_of_records() {
    let count = u64::try_from(SCAN_RECORDS).expect("small") + 10;
    let (_, log) = filled(count).await;
    let last = Filter { request_id: content(count).request_id, ..Filter::default() };
    let first = log.query(&Query { filter: last.clone(), ..Query::default() }).expect("reads");
    assert_eq!((first.records.len(), first.next), (0, Some(count - 10)));
    let second = Query { filter: last, after: first.next, ..Query::default() };
    let second = log.query(&second).expect("reads");
    assert_eq!((second.records.len(), second.next), (1, None));
}

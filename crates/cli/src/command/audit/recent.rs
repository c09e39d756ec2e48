//! The console's latest searches of the audit log, so that a live page reads only the records that are new.
//!
//! The log has no index: a search for a quiet service reads all of it. Records never change, so a result stays true for
//! the part that was searched. Each search still asks the cluster, which so checks the operator's rights.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use holdfast_wire::pb::v1 as pb;
use tokio::time::Instant;

use super::scan;
use crate::client::Client;
use crate::failure::Failure;

/// Most searches that are kept; the one that was used least lately goes.
const MOST_SEARCHES: usize = 64;
/// Age at which a search begins anew. An agent may have lacked records then, which a peer gave it later.
const KEPT_FOR: Duration = Duration::from_secs(600);

tokio::task_local! {
    static SEARCHES: Arc<Searches>;
}

/// Results of searches for the newest records.
#[derive(Debug, Default)]
pub(crate) struct Searches(Mutex<VecDeque<Search>>);

#[derive(Debug, Clone)]
struct Search {
    /// The region group whose log it is of.
    group: Option<String>,
    filter: pb::AuditFilter,
    limit: u32,
    begun_at: Instant,
    /// Sequence of the last record that was looked at.
    searched: u64,
    /// Records that fit, the newest first.
    records: Vec<pb::AuditRecord>,
    pruned: Vec<pb::PrunedClass>,
}

/// Returns the searches of the console; `None` on a terminal.
pub(super) fn searches() -> Option<Arc<Searches>> {
    SEARCHES.try_with(Arc::clone).ok()
}

impl Searches {
    /// Runs work whose searches go on from these.
    pub(crate) fn around<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        SEARCHES.scope(Arc::clone(self), work)
    }

    /// Returns the newest records that fit.
    pub(super) async fn list(
        &self,
        client: &mut Client,
        filter: pb::AuditFilter,
        limit: u32,
    ) -> Result<pb::ListRecordsResponse, Failure> {
        // The head of an answer may be newer than its records, so the end is fixed before the search.
        let head = scan(client, pb::AuditFilter::default(), true, 1).await?.head;
        let end = head.as_ref().map_or(0, |head| head.length);
        let mut search = self.find(client.told().group.get().cloned(), filter, limit, end);
        if let Some(rest) = search.rest(end) {
            let found = scan(client, rest, true, limit).await?;
            search.pruned.extend(found.pruned);
            search.add(found.records, end);
        }
        let (records, pruned) = (search.records.clone(), search.pruned.clone());
        self.keep(search);
        Ok(pb::ListRecordsResponse { records, head, pruned, ..Default::default() })
    }

    /// Returns the kept search, or a new one. A log that ends before the searched part is another log.
    fn find(&self, group: Option<String>, filter: pb::AuditFilter, limit: u32, end: u64) -> Search {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let same = kept
            .iter()
            .find(|one| one.group == group && one.filter == filter && one.limit == limit);
        let usable = same.filter(|one| one.searched <= end && one.begun_at.elapsed() < KEPT_FOR);
        let begun_at = Instant::now();
        usable.cloned().unwrap_or(Search {
            group,
            filter,
            limit,
            begun_at,
            searched: 0,
            records: Vec::new(),
            pruned: Vec::new(),
        })
    }

    fn keep(&self, search: Search) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|one| {
            one.group != search.group || one.filter != search.filter || one.limit != search.limit
        });
        kept.push_front(search);
        kept.truncate(MOST_SEARCHES);
    }
}

impl Search {
    /// Returns the filter for what is left to search up to `end`; `None` if nothing is.
    fn rest(&self, end: u64) -> Option<pb::AuditFilter> {
        let first = self.filter.first_sequence.unwrap_or(0).max(self.searched + 1);
        let last = self.filter.last_sequence.unwrap_or(end).min(end);
        let (first_sequence, last_sequence) = (Some(first), Some(last));
        (first <= last).then(|| pb::AuditFilter {
            first_sequence,
            last_sequence,
            ..self.filter.clone()
        })
    }

    fn add(&mut self, mut newer: Vec<pb::AuditRecord>, end: u64) {
        newer.append(&mut self.records);
        newer.truncate(self.limit as usize);
        (self.records, self.searched) = (newer, end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a log of `end` records for each tenth; returns the records that were read, and those that were found.
    fn search(searches: &Searches, service: &str, end: u64) -> (u64, Vec<u64>) {
        let filter = pb::AuditFilter { service: service.to_owned(), ..Default::default() };
        let (mut search, mut read) = (searches.find(None, filter, 3, end), 0);
        if let Some(rest) = search.rest(end) {
            let (first, last) = (rest.first_sequence(), rest.last_sequence());
            let found = (first..=last).rev().filter(|sequence| sequence % 10 == 0).take(3);
            let found = found.map(|sequence| pb::AuditRecord { sequence, ..Default::default() });
            search.add(found.collect(), end);
            read = last + 1 - first;
        }
        let found = search.records.iter().map(|record| record.sequence).collect();
        searches.keep(search);
        (read, found)
    }

    #[test]
    fn a_repeated_search_reads_only_new_records_and_finds_the_same() {
        let searches = Searches::default();
        assert_eq!(search(&searches, "shop", 29), (29, vec![20, 10]));
        assert_eq!(search(&searches, "shop", 29), (0, vec![20, 10]));
        assert_eq!(search(&searches, "shop", 40), (11, vec![40, 30, 20]));
        assert_eq!(search(&searches, "web", 40).0, 40, "another filter");
        assert_eq!(search(&searches, "shop", 15), (15, vec![10]), "a shorter log");
        for other in 0..MOST_SEARCHES {
            search(&searches, &other.to_string(), 15);
        }
        assert_eq!(search(&searches, "shop", 15).0, 15, "it was dropped");
    }

    #[test]
    fn groups_share_no_search() {
        let searches = Searches::default();
        let find = |group: Option<&str>| {
            searches.find(group.map(str::to_owned), pb::AuditFilter::default(), 2, 9)
        };
        searches.keep(Search { searched: 9, ..find(None) });
        searches.keep(Search { searched: 4, ..find(Some("eu")) });
        assert_eq!([None, Some("eu"), Some("us")].map(|group| find(group).searched), [9, 4, 0]);
    }
}

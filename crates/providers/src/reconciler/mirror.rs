//! What is known about the provider's zone, from scans, lookups and accepted writes.
//!
//! The fence is read before other records, and every write requires that it is unchanged. An
//! accepted write therefore proves that no other leader has written since those records were read.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::DnsName;
use tokio::time::Instant;

use crate::api::{Cursor, Failure, MOST_RECORDS, Page};
use crate::records::{Change, Kind, Record, Zone};

#[derive(Default)]
pub(super) struct ZoneMirror {
    pub(super) zone: Zone,
    /// Until there is one, only names that were looked up are known.
    pub(super) last_scan: Option<CompletedScan>,
    scan: Option<Scan>,
    /// The names whose state does not follow from `last_scan`.
    exceptions: BTreeMap<DnsName, RecordFreshness>,
}

/// Whether the records at a name are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RecordFreshness {
    Current,
    Unread,
    /// Unread, and a lookup is of no use.
    NeedsScan,
}

#[derive(Clone, Copy)]
pub(super) struct CompletedScan {
    pub(super) started_at: Instant,
    pub(super) ended_at: Instant,
    pub(super) pages: usize,
}

/// A listing in progress.
struct Scan {
    zone: Zone,
    cursor: Cursor,
    pages: usize,
    records: usize,
    started_at: Instant,
    requested_at: Instant,
    /// Number of requests for the current page.
    attempts: u32,
    /// The sets that were written or looked up since the start, and may be newer than their pages.
    newer: BTreeMap<(DnsName, Kind), Change>,
    /// The names that may have changed after their pages were read.
    invalidated: BTreeSet<DnsName>,
}

impl ZoneMirror {
    pub(super) fn record_freshness(&self, name: &DnsName) -> RecordFreshness {
        let usual = if self.last_scan.is_some() {
            RecordFreshness::Current
        } else {
            RecordFreshness::Unread
        };
        self.exceptions.get(name).copied().unwrap_or(usual)
    }

    pub(super) fn is_current(&self, name: &DnsName) -> bool {
        self.record_freshness(name) == RecordFreshness::Current
    }

    /// Requires that a name is read again.
    pub(super) fn invalidate(&mut self, name: &DnsName) {
        self.exceptions.insert(name.clone(), RecordFreshness::Unread);
        if let Some(scan) = &mut self.scan {
            scan.invalidated.insert(name.clone());
        }
    }

    /// Disregards lookups of a name until the next scan is complete.
    pub(super) fn defer_to_next_scan(&mut self, name: &DnsName) {
        if let Some(scan) = &mut self.scan {
            scan.newer.retain(|(other, _), _| other != name);
        }
        self.exceptions.insert(name.clone(), RecordFreshness::NeedsScan);
    }

    /// Undoes [`Self::defer_to_next_scan`].
    pub(super) fn cancel_lookup_deferral(&mut self, name: &DnsName) {
        if self.record_freshness(name) == RecordFreshness::NeedsScan {
            self.exceptions.insert(name.clone(), RecordFreshness::Unread);
        }
    }

    /// Stores the result of a lookup. Types that Holdfast never writes are only removed by scans.
    pub(super) fn replace(&mut self, name: &DnsName, records: &[Record]) {
        let mut found = Zone::default();
        for record in records.iter().filter(|record| record.name == *name) {
            found.add(record.clone());
        }
        let mut kinds = found.kinds_at(name);
        kinds.extend(Kind::MANAGED);
        kinds.insert(Kind::Txt);
        for kind in kinds {
            let after = found.get(name, kind).cloned();
            self.apply(Change { name: name.clone(), kind, before: None, after });
        }
        self.exceptions.insert(name.clone(), RecordFreshness::Current);
        if let Some(scan) = &mut self.scan {
            scan.invalidated.remove(name);
        }
    }

    /// Stores an accepted change.
    pub(super) fn apply(&mut self, change: Change) {
        if let Some(scan) = &mut self.scan {
            scan.newer.insert((change.name.clone(), change.kind), change.clone());
        }
        self.zone.apply(change);
    }

    /// Returns when the scan in progress requested its last page.
    pub(super) fn last_page_request_time(&self) -> Option<Instant> {
        self.scan.as_ref().map(|scan| scan.requested_at)
    }

    pub(super) fn page_attempts(&self) -> u32 {
        self.scan.as_ref().map_or(0, |scan| scan.attempts)
    }

    pub(super) fn pages_read(&self) -> usize {
        self.scan.as_ref().map_or(0, |scan| scan.pages)
    }

    /// Returns the cursor of the next page, and starts a scan if none is in progress.
    pub(super) fn request_page(&mut self, now: Instant) -> Cursor {
        if self.pages_read() == 0 {
            self.scan = None;
        }
        let scan = self.scan.get_or_insert_with(|| Scan {
            zone: Zone::default(),
            cursor: Cursor::new(),
            pages: 0,
            records: 0,
            started_at: now,
            requested_at: now,
            attempts: 0,
            newer: BTreeMap::new(),
            invalidated: BTreeSet::new(),
        });
        scan.requested_at = now;
        scan.attempts += 1;
        scan.cursor.clone()
    }

    /// Ends the scan in progress. A page that still arrives is ignored.
    pub(super) fn abandon_scan(&mut self) {
        self.scan = None;
    }

    /// Adds a page, and returns `true` if it completes the scan. An error ends the scan.
    pub(super) fn add_page(&mut self, page: Page, apex: &DnsName) -> Result<bool, Failure> {
        let Some(mut scan) = self.scan.take() else { return Ok(false) };
        scan.pages += 1;
        scan.records += page.records.len().max(1);
        if scan.records > MOST_RECORDS {
            return Err(Failure::too_many_records());
        }
        for record in page.records {
            if !record.name.is_within(apex) {
                let name = record.name;
                return Err(Failure::failed(format!(
                    "the provider lists {name}, which is not in {apex}; check `zone` and `zone_id`"
                )));
            }
            scan.zone.add(record);
        }
        if !page.next.is_empty() {
            self.scan = Some(Scan { cursor: page.next, attempts: 0, ..scan });
            return Ok(false);
        }
        let Scan { mut zone, newer, invalidated, started_at, pages, .. } = scan;
        newer.into_values().for_each(|change| zone.apply(change));
        self.zone = zone;
        self.exceptions =
            invalidated.into_iter().map(|name| (name, RecordFreshness::Unread)).collect();
        self.last_scan = Some(CompletedScan { started_at, ended_at: Instant::now(), pages });
        Ok(true)
    }
}

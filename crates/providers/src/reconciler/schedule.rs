//! Decides which request comes next, and learns from its result. It does no I/O.
//!
//! In order of priority: a read without which nothing can be written, changes to owned names, new
//! names, the scan for drift, and names that the provider has rejected before. A scan continues
//! across accepted writes, and gets a turn after every few of them.
//!
//! A write that may still be on its way, such as a former leader's or one that timed out, would
//! succeed as long as the fence is unchanged. So the fence is advanced after each such event, even
//! if every name is in sync.
//!
//! No error code shows reliably whether a name or the provider is at fault. So every failed batch is
//! halved, and a write of the fence alone tells the two apart.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_ops::resource::DnsProvider;
use holdfast_types::DnsName;
use tokio::time::Instant;

use crate::api::{Cursor, Failure, FailureKind, Limits, MOST_RECORDS, Page};
use crate::desired::Desired;
use crate::ownership::Owner;
use crate::plan::Plan;
use crate::records::{Change, Kind, Zone};
use crate::status::{NameState, NameStatus, Status};

const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Greatest age of the scan by which a name counts as free.
const FRESH: Duration = Duration::from_secs(60);
/// Time after which a new name shares a batch with failovers, whose write it could spoil.
const CLAIM_PATIENCE: Duration = Duration::from_secs(10);
/// Most writes that go before a page that is due.
const MOST_OVERTAKES: u32 = 4;
/// How often a slow read checks whether a paused write is due.
const RECHECK: Duration = Duration::from_millis(500);

pub(super) enum Step {
    Wait(Instant),
    Read(Cursor),
    Write(Batch),
}

/// One transaction: the fence, then all changes of these names.
pub(super) struct Batch {
    names: Vec<DnsName>,
    pub(super) changes: Vec<Change>,
}

/// A series of failures.
struct Trouble {
    since: Instant,
    count: u32,
    retry_at: Instant,
    why: String,
}

impl Trouble {
    fn extend(series: &mut Option<Self>, why: String, now: Instant) {
        let (since, count) = series.as_ref().map_or((now, 0), |it| (it.since, it.count));
        let pause = FIRST_PAUSE.saturating_mul(1 << count.min(16)).min(LONGEST_PAUSE);
        *series = Some(Self { since, count: count.saturating_add(1), retry_at: now + pause, why });
    }
}

/// A name that is out of sync or has a note.
struct Entry {
    plan: Plan,
    /// Since when it has been behind.
    since: Instant,
    /// Most names in its next batch. Failures halve it, until the culprit is alone.
    company: usize,
    /// Failures of batches that had only this name.
    rejections: Option<Trouble>,
}

/// A listing in progress.
struct Scan {
    zone: Zone,
    records: usize,
    cursor: Cursor,
    started_at: Instant,
    awaits_page: bool,
    /// The last accepted change of each set since the start, which the pages may lack.
    written: BTreeMap<(DnsName, Kind), Change>,
    /// `true` if a write may have moved records from later pages to earlier ones.
    is_shifted: bool,
}

pub(super) struct Schedule<'a> {
    spec: &'a DnsProvider,
    owner: Owner,
    limits: Limits,
    desired: Desired,
    entries: BTreeMap<DnsName, Entry>,
    zone: Option<Zone>,
    scan: Option<Scan>,
    /// Start and end of the last complete scan.
    scanned: Option<(Instant, Instant)>,
    scan_at: Instant,
    /// Number of writes that have gone before the page that is due.
    overtakes: u32,
    /// `true` if `zone` is too doubtful for a write.
    must_read: bool,
    must_fence: bool,
    /// `true` if the next write is the fence alone, to learn whether any write can succeed.
    must_test_fence: bool,
    /// The earliest time of the next request.
    request_at: Instant,
    reads: Option<Trouble>,
    writes: Option<Trouble>,
    drift: u64,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(spec: &'a DnsProvider, owner: Owner, limits: Limits) -> Self {
        let now = Instant::now();
        Self {
            spec,
            owner,
            limits,
            desired: Desired::default(),
            entries: BTreeMap::new(),
            zone: None,
            scan: None,
            scanned: None,
            scan_at: now,
            overtakes: 0,
            must_read: true,
            must_fence: true,
            must_test_fence: false,
            request_at: now,
            reads: None,
            writes: None,
            drift: 0,
        }
    }

    pub(super) fn follow(&mut self, newest: Desired) {
        let before = std::mem::replace(&mut self.desired, newest).names;
        let names = self.desired.names.clone();
        for (name, ..) in before.differences(&names) {
            if let Some(entry) = self.entries.get_mut(name) {
                // The provider may accept the new records.
                entry.rejections = None;
            }
            self.plan(name);
        }
    }

    fn plan(&mut self, name: &DnsName) {
        let former = self.entries.remove(name).filter(|entry| entry.plan.state.is_behind());
        let zone = self.zone.as_ref();
        let plan = match self.desired.names.get(name) {
            Some(target) => Plan::of(self.spec, &self.owner, zone, name, target),
            None if zone.is_some_and(|it| self.owner.owns(it, name)) => Plan::orphaned(name),
            None => return,
        };
        let entry = match former {
            _ if plan.state == NameState::InSync && plan.note.is_empty() => return,
            Some(former) if plan.state.is_behind() => Entry { plan, ..former },
            _ => Entry { plan, since: Instant::now(), company: usize::MAX, rejections: None },
        };
        self.entries.insert(name.clone(), entry);
    }

    pub(super) fn next(&mut self, now: Instant) -> Step {
        if now < self.request_at {
            return Step::Wait(self.request_at);
        }
        let read_at = self.read_at(now);
        let may_retry = || now < read_at && self.writable(now).next().is_some();
        let is_page_due = read_at <= now && !self.awaits_page();
        let yields = is_page_due && self.overtakes >= MOST_OVERTAKES && !self.must_fence;
        if !yields && self.has_urgent_write(now) || self.may_write(now) && may_retry() {
            match self.batch(now) {
                Ok(batch) => {
                    self.overtakes = self.overtakes.saturating_add(is_page_due.into());
                    if self.must_fence {
                        // An unknown write may have landed between its pages.
                        self.scan = None;
                    }
                    return Step::Write(batch);
                }
                Err(why) => {
                    self.must_read = true;
                    self.write_failed(why, now);
                    return Step::Wait(now);
                }
            }
        }
        if self.awaits_page() {
            return Step::Wait(now + RECHECK);
        }
        if now < read_at {
            let rejections = self.entries.values().filter_map(|entry| entry.rejections.as_ref());
            let retries = rejections.chain(&self.writes).map(|trouble| trouble.retry_at);
            return Step::Wait(retries.filter(|at| *at > now).fold(read_at, Instant::min));
        }
        (self.request_at, self.overtakes) = (now + self.limits.gap, 0);
        let scan = self.scan.get_or_insert_with(|| Scan::new(now));
        scan.awaits_page = true;
        Step::Read(scan.cursor.clone())
    }

    /// Returns `true` if a page has been requested, and is still wanted.
    pub(super) fn awaits_page(&self) -> bool {
        self.scan.as_ref().is_some_and(|scan| scan.awaits_page)
    }

    /// Returns the time at which the next page is due.
    fn read_at(&self, now: Instant) -> Instant {
        let awaits_scan = |entry: &Entry| entry.plan.claims && !self.may_claim(entry, now);
        let is_awaited = !self.spec.dry_run && self.entries.values().any(awaits_scan);
        let due = match &self.writes {
            _ if self.scan.is_some() => now,
            // The read is only of use just before the next write.
            Some(writes) if self.must_read => writes.retry_at.min(self.scan_at),
            _ if self.must_read || is_awaited => now,
            _ => self.scan_at,
        };
        self.reads.as_ref().map_or(due, |trouble| due.max(trouble.retry_at))
    }

    /// Not every provider can make a write depend on the absence of records.
    fn may_claim(&self, entry: &Entry, now: Instant) -> bool {
        self.limits.checks_absence
            || self.scanned.is_some_and(|(start, end)| entry.since <= start && now < end + FRESH)
    }

    fn may_write(&self, now: Instant) -> bool {
        !self.spec.dry_run
            && !self.must_read
            && self.writes.as_ref().is_none_or(|trouble| trouble.retry_at <= now)
    }

    fn writable(&self, now: Instant) -> impl Iterator<Item = (&DnsName, &Entry)> {
        self.entries.iter().filter(move |(_, entry)| {
            !entry.plan.changes.is_empty()
                && (!entry.plan.claims || self.may_claim(entry, now))
                && entry.rejections.as_ref().is_none_or(|trouble| trouble.retry_at <= now)
        })
    }

    /// Returns `true` if a write must not wait for a scan.
    fn has_urgent_write(&self, now: Instant) -> bool {
        self.may_write(now)
            && (self.must_fence || self.writable(now).any(|(_, entry)| entry.rejections.is_none()))
    }

    /// Errors: the zone was written from a later position.
    fn batch(&self, now: Instant) -> Result<Batch, String> {
        let zone = self.zone.as_ref().ok_or("the zone has not been read yet")?;
        let fence = self.owner.advance(zone, self.desired.position)?;
        // The creation of the first fence is itself unfenced, so it carries no records.
        let is_fenced = fence.before.is_some() && !self.must_test_fence;
        let rank = |it: &Entry| (it.rejections.is_some(), it.plan.claims, Reverse(it.company));
        let candidates = || {
            let is_ready = |entry: &Entry| !self.must_fence || entry.rejections.is_none();
            self.writable(now).filter(move |(_, entry)| is_fenced && is_ready(entry))
        };
        let best = candidates().map(|(_, entry)| rank(entry)).min();
        let mut size = fence.size();
        let mut batch = Batch { names: Vec::new(), changes: vec![fence] };
        let is_overdue = |entry: &Entry| {
            best == Some((false, false, Reverse(usize::MAX)))
                && rank(entry) == (false, true, Reverse(usize::MAX))
                && entry.since + CLAIM_PATIENCE <= now
        };
        let first = candidates().filter(|(_, entry)| Some(rank(entry)) == best);
        for (name, entry) in first.chain(candidates().filter(|(_, entry)| is_overdue(entry))) {
            size += entry.plan.changes.iter().map(Change::size).sum::<usize>();
            let is_full = size > self.limits.records || batch.names.len() >= entry.company;
            if is_full && !batch.names.is_empty() {
                break;
            }
            batch.names.push(name.clone());
            batch.changes.extend(entry.plan.changes.iter().cloned());
            if entry.plan.claims && self.limits.checks_absence {
                batch.changes.extend(entry.plan.conditions(&self.spec.zone, zone, name));
            }
        }
        Ok(batch)
    }

    pub(super) fn written(&mut self, batch: Batch, result: Result<(), Failure>) {
        let now = Instant::now();
        self.request_at = now + self.limits.gap;
        let Err(Failure { kind, why }) = result else { return self.accepted(batch, now) };
        (self.must_fence, self.scan) = (true, None);
        if let FailureKind::Throttled(pause) = kind {
            self.request_at = self.request_at.max(now + pause);
            return self.write_failed(why, now);
        }
        // If the failed write was applied after all, the fence alone fails too, which forces a read.
        if self.is_retry(&batch) {
            self.must_test_fence = true;
        } else {
            self.must_read = true;
        }
        if batch.names.is_empty() {
            self.rejoin_batches();
            return self.write_failed(why, now);
        }
        tracing::warn!(zone = %self.spec.zone, why, "a batch failed at a DNS provider");
        for name in &batch.names {
            let Some(entry) = self.entries.get_mut(name) else { continue };
            // The first rejection may only mean that the zone had changed since it was read.
            if entry.company == 1 {
                Trouble::extend(&mut entry.rejections, why.clone(), now);
            }
            entry.company = batch.names.len().div_ceil(2);
        }
    }

    /// Undoes the halving, except for names that have failed before and after an accepted fence.
    fn rejoin_batches(&mut self) {
        for entry in self.entries.values_mut() {
            if entry.rejections.as_ref().is_none_or(|trouble| trouble.count == 1) {
                (entry.company, entry.rejections) = (usize::MAX, None);
            }
        }
    }

    /// Returns `true` if the zone has already been read because these names failed.
    fn is_retry(&self, batch: &Batch) -> bool {
        let entry = batch.names.first().and_then(|name| self.entries.get(name));
        entry.is_some_and(|entry| entry.company != usize::MAX)
    }

    fn accepted(&mut self, batch: Batch, now: Instant) {
        if batch.changes.first().is_some_and(|fence| fence.before.is_none()) {
            // Another leader may have created a fence too. The pause grows if it never shows up.
            self.must_read = true;
            let why = "the new fence record is not listed yet; check `zone` and `zone_id`";
            return Trouble::extend(&mut self.writes, why.into(), now);
        }
        if std::mem::take(&mut self.must_fence) {
            // The pages of the last scan may straddle another write.
            self.scan_at = now;
        }
        (self.must_test_fence, self.writes) = (false, None);
        for change in batch.changes.into_iter().filter(|change| !change.is_condition()) {
            if change.name != self.owner.fence {
                tracing::info!(%change, "a DNS provider accepted a change");
            }
            if let Some(scan) = &mut self.scan {
                scan.is_shifted |= self.limits.pages_by_offset && change.shrinks();
                scan.written.insert((change.name.clone(), change.kind), change.clone());
            }
            self.zone.get_or_insert_default().apply(change);
        }
        for name in &batch.names {
            self.plan(name);
        }
    }

    fn write_failed(&mut self, why: String, now: Instant) {
        tracing::warn!(zone = %self.spec.zone, why, "cannot write to a DNS provider");
        Trouble::extend(&mut self.writes, why, now);
    }

    pub(super) fn read(&mut self, result: Result<Page, Failure>) {
        let now = Instant::now();
        let Some(mut scan) = self.scan.take() else { return };
        scan.awaits_page = false;
        if result.is_ok() && scan.is_shifted && !scan.cursor.is_empty() {
            // A record that was skipped would be taken for absent, so the scan starts again.
            return;
        }
        match result.and_then(|page| scan.add(page, &self.spec.zone)) {
            Ok(true) => self.scanned(scan, now),
            Ok(false) => self.scan = Some(scan),
            Err(Failure { kind, why }) => {
                tracing::warn!(zone = %self.spec.zone, why, "cannot read from a DNS provider");
                Trouble::extend(&mut self.reads, why, now);
                if let FailureKind::Throttled(pause) = kind {
                    self.request_at = self.request_at.max(now + pause);
                    self.scan = Some(scan);
                }
            }
        }
    }

    fn scanned(&mut self, mut scan: Scan, now: Instant) {
        for change in std::mem::take(&mut scan.written).into_values() {
            scan.zone.apply(change);
        }
        let known = self.zone.as_ref().and_then(|zone| self.owner.fence_in(zone));
        let found = self.owner.fence_in(&scan.zone);
        let is_same_fence = known.zip(found).is_some_and(|(known, found)| known.matches(found));
        self.must_fence |= !is_same_fence;
        let is_unwanted = |name: &DnsName| !self.desired.names.contains_key(name);
        let known = self.entries.keys().cloned();
        let unwanted: Vec<_> = Owner::marked(&scan.zone).chain(known).filter(is_unwanted).collect();
        self.zone = Some(scan.zone);
        for name in &unwanted {
            self.plan(name);
        }
        self.scanned = Some((scan.started_at, now));
        self.scan_at = now + self.spec.scan_interval();
        (self.must_read, self.reads) = (false, None);
        for name in self.desired.names.clone().keys() {
            let was_behind = self.is_behind(name);
            self.plan(name);
            if is_same_fence && !was_behind && self.is_behind(name) {
                self.drift += 1;
                tracing::warn!(%name, "records at a DNS provider were changed outside Holdfast");
            }
        }
    }

    fn is_behind(&self, name: &DnsName) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.plan.state.is_behind())
    }

    pub(super) fn status(&self) -> Status {
        let last = [NameState::Orphaned, NameState::InSync];
        let others = || self.entries.iter().filter(|(_, it)| !last.contains(&it.plan.state));
        let with = |state| self.entries.iter().filter(move |(_, it)| it.plan.state == state);
        let listed = others().chain(last.into_iter().flat_map(with));
        let troubles = || self.reads.iter().chain(&self.writes);
        let behind = self.entries.values().filter(|entry| entry.plan.state.is_behind());
        let since = behind.map(|entry| entry.since).chain(troubles().map(|it| it.since)).min();
        let unsynced = others().count();
        Status {
            in_sync: self.desired.names.len() - unsynced,
            out_of_sync: unsynced + with(NameState::Orphaned).count(),
            behind_since: since.filter(|_| !self.spec.dry_run),
            problem: troubles().next().map(|trouble| trouble.why.clone()),
            scanned_at: self.scanned.map(|(_, end)| end),
            drift: self.drift,
            names: listed.take(Status::MOST_NAMES).map(|(name, it)| it.status(name)).collect(),
        }
    }
}

impl Entry {
    fn status(&self, name: &DnsName) -> NameStatus {
        let note = self.rejections.as_ref().map_or(&self.plan.note, |trouble| &trouble.why).clone();
        let changes = self.plan.changes.iter().map(ToString::to_string).collect();
        NameStatus { name: name.clone(), state: self.plan.state, note, changes }
    }
}

impl Scan {
    fn new(started_at: Instant) -> Self {
        Self {
            zone: Zone::default(),
            records: 0,
            cursor: Vec::new(),
            started_at,
            awaits_page: false,
            written: BTreeMap::new(),
            is_shifted: false,
        }
    }

    /// Adds a page, and returns `true` if it was the last one.
    fn add(&mut self, page: Page, apex: &DnsName) -> Result<bool, Failure> {
        self.records += page.records.len().max(1);
        if self.records > MOST_RECORDS {
            return Err(Failure::too_many_records());
        }
        for record in page.records {
            if !record.name.is_within(apex) {
                let name = record.name;
                return Err(Failure::failed(format!(
                    "it lists {name}, which is not in {apex}; check `zone` and `zone_id`"
                )));
            }
            self.zone.add(record);
        }
        self.cursor = page.next;
        Ok(self.cursor.is_empty())
    }
}

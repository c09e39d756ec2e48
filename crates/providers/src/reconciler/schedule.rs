//! Chooses the next request.
//!
//! In order of priority:
//!
//! 1. a lookup of the fence, without which nothing can be written;
//! 2. lookups and writes of failovers, in tier order;
//! 3. other writes: TTLs, drift, new names, and the fence alone;
//! 4. the next page of a scan, which also gets a turn after every few other requests;
//! 5. permission checks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_ops::resource::{DnsProvider, DnsProviderType};
use holdfast_types::DnsName;
use holdfast_types::shared_map::SharedMap;
use tokio::time::Instant;

use super::backlog::{DeliveryProgress, Entry, name_and_ownership_marker};
use super::mirror::{RecordFreshness, ZoneMirror};
use super::pace::{Backoff, RateLimiter};
use super::permissions::PermissionChecks;
use crate::api::{Cursor, Failure, Limits, listing_order};
use crate::delivery::Outcome;
use crate::desired::Desired;
use crate::ownership::Owner;
use crate::records::{Change, Kind, RecordSet};

/// Greatest age of the scan by which a name counts as free.
const MAX_SCAN_AGE: Duration = Duration::from_secs(60);
/// Time after which a new name shares a batch with failovers, whose write it could spoil.
const CLAIM_DELAY: Duration = Duration::from_secs(10);
/// Most successful requests that go before a page that is due.
const MAX_REQUESTS_BEFORE_PAGE: u32 = 4;
/// Number of consecutive failures after which another approach is tried.
pub(super) const ATTEMPTS: u32 = 3;
/// So many of the most urgent names are looked up, even if a scan might be faster.
const MIN_URGENT_LOOKUPS: usize = 2;
/// Most lookups that go before a scan whose remaining length is unknown.
const MAX_SPECULATIVE_LOOKUPS: usize = 16;
/// Most lookups for one tier while other tiers wait for the scan.
const MAX_TIER_LOOKUPS: usize = 8;
/// Most lookups whose names wait to share a batch while scans fail.
const MAX_UNWRITTEN_LOOKUPS: usize = 16;
/// Time without a page after which no name waits for the scan.
const STALLED_AFTER: Duration = Duration::from_secs(3);

pub(super) enum Step {
    Wait(Instant),
    Lookup(Vec<DnsName>),
    Write(Batch),
    List(Cursor),
    Check(Vec<(DnsName, Kind)>),
}

/// One transaction: the fence, then all changes of these names.
pub(super) struct Batch {
    pub(super) names: Vec<DnsName>,
    pub(super) changes: Vec<Change>,
}

/// What is known about the fence.
#[derive(Default)]
pub(super) struct FenceRecordState {
    /// The record as it was last read or written.
    pub(super) record: Option<RecordSet>,
    /// `true` if this reconciler has advanced it, and no earlier write can still succeed.
    pub(super) is_held: bool,
    /// `true` if it is to be written, to find out whether writing is still permitted.
    pub(super) needs_test: bool,
    /// `true` if a write without a clear result may have advanced it since it was read.
    pub(super) may_have_advanced: bool,
    /// The values of such writes, of which at most one can succeed.
    pub(super) unconfirmed_values: BTreeSet<String>,
    /// The names of such writes, each with its last failure.
    pub(super) unconfirmed_names: BTreeMap<DnsName, Failure>,
}

/// The state of a reconciler.
pub(super) struct Schedule<'a> {
    pub(super) spec: &'a DnsProvider,
    pub(super) owner: Owner,
    pub(super) limits: Limits,
    pub(super) desired: Desired,
    pub(super) mirror: ZoneMirror,
    pub(super) fence: FenceRecordState,
    pub(super) entries: BTreeMap<DnsName, Entry>,
    pub(super) progress: BTreeMap<DnsName, DeliveryProgress>,
    pub(super) outcomes: SharedMap<DnsName, Outcome>,
    pub(super) permissions: PermissionChecks,
    /// Whether each name at Cloudflare was proxied when it last had records.
    pub(super) proxied: BTreeMap<DnsName, bool>,
    /// The names of a failed batch. They are at fault if a write of the fence alone succeeds.
    pub(super) suspects: Option<(Vec<DnsName>, Failure)>,
    pub(super) scan_at: Instant,
    /// `true` if another leader may have written between the pages of the last scan.
    pub(super) may_scan_be_inconsistent: bool,
    /// Number of successful requests since the last page was requested.
    pub(super) overtakes: u32,
    pub(super) drift: u64,
    pub(super) pace: RateLimiter,
    pub(super) writes: Backoff,
    pub(super) lookups: Backoff,
    pub(super) pages: Backoff,
    pub(super) checks: Backoff,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(spec: &'a DnsProvider, owner: Owner, limits: Limits) -> Self {
        let now = Instant::now();
        Self {
            spec,
            owner,
            limits,
            desired: Desired::default(),
            mirror: ZoneMirror::default(),
            fence: FenceRecordState::default(),
            entries: BTreeMap::new(),
            progress: BTreeMap::new(),
            outcomes: SharedMap::new(),
            permissions: PermissionChecks::default(),
            proxied: BTreeMap::new(),
            suspects: None,
            scan_at: now,
            may_scan_be_inconsistent: false,
            overtakes: 0,
            drift: 0,
            pace: RateLimiter::new(limits.gap, now),
            writes: Backoff::default(),
            lookups: Backoff::default(),
            pages: Backoff::default(),
            checks: Backoff::default(),
        }
    }

    /// Returns the next step. `is_idle` says that no background request is in progress.
    pub(super) fn next(&mut self, now: Instant, is_idle: bool) -> Step {
        if now < self.pace.next_urgent_request_time() {
            return Step::Wait(self.pace.next_urgent_request_time());
        }
        let Some(request) = self.choose_step(now, is_idle) else {
            return Step::Wait(self.next_event_time(now));
        };
        self.pace.count_request(now);
        request
    }

    fn choose_step(&mut self, now: Instant, is_idle: bool) -> Option<Step> {
        let lookup = self.next_lookup(now);
        let is_page_due = is_idle && self.is_page_due(now, lookup.is_some());
        let is_reading_failovers =
            lookup.as_ref().is_some_and(|name| self.is_lookup_faster_than_scan(name));
        if !is_page_due || is_reading_failovers {
            self.overtakes = 0;
        }
        if self.overtakes < MAX_REQUESTS_BEFORE_PAGE {
            if let Some(request) = self.urgent_request(now, lookup) {
                return Some(request);
            }
            if now < self.pace.next_background_request_time() {
                return None;
            }
        }
        if is_page_due {
            self.overtakes = 0;
            return Some(Step::List(self.mirror.request_page(now)));
        }
        let can_write = self.fence.is_held && self.writes.count() == 0;
        (is_idle && can_write && self.checks.is_over(now) && self.permissions.has_pending_checks())
            .then(|| Step::Check(self.next_permission_check()))
    }

    fn next_permission_check(&mut self) -> Vec<(DnsName, Kind)> {
        if self.spec.r#type == DnsProviderType::Cloudflare {
            // A token covers the whole zone, so one check without sets stands for all names.
            self.permissions.next_record_sets_to_check(usize::MAX);
            return Vec::new();
        }
        self.permissions.next_record_sets_to_check(self.limits.records)
    }

    /// Returns the next time at which [`Self::choose_step`] may decide otherwise.
    fn next_event_time(&self, now: Instant) -> Instant {
        let requests = [&self.writes, &self.lookups, &self.pages, &self.checks];
        let backoffs = self.entries.values().map(|entry| &entry.failures).chain(requests);
        backoffs
            .filter_map(Backoff::retry_at)
            .chain([self.scan_at, self.pace.next_background_request_time()])
            .chain(self.mirror.last_page_request_time().map(|at| at + STALLED_AFTER))
            .filter(|at| *at > now)
            .fold(now + self.spec.scan_interval(), Instant::min)
    }

    fn is_page_due(&self, now: Instant, has_lookup: bool) -> bool {
        if !self.pages.is_over(now) {
            return false;
        }
        let relies_on_lookups = has_lookup && self.lookups.count() < ATTEMPTS;
        if !self.mirror.is_current(&self.owner.fence) && self.writes.is_over(now) {
            return !relies_on_lookups;
        }
        let awaits_scan = |entry: &Entry| {
            entry.needs_provider_read() && !relies_on_lookups
                || entry.plan.claims && !self.spec.dry_run && !self.may_claim(entry, now)
        };
        self.scan_at <= now
            || self.mirror.last_scan.is_none()
            || self.mirror.last_page_request_time().is_some()
            || self.entries.values().any(awaits_scan)
    }

    /// Returns the name to look up next; `None` if a scan would be faster.
    fn next_lookup(&self, now: Instant) -> Option<DnsName> {
        match self.mirror.record_freshness(&self.owner.fence) {
            _ if self.spec.dry_run => return None,
            RecordFreshness::Unread => return Some(self.owner.fence.clone()),
            RecordFreshness::Current if self.fence.record.is_some() => {}
            // Without a fence, every name is new and needs the scan.
            RecordFreshness::Current | RecordFreshness::NeedsScan => return None,
        }
        let waiting = self.entries.iter().filter(|(name, entry)| self.awaits_lookup(name, entry));
        let waiting: Vec<_> = waiting.map(|(name, it)| ((it.progress, it.tier), name)).collect();
        let (urgency, name) = *waiting
            .iter()
            .min_by(|one, other| one.0.cmp(&other.0).then_with(|| listing_order(one.1, other.1)))?;
        let most_urgent = waiting.iter().filter(|(other, _)| *other == urgency).count();
        let in_all_tiers =
            waiting.iter().filter(|((progress, _), _)| *progress == urgency.0).count();
        let pages = self.pages_left(now);
        let cost = self.limits.lookups_per_name;
        let is_faster = self.is_lookup_faster_than_scan(name)
            || in_all_tiers * cost <= pages
            || most_urgent * cost <= pages.min(MAX_TIER_LOOKUPS);
        (most_urgent <= MIN_URGENT_LOOKUPS || is_faster).then(|| name.clone())
    }

    pub(super) fn awaits_lookup(&self, name: &DnsName, entry: &Entry) -> bool {
        entry.needs_provider_read()
            && entry.progress != DeliveryProgress::Delivered
            && self.mirror.record_freshness(name) != RecordFreshness::NeedsScan
    }

    /// Returns `true` for a failover whose lookup reads ahead. Such lookups, in listing order, are
    /// a scan that skips every page without a failover, so their number needs no limit.
    fn is_lookup_faster_than_scan(&self, name: &DnsName) -> bool {
        self.limits.reads_ahead && self.progress.get(name) == Some(&DeliveryProgress::Moved)
    }

    fn is_scan_stalled(&self, now: Instant) -> bool {
        self.pages.count() >= ATTEMPTS
            || self.mirror.last_page_request_time().is_some_and(|at| at + STALLED_AFTER <= now)
    }

    /// Estimates the number of requests until a scan is complete.
    fn pages_left(&self, now: Instant) -> usize {
        if self.is_scan_stalled(now) {
            return usize::MAX;
        }
        let read = self.mirror.pages_read();
        if let Some(scan) = self.mirror.last_scan {
            return scan.pages.saturating_sub(read);
        }
        // Each name has a record and a marker. Beyond those, a long listing is likely to continue.
        let certain = 2 * self.desired.names.len() / self.limits.page;
        certain.saturating_sub(read).max(read.min(MAX_SPECULATIVE_LOOKUPS))
    }

    /// Returns the lookup or the write that is due.
    fn urgent_request(&mut self, now: Instant, lookup: Option<DnsName>) -> Option<Step> {
        if self.spec.dry_run || !self.writes.is_over(now) {
            return None;
        }
        let lookup = lookup.filter(|_| self.lookups.is_over(now));
        if !self.mirror.is_current(&self.owner.fence) {
            return lookup.map(|fence| Step::Lookup(vec![fence]));
        }
        if let Some(name) = lookup.filter(|name| self.must_look_up_before_writes(name, now)) {
            let unread =
                name_and_ownership_marker(&name).filter(|one| !self.mirror.is_current(one));
            return Some(Step::Lookup(unread.collect()));
        }
        // Only a scan shows that this is the right zone for a first fence.
        let may_write = self.fence.record.is_some() || self.mirror.last_scan.is_some();
        let needs_fence = !self.fence.is_held || self.fence.needs_test || self.suspects.is_some();
        if !may_write || !needs_fence && self.writable(now).next().is_none() {
            return None;
        }
        match self.owner.advance(&self.mirror.zone, self.desired.position) {
            Ok(fence) => Some(Step::Write(self.batch(fence, now))),
            Err(why) => {
                self.handle_fence_failure(Failure::failed(why));
                None
            }
        }
    }

    /// Returns `true` if writes wait for the lookup of a name, so that it can share their batch.
    fn must_look_up_before_writes(&self, name: &DnsName, now: Instant) -> bool {
        let Some(unread) = self.entries.get(name) else { return false };
        let is_failing = self.lookups.count() > 0;
        // A scan that is merely slow will soon fill the batch, and a write could restart it.
        let reads_singly = !self.limits.reads_ahead && self.pages.count() >= ATTEMPTS;
        let mut lookups = 0;
        let mut size = 0;
        for (_, entry) in self.writable(now).filter(|(_, entry)| entry.is_failover()) {
            let order = (entry.progress, entry.tier).cmp(&(unread.progress, unread.tier));
            if order.is_eq() {
                size += entry.plan.changes.iter().map(Change::size).sum::<usize>();
                lookups += self.limits.lookups_per_name;
            }
            let is_full =
                size >= self.limits.records || reads_singly && lookups >= MAX_UNWRITTEN_LOOKUPS;
            if is_failing || order.is_lt() || is_full {
                return false;
            }
        }
        true
    }

    /// Not every provider can make a write depend on the absence of records.
    fn may_claim(&self, entry: &Entry, now: Instant) -> bool {
        self.mirror.last_scan.is_some_and(|scan| {
            self.limits.checks_absence
                || entry.since <= scan.started_at && now < scan.ended_at + MAX_SCAN_AGE
        })
    }

    fn writable(&self, now: Instant) -> impl Iterator<Item = (&DnsName, &Entry)> {
        // Queries miss rare types, beside which a server would drop both addresses and CNAME.
        let defers_cnames = self.spec.r#type == DnsProviderType::Rfc2136
            && self.mirror.last_scan.is_none()
            && !self.is_scan_stalled(now);
        let is_deferred = move |change: &Change| {
            defers_cnames && change.kind == Kind::Cname && change.before.is_none()
        };
        self.entries.iter().filter(move |(_, entry)| {
            !entry.plan.changes.is_empty()
                && !entry.plan.changes.iter().any(is_deferred)
                && (!entry.plan.claims || self.may_claim(entry, now))
                && entry.failures.is_over(now)
                && (self.fence.is_held || entry.rejection().is_none())
        })
    }

    fn batch(&self, fence: Change, now: Instant) -> Batch {
        // The creation of the first fence is itself unfenced, so it carries no records.
        let is_alone = fence.before.is_none() || self.suspects.is_some();
        let mut size = fence.size();
        let mut batch = Batch { names: Vec::new(), changes: vec![fence] };
        if is_alone {
            return batch;
        }
        // Only names that are equally likely to fail share a batch.
        let risk = |entry: &Entry| {
            (entry.rejection().is_some(), entry.plan.claims && now < entry.since + CLAIM_DELAY)
        };
        let mut queue = BTreeMap::<_, Vec<_>>::new();
        for (name, entry) in self.writable(now) {
            let rank = (risk(entry), !entry.is_failover(), entry.tier, Reverse(entry.batch_limit));
            queue.entry(rank).or_default().push((name, entry));
        }
        let mut queue = queue.into_values().flatten().peekable();
        let first = queue.peek().map(|(_, entry)| (risk(entry), entry.batch_limit));
        for (name, entry) in queue.filter(|(_, it)| first == Some((risk(it), it.batch_limit))) {
            size += entry.plan.changes.iter().map(Change::size).sum::<usize>();
            let is_full = size > self.limits.records || batch.names.len() >= entry.batch_limit;
            if is_full && !batch.names.is_empty() {
                break;
            }
            batch.names.push(name.clone());
            batch.changes.extend(entry.plan.changes.iter().cloned());
            if entry.plan.claims && self.limits.checks_absence {
                let zone = &self.mirror.zone;
                batch.changes.extend(entry.plan.conditions(&self.spec.zone, zone, name));
            }
        }
        batch
    }
}

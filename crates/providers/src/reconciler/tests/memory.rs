//! A provider in memory, whose requests meet scripted faults.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use holdfast_types::DnsName;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, sleep};

use crate::api::{Cursor, Failure, FailureKind, Found, Limits, Page, Provider};
use crate::ownership::Owner;
use crate::records::{Change, Feature, Kind, Record};

pub(super) const GAP: Duration = Duration::from_millis(100);
/// Few, so that every listing has several pages.
const PER_PAGE: usize = 4;

/// What happens to one request.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    None,
    /// It gets no response. A write is applied after so many seconds.
    Late(u64),
    /// A write is applied, and applied again after so many seconds.
    Twice(u64),
    /// A write is applied, and the response is an error.
    Lost,
    /// It is refused, with a pause of so many seconds.
    Throttled(u64),
    /// It gets a server error, and has no effect.
    Error,
    /// It is never processed.
    Never,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// In the order of their names.
    pub(super) records: Vec<Record>,
    pub(super) write_faults: VecDeque<Fault>,
    pub(super) read_faults: VecDeque<Fault>,
    /// The time from reading a page to its response.
    pub(super) read_time: Duration,
    /// A name whose changes are rejected.
    pub(super) forbidden: Option<DnsName>,
    /// A name whose changes get no response.
    pub(super) hanging: Option<DnsName>,
    /// `true` if a write fails where it expects no set and finds one, as with RFC 2136.
    pub(super) checks_absence: bool,
    /// A name whose changes are dropped from a write, which then reports an error.
    pub(super) ignored: Option<DnsName>,
    pub(super) refuses_lookups: bool,
    pub(super) refuses_writes: bool,
    pub(super) fails_pages: bool,
    pub(super) fails_checks: bool,
    /// Makes a quarter of the requests fail.
    pub(super) flakiness: Option<ChaCha8Rng>,
    /// The limits of a real API, in place of small ones.
    pub(super) limits: Option<Limits>,
    /// The offset of each page that was returned.
    pub(super) pages: Vec<usize>,
    pub(super) requests: Vec<Instant>,
    pub(super) applied: Vec<Vec<Change>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Memory(Arc<Mutex<State>>);

pub(super) fn record(name: &DnsName, kind: Kind, ttl: u32, value: &str) -> Record {
    let (name, value) = (name.clone(), value.to_owned());
    Record { name, kind, ttl, value, handle: String::new(), feature: None }
}

fn is_internal(name: &DnsName) -> bool {
    name.as_str().starts_with("_holdfast")
}

impl State {
    fn range(&self, name: &DnsName) -> Range<usize> {
        let start = self.records.partition_point(|record| record.name < *name);
        start..self.records.partition_point(|record| record.name <= *name)
    }

    fn at(&self, name: &DnsName) -> &[Record] {
        &self.records[self.range(name)]
    }

    /// Returns a page from a name on. Each marker follows its name, as at Route 53.
    fn page_from(&self, name: &DnsName, size: usize) -> Vec<Record> {
        let following = &self.records[self.range(name).start..];
        let names = following.chunk_by(|one, other| one.name == other.name);
        let records = names.filter(|at_name| !is_internal(&at_name[0].name)).flat_map(|at_name| {
            let marker = Owner::marker_name(&at_name[0].name).expect("a short name");
            at_name.iter().chain(self.at(&marker))
        });
        records.take(size).cloned().collect()
    }

    fn replace(&mut self, name: &DnsName, is_old: impl Fn(&Record) -> bool, mut new: Vec<Record>) {
        new.extend(self.at(name).iter().filter(|record| !is_old(record)).cloned());
        new.sort_by_key(|record| (record.kind, record.value.clone()));
        let range = self.range(name);
        self.records.splice(range, new);
    }

    pub(super) fn values(&self, name: &DnsName, kind: Kind) -> Vec<String> {
        let found = self.at(name).iter().filter(|record| record.kind == kind);
        found.map(|record| record.value.clone()).collect()
    }

    pub(super) fn set(&mut self, name: &DnsName, kind: Kind, ttl: u32, values: &[&str]) {
        let new = values.iter().map(|value| record(name, kind, ttl, value)).collect();
        self.replace(name, |record| record.kind == kind, new);
    }

    pub(super) fn turn_on_proxy(&mut self, name: &DnsName) {
        let range = self.range(name);
        for record in &mut self.records[range] {
            record.feature = Some(Feature::Proxied);
            record.ttl = 0;
        }
    }

    /// Like Cloudflare, it checks only the id of the fence, and cannot require that none exists.
    fn apply(&mut self, changes: &mut [Change]) -> Result<(), Failure> {
        let is_forbidden = changes.iter().any(|it| Some(&it.name) == self.forbidden.as_ref());
        let is_taken =
            |it: &Change| it.before.is_none() && !self.values(&it.name, it.kind).is_empty();
        let is_forbidden = is_forbidden || self.checks_absence && changes.iter().any(is_taken);
        let (fence, others) = changes.split_first_mut().expect("a fence");
        let old: Vec<&String> = fence.before.iter().flat_map(|it| it.values.values()).collect();
        let (value, id) = fence.after.iter_mut().flat_map(|it| &mut it.values).next().expect("one");
        let is_gone =
            |id: &&String| self.at(&fence.name).iter().all(|record| record.handle != **id);
        let is_identical = self.at(&fence.name).iter().any(|record| record.value == *value);
        if self.refuses_writes || is_forbidden || is_identical || old.iter().any(is_gone) {
            return Err(Failure::failed("rejected"));
        }
        *id = self.applied.len().to_string();
        let new = Record { handle: id.clone(), ..record(&fence.name, Kind::Txt, 300, value) };
        self.replace(&fence.name, |record| old.contains(&&record.handle), vec![new]);
        let ignored = self.ignored.clone();
        let is_ignored = |change: &Change| Some(&change.name) == ignored.as_ref();
        for change in others.iter().filter(|change| !is_ignored(change)) {
            let ttl = change.after.as_ref().map_or(0, |set| set.ttl);
            let values = change.after.iter().flat_map(|set| set.values.keys());
            self.set(&change.name, change.kind, ttl, &Vec::from_iter(values.map(String::as_str)));
            if change.after.as_ref().is_some_and(|set| set.is_proxied) {
                self.turn_on_proxy(&change.name);
            }
        }
        self.applied.push(changes.to_vec());
        if changes.iter().any(is_ignored) { Err(Failure::unavailable("ignored")) } else { Ok(()) }
    }
}

impl Memory {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no test panics with the lock")
    }

    fn next_fault(&self, queue: fn(&mut State) -> &mut VecDeque<Fault>) -> Result<Fault, Failure> {
        let mut state = self.lock();
        state.requests.push(Instant::now());
        let faults = [Fault::Throttled(0), Fault::Error, Fault::Lost];
        let drawn = state.flakiness.as_mut().map(|rng| rng.random_range(0..4 * faults.len()));
        let random = drawn.and_then(|index| faults.get(index).copied());
        match queue(&mut state).pop_front().or(random).unwrap_or(Fault::None) {
            Fault::Error => Err(Failure::unavailable("server error")),
            Fault::Throttled(seconds) => {
                let kind = FailureKind::Throttled(Duration::from_secs(seconds));
                Err(Failure { kind, why: "throttled".into() })
            }
            fault => Ok(fault),
        }
    }

    async fn admit_read(&self) -> Result<(), Failure> {
        match self.next_fault(|state| &mut state.read_faults)? {
            Fault::Never | Fault::Late(_) => std::future::pending().await,
            Fault::Lost => Err(Failure::unavailable("lost")),
            _ => Ok(()),
        }
    }

    fn apply_after(&self, seconds: u64, changes: &[Change]) {
        let (memory, mut changes) = (self.clone(), changes.to_vec());
        tokio::spawn(async move {
            sleep(Duration::from_secs(seconds)).await;
            drop(memory.lock().apply(&mut changes));
        });
    }
}

#[async_trait]
impl Provider for Memory {
    fn limits(&self) -> Limits {
        let state = self.lock();
        state.limits.unwrap_or(Limits {
            gap: GAP,
            records: 22,
            page: PER_PAGE,
            lookups_per_name: 1,
            reads_ahead: false,
            pages_by_offset: true,
            checks_absence: state.checks_absence,
        })
    }

    async fn list(&self, cursor: Cursor) -> Result<Page, Failure> {
        self.admit_read().await?;
        if self.lock().fails_pages {
            return Err(Failure::unavailable("server error"));
        }
        let start: usize = cursor.first().map_or(0, |(_, at)| at.parse().expect("a number"));
        let end = start + self.limits().page;
        let records = self.lock().records.iter().take(end).skip(start).cloned().collect();
        let has_more = end < self.lock().records.len();
        let next = Vec::from_iter(has_more.then(|| ("start".to_owned(), end.to_string())));
        self.lock().pages.push(start);
        let read_time = self.lock().read_time;
        if !read_time.is_zero() {
            sleep(read_time).await;
        }
        Ok(Page { records, next })
    }

    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure> {
        self.admit_read().await?;
        let names = if self.limits().lookups_per_name == 1 { names } else { &names[..1] };
        let state = self.lock();
        if state.refuses_lookups {
            return Err(Failure::failed("refused"));
        }
        let records = match state.limits.filter(|it| it.reads_ahead && !is_internal(&names[0])) {
            Some(limits) => state.page_from(&names[0], limits.page),
            None => names.iter().flat_map(|name| state.at(name)).cloned().collect(),
        };
        Ok(Found { records, names: names.len() })
    }

    async fn check_permissions(&self, sets: &[(DnsName, Kind)]) -> Result<(), Failure> {
        if self.lock().fails_checks {
            return Err(Failure::unavailable("server error"));
        }
        let forbidden = self.lock().forbidden.clone();
        let is_denied = sets.iter().any(|(name, _)| Some(name) == forbidden.as_ref());
        if is_denied { Err(Failure::failed("denied")) } else { Ok(()) }
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        let fault = self.next_fault(|state| &mut state.write_faults)?;
        let hanging = self.lock().hanging.clone();
        if changes.iter().any(|it| Some(&it.name) == hanging.as_ref()) {
            return std::future::pending().await;
        }
        if let Fault::Late(seconds) | Fault::Twice(seconds) = fault {
            self.apply_after(seconds, changes);
        }
        match fault {
            Fault::Late(_) | Fault::Never => std::future::pending().await,
            Fault::Lost => self.lock().apply(changes).and(Err(Failure::unavailable("lost"))),
            _ => self.lock().apply(changes),
        }
    }
}

//! A provider in memory, whose requests meet scripted faults.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use holdfast_types::DnsName;
use tokio::time::{Instant, sleep};

use crate::api::{Cursor, Failure, FailureKind, Limits, Page, Provider};
use crate::records::{Change, Kind, Record};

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
    /// It is never processed.
    Never,
}

#[derive(Debug, Default)]
pub(super) struct State {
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
    pub(super) requests: Vec<Instant>,
    pub(super) applied: Vec<Vec<Change>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Memory(Arc<Mutex<State>>);

fn record(name: &DnsName, kind: Kind, ttl: u32, value: &str) -> Record {
    let (name, value) = (name.clone(), value.to_owned());
    Record { name, kind, ttl, value, handle: String::new(), feature: None }
}

impl State {
    pub(super) fn values(&self, name: &DnsName, kind: Kind) -> Vec<String> {
        let found = self.records.iter().filter(|it| it.name == *name && it.kind == kind);
        found.map(|record| record.value.clone()).collect()
    }

    pub(super) fn set(&mut self, name: &DnsName, kind: Kind, ttl: u32, values: &[&str]) {
        self.records.retain(|record| record.name != *name || record.kind != kind);
        self.records.extend(values.iter().map(|value| record(name, kind, ttl, value)));
        self.records.sort_by_key(|it| (it.name.clone(), it.kind, it.value.clone()));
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
        let is_gone = |id: &&String| self.records.iter().all(|record| record.handle != **id);
        let is_identical = self.records.iter().any(|record| record.value == *value);
        if is_forbidden || is_identical || old.iter().any(is_gone) {
            return Err(Failure::failed("rejected"));
        }
        *id = self.applied.len().to_string();
        self.records.retain(|record| !old.contains(&&record.handle));
        self.records
            .push(Record { handle: id.clone(), ..record(&fence.name, Kind::Txt, 300, value) });
        for change in others {
            let ttl = change.after.as_ref().map_or(0, |set| set.ttl);
            let values = change.after.iter().flat_map(|set| set.values.keys());
            self.set(&change.name, change.kind, ttl, &Vec::from_iter(values.map(String::as_str)));
        }
        self.applied.push(changes.to_vec());
        Ok(())
    }
}

impl Memory {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no test panics with the lock")
    }

    fn next_fault(&self, queue: fn(&mut State) -> &mut VecDeque<Fault>) -> Result<Fault, Failure> {
        let mut state = self.lock();
        state.requests.push(Instant::now());
        match queue(&mut state).pop_front().unwrap_or(Fault::None) {
            Fault::Throttled(seconds) => {
                let kind = FailureKind::Throttled(Duration::from_secs(seconds));
                Err(Failure { kind, why: "throttled".into() })
            }
            fault => Ok(fault),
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
        let checks_absence = self.lock().checks_absence;
        Limits { gap: GAP, records: 22, pages_by_offset: true, checks_absence }
    }

    async fn list(&self, cursor: Cursor) -> Result<Page, Failure> {
        match self.next_fault(|state| &mut state.read_faults)? {
            Fault::Never | Fault::Late(_) => return std::future::pending().await,
            Fault::Lost => return Err(Failure::failed("lost")),
            _ => {}
        }
        let start = cursor.first().map_or(0, |(_, start)| start.parse().expect("a number"));
        let (all, end) = (self.lock().records.clone(), start + PER_PAGE);
        let next = Vec::from_iter((end < all.len()).then(|| ("start", end.to_string())));
        let read_time = self.lock().read_time;
        if !read_time.is_zero() {
            sleep(read_time).await;
        }
        Ok(Page { records: all.into_iter().skip(start).take(PER_PAGE).collect(), next })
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
            Fault::Lost => self.lock().apply(changes).and(Err(Failure::failed("lost"))),
            _ => self.lock().apply(changes),
        }
    }
}

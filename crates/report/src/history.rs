//! The history of one service: follows its verdicts and selections, and finds failures and
//! failovers in them.
//!
//! A service is down while it refuses queries or writes, or every served endpoint is down. That is the
//! condition of the alert `ServiceDown`, but it counts from the first failed probe. So a failover
//! within one entry of the log is a failure too, although it raises no such alert.
//!
//! It keeps only what began in the two periods of a report, and the last failure before them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_failover::decision::{Cause, Selection};
use holdfast_failover::propagation::Convergence;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer_lease::AuthorizationStep::{Unwritable, Writable};
use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::{OwnershipStep, ServiceStanding};
use holdfast_types::time::millis;
use holdfast_types::{EndpointName, ServiceId, Timestamp};

use crate::changes::Changes;
use crate::failover::{Failover, Followed, Judged, left, way};
use crate::failure::Failure;
use crate::recipe::Formulas;
use crate::request::Periods;
use crate::sheet::Figure;
use crate::trail::handover;

/// Outages that are less far apart are one failure.
pub(crate) const MERGED_WITHIN: Duration = Duration::from_secs(5 * 60);

/// Milliseconds of a service in a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Lifetime {
    pub(crate) declared: u64,
    pub(crate) down: u64,
}

/// What a service went through.
#[derive(Debug, Default)]
pub(crate) struct ServiceHistory {
    declared_at: Option<Timestamp>,
    served: Vec<EndpointName>,
    refused: bool,
    /// `true` while an exclusive service has no writable endpoint.
    unwritable: bool,
    down: BTreeMap<EndpointName, Judged>,
    /// Begin of the outage that lasts.
    down_since: Option<Timestamp>,
    /// End of the last outage.
    up_since: Timestamp,
    /// `true` if nothing is known of some time since the last failure.
    has_gap: bool,
    /// What is over, in the present period and in the previous one.
    lifetimes: [Lifetime; 2],
    /// Outages that are over, as far as they lie in the present period.
    outages: Vec<(Timestamp, Timestamp)>,
    pub(crate) failures: Vec<Failure>,
    pub(crate) failovers: Vec<Failover>,
}

/// What a record is read with.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setting<'a> {
    pub(crate) service: &'a ServiceId,
    pub(crate) periods: &'a Periods,
    pub(crate) changes: &'a Changes,
}

impl ServiceHistory {
    /// Returns `true` for the events that [`Self::record`] reads.
    pub(crate) fn reads(event: &Event) -> bool {
        matches!(
            event,
            Event::ServiceApplied { .. }
                | Event::ServiceDeleted
                | Event::VerdictChanged { .. }
                | Event::SelectionChanged { .. }
                | Event::FailoverConverged(_)
                | Event::AuthorizationChanged { step: Unwritable | Writable, .. }
                | Event::AlertAcknowledged { .. }
                | Event::AlertEnded { .. }
        ) || handover(event).is_some()
    }

    /// Takes the next record about the service.
    pub(crate) fn record(&mut self, content: &Content, setting: Setting<'_>) {
        let at = content.at;
        match &content.event {
            Event::ServiceApplied { .. } => self.declared_at = self.declared_at.or(Some(at)),
            Event::ServiceDeleted => self.delete(at, setting.periods),
            Event::VerdictChanged { endpoint, to: Verdict::Down, .. } => {
                let failed_at = content.first_probe(Timestamp(0)).unwrap_or(at);
                self.fail(endpoint, Judged { failed_at, judged_at: at }, setting);
            }
            Event::VerdictChanged { endpoint, to: Verdict::Unknown, .. }
                if setting.periods.formulas != Formulas::First =>
            {
                self.lose_sight(endpoint, at, setting.periods);
            }
            Event::VerdictChanged { endpoint, .. } => {
                let failed_at = self.down.get(endpoint).map_or(at, |judged| judged.failed_at);
                let passed_at = content.first_probe(failed_at).unwrap_or(at);
                self.recover(endpoint, passed_at, setting);
            }
            Event::SelectionChanged { to, .. } => {
                self.note_failover(content, setting.periods);
                self.select(to, at, setting);
            }
            Event::AuthorizationChanged { step: step @ (Unwritable | Writable), .. } => {
                self.unwritable = *step == Unwritable;
                self.review(at, setting);
            }
            Event::FailoverConverged(convergence) => self.converge(convergence),
            Event::AlertAcknowledged { withdrawn: false, .. } => {
                for failure in self.unrestored() {
                    failure.acknowledged_at = failure.acknowledged_at.or(Some(at));
                }
            }
            // No other record says that a declaration removed an endpoint that was down.
            Event::AlertEnded { key } => {
                if let Some(endpoint) = endpoint_of(key).filter(|one| self.down.contains_key(one)) {
                    self.recover(&endpoint, at, setting);
                }
            }
            Event::Ownership(news) if news.step == OwnershipStep::ServiceAcquired => {
                self.arrive(ServiceStanding::read(&news.note).unwrap_or_default(), at, setting);
            }
            Event::Ownership(news) if news.step == OwnershipStep::ServiceForgotten => {
                self.leave(at, setting.periods);
            }
            _ => {}
        }
    }

    /// Goes on as another group has the service. An outage that lasts stays the same one.
    pub(crate) fn arrive(
        &mut self,
        standing: ServiceStanding,
        at: Timestamp,
        setting: Setting<'_>,
    ) {
        self.declared_at = self.declared_at.or(Some(at));
        let (known, now) =
            (std::mem::take(&mut self.down), Judged { failed_at: at, judged_at: at });
        let judged = |name: &EndpointName| (name.clone(), known.get(name).copied().unwrap_or(now));
        self.down = standing.down.iter().map(judged).collect();
        (self.served, self.refused) = (standing.served, standing.refused);
        if !self.is_down() {
            self.end_outage(at, setting.periods);
        } else if self.down_since.is_none() {
            self.begin_outage(now, setting);
        }
        for failure in self.unrestored() {
            failure.awaited.retain(|name| standing.down.contains(name));
            failure.settle(at);
        }
    }

    /// Stops counting, because nothing more is known. An outage that lasts is not mitigated by that.
    pub(crate) fn leave(&mut self, at: Timestamp, periods: &Periods) {
        if let Some(last) = self.failures.last_mut().filter(|last| last.mitigated_at.is_none()) {
            last.ended_unseen = true;
        }
        self.cease(at, periods);
        self.has_gap = true;
    }

    /// Returns the endpoints that are down.
    pub(crate) fn down(&self) -> impl Iterator<Item = &EndpointName> {
        self.down.keys()
    }

    /// Returns the time in the present period and in the previous one.
    pub(crate) fn lifetimes(&self, periods: &Periods) -> [Lifetime; 2] {
        let mut lifetimes = self.lifetimes;
        for (lifetime, span) in lifetimes.iter_mut().zip(periods.each()) {
            let lasting = |since: Option<_>| since.map_or(0, |at| span.overlap(at, span.until));
            lifetime.declared += lasting(self.declared_at);
            lifetime.down += lasting(self.down_since);
        }
        lifetimes
    }

    /// Returns the begin and end of each outage in the present period, cut to that period.
    pub(crate) fn outages(
        &self,
        periods: &Periods,
    ) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let lasting = self.down_since.and_then(|at| within(periods, at, periods.present.until));
        self.outages.iter().copied().chain(lasting)
    }

    /// Returns all that a report shows of the service.
    pub(crate) fn shown(
        &self,
        Setting { service, periods, .. }: Setting<'_>,
    ) -> ([Lifetime; 2], Vec<Vec<Figure>>) {
        let shown = |failure: &&Failure| periods.both().contains(failure.judged.failed_at);
        let failures = self.failures.iter().filter(shown).map(|failure| failure.row(service));
        let failovers = self.failovers.iter().map(|failover| failover.row(service));
        (self.lifetimes(periods), failures.chain(failovers).collect())
    }

    /// Returns the number of failures, failovers and outages that it keeps.
    pub(crate) fn kept(&self) -> usize {
        self.failures.len() + self.failovers.len() + self.outages.len()
    }

    fn is_down(&self) -> bool {
        let is_dead = |endpoint| self.down.contains_key(endpoint);
        self.refused
            || self.unwritable
            || !self.served.is_empty() && self.served.iter().all(is_dead)
    }

    fn unrestored(&mut self) -> impl Iterator<Item = &mut Failure> {
        self.failures.iter_mut().filter(|failure| failure.restored_at.is_none())
    }

    fn fail(&mut self, endpoint: &EndpointName, judged: Judged, setting: Setting<'_>) {
        self.down.insert(endpoint.clone(), judged);
        if self.down_since.is_none() && self.is_down() {
            let served = self.served.iter().filter_map(|endpoint| self.down.get(endpoint));
            let failed_at = served.map(|one| one.failed_at).max().unwrap_or(judged.failed_at);
            self.begin_outage(Judged { failed_at, ..judged }, setting);
        }
    }

    fn recover(&mut self, endpoint: &EndpointName, at: Timestamp, setting: Setting<'_>) {
        let at = self.down.remove(endpoint).map_or(at, |judged| at.max(judged.failed_at));
        if !self.is_down() {
            self.end_outage(at, setting.periods);
        }
        for failure in self.unrestored() {
            failure.awaited.remove(endpoint);
            failure.settle(at);
        }
    }

    /// Stops the downtime by an endpoint that lost its verdict. Its failure still awaits it.
    fn lose_sight(&mut self, endpoint: &EndpointName, at: Timestamp, periods: &Periods) {
        if self.down.remove(endpoint).is_some() && !self.is_down() {
            if let Some(last) = self.failures.last_mut().filter(|last| last.mitigated_at.is_none())
            {
                last.ended_unseen = true;
            }
            self.end_outage(at, periods);
        }
    }

    fn select(&mut self, to: &Selection, at: Timestamp, setting: Setting<'_>) {
        self.served = to.served.iter().map(|one| one.endpoint.clone()).collect();
        self.refused = to.refused;
        self.review(at, setting);
    }

    fn review(&mut self, at: Timestamp, setting: Setting<'_>) {
        if !self.is_down() {
            self.end_outage(at, setting.periods);
        } else if self.down_since.is_none() {
            self.begin_outage(Judged { failed_at: at, judged_at: at }, setting);
        }
    }

    fn begin_outage(&mut self, judged: Judged, Setting { service, periods, changes }: Setting<'_>) {
        let earliest = self.up_since.max(self.declared_at.unwrap_or_default());
        let failed_at = judged.failed_at.max(earliest);
        self.down_since = Some(failed_at);
        let awaited = self.failed_with(failed_at);
        let has_gap = std::mem::take(&mut self.has_gap);
        let last = self.failures.last_mut();
        let up_before = last.as_ref().and_then(|last| last.mitigated_at);
        let up_before = up_before.map(|mitigated| failed_at.since(mitigated));
        if let Some(last) = last.filter(|_| up_before.is_some_and(|up| up < MERGED_WITHIN)) {
            (last.mitigated_at, last.restored_at, last.ended_unseen) = (None, None, false);
            last.awaited.extend(awaited);
        } else if failed_at < periods.present.until {
            self.failures.retain(|failure| failure.judged.failed_at >= periods.previous.from);
            self.failures.push(Failure {
                judged: Judged { failed_at, ..judged },
                acknowledged_at: None,
                mitigated_at: None,
                ended_unseen: false,
                restored_at: None,
                down: 0,
                up_before: up_before.filter(|_| !has_gap).map(millis),
                awaited,
                likely_change: changes.likeliest(service, failed_at),
            });
        }
    }

    /// Returns the endpoints that are down and served, or that failed at about this time.
    fn failed_with(&self, at: Timestamp) -> BTreeSet<EndpointName> {
        let belongs = |(endpoint, judged): &(&EndpointName, &Judged)| {
            at.since(judged.failed_at) < MERGED_WITHIN || self.served.contains(endpoint)
        };
        self.down.iter().filter(belongs).map(|(endpoint, _)| endpoint.clone()).collect()
    }

    fn end_outage(&mut self, at: Timestamp, periods: &Periods) {
        let Some(since) = self.down_since.take() else { return };
        let at = at.max(since);
        self.up_since = at;
        self.outages.extend(within(periods, since, at));
        for (lifetime, span) in self.lifetimes.iter_mut().zip(periods.each()) {
            lifetime.down += span.overlap(since, at);
        }
        if let Some(last) = self.failures.last_mut().filter(|last| last.mitigated_at.is_none()) {
            last.mitigated_at = Some(at);
            last.down += millis(at.since(since));
            last.settle(at);
        }
    }

    fn cease(&mut self, at: Timestamp, periods: &Periods) {
        self.end_outage(at, periods);
        if let Some(since) = self.declared_at.take() {
            for (lifetime, span) in self.lifetimes.iter_mut().zip(periods.each()) {
                lifetime.declared += span.overlap(since, at);
            }
        }
        (self.served, self.refused, self.unwritable, self.down) = Default::default();
    }

    pub(crate) fn delete(&mut self, at: Timestamp, periods: &Periods) {
        self.cease(at, periods);
        for failure in self.unrestored() {
            failure.awaited.clear();
            failure.settle(at);
        }
    }

    fn note_failover(&mut self, Content { at, event, .. }: &Content, periods: &Periods) {
        let Event::SelectionChanged { epoch, from, to, cause, .. } = event else { return };
        let Some(way) = way(from, to, *cause).filter(|_| periods.both().contains(*at)) else {
            return;
        };
        let left = left(from, to);
        let failed = || left.iter().filter_map(|one| self.down.get(&one.endpoint));
        let judged = (*cause == Cause::Failed).then(|| Judged {
            failed_at: failed().map(|one| one.failed_at).min().unwrap_or(*at),
            judged_at: failed().map(|one| one.judged_at).max().unwrap_or(*at),
        });
        let (epoch, at, (from, to)) = (*epoch, *at, way);
        self.failovers.push(Failover { epoch, at, from, to, judged, followed: None });
    }

    fn converge(&mut self, Convergence { epoch, ending, servers, resolvers, .. }: &Convergence) {
        if let Some(failover) = self.failovers.iter_mut().rfind(|one| one.epoch == *epoch) {
            let (servers, resolvers) = (servers.clone(), resolvers.clone());
            failover.followed = Some(Followed { ending: *ending, servers, resolvers });
        }
    }
}

/// Returns the part of an outage in the present period, if the formulas list such parts.
fn within(periods: &Periods, from: Timestamp, until: Timestamp) -> Option<(Timestamp, Timestamp)> {
    let (from, until) = (from.max(periods.present.from), until.min(periods.present.until));
    (from < until && periods.formulas >= Formulas::Third).then_some((from, until))
}

/// Returns the endpoint of an alert that one is down.
fn endpoint_of(key: &AlertKey) -> Option<EndpointName> {
    let (_, endpoint) = key.as_str().split_once(':')?;
    endpoint.parse().ok().filter(|_| key.family() == Some(AlertFamily::EndpointDown))
}

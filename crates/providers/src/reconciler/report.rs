//! Derives the status and the delivery outcomes from a reconciler's state.

use std::time::Duration;

use holdfast_failover::delivery::{DeliveryProblem, DeliveryReport, LagCause};
use holdfast_types::DnsName;
use holdfast_types::spec::Address;

use super::backlog::{DeliveryProgress, Entry, moves_traffic};
use super::pace::Backoff;
use super::schedule::Schedule;
use crate::api::{Failure, FailureKind};
use crate::delivery::{DeliveryOutcomes, Outcome};
use crate::plan::cuts;
use crate::records::Kind;
use crate::status::{NameState, NameStatus, Status};

/// Time for which requests must fail before that is recorded in the replicated state.
const REPORT_AFTER: Duration = Duration::from_secs(3);

impl Schedule<'_> {
    pub(super) fn status(&self) -> Status {
        let last = [NameState::Orphaned, NameState::Unchecked, NameState::InSync];
        let others = || self.entries.iter().filter(|(_, it)| !last.contains(&it.plan.state));
        let with = |state| self.entries.iter().filter(move |(_, it)| it.plan.state == state);
        let listed = others().chain(last.into_iter().flat_map(with));
        let failing = || {
            [&self.writes, &self.pages, &self.lookups]
                .into_iter()
                .filter_map(Backoff::failure_series)
        };
        let behind = self.entries.values().filter(|entry| entry.plan.state.is_behind());
        // A delivered name that a new leader has yet to read is not behind.
        let behind = behind
            .filter(|it| !it.needs_provider_read() || it.progress != DeliveryProgress::Delivered);
        let since = behind.map(|entry| entry.since).chain(failing().map(|it| it.since)).min();
        let lasting = failing().find(|series| {
            series.since.elapsed() >= REPORT_AFTER
                || series.last.kind == FailureKind::TimedOut
                || matches!(series.last.kind, FailureKind::Throttled(pause) if pause >= REPORT_AFTER)
        });
        let unsynced = others().count() + with(NameState::Unchecked).count();
        Status {
            in_sync: self.desired.names.len() - unsynced,
            out_of_sync: unsynced + with(NameState::Orphaned).count(),
            behind_since: since.filter(|_| !self.spec.dry_run),
            problem: failing()
                .next()
                .or(self.checks.failure_series())
                .map(|series| series.last.why.clone()),
            scanned_at: self.mirror.last_scan.map(|scan| scan.ended_at),
            drift: self.drift,
            names: listed.take(Status::MOST_NAMES).map(|(name, it)| it.status(name)).collect(),
            outcomes: DeliveryOutcomes {
                position: self.desired.position,
                is_fenced: self.fence.is_held,
                is_working: failing().next().is_none(),
                problem: lasting.map(|series| problem(&series.last)),
                names: self.outcomes.clone(),
            },
        }
    }

    pub(super) fn record_outcome(&mut self, name: &DnsName, entry: &Entry) {
        let former = self.outcomes.get(name);
        if former.is_none() && entry.needs_provider_read() {
            return;
        }
        let plan = &entry.plan;
        let sets = Kind::MANAGED.into_iter().filter_map(|kind| self.mirror.zone.get(name, kind));
        let ttl = sets.map(|set| set.ttl).max().unwrap_or_default();
        let replaced_ttl =
            if plan.changes.is_empty() { former.map_or(0, |it| it.replaced_ttl) } else { ttl };
        let lag = entry.lag();
        let may_differ = lag.is_some() || moves_traffic(plan);
        let found = if may_differ { self.addresses_for_name(name) } else { Vec::new() };
        let outcome = Outcome {
            is_accepted: plan.state.has_desired_records(),
            lag,
            obstacle: plan.obstacle.clone(),
            is_checked: self.permissions.is_checked(name),
            ttl,
            replaced_ttl,
            found,
            is_empty: (may_differ && self.are_records_known(name))
                .then(|| self.has_no_addresses(name)),
        };
        if former != Some(&outcome) {
            self.outcomes.insert(name.clone(), outcome);
        }
    }

    /// Returns `true` if neither records at a name nor a delegation give clients an address.
    fn has_no_addresses(&self, name: &DnsName) -> bool {
        let zone = &self.mirror.zone;
        Kind::MANAGED.into_iter().all(|kind| zone.get(name, kind).is_none())
            && cuts(&self.spec.zone, name).all(|(cut, kind)| zone.get(&cut, kind).is_none())
    }

    /// Returns the values at a name; none unless a report can hold them all.
    fn addresses_for_name(&self, name: &DnsName) -> Vec<Address> {
        let sets = Kind::MANAGED.into_iter().filter_map(|kind| self.mirror.zone.get(name, kind));
        let values = sets.flat_map(|set| set.values.keys());
        let found: Option<Vec<Address>> = values.map(|value| value.parse().ok()).collect();
        found.filter(|it| it.len() <= DeliveryReport::MAX_FOUND).unwrap_or_default()
    }
}

impl Entry {
    fn status(&self, name: &DnsName) -> NameStatus {
        let rejection = self.rejection().filter(|_| self.plan.state == NameState::Pending);
        let note = rejection.map_or(&self.plan.note, |failure| &failure.why).clone();
        let changes = self.plan.changes.iter().map(ToString::to_string).collect();
        NameStatus { name: name.clone(), state: self.plan.state, note, changes }
    }

    /// Returns why the provider lacks the decision; `None` if the name only waits for its turn.
    fn lag(&self) -> Option<DeliveryProblem> {
        let cause = match self.plan.state {
            NameState::InSync | NameState::Unready | NameState::Unchecked | NameState::Orphaned => {
                return None;
            }
            NameState::Conflict => LagCause::Conflict,
            NameState::Refused => LagCause::Refused,
            NameState::Held => LagCause::Held,
            NameState::Pending => {
                let why = "its records were changed outside Holdfast";
                let drift = self.is_drift().then(|| DeliveryProblem::new(LagCause::Pending, why));
                return self.rejection().map(problem).or(drift);
            }
        };
        Some(DeliveryProblem::new(cause, &self.plan.note))
    }
}

fn problem(failure: &Failure) -> DeliveryProblem {
    let cause = match failure.kind {
        FailureKind::Throttled(_) => LagCause::Throttled,
        FailureKind::Unavailable | FailureKind::TimedOut => LagCause::Unreachable,
        FailureKind::Failed => LagCause::Rejected,
    };
    DeliveryProblem::new(cause, &failure.why)
}

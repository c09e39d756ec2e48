//! Delivery stability: how many changes were followed by a failure, and how many failovers converged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_failover::propagation::Ending;
use holdfast_types::{ServiceId, Timestamp};

use crate::changes::Changes;
use crate::failure::Failure;
use crate::recipe::Formulas;
use crate::reliability::{Reliability, failovers, failures};
use crate::sheet::{Figure, Layout, Sheet};
use crate::spread::Spread;

const LAYOUT: Layout = Layout {
    key: "delivery",
    title: "Delivery stability",
    if_empty: "No change was reported, and no failover was measured.",
    columns: &[
        ("service", "service"),
        ("changes", "changes"),
        ("failed_changes", "failed"),
        ("change_failure_percent", "change failure rate"),
        ("median_recovery_ms", "median recovery"),
        ("measured_failovers", "measured failovers"),
        ("failover_success_percent", "failover success rate"),
        ("rollbacks", "rollbacks"),
        ("rollback_success_percent", "rollback success rate"),
    ],
};

const FORMULAS_V4_LAYOUT: Layout = Layout { columns: LAYOUT.columns.split_at(7).0, ..LAYOUT };

/// A rollback succeeds if no failure of its change lasts longer than this after it.
const ROLLBACK_GRACE: Duration = Duration::from_secs(15 * 60);

/// Subjects of the rows that are not about one service. The name of a service has no space.
const ALL: &str = "all services";
const NONE: &str = "no service";

#[derive(Debug, Default)]
struct Tally {
    changes: usize,
    failed_changes: usize,
    /// Milliseconds to mitigate each failure that followed one of the changes.
    recoveries: Vec<u64>,
    failovers: usize,
    converged: usize,
    rollbacks: usize,
    successful_rollbacks: usize,
}

impl Tally {
    fn add_change(&mut self, failures: &[&Failure], rolled_back_at: Option<Timestamp>) {
        if let Some(deadline) = rolled_back_at.map(|at| at + ROLLBACK_GRACE) {
            let is_over = |it: &&Failure| {
                !it.ended_unseen && it.mitigated_at.is_some_and(|at| at <= deadline)
            };
            self.rollbacks += 1;
            self.successful_rollbacks += usize::from(failures.iter().all(is_over));
        }
        self.changes += 1;
        self.failed_changes += usize::from(!failures.is_empty());
        self.recoveries.extend(failures.iter().filter_map(|failure| failure.to_mitigate()));
    }

    fn add_failover(&mut self, ending: Ending) {
        self.failovers += 1;
        self.converged += usize::from(ending == Ending::Converged);
    }

    fn add(&mut self, other: &Self) {
        self.changes += other.changes;
        self.failed_changes += other.failed_changes;
        self.recoveries.extend(&other.recoveries);
        self.failovers += other.failovers;
        self.converged += other.converged;
        self.rollbacks += other.rollbacks;
        self.successful_rollbacks += other.successful_rollbacks;
    }

    fn row(&self, subject: &str) -> Vec<Figure> {
        vec![
            Figure::text(subject),
            Figure::count(self.changes),
            Figure::count(self.failed_changes),
            Figure::ratio(self.failed_changes, self.changes),
            Figure::maybe(Spread::of(&self.recoveries), |spread| Figure::Delay(spread.median)),
            Figure::count(self.failovers),
            Figure::ratio(self.converged, self.failovers),
            Figure::count(self.rollbacks),
            Figure::ratio(self.successful_rollbacks, self.rollbacks),
        ]
    }
}

/// Returns the total, and then a row for each team and each service with a change or a measured failover.
pub(crate) fn sheet<'a>(
    of: &Reliability<'_>,
    teams: &BTreeMap<String, BTreeSet<ServiceId>>,
    logs: impl Iterator<Item = &'a Changes>,
) -> Sheet {
    let (mut total, mut tallies) = (Tally::default(), BTreeMap::<String, Tally>::new());
    let mut blamed: BTreeMap<&str, Vec<&Failure>> = BTreeMap::new();
    for (service, history) in of.services {
        for failure in failures(history, of.periods.present) {
            if let Some(change) = &failure.likely_change {
                blamed.entry(change.as_str()).or_default().push(failure);
            }
        }
        let measured = failovers(history, of.periods.present);
        let endings = measured.filter_map(|one| Some(one.followed.as_ref()?.ending));
        for ending in endings.filter(|ending| *ending != Ending::Superseded) {
            total.add_failover(ending);
            tallies.entry(service.to_string()).or_default().add_failover(ending);
        }
    }
    for (service, description, rolled_back_at) in logs.flat_map(|changes| changes.listed()) {
        let caused = blamed.remove(description.as_str()).unwrap_or_default();
        let subject = service.map_or_else(|| NONE.to_owned(), ToString::to_string);
        total.add_change(&caused, rolled_back_at);
        tallies.entry(subject).or_default().add_change(&caused, rolled_back_at);
    }
    let first = (!tallies.is_empty()).then(|| total.row(ALL));
    let teams = teams.iter().map(|(team, services)| {
        let mut sum = Tally::default();
        for tally in services.iter().filter_map(|id| tallies.get(&id.to_string())) {
            sum.add(tally);
        }
        sum.row(&format!("team {team}"))
    });
    let rows = tallies.iter().map(|(subject, tally)| tally.row(subject));
    let rows = first.into_iter().chain(teams).chain(rows);
    let layout: &'static Layout =
        if of.periods.formulas >= Formulas::Fifth { &LAYOUT } else { &FORMULAS_V4_LAYOUT };
    Sheet::new(layout, rows.map(|row| row[..layout.columns.len()].to_vec()))
}

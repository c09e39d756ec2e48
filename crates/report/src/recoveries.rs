//! Runs of recovery plans, and drills: how long each took, and how much data it could lose.
//!
//! A report has these sheets only if its period has such a run. So the reports on older logs keep
//! their bytes. Notes of runs may name other services, and are left out.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_state::recovery::drill::DrillRun;
use holdfast_state::recovery::run::RunSummary;
use holdfast_types::ServiceId;
use holdfast_types::time::millis;

use crate::failover::named;
use crate::request::{ReportScope, Span};
use crate::sheet::{Figure, Layout, Sheet};

const RUNS: Layout = Layout {
    key: "runs",
    title: "Runs of plans",
    if_empty: "",
    columns: &[
        ("run", "run"),
        ("plan", "plan"),
        ("services", "services"),
        ("at", "started"),
        ("state", "state"),
        ("detect_ms", "detect"),
        ("decide_ms", "decide"),
        ("act_ms", "act"),
        ("switch_ms", "switch"),
        ("seen_ms", "seen"),
        ("lag_ms", "lag"),
    ],
};

const DRILLS: Layout = Layout {
    key: "drills",
    title: "Drills",
    if_empty: "",
    columns: &[
        ("run", "run"),
        ("drill", "drill"),
        ("services", "services"),
        ("at", "started"),
        ("outcome", "outcome"),
        ("recovery_ms", "measured recovery"),
        ("worst_recovery_ms", "with detection and caches"),
        ("rto_ms", "RTO"),
        ("lag_ms", "lag"),
        ("rpo_ms", "RPO"),
    ],
};

/// Rows of the runs and drills that ended in the period, by number.
#[derive(Debug, Default)]
pub(crate) struct Recoveries {
    runs: BTreeMap<u64, Vec<Figure>>,
    drills: BTreeMap<u64, Vec<Figure>>,
}

impl Recoveries {
    /// Takes the next record. A run that is rolled back ends again, and its last end counts.
    pub(crate) fn record(&mut self, content: &Content, period: Span, scope: &ReportScope) {
        if !period.contains(content.at) {
            return;
        }
        match &content.event {
            Event::RunEnded(run) => {
                self.runs.extend(of_run(run, scope).map(|row| (run.run.0, row)))
            }
            Event::DrillEnded(run) => {
                self.drills.extend(of_drill(run, scope).map(|row| (run.id, row)));
            }
            _ => {}
        }
    }

    pub(crate) fn kept(&self) -> usize {
        self.runs.len() + self.drills.len()
    }

    /// Returns the sheets that have rows.
    pub(crate) fn sheets(&self) -> impl Iterator<Item = Sheet> {
        let all = [(&RUNS, &self.runs), (&DRILLS, &self.drills)];
        let filled = all.into_iter().filter(|(_, rows)| !rows.is_empty());
        filled.map(|(layout, rows)| Sheet::new(layout, rows.values().cloned()))
    }
}

/// Names the services of the scope; `None` if a narrower scope has none of them.
fn services<'a>(all: impl Iterator<Item = &'a ServiceId>, scope: &ReportScope) -> Option<Figure> {
    let names = named(all.filter(|id| scope.covers(id)).map(ToString::to_string));
    (!names.is_empty() || scope.services.is_none()).then_some(Figure::Text(names))
}

fn delay(time: Option<Duration>) -> Figure {
    Figure::maybe(time.map(millis), Figure::Delay)
}

fn of_run(run: &RunSummary, scope: &ReportScope) -> Option<Vec<Figure>> {
    let mut row = vec![
        Figure::Count(run.run.0),
        Figure::text(&run.plan),
        services(run.services.iter(), scope)?,
        Figure::At(run.started_at),
        Figure::text(run.state.label()),
    ];
    row.extend(run.phases.durations().map(|(_, took)| delay(took)));
    row.push(delay(run.rpo));
    Some(row)
}

fn of_drill(run: &DrillRun, scope: &ReportScope) -> Option<Vec<Figure>> {
    let mut row = vec![
        Figure::Count(run.id),
        Figure::text(&run.drill),
        services(run.services.keys(), scope)?,
        Figure::At(run.times.started_at),
        Figure::text(run.outcome.label()),
    ];
    row.extend([run.recovery(), run.worst_recovery(), run.rto, run.rpo, run.rpo_target].map(delay));
    Some(row)
}

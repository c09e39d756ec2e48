//! Objectives in a report: gives their recorded entries to the ledger of `core`, and reads it.
//!
//! Only what was measured in the two periods is kept. An objective that was deleted, or whose
//! measurement began anew, has a row for each measurement. So no change hides an outage.

mod credits;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_ops::alert::Span as Window;
use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind, ResourceSpec, Slo};
use holdfast_ops::slo::{Attainment, LedgerEntry, LevelStep, Objective};
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_types::{ResourceName, Timestamp};

use crate::ReportError;
use crate::recipe::Formulas;
use crate::request::{Periods, ReportScope, Span};
use crate::sheet::{Figure, Layout, Sheet, WHOLE};

/// Most slices and levels of all objectives in both periods.
const MOST_MARKS: usize = 10_000_000;
/// The longest slice, which may reach into a period from before it.
const LONGEST_SLICE: Duration = Duration::from_secs(3600);
/// Part of a millionth by which a binary fraction may miss the decimal one that it stands for.
const SLACK: f64 = 1e-9;

const OBJECTIVES: Layout = Layout {
    key: "objectives",
    title: "Objectives",
    if_empty: "No objective was declared.",
    columns: &[
        ("objective", "objective"),
        ("service", "service"),
        ("result", "result"),
        ("target_percent", "target"),
        ("raw_percent", "raw"),
        ("adjusted_percent", "adjusted"),
        ("coverage_percent", "coverage"),
        ("raw_down_ms", "down"),
        ("adjusted_down_ms", "down, adjusted"),
        ("bad_events", "bad events"),
        ("budget_left_percent", "budget left"),
        ("previous_percent", "before"),
        ("trend_points", "trend"),
        ("began", "began"),
        ("ended", "ended"),
        ("terms_changed", "terms changed"),
    ],
};

/// The first formulas lack the last column.
const FIRST_OBJECTIVES: Layout =
    Layout { columns: OBJECTIVES.columns.split_at(OBJECTIVES.columns.len() - 1).0, ..OBJECTIVES };

const EXCLUSIONS: Layout = Layout {
    key: "exclusions",
    title: "Exclusions",
    if_empty: "No time was excluded.",
    columns: &[
        ("objective", "objective"),
        ("source", "source"),
        ("type", "type"),
        ("mode", "mode"),
        ("from", "from"),
        ("until", "until"),
        ("afterwards", "afterwards"),
        ("author", "author"),
        ("approved_by", "approved by"),
        ("reason", "reason"),
    ],
};

/// Author, approver and reason of an exclusion or a maintenance window.
type Reasons = BTreeMap<ResourceKey, [Figure; 3]>;

/// One measurement of an objective.
#[derive(Debug)]
struct Measurement {
    objective: Objective,
    ended_at: Option<Timestamp>,
    /// Time of the last change of its terms within the period.
    changed_at: Option<Timestamp>,
    /// Begin of the newest slice with events.
    newest_slice: Timestamp,
    /// The reasons as they were when their times were excluded.
    reasons: Reasons,
}

/// The objectives of a scope.
#[derive(Debug, Default)]
pub(crate) struct Objectives {
    measurements: BTreeMap<ResourceName, Vec<Measurement>>,
    declared: Reasons,
    /// The SLOs with credits, as last declared before the end of the report.
    contracts: BTreeMap<ResourceName, Slo>,
    marks: usize,
}

impl Objectives {
    /// Takes the next record; returns `true` if it is late and changed the report.
    pub(crate) fn record(
        &mut self,
        content: &Content,
        periods: &Periods,
        scope: &ReportScope,
    ) -> Result<bool, ReportError> {
        match &content.event {
            Event::ResourceApplied { resource } => {
                self.declare(resource, &content.actor.name);
                if content.at < periods.present.until {
                    self.record_sla(resource);
                }
            }
            Event::ResourceDeleted { key } if key.kind == ResourceKind::Slo => {
                self.end(&key.name, content.at, periods);
            }
            Event::ResourceDeleted { key } => drop(self.declared.remove(key)),
            Event::ObjectiveRecorded { slo, entry: LedgerEntry::Began(terms) } => {
                self.end(slo, content.at, periods);
                if content.at < periods.present.until && scope.has_objective(slo, &terms.service) {
                    self.measurements.entry(slo.clone()).or_default().push(Measurement {
                        objective: Objective::new(terms.clone(), content.at),
                        ended_at: None,
                        changed_at: None,
                        newest_slice: Timestamp::default(),
                        reasons: Reasons::new(),
                    });
                }
            }
            Event::ObjectiveRecorded { slo, entry } => {
                let is_changed = self.enter(slo, content.at, entry, periods);
                if self.marks > MOST_MARKS {
                    return Err(ReportError::TooMany { what: "measured slices", most: MOST_MARKS });
                }
                return Ok(is_changed);
            }
            _ => {}
        }
        Ok(false)
    }

    pub(crate) fn sheet(&self, periods: &Periods) -> Sheet {
        let layout: &'static Layout = match periods.formulas {
            Formulas::First => &FIRST_OBJECTIVES,
            Formulas::Second | Formulas::Third | Formulas::Fourth | Formulas::Fifth => &OBJECTIVES,
        };
        let rows = self.all().filter_map(|(name, one)| one.row(name, periods));
        Sheet::new(layout, rows.map(|row| row[..layout.columns.len()].to_vec()))
    }

    pub(crate) fn exclusions(&self, periods: &Periods) -> Sheet {
        Sheet::new(&EXCLUSIONS, self.all().flat_map(|(name, one)| one.exclusions(name, periods)))
    }

    fn all(&self) -> impl Iterator<Item = (&ResourceName, &Measurement)> {
        self.measurements.iter().flat_map(|(name, all)| all.iter().map(move |one| (name, one)))
    }

    fn declare(&mut self, resource: &Resource, actor: &str) {
        let reason = match &resource.spec {
            ResourceSpec::Exclusion(one) => {
                let approver = Figure::maybe(one.approved_by.as_ref(), Figure::text);
                [Figure::text(&one.author), approver, Figure::text(&one.reason)]
            }
            ResourceSpec::Maintenance(one) => {
                [Figure::text(actor), Figure::Absent, Figure::text(&one.reason)]
            }
            _ => return,
        };
        let key = ResourceKey { kind: resource.spec.kind(), name: resource.name.clone() };
        self.declared.insert(key, reason);
    }

    fn end(&mut self, name: &ResourceName, at: Timestamp, periods: &Periods) {
        let Some(all) = self.measurements.get_mut(name) else { return };
        all.iter_mut().for_each(|one| one.ended_at = one.ended_at.or(Some(at)));
        all.retain(|one| one.ended_at > Some(periods.present.from));
    }

    fn enter(
        &mut self,
        name: &ResourceName,
        at: Timestamp,
        entry: &LedgerEntry,
        periods: &Periods,
    ) -> bool {
        let last = self.measurements.get_mut(name).and_then(|all| all.last_mut());
        let Some(last) = last.filter(|last| last.ended_at.is_none()) else { return false };
        let Some(entry) = part_within(entry, at, periods.both()) else { return false };
        let shown = |one: &Measurement| (one.row(name, periods), one.exclusions(name, periods));
        let before = (at >= periods.present.until).then(|| shown(last));
        match &entry {
            LedgerEntry::Excluded { source, .. } => {
                let reason = self.declared.get(source).cloned();
                last.reasons.extend(reason.map(|reason| (source.clone(), reason)));
            }
            LedgerEntry::Events(slices) => {
                for from in slices.iter().map(|slice| last.objective.slice_at(slice.at).from) {
                    self.marks += usize::from(from > last.newest_slice);
                    last.newest_slice = last.newest_slice.max(from);
                }
            }
            LedgerEntry::Levels(steps) => {
                self.marks += steps.iter().filter(|step| step.from > periods.previous.from).count();
            }
            LedgerEntry::Changed(_) if periods.present.contains(at) => last.changed_at = Some(at),
            LedgerEntry::Began(_) | LedgerEntry::Changed(_) | LedgerEntry::Included { .. } => {}
        }
        last.objective.record(at, &entry);
        before.is_some_and(|before| before != shown(last))
    }
}

/// Returns the part of an entry that figures of a span depend on.
fn part_within(entry: &LedgerEntry, at: Timestamp, span: Span) -> Option<LedgerEntry> {
    match entry {
        LedgerEntry::Levels(steps) => {
            // Each earlier level replaces the one before it, so one is kept.
            let moved = |step: &LevelStep| LevelStep { from: step.from.max(span.from), ..*step };
            let steps = Vec::from_iter(steps.iter().filter(|one| one.from < span.until).map(moved));
            (!steps.is_empty()).then_some(LedgerEntry::Levels(steps))
        }
        LedgerEntry::Events(slices) => {
            let span = Span { from: span.from.before(LONGEST_SLICE), ..span };
            let slices = Vec::from_iter(slices.iter().filter(|one| span.contains(one.at)).copied());
            (!slices.is_empty()).then_some(LedgerEntry::Events(slices))
        }
        LedgerEntry::Began(_) | LedgerEntry::Changed(_) => (at < span.until).then(|| entry.clone()),
        LedgerEntry::Excluded { .. } | LedgerEntry::Included { .. } => Some(entry.clone()),
    }
}

impl Measurement {
    fn row(&self, name: &ResourceName, periods: &Periods) -> Option<Vec<Figure>> {
        let Periods { present, previous, ends_at, .. } = *periods;
        let (objective, terms) = (&self.objective, &self.objective.terms);
        let ended_at = self.ended_at.filter(|at| *at < present.until);
        let now = ended_at.unwrap_or(present.until);
        let attained = objective.attainment(Window { from: present.from, until: ends_at }, now);
        let before =
            objective.attainment(Window { from: previous.from, until: previous.until }, now);
        let Attainment { raw, adjusted, .. } = attained;
        let [share, before] = [adjusted, before.adjusted].map(|one| one.availability.map(cut));
        let target = i64::from(terms.target.0);
        let result = match (share.map(|share| share >= target), now < ends_at) {
            (None, _) => "no data",
            _ if !adjusted.is_sufficient() => "insufficient data",
            (Some(true), false) => "met",
            (Some(false), false) => "missed",
            (_, true) if adjusted.remaining.is_some_and(|left| left < 0.0) => "over budget",
            (_, true) => "within budget",
        };
        let has_data = raw.availability.is_some();
        let (of_time, of_events) = (!terms.counts_events(), terms.counts_events());
        let down = |seconds: f64| (has_data && of_time).then(|| (seconds * 1000.0).round() as u64);
        (now > present.from).then(|| {
            vec![
                Figure::text(name),
                Figure::text(&terms.service),
                Figure::text(result),
                Figure::Share(target),
                Figure::maybe(raw.availability.map(cut), Figure::Share),
                Figure::maybe(share, Figure::Share),
                Figure::Share(cut(adjusted.coverage)),
                Figure::maybe(down(raw.bad), Figure::Downtime),
                Figure::maybe(down(adjusted.bad), Figure::Downtime),
                Figure::maybe(
                    (has_data && of_events).then(|| raw.bad.ceil() as u64),
                    Figure::Count,
                ),
                Figure::maybe(adjusted.remaining.map(cut), Figure::Share),
                Figure::maybe(before, Figure::Share),
                Figure::maybe(share.zip(before).map(|(now, then)| now - then), Figure::Trend),
                Figure::maybe(attained.immature.then_some(objective.since), Figure::At),
                Figure::maybe(ended_at, Figure::At),
                Figure::maybe(self.changed_at, Figure::At),
            ]
        })
    }

    fn exclusions(&self, name: &ResourceName, periods: &Periods) -> Vec<Vec<Figure>> {
        let mut rows = Vec::new();
        for excluded in &self.objective.excluded {
            let reason = self.reasons.get(&excluded.source).cloned();
            let reason = reason.unwrap_or([Figure::Absent, Figure::Absent, Figure::Absent]);
            let within = |span: &&Window| periods.present.overlap(span.from, span.until) > 0;
            for span in excluded.spans.iter().filter(within) {
                let facts = [
                    Figure::text(name),
                    Figure::text(&excluded.source),
                    Figure::text(excluded.kind),
                    Figure::text(self.objective.terms.exclusions),
                    Figure::At(span.from),
                    Figure::At(span.until),
                    Figure::text(if excluded.retroactive { "yes" } else { "no" }),
                ];
                rows.push(facts.into_iter().chain(reason.clone()).collect());
            }
        }
        rows
    }
}

/// Returns a share in millionths, rounded down.
fn cut(share: f64) -> i64 {
    let millionths = (share * WHOLE as f64 + SLACK).floor() as i64;
    if share < 1.0 { millionths.min(WHOLE - 1) } else { millionths }
}

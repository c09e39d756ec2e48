//! Reads the audit chain once, from its first record, and keeps what one report needs.
//!
//! Records after the period count too: an exclusion is approved afterwards, and an incident closes
//! in the next month. The report rests on the chain up to the last record that lies before its end
//! or changed one of its figures. So it stays the same while the chain grows, and that part of the
//! chain gives it again.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_state::audit::chain::{Hash, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_types::{ServiceId, Timestamp};

use crate::alerts::{self, AlertReview};
use crate::changes::Changes;
use crate::composite::Composites;
use crate::form::AvailabilityReport;
use crate::history::{ServiceHistory, Setting};
use crate::incidents::Incidents;
use crate::journey::{self, Journey, Trail};
use crate::method::{Declarations, Method};
use crate::objectives::Objectives;
use crate::pruned::Pruned;
use crate::recipe::{Formulas, OtherSource, ReportRecipe};
use crate::recoveries::Recoveries;
use crate::reliability::Reliability;
use crate::request::{Periods, ReportRequest};
use crate::sheet::{Figure, Sheet, local};
use crate::summary::Summary;
use crate::toil::{self, Toil};
use crate::trail::{Trails, handover, is_of_global_log};
use crate::{ReportError, delivery, recurrence};

/// Most failures, failovers, incidents and changes of a period and the one before it.
const MOST_KEPT: usize = 1_000_000;

/// A report under way.
#[derive(Debug)]
pub struct Reporting {
    request: ReportRequest,
    periods: Periods,
    /// End of the chain that was read.
    read: Head,
    /// End of the chain that the report rests on.
    rests_on: Head,
    /// Time of the first record.
    began_at: Timestamp,
    /// `true` once the log shows that it is the global group's, and so as old as the cluster.
    is_global: bool,
    services: BTreeMap<ServiceId, ServiceHistory>,
    /// Failures and failovers that `services` keep.
    kept: usize,
    objectives: Objectives,
    incidents: Incidents,
    changes: Changes,
    recoveries: Recoveries,
    composites: Composites,
    alerts: AlertReview,
    toil: Toil,
    declarations: Declarations,
    pruned: Pruned,
    trails: Trails,
    /// Hash of the first record, which tells logs apart.
    first: Option<Hash>,
}

/// The audit log of another group, as read for the services that moved.
#[derive(Debug)]
pub struct OtherLog {
    /// Name of the group.
    pub group: String,
    /// Time after which the log tells nothing, if there is one.
    pub known_until: Option<Timestamp>,
    /// Result of [`Reporting::for_other_group`], with the records.
    pub reporting: Reporting,
}

impl Reporting {
    /// Begins a report. Errors: its period or time zone is invalid.
    pub fn new(request: ReportRequest) -> Result<Self, ReportError> {
        let mut trails = Trails::default();
        trails.seeks_latecomers = request.scope.services.is_some();
        Ok(Self {
            periods: Periods::of(&request)?,
            request,
            trails,
            first: None,
            read: Head::EMPTY,
            rests_on: Head::EMPTY,
            began_at: Timestamp::default(),
            is_global: false,
            services: BTreeMap::new(),
            kept: 0,
            objectives: Objectives::default(),
            incidents: Incidents::default(),
            changes: Changes::default(),
            recoveries: Recoveries::default(),
            composites: Composites::default(),
            alerts: AlertReview::default(),
            toil: Toil::default(),
            declarations: Declarations::default(),
            pruned: Pruned::default(),
        })
    }

    /// Begins a written report again, with its formulas. Errors: as [`Self::new`].
    pub fn again(recipe: &ReportRecipe) -> Result<Self, ReportError> {
        let mut reporting = Self::new(recipe.request.clone())?;
        reporting.periods.formulas = recipe.formulas;
        Ok(reporting)
    }

    /// Returns the services of the scope that moved. Their figures are whole only after [`Self::following`].
    pub fn moved(&self) -> &BTreeSet<ServiceId> {
        &self.trails.moved
    }

    /// Makes a report that has no records yet follow the services that an earlier reading saw move.
    #[must_use]
    pub fn following(mut self, moved: BTreeSet<ServiceId>) -> Self {
        self.trails.followed = moved;
        self
    }

    /// Begins to read another group's log for the followed services. Errors: as [`Self::new`].
    pub fn for_other_group(&self) -> Result<Self, ReportError> {
        let mut request = self.request.clone();
        request.scope.services = Some(self.trails.followed.clone());
        let mut other = Self::new(request)?.following(self.trails.followed.clone());
        (other.periods.formulas, other.trails.seeks_latecomers) = (self.periods.formulas, false);
        Ok(other)
    }

    /// Takes the next record of the chain. Errors: it is not that, or the report gets too large.
    pub fn record(&mut self, record: &Record) -> Result<(), ReportError> {
        self.check(record)?;
        self.pruned.record(record, &self.periods, &self.request.scope)?;
        let content = &record.content;
        if self.read.length == 0 {
            (self.began_at, self.first) = (content.at, Some(record.hash));
        }
        self.read = record.head();
        let (scope, periods) = (&self.request.scope, &self.periods);
        let mut counts = content.at < periods.present.until;
        if counts {
            self.declarations.record(record, scope);
            self.recoveries.record(content, periods.present, scope);
            self.composites.record(content, scope);
        }
        counts |= self.objectives.record(content, periods, scope)?;
        if scope.lists(content.service.as_ref(), periods.formulas) {
            counts |= self.changes.record(content, periods.present);
            self.toil.record(content, periods);
            if periods.formulas >= Formulas::Fourth && periods.present.contains(content.at) {
                self.alerts.record(content);
            }
        }
        counts |= self.incidents.record(content, periods, scope);
        let is_relevant = scope.lists(content.service.as_ref(), periods.formulas)
            || matches!(content.event, Event::IncidentChanged { .. });
        if is_relevant && periods.present.contains(content.at) {
            self.alerts.count_incident_alerts(&content.event, &self.incidents);
        }
        counts |= self.follow_service(record);
        if counts {
            self.rests_on = self.read;
            self.is_global |= is_of_global_log(&content.event);
        }
        let others = self.incidents.kept() + self.changes.kept() + self.recoveries.kept();
        if self.kept + self.trails.kept + self.alerts.kept() + others > MOST_KEPT {
            let what = "failures, failovers, incidents and changes";
            return Err(ReportError::TooMany { what, most: MOST_KEPT });
        }
        Ok(())
    }

    /// Says that the chain has ended. Errors: it has a stub that no pruning accounts for.
    pub fn end(&self) -> Result<(), ReportError> {
        self.pruned.finish()
    }

    /// Returns a warning if records from before both periods were pruned.
    ///
    /// It is no part of the report, which is to stay the same while the chain is pruned.
    pub fn doubt(&self) -> Option<&'static str> {
        self.pruned.has_older.then_some(
            "older records were pruned: the time since a failure among them, and incidents that began then, may be missing",
        )
    }

    /// Returns the end of the chain that the report rests on so far.
    pub fn rests_on(&self) -> Head {
        self.rests_on
    }

    /// Returns the time at which the report ends.
    pub fn until(&self) -> Timestamp {
        self.periods.present.until
    }

    /// Returns the services of the scope that were not declared in the period, and so have no row.
    pub fn undeclared(&self) -> Vec<&ServiceId> {
        let is_missing = |service: &&ServiceId| {
            let history = self.services.get(*service);
            history.is_none_or(|history| history.lifetimes(&self.periods)[0].declared == 0)
                && !self.trails.followed.contains(*service)
        };
        self.request.scope.services.iter().flatten().filter(is_missing).collect()
    }

    /// Says in the title that the report lacks these [`Self::undeclared`] services, unless it lacks all.
    pub fn own_up_to(&mut self, names: &str) {
        if self.undeclared().len() < self.request.scope.services.iter().flatten().count() {
            self.request.scope.title += &format!(" (no records of {names})");
        }
    }

    /// Returns the report of the records so far. Errors: none is old enough, or of the scope.
    pub fn report(&self) -> Result<AvailabilityReport, ReportError> {
        self.report_with(&[])
    }

    /// The same, with the time of followed services in other groups. Errors: also if a log comes twice.
    pub fn report_with(&self, others: &[OtherLog]) -> Result<AvailabilityReport, ReportError> {
        let Self { request, periods, .. } = self;
        let others = self.needed(others)?;
        let logs = || std::iter::once(self).chain(others.iter().map(|other| &other.reporting));
        if logs().all(|log| log.read.length == 0 || log.began_at >= periods.present.until) {
            return Err(ReportError::NoRecords(periods.name.clone()));
        }
        let journeys: BTreeMap<&ServiceId, Journey> =
            self.trails.followed.iter().map(|id| (id, self.journey(id, &others))).collect();
        let whole = journeys.iter().map(|(id, journey)| (*id, &journey.history));
        let mut services: BTreeMap<&ServiceId, &ServiceHistory> = self.services.iter().collect();
        services.extend(whole);
        let incidents: Vec<&Incidents> = logs().map(|log| &log.incidents).collect();
        let reliability = Reliability { services: &services, incidents: &incidents, periods };
        let by_service = reliability.services();
        let away = Sheet::new(&journey::LAYOUT, journeys.values().flat_map(|one| one.rows.clone()));
        if request.scope.services.is_some() && by_service.rows.is_empty() && away.rows.is_empty() {
            return Err(ReportError::NoServices(periods.name.clone()));
        }
        let mut sheets = joined(logs().map(|log| log.objectives.sheet(periods)));
        sheets.push(by_service);
        sheets.extend(Some(away).filter(|away| !away.rows.is_empty()));
        sheets.extend([reliability.times(), reliability.failures(), reliability.failovers()]);
        sheets.extend((periods.formulas >= Formulas::Third).then(|| reliability.downtime()));
        sheets.extend(joined(logs().flat_map(|log| log.recoveries.sheets())));
        sheets.extend(joined(logs().flat_map(|log| {
            let exclusions = log.objectives.exclusions(periods);
            [log.incidents.sheet(periods.present), log.changes.sheet(), exclusions]
        })));
        let is_current = periods.formulas >= Formulas::Fourth;
        if is_current {
            sheets.extend(joined(logs().filter_map(|log| log.objectives.credits_sheet(periods))));
            sheets.extend(self.composites.sheet(&reliability));
            sheets.extend([
                delivery::sheet(&reliability, &request.teams, logs().map(|log| &log.changes)),
                recurrence::sheet(&reliability),
                alerts::sheet(logs().map(|log| &log.alerts), periods.formulas),
                toil::sheet(logs().map(|log| &log.toil)),
            ]);
        }
        sheets.push(self.method(&others));
        let source = |other: &&OtherLog| OtherSource {
            group: other.group.clone(),
            through: other.reporting.rests_on.length,
            known_until: other.known_until.filter(|at| *at < periods.present.until),
        };
        let has_gap = journeys.values().any(|one| one.has_gap);
        Ok(AvailabilityReport {
            has_gap,
            request: request.clone(),
            title: format!("Availability of {} in {}", request.scope.title, periods.name),
            covers: self.covers(has_gap),
            zone: periods.zone.clone(),
            summary: is_current.then(|| Summary::new(&reliability, &sheets)),
            sheets,
            through: self.rests_on.length,
            others: (!journeys.is_empty()).then(|| others.iter().map(source).collect()),
            formulas: periods.formulas,
        })
    }

    /// Returns the logs that tell of a followed service, by name. Errors: two are the same.
    fn needed<'a>(&self, others: &'a [OtherLog]) -> Result<Vec<&'a OtherLog>, ReportError> {
        let tells = |other: &&OtherLog| {
            let log = &other.reporting;
            log.trails.steps.values().flatten().any(|step| step.sequence <= log.rests_on.length)
        };
        let mut needed: Vec<&OtherLog> = others.iter().filter(tells).collect();
        needed.sort_by_key(|other| &other.group);
        let mut seen = vec![self.first];
        for other in &needed {
            if seen.contains(&other.reporting.first) {
                return Err(ReportError::SameLog(other.group.clone()));
            }
            seen.push(other.reporting.first);
        }
        Ok(needed)
    }

    fn journey(&self, service: &ServiceId, others: &[&OtherLog]) -> Journey {
        let mut trails = vec![self.trail(service)];
        trails.extend(others.iter().map(|other| Trail {
            group: Some(&other.group),
            known_until: other.known_until.filter(|at| *at < self.until()),
            ..other.reporting.trail(service)
        }));
        let logs = std::iter::once(self).chain(others.iter().map(|other| &other.reporting));
        let founded = logs.filter(|log| log.is_global).map(|log| log.began_at).min();
        Journey::of(service, &trails, founded.unwrap_or_default(), &self.periods)
    }

    /// Returns the records about a service among those that the report rests on.
    fn trail(&self, service: &ServiceId) -> Trail<'_> {
        let steps = self.trails.steps.get(service).map_or(&[][..], Vec::as_slice);
        let counted = steps.partition_point(|step| step.sequence <= self.rests_on.length);
        Trail { group: None, known_until: None, steps: &steps[..counted] }
    }

    fn method(&self, others: &[&OtherLog]) -> Sheet {
        let Self { request, periods, .. } = self;
        let (declarations, chain) = (self.declarations.digest(), self.rests_on);
        let mut sheet =
            Method { request, periods, declarations, chain, began_at: self.began_at }.sheet();
        sheet.rows.extend(others.iter().map(|OtherLog { group, reporting, .. }| {
            let Head { length, hash } = reporting.rests_on;
            let records = format!("1..{length}, head {hash}");
            vec![Figure::Text(format!("audit records of group {group}")), Figure::Text(records)]
        }));
        sheet
    }

    fn check(&self, record: &Record) -> Result<(), ReportError> {
        let expected = self.read.length + 1;
        if !record.is_intact() {
            return Err(ReportError::Changed(expected));
        }
        if record.sequence != expected {
            return Err(ReportError::Gap { expected, found: record.sequence });
        }
        match record.previous == self.read.hash {
            true => Ok(()),
            false => Err(ReportError::Changed(expected)),
        }
    }

    /// Gives a record to its service; returns `true` if it is late and changed the report.
    fn follow_service(&mut self, record: &Record) -> bool {
        let content = &record.content;
        let service = content.service.as_ref();
        let Some(service) = service.filter(|service| self.request.scope.covers(service)) else {
            return false;
        };
        if !ServiceHistory::reads(&content.event) || self.trails.is_gone(service) {
            return false;
        }
        if let Some(news) = handover(&content.event).filter(|_| content.at >= self.until()) {
            return self.trails.move_late(service, news.step, !self.services.contains_key(service));
        }
        self.trails.record(service, record, &self.changes);
        let history = self.services.entry(service.clone()).or_default();
        let setting = Setting { service, periods: &self.periods, changes: &self.changes };
        let before = (content.at >= self.periods.present.until).then(|| history.shown(setting));
        self.kept -= history.kept();
        history.record(content, setting);
        self.kept += history.kept();
        before.is_some_and(|before| before != history.shown(setting))
    }

    fn covers(&self, has_gap: bool) -> String {
        let Periods { present, previous_name, ends_at, zone, .. } = &self.periods;
        let (from, until) = (local(present.from, zone), local(present.until, zone));
        let mut text = format!("From {from} until {until}. \"Before\" is {previous_name}.");
        if present.until < *ends_at {
            text += " The report ends before the period does.";
        }
        if self.began_at > present.from {
            text += &format!(" The audit log begins at {}.", local(self.began_at, zone));
        }
        if has_gap {
            text += " Nothing is known of some time in other groups. It counts neither as up nor as down.";
        }
        text
    }
}

/// Puts the rows of sheets with one layout together.
fn joined(sheets: impl Iterator<Item = Sheet>) -> Vec<Sheet> {
    let mut all: Vec<Sheet> = Vec::new();
    for sheet in sheets {
        match all.iter_mut().find(|known| known.layout.key == sheet.layout.key) {
            Some(known) => known.rows.extend(sheet.rows),
            None => all.push(sheet),
        }
    }
    all
}

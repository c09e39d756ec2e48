//! Reads the audit chain once, from its first record, and keeps what one report needs.
//!
//! Records after the period count too: an exclusion is approved afterwards, and an incident closes
//! in the next month. The report rests on the chain up to the last record that lies before its end
//! or changed one of its figures. So it stays the same while the chain grows, and that part of the
//! chain gives it again.

use std::collections::BTreeMap;

use holdfast_core::audit::{Content, Head, Record};
use holdfast_core::{ServiceId, Timestamp};

use crate::ReportError;
use crate::changes::Changes;
use crate::form::AvailabilityReport;
use crate::history::{ServiceHistory, Setting};
use crate::incidents::Incidents;
use crate::method::{Declarations, Method};
use crate::objectives::Objectives;
use crate::pruned::Pruned;
use crate::recipe::ReportRecipe;
use crate::recoveries::Recoveries;
use crate::reliability::Reliability;
use crate::request::{Periods, ReportRequest};
use crate::sheet::local;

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
    services: BTreeMap<ServiceId, ServiceHistory>,
    /// Failures and failovers that `services` keep.
    kept: usize,
    objectives: Objectives,
    incidents: Incidents,
    changes: Changes,
    recoveries: Recoveries,
    declarations: Declarations,
    pruned: Pruned,
}

impl Reporting {
    /// Begins a report. Errors: its period or time zone is invalid.
    pub fn new(request: ReportRequest) -> Result<Self, ReportError> {
        Ok(Self {
            periods: Periods::of(&request)?,
            request,
            read: Head::EMPTY,
            rests_on: Head::EMPTY,
            began_at: Timestamp::default(),
            services: BTreeMap::new(),
            kept: 0,
            objectives: Objectives::default(),
            incidents: Incidents::default(),
            changes: Changes::default(),
            recoveries: Recoveries::default(),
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

    /// Takes the next record of the chain. Errors: it is not that, or the report gets too large.
    pub fn record(&mut self, record: &Record) -> Result<(), ReportError> {
        self.check(record)?;
        self.pruned.record(record, &self.periods, &self.request.scope)?;
        let content = &record.content;
        if self.read.length == 0 {
            self.began_at = content.at;
        }
        self.read = record.head();
        let (scope, periods) = (&self.request.scope, &self.periods);
        let mut counts = content.at < periods.present.until;
        if counts {
            self.declarations.record(record, scope);
            self.recoveries.record(content, periods.present, scope);
        }
        counts |= self.objectives.record(content, periods, scope)?;
        if scope.lists(content.service.as_ref(), periods.formulas) {
            counts |= self.changes.record(content, periods.present);
        }
        counts |= self.incidents.record(content, periods, scope);
        counts |= self.follow_service(content);
        if counts {
            self.rests_on = self.read;
        }
        let others = self.incidents.kept() + self.changes.kept() + self.recoveries.kept();
        if self.kept + others > MOST_KEPT {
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
        };
        self.request.scope.services.iter().flatten().filter(is_missing).collect()
    }

    /// Returns the report of the records so far. Errors: none is old enough, or of the scope.
    pub fn report(&self) -> Result<AvailabilityReport, ReportError> {
        let Self { request, periods, services, incidents, .. } = self;
        if self.read.length == 0 || self.began_at >= periods.present.until {
            return Err(ReportError::NoRecords(periods.name.clone()));
        }
        let reliability = Reliability { services, incidents, periods };
        let by_service = reliability.services();
        if request.scope.services.is_some() && by_service.rows.is_empty() {
            return Err(ReportError::NoServices(periods.name.clone()));
        }
        let (declarations, chain) = (self.declarations.digest(), self.rests_on);
        let method = Method { request, periods, declarations, chain, began_at: self.began_at };
        let mut sheets = vec![
            self.objectives.sheet(periods),
            by_service,
            reliability.times(),
            reliability.failures(),
            reliability.failovers(),
        ];
        sheets.extend(
            (periods.formulas == crate::recipe::Formulas::Third).then(|| reliability.downtime()),
        );
        sheets.extend(self.recoveries.sheets());
        sheets.extend([
            incidents.sheet(periods.present),
            self.changes.sheet(),
            self.objectives.exclusions(periods),
            method.sheet(),
        ]);
        Ok(AvailabilityReport {
            request: request.clone(),
            title: format!("Availability of {} in {}", request.scope.title, periods.name),
            covers: self.covers(),
            zone: periods.zone.clone(),
            sheets,
            through: self.rests_on.length,
            formulas: periods.formulas,
        })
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
    fn follow_service(&mut self, content: &Content) -> bool {
        let service = content.service.as_ref();
        let Some(service) = service.filter(|service| self.request.scope.covers(service)) else {
            return false;
        };
        if !ServiceHistory::reads(&content.event) {
            return false;
        }
        let history = self.services.entry(service.clone()).or_default();
        let setting = Setting { service, periods: &self.periods, changes: &self.changes };
        let before = (content.at >= self.periods.present.until).then(|| history.shown(setting));
        self.kept -= history.kept();
        history.record(content, setting);
        self.kept += history.kept();
        before.is_some_and(|before| before != history.shown(setting))
    }

    fn covers(&self) -> String {
        let Periods { present, previous_name, ends_at, zone, .. } = &self.periods;
        let (from, until) = (local(present.from, zone), local(present.until, zone));
        let mut text = format!("From {from} until {until}. \"Before\" is {previous_name}.");
        if present.until < *ends_at {
            text += " The report ends before the period does.";
        }
        if self.began_at > present.from {
            text += &format!(" The audit log begins at {}.", local(self.began_at, zone));
        }
        text
    }
}

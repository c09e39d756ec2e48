//! What somebody asks a report about: a period in a time zone, and a scope.
//!
//! The audit log names no teams. So whoever asks lists the services and objectives of a scope, and
//! the report repeats them.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_calendar::CalendarPeriod;
use holdfast_types::time::millis;
use holdfast_types::{ResourceName, ServiceId, Timestamp};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::ReportError;
use crate::recipe::Formulas;

/// Everything besides the audit log that a report depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportRequest {
    /// Name of the period, such as `2027-03` or `2027-Q1`.
    pub period: String,
    /// Time zone of the period, such as `Europe/Paris`.
    pub zone: String,
    /// Time at which the report ends, if that is before the end of the period.
    pub until: Option<Timestamp>,
    /// What the report is about.
    pub scope: ReportScope,
    /// Start of the report within the period; it is then compared with an equally long time before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_at: Option<Timestamp>,
    /// The services of each team that gets a row in the delivery statistics.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub teams: BTreeMap<String, BTreeSet<ServiceId>>,
}

/// Services and objectives that a report is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportScope {
    /// Name of the scope for readers, such as `team payments`.
    pub title: String,
    /// The services; `None` for all.
    pub services: Option<BTreeSet<ServiceId>>,
    /// The objectives; `None` for all of those services.
    pub objectives: Option<BTreeSet<ResourceName>>,
}

impl ReportScope {
    /// Returns the scope of all services.
    pub fn all() -> Self {
        Self { title: "all services".to_owned(), services: None, objectives: None }
    }

    /// Returns the scope of these services, with all their objectives.
    pub fn of(title: String, services: impl IntoIterator<Item = ServiceId>) -> Self {
        Self { title, services: Some(services.into_iter().collect()), objectives: None }
    }

    pub(crate) fn covers(&self, service: &ServiceId) -> bool {
        self.services.as_ref().is_none_or(|services| services.contains(service))
    }

    /// Returns `true` if a report lists what concerns this service, or no known one.
    ///
    /// A narrower scope may be for an outsider, who must not read of the others.
    pub(crate) fn lists(&self, service: Option<&ServiceId>, formulas: Formulas) -> bool {
        match service {
            Some(service) => self.covers(service),
            None => self.services.is_none() || formulas == Formulas::First,
        }
    }

    pub(crate) fn has_objective(&self, name: &ResourceName, service: &ServiceId) -> bool {
        self.covers(service) && self.objectives.as_ref().is_none_or(|names| names.contains(name))
    }
}

/// A time from its begin up to its end, which is not part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Timestamp,
    pub(crate) until: Timestamp,
}

impl Span {
    pub(crate) fn contains(self, at: Timestamp) -> bool {
        self.from <= at && at < self.until
    }

    /// Returns the milliseconds between two times that lie within this span.
    pub(crate) fn overlap(self, from: Timestamp, until: Timestamp) -> u64 {
        millis(until.min(self.until).since(from.max(self.from)))
    }
}

/// The period of a report, the one before it, and the formulas for both.
#[derive(Debug, Clone)]
pub(crate) struct Periods {
    pub(crate) present: Span,
    pub(crate) previous: Span,
    pub(crate) name: String,
    pub(crate) previous_name: String,
    /// End of the present period, even if the report ends before it.
    pub(crate) ends_at: Timestamp,
    pub(crate) zone: TimeZone,
    pub(crate) formulas: Formulas,
}

impl Periods {
    /// Errors: there is no such period or time zone, or the report would end before it begins.
    pub(crate) fn of(request: &ReportRequest) -> Result<Self, ReportError> {
        let wrong = |error: &dyn std::fmt::Display| ReportError::Period(error.to_string());
        let period = CalendarPeriod::named(&request.period, &request.zone);
        let period = period.map_err(|error| wrong(&error.problem))?;
        let before = period.previous().ok_or_else(|| wrong(&"the period must be after 1971"))?;
        let span = |period: &CalendarPeriod| {
            let interval = period.interval();
            Span { from: interval.from, until: interval.until }
        };
        let whole = span(&period);
        let until = request.until.map_or(whole.until, |until| until.min(whole.until));
        if until <= whole.from {
            let start = whole.from;
            return Err(wrong(&format_args!(
                "the report would end at {until}, but period {period} does not start until {start}"
            )));
        }
        let periods = Self {
            present: Span { until, ..whole },
            previous: span(&before),
            name: period.to_string(),
            previous_name: before.to_string(),
            ends_at: whole.until,
            zone: TimeZone::get(&request.zone).map_err(|error| wrong(&error))?,
            formulas: Formulas::default(),
        };
        match request.split_at {
            Some(at) => periods.split(at),
            None => Ok(periods),
        }
    }

    /// Errors: the time is not in the period.
    fn split(self, at: Timestamp) -> Result<Self, ReportError> {
        let Span { from, until } = self.present;
        if !self.present.contains(at) {
            let problem = format!("cannot split at {at}: the report covers {from} to {until}");
            return Err(ReportError::Period(problem));
        }
        let start = at.before(until.since(at));
        Ok(Self {
            present: Span { from: at, until },
            previous: Span { from: start, until: at },
            name: format!("{} from {at}", self.name),
            previous_name: format!("the equally long time from {start}"),
            ..self
        })
    }

    /// Returns the present period, and then the previous one.
    pub(crate) fn each(&self) -> [Span; 2] {
        [self.present, self.previous]
    }

    /// Returns both periods as one.
    pub(crate) fn both(&self) -> Span {
        Span { from: self.previous.from, until: self.present.until }
    }
}

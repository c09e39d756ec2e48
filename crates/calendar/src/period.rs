//! Weeks, months, quarters and years in a time zone, for objectives and reports.
//!
//! A period begins with the first moment of its first day, and ends where the next one begins. So
//! the periods of a zone have no gap, also where its clocks skip midnight. Weeks begin on Monday
//! (ISO 8601).

use std::fmt;

use holdfast_ops::alert::Span;
use holdfast_ops::resource::{CalendarUnit, SloWindow};
use holdfast_ops::slo::Objective;
use holdfast_types::Timestamp;
use holdfast_types::spec::SpecError;
use jiff::ToSpan as _;
use jiff::civil::{Date, ISOWeekDate, Weekday};
use jiff::tz::TimeZone;

use crate::window::{Interval, read_zone};

/// The years that periods may begin in.
const YEARS: std::ops::RangeInclusive<i16> = 1971..=9000;

/// One week, month, quarter or year in a time zone.
///
/// Its [`Display`](fmt::Display) is its name: `2027-W09`, `2027-03`, `2027-Q1` or `2027`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CalendarPeriod {
    unit: CalendarUnit,
    first_day: Date,
    zone: TimeZone,
    interval: Interval,
}

impl CalendarPeriod {
    /// Returns the period that a moment is in. Errors: the zone is unknown, or the year is absurd.
    pub fn containing(unit: CalendarUnit, zone: &str, at: Timestamp) -> Result<Self, SpecError> {
        let zone = zone_named(zone)?;
        let moment = i64::try_from(at.0).ok();
        let moment = moment.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let day = moment.and_then(|moment| first_day(unit, zone.to_datetime(moment).date()));
        day.and_then(|day| Self::from_day(unit, day, zone)).ok_or_else(|| {
            let (first, last) = (YEARS.start(), YEARS.end());
            wrong(format!("the year must be between {first} and {last}"))
        })
    }

    /// Returns the period of this name. Errors: the zone is unknown, or the name is none.
    pub fn named(name: &str, zone: &str) -> Result<Self, SpecError> {
        let zone = zone_named(zone)?;
        let period = read_name(name).and_then(|(unit, day)| Self::from_day(unit, day, zone));
        period.filter(|period| period.to_string().eq_ignore_ascii_case(name)).ok_or_else(|| {
            wrong(format!("{name:?} is not a period; write 2027-03, 2027-Q1, 2027-W09 or 2027"))
        })
    }

    /// Returns the time of the period in UTC.
    pub fn interval(&self) -> Interval {
        self.interval
    }

    /// Returns the length of the period.
    pub fn unit(&self) -> CalendarUnit {
        self.unit
    }

    /// Returns the period before this one; `None` before 1971.
    pub fn previous(&self) -> Option<Self> {
        let first_day = self.first_day.checked_sub(length(self.unit)).ok()?;
        Self::from_day(self.unit, first_day, self.zone.clone())
    }

    fn from_day(unit: CalendarUnit, first_day: Date, zone: TimeZone) -> Option<Self> {
        let begin = |day: Date| {
            let moment = day.to_zoned_datetime(zone.clone()).ok()?.timestamp();
            u64::try_from(moment.as_millisecond()).ok().map(Timestamp)
        };
        let next = first_day.checked_add(length(unit)).ok()?;
        let interval = Interval { from: begin(first_day)?, until: begin(next)? };
        YEARS.contains(&first_day.year()).then_some(Self { unit, first_day, zone, interval })
    }
}

impl fmt::Display for CalendarPeriod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month) = (self.first_day.year(), self.first_day.month());
        match self.unit {
            CalendarUnit::Week => {
                let week = self.first_day.iso_week_date();
                write!(f, "{}-W{:02}", week.year(), week.week())
            }
            CalendarUnit::Month => write!(f, "{year}-{month:02}"),
            CalendarUnit::Quarter => write!(f, "{year}-Q{}", (month + 2) / 3),
            CalendarUnit::Year => write!(f, "{year}"),
        }
    }
}

/// Returns the time that a window of an objective covers now. Errors: its zone is unknown.
pub fn span_of(window: &SloWindow, of: &Objective, now: Timestamp) -> Result<Span, SpecError> {
    match window {
        SloWindow::Rolling { .. } => Ok(of.rolling(window.rolling().unwrap_or_default(), now)),
        SloWindow::Calendar { unit, zone } => {
            let Interval { from, until } = CalendarPeriod::containing(*unit, zone, now)?.interval;
            Ok(Span { from, until })
        }
    }
}

/// Checks that the zones of an objective's windows exist. Errors: the first that does not.
pub(crate) fn check_zones(windows: &[SloWindow]) -> Result<(), SpecError> {
    for window in windows {
        if let SloWindow::Calendar { zone, .. } = window {
            read_zone(zone).map_err(|error| SpecError { field: "windows".into(), ..error })?;
        }
    }
    Ok(())
}

fn length(unit: CalendarUnit) -> jiff::Span {
    match unit {
        CalendarUnit::Week => 7.days(),
        CalendarUnit::Month => 1.month(),
        CalendarUnit::Quarter => 3.months(),
        CalendarUnit::Year => 1.year(),
    }
}

fn first_day(unit: CalendarUnit, date: Date) -> Option<Date> {
    match unit {
        CalendarUnit::Week => date.checked_sub(date.weekday().to_monday_zero_offset().days()).ok(),
        CalendarUnit::Month => Some(date.first_of_month()),
        CalendarUnit::Quarter => Date::new(date.year(), (date.month() - 1) / 3 * 3 + 1, 1).ok(),
        CalendarUnit::Year => Some(date.first_of_year()),
    }
}

fn wrong(problem: String) -> SpecError {
    SpecError { field: "period".into(), problem }
}

fn zone_named(name: &str) -> Result<TimeZone, SpecError> {
    read_zone(name).map_err(|error| SpecError { field: "zone".into(), ..error })
}

/// Reads the unit and the first day from the name of a period.
fn read_name(name: &str) -> Option<(CalendarUnit, Date)> {
    let name = name.to_ascii_uppercase();
    let Some((year, part)) = name.split_once('-') else {
        return Some((CalendarUnit::Year, Date::new(name.parse().ok()?, 1, 1).ok()?));
    };
    let year: i16 = year.parse().ok()?;
    if let Some(week) = part.strip_prefix('W') {
        let monday = ISOWeekDate::new(year, week.parse().ok()?, Weekday::Monday).ok()?;
        return Some((CalendarUnit::Week, monday.date()));
    }
    let (unit, month) = match part.strip_prefix('Q') {
        Some(quarter) => {
            (CalendarUnit::Quarter, quarter.parse::<i8>().ok()?.checked_mul(3)?.checked_sub(2)?)
        }
        None => (CalendarUnit::Month, part.parse().ok()?),
    };
    Some((unit, Date::new(year, month, 1).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(text: &str) -> Timestamp {
        text.parse().expect("it is a moment")
    }

    #[test]
    fn periods_follow_summer_time_and_leap_days() {
        for (name, zone, from, hours) in [
            ("2027-03", "Europe/Paris", "2027-02-28T23:00:00Z", 31 * 24 - 1),
            ("2027-10", "Europe/Paris", "2027-09-30T22:00:00Z", 31 * 24 + 1),
            ("2027-W10", "America/New_York", "2027-03-08T05:00:00Z", 7 * 24 - 1),
            ("2027-02", "UTC", "2027-02-01T00:00:00Z", 28 * 24),
            ("2028-02", "UTC", "2028-02-01T00:00:00Z", 29 * 24),
            ("2028-Q1", "Asia/Kolkata", "2027-12-31T18:30:00Z", 91 * 24),
            ("2028", "Europe/Paris", "2027-12-31T23:00:00Z", 366 * 24),
            ("2026-W53", "UTC", "2026-12-28T00:00:00Z", 7 * 24),
            // Clocks there skipped the midnight with which this month began.
            ("2023-10", "America/Asuncion", "2023-10-01T04:00:00Z", 31 * 24 - 1),
        ] {
            let period = CalendarPeriod::named(name, zone).expect(name);
            let Interval { from: begin, until } = period.interval();
            assert_eq!((begin, until.since(begin).as_secs()), (moment(from), hours * 3600));
            let containing = |at| CalendarPeriod::containing(period.unit(), zone, at).expect(name);
            assert_eq!(containing(begin), period);
            assert_eq!(containing(Timestamp(until.0 - 1)), period);
            assert_eq!(containing(until).previous().as_ref(), Some(&period));
            assert_eq!(containing(until).interval().from, until);
        }
    }

    #[test]
    fn a_wrong_name_or_zone_is_refused() {
        for name in ["", "2027-13", "2027-3", "2027-Q0", "2027-Q5", "2027-W53", "1969", "march"] {
            assert_eq!(CalendarPeriod::named(name, "UTC").expect_err(name).field, "period");
        }
        let refused = CalendarPeriod::named("2027-q1", "Paris").expect_err("no zone");
        assert_eq!(refused.problem, "\"Paris\" is not a time zone; write Europe/Paris");
        let never = CalendarPeriod::containing(CalendarUnit::Year, "UTC", Timestamp(u64::MAX));
        assert_eq!(never.expect_err("no year").field, "period");
    }
}

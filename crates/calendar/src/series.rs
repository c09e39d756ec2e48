//! The dates that a recurrence includes.
//!
//! The rule looks at one period after the other: a day, a week, a month or a year. BYMONTH,
//! BYMONTHDAY and BYDAY select days of the period, and BYSETPOS picks from these. COUNT ends the
//! series.

use std::collections::BTreeSet;
use std::iter::successors;

use jiff::Span;
use jiff::civil::Date;

use crate::recurrence::{Frequency, NthDay, Recurrence};

/// Periods that begin after this year have no dates.
pub(crate) const LAST_YEAR: i16 = 2099;

impl Recurrence {
    /// Returns the dates from `start` on, in order.
    ///
    /// `start` is the first one if the rule includes it. UNTIL is a moment, so it ends no series of
    /// dates.
    pub(crate) fn dates(&self, start: Date) -> impl Iterator<Item = Date> + use<> {
        self.dates_near(start, start)
    }

    /// Like [`Self::dates`], but skips the periods before that of `near`, unless COUNT needs them.
    pub(crate) fn dates_near(&self, start: Date, near: Date) -> impl Iterator<Item = Date> + use<> {
        let rule = self.completed(start);
        let near = if rule.count.is_some() { start } else { near.max(start) };
        let most = rule.count.map_or(usize::MAX, |count| usize::from(count.unsigned_abs()));
        let dates = rule.periods(start, near).flat_map(move |first| rule.dates_in(first));
        dates.filter(move |date| *date >= start).take(most)
    }

    /// Returns the rule with the days that it takes from its start, if it names none itself.
    pub(crate) fn completed(&self, start: Date) -> Self {
        let mut rule = self.clone();
        if !rule.month_days.is_empty() || !rule.weekdays.is_empty() {
            return rule;
        }
        match rule.frequency {
            Frequency::Daily => {}
            Frequency::Weekly => {
                rule.weekdays.insert(NthDay { day: weekday(start), nth: 0 });
            }
            Frequency::Monthly | Frequency::Yearly => {
                if rule.frequency == Frequency::Yearly && rule.months.is_empty() {
                    rule.months.insert(i16::from(start.month()));
                }
                rule.month_days.insert(i16::from(start.day()));
            }
        }
        rule
    }

    /// The first days of the periods of a series that begins at `start`, from that of `near` on.
    fn periods(&self, start: Date, near: Date) -> impl Iterator<Item = Date> + use<> {
        let (week, days) = (self.week_of(start), |from: Date| i64::from((near - from).get_days()));
        let years = i64::from(near.year() - start.year());
        let months = years * 12 + i64::from(near.month() - start.month());
        let (first, unit, passed) = match self.frequency {
            Frequency::Daily => (start, Span::new().days(1), days(start)),
            Frequency::Weekly => (week, Span::new().weeks(1), days(week) / 7),
            Frequency::Monthly => (start.first_of_month(), Span::new().months(1), months),
            Frequency::Yearly => (start.first_of_year(), Span::new().years(1), years),
        };
        let interval = i64::from(self.interval);
        let (skipped, step) = (unit * (passed - passed % interval), unit * interval);
        let periods =
            successors(first.checked_add(skipped).ok(), move |first| first.checked_add(step).ok());
        periods.take_while(|first| first.year() <= LAST_YEAR)
    }

    /// The first day of the week of a date.
    fn week_of(&self, date: Date) -> Date {
        let mut days = successors(Some(date), |day| day.yesterday().ok());
        days.find(|day| weekday(*day) == self.week_start).unwrap_or(date)
    }

    /// The dates in the period that begins with `first`.
    fn dates_in(&self, first: Date) -> Vec<Date> {
        let last = match self.frequency {
            Frequency::Daily => first,
            Frequency::Weekly => first.saturating_add(Span::new().days(6)),
            Frequency::Monthly => first.last_of_month(),
            Frequency::Yearly => first.last_of_year(),
        };
        let days = successors(Some(first), |day| day.tomorrow().ok());
        let selected = days.take_while(|day| *day <= last).filter(|day| self.selects(*day));
        let selected: Vec<Date> = selected.collect();
        if self.positions.is_empty() {
            return selected;
        }
        let picked = self.positions.iter().filter_map(|position| pick(&selected, *position));
        picked.collect::<BTreeSet<Date>>().into_iter().collect()
    }

    fn selects(&self, date: Date) -> bool {
        let (month, day) = (i16::from(date.month()), i16::from(date.day()));
        let length = i16::from(date.days_in_month());
        // In a yearly rule, 20MO is the 20th Monday of the year. If BYMONTH names months, it
        // counts within these.
        let in_year = self.frequency == Frequency::Yearly && self.months.is_empty();
        let (place, places) =
            if in_year { (date.day_of_year(), date.days_in_year()) } else { (day, length) };
        let nth = [0, (place - 1) / 7 + 1, -((places - place) / 7 + 1)];
        let is_weekday = |one: &NthDay| one.day == weekday(date) && nth.contains(&one.nth);
        let is_month_day = |one: &i16| [day, day - length - 1].contains(one);
        (self.months.is_empty() || self.months.contains(&month))
            && (self.month_days.is_empty() || self.month_days.iter().any(is_month_day))
            && (self.weekdays.is_empty() || self.weekdays.iter().any(is_weekday))
    }
}

/// The place of a date's weekday in the list of days.
fn weekday(date: Date) -> usize {
    usize::from(date.weekday().to_monday_zero_offset().unsigned_abs())
}

/// The date at a position, which is negative if it counts from the end.
fn pick(dates: &[Date], position: i16) -> Option<Date> {
    let steps = usize::from(position.unsigned_abs());
    let place = if position > 0 { steps.checked_sub(1) } else { dates.len().checked_sub(steps) };
    dates.get(place?).copied()
}

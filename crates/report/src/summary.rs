//! The summary at the top of an HTML report: a few figures, downtime by day, and availability by service.
//!
//! It uses only integers, so that every machine draws the same bytes.

use holdfast_types::Timestamp;
use jiff::ToSpan as _;

use crate::history::Lifetime;
use crate::reliability::Reliability;
use crate::request::{Periods, Span};
use crate::sheet::{Figure, Sheet, WHOLE};

/// Most services in the chart of availability.
const MOST_SERVICES: usize = 10;
/// Most labels under the chart of days.
const MOST_LABELS: usize = 5;

#[derive(Debug)]
pub(crate) struct Summary {
    /// The value and the meaning of each figure.
    pub(crate) figures: Vec<(String, String)>,
    /// The downtime of all services on each day; empty if there was none.
    pub(crate) days: Vec<Bar>,
    pub(crate) worst_day: String,
    pub(crate) day_labels: Vec<String>,
    /// The least available services.
    pub(crate) services: Vec<Bar>,
    pub(crate) more_services: usize,
}

#[derive(Debug)]
pub(crate) struct Bar {
    pub(crate) label: String,
    pub(crate) value: String,
    /// In percent of the longest; at least 1 unless its value is 0.
    pub(crate) length: u64,
}

impl Summary {
    pub(crate) fn new(of: &Reliability<'_>, sheets: &[Sheet]) -> Self {
        let (periods, zone) = (of.periods, &of.periods.zone);
        let downtime = |ms| Figure::Downtime(ms).shown(zone);
        let lifetimes = of.services.iter().map(|(id, one)| (id, one.lifetimes(periods)[0]));
        let mut lifetimes: Vec<_> = lifetimes.filter(|(_, one)| one.declared > 0).collect();
        lifetimes.sort_by_key(|(_, one)| availability(*one));
        let total = lifetimes.iter().fold(Lifetime::default(), |sum, (_, one)| Lifetime {
            declared: sum.declared + one.declared,
            down: sum.down + one.down,
        });
        let share = |one| Figure::maybe(availability(one), Figure::Share).shown(zone);
        let longest = lifetimes.iter().map(|(_, one)| one.down).max().unwrap_or_default();
        let services = lifetimes.iter().take(MOST_SERVICES).map(|(id, one)| Bar {
            label: id.to_string(),
            value: format!("{}, down {}", share(*one), downtime(one.down)),
            length: length(one.down, longest),
        });

        let mut days: Vec<_> = days(periods).map(|(date, span)| (date, span, 0)).collect();
        for (from, until) in of.services.values().flat_map(|one| one.outages(periods)) {
            days.iter_mut().for_each(|(_, day, down)| *down += day.overlap(from, until));
        }
        let worst = days.iter().map(|day| day.2).max().unwrap_or_default();
        let bars = days.iter().filter(|_| worst > 0).map(|(date, _, down)| Bar {
            label: date.clone(),
            value: downtime(*down),
            length: length(*down, worst),
        });
        let labels = days.iter().step_by(days.len().div_ceil(MOST_LABELS).max(1));

        let affected = lifetimes.iter().filter(|(_, one)| one.down > 0).count();
        let mut figures = vec![
            (share(total), "availability of all services".to_owned()),
            (
                downtime(total.down),
                format!("downtime, in {affected} of {} services", lifetimes.len()),
            ),
        ];
        figures.extend(counts(sheets));
        Self {
            figures,
            days: bars.collect(),
            worst_day: downtime(worst),
            day_labels: labels.map(|day| day.0.clone()).collect(),
            services: services.collect(),
            more_services: lifetimes.len().saturating_sub(MOST_SERVICES),
        }
    }

    /// Returns the position of a label under the days, in percent.
    pub(crate) fn label_at(&self, number: &usize) -> usize {
        number * self.days.len().div_ceil(MOST_LABELS) * 100 / self.days.len().max(1)
    }
}

/// Returns the numbers of failures, failovers, incidents and missed SLOs.
fn counts(sheets: &[Sheet]) -> Vec<(String, String)> {
    let rows = |key: &'static str| {
        sheets.iter().filter(move |it| it.layout.key == key).flat_map(|it| &it.rows)
    };
    let count = |key: &'static str| match rows(key).count() {
        1 => ("1".to_owned(), key.trim_end_matches('s').to_owned()),
        count => (count.to_string(), key.to_owned()),
    };
    let mut counts = Vec::from(["failures", "failovers", "incidents"].map(count));
    let bad = ["missed", "over budget"].map(Figure::text);
    let (missed, all) = (
        rows("objectives").filter(|row| bad.contains(&row[2])).count(),
        rows("objectives").count(),
    );
    let meaning = "SLOs missed or over budget".to_owned();
    counts.extend((all > 0).then(|| (format!("{missed} of {all}"), meaning)));
    counts
}

/// Returns the share of the declared time without downtime, rounded down.
pub(crate) fn availability(Lifetime { declared, down }: Lifetime) -> Option<i64> {
    (i128::from(declared.saturating_sub(down)) * i128::from(WHOLE))
        .checked_div(declared.into())
        .and_then(|share| share.try_into().ok())
}

fn length(value: u64, longest: u64) -> u64 {
    value.saturating_mul(100).div_ceil(longest.max(1))
}

/// Returns the days of the whole period in its time zone, each with its date.
fn days(periods: &Periods) -> impl Iterator<Item = (String, Span)> {
    let first = jiff::Timestamp::from_millisecond(periods.present.from.0.cast_signed()).ok();
    let first = first.map(|at| at.to_zoned_datetime(periods.zone.clone()));
    let next = |day: &jiff::ZonedDateTime| day.checked_add(1.day()).ok()?.start_of_day().ok();
    let at =
        |day: &jiff::ZonedDateTime| Timestamp(day.timestamp().as_millisecond().cast_unsigned());
    let days = std::iter::successors(first, next).map_while(move |day| {
        Some((day.date().to_string(), Span { from: at(&day), until: at(&next(&day)?) }))
    });
    days.take_while(|(_, day)| day.from < periods.ends_at)
}

//! Turns the answers of Prometheus into the events of slices.
//!
//! | answer | the slice has |
//! |---|---|
//! | no `total`, or 0 | no events |
//! | no `bad` | no bad events |
//! | no `good` | only bad events, if `good` had a series lately; else no data |
//! | a warning, NaN, an infinite or negative number, or a counter that fell | no data |

use std::time::Duration;

use holdfast_core::Timestamp;
use holdfast_core::objective::{EventCount, SliceCount};
use holdfast_core::resource::PrometheusSource;
use holdfast_core::time::millis;
use holdfast_notify::{Courier, PrometheusServer, QueryFailure, QueryMoments, QuerySeries, Secret};

/// What stands for the length of a slice in a query.
const WINDOW: [&str; 2] = ["{{.window}}", "{{ .window }}"];

/// Slices that follow one another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slices {
    from: Timestamp,
    length: Duration,
    number: u32,
}

impl Slices {
    /// Returns the slices from this time on that ended two scrapes ago; `None` without one.
    pub(super) fn due(
        from: Timestamp,
        length: Duration,
        scrape: Duration,
        now: Timestamp,
    ) -> Option<Self> {
        let ended = millis(now.before(2 * scrape).since(from)).checked_div(millis(length))?;
        // A counter needs one more moment than there are slices.
        let number = u32::try_from(ended).unwrap_or(u32::MAX).min(QueryMoments::MOST - 1);
        (number > 0).then_some(Self { from, length, number })
    }

    fn moments(self, is_counter: bool) -> QueryMoments {
        let first = if is_counter { self.from } else { self.from + self.length };
        QueryMoments { first, last: self.from + self.number * self.length, step: self.length }
    }
}

/// What a query says about one slice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    Absent,
    Unusable,
    Thousandths(u64),
}

/// Asks for the events of these slices. The token of the source is open. Errors: why there is no
/// answer.
pub(super) async fn count(
    courier: &Courier,
    source: &PrometheusSource,
    slices: Slices,
    now: Timestamp,
) -> Result<Vec<SliceCount>, QueryFailure> {
    let server = PrometheusServer {
        url: source.url.clone(),
        tenant: source.tenant.clone(),
        authorization: source.token.as_ref().map(|token| Secret::new(format!("Bearer {token}"))),
        ca_pem: None,
    };
    let window = format!("{}s", slices.length.as_secs());
    let filled = |query: &str| query.replace(WINDOW[0], &window).replace(WINDOW[1], &window);
    let part_query = filled(source.bad.as_deref().or(source.good.as_deref()).unwrap_or_default());
    let moments = slices.moments(source.counter);
    let total = courier.query(&server, &filled(&source.total), moments, now).await?;
    let part = courier.query(&server, &part_query, moments, now).await?;
    let is_good = source.bad.is_none();
    // A misspelt `good` must not spend the budget.
    let mut is_trusted = !is_good || !part.values.is_empty();
    if !is_trusted && total.values.values().any(|total| *total > 0.0) {
        let first = moments.last.before((QueryMoments::MOST - 1) * moments.step);
        let lately = QueryMoments { first, ..moments };
        is_trusted = !courier.query(&server, &part_query, lately, now).await?.values.is_empty();
    }
    let slice = |number: u32| {
        let at = slices.from + number * slices.length;
        let read = |series: &QuerySeries| reading(series, (at, at + slices.length), source.counter);
        let part = match read(&part) {
            Reading::Absent if is_trusted => Reading::Thousandths(0),
            other => other,
        };
        SliceCount { at, count: events(read(&total), part, is_good) }
    };
    Ok((0..slices.number).map(slice).collect())
}

fn reading(
    series: &QuerySeries,
    (from, until): (Timestamp, Timestamp),
    is_counter: bool,
) -> Reading {
    let before = series.values.get(&from).filter(|_| is_counter);
    let events = match (before, series.values.get(&until)) {
        _ if series.is_partial => return Reading::Unusable,
        (None, None) => return Reading::Absent,
        (Some(before), Some(after)) => after - before,
        (None, Some(events)) if !is_counter => *events,
        // Nobody knows what a counter had while it was absent.
        (None, Some(_)) | (Some(_), None) => return Reading::Unusable,
    };
    match events.is_finite() && events >= 0.0 {
        true => Reading::Thousandths((events * 1000.0).round() as u64),
        false => Reading::Unusable,
    }
}

fn events(total: Reading, part: Reading, is_good: bool) -> Option<EventCount> {
    match (total, part) {
        (Reading::Unusable, _) => None,
        (Reading::Absent | Reading::Thousandths(0), _) => Some(EventCount { bad: 0, total: 0 }),
        (Reading::Thousandths(_), Reading::Absent | Reading::Unusable) => None,
        (Reading::Thousandths(total), Reading::Thousandths(part)) => {
            let part = part.min(total);
            Some(EventCount { bad: if is_good { total - part } else { part }, total })
        }
    }
}

//! Converts Prometheus responses into event counts per time slice.
//!
//! | answer | the slice has |
//! |---|---|
//! | a `total` of 0 | no events |
//! | no `total` | no data |
//! | no `bad` | no bad events |
//! | no `good` | only bad events, if `good` had a series lately; else no data |
//! | a warning, NaN, an infinite or negative number, or a counter that fell | no data |

use std::time::Duration;

use holdfast_notify::{
    Courier, PrometheusLogin, PrometheusServer, QueryFailure, QueryMoments, QuerySeries, Secret,
};
use holdfast_ops::resource::PrometheusSource;
use holdfast_ops::slo::{EventCount, SliceCount};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;

const EMPTY_TOTAL_QUERY_ERROR: &str =
    "the query total returns no series; correct the query, or check the scrapes";
const EMPTY_GOOD_QUERY_ERROR: &str = "the query good returns no series, but the query total does; correct the \
    query, or add `or vector(0)` if no event was good";

/// How long a slice without data is queried again: the time for which remote write resends samples.
pub(super) const LATE_DATA: Duration = Duration::from_secs(2 * 3600);

/// Slices that follow one another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slices {
    from: Timestamp,
    length: Duration,
    number: u32,
}

impl Slices {
    /// The most slices of one question. A counter needs one more moment than there are slices.
    pub(super) const MOST: u32 = QueryMoments::MOST - 1;

    /// Returns the slices from this time on that ended two scrapes ago; `None` without one.
    pub(super) fn due(
        from: Timestamp,
        length: Duration,
        scrape: Duration,
        now: Timestamp,
    ) -> Option<Self> {
        let ended = millis(now.before(2 * scrape).since(from)).checked_div(millis(length))?;
        let number = u32::try_from(ended).unwrap_or(u32::MAX).min(Self::MOST);
        (number > 0).then_some(Self { from, length, number })
    }

    /// Returns the first of these slices, at least one.
    pub(super) fn first(self, most: u32) -> Self {
        Self { number: self.number.min(most).max(1), ..self }
    }

    pub(super) fn number(self) -> u32 {
        self.number
    }

    fn moments(self, is_counter: bool) -> QueryMoments {
        let first = if is_counter { self.from } else { self.from + self.length };
        QueryMoments { first, last: self.from + self.number * self.length, step: self.length }
    }
}

/// The events of slices.
#[derive(Debug, Default)]
pub(super) struct Counted {
    pub(super) slices: Vec<SliceCount>,
    /// Why the last slice has no data.
    pub(super) problem: Option<String>,
}

impl Counted {
    /// Returns the slices to record, which is final.
    ///
    /// Remote write delivers in order, so a gap is final once a later slice has data.
    pub(super) fn settled(&self, now: Timestamp) -> &[SliceCount] {
        let is_final = |slice: &SliceCount| slice.count.is_some() || slice.at + LATE_DATA <= now;
        &self.slices[..self.slices.iter().rposition(is_final).map_or(0, |last| last + 1)]
    }
}

/// Asks for the events of these slices. The secrets of the source are open. Errors: why there is no
/// answer.
pub(super) async fn count(
    courier: &Courier,
    source: &PrometheusSource,
    slices: Slices,
    now: Timestamp,
) -> Result<Counted, QueryFailure> {
    let (server, moments) = (&server_of(source), slices.moments(source.counter));
    let ask = |(key, query): (&'static str, &str), moments: QueryMoments| {
        let query = PrometheusSource::with_window(query, slices.length);
        async move { courier.query(server, &query, moments, now).await.map_err(|it| named(key, it)) }
    };
    let is_good = source.bad.is_none();
    let key = if is_good { "good" } else { "bad" };
    let query = source.bad.as_deref().or(source.good.as_deref()).unwrap_or_default();
    let total = ask(("total", source.total.as_str()), moments).await?;
    let part = ask((key, query), moments).await?;
    // A `good` that is misspelt, or younger than `total`, must not spend the budget.
    let mut known_since = part.values.keys().next().copied();
    let busy_since = total.values.iter().find(|(_, total)| **total > 0.0).map(|(at, _)| *at);
    if is_good && busy_since.is_some_and(|busy| known_since.is_none_or(|known| busy < known)) {
        let first = moments.first.before(Slices::MOST * moments.step);
        let lately =
            ask((key, query), QueryMoments { first, last: moments.first, ..moments }).await?;
        known_since = lately.values.keys().next().copied().or(known_since);
    }
    let events = |span: (Timestamp, Timestamp)| -> Result<EventCount, String> {
        let total =
            reading("total", &total, span, source.counter)?.ok_or(EMPTY_TOTAL_QUERY_ERROR)?;
        if total == 0 {
            return Ok(EventCount::default());
        }
        let is_known = !is_good || known_since.is_some_and(|known| known <= span.1);
        let part = reading(key, &part, span, source.counter)?.or(is_known.then_some(0));
        let part = part.ok_or(EMPTY_GOOD_QUERY_ERROR)?.min(total);
        Ok(EventCount { bad: if is_good { total - part } else { part }, total })
    };
    let mut counted = Counted::default();
    for at in (0..slices.number).map(|number| slices.from + number * slices.length) {
        let count = events((at, at + slices.length));
        counted.problem = count.as_ref().err().cloned();
        counted.slices.push(SliceCount { at, count: count.ok() });
    }
    Ok(counted)
}

fn server_of(source: &PrometheusSource) -> PrometheusServer {
    let token = source.token.clone().map(|token| PrometheusLogin::Token(Secret::new(token)));
    let basic = source.user.clone().zip(source.password.clone());
    let basic = basic.map(|(user, password)| PrometheusLogin::Basic(user, Secret::new(password)));
    PrometheusServer {
        url: source.url.clone(),
        tenant: source.tenant.clone(),
        login: token.or(basic),
        ca_pem: source.ca_pem.clone(),
    }
}

/// Says which query failed.
fn named(key: &str, failure: QueryFailure) -> QueryFailure {
    match failure {
        QueryFailure::Later(why) => QueryFailure::Later(format!("{key}: {why}")),
        QueryFailure::Wrong(why) => QueryFailure::Wrong(format!("{key}: {why}")),
    }
}

/// Returns the thousandths of events that a query gives for a slice; `None` without a series.
/// Errors: why its answer cannot be used.
fn reading(
    key: &str,
    series: &QuerySeries,
    (from, until): (Timestamp, Timestamp),
    is_counter: bool,
) -> Result<Option<u64>, String> {
    if let Some(warning) = &series.warning {
        return Err(format!("the query {key} returned a warning: {warning}"));
    }
    let before = series.values.get(&from).filter(|_| is_counter);
    let events = match (before, series.values.get(&until)) {
        (None, None) => return Ok(None),
        (Some(before), Some(after)) if after >= before => after - before,
        (None, Some(events)) if !is_counter => *events,
        // Nobody knows what a counter had before it began anew.
        _ => {
            return Err(format!(
                "the counter of {key} was reset, appeared or disappeared; prefer increase()"
            ));
        }
    };
    match events.is_finite() && events >= 0.0 {
        true => Ok(Some((events * 1000.0).round() as u64)),
        false => Err(format!("{key} returns {events}, which is not a number of events")),
    }
}

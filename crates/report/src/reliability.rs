//! The sheets about how often services failed, and how fast they recovered.

use std::collections::BTreeMap;

use holdfast_types::ServiceId;
use holdfast_types::time::millis;

use crate::failover::{self, Failover};
use crate::failure::{self, Failure};
use crate::history::{Lifetime, ServiceHistory};
use crate::incidents::{Incidents, Recorded};
use crate::request::{Periods, Span};
use crate::sheet::{Figure, Layout, Sheet};
use crate::spread::Spread;

const SERVICES: Layout = Layout {
    key: "services",
    title: "Services",
    if_empty: "No service was declared.",
    columns: &[
        ("service", "service"),
        ("failures", "failures"),
        ("down_ms", "down"),
        ("mtbf_ms", "MTBF"),
        ("failovers", "failovers"),
        ("incidents", "incidents"),
        ("previous_failures", "failures before"),
        ("previous_down_ms", "down before"),
    ],
};

const DOWNTIME: Layout = Layout {
    key: "downtime",
    title: "Downtime",
    if_empty: "No service was down.",
    columns: &[("service", "service"), ("from", "from"), ("until", "until"), ("down_ms", "down")],
};

const TIMES: Layout = Layout {
    key: "times",
    title: "Times",
    if_empty: "",
    columns: &[
        ("measure", "measure"),
        ("meaning", "time"),
        ("n", "n"),
        ("median_ms", "median"),
        ("p90_ms", "p90"),
        ("mean_ms", "mean"),
        ("median_low_ms", "median at least"),
        ("median_high_ms", "median at most"),
        ("previous_n", "n before"),
        ("previous_median_ms", "median before"),
    ],
};

/// A time of failures: its name, its meaning, and how to read it.
type Measure = (&'static str, &'static str, fn(&Failure) -> Option<u64>);

const MEASURES: [Measure; 5] = [
    ("MTBF", "between failures", |failure| failure.up_before),
    ("MTTD", "to detect", Failure::to_detect),
    ("MTTA", "to acknowledge", Failure::to_acknowledge),
    ("MTTM", "to mitigate", Failure::to_mitigate),
    ("MTTR", "to restore", Failure::to_restore),
];

/// What the sheets are made of.
#[derive(Debug)]
pub(crate) struct Reliability<'a> {
    pub(crate) services: &'a BTreeMap<&'a ServiceId, &'a ServiceHistory>,
    pub(crate) incidents: &'a [&'a Incidents],
    pub(crate) periods: &'a Periods,
}

impl Reliability<'_> {
    pub(crate) fn incidents_in(&self, span: Span) -> impl Iterator<Item = &Recorded> {
        self.incidents.iter().flat_map(move |of_log| of_log.within(span)).map(|(_, one)| one)
    }

    pub(crate) fn services(&self) -> Sheet {
        let Periods { present, previous, .. } = *self.periods;
        let mut incidents: BTreeMap<&ServiceId, usize> = BTreeMap::new();
        for service in self.incidents_in(present).flat_map(|one| &one.services) {
            *incidents.entry(service).or_default() += 1;
        }
        let row = |(service, history): (&ServiceId, &ServiceHistory)| {
            let [Lifetime { declared, down }, before] = history.lifetimes(self.periods);
            let failed = failures(history, present).count();
            let earlier = (before.declared > 0).then(|| failures(history, previous).count());
            let mtbf = declared.saturating_sub(down).checked_div(failed as u64);
            (declared > 0).then(|| {
                vec![
                    Figure::text(service),
                    Figure::count(failed),
                    Figure::Downtime(down),
                    Figure::maybe(mtbf, Figure::Delay),
                    Figure::count(failovers(history, present).count()),
                    Figure::count(incidents.get(service).copied().unwrap_or_default()),
                    Figure::maybe(earlier, Figure::count),
                    Figure::maybe(earlier.map(|_| before.down), Figure::Downtime),
                ]
            })
        };
        Sheet::new(&SERVICES, self.services.iter().map(|(id, one)| (*id, *one)).filter_map(row))
    }

    pub(crate) fn times(&self) -> Sheet {
        let (spans, histories) = (self.periods.each(), || self.services.values().copied());
        let of_failures = MEASURES.map(|(name, meaning, time)| {
            let within = |span| histories().flat_map(move |history| failures(history, span));
            row(name, meaning, spans.map(|span| within(span).filter_map(time).collect()))
        });
        let recoveries = spans.map(|span| {
            let within = histories().flat_map(|history| failovers(history, span));
            within.filter(|one| one.judged.is_some()).filter_map(Failover::recovery).collect()
        });
        let closings =
            spans.map(|span| self.incidents_in(span).filter_map(Recorded::to_close).collect());
        let others = [
            row("failover", "until all servers answer anew", recoveries),
            row("incident", "until people close it", closings),
        ];
        Sheet::new(&TIMES, of_failures.into_iter().chain(others))
    }

    pub(crate) fn failures(&self) -> Sheet {
        let mut rows = Vec::new();
        for (service, history) in self.services {
            let within = failures(history, self.periods.present);
            rows.extend(within.map(|one| (one.judged.failed_at, one.row(service))));
        }
        rows.sort_by_key(|(at, _)| *at);
        Sheet::new(&failure::LAYOUT, rows.into_iter().map(|(_, row)| row))
    }

    /// Each outage from its first millisecond until the first one after it.
    pub(crate) fn downtime(&self) -> Sheet {
        let mut all = Vec::new();
        for (service, history) in self.services {
            all.extend(history.outages(self.periods).map(|(from, until)| (from, service, until)));
        }
        all.sort_unstable();
        let rows = all.into_iter().map(|(from, service, until)| {
            let down = Figure::Downtime(millis(until.since(from)));
            vec![Figure::text(service), Figure::At(from), Figure::At(until), down]
        });
        Sheet::new(&DOWNTIME, rows)
    }

    pub(crate) fn failovers(&self) -> Sheet {
        let mut rows = Vec::new();
        for (service, history) in self.services {
            let within = failovers(history, self.periods.present);
            rows.extend(within.map(|one| (one.at, one.row(service))));
        }
        rows.sort_by_key(|(at, _)| *at);
        Sheet::new(&failover::LAYOUT, rows.into_iter().map(|(_, row)| row))
    }
}

pub(crate) fn failures(history: &ServiceHistory, span: Span) -> impl Iterator<Item = &Failure> {
    history.failures.iter().filter(move |failure| span.contains(failure.judged.failed_at))
}

pub(crate) fn failovers(history: &ServiceHistory, span: Span) -> impl Iterator<Item = &Failover> {
    history.failovers.iter().filter(move |failover| span.contains(failover.at))
}

fn row(name: &str, meaning: &str, [present, previous]: [Vec<u64>; 2]) -> Vec<Figure> {
    let spread = Spread::of(&present);
    let within = spread.and_then(|spread| spread.median_within);
    let delay = |time| Figure::maybe(time, Figure::Delay);
    vec![
        Figure::text(name),
        Figure::text(meaning),
        Figure::count(present.len()),
        delay(spread.map(|spread| spread.median)),
        delay(spread.map(|spread| spread.p90)),
        delay(spread.map(|spread| spread.mean)),
        delay(within.map(|(low, _)| low)),
        delay(within.map(|(_, high)| high)),
        Figure::count(previous.len()),
        delay(Spread::of(&previous).map(|spread| spread.median)),
    ]
}

//! The figures of objectives as series, which an agent computes from its own view for each scrape.
//!
//! A figure without data is NaN.

use std::fmt::Write as _;
use std::time::Duration;

use holdfast_calendar::span_of;
use holdfast_ops::resource::Slo;
use holdfast_ops::slo::{Attainment, Objective};
use holdfast_state::View;
use holdfast_types::Timestamp;

use super::services::head;

/// Name and help text of a gauge.
type Gauge = (&'static str, &'static str);

const TARGET_GAUGE: Gauge =
    ("holdfast_slo_target_ratio", "SLO target, as a ratio of good time or events");
const AVAILABILITY: Gauge =
    ("holdfast_slo_availability_ratio", "Measured ratio of good time or events in a window");
const REMAINING: Gauge =
    ("holdfast_slo_budget_remaining_ratio", "Share of the error budget that remains in a window");
const COVERAGE: Gauge = ("holdfast_slo_coverage_ratio", "Share of a window that has data");
const BURN_RATE_GAUGE: Gauge =
    ("holdfast_slo_burn_rate", "Error budget burn rate; at 1 the budget lasts exactly one window");
const AT_RISK_GAUGE: Gauge =
    ("holdfast_slo_sla_at_risk", "1 if the budget of an SLA is exhausted or forecast to run out");

/// Seconds of data that a forecast from the average rate needs.
const MIN_FORECAST_DATA: f64 = 86_400.0;

/// The times over which burn rates are exported, with their seconds.
const BURN_OVER: [(&str, u64); 5] =
    [("5m", 300), ("1h", 3600), ("6h", 21_600), ("1d", 86_400), ("3d", 259_200)];

/// Returns the figures of all objectives in the text format of Prometheus.
pub(super) fn page_of(view: &View, now: Timestamp) -> String {
    let mut gauges =
        [TARGET_GAUGE, AVAILABILITY, REMAINING, COVERAGE, BURN_RATE_GAUGE, AT_RISK_GAUGE]
            .map(|it| (it, String::new()));
    for (slo, objective) in view.objectives.iter() {
        let figures = view.slo(slo).map(|declared| figures_of(declared, objective, now));
        for (gauge, labels, value) in figures.into_iter().flatten() {
            let Some((_, lines)) = gauges.iter_mut().find(|(it, _)| *it == gauge) else { continue };
            let (name, service) = (gauge.0, &objective.terms.service);
            let value = value.unwrap_or(f64::NAN);
            // Writing to a String cannot fail.
            let _ =
                writeln!(lines, "{name}{{slo=\"{slo}\",service=\"{service}\"{labels}}} {value}");
        }
    }
    let filled = gauges.into_iter().filter(|(_, lines)| !lines.is_empty());
    filled.map(|((name, help), lines)| head(name, help) + &lines + "\n").collect()
}

/// Returns each figure with its further labels, of which each begins with a comma.
fn figures_of(
    slo: &Slo,
    objective: &Objective,
    now: Timestamp,
) -> Vec<(Gauge, String, Option<f64>)> {
    let mut figures = vec![(TARGET_GAUGE, String::new(), Some(objective.terms.target.ratio()))];
    for (over, seconds) in BURN_OVER {
        let rate = objective.burn_rate(Duration::from_secs(seconds), now);
        figures.push((BURN_RATE_GAUGE, format!(",over=\"{over}\""), rate));
    }
    for window in slo.windows().iter() {
        let Ok(span) = span_of(window, objective, now) else { continue };
        let (attained, window) = (objective.attainment(span, now), format!(",window=\"{window}\""));
        figures.push((COVERAGE, window.clone(), Some(attained.adjusted.coverage)));
        if slo.labels.contains_key(Slo::SLA_LABEL) {
            let at_risk = u8::from(is_error_budget_at_risk(objective, &attained, now));
            figures.push((AT_RISK_GAUGE, window.clone(), Some(f64::from(at_risk))));
        }
        for (figure, of) in [("raw", &attained.raw), ("adjusted", &attained.adjusted)] {
            let labels = format!("{window},figure=\"{figure}\"");
            figures.push((AVAILABILITY, labels.clone(), of.availability));
            figures.push((REMAINING, labels, of.remaining));
        }
    }
    figures
}

/// Whether the budget runs out within a window, at the last hour's rate or at the average rate.
fn is_error_budget_at_risk(objective: &Objective, attained: &Attainment, now: Timestamp) -> bool {
    let Attainment { window, adjusted, .. } = *attained;
    let has_average = !objective.terms.counts_events() && adjusted.total >= MIN_FORECAST_DATA;
    let expected = adjusted.bad / adjusted.total * window.until.since(now).as_secs_f64();
    objective.exhausted_at(window, now).is_some()
        || has_average && adjusted.bad + expected > adjusted.budget
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use holdfast_ops::slo::{EventCount, FULL_OUTAGE, LedgerEntry, LevelStep, SliceCount};
    use serde_json::json;

    use super::*;
    use crate::testing::view_of_objectives;

    /// A page with every gauge: `idle` has no data, and `up` had one bad event in four.
    pub(in crate::telemetry) fn sample() -> String {
        let spec = json!({ "indicator": "events", "target": 50, "alerts": false, "labels": { "sla": "a" } });
        let (at, names) = (Timestamp(1_800_000_000_000), ["idle", "up"]);
        let mut view = view_of_objectives(at, names.map(|name| (name.to_owned(), spec.clone())));
        let name: holdfast_types::ResourceName = "up".parse().expect("valid");
        let count = Some(EventCount { bad: 1000, total: 4000 });
        let objective = Arc::make_mut(view.objectives.get_mut(&name).expect("declared"));
        objective.record(at, &LedgerEntry::Events(vec![SliceCount { at, count }]));
        page_of(&view, at + Duration::from_secs(60))
    }

    #[test]
    fn a_figure_without_data_is_nan_and_no_objective_has_no_series() {
        let page = sample();
        for line in [
            r#"target_ratio{slo="up",service="shop"} 0.5"#,
            r#"burn_rate{slo="up",service="shop",over="5m"} 0.1"#,
            r#"coverage_ratio{slo="up",service="shop",window="28d"} 1"#,
            r#"availability_ratio{slo="up",service="shop",window="28d",figure="raw"} 0.75"#,
            r#"availability_ratio{slo="idle",service="shop",window="28d",figure="raw"} NaN"#,
        ] {
            assert!(page.contains(&format!("\nholdfast_slo_{line}\n")), "{line} is not in\n{page}");
        }
        assert_eq!(page_of(&View::default(), Timestamp(0)), "");
    }

    #[test]
    fn an_sla_is_at_risk_before_its_budget_is_exhausted() {
        let start: Timestamp = "2026-06-01T00:00:00Z".parse().expect("valid");
        let spec = json!({ "target": 99.9, "windows": ["month"], "labels": { "sla": "acme" } });
        let name: holdfast_types::ResourceName = "up".parse().expect("valid");
        // A third of June may spend 864 of 2,592 seconds.
        for (downtime, expected) in [(800, 0), (900, 1)] {
            let mut view = view_of_objectives(start, [("up".to_owned(), spec.clone())]);
            let end = start + Duration::from_secs(downtime);
            let steps = vec![
                LevelStep { from: start, level: Some(FULL_OUTAGE) },
                LevelStep { from: end, level: Some(0) },
            ];
            let objective = Arc::make_mut(view.objectives.get_mut(&name).expect("declared"));
            objective.record(end, &LedgerEntry::Levels(steps));
            let page = page_of(&view, start + Duration::from_secs(10 * 86_400));
            let line =
                page.lines().find(|line| line.starts_with(AT_RISK_GAUGE.0)).expect("a series");
            assert!(line.ends_with(&format!(" {expected}")), "{line}");
        }
    }
}

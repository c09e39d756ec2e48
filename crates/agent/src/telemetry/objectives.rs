//! The figures of objectives as series, which an agent computes from its own view for each scrape.
//!
//! A figure without data is NaN.

use std::fmt::Write as _;
use std::time::Duration;

use holdfast_calendar::span_of;
use holdfast_ops::resource::Slo;
use holdfast_ops::slo::Objective;
use holdfast_state::View;
use holdfast_types::Timestamp;

use super::services::head;

/// Name and help text of a gauge.
type Gauge = (&'static str, &'static str);

const TARGET: Gauge = ("holdfast_slo_target_ratio", "Share of time or events that has to be good");
const AVAILABILITY: Gauge =
    ("holdfast_slo_availability_ratio", "Good share of what was measured in a window");
const REMAINING: Gauge =
    ("holdfast_slo_budget_remaining_ratio", "Share of the error budget that remains in a window");
const COVERAGE: Gauge = ("holdfast_slo_coverage_ratio", "Share of a window that has data");
const BURN: Gauge = (
    "holdfast_slo_burn_rate",
    "Speed at which the error budget is spent; at 1 it lasts its window",
);

/// The times over which burn rates are exported, with their seconds.
const BURN_OVER: [(&str, u64); 5] =
    [("5m", 300), ("1h", 3600), ("6h", 21_600), ("1d", 86_400), ("3d", 259_200)];

/// Returns the figures of all objectives in the text format of Prometheus.
pub(super) fn page_of(view: &View, now: Timestamp) -> String {
    let mut gauges =
        [TARGET, AVAILABILITY, REMAINING, COVERAGE, BURN].map(|it| (it, String::new()));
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
    let mut figures = vec![(TARGET, String::new(), Some(objective.terms.target.ratio()))];
    for (over, seconds) in BURN_OVER {
        let rate = objective.burn_rate(Duration::from_secs(seconds), now);
        figures.push((BURN, format!(",over=\"{over}\""), rate));
    }
    for window in slo.windows().iter() {
        let Ok(span) = span_of(window, objective, now) else { continue };
        let (attained, window) = (objective.attainment(span, now), format!(",window=\"{window}\""));
        figures.push((COVERAGE, window.clone(), Some(attained.adjusted.coverage)));
        for (figure, of) in [("raw", &attained.raw), ("adjusted", &attained.adjusted)] {
            let labels = format!("{window},figure=\"{figure}\"");
            figures.push((AVAILABILITY, labels.clone(), of.availability));
            figures.push((REMAINING, labels, of.remaining));
        }
    }
    figures
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use holdfast_ops::slo::{EventCount, LedgerEntry, SliceCount};
    use serde_json::json;

    use super::*;
    use crate::testing::view_of_objectives;

    /// A page with every gauge: `idle` has no data, and `up` had one bad event in four.
    pub(in crate::telemetry) fn sample() -> String {
        let spec = json!({ "indicator": "events", "target": 50, "alerts": false });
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
}

//! The figures of objectives as metrics, which every agent computes from its own view.
//!
//! A figure without data is NaN, and so is each figure of an objective or window that is gone.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_calendar::span_of;
use holdfast_core::objective::Objective;
use holdfast_core::resource::Slo;
use holdfast_core::seam::Clock;
use holdfast_core::{ResourceName, Timestamp, View};
use metrics::{describe_gauge, gauge};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const TARGET: &str = "holdfast_slo_target_ratio";
const AVAILABILITY: &str = "holdfast_slo_availability_ratio";
const REMAINING: &str = "holdfast_slo_budget_remaining_ratio";
const COVERAGE: &str = "holdfast_slo_coverage_ratio";
const BURN: &str = "holdfast_slo_burn_rate";

/// Pause between two computations.
const EVERY: Duration = Duration::from_secs(5);
/// The times over which burn rates are exported, with their seconds.
const BURN_OVER: [(&str, u64); 5] =
    [("5m", 300), ("1h", 3600), ("6h", 21_600), ("1d", 86_400), ("3d", 259_200)];

/// A metric of an objective, with the values of its other labels.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Figure {
    Target,
    Burn(&'static str),
    Coverage(String),
    Availability(String, &'static str),
    Remaining(String, &'static str),
}

/// The value of each figure, by objective and service.
pub(super) type Figures = HashMap<(String, String, Figure), Option<f64>>;

/// Exports the figures until cancelled.
pub(super) async fn run(
    views: watch::Receiver<Arc<View>>,
    clock: Arc<dyn Clock>,
    cancel: CancellationToken,
) {
    describe_gauge!(TARGET, "Share of time or events that has to be good");
    describe_gauge!(AVAILABILITY, "Good share of what was measured in a window");
    describe_gauge!(REMAINING, "Share of the error budget that remains in a window");
    describe_gauge!(COVERAGE, "Share of a window that has data");
    describe_gauge!(BURN, "Speed at which the error budget is spent; at 1 it lasts its window");
    let mut shown = Figures::new();
    while cancel.run_until_cancelled(sleep(EVERY)).await.is_some() {
        let view = views.borrow().clone();
        let now = clock.now().max(view.answers.at);
        // The threads that vote do not read a thousand ledgers.
        let Ok(figures) = spawn_blocking(move || figures(&view, now)).await else { continue };
        shown = export(figures, &shown);
    }
}

/// Exports these figures in place of those before, and returns them.
pub(super) fn export(figures: Figures, before: &Figures) -> Figures {
    let gone = before.keys().filter(|key| !figures.contains_key(*key)).map(|key| (key, &None));
    for ((slo, service, figure), value) in gone.chain(&figures) {
        let (slo, service) = (slo.clone(), service.clone());
        let gauge = match figure.clone() {
            Figure::Target => gauge!(TARGET, "slo" => slo, "service" => service),
            Figure::Burn(over) => gauge!(BURN, "slo" => slo, "service" => service, "over" => over),
            Figure::Coverage(window) => {
                gauge!(COVERAGE, "slo" => slo, "service" => service, "window" => window)
            }
            Figure::Availability(window, figure) => gauge!(
                AVAILABILITY,
                "slo" => slo, "service" => service, "window" => window, "figure" => figure
            ),
            Figure::Remaining(window, figure) => gauge!(
                REMAINING,
                "slo" => slo, "service" => service, "window" => window, "figure" => figure
            ),
        };
        gauge.set(value.unwrap_or(f64::NAN));
    }
    figures
}

/// Computes the figures of all objectives.
pub(super) fn figures(view: &View, now: Timestamp) -> Figures {
    let of_one = |(name, objective): (&ResourceName, &Arc<Objective>)| {
        let figures = view.slo(name).map(|slo| figures_of(slo, objective, now)).unwrap_or_default();
        let (slo, service) = (name.to_string(), objective.terms.service.to_string());
        let keyed = move |(figure, value)| ((slo.clone(), service.clone(), figure), value);
        figures.into_iter().map(keyed)
    };
    view.objectives.iter().flat_map(of_one).collect()
}

fn figures_of(slo: &Slo, objective: &Objective, now: Timestamp) -> Vec<(Figure, Option<f64>)> {
    let mut figures = vec![(Figure::Target, Some(objective.terms.target.ratio()))];
    for (over, seconds) in BURN_OVER {
        figures.push((Figure::Burn(over), objective.burn_rate(Duration::from_secs(seconds), now)));
    }
    for window in slo.windows().iter() {
        let Ok(span) = span_of(window, objective, now) else { continue };
        let (attained, window) = (objective.attainment(span, now), window.to_string());
        figures.push((Figure::Coverage(window.clone()), Some(attained.adjusted.coverage)));
        for (figure, of) in [("raw", &attained.raw), ("adjusted", &attained.adjusted)] {
            figures.push((Figure::Availability(window.clone(), figure), of.availability));
            figures.push((Figure::Remaining(window.clone(), figure), of.remaining));
        }
    }
    figures
}

//! The endpoints that a new maintenance window would apply to.

use futures_util::future::join_all;
use holdfast_ops::alert::Matchers;
use holdfast_ops::resource::{Effect, Maintenance};
use holdfast_present::humanize;
use holdfast_present::window_coverage::WindowCoverage;
use holdfast_wire::pb::v1 as pb;

use super::{SHORT_LIST, ServiceData, search};
use crate::api::{Problem, STALE};
use crate::view::{Cell, Grid, Panel, Part};
use crate::visit::Visit;

/// The labels of an endpoint that a search for services does not know.
const ENDPOINT_ONLY_LABELS: [&str; 2] = ["pool", "endpoint"];

pub(crate) async fn render_maintenance_coverage(
    visit: &Visit<'_>,
    window: &Maintenance,
) -> Result<Vec<Part>, Problem> {
    let matchers = window.covers().map_err(Problem::invalid)?;
    let request = pb::SearchServicesRequest {
        matchers: matchers
            .iter()
            .filter(|matcher| !ENDPOINT_ONLY_LABELS.contains(&matcher.name()))
            .map(ToString::to_string)
            .collect(),
        ..<_>::default()
    };
    let found = search::find(visit, request, (0, SHORT_LIST)).await;
    let mut reads = Vec::new();
    for (group, service) in &found.services {
        let Some(line) = &service.line else { continue };
        reads.push(ServiceData::read_from(
            visit.api.in_group(group),
            &line.id,
            STALE,
            visit.now_ms,
        ));
    }
    let mut grid = Grid::new(&["Service", "Endpoints", "Warning"]);
    for data in join_all(reads).await {
        if let Some(cells) =
            covered_service_row(&data?, &matchers, window.effects.contains(&Effect::Drain))
        {
            grid.push(cells);
        }
    }
    let mut parts = Panel::default().problems(&found.problems).table(grid).parts;
    let unchecked = search::total(found.counts).saturating_sub(SHORT_LIST);
    if unchecked > 0 {
        parts.push(Part::warning(format!(
            "The window may also apply to {}. To check them, run the command below with --dry-run.",
            humanize::count(unchecked, "other service")
        )));
    } else if parts.is_empty() {
        parts.push(Part::warning("These labels match no endpoints."));
    }
    Ok(parts)
}

fn covered_service_row(data: &ServiceData, matchers: &Matchers, drains: bool) -> Option<[Cell; 3]> {
    let service = &data.now.spec;
    let owner = data.now.line.details.as_ref().map(|details| &details.owner);
    let coverage = WindowCoverage::find(service, owner, matchers)?;
    let statuses = &data.now.status.endpoints;
    let has_standby = statuses.iter().any(|status| {
        status.verdict() == pb::Verdict::Up
            && !coverage.endpoints.contains(&status.endpoint.as_str())
    });
    let warning = if drains && coverage.is_whole_service() {
        "Traffic will not move, because every endpoint would be drained. Add a pool or an endpoint label."
    } else if drains && !has_standby {
        "No other endpoint is up now, so traffic may not move."
    } else if drains && coverage.drain_may_leave_writer_in_place() {
        "The window may not move the writer. Run its recovery plan first, if it has one."
    } else {
        ""
    };
    let endpoints = Cell::new(humanize::first(&coverage.endpoints, SHORT_LIST));
    Some([Cell::new(&service.id), endpoints, Cell::new(warning)])
}

//! The findings of doctor, coverage and the lints for one group.

use std::cmp::Reverse;

use holdfast_diagnose::{Finding, Level, doctor};
use holdfast_present::humanize::without_errno;

use super::{Shown, service_link, shortened};
use crate::api::rpc;
use crate::command::CommandLine;
use crate::diagnostics::Report;
use crate::view::{Cell, Grid, Link, Panel, Part, Screen, Shade, capital, time};
use crate::visit::Visit;

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let api = visit.named();
    let cluster = rpc!(api, cluster.get_cluster(<_>::default())).await?;
    let agent = cluster.node.as_ref().map(|node| node.name.clone()).unwrap_or_default();
    let mut report = visit.shared.diagnostics.run(&api, cluster).await?;
    report.health.sort_by_key(|finding| Reverse(finding.level));

    let scope = format!(
        "Checked on {agent} at {} UTC. Run holdfast doctor to also check the other agents, \
         clocks, DNS answers and the audit chain. The checks read all manifests, so the audit log \
         records a secret read if one contains a secret.",
        time::of_day(visit.now_ms)
    );
    let group = visit.group();
    let group_hint = (!group.is_empty())
        .then(|| Part::Hint(format!("Add --in {group} to the suggested commands.")));
    let health = Panel::new("Health checks")
        .command(&CommandLine::of("doctor").in_group(group))
        .with(Part::Hint(scope))
        .and(group_hint);
    let mut actions = visit.group_links();
    actions.push(Link::new("Check again", visit.here()));
    let screen = Screen {
        lead: format!("{}.", capital(&doctor::summary(&report.health))),
        actions,
        // Live updates would repeat the checks after every log entry.
        is_still: true,
        ..Screen::new("Cluster", "Diagnostics")
    };
    Ok(screen.with([
        shortened(health, table(&report.health)),
        coverage_gaps_panel(&report, group),
        shortened(Panel::new("Manifest warnings"), table(&report.lints)).or("No warnings."),
    ]))
}

fn coverage_gaps_panel(report: &Report, group: &str) -> Panel {
    let mut grid = Grid::new(&["Service", "Gap"]);
    for (service, finding) in &report.gaps {
        grid.push([Cell::new(service).link(service_link(service)), finding_cell(finding)]);
    }
    let panel = Panel::new("Coverage gaps")
        .command(&CommandLine::of("coverage").in_group(group))
        .and(report.unchecked.iter().map(Part::warning));
    let hint = "Run holdfast coverage for scores, past failovers and the full backlog.";
    shortened(panel, grid).or("No gaps.").with(Part::Hint(hint.to_owned()))
}

fn table(findings: &[Finding]) -> Grid {
    let mut grid = Grid::new(&["Check", "Result", "Finding"]);
    for finding in findings {
        let shade = match finding.level {
            Level::Ok => Shade::Good,
            Level::Unchecked => Shade::Plain,
            Level::Warning => Shade::Warn,
            Level::Bad => Shade::Bad,
        };
        grid.push([
            Cell::new(finding.check),
            Cell::shaded(finding.level.label(), shade),
            finding_cell(finding),
        ]);
    }
    grid
}

fn finding_cell(finding: &Finding) -> Cell {
    Cell::new(without_errno(&finding.text)).detail(finding.next_step())
}

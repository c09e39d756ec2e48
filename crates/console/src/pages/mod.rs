//! The pages by name, and what several of them share.

mod alerts;
mod approvals;
mod audit;
mod cluster;
mod coverage;
mod diagnostics;
mod dns;
mod examples;
mod history;
mod impact;
mod incidents;
mod latency;
mod overrides;
mod overview;
mod plans;
mod receivers;
mod search;
mod service;
mod services;
mod slos;
mod summary;
mod teams;
mod windows;
mod zones;

use axum::http::StatusCode;
use futures_util::FutureExt as _;
use tonic::Code;

pub(crate) use self::alerts::{labels_of, link_to as alert_link};
pub(crate) use self::approvals::details as approval_details;
pub(crate) use self::coverage::render_maintenance_coverage;
pub(crate) use self::incidents::{SEVERITIES, link_to as incident_link};
pub(crate) use self::overrides::pauses;
pub(crate) use self::plans::{link_to as run_link, preview as run_preview};
pub(crate) use self::search::{count_services, held_by_pause};
pub(crate) use self::service::{ServiceData, link_to as service_link};
pub(crate) use self::windows::describe_effects;
use crate::actions;
use crate::api::Problem;
use crate::view::{Field, Form, Grid, PAGE_ROWS, Pager, Panel, Part, Screen};
use crate::visit::Visit;

/// A page, or why it cannot be shown.
type Shown = Result<Screen, Problem>;

/// Makes the page that a visit names.
pub(crate) async fn show(visit: &Visit<'_>) -> Screen {
    let page = match visit.page {
        "" => overview::page(visit).boxed(),
        "activity" => audit::activity(visit).boxed(),
        "alert" => alerts::one(visit).boxed(),
        "alerts" => alerts::page(visit).boxed(),
        "approvals" => approvals::page(visit).boxed(),
        "audit" => audit::page(visit).boxed(),
        "change" => actions::prepare(visit).boxed(),
        "cluster" => cluster::page(visit).boxed(),
        "diagnostics" => diagnostics::page(visit).boxed(),
        "dns" => dns::page(visit).boxed(),
        "explain" => history::explanation(visit).boxed(),
        "history" => history::page(visit).boxed(),
        "impact" => impact::dependents(visit).boxed(),
        "incident" => incidents::one(visit).boxed(),
        "incidents" => incidents::page(visit).boxed(),
        "latency" => latency::page(visit).boxed(),
        "maintenance" => windows::page(visit).boxed(),
        "objective" => slos::one(visit).boxed(),
        "objectives" => slos::page(visit).boxed(),
        "outage" => impact::outage(visit).boxed(),
        "proof" => audit::proof(visit).boxed(),
        "propagation" => dns::propagation(visit).boxed(),
        "receivers" => receivers::page(visit).boxed(),
        "run" => plans::run(visit).boxed(),
        "runs" => plans::page(visit).boxed(),
        "service" => service::page(visit).boxed(),
        "services" => services::page(visit).boxed(),
        "team" => teams::one(visit).boxed(),
        "teams" => teams::page(visit).boxed(),
        "zone" => zones::one(visit).boxed(),
        "zones" => zones::page(visit).boxed(),
        _ => {
            let message = "this page does not exist";
            let next = "choose one from the navigation";
            return failed(visit, Problem::new(Code::NotFound, message, next));
        }
    };
    page.await.unwrap_or_else(|problem| failed(visit, problem))
}

/// Returns the page that stands in for one that cannot be shown.
pub(crate) fn failed(visit: &Visit<'_>, problem: Problem) -> Screen {
    let (title, status) = match problem.code {
        Code::NotFound => ("Not found", StatusCode::NOT_FOUND),
        Code::PermissionDenied | Code::Unauthenticated => {
            ("Permission denied", StatusCode::FORBIDDEN)
        }
        Code::Unavailable => ("Temporarily unavailable", StatusCode::SERVICE_UNAVAILABLE),
        _ => ("Request failed", StatusCode::UNPROCESSABLE_ENTITY),
    };
    let is_by_number = matches!(visit.page, "incident" | "run" | "alert");
    let mut actions = if is_by_number { visit.group_links() } else { Vec::new() };
    actions.iter_mut().for_each(|link| link.is_current &= !visit.group().is_empty());
    let screen =
        Screen { status, actions, is_still: visit.page == "change", ..Screen::new("", title) };
    screen.with([Panel::new("Details").with(Part::Problem(problem))])
}

/// Adds a table with a filter, cut into pages.
fn paged(visit: &Visit<'_>, panel: Panel, mut grid: Grid) -> Panel {
    if grid.rows.is_empty() {
        return panel;
    }
    let (form, is_short) = (filter(visit), grid.rows.len() <= SHORT_LIST);
    grid.search(visit.query.get("q"));
    let pager = Pager::of(grid.rows.len(), visit.page, &visit.query);
    grid.rows = grid.rows.drain(pager.shown.clone()).collect();
    match is_short && visit.query.get("q").is_empty() {
        true => panel.table(grid),
        false => panel.with(form).table(grid).with(Part::Pager(pager)),
    }
}

/// A list of at most so many rows needs no filter.
const SHORT_LIST: usize = 10;

/// Returns the form that filters the current page by text.
fn filter(visit: &Visit<'_>) -> Part {
    let query = &visit.query;
    let form = Form::filter(visit.page, "Filter", vec![Field::new("q", "Filter", query.get("q"))]);
    let kept = ["service", "name", "in"].into_iter();
    Part::Form(kept.fold(form, |form, name| form.keep(name, query.get(name))))
}

/// Adds the first rows of a table, and says how many are left out.
fn shortened(panel: Panel, mut grid: Grid) -> Panel {
    let more = more(grid.rows.len(), PAGE_ROWS);
    grid.rows.truncate(PAGE_ROWS);
    panel.table(grid).and(more)
}

fn more(all: usize, shown: usize) -> Option<Part> {
    (all > shown).then(|| Part::Hint(format!("{} more not shown.", all - shown)))
}

//! The pages, by their names. Each is a function from the fields of a link to a [`Screen`].
//!
//! A panel whose command fails shows the failure, and the others stay: an operator may lack the right for one of them.

mod alerts;
mod dns;
mod objectives;
mod overview;
mod records;
mod runs;
mod service;
mod services;
mod teams;

use std::time::Duration;

use axum::http::StatusCode;
use holdfast_core::time::spelled;

pub(crate) use self::runs::run_link;
use crate::change;
use crate::command::CommandLine;
use crate::grid::Pager;
use crate::query::{Query, link};
use crate::screen::{Field, Form, Panel, Part, Screen};
use crate::source::{ClusterPulse, ConsoleSource, Printed};

/// One request for a page.
pub(crate) struct Visit<'a> {
    pub source: &'a dyn ConsoleSource,
    pub pulse: ClusterPulse,
    pub query: &'a Query,
}

/// Makes the page of this name.
pub(crate) fn show(source: &dyn ConsoleSource, page: &str, query: &Query) -> (StatusCode, String) {
    visited(source, query, |visit| match page {
        "" => Some(overview::page(visit)),
        "services" => Some(services::page(visit)),
        "service" => Some(service::page(visit)),
        "impact" => Some(service::impact(visit)),
        "outage" => Some(services::outage(visit)),
        "teams" => Some(teams::page(visit)),
        "team" => Some(teams::one(visit)),
        "dns" => Some(dns::page(visit)),
        "propagation" => Some(dns::propagation(visit)),
        "alerts" => Some(alerts::page(visit)),
        "alert" => Some(alerts::one(visit)),
        "incidents" => Some(records::incidents(visit)),
        "incident" => Some(records::incident(visit)),
        "objectives" => Some(objectives::page(visit)),
        "objective" => Some(objectives::one(visit)),
        "runs" => Some(runs::page(visit)),
        "run" => Some(runs::one(visit)),
        "audit" => Some(records::audit(visit)),
        "proof" => Some(records::proof(visit)),
        "cluster" => Some(records::cluster(visit)),
        "change" => change::prepare(visit),
        _ => None,
    })
}

/// Makes the change that a form confirms, and the page that says what came of it.
pub(crate) fn submit(source: &dyn ConsoleSource, form: &Query) -> (StatusCode, String) {
    visited(source, form, change::make)
}

fn visited(
    source: &dyn ConsoleSource,
    query: &Query,
    make: impl FnOnce(&Visit<'_>) -> Option<Screen>,
) -> (StatusCode, String) {
    let pulse = match source.pulse() {
        Ok(pulse) => pulse,
        Err(failure) => {
            let panel = Panel::new("Why", &CommandLine::of("doctor")).with(Part::Failure(failure));
            let screen = Screen {
                lead: "Agents that run still answer DNS from the last decision.".to_owned(),
                panels: vec![panel],
                status: StatusCode::SERVICE_UNAVAILABLE,
                ..Screen::new("", "The cluster does not answer")
            };
            return screen.render(&ClusterPulse::default());
        }
    };
    let visit = Visit { source, pulse, query };
    let screen = make(&visit).unwrap_or_else(|| Screen {
        lead: "Choose a page from the navigation.".to_owned(),
        status: StatusCode::NOT_FOUND,
        is_still: true,
        ..Screen::new("", "There is no such page")
    });
    screen.render(&visit.pulse)
}

impl Visit<'_> {
    pub(crate) fn run(&self, command: &CommandLine) -> Result<Printed, String> {
        self.source.run(command.words())
    }

    /// Returns a panel with what a command prints.
    fn panel(&self, title: &str, command: &CommandLine) -> Panel {
        Panel::new(title, command).printed(self.run(command))
    }

    /// Gives the first table of a panel a search field, and cuts it into pages.
    fn paged(&self, page: &'static str, mut panel: Panel) -> Panel {
        let table = panel.parts.iter_mut().enumerate().find_map(|(place, part)| match part {
            Part::Table(grid) => Some((place, grid)),
            _ => None,
        });
        let Some((place, grid)) = table else { return panel };
        grid.search(self.query.get("q"));
        let pager = Pager::of(grid.rows.len(), page, self.query);
        grid.rows = grid.rows.drain(pager.shown.clone()).collect();
        let field = Field::new("q", "Filter", self.query.get("q"));
        let service = Some(self.query.get("service")).filter(|service| !service.is_empty());
        let hidden = service.map(|service| ("service", service.to_owned())).into_iter().collect();
        let form = Form { hidden, ..Form::filter(page, "Filter", vec![field]) };
        panel.parts.insert(place + 1, Part::Pager(pager));
        panel.parts.insert(place, Part::Form(form));
        panel
    }

    /// Returns how long ago something was.
    fn since(&self, then_ms: u64) -> String {
        match then_ms {
            0 => "-".to_owned(),
            then => duration(self.pulse.now_ms.saturating_sub(then)),
        }
    }
}

/// Keeps the first rows of a panel's tables, and says how many are left out.
fn shortened(panel: Panel, most: usize) -> Panel {
    let mut more = 0;
    let panel = panel.tables(|grid| {
        more += grid.rows.len().saturating_sub(most);
        grid.rows.truncate(most);
    });
    if more == 0 { panel } else { panel.with(Part::Text(format!("and {more} more"))) }
}

pub(crate) fn service_link(id: &str) -> String {
    link("service", &[("id", id)])
}

fn team_link(name: &str) -> String {
    link("team", &[("name", name)])
}

fn duration(ms: u64) -> String {
    spelled(Duration::from_millis(ms))
}

//! All services, from one snapshot. The server filters, sorts and pages them, so a browser gets one page of rows.

use std::cmp::Reverse;

use super::{Visit, service_link};
use crate::command::CommandLine;
use crate::grid::{Grid, Pager, matches};
use crate::query::link;
use crate::screen::{Field, Form, Panel, Part, Screen};
use crate::source::{ServiceRow, Shade};

const STATES: &[(&str, &str)] = &[
    ("", "Any"),
    ("trouble", "Not up"),
    ("down", "Down"),
    ("refused", "Refused"),
    ("degraded", "Degraded"),
    ("unknown", "Unknown"),
    ("up", "Up"),
];
const ORDERS: &[(&str, &str)] =
    &[("state", "Worst first"), ("name", "Name"), ("changed", "Last moved first")];

pub(super) fn page(visit: &Visit<'_>) -> Screen {
    let query = visit.query;
    let (wanted, state, order) = (query.get("q"), query.get("state"), query.or("sort", "state"));
    let fields = vec![
        Field { hint: "name, DNS name, pool or note", ..Field::new("q", "Filter", wanted) },
        Field { choices: STATES, ..Field::new("state", "State", state) },
        Field { choices: ORDERS, ..Field::new("sort", "Order", order) },
    ];
    let panel = Panel::new("Status", &CommandLine::of("status"));
    let panel = panel.with(Part::Form(Form::filter("services", "Filter", fields)));
    let panel = match visit.source.summary() {
        Ok(summary) => {
            let fits = |row: &&ServiceRow| {
                let is_in_state = match state {
                    "" => true,
                    "trouble" => row.shade != Shade::Good,
                    state => row.state == state,
                };
                let texts = [&row.id, &row.dns_name, &row.active, &row.notes];
                is_in_state && matches(wanted, texts.map(String::as_str))
            };
            let mut rows: Vec<&ServiceRow> = summary.services.iter().filter(fits).collect();
            sort(&mut rows, order);
            let pager = Pager::of(rows.len(), "services", query);
            let grid = grid(visit, &rows[pager.shown.clone()]);
            panel.with(Part::Table(grid)).with(Part::Pager(pager))
        }
        Err(failure) => panel.with(Part::Failure(failure)),
    };
    Screen { panels: vec![panel], ..Screen::new("Services", "Services") }
}

/// Sorts by one of [`ORDERS`], and equals by their names.
pub(super) fn sort(rows: &mut [&ServiceRow], order: &str) {
    rows.sort_by(|one, other| one.id.cmp(&other.id));
    match order {
        "name" => {}
        "changed" => rows.sort_by_key(|row| Reverse(row.selected_at_ms)),
        _ => rows.sort_by_key(|row| row.shade),
    }
}

pub(super) fn grid(visit: &Visit<'_>, rows: &[&ServiceRow]) -> Grid {
    let mut grid = Grid::new(&["SERVICE", "STATE", "ACTIVE", "UP", "FOR", "DNS NAME", "NOTES"]);
    let plain = |text: &str| (text.to_owned(), Shade::Plain);
    for row in rows {
        grid.push([
            plain(&row.id),
            (row.state.to_owned(), row.shade),
            plain(&row.active),
            plain(&format!("{}/{}", row.up.0, row.up.1)),
            plain(&visit.since(row.selected_at_ms)),
            plain(&row.dns_name),
            plain(&row.notes),
        ]);
    }
    grid.link("SERVICE", service_link);
    grid.link("DNS NAME", |name| link("dns", &[("name", name)]));
    grid
}

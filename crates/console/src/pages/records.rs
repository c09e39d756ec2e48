//! Pages of what the cluster keeps: incidents with their timelines, the audit log with its proof, and its own members.

use super::{Visit, service_link};
use crate::command::CommandLine;
use crate::grid::{Grid, PAGE_ROWS};
use crate::query::link;
use crate::screen::{Field, Form, Link, Panel, Part, Screen};
use crate::source::{PrintedBlock, Shade};

/// Filters of the audit log: option, label and hint.
const FILTERS: [(&str, &str, &str); 5] = [
    ("service", "Service", ""),
    ("actor", "Actor", ""),
    ("kind", "Kind", "verdict.*"),
    ("since", "Since", "30m"),
    ("until", "Until", "2027-01-31T14:00:00Z"),
];
/// Characters of a hash that a table shows.
const SHORT_HASH: usize = 8;

pub(super) fn incidents(visit: &Visit<'_>) -> Screen {
    let panel = incident_list(visit, "Open and closed", &CommandLine::of("incident list --all"));
    Screen {
        panels: vec![visit.paged("incidents", panel)],
        ..Screen::new("Incidents", "Incidents")
    }
}

pub(super) fn open_incidents(visit: &Visit<'_>) -> Panel {
    incident_list(visit, "Open incidents", &CommandLine::of("incident list"))
}

fn incident_list(visit: &Visit<'_>, title: &str, command: &CommandLine) -> Panel {
    visit.panel(title, command).tables(|grid| {
        for row in &mut grid.rows {
            let href = link("incident", &[("id", row.get("INCIDENT"))]);
            let titles = row.cells.iter_mut().filter(|cell| cell.title == "TITLE");
            titles.for_each(|cell| cell.href.clone_from(&href));
        }
    })
}

pub(super) fn incident(visit: &Visit<'_>) -> Screen {
    let id = visit.query.get("id");
    let command = CommandLine::of("incident show").name(id);
    let mut facts = visit.panel("Facts", &command);
    let mut screen = Screen::new("Incidents", format!("Incident {id}"));
    if let Some(Part::Text(first)) = facts.parts.first() {
        screen.title = format!("Incident {first}");
        facts.parts.remove(0);
    }
    let begin = facts.parts.iter().position(|part| matches!(part, Part::Timeline(_)));
    let parts = facts.parts.split_off(begin.unwrap_or(facts.parts.len()));
    screen.panels.push(facts);
    screen.panels.extend(begin.map(|_| Panel { parts, ..Panel::new("Timeline", &command) }));
    screen
}

/// Returns the latest events of one service or of all, the newest first.
pub(super) fn latest(visit: &Visit<'_>, service: &str) -> Panel {
    let command = CommandLine::of("audit search --newest-first --limit 12");
    let all = Link::new("Audit log", link("audit", &[("service", service)]));
    visit.panel("Latest events", &command.option("service", service)).action(all)
}

pub(super) fn audit(visit: &Visit<'_>) -> Screen {
    let query = visit.query;
    let command = CommandLine::of("audit search --newest-first");
    let command = command.option("limit", &PAGE_ROWS.to_string());
    let command =
        FILTERS.iter().fold(command, |line, (name, ..)| line.option(name, query.get(name)));
    let fields = FILTERS
        .map(|(name, label, hint)| Field { hint, ..Field::new(name, label, query.get(name)) });
    let form = Form::filter("audit", "Search", fields.into());
    let mut panel = Panel::new("Records", &command).with(Part::Form(form));
    match visit.run(&command) {
        Ok(printed) => {
            let grids = printed.blocks.into_iter().filter_map(|block| match block {
                PrintedBlock::Rows(table) => Some(Grid::of(table)),
                _ => None,
            });
            grids.for_each(|grid| add_records(visit, &mut panel, grid));
        }
        Err(failure) => panel.parts.push(Part::Failure(failure)),
    }
    let proof = Panel::later("Proof", &CommandLine::of("audit verify"), "proof".to_owned());
    Screen { panels: vec![proof, panel], ..Screen::new("Audit", "Audit log") }
}

fn add_records(visit: &Visit<'_>, panel: &mut Panel, mut grid: Grid) {
    let Some(oldest) = grid.rows.last() else {
        return panel.parts.push(Part::Text("No record fits.".to_owned()));
    };
    if grid.rows.len() == PAGE_ROWS {
        // Records of one moment may lie on both sides of the cut, so the next page begins with that moment again.
        let is_one_moment = grid.rows[0].get("AT") == oldest.get("AT");
        let at = oldest.get("AT").parse::<holdfast_core::Timestamp>().ok();
        let until = at.map(|at| holdfast_core::Timestamp(at.0 + u64::from(!is_one_moment)));
        let older = until.map(|until| visit.query.with("audit", ("until", &until.to_string())));
        panel.actions.extend(older.map(|href| Link::new("Older", href)));
        if is_one_moment {
            let text =
                "This moment may have more records. The command with a higher --limit shows all.";
            panel.parts.push(Part::Warning(text.to_owned()));
        }
    }
    grid.without(&["REQUEST", "INDEX"]);
    grid.link("SERVICE", service_link);
    let cells = grid.rows.iter_mut().flat_map(|row| &mut row.cells);
    cells.filter(|cell| cell.title == "HASH").for_each(|cell| cell.text.truncate(SHORT_HASH));
    panel.parts.push(Part::Table(grid));
}

/// Verifies the audit log. That reads all of it, so the page of the log takes the result only once.
pub(super) fn proof(visit: &Visit<'_>) -> Screen {
    let command = CommandLine::of("audit verify");
    let printed = visit.run(&command);
    let mut panel = Panel::new("Proof", &command);
    if let Ok(printed) = &printed {
        let state = match printed.data["intact"].as_bool() {
            Some(true) => ("intact".to_owned(), Shade::Good),
            _ => ("not intact".to_owned(), Shade::Bad),
        };
        let at = holdfast_core::Timestamp(visit.pulse.now_ms).to_string();
        let mut grid = Grid::new(&["CHAIN", "VERIFIED AT"]);
        grid.push([state, (at, Shade::Plain)]);
        panel.parts.push(Part::Table(grid));
    }
    let screen = Screen::new("Audit", "Proof of the audit log");
    Screen { panels: vec![panel.printed(printed)], is_still: true, ..screen }
}

pub(super) fn cluster(visit: &Visit<'_>) -> Screen {
    let panels = vec![
        visit.panel("Members", &CommandLine::of("cluster status")),
        visit.panel(
            "Elections",
            &CommandLine::of("audit search --newest-first --limit 8 --kind term.*"),
        ),
    ];
    Screen { panels, ..Screen::new("Cluster", format!("Cluster {}", visit.pulse.cluster)) }
}

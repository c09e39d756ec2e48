//! The list of services. Agents filter, sort and count them, so a page has the same size in any cluster.

use holdfast_present::impact::Burns;
use holdfast_present::{figures, service};
use holdfast_wire::pb::v1 as pb;

use super::search::{self, DEEPEST, Found};
use super::{SHORT_LIST, Shown, service_link, slos, teams, windows};
use crate::command::CommandLine;
use crate::query::split_matchers;
use crate::view::{
    Bars, Cell, Field, Form, Grid, Link, PAGE_ROWS, Pager, Panel, Part, Screen, Style, time,
};
use crate::visit::Visit;

/// Days of the uptime bars in a list.
const DAYS: u64 = 30;
pub(super) const TROUBLED: [&str; 4] = ["down", "refused", "degraded", "unknown"];
const STATES: &[(&str, &str)] = &[
    ("", "Any"),
    ("trouble", "Needs attention"),
    ("down", "Down"),
    ("refused", "Refused"),
    ("degraded", "Degraded"),
    ("unknown", "Unknown"),
    ("up", "Up"),
];
const ORDERS: &[(&str, &str)] = &[
    ("state", "Worst first"),
    ("budget", "Least budget first"),
    ("name", "Name"),
    ("changed", "Recently changed first"),
];

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let query = &visit.query;
    let (text, state, order) = (query.get("q"), query.get("state"), query.or("sort", "state"));
    let fields = vec![
        Field::new("q", "Filter", text).hint("name, team or note"),
        Field::new("match", "Labels", query.get("match")).hint("tier=0; region=eu"),
        Field::new("state", "State", state).choices(STATES),
        Field::new("sort", "Sort by", order).choices(ORDERS),
    ];
    let mut request = pb::SearchServicesRequest {
        text: text.to_owned(),
        matchers: split_matchers(query.get("match")),
        states: match state {
            "" => Vec::new(),
            "trouble" => TROUBLED.map(str::to_owned).into(),
            state => vec![state.to_owned()],
        },
        ..<_>::default()
    };
    request.set_order(match order {
        "name" => pb::ServiceOrder::Id,
        "changed" => pb::ServiceOrder::Changed,
        "budget" => pb::ServiceOrder::Given,
        _ => pb::ServiceOrder::Unspecified,
    });
    let (slos, unread) = slos::all(visit).await;
    if order == "budget" {
        request.first = slos.iter().take(DEEPEST).map(|slo| slo.service.clone()).collect();
    }
    // The command has no equivalent of these two filters.
    let has_command = text.is_empty() && state.is_empty();
    let line = if has_command { command(&request.matchers) } else { CommandLine::default() };
    let panel = Panel::new("Status").command(&line);
    let is_filtered = !has_command || !request.matchers.is_empty();
    let (mut panel, found) = listed(visit, panel, request, &Burns::of(&slos)).await;
    let total = search::total(found.counts);
    if is_filtered || total > SHORT_LIST {
        panel.parts.insert(0, Part::Form(Form::filter("services", "Filter", fields)));
    } else if total == 0 && found.problems.is_empty() && visit.pulse.doubts().is_empty() {
        panel = getting_started_panel();
    }
    let mut screen = Screen { lead: counted(found.counts), ..Screen::new("Services", "Services") };
    screen.actions.push(add_service_link());
    screen.actions.extend((total > 0).then(|| windows::schedule_maintenance_link("")));
    Ok(screen.with([slos::unread(&unread), panel]))
}

pub(super) fn add_service_link() -> Link {
    Link::change("Add service", "add-service", &[]).styled(Style::Primary)
}

/// Returns the panel that replaces an empty list of services.
pub(super) fn getting_started_panel() -> Panel {
    let text = "Add your first service. You need its DNS name and the addresses of its servers. \
                Holdfast checks the servers, and answers DNS queries with the healthy ones.";
    let command = CommandLine::of("service create shop --dns shop.svc.example.com")
        .option("pool", "eu=203.0.113.21:80")
        .option("pool", "us=203.0.113.22:80")
        .option("check", "http:/healthz");
    Panel::new("Get started").command(&command).with(Part::text(text))
}

pub(super) fn command(matchers: &[String]) -> CommandLine {
    matchers.iter().fold(CommandLine::of("status"), |line, one| line.option("match", one))
}

/// Returns the numbers of services by state, such as `1 down, 11 up`.
pub(super) fn counted(counts: pb::StateCounts) -> String {
    let pb::StateCounts { up, degraded, down, unknown } = counts;
    let all =
        [(down, "down"), (degraded, "degraded"), (unknown, "unknown"), (up, "up")].into_iter();
    let present = all.filter(|one| one.0 > 0).map(|(count, state)| format!("{count} {state}"));
    present.collect::<Vec<_>>().join(", ")
}

/// Adds the page of a search that the link asks for.
pub(super) async fn listed(
    visit: &Visit<'_>,
    panel: Panel,
    request: pb::SearchServicesRequest,
    burns: &Burns,
) -> (Panel, Found) {
    let request = pb::SearchServicesRequest { with_probes: true, ..request };
    let reach = if visit.groups().len() == 1 { u32::MAX as usize } else { DEEPEST };
    let pager = |total: usize| Pager::of(total.min(reach), visit.page, &visit.query);
    let wanted = pager(reach).shown.start;
    let mut found = search::find(visit, request.clone(), (wanted, PAGE_ROWS)).await;
    let total = search::total(found.counts);
    let pager = pager(total);
    if pager.shown.start != wanted {
        found = search::find(visit, request, (pager.shown.start, PAGE_ROWS)).await;
    }
    let panel = panel.problems(&found.problems).table(grid(visit, &found.services, burns));
    let deeper = (total > reach).then(|| {
        Part::Hint(format!("{total} services match. Narrow the filter to see the others."))
    });
    (
        panel
            .and((found.problems.is_empty() || total > 0).then_some(Part::Pager(pager)))
            .and(deeper),
        found,
    )
}

pub(super) fn grid(
    visit: &Visit<'_>,
    services: &[(String, pb::FoundService)],
    burns: &Burns,
) -> Grid {
    let mut grid = Grid::new(&[
        "Service",
        "State",
        "Serving",
        "Up",
        "Recent probes",
        "~Last 30 days",
        "~Budget left",
        "~Tier",
        "~Team",
        "~Group",
        "Notes",
    ]);
    for (group, found) in services {
        let Some(line) = &found.line else { continue };
        let (counts, details) = (service::counted(line), line.details.clone().unwrap_or_default());
        // On the first day, the strip would have a single bar.
        let uptime = found.uptime.as_ref().filter(|it| it.since_ms + time::DAY_MS <= visit.now_ms);
        let bars = uptime.map(|uptime| Bars::new(uptime, DAYS, visit.now_ms));
        let since = time::since(line.selected_at_ms, visit.now_ms);
        let serving = Cell::new(traffic_target(line));
        grid.push([
            Cell::new(&line.id).link(service_link(&line.id)).detail(shown_name(&line.dns_name)),
            Cell::state(service::state(line)),
            if since.is_empty() { serving } else { serving.detail(format!("for {since}")) },
            Cell::new(format!("{}/{}", counts.up, counts.up + counts.down + counts.unknown)),
            Cell::probe_history(&found.probed_endpoint, &found.recent_probes),
            Cell { bars, ..Cell::default() },
            Cell::maybe(burns.of_service(&line.id).remaining.map(figures::percent)),
            Cell::maybe(details.tier),
            Cell::new(&details.owner).link(teams::link_to(&details.owner)),
            Cell::new(group),
            Cell::new(service::notes(line, visit.now_ms)),
        ]);
    }
    grid
}

/// Returns where traffic goes. A service that fails open serves more than its active pool.
fn traffic_target(line: &pb::ServiceLine) -> &str {
    let serves_all = line.served > 1 && line.served == line.up + line.down + line.unknown;
    if serves_all && line.basis() == pb::Basis::AllDown {
        return "all endpoints";
    }
    line.active.as_deref().unwrap_or(&line.policy)
}

/// Returns a service's DNS name; empty for the placeholder of an external service that has none.
pub(super) fn shown_name(name: &str) -> &str {
    if holdfast_types::spec::ServiceDns::is_placeholder_text(name) { "" } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_fails_open_is_not_listed_as_serving_one_pool() {
        for (served, expected) in [(2, "all endpoints"), (1, "eu")] {
            let line = pb::ServiceLine {
                active: Some("eu".to_owned()),
                basis: pb::Basis::AllDown.into(),
                down: 2,
                served,
                ..<_>::default()
            };
            assert_eq!(traffic_target(&line), expected);
        }
    }
}

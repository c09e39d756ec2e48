//! The first page: what is broken, what waits for a person, and how much more the cluster can lose.

use holdfast_present::impact::Burns;
use holdfast_present::{events, humanize, notices, placement, service, summary};
use holdfast_wire::pb::v1 as pb;

use super::search::{self, Found};
use super::{Shown, alerts, approvals, cluster, incidents, overrides, plans, services, windows};
use crate::api::{STALE, rpc};
use crate::command::CommandLine;
use crate::pulse::Pulse;
use crate::query::link;
use crate::view::{Cell, Grid, Link, Panel, Part, Screen, Shade, Tile, time};
use crate::visit::Visit;

/// Most services on this page.
const MOST_TROUBLED: usize = 10;
/// Services that it shows while all are up.
const MOST_CALM: usize = 5;
/// Most names in a warning or a cell.
const MOST_NAMED: usize = 3;
/// How often the latest events are loaded, if no service changes its state.
const ACTIVITY_EVERY_MS: u64 = 15_000;

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let worst =
        pb::SearchServicesRequest { with_status: true, with_probes: true, ..<_>::default() };
    let pending = |api| {
        let request = pb::ListPendingChangesRequest { consistency: STALE, ..<_>::default() };
        rpc!(api, resources.list_pending_changes(request))
    };
    let (found, alerts, incidents, approvals, overrides, windows, pending) = tokio::join!(
        search::find(visit, worst, (0, MOST_TROUBLED)),
        alerts::list(visit, &[], false),
        incidents::list(visit, false),
        approvals::list(visit),
        overrides::list(visit),
        windows::planned(visit),
        visit.each(pending),
    );
    let mut warnings = warnings(visit, &found);
    let pending = pending.items(|all| &all.changes);
    warnings.extend(pending.iter().map(|(_, one)| notices::waiting(one, visit.now_ms)));
    let mut runs = Vec::new();
    for (group, status) in &found.statuses {
        runs.extend(status.runs.iter().map(|run| (group.as_str(), run)));
    }
    let version =
        format!("{}-{}", services::counted(found.counts), visit.now_ms / ACTIVITY_EVERY_MS);
    let activity = link("activity", &[("v", &version)]);
    let is_paused = is_current(visit, &found)
        && found.statuses.iter().all(|(_, status)| status.pause.is_some());
    let attention = attention(visit, &found).await;
    let screen = Screen {
        tiles: tiles(&visit.pulse, &found, &alerts, &incidents, is_current(visit, &found)),
        actions: match has_no_services(visit, &found) {
            true => vec![services::add_service_link()],
            false => {
                Vec::from_iter((!is_paused).then(|| Link::change("Pause automation", "pause", &[])))
            }
        },
        ..Screen::new("Overview", title(visit, &found))
    };
    Ok(screen.with([
        attention,
        alerts::panel(visit, &alerts, &[]).mark_urgent(),
        approvals::open_panel(visit, &approvals),
        Panel::new("Active runs").table(plans::runs(visit, runs)),
        incidents::open_panel(visit, &incidents, &|_| true),
        journeys(visit, &found),
        overrides::panel(visit, &overrides, None),
        Panel::new("Warnings")
            .command(&CommandLine::of("doctor"))
            .and(warnings.into_iter().map(Part::warning)),
        windows,
        Panel::later("Recent traffic changes", activity.clone()).half(),
        Panel::later("Latest events", activity).half(),
    ]))
}

/// Whether every group responded and has a quorum. Otherwise services are missing, or their states are old.
fn is_current(visit: &Visit<'_>, found: &Found) -> bool {
    visit.pulse.doubts().is_empty() && found.problems.is_empty()
}

fn has_no_services(visit: &Visit<'_>, found: &Found) -> bool {
    is_current(visit, found) && search::total(found.counts) == 0
}

fn title(visit: &Visit<'_>, found: &Found) -> String {
    let all = search::total(found.counts);
    let worst = found.services.first().and_then(|(_, one)| one.line.as_ref());
    match (all - found.counts.up as usize, worst) {
        (0, _) if !is_current(visit, found) => "Current health is unknown".to_owned(),
        (_, None) => "No services yet".to_owned(),
        (0, Some(only)) if all == 1 => format!("{} is up", only.id),
        (0, _) => format!("All {all} services are up"),
        (1, Some(worst)) => format!("{} is {}", worst.id, service::state(worst)),
        (some, _) => format!("{some} of {all} services need attention"),
    }
}

async fn attention(visit: &Visit<'_>, found: &Found) -> Panel {
    if has_no_services(visit, found) {
        return services::getting_started_panel().mark_urgent();
    }
    let troubled = search::total(found.counts) - found.counts.up as usize;
    let panel = Panel::new("Needs attention").command(&CommandLine::of("status"));
    let (panel, burns) = (panel.problems(&found.problems), Burns::default());
    if troubled > 0 {
        let rows = &found.services[..troubled.min(found.services.len())];
        let all = Link::new(format!("Show all {troubled}"), "services?state=trouble");
        let panel = panel.action(Link::new("Impact", "outage"));
        let panel = if troubled > rows.len() { panel.action(all) } else { panel };
        return panel.table(services::grid(visit, rows, &burns)).mark_urgent();
    }
    let order = pb::ServiceOrder::Changed.into();
    let request = pb::SearchServicesRequest { order, with_probes: true, ..<_>::default() };
    let changed = search::find(visit, request, (0, MOST_CALM)).await;
    let panel = Panel { title: "Recently changed".to_owned(), ..panel };
    panel.table(services::grid(visit, &changed.services, &burns))
}

fn warnings(visit: &Visit<'_>, found: &Found) -> Vec<String> {
    let seen = &visit.pulse.cluster;
    let mut all = Vec::from_iter(notices::dismissal(seen).map(|(text, _)| text));
    all.extend(notices::overdue(seen).into_iter().chain(placement::weakness(seen)));
    for (group, status) in &found.statuses {
        let lockdown = status.lockdown.as_ref().map(events::access::lockdown);
        let mut own = Vec::from_iter(lockdown.map(|text| format!("lockdown: {text}")));
        own.extend(notices::offline_overrides(&status.node, &status.offline_orders));
        own.extend(status.evacuations.iter().map(summary::describe_evacuation));
        own.extend(notices::refused(status));
        own.extend(status.monitoring_stopped.map(notices::monitoring_stopped));
        own.extend(notices::unheard(&status.unheard_alerts, MOST_NAMED).map(|(text, _)| text));
        own.extend(notices::unled(&status.unled_incidents));
        own.extend(notices::too_many(status.open_incidents as usize));
        own.extend(notices::warming_up(status, visit.now_ms));
        own.extend(notices::abstentions(status));
        let prefix = if group.is_empty() { String::new() } else { format!("group {group}: ") };
        all.extend(own.into_iter().map(|text| format!("{prefix}{text}")));
    }
    all
}

fn journeys(visit: &Visit<'_>, found: &Found) -> Panel {
    let mut grid = Grid::new(&["Journey", "State", "Working", "For", "Failing"]);
    for line in found.statuses.iter().flat_map(|(_, status)| &status.journeys) {
        let working = (line.services as usize).saturating_sub(line.failing.len());
        grid.push([
            Cell::new(&line.name),
            Cell::state(&line.state),
            Cell::new(format!("{working}/{}", line.services)),
            Cell::new(time::since(line.changed_at_ms, visit.now_ms)),
            Cell::new(humanize::first(&line.failing, MOST_NAMED)),
        ]);
    }
    super::shortened(Panel::new("Journeys"), grid)
}

/// Returns the tiles. What is missing or stale is never green.
fn tiles(
    pulse: &Pulse,
    found: &Found,
    alerts: &alerts::AlertLists,
    incidents: &incidents::IncidentLists,
    is_current: bool,
) -> Vec<Tile> {
    let statuses = || found.statuses.iter().map(|(_, status)| status);
    let open = incidents.items(|all| &all.incidents).len();
    let is_calm = open == 0 && is_current && incidents.problems.is_empty();
    let incidents = Tile {
        label: "Incidents",
        href: "incidents",
        value: open.to_string(),
        detail: "open".to_owned(),
        shade: if is_calm { Shade::Good } else { Shade::Warn },
    };
    let counts = found.counts;
    let all = search::total(counts);
    let services = Tile {
        label: "Services up",
        href: "services",
        value: format!("{} of {all}", counts.up),
        detail: services::counted(pb::StateCounts { up: 0, ..counts }),
        shade: match counts.down {
            1.. => Shade::Bad,
            0 if counts.up as usize == all && is_current => Shade::Good,
            0 => Shade::Warn,
        },
    };
    let pauses: usize =
        statuses().map(|it| it.pauses.len() + usize::from(it.pause.is_some())).sum();
    let (value, detail, shade) = match pauses {
        _ if !is_current => ("unknown", "data is stale or missing".to_owned(), Shade::Warn),
        0 => ("on", "nothing is paused".to_owned(), Shade::Good),
        _ if statuses().all(|it| it.pause.is_some()) => ("paused", String::new(), Shade::Warn),
        _ => ("partly paused", humanize::count(pauses, "pause"), Shade::Warn),
    };
    vec![
        services,
        alerts::alerts_tile(alerts, is_current),
        incidents,
        cluster::margin(pulse),
        Tile { label: "Automatic failover", href: "", value: value.to_owned(), detail, shade },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_tile_is_green_on_stale_or_missing_data() {
        let alerts = alerts::AlertLists::of("", Ok(<_>::default()));
        let incidents = incidents::IncidentLists::of("", Ok(<_>::default()));
        let green = |is_current: bool| {
            let tiles =
                tiles(&Pulse::default(), &Found::default(), &alerts, &incidents, is_current);
            tiles.iter().filter(|tile| tile.shade == Shade::Good).count()
        };
        assert_eq!((green(true), green(false)), (4, 0));
    }
}

//! Silences, maintenance windows and change freezes.

use std::collections::BTreeSet;

use holdfast_calendar::window_of;
use holdfast_ops::resource::{Effect, Resource, ResourceKind, ResourceSpec};
use holdfast_present::notices;
use holdfast_types::Timestamp;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use super::{Shown, shortened};
use crate::api::{Problem, STALE, rpc};
use crate::command::CommandLine;
use crate::view::{Cell, Grid, Link, Panel, Screen, time};
use crate::visit::Visit;

/// Returns the resources of a kind, each with its group. A region's copy of a global one is left out.
pub(super) async fn list(
    visit: &Visit<'_>,
    kind: ResourceKind,
) -> (Vec<(String, Resource)>, Vec<Problem>) {
    let request = pb::ListResourcesRequest {
        kind: kind.label().to_owned(),
        consistency: STALE,
        page_size: 1000,
        ..<_>::default()
    };
    let all = visit.each(|api| rpc!(api, resources.list_resources(request.clone()))).await;
    let read = |(group, entry): (&str, &pb::ResourceEntry)| {
        Some((group.to_owned(), Resource::from_proto(entry.resource.clone()?).ok()?))
    };
    let mut found: Vec<_> = all.items(|page| &page.entries).into_iter().filter_map(read).collect();
    let (first, mut global) = (visit.groups()[0], BTreeSet::new());
    found.retain(|(group, one)| match group == first {
        true => global.insert(one.name.clone()),
        false => !global.contains(&one.name),
    });
    (found, all.problems)
}

pub(super) async fn silences(visit: &Visit<'_>) -> Panel {
    let (found, problems) = list(visit, ResourceKind::Silence).await;
    let mut grid = Grid::new(&["Name", "Starts", "Expires", "Applies to", "Comment", "~Group"]);
    for (group, Resource { name, spec }) in &found {
        let ResourceSpec::Silence(silence) = spec else { continue };
        let when = |at: Timestamp| time::near(at.0, visit.now_ms);
        let cells = [
            Cell::new(name),
            Cell::maybe(silence.from.filter(|from| from.0.0 > visit.now_ms).map(|it| when(it.0))),
            Cell::new(when(silence.until.0)),
            Cell::new(silence.matchers.join(", ")),
            Cell::new(&silence.comment),
            Cell::new(group),
        ];
        let end = Link::change("End", "unsilence", &[("name", name.as_str()), ("in", group)]);
        grid.push(cells).push(end.about(name.as_str()));
    }
    let panel = Panel::new("Silences").command(&CommandLine::of("silence list"));
    shortened(panel.problems(&problems), grid).or("No active silences.")
}

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let empty = "No maintenance is scheduled. Before planned work, schedule a window to drain \
                 endpoints or mute their alerts.";
    let screen = Screen {
        actions: vec![schedule_maintenance_link("")],
        ..Screen::new("Maintenance", "Maintenance")
    };
    Ok(screen.with([planned(visit).await.or(empty)]))
}

/// Returns the button that schedules a window, for this service unless it is empty.
pub(super) fn schedule_maintenance_link(service: &str) -> Link {
    Link::change("Schedule maintenance", "add-window", &[("service", service)])
}

pub(crate) fn describe_effects(effects: &[Effect]) -> String {
    let phrases = effects.iter().map(|effect| match effect {
        Effect::Mute => "mutes alerts",
        Effect::HoldFailback => "delays failback",
        Effect::ExcludeFromObjectives => "excluded from SLOs",
        Effect::Drain => "drains endpoints",
        Effect::Pause => "pauses automatic failover",
    });
    phrases.collect::<Vec<_>>().join(", ")
}

/// Returns the maintenance windows and freezes.
pub(super) async fn planned(visit: &Visit<'_>) -> Panel {
    let (windows, freezes) =
        tokio::join!(list(visit, ResourceKind::Maintenance), list(visit, ResourceKind::Freeze));
    let mut grid = Grid::new(&["Name", "When", "Effect", "Applies to", "Reason", "~Group"]);
    for (group, Resource { name, spec }) in windows.0.iter().chain(&freezes.0) {
        let (effect, matchers, reason) = match spec {
            ResourceSpec::Maintenance(window) => {
                (Cell::new(describe_effects(&window.effects)), &window.matchers, &window.reason)
            }
            ResourceSpec::Freeze(freeze) => {
                let traffic = if freeze.traffic { "planned traffic changes, and " } else { "" };
                let effect =
                    format!("freezes {traffic}changes of {} risk and above", freeze.risk.label());
                let waivers = freeze.waivers.iter().filter(|one| one.until.0.0 > visit.now_ms);
                let detail = format!("contact {}; active waivers: {}", freeze.ask, waivers.count());
                (Cell::new(effect).detail(detail), &freeze.matchers, &freeze.reason)
            }
            _ => continue,
        };
        let window = window_of(spec).and_then(Result::ok);
        let buttons = grid.push([
            Cell::new(name),
            Cell::maybe(
                window
                    .map(|window| notices::describe_window_state(&window, Timestamp(visit.now_ms))),
            ),
            effect,
            Cell::new(if matchers.is_empty() { "everything".into() } else { matchers.join(", ") }),
            Cell::new(reason),
            Cell::new(group),
        ]);
        if matches!(spec, ResourceSpec::Maintenance(_)) {
            let fields = [("name", name.as_str()), ("in", group.as_str())];
            buttons.push(Link::change("Remove", "delete-window", &fields).about(name.as_str()));
        }
    }
    let panel = Panel::new("Maintenance and freezes").command(&CommandLine::of("maintenance list"));
    let problems = if windows.1.is_empty() { &freezes.1 } else { &windows.1 };
    shortened(panel.problems(problems), grid)
}

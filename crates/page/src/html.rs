//! The HTML page: one file that needs no script, no further file and no network.

use askama::Template;
use holdfast_types::Timestamp;
use jiff::tz::TimeZone;

use crate::bars::{Bars, bars};
use crate::model::{
    ComponentState, PageIncident, PageMaintenance, PageUpdate, PublicComponent, PublicGroup,
    PublicPage,
};
use crate::summary::summary;
use crate::words::{Shown, readable, shown, zone};

/// What the template shows.
#[derive(Template)]
#[template(path = "page.html", escape = "html")]
struct Html {
    title: String,
    summary: Signed,
    at: Shown,
    open: Vec<ShownIncident>,
    past: Vec<ShownIncident>,
    maintenance: Vec<ShownMaintenance>,
    groups: Vec<ShownGroup>,
}

/// A state in words, with a sign and a class.
struct Signed {
    words: &'static str,
    sign: &'static str,
    class: &'static str,
}

struct ShownGroup {
    name: String,
    components: Vec<ShownComponent>,
}

struct ShownComponent {
    name: String,
    description: String,
    state: Signed,
    bars: Bars,
}

struct ShownIncident {
    id: String,
    name: String,
    affected: String,
    updates: Vec<ShownUpdate>,
}

struct ShownUpdate {
    stage: &'static str,
    text: String,
    at: Shown,
}

struct ShownMaintenance {
    id: String,
    name: String,
    text: String,
    affected: String,
    from: Shown,
    until: Shown,
}

/// Writes the page. Errors: the template failed.
pub(crate) fn html(page: &PublicPage, at: Timestamp) -> Result<String, askama::Error> {
    let zone = zone(&page.time_zone);
    let (open, past): (Vec<_>, Vec<_>) =
        page.told().partition(|(_, latest)| !latest.stage.is_over());
    let incidents = |all: Vec<(&PageIncident, &PageUpdate)>| {
        all.into_iter().map(|(incident, _)| shown_incident(page, incident, &zone)).collect()
    };
    let maintenance = page.maintenance.iter().filter(|one| one.until > at);
    let group = |group: &PublicGroup| ShownGroup {
        name: readable(&group.name),
        components: group.components.iter().map(shown_component).collect(),
    };
    let summary = summary(page);
    let (sign, class) = match summary.indicator {
        "none" => ("✓", "good"),
        "maintenance" => ("⚙", "maintenance"),
        "minor" | "major" => ("!", "partial"),
        _ => ("✕", "down"),
    };
    let template = Html {
        title: readable(&page.title),
        summary: Signed { words: summary.words, sign, class },
        at: shown(at, &zone),
        open: incidents(open),
        past: incidents(past),
        maintenance: maintenance.map(|one| shown_maintenance(page, one, &zone)).collect(),
        groups: page.groups.iter().map(group).collect(),
    };
    template.render()
}

/// Returns the names of the components with these ids.
fn names(page: &PublicPage, ids: &[String]) -> String {
    let names: Vec<String> = page.named(ids).map(|component| readable(&component.name)).collect();
    names.join(", ")
}

fn shown_component(component: &PublicComponent) -> ShownComponent {
    let (words, sign, class) = match component.state {
        ComponentState::Operational => ("Operational", "✓", "good"),
        ComponentState::UnderMaintenance => ("Under maintenance", "⚙", "maintenance"),
        ComponentState::Degraded => ("Degraded", "!", "partial"),
        ComponentState::PartialOutage => ("Partial outage", "!", "partial"),
        ComponentState::MajorOutage => ("Outage", "✕", "down"),
    };
    ShownComponent {
        name: readable(&component.name),
        description: readable(&component.description),
        state: Signed { words, sign, class },
        bars: bars(component),
    }
}

fn shown_incident(page: &PublicPage, incident: &PageIncident, zone: &TimeZone) -> ShownIncident {
    let update = |update: &PageUpdate| ShownUpdate {
        stage: update.stage.words(),
        text: readable(&update.text),
        at: shown(update.at, zone),
    };
    ShownIncident {
        id: readable(&incident.id),
        name: readable(&incident.name),
        affected: names(page, &incident.components),
        updates: incident.updates.iter().map(update).collect(),
    }
}

fn shown_maintenance(
    page: &PublicPage,
    one: &PageMaintenance,
    zone: &TimeZone,
) -> ShownMaintenance {
    ShownMaintenance {
        id: readable(&one.id),
        name: readable(&one.name),
        text: readable(&one.text),
        affected: names(page, &one.components),
        from: shown(one.from, zone),
        until: shown(one.until, zone),
    }
}

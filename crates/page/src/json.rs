//! JSON files in the format of Statuspage (version 2), and the badge for shields.io.

use holdfast_types::Timestamp;
use serde_json::{Value, json};

use crate::model::{
    PageIncident, PageMaintenance, PageUpdate, PublicComponent, PublicGroup, PublicPage,
    PublicStage,
};
use crate::summary::{Summary, summary};
use crate::uptime::Uptime;
use crate::words::date;

/// Days that the badge sums up.
const BADGE_DAYS: usize = 30;

/// Stage of a maintenance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Scheduled,
    InProgress,
    Completed,
}

/// A page at a moment.
struct Written<'a> {
    page: &'a PublicPage,
    at: Timestamp,
}

/// Returns the path and the content of each file.
pub(crate) fn files(page: &PublicPage, at: Timestamp) -> Vec<(&'static str, Value)> {
    let written = Written { page, at };
    let incidents = |open_only: bool| -> Vec<Value> {
        let told = page.told().filter(|(_, latest)| !(open_only && latest.stage.is_over()));
        told.map(|(incident, latest)| written.incident(incident, latest)).collect()
    };
    let maintenance = |stages: &[Stage]| -> Vec<Value> {
        let all = page.maintenance.iter();
        let wanted = all.filter(|one| stages.contains(&written.stage(one)));
        wanted.map(|one| written.maintenance(one)).collect()
    };
    let with_page = |name: &str, value: Value| {
        let mut file = json!({ "page": written.head() });
        file[name] = value;
        file
    };
    let (unresolved, planned) =
        (incidents(true), maintenance(&[Stage::Scheduled, Stage::InProgress]));
    let summed = json!({
        "page": written.head(),
        "status": written.status(),
        "components": written.components(),
        "incidents": unresolved,
        "scheduled_maintenances": planned,
    });
    let all = maintenance(&[Stage::Scheduled, Stage::InProgress, Stage::Completed]);
    let upcoming = maintenance(&[Stage::Scheduled]);
    let active = maintenance(&[Stage::InProgress]);
    let works = "scheduled_maintenances";
    vec![
        ("api/v2/summary.json", summed),
        ("api/v2/status.json", with_page("status", written.status())),
        ("api/v2/components.json", with_page("components", written.components().into())),
        ("api/v2/incidents.json", with_page("incidents", incidents(false).into())),
        ("api/v2/incidents/unresolved.json", with_page("incidents", unresolved.into())),
        ("api/v2/scheduled-maintenances.json", with_page(works, all.into())),
        ("api/v2/scheduled-maintenances/upcoming.json", with_page(works, upcoming.into())),
        ("api/v2/scheduled-maintenances/active.json", with_page(works, active.into())),
        ("badge.json", badge(page)),
    ]
}

/// Returns the badge with the uptime of all components.
fn badge(page: &PublicPage) -> Value {
    let days = page.components().flat_map(|one| one.days.iter().rev().take(BADGE_DAYS));
    let uptime = Uptime::of(days);
    let color = match uptime {
        None => "lightgrey",
        Some(Uptime(9_990..)) => "green",
        Some(Uptime(9_900..)) => "yellow",
        Some(_) => "red",
    };
    let message = uptime.map_or_else(|| "unknown".to_owned(), |uptime| uptime.to_string());
    let label = format!("uptime {BADGE_DAYS}d");
    json!({ "schemaVersion": 1, "label": label, "message": message, "color": color })
}

impl Written<'_> {
    fn head(&self) -> Value {
        let PublicPage { id, title, url, time_zone, .. } = self.page;
        json!({
            "id": id,
            "name": title,
            "url": url,
            "time_zone": time_zone,
            "updated_at": self.at.to_string(),
        })
    }

    fn status(&self) -> Value {
        let Summary { indicator, words } = summary(self.page);
        json!({ "indicator": indicator, "description": words })
    }

    /// Returns each group that has a name, followed by its components.
    fn components(&self) -> Vec<Value> {
        let mut all = Vec::new();
        for (place, group) in (1_usize..).zip(&self.page.groups) {
            let is_named = !group.name.is_empty();
            if is_named {
                all.push(self.group(group, place));
            }
            let group_id = is_named.then_some(group.id.as_str());
            let components = (1_usize..).zip(&group.components);
            all.extend(components.map(|(place, one)| self.component(one, place, group_id)));
        }
        all
    }

    fn group(&self, group: &PublicGroup, place: usize) -> Value {
        let components = &group.components;
        let state = components.iter().map(|one| one.state).max().unwrap_or_default();
        let since = components.iter().map(|one| one.since).min().unwrap_or_default();
        let changed = components.iter().map(|one| one.changed).max().unwrap_or_default();
        json!({
            "id": group.id,
            "name": group.name,
            "status": state.label(),
            "created_at": since.to_string(),
            "updated_at": changed.to_string(),
            "position": place,
            "description": null,
            "showcase": false,
            "start_date": null,
            "group_id": null,
            "page_id": self.page.id,
            "group": true,
            "only_show_if_degraded": false,
            "components": components.iter().map(|one| one.id.as_str()).collect::<Vec<_>>(),
        })
    }

    fn component(&self, one: &PublicComponent, place: usize, group: Option<&str>) -> Value {
        let description = Some(&one.description).filter(|text| !text.is_empty());
        json!({
            "id": one.id,
            "name": one.name,
            "status": one.state.label(),
            "created_at": one.since.to_string(),
            "updated_at": one.changed.to_string(),
            "position": place,
            "description": description,
            "showcase": true,
            "start_date": date(one.since),
            "group_id": group,
            "page_id": self.page.id,
            "group": false,
            "only_show_if_degraded": false,
        })
    }

    /// Returns the components with these ids, as incidents list them.
    fn affected(&self, ids: &[String]) -> Vec<Value> {
        let groups = self.page.groups.iter();
        let components = groups.flat_map(|group| {
            let group_id = (!group.name.is_empty()).then_some(group.id.as_str());
            (1_usize..).zip(&group.components).map(move |(place, one)| (one, place, group_id))
        });
        let affected = components.filter(|(one, _, _)| ids.contains(&one.id));
        affected.map(|(one, place, group)| self.component(one, place, group)).collect()
    }

    fn incident(&self, incident: &PageIncident, latest: &PageUpdate) -> Value {
        let first_at = |is_it: fn(&PageUpdate) -> bool| {
            let reached = incident.updates.iter().rev().find(|update| is_it(update));
            reached.map(|update| update.at.to_string())
        };
        let count = incident.updates.len();
        let update = |(place, update): (usize, &PageUpdate)| {
            self.update(
                &incident.id,
                count - place,
                update.stage.label(),
                update.text.as_str(),
                update.at,
            )
        };
        let created = incident.updates.last().map_or(incident.began, |first| first.at);
        json!({
            "id": incident.id,
            "name": incident.name,
            "status": latest.stage.label(),
            "created_at": created.to_string(),
            "updated_at": latest.at.to_string(),
            "monitoring_at": first_at(|update| update.stage == PublicStage::Monitoring),
            "resolved_at": first_at(|update| update.stage.is_over()),
            "impact": incident.impact.label(),
            "shortlink": format!("{}#incident-{}", self.page.url, incident.id),
            "started_at": incident.began.to_string(),
            "page_id": self.page.id,
            "incident_updates": incident.updates.iter().enumerate().map(update).collect::<Vec<_>>(),
            "components": self.affected(&incident.components),
        })
    }

    fn update(&self, of: &str, number: usize, stage: &str, text: &str, at: Timestamp) -> Value {
        let at = at.to_string();
        json!({
            "id": format!("{of}-{number}"),
            "status": stage,
            "body": text,
            "incident_id": of,
            "created_at": at,
            "updated_at": at,
            "display_at": at,
            "affected_components": null,
            "deliver_notifications": true,
        })
    }

    fn stage(&self, one: &PageMaintenance) -> Stage {
        if self.at < one.from {
            Stage::Scheduled
        } else if self.at < one.until {
            Stage::InProgress
        } else {
            Stage::Completed
        }
    }

    fn maintenance(&self, one: &PageMaintenance) -> Value {
        let (stage, changed) = match self.stage(one) {
            Stage::Scheduled => ("scheduled", one.announced),
            Stage::InProgress => ("in_progress", one.from),
            Stage::Completed => ("completed", one.until),
        };
        let resolved = (self.at >= one.until).then(|| one.until.to_string());
        json!({
            "id": one.id,
            "name": one.name,
            "status": stage,
            "created_at": one.announced.to_string(),
            "updated_at": changed.to_string(),
            "monitoring_at": null,
            "resolved_at": resolved,
            "impact": "maintenance",
            "shortlink": format!("{}#maintenance-{}", self.page.url, one.id),
            "started_at": one.from.to_string(),
            "page_id": self.page.id,
            "scheduled_for": one.from.to_string(),
            "scheduled_until": one.until.to_string(),
            "incident_updates": [self.update(&one.id, 1, stage, one.text.as_str(), changed)],
            "components": self.affected(&one.components),
        })
    }
}

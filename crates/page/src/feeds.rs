//! The feeds, as Atom (RFC 4287) and RSS 2.0: one entry for each incident and each planned
//! maintenance.

use std::cmp::Reverse;

use askama::Template;
use holdfast_types::Timestamp;

use crate::model::{PageIncident, PageMaintenance, PageUpdate, PublicPage};
use crate::words::{readable, rss_date, shown, zone};

/// What the template of the Atom feed shows.
#[derive(Template)]
#[template(path = "atom.xml", escape = "html")]
struct Atom {
    title: String,
    url: String,
    updated: String,
    entries: Vec<Entry>,
}

/// What the template of the RSS feed shows.
#[derive(Template)]
#[template(path = "rss.xml", escape = "html")]
struct Rss {
    title: String,
    url: String,
    entries: Vec<Entry>,
}

struct Entry {
    title: String,
    link: String,
    published: Timestamp,
    updated: Timestamp,
    /// Plain text, which can have several lines.
    text: String,
}

impl Entry {
    fn rss_date(&self) -> String {
        rss_date(self.published)
    }

    /// Returns the text as HTML, which readers of RSS expect. The template escapes it for XML.
    fn html(&self) -> String {
        let escaped = self.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        escaped.replace('\n', "<br>")
    }
}

/// Writes the Atom feed. Errors: the template failed.
pub(crate) fn atom(page: &PublicPage, at: Timestamp) -> Result<String, askama::Error> {
    let entries = entries(page);
    let updated = entries.first().map_or(at, |newest| newest.updated).to_string();
    Atom { title: readable(&page.title), url: readable(&page.url), updated, entries }.render()
}

/// Writes the RSS feed. Errors: the template failed.
pub(crate) fn rss(page: &PublicPage) -> Result<String, askama::Error> {
    let (title, url) = (readable(&page.title), readable(&page.url));
    Rss { title, url, entries: entries(page) }.render()
}

/// Returns the entries of the feeds, the last changed first.
fn entries(page: &PublicPage) -> Vec<Entry> {
    let incidents = page.told().map(|(incident, latest)| of_incident(page, incident, latest));
    let maintenance = page.maintenance.iter().map(|one| of_maintenance(page, one));
    let mut entries: Vec<Entry> = incidents.chain(maintenance).collect();
    entries.sort_by_key(|entry| Reverse(entry.updated));
    entries
}

fn of_incident(page: &PublicPage, incident: &PageIncident, latest: &PageUpdate) -> Entry {
    let zone = zone(&page.time_zone);
    let update = |update: &PageUpdate| {
        let at = shown(update.at, &zone).text;
        format!("{}, {at}: {}", update.stage.words(), readable(&update.text))
    };
    let updates: Vec<String> = incident.updates.iter().map(update).collect();
    Entry {
        title: readable(&incident.name),
        link: readable(&format!("{}#incident-{}", page.url, incident.id)),
        published: incident.updates.last().map_or(latest.at, |first| first.at),
        updated: latest.at,
        text: updates.join("\n"),
    }
}

fn of_maintenance(page: &PublicPage, one: &PageMaintenance) -> Entry {
    let zone = zone(&page.time_zone);
    let (from, until) = (shown(one.from, &zone).text, shown(one.until, &zone).text);
    Entry {
        title: readable(&one.name),
        link: readable(&format!("{}#maintenance-{}", page.url, one.id)),
        published: one.announced,
        updated: one.announced,
        text: format!("Planned maintenance from {from} to {until}\n{}", readable(&one.text)),
    }
}

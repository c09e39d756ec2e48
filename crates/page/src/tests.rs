//! A small page as people and programs read it, and what a view makes of a declared page.

mod published;

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::outages::{Outage, Outages};
use holdfast_ops::resource::{PageComponent, PageGroup, StatusPage};
use holdfast_state::View;
use holdfast_types::{ResourceName, ServiceId, Timestamp};
use serde_json::{Value, json};

use super::*;
use crate::from_view::with_news;
use crate::news::PublicUpdates;

fn time(text: &str) -> Timestamp {
    text.parse().expect("a time")
}

fn now() -> Timestamp {
    time("2026-11-21T14:20:00Z")
}

/// Two days of a component that was down for so many minutes on the second.
fn component(id: &str, name: &str, state: ComponentState, down: u64) -> PublicComponent {
    let day = |begins, hours: u64, down: u64| PublicDay {
        begins: time(begins),
        known: Duration::from_secs(hours * 3600),
        down: Duration::from_secs(down * 60),
        partial: Duration::ZERO,
    };
    PublicComponent {
        id: id.into(),
        name: name.into(),
        state,
        changed: time("2026-11-21T14:08:00Z"),
        since: time("2026-11-20T00:00:00Z"),
        days: vec![day("2026-11-20T00:00:00Z", 24, 0), day("2026-11-21T00:00:00Z", 14, down)],
        ..PublicComponent::default()
    }
}

fn update(stage: PublicStage, text: &str, at: &str) -> PageUpdate {
    PageUpdate { stage, text: text.into(), at: time(at) }
}

fn example() -> PublicPage {
    let components = vec![
        component("c1", "Checkout", ComponentState::MajorOutage, 12),
        component("c2", "Search", ComponentState::Operational, 0),
    ];
    PublicPage {
        id: "public".into(),
        title: "Example".into(),
        url: "https://status.example.com".into(),
        time_zone: "Europe/Paris".into(),
        groups: vec![PublicGroup { id: "g1".into(), name: "Shop".into(), components }],
        incidents: vec![PageIncident {
            id: "i1".into(),
            name: "Checkout fails".into(),
            impact: PublicImpact::Major,
            began: time("2026-11-21T14:08:00Z"),
            components: vec!["c1".into()],
            updates: vec![
                update(PublicStage::Identified, "A disk is full.", "2026-11-21T14:15:00Z"),
                update(PublicStage::Investigating, "We look.", "2026-11-21T14:10:00Z"),
            ],
        }],
        maintenance: vec![PageMaintenance {
            id: "m1".into(),
            name: "New database".into(),
            text: "Searches may be slow.".into(),
            announced: time("2026-11-20T09:00:00Z"),
            from: time("2026-11-22T01:00:00Z"),
            until: time("2026-11-22T02:00:00Z"),
            components: vec!["c2".into()],
        }],
    }
}

fn file(page: &PublicPage, path: &str) -> String {
    let files = render(page, now()).expect("the templates are right");
    files.into_iter().find(|file| file.path == path).expect(path).text
}

fn parsed(page: &PublicPage, path: &str) -> Value {
    serde_json::from_str(&file(page, path)).expect("it is JSON")
}

/// A text on one line, with one blank between its words.
fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// What people read of a page, without its script.
fn read(html: &str) -> String {
    let (_, body) = html.split_once("<body>").expect("it has a body");
    let (body, _) = body.split_once("<script>").expect("it has a script");
    let texts = body.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    flat(&texts.collect::<String>())
}

#[test]
fn people_read_state_incidents_maintenance_and_uptime() {
    let expected = "Example
        ! Partial System Outage
        As of 21 November 2026, 15:20 CET
        This page is more than 5 minutes old. Load it again: the state may have changed since.
        If this time is more than 5 minutes ago, the state may have changed since.
        Incidents
        Checkout fails
        Affects Checkout
        Identified, 21 November 2026, 15:15 CET
        A disk is full.
        Investigating, 21 November 2026, 15:10 CET
        We look.
        Planned maintenance
        New database
        22 November 2026, 02:00 CET to 22 November 2026, 03:00 CET
        Affects Search
        Searches may be slow.
        Components
        Shop
        Checkout ✕ Outage
        2026-11-21: down for 12 min
        99.47% uptime in 2 days
        Outages of Checkout, by day (UTC)
        2026-11-21: down for 12 min
        Search ✓ Operational
        100.00% uptime in 2 days
        Feed of incidents and maintenance";
    assert_eq!(read(&file(&example(), "index.html")), flat(expected));
}

#[test]
fn programs_read_the_format_of_statuspage() {
    let page = example();
    let status = concat!(
        r#"{"page":{"id":"public","name":"Example","url":"https://status.example.com","#,
        r#""time_zone":"Europe/Paris","updated_at":"2026-11-21T14:20:00.000Z"},"#,
        r#""status":{"indicator":"major","description":"Partial System Outage"}}"#,
        "\n"
    );
    assert_eq!(file(&page, "api/v2/status.json"), status);
    let summary = parsed(&page, "api/v2/summary.json");
    let components = summary["components"].as_array().expect("a list").iter();
    let states = components.map(|one| json!([one["id"], one["status"], one["group"]]));
    let expected = json!([
        ["g1", "major_outage", true],
        ["c1", "major_outage", false],
        ["c2", "operational", false],
    ]);
    assert_eq!(states.collect::<Value>(), expected);
    let incident = &summary["incidents"][0];
    assert_eq!(incident["status"], "identified");
    assert_eq!(incident["created_at"], "2026-11-21T14:10:00.000Z");
    assert_eq!(incident["components"][0]["name"], "Checkout");
    assert_eq!(incident["incident_updates"][1]["body"], "We look.");
    let planned = &summary["scheduled_maintenances"][0];
    assert_eq!(planned["status"], "scheduled");
    assert_eq!(planned["scheduled_for"], "2026-11-22T01:00:00.000Z");
    let active = parsed(&page, "api/v2/scheduled-maintenances/active.json");
    assert_eq!(active["scheduled_maintenances"], json!([]));
    let badge = r#"{"schemaVersion":1,"label":"uptime 30d","message":"99.73%","color":"yellow"}"#;
    assert_eq!(file(&page, "badge.json"), format!("{badge}\n"));
}

#[test]
fn the_feed_has_an_entry_for_each_incident() {
    let page = PublicPage { maintenance: Vec::new(), ..example() };
    let expected = r#"<?xml version="1.0" encoding="utf-8"?>
        <feed xmlns="http://www.w3.org/2005/Atom">
        <title>Example</title>
        <id>https://status.example.com</id>
        <link rel="alternate" type="text/html" href="https://status.example.com"/>
        <author><name>Example</name></author>
        <updated>2026-11-21T14:15:00.000Z</updated>
        <entry>
        <title>Checkout fails</title>
        <id>https://status.example.com#incident-i1</id>
        <link rel="alternate" type="text/html" href="https://status.example.com#incident-i1"/>
        <published>2026-11-21T14:10:00.000Z</published>
        <updated>2026-11-21T14:15:00.000Z</updated>
        <content type="text">Identified, 21 November 2026, 15:15 CET: A disk is full.
        Investigating, 21 November 2026, 15:10 CET: We look.</content>
        </entry>
        </feed>"#;
    assert_eq!(flat(&file(&page, "history.atom")), flat(expected));
}

#[test]
fn the_rss_feed_has_the_same_entries() {
    let page = PublicPage { incidents: Vec::new(), ..example() };
    let expected = r#"<?xml version="1.0" encoding="utf-8"?>
        <rss version="2.0">
        <channel>
        <title>Example</title>
        <link>https://status.example.com</link>
        <description>Incidents and planned maintenance</description>
        <item>
        <title>New database</title>
        <link>https://status.example.com#maintenance-m1</link>
        <guid>https://status.example.com#maintenance-m1</guid>
        <pubDate>Fri, 20 Nov 2026 09:00:00 +0000</pubDate>
        <description>Planned maintenance from 22 November 2026, 02:00 CET
        to 22 November 2026, 03:00 CET&#60;br&#62;Searches may be slow.</description>
        </item>
        </channel>
        </rss>"#;
    assert_eq!(flat(&file(&page, "history.rss")), flat(expected));
}

#[test]
fn text_of_users_stays_text() {
    let evil = "\"><b>&'\u{8}</title>";
    let mut page = example();
    page.title = evil.into();
    page.groups[0].name = evil.into();
    page.groups[0].components[0].name = evil.into();
    page.groups[0].components[0].description = evil.into();
    page.incidents[0].name = evil.into();
    page.incidents[0].updates[0].text = evil.into();
    page.maintenance[0].name = evil.into();
    page.maintenance[0].text = evil.into();
    for path in ["index.html", "history.atom", "history.rss"] {
        let text = file(&page, path);
        assert!(!text.contains("<b>") && !text.contains('\u{8}'), "{path}: {text}");
        let titles = |text: &str| text.matches("</title>").count();
        assert_eq!(titles(&text), titles(&file(&example(), path)), "{path}");
    }
    let summary = parsed(&page, "api/v2/summary.json");
    assert_eq!(summary["incidents"][0]["incident_updates"][0]["body"], evil);
}

#[test]
fn text_of_users_stays_text_for_readers_of_rss_that_show_html() {
    let mut page = PublicPage { maintenance: Vec::new(), ..example() };
    page.incidents[0].updates.truncate(1);
    page.incidents[0].updates[0].text = "<script>alert(2)</script>\na &lt; b".into();
    let feed = file(&page, "history.rss");
    let (_, description) = feed.rsplit_once("<description>").expect("it has an entry");
    let (description, _) = description.split_once("</description>").expect("it ends");
    let html = description.replace("&#60;", "<").replace("&#62;", ">").replace("&#38;", "&");
    let expected = "&lt;script&gt;alert(2)&lt;/script&gt;<br>a &amp;lt; b";
    assert!(html.ends_with(expected), "{html}");
}

#[test]
fn no_text_of_users_changes_the_direction_of_others() {
    let mut page = example();
    page.title = "Exam\u{202e}ple".into();
    page.groups[0].components[0].name = "Check\u{2066}out".into();
    for file in render(&page, now()).expect("it renders") {
        let odd = file.text.contains(changes_direction);
        assert!(!odd, "{}: {}", file.path, file.text);
    }
    assert!(file(&page, "index.html").contains("Checkout"));
}

#[test]
fn an_incident_without_approved_words_is_not_shown() {
    let mut page = example();
    page.incidents[0].updates.clear();
    for path in ["index.html", "history.atom", "api/v2/incidents.json"] {
        assert!(!file(&page, path).contains("Checkout fails"), "{path}");
    }
}

/// A declared page with one component.
fn declared(component: PageComponent) -> StatusPage {
    StatusPage {
        title: "Example".into(),
        url: "https://status.example.com".into(),
        groups: vec![PageGroup { name: "Shop".into(), components: vec![component] }],
        ..StatusPage::default()
    }
}

fn shop() -> ServiceId {
    ServiceId::new("shop").expect("valid")
}

/// A view in which the shop was down from 23:00 until 01:30, and works since.
fn view() -> View {
    let up = Outages::new(Outage::None, time("2026-11-20T12:00:00Z"));
    let down = up.changed(Outage::Major, time("2026-11-20T23:00:00Z"));
    let over = down.changed(Outage::None, time("2026-11-21T01:30:00Z"));
    let mut view = View::default();
    view.outages.insert(shop(), Arc::new(over));
    view
}

fn shown(view: &View, page: &StatusPage, news: PublicUpdates) -> PublicPage {
    let name = ResourceName::new("public").expect("valid");
    with_news(view, (&name, page), news, now())
}

#[test]
fn an_outage_over_midnight_is_in_the_bars_of_both_days() {
    let checkout = PageComponent {
        name: "Checkout".into(),
        service: Some(shop()),
        ..PageComponent::default()
    };
    let page = shown(&view(), &declared(checkout), PublicUpdates::default());
    let component = &page.groups[0].components[0];
    assert_eq!((component.state, component.days.len()), (ComponentState::Operational, 90));
    let minutes = |duration: Duration| duration.as_secs() / 60;
    let days = component.days.iter().map(|day| (minutes(day.known), minutes(day.down)));
    let expected = [(0, 0), (12 * 60, 60), (14 * 60 + 20, 90)];
    assert_eq!(days.skip(87).collect::<Vec<_>>(), expected);
}

#[test]
fn a_component_is_under_maintenance_while_that_of_its_service_is_under_way() {
    let checkout = PageComponent {
        name: "Checkout".into(),
        service: Some(shop()),
        ..PageComponent::default()
    };
    let mut planned = example().maintenance.remove(0);
    (planned.from, planned.until) = (now(), time("2026-11-21T15:00:00Z"));
    let news =
        PublicUpdates { maintenance: vec![(planned, vec![shop()])], ..PublicUpdates::default() };
    let page = shown(&view(), &declared(checkout), news);
    let component = &page.groups[0].components[0];
    assert_eq!(component.state, ComponentState::UnderMaintenance);
    assert_eq!(page.maintenance[0].components, std::slice::from_ref(&component.id));
    assert!(read(&file(&page, "index.html")).contains("⚙ Service Under Maintenance"));
}

#[test]
fn a_component_with_a_journey_has_its_outages() {
    let name = ResourceName::new("checkout").expect("valid");
    let fails = Outages::new(Outage::Partial, time("2026-11-21T14:00:00Z"));
    let mut view = view();
    view.journeys.insert(name.clone(), Arc::new(fails));
    let checkout =
        PageComponent { name: "Checkout".into(), journey: Some(name), ..PageComponent::default() };
    let page = shown(&view, &declared(checkout), PublicUpdates::default());
    let component = &page.groups[0].components[0];
    assert_eq!(component.state, ComponentState::PartialOutage);
    let today = component.days.last().expect("there are 90");
    assert_eq!((today.partial, today.down), (Duration::from_secs(20 * 60), Duration::ZERO));
}

#[test]
fn an_empty_page_says_so() {
    let other = ServiceId::new("other").expect("valid");
    let unknown =
        PageComponent { name: "Other".into(), service: Some(other), ..PageComponent::default() };
    let page = shown(&view(), &declared(unknown), PublicUpdates::default());
    assert!(page.groups.is_empty());
    assert!(read(&file(&page, "index.html")).contains("This page has no components yet."));
    assert_eq!(parsed(&page, "badge.json")["message"], "unknown");
}

#[test]
fn an_unknown_time_zone_is_refused() {
    for (zone, is_known) in [("", true), ("UTC", true), ("Europe/Paris", true), ("Mars/A", false)] {
        let page = StatusPage { time_zone: zone.into(), ..StatusPage::default() };
        assert_eq!(check_page(&page).is_ok(), is_known, "{zone}");
    }
}

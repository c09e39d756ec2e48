//! Alerts, grouped by cause, and one alert with the summary of its service.

use holdfast_ops::alert::Labels;
use holdfast_present::alerts::{Located, group_by_cause, service_of, state_with_age, title};
use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;

use super::{ServiceData, Shown, filter, more, service_link, summary, windows};
use crate::api::{Api, Problem, STALE, rpc};
use crate::command::CommandLine;
use crate::query::link;
use crate::view::{
    AlertGroup, AlertItem, Cell, Link, PAGE_ROWS, Pager, Panel, Part, Screen, Shade, Style, Tile,
    matches, time,
};
use crate::visit::{Gathered, Visit};

/// Most groups of alerts on a page about something else.
const MOST_GROUPS: usize = 8;
/// Labels that distinguish an alert from all others of Holdfast.
const IDENTIFYING: [&str; 11] = [
    "alertname",
    "namespace",
    "service",
    "pool",
    "endpoint",
    "region",
    "slo",
    "journey",
    "zone",
    "agent",
    "receiver",
];

pub(super) type AlertLists = Gathered<pb::ListAlertsResponse>;

pub(crate) fn link_to(key: &str, group: &str) -> String {
    link("alert", &[("key", key), ("in", group)])
}

pub(crate) fn labels_of(alert: &pb::Alert) -> Labels {
    Labels::fitting(alert.labels.iter().map(|one| (one.name.as_str(), one.value.as_str())))
}

pub(super) fn in_group(
    api: Api,
    labels: &[(&str, &str)],
    ended: bool,
) -> impl Future<Output = Result<pb::ListAlertsResponse, Problem>> + use<> {
    let label = |one: &(&str, &str)| pb::AlertLabel { name: one.0.into(), value: one.1.into() };
    let labels = labels.iter().map(label).collect();
    rpc!(
        api,
        alerts.list_alerts(pb::ListAlertsRequest { consistency: STALE, ended, labels, group: 0 })
    )
}

pub(super) async fn list(visit: &Visit<'_>, labels: &[(&str, &str)], ended: bool) -> AlertLists {
    visit.each(|api| in_group(api, labels, ended)).await
}

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let (all, silences) = tokio::join!(list(visit, &[], true), windows::silences(visit));
    let wanted = visit.query.get("q");
    let mut alerts = all.items(|all| &all.alerts);
    alerts.retain(|(_, one)| {
        let labels = one.labels.iter().map(|label| label.value.as_str());
        matches(wanted, labels.chain([&*one.key, &one.summary, &one.severity]))
    });
    let (firing, ended): (Vec<_>, Vec<_>) =
        alerts.into_iter().partition(|it| it.1.ended_at_ms.is_none());
    let groups = by_cause(firing);
    let ended = by_cause(ended);
    let is_long = groups.len() + ended.len() > super::SHORT_LIST || !wanted.is_empty();
    let pager = Pager::of(groups.len(), "alerts", &visit.query);
    let panel =
        Panel::new("Firing").command(&CommandLine::of("alert list")).problems(&all.problems);
    let panel =
        panel.and(is_long.then(|| filter(visit))).and(shown(visit, &groups[pager.shown.clone()]));
    let panel = panel.and((!pager.links.is_empty()).then_some(Part::Pager(pager)));
    let resolved = Panel::new("Recently resolved").command(&CommandLine::of("alert list --all"));
    let resolved = resolved.and(shown(visit, &ended[..ended.len().min(PAGE_ROWS)]));
    let screen = Screen {
        lead: alert_count_label(&groups).unwrap_or_default(),
        actions: vec![
            Link::change("Silence alerts", "silence", &[]),
            Link::new("Receivers", "receivers"),
        ],
        ..Screen::new("Alerts", "Alerts")
    };
    Ok(screen.with([
        panel.or("No alerts are firing. Open Receivers to see who would be notified."),
        silences,
        resolved.and(more(ended.len(), PAGE_ROWS)),
    ]))
}

/// Counts alerts as lists show them: one row for each cause, with the related ones folded away.
fn alert_count_label(groups: &[Vec<Located<'_>>]) -> Option<String> {
    (!groups.is_empty()).then(|| format!("{} {}", groups.len(), alert_count_suffix(groups)))
}

fn alert_count_suffix(groups: &[Vec<Located<'_>>]) -> String {
    match groups.iter().map(|group| group.len() - 1).sum::<usize>() {
        0 => "firing".to_owned(),
        related => format!("firing, plus {related} related"),
    }
}

/// Returns the tile for a list of firing alerts, in the colour of the most severe.
pub(super) fn alerts_tile(all: &AlertLists, is_current: bool) -> Tile {
    let groups = by_cause(all.items(|all| &all.alerts));
    let baseline = if is_current && all.problems.is_empty() { Shade::Good } else { Shade::Warn };
    let shades = groups.iter().flatten().map(|(_, alert)| Shade::of(&alert.severity));
    Tile {
        label: "Alerts",
        href: "alerts",
        value: groups.len().to_string(),
        detail: alert_count_suffix(&groups),
        shade: shades.fold(baseline, Shade::min),
    }
}

/// Returns the most severe alerts of a list that has these labels.
pub(super) fn panel(visit: &Visit<'_>, all: &AlertLists, labels: &[(&str, &str)]) -> Panel {
    let groups = by_cause(all.items(|all| &all.alerts));
    let command = labels.iter().fold(CommandLine::of("alert list"), |line, (name, value)| {
        line.option("label", &format!("{name}={value}"))
    });
    let panel = Panel::new("Alerts").command(&command).problems(&all.problems);
    let panel = panel.and(shown(visit, &groups[..groups.len().min(MOST_GROUPS)]));
    match groups.len() > MOST_GROUPS {
        true => panel.action(Link::new(format!("Show all {}", groups.len()), "alerts")),
        false => panel,
    }
}

/// Returns the button that acknowledges the most severe alert, if that pages and no one has.
pub(super) fn most_urgent(visit: &Visit<'_>, all: &AlertLists) -> Option<Link> {
    let (group, alert) = *by_cause(all.items(|all| &all.alerts)).first()?.first()?;
    let is_urgent = Shade::of(&alert.severity) <= Shade::Bad && alert.acknowledged.is_none();
    is_urgent.then(|| acknowledge(visit, (group, alert)))
}

/// Groups alerts by their root cause, or by its service. Groups and their alerts come most severe first.
fn by_cause(alerts: Vec<Located<'_>>) -> Vec<Vec<Located<'_>>> {
    let rank = |(_, one): &Located<'_>| (!one.told_instead.is_empty(), Shade::of(&one.severity));
    let mut groups = group_by_cause(alerts);
    groups.iter_mut().for_each(|group| group.sort_by_key(rank));
    groups.sort_by_key(|group| group.iter().map(|one| Shade::of(&one.1.severity)).min());
    groups
}

fn shown(visit: &Visit<'_>, groups: &[Vec<Located<'_>>]) -> Option<Part> {
    let group = |alerts: &Vec<Located<'_>>| {
        let (lead, related) = alerts.split_first()?;
        let item = |alert: &Located<'_>| item(visit, *alert);
        Some(AlertGroup {
            lead: item(lead),
            related: related.iter().take(PAGE_ROWS).map(item).collect(),
            caption: humanize::count(related.len(), "related alert"),
        })
    };
    (!groups.is_empty()).then(|| Part::Alerts(groups.iter().filter_map(group).collect()))
}

/// Returns the state of an alert, with the title of an inhibiting alert in place of its key.
fn describe_state(alert: &pb::Alert, now_ms: u64) -> String {
    if alert.told_instead.is_empty() {
        return state_with_age(alert, now_ms);
    }
    state_with_age(&pb::Alert { told_instead: title(&alert.told_instead), ..alert.clone() }, now_ms)
}

fn item(visit: &Visit<'_>, (group, alert): Located<'_>) -> AlertItem {
    let is_firing = alert.ended_at_ms.is_none();
    AlertItem {
        key: alert.key.clone(),
        href: link_to(&alert.key, group),
        severity: if is_firing {
            Cell::state(&alert.severity)
        } else {
            Cell::shaded(&alert.severity, Shade::Plain)
        },
        summary: humanize::without_errno(&alert.summary),
        detail: describe_state(alert, visit.now_ms),
        actions: Vec::from_iter(is_firing.then(|| acknowledge(visit, (group, alert)))),
    }
}

/// Returns the button that acknowledges an alert at once, or undoes that.
fn acknowledge(visit: &Visit<'_>, (group, alert): Located<'_>) -> Link {
    let (label, kind) = match alert.acknowledged {
        Some(_) => ("Unacknowledge", "unack"),
        None => ("Acknowledge", "ack"),
    };
    let fields = [("alert", alert.key.as_str()), ("in", group), ("back", &visit.here())];
    Link { is_post: true, ..Link::change(label, kind, &fields).about(&alert.key) }
}

pub(super) async fn one(visit: &Visit<'_>) -> Shown {
    let key = visit.query.get("key");
    let request = pb::GetAlertRequest { consistency: STALE, key: key.to_owned(), group: 0 };
    let found = visit.locate(|api| rpc!(api, alerts.get_alert(request.clone())));
    let service = service_of(key).unwrap_or_default();
    let (found, data) = tokio::join!(found, ServiceData::read(visit, &service, STALE));
    let title = if service.is_empty() { "Alert".to_owned() } else { format!("Alert on {service}") };
    let mut screen = Screen::new("Alerts", title);
    if let Ok(data) = &data {
        screen.summary = Some(summary::of(&visit.pulse, data));
        screen.tools.push(Link::new(format!("Service {service}"), service_link(&service)));
    }
    let (group, found) = match found {
        // The link in a notification outlives its alert.
        Err(problem) if problem.code == tonic::Code::NotFound && data.is_ok() => {
            let lead =
                format!("This alert is no longer firing. The current state of {service} is below.");
            return Ok(Screen { lead, ..screen });
        }
        found => found?,
    };
    let alert = found.alert.clone().unwrap_or_default();
    screen.lead = format!(
        "{} · {}",
        humanize::without_errno(&alert.summary),
        describe_state(&alert, visit.now_ms)
    );
    screen.badges.push(Cell::state(alert.ended_at_ms.map_or(&alert.severity, |_| "resolved")));
    if alert.ended_at_ms.is_none() {
        let style = if alert.acknowledged.is_none() { Style::Primary } else { Style::Plain };
        screen.actions.push(acknowledge(visit, (&group, &alert)).styled(style));
        screen.tools.extend(tools(&group, &alert, &service));
    }
    screen.tools.extend(Link::external("Runbook", &alert.runbook));
    let command = CommandLine::of("alert show").name(key).in_group(&group);
    Ok(screen.with([Panel::new("Details").command(&command).with(details(visit, &group, &found))]))
}

fn tools(group: &str, alert: &pb::Alert, service: &str) -> Vec<Link> {
    let labels = alert.labels.iter().filter(|one| IDENTIFYING.contains(&one.name.as_str()));
    let matchers: Vec<String> = labels.map(|one| format!("{}={}", one.name, one.value)).collect();
    let service = ("service", service);
    let mut tools = vec![
        Link::change("Silence", "silence", &[("match", &matchers.join("; ")), service]),
        Link::change("Open incident", "open-incident", &[service, ("title", &alert.summary)]),
    ];
    if alert.acknowledged.is_none() {
        let fields = [("alert", alert.key.as_str()), ("in", group)];
        tools.push(Link::change("Acknowledge with a comment", "ack", &fields));
    }
    if alert.key.starts_with("ApprovalPending/") || alert.key.starts_with("Emergency") {
        tools.insert(0, Link::new("Approvals", "approvals").styled(Style::Primary));
    }
    tools
}

fn details(visit: &Visit<'_>, group: &str, found: &pb::GetAlertResponse) -> Part {
    let (alert, when) =
        (found.alert.clone().unwrap_or_default(), |at| time::near(at, visit.now_ms));
    let labels: Vec<String> =
        alert.labels.iter().map(|it| format!("{}={}", it.name, it.value)).collect();
    let acknowledged = alert
        .acknowledged
        .as_ref()
        .map(|one| Cell::new(format!("by {} at {}", one.by, when(one.at_ms))).detail(&one.comment));
    let mut facts = vec![
        ("Alert", Cell::new(title(&alert.key))),
        ("Reason", Cell::new(humanize::without_errno(&alert.reason))),
        ("Since", Cell::new(when(alert.since_ms))),
        ("Resolved", Cell::maybe(alert.ended_at_ms.map(when))),
        ("Acknowledged", acknowledged.unwrap_or_default()),
    ];
    facts.extend(
        alert
            .causes
            .iter()
            .map(|key| ("Caused by", Cell::new(title(key)).link(link_to(key, group)))),
    );
    facts.extend(found.told.iter().map(|one| {
        let reached = if one.reached { "" } else { "the last attempt failed" };
        (
            "Notified",
            Cell::new(format!("{} at {}", one.receiver, when(one.first_at_ms))).detail(reached),
        )
    }));
    let nobody = if alert.unheard { "not sent: no route matches" } else { "not sent yet" };
    facts.extend(found.told.is_empty().then(|| ("Notified", Cell::new(nobody))));
    facts.extend([
        (
            "Next notification",
            Cell::maybe(found.next_notification_ms.map(|at| format!("not before {}", when(at)))),
        ),
        ("Silences", Cell::new(found.silences.join(", "))),
        ("Windows", Cell::new(found.windows.join(", "))),
        ("Labels", Cell::new(labels.join(", "))),
        ("Runbook", Cell::new(alert.runbook)),
        ("Next step", Cell::new(alert.next_step)),
    ]);
    Part::facts(facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_join_the_service_of_their_root_cause_and_cycles_end() {
        let alerts = [
            ("EndpointDown/shop/eu", "warning", "ServiceDown/shop"),
            ("FailedOver/news", "warning", ""),
            ("RedundancyLost/news", "error", ""),
            ("ServiceDown/shop", "critical", "ServiceDown/db"),
            ("ServiceDown/db", "critical", ""),
            ("Outside/a", "info", "Outside/a"),
        ];
        let alerts = alerts.map(|(key, severity, cause)| pb::Alert {
            key: key.to_owned(),
            severity: severity.to_owned(),
            told_instead: cause.to_owned(),
            ..<_>::default()
        });
        let groups = by_cause(alerts.iter().map(|one| ("", one)).collect());
        let keys = |group: &Vec<Located<'_>>| {
            group.iter().map(|it| &*it.1.key).collect::<Vec<_>>().join(" ")
        };
        let expected = [
            "ServiceDown/db ServiceDown/shop EndpointDown/shop/eu",
            "RedundancyLost/news FailedOver/news",
            "Outside/a",
        ];
        assert_eq!(groups.iter().map(keys).collect::<Vec<_>>(), expected);
        assert_eq!(alert_count_label(&groups).as_deref(), Some("3 firing, plus 3 related"));

        let response = pb::ListAlertsResponse { alerts: alerts.to_vec(), ..<_>::default() };
        let tile = alerts_tile(&Gathered::of("", Ok(response)), true);
        assert_eq!((&*tile.value, tile.shade), ("3", Shade::Critical));
    }
}

//! The audit log with its verification, and the latest events as sentences.

use holdfast_present::events::sentence::{describe, describe_move_with_cause};
use holdfast_present::moves::traffic_change;
use holdfast_present::{events, humanize, summary};
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;

use super::{Shown, search, service_link};
use crate::api::{Problem, rpc};
use crate::audit_cache::Records;
use crate::command::CommandLine;
use crate::query::link;
use crate::view::{
    Cell, Entry, Field, Form, Grid, Link, PAGE_ROWS, Panel, Part, Screen, Shade, time,
};
use crate::visit::{Gathered, Visit};

/// The filters of the audit log: field, label and hint.
const FILTERS: [(&str, &str, &str); 5] = [
    ("service", "Service", ""),
    ("actor", "Actor", ""),
    ("kind", "Event type", ""),
    ("since", "Since", "30m"),
    ("until", "Until", "2027-01-31T14:00:00Z"),
];
const EVENT_TYPES: &[(&str, &str)] = &[
    ("", "All"),
    ("selection.changed", "DNS answers"),
    ("verdict.*", "Endpoint health"),
    ("override.*", "Overrides"),
    ("service.*", "Service changes"),
    ("resource.*", "Other configuration"),
    ("alert.*", "Alerts"),
    ("notification.*", "Notifications"),
    ("incident.*", "Incidents"),
    ("run.*", "Plan runs"),
    ("membership.*", "Cluster members"),
];
/// Changed answers that are searched for traffic changes. Edits and new services change answers too.
const SCANNED_CHANGES: usize = 100;
/// Events in a panel.
pub(super) const LATEST: usize = 10;
/// Characters of a hash that a table shows.
const SHORT_HASH: usize = 8;

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let query = &visit.query;
    let command = CommandLine::of("audit search --newest-first").in_group(visit.group());
    let command =
        FILTERS.iter().fold(command, |line, (name, ..)| line.option(name, query.get(name)));
    let fields = FILTERS.map(|(name, label, hint)| {
        let field = Field::new(name, label, query.get(name)).hint(hint);
        // A link may name any other kind, which then stays editable as text.
        let is_listed = name == "kind" && EVENT_TYPES.iter().any(|(kind, _)| field.is_chosen(kind));
        if is_listed { field.choices(EVENT_TYPES) } else { field }
    });
    let form = Form::filter("audit", "Search", fields.into()).keep("in", visit.group());
    let panel = Panel::new("Records").command(&command).with(Part::Form(form));
    let found = async { visit.records(&visit.named(), filter(visit)?, PAGE_ROWS).await };
    let panel = match found.await {
        Ok(found) => records(visit, panel, &found),
        Err(problem) => panel.with(Part::Problem(problem)),
    };
    let proof = Panel::later("Integrity", link("proof", &[("in", visit.group())]));
    let screen = Screen { actions: visit.group_links(), ..Screen::new("Audit", "Audit log") };
    Ok(screen.with([proof, panel]))
}

fn filter(visit: &Visit<'_>) -> Result<pb::AuditFilter, Problem> {
    // Relative times move once a minute, so that live updates repeat the same search.
    let now = Timestamp(visit.now_ms / time::MINUTE_MS * time::MINUTE_MS);
    let text = |name: &str| visit.query.get(name).to_owned();
    let moment = |name: &str| match visit.query.get(name) {
        "" => Ok(None),
        text => humanize::parse_moment(text, now).map(|at| Some(at.0)).map_err(Problem::invalid),
    };
    Ok(pb::AuditFilter {
        service: text("service"),
        actor: text("actor"),
        kind: text("kind"),
        from_ms: moment("since")?,
        until_ms: moment("until")?,
        last_sequence: visit.number("before").ok().map(|sequence| sequence.saturating_sub(1)),
        ..<_>::default()
    })
}

fn records(visit: &Visit<'_>, panel: Panel, found: &Records) -> Panel {
    let mut grid = Grid::new(&["Time", "Event", "Service", "Actor", "~Record"]);
    for record in &found.records {
        grid.push([
            Cell::new(time::near(record.at_ms, visit.now_ms)),
            Cell::new(describe(record)),
            Cell::new(&record.service).link(service_link(&record.service)),
            Cell::maybe(record.actor.as_ref().map(|actor| &actor.name)),
            Cell::new(record.sequence).detail(record.hash.get(..SHORT_HASH).unwrap_or_default()),
        ]);
    }
    let pruned = events::retention::left_out(&found.pruned).map(|text| format!("Some {text}."));
    let panel = panel.table(grid).and(pruned.map(Part::Hint));
    match found.records.last() {
        None => panel.with(Part::text("No records match.")),
        Some(_) if found.records.len() < PAGE_ROWS => panel,
        Some(oldest) => panel.action(Link::new(
            "Older",
            visit.query.with("audit", "before", &oldest.sequence.to_string()),
        )),
    }
}

/// Verifies the audit log, which reads all of it.
pub(super) async fn proof(visit: &Visit<'_>) -> Shown {
    let found = rpc!(visit.named(), audit.verify_log(<_>::default())).await?;
    let at = time::of_day(visit.now_ms);
    let missing = found.missing_first.zip(found.missing_last);
    let result = match (&found.finding, missing) {
        (Some(one), _) => {
            let (kind, detail) = (humanize::tampering(one.kind), &one.detail);
            Part::Notice(
                Shade::Bad,
                format!("Verification failed at record {} ({kind}): {detail}", one.sequence),
            )
        }
        (None, Some((first, last))) => {
            Part::warning(format!("Records {first} to {last} have not arrived from a peer yet."))
        }
        (None, None) if !found.intact => {
            Part::Notice(Shade::Bad, "Verification failed.".to_owned())
        }
        (None, None) => {
            let (checked, pruned) = (found.checked, found.pruned);
            let pruned =
                if pruned == 0 { String::new() } else { format!(", {pruned} of them pruned") };
            Part::Notice(
                Shade::Good,
                format!("Hash chain verified at {at}: {checked} records{pruned}."),
            )
        }
    };
    let command = CommandLine::of("audit verify").in_group(visit.group());
    let screen = Screen { is_still: true, ..Screen::new("Audit", "Audit log verification") };
    Ok(screen.with([Panel::new("Integrity").command(&command).with(result)]))
}

/// Shows the latest failovers and events of all groups. Among all events, failovers soon drop out of sight.
pub(super) async fn activity(visit: &Visit<'_>) -> Shown {
    let (mut changes, all) = tokio::join!(
        read_newest_records(visit, "selection.changed", SCANNED_CHANGES),
        read_newest_records(visit, "", LATEST)
    );
    for (_, found) in &mut changes.parts {
        found.records.retain(|record| traffic_change(record).is_some());
    }
    let (changes, all) = tokio::join!(
        newest_records_panel(visit, "Recent traffic changes", &changes),
        newest_records_panel(visit, "Latest events", &all)
    );
    let all = all.command(&latest_command()).action(Link::new("Audit log", "audit"));
    Ok(Screen::new("Overview", "Activity").with([changes.half(), all.half()]))
}

async fn read_newest_records(visit: &Visit<'_>, kind: &str, limit: usize) -> Gathered<Records> {
    let filter = &pb::AuditFilter { kind: kind.to_owned(), ..<_>::default() };
    visit.each(|api| async move { visit.records(&api, filter.clone(), limit).await }).await
}

/// Returns a panel with the newest records of all groups.
async fn newest_records_panel(visit: &Visit<'_>, title: &str, all: &Gathered<Records>) -> Panel {
    let mut records: Vec<_> = all.items(|it| &it.records).into_iter().map(|(_, one)| one).collect();
    records.sort_by_key(|record| std::cmp::Reverse(record.at_ms));
    records.truncate(LATEST);
    let lines = fetch_services_with_traffic_changes(visit, &records).await;
    let entries = records.iter().map(|record| entry_with_cause(record, &lines, visit.now_ms));
    panel_with_entries(Panel::new(title).problems(&all.problems), entries.collect())
}

/// Returns the change of a record, if it was requested. The record does not say by what.
fn requested_traffic_change(record: &pb::AuditRecord) -> Option<&pb::SelectionChanged> {
    match record.event.as_ref()?.event.as_ref()? {
        Event::SelectionChanged(change) if change.cause() == pb::Cause::Ordered => Some(change),
        _ => None,
    }
}

async fn fetch_services_with_traffic_changes(
    visit: &Visit<'_>,
    records: &[&pb::AuditRecord],
) -> Vec<pb::ServiceLine> {
    let ids: Vec<String> = records
        .iter()
        .filter(|it| requested_traffic_change(it).is_some())
        .map(|it| it.service.clone())
        .collect();
    if ids.is_empty() {
        return Vec::new();
    }
    let request = pb::SearchServicesRequest { ids, ..<_>::default() };
    let found = search::find(visit, request, (0, LATEST)).await;
    found.services.into_iter().filter_map(|(_, service)| service.line).collect()
}

/// Returns the entry of a record, with the override behind it if it is a service's last move.
pub(super) fn entry_with_cause(
    record: &pb::AuditRecord,
    lines: &[pb::ServiceLine],
    now_ms: u64,
) -> Entry {
    let mut entry = entry(record, now_ms);
    let known = lines.iter().find_map(|line| summary::move_caused_by_override(line, record));
    if let Some((change, known)) = requested_traffic_change(record).zip(known) {
        entry.text = describe_move_with_cause(&record.service, change, &known.text);
    }
    entry
}

pub(super) fn latest_command() -> CommandLine {
    CommandLine::of("audit search --newest-first --sentences")
}

/// Adds the first records as sentences.
pub(super) fn latest<'a>(
    visit: &Visit<'_>,
    panel: Panel,
    records: impl IntoIterator<Item = &'a pb::AuditRecord>,
) -> Panel {
    let entries: Vec<Entry> =
        records.into_iter().take(LATEST).map(|it| entry(it, visit.now_ms)).collect();
    panel_with_entries(panel, entries)
}

pub(super) fn panel_with_entries(panel: Panel, entries: Vec<Entry>) -> Panel {
    panel.and((!entries.is_empty()).then_some(Part::Entries(entries))).or("Nothing recent.")
}

pub(super) fn entry(record: &pb::AuditRecord, now_ms: u64) -> Entry {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    let shade = match event {
        Some(Event::VerdictChanged(change)) => Shade::of(&humanize::verdict(change.after)),
        Some(Event::MoveBlocked(_)) => Shade::Warn,
        _ if traffic_change(record).is_some() => Shade::Warn,
        _ => Shade::Plain,
    };
    Entry {
        mark: time::near(record.at_ms, now_ms),
        text: describe(record),
        shade,
        ..Entry::default()
    }
}

//! The audit log with its verification, and the latest events as sentences.

use holdfast_present::events::sentence::moved_because;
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
use crate::visit::Visit;

/// The filters of the audit log: field, label and hint.
const FILTERS: [(&str, &str, &str); 5] = [
    ("service", "Service", ""),
    ("actor", "Actor", ""),
    ("kind", "Kind", "verdict.*"),
    ("since", "Since", "30m"),
    ("until", "Until", "2027-01-31T14:00:00Z"),
];
/// Events in a panel.
pub(super) const LATEST: usize = 10;
/// Characters of a hash that a table shows.
const SHORT_HASH: usize = 8;

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let query = &visit.query;
    let command = CommandLine::of("audit search --newest-first").in_group(visit.group());
    let command =
        FILTERS.iter().fold(command, |line, (name, ..)| line.option(name, query.get(name)));
    let fields =
        FILTERS.map(|(name, label, hint)| Field::new(name, label, query.get(name)).hint(hint));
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
    let mut grid = Grid::new(&["Time", "Kind", "Service", "Actor", "Detail", "~Record"]);
    for record in &found.records {
        grid.push([
            Cell::new(time::near(record.at_ms, visit.now_ms)),
            Cell::new(&record.kind),
            Cell::new(&record.service).link(service_link(&record.service)),
            Cell::maybe(record.actor.as_ref().map(|actor| &actor.name)),
            Cell::new(events::detail_of(record)),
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
                format!("Not intact at record {} ({kind}): {detail}", one.sequence),
            )
        }
        (None, Some((first, last))) => {
            Part::warning(format!("Records {first} to {last} have not arrived from a peer yet."))
        }
        (None, None) if !found.intact => Part::Notice(Shade::Bad, "Not intact.".to_owned()),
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
    let (failovers, all) = tokio::join!(
        latest_of_all(visit, "Latest failovers", "selection.changed"),
        latest_of_all(visit, "Latest events", "")
    );
    let all = all.action(Link::new("Audit log", "audit"));
    Ok(Screen::new("Overview", "Activity").with([failovers.half(), all.half()]))
}

async fn latest_of_all(visit: &Visit<'_>, title: &str, kind: &str) -> Panel {
    let filter = &pb::AuditFilter { kind: kind.to_owned(), ..<_>::default() };
    let all =
        visit.each(|api| async move { visit.records(&api, filter.clone(), LATEST).await }).await;
    let mut records: Vec<_> = all.items(|it| &it.records).into_iter().map(|(_, one)| one).collect();
    records.sort_by_key(|record| std::cmp::Reverse(record.at_ms));
    let command = latest_command().option("kind", kind);
    records.truncate(LATEST);
    let lines = moved_services(visit, &records).await;
    let entries = records.iter().map(|record| entry_with_cause(record, &lines, visit.now_ms));
    with_entries(Panel::new(title).command(&command).problems(&all.problems), entries.collect())
}

/// Returns the change of a record, if it was requested. The record does not say by what.
fn requested_move(record: &pb::AuditRecord) -> Option<&pb::SelectionChanged> {
    match record.event.as_ref()?.event.as_ref()? {
        Event::SelectionChanged(change) if change.cause() == pb::Cause::Ordered => Some(change),
        _ => None,
    }
}

async fn moved_services(visit: &Visit<'_>, records: &[&pb::AuditRecord]) -> Vec<pb::ServiceLine> {
    let ids: Vec<String> = records
        .iter()
        .filter(|it| requested_move(it).is_some())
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
fn entry_with_cause(record: &pb::AuditRecord, lines: &[pb::ServiceLine], now_ms: u64) -> Entry {
    let mut entry = entry(record, now_ms);
    let known = lines.iter().find_map(|line| summary::move_of(line, record));
    if let Some((change, known)) = requested_move(record).zip(known) {
        entry.text = moved_because(&record.service, change, &known.text);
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
    with_entries(panel, entries)
}

fn with_entries(panel: Panel, entries: Vec<Entry>) -> Panel {
    panel.and((!entries.is_empty()).then_some(Part::Entries(entries))).or("None yet.")
}

pub(super) fn entry(record: &pb::AuditRecord, now_ms: u64) -> Entry {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    let shade = match event {
        Some(Event::VerdictChanged(change)) => Shade::of(&humanize::verdict(change.after)),
        Some(Event::SelectionChanged(_) | Event::MoveBlocked(_)) => Shade::Warn,
        _ => Shade::Plain,
    };
    let sentence = events::sentence(record, Timestamp(now_ms));
    let text = match event {
        Some(Event::FailoverConverged(measured)) => propagated(&record.service, measured),
        Some(Event::TtlChanged(change)) => {
            let [from, to] = [change.before_ms, change.after_ms].map(humanize::seconds);
            Some(format!("the TTL of {} changed from {from} to {to}", record.service))
        }
        _ => None,
    };
    let text = text.unwrap_or_else(|| sentence.split_once(' ').unwrap_or_default().1.to_owned());
    // The audit lines of these kinds are sentences without their kind.
    let text = match record.kind.as_str() {
        "term.began" => text.replacen("cluster term.began", "term", 1),
        kind if kind.starts_with("run.") => text.replacen(&format!(" {kind}"), ":", 1),
        _ => text,
    };
    Entry { mark: time::near(record.at_ms, now_ms), text, shade, ..Entry::default() }
}

fn propagated(service: &str, measured: &pb::FailoverConverged) -> Option<String> {
    let kinds = [("name servers", measured.servers), ("resolvers", measured.resolvers)];
    let reached = kinds.into_iter().filter_map(|(whom, figures)| {
        let figures = figures.filter(|figures| figures.asked > 0)?;
        let took = humanize::duration(figures.t100_ms.unwrap_or(measured.followed_ms));
        Some(format!("{} of {} {whom} in {took}", figures.agreed, figures.asked))
    });
    let reached: Vec<String> = reached.collect();
    (!reached.is_empty())
        .then(|| format!("the new answer of {service} reached {}", reached.join(", and ")))
}

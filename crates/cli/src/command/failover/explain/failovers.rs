//! Finds a service's last traffic change in the audit log, and says why it happened.

use holdfast_failover::decision::Cause;
use holdfast_failover::overrides::with_ticket;
use holdfast_failover::placement::GuidanceChange;
use holdfast_present::events::sentence;
use holdfast_present::moves::{MoveKind, traffic_change};
use holdfast_present::summary::move_caused_by_override;
use holdfast_state::analysis::summary::describe_cause;
use holdfast_types::ServiceId;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;

use super::endpoints::error;
use super::summary::{addresses, listed};
use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::humanize;

/// Records in one response.
pub(super) const PAGE_SIZE: u32 = 1000;
/// Changes of the answer, or records before one, that are searched.
const LOOK_BACK: u32 = 64;

/// The event of a record.
pub(super) fn event(record: &pb::AuditRecord) -> Option<&Event> {
    record.event.as_ref()?.event.as_ref()
}

/// Describes the last traffic change, searching one page of the log so that the command stays fast.
pub(super) async fn latest(
    client: &Client,
    id: &ServiceId,
    line: &pb::ServiceLine,
    now: u64,
) -> Result<(MoveKind, String), Failure> {
    let filter = pb::AuditFilter { service: id.to_string(), ..Default::default() };
    let changes = pb::AuditFilter { kind: "selection.changed".to_owned(), ..filter.clone() };
    let changes = newest(client, changes).await?;
    // A first answer has no predecessor: older records are of a deleted service of the same name.
    let is_first = |record: &&pb::AuditRecord| match event(record) {
        Some(Event::SelectionChanged(change)) => {
            let is_empty = |it: &pb::Selection| it.served.is_empty() && !it.refused;
            change.cause() == pb::Cause::Declared && change.before.as_ref().is_none_or(is_empty)
        }
        _ => false,
    };
    let found = changes.records.iter().find(|one| traffic_change(one).is_some() || is_first(one));
    let Some(record) = found.filter(|record| traffic_change(record).is_some()) else {
        let is_whole = changes.next_page_token.is_empty() && changes.pruned.is_empty();
        let none =
            if found.is_some() || is_whole { "none" } else { "none in the recent audit log" };
        return Ok(describe_last_change(line, now)
            .unwrap_or_else(|| (MoveKind::Failover, none.to_owned())));
    };
    let before = pb::AuditFilter { last_sequence: Some(record.sequence), ..filter };
    let mut before = newest(client, before).await?.records;
    before.reverse();
    Ok(describe(record, &before, move_caused_by_override(line, record), now).unwrap_or_default())
}

/// Describes the last change from the agent's summary, for when the audit log does not show it.
pub(super) fn describe_last_change(line: &pb::ServiceLine, now: u64) -> Option<(MoveKind, String)> {
    let last = line.summary.as_ref()?.last_move.as_ref()?;
    let at = humanize::moment(last.at_ms);
    let age = humanize::since(now, last.at_ms);
    let kind = MoveKind::from_status(line)?;
    let has_moved = last.by.is_some() || last.former_pool != line.active;
    has_moved.then(|| (kind, format!("at {at} (age {age}): {}", last.text)))
}

async fn newest(
    client: &Client,
    filter: pb::AuditFilter,
) -> Result<pb::ListRecordsResponse, Failure> {
    let message = pb::ListRecordsRequest {
        filter: Some(filter),
        newest_first: true,
        page_size: LOOK_BACK,
        page_token: String::new(),
    };
    client.begin_again();
    rpc!(client.call("read the audit log"), audit.list_records(message)).await
}

/// When, where to and why; `None` if the record moved no traffic. `earlier` has the oldest first.
///
/// `known` is the agent's summary of the same move.
pub(super) fn describe(
    record: &pb::AuditRecord,
    earlier: &[pb::AuditRecord],
    known: Option<&pb::MoveSummary>,
    now: u64,
) -> Option<(MoveKind, String)> {
    let change = traffic_change(record)?;
    let ends = [change.before.as_ref(), change.after.as_ref()];
    let is_within_outage = ends.into_iter().all(|it| it.is_some_and(is_all_down));
    let [from, to] = ends.map(|it| match it.is_some_and(is_all_down) && !is_within_outage {
        true => "no healthy pool".to_owned(),
        false => sentence::answer(it),
    });
    // The all-down policy may keep the endpoints that failed in the answer.
    let kept = live_endpoints(change.after.as_ref());
    let mut left = live_endpoints(change.before.as_ref());
    left.retain(|name| !kept.contains(name));
    let why = match change.cause() {
        pb::Cause::Recovered => match difference(&change.after, &change.before)[..] {
            [] if change.before.as_ref().is_some_and(has_failed_family) => {
                "an endpoint became healthy".to_owned()
            }
            [] => "failback after a recovery".to_owned(),
            ref back => format!("failback, because {} recovered", humanize::first(back, 3)),
        },
        pb::Cause::Failed => {
            let failed = if left.is_empty() { withdrawn(record, earlier) } else { left };
            let unnamed = match change.before.as_ref().is_some_and(has_failed_family) {
                true => "clients left the endpoints that were down",
                false => "an endpoint failed",
            };
            failures(&failed, earlier).unwrap_or_else(|| unnamed.to_owned())
        }
        _ => {
            let entry = earlier.iter().filter(|one| one.index == record.index);
            let mut why: Vec<String> = failures(&left, earlier).into_iter().collect();
            why.extend(known.map(|known| known.text.clone()));
            // Only the audit log knows who ended an override.
            if known.is_none_or(|known| known.ended) {
                why.extend(entry.filter_map(|one| intervention(event(one)?)));
            }
            if why.is_empty() {
                why.push(describe_cause(Cause::Ordered).to_owned());
            }
            listed(&why)
        }
    };
    let (age, at) = (humanize::since(now, record.at_ms), humanize::moment(record.at_ms));
    // A pause or an override can keep healthy endpoints out, so not all need to be down.
    let answer = change.after.as_ref().filter(|it| is_all_down(it)).map(|it| {
        format!("; no healthy endpoint was in rotation, so DNS answered {}", addresses(it))
    });
    let text = format!("{from} to {to} at {at} (age {age}): {why}{}", answer.unwrap_or_default());
    Some((MoveKind::from_event(change, known), text))
}

/// Returns `true` if the all-down policy made a selection.
fn is_all_down(selection: &pb::Selection) -> bool {
    selection.basis() == pb::Basis::AllDown
}

/// Returns `true` if the all-down policy answers at least one address family.
fn has_failed_family(selection: &pb::Selection) -> bool {
    is_all_down(selection) || selection.family.iter().any(|it| it.basis() == pb::Basis::AllDown)
}

/// The endpoints of a selection, without those that the all-down policy chose for either family.
fn live_endpoints(selection: Option<&pb::Selection>) -> Vec<&str> {
    let Some(selection) = selection.filter(|it| !is_all_down(it)) else {
        return Vec::new();
    };
    let dead_family = selection.family.as_ref().filter(|it| it.basis() == pb::Basis::AllDown);
    let is_live = |name: &&String| dead_family.is_none_or(|it| !it.endpoints.contains(name));
    selection.served.iter().map(|it| &it.endpoint).filter(is_live).map(String::as_str).collect()
}

/// The endpoints of one selection that another lacks.
fn difference<'a>(one: &'a Option<pb::Selection>, other: &Option<pb::Selection>) -> Vec<&'a str> {
    let others = || other.iter().flat_map(|selection| &selection.served);
    let served = one.iter().flat_map(|selection| &selection.served);
    let only = served.filter(|one| others().all(|it| it.endpoint != one.endpoint));
    only.map(|one| one.endpoint.as_str()).collect()
}

/// The failed endpoints that last left the answer, as IPv6 does while its failover waits.
fn withdrawn<'a>(record: &pb::AuditRecord, earlier: &'a [pb::AuditRecord]) -> Vec<&'a str> {
    let changes =
        earlier.iter().rev().filter(|one| one.index < record.index).filter_map(traffic_change);
    // A failback removes healthy endpoints, which may fail later without affecting the answer.
    let changes = changes.filter(|change| change.cause() != pb::Cause::Recovered);
    let mut left = changes.map(|change| difference(&change.before, &change.after));
    left.find(|names| failures(names, earlier).is_some()).unwrap_or_default()
}

/// Those of the endpoints that were down or ejected, with their errors.
fn failures(endpoints: &[&str], earlier: &[pb::AuditRecord]) -> Option<String> {
    let failure = |name: &&str| {
        let last = earlier.iter().rev().filter_map(event).find(|event| match event {
            Event::VerdictChanged(change) => change.endpoint == *name,
            Event::EjectionChanged(change) => change.endpoint == *name,
            _ => false,
        });
        match last? {
            Event::VerdictChanged(down) if down.after() == pb::Verdict::Down => {
                let why =
                    error(&down.evidence).map_or(String::new(), |error| format!(" ({error})"));
                Some(format!("{name} failed check {}{why}", down.check))
            }
            Event::EjectionChanged(change) if change.ejected => {
                Some(holdfast_present::events::describe_ejection(change))
            }
            _ => None,
        }
    };
    let failures: Vec<String> = endpoints.iter().filter_map(failure).collect();
    (!failures.is_empty()).then(|| listed(&failures))
}

/// What an operator or a plan did.
fn intervention(event: &Event) -> Option<String> {
    match event {
        Event::OverrideSet(one) => Some(overridden(one)),
        Event::OverrideEnded(end) => {
            let what = humanize::order(end.r#override.as_ref()?.order.as_ref());
            let removal = format!("{} removed the override {what}", end.by);
            Some(if end.reason.is_empty() {
                removal
            } else {
                format!("{removal} ({})", end.reason)
            })
        }
        Event::Guided(change) => {
            GuidanceChange::from_proto(change.clone()).ok().map(|change| change.to_string())
        }
        _ => None,
    }
}

/// An override with its author and reason.
pub(super) fn overridden(one: &pb::Override) -> String {
    let (what, why) = (humanize::order(one.order.as_ref()), with_ticket(&one.reason, &one.ticket));
    format!("override {what} by {} ({why})", one.actor)
}

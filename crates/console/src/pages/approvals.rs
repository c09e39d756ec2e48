//! Changes that wait for a second person, and emergency changes that wait for their review.

use holdfast_manifest::diff::{Change, proposed_changes};
use holdfast_present::traffic::further_steps;
use holdfast_wire::pb::v1 as pb;
use pb::ApprovalStatus as Status;
use serde_json::Value;
use tonic::Code;

use super::{Shown, examples, paged, plans, service_link, shortened};
use crate::api::{STALE, rpc};
use crate::command::CommandLine;
use crate::view::{Cell, Grid, Link, Panel, Part, Screen, Shade, Style, Summary, time};
use crate::visit::{Gathered, Visit};

type Listed = Gathered<pb::ListApprovalsResponse>;

pub(super) async fn list(visit: &Visit<'_>) -> Listed {
    let request = pb::ListApprovalsRequest { consistency: STALE, ..<_>::default() };
    let mut all = visit.each(|api| rpc!(api, approvals.list_approvals(request))).await;
    // An agent of an earlier release holds no change back.
    all.problems.retain(|problem| problem.code != Code::Unimplemented);
    all
}

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let (all, runs) = tokio::join!(list(visit), plans::waiting_runs_panel(visit));
    let decided = Panel::new("Decided").command(&CommandLine::of("approval list --all"));
    let lead = "An approval policy holds risky changes until a second person approves them.";
    let mut setup = Panel::new("Require approvals");
    if all.problems.is_empty() && all.items(|all| &all.entries).is_empty() {
        setup = setup.with_example_when_empty(
            "A policy selects changes by service and risk.",
            examples::APPROVAL_POLICY,
        );
    }
    Ok(Screen { lead: lead.to_owned(), ..Screen::new("Approvals", "Approvals") }.with([
        runs,
        open_panel(visit, &all).or("No pending approvals."),
        paged(visit, decided, grid(visit, &all, false)),
        setup,
    ]))
}

pub(super) fn open_panel(visit: &Visit<'_>, all: &Listed) -> Panel {
    let panel = Panel::new("Pending approvals").command(&CommandLine::of("approval list"));
    shortened(panel.problems(&all.problems), grid(visit, all, true))
}

/// Adds the pending requests of a service to its summary. It takes them from the alerts, because
/// listing requests needs a quorum.
///
/// The buttons that move traffic stay, because they lead to the emergency path.
pub(super) fn add_pending(summary: &mut Summary, firing: &[(&str, &pb::Alert)]) {
    let mut pending = firing.iter().filter(|(_, alert)| alert.key.starts_with("ApprovalPending/"));
    let Some((_, first)) = pending.next() else { return };
    let more = match pending.count() {
        0 => String::new(),
        count => format!(" (and {count} more)"),
    };
    summary.causes.push(format!("{}{more}", first.summary));
    if summary.shade > Shade::Bad {
        summary.actions.iter_mut().for_each(|link| link.style = Style::Plain);
    }
    summary
        .actions
        .insert(0, Link::new("Show pending requests", "approvals").styled(Style::Primary));
}

fn is_open(status: Status) -> bool {
    matches!(status, Status::Pending | Status::Unreviewed | Status::Overdue)
}

fn state(request: &pb::ApprovalRequest) -> Cell {
    let name = request.status().as_str_name().trim_start_matches("APPROVAL_STATUS_");
    Cell::state(&name.to_ascii_lowercase())
}

fn grid(visit: &Visit<'_>, all: &Listed, open: bool) -> Grid {
    let mut grid =
        Grid::new(&["Change", "Status", "By", "Reason", "Due in", "Decided by", "~Group"]);
    for (group, entry) in all.items(|all| &all.entries).into_iter().rev() {
        let Some(request) = entry.request.as_ref().filter(|it| is_open(it.status()) == open) else {
            continue;
        };
        let requester = request.requester.as_ref().map_or("", |actor| &actor.name);
        let due = request.due_at_ms.checked_sub(visit.now_ms).filter(|_| open);
        let (id, ago) =
            (request.id.to_string(), time::since(request.requested_at_ms, visit.now_ms));
        let change = Cell::new(&request.summary).detail(format!("request {id}, {ago} ago"));
        let buttons = grid.push([
            change.link(
                request.subject.strip_prefix("service/").map(service_link).unwrap_or_default(),
            ),
            state(request).detail(if open { &entry.obstacle } else { "" }),
            Cell::new(requester),
            Cell::new(&request.reason),
            Cell::maybe(due.map(time::length)),
            Cell::new(&request.reviewer).detail(&request.comment),
            Cell::new(group),
        ]);
        let button = |label, kind| {
            Link::change(label, kind, &[("id", &id), ("in", group)]).about(&format!("request {id}"))
        };
        buttons.extend(match (request.status(), entry.obstacle.is_empty()) {
            (Status::Pending, true) => {
                vec![
                    button("Approve", "approve").styled(Style::Primary),
                    button("Reject", "reject"),
                ]
            }
            (Status::Pending, false) if requester == visit.user => {
                vec![button("Withdraw", "reject")]
            }
            (Status::Unreviewed | Status::Overdue, true) => vec![button("Review", "review")],
            _ => Vec::new(),
        });
    }
    grid
}

/// Returns what a second person has to know about a request.
pub(crate) fn details(visit: &Visit<'_>, entry: &pb::ApprovalEntry) -> Vec<Part> {
    let request = entry.request.clone().unwrap_or_default();
    let facts = Part::facts([
        ("Change", Cell::new(&request.summary)),
        ("Status", state(&request)),
        ("Requested by", Cell::maybe(request.requester.as_ref().map(|actor| &actor.name))),
        ("Requested at", Cell::new(time::near(request.requested_at_ms, visit.now_ms))),
        ("Reason", Cell::new(&request.reason)),
        ("Policy", Cell::new(&request.policy)),
    ]);
    let steps = further_steps(&request).map(Part::warning);
    [facts].into_iter().chain(render_changed_fields(entry)).chain(steps).collect()
}

/// Returns every field of a manifest that the request would change.
fn render_changed_fields(entry: &pb::ApprovalEntry) -> Option<Part> {
    let changes = match proposed_changes(entry) {
        Ok(changes) => changes,
        Err(error) => {
            let next_step = "Read it with holdfast approval show before you decide.";
            return Some(Part::warning(format!(
                "The change cannot be shown: {error}. {next_step}"
            )));
        }
    };
    let mut grid = Grid::new(&["Field", "Current", "Proposed"]);
    for Change { field, before, after } in &changes {
        grid.push([
            Cell::new(field),
            Cell::maybe(before.as_ref().map(format_manifest_value)),
            Cell::maybe(after.as_ref().map(format_manifest_value)),
        ]);
    }
    (!changes.is_empty()).then_some(Part::Table(grid))
}

/// Writes a manifest value without JSON syntax. Text is quoted only if it could be misread.
fn format_manifest_value(value: &Value) -> String {
    let nested = |value: &Value| match value {
        Value::Array(_) | Value::Object(_) => format!("({})", format_manifest_value(value)),
        _ => format_manifest_value(value),
    };
    let items: Vec<String> = match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().map(nested).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| format!("{key}: {}", nested(value))).collect()
        }
        Value::String(text) if !text.is_empty() && !text.contains([' ', '\n', '(', ')']) => {
            return text.clone();
        }
        other => return other.to_string(),
    };
    if items.is_empty() { "none".to_owned() } else { items.join(", ") }
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample;
    use holdfast_state::resources::revision::Declaration;
    use holdfast_wire::Convert as _;

    use super::*;

    #[test]
    fn a_proposed_value_is_shown_without_json() {
        let pools = serde_json::json!([{ "endpoints": [], "name": "eu", "priority": 10 }]);
        assert_eq!(format_manifest_value(&pools), "(endpoints: (none), name: eu, priority: 10)");
    }

    #[test]
    fn an_approver_sees_each_changed_field() {
        let with_port = |port| {
            let mut service = sample::service(sample::SERVICE);
            service.pools[0].endpoints[0].port = port;
            Some(Declaration::Service(service.into()).to_proto())
        };
        let entry = pb::ApprovalEntry {
            current: with_port(8001),
            proposed: with_port(8002),
            ..<_>::default()
        };
        let Some(Part::Table(grid)) = render_changed_fields(&entry) else { panic!("no table") };
        let rows = format!("{:?}", grid.rows);
        assert!([".address", "8001", "8002"].iter().all(|text| rows.contains(text)), "{rows}");
        assert!(render_changed_fields(&pb::ApprovalEntry::default()).is_none());
    }

    #[test]
    fn a_summary_names_a_pending_request_and_no_other_alert() {
        let alert = |key: &str, summary: &str| pb::Alert {
            key: key.into(),
            summary: summary.into(),
            ..<_>::default()
        };
        let (made, held) =
            (alert("EmergencyChange/2", "made"), alert("ApprovalPending/3", "waits"));
        let mut summary = Summary::default();
        add_pending(&mut summary, &[("", &made)]);
        assert!(summary.causes.is_empty());
        add_pending(&mut summary, &[("", &made), ("", &held)]);
        assert_eq!(summary.causes, ["waits"]);
        assert_eq!(summary.actions.len(), 1);
    }
}

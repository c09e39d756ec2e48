//! `holdfast approval list | show | approve | reject | review`: changes that need a second person.

use holdfast_manifest::diff;
use holdfast_present::traffic::further_steps;
use holdfast_state::access::approvals::ApprovalStatus;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::rpc;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, json as data, shown};
use crate::session::{Outcome, Session};

/// Subcommands of `approval`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// List the changes that wait for an approval or a review.
    List {
        /// Also list the latest closed requests.
        #[arg(long)]
        all: bool,
    },
    /// Show a request, and what it would change.
    Show {
        /// ID of the request, as shown by `holdfast approval list`.
        #[arg(value_name = "NUMBER")]
        id: u64,
    },
    /// Approve another user's pending change, which applies it.
    Approve(DecideArgs),
    /// Reject a pending change, or withdraw your own.
    Reject(DecideArgs),
    /// Record that you have reviewed another user's emergency change.
    Review(DecideArgs),
}

/// Arguments of `approval approve`, `reject` and `review`.
#[derive(Debug, clap::Args)]
pub(crate) struct DecideArgs {
    /// ID of the request, as shown by `holdfast approval list`.
    #[arg(value_name = "NUMBER")]
    id: u64,
    /// Comment for the requester and the audit log.
    #[arg(long, default_value = "", value_name = "TEXT", hide_default_value = true)]
    comment: String,
}

/// Runs a subcommand.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::List { all } => list(all, session).await,
        Args::Show { id } => show(id, session).await,
        Args::Approve(args) => decide(args, pb::ApprovalDecision::Approve, session).await,
        Args::Reject(args) => decide(args, pb::ApprovalDecision::Reject, session).await,
        Args::Review(args) => decide(args, pb::ApprovalDecision::Review, session).await,
    }
}

fn status_of(request: &pb::ApprovalRequest) -> Option<ApprovalStatus> {
    ApprovalStatus::from_proto(request.status).ok()
}

fn is_open(request: &pb::ApprovalRequest) -> bool {
    status_of(request).is_none_or(ApprovalStatus::is_open)
}

fn status_label(request: &pb::ApprovalRequest) -> &'static str {
    status_of(request).map_or("unknown", ApprovalStatus::label)
}

fn requester(request: &pb::ApprovalRequest) -> &str {
    request.requester.as_ref().map_or("-", |actor| &actor.name)
}

async fn requests(id: u64, session: &Session) -> Result<pb::ListApprovalsResponse, Failure> {
    let client = session.client()?;
    let message = pb::ListApprovalsRequest { id, ..Default::default() };
    rpc!(read(client, "read the approval requests", false), approvals.list_approvals(message)).await
}

async fn list(all: bool, session: &Session) -> Outcome {
    let mut answer = requests(0, session).await?;
    answer.entries.retain(|entry| all || entry.request.as_ref().is_some_and(is_open));
    let mut table = Table::new(["ID", "STATUS", "BY", "CHANGE", "DUE", "REVIEWER", "REASON"]);
    for request in answer.entries.iter().flat_map(|entry| &entry.request) {
        let due = is_open(request).then(|| humanize::moment(request.due_at_ms));
        table.row([
            Cell::new(request.id),
            Cell::new(status_label(request)),
            Cell::new(requester(request)),
            Cell::new(&request.summary),
            Cell::new(due.as_deref().unwrap_or("-")),
            Cell::new(humanize::dash(&request.reviewer)),
            Cell::new(humanize::dash(&request.reason)),
        ]);
    }
    let page = Page::new(data::of(&answer));
    session.finish(&page.table_or_placeholder(table, "no requests"))
}

async fn show(id: u64, session: &Session) -> Outcome {
    let missing = || Failure::error(format!("there is no approval request {id}"));
    let entry = requests(id, session).await?.entries.pop().unwrap_or_default();
    let changes = diff::proposed_changes(&entry).map_err(|error| {
        Failure::error(format!("cannot read request {id}: {error}")).next("upgrade this CLI")
    })?;
    let changes: Vec<String> = changes.iter().map(diff::line).collect();
    let pb::ApprovalEntry { request, obstacle, .. } = entry;
    let request = request.filter(|request| request.id == id).ok_or_else(missing)?;
    let mut lines = facts(&request);
    lines.extend(changes.iter().map(|change| format!("  {change}")));
    lines.extend(next_step(&request, &obstacle));
    let lines: Vec<String> = lines.iter().map(|line| shown(line).to_string()).collect();
    let data = json!({ "request": data::of(&request), "changes": changes, "obstacle": obstacle });
    session.finish(&Page::line(data, lines.join("\n")))
}

fn facts(request: &pb::ApprovalRequest) -> Vec<String> {
    let due = match status_of(request) {
        Some(ApprovalStatus::Pending) => "expires",
        Some(status) if status.needs_review() => "review by",
        _ => "",
    };
    let requested = humanize::moment(request.requested_at_ms);
    let facts = [
        ("request", format!("{} ({})", request.id, status_label(request))),
        ("by", format!("{} at {requested}", requester(request))),
        ("reason", request.reason.clone()),
        ("policy", request.policy.clone()),
        (due, humanize::moment(request.due_at_ms)),
        ("reviewer", request.reviewer.clone()),
        ("comment", request.comment.clone()),
        ("note", further_steps(request).unwrap_or_default().to_owned()),
        ("change", request.summary.clone()),
    ];
    let known = facts.into_iter().filter(|(title, text)| !title.is_empty() && !text.is_empty());
    known.map(|(title, text)| format!("{:<11}{text}", format!("{title}:"))).collect()
}

fn next_step(request: &pb::ApprovalRequest, obstacle: &str) -> Option<String> {
    let (status, id) = (status_of(request).filter(|status| status.is_open())?, request.id);
    let verb = if status.needs_review() { "review" } else { "approve" };
    Some(match obstacle {
        "" => format!("next:      holdfast approval {verb} {id}"),
        _ => format!("next:      have another person {verb} it: {obstacle}"),
    })
}

async fn decide(
    DecideArgs { id, comment }: DecideArgs,
    decision: pb::ApprovalDecision,
    session: &Session,
) -> Outcome {
    let client = session.client()?;
    let (request_id, decision) = (client.request_id(), decision.into());
    let message = pb::DecideApprovalRequest { request_id, group: 0, id, decision, comment };
    let what = format!("decide request {id}");
    let answer = rpc!(client.settle(what), approvals.decide_approval(message)).await?;
    let text = match &answer.request {
        Some(request) => {
            let (by, status) = (requester(request), status_label(request));
            format!("request {id} of {by} is {status}: {}", request.summary)
        }
        None => format!("request {id} has already been approved or rejected"),
    };
    session.finish(&Page::line(data::of(&answer), shown(&text).to_string()))
}

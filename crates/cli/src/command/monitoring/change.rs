//! `holdfast change …`: reports changes outside the cluster, so that people find what may have caused a trouble.

use holdfast_types::ServiceId;
use holdfast_types::logic_version::CHANGE_ROLLBACKS;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, json, shown};
use crate::session::{Outcome, Session};
use crate::survey::client_supporting_version;
use crate::{clock, humanize, number};

/// Commands of `change`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Record the start of a change, such as a deployment.
    Begin(BeginArgs),
    /// Record the end of a change.
    End(EndArgs),
    /// List the last 500 changes, newest first.
    List(StaleArgs),
}

/// Arguments of `change begin`.
#[derive(Debug, clap::Args)]
pub(crate) struct BeginArgs {
    /// Description of the change.
    text: String,
    /// Changed service, as `name` or `namespace/name`.
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceId>,
    /// Author of the change [default: the name in your certificate].
    #[arg(long, value_name = "NAME")]
    author: Option<String>,
    /// URL of a page about the change, such as its build.
    #[arg(long, value_name = "URL")]
    link: Option<String>,
    /// Region affected by the change.
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Ticket that tracks the change.
    #[arg(long, value_name = "TICKET")]
    ticket: Option<String>,
    /// Reason for the change.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// How to roll back the change; shown next to an outage.
    #[arg(long, value_name = "TEXT")]
    rollback: Option<String>,
}

/// Arguments of `change end`.
#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    /// ID of the change, as printed by `holdfast change begin`.
    #[arg(value_parser = number::change)]
    id: u64,
    /// Record that the change was rolled back, even if it has already ended.
    #[arg(long)]
    rolled_back: bool,
}

/// Runs a command about changes.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Begin(args) => begin(args, session).await,
        Args::End(args) => end(&args, session).await,
        Args::List(args) => list(&args, session).await,
    }
}

async fn begin(args: BeginArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let details = pb::ChangeDetails {
        region: args.region.unwrap_or_default(),
        ticket: args.ticket.unwrap_or_default(),
        reason: args.reason.unwrap_or_default(),
        rollback: args.rollback.unwrap_or_default(),
    };
    let message = pb::BeginOutsideChangeRequest {
        request_id: client.request_id(),
        service: args.service.as_ref().map(ToString::to_string).unwrap_or_default(),
        author: args.author.unwrap_or_default(),
        text: args.text,
        link: args.link.unwrap_or_default(),
        details: Some(details),
        ..Default::default()
    };
    let what = "report a change";
    let answer = rpc!(client.settle(what), incidents.begin_outside_change(message)).await?;
    let id = answer.id;
    let text = format!("change {id} started\nto end it: holdfast change end {id}");
    session.finish(&Page::line(json::of(&answer), text))
}

async fn end(args: &EndArgs, session: &Session) -> Outcome {
    let mut client = session.client()?;
    if args.rolled_back {
        client = client_supporting_version(&client, CHANGE_ROLLBACKS).await?;
    }
    let message = pb::EndOutsideChangeRequest {
        request_id: client.request_id(),
        id: args.id,
        rolled_back: args.rolled_back,
        ..Default::default()
    };
    let what = format!("end change {}", args.id);
    let answer = rpc!(client.settle(what), incidents.end_outside_change(message)).await?;
    session.finish(&Page::line(json::of(&answer), format!("change {} ended", args.id)))
}

async fn list(args: &StaleArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::ListOutsideChangesRequest::default();
    let answer =
        rpc!(read(client, "list changes", args.stale), incidents.list_outside_changes(message))
            .await?;
    session.finish(&page(&answer, clock::now().0))
}

fn page(answer: &pb::ListOutsideChangesResponse, now: u64) -> Page {
    let mut table = Table::new(["CHANGE", "SERVICE", "AGO", "LASTED", "AUTHOR", "DESCRIPTION"])
        .wide(["LINK", "REGION", "TICKET", "REASON", "ROLLBACK"]);
    for change in &answer.changes {
        let lasted = change.ended_at_ms.map(|end| humanize::since(end, change.began_at_ms));
        let pb::ChangeDetails { region, ticket, reason, rollback } =
            change.details.clone().unwrap_or_default();
        table.row([
            Cell::new(change.id),
            humanize::dash(&change.service).into(),
            humanize::since(now, change.began_at_ms).into(),
            lasted.unwrap_or_else(|| "-".to_owned()).into(),
            change.author.as_str().into(),
            change.text.as_str().into(),
            change.link.as_str().into(),
            region.into(),
            ticket.into(),
            reason.into(),
            rollback.into(),
        ]);
    }
    let page = Page::new(json::of(answer));
    page.table_or_placeholder(table, "no changes were reported")
}

/// The line of a change in an incident: who began what, and how long before the incident.
pub(crate) fn line(change: &pb::OutsideChange, began_at_ms: u64) -> String {
    let before = humanize::since(began_at_ms, change.began_at_ms);
    format!("{before} before: {}", begun(change))
}

/// What somebody began outside the cluster.
pub(crate) fn begun(change: &pb::OutsideChange) -> String {
    let of = if change.service.is_empty() { "" } else { " of " };
    let link = if change.link.is_empty() { String::new() } else { format!(" ({})", change.link) };
    let (service, author, text) = (&change.service, &change.author, &change.text);
    let undo = change.details.as_ref().map(|details| details.rollback.as_str());
    let undo = undo.filter(|undo| !undo.is_empty());
    let undo = undo.map_or(String::new(), |undo| format!("; to undo it: {undo}"));
    let line = format!("{author} began a change{of}{service}: {text}{link}{undo}");
    shown(&line).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn a_list_says_what_lasted_how_long() {
        let change = |id, ended_at_ms| pb::OutsideChange {
            id,
            service: "shop".into(),
            author: "ann".into(),
            text: "release".into(),
            began_at_ms: 1000,
            ended_at_ms,
            ..Default::default()
        };
        let changes = vec![change(9, None), change(8, Some(3000))];
        let answer = pb::ListOutsideChangesResponse { changes, index: 9, ..Default::default() };
        let csv = page(&answer, 61_000).render(Format::Csv, false).expect("printable");
        let rows = csv.lines().skip(1).map(|row| row.split(',').take(4).collect::<Vec<_>>());
        let expected = [["9", "shop", "1m00s", "-"], ["8", "shop", "1m00s", "2.0s"]];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }
}

//! `holdfast access request | approve | deny | revoke | requests | lockdown`: rights for a limited time.

use std::time::Duration;

use holdfast_types::ResourceName;
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::events::access;
use crate::humanize;
use crate::output::{Cell, Page, Table, json as data, shown};
use crate::session::{Outcome, Session};

/// Arguments of `access request`.
#[derive(Debug, clap::Args)]
pub(crate) struct RequestArgs {
    /// Role that you need, such as operator.
    role: ResourceName,
    /// Scope in which you need it, such as service/eu/* (repeatable) [default: everywhere].
    #[arg(long, value_name = "KIND/NAME")]
    on: Vec<String>,
    /// How long you need it, counted from approval; at most 24h.
    #[arg(long = "for", value_parser = humanize::parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Why you need it; shown to the approver and recorded in the audit log.
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

/// Arguments of `access approve`, `deny` and `revoke`.
#[derive(Debug, clap::Args)]
pub(crate) struct ReviewArgs {
    /// ID of the request, as shown by `holdfast access requests`.
    #[arg(value_name = "NUMBER")]
    id: u64,
    /// Reason for the decision, recorded in the audit log.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Arguments of `access lockdown`.
#[derive(Debug, clap::Args)]
pub(crate) struct LockdownArgs {
    /// ID of an open incident that has a commander.
    #[arg(value_name = "INCIDENT", required_unless_present = "end")]
    incident: Option<u64>,
    /// How long the lockdown lasts; at most 24h.
    #[arg(long = "for", value_parser = humanize::parse_duration, value_name = "DURATION", required_unless_present = "end")]
    lasting: Option<Duration>,
    /// Reason for the lockdown, shown to everyone whose change is rejected.
    #[arg(long, value_name = "TEXT", required_unless_present = "end")]
    reason: Option<String>,
    /// End the lockdown now.
    #[arg(long, conflicts_with_all = ["incident", "lasting"])]
    end: bool,
}

/// Asks for a role.
pub(super) async fn request(args: RequestArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let RequestArgs { role, on, lasting, reason } = args;
    let wish = pb::AccessWish { role: role.to_string(), on, lasting_ms: millis(lasting), reason };
    let asked = access::wish(&wish);
    let message =
        pb::RequestAccessRequest { request_id: client.request_id(), wish: Some(wish), group: 0 };
    let answer = rpc!(client.settle("request access"), grants.request_access(message)).await?;
    let id = answer.index;
    let text = format!(
        "request {id}: {asked}\nnext: ask another user to run `holdfast access approve {id}`"
    );
    session.finish(&Page::line(data::of(&answer), text))
}

/// Approves, denies or revokes a request.
pub(super) async fn review(
    ReviewArgs { id, reason }: ReviewArgs,
    decision: pb::AccessDecision,
    session: &Session,
) -> Outcome {
    let client = session.client()?;
    let message = pb::ReviewAccessRequest {
        request_id: client.request_id(),
        id,
        decision: decision.into(),
        comment: reason.unwrap_or_default(),
        group: 0,
    };
    let what = format!("decide on request {id}");
    let answer = rpc!(client.settle(what), grants.review_access(message)).await?;
    let text = match &answer.entry {
        Some(pb::AccessEntry { request: Some(request), state }) => {
            let wish = access::wish(&request.wish.clone().unwrap_or_default());
            let until = request.until_ms.filter(|_| state == "granted").map(humanize::moment);
            let until = until.map(|until| format!(", until {until}")).unwrap_or_default();
            format!("request {id} of {} is {state}: {}{until}", request.by, shown(&wish))
        }
        _ => format!("request {id} has already been approved or rejected"),
    };
    session.finish(&Page::line(data::of(&answer), text))
}

/// Lists the requests.
pub(super) async fn list(session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::ListAccessRequest::default();
    let what = "list access requests";
    let answer = rpc!(client.call(what), grants.list_access(message)).await?;
    let mut table =
        Table::new(["NUMBER", "STATE", "BY", "REQUESTS=asks_for", "REVIEWER", "UNTIL", "REASON"]);
    for entry in &answer.entries {
        let request = entry.request.clone().unwrap_or_default();
        let wish = request.wish.unwrap_or_default();
        table.row([
            Cell::new(request.id),
            Cell::new(&entry.state),
            Cell::new(request.by),
            Cell::new(access::wish(&wish)),
            Cell::new(humanize::dash(&request.reviewer)),
            Cell::new(request.until_ms.map_or_else(|| "-".to_owned(), humanize::moment)),
            Cell::new(wish.reason),
        ]);
    }
    let page = Page::new(data::of(&answer)).warnings(answer.lockdown.iter().map(warning));
    let page = page.table_or_placeholder(table, "no requests");
    session.finish(&page)
}

/// The line that tells of a lockdown.
pub(crate) fn warning(lockdown: &pb::Lockdown) -> String {
    format!("LOCKDOWN: {} (holdfast access lockdown --end)", shown(&access::lockdown(lockdown)))
}

/// Begins, renews or ends the lockdown.
pub(super) async fn lockdown(args: LockdownArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let (request_id, reason) = (client.request_id(), args.reason.unwrap_or_default());
    let page = match args.incident.zip(args.lasting).filter(|_| !args.end) {
        Some((incident, lasting)) => {
            let lasting_ms = millis(lasting);
            let message =
                pb::BeginLockdownRequest { request_id, incident, lasting_ms, reason, group: 0 };
            let answer = rpc!(client.settle("lock down"), grants.begin_lockdown(message)).await?;
            let text = answer.lockdown.as_ref().map_or_else(|| "locked down".to_owned(), warning);
            Page::line(data::of(&answer), text)
        }
        None => {
            let message = pb::EndLockdownRequest { request_id, reason, group: 0 };
            let what = "end the lockdown";
            let answer = rpc!(client.settle(what), grants.end_lockdown(message)).await?;
            Page::line(data::of(&answer), "the lockdown has ended")
        }
    };
    session.finish(&page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_a_lockdown_stays_in_its_line() {
        let lockdown = pb::Lockdown { reason: "a\n! forged".into(), ..Default::default() };
        assert!(warning(&lockdown).contains("a\\n! forged"));
    }
}

//! `holdfast alert notifications`: notifications that wait, fail or were refused.

use holdfast_types::ResourceName;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::output::{Cell, Page, Table, Tone, json};
use crate::session::{Outcome, Session};
use crate::{clock, humanize};

/// Most alerts that a row names.
const MOST_NAMED: usize = 3;

/// Arguments of `alert notifications`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Retry this receiver's failed or rejected notifications.
    #[arg(long, value_name = "RECEIVER")]
    retry: Option<ResourceName>,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long, conflicts_with = "retry")]
    stale: bool,
}

/// Shows the notifications that are not delivered, or sends some again.
pub(super) async fn run(args: Args, session: &Session) -> Outcome {
    match args.retry {
        Some(receiver) => retry(&receiver, session).await,
        None => list(args.stale, session).await,
    }
}

async fn list(stale: bool, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::ListNotificationsRequest::default();
    let answer =
        rpc!(read(client, "list notifications", stale), alerts.list_notifications(message)).await?;
    session.finish(&page(&answer, clock::now().0))
}

fn page(answer: &pb::ListNotificationsResponse, now: u64) -> Page {
    let mut table =
        Table::new(["RECEIVER", "STATE", "SEVERITY", "ALERTS", "FAILED", "NEXT TRY", "REASON"])
            .wide(["GROUP"]);
    for one in &answer.notifications {
        let alerts = match one.firing.as_slice() {
            [] => "all resolved".to_owned(),
            firing => humanize::first(firing, MOST_NAMED),
        };
        let next = one.retry_at_ms.map_or("-".to_owned(), |at| match at.saturating_sub(now) {
            0 => "now".to_owned(),
            left => format!("in {}", humanize::duration(left)),
        });
        let reason = if one.refused.is_empty() { &one.failure } else { &one.refused };
        table.row([
            one.receiver.as_str().into(),
            state(one),
            one.severity.as_str().into(),
            alerts.into(),
            Cell::new(one.failures),
            next.into(),
            humanize::dash(reason).into(),
            one.group.as_str().into(),
        ]);
    }
    let dropped = (answer.dropped > 0).then(|| {
        let dropped = answer.dropped;
        format!(
            "the notification queue was full and has dropped notifications, {dropped} so far; \
             they will not be delivered"
        )
    });
    let page = Page::new(json::of(answer)).warnings(dropped);
    page.table_or_placeholder(table, "all notifications have been delivered")
}

fn state(one: &pb::Notification) -> Cell {
    use pb::NotificationState as State;
    let tone = match one.state() {
        State::Refused => Tone::Bad,
        State::Failing => Tone::Warn,
        State::Waiting | State::Sending | State::Unspecified => Tone::Plain,
    };
    Cell::toned(humanize::notification_state(one.state), tone)
}

async fn retry(receiver: &ResourceName, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::RetryNotificationsRequest {
        request_id: client.request_id(),
        receiver: receiver.to_string(),
        ..Default::default()
    };
    let what = format!("send the notifications for {receiver} again");
    let answer = rpc!(client.settle(what), alerts.retry_notifications(message)).await?;
    let retried = humanize::count(answer.retried as usize, "notification");
    let text = match (answer.retried, answer.left) {
        (0, 0) => format!("no notification for {receiver} failed or was refused"),
        (_, 0) => format!("{retried} for {receiver} sent again"),
        (_, left) => {
            format!(
                "{retried} for {receiver} sent again, {left} left; repeat the command to \
             send the rest"
            )
        }
    };
    session.finish(&Page::line(json::of(&answer), text))
}

#[cfg(test)]
mod tests {
    use pb::NotificationState as State;

    use super::*;
    use crate::output::Format;

    #[test]
    fn each_notification_says_what_becomes_of_it() {
        let notification = |state: State, firing: &[&str]| pb::Notification {
            receiver: "chat".into(),
            state: state as i32,
            severity: "error".into(),
            firing: firing.iter().map(ToString::to_string).collect(),
            ..pb::Notification::default()
        };
        let waiting = notification(State::Waiting, &["A/1", "A/2", "A/3", "A/4"]);
        let failing = pb::Notification {
            failures: 2,
            retry_at_ms: Some(11_000),
            failure: "it answered 503".into(),
            ..notification(State::Failing, &["A/1"])
        };
        let refused =
            pb::Notification { refused: "no channel".into(), ..notification(State::Refused, &[]) };
        let notifications = vec![waiting, failing, refused];
        let answer = pb::ListNotificationsResponse {
            notifications,
            dropped: 0,
            index: 9,
            ..Default::default()
        };
        let text = page(&answer, 1000).render(Format::Table, false).expect("printable");
        let rows = text.lines().skip(1).map(|row| row.split("  ").filter(|cell| !cell.is_empty()));
        let rows: Vec<Vec<&str>> = rows.map(|row| row.map(str::trim).collect()).collect();
        let expected = [
            ["chat", "waiting", "error", "A/1, A/2, A/3 and 1 more", "0", "-", "-"],
            ["chat", "failing", "error", "A/1", "2", "in 10.0s", "it answered 503"],
            ["chat", "refused", "error", "all resolved", "0", "-", "no channel"],
        ];
        assert_eq!(rows, expected);
    }
}

//! `holdfast alert ack`: one command answers everything that a notification tells.
//!
//! Each alert gets an acknowledgement of its own. So an alert that begins later still calls people.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use holdfast_ops::alert::AlertKey;
use holdfast_types::ResourceName;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use super::label;
use super::name::{AlertName, resolve_keys};
use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, Table, json as data, shown};
use crate::session::{Outcome, Session};

/// Requests under way at once.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// Most alerts that a line names.
const MAX_NAMED: usize = 8;

/// Arguments of `alert ack`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Keys of the alerts, as shown by `holdfast alert list`, or their services if unambiguous.
    #[arg(value_name = "KEY", required_unless_present = "label", conflicts_with = "label")]
    alerts: Vec<AlertName>,
    /// Acknowledge all alerts with this label, such as service=shop (repeatable).
    #[arg(long, value_name = "NAME=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// Also acknowledge the alerts that were grouped with KEY in a notification.
    ///
    /// If receivers got different groups, choose one receiver: --group=RECEIVER.
    #[arg(
        long,
        value_name = "RECEIVER",
        num_args = 0..=1,
        require_equals = true,
        conflicts_with = "label"
    )]
    group: Option<Option<ResourceName>>,
    /// Comment for other responders, recorded in the audit log.
    #[arg(long, alias = "reason", value_name = "TEXT")]
    comment: Option<String>,
    /// Unacknowledge the alerts, so that paging resumes.
    #[arg(long)]
    withdraw: bool,
}

/// What came of the request for an alert; `None` if it was not sent.
type Sent = Option<Result<pb::AcknowledgeAlertResponse, Failure>>;

/// Acknowledges alerts, or withdraws that.
pub(super) async fn run(args: Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let keys = select_alert_keys(&args, &client).await?;
    // A repeated command looks anew which alerts wait, so its number says nothing of each request.
    let looks = args.group.is_some() || !args.label.is_empty();
    let parts = keys.iter().enumerate().map(|(part, key)| {
        let request_id = match looks {
            true => uuid::Uuid::new_v4().to_string(),
            false => client.request_id_of_part(part),
        };
        request(key.clone(), request_id, &args)
    });
    let sent = send(&client, parts.collect()).await;
    if let ([key], [Some(Ok(answer))], false) = (keys.as_slice(), sent.as_slice(), looks) {
        return session.finish(&Page::line(data::of(answer), told_of_one(key, args.withdraw)));
    }
    let came: Vec<(String, Sent)> = keys.into_iter().zip(sent).collect();
    if came.is_empty() || came.iter().any(|(_, sent)| matches!(sent, Some(Ok(_)))) {
        session.out.page(&page(&came, args.withdraw))?;
    }
    failed(came).map_or(Ok(Exit::Success), Err)
}

fn request(key: String, request_id: String, args: &Args) -> pb::AcknowledgeAlertRequest {
    pb::AcknowledgeAlertRequest {
        request_id,
        key,
        comment: args.comment.clone().unwrap_or_default(),
        withdraw: args.withdraw,
        ..Default::default()
    }
}

/// Returns the keys of the alerts that the command is about, each once.
///
/// Of those that it finds itself, it leaves out who is answered already.
async fn select_alert_keys(args: &Args, client: &Client) -> Result<Vec<String>, Failure> {
    let named = resolve_keys(client, &args.alerts, false).await?;
    let mut keys: Vec<String> = Vec::new();
    for key in &named {
        let key = key.to_string();
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    let mut together = BTreeSet::new();
    if let Some(receiver) = &args.group {
        for key in &named {
            let told = told(client, key).await?;
            together.extend(told_with(key, told, receiver.as_ref())?);
        }
    } else if args.label.is_empty() {
        return Ok(keys);
    }
    let waits = |alert: &pb::Alert| {
        let is_wanted = args.group.is_none() || together.contains(&alert.key);
        is_wanted && alert.acknowledged.is_some() == args.withdraw && !keys.contains(&alert.key)
    };
    let found: Vec<String> =
        firing(client, &args.label).await?.into_iter().filter(waits).map(|one| one.key).collect();
    keys.extend(found);
    Ok(keys)
}

/// Returns the alerts that fire and have these labels.
async fn firing(client: &Client, labels: &[(String, String)]) -> Result<Vec<pb::Alert>, Failure> {
    let label = |(name, value): &(String, String)| pb::AlertLabel {
        name: name.clone(),
        value: value.clone(),
    };
    let message = pb::ListAlertsRequest {
        consistency: pb::Consistency::Linearizable as i32,
        labels: labels.iter().map(label).collect(),
        ..Default::default()
    };
    client.begin_again();
    Ok(rpc!(client.call("list alerts"), alerts.list_alerts(message)).await?.alerts)
}

/// Returns the receivers that were told of an alert.
async fn told(client: &Client, key: &AlertKey) -> Result<Vec<pb::ToldReceiver>, Failure> {
    let message = pb::GetAlertRequest {
        consistency: pb::Consistency::Linearizable as i32,
        key: key.to_string(),
        ..Default::default()
    };
    client.begin_again();
    Ok(rpc!(client.call(format!("show alert {key}")), alerts.get_alert(message)).await?.told)
}

/// Returns the alerts that people were told of together with this one.
///
/// Errors: the named receiver was not told, or none is named and receivers know different alerts.
fn told_with(
    key: &AlertKey,
    mut told: Vec<pb::ToldReceiver>,
    receiver: Option<&ResourceName>,
) -> Result<BTreeSet<String>, Failure> {
    if let Some(name) = receiver {
        told.retain(|one| one.receiver == name.as_str());
        if told.is_empty() {
            let message = format!("receiver {name} was not notified of {key}");
            return Err(Failure::error(message).next(format!("holdfast alert show {key}")));
        }
        return Ok(told.into_iter().flat_map(|one| one.alerts).collect());
    }
    let mut groups: BTreeMap<String, (String, BTreeSet<String>)> = BTreeMap::new();
    for pb::ToldReceiver { receiver, group, alerts, .. } in told {
        groups.entry(group).or_insert_with(|| (receiver, BTreeSet::new())).1.extend(alerts);
    }
    let mut groups = groups.into_values();
    let Some((first, alerts)) = groups.next() else { return Ok(BTreeSet::new()) };
    let Some((other, _)) = groups.find(|(_, others)| *others != alerts) else { return Ok(alerts) };
    let message =
        format!("{key} was grouped with different alerts for receivers {first} and {other}");
    let next = format!("specify the one that paged you: holdfast alert ack {key} --group={first}");
    Err(Failure::usage(message).next(next))
}

/// Sends the requests. Once no agent answers, it sends no more of them.
async fn send(client: &Client, requests: Vec<pb::AcknowledgeAlertRequest>) -> Vec<Sent> {
    let mut sent: Vec<Sent> = Vec::with_capacity(requests.len());
    for some in requests.chunks(MAX_CONCURRENT_REQUESTS) {
        let came = join_all(some.iter().map(|request| send_one(client, request))).await;
        let is_lost =
            |one: &Result<_, Failure>| matches!(one, Err(e) if e.exit() == Exit::Unavailable);
        let is_stopped = came.iter().any(is_lost);
        sent.extend(came.into_iter().map(Some));
        if is_stopped {
            break;
        }
    }
    sent.resize_with(requests.len(), || None);
    sent
}

async fn send_one(
    client: &Client,
    request: &pb::AcknowledgeAlertRequest,
) -> Result<pb::AcknowledgeAlertResponse, Failure> {
    let client = client.apart();
    let verb = if request.withdraw { "unacknowledge" } else { "acknowledge" };
    rpc!(client.settle(format!("{verb} {}", request.key)), alerts.acknowledge_alert(request)).await
}

fn told_of_one(key: &str, withdraw: bool) -> String {
    let key = shown(key);
    match withdraw {
        true => format!("{key} is no longer acknowledged"),
        false => format!("{key} is acknowledged\nundo: holdfast alert ack {key} --withdraw"),
    }
}

fn page(came: &[(String, Sent)], withdraw: bool) -> Page {
    let mut table = Table::new(["ALERT", "RESULT"]);
    let (mut done, mut entries) = (Vec::new(), Vec::new());
    for (key, sent) in came {
        let (result, index) = match sent {
            Some(Ok(answer)) => ("done", Some(answer.index)),
            Some(Err(_)) => ("failed", None),
            None => ("unsent", None),
        };
        if index.is_some() {
            done.push(shown(key));
        }
        table.row([key.as_str().into(), result.into()]);
        entries.push(json!({ "alert": key, "result": result, "index": index }));
    }
    let text = match (done.as_slice(), withdraw) {
        ([], true) => "no such alert is acknowledged".to_owned(),
        ([], false) => "no such alert is waiting for an acknowledgement".to_owned(),
        (done, true) => {
            let named = humanize::first(done, MAX_NAMED);
            format!("{} no longer acknowledged: {named}", humanize::count(done.len(), "alert"))
        }
        (done, false) => {
            let named = humanize::first(done, MAX_NAMED);
            let undo = if done.len() > MAX_NAMED { "KEY …".to_owned() } else { done.join(" ") };
            let count = humanize::count(done.len(), "alert");
            format!("{count} acknowledged: {named}\nundo: holdfast alert ack {undo} --withdraw")
        }
    };
    Page::line(json!({ "alerts": entries }), text).rows(table)
}

/// Returns the first failure, with the names of all alerts that are left; `None` if there is none.
fn failed(came: Vec<(String, Sent)>) -> Option<Failure> {
    let (is_alone, mut first) = (came.len() == 1, None);
    let (mut failed, mut unsent) = (Vec::new(), Vec::new());
    for (key, sent) in came {
        match sent {
            Some(Ok(_)) => {}
            Some(Err(failure)) => {
                first.get_or_insert(failure);
                failed.push(key);
            }
            None => unsent.push(key),
        }
    }
    let mut failure: Failure = first?;
    if is_alone {
        return Some(failure);
    }
    for (title, keys) in [("failed:", failed), ("unsent:", unsent)] {
        if !keys.is_empty() {
            failure = failure.fact(title, humanize::first(&keys, MAX_NAMED));
        }
    }
    Some(failure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn told(receiver: &str, group: &str, alerts: &[&str]) -> pb::ToldReceiver {
        pb::ToldReceiver {
            receiver: receiver.into(),
            group: group.into(),
            alerts: alerts.iter().map(ToString::to_string).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn a_page_is_what_one_receiver_was_told_together() {
        let key: AlertKey = "ServiceDown/a".parse().expect("a key");
        let pager = told("pager", "{critical}", &["ServiceDown/a", "ServiceDown/b"]);
        let boss = told("boss", "{critical}", &["ServiceDown/a"]);
        let chat = told("chat", "{}", &["DiskFull/a1", "ServiceDown/a"]);
        let keys = |list: &[&str]| list.iter().map(ToString::to_string).collect::<BTreeSet<_>>();
        let both = keys(&["ServiceDown/a", "ServiceDown/b"]);
        assert_eq!(told_with(&key, vec![boss, pager.clone()], None), Ok(both.clone()));
        assert_eq!(told_with(&key, vec![], None), Ok(keys(&[])), "nobody was told yet");

        let all = vec![pager, chat];
        let name = |name| ResourceName::new(name).expect("valid");
        assert_eq!(told_with(&key, all.clone(), Some(&name("pager"))), Ok(both));
        let unclear = told_with(&key, all.clone(), None).expect_err("there are two");
        assert!(unclear.to_string().contains("ack ServiceDown/a --group=pager"), "{unclear}");
        let unknown = told_with(&key, all, Some(&name("boss"))).expect_err("it was not told");
        assert!(unknown.to_string().contains("receiver boss was not notified"), "{unknown}");
    }

    #[test]
    fn of_many_alerts_it_is_told_which_ones_are_left() {
        let done = || Some(Ok(pb::AcknowledgeAlertResponse { index: 7 }));
        let refused = Some(Err(Failure::error("cannot acknowledge B/2: there is none")));
        let keys = ["A/1", "B/2", "C/3"].map(str::to_owned);
        let came: Vec<(String, Sent)> = keys.into_iter().zip([done(), refused, None]).collect();
        let text = page(&came, false).render(Format::Table, false).expect("printable");
        let expected = "1 alert acknowledged: A/1\nundo: holdfast alert ack A/1 --withdraw\n";
        assert_eq!(text, expected);
        let csv = page(&came, false).render(Format::Csv, false).expect("printable");
        assert_eq!(csv, "alert,result\nA/1,done\nB/2,failed\nC/3,unsent\n");
        let failure = failed(came).expect("one failed").to_string();
        assert!(failure.ends_with("there is none\n  failed:  B/2\n  unsent:  C/3"), "{failure}");
        assert_eq!(failed(vec![("A/1".to_owned(), done())]), None);
    }
}

//! `holdfast alert …`: what fires, who takes care of it, and who is told.

mod ack;
pub(crate) mod left_open;
pub(crate) mod name;
mod notifications;
pub(crate) mod route;
pub(crate) mod selector;
mod service_labels;
mod test;

use std::path::{Path, PathBuf};

use holdfast_present::alerts::state;
pub(crate) use holdfast_present::notices::unheard;
use holdfast_wire::pb::v1 as pb;

use self::name::{AlertName, resolve_keys};
use self::selector::AlertSelector;
use crate::client::rpc;
use crate::output::{Cell, Page, Table, fact, json, note, shown};
use crate::session::{Outcome, Session};
use crate::{clock, humanize};

pub(crate) use self::left_open::left_open;

/// Commands of `alert`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// List firing alerts, most severe first.
    List(ListArgs),
    /// Show one alert: what it means, who was notified, and the next step.
    Show(ShowArgs),
    /// Acknowledge alerts, which stops their escalation.
    Ack(ack::Args),
    /// Show who would be notified of an alert with the given labels, and why.
    Route(route::Args),
    /// List undelivered notifications, or retry them.
    Notifications(notifications::Args),
    /// Send a test notification to every receiver of an alert with the given labels.
    Test(test::Args),
    /// Send a test notification to one receiver and show the result.
    TestReceiver(test::ReceiverArgs),
}

/// Arguments of `alert list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Include alerts that resolved within the last 15 minutes.
    #[arg(long)]
    all: bool,
    /// Show only alerts with these labels, such as service=shop,env!=dev; repeatable.
    #[arg(long, short, alias = "selector", value_name = "MATCHERS")]
    label: Vec<AlertSelector>,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `alert show`.
#[derive(Debug, clap::Args)]
pub(crate) struct ShowArgs {
    /// Key of the alert, as shown by `holdfast alert list`, or its service if that is unambiguous.
    #[arg(value_name = "KEY")]
    alert: AlertName,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Reads a label with its value. Errors: how it is written.
pub(crate) fn label(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or("write NAME=VALUE, such as service=shop")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs a command about alerts.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::List(args) => list(args, session).await,
        Args::Show(args) => show(args, session).await,
        Args::Ack(args) => ack::run(args, session).await,
        Args::Route(args) => route::run(&args, session).await,
        Args::Notifications(args) => notifications::run(args, session).await,
        Args::Test(args) => test::run(args, session).await,
        Args::TestReceiver(args) => test::run_one(args, session).await,
    }
}

async fn list(args: ListArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let message = pb::ListAlertsRequest { ended: args.all, ..Default::default() };
    let mut answer =
        rpc!(read(client, "list alerts", args.stale), alerts.list_alerts(message)).await?;
    answer.alerts.retain(|alert| args.label.iter().all(|one| one.selects(alert)));
    let problem = args.label.iter().find_map(AlertSelector::problem);
    if let Some(why) = problem.filter(|_| answer.alerts.is_empty()) {
        note(&format!("warning: --label was compared literally: {why}"));
    }
    session.finish(&list_page(&answer, clock::now().0))
}

fn list_page(answer: &pb::ListAlertsResponse, now: u64) -> Page {
    let mut table = Table::new(["SEVERITY", "ALERT", "FOR", "STATE", "SUMMARY=meaning"])
        .wide(["SINCE", "DECISION"]);
    for alert in &answer.alerts {
        let until = alert.ended_at_ms.unwrap_or(now);
        let state = Cell::new(state(alert, now));
        table.row([
            Cell::severity(&alert.severity),
            alert.key.as_str().into(),
            humanize::since(until, alert.since_ms).into(),
            if alert.ended_at_ms.is_some() { state.with_csv_value("ended") } else { state },
            alert.summary.as_str().into(),
            humanize::moment(alert.since_ms).into(),
            Cell::new(alert.decision),
        ]);
    }
    let page = Page::new(json::of(answer));
    page.table_or_placeholder(table, "no alerts")
}

async fn show(args: ShowArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let key = resolve_keys(&client, &[args.alert], args.stale).await?.remove(0);
    let what = format!("show alert {key}");
    let message = pb::GetAlertRequest { key: key.to_string(), ..Default::default() };
    let answer = rpc!(read(client, what, args.stale), alerts.get_alert(message)).await?;
    let text = described(&answer, clock::now().0);
    session.finish(&Page::line(json::of(&answer), text))
}

/// Everything about one alert, a line for each fact.
fn described(answer: &pb::GetAlertResponse, now: u64) -> String {
    let alert = answer.alert.clone().unwrap_or_default();
    let lasted = humanize::since(alert.ended_at_ms.unwrap_or(now), alert.since_ms);
    let mut facts = vec![
        ("severity", alert.severity.clone()),
        ("since", format!("{}, for {lasted}", humanize::moment(alert.since_ms))),
    ];
    facts.extend(alert.ended_at_ms.map(|at| ("resolved", humanize::moment(at))));
    facts.extend((!alert.reason.is_empty()).then_some(("reason", alert.reason)));
    if let Some(one) = &alert.acknowledged {
        let comment = if one.comment.is_empty() { "" } else { ": " };
        let at = humanize::moment(one.at_ms);
        facts.push(("acked by", format!("{} at {at}{comment}{}", one.by, one.comment)));
    }
    facts.push(("decision", format!("log index {}", alert.decision)));
    facts.extend(alert.causes.iter().map(|cause| ("cause", cause.clone())));
    if alert.unheard {
        let next = "no route matches; create an AlertRoute and test it with holdfast alert route --explain LABELS";
        facts.push(("labels", written(&alert.labels)));
        facts.push(("not sent", next.to_owned()));
    } else if !alert.told_instead.is_empty() {
        facts.push(("not sent", format!("{} is notified instead", alert.told_instead)));
    }
    facts.extend(answer.silences.iter().map(|name| ("silence", name.clone())));
    facts.extend(answer.windows.iter().map(|name| ("window", name.clone())));
    facts.extend(answer.told.iter().map(|one| ("notified", told(one))));
    if answer.told.is_empty() && !alert.unheard {
        let text = if alert.ended_at_ms.is_some() {
            "there is no active notification"
        } else {
            "not sent yet"
        };
        facts.push(("notified", text.to_owned()));
    }
    if let Some(at) = answer.next_notification_ms {
        let is_known = !answer.told.is_empty();
        let why = alert.ended_at_ms.filter(|_| is_known).map_or("", |_| end_waits(alert.flaps));
        let due = format!("next notification at {} at the earliest{why}", humanize::moment(at));
        facts.push(("due", due));
    }
    facts
        .extend((!alert.runbook.is_empty()).then(|| ("runbook", runbook_location(&alert.runbook))));
    facts.push(("next", alert.next_step));
    let mut lines = vec![shown(&format!("{}: {}", alert.key, alert.summary)).into_owned()];
    lines.extend(facts.into_iter().map(fact));
    lines.join("\n")
}

/// Returns the path of a runbook in the installed manual, if the agent has no link to it.
fn runbook_location(runbook: &str) -> String {
    let program = std::env::current_exe().ok();
    let installed = program.and_then(|program| installed_runbook(&program, runbook));
    installed.map_or_else(|| runbook.to_owned(), |path| path.display().to_string())
}

fn installed_runbook(program: &Path, runbook: &str) -> Option<PathBuf> {
    let path = program.parent()?.parent()?.join("share/doc/holdfast").join(runbook);
    path.is_file().then_some(path)
}

/// Why people do not hear at once of the end of an alert that they know.
fn end_waits(flaps: bool) -> &'static str {
    if flaps {
        "; the alert has flapped before, so it must stay resolved first"
    } else {
        "; the resolved notification is sent after the group interval"
    }
}

/// The labels of an alert as `alert route --explain` takes them.
fn written(labels: &[pb::AlertLabel]) -> String {
    let labels = labels.iter().map(|label| format!("{}={}", label.name, label.value));
    labels.collect::<Vec<_>>().join(" ")
}

fn told(one: &pb::ToldReceiver) -> String {
    let first = humanize::moment(one.first_at_ms);
    let last = match one.last_at_ms {
        last if last == one.first_at_ms => String::new(),
        last => format!(", last {}", humanize::moment(last)),
    };
    let missed = if one.reached { "" } else { "; not delivered (holdfast alert notifications)" };
    format!("{} at {first}{last}{missed}", one.receiver)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn alert(key: &str, severity: &str) -> pb::Alert {
        pb::Alert {
            key: key.into(),
            severity: severity.into(),
            summary: "clients get nothing".into(),
            next_step: "holdfast service explain shop".into(),
            since_ms: 1000,
            decision: 812,
            ..pb::Alert::default()
        }
    }

    #[test]
    fn a_runbook_without_a_link_is_found_in_the_installed_manual() {
        let prefix = tempfile::tempdir().expect("a directory");
        let program = prefix.path().join("bin/holdfast");
        let page = prefix.path().join("share/doc/holdfast/docs/runbooks/all-down.md");
        std::fs::create_dir_all(page.parent().expect("a parent")).expect("writable");
        std::fs::write(&page, "").expect("writable");
        assert_eq!(installed_runbook(&program, "docs/runbooks/all-down.md"), Some(page));
        assert_eq!(installed_runbook(&program, "https://wiki.example/all-down.md"), None);
    }

    #[test]
    fn a_list_says_who_takes_care_of_what() {
        let (by, at_ms) = ("ann".into(), 41_000);
        let ann = pb::AlertAcknowledgement { by, at_ms, ..Default::default() };
        let taken = pb::Alert { acknowledged: Some(ann), ..alert("AllDown/shop", "error") };
        let told_instead = "ServiceDown/shop".to_owned();
        let below = pb::Alert { told_instead, ..alert("EndpointDown/shop:e1", "warning") };
        let ended = pb::Alert { ended_at_ms: Some(3000), ..alert("DiskFull/a1", "info") };
        let alerts = vec![alert("ServiceDown/shop", "critical"), taken, below, ended];
        let answer = pb::ListAlertsResponse { alerts, index: 900, ..Default::default() };
        let csv = list_page(&answer, 61_000).render(Format::Csv, false).expect("printable");
        let rows = csv.lines().skip(1).map(|row| row.split(',').take(4).collect::<Vec<_>>());
        let expected = [
            ["critical", "ServiceDown/shop", "1m00s", "firing"],
            ["error", "AllDown/shop", "1m00s", "acknowledged by ann 20.0s ago"],
            ["warning", "EndpointDown/shop:e1", "1m00s", "inhibited by ServiceDown/shop"],
            ["info", "DiskFull/a1", "2.0s", "ended"],
        ];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn an_alert_is_shown_with_who_was_told_and_the_text_of_people_stays_text() {
        let comment = "mine\nnext:     rm -r /".to_owned();
        let taken = pb::AlertAcknowledgement { by: "ann".into(), at_ms: 2000, comment };
        let told = pb::ToldReceiver {
            receiver: "chat".into(),
            first_at_ms: 31_000,
            last_at_ms: 31_000,
            ..Default::default()
        };
        let answer = pb::GetAlertResponse {
            alert: Some(pb::Alert {
                acknowledged: Some(taken),
                causes: vec!["RegionDown/eu".into()],
                runbook: "docs/runbooks/service-down.md".into(),
                reason: "a disk is full\nnext:     rm -r /".into(),
                ..alert("ServiceDown/shop", "critical")
            }),
            told: vec![told],
            windows: vec!["racks".into()],
            next_notification_ms: Some(331_000),
            ..Default::default()
        };
        let expected = [
            "ServiceDown/shop: clients get nothing",
            "severity: critical",
            "since:    1970-01-01T00:00:01.000Z, for 1m00s",
            r"reason:   a disk is full\nnext:     rm -r /",
            r"acked by: ann at 1970-01-01T00:00:02.000Z: mine\nnext:     rm -r /",
            "decision: log index 812",
            "cause:    RegionDown/eu",
            "window:   racks",
            "notified: chat at 1970-01-01T00:00:31.000Z; not delivered (holdfast alert notifications)",
            "due:      next notification at 1970-01-01T00:05:31.000Z at the earliest",
            "runbook:  docs/runbooks/service-down.md",
            "next:     holdfast service explain shop",
        ];
        assert_eq!(described(&answer, 61_000).lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_list_says_what_mutes_an_alert() {
        let (silences, windows) = (vec!["known".into()], vec!["racks".into()]);
        let muted = pb::Alert { silences, windows, ..alert("ServiceDown/shop", "critical") };
        assert_eq!(state(&muted, 0), "silenced by known; muted by window racks");
    }

    #[test]
    fn a_late_end_is_shown_with_its_reason() {
        let due = |flaps, told: &[pb::ToldReceiver]| {
            let fired = alert("AllDown/shop", "error");
            let answer = pb::GetAlertResponse {
                alert: Some(pb::Alert { ended_at_ms: Some(2000), flaps, ..fired }),
                told: told.to_vec(),
                next_notification_ms: Some(302_000),
                ..Default::default()
            };
            let shown = described(&answer, 61_000);
            let line = shown.lines().find(|line| line.starts_with("due:")).expect("it is due");
            line.split_once("at the earliest").expect("it has a time").1.to_owned()
        };
        let told = [pb::ToldReceiver::default()];
        let returned = "; the alert has flapped before, so it must stay resolved first";
        assert_eq!(due(true, &told), returned);
        assert_eq!(
            due(false, &told),
            "; the resolved notification is sent after the group interval"
        );
        assert_eq!(due(true, &[]), "", "nobody waits for it");
    }

    #[test]
    fn an_alert_that_reaches_nobody_is_shown_with_its_labels() {
        let label = |(name, value): (&str, &str)| pb::AlertLabel {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let labels = [("alertname", "ServiceDown"), ("service", "db")].map(label).into();
        let alert = pb::Alert { labels, unheard: true, ..alert("ServiceDown/db", "critical") };
        let answer = pb::GetAlertResponse { alert: Some(alert), ..Default::default() };
        let shown = described(&answer, 61_000);
        assert!(shown.contains("\nlabels:   alertname=ServiceDown service=db\n"), "{shown}");
        assert!(shown.contains("\nnot sent: no route matches; "), "{shown}");
        assert!(!shown.contains("\ntold:"), "{shown}");
    }
}

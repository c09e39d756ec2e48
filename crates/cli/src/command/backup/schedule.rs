//! `holdfast backup list` and `status`: the group's record of its scheduled backups.

use holdfast_diagnose::Finding;
use holdfast_diagnose::backups::{
    decode_ledger, exclude_lost_backups, last_rehearsal, no_schedule_finding, schedule_problems,
};
use holdfast_state::backup::ledger::{BackupLedger, BackupWork};
use holdfast_types::Timestamp;
use holdfast_types::time::{millis, spelled};
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, Tone, fact, json, shown};
use crate::session::{Outcome, Session};
use crate::survey::survey;

/// Arguments of `backup status`.
#[derive(Debug, clap::Args)]
pub(crate) struct StatusArgs {
    /// Exit with code 2 if there is no backup or a problem is found.
    #[arg(long)]
    exit_code: bool,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

async fn fetch(client: &Client, stale: bool) -> Result<pb::GetBackupsResponse, Failure> {
    let message = pb::GetBackupsRequest::default();
    rpc!(read(client, "read the backup history", stale), backups.get_backups(message)).await
}

pub(super) async fn list(args: &StaleArgs, session: &Session) -> Outcome {
    let answer = fetch(&session.client()?, args.stale).await?;
    let (ledger, now) = decode_ledger(&answer)?;
    let titles = ["FILE", "AGE", "BYTES", "AUDIT", "REHEARSAL", "AGENT", "STORE"];
    let mut table = Table::new(titles).wide(["SHA256"]);
    for entry in ledger.entries.iter().rev() {
        table.row([
            Cell::new(&entry.name),
            Cell::new(humanize::since(now.0, entry.taken_at.0)),
            Cell::new(entry.bytes),
            Cell::new(if entry.follows.is_empty() { "whole" } else { "increment" }),
            match entry.passed {
                None => Cell::new("never"),
                Some(true) => Cell::toned("passed", Tone::Good),
                Some(false) => Cell::toned("failed", Tone::Bad),
            },
            Cell::new(&entry.agent),
            Cell::new(&entry.store),
            Cell::new(&entry.sha256),
        ]);
    }
    let entries = answer.ledger.iter().flat_map(|ledger| &ledger.entries);
    let page = Page::new(json!({ "backups": Vec::from_iter(entries.rev().map(json::of)) }));
    session.finish(
        &page.table_or_placeholder(
            table,
            "there is no scheduled backup; see: holdfast backup status",
        ),
    )
}

pub(super) async fn status(args: &StatusArgs, session: &Session) -> Outcome {
    let answer = fetch(&session.client()?, args.stale).await?;
    let (mut ledger, now) = decode_ledger(&answer)?;
    let survey = survey(&session.client()?, false).await.ok();
    let lost = survey.and_then(|survey| exclude_lost_backups(&mut ledger, &survey));
    let schedule_problems: Vec<Finding> =
        lost.into_iter().chain(schedule_problems(&ledger, now)).collect();
    let is_well =
        schedule_problems.is_empty() && ledger.every().is_some() && ledger.newest().is_some();
    let told =
        schedule_problems.iter().map(|it| json!({ "problem": it.text, "next_step": it.next }));
    let mut data = json::of(&answer);
    (data["healthy"], data["problems"]) = (json!(is_well), told.collect());
    let facts = facts(&ledger, now).into_iter().map(fact);
    let warnings =
        schedule_problems.iter().map(|it| format!("{}; {}", shown(&it.text), it.next_step()));
    session.out.page(&facts.fold(Page::new(data), Page::text).warnings(warnings))?;
    Ok(if args.exit_code && !is_well { Exit::Differs } else { Exit::Success })
}

fn facts(ledger: &BackupLedger, now: Timestamp) -> Vec<(&'static str, String)> {
    let mut facts = Vec::new();
    for one in &ledger.schedules {
        let rehearsals = match one.rehearse.is_zero() {
            true => format!("no rehearsals: {}", one.unrehearsed),
            false => format!("a rehearsal every {}", spelled(one.rehearse)),
        };
        let plan = format!("{} to {} every {}", one.agent, one.store, spelled(one.every));
        facts.push(("schedule", format!("{plan}; {rehearsals}")));
    }
    if facts.is_empty() {
        facts.push(("schedule", no_schedule_finding().to_string()));
    }
    let newest = ledger.newest().map(|entry| {
        let age = humanize::since(now.0, entry.taken_at.0);
        let rehearsal =
            if entry.passed.is_none() { "; it has never been test-restored" } else { "" };
        format!("{} in {}, by {} {age} ago{rehearsal}", entry.name, entry.store, entry.agent)
    });
    facts.push(("newest", newest.unwrap_or("none".into())));
    facts.push(("restore", last_rehearsal(ledger, now)));
    match (ledger.claim.as_ref().filter(|claim| claim.until > now), ledger.due(BackupWork::Take)) {
        (Some(claim), _) if claim.work == BackupWork::Take => {
            facts.push(("next", format!("{} is taking a backup now", claim.agent)));
        }
        (_, Some(due)) if due > now => {
            facts.push(("next", format!("in {}", humanize::duration(millis(due.since(now))))));
        }
        (_, Some(_)) => facts.push(("next", "due now".into())),
        (_, None) => {}
    }
    facts
}

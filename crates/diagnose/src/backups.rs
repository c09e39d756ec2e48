//! Scheduled backups and their rehearsals.

use holdfast_client::failure::Failure;
use holdfast_present::events::backups::rehearsed;
use holdfast_present::humanize;
use holdfast_state::backup::ledger::BackupLedger;
use holdfast_types::Timestamp;
use holdfast_types::time::spelled;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::survey::{MAX_ACK_AGE_MS, Survey, needs_join_or_restore};
use crate::{Facts, Finding, Level};

const CHECK: &str = "backups";

/// Checks that a recent backup exists and can be restored.
pub(crate) async fn check(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let decoded = facts.backups().await.and_then(|response| decode_ledger(&response));
    // Other checks report why the cluster cannot be read.
    let Ok((mut ledger, now)) = decoded else { return Vec::new() };
    match exclude_lost_backups(&mut ledger, survey) {
        Some(lost) => [lost].into_iter().chain(schedule_problems(&ledger, now)).collect(),
        None => findings(&ledger, now),
    }
}

fn findings(ledger: &BackupLedger, now: Timestamp) -> Vec<Finding> {
    let note = |text: String, next: Option<String>| Finding { next, ..Finding::ok(CHECK, text) };
    let Some(schedule) = ledger.schedules.first() else {
        return vec![no_schedule_finding()];
    };
    let mut found = schedule_problems(ledger, now);
    if found.is_empty() {
        let Some(newest) = ledger.newest() else {
            let text = "no backup exists yet; the first backup is due";
            return vec![Finding::warning(CHECK, text, "holdfast backup status")];
        };
        let age = humanize::since(now.0, newest.taken_at.0);
        let text = format!("the newest backup is {age} old; {}", last_rehearsal(ledger, now));
        found.push(note(text, ledger.rehearse().is_none().then(|| schedule.unrehearsed.clone())));
    }
    found
}

/// Reports that the cluster has no backup schedule.
pub fn no_schedule_finding() -> Finding {
    let next = "add [backup] to the agents' configuration; backups run only once the cluster has a zone or a service";
    Finding::warning(CHECK, "no backup is scheduled", next)
}

/// Decodes the backup ledger, and returns it with the group's time.
pub fn decode_ledger(
    answer: &pb::GetBackupsResponse,
) -> Result<(BackupLedger, Timestamp), Failure> {
    let ledger = BackupLedger::from_proto(answer.ledger.clone().unwrap_or_default());
    let ledger = ledger.map_err(|error| {
        Failure::error(format!("cannot read the backup history: {error}"))
            .next("use the same release as the agents")
    })?;
    Ok((ledger, Timestamp(answer.now_ms)))
}

/// Describes the result and the age of the last rehearsal.
pub fn last_rehearsal(ledger: &BackupLedger, now: Timestamp) -> String {
    ledger.rehearsed().map_or("no restore test has run yet".into(), |last| {
        format!("{} ago, {}", humanize::since(now.0, last.at.0), rehearsed(&last.to_proto()))
    })
}

/// Removes the backups on lost or wiped hosts. Returns a finding if they include the newest.
pub fn exclude_lost_backups(ledger: &mut BackupLedger, survey: &Survey) -> Option<Finding> {
    let is_present = |name: &str| {
        if survey.unqueried_members().any(|member| member.name == name) {
            return true;
        }
        let member = survey.members.iter().find(|member| member.listed.name == name);
        member.is_some_and(|member| match &member.answer {
            Ok(seen) => !needs_join_or_restore(seen),
            // This client may be unable to reach a host that the leader hears.
            Err(_) => member.listed.last_heard_ms.is_some_and(|ago| ago <= MAX_ACK_AGE_MS),
        })
    };
    let newest = ledger.newest()?.clone();
    let lost = ledger.remove_lost_backups(|agent| !is_present(agent));
    lost.contains(&newest).then(|| Finding {
        level: if ledger.newest().is_none() { Level::Bad } else { Level::Warning },
        check: CHECK,
        text: format!(
            "the last backup does not count: it exists only on {}, which is unavailable",
            newest.agent
        ),
        next: Some(
            "take one now with `holdfast backup create FILE`, and store backups outside the \
               cluster: docs/guides/back-up.md"
                .to_owned(),
        ),
    })
}

/// Returns what is wrong with a schedule; nothing without one.
pub fn schedule_problems(ledger: &BackupLedger, now: Timestamp) -> Vec<Finding> {
    let Some(every) = ledger.every() else { return Vec::new() };
    let backup_runbook = "see docs/runbooks/backup-fails.md";
    let rehearsal_runbook = "see docs/runbooks/rehearsal-failed.md";
    let mut all = Vec::new();
    if ledger.overdue_at().is_some_and(|overdue| overdue <= now) {
        let newest = ledger.newest().map_or("there is none".into(), |newest| {
            format!("the newest is {} old", humanize::since(now.0, newest.taken_at.0))
        });
        let text = format!("a backup is due every {}, and {newest}", spelled(every));
        all.push(Finding::bad(CHECK, text, backup_runbook));
    }
    let failing = ledger.failures.iter();
    all.extend(
        failing
            .map(|it| Finding::warning(CHECK, format!("{}: {}", it.agent, it.why), backup_runbook)),
    );
    if ledger.schedules.iter().any(|schedule| schedule.every != every) {
        let text = format!("the agents disagree on backup.every; {} applies", spelled(every));
        all.push(Finding::warning(CHECK, text, "give all agents the same [backup]"));
    }
    let has_failed = ledger.rehearsed().is_some_and(|last| last.failure.is_some());
    let due = ledger.rehearsed().zip(ledger.rehearse()).map(|(last, interval)| last.at + interval);
    // The first rehearsal follows the first backup.
    let due = due.or(ledger.rehearse().and(ledger.entries.first()).map(|first| first.taken_at));
    let slack = every.saturating_mul(2).max(ledger.lease() * 4);
    if has_failed && ledger.rehearse().is_some() {
        all.push(Finding::bad(CHECK, last_rehearsal(ledger, now), rehearsal_runbook));
    } else if due.is_some_and(|due| due.max(ledger.since) + slack <= now) {
        let text = format!("a restore test is overdue; {}", last_rehearsal(ledger, now));
        all.push(Finding::warning(CHECK, text, rehearsal_runbook));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_state::backup::ledger::{
        BackupEntry, BackupFailure, BackupRehearsal, BackupSchedule,
    };

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn at(hour: u32) -> Timestamp {
        Timestamp(1_800_000_000_000) + HOUR * hour
    }

    /// Backups are due each hour, rehearsals each day. There are two: of hour 0, and of `newest`.
    fn ledger(newest: u32) -> BackupLedger {
        let entry = |hour| BackupEntry {
            name: "b".into(),
            store: "/b".into(),
            agent: "a1".into(),
            taken_at: at(hour),
            index: 1,
            bytes: 1,
            sha256: String::new(),
            state_hash: String::new(),
            audit_length: 1,
            audit_hash: String::new(),
            follows: String::new(),
            passed: None,
        };
        let schedule = BackupSchedule {
            agent: "a1".into(),
            store: "/b".into(),
            every: HOUR,
            rehearse: HOUR * 24,
            unrehearsed: String::new(),
        };
        let entries = vec![entry(0), entry(newest)];
        BackupLedger { schedules: vec![schedule], entries, ..BackupLedger::default() }
    }

    fn first(ledger: &BackupLedger, hour: u32, level: Level, said: &str) {
        let found = findings(ledger, at(hour)).remove(0);
        assert!(found.level == level && found.text.contains(said), "{found:?}");
    }

    #[test]
    fn missing_late_and_failed_backups_are_reported() {
        first(&BackupLedger::default(), 0, Level::Warning, "no backup is scheduled");
        first(&ledger(0), 1, Level::Ok, "no restore test has run yet");
        first(&ledger(0), 3, Level::Bad, "the newest is 3h");
        first(&ledger(3), 3, Level::Warning, "a restore test is overdue");
        let failure = BackupFailure { agent: "a1".into(), at: at(1), why: "it is full".into() };
        first(&BackupLedger { failures: vec![failure], ..ledger(0) }, 1, Level::Warning, "full");
        let rehearsed = |failure: Option<&str>| {
            let rehearsal = BackupRehearsal {
                agent: "a1".into(),
                name: "b".into(),
                at: at(0),
                took: Duration::from_millis(5),
                records: 2,
                secrets: 1,
                failure: failure.map(Into::into),
            };
            BackupLedger { rehearsal: Some(rehearsal), ..ledger(3) }
        };
        first(&rehearsed(None), 3, Level::Ok, "2 audit records and 1 secret");
        first(&rehearsed(Some("it is altered")), 3, Level::Bad, "could not restore b");
    }
}

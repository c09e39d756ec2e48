//! Arbitrary commands and events of scheduled backups.

use holdfast_state::backup::ledger::{
    BackupEntry, BackupFailure, BackupNews, BackupRehearsal, BackupReport, BackupSchedule,
    BackupWork,
};

use super::*;

fn backup_entry() -> impl Strategy<Value = BackupEntry> {
    let parts = (proptest::array::uniform7(text()), stamp(), any::<([u64; 3], Option<bool>)>());
    parts.prop_map(|(texts, taken_at, ([index, bytes, audit_length], passed))| {
        let [name, store, agent, sha256, state_hash, audit_hash, follows] = texts;
        BackupEntry {
            name,
            store,
            agent,
            taken_at,
            index,
            bytes,
            sha256,
            state_hash,
            audit_length,
            audit_hash,
            follows,
            passed,
        }
    })
}

fn backup_rehearsal() -> impl Strategy<Value = BackupRehearsal> {
    let parts = (text(), text(), stamp(), ms(), any::<(u64, u64)>(), of(text()));
    parts.prop_map(|(agent, name, at, took, (records, secrets), failure)| BackupRehearsal {
        agent,
        name,
        at,
        took,
        records,
        secrets,
        failure,
    })
}

pub(super) fn backup_command() -> impl Strategy<Value = Command> {
    let schedule = (text(), text(), ms(), ms(), text()).prop_map(
        |(agent, store, every, rehearse, unrehearsed)| BackupSchedule {
            agent,
            store,
            every,
            rehearse,
            unrehearsed,
        },
    );
    let ended = (of(backup_entry().prop_map(Box::new)), vec(text(), 0..3), text())
        .prop_map(|(taken, deleted, problem)| BackupReport::Ended { taken, deleted, problem });
    let report = prop_oneof![
        of(schedule).prop_map(BackupReport::Plan).boxed(),
        Just(BackupReport::Claim(BackupWork::Take)),
        Just(BackupReport::Claim(BackupWork::Rehearse)),
        any::<u64>().prop_map(BackupReport::Renew),
        ended.boxed(),
        backup_rehearsal().prop_map(BackupReport::Rehearsed).boxed(),
    ];
    (0..4_u64, report)
        .prop_map(|(agent, report)| Command::ReportBackup { agent: AgentId(agent), report })
}

pub(super) fn backup_event() -> impl Strategy<Value = Event> {
    let failure =
        (text(), stamp(), text()).prop_map(|(agent, at, why)| BackupFailure { agent, at, why });
    let news = prop_oneof![
        backup_entry().prop_map(BackupNews::Taken).boxed(),
        failure.prop_map(BackupNews::Failed),
        vec(text(), 0..3).prop_map(BackupNews::Deleted),
        backup_rehearsal().prop_map(BackupNews::Rehearsed).boxed(),
    ];
    news.prop_map(|news| Event::Backup(Box::new(news)))
}

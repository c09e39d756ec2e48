//! Turns, records and alerts of scheduled backups.

use core::time::Duration;

use holdfast_types::id::GroupId;

use super::*;
use crate::log::command::{Actor, Command};
use crate::testing::StateDriver;

const HOUR: u64 = 3600;
/// The beginning of a period, in seconds.
const BEGIN: u64 = 500_000 * HOUR;

/// A group of the agents `a1` and `a2`, which plan a backup each hour and a rehearsal each day.
struct Site {
    state: State,
    kinds: Vec<&'static str>,
}

impl Site {
    fn new() -> Self {
        let mut site = Self { state: State::new(GroupId(1)), kinds: Vec::new() };
        assert!(site.apply(0, Command::RaiseLogicVersion { version: State::LOGIC_VERSION }));
        for id in [1, 2] {
            let name = format!("a{id}").parse().expect("a name");
            let region = "eu".parse().expect("a name");
            let admit = Command::AdmitAgent { id: AgentId(id), name, region, observer: false };
            assert!(site.apply(0, admit));
            let schedule = BackupSchedule {
                agent: String::new(),
                store: "/b".into(),
                every: Duration::from_secs(HOUR),
                rehearse: Duration::from_secs(24 * HOUR),
                unrehearsed: String::new(),
            };
            assert!(site.says(0, id, BackupReport::Plan(Some(schedule))));
        }
        site
    }

    fn apply(&mut self, second: u64, command: Command) -> bool {
        let applied = self.state.apply_next(at(second), Actor::system(), command);
        let kinds = applied.records.iter().map(|record| record.content.event.kind());
        self.kinds.extend(kinds.filter(|kind| kind.starts_with("backup.")));
        applied.outcome.result.is_ok()
    }

    fn says(&mut self, second: u64, agent: u64, report: BackupReport) -> bool {
        self.apply(second, Command::ReportBackup { agent: AgentId(agent), report })
    }

    fn claims(&mut self, second: u64, agent: u64) -> bool {
        self.says(second, agent, BackupReport::Claim(BackupWork::Take))
    }

    fn takes(&mut self, second: u64, agent: u64) {
        assert!(self.claims(second, agent));
        assert!(self.says(second, agent, taken(second)));
    }

    fn fails(&mut self, second: u64, agent: u64) {
        assert!(self.claims(second, agent));
        let report =
            BackupReport::Ended { taken: None, deleted: [].into(), problem: "full".into() };
        assert!(self.says(second, agent, report));
    }

    /// Returns whether the rehearsal was due.
    fn rehearses(&mut self, second: u64, failure: Option<&str>) -> bool {
        let rehearsal = BackupRehearsal {
            agent: String::new(),
            name: self.state.data.backups.newest().map(|it| it.name.clone()).unwrap_or_default(),
            at: Timestamp(0),
            took: Duration::ZERO,
            records: 1,
            secrets: 0,
            failure: failure.map(Into::into),
        };
        self.says(second, 1, BackupReport::Claim(BackupWork::Rehearse))
            && self.says(second, 1, BackupReport::Rehearsed(rehearsal))
    }

    fn firing(&self) -> Vec<&str> {
        let firing = self.state.data.alerts.iter().filter(|(_, alert)| alert.is_firing());
        firing.map(|(key, _)| key.as_str()).collect()
    }
}

fn at(second: u64) -> Timestamp {
    Timestamp((BEGIN + second) * 1000)
}

fn taken(second: u64) -> BackupReport {
    let entry = BackupEntry {
        name: format!("b{second}"),
        store: "/b".into(),
        agent: String::new(),
        taken_at: at(second),
        index: 1,
        bytes: 1,
        sha256: String::new(),
        state_hash: String::new(),
        audit_length: 1,
        audit_hash: String::new(),
        follows: String::new(),
        passed: Some(true),
    };
    BackupReport::Ended { taken: Some(entry.into()), deleted: [].into(), problem: String::new() }
}

fn key(family: AlertFamily, subject: &str) -> String {
    AlertKey::new(family.label(), subject).as_str().into()
}

#[test]
fn a_period_has_one_backup_whoever_asks() {
    let mut site = Site::new();
    assert!(site.claims(10, 1) && !site.claims(11, 2), "one agent has the turn");
    assert!(site.says(12, 1, taken(10)) && site.says(13, 1, taken(10)));
    assert!(!site.claims(14, 1) && !site.claims(HOUR - 1, 2));
    site.takes(HOUR, 2);
    assert_eq!(site.kinds, ["backup.taken"; 2]);
    assert_eq!(site.state.data.backups.newest().map(|it| it.passed), Some(None));
}

#[test]
fn a_claim_holds_while_it_is_renewed_and_a_late_file_is_recorded() {
    let mut site = Site::new();
    assert!(site.claims(0, 1));
    let number = site.state.index();
    assert!(site.says(50, 1, BackupReport::Renew(number)) && !site.claims(109, 2));
    assert!(site.claims(110, 2) && !site.says(111, 1, BackupReport::Renew(number)));
    assert!(site.says(112, 1, taken(0)));
    let ledger = &site.state.data.backups;
    assert_eq!(ledger.claim.as_ref().map(|claim| claim.agent.as_str()), Some("a2"));
    assert_eq!(ledger.entries.len(), 1);
}

#[test]
fn a_failing_agent_has_an_alert_until_it_succeeds_or_is_removed() {
    let mut site = Site::new();
    site.fails(0, 1);
    site.fails(60, 1);
    site.takes(70, 2);
    assert_eq!(site.kinds, ["backup.failed", "backup.taken"]);
    assert_eq!(site.firing(), [key(AlertFamily::BackupFails, "a1")]);
    site.takes(HOUR, 1);
    assert!(site.firing().is_empty());
    site.fails(2 * HOUR, 2);
    assert!(site.apply(2 * HOUR, Command::RemoveAgent { id: AgentId(2) }));
    assert!(site.apply(2 * HOUR + 1, Command::AdvanceTime));
    assert!(site.firing().is_empty() && site.state.data.backups.schedules.len() == 1);
}

#[test]
fn a_backup_is_overdue_after_two_periods_without_any_report() {
    let mut site = Site::new();
    site.takes(0, 1);
    assert_eq!(site.state.next_deadline().map(|due| due.at), Some(at(2 * HOUR + 10)));
    assert!(site.apply(2 * HOUR + 9, Command::AdvanceTime) && site.firing().is_empty());
    assert!(site.apply(2 * HOUR + 10, Command::AdvanceTime));
    assert_eq!(site.firing(), [key(AlertFamily::BackupOverdue, "cluster")]);
    assert!(site.state.next_deadline().is_none_or(|due| due.at > at(2 * HOUR + 10)));
    site.takes(3 * HOUR, 2);
    assert!(site.firing().is_empty());
}

#[test]
fn after_a_failed_rehearsal_the_next_backup_is_rehearsed_at_once() {
    let mut site = Site::new();
    assert!(!site.rehearses(0, None), "there is no backup");
    site.takes(0, 1);
    assert!(site.rehearses(1, Some("altered")) && !site.rehearses(2, None));
    assert_eq!(site.firing(), [key(AlertFamily::RehearsalFailed, "cluster")]);
    site.takes(HOUR, 1);
    assert!(site.rehearses(HOUR, None) && site.firing().is_empty());
    site.takes(2 * HOUR, 1);
    assert!(!site.rehearses(25 * HOUR - 1, None));
    let passed: Vec<_> = site.state.data.backups.entries.iter().map(|it| it.passed).collect();
    assert_eq!(passed, [Some(false), Some(true), None]);
    assert!(site.rehearses(25 * HOUR, None));
}

#[test]
fn the_record_is_bounded() {
    let mut site = Site::new();
    (0..110).for_each(|hour| site.takes(hour * HOUR, 1));
    assert_eq!(site.state.data.backups.entries.len(), BackupLedger::MOST_ENTRIES);
}

#[test]
fn a_backup_on_a_removed_host_is_taken_again() {
    let mut site = Site::new();
    site.takes(5 * HOUR, 1);
    assert!(!site.claims(5 * HOUR + 1, 2));
    assert!(site.apply(5 * HOUR + 2, Command::RemoveAgent { id: AgentId(1) }));
    assert!(site.claims(5 * HOUR + 3, 2));
    assert_eq!(site.state.data.backups.newest(), None);
    assert!(site.firing().is_empty());
}

#[test]
fn backups_in_shared_stores_outlive_their_host() {
    let mut site = Site::new();
    site.takes(0, 1);
    site.takes(HOUR, 2);
    for (store, follows, lost) in
        [("/b", "", 1), ("/b", "b0", 0), ("s3://b", "", 0), ("command put", "", 0)]
    {
        let mut ledger = BackupLedger::clone(&site.state.data.backups);
        ledger.entries[0].store = store.into();
        ledger.entries[1].follows = follows.into();
        assert_eq!(
            ledger.remove_lost_backups(|agent| agent == "a1").len(),
            lost,
            "{store} {follows}"
        );
    }
}

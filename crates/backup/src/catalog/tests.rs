//! Names of backups, and what keeping deletes.

use holdfast_state::backup::ledger::BackupRehearsal;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

fn shelf() -> BackupCatalog {
    BackupCatalog::new("prod", Timestamp(7), 0)
}

fn at(hour: u64) -> Timestamp {
    Timestamp(1_798_243_200_000 + hour * 3_600_000)
}

/// A record of backups that were taken each hour; `w` is a whole one, and `i` follows the last.
fn ledger(kinds: &str) -> BackupLedger {
    let mut entries: Vec<BackupEntry> = Vec::new();
    for (hour, kind) in (0..).zip(kinds.chars()) {
        let follows = entries.last().filter(|_| kind == 'i').map(|last| last.name.clone());
        entries.push(BackupEntry {
            name: shelf().name(at(hour), hour, follows.as_deref()),
            store: String::new(),
            agent: String::new(),
            taken_at: at(hour),
            index: hour,
            bytes: 1,
            sha256: String::new(),
            state_hash: String::new(),
            audit_length: 1,
            audit_hash: String::new(),
            follows: follows.unwrap_or_default(),
            passed: None,
        });
    }
    BackupLedger { entries, ..BackupLedger::default() }
}

fn files(ledger: &BackupLedger) -> Vec<StoredFile> {
    ledger.entries.iter().map(|entry| StoredFile { name: entry.name.clone(), size: 1 }).collect()
}

/// The hours of the backups that are deleted at hour 10.
fn deleted(files: &[StoredFile], ledger: &BackupLedger, newest: usize, hours: u32) -> Vec<u64> {
    let rules = KeepingRules { newest, younger_than: HOUR * hours };
    let names = shelf().surplus(files, ledger, (rules, at(10)));
    names.iter().map(|name| shelf().label(name).expect("it is ours").number).collect()
}

#[test]
fn a_name_says_the_cluster_the_time_and_what_it_follows() {
    let (shelf, mark) = (shelf(), shelf().mark);
    let whole = shelf.name(at(9), 12, None);
    assert_eq!(whole, format!("prod-20261226T090000Z-{mark}-12.backup"));
    let next = shelf.name(at(10), 20, Some(&whole));
    assert_eq!(shelf.label(&next), Some(Label { at: at(10), number: 20, follows: Some(12) }));
    let odd = BackupCatalog::new("../größe eu-1", Timestamp(7), 0);
    assert!(odd.prefix() == "___gr__e_eu-1-" && odd.has(&odd.name(at(0), 1, None)));
}

#[test]
fn a_backup_stays_if_its_number_or_its_age_keeps_it() {
    let ledger = ledger("wwwwww");
    let files = files(&ledger);
    assert_eq!(deleted(&files, &ledger, 2, 0), [3, 2, 1, 0]);
    assert_eq!(deleted(&files, &ledger, 2, 9), [1, 0]);
    assert_eq!(deleted(&files, &ledger, 1, 1), [4, 3, 2, 1, 0], "the newest stays at any age");
    assert!(deleted(&files, &ledger, 0, 0).is_empty());
}

#[test]
fn what_a_kept_backup_follows_stays() {
    let ledger = ledger("wiwiiw");
    assert_eq!(deleted(&files(&ledger), &ledger, 2, 0), [1, 0]);
    assert_eq!(deleted(&files(&ledger), &ledger, 1, 0), [4, 3, 2, 1, 0]);
}

#[test]
fn the_newest_good_backup_and_the_last_proven_one_stay() {
    let mut ledger = ledger("wiwwww");
    let files = files(&ledger);
    ledger.proven = Some(BackupRehearsal {
        agent: String::new(),
        name: ledger.entries[1].name.clone(),
        at: at(1),
        took: Duration::ZERO,
        records: 1,
        secrets: 0,
        failure: None,
    });
    // The newest file has no entry, and the one before it is bad.
    ledger.entries.pop();
    ledger.entries[4].passed = Some(false);
    assert_eq!(deleted(&files, &ledger, 1, 0), [4, 2]);
}

#[test]
fn files_of_others_are_neither_deleted_nor_counted() {
    let ledger = ledger("ww");
    let mut files = files(&ledger);
    let own = shelf().name(at(5), 5, None);
    let others = [("prod", 8, 0), ("prod", 7, 1), ("prod-eu", 7, 0)];
    let others = others.map(|(name, origin, generation)| {
        BackupCatalog::new(name, Timestamp(origin), generation).name(at(6), 6, None)
    });
    let alike = [format!("{own}.bak"), own.replace("-5.", "-5-copy."), "prod-notes.backup".into()];
    files.extend(others.into_iter().chain(alike).map(|name| StoredFile { name, size: 1 }));
    assert_eq!(deleted(&files, &ledger, 1, 0), [0]);
}

#[test]
fn a_backup_follows_only_a_series_that_is_complete_sound_and_short() {
    let mut ledger = ledger("wwii");
    let before = |ledger: &BackupLedger, most, missing| {
        shelf().predecessor(ledger, most, |entry| entry.index != missing).map(|entry| entry.index)
    };
    assert_eq!(before(&ledger, 3, 9), Some(3));
    assert_eq!(before(&ledger, 2, 9), None);
    assert_eq!(before(&ledger, 3, 3), Some(2), "the newest is in another agent's directory");
    assert_eq!(before(&ledger, 3, 1), None);
    let recovered = BackupCatalog::new("prod", Timestamp(7), 1);
    assert_eq!(recovered.predecessor(&ledger, 3, |_| true), None);
    ledger.entries[2].passed = Some(false);
    assert_eq!(before(&ledger, 3, 9), None);
}

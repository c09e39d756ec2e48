//! A store that no longer holds what it had stored is noticed; a crash and a new store are not.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::open::{copy_files, filled_directory};
use super::*;
use crate::{AuditStore as _, Scrubbed};

fn started(path: &Path) -> AuditLog {
    AuditLog::open(path, &Config { has_run: true, ..Config::default() }).expect("opens").0
}

fn ranges(log: &AuditLog) -> Vec<(u64, Option<u64>)> {
    log.alterations().iter().map(|one| (one.first, one.last)).collect()
}

fn scrubbed(log: &AuditLog) -> Scrubbed {
    let mut before = Head::EMPTY;
    loop {
        match log.scrub(before) {
            Scrubbed::Reached(head) => before = head,
            end => return end,
        }
    }
}

#[tokio::test]
async fn neither_a_new_store_nor_a_crash_is_an_alteration() {
    let (dir, path) = filled_directory(40).await;
    let behind = fs::read(path.join("reached")).expect("it has a witness");
    let log = started(&path);
    log.append(chain(90), 180).await.expect("appends");
    log.settle().await.expect("settles");
    let newest = fs::read(path.join("reached")).expect("it has a witness");
    let torn = [&newest[..7], &[0xff], &newest[8..]].concat();
    for (number, witness) in [newest, behind, torn, Vec::new()].iter().enumerate() {
        let killed = dir.path().join(format!("killed-{number}"));
        copy_files(&path, &killed);
        fs::write(killed.join("reached"), witness).expect("writes");
        let revived = started(&killed);
        assert_eq!((ranges(&revived), scrubbed(&revived)), (vec![], Scrubbed::Whole), "{number}");
    }
    assert_eq!(ranges(&log), []);
}

#[tokio::test]
async fn no_changed_byte_costs_a_record_without_a_word() {
    let (dir, path) = filled_directory(40).await;
    for count in [80, 120] {
        let log = started(&path);
        log.append(chain(count), 2 * count).await.expect("appends");
        log.settle().await.expect("settles");
    }
    let file = fs::read(path.join("db")).expect("reads");
    let used: Vec<usize> = (0..file.len()).filter(|place| file[*place] != 0).collect();
    let mut told = 0;
    for place in used.iter().step_by(used.len() / 24) {
        let copy = dir.path().join(format!("changed-{place}"));
        copy_files(&path, &copy);
        let mut changed = file.clone();
        changed[*place] ^= 0x10;
        fs::write(copy.join("db"), changed).expect("writes");
        let log = started(&copy);
        let is_whole = log.read(1..=120, usize::MAX).is_ok_and(|read| read == chain(120));
        let is_told = !ranges(&log).is_empty() || matches!(scrubbed(&log), Scrubbed::Found(_));
        assert_eq!(is_told, !is_whole, "byte {place}: {:?}", log.alterations());
        told += usize::from(is_told);
    }
    assert!(told > 0, "no byte mattered");
}

#[tokio::test]
async fn an_older_store_in_its_place_is_told_once_with_the_records_that_it_lacks() {
    let (dir, path) = filled_directory(40).await;
    let older = dir.path().join("older");
    copy_files(&path, &older);
    let log = started(&path);
    log.append(chain(90), 180).await.expect("appends");
    log.settle().await.expect("settles");
    drop(log);
    fs::copy(path.join("reached"), older.join("reached")).expect("copies");
    assert_eq!(ranges(&started(&older)), [(41, Some(90))]);
    let log = started(&older);
    assert_eq!(ranges(&log), [(41, Some(90))], "it waits over a restart");
    log.note_told(&log.alterations()[0], Timestamp(7));
    drop(log);
    let told: Vec<_> = started(&older).alterations().iter().map(|one| one.told_at).collect();
    assert_eq!(told, [Some(Timestamp(7))]);
}

#[tokio::test]
async fn a_store_that_is_set_aside_or_gone_is_told() {
    let (_dir, path) = filled_directory(40).await;
    started(&path).distrust("most have another chain");
    let log = started(&path);
    assert_eq!(ranges(&log), [(1, Some(40))]);
    assert!(log.alterations()[0].reason.contains("most have another chain"));
    drop(log);
    fs::rename(&path, path.with_file_name("taken")).expect("moves");
    assert_eq!(ranges(&started(&path)), [(1, Some(40)), (1, None)]);
}

#[tokio::test]
async fn a_scrub_finds_an_old_record_that_was_changed_or_removed() {
    let (store, log) = filled(50).await;
    let first = |log: &AuditLog| match scrubbed(log) {
        Scrubbed::Found(found) => Some(found.first),
        _ => None,
    };
    assert_eq!(scrubbed(&log), Scrubbed::Whole);
    store.remove(33..=33).expect("removes");
    assert_eq!(first(&log), Some(33));
    let mut bytes = chain(17)[16].as_bytes().to_vec();
    bytes[40] ^= 1;
    let mark = store.mark().expect("reads").expect("it has one");
    store.write(&BTreeMap::from([(17, bytes)]), &mark).expect("writes");
    assert_eq!(first(&log), Some(17));
}

#[tokio::test]
async fn records_that_are_awaited_are_no_alteration() {
    let (_, log) = filled(10).await;
    log.set_head(head_of(&chain(50)), 100).await.expect("announces");
    assert_eq!(scrubbed(&log), Scrubbed::Postponed);
}

#[tokio::test]
async fn records_that_a_restored_backup_lacked_are_no_alteration_and_leave_no_tree() {
    let ((_, log), records) = (filled(0).await, chain(50));
    log.set_head(records[19].head(), 40).await.expect("announces");
    log.rebase(records[19].head()).await.expect("writes");
    log.append(records[20..].to_vec(), 100).await.expect("appends");
    assert_eq!(scrubbed(&log), Scrubbed::Whole);
    assert!(matches!(log.tree_head(50), Err(crate::TreeError::Headless(20))));
}

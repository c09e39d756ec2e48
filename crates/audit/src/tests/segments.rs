//! Segments, which hold eight sequence numbers each in tests.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use holdfast_state::audit::retention::{Pruning, RetentionClass};
use holdfast_types::stored::LOGIC_VERSION;

use super::*;
use crate::{AuditStore, OpenError, ScanOrder, Scrubbed, SledStore};

fn open(path: &Path, version: u32) -> AuditLog {
    let (log, opened) = AuditLog::open(path, &Config::default()).expect("opens");
    assert_eq!(opened.repaired, None);
    log.set_logic_version(version);
    log
}

async fn written(path: &Path, version: u32, records: Vec<Record>) -> AuditLog {
    let log = open(path, version);
    log.append(records, 1).await.expect("appends");
    log.settle().await.expect("settles");
    log
}

fn segments(path: &Path) -> Vec<u64> {
    (0..100).filter(|first| path.join(format!("segments/{first:012}")).exists()).collect()
}

fn puts(keys: impl IntoIterator<Item = u64>) -> BTreeMap<u64, Vec<u8>> {
    keys.into_iter().map(|key| (key, key.to_be_bytes().to_vec())).collect()
}

/// Returns the first nine keys of a scan.
fn scanned(store: &dyn AuditStore, range: RangeInclusive<u64>, order: ScanOrder) -> Vec<u64> {
    let mut keys = Vec::new();
    let scan = store.scan(range, order, &mut |key, bytes| {
        assert_eq!(bytes, key.to_be_bytes());
        keys.push(key);
        if keys.len() < 9 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    scan.expect("scans");
    keys
}

#[test]
fn the_root_and_its_segments_act_as_one_map() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, model) = (SledStore::open(dir.path(), 1 << 20).expect("opens"), MemoryStore::new());
    for one in [&store as &dyn AuditStore, &model] {
        one.write(&puts([1, 2, 26]), b"old").expect("writes");
        one.allow_segments();
        one.write(&puts(3..=37), b"new").expect("writes");
        one.remove(22..=25).and_then(|()| one.sync()).expect("removes");
    }
    store.reopen().expect("opens again");
    assert_eq!(segments(dir.path()), [8, 16, 32], "the root keeps the range of 26");
    assert_eq!(store.mark().expect("reads"), Some(b"new".to_vec()));
    for low in 0..42 {
        assert_eq!(store.get(low).expect("reads"), model.get(low).expect("reads"));
        for high in (low..42).chain([u64::MAX]) {
            for order in [ScanOrder::Ascending, ScanOrder::Descending] {
                assert_eq!(scanned(&store, low..=high, order), scanned(&model, low..=high, order));
            }
        }
    }
}

#[test]
fn idle_segments_are_closed_and_one_in_use_is_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = SledStore::open(dir.path(), 1 << 20).expect("opens");
    store.allow_segments();
    store.write(&puts(1..=50), b"mark").expect("writes");
    let is_locked = |first: &u64| {
        let file = File::open(dir.path().join(format!("segments/{first:012}/db")));
        file.expect("it exists").try_lock().is_err()
    };
    let read_and_list = |keys: &[u64]| -> Vec<u64> {
        assert!(keys.iter().all(|key| store.get(*key).expect("reads").is_some()));
        segments(dir.path()).into_iter().filter(is_locked).collect()
    };
    let scan = store.scan(8..=8, ScanOrder::Ascending, &mut |_, _| {
        assert_eq!(read_and_list(&[16, 24, 32, 40]), [8, 32, 40, 48]);
        assert_eq!(read_and_list(&[9]), [8, 40, 48]);
        ControlFlow::Continue(())
    });
    scan.expect("scans");
    assert_eq!(read_and_list(&[16, 24]), [16, 24, 48]);
}

#[tokio::test]
async fn the_released_layout_stays_until_version_18_and_is_then_continued() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("audit");
    drop(written(&path, 17, chain(20)).await);
    assert!(!path.join("segments").exists());
    assert_eq!(SledStore::open(&path, 1 << 20).expect("opens").tree().len(), 20);
    drop(written(&path, 18, chain(30)).await);
    // What a crash leaves while a segment is created.
    fs::create_dir(path.join("segments/new")).expect("creates");
    fs::write(path.join("segments/new/conf"), "half a configuration").expect("writes");
    // A restarted agent replays its log from an older version.
    let log = written(&path, 1, chain(40)).await;
    assert_eq!(segments(&path), [24, 32, 40]);
    assert_eq!(log.read(1..=40, usize::MAX).expect("reads"), chain(40));
    assert!(log.alterations().is_empty());
}

#[tokio::test]
async fn a_pruning_that_a_crash_cut_between_two_segments_is_finished() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, records) = (dir.path().join("audit"), chain(30));
    let (pruning, stubs) = Pruning::of(1, RetentionClass::Audit, &records[4..20]);
    let last = Content { event: Event::AuditPruned(pruning), ..content(31) };
    let last = Record::after(&head_of(&records), last, LOGIC_VERSION);
    let log = written(&path, 18, records).await;
    let done = stubs.iter().filter(|stub| stub.sequence >= 16).chain([&last]);
    let done: BTreeMap<_, _> = done.map(|one| (one.sequence, one.as_bytes().to_vec())).collect();
    log.store().write(&done, &log.position().encode()).expect("writes");
    drop(log);
    let verified = open(&path, 18).verify(1..=u64::MAX, Some(last.head())).expect("walks");
    assert!(verified.is_ok());
    assert_eq!(verified.pruned, 16);
}

#[tokio::test]
async fn a_lost_segment_is_found_and_the_others_are_salvaged() {
    for is_removed in [false, true] {
        let dir = tempfile::tempdir().expect("a directory");
        let (path, records) = (dir.path().join("audit"), chain(30));
        drop(written(&path, 18, records.clone()).await);
        let lost = path.join("segments/000000000016");
        fs::remove_dir_all(&lost).expect("removes");
        if !is_removed {
            fs::create_dir(&lost).and_then(|()| fs::write(lost.join("begun"), "")).expect("writes");
        }
        let config = Config { tail_check: 2, ..Config::default() };
        let (log, _) = AuditLog::open(&path, &config).expect("opens");
        let scrubbed = log.scrub(head_of(&records[..15]));
        assert!(matches!(&scrubbed, Scrubbed::Found(found) if found.first == 16), "{scrubbed:?}");
        drop(log);
        let (log, opened) = AuditLog::open(&path, &Config::default()).expect("opens");
        assert!(opened.repaired.is_some());
        assert_eq!(log.set_aside(1), records[..15]);
        assert_eq!(log.set_aside(24), records[23..]);
    }
}

#[tokio::test]
async fn segments_behind_a_root_that_lost_writes_are_kept() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, records) = (dir.path().join("audit"), chain(30));
    let early = written(&path, 18, chain(5)).await.position().encode();
    let log = written(&path, 18, records.clone()).await;
    log.store().remove(6..=7).expect("removes");
    log.store().write(&BTreeMap::new(), &early).and_then(|()| log.store().sync()).expect("writes");
    drop(log);
    let (log, opened) = AuditLog::open(&path, &Config::default()).expect("opens");
    assert!(opened.repaired.is_some());
    assert_eq!(log.set_aside(8), records[7..]);
}

#[tokio::test]
async fn a_segment_that_the_system_cannot_open_is_no_damage() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, away) = (dir.path().join("audit"), dir.path().join("away"));
    drop(written(&path, 18, chain(30)).await);
    for first in [16, 24] {
        let db = path.join(format!("segments/{first:012}/db"));
        fs::rename(&db, &away).and_then(|()| fs::create_dir(&db)).expect("replaces");
        let error = AuditLog::open(&path, &Config::default()).expect_err("it is refused");
        assert!(matches!(error, OpenError::Unusable { .. }), "{error}");
        fs::remove_dir(&db).and_then(|()| fs::rename(&away, &db)).expect("puts back");
    }
    assert_eq!(open(&path, 18).head().length, 30);
}

/// Returns the content of all files below `path`.
fn on_disk(path: &Path) -> Vec<u8> {
    let Ok(entries) = fs::read_dir(path) else { return fs::read(path).unwrap_or_default() };
    entries.flatten().map(|entry| on_disk(&entry.path())).collect::<Vec<_>>().concat()
}

/// Returns a store of the keys 1 to 30, in which 8 to 15 were overwritten.
fn overwritten(path: &Path) -> SledStore {
    let store = SledStore::open(path, 1 << 20).expect("opens");
    store.allow_segments();
    store.enable_record_packing();
    store
        .write(&(8..16).map(|key| (key, b"personal".to_vec())).collect(), b"mark")
        .expect("writes");
    store.write(&puts(1..=30), b"mark").and_then(|()| store.sync()).expect("writes");
    store
}

#[test]
fn compaction_frees_the_space_and_deletes_the_content_of_overwritten_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = overwritten(dir.path());
    let large = (8..16).map(|key| (key, b"personal".repeat(40_000))).collect();
    store.write(&large, b"mark").expect("writes");
    let has_content = |bytes: &[u8]| bytes.windows(8).any(|part| part == b"personal");
    let before = on_disk(dir.path());
    assert!(has_content(&before));
    store.write(&puts(8..16), b"mark").expect("writes");
    store.reopen().expect("a restart does not forget what is due");
    assert_eq!([store.compact(0), store.compact(0)], [Some(8), None]);
    let after = on_disk(dir.path());
    assert!(!has_content(&after));
    assert!(after.len() < before.len(), "{} bytes, {} before", after.len(), before.len());
    store.reopen().expect("opens again");
    assert_eq!(scanned(&store, 8..=30, ScanOrder::Ascending), Vec::from_iter(8..=16));
}

#[test]
fn compaction_leaves_a_segment_that_is_in_use_or_lacks_a_record() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = overwritten(dir.path());
    let scan = store.scan(8..=8, ScanOrder::Ascending, &mut |_, _| {
        assert_eq!([store.compact(0), store.compact(8)], [Some(8), None]);
        ControlFlow::Continue(())
    });
    scan.and_then(|()| store.remove(12..=12)).expect("scans and removes");
    assert_eq!(store.compact(0), Some(8));
    assert!(!dir.path().join("segments/compacting").exists());
    store.write(&puts([12]), b"mark").expect("writes");
    assert_eq!([store.compact(0), store.compact(0)], [Some(8), None]);
}

#[test]
fn compaction_loses_no_concurrent_write() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = overwritten(dir.path());
    for round in 0..10_u8 {
        store.write(&puts([9]), b"mark").expect("makes the segment due");
        std::thread::scope(|scope| {
            scope.spawn(|| store.compact(0));
            for value in 0..=round {
                store.write(&BTreeMap::from([(8, vec![round, value])]), b"mark").expect("writes");
            }
        });
        assert_eq!(store.get(8).expect("reads"), Some(vec![round, round]));
    }
}

#[tokio::test]
async fn a_crash_after_either_rename_of_a_compaction_loses_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("audit");
    drop(written(&path, 18, chain(30)).await);
    let [moved, replaced] = [8, 16].map(|first| path.join(format!("segments/{first:012}.old")));
    fs::rename(moved.with_extension(""), &moved).expect("renames");
    fs::create_dir(&replaced).expect("creates");
    assert_eq!(open(&path, 18).read(1..=30, usize::MAX).expect("reads"), chain(30));
    assert!(!moved.exists() && !replaced.exists());
}

#[tokio::test]
async fn records_share_values_only_from_version_19() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("audit");
    drop(written(&path, 18, chain(17)).await);
    drop(written(&path, 19, chain(31)).await);
    assert_eq!(open(&path, 1).read(1..=31, usize::MAX).expect("reads"), chain(31));
    let store = SledStore::open(&path, 1 << 20).expect("opens");
    assert_eq!(store.keys_in_same_database(8), Vec::from_iter(puts(8..16).into_values()));
    assert_eq!([16, 24].map(|first| store.keys_in_same_database(first).len()), [4, 3]);
}

#[test]
fn packed_records_are_replaced_and_removed_like_single_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = SledStore::open(dir.path(), 1 << 20).expect("opens");
    let model = MemoryStore::new();
    for one in [&store as &dyn AuditStore, &model] {
        one.allow_segments();
        one.write(&puts([8, 13]), b"mark").expect("writes");
        one.enable_record_packing();
        let mut records = puts(9..=30);
        records.extend([10, 16, 21].map(|key| (key, b"replaced".to_vec())));
        one.write(&records, b"mark").expect("writes");
        for range in [17..=17, 23..=24, 26..=27] {
            one.remove(range).expect("removes");
        }
        one.write(&puts([10, 16, 21, 24, 27, 31]), b"mark").expect("writes");
        one.sync().expect("syncs");
    }
    store.reopen().expect("opens again");
    for low in 7..33 {
        assert_eq!(store.get(low).expect("reads"), model.get(low).expect("reads"));
        for high in (low..33).chain([u64::MAX]) {
            for order in [ScanOrder::Ascending, ScanOrder::Descending] {
                assert_eq!(scanned(&store, low..=high, order), scanned(&model, low..=high, order));
            }
        }
    }
}

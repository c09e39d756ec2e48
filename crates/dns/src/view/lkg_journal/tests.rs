//! The journal as the writer produces it and a restart reads it.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use holdfast_failover::answers::{NameAnswers, NameTerms};
use holdfast_failover::serving::Serving;
use holdfast_types::logic_version::ANSWER_JOURNAL;
use holdfast_types::{Epoch, GroupId};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::view::lkg::LkgError;
use crate::view::lkg_writer::{COMPACT_AFTER, LastKnownGood, LkgWriter, OnDisk};
use crate::view::publish::{Position, Publisher, channel};

/// Enough names for a file with a journal.
const NAMES: u64 = 400;

fn name(number: u64) -> DnsName {
    DnsName::new(&format!("{number:060}.{0}.{0}.test", "x".repeat(60))).expect("valid")
}

fn data(epoch: u64) -> Arc<NameAnswers> {
    let serving = Some(Serving::default().into());
    let terms = NameTerms { epoch: Epoch(epoch), serving, ..NameTerms::default() };
    Arc::new(NameAnswers::new(terms, Vec::new().into()))
}

struct Fixture {
    _directory: tempfile::TempDir,
    file: LastKnownGood,
    publisher: Publisher,
    on_disk: OnDisk,
    shutdown: CancellationToken,
    view: Answers,
}

impl Fixture {
    async fn start(names: u64, logic_version: u32) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = LastKnownGood {
            path: directory.path().join("answers.lkg"),
            cluster: "prod".to_owned(),
            group: GroupId::GLOBAL,
            min_interval: Duration::from_millis(500),
        };
        let (publisher, source) = channel();
        let writer = LkgWriter::new(source, file.clone());
        let on_disk = writer.on_disk();
        let shutdown = CancellationToken::new();
        tokio::spawn(writer.run(shutdown.clone()));
        let names = (0..names).map(|number| (name(number), data(0))).collect();
        let view = Answers { group: file.group, names, logic_version, ..Answers::default() };
        let mut fixture = Self { _directory: directory, file, publisher, on_disk, shutdown, view };
        fixture.change().await;
        fixture
    }

    /// Changes one name, and lets the writer finish.
    async fn change(&mut self) {
        self.view.index += 1;
        self.view.names.insert(name(0), data(self.view.index));
        self.publisher.publish(Arc::new(self.view.clone()));
        tokio::time::sleep(Duration::from_secs(10)).await;
    }

    /// Changes these names too.
    async fn change_all(&mut self, numbers: Range<u64>) {
        let epoch = self.view.index + 1;
        self.view.names.extend(numbers.map(|number| (name(number), data(epoch))));
        self.change().await;
    }

    fn journal(&self) -> Vec<u8> {
        read(&self.file.full_path()).expect("reads")
    }

    fn load_with(&self, journal: &[u8]) -> Result<u64, LkgError> {
        fs::write(journal_path(&self.file.full_path()), journal).expect("writes");
        self.file.load().map(|view| view.expect("exists").index)
    }

    /// Returns the indexes that earlier releases find in the file and in its copy.
    fn indexes_without_journal(&self) -> [u64; 2] {
        [&self.file.full_path(), &self.file.path]
            .map(|path| lkg::peek_position(path).expect("exists").1)
    }

    fn assert_current(&self) {
        let expected = Answers { logic_version: 0, ..self.view.clone() };
        assert_eq!(self.file.load().expect("loads"), Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_writes_the_same_bytes_among_ten_times_the_names() {
    let mut written = Vec::new();
    for names in [NAMES, 10 * NAMES] {
        let mut fixture = Fixture::start(names, ANSWER_JOURNAL).await;
        fixture.change().await;
        fixture.assert_current();
        assert_eq!(fixture.indexes_without_journal(), [1, 1]);
        written.push(fixture.journal().len());
    }
    assert!(written[0] == written[1] && written[0] < 512, "{written:?}");
}

#[tokio::test(start_paused = true)]
async fn additions_and_removals_survive_compactions() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL).await;
    let mut compactions = 0;
    for step in 1..=20 {
        fixture.view.names.remove(&name(step));
        fixture.view.external.remove(&name(step - 1));
        fixture.view.external.insert(name(step), data(step));
        fixture.change_all(100..132).await;
        fixture.assert_current();
        compactions += u32::from(fixture.journal().is_empty());
    }
    assert!((1..=3).contains(&compactions), "{compactions}");
}

#[tokio::test(start_paused = true)]
async fn a_change_of_most_names_is_appended_and_reserves_space_for_its_compaction() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL).await;
    for first in [0, 100, 200] {
        fixture.change_all(first..first + 100).await;
    }
    fixture.assert_current();
    assert_eq!(fixture.indexes_without_journal(), [1, 1]);
    let path = fixture.file.full_path();
    let needed = fs::metadata(&path).expect("exists").len() + fixture.journal().len() as u64;
    let reserved = fs::metadata(lkg::beside(&path)).expect("exists").blocks() * 512;
    assert!(reserved >= needed + needed / 4, "{reserved} bytes for {needed}");
}

#[tokio::test(start_paused = true)]
async fn there_is_no_journal_while_a_rollback_is_possible() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL - 1).await;
    fixture.change().await;
    assert_eq!(fixture.indexes_without_journal(), [2, 2]);
    assert!(fixture.journal().is_empty());
}

#[tokio::test(start_paused = true)]
async fn age_a_handover_and_a_stop_compact_the_journal() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL).await;
    fixture.change().await;
    let outdated = fixture.journal();
    tokio::time::sleep(COMPACT_AFTER).await;
    assert_eq!(fixture.indexes_without_journal(), [2, 2]);

    fixture.change().await;
    fixture.on_disk.reached(Position::of(&fixture.view)).await;
    assert_eq!(fixture.indexes_without_journal()[0], 3);

    fixture.change().await;
    fixture.shutdown.cancel();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.indexes_without_journal(), [4, 4]);
    assert_eq!(fixture.load_with(&outdated).expect("loads"), 4);
}

#[tokio::test(start_paused = true)]
async fn a_torn_entry_is_ignored_and_earlier_damage_is_reported() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL).await;
    fixture.change().await;
    let first = fixture.journal().len();
    fixture.change().await;
    let mut journal = fixture.journal();
    for kept in [0, 1, 4, 20, 36, 100] {
        let mut torn = journal[..first + kept].to_vec();
        assert_eq!(fixture.load_with(&torn).expect("loads"), 2);
        torn.resize(journal.len(), 0);
        assert_eq!(fixture.load_with(&torn).expect("loads"), 2);
    }
    journal[first - 1] ^= 1;
    assert!(matches!(fixture.load_with(&journal), Err(LkgError::Damaged { .. })));
}

#[tokio::test(start_paused = true)]
async fn the_next_change_repairs_a_truncated_file_or_journal() {
    let mut fixture = Fixture::start(NAMES, ANSWER_JOURNAL).await;
    for path in [fixture.file.full_path(), journal_path(&fixture.file.full_path())] {
        fixture.change().await;
        fs::write(path, b"").expect("truncates");
        fixture.change().await;
        fixture.assert_current();
    }
}

//! Writes the served view to the last-known-good file, in a task that no answer waits for.
//!
//! - A view with other answers, such as after a failover, is written at once. One with only a newer
//!   log index waits until the interval has passed.
//! - One write is under way at a time, and takes the newest view. A pause [`PAUSES`] times as long
//!   follows, so that many changes do not keep the disk busy. While answers change all the time,
//!   each pause is twice as long as the one before, up to [`LONGEST_PAUSE`].
//! - Changes to a large file are appended to its journal. The file is rewritten when the journal is
//!   full or old, before a handover, and at shutdown.
//! - A rewrite copies all names. So for a file of very many, the interval and the longest pause
//!   grow with their number ([`spacing`]). Whoever waits for such a file ends the pause.
//! - A failed write is tried again after a back-off of at most 10 s, with the newest view.
//! - A view that came from the file is not written back.
//! - A zone that has moved stays in the file until that of its new owner has it.
//!
//! So after a crash, the file is older than the served view by a write and its pause. A slow or
//! full disk costs an old file, never an answer. [`OnDisk`] reports how far the file is behind, and
//! why.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::answers::Answers;
use holdfast_types::GroupId;
use holdfast_types::logic_version::ANSWER_JOURNAL;
use holdfast_watch::WatchExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::base::metric;
use crate::view::lkg::{LkgError, SavedFile};
use crate::view::lkg_journal::Journal;
use crate::view::publish::{AnswersSource, Position, Published};

/// The pause after a write, as a multiple of its duration.
const PAUSES: u32 = 4;
/// The least pause after a write. While views follow each other, writes leave the disk to the log.
const LEAST_PAUSE: Duration = Duration::from_millis(100);
/// The longest least pause, while answers change all the time.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// The time between two writes for each name of the file, while views follow each other.
const SPACING_A_NAME: Duration = Duration::from_micros(50);
/// The longest such time.
const LONGEST_SPACING: Duration = Duration::from_secs(5);
/// The pause after the first failure. Each further failure doubles it.
const FIRST_RETRY: Duration = Duration::from_secs(1);
/// The longest pause after a failure.
pub(super) const LAST_RETRY: Duration = Duration::from_secs(10);
/// The longest time for which a change is only in the journal, which earlier releases do not read.
pub(super) const COMPACT_AFTER: Duration = Duration::from_secs(3600);

/// The last-known-good file, and how often it is written.
#[derive(Debug, Clone)]
pub struct LastKnownGood {
    /// The path of the file.
    pub path: PathBuf,
    /// The name of the cluster. A file of another cluster is not used.
    pub cluster: String,
    /// The group whose view the file holds.
    pub group: GroupId,
    /// The shortest time between two writes of views that differ only in their log index.
    pub min_interval: Duration,
}

/// Reports how far the last-known-good file is behind the served view.
#[derive(Debug, Clone)]
pub struct OnDisk {
    status: watch::Receiver<LkgStatus>,
    /// Tells the writer that somebody waits for the file.
    awaited: Arc<Notify>,
    /// With the global lane's file, those of the other lanes.
    lanes: Option<watch::Receiver<BTreeMap<GroupId, OnDisk>>>,
}

/// The status of the last-known-good file.
#[derive(Debug, Default)]
struct LkgStatus {
    /// The position of the view in the file, without its journal.
    written: Option<Position>,
    /// The time since which a newer view is served.
    behind: Option<Instant>,
    /// The error of the last write, if it failed.
    failure: Option<String>,
}

impl OnDisk {
    /// The time for which a newer view than the file's has been served. Zero if the file is up to
    /// date.
    pub fn behind(&self) -> Duration {
        let own = self
            .status
            .read(|status| status.behind.map_or(Duration::ZERO, |since| since.elapsed()));
        self.others().iter().map(Self::behind).fold(own, Duration::max)
    }

    /// Sets the metric that says how far the file is behind.
    pub fn measure(&self) {
        metrics::gauge!(metric::LKG_BEHIND).set(self.behind().as_secs_f64());
    }

    /// The error of the last write, if it failed.
    pub fn failure(&self) -> Option<String> {
        let own = self.status.read(|status| status.failure.clone());
        own.or_else(|| self.others().iter().find_map(Self::failure))
    }

    /// Reports of the files of these lanes too.
    pub(crate) fn with_lanes(self, lanes: watch::Receiver<BTreeMap<GroupId, Self>>) -> Self {
        Self { lanes: Some(lanes), ..self }
    }

    fn others(&self) -> Vec<Self> {
        let all = self.lanes.as_ref().map(|lanes| lanes.current());
        all.unwrap_or_default().into_values().collect()
    }

    /// Waits until the files of the other lanes hold what these serve now.
    pub(crate) async fn lanes_reached(&self, source: &AnswersSource) {
        let Some(mut lanes) = self.lanes.clone() else { return };
        for group in source.groups().into_iter().filter(|group| *group != GroupId::GLOBAL) {
            let served = source.of_group(group).and_then(|lane| lane.current());
            let Some(position) = served.map(|it| it.position()).filter(|it| it.live) else {
                continue;
            };
            let known = lanes.wait_for(|all| all.contains_key(&group)).await;
            let file = known.ok().and_then(|all| all.get(&group).cloned());
            if let Some(mut file) = file {
                file.reached(position).await;
            }
        }
    }

    /// Waits until the file holds this view or a newer one, or until the writer has ended.
    pub(crate) async fn reached(&mut self, position: Position) {
        self.awaited.notify_one();
        // An error means that the writer has ended, and that it wrote what it could.
        let _ = self.status.wait_for(|status| status.written >= Some(position)).await;
    }
}

/// The task that writes the last-known-good file.
pub(crate) struct LkgWriter {
    source: AnswersSource,
    file: LastKnownGood,
    /// The answers that were written last, with which the next view is compared.
    written: Option<(Position, Arc<Answers>)>,
    /// The file that was written last, unless a write has failed since.
    saved: Option<SavedFile>,
    /// The journal of that file; `None` if the next write must rewrite the file.
    journal: Option<Journal>,
    /// When the file must be rewritten; `None` if no change is only in the journal.
    compact_at: Option<Instant>,
    status: watch::Sender<LkgStatus>,
    awaited: Arc<Notify>,
    failures: u32,
    /// The least pause after the next write.
    least_pause: Duration,
    /// The last saved view that changed an answer, for the copy that earlier releases read.
    to_copy: watch::Sender<Arc<Answers>>,
}

impl LkgWriter {
    pub(crate) fn new(source: AnswersSource, file: LastKnownGood) -> Self {
        let (status, least_pause) = (watch::Sender::default(), LEAST_PAUSE);
        Self {
            source,
            file,
            written: None,
            saved: None,
            journal: None,
            compact_at: None,
            status,
            awaited: Arc::default(),
            failures: 0,
            least_pause,
            to_copy: watch::Sender::default(),
        }
    }

    /// Returns the handle that reports how far the file is behind.
    pub(crate) fn on_disk(&self) -> OnDisk {
        OnDisk { status: self.status.subscribe(), awaited: Arc::clone(&self.awaited), lanes: None }
    }

    /// Writes new views until `shutdown`, and then the last one.
    pub(crate) async fn run(self, shutdown: CancellationToken) {
        let copying = self.file.clone().keep_copy(self.to_copy.subscribe(), shutdown.clone());
        tokio::join!(self.write_views(shutdown), copying);
    }

    async fn write_views(mut self, shutdown: CancellationToken) {
        let mut changes = self.source.changes();
        loop {
            changes.mark_unchanged();
            let pause = self.write_newest().await.unwrap_or_else(|pause| pause);
            let compact_at = self.compact_at.filter(|_| self.journal.is_some());
            let can_hurry = compact_at.is_some() || self.spacing() > self.file.min_interval;
            let compaction = tokio::time::sleep_until(compact_at.unwrap_or_else(Instant::now));
            let never_stops = tokio::select! {
                at_once = self.due(Instant::now(), pause, &mut changes) => at_once,
                () = self.awaited.notified(), if can_hurry => {
                    self.journal = None;
                    false
                }
                () = compaction, if compact_at.is_some() => {
                    self.journal = None;
                    false
                }
                () = shutdown.cancelled() => break,
            };
            self.least_pause = match never_stops {
                true => (self.least_pause * 2).min(LONGEST_PAUSE.max(self.spacing())),
                false => LEAST_PAUSE,
            };
        }
        self.journal = None;
        // What fails at the end was reported by write_newest and cannot be tried again.
        let _ = self.write_newest().await;
    }

    /// Waits until a view has to be written, and at least for `pause` after the last attempt.
    /// Returns `true` if there was one at the end of the pause.
    async fn due(
        &self,
        tried: Instant,
        pause: Duration,
        changes: &mut watch::Receiver<Option<Position>>,
    ) -> bool {
        tokio::time::sleep_until(tried + pause).await;
        if self.failures > 0 {
            return false;
        }
        let mut at_once = true;
        while !self.answers_otherwise() {
            at_once = false;
            // The source holds the sender, so the channel cannot close while we run.
            tokio::select! {
                _ = changes.changed() => {}
                () = tokio::time::sleep_until(tried + self.interval()),
                    if self.newest().is_some() => break,
            }
        }
        at_once
    }

    /// The time that writes of the present file keep between them for its size.
    fn spacing(&self) -> Duration {
        spacing(self.written.as_ref().map_or(0, |(_, answers)| answers.names.len()))
    }

    /// The time between two writes of views that differ only in their log index.
    fn interval(&self) -> Duration {
        self.file.min_interval.max(self.spacing())
    }

    /// The newest view, if the file does not hold it.
    fn newest(&self) -> Option<Arc<Published>> {
        let written = self.written.as_ref().map(|(position, _)| *position);
        let newest = self.source.current().filter(|newest| newest.position().live)?;
        let must_compact = self.compact_at.is_some() && self.journal.is_none();
        (must_compact || Some(newest.position()) > written).then_some(newest)
    }

    /// Tells whether the newest view has other answers than the file.
    ///
    /// Views share their equal parts, so the cost depends only on the changes.
    fn answers_otherwise(&self) -> bool {
        self.newest().is_some_and(|newest| self.differs(newest.agreed()))
    }

    fn differs(&self, newest: &Answers) -> bool {
        self.written.as_ref().is_none_or(|(_, on_disk)| {
            on_disk.names != newest.names
                || on_disk.external != newest.external
                || on_disk.zones != newest.zones
                || on_disk.owners != newest.owners
                || on_disk.tsig_keys != newest.tsig_keys
        })
    }

    /// Writes the newest view if the file does not hold it. Returns the pause until the next write.
    async fn write_newest(&mut self) -> Result<Duration, Duration> {
        let Some(newest) = self.newest() else { return Ok(Duration::ZERO) };
        let begun = Instant::now();
        self.status.send_modify(|status| {
            status.behind.get_or_insert(begun);
        });
        match self.write(Arc::clone(&newest)).await {
            Ok(()) => {
                self.written = Some((newest.position(), Arc::clone(newest.agreed())));
                let written = match self.compact_at {
                    Some(_) => self.status.read(|status| status.written),
                    None => Some(newest.position()),
                };
                self.status.send_replace(LkgStatus { written, ..LkgStatus::default() });
                self.failures = 0;
                Ok((begun.elapsed() * PAUSES).max(self.least_pause).min(self.interval()))
            }
            Err(error) => {
                metrics::counter!(metric::LKG_FAILURES).increment(1);
                let pause = FIRST_RETRY.saturating_mul(1 << self.failures.min(6)).min(LAST_RETRY);
                self.failures = self.failures.saturating_add(1);
                let why = explained(&error);
                tracing::warn!(error = %why, retry_in = ?pause,
                    "last-known-good file not written; DNS continues");
                self.status.send_modify(|status| status.failure = Some(why));
                Err(pause.max(self.file.min_interval))
            }
        }
    }

    async fn write(&mut self, newest: Arc<Published>) -> Result<(), LkgError> {
        let answers = self.source.for_file(&newest);
        if self.append(Arc::clone(&answers)).await? {
            self.compact_at.get_or_insert_with(|| Instant::now() + COMPACT_AFTER);
            return Ok(());
        }
        self.rewrite(Arc::clone(&answers)).await?;
        if self.compact_at.take().is_some() || self.differs(newest.agreed()) {
            self.to_copy.send_replace(answers);
        }
        Ok(())
    }

    /// Appends a view to the journal. Returns `false` if the file must be rewritten instead.
    async fn append(&mut self, answers: Arc<Answers>) -> Result<bool, LkgError> {
        let journal = self.journal.take().filter(|_| self.may_append_to_journal(&answers));
        let Some(journal) = journal else { return Ok(false) };
        let Some(saved) = self.saved.take() else { return Ok(false) };
        let source = self.source.clone();
        let append = move || {
            let journal = journal.append(&saved, Arc::clone(&answers));
            Ok((journal.inspect(|_| source.note_filed(answers)), Some(saved)))
        };
        (self.journal, self.saved) = blocking(append).await?;
        Ok(self.journal.is_some())
    }

    /// Returns `true` if the agent can no longer be rolled back to a release without journals.
    ///
    /// The global lane is consulted because a lane copied from peers lacks its group's version.
    fn may_append_to_journal(&self, answers: &Answers) -> bool {
        let global = self.source.of_group(GroupId::GLOBAL).and_then(|lane| lane.current());
        answers.logic_version >= ANSWER_JOURNAL
            && global.is_some_and(|view| view.agreed().logic_version >= ANSWER_JOURNAL)
    }

    async fn rewrite(&mut self, answers: Arc<Answers>) -> Result<(), LkgError> {
        let source = self.source.clone();
        let file = self.file.clone();
        let previous = self.saved.take();
        let rewrite = move || {
            let saved = file.save(previous.as_ref(), &answers)?;
            source.note_filed(Arc::clone(&answers));
            Ok((Journal::start(&saved, answers), Some(saved)))
        };
        (self.journal, self.saved) = blocking(rewrite).await?;
        Ok(())
    }
}

/// Runs a write on the blocking pool. A panic counts as a failed write.
pub(super) async fn blocking<T: Send + 'static>(
    write: impl FnOnce() -> Result<T, LkgError> + Send + 'static,
) -> Result<T, LkgError> {
    let written = tokio::task::spawn_blocking(write).await;
    written.map_err(|panicked| LkgError::Encode { why: panicked.to_string() })?
}

/// The time between two writes of so many names that keeps their share of a processor small.
fn spacing(names: usize) -> Duration {
    SPACING_A_NAME.saturating_mul(u32::try_from(names).unwrap_or(u32::MAX)).min(LONGEST_SPACING)
}

/// The text of an error and its cause.
pub(crate) fn explained(error: &LkgError) -> String {
    match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use holdfast_failover::answers::{Answers, NameAnswers, NameTerms};
    use holdfast_types::{DnsName, Epoch, GroupId};

    use super::*;
    use crate::view::lkg;
    use crate::view::publish::{Publisher, channel};

    const INTERVAL: Duration = Duration::from_secs(10);
    const CLUSTER: &str = "prod";

    struct Bench {
        _directory: tempfile::TempDir,
        path: PathBuf,
        publisher: Publisher,
        shutdown: CancellationToken,
        on_disk: OnDisk,
        running: tokio::task::JoinHandle<()>,
    }

    fn bench() -> Bench {
        bench_with(INTERVAL)
    }

    fn bench_with(min_interval: Duration) -> Bench {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("data").join("lkg");
        let (publisher, source) = channel();
        let (cluster, group) = (CLUSTER.to_owned(), GroupId::default());
        let file = LastKnownGood { path: path.clone(), cluster, group, min_interval };
        let shutdown = CancellationToken::new();
        let writer = LkgWriter::new(source, file);
        let on_disk = writer.on_disk();
        let running = tokio::spawn(writer.run(shutdown.clone()));
        Bench { _directory: directory, path, publisher, shutdown, on_disk, running }
    }

    impl Bench {
        fn publish(&self, index: u64) {
            self.publisher.publish(Arc::new(Answers { index, ..Answers::default() }));
        }

        fn on_disk(&self) -> Option<u64> {
            lkg::load(&self.path, CLUSTER, GroupId::default())
                .ok()
                .flatten()
                .map(|answers| answers.index)
        }

        /// Waits until an index is on disk, and says how long that took by the paused clock.
        async fn until_on_disk(&self, index: u64) -> Duration {
            let begun = Instant::now();
            while self.on_disk() != Some(index) {
                assert!(begun.elapsed() < 100 * LAST_RETRY, "{index} is never written");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            begun.elapsed()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_storm_costs_one_write_per_interval_and_the_latest_wins() {
        let bench = bench();
        bench.publish(1);
        assert!(bench.until_on_disk(1).await < INTERVAL, "the first is written at once");
        for index in 2..=100 {
            bench.publish(index);
            tokio::task::yield_now().await;
            assert_eq!(bench.on_disk(), Some(1));
        }
        let waited = bench.until_on_disk(100).await;
        assert!(
            waited > INTERVAL - Duration::from_secs(1)
                && waited <= INTERVAL + Duration::from_secs(1)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn many_names_are_written_more_seldom_unless_somebody_waits() {
        let bench = bench_with(Duration::from_millis(1));
        let here = Arc::new(NameAnswers::of_zone(Vec::new().into()));
        let name = |n| (DnsName::new(&format!("n{n}.test")).expect("valid"), Arc::clone(&here));
        let first = Answers { names: (0..2_000).map(name).collect(), ..Answers::default() };
        let mut waited = Vec::new();
        for (index, is_awaited) in [(1, false), (2, false), (3, true)] {
            let (answers, begun) = (Answers { index, ..first.clone() }, Instant::now());
            let (position, mut file) = (Position::of(&answers), bench.on_disk.clone());
            bench.publisher.publish(Arc::new(answers));
            if is_awaited {
                file.reached(position).await;
            }
            file.status.wait_for(|status| status.written == Some(position)).await.expect("runs");
            waited.push(begun.elapsed().as_millis() >= 40);
        }
        assert_eq!(waited, [false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_failover_is_written_at_once() {
        let bench = bench();
        bench.publish(1);
        bench.until_on_disk(1).await;
        for index in 2..=20 {
            let name = DnsName::new("shop.example.test").expect("valid");
            let epoch = Epoch(index);
            let here = NameAnswers::new(NameTerms { epoch, ..NameTerms::default() }, vec![].into());
            let names = [(name, Arc::new(here))].into_iter().collect();
            let failover = Answers { index, names, ..Answers::default() };
            bench.publisher.publish(Arc::new(failover));
            assert!(bench.until_on_disk(index).await < INTERVAL / 10, "epoch {index}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_disk_is_tried_again_until_it_works() {
        let bench = bench();
        let directory = bench.path.parent().expect("has one").to_owned();
        fs::write(&directory, b"a file where the directory should be").expect("writes");
        bench.publish(1);
        tokio::time::sleep(3 * LAST_RETRY).await;
        assert_eq!(bench.on_disk(), None);
        fs::remove_file(&directory).expect("removes");
        bench.until_on_disk(1).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_is_behind_is_told_with_the_reason_until_it_is_written() {
        let bench = bench();
        bench.publish(1);
        bench.until_on_disk(1).await;
        tokio::time::sleep(INTERVAL).await;
        assert_eq!((bench.on_disk.behind(), bench.on_disk.failure()), (Duration::ZERO, None));

        let directory = bench.path.parent().expect("has one").to_owned();
        fs::remove_dir_all(&directory).expect("removes");
        fs::write(&directory, b"a file where the directory should be").expect("writes");
        bench.publish(2);
        tokio::time::sleep(3 * LAST_RETRY).await;
        assert!(bench.on_disk.behind() > 2 * LAST_RETRY, "{:?}", bench.on_disk);
        let why = bench.on_disk.failure().expect("it fails");
        assert!(why.contains("cannot create the directory") && why.contains("exists"), "{why}");

        fs::remove_file(&directory).expect("removes");
        bench.until_on_disk(2).await;
        tokio::time::sleep(INTERVAL).await;
        assert_eq!((bench.on_disk.behind(), bench.on_disk.failure()), (Duration::ZERO, None));
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_not_yet_written_is_written_at_the_end() {
        let bench = bench();
        bench.publish(1);
        bench.until_on_disk(1).await;
        bench.publish(2);
        bench.shutdown.cancel();
        let path = bench.path.clone();
        bench.running.await.expect("ends");
        let on_disk = lkg::load(&path, CLUSTER, GroupId::default()).expect("whole");
        assert_eq!(on_disk.map(|answers| answers.index), Some(2));
    }
}

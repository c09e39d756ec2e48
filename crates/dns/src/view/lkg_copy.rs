//! Keeps a last-known-good file that earlier releases can read.
//!
//! An earlier release that is started after the cluster version has risen cannot read the state, so
//! it answers from this file. From version 18 on, every service has parts that it cannot read either.
//! The view then goes to a file with the suffix `.full`, and the original path gets a copy without
//! those parts.
//!
//! Invariant: a copy is written only beside a full file that is at least as new.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::answers::Answers;
use holdfast_watch::ReceiverExt as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::view::lkg::{self, LkgError, SavedFile};
use crate::view::lkg_writer::{LAST_RETRY, LastKnownGood, blocking, explained};

/// The suffix of the file with the whole view.
pub(super) const FULL: &str = ".full";
/// The newest logic version whose programs do not look for the full file.
const COPY_VERSION: u32 = 17;

/// Returns the least time between two copies, each of which encodes all names.
fn interval(answers: &Answers) -> Duration {
    Duration::from_millis(1_000 + answers.names.len() as u64)
}

impl LastKnownGood {
    /// Returns `true` if a view has been stored. Blocks on the disk.
    pub fn exists(&self) -> bool {
        self.path.exists() || self.full_path().exists()
    }

    pub(super) fn full_path(&self) -> PathBuf {
        lkg::with_suffix(&self.path, FULL)
    }

    /// Reads the last view; `None` if there is no file. Blocks on the disk.
    pub(crate) fn load(&self) -> Result<Option<Answers>, LkgError> {
        let load = |path: &Path| lkg::load(path, &self.cluster, self.group);
        // The copy never replaces a damaged full file: integrations would find no services in it.
        let Some(full) = load(&self.full_path())? else { return load(&self.path) };
        // The other file is ahead if an earlier release has restored a backup since.
        let is_ahead = lkg::peek_position(&self.path) > Some((full.generation, full.index));
        let newer = is_ahead.then(|| load(&self.path).ok()?).flatten();
        Ok(newer.or(Some(full)))
    }

    /// Writes a whole view. Blocks on the disk.
    pub(super) fn save(
        &self,
        previous: Option<&SavedFile>,
        view: &Answers,
    ) -> Result<SavedFile, LkgError> {
        let save = |path: &Path| lkg::save_after(previous, path, &self.cluster, view);
        let full = self.full_path();
        if lkg::has_serving(view) {
            let saved = save(&full);
            // Until the full file exists, only the original path has reserved disk space.
            if saved.is_ok() || full.exists() {
                return saved;
            }
        }
        let _lock = full.exists().then(|| self.lock_out_copies());
        save(&self.path).inspect(|_| lkg::remove(full))
    }

    /// Copies the views that have been saved, until their channel is closed.
    pub(super) async fn keep_copy(
        self,
        mut saved: watch::Receiver<Arc<Answers>>,
        shutdown: CancellationToken,
    ) {
        while saved.changed().await.is_ok() {
            let file = self.clone();
            let view = saved.current_and_update();
            let mut pause = interval(&view);
            if let Err(error) = blocking(move || file.save_copy(&view)).await {
                tracing::warn!(error = %explained(&error), "cannot update the last-known-good copy for earlier releases");
                if shutdown.is_cancelled() {
                    return;
                }
                pause = pause.max(LAST_RETRY);
                saved.mark_changed();
            }
            shutdown.run_until_cancelled(tokio::time::sleep(pause)).await;
        }
    }

    fn save_copy(&self, view: &Answers) -> Result<(), LkgError> {
        let _lock = self.lock_out_copies();
        if !self.full_path().exists() {
            return Ok(());
        }
        let older = Answers { logic_version: COPY_VERSION, ..view.clone() };
        lkg::save(&self.path, &self.cluster, &older)
    }

    /// Locks the directory, because an agent that was just replaced may still write its last copy.
    fn lock_out_copies(&self) -> Option<File> {
        File::open(lkg::directory_of(&self.path)).ok().filter(|directory| directory.lock().is_ok())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use holdfast_failover::answers::{NameAnswers, NameTerms};
    use holdfast_failover::serving::Serving;
    use holdfast_types::{DnsName, Epoch, GroupId};

    use super::*;
    use crate::view::lkg_writer::LkgWriter;
    use crate::view::publish::{Position, channel};

    fn file_in(directory: &tempfile::TempDir) -> LastKnownGood {
        let (path, cluster) = (directory.path().join("answers.lkg"), "prod".to_owned());
        let min_interval = Duration::from_secs(10);
        LastKnownGood { path, cluster, group: GroupId::default(), min_interval }
    }

    fn view(index: u64) -> Answers {
        let serving = Some(Serving::default().into());
        let terms = NameTerms { epoch: Epoch(index), serving, ..NameTerms::default() };
        let data = Arc::new(NameAnswers::new(terms, Vec::new().into()));
        let names = [(DnsName::new("shop.test").expect("valid"), data)].into_iter().collect();
        Answers { index, names, logic_version: 18, ..Answers::default() }
    }

    /// Returns the index of the copy, which must have the format of the first release.
    fn copied(file: &LastKnownGood) -> u64 {
        assert_eq!(fs::read(&file.path).expect("exists")[8..12], lkg::OLDEST.to_le_bytes());
        lkg::load(&file.path, &file.cluster, file.group).expect("whole").expect("exists").index
    }

    #[tokio::test(start_paused = true)]
    async fn the_copy_follows_after_its_interval_and_at_shutdown() {
        let directory = tempfile::tempdir().expect("a directory");
        let (file, (publisher, source)) = (file_in(&directory), channel());
        let (writer, shutdown) = (LkgWriter::new(source, file.clone()), CancellationToken::new());
        let mut on_disk = writer.on_disk();
        let running = tokio::spawn(writer.run(shutdown.clone()));
        for index in [1, 2] {
            publisher.publish(Arc::new(view(index)));
            on_disk.reached(Position::of(&view(index))).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
            assert_eq!(file.load().expect("whole").expect("exists").names, view(index).names);
            assert_eq!(copied(&file), 1);
        }
        tokio::time::sleep(interval(&view(2))).await;
        assert_eq!(copied(&file), 2);
        publisher.publish(Arc::new(view(3)));
        shutdown.cancel();
        running.await.expect("ends");
        assert_eq!(copied(&file), 3);
    }

    #[test]
    fn the_original_path_is_loaded_only_if_it_is_alone_or_ahead() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = file_in(&directory);
        let loaded = || file.load().map(|answers| answers.expect("exists").index).ok();
        lkg::save(&file.path, &file.cluster, &view(5)).expect("writes");
        assert_eq!(loaded(), Some(5));
        fs::write(file.full_path(), b"HOLDF").expect("writes");
        assert_eq!(loaded(), None);
        lkg::save(&file.full_path(), &file.cluster, &view(7)).expect("writes");
        assert_eq!(loaded(), Some(7));

        file.save_copy(&Answers { generation: 2, ..view(3) }).expect("writes");
        assert_eq!(loaded(), Some(3));
        let bytes = fs::read(&file.path).expect("exists");
        fs::write(&file.path, &bytes[..bytes.len() - 1]).expect("writes");
        assert_eq!(loaded(), Some(7));
    }

    #[test]
    fn a_view_without_new_parts_replaces_the_full_file_and_its_pending_copy() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = file_in(&directory);
        let saved = file.save(None, &view(1)).expect("writes");
        assert!(file.exists() && !file.path.exists());
        let plain = Answers { index: 2, logic_version: 18, ..Answers::default() };
        file.save(Some(&saved), &plain).expect("writes");
        file.save_copy(&view(1)).expect("is skipped");
        assert_eq!((copied(&file), file.full_path().exists()), (2, false));
    }

    #[test]
    fn the_original_path_takes_the_whole_view_if_the_full_file_cannot_be_created() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = file_in(&directory);
        fs::create_dir(lkg::beside(&file.full_path())).expect("creates");
        file.save(None, &view(1)).expect("writes");
        file.save_copy(&view(1)).expect("is skipped");
        assert_eq!(file.load().expect("whole").expect("exists").names, view(1).names);
    }

    #[test]
    fn a_lane_is_found_once_by_either_of_its_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = file_in(&directory);
        let lane = file.of_lane(GroupId(7));
        for path in [lane.full_path(), lane.path.clone()] {
            fs::write(path, b"").expect("writes");
            assert_eq!(file.lanes().iter().map(|it| it.group).collect::<Vec<_>>(), [lane.group]);
        }
    }
}

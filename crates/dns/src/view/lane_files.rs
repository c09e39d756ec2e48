//! The last-known-good files of the lanes of region groups.
//!
//! Each lies beside the file of the global lane, with `.group-ID` behind its name. It has the same
//! format, and a writer of its own. All are loaded before a socket is open. The file of a lane
//! that was dropped is removed.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::GroupId;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::view::lkg;
use crate::view::lkg_copy::FULL;
use crate::view::lkg_writer::{LastKnownGood, LkgWriter, OnDisk};
use crate::view::publish::AnswersSource;

/// Stands between the name of the global lane's file and the id of a group.
const INFIX: &str = ".group-";

impl LastKnownGood {
    /// The file of a region group's lane, if this is that of the global one.
    pub fn of_lane(&self, group: GroupId) -> Self {
        let path = lkg::with_suffix(&self.path, &format!("{INFIX}{}", group.0));
        Self { path, group, ..self.clone() }
    }

    /// The files of lanes that lie beside this one. Blocks on the disk.
    pub(crate) fn lanes(&self) -> Vec<Self> {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let group_of = |entry: std::fs::DirEntry| {
            let found = entry.file_name().into_string().ok()?;
            let found = found.strip_suffix(FULL).unwrap_or(&found);
            let id = found.strip_prefix(&*name)?.strip_prefix(INFIX)?.parse().ok()?;
            Some(GroupId(id)).filter(|group| group.is_regional())
        };
        let entries = std::fs::read_dir(lkg::directory_of(&self.path)).into_iter().flatten();
        let groups: BTreeSet<_> = entries.flatten().filter_map(group_of).collect();
        groups.into_iter().map(|group| self.of_lane(group)).collect()
    }
}

/// The task that keeps a writer running for each lane of a region group.
pub(crate) struct LaneFiles {
    source: AnswersSource,
    global: LastKnownGood,
    /// The lanes at the start. One of them may be dropped before this task runs.
    restored: BTreeMap<GroupId, AnswersSource>,
    writers: BTreeMap<GroupId, (CancellationToken, JoinHandle<()>)>,
    on_disk: watch::Sender<BTreeMap<GroupId, OnDisk>>,
}

impl LaneFiles {
    pub(crate) fn new(source: AnswersSource, global: LastKnownGood) -> Self {
        let restored = lanes_of(&source);
        Self {
            source,
            global,
            restored,
            writers: BTreeMap::new(),
            on_disk: watch::Sender::default(),
        }
    }

    /// A channel with the status of each lane's file.
    pub(crate) fn on_disk(&self) -> watch::Receiver<BTreeMap<GroupId, OnDisk>> {
        self.on_disk.subscribe()
    }

    /// Follows the lanes until `shutdown`, and then waits for their last writes.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        let mut changes = self.source.lane_changes();
        for (group, lane) in std::mem::take(&mut self.restored) {
            self.begin_writer(group, lane, &shutdown);
        }
        loop {
            let is_last = shutdown.is_cancelled();
            for (group, lane) in lanes_of(&self.source) {
                self.begin_writer(group, lane, &shutdown);
            }
            self.end_writers().await;
            if is_last {
                break;
            }
            shutdown.run_until_cancelled(changes.next()).await;
        }
        for (_, writer) in self.writers.into_values() {
            // A writer that panicked has nothing more to write.
            let _ = writer.await;
        }
    }

    fn begin_writer(&mut self, group: GroupId, lane: AnswersSource, shutdown: &CancellationToken) {
        self.writers.entry(group).or_insert_with(|| {
            let writer = LkgWriter::new(lane, self.global.of_lane(group));
            self.on_disk.send_modify(|all| drop(all.insert(group, writer.on_disk())));
            let stop = shutdown.child_token();
            (stop.clone(), tokio::spawn(writer.run(stop)))
        });
    }

    async fn end_writers(&mut self) {
        let groups = self.source.groups();
        let dropped: Vec<_> = self.writers.extract_if(.., |it, _| !groups.contains(it)).collect();
        for (group, (stop, writer)) in dropped {
            stop.cancel();
            let _ = writer.await;
            self.on_disk.send_modify(|all| drop(all.remove(&group)));
            let file = self.global.of_lane(group);
            let paths = [file.path.clone(), file.full_path()];
            let _ =
                tokio::task::spawn_blocking(move || paths.into_iter().for_each(lkg::remove)).await;
        }
    }
}

/// The lanes of region groups.
fn lanes_of(source: &AnswersSource) -> BTreeMap<GroupId, AnswersSource> {
    let groups = source.groups().into_iter().filter(|group| group.is_regional());
    groups.filter_map(|group| Some((group, source.of_group(group)?))).collect()
}

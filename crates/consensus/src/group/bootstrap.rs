//! A member that has no state yet, or has lost it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_state::cluster::membership::Membership;
use holdfast_watch::WatchExt as _;

use super::Group;
use crate::config::BootstrapMode;
use crate::log_store::LogStore;

/// How long a message of another cluster of the same name is reported.
pub(super) const RIVAL_CLUSTER_RETENTION: Duration = Duration::from_secs(30);

impl Group {
    /// Returns `true` if another cluster of the same name counts this agent as its member.
    pub fn has_conflicting_cluster(&self) -> bool {
        self.0.rival.lately()
    }

    /// Records a message of a cluster that knows this agent with another data directory.
    ///
    /// The only member of a static list cannot tell a lost disk from its first start, and founds a
    /// cluster. That one stops here, unless it has something to serve by now.
    pub(super) fn record_conflicting_cluster(&self, repair: &str) {
        self.0.rival.now();
        let config = &self.0.config;
        let founds_unasked = config.bootstrap == BootstrapMode::Static && config.founding.is_none();
        if founds_unasked && self.members_to_restore().is_ok_and(|it| it.members.len() == 1) {
            self.0.is_founded_on_wiped_disk.store(true, Ordering::Relaxed);
            self.halt(&format!("two clusters have the same name, and this one is empty: {repair}"));
        }
    }

    /// Returns `true` if this member has no state, so that its view says nothing about the cluster.
    pub fn is_empty(&self) -> bool {
        let has_members = !self.view().current().members.is_empty();
        !has_members && self.0.log.as_ref().is_none_or(LogStore::is_new)
    }

    /// Returns `true` if this member lacks the cluster's data, and does not form a group by itself.
    pub fn needs_join_or_restore(&self) -> bool {
        if self.0.is_founded_on_wiped_disk.load(Ordering::Relaxed) {
            return true;
        }
        self.0.config.bootstrap != BootstrapMode::Static && self.0.log.is_some() && self.is_empty()
    }

    /// Returns `true` if this member takes a backup without a quorum, as the only voter.
    pub fn can_restore_without_quorum(&self) -> bool {
        self.0.config.bootstrap == BootstrapMode::OnRequest && self.needs_join_or_restore()
    }

    /// The membership after a restore, if this member [restores alone](Self::can_restore_without_quorum).
    pub(super) fn single_voter_membership(&self) -> Option<Membership> {
        let me = &self.0.config.me;
        self.can_restore_without_quorum().then(|| Membership {
            members: [(me.id, me.joining(self.0.link.directory))].into(),
            voters: [me.id].into(),
            ..Membership::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Storage;
    use crate::log_store::MemoryDisk;
    use crate::testing_net::{Cluster, member};

    #[tokio::test(start_paused = true)]
    async fn a_cluster_founded_on_a_wiped_disk_stops_unless_it_is_in_use() {
        for is_used in [false, true] {
            let mut cluster = Cluster::formed(3).await;
            cluster.declare(cluster.leader().await, 1).await;
            cluster.stop(1).await;
            cluster.storages.insert(1, Storage::Memory(MemoryDisk::default()));
            cluster.net.isolate(&[1]);
            cluster.start(1).await;
            cluster.group(1).initialize(&[member(1)]).await.expect("it knows nobody to ask");
            cluster.leader_among(&[1]).await;
            if is_used {
                cluster.declare(1, 2).await;
            }
            cluster.net.heal();
            tokio::time::sleep(std::time::Duration::from_secs(5)).await;
            assert!(cluster.group(1).has_conflicting_cluster());
            assert_eq!(cluster.status(1).halted.is_none(), is_used);
            assert_eq!(cluster.group(1).needs_join_or_restore(), !is_used);
            cluster.declare(cluster.leader_among(&[2, 3]).await, 3).await;
        }
    }
}

//! A watch on vote, leader and membership that stays quiet while only the log advances.
//!
//! Raft's server metrics include the time of the last contact with the leader, so they change with
//! every append. Waiting on them directly would wake every forwarded request each time.

use holdfast_watch::WatchExt as _;
use openraft::AsyncRuntime as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;

use super::Raft;
use crate::raft_watch::RaftWatchExt as _;
use crate::rt::Rt;
use crate::types::Types;

/// Raft's server metrics without the time of contact. The channel closes when Raft stops.
pub(crate) type Roles = watch::Receiver<RaftServerMetrics<Types>>;

pub(super) fn follow(raft: &Raft) -> Roles {
    let without_contact = |metrics: &RaftServerMetrics<Types>| RaftServerMetrics {
        last_leader_contact: None,
        ..metrics.clone()
    };
    let mut metrics = raft.server_metrics();
    let (sender, roles) = watch::channel(metrics.read_and_update(without_contact));
    drop(Rt::spawn(async move {
        while metrics.changed().await.is_ok() {
            let current = metrics.read_and_update(without_contact);
            if sender.read(|published| *published != current) {
                sender.send_replace(current);
            }
        }
    }));
    roles
}

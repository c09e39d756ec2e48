//! Persists the metadata needed after a restart: member promises, member addresses and the disk
//! reserve.
//!
//! It is a separate task, so that a hung disk cannot block group status.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Raft;
use super::roles::Roles;
use super::status::news;
use crate::config::GroupConfig;
use crate::known_peers::Contacts;
use crate::network::Link;
use crate::raft_watch::RaftWatchExt as _;

/// How often everything that is known of promises is stored, and room is kept back; boots and terms are at once.
const KEEP_EVERY: Duration = Duration::from_secs(60);

/// What a group notes beside its log.
pub(crate) struct Notes {
    pub(crate) config: GroupConfig,
    pub(crate) raft: Raft,
    pub(crate) roles: Roles,
    pub(crate) link: Arc<Link>,
    pub(crate) stop: CancellationToken,
}

impl Notes {
    /// Keeps it until the group stops, or Raft is gone.
    pub(crate) async fn keep(self) {
        let Self { config, raft, mut roles, link, stop } = self;
        let mut metrics = raft.metrics();
        let mut contacts = Contacts::new(config.storage.clone());
        let mut kept = Instant::now();
        loop {
            roles.mark_unchanged();
            let members = metrics.read_and_update(|metrics| metrics.membership_config.clone());
            let all = kept.elapsed() >= KEEP_EVERY;
            if all {
                kept = Instant::now();
                config.storage.keep_room().await;
            }
            link.promises.store(&config.storage, all).await;
            contacts.keep(&members, all).await;
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                runs = news(&mut roles, &mut metrics) => {
                    if !runs {
                        return;
                    }
                }
                () = tokio::time::sleep(config.timings.election_max) => {}
            }
        }
    }
}

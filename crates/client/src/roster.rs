//! The agents that a client has discovered, and their order among the configured ones.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

/// The most addresses that are remembered.
const MAX_SEEN: usize = 128;

/// What discovery adds to the configured addresses. It never removes one of these.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roster {
    /// The name of the cluster; empty until it is known.
    pub(crate) cluster: String,
    /// Members that are not configured, and that this client has reached.
    pub(crate) discovered: Vec<String>,
    /// Configured addresses that are no member's, and did not lead to one at the last attempt.
    pub(crate) demoted: Vec<String>,
    /// Every member discovered so far, even if a later list omits it. Each is asked about a new CA.
    #[serde(default)]
    pub(crate) seen: Vec<String>,
}

impl Roster {
    /// Replaces the discovered members. The oldest stay in `seen`, so false lists cannot push them out.
    pub(crate) fn set_discovered_members(&mut self, discovered: Vec<String>) {
        for address in self.discovered.iter().chain(&discovered) {
            if self.seen.len() < MAX_SEEN && !self.seen.contains(address) {
                self.seen.push(address.clone());
            }
        }
        self.discovered = discovered;
    }

    /// All addresses: the configured ones, then the discovered, then the demoted.
    pub(crate) fn addresses(&self, configured: &[String]) -> Vec<String> {
        let mut all = configured.to_vec();
        all.extend(self.discovered.iter().filter(|one| !configured.contains(one)).cloned());
        all.sort_by_key(|one| self.demoted.contains(one));
        all
    }
}

/// What the clients of one process share with their refresher.
#[derive(Debug, Default)]
pub(crate) struct SharedRoster {
    roster: Mutex<Roster>,
    pub(crate) was_answered: AtomicBool,
    pub(crate) answers: Notify,
}

impl SharedRoster {
    /// Locks the roster. Nobody holds it during I/O.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Roster> {
        self.roster.lock()
    }

    /// Records that an agent has accepted a request of the program itself.
    pub(crate) fn record_accepted_request(&self) {
        self.was_answered.store(true, Ordering::Relaxed);
        self.answers.notify_one();
    }
}

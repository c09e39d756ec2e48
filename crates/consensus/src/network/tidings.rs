//! What the answers of each member show, to whichever message they were given.
//!
//! These are hints for replication. Nothing is decided or acknowledged by them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use holdfast_core::AgentId;
use tokio::time::Instant;

/// The most members of which something is kept. A further one replaces another.
const MOST: usize = 256;

/// The latest news of the other members.
#[derive(Default)]
pub(crate) struct Tidings(Mutex<BTreeMap<AgentId, Latest>>);

#[derive(Default, Clone, Copy)]
struct Latest {
    answered: Option<Instant>,
    end: u64,
}

impl Tidings {
    /// Notes that a member has answered a message that was sent at `sent`.
    pub(super) fn note_answer(&self, member: AgentId, sent: Instant) {
        self.change(member, |latest| latest.answered = latest.answered.max(Some(sent)));
    }

    /// Notes the index of the last entry on a member's disk.
    pub(super) fn note_end(&self, member: AgentId, end: u64) {
        self.change(member, |latest| latest.end = end);
    }

    /// When the last message was sent that a member has answered.
    pub(super) fn answered(&self, member: AgentId) -> Option<Instant> {
        self.lock().get(&member)?.answered
    }

    /// Where a member's log ended at its last answer; 0 if it has not said so.
    pub(super) fn end_of(&self, member: AgentId) -> u64 {
        self.lock().get(&member).map_or(0, |latest| latest.end)
    }

    fn change(&self, member: AgentId, change: impl FnOnce(&mut Latest)) {
        let mut all = self.lock();
        if all.len() >= MOST && !all.contains_key(&member) {
            all.pop_first();
        }
        change(all.entry(member).or_default());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AgentId, Latest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

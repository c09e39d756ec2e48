//! Brakes on removals: limit how many dead endpoints leave answers, over all services.
//!
//! A wrong check or a wrong firewall rule makes many endpoints look dead at once. If all of them
//! left, the rest would get their clients, and might fall too. Both brakes are off by default.
//!
//! Invariant: they hold only a step that takes endpoints out of an answer in which others live. A
//! move to another pool, and the all-down policy, never wait for them.

use alloc::collections::VecDeque;

use holdfast_types::spec::Settings;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::BlockReason;

/// Fewest endpoints among which a high share of failures casts doubt on the checks.
pub const MIN_PANIC_ENDPOINTS: usize = 20;

/// What the brakes on removals remember.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removals {
    /// Time at which each endpoint left within the window, oldest first; empty without a budget.
    pub times: VecDeque<Timestamp>,
    /// Time since which the share of dead endpoints is at the panic threshold or above.
    pub panic_since: Option<Timestamp>,
}

/// Number of dead endpoints that may leave the answer in one decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemovalRoom {
    /// The number.
    pub endpoints: usize,
    /// Brake that holds further ones.
    pub brake: BlockReason,
    /// Time at which there is more room, if that comes by itself.
    pub until: Option<Timestamp>,
}

/// Returns `true` if this many dead endpoints of all reach the panic threshold.
pub fn is_panic(settings: &Settings, down: usize, all: usize) -> bool {
    let reaches = |percent: u8| down > 0 && down * 100 >= all * usize::from(percent);
    settings.panic_percent.is_some_and(reaches)
}

impl Removals {
    /// Forgets the removals that no budget counts any more.
    pub fn forget(&mut self, settings: &Settings, at: Timestamp) {
        let is_over = |left: &Timestamp| {
            settings.max_removed_percent.is_none() || *left + settings.window <= at
        };
        while self.times.front().is_some_and(is_over) {
            self.times.pop_front();
        }
    }

    /// Returns the room in a group with `all` endpoints; `None` if nothing limits it.
    ///
    /// A budget has room for one endpoint at least.
    pub fn room(&self, settings: &Settings, all: usize, at: Timestamp) -> Option<RemovalRoom> {
        if self.panic_since.is_some() {
            return Some(RemovalRoom { endpoints: 0, brake: BlockReason::Panic, until: None });
        }
        let budget = (all * usize::from(settings.max_removed_percent?) / 100).max(1);
        let next = self.times.get(self.times.len().saturating_sub(budget)).copied();
        Some(RemovalRoom {
            endpoints: budget.saturating_sub(self.times.len()),
            brake: BlockReason::RemovalBudget,
            until: Some(next.unwrap_or(at) + settings.window),
        })
    }
}

//! The leader's record of when each holder last renewed its lease.
//!
//! Every time here is an upper bound, so missing knowledge only lengthens a wait. The record lives
//! in memory, and is complete under two rules that the caller must follow:
//!
//! 1. Record a renewal before taking its read index. A read that can still show a grant is then
//!    recorded before the withdrawal commits.
//! 2. After seeing a withdrawal, have a quorum confirm the term before asking for ages. No later
//!    leader can then have served such a read, and earlier ones needed a quorum before the election.

use alloc::collections::BTreeMap;
use core::time::Duration;

use holdfast_types::id::{AgentId, EndpointName, ServiceId};

/// A party that can hold a writer lease.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaseHolder {
    /// An agent, for its DNS answers.
    Agent(AgentId),
    /// The guard of an endpoint.
    Guard(ServiceId, EndpointName),
    /// Possibly any party, as behind the read of an agent that predates this record.
    Unknown,
}

/// The renewals that one process has received, by its monotonic clock.
#[derive(Debug, Clone, Default, Hash)]
pub struct RenewalLog {
    /// The last term in which this process led.
    term: Option<u64>,
    /// Time up to which any holder may have renewed without an entry.
    complete_since: Duration,
    last: BTreeMap<LeaseHolder, Duration>,
}

impl RenewalLog {
    /// Most holders that are recorded individually.
    pub const MAX_HOLDERS: usize = 65_536;

    /// Records that this process has won the election of a term.
    pub fn record_election_win(&mut self, term: u64, now: Duration) {
        if self.term < Some(term) {
            self.term = Some(term);
            self.renew_all(now);
        }
    }

    /// Records a request for a renewal, which may still fail.
    pub fn record(&mut self, holder: LeaseHolder, now: Duration) {
        if holder == LeaseHolder::Unknown || self.last.len() >= Self::MAX_HOLDERS {
            self.renew_all(now);
        } else {
            self.last.insert(holder, now);
        }
    }

    /// Returns the ages of all renewals, given the term that a quorum has confirmed.
    pub fn ages(&mut self, confirmed_term: u64, now: Duration) -> RenewalAges {
        self.record_election_win(confirmed_term, now);
        RenewalAges { log: self.clone(), taken_at: now }
    }

    fn renew_all(&mut self, now: Duration) {
        self.complete_since = now;
        self.last.clear();
    }
}

/// A snapshot of a [`RenewalLog`].
#[derive(Debug)]
pub struct RenewalAges {
    log: RenewalLog,
    taken_at: Duration,
}

impl RenewalAges {
    /// Returns how long a holder had certainly not renewed when the snapshot was taken.
    pub fn of(&self, holder: &LeaseHolder) -> Duration {
        let renewed_at = match holder {
            LeaseHolder::Unknown => self.taken_at,
            _ => self.log.last.get(holder).copied().unwrap_or(self.log.complete_since),
        };
        self.taken_at.saturating_sub(renewed_at)
    }
}

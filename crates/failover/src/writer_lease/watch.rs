//! Times the withdrawals that one agent sees, by that agent's monotonic clock.
//!
//! A former member is not asked for an acknowledgement, and neither is a replaced process. Both
//! may still hold a lease. So an agent acknowledges nothing for one lease after its start, and
//! after it saw a member leave.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::{AgentId, Epoch, ServiceId};

use super::{Authorizations, GrantKey, over_after};

/// The withdrawals that an agent knows, with what is due. Times count from the agent's start.
#[derive(Debug)]
pub struct LeaseWatch {
    me: AgentId,
    known: Authorizations,
    members_left: u64,
    /// Time from which only present members have renewed leases.
    calm_since: Duration,
    open: BTreeMap<ServiceId, Seen>,
}

/// A withdrawal as an agent has seen it.
#[derive(Debug)]
struct Seen {
    epoch: Epoch,
    wait: Duration,
    expires: Duration,
    awaits_me: bool,
}

impl LeaseWatch {
    /// Most grants in one command.
    pub const MOST: usize = 1024;

    /// Creates the watch of an agent that starts.
    pub fn new(me: AgentId) -> Self {
        let (known, open) = (Authorizations::new(), BTreeMap::new());
        Self { me, known, members_left: 0, calm_since: Duration::ZERO, open }
    }

    /// Takes the authorizations of a committed state, with its mark of the members that left.
    pub fn see(&mut self, all: &Authorizations, members_left: u64, now: Duration) {
        if self.members_left != members_left {
            (self.members_left, self.calm_since) = (members_left, now);
        }
        for (id, _, new) in self.known.differences(all) {
            let before = self.open.remove(id);
            let Some(new) = new else { continue };
            let Some(withdrawal) = &new.withdrawal else { continue };
            let (epoch, wait) = (new.epoch, over_after(new.lease));
            let same = before.filter(|before| before.epoch == epoch);
            let expires = same.map_or(now + wait, |same| same.expires);
            let awaits_me = withdrawal.agents.contains(&self.me);
            self.open.insert(id.clone(), Seen { epoch, wait, expires, awaits_me });
        }
        self.known = all.clone();
    }

    /// Returns the withdrawals to acknowledge, once DNS answers from the state that was seen last.
    pub fn to_acknowledge(&self, now: Duration) -> Vec<GrantKey> {
        self.select(|seen| self.acknowledges_at(seen).is_some_and(|at| at <= now))
    }

    /// Returns the withdrawn grants under which nobody holds a lease any more.
    pub fn to_expire(&self, now: Duration) -> Vec<GrantKey> {
        self.select(|seen| seen.expires <= now)
    }

    /// Records that the group knows of an expiry. It is told again if the withdrawal goes on.
    pub fn told(&mut self, grants: &[GrantKey], now: Duration) {
        for (id, epoch) in grants {
            if let Some(seen) = self.open.get_mut(id).filter(|seen| seen.epoch == *epoch) {
                seen.expires = now + seen.wait;
            }
        }
    }

    /// Returns the next time at which something is due; expiries are due only for a leader.
    pub fn next(&self, leads: bool) -> Option<Duration> {
        let due = |seen: &Seen| [self.acknowledges_at(seen), leads.then_some(seen.expires)];
        self.open.values().flat_map(due).flatten().min()
    }

    fn acknowledges_at(&self, seen: &Seen) -> Option<Duration> {
        seen.awaits_me.then_some(self.calm_since + seen.wait)
    }

    fn select(&self, is_due: impl Fn(&Seen) -> bool) -> Vec<GrantKey> {
        let due = self.open.iter().filter(|(_, seen)| is_due(seen));
        due.take(Self::MOST).map(|(id, seen)| (id.clone(), seen.epoch)).collect()
    }
}

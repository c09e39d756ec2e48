//! Times the withdrawals that one agent sees, by that agent's monotonic clock.
//!
//! A former member is not asked for an acknowledgement, and neither is a replaced process. Both
//! may still hold a lease. So an agent acknowledges nothing for one lease after its start, and
//! after it saw a member leave.
//!
//! A withdrawal expires one lease after the last renewal of those who have not acknowledged it.
//! Until the leader's record says otherwise, they count as having renewed when it was first seen.

#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use holdfast_types::id::{AgentId, Epoch, ServiceId};

use super::{
    Authorization, Authorizations, GrantKey, LeaseHolder, RenewalAges, Withdrawal, over_after,
};

/// The withdrawals that an agent knows, with what is due. Times count from the agent's start.
#[derive(Debug, Clone)]
pub struct LeaseWatch {
    me: AgentId,
    known: Authorizations,
    members_left: u64,
    /// Time from which only present members have renewed leases.
    calm_since: Duration,
    open: BTreeMap<ServiceId, Seen>,
}

/// Lets a model checker recognize a state. The authorizations that were seen last are left out.
impl Hash for LeaseWatch {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { me, known: _, members_left, calm_since, open } = self;
        (me, members_left, calm_since, open).hash(state);
    }
}

/// A withdrawal as an agent has seen it.
#[derive(Debug, Clone, Hash)]
struct Seen {
    epoch: Epoch,
    wait: Duration,
    /// When it was first seen, or its expiry last reported.
    since: Duration,
    /// The latest time at which each awaited holder can have renewed.
    renewed: BTreeMap<LeaseHolder, Duration>,
    /// `true` while the leader's record may lower those times.
    lacks_renewals: bool,
    awaits_me: bool,
}

impl Seen {
    fn expiry_time(&self) -> Duration {
        self.renewed.values().copied().max().unwrap_or(self.since) + self.wait
    }
}

/// Returns those who may still act under a withdrawn grant.
fn holders_of_withdrawn_lease(
    id: &ServiceId,
    grant: &Authorization,
    withdrawal: &Withdrawal,
) -> Vec<LeaseHolder> {
    let mut holders: Vec<_> = withdrawal.agents.iter().copied().map(LeaseHolder::Agent).collect();
    if withdrawal.restored || withdrawal.endpoint && !grant.guarded {
        // An expiry marks the fence or the operator as overdue, so these get a whole lease.
        holders.push(LeaseHolder::Unknown);
    } else if withdrawal.endpoint {
        holders.push(LeaseHolder::Guard(id.clone(), grant.holder.endpoint.clone()));
    }
    holders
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
        for (id, old, new) in self.known.differences(all) {
            let before = self.open.remove(id);
            let Some(new) = new else { continue };
            let Some(withdrawal) = &new.withdrawal else { continue };
            let epoch = new.epoch;
            let same = before.filter(|before| before.epoch == epoch);
            let same = same.as_ref();
            let since = same.map_or(now, |same| same.since);
            let with_time = |holder: LeaseHolder| {
                let known = same.and_then(|same| same.renewed.get(&holder).copied());
                (holder, known.unwrap_or(since))
            };
            // A grant that begins withdrawn stands for leases that another group may have given.
            let was_active = old.is_some_and(|old| old.epoch == epoch);
            let seen = Seen {
                epoch,
                wait: over_after(new.lease),
                since,
                renewed: holders_of_withdrawn_lease(id, new, withdrawal)
                    .into_iter()
                    .map(with_time)
                    .collect(),
                lacks_renewals: same.map_or(was_active, |same| same.lacks_renewals),
                awaits_me: withdrawal.agents.contains(&self.me),
            };
            self.open.insert(id.clone(), seen);
        }
        self.known = all.clone();
    }

    /// Returns `true` if [`Self::apply_renewal_ages`] could shorten a wait.
    pub fn needs_renewal_ages(&self) -> bool {
        self.open.values().any(|seen| seen.lacks_renewals)
    }

    /// Counts the leases of the known withdrawals from their last renewals.
    ///
    /// `ages` must have been requested after the last [`Self::see`], and `now` read after that.
    pub fn apply_renewal_ages(&mut self, ages: &RenewalAges, now: Duration) {
        for seen in self.open.values_mut().filter(|seen| seen.lacks_renewals) {
            seen.lacks_renewals = false;
            for (holder, renewed) in &mut seen.renewed {
                let recorded = now.saturating_sub(ages.of(holder));
                // Former members are not awaited, so the others stand in for them.
                *renewed = recorded.max(self.calm_since).min(seen.since);
            }
        }
    }

    /// Returns the withdrawals to acknowledge, once DNS answers from the state that was seen last.
    pub fn to_acknowledge(&self, now: Duration) -> Vec<GrantKey> {
        self.select(|seen| self.acknowledges_at(seen).is_some_and(|at| at <= now))
    }

    /// Returns the withdrawn grants under which nobody holds a lease any more.
    pub fn to_expire(&self, now: Duration) -> Vec<GrantKey> {
        self.select(|seen| seen.expiry_time() <= now)
    }

    /// Records that the group knows of an expiry. It is told again if the withdrawal goes on.
    pub fn told(&mut self, grants: &[GrantKey], now: Duration) {
        for (id, epoch) in grants {
            if let Some(seen) = self.open.get_mut(id).filter(|seen| seen.epoch == *epoch) {
                seen.since = now;
                seen.renewed.clear();
                seen.lacks_renewals = false;
            }
        }
    }

    /// Returns the next time at which something is due; expiries are due only for a leader.
    pub fn next(&self, leads: bool) -> Option<Duration> {
        let due = |seen: &Seen| [self.acknowledges_at(seen), leads.then(|| seen.expiry_time())];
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

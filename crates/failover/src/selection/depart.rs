//! Departures: removes dead endpoints from the answer, and leaves dead pools.
//!
//! All dead endpoints leave in one step with the change of pool that follows, so clients never get
//! an intermediate answer. A stale verdict removes nothing by itself. But an endpoint whose last
//! verdict was down leaves together with the first one that is known to be down, if something
//! better remains.
//!
//! Endpoints and pools outside the answer leave even if that step is blocked. Otherwise they could
//! enter the answer later without passing the gates, when no fresh opinion on them exists.

use alloc::collections::BTreeSet;

use holdfast_types::id::EndpointName;

use super::selector::Selector;
use super::{Admission, Automatic, DraftDecision};
use crate::decision::{Basis, Cause, EndpointHealth, Served};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Leaves what is down.
    ///
    /// If no move to another pool is possible, the active pool still drops its dead endpoints as
    /// long as others remain, or IPv4 has a standby.
    pub(super) fn apply_failures(&self, draft: &mut DraftDecision) {
        let cause = self.departure_cause(draft);
        let next = self.state_after_failures(draft, true);
        self.try_change(draft, next, cause, |scope| self.departure_gate(scope, 0));
        if !self.inputs.counts_only_pool_changes_as_moves() || draft.blocked.is_none() {
            return;
        }
        let next = self.state_after_failures(draft, false);
        let wanted = self.project(&next);
        if wanted.basis != Basis::AllDown && !draft.selection.changes_pool(&wanted) {
            self.try_change(draft, next, cause, |scope| self.departure_gate(scope, 0));
            self.remove_failed_endpoints_within_limit(draft, cause);
        }
    }

    /// Removes as many dead endpoints as the group's budget has room for, if not all of them fit.
    fn remove_failed_endpoints_within_limit(
        &self,
        draft: &mut DraftDecision,
        cause: Option<Cause>,
    ) {
        let Some(room) = self.inputs.guide.room else { return };
        let used = self.count_removed_endpoints(self.inputs.current, &draft.selection);
        let served = draft.selection.served.iter().map(|entry| &entry.endpoint);
        let dead = served.filter(|name| is_failing(self.health(name), self.health(name).known()));
        let leaving: BTreeSet<&EndpointName> =
            dead.take(room.endpoints.saturating_sub(used)).collect();
        let next = self.state_without_endpoints(draft, |name, _| leaving.contains(name));
        self.try_change(draft, next, cause, |scope| self.departure_gate(scope, 0));
    }

    /// Returns the automatic state without the endpoints that are down.
    ///
    /// Endpoints whose last verdict was down go too, if something better remains.
    fn state_after_failures(&self, draft: &DraftDecision, may_change_pool: bool) -> Automatic {
        let leave = |next: &mut Automatic| {
            if may_change_pool {
                self.leave_dead_pool(next);
            }
        };
        let mut next =
            self.state_without_endpoints(draft, |_, health| is_failing(health, health.known()));
        leave(&mut next);
        if next.admission != draft.automatic.admission {
            let mut without_stale =
                self.state_without_endpoints(draft, |_, health| is_failing(health, health.judged));
            leave(&mut without_stale);
            self.redirect(&mut without_stale);
            let served = self.project_main(&without_stale).served;
            let dead = |entry: &Served| {
                let health = self.health(&entry.endpoint);
                is_failing(health, health.judged)
            };
            if !served.is_empty() && !served.iter().any(dead) {
                next = without_stale;
            }
        }
        next
    }

    /// Returns the automatic state without these endpoints.
    fn state_without_endpoints(
        &self,
        draft: &DraftDecision,
        should_remove: impl Fn(&EndpointName, EndpointHealth) -> bool,
    ) -> Automatic {
        let mut next = draft.automatic.clone();
        for (name, admission) in &mut next.admission {
            if should_remove(name, self.health(name)) {
                *admission = Admission::Out;
            }
        }
        next
    }

    /// Removes endpoints outside the answer whose last verdict was down, and leaves a dead pool
    /// that is not served.
    pub(super) fn remove_down_endpoints_outside_answer(&self, draft: &mut DraftDecision) {
        let served = draft.selection.served.iter().map(|entry| &entry.endpoint);
        let served: BTreeSet<&EndpointName> = served.collect();
        let next = self.state_without_endpoints(draft, |name, health| {
            health.judged == Verdict::Down && !served.contains(name)
        });
        self.adopt_if_answer_unchanged(draft, next);
        let mut next = draft.automatic.clone();
        self.leave_dead_pool(&mut next);
        self.adopt_if_answer_unchanged(draft, next);
    }

    /// Returns the cause of a departure: a served endpoint failed, or the pool that it waited for
    /// recovered.
    ///
    /// Changes by operators, and those that no client saw, have no such cause.
    fn departure_cause(&self, draft: &DraftDecision) -> Option<Cause> {
        let current = self.inputs.current;
        let down = |entry: &Served| self.health(&entry.endpoint).judged == Verdict::Down;
        if current.served.iter().any(down) && draft.selection.basis != Basis::AllDown {
            Some(Cause::Failed)
        } else if draft.changed_by_operator {
            None
        } else if self.is_ipv6_held() {
            // Its dead endpoints left the answer when the failover was blocked.
            Some(Cause::Failed)
        } else {
            Some(Cause::Recovered)
        }
    }

    /// Replaces a dead active pool, or a dead detour, by a pool that is up.
    ///
    /// A live detour becomes the active pool.
    pub(super) fn leave_dead_pool(&self, next: &mut Automatic) {
        let find_pool = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let previous_active = next.active.clone();
        let previous_detour = next.detour.clone();
        if let Some(active) = find_pool(&next.active)
            && self.is_dead(active, next)
            && let Some(better) = find_pool(&next.detour)
                .filter(|detour| self.was_up(detour, next))
                .or_else(|| self.failover_target(next))
        {
            next.active = Some(better.name.clone());
        }
        if let Some(detour) = find_pool(&next.detour)
            && self.is_dead(detour, next)
        {
            next.detour = self.failover_target(next).map(|pool| pool.name.clone());
        }
        self.place_family(next, true);
        // The capacity gate sees one pool of a move. The family follows in a move of its own.
        let has_moved = next.active != previous_active || next.detour != previous_detour;
        if has_moved && find_pool(&next.family_pool).is_some_and(|pool| self.needs_approval(pool)) {
            next.family_pool = None;
        }
    }
}

/// Returns `true` if the verdict removes the endpoint, and no override keeps it up.
fn is_failing(health: EndpointHealth, verdict: Verdict) -> bool {
    verdict == Verdict::Down && health.forced != Some(Verdict::Up)
}

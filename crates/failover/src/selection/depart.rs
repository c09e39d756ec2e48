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
use super::{Admission, Automatic, DecisionContext};
use crate::decision::{Basis, Cause, Footing, Served};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Leaves what is down.
    ///
    /// If no move to another pool is possible, the pool in charge still drops its dead endpoints as
    /// long as others remain, or IPv4 has a standby.
    pub(super) fn depart(&self, course: &mut DecisionContext) {
        let cause = self.departure_cause(course);
        let next = self.left(course, true);
        self.attempt(course, next, cause, |reach| self.departure_gate(reach, 0));
        if self.inputs.departures.is_none() || course.blocked.is_none() {
            return;
        }
        let next = self.left(course, false);
        let wanted = self.project(&next);
        if wanted.basis != Basis::AllDown && !course.selection.changes_pool(&wanted) {
            self.attempt(course, next, cause, |reach| self.departure_gate(reach, 0));
            self.use_room(course, cause);
        }
    }

    /// Removes as many dead endpoints as the group's budget has room for, if not all of them fit.
    fn use_room(&self, course: &mut DecisionContext, cause: Option<Cause>) {
        let Some(room) = self.inputs.guide.room else { return };
        let used = self.removed(self.inputs.current, &course.selection);
        let served = course.selection.served.iter().map(|one| &one.endpoint);
        let dead = served.filter(|name| is_out(self.footing(name), self.footing(name).known()));
        let leaving: BTreeSet<&EndpointName> =
            dead.take(room.endpoints.saturating_sub(used)).collect();
        let next = self.without(course, |name, _| leaving.contains(name));
        self.attempt(course, next, cause, |reach| self.departure_gate(reach, 0));
    }

    /// Returns the automatic state without the endpoints that are down.
    ///
    /// Endpoints whose last verdict was down go too, if something better remains. If `pools` is
    /// set, another pool may take charge.
    fn left(&self, course: &DecisionContext, pools: bool) -> Automatic {
        let leave = |next: &mut Automatic| {
            if pools {
                self.leave_dead_pool(next);
            }
        };
        let mut next = self.without(course, |_, footing| is_out(footing, footing.known()));
        leave(&mut next);
        if next.admission != course.automatic.admission {
            let mut all = self.without(course, |_, footing| is_out(footing, footing.judged));
            leave(&mut all);
            self.redirect(&mut all);
            let served = self.project_main(&all).served;
            let dead = |one: &Served| {
                let footing = self.footing(&one.endpoint);
                is_out(footing, footing.judged)
            };
            if !served.is_empty() && !served.iter().any(dead) {
                next = all;
            }
        }
        next
    }

    /// Returns the automatic state without these endpoints.
    fn without(
        &self,
        course: &DecisionContext,
        out: impl Fn(&EndpointName, Footing) -> bool,
    ) -> Automatic {
        let mut next = course.automatic.clone();
        for (name, admission) in &mut next.admission {
            if out(name, self.footing(name)) {
                *admission = Admission::Out;
            }
        }
        next
    }

    /// Removes endpoints outside the answer whose last verdict was down, and leaves a dead pool
    /// that is not served.
    pub(super) fn leave_unseen(&self, course: &mut DecisionContext) {
        let served = course.selection.served.iter().map(|one| &one.endpoint);
        let served: BTreeSet<&EndpointName> = served.collect();
        let next = self.without(course, |name, footing| {
            footing.judged == Verdict::Down && !served.contains(name)
        });
        self.take_unseen(course, next);
        let mut next = course.automatic.clone();
        self.leave_dead_pool(&mut next);
        self.take_unseen(course, next);
    }

    /// Returns the cause of a departure: a served endpoint failed, or the pool that it waited for
    /// recovered.
    ///
    /// Changes by people, and those that no client saw, have no such cause.
    fn departure_cause(&self, course: &DecisionContext) -> Option<Cause> {
        let current = self.inputs.current;
        let down = |one: &Served| self.footing(&one.endpoint).judged == Verdict::Down;
        if current.served.iter().any(down) && course.selection.basis != Basis::AllDown {
            Some(Cause::Failed)
        } else if course.by_people {
            None
        } else if self.is_ipv6_held() {
            // Its dead endpoints left the answer when the failover was blocked.
            Some(Cause::Failed)
        } else {
            Some(Cause::Recovered)
        }
    }

    /// Replaces a dead pool in charge, or a dead detour, by a pool that is up.
    ///
    /// A live detour becomes the pool in charge.
    pub(super) fn leave_dead_pool(&self, next: &mut Automatic) {
        let of = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let before = (next.active.clone(), next.detour.clone());
        if let Some(active) = of(&next.active)
            && self.is_dead(active, next)
            && let Some(better) = of(&next.detour)
                .filter(|detour| self.was_up(detour, next))
                .or_else(|| self.refuge(next))
        {
            next.active = Some(better.name.clone());
        }
        if let Some(detour) = of(&next.detour)
            && self.is_dead(detour, next)
        {
            next.detour = self.refuge(next).map(|pool| pool.name.clone());
        }
        self.place_family(next, true);
        // The capacity gate sees one pool of a move. The family follows in a move of its own.
        if (&next.active, &next.detour) != (&before.0, &before.1)
            && of(&next.family_pool).is_some_and(|pool| self.needs_approval(pool))
        {
            next.family_pool = None;
        }
    }
}

/// Returns `true` if the verdict removes the endpoint, and no order keeps it up.
fn is_out(footing: Footing, verdict: Verdict) -> bool {
    verdict == Verdict::Down && footing.forced != Some(Verdict::Up)
}

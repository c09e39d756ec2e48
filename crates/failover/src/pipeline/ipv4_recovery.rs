//! Returns IPv4 to the standby that served it until all its endpoints failed.
//!
//! A service keeps its home pool through a total outage, so a recovery there needs no approval.
//! IPv4 has no pool during its outage, so its home is derived from the earlier answers.

use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::Pool;

use super::gates::ChangeMotive;
use super::shape::Member;
use super::{DraftDecision, Pipeline, PreviousDecision};
use crate::decision::{Basis, Selection};
use crate::quorum::Verdict;
use crate::selection::Admission;

fn has_ipv4_outage(answer: &Selection) -> bool {
    answer.basis == Basis::AllDown || answer.is_all_down_in(Ipv4)
}

/// Returns `true` if IPv4 has an outage, or only endpoints that are drained or unchecked.
fn is_ipv4_last_resort(answer: &Selection) -> bool {
    has_ipv4_outage(answer) || answer.separate(Ipv4).is_some_and(|it| it.pool.is_none())
}

impl<'a> Pipeline<'a> {
    /// Returns IPv4 from a last resort to its home, if the gates hold every other change.
    pub(super) fn restore_ipv4(&self, draft: &mut DraftDecision<'a>) {
        if !self.is_dual_stack {
            return;
        }
        for pool in &self.pools {
            if draft.blocked.is_none() || !is_ipv4_last_resort(&draft.answer) {
                return;
            }
            if !self.is_ipv4_home(pool, &draft.answer)
                || self.all_down_policy_serves_ipv6(&draft.answer)
            {
                continue;
            }
            let mut next = draft.memory.clone();
            for (_, endpoint) in self.endpoints_in_family(pool, Ipv4) {
                if self.awaits_admission(endpoint, &next) {
                    next.set_admission(&endpoint.name, Admission::In);
                }
            }
            let home = Some(*pool).filter(|pool| self.can_serve_family(pool, Ipv4, &next));
            next.family_pool = home.or_else(|| self.best_for(Ipv4, &next));
            self.propose(draft, next, ChangeMotive::EndOfOutage);
        }
    }

    /// Returns `true` if a change takes IPv4 from a last resort to its home, and moves no more.
    ///
    /// While its home is drained but up, any standby will do, as when the drain began.
    pub(super) fn is_ipv4_restored(&self, from: &Selection, to: &Selection) -> bool {
        let destination = self.pool(to.separate(Ipv4).and_then(|answer| answer.pool.as_ref()));
        let is_drained_but_up = |(_, endpoint): Member<'_>| {
            self.avoided.contains_key(&endpoint.name)
                && self.health(&endpoint.name).known() == Verdict::Up
        };
        let is_diverted = || {
            let homes = self.pools.iter().filter(|pool| self.is_ipv4_home(pool, from));
            homes.flat_map(|pool| self.endpoints_in_family(pool, Ipv4)).any(is_drained_but_up)
        };
        from.active == to.active
            && is_ipv4_last_resort(from)
            && destination.is_some_and(|pool| self.is_ipv4_home(pool, from) || is_diverted())
    }

    /// Returns `true` for the serving pool, one that last answered IPv4, and the only one with IPv4.
    pub(super) fn is_ipv4_home(&self, pool: &Pool, present: &Selection) -> bool {
        let PreviousDecision { answer, last_good, .. } = self.inputs.previous;
        let last_good =
            last_good.filter(|it| has_ipv4_outage(answer) && it.active == answer.active);
        let has_answered = |selection: &Selection| {
            let mut served = selection.served_to(Ipv4, self.inputs.families.hosts).peekable();
            selection.separate(Ipv4).is_some()
                && served.peek().is_some()
                && served.all(|it| it.pool == pool.name)
        };
        let mut elsewhere = self.inputs.spec.endpoints().filter(|(it, _)| it.name != pool.name);
        present.active.as_ref() == Some(&pool.name)
            || has_answered(present)
            || has_answered(answer)
            || last_good.is_some_and(has_answered)
            || self.is_dual_stack && !elsewhere.any(|(_, it)| self.has_family(&it.address, Ipv4))
    }

    /// Returns `true` if answering IPv4 alone would withdraw a working IPv6 address.
    fn all_down_policy_serves_ipv6(&self, answer: &Selection) -> bool {
        let mut served = answer.served_to(Ipv6, self.inputs.families.hosts);
        answer.basis == Basis::AllDown
            && served.any(|it| self.health(&it.endpoint).known() == Verdict::Up)
    }
}

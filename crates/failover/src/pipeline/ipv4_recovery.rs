//! Returns IPv4 to the standby that served it until all its endpoints failed.
//!
//! A service keeps its serving pool through a total outage, so a recovery there needs no approval.
//! IPv4 has no pool during its outage, so the last good answer says where it was.

use holdfast_types::spec::AddressFamily::Ipv4;
use holdfast_types::spec::Pool;

use super::gates::ChangeMotive;
use super::{DraftDecision, Pipeline, PreviousDecision};
use crate::decision::{Basis, Selection};
use crate::selection::Admission;

fn has_ipv4_outage(answer: &Selection) -> bool {
    answer.basis == Basis::AllDown || answer.is_all_down_in(Ipv4)
}

impl<'a> Pipeline<'a> {
    /// Ends an outage of IPv4 in its former pool, if the gates hold every other way to end it.
    pub(super) fn restore_ipv4(&self, draft: &mut DraftDecision<'a>) {
        if draft.blocked.is_none() || !has_ipv4_outage(&draft.answer) {
            return;
        }
        let Some(pool) = self.ipv4_pool_before_outage() else { return };
        let mut next = draft.memory.clone();
        for (_, endpoint) in self.endpoints_in_family(pool, Ipv4) {
            if self.awaits_admission(endpoint, &next) {
                next.set_admission(&endpoint.name, Admission::In);
            }
        }
        if self.can_serve_family(pool, Ipv4, &next) {
            next.family_pool = Some(pool);
            self.propose(draft, next, ChangeMotive::EndOfOutage);
        }
    }

    /// Returns `true` if a change ends an outage of IPv4 in its former pool, and moves nothing else.
    pub(super) fn is_ipv4_restored(&self, from: &Selection, to: &Selection) -> bool {
        let destination = to.separate(Ipv4).and_then(|answer| answer.pool.as_ref());
        from.active == to.active
            && has_ipv4_outage(from)
            && self.ipv4_pool_before_outage().is_some_and(|pool| Some(&pool.name) == destination)
    }

    /// Returns the pool that answered IPv4 separately before its present outage.
    pub(super) fn ipv4_pool_before_outage(&self) -> Option<&'a Pool> {
        let PreviousDecision { answer, last_good, .. } = self.inputs.previous;
        let last_good = last_good.filter(|it| {
            has_ipv4_outage(answer) && it.active == answer.active && it.separate(Ipv4).is_some()
        })?;
        let served = last_good.served_to(Ipv4, self.inputs.families.hosts).next()?;
        self.pool(Some(&served.pool))
    }
}

//! Fits the automatic state to the declaration and the orders in force, before any verdict counts.
//!
//! Changes by people need no gate: a removed endpoint is gone at once. But they must not leave a
//! service worse off than necessary. So a pool that they empty hands over to one that is up. Only
//! if there is none, a new endpoint is served before its first verdict.
//!
//! Verdicts change nothing here; departures and returns do that, with their gates.

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::small_map::SmallMap;
use holdfast_types::spec::{Policy, Pool};

use super::selector::{Lens, Selector};
use super::{Admission, Automatic, DecisionContext};
use crate::decision::{Basis, Standing};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Returns the automatic state, fitted to the declaration and the orders.
    pub(super) fn fitted(&self) -> Automatic {
        let mut automatic = Automatic {
            active: None,
            detour: self.inputs.automatic.detour.clone(),
            admission: self.admissions(),
            family_pool: self.inputs.automatic.family_pool.clone(),
            lowered: self.inputs.automatic.lowered.clone(),
            spill_pools: self.inputs.automatic.spill_pools.clone(),
        };
        if self.inputs.spec.policy == Policy::Failover {
            automatic.active = self.pool_in_charge(&automatic);
        }
        if self.inputs.declared {
            self.fit_load(&mut automatic);
            self.make_up(&mut automatic);
        }
        self.release_standby(self.inputs.current, &mut automatic);
        self.redirect(&mut automatic);
        automatic
    }

    /// Returns `true` if nothing has a verdict yet, so declared endpoints are served on trust.
    ///
    /// If something was up before, the answer goes on instead.
    fn trusting(&self) -> bool {
        let current = self.inputs.current;
        let goes_on = self.inputs.version_8 && self.inputs.last_good.is_some();
        current.basis == Basis::Unjudged && !goes_on
            || current.served.is_empty() && !current.refused
    }

    /// Returns `true` if a declaration replaced a service that was down, and nothing in it has a
    /// verdict.
    fn begins_anew(&self) -> bool {
        let mut footings = self.inputs.footings.values();
        let preferred = self.pools.iter().find(|pool| !pool.endpoints.is_empty());
        let is_left = |pool: &&Pool| pool.endpoints.iter().any(|one| !self.taken_out(one));
        self.inputs.version_8
            && self.inputs.declared
            && self.inputs.current.basis == Basis::AllDown
            && footings.all(|footing| footing.judged == Verdict::Unknown)
            && preferred.is_some_and(is_left)
    }

    /// Returns the admissions of the declared endpoints; new ones are admitted only on trust.
    fn admissions(&self) -> SmallMap<EndpointName, Admission> {
        let anew = self.begins_anew();
        let first = if anew || self.trusting() { Admission::In } else { Admission::New };
        let known = |name: &EndpointName| {
            self.inputs.automatic.admission.get(name).copied().filter(|_| !anew)
        };
        let endpoints = self.inputs.spec.endpoints();
        endpoints.map(|(_, e)| (e.name.clone(), known(&e.name).unwrap_or(first))).collect()
    }

    /// Returns the pool in charge: the present one, unless a pin has led back to a better one that
    /// is up.
    ///
    /// Before the first verdict it is the preferred pool.
    fn pool_in_charge(&self, automatic: &Automatic) -> Option<PoolName> {
        let populated = |pool: &&Pool| !pool.endpoints.is_empty();
        let present = self.inputs.automatic.active.as_ref().and_then(|name| self.pool(name));
        let first = || self.pools.iter().copied().find(|pool| populated(pool));
        if self.inputs.declared && (self.trusting() || self.begins_anew()) {
            return first().or(self.pools.first().copied()).map(|pool| pool.name.clone());
        }
        let present = present.filter(populated);
        if let Some((pin, _)) = self.pin
            && present.is_none_or(|present| self.is_better(pin, present))
            && self.standing(pin, automatic, Lens::Ordered) == Standing::Up
        {
            return Some(pin.name.clone());
        }
        let awaited = || {
            self.pools.iter().copied().find(|pool| {
                self.awaits_verdicts(pool, automatic)
                    || self.standing(pool, automatic, Lens::Ordered) == Standing::Up
            })
        };
        let preferred = || awaited().or_else(first).or(self.pools.first().copied());
        present.or_else(preferred).map(|pool| pool.name.clone())
    }

    /// Replaces what a declaration removed: by another pool that is up, or else by trusting new
    /// endpoints.
    fn make_up(&self, automatic: &mut Automatic) {
        let active = automatic.active.as_ref().and_then(|name| self.pool(name));
        let short = match active {
            Some(pool) => self.usable_of(pool, automatic, Lens::Judged) < usize::from(pool.min_up),
            None => !automatic.admission.values().any(|admission| *admission == Admission::In),
        };
        let awaiting = active.filter(|pool| self.awaits_verdicts(pool, automatic));
        let detour = automatic.detour.as_ref().and_then(|name| self.pool(name));
        let is_led =
            awaiting.is_some() && detour.is_some_and(|pool| self.suffices(pool, automatic));
        if !short || is_led {
            return;
        }
        // A brake on moves would also hold the way back, so the new endpoints are trusted instead.
        let is_held = |up: &&Pool| {
            self.inputs.families.is_some()
                && awaiting.is_some()
                && self.inputs.current.basis != Basis::AllDown
                && (self.inputs.guide.hold.or(self.people_gate()).is_some() || self.is_abroad(up))
        };
        if active.is_some()
            && let Some(up) = self.first_up(automatic).filter(|up| !is_held(up))
        {
            if awaiting.is_some_and(|pool| self.is_better(pool, up)) {
                automatic.detour = Some(up.name.clone());
            } else {
                automatic.active = Some(up.name.clone());
            }
            return;
        }
        if self.inputs.current.basis == Basis::AllDown {
            return;
        }
        let pools = self.inputs.spec.pools.iter();
        let pools = pools.filter(|pool| active.is_none_or(|active| active.name == pool.name));
        for endpoint in pools.flat_map(|pool| &pool.endpoints) {
            if let Some(admission @ Admission::New) = automatic.admission.get_mut(&endpoint.name) {
                *admission = Admission::In;
            }
        }
    }

    /// Returns `true` if orders leave a pool enough usable endpoints.
    fn suffices(&self, pool: &Pool, automatic: &Automatic) -> bool {
        self.usable_of(pool, automatic, Lens::Ordered) >= usize::from(pool.min_up)
    }

    /// Hands over to a pool that is up, if a declaration or the end of an order left nothing in the
    /// present one.
    pub(super) fn hand_over(&self, course: &mut DecisionContext) {
        let emptied = course.selection.basis == Basis::AllDown;
        if !emptied || self.inputs.current.basis == Basis::AllDown {
            return;
        }
        if course.automatic.active.is_some()
            && let Some(up) = self.first_up(&course.automatic)
            && !self.is_abroad(up)
        {
            course.automatic.active = Some(up.name.clone());
            self.place_family(&mut course.automatic, false);
            course.selection = self.project(&course.automatic);
        }
    }

    /// Leads clients around what overrides and declarations took out.
    pub(super) fn redirect(&self, automatic: &mut Automatic) {
        self.place_detour(automatic);
        self.place_family(automatic, false);
    }

    /// Sets a detour to a pool that is up, if orders leave the pool in charge too few endpoints, or
    /// if all of them are new.
    ///
    /// When the orders end, or the new endpoints are up, the pool in charge serves again. If it has died in the meantime, the
    /// detour takes charge.
    fn place_detour(&self, automatic: &mut Automatic) {
        let Some(active) = automatic.active.as_ref().and_then(|name| self.pool(name)) else {
            automatic.detour = None;
            return;
        };
        let min_up = usize::from(active.min_up);
        let awaits = self.awaits_verdicts(active, automatic);
        let emptied = (awaits || active.endpoints.iter().any(|endpoint| self.taken_out(endpoint)))
            && self.usable_of(active, automatic, Lens::Ordered) < min_up;
        let detour = automatic.detour.take().filter(|name| *name != active.name);
        let detour = detour.and_then(|name| self.pool(&name));
        let detour = detour.filter(|pool| self.suffices(pool, automatic));
        if emptied {
            let up = || {
                let up = if awaits { self.refuge(automatic) } else { self.first_up(automatic) };
                up.filter(|up| up.name != active.name)
            };
            automatic.detour = detour.or_else(up).map(|pool| pool.name.clone());
        } else if let Some(detour) = detour
            && self.usable_of(active, automatic, Lens::Judged) < min_up
            && !awaits
        {
            automatic.active = Some(detour.name.clone());
        }
    }
}

//! Fits the automatic state to the declaration and the overrides in force, before any verdict counts.
//!
//! Changes by operators need no gate: a removed endpoint is gone at once. But they must not leave a
//! service worse off than necessary. So a pool that they empty hands over to one that is up. Only
//! if there is none, a new endpoint is served before its first verdict.
//!
//! Verdicts change nothing here; departures and returns do that, with their gates.

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::small_map::SmallMap;
use holdfast_types::spec::{Policy, Pool};

use super::selector::{HealthView, Selector};
use super::{Admission, Automatic, DraftDecision};
use crate::decision::{Basis, Standing};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Returns the automatic state, fitted to the declaration and the overrides.
    pub(super) fn reconciled_state(&self) -> Automatic {
        let mut automatic = Automatic {
            active: None,
            detour: self.inputs.automatic.detour.clone(),
            admission: self.admissions(),
            family_pool: self.inputs.automatic.family_pool.clone(),
            lowered: self.inputs.automatic.lowered.clone(),
            spill_pools: self.inputs.automatic.spill_pools.clone(),
            ..Automatic::default()
        };
        if self.inputs.spec.policy == Policy::Failover {
            automatic.active = self.active_pool(&automatic);
        }
        if self.inputs.declared {
            self.drop_obsolete_load_limits(&mut automatic);
            self.replace_removed_endpoints(&mut automatic);
        }
        self.release_standby(self.inputs.current, &mut automatic);
        self.redirect(&mut automatic);
        automatic
    }

    /// Whether to serve endpoints before their first verdict, so that a new service resolves at once.
    ///
    /// A service that has been up before keeps its answer instead.
    fn serves_unchecked_endpoints(&self) -> bool {
        let current = self.inputs.current;
        let awaits_first_verdict = current.basis == Basis::Unjudged;
        let keeps_last_good = self.inputs.awaits_new_endpoints() && self.inputs.last_good.is_some();
        let has_no_answer = current.served.is_empty() && !current.refused;
        (awaits_first_verdict && !keeps_last_good) || has_no_answer
    }

    /// Returns `true` if a declaration replaced a service that was down, and nothing in it has a
    /// verdict.
    fn has_edit_replaced_down_service(&self) -> bool {
        let mut endpoints = self.inputs.footings.values();
        let preferred = self.pools.iter().find(|pool| !pool.endpoints.is_empty());
        let has_candidate =
            |pool: &&Pool| pool.endpoints.iter().any(|endpoint| !self.is_excluded(endpoint));
        self.inputs.awaits_new_endpoints()
            && self.inputs.declared
            && self.inputs.current.basis == Basis::AllDown
            && endpoints.all(|health| health.judged == Verdict::Unknown)
            && preferred.is_some_and(has_candidate)
    }

    /// Returns the admissions of the declared endpoints; new ones normally wait for a verdict.
    fn admissions(&self) -> SmallMap<EndpointName, Admission> {
        let starts_over = self.has_edit_replaced_down_service();
        let initial = if starts_over || self.serves_unchecked_endpoints() {
            Admission::In
        } else {
            Admission::New
        };
        let previous = |name: &EndpointName| {
            self.inputs.automatic.admission.get(name).copied().filter(|_| !starts_over)
        };
        let endpoints = self.inputs.spec.endpoints();
        endpoints
            .map(|(_, endpoint)| {
                (endpoint.name.clone(), previous(&endpoint.name).unwrap_or(initial))
            })
            .collect()
    }

    /// Returns the active pool: the present one, unless a pin has led back to a better one that
    /// is up.
    ///
    /// Before the first verdict it is the preferred pool.
    fn active_pool(&self, automatic: &Automatic) -> Option<PoolName> {
        let populated = |pool: &&Pool| !pool.endpoints.is_empty();
        let present = self.inputs.automatic.active.as_ref().and_then(|name| self.pool(name));
        let first = || self.pools.iter().copied().find(|pool| populated(pool));
        if self.inputs.declared
            && (self.serves_unchecked_endpoints() || self.has_edit_replaced_down_service())
        {
            return first().or(self.pools.first().copied()).map(|pool| pool.name.clone());
        }
        let present = present.filter(populated);
        if let Some((pin, _)) = self.pin
            && present.is_none_or(|present| self.is_better(pin, present))
            && self.pool_health(pin, automatic, HealthView::WithOverrides) == Standing::Up
        {
            return Some(pin.name.clone());
        }
        let awaited = || {
            self.pools.iter().copied().find(|pool| {
                self.awaits_verdicts(pool, automatic)
                    || self.pool_health(pool, automatic, HealthView::WithOverrides) == Standing::Up
            })
        };
        let preferred = || awaited().or_else(first).or(self.pools.first().copied());
        present.or_else(preferred).map(|pool| pool.name.clone())
    }

    /// Replaces what a declaration removed: by another pool that is up, or else by trusting new
    /// endpoints.
    fn replace_removed_endpoints(&self, automatic: &mut Automatic) {
        let active = automatic.active.as_ref().and_then(|name| self.pool(name));
        let lacks_endpoints = match active {
            Some(pool) => {
                self.count_usable_endpoints(pool, automatic, HealthView::Verdicts)
                    < usize::from(pool.min_up)
            }
            None => !automatic.admission.values().any(|admission| *admission == Admission::In),
        };
        let awaiting = active.filter(|pool| self.awaits_verdicts(pool, automatic));
        let detour = automatic.detour.as_ref().and_then(|name| self.pool(name));
        let has_detour = awaiting.is_some()
            && detour.is_some_and(|pool| self.has_enough_usable_endpoints(pool, automatic));
        if !lacks_endpoints || has_detour {
            return;
        }
        // A brake on moves would also hold the way back, so the new endpoints are trusted instead.
        let is_held = |up: &&Pool| {
            self.inputs.families.is_some()
                && awaiting.is_some()
                && self.inputs.current.basis != Basis::AllDown
                && (self.inputs.guide.hold.or(self.operator_gate()).is_some()
                    || self.is_in_forbidden_region(up))
        };
        if active.is_some()
            && let Some(up) = self.first_pool_up(automatic).filter(|up| !is_held(up))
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

    /// Returns `true` if overrides leave a pool enough usable endpoints.
    fn has_enough_usable_endpoints(&self, pool: &Pool, automatic: &Automatic) -> bool {
        self.count_usable_endpoints(pool, automatic, HealthView::WithOverrides)
            >= usize::from(pool.min_up)
    }

    /// Hands over to a pool that is up, if a declaration or the end of an override left nothing in the
    /// present one.
    pub(super) fn leave_emptied_pool(&self, draft: &mut DraftDecision) {
        let emptied = draft.selection.basis == Basis::AllDown;
        if !emptied || self.inputs.current.basis == Basis::AllDown {
            return;
        }
        if draft.automatic.active.is_some()
            && let Some(up) = self.first_pool_up(&draft.automatic)
            && !self.is_in_forbidden_region(up)
        {
            draft.automatic.active = Some(up.name.clone());
            self.place_family(&mut draft.automatic, false);
            draft.selection = self.project(&draft.automatic);
        }
    }

    /// Leads clients around what overrides and declarations took out.
    pub(super) fn redirect(&self, automatic: &mut Automatic) {
        self.place_detour(automatic);
        self.place_family(automatic, false);
    }

    /// Sets a detour to a pool that is up, if overrides leave the active pool too few endpoints, or
    /// if all of them are new.
    ///
    /// When the overrides end, or the new endpoints are up, the active pool serves again. If it has died in the meantime, the
    /// detour becomes active.
    fn place_detour(&self, automatic: &mut Automatic) {
        let Some(active) = automatic.active.as_ref().and_then(|name| self.pool(name)) else {
            automatic.detour = None;
            return;
        };
        let min_up = usize::from(active.min_up);
        let awaits_verdicts = self.awaits_verdicts(active, automatic);
        let emptied = (awaits_verdicts
            || active.endpoints.iter().any(|endpoint| self.is_excluded(endpoint)))
            && self.count_usable_endpoints(active, automatic, HealthView::WithOverrides) < min_up;
        let detour = automatic.detour.take().filter(|name| *name != active.name);
        let detour = detour.and_then(|name| self.pool(&name));
        let detour = detour.filter(|pool| self.has_enough_usable_endpoints(pool, automatic));
        if emptied {
            let up = || {
                let up = if awaits_verdicts {
                    self.failover_target(automatic)
                } else {
                    self.first_pool_up(automatic)
                };
                up.filter(|up| up.name != active.name)
            };
            automatic.detour = detour.or_else(up).map(|pool| pool.name.clone());
        } else if let Some(detour) = detour
            && self.count_usable_endpoints(active, automatic, HealthView::Verdicts) < min_up
            && !awaits_verdicts
        {
            automatic.active = Some(detour.name.clone());
        }
    }
}

//! Projection: derives the selection from the automatic state and the overrides in force.
//!
//! It depends on admissions and overrides, never on verdicts, so a verdict cannot change the answer
//! without passing the gates. It is never empty for a service with endpoints: a drained endpoint
//! that is up is better than a dead one. If nothing is left, the all-down policy decides.

use alloc::vec::Vec;

use holdfast_types::spec::{AllDown, Endpoint, Policy, Pool};

use super::Automatic;
use super::selector::{HealthView, Selector};
use crate::decision::{Basis, Selection, Served};
use crate::quorum::Verdict;

impl<'a> Selector<'a> {
    pub(super) fn project(&self, automatic: &Automatic) -> Selection {
        let main = self.project_main(automatic);
        let with_family = self.with_family(main, automatic);
        self.apply_load_limits(with_family, automatic)
    }

    /// Returns the selection without the separate answer of an address family.
    pub(super) fn project_main(&self, automatic: &Automatic) -> Selection {
        self.with_share(self.selection_without_traffic_share(automatic), automatic)
    }

    /// Returns the selection without the share of a plan.
    fn selection_without_traffic_share(&self, automatic: &Automatic) -> Selection {
        let serving = self.serving_pool(automatic);
        let pools = serving.map_or(&self.inputs.spec.pools[..], core::slice::from_ref);
        let failover = self.inputs.spec.policy == Policy::Failover;
        let active = serving.filter(|_| failover).map(|pool| pool.name.clone());
        // The second pass ignores drains, because a drained endpoint is better than no answer.
        for view in [HealthView::WithOverrides, HealthView::Verdicts] {
            if view == HealthView::Verdicts
                && let Some(kept) = self
                    .keep_drained_answer(automatic)
                    .or_else(|| self.last_resort_answer(automatic))
            {
                return kept;
            }
            let served = self.served_endpoints(pools, automatic, view);
            if !served.is_empty() {
                let basis = self.basis(&served, automatic, view);
                return Selection { active, served, refused: false, basis, family: None };
            }
        }
        if failover && let Some(spare) = self.answer_from_drained_endpoints(automatic, |_, _| true)
        {
            return spare;
        }
        self.all_down(active)
    }

    /// Returns endpoints that only a manual failover drains, because others may be under maintenance.
    fn last_resort_answer(&self, automatic: &Automatic) -> Option<Selection> {
        self.answer_from_drained_endpoints(automatic, |pool, endpoint| {
            self.inputs.guide.spares.contains(&endpoint.name) && !self.is_in_forbidden_region(pool)
        })
    }

    /// Returns the wanted drained endpoints that are up in the first pool that has some.
    fn answer_from_drained_endpoints(
        &self,
        automatic: &Automatic,
        is_wanted: impl Fn(&Pool, &Endpoint) -> bool,
    ) -> Option<Selection> {
        if !self.inputs.prefers_drained_to_down_endpoints() || self.pin.is_some() {
            return None;
        }
        let is_alive = |endpoint: &&Endpoint| {
            let health = self.health(&endpoint.name);
            health.drained
                && health.verdict() == Verdict::Up
                && self.is_usable(endpoint, automatic, HealthView::Verdicts)
        };
        let live_endpoints = |pool: &&'a Pool| -> Vec<Served> {
            let wanted = pool.endpoints.iter().filter(|endpoint| is_wanted(pool, endpoint));
            wanted.filter(is_alive).map(|endpoint| serve((pool, endpoint))).collect()
        };
        let (pool, served) = self
            .pools
            .iter()
            .map(|pool| (pool, live_endpoints(pool)))
            .find(|(_, all)| !all.is_empty())?;
        let active = Some(pool.name.clone());
        Some(Selection { active, served, refused: false, basis: Basis::Ordered, family: None })
    }

    /// Keeps the live endpoints of the present answer if overrides leave nothing.
    ///
    /// An operator who drains the last endpoint does not want another drained one back.
    fn keep_drained_answer(&self, automatic: &Automatic) -> Option<Selection> {
        if !self.inputs.counts_only_pool_changes_as_moves() {
            return None;
        }
        let is_alive = |(pool, endpoint): &(&Pool, &Endpoint)| {
            let health = self.health(&endpoint.name);
            self.pin.is_none_or(|(pinned, _)| pinned.name == pool.name)
                && self.is_usable(endpoint, automatic, HealthView::Verdicts)
                && health.drained
                && health.forced != Some(Verdict::Down)
        };
        let current = self.inputs.current.served.iter();
        let current = current.filter_map(|entry| self.inputs.spec.endpoint(&entry.endpoint));
        let served: Vec<Served> = current.filter(is_alive).map(serve).collect();
        let failover = self.inputs.spec.policy == Policy::Failover;
        let active = served.first().filter(|_| failover).map(|entry| entry.pool.clone());
        (!served.is_empty()).then_some(Selection {
            active,
            served,
            refused: false,
            basis: Basis::Ordered,
            family: None,
        })
    }

    /// Returns the pool that serves alone: the pin, else the detour, else the active one.
    fn serving_pool(&self, automatic: &Automatic) -> Option<&'a Pool> {
        let find_pool = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let pinned = self.pin.map(|(pool, _)| pool);
        pinned.or_else(|| find_pool(&automatic.detour)).or_else(|| find_pool(&automatic.active))
    }

    /// Returns the endpoints that these pools serve.
    ///
    /// In the view without overrides, endpoints that are forced down stay out. A pinned pool serves
    /// all its endpoints if none is usable.
    fn served_endpoints(
        &self,
        pools: &[Pool],
        automatic: &Automatic,
        view: HealthView,
    ) -> Vec<Served> {
        let pinned = self.pin.is_some() && view == HealthView::Verdicts;
        let allowed = |endpoint: &Endpoint| {
            let forced_down = self.health(&endpoint.name).forced == Some(Verdict::Down);
            let usable = self.is_usable(endpoint, automatic, view);
            pinned || (usable && !(view == HealthView::Verdicts && forced_down))
        };
        let members = pools
            .iter()
            .flat_map(|pool| pool.endpoints.iter().map(move |endpoint| (pool, endpoint)))
            .filter(|(_, endpoint)| allowed(endpoint));
        let mut served = Vec::with_capacity(pools.iter().map(|pool| pool.endpoints.len()).sum());
        served.extend(members.map(serve));
        served
    }

    fn basis(&self, served: &[Served], automatic: &Automatic, view: HealthView) -> Basis {
        let forced = served.iter().any(|entry| self.health(&entry.endpoint).forced.is_some());
        let active_pool = automatic.active.as_ref().and_then(|name| self.pool(name));
        let awaited = active_pool.is_some_and(|pool| self.awaits_verdicts(pool, automatic));
        let is_redirected = self.pin.is_some() || (automatic.detour.is_some() && !awaited);
        if is_redirected || forced || view == HealthView::Verdicts {
            Basis::Ordered
        } else if self.inputs.footings.values().all(|health| health.judged == Verdict::Unknown) {
            Basis::Unjudged
        } else {
            Basis::Healthy
        }
    }

    pub(super) fn all_down(&self, active: Option<holdfast_types::id::PoolName>) -> Selection {
        let spec = self.inputs.spec;
        let served = match &spec.failover.all_down {
            AllDown::FailClosed => {
                let refused = spec.endpoints().next().is_some();
                return Selection {
                    active,
                    served: Vec::new(),
                    refused,
                    basis: Basis::AllDown,
                    family: None,
                };
            }
            AllDown::Fallback(name) => {
                let fallback = self.pool(name);
                let endpoints = fallback
                    .into_iter()
                    .flat_map(|pool| pool.endpoints.iter().map(move |endpoint| (pool, endpoint)));
                self.without_excluded_endpoints(endpoints.collect())
            }
            AllDown::LastKnownGood => self.last_known_good(),
            // Standbys refuse writes, while the last primary may come back.
            AllDown::FailOpen if spec.follows_primary() => self.last_known_good(),
            AllDown::FailOpen if self.inputs.guide.stays => {
                let own = spec.endpoints().filter(|(pool, _)| Some(&pool.name) == active.as_ref());
                self.without_excluded_endpoints(own.collect())
            }
            AllDown::FailOpen => Vec::new(),
        };
        let served = if served.is_empty() {
            self.without_excluded_endpoints(spec.endpoints().collect())
        } else {
            served
        };
        Selection { active, served, refused: false, basis: Basis::AllDown, family: None }
    }

    fn last_known_good(&self) -> Vec<Served> {
        let Some(good) = self.inputs.last_good else { return Vec::new() };
        let still_declared = |entry: &Served| self.inputs.spec.endpoint(&entry.endpoint);
        self.without_excluded_endpoints(good.served.iter().filter_map(still_declared).collect())
    }

    /// Removes the endpoints that an operator took out, unless nothing else is left.
    pub(super) fn without_excluded_endpoints(
        &self,
        endpoints: Vec<(&Pool, &Endpoint)>,
    ) -> Vec<Served> {
        let kept = endpoints.iter().filter(|(_, endpoint)| !self.is_excluded(endpoint));
        let kept: Vec<Served> = kept.copied().map(serve).collect();
        if kept.is_empty() { endpoints.into_iter().map(serve).collect() } else { kept }
    }
}

/// Returns an endpoint as the answer holds it.
pub fn serve((pool, endpoint): (&Pool, &Endpoint)) -> Served {
    Served {
        pool: pool.name.clone(),
        endpoint: endpoint.name.clone(),
        address: endpoint.address.clone(),
        port: endpoint.port,
        weight: u32::from(pool.weight) * u32::from(endpoint.weight),
    }
}

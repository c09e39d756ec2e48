//! Projection: derives the selection from the automatic state and the orders in force.
//!
//! It depends on admissions and orders, never on verdicts, so a verdict cannot change the answer
//! without passing the gates. It is never empty for a service with endpoints: a drained endpoint
//! that is up is better than a dead one. If nothing is left, the all-down policy decides.

use alloc::vec::Vec;

use holdfast_types::spec::{AllDown, Endpoint, Policy, Pool};

use super::Automatic;
use super::selector::{Lens, Selector};
use crate::decision::{Basis, Selection, Served};
use crate::quorum::Verdict;

impl<'a> Selector<'a> {
    pub(super) fn project(&self, automatic: &Automatic) -> Selection {
        self.with_load(self.with_family(self.project_main(automatic), automatic), automatic)
    }

    /// Returns the selection without the separate answer of an address family.
    pub(super) fn project_main(&self, automatic: &Automatic) -> Selection {
        self.with_share(self.project_whole(automatic), automatic)
    }

    /// Returns the selection without the share of a plan.
    fn project_whole(&self, automatic: &Automatic) -> Selection {
        let serving = self.serving_pool(automatic);
        let pools = serving.map_or(&self.inputs.spec.pools[..], core::slice::from_ref);
        let failover = self.inputs.spec.policy == Policy::Failover;
        let active = serving.filter(|_| failover).map(|pool| pool.name.clone());
        for lens in [Lens::Ordered, Lens::Judged] {
            if lens == Lens::Judged
                && let Some(kept) = self.kept(automatic).or_else(|| self.spare(automatic))
            {
                return kept;
            }
            let served = self.served(pools, automatic, lens);
            if !served.is_empty() {
                let basis = self.basis(&served, automatic, lens);
                return Selection { active, served, refused: false, basis, family: None };
            }
        }
        if failover && let Some(spare) = self.drained_elsewhere(automatic, |_, _| true) {
            return spare;
        }
        self.all_down(active)
    }

    /// Returns endpoints that only a manual failover drains, because others may be under maintenance.
    fn spare(&self, automatic: &Automatic) -> Option<Selection> {
        self.drained_elsewhere(automatic, |pool, endpoint| {
            self.inputs.guide.spares.contains(&endpoint.name) && !self.is_abroad(pool)
        })
    }

    /// Returns the wanted drained endpoints that are up in the first pool that has some.
    fn drained_elsewhere(
        &self,
        automatic: &Automatic,
        is_wanted: impl Fn(&Pool, &Endpoint) -> bool,
    ) -> Option<Selection> {
        if !self.inputs.version_8 || self.pin.is_some() {
            return None;
        }
        let lives = |endpoint: &&Endpoint| {
            let footing = self.footing(&endpoint.name);
            footing.drained
                && footing.verdict() == Verdict::Up
                && self.usable(endpoint, automatic, Lens::Judged)
        };
        let living = |pool: &&'a Pool| -> Vec<Served> {
            let wanted = pool.endpoints.iter().filter(|endpoint| is_wanted(pool, endpoint));
            wanted.filter(lives).map(|endpoint| serve((pool, endpoint))).collect()
        };
        let (pool, served) =
            self.pools.iter().map(|pool| (pool, living(pool))).find(|(_, all)| !all.is_empty())?;
        let active = Some(pool.name.clone());
        Some(Selection { active, served, refused: false, basis: Basis::Ordered, family: None })
    }

    /// Keeps the live endpoints of the present answer if orders leave nothing.
    ///
    /// An operator who drains the last endpoint does not want another drained one back.
    fn kept(&self, automatic: &Automatic) -> Option<Selection> {
        self.inputs.departures?;
        let lives = |(pool, endpoint): &(&Pool, &Endpoint)| {
            let footing = self.footing(&endpoint.name);
            self.pin.is_none_or(|(pinned, _)| pinned.name == pool.name)
                && self.usable(endpoint, automatic, Lens::Judged)
                && footing.drained
                && footing.forced != Some(Verdict::Down)
        };
        let known = self.inputs.current.served.iter();
        let known = known.filter_map(|one| self.inputs.spec.endpoint(&one.endpoint));
        let served: Vec<Served> = known.filter(lives).map(serve).collect();
        let failover = self.inputs.spec.policy == Policy::Failover;
        let active = served.first().filter(|_| failover).map(|one| one.pool.clone());
        (!served.is_empty()).then_some(Selection {
            active,
            served,
            refused: false,
            basis: Basis::Ordered,
            family: None,
        })
    }

    /// Returns the pool that serves alone: the pin, else the detour, else the one in charge.
    fn serving_pool(&self, automatic: &Automatic) -> Option<&'a Pool> {
        let of = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let pinned = self.pin.map(|(pool, _)| pool);
        pinned.or_else(|| of(&automatic.detour)).or_else(|| of(&automatic.active))
    }

    /// Returns the endpoints that these pools serve.
    ///
    /// In the view without orders, endpoints that are forced down stay out. A pinned pool serves
    /// all its endpoints if none is usable.
    fn served(&self, pools: &[Pool], automatic: &Automatic, lens: Lens) -> Vec<Served> {
        let pinned = self.pin.is_some() && lens == Lens::Judged;
        let allowed = |endpoint: &Endpoint| {
            let forced_down = self.footing(&endpoint.name).forced == Some(Verdict::Down);
            let usable = self.usable(endpoint, automatic, lens);
            pinned || usable && !(lens == Lens::Judged && forced_down)
        };
        let members = pools
            .iter()
            .flat_map(|pool| pool.endpoints.iter().map(move |endpoint| (pool, endpoint)))
            .filter(|(_, endpoint)| allowed(endpoint));
        let mut served = Vec::with_capacity(pools.iter().map(|pool| pool.endpoints.len()).sum());
        served.extend(members.map(serve));
        served
    }

    fn basis(&self, served: &[Served], automatic: &Automatic, lens: Lens) -> Basis {
        let forced = served.iter().any(|one| self.footing(&one.endpoint).forced.is_some());
        let in_charge = automatic.active.as_ref().and_then(|name| self.pool(name));
        let awaited = in_charge.is_some_and(|pool| self.awaits_verdicts(pool, automatic));
        let led = self.pin.is_some() || automatic.detour.is_some() && !awaited;
        if led || forced || lens == Lens::Judged {
            Basis::Ordered
        } else if self.inputs.footings.values().all(|footing| footing.judged == Verdict::Unknown) {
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
                let endpoints =
                    fallback.into_iter().flat_map(|p| p.endpoints.iter().map(move |e| (p, e)));
                self.spared(endpoints.collect())
            }
            AllDown::LastKnownGood => self.last_known_good(),
            // Standbys refuse writes, while the last primary may come back.
            AllDown::FailOpen if spec.follows_primary() => self.last_known_good(),
            AllDown::FailOpen if self.inputs.guide.stays => {
                let own = spec.endpoints().filter(|(pool, _)| Some(&pool.name) == active.as_ref());
                self.spared(own.collect())
            }
            AllDown::FailOpen => Vec::new(),
        };
        let served =
            if served.is_empty() { self.spared(spec.endpoints().collect()) } else { served };
        Selection { active, served, refused: false, basis: Basis::AllDown, family: None }
    }

    fn last_known_good(&self) -> Vec<Served> {
        let Some(good) = self.inputs.last_good else { return Vec::new() };
        let still = |one: &Served| self.inputs.spec.endpoint(&one.endpoint);
        self.spared(good.served.iter().filter_map(still).collect())
    }

    /// Removes the endpoints that an operator took out, unless nothing else is left.
    pub(super) fn spared(&self, endpoints: Vec<(&Pool, &Endpoint)>) -> Vec<Served> {
        let kept = endpoints.iter().filter(|(_, endpoint)| !self.taken_out(endpoint));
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

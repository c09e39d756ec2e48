//! Address families: fails IPv4 or IPv6 over by itself when the serving pools cannot answer it.
//!
//! The active pool is chosen over all endpoints, and answers every family that it can. A family
//! that it cannot answer moves to another pool, through the same gates as any move.
//!
//! The families differ in one respect: a client without an AAAA record falls back to IPv4, directly
//! or through NAT64, while a client without an A record may have nothing. So only IPv4 gets dead or
//! drained endpoints as a last resort. And a standby never adds IPv6 to a preferred pool that
//! declares none, because that would lead every dual-stack client away from a healthy pool.
//!
//! For the same reason, IPv4 that has failed over is answered alone if the active pool then loses
//! IPv6 too, and a brake holds the rest of the failover.

use alloc::boxed::Box;
use alloc::vec::Vec;

use holdfast_types::id::PoolName;
use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::{Address, AddressFamily, AllDown, Endpoint, Pool, Service};

use super::selector::{HealthView, Selector};
use super::{Admission, Automatic, serve};
use crate::decision::{Basis, FamilyAnswer, Selection, Served, Standing};
use crate::host_names::Hosts;
use crate::quorum::Verdict;

/// What a decision knows of the address families of a service's endpoints.
#[derive(Debug, Clone, Copy)]
pub struct Families<'a> {
    /// Resolved addresses of the host names.
    pub hosts: &'a Hosts,
    /// `true` if a host name without known addresses can be answered as a CNAME.
    pub allows_cname: bool,
}

/// Returns `true` if one family of a service can be left without an answer while the other has one.
pub(super) fn can_diverge(spec: &Service) -> bool {
    let is_only = |family| {
        spec.endpoints().all(
            |(_, endpoint)| matches!(endpoint.address, Address::Ip(ip) if AddressFamily::of(ip) == family),
        )
    };
    !spec.is_exclusive() && !is_only(Ipv4) && !is_only(Ipv6)
}

type Member<'a> = (&'a Pool, &'a Endpoint);

impl<'a> Selector<'a> {
    /// Adds a separate answer for the family that a selection lacks, if there is one.
    pub(super) fn with_family(&self, mut selection: Selection, automatic: &Automatic) -> Selection {
        let family = if self.should_answer_only_ipv4(
            &selection,
            automatic.family_pool.as_ref(),
            automatic,
        ) {
            selection = Selection {
                active: selection.active,
                basis: Basis::Healthy,
                ..Selection::default()
            };
            Some(Ipv4)
        } else {
            self.missing_family(&selection)
        };
        let Some(family) = family else { return selection };
        let pool = automatic.family_pool.as_ref().and_then(|name| self.pool(name));
        let pool = pool.filter(|pool| self.can_answer(pool, family, automatic));
        let (served, basis) = match pool {
            Some(pool) => {
                (self.usable_in(pool, family, automatic).map(serve).collect(), Basis::Healthy)
            }
            None => self.last_resort(family, &selection, automatic),
        };
        if served.is_empty() && basis != Basis::AllDown {
            return selection;
        }
        let is_forced = served.iter().any(|entry| self.health(&entry.endpoint).forced.is_some());
        let basis = if pool.is_some() && is_forced { Basis::Ordered } else { basis };
        let endpoints = served.iter().map(|entry| entry.endpoint.clone()).collect();
        let pool = pool.map(|pool| pool.name.clone());
        selection.family = Some(Box::new(FamilyAnswer { family, pool, endpoints, basis }));
        selection.served.extend(served);
        selection
    }

    /// Keeps the family that the serving pool lacks in the pool that answers it now.
    ///
    /// Another pool is chosen if the caller passes the result through the gates (`is_gated`), or if
    /// an override or a declaration, not a failure, took the family's endpoints away.
    pub(super) fn place_family(&self, automatic: &mut Automatic, is_gated: bool) {
        let former = automatic.family_pool.take();
        if self.families.is_none() || automatic.active.is_none() {
            return;
        }
        let main = self.project_main(automatic);
        if !is_gated && self.should_answer_only_ipv4(&main, former.as_ref(), automatic) {
            automatic.family_pool = former;
            return;
        }
        let Some(family) = self.missing_family(&main) else { return };
        let current = self.inputs.current;
        let answered =
            || current.served.iter().filter(|entry| self.has_family(&entry.address, family));
        let present = former.iter().chain(answered().map(|entry| &entry.pool));
        let mut present = present.filter_map(|name| self.pool(name));
        let has_failed = |entry: &Served| {
            let declared = self.inputs.spec.endpoint(&entry.endpoint);
            declared.is_some_and(|(_, endpoint)| {
                is_removed(endpoint, automatic) && !self.is_excluded(endpoint)
            })
        };
        // Nobody is moved where the family had no answer, unless its move is being held.
        let is_new = family == Ipv4
            && current.separate(family).is_none()
            && !self
                .pools
                .iter()
                .flat_map(|pool| self.members(pool, family))
                .any(|(_, endpoint)| is_removed(endpoint, automatic));
        let is_first = answered().next().is_none() && (is_new || current.basis == Basis::AllDown);
        let may_move =
            is_gated || is_first || current.served.is_empty() || !answered().all(has_failed);
        let pool = present.find(|pool| self.can_answer(pool, family, automatic)).or_else(|| {
            // A blocked cross-region move must not block the other family within the region.
            let is_permitted =
                |pool: &&Pool| main.active == current.active || !self.is_in_forbidden_region(pool);
            self.best_pool_for_family(family, automatic)
                .filter(|pool| may_move && is_permitted(pool))
        });
        automatic.family_pool = pool.map(|pool| pool.name.clone());
    }

    /// Returns `true` if IPv4 has failed over to `standby`, and stays there although the active
    /// pool has nothing left.
    fn should_answer_only_ipv4(
        &self,
        main: &Selection,
        standby: Option<&PoolName>,
        automatic: &Automatic,
    ) -> bool {
        let current = self.inputs.current;
        let find_pool = |name: Option<&PoolName>| name.and_then(|name| self.pool(name));
        main.basis == Basis::AllDown
            && main.active == current.active
            && current.separate(Ipv4).is_some_and(|answer| answer.pool.is_some())
            && find_pool(main.active.as_ref())
                .is_some_and(|pool| self.members(pool, Ipv6).next().is_some())
            && find_pool(standby).is_some_and(|pool| self.can_answer(pool, Ipv4, automatic))
    }

    /// Forgets the standby of IPv4 when the active pool answers IPv4 again, so that a waiting
    /// IPv6 does not inherit it.
    pub(super) fn release_standby(&self, from: &Selection, next: &mut Automatic) {
        if from.separate(Ipv4).is_none() || !from.is_all_down_in(Ipv6) {
            return;
        }
        let main = self.project_main(next);
        if main.basis != Basis::AllDown && self.missing_family(&main) != Some(Ipv4) {
            next.family_pool = None;
        }
    }

    /// Returns `true` if IPv6 has no address only because its failover has been held.
    pub(super) fn is_ipv6_held(&self) -> bool {
        let current = self.inputs.current;
        let before = self.inputs.automatic;
        current.is_all_down_in(Ipv6)
            && (current.family_pool().is_some()
                || self.pools.iter().any(|pool| self.can_answer(pool, Ipv6, before)))
    }

    /// Returns the best pool for a family: by its verdicts, then by `min_up`, then by rank.
    pub(super) fn best_pool_for_family(
        &self,
        family: AddressFamily,
        automatic: &Automatic,
    ) -> Option<&'a Pool> {
        let was_down = |(_, endpoint): Member<'_>| {
            let health = self.health(&endpoint.name);
            health.forced.unwrap_or(health.judged) == Verdict::Down
        };
        let eligible =
            self.candidates().filter(|pool| !self.usable_in(pool, family, automatic).all(was_down));
        eligible.min_by_key(|pool| {
            let is_short =
                self.pool_health(pool, automatic, HealthView::WithOverrides) == Standing::Down;
            (self.family_up_since(pool, family, automatic).is_none(), is_short)
        })
    }

    /// Returns the time since which a pool has had an endpoint of a family up.
    pub(super) fn family_up_since(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
        automatic: &Automatic,
    ) -> Option<holdfast_types::time::Timestamp> {
        let usable = self.usable_in(pool, family, automatic);
        usable.filter_map(|(_, endpoint)| self.health(&endpoint.name).up_since).min()
    }

    /// Returns the family that the service should answer, and that a selection has no address of.
    fn missing_family(&self, main: &Selection) -> Option<AddressFamily> {
        let Families { hosts, allows_cname } = self.families?;
        if main.basis == Basis::AllDown {
            return None;
        }
        if main.served.iter().all(|entry| hosts.ips(&entry.address).is_empty()) {
            return (!allows_cname).then_some(Ipv4);
        }
        let serving = self.pools.iter().position(|pool| Some(&pool.name) == main.active.as_ref());
        AddressFamily::ALL.into_iter().find(|family| {
            let count = serving.filter(|_| *family == Ipv6).map_or(usize::MAX, |place| place + 1);
            let mut declared = self.pools.iter().take(count).flat_map(|pool| &pool.endpoints);
            !main.served.iter().any(|entry| self.has_family(&entry.address, *family))
                && declared.any(|endpoint| self.has_family(&endpoint.address, *family))
        })
    }

    /// Returns what a family gets while no pool answers it.
    fn last_resort(
        &self,
        family: AddressFamily,
        main: &Selection,
        automatic: &Automatic,
    ) -> (Vec<Served>, Basis) {
        let members = || self.pools.iter().flat_map(|pool| self.members(pool, family));
        let is_answered = |(_, endpoint): &Member<'_>| {
            self.inputs.current.served.iter().any(|other| other.endpoint == endpoint.name)
        };
        let is_in_active_pool =
            |(pool, _): &Member<'_>| main.active.as_ref().is_none_or(|active| *active == pool.name);
        let is_allowed = |member: &Member<'_>| {
            is_in_active_pool(member) || is_answered(member) || !self.inputs.guide.stays
        };
        // Drained, or waiting for its first verdict.
        let is_idle = |(_, endpoint): &Member<'_>| {
            let health = self.health(&endpoint.name);
            !is_removed(endpoint, automatic)
                && !self.is_usable(endpoint, automatic, HealthView::WithOverrides)
                && health.forced != Some(Verdict::Down)
                && (family == Ipv4 || !health.drained)
        };
        let mut idle: Vec<Served> =
            members().filter(is_idle).filter(is_answered).map(serve).collect();
        if family == Ipv6 {
            let has_failed = members().any(|(_, endpoint)| {
                is_removed(endpoint, automatic) && !self.is_excluded(endpoint)
            });
            let basis =
                if idle.is_empty() && has_failed { Basis::AllDown } else { Basis::Unjudged };
            return (idle, basis);
        }
        if idle.is_empty() {
            let first = members()
                .filter(is_idle)
                .filter(is_allowed)
                .min_by_key(|member| !is_in_active_pool(member));
            let pool = first.into_iter().flat_map(|(pool, _)| self.members(pool, family));
            idle = pool.filter(is_idle).map(serve).collect();
        }
        if let Some(first) = idle.first() {
            let is_drained = self.health(&first.endpoint).drained;
            return (idle, if is_drained { Basis::Ordered } else { Basis::Unjudged });
        }
        // The all-down policy must not make a move that a brake holds.
        if self.pools.iter().any(|pool| self.can_answer(pool, family, automatic)) {
            return (members().filter(is_answered).map(serve).collect(), Basis::AllDown);
        }
        // The primary has only IPv6, and a standby would refuse the writes of dual-stack clients too.
        let spec = self.inputs.spec;
        if spec.follows_primary()
            && !matches!(spec.failover.all_down, AllDown::Fallback(_))
            && main.served.iter().any(|entry| self.has_family(&entry.address, Ipv6))
        {
            return (Vec::new(), Basis::AllDown);
        }
        let mut served = self.all_down(main.active.clone()).served;
        served.retain(|entry| self.pin.is_none() && self.has_family(&entry.address, family));
        let is_closed =
            self.pin.is_none() && self.inputs.spec.failover.all_down == AllDown::FailClosed;
        if served.is_empty() && !is_closed {
            served = self.without_excluded_endpoints(members().filter(is_allowed).collect());
        }
        (served, Basis::AllDown)
    }

    pub(super) fn has_family(&self, address: &Address, family: AddressFamily) -> bool {
        self.families.is_some_and(|families| families.hosts.has(address, family))
    }

    /// Returns a pool's endpoints of a family; none while another pool is pinned.
    fn members(&self, pool: &'a Pool, family: AddressFamily) -> impl Iterator<Item = Member<'a>> {
        let is_permitted = self.pin.is_none_or(|(pinned, _)| pinned.name == pool.name);
        let own = pool
            .endpoints
            .iter()
            .filter(move |endpoint| is_permitted && self.has_family(&endpoint.address, family));
        own.map(move |endpoint| (pool, endpoint))
    }

    fn usable_in(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
        automatic: &Automatic,
    ) -> impl Iterator<Item = Member<'a>> {
        self.members(pool, family)
            .filter(|(_, endpoint)| self.is_usable(endpoint, automatic, HealthView::WithOverrides))
    }

    fn can_answer(&self, pool: &'a Pool, family: AddressFamily, automatic: &Automatic) -> bool {
        self.usable_in(pool, family, automatic).next().is_some()
    }
}

fn is_removed(endpoint: &Endpoint, automatic: &Automatic) -> bool {
    automatic.admission.get(&endpoint.name) == Some(&Admission::Out)
}

//! Stage 6 for dual-stack services: answers the address family that the serving pool lacks.
//!
//! That family fails over and back by itself, through the same gates as the whole service.
//!
//! A client without an AAAA record falls back to IPv4, while one without an A record may have
//! nothing. So only IPv4 gets avoided or dead endpoints as a last resort. And a standby never adds
//! IPv6 to a better pool that declares none, which would lead every dual-stack client away from it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::{Address, AddressFamily, AllDown, Endpoint, Pool};
use holdfast_types::time::Timestamp;

use super::gates::ChangeMotive;
use super::health::has_min_up_endpoints;
use super::shape::{Member, members};
use super::{DraftDecision, Pipeline, RoutingMemory};
use crate::decision::{Basis, FamilyAnswer, Selection, Served};
use crate::intent::Precedence;
use crate::quorum::Verdict;
use crate::selection::{Admission, Families, serve};

impl<'a> Pipeline<'a> {
    /// Adds a separate answer for the family that the main answer lacks, if it lacks one.
    pub(super) fn add_answer_for_missing_family(
        &self,
        mut main: Selection,
        memory: &mut RoutingMemory<'a>,
    ) -> Selection {
        let family = if self.should_answer_only_ipv4(&main, memory) {
            main = Selection { active: main.active, basis: Basis::Healthy, ..Selection::default() };
            Ipv4
        } else if let Some(family) = self.missing_family(&main) {
            let may_move = !self.has_family_failed(family, memory);
            memory.family_pool = self.choose_pool_for_family(family, &main, memory, may_move);
            family
        } else {
            memory.family_pool = None;
            return self.with_ipv4_in_total_outage(main, memory);
        };
        let (served, basis) = match (memory.family_pool, family) {
            (Some(pool), _) => {
                let served: Vec<Served> =
                    self.usable_endpoints_in_pool(pool, family, memory).map(serve).collect();
                let is_forced = served.iter().any(|it| self.health(&it.endpoint).forced.is_some());
                (served, if is_forced { Basis::Ordered } else { Basis::Healthy })
            }
            (None, Ipv4) => self.ipv4_last_resort(&main, memory),
            (None, Ipv6) => self.ipv6_last_resort(memory),
        };
        if !served.is_empty() || basis == Basis::AllDown {
            let endpoints = served.iter().map(|served| served.endpoint.clone()).collect();
            let pool = memory.family_pool.map(|pool| pool.name.clone());
            main.family = Some(Box::new(FamilyAnswer { family, pool, endpoints, basis }));
            main.served.extend(served);
        }
        main
    }

    /// Adds IPv4 to an answer of the all-down policy that has only IPv6.
    fn with_ipv4_in_total_outage(
        &self,
        mut main: Selection,
        memory: &RoutingMemory<'a>,
    ) -> Selection {
        if main.basis == Basis::AllDown && self.answers(&main, Ipv6) && !self.answers(&main, Ipv4) {
            let (served, _) = self.ipv4_last_resort(&main, memory);
            main.served.extend(served);
        }
        main
    }

    /// Gives the missing family a standby, as part of a proposed failover.
    pub(super) fn fail_over_missing_family(&self, memory: &mut RoutingMemory<'a>) {
        if !self.is_dual_stack {
            return;
        }
        let serving = self.choose_pool(memory);
        let service_moves = serving.is_some_and(|pool| !memory.is_serving(pool));
        memory.serving = serving;
        let main = self.main_answer(memory);
        let family = self.missing_family(&main);
        let standby =
            family.and_then(|family| self.choose_pool_for_family(family, &main, memory, true));
        // The gates see one destination, so one that needs an approval follows in its own move.
        memory.family_pool = standby.filter(|pool| !(service_moves && self.lacks_headroom(pool)));
    }

    /// Moves a family that has failed over to a better standby.
    pub(super) fn fail_family_back(&self, draft: &mut DraftDecision<'a>) {
        if let Some(answer) = &draft.answer.family
            && let Some(present) = draft.memory.family_pool
            && let Some(pool) = self.best_for(answer.family, &draft.memory)
            && self.is_better_failback_target(pool, present)
            && let up_since @ Some(_) = self.family_up_since(pool, answer.family, &draft.memory)
        {
            let next = RoutingMemory { family_pool: Some(pool), ..draft.memory.clone() };
            self.propose(draft, next, ChangeMotive::Failback { pool, up_since });
        }
    }

    /// Returns the family that the service should answer, and that an answer has no address of.
    fn missing_family(&self, main: &Selection) -> Option<AddressFamily> {
        if !self.is_dual_stack || main.basis == Basis::AllDown {
            return None;
        }
        let Families { hosts, allows_cname } = self.inputs.families;
        if main.served.iter().all(|served| hosts.ips(&served.address).is_empty()) {
            return (!allows_cname).then_some(Ipv4);
        }
        let serving = self.pools.iter().position(|pool| Some(&pool.name) == main.active.as_ref());
        AddressFamily::ALL.into_iter().find(|family| {
            let pools = match (family, serving) {
                (Ipv6, Some(serving))
                    if self.is_preferred(self.pools[serving], Precedence::Destination) =>
                {
                    &self.pools[serving..=serving]
                }
                (Ipv6, Some(serving)) => &self.pools[..=serving],
                _ => &self.pools[..],
            };
            let mut declared = pools.iter().flat_map(|pool| &pool.endpoints);
            !self.answers(main, *family) && declared.any(|it| self.has_family(&it.address, *family))
        })
    }

    /// Returns the pool that has answered a family if it still can, or else the best one.
    fn choose_pool_for_family(
        &self,
        family: AddressFamily,
        main: &Selection,
        memory: &RoutingMemory<'a>,
        may_move: bool,
    ) -> Option<&'a Pool> {
        memory.home?;
        // An endpoint that was only the last resort gives its pool no claim until it is readmitted.
        let was_all_down = self.inputs.previous.answer.is_all_down_in(family);
        let answered = self
            .previously_served_endpoints(family)
            .filter(|it| !(was_all_down && self.is_failed_or_removed(it, memory)))
            .filter_map(|it| self.pool(Some(&it.pool)));
        let mut present = memory.family_pool.into_iter().chain(answered);
        present.find(|pool| self.can_serve_family(pool, family, memory)).or_else(|| {
            // A held move to another region must not hold the move of the other family.
            let service_moves = main.active != self.inputs.previous.answer.active;
            let best = self.best_for(family, memory)?;
            (may_move && !(service_moves && self.crosses_region(best))).then_some(best)
        })
    }

    /// Returns `true` if a family lacks an answer because of failures, and not of an override or an
    /// edit. Giving it another pool is then a failover.
    fn has_family_failed(&self, family: AddressFamily, memory: &RoutingMemory<'a>) -> bool {
        let previous = self.inputs.previous.answer;
        let mut served = self.previously_served_endpoints(family).peekable();
        if served.peek().is_some() {
            return served.all(|it| {
                memory.admission.get(&it.endpoint) == Some(&Admission::Out)
                    && !self.is_excluded(&it.endpoint)
            });
        }
        let is_newly_declared = family == Ipv4
            && previous.separate(family).is_none()
            && !self
                .all_endpoints_in_family(family)
                .any(|(_, endpoint)| memory.is_removed(endpoint));
        !is_newly_declared && previous.basis != Basis::AllDown && !previous.served.is_empty()
    }

    /// Returns the best pool for a family: by its verdicts, then by `min_up`, then by rank.
    pub(super) fn best_for(
        &self,
        family: AddressFamily,
        memory: &RoutingMemory<'a>,
    ) -> Option<&'a Pool> {
        let can_serve = |it: &Endpoint| self.is_usable(it, memory) && !self.has_failed(&it.name);
        self.standbys()
            .filter(|pool| {
                self.endpoints_in_family(pool, family).any(|(_, endpoint)| can_serve(endpoint))
            })
            .min_by_key(|pool| {
                (
                    self.family_up_since(pool, family, memory).is_none(),
                    !has_min_up_endpoints(pool, can_serve),
                )
            })
    }

    fn family_up_since(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
        memory: &RoutingMemory<'a>,
    ) -> Option<Timestamp> {
        let usable = self.usable_endpoints_in_pool(pool, family, memory);
        usable.filter_map(|(_, endpoint)| self.health(&endpoint.name).up_since).min()
    }

    /// Returns `true` if IPv4 has failed over, the serving pool has then lost IPv6 too, and a gate
    /// holds the rest of the failover. IPv4 is then answered alone.
    fn should_answer_only_ipv4(&self, main: &Selection, memory: &RoutingMemory<'a>) -> bool {
        let previous = self.inputs.previous.answer;
        main.basis == Basis::AllDown
            && main.active == previous.active
            && (previous.separate(Ipv4).is_some() || previous.basis == Basis::AllDown)
            && memory
                .serving
                .is_some_and(|pool| self.endpoints_in_family(pool, Ipv6).next().is_some())
            && memory.family_pool.is_some_and(|pool| self.can_serve_family(pool, Ipv4, memory))
    }

    /// Forgets the standby of IPv4 once it is not needed, so that a held IPv6 does not inherit it.
    pub(super) fn release_ipv4_standby(&self, from: &Selection, memory: &mut RoutingMemory<'a>) {
        if from.separate(Ipv4).is_none() || !from.is_all_down_in(Ipv6) {
            return;
        }
        let main = self.main_answer(memory);
        if main.basis != Basis::AllDown && self.missing_family(&main) != Some(Ipv4) {
            memory.family_pool = None;
        }
    }

    /// Returns `true` if IPv6 had no address only because its failover was held.
    pub(super) fn was_ipv6_failover_blocked(&self) -> bool {
        let previous = self.inputs.previous;
        let was_usable = |(_, endpoint): Member<'_>| {
            previous.memory.admission.get(&endpoint.name) == Some(&Admission::In)
                && !self.is_excluded(&endpoint.name)
        };
        previous.answer.is_all_down_in(Ipv6)
            && (previous.answer.family_pool().is_some()
                || self.all_endpoints_in_family(Ipv6).any(was_usable))
    }

    /// Without a pool, IPv6 keeps only endpoints whose new address awaits its verdict.
    fn ipv6_last_resort(&self, memory: &RoutingMemory<'a>) -> (Vec<Served>, Basis) {
        let included =
            || self.all_endpoints_in_family(Ipv6).filter(|(_, it)| !self.is_excluded(&it.name));
        let unchecked: Vec<Served> = included()
            .filter(|(_, it)| self.is_only_avoided_or_unchecked(it, memory) && self.was_served(it))
            .map(serve)
            .collect();
        let has_failed = unchecked.is_empty() && included().any(|(_, it)| memory.is_removed(it));
        (unchecked, if has_failed { Basis::AllDown } else { Basis::Unjudged })
    }

    /// Without a pool, IPv4 gets unchecked or avoided endpoints, or else the all-down policy.
    fn ipv4_last_resort(
        &self,
        main: &Selection,
        memory: &RoutingMemory<'a>,
    ) -> (Vec<Served>, Basis) {
        let spec = self.inputs.spec;
        let is_serving = |pool: &Pool| main.active.as_ref().is_none_or(|it| *it == pool.name);
        // An override may move clients where a failure may not.
        let is_drained =
            |it: &Served| self.is_excluded(&it.endpoint) && !self.is_failed_or_removed(it, memory);
        let confined: Vec<Member<'a>> = self
            .all_endpoints_in_family(Ipv4)
            .filter(|(pool, endpoint)| is_serving(pool) || self.was_served(endpoint))
            .collect();
        let may_move = !self.inputs.limits.confines_fail_open
            || self.previously_served_endpoints(Ipv4).any(is_drained)
            || !confined.is_empty() && self.are_all_forced_down(&confined);
        let reachable =
            if may_move { self.all_endpoints_in_family(Ipv4).collect() } else { confined };
        let previous = self.inputs.previous.answer;
        let in_home = || {
            let homes = self.pools.iter().filter(|pool| self.is_ipv4_home(pool, previous));
            let members = homes.flat_map(|pool| self.endpoints_in_family(pool, Ipv4));
            self.ipv4_fallback_endpoints(&Vec::from_iter(members), memory)
        };
        if let Some(answer) = self.ipv4_fallback_endpoints(&reachable, memory).or_else(in_home) {
            return answer;
        }
        // The all-down policy must not make a move that a gate holds.
        if self.pools.iter().any(|pool| self.can_serve_family(pool, Ipv4, memory)) {
            let kept = reachable.into_iter().filter(|(_, endpoint)| self.was_served(endpoint));
            return (self.least_excluded_endpoints(kept.collect()), Basis::AllDown);
        }
        // The primary has only IPv6, and a standby would refuse the writes of dual-stack clients.
        let has_fallback = matches!(spec.failover.all_down, AllDown::Fallback(_));
        if spec.follows_primary() && !has_fallback && self.answers(main, Ipv6) {
            return (Vec::new(), Basis::AllDown);
        }
        if self.pin.is_none() {
            let mut answer = self.all_down_answer(memory.serving);
            answer.served.retain(|served| self.has_family(&served.address, Ipv4));
            if answer.refused || !answer.served.is_empty() {
                // The policy can choose a drained endpoint that is up.
                let names = answer.served_endpoint_names();
                let members = self.all_endpoints_in_family(Ipv4);
                let chosen = Vec::from_iter(members.filter(|(_, it)| names.contains(&it.name)));
                let working = self.ipv4_fallback_endpoints(&chosen, memory);
                return working.unwrap_or((answer.served, Basis::AllDown));
            }
        }
        (self.least_excluded_endpoints(reachable), Basis::AllDown)
    }

    /// Returns the best IPv4 endpoints that have not failed: the least avoided, and new ones last.
    fn ipv4_fallback_endpoints(
        &self,
        reachable: &[Member<'a>],
        memory: &RoutingMemory<'a>,
    ) -> Option<(Vec<Served>, Basis)> {
        // Where no pool is chosen, only a share of 100 % leaves usable endpoints out.
        let is_spare = |it: &Endpoint| memory.home.is_none() && self.is_usable(it, memory);
        let reserve = reachable
            .iter()
            .copied()
            .filter(|(_, it)| self.is_only_avoided_or_unchecked(it, memory) || is_spare(it));
        let order = |(pool, endpoint): &Member<'_>| {
            let is_move = !self.was_served(endpoint);
            let is_unchecked = is_move && !memory.is_admitted(endpoint);
            let is_elsewhere = is_move && !memory.is_serving(pool);
            (is_unchecked, self.avoided.get(&endpoint.name).copied(), is_move, is_elsewhere)
        };
        let first @ (pool, endpoint) = reserve.clone().min_by_key(order)?;
        let peers = reserve
            .filter(|member| order(member) == order(&first))
            .filter(|(other, peer)| other.name == pool.name || self.was_served(peer));
        let is_overridden = self.is_excluded(&endpoint.name) || is_spare(endpoint);
        let basis = if is_overridden { Basis::Ordered } else { Basis::Unjudged };
        Some((peers.map(serve).collect(), basis))
    }

    /// Returns `true` if an endpoint is unusable only because it is avoided or unchecked.
    fn is_only_avoided_or_unchecked(
        &self,
        endpoint: &Endpoint,
        memory: &RoutingMemory<'a>,
    ) -> bool {
        !memory.is_removed(endpoint)
            && !self.is_usable(endpoint, memory)
            && !self.is_forced_down(&endpoint.name)
    }

    /// Returns `true` if an endpoint has failed, or its recovery has not passed the gates yet.
    fn is_failed_or_removed(&self, served: &Served, memory: &RoutingMemory<'a>) -> bool {
        let is_removed = memory.admission.get(&served.endpoint) == Some(&Admission::Out);
        let is_forced_up = self.forced.get(&served.endpoint) == Some(&Verdict::Up);
        self.has_failed(&served.endpoint) || is_removed && !is_forced_up
    }

    /// Returns `true` if an address is of a family; never for a service that has only one.
    pub(super) fn has_family(&self, address: &Address, family: AddressFamily) -> bool {
        self.is_dual_stack && self.inputs.families.hosts.has(address, family)
    }

    pub(super) fn answers(&self, answer: &Selection, family: AddressFamily) -> bool {
        answer.served.iter().any(|served| self.has_family(&served.address, family))
    }

    fn previously_served_endpoints(
        &self,
        family: AddressFamily,
    ) -> impl Iterator<Item = &'a Served> {
        self.inputs.previous.answer.served_to(family, self.inputs.families.hosts)
    }

    /// Returns a pool's endpoints of a family; none while another pool is pinned.
    pub(super) fn endpoints_in_family(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
    ) -> impl Iterator<Item = Member<'a>> {
        let is_allowed = self.pin.is_none_or(|pinned| pinned.name == pool.name);
        members(pool).filter(move |(_, it)| is_allowed && self.has_family(&it.address, family))
    }

    fn all_endpoints_in_family(&self, family: AddressFamily) -> impl Iterator<Item = Member<'a>> {
        self.pools.iter().flat_map(move |pool| self.endpoints_in_family(pool, family))
    }

    fn usable_endpoints_in_pool(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
        memory: &RoutingMemory<'a>,
    ) -> impl Iterator<Item = Member<'a>> {
        self.endpoints_in_family(pool, family)
            .filter(|(_, endpoint)| self.is_usable(endpoint, memory))
    }

    pub(super) fn can_serve_family(
        &self,
        pool: &'a Pool,
        family: AddressFamily,
        memory: &RoutingMemory<'a>,
    ) -> bool {
        self.usable_endpoints_in_pool(pool, family, memory).next().is_some()
    }
}

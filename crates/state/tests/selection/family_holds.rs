//! Pauses and approvals of dual-stack services, checked in every state that verdicts can reach.

use std::collections::BTreeMap;

use holdfast_failover::decision::{Basis, BlockReason, EndpointHealth, Selection};
use holdfast_failover::host_names::Hosts;
use holdfast_failover::intent::{IntentEffect, IntentSelector};
use holdfast_failover::pipeline::{AutomationLimits, Inputs, PreviousDecision, decide};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Automatic, Families};
use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::{Address, AddressFamily, AllDown, Endpoint, Mode, Pool, Service};
use holdfast_types::{EndpointName, PoolName};

use super::{DAYS_AGO, NOW, override_record, pool, service};

type Health = BTreeMap<EndpointName, EndpointHealth>;

/// What a service remembers between decisions.
#[derive(Debug, Clone, Default, PartialEq)]
struct Memory {
    automatic: Automatic,
    selection: Selection,
    last_good: Option<Selection>,
}

/// What happens to the service beside the verdicts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Condition {
    Paused,
    NeedsApproval,
    Approved,
}

struct Explorer {
    spec: Service,
    hosts: Hosts,
    /// `false` if the service moves by itself, so that only pauses hold it.
    needs_approvals: bool,
    /// The place of an endpoint that is drained throughout.
    drained: Option<usize>,
}

impl Explorer {
    /// Takes a layout such as `6/44`: the address family of each endpoint, with `/` between pools.
    fn new(layout: &str, all_down: &AllDown) -> Self {
        let endpoint = |pool: usize, (place, family): (usize, char)| {
            let ip = if family == '4' { "192.0.2.1" } else { "2001:db8::1" };
            Endpoint {
                name: EndpointName::new(&format!("p{pool}e{place}v{family}")).expect("a name"),
                address: Address::Ip(ip.parse().expect("an address")),
                port: 80,
                weight: 1,
                probe: None,
            }
        };
        let pools = layout.split('/').enumerate().map(|(number, families)| Pool {
            endpoints: families.chars().enumerate().map(|it| endpoint(number, it)).collect(),
            ..pool(&format!("p{number}"), u16::try_from(number).expect("few pools"), &[])
        });
        let mut spec = service(&[], Mode::Enforce);
        spec.pools = pools.collect();
        spec.failover.all_down = all_down.clone();
        Self { spec, hosts: Hosts::default(), needs_approvals: true, drained: None }
    }

    /// Returns the health in which the endpoints whose bit is set are down.
    fn health(&self, down: u32) -> Health {
        let health = |(place, (_, endpoint)): (usize, (&Pool, &Endpoint))| {
            let is_up = down >> place & 1 == 0;
            let health = EndpointHealth {
                judged: if is_up { Verdict::Up } else { Verdict::Down },
                up_since: is_up.then_some(DAYS_AGO),
                drained: self.drained == Some(place),
                ..EndpointHealth::default()
            };
            (endpoint.name.clone(), health)
        };
        self.spec.endpoints().enumerate().map(health).collect()
    }

    fn decide(&self, before: &Memory, health: &Health, condition: Condition) -> Memory {
        let pause = override_record(IntentEffect::HoldAll, IntentSelector::Service);
        let overrides = Vec::from_iter((condition == Condition::Paused).then_some(pause));
        let is_held = self.needs_approvals && condition != Condition::Approved;
        let decision = decide(&Inputs {
            spec: &self.spec,
            is_edited: *before == Memory::default(),
            families: Families { hosts: &self.hosts, allows_cname: true },
            health,
            capacities: &Default::default(),
            overrides: &overrides,
            previous: PreviousDecision {
                memory: &before.automatic,
                answer: &before.selection,
                overrides: &overrides,
                last_good: before.last_good.as_ref(),
                moves: &[],
            },
            limits: AutomationLimits {
                hold: is_held.then_some((BlockReason::Approval, None)),
                confines_fail_open: self.needs_approvals,
                ..AutomationLimits::default()
            },
            now: NOW,
        });
        assert!(decision.settled, "the decision does not settle after {before:?}");
        let selection = decision.selection;
        let is_good = selection.basis != Basis::AllDown
            && !selection.is_all_down_in(Ipv4)
            && selection.served.iter().any(|it| health[&it.endpoint].judged == Verdict::Up);
        let last_good = if is_good { Some(selection.clone()) } else { before.last_good.clone() };
        Memory { automatic: decision.automatic, selection, last_good }
    }

    /// Returns the pool that answers a family by choice, and not by the all-down policy.
    fn pool_of<'a>(&'a self, answer: &'a Selection, family: AddressFamily) -> Option<&'a PoolName> {
        let is_chosen = answer.basis != Basis::AllDown && !answer.is_all_down_in(family);
        answer.served_to(family, &self.hosts).next().map(|it| &it.pool).filter(|_| is_chosen)
    }

    /// Returns the first rule that a decision breaks.
    fn broken_rule(
        &self,
        [before, after]: [&Memory; 2],
        health: &Health,
        condition: Condition,
    ) -> Option<&'static str> {
        if !self.decide(after, health, condition).selection.same_records(&after.selection) {
            return Some("deciding again changes no record");
        }
        let keeps_records = after.selection.same_records(&before.selection);
        if condition != Condition::NeedsApproval || !self.needs_approvals {
            return (condition == Condition::Paused && !keeps_records)
                .then_some("a pause holds every record");
        }
        let is_up = |name: &EndpointName| health[name].judged == Verdict::Up;
        let active = before.selection.active.as_ref();
        let last_good = before.last_good.as_ref().filter(|it| it.active.as_ref() == active);
        let home = last_good.and_then(|it| self.pool_of(it, Ipv4));
        let mut ipv4_pools =
            self.spec.endpoints().filter(|(_, it)| self.hosts.has(&it.address, Ipv4));
        let standby = self.pool_of(&after.selection, Ipv4).filter(|pool| Some(*pool) != active);
        let choice = standby.filter(|pool| ipv4_pools.any(|(other, _)| other.name != **pool));
        let was_served_from = |pool: &PoolName| {
            before.selection.served_to(Ipv4, &self.hosts).any(|served| served.pool == *pool)
        };
        let is_move = after.selection.active != before.selection.active
            || choice.is_some_and(|pool| Some(pool) != home && !was_served_from(pool));
        // An override may move clients where a failure may not.
        if is_move && self.drained.is_none() {
            return Some("a move needs an approval");
        }
        let can_home_serve = self.spec.endpoints().any(|(pool, endpoint)| {
            Some(&pool.name) == home
                && self.hosts.has(&endpoint.address, Ipv4)
                && is_up(&endpoint.name)
        });
        let works = |family| {
            after.selection.served_to(family, &self.hosts).any(|served| is_up(&served.endpoint))
        };
        let is_left_to_policy = after.selection.basis == Basis::AllDown && works(Ipv6);
        // A drained endpoint does not stand in while the failover of the whole service waits.
        let is_active_pool_up = self.spec.endpoints().any(|(pool, it)| {
            Some(&pool.name) == active && is_up(&it.name) && !health[&it.name].drained
        });
        let may_wait = is_left_to_policy || self.drained.is_some() && !is_active_pool_up;
        (can_home_serve && !works(Ipv4) && !may_wait)
            .then_some("IPv4 is answered while the pool that it was on can serve it")
    }

    /// Decides under each condition, checks the rules, and returns the results.
    fn check_decisions(&self, before: &Memory, health: &Health) -> [Memory; 3] {
        [Condition::Paused, Condition::NeedsApproval, Condition::Approved].map(|condition| {
            let after = self.decide(before, health, condition);
            assert_eq!(
                self.broken_rule([before, &after], health, condition),
                None,
                "{:?}, {condition:?}, {health:?}\nfrom {before:?}\nto {after:?}",
                self.spec.failover.all_down
            );
            after
        })
    }

    /// Tries every health under every condition, in each state that this reaches.
    fn check_every_state(&self) {
        let endpoints = self.spec.endpoints().count();
        let healths: Vec<Health> = (0..1 << endpoints).map(|down| self.health(down)).collect();
        let mut states = vec![self.decide(&Memory::default(), &healths[0], Condition::Approved)];
        let mut visited = 0;
        while let Some(before) = states.get(visited).cloned() {
            visited += 1;
            let afters = healths.iter().flat_map(|health| self.check_decisions(&before, health));
            for after in afters {
                if !states.contains(&after) {
                    states.push(after);
                }
            }
        }
        assert!(states.len() > healths.len() / 2, "only {} states were reached", states.len());
    }
}

/// Returns a service for each layout and all-down policy.
fn explorers(layouts: &[&str]) -> Vec<Explorer> {
    let mut explorers = Vec::new();
    for layout in layouts {
        let last = format!("p{}", layout.matches('/').count());
        let fallback = AllDown::Fallback(PoolName::new(&last).expect("a name"));
        let policies = [AllDown::FailOpen, AllDown::FailClosed, AllDown::LastKnownGood, fallback];
        explorers.extend(policies.iter().map(|all_down| Explorer::new(layout, all_down)));
    }
    explorers
}

const THREE_ENDPOINTS: [&str; 6] = ["664", "6/44", "64/4", "46/6", "6/4/4", "6/64"];

#[test]
fn holds_apply_to_each_address_family() {
    explorers(&["6/44", "64/4"]).iter().for_each(Explorer::check_every_state);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn holds_apply_to_each_address_family_in_more_layouts() {
    let four_endpoints =
        ["6/44/4", "64/44", "64/64", "46/66", "66/44", "64/6/4", "6/64/4", "4/6/64"];
    for layouts in [&THREE_ENDPOINTS[..], &four_endpoints] {
        explorers(layouts).iter().for_each(Explorer::check_every_state);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_pause_holds_each_address_family_beside_a_drain_and_without_approvals() {
    for mut explorer in explorers(&THREE_ENDPOINTS) {
        for needs_approvals in [false, true] {
            for drained in [None, Some(0), Some(1), Some(2)] {
                explorer.needs_approvals = needs_approvals;
                explorer.drained = drained;
                explorer.check_every_state();
            }
        }
    }
}

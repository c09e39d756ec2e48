//! The written rules of a selection, held against every small case.
//!
//! A case has a verdict for each endpoint, an order and a brake. It is decided from each state that earlier decisions
//! leave. `docs/reference/traffic-rules.md` has the rules of the gates, and
//! `docs/development/adr/0006-who-is-heard-decides.md` those of moves.

mod families;
mod family_holds;

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::time::Duration;

use holdfast_failover::decision::{Basis, EndpointHealth, Selection};
use holdfast_failover::host_names::Hosts;
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, IntentSelector};
use holdfast_failover::pipeline::{AutomationLimits, Inputs, PreviousDecision, decide};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Admission, Automatic, Decision, Families};
use holdfast_types::spec::{
    Address, Endpoint, FailoverRules, Mode, Policy, Pool, Quorum, Service, ServiceContext,
    ServiceDns,
};
use holdfast_types::{DnsName, EndpointName, OverrideId, PoolName, ServiceId, Timestamp};

const NOW: Timestamp = Timestamp(1_000_000_000);
const A_SECOND_AGO: Timestamp = Timestamp(NOW.0 - 1000);
const DAYS_AGO: Timestamp = Timestamp(NOW.0 - 100 * 3_600_000);
const HOUR: Duration = Duration::from_secs(3600);

/// The last verdict on an endpoint, and whether it is stale.
type Standing = (Verdict, bool);

const STANDINGS: [Standing; 5] = [
    (Verdict::Up, false),
    (Verdict::Down, false),
    (Verdict::Unknown, false),
    (Verdict::Up, true),
    (Verdict::Down, true),
];

/// An order in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    None,
    PinUs,
    DrainE1,
    DrainEu,
    ForceDownE1,
    ForceUpU1,
}

/// All orders but none.
const ORDERS: [Order; 5] =
    [Order::PinUs, Order::DrainE1, Order::DrainEu, Order::ForceDownE1, Order::ForceUpU1];

/// A brake in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Brake {
    None,
    Observe,
    Paused,
    WarmUp,
    GroupFull,
    /// The service moved a second ago.
    Cooldown,
    /// Whatever is up has been up for a second, and `e1` left three times before.
    HoldDown,
}

/// All brakes, and none first.
const BRAKES: [Brake; 7] = [
    Brake::None,
    Brake::Observe,
    Brake::Paused,
    Brake::WarmUp,
    Brake::GroupFull,
    Brake::Cooldown,
    Brake::HoldDown,
];

impl Brake {
    /// `true` if it holds every automatic change of the answer.
    fn holds_all(self) -> bool {
        matches!(self, Self::Observe | Self::Paused | Self::WarmUp)
    }

    /// `true` if a dead pool is left all the same.
    fn lets_leave(self) -> bool {
        !self.holds_all() && self != Self::GroupFull
    }
}

/// A service with `N` endpoints: `e…` are in the preferred pool `eu`, and `u…` in `us`.
struct World<const N: usize> {
    names: [EndpointName; N],
    us: PoolName,
    enforcing: Service,
    observing: Service,
    hosts: Hosts,
}

/// What earlier decisions came to.
#[derive(Debug, Clone, Default)]
struct Before {
    automatic: Automatic,
    selection: Selection,
    /// `true` if a decision without an order can leave this.
    by_itself: bool,
}

/// What a decision meets.
struct Case<'a, const N: usize> {
    world: &'a World<N>,
    standings: [Standing; N],
    order: Order,
    brake: Brake,
    footings: BTreeMap<EndpointName, EndpointHealth>,
}

/// One endpoint before and after a decision.
struct Fate<'a> {
    name: &'a str,
    footing: EndpointHealth,
    was_admitted: bool,
    is_admitted: bool,
    was_served: bool,
    is_served: bool,
}

/// A decision beside what was before it.
struct Course<'a, const N: usize> {
    case: &'a Case<'a, N>,
    before: &'a Before,
    decision: &'a Decision,
    endpoints: [Fate<'a>; N],
}

/// A rule, whether it applies to a decision, and whether it holds.
type Rule = (&'static str, bool, bool);

fn pool(name: &str, priority: u16, names: &[EndpointName]) -> Pool {
    let endpoint = |name: &EndpointName| {
        let address = Address::Ip([192, 0, 2, 1].into());
        Endpoint { name: name.clone(), address, port: 80, weight: 1, probe: None }
    };
    let ours = names.iter().filter(|one| one.as_str().starts_with('e') == (name == "eu"));
    let endpoints = ours.map(endpoint).collect();
    let name = PoolName::new(name).expect("a name");
    Pool {
        name,
        region: None,
        priority,
        weight: 1,
        min_up: 1,
        endpoints,
        capacity: None,
        admit: None,
    }
}

fn service(names: &[EndpointName], mode: Mode) -> Service {
    let name = DnsName::new("shop.test").expect("a name");
    Service {
        id: ServiceId::new("shop").expect("a name"),
        dns: ServiceDns::new(name, Duration::from_secs(30)),
        policy: Policy::Failover,
        pools: vec![pool("eu", 10, names), pool("us", 20, names)],
        checks: Vec::new(),
        quorum: Quorum::default(),
        failover: FailoverRules { mode, ..FailoverRules::default() },
        context: ServiceContext::default().into(),
    }
}

/// Each way in which `N` endpoints can stand, with so many kinds of standings.
fn all_standings<const N: usize>(kinds: usize) -> impl Iterator<Item = [Standing; N]> {
    let power = move |exponent: usize| repeat_n(kinds, exponent).product::<usize>();
    let standing = move |number: usize, place: usize| STANDINGS[number / power(place) % kinds];
    (0..power(N)).map(move |number| std::array::from_fn(|place| standing(number, place)))
}

/// Each brake without an order, and each order without a brake and with one brake in turn.
fn orders_and_brakes(turn: usize) -> impl Iterator<Item = (Order, Brake)> {
    let brake = BRAKES[1 + turn % (BRAKES.len() - 1)];
    let ordered = ORDERS.into_iter().flat_map(move |one| [(one, Brake::None), (one, brake)]);
    BRAKES.into_iter().map(|brake| (Order::None, brake)).chain(ordered)
}

impl<const N: usize> World<N> {
    fn new(names: [&str; N]) -> Self {
        let names = names.map(|name| EndpointName::new(name).expect("a name"));
        Self {
            us: PoolName::new("us").expect("a name"),
            enforcing: service(&names, Mode::Enforce),
            observing: service(&names, Mode::Observe),
            names,
            hosts: Hosts::default(),
        }
    }

    fn cases(&self, kinds: usize) -> impl Iterator<Item = Case<'_, N>> {
        all_standings(kinds).enumerate().flat_map(move |(turn, standings)| {
            orders_and_brakes(turn).map(move |with| Case::new(self, standings, with))
        })
    }

    /// The states that two decisions leave, while verdicts change, a drain comes and goes, and endpoints get new addresses.
    fn states(&self) -> Vec<Before> {
        let mut fresh: Vec<[Standing; N]> = all_standings(3).collect();
        // An answer on trust differs from a healthy one in its basis only.
        fresh.retain(|standings| standings.iter().any(|(judged, _)| *judged != Verdict::Unknown));
        let with = [Order::None, Order::DrainEu].map(|order| (order, Brake::None));
        let case = |standings| with.map(|with| Case::new(self, standings, with));
        let cases: Vec<Case<'_, N>> = fresh.into_iter().flat_map(case).collect();
        let mut states = vec![Before::default()];
        for _ in 0..2 {
            for before in states.clone() {
                for case in &cases {
                    let decision = case.decide(&before.automatic, &before.selection);
                    note(&mut states, decision, case.order == Order::None);
                    note(&mut states, case.declare(&before), false);
                }
            }
        }
        states
    }
}

/// Adds what a decision leaves to the states, unless it is there.
fn note(states: &mut Vec<Before>, decision: Decision, by_itself: bool) {
    let Decision { automatic, selection, .. } = decision;
    let same = |one: &Before| one.automatic == automatic && one.selection == selection;
    let known = states.iter().position(same);
    match known {
        Some(known) => states[known].by_itself |= by_itself,
        None => states.push(Before { automatic, selection, by_itself }),
    }
}

fn footing(
    name: &str,
    (judged, stale): Standing,
    (order, brake): (Order, Brake),
) -> EndpointHealth {
    let since = if brake == Brake::HoldDown { A_SECOND_AGO } else { DAYS_AGO };
    let up = judged == Verdict::Up && !stale;
    let up_since = up.then_some(since);
    let flapping = brake == Brake::HoldDown && name == "e1";
    let mut footing =
        EndpointHealth { judged, stale, up_since, flapping, ..EndpointHealth::default() };
    match order {
        Order::DrainE1 => footing.drained = name == "e1",
        Order::DrainEu => footing.drained = name.starts_with('e'),
        Order::ForceDownE1 if name == "e1" => footing.forced = Some(Verdict::Down),
        Order::ForceUpU1 if name == "u1" => {
            footing.forced = Some(Verdict::Up);
            footing.up_since = Some(since);
        }
        Order::None | Order::PinUs | Order::ForceDownE1 | Order::ForceUpU1 => {}
    }
    footing
}

impl<'a, const N: usize> Case<'a, N> {
    fn new(world: &'a World<N>, standings: [Standing; N], with: (Order, Brake)) -> Self {
        let footing = |(name, standing): (&EndpointName, Standing)| {
            (name.clone(), footing(name.as_str(), standing, with))
        };
        let footings = world.names.iter().zip(standings).map(footing).collect();
        let (order, brake) = with;
        Self { world, standings, order, brake, footings }
    }

    /// Decides after a declaration that gave new addresses to the endpoints without a verdict.
    fn declare(&self, before: &Before) -> Decision {
        let mut automatic = before.automatic.clone();
        let is_new = |name: &EndpointName| self.footings[name].judged == Verdict::Unknown;
        automatic.admission.retain(|name, _| !is_new(name));
        self.decide_as(true, &automatic, &before.selection)
    }

    fn decide(&self, automatic: &Automatic, current: &Selection) -> Decision {
        self.decide_as(false, automatic, current)
    }

    fn decide_as(&self, declared: bool, automatic: &Automatic, current: &Selection) -> Decision {
        let World { enforcing, observing, hosts, .. } = self.world;
        let brake = |one: Brake| self.brake == one;
        let moves = [A_SECOND_AGO];
        decide(&Inputs {
            spec: if brake(Brake::Observe) { observing } else { enforcing },
            is_edited: declared,
            families: Families { hosts, allows_cname: true },
            health: &self.footings,
            capacities: &Default::default(),
            overrides: &self.overrides(),
            previous: PreviousDecision {
                memory: automatic,
                answer: current,
                overrides: &[],
                last_good: None,
                moves: if brake(Brake::Cooldown) { &moves } else { &[] },
            },
            limits: AutomationLimits {
                warm_up_until: if brake(Brake::WarmUp) { NOW + HOUR } else { Timestamp(0) },
                budget_full_until: brake(Brake::GroupFull).then_some(NOW + HOUR),
                ..AutomationLimits::default()
            },
            now: NOW,
        })
    }

    /// The pin and the pause; the other overrides are part of the endpoints' health.
    fn overrides(&self) -> Vec<Intent> {
        let pin = (self.order == Order::PinUs)
            .then(|| override_record(IntentEffect::Pin, IntentSelector::pool(&self.world.us)));
        let pause = (self.brake == Brake::Paused)
            .then(|| override_record(IntentEffect::HoldAll, IntentSelector::Service));
        pin.into_iter().chain(pause).collect()
    }

    /// The rules that decisions from these states break, each with the state.
    fn broken<'s>(&self, states: &'s [Before]) -> Vec<(&'static str, &'s Before)> {
        let is_broken = |(_, applies, holds): &Rule| *applies && !*holds;
        let (mut broken, mut results) = (Vec::new(), Vec::<(&Before, Decision)>::new());
        for before in states {
            let decision = self.decide(&before.automatic, &before.selection);
            let course = Course::new(self, before, &decision);
            let rules = course.rules_of_answers().into_iter();
            let rules = rules.chain(course.rules_of_brakes()).chain(course.rules_of_old_verdicts());
            broken.extend(rules.filter(is_broken).map(|(rule, ..)| (rule, before)));
            if !results.iter().any(|(_, known)| is_same(known, &decision)) {
                results.push((before, decision));
            }
        }
        for (before, decision) in &results {
            let rules = self.rules_of_repetition(decision).into_iter();
            broken.extend(rules.filter(is_broken).map(|(rule, ..)| (rule, *before)));
        }
        broken
    }

    fn rules_of_repetition(&self, first: &Decision) -> [Rule; 2] {
        let again = |one: &Decision| self.decide(&one.automatic, &one.selection);
        let second = again(first);
        // With a drain, the first decision keeps endpoints of the answer before it, and may differ.
        let drains = matches!(self.order, Order::DrainE1 | Order::DrainEu);
        let repeats =
            if drains { is_same(&second, &again(&second)) } else { is_same(first, &second) };
        [
            ("deciding again changes no answer", true, second.selection == first.selection),
            ("deciding again changes no automatic state", true, repeats),
        ]
    }
}

/// Returns `true` if both decisions leave the same state.
fn is_same(one: &Decision, other: &Decision) -> bool {
    one.automatic == other.automatic && one.selection == other.selection
}

impl Fate<'_> {
    /// The verdict that counts: that of an order, else a fresh one.
    fn verdict(&self) -> Verdict {
        let fresh = if self.footing.stale { Verdict::Unknown } else { self.footing.judged };
        self.footing.forced.unwrap_or(fresh)
    }

    fn lives(&self) -> bool {
        self.verdict() == Verdict::Up
    }

    fn is_dead(&self) -> bool {
        self.verdict() == Verdict::Down
    }

    /// `true` if the endpoint was down when observers last agreed on it.
    fn was_down(&self) -> bool {
        self.footing.judged == Verdict::Down
    }

    fn is_in(&self, pool: &str) -> bool {
        self.name.starts_with('e') == (pool == "eu")
    }
}

/// Returns an override that is in force for another hour.
fn override_record(effect: IntentEffect, selector: IntentSelector) -> Intent {
    Intent {
        owner: IntentOwner::Override(OverrideId(1)),
        selector,
        effect,
        start: NOW,
        expiry: Some(NOW + HOUR),
        actor: String::new(),
        reason: String::new(),
        obstacle: None,
    }
}

/// The pool in charge of an answer.
fn active(selection: &Selection) -> &str {
    selection.active.as_ref().map_or("", PoolName::as_str)
}

impl<'a, const N: usize> Course<'a, N> {
    fn new(case: &'a Case<'a, N>, before: &'a Before, decision: &'a Decision) -> Self {
        let admits = |automatic: &Automatic, name: &EndpointName| {
            automatic.admission.get(name) == Some(&Admission::In)
        };
        let serves = |selection: &Selection, name: &EndpointName| {
            selection.served.iter().any(|served| served.endpoint == *name)
        };
        let endpoints = case.world.names.each_ref().map(|name| Fate {
            name: name.as_str(),
            footing: case.footings[name],
            was_admitted: admits(&before.automatic, name),
            is_admitted: admits(&decision.automatic, name),
            was_served: serves(&before.selection, name),
            is_served: serves(&decision.selection, name),
        });
        Self { case, before, decision, endpoints }
    }

    fn any(&self, is: impl Fn(&Fate<'a>) -> bool) -> bool {
        self.endpoints.iter().any(is)
    }

    fn all_in(&self, pool: &str, are: impl Fn(&Fate<'a>) -> bool) -> bool {
        self.endpoints.iter().filter(|one| one.is_in(pool)).all(are)
    }

    /// `true` if no order is in force, and none was.
    fn is_by_itself(&self) -> bool {
        self.case.order == Order::None && self.before.by_itself
    }

    /// `true` if, besides, something was up before.
    fn had_answer(&self) -> bool {
        self.is_by_itself() && self.before.selection.basis != Basis::AllDown
    }

    fn rules_of_answers(&self) -> [Rule; 8] {
        let (order, brake) = (self.case.order, self.case.brake);
        let Decision { selection, settled, .. } = self.decision;
        let serves_dead = self.any(|one| one.is_served && one.is_dead());
        let serves_living = self.any(|one| one.is_served && one.lives());
        let no_order = order == Order::None;
        [
            ("the rules settle", true, *settled),
            ("something is answered", true, !selection.served.is_empty()),
            (
                "nothing dead is answered beside something that lives",
                !brake.holds_all(),
                !(serves_dead && serves_living),
            ),
            (
                "a pin is followed at once, whatever the brakes say",
                order == Order::PinUs,
                self.all_in("eu", |one| !one.is_served),
            ),
            (
                "what is drained is not answered beside something else that lives",
                self.any(|one| one.is_served && one.footing.drained),
                !self.any(|one| one.is_served && one.lives() && !one.footing.drained),
            ),
            (
                "a dead pool is left at once, whatever the hold-down and the cooldown say",
                no_order
                    && brake.lets_leave()
                    && self.all_in("eu", Fate::is_dead)
                    && self.any(Fate::lives),
                serves_living,
            ),
            (
                "the preferred pool is answered where all of it lives",
                no_order && brake == Brake::None && self.all_in("eu", Fate::lives),
                self.all_in("eu", |one| one.is_served),
            ),
            (
                "what lives is answered at once beside the rest of its pool, unless it flaps",
                no_order && !brake.holds_all(),
                self.all_in(active(selection), |one| {
                    let flaps = brake == Brake::HoldDown && one.name == "e1";
                    one.is_served || !one.lives() || flaps
                }),
            ),
        ]
    }

    /// One rule for each brake, and one for what flaps.
    fn rules_of_brakes(&self) -> [Rule; 7] {
        let (now, before) = (&self.decision.selection, &self.before.selection);
        let brake = |one: Brake| self.case.brake == one;
        let stays = now.same_answer(before);
        let keeps_pool = active(now) == active(before);
        // A dead pool is left in spite of the hold-down and the cooldown.
        let can_stay = self.had_answer() && self.any(|one| one.was_served && !one.was_down());
        let on_us = can_stay && active(before) == "us";
        // The first recovery after everything was down is no move, even if one entry reports both.
        let can_move = self.had_answer()
            && self.any(|one| one.was_admitted && one.footing.judged == Verdict::Up);
        [
            (
                "the answer stays in observe mode",
                self.is_by_itself() && brake(Brake::Observe),
                stays,
            ),
            ("the answer stays in a pause", self.is_by_itself() && brake(Brake::Paused), stays),
            ("the answer stays in a warm-up", self.is_by_itself() && brake(Brake::WarmUp), stays),
            (
                "no pool is left while the group's budget is used up",
                can_move && brake(Brake::GroupFull),
                keeps_pool,
            ),
            (
                "no better pool is returned to in the cooldown",
                on_us && brake(Brake::Cooldown),
                keeps_pool,
            ),
            (
                "no better pool is returned to before its hold-down has passed",
                on_us && brake(Brake::HoldDown),
                keeps_pool,
            ),
            (
                "what flaps waits for the hold-down, while others of its pool serve",
                can_stay
                    && active(before) == "eu"
                    && brake(Brake::HoldDown)
                    && self.any(|one| one.name != "e1" && one.is_in("eu") && one.lives()),
                !self.any(|one| one.name == "e1" && one.is_served && !one.was_served),
            ),
        ]
    }

    /// Rules for what observers no longer see, or never saw.
    fn rules_of_old_verdicts(&self) -> [Rule; 4] {
        let (now, before) = (&self.decision.selection, &self.before.selection);
        [
            (
                "stale and missing verdicts move nothing",
                self.had_answer() && !self.any(|one| one.verdict() != Verdict::Unknown),
                now.same_answer(before),
            ),
            (
                "nothing comes into the answer that was down when last heard of",
                self.is_by_itself() && now.basis != Basis::AllDown,
                !self.any(|one| one.is_served && !one.was_served && one.was_down()),
            ),
            (
                "what was down when last heard of leaves with the next, if something else lives",
                self.had_answer()
                    && self.case.brake.lets_leave()
                    && self.any(|one| one.was_served && one.is_dead())
                    && self.any(|one| one.was_admitted && one.lives()),
                !self.any(|one| one.is_served && one.was_down()),
            ),
            (
                "what is down behind the answer leaves at once, whatever the brakes say",
                self.case.order == Order::None,
                !self.any(|one| one.is_admitted && !one.is_served && one.was_down()),
            ),
        ]
    }
}

/// Decides every case of a service with these endpoints and kinds of standings, and fails with the
/// rules that break.
fn hold_rules<const N: usize>(names: [&str; N], kinds: usize) {
    let world = World::new(names);
    let states = world.states();
    let (mut cases, mut broken) = (0, BTreeMap::<&str, (usize, String)>::new());
    for case in world.cases(kinds) {
        let Case { standings, order, brake, .. } = &case;
        cases += states.len();
        for (rule, state) in case.broken(&states) {
            let first = || (0, format!("{standings:?} {order:?} {brake:?} after {state:?}"));
            broken.entry(rule).or_insert_with(first).0 += 1;
        }
    }
    println!("{names:?}: {cases} cases, from {} states", states.len());
    assert!(cases > 25_000, "{cases} cases, {} states", states.len());
    assert!(broken.is_empty(), "of {cases} cases: {broken:#?}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn every_small_case_with_two_preferred_endpoints_is_decided_as_written() {
    hold_rules(["e1", "e2", "u1"], STANDINGS.len());
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn every_small_case_with_one_preferred_endpoint_is_decided_as_written() {
    hold_rules(["e1", "u1", "u2"], STANDINGS.len());
}

/// The other tests have the stale verdicts.
#[test]
#[ignore = "slow; .ci/long runs it"]
fn every_small_case_with_two_endpoints_in_each_pool_is_decided_as_written() {
    hold_rules(["e1", "e2", "u1", "u2"], 3);
}

#[test]
fn the_manual_prints_the_table_of_precedence() {
    let table = holdfast_failover::intent::Precedence::TABLE;
    assert!(table.is_sorted_by(|stronger, weaker| stronger.0 > weaker.0));
    let rows: Vec<String> =
        (1..).zip(table).map(|(rank, (_, row))| format!("| {rank} | {row} |")).collect();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/traffic-rules.md");
    let manual = std::fs::read_to_string(path).expect("the page exists");
    assert!(manual.contains(&rows.join("\n")), "{rows:#?}");
}

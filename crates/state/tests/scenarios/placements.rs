//! Every placement of up to five agents in three regions, with each agent out of action, lying or well, and an endpoint
//! that is up, down, or down as seen from one region: what is decided, beside a reference that counts in its own way. And
//! three regions of three agents, with every set of them out of action. By turns, these are dead or cut off.
//!
//! The reference is docs/development/adr/0006: who is heard decides. Below it stand the promises that it is there for, which are
//! checked without it.

use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_failover::sample::{Abstention, AbstentionKind, Failure, FailureKind, Phase};
use holdfast_state::{Actor, Command, State};
use holdfast_types::{AgentId, BootId, Timestamp};

use crate::driver::StateDriver;
use crate::scenarios::world::World;

/// How an agent is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Agent {
    /// Heard by nobody.
    Dead,
    /// Heard, but says that it cannot judge, since no endpoint answers it.
    CutOff,
    /// Says the opposite of what it sees.
    Lying,
    Well,
}

impl Agent {
    /// An agent without a say: dead for even numbers, cut off for odd ones.
    fn out(turn: usize) -> Self {
        if turn.is_multiple_of(2) { Self::Dead } else { Self::CutOff }
    }

    fn has_a_say(self) -> bool {
        matches!(self, Self::Lying | Self::Well)
    }
}

/// How the endpoint is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Endpoint {
    Up,
    Down,
    /// Down as seen from the region with this number.
    DownFor(usize),
}

impl Endpoint {
    fn is_down_for(self, region: usize) -> bool {
        self == Self::Down || self == Self::DownFor(region)
    }
}

/// What becomes of an endpoint that was up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Moved,
    Stays,
    StaysPartial,
}

/// One case: the region of each agent, and how it is.
struct Case<'a> {
    regions: &'a [usize],
    agents: &'a [Agent],
    endpoint: Endpoint,
}

impl Case<'_> {
    /// What each agent that has a say says, with its region: whether the endpoint is down.
    fn said(&self) -> Vec<(usize, bool)> {
        let all = self.regions.iter().zip(self.agents);
        let heard = all.filter(|(_, agent)| agent.has_a_say());
        heard
            .map(|(&region, &agent)| {
                (region, self.endpoint.is_down_for(region) != (agent == Agent::Lying))
            })
            .collect()
    }

    fn how_many(&self, wanted: Agent) -> usize {
        self.agents.iter().filter(|agent| **agent == wanted).count()
    }

    /// The reference.
    fn expected(&self) -> Outcome {
        let said = self.said();
        if said.len() * 2 <= self.agents.len() {
            return Outcome::Stays;
        }
        // A region's balance: positive where more of it say down.
        let balance = |region| -> i32 {
            said.iter()
                .filter(|(of, _)| *of == region)
                .map(|(_, down)| if *down { 1 } else { -1 })
                .sum()
        };
        let votes: i32 = (0..3).map(|region| balance(region).signum()).sum();
        let up = said.iter().filter(|(_, down)| !down).count();
        if votes > 0 && up * 3 <= said.len() {
            Outcome::Moved
        } else if up == said.len() || votes < 0 && (0..3).all(|region| balance(region) <= 0) {
            Outcome::Stays
        } else {
            Outcome::StaysPartial
        }
    }

    /// What is promised to users, whatever the rule.
    fn check_promises(&self, outcome: Outcome) {
        let heard = self.said().len();
        let moved = outcome == Outcome::Moved;
        let quorum = heard * 2 > self.agents.len();
        let liars = self.how_many(Agent::Lying);
        let alone = self.agents.len() == 1;
        let what = format!("{:?} {:?} {:?}", self.regions, self.agents, self.endpoint);
        if quorum && liars == 0 && self.endpoint == Endpoint::Down {
            assert!(moved, "a real failure is decided while a quorum lives: {what}");
        }
        if liars <= 1 && self.endpoint == Endpoint::Up && !alone {
            assert!(!moved, "one observer that is wrong moves nothing: {what}");
        }
        if let Endpoint::DownFor(region) = self.endpoint
            && liars == 0
            && self.said().iter().any(|(of, _)| *of != region)
        {
            assert!(!moved, "one region's trouble is its own: {what}");
        }
        if !quorum {
            assert!(!moved, "nothing moves without a quorum: {what}");
        }
    }
}

/// The group after every observer has said that both endpoints are up.
fn group(regions: &[usize]) -> State {
    let mut world = World::new();
    let mut members = String::from("members");
    for region in 0..3 {
        let names: Vec<String> = (0..regions.len())
            .filter(|at| regions[*at] == region)
            .map(|at| (at + 1).to_string())
            .collect();
        if !names.is_empty() {
            members += &format!(" r{region}: {}", names.join(" "));
        }
    }
    world.run(&members);
    for (at, region) in regions.iter().enumerate() {
        world.run(&format!("agents r{region}: a{}", at + 1));
    }
    world.run("zone example.test");
    world.run("service shop pools=\"one(10): e1; two(20): e2\"");
    world.run("report all *=up");
    world.state
}

/// What the group makes of a case.
fn decided(group: &State, case: &Case<'_>) -> Outcome {
    let mut state = group.clone();
    let shop = "shop".parse().expect("a name");
    let target = Target {
        service: shop,
        endpoint: "e1".parse().expect("a name"),
        check: "tcp".parse().expect("a name"),
    };
    let service = group.snapshot().services.get(&target.service).expect("it is declared");
    let fingerprint = service.endpoints[&target.endpoint].checks[&target.check].fingerprint;
    let mut apply = |command| {
        let at = state.snapshot().at;
        let applied = state.apply_next(at, Actor::system(), command);
        assert!(applied.outcome.result.is_ok(), "{:?}", applied.outcome);
    };
    let all = || (1..).map(AgentId).zip(case.agents);
    for (agent, _) in all().filter(|(_, how)| **how == Agent::Dead) {
        apply(Command::SilenceObserver { term: 1, agent, boot: BootId(1) });
    }
    let mut report = |agent, said: ObserverState| {
        let refused = || Failure::new(Phase::Connect, FailureKind::Refused, "");
        let cut_off = || Abstention::new(AbstentionKind::CutOff, "");
        let observation = Observation {
            target: target.clone(),
            fingerprint,
            state: said,
            failure: (said == ObserverState::Down).then(refused),
            latency: std::time::Duration::from_millis(1),
            since: Timestamp(1),
            abstention: (said == ObserverState::Unknown).then(cut_off),
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        apply(Command::RecordObservations(Report {
            agent,
            boot: BootId(1),
            sequence: 2,
            extent: Extent::Changes,
            observations: vec![observation],
            ballot: None,
        }));
    };
    for (agent, _) in all().filter(|(_, how)| **how == Agent::CutOff) {
        report(agent, ObserverState::Unknown);
    }
    for ((agent, _), (_, down)) in all().filter(|(_, how)| how.has_a_say()).zip(case.said()) {
        report(agent, if down { ObserverState::Down } else { ObserverState::Up });
    }
    let view = state.view();
    let shop = view.services.get(&target.service).expect("it is declared");
    let endpoint = shop.endpoints.iter().find(|one| one.endpoint == target.endpoint);
    let partial = endpoint.expect("it is declared").partial;
    match (shop.selection.served[0].endpoint == target.endpoint, partial) {
        (false, _) => Outcome::Moved,
        (true, true) => Outcome::StaysPartial,
        (true, false) => Outcome::Stays,
    }
}

/// Numbers from 0 to `base`^`digits`, as their digits.
fn counted(base: usize, digits: usize) -> impl Iterator<Item = Vec<usize>> {
    let last = base.pow(digits.try_into().expect("a few"));
    (0..last).map(move |mut number| {
        (0..digits)
            .map(|_| {
                let digit = number % base;
                number /= base;
                digit
            })
            .collect()
    })
}

/// The agents for these digits: 0 is well, 1 has no say, 2 lies.
fn agents(turn: usize, digits: &[usize]) -> Vec<Agent> {
    let agent = |(place, digit): (usize, &usize)| match digit {
        0 => Agent::Well,
        1 => Agent::out(turn + place),
        _ => Agent::Lying,
    };
    digits.iter().enumerate().map(agent).collect()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn every_placement_decides_as_promised() {
    let mut cases = 0;
    for placement in [
        "0", "00", "01", "000", "001", "012", "0000", "0001", "0011", "0012", "00000", "00001",
        "00011", "00012", "00112",
    ] {
        let regions: Vec<usize> =
            placement.bytes().map(|digit| usize::from(digit - b'0')).collect();
        let group = group(&regions);
        let endpoints = (0..3).filter(|region| regions.contains(region)).map(Endpoint::DownFor);
        for endpoint in [Endpoint::Up, Endpoint::Down].into_iter().chain(endpoints) {
            for hows in counted(3, regions.len()) {
                let agents = agents(cases, &hows);
                let case = Case { regions: &regions, agents: &agents, endpoint };
                let outcome = decided(&group, &case);
                assert_eq!(outcome, case.expected(), "{placement} {agents:?} {endpoint:?}");
                case.check_promises(outcome);
                cases += 1;
            }
        }
    }
    assert!(cases > 5000, "{cases} cases");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn three_regions_of_three_decide_while_a_quorum_lives() {
    let regions = [0, 0, 0, 1, 1, 1, 2, 2, 2];
    let group = group(&regions);
    for (turn, hows) in counted(2, regions.len()).enumerate() {
        let agents = agents(turn, &hows);
        for endpoint in [Endpoint::Up, Endpoint::Down] {
            let case = Case { regions: &regions, agents: &agents, endpoint };
            let outcome = decided(&group, &case);
            assert_eq!(outcome, case.expected(), "{agents:?} {endpoint:?}");
            case.check_promises(outcome);
        }
    }
}

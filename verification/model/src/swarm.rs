//! What one run will be: placement, timings, rules and faults, all drawn from one seed.
//!
//! Each seed leaves out about half of the kinds of faults, so that the others come often enough to
//! meet one another (swarm testing).

use std::fmt;

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::catalogue::Catalogue;
use crate::{MS, Micros, ModelFault, ModelSabotage, SECOND, Strike};

/// Time in which the first verdicts are made, before any fault.
pub(crate) const SETTLING: Micros = 6 * SECOND;

/// When observers probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeTiming {
    /// As the product does: in turns, with hints and bursts.
    Turns,
    /// The same with random phases, as with wall clocks that are far apart.
    RandomPhases,
    /// Once in each interval and never else, as the textbook formulas assume.
    Grid,
}

/// Which services a run declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    /// One of the global group.
    Global,
    /// One of the first region's group.
    Regional,
    /// One of each of the four groups.
    Plain,
    /// These, an exclusive one in two groups, and a zone that moves between groups.
    Everything,
    /// Only a [database](crate::database), whose faults and commands last for so many seconds.
    Database { seconds: u64 },
}

/// The configuration of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Swarm {
    /// The seed of delays, losses and elections.
    pub seed: u64,
    /// Agents in each region.
    pub agents: [usize; 3],
    /// Those of them that vote in the global group.
    pub voters: [usize; 3],
    /// Round trip between regions.
    pub round_trip_ms: u64,
    /// Time for which a write waits for its disk.
    pub sync_ms: u64,
    /// Shortest election timeout of the global group; the longest is twice that.
    pub election_ms: u64,
    /// Probes and messages that are lost at all times.
    pub loss_permille: u32,
    /// When observers probe.
    pub timing: ProbeTiming,
    /// The checks' interval.
    pub interval_ms: u64,
    /// Their timeout.
    pub timeout_ms: u64,
    /// Their `confirm` gap, if it is not the default.
    pub declared_confirm_ms: Option<u64>,
    /// Their `rise`.
    pub rise: u16,
    /// Their `fall`.
    pub fall: u16,
    /// The services.
    pub offer: Offer,
    /// Their hold-down and cooldown.
    pub hold_down_ms: u64,
    /// Their budget of moves in a minute.
    pub max_moves: u16,
    /// Whether they answer their last good endpoints while nothing is up, and not all.
    pub last_known_good: bool,
    /// The lease of exclusive services.
    pub lease_ms: u64,
    /// Whether the clocks of leases are 1 % slow or fast.
    pub drift: bool,
    /// A defect put in on purpose.
    pub sabotage: Option<ModelSabotage>,
    /// The faults.
    pub strikes: Vec<Strike>,
}

impl Swarm {
    /// Three regions of three agents with the product's defaults at an interval of 5 s, without faults.
    pub fn calm(seed: u64, offer: Offer) -> Self {
        Self {
            seed,
            agents: [3; 3],
            voters: [1; 3],
            round_trip_ms: 150,
            sync_ms: 2,
            election_ms: 750,
            loss_permille: 0,
            timing: ProbeTiming::Turns,
            interval_ms: 5000,
            timeout_ms: 2500,
            declared_confirm_ms: None,
            rise: 2,
            fall: 3,
            offer,
            hold_down_ms: 2000,
            max_moves: 1000,
            last_known_good: false,
            lease_ms: 10_000,
            drift: false,
            sabotage: None,
            strikes: Vec::new(),
        }
    }

    /// The configuration of a seed, with faults that begin within so many seconds.
    pub fn draw(seed: u64, seconds: u64) -> Self {
        let dice = &mut ChaCha8Rng::seed_from_u64(!seed);
        let placements = [
            ([3, 3, 3], [1, 1, 1]),
            ([3, 3, 3], [2, 2, 1]),
            ([3, 3, 1], [2, 2, 1]),
            ([5, 3, 1], [1, 1, 1]),
            ([3, 1, 1], [1, 1, 1]),
            ([1, 1, 1], [1, 1, 1]),
        ];
        let (agents, voters) = pick(dice, &placements);
        let (interval_ms, timeout_ms) = pick(dice, &[(1000, 500), (2000, 1000), (5000, 2500)]);
        let mut swarm = Self {
            agents,
            voters,
            round_trip_ms: dice.random_range(10..=150),
            sync_ms: dice.random_range(0..=20),
            election_ms: pick(dice, &[400, 750, 1500]),
            loss_permille: pick(dice, &[0, 0, 10, 30]),
            timing: pick(
                dice,
                &[ProbeTiming::Turns, ProbeTiming::Turns, ProbeTiming::RandomPhases],
            ),
            interval_ms,
            timeout_ms,
            rise: dice.random_range(1..=3),
            fall: dice.random_range(2..=4),
            hold_down_ms: pick(dice, &[0, 2000, 10_000]),
            max_moves: pick(dice, &[1, 2, 3, 1000]),
            last_known_good: dice.random(),
            lease_ms: pick(dice, &[2000, 5000, 10_000, 20_000]),
            drift: dice.random_ratio(3, 4),
            ..Self::calm(seed, Offer::Everything)
        };
        swarm.strikes = swarm.draw_strikes(dice, seconds);
        swarm
    }

    /// The configuration of a seed with a database, which brings its own operator and crashes.
    pub fn database(seed: u64, seconds: u64) -> Self {
        let dice = &mut ChaCha8Rng::seed_from_u64(seed.rotate_left(16));
        let mut swarm = Self {
            agents: pick(dice, &[[1, 1, 1], [1, 1, 1], [1, 1, 1], [3, 1, 1]]),
            voters: [1; 3],
            interval_ms: 1000,
            timeout_ms: 500,
            lease_ms: 2000,
            offer: Offer::Database { seconds: SETTLING / SECOND + seconds },
            ..Self::draw(seed, 0)
        };
        swarm.strikes = swarm.draw_strikes(dice, seconds);
        swarm.strikes.retain(|strike| {
            !matches!(strike.fault, ModelFault::Pin { .. } | ModelFault::MoveZone { .. })
                && dice.random()
        });
        swarm
    }

    fn draw_strikes(&self, dice: &mut ChaCha8Rng, seconds: u64) -> Vec<Strike> {
        let always = [9, 10][dice.random_range(0..2)];
        let kinds: Vec<usize> =
            (0..ModelFault::KINDS).filter(|kind| dice.random() || *kind == always).collect();
        let sites = Catalogue::of(self).sites.len();
        let longest_gap = pick(dice, &[4, 10, 30]) * SECOND;
        let (mut strikes, mut at) = (Vec::new(), SETTLING);
        while at < SETTLING + seconds * SECOND {
            let lasts = self.interval_ms + self.timeout_ms + dice.random_range(0..3000);
            let lasts =
                lasts + if dice.random_ratio(1, 3) { dice.random_range(0..40_000) } else { 0 };
            let kind = pick(dice, &kinds);
            strikes.push(Strike { at, lasts: lasts * MS, fault: self.fault(dice, kind, sites) });
            at += dice.random_range(0..longest_gap / MS) * MS;
        }
        strikes
    }

    fn fault(&self, dice: &mut ChaCha8Rng, kind: usize, sites: usize) -> ModelFault {
        let agent = dice.random_range(0..self.agents.iter().sum());
        let (region, site) = (dice.random_range(0..3), dice.random_range(0..sites));
        match kind {
            0 => ModelFault::Crash { agent },
            1 => ModelFault::CrashLeader { group: dice.random_range(0..4) },
            2 => ModelFault::Pause { agent },
            3 => ModelFault::Isolate { agent },
            4 => ModelFault::CutRegion { region },
            5 => ModelFault::KillRegion { region },
            6 => ModelFault::Links { draw: dice.random() },
            7 => ModelFault::Lag { agent, by_ms: dice.random_range(100..=2000) },
            8 => ModelFault::Loss { permille: dice.random_range(100..=300) },
            9 => ModelFault::Refuse { site },
            10 => ModelFault::BlackHole { site },
            11 => ModelFault::Vantage { agent },
            12 => ModelFault::RegionVantage { region },
            13 => ModelFault::Overload { agent },
            14 => ModelFault::ClockJump { agent, by_ms: pick(dice, &[1500, 3_600_000]) },
            15 => ModelFault::Lead { agent: self.agents[..region].iter().sum() },
            16 => ModelFault::Pin { site },
            _ => ModelFault::MoveZone { region },
        }
    }

    /// The same with only the faults at these places of the list.
    #[must_use]
    pub fn keeping(&self, places: &[usize]) -> Self {
        let strikes = places.iter().filter_map(|place| self.strikes.get(*place).copied());
        Self { strikes: strikes.collect(), ..self.clone() }
    }

    /// The region of each agent.
    pub(crate) fn regions(&self) -> Vec<usize> {
        (0..3).flat_map(|region| std::iter::repeat_n(region, self.agents[region])).collect()
    }

    /// The declared `confirm` gap, or the one that a manifest gets by default.
    pub(crate) fn confirm_ms(&self) -> u64 {
        self.declared_confirm_ms.unwrap_or((self.interval_ms / 10).clamp(50, 1000))
    }
}

fn pick<T: Copy>(dice: &mut ChaCha8Rng, choices: &[T]) -> T {
    *choices.choose(dice).expect("there is a choice")
}

/// All fields on one line, and a line for each fault.
impl fmt::Display for Swarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = format!("{:?}", self.keeping(&[]));
        f.write_str(&fields.replace(", strikes: []", ""))?;
        self.strikes.iter().try_for_each(|strike| write!(f, "\n  {strike}"))
    }
}

//! Days of healthy endpoints on a lossy network: false failovers, and rates against their formulas.
//!
//! With the loss p, an observer falsely says down at the rate λ = (1 − p)·p^fall / T. It stays down
//! for d = (2 − p) / (1 − p)² probes, until two pass in a row. Two of three observers say down at
//! once at the rate Λ = 6·λ²·D, with D = d·T.
//!
//! Both assume one probe in each interval T. For the product, λ holds with the mean time between two
//! probes as T. Λ does not hold with any T: a lost probe makes the others probe just then. So the
//! product's Λ counts what follows a regular probe, of which there are three in each interval:
//!
//! Λ = 3/T · (2·a·b + p·b² + q²·(k + (2 − k)·u))
//!
//! - q is the chance that a probe begins a run that ends in down.
//! - 2·a·b: its observer says down, with the chance a, and so does another in its burst, with b.
//! - p·b²: the probe is lost, and both others say down in their bursts.
//! - q² for each of the two regular turns of the others, while the first observer is still down. In k
//!   turns its probes are still open. In the others the new hint wakes it, and it stays down only if it
//!   loses one of two probes: u = 1 − (1 − p)².
//!
//! | probes | q | a | b | k |
//! |---|---|---|---|---|
//! | follow one another | p^fall | q | (2 − p)·q: at once, or after one pass | 0 |
//! | overlap | p^(fall + 1) | q + (p − q)·q: in this round, or in the next | (2 − q)·q: in one of two rounds | 1 |
//!
//! Chains of two hints are left out. They need one more lost probe.

use std::fmt;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::swarm::{Offer, ProbeTiming};
use crate::world::World;
use crate::{Micros, ModelFault, ModelTotals, SECOND, Strike, Swarm};

/// One hour.
pub const HOUR: Micros = 3600 * SECOND;
/// No agent fails here, so timers have little to do.
const TICK: Micros = 60 * SECOND;

fn live(swarm: &Swarm, hours: u64) -> Result<(World, ModelTotals), String> {
    let mut world = World::new(swarm, TICK)?;
    world.run_until(hours * HOUR)?;
    let totals = ModelTotals { time: world.now, ..world.oracle.totals };
    Ok((world, totals))
}

/// A service of each group at 1 % loss.
///
/// Once an hour, an agent reaches no endpoint for 10 to 120 s, or a region none outside itself.
fn lossy(seed: u64, hours: u64) -> Swarm {
    let mut dice = ChaCha8Rng::seed_from_u64(!seed);
    let strikes = (0..hours).map(|hour| Strike {
        at: hour * HOUR + dice.random_range(10 * SECOND..HOUR - 130 * SECOND),
        lasts: dice.random_range(10 * SECOND..=120 * SECOND),
        fault: match hour % 2 {
            0 => ModelFault::Vantage { agent: dice.random_range(0..9) },
            _ => ModelFault::RegionVantage { region: dice.random_range(0..3) },
        },
    });
    Swarm { loss_permille: 10, strikes: strikes.collect(), ..Swarm::calm(seed, Offer::Plain) }
}

/// Runs the lossy days at the default interval and timeout, with this `confirm` gap. Errors: a property fails.
///
/// Watched connections are left out: a healthy server accepts the reconnect, and a lost one is no hint.
pub fn at_default_interval(seed: u64, hours: u64, confirm_ms: u64) -> Result<ModelTotals, String> {
    let swarm = Swarm {
        interval_ms: 10_000,
        timeout_ms: 4000,
        declared_confirm_ms: Some(confirm_ms),
        ..lossy(seed, hours)
    };
    live(&swarm, hours).map(|(_, totals)| totals)
}

/// Runs the lossy days at an interval of 5 s. Errors: a failover, or a fault that nothing met.
pub fn without_false_failover(seed: u64, hours: u64) -> Result<ModelTotals, String> {
    let (world, totals) = live(&lossy(seed, hours), hours)?;
    if totals.failovers > 0 {
        return Err(format!(
            "{} false failovers, the first at {} µs",
            totals.failovers, world.oracle.failovers[0]
        ));
    }
    match world.net.felt.contains(&false) {
        true => Err("no probe met a fault of a vantage point".into()),
        false => Ok(totals),
    }
}

/// A count beside what its formula predicts.
#[derive(Debug, Clone, PartialEq)]
pub struct RateComparison {
    /// What is counted.
    pub name: String,
    /// The count.
    pub counted: u64,
    /// The formula's count.
    pub predicted: f64,
}

impl RateComparison {
    /// Returns `true` if the count is so large that 10 % are three standard deviations.
    pub fn is_meaningful(&self) -> bool {
        self.predicted >= 900.0
    }

    /// Returns `true` if the count is within 10 % of the formula.
    pub fn agrees(&self) -> bool {
        (self.counted as f64 / self.predicted - 1.0).abs() <= 0.1
    }
}

impl fmt::Display for RateComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, counted, predicted, .. } = self;
        let (ratio, note) = (
            *counted as f64 / predicted,
            if self.is_meaningful() { "" } else { ", too few to judge" },
        );
        write!(f, "{name}: counted {counted}, formula {predicted:.0}, ratio {ratio:.3}{note}")
    }
}

/// How the observers of a comparison probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeManner {
    /// Once in each interval, as the textbook assumes.
    Textbook,
    /// As the product does with a timeout of 200 ms, in which no probe joins another.
    OneByOne,
    /// As the product does with its default timeout of 2.5 s; for a `fall` of at most 3.
    Overlapping,
}

/// The share of probes that are lost.
const LOSS: f64 = 0.1;
/// The interval in seconds.
const INTERVAL: f64 = 5.0;

impl ProbeManner {
    /// The chance q that a probe begins a run that ends in down.
    fn run(self, fall: u16) -> f64 {
        LOSS.powi(i32::from(fall) + i32::from(self == Self::Overlapping))
    }

    /// Λ: the false verdicts on one endpoint in a second.
    fn verdicts(self, fall: u16) -> f64 {
        let (p, q) = (LOSS, self.run(fall));
        let (a, b, k) = match self {
            Self::Textbook => {
                let (lambda, d) = ((1.0 - p) * q / INTERVAL, (2.0 - p) / (1.0 - p).powi(2));
                return 6.0 * lambda * lambda * d * INTERVAL;
            }
            Self::OneByOne => (q, (2.0 - p) * q, 0.0),
            Self::Overlapping => (q + (p - q) * q, (2.0 - q) * q, 1.0),
        };
        let u = 1.0 - (1.0 - p).powi(2);
        3.0 / INTERVAL * (2.0 * a * b + p * b * b + q * q * (k + (2.0 - k) * u))
    }
}

/// Runs two endpoints under three observers at 10 % loss, and compares λ and Λ. Errors: a property fails.
pub fn rates(
    seed: u64,
    hours: u64,
    fall: u16,
    manner: ProbeManner,
) -> Result<[RateComparison; 2], String> {
    let (timing, timeout_ms) = match manner {
        ProbeManner::Textbook => (ProbeTiming::Grid, 200),
        ProbeManner::OneByOne => (ProbeTiming::Turns, 200),
        ProbeManner::Overlapping => (ProbeTiming::Turns, 2500),
    };
    let calm = Swarm::calm(seed, Offer::Regional);
    let (_, totals) = live(&Swarm { loss_permille: 100, timing, fall, timeout_ms, ..calm }, hours)?;
    let (seconds, endpoints, slots) = ((hours * 3600) as f64, 2.0, 6.0);
    let gap = match manner {
        ProbeManner::Textbook => INTERVAL,
        ProbeManner::OneByOne | ProbeManner::Overlapping => seconds * slots / totals.probes as f64,
    };
    Ok([
        RateComparison {
            name: format!("observer says down ({manner:?}, fall {fall}, T {gap:.2} s)"),
            counted: totals.opinions_down,
            predicted: (1.0 - LOSS) * manner.run(fall) / gap * slots * seconds,
        },
        RateComparison {
            name: format!("two of three say down ({manner:?}, fall {fall})"),
            counted: totals.verdicts_down,
            predicted: manner.verdicts(fall) * endpoints * seconds,
        },
    ])
}

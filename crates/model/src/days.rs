//! Days of healthy endpoints on a lossy network: false failovers, and rates against their formulas.
//!
//! With the loss p, an observer falsely says down at the rate λ = (1 − p)·p^fall / T. It stays down
//! for d = (2 − p) / (1 − p)² probes, until two pass in a row. Two of three observers say down at
//! once at the rate Λ = 6·λ²·D, with D = d·T.
//!
//! Both formulas assume independent observers with one probe in each interval T. The product also
//! probes in bursts, so its T is the mean time between two probes. Bursts also put the observers in
//! step. With a = λ·T, a pair is down in a step with the chance (a·d)², and in that step and the one
//! before with (a·d − a)². The difference, for three pairs, gives D = (d − ½)·T. That is an
//! approximation, because an observer that suspects probes again at once, out of step. It is held to 25 %.

use std::fmt;

use rand::{Rng as _, SeedableRng as _};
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

/// Runs a service of each group at 1 % loss. Errors: a verdict of down, or a fault that nothing met.
///
/// Once an hour, an agent reaches no endpoint for 10 to 120 s, or a region none outside itself.
pub fn without_false_failover(seed: u64, hours: u64) -> Result<ModelTotals, String> {
    let mut dice = ChaCha8Rng::seed_from_u64(!seed);
    let strikes = (0..hours).map(|hour| Strike {
        at: hour * HOUR + dice.random_range(10 * SECOND..HOUR - 130 * SECOND),
        lasts: dice.random_range(10 * SECOND..=120 * SECOND),
        fault: match hour % 2 {
            0 => ModelFault::Vantage { agent: dice.random_range(0..9) },
            _ => ModelFault::RegionVantage { region: dice.random_range(0..3) },
        },
    });
    let swarm =
        Swarm { loss_permille: 10, strikes: strikes.collect(), ..Swarm::calm(seed, Offer::Plain) };
    let (world, totals) = live(&swarm, hours)?;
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
    /// By how many percent they may differ.
    pub tolerance: u8,
}

impl RateComparison {
    /// Returns `true` if the count is so large that 10 % are three standard deviations.
    pub fn is_meaningful(&self) -> bool {
        self.predicted >= 900.0
    }

    /// Returns `true` if the count is within its tolerance of the formula.
    pub fn agrees(&self) -> bool {
        (self.counted as f64 / self.predicted - 1.0).abs() * 100.0 <= self.tolerance.into()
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

/// Runs two endpoints under three observers at 10 % loss, and compares λ and Λ. Errors: a property fails.
///
/// `hurries` selects the product's hints and bursts, in place of one probe in each interval.
pub fn rates(
    seed: u64,
    hours: u64,
    fall: u16,
    hurries: bool,
) -> Result<[RateComparison; 2], String> {
    let timing = if hurries { ProbeTiming::Turns } else { ProbeTiming::Grid };
    let swarm = Swarm {
        loss_permille: 100,
        timing,
        fall,
        timeout_ms: 200,
        ..Swarm::calm(seed, Offer::Regional)
    };
    let (_, totals) = live(&swarm, hours)?;
    let (p, seconds, slots) = (0.1_f64, (hours * 3600) as f64, 6.0);
    let probes_down = (2.0 - p) / (1.0 - p).powi(2);
    let gap = if hurries { seconds * slots / totals.probes as f64 } else { 5.0 };
    let dwell = gap * if hurries { probes_down - 0.5 } else { probes_down };
    let lambda = (1.0 - p) * p.powi(fall.into()) / gap;
    let how =
        format!("{}, fall {fall}, T {gap:.2} s", if hurries { "bursts" } else { "no bursts" });
    Ok([
        RateComparison {
            name: format!("observer says down ({how})"),
            counted: totals.opinions_down,
            predicted: lambda * slots * seconds,
            tolerance: 10,
        },
        RateComparison {
            name: format!("two of three say down ({how}, D {dwell:.2} s)"),
            counted: totals.verdicts_down,
            predicted: 6.0 * lambda * lambda * dwell * 2.0 * seconds,
            tolerance: if hurries { 25 } else { 10 },
        },
    ])
}

//! Virtual times from a failure to the committed failover, at an interval of 5 s.
//!
//! One world takes a fault each minute, at a random moment of the interval, and recovers from it.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::run::TICK;
use crate::swarm::Offer;
use crate::world::World;
use crate::{MS, Micros, ModelFault, SECOND, Strike, Swarm};

/// The time from one trial to the next.
const TRIAL: Micros = 60 * SECOND;

/// A configuration with the fault whose failover is timed.
#[derive(Debug, Clone)]
pub struct SpeedCase {
    /// What it is, for people.
    pub name: String,
    swarm: Swarm,
    fault: ModelFault,
}

/// Times of a case in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpeedFigures {
    /// The median.
    pub p50: u64,
    /// The 99th percentile.
    pub p99: u64,
}

/// Returns the cases of the manual.
pub fn cases() -> Vec<SpeedCase> {
    let (refuse, hole) = (ModelFault::Refuse { site: 0 }, ModelFault::BlackHole { site: 0 });
    let (region, global) = (Swarm::calm(1, Offer::Regional), Swarm::calm(1, Offer::Global));
    let brisk = |swarm: &Swarm| Swarm { timeout_ms: 1000, ..swarm.clone() };
    let three = Swarm { agents: [1; 3], ..global.clone() };
    let near = Swarm { round_trip_ms: 100, ..global.clone() };
    let death = ModelFault::KillRegion { region: 0 };
    let all = [
        ("region, refused", region.clone(), refuse),
        ("region, black hole", region.clone(), hole),
        ("region, black hole, timeout 1s", brisk(&region), hole),
        ("global, refused", global.clone(), refuse),
        ("global of three agents, refused", three.clone(), refuse),
        ("global, black hole", global.clone(), hole),
        ("global of three agents, black hole", three, hole),
        ("global, black hole, timeout 1s", brisk(&global), hole),
        ("leader's region dies", near.clone(), death),
        ("leader's region dies, timeout 1s", brisk(&near), death),
    ];
    all.map(|(name, swarm, fault)| SpeedCase { name: name.into(), swarm, fault }).into()
}

impl SpeedCase {
    /// Times so many failovers. Errors: a property does not hold, or a trial has no failover.
    pub fn measure(&self, trials: u64) -> Result<SpeedFigures, String> {
        let mut dice = ChaCha8Rng::seed_from_u64(trials);
        let starts: Vec<Micros> = (0..trials)
            .map(|trial| trial * TRIAL + dice.random_range(10 * SECOND..15 * SECOND))
            .collect();
        let strikes = starts.iter().flat_map(|at| {
            let lead =
                Strike { at: at - 5 * SECOND, lasts: 0, fault: ModelFault::Lead { agent: 0 } };
            [lead, Strike { at: *at, lasts: 20 * SECOND, fault: self.fault }]
        });
        let mut world =
            World::new(&Swarm { strikes: strikes.collect(), ..self.swarm.clone() }, TICK)?;
        let mut times = Vec::new();
        for at in starts {
            world.run_until(at + 20 * SECOND)?;
            let decided = world.oracle.failovers.last().and_then(|last| last.checked_sub(at));
            times.push(
                decided
                    .ok_or_else(|| format!("no failover follows the fault at {} ms", at / MS))?
                    / MS,
            );
        }
        times.sort_unstable();
        let rank = |percent: usize| times.get((times.len() * percent).div_ceil(100).max(1) - 1);
        let (p50, p99) = rank(50).zip(rank(99)).ok_or("there was no trial")?;
        Ok(SpeedFigures { p50: *p50, p99: *p99 })
    }
}

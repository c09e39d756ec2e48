//! Stagger: the observers of a target take turns, so that one of them probes every `interval / n`.
//!
//! The first failed probe makes all observers look, so the longest gap between any two probes
//! bounds the detection. With random phases, that gap is almost the whole interval.
//!
//! Phases count from the epoch of the wall clock. A wrong clock only moves its observer's turn.
//! Regions alternate, so the turns of the others stay spread when one region is lost.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::hash::Hash;
use holdfast_types::id::{AgentId, RegionName};

use crate::observation::Target;
use crate::status::Agent;

/// The place of one observer among all observers of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stagger {
    place: u32,
    observers: u32,
}

impl Stagger {
    /// Returns the place of an agent; `None` if it is no observer.
    pub fn of<'a>(agents: impl Iterator<Item = &'a Agent>, me: AgentId) -> Option<Self> {
        let observers = agents.filter(|agent| agent.observer);
        let mut all: Vec<(&RegionName, AgentId)> = observers.map(|a| (&a.region, a.id)).collect();
        all.sort_unstable();
        let regions = all.chunk_by(|one, other| one.0 == other.0);
        let mut turns: Vec<_> = regions.flat_map(|region| region.iter().enumerate()).collect();
        turns.sort_unstable();
        let place = turns.iter().position(|(_, (_, id))| *id == me)?;
        Some(Self { place: place.try_into().ok()?, observers: turns.len().try_into().ok()? })
    }

    /// Returns the number that spreads the targets of one observer over their interval.
    pub fn spread(target: &Target) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = Hash::of(format!("{target}").as_bytes()).0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }

    /// Returns the time from each multiple of the interval to this observer's probe of a target.
    pub fn phase(self, spread: u64, interval: Duration) -> Duration {
        let turn = (interval / self.observers * self.place).as_nanos();
        let phase = (u128::from(spread) + turn) % interval.as_nanos().max(1);
        Duration::from_nanos(u64::try_from(phase).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(id: u64, region: &str, observer: bool) -> Agent {
        let name = format!("a{id}").parse().expect("a name");
        Agent {
            id: AgentId(id),
            name,
            region: region.parse().expect("a name"),
            observer,
            heard: None,
        }
    }

    #[test]
    fn observers_take_even_turns_and_regions_alternate() {
        let regions = ["eu", "eu", "us", "us", "ap", "ap", "ap"];
        let agents: Vec<Agent> =
            (1..).zip(regions).map(|(id, at)| agent(id, at, id != 7)).collect();
        let phase = |id| {
            let stagger = Stagger::of(agents.iter(), AgentId(id))?;
            Some(stagger.phase(2_000_000_000, Duration::from_secs(6)).as_secs())
        };
        let phases: Vec<Option<u64>> = (1..=7).map(phase).collect();
        assert_eq!(phases, [Some(3), Some(0), Some(4), Some(1), Some(2), Some(5), None]);
    }
}

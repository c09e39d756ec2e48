//! Parts of a status that many services have in common, and that the view stores once.
//!
//! Healthy checks have equal tallies, services with the same pools have equal explanations, and
//! few services have guidance or reroutes. Only the most recently used values are remembered, so
//! equal values are not always the same allocation.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::Step;
use holdfast_failover::opinions::{CountedOpinions, Opinions};
use holdfast_failover::placement::Guidance;
use holdfast_failover::quorum::Tally;
use holdfast_failover::reroute::Rerouting;
use holdfast_types::id::{AgentId, RegionName};

use crate::AgentState;
use crate::failover::verdicts::counted_region;

/// Number of values of each type that are remembered.
const REMEMBERED: usize = 8;

/// Recently published values of each type, the last used first.
#[derive(Debug, Clone, Default)]
pub(super) struct Common {
    pub(super) tallies: Vec<Arc<Tally>>,
    pub(super) steps: Vec<Arc<[Step]>>,
    pub(super) guidance: Vec<Arc<Guidance>>,
    pub(super) rerouting: Vec<Arc<Rerouting>>,
    regions: Vec<Arc<[Option<RegionName>]>>,
}

impl Common {
    /// Returns the opinions that count, without copying any.
    pub(super) fn counted(
        &mut self,
        all: &Opinions,
        agents: &BTreeMap<AgentId, AgentState>,
    ) -> CountedOpinions {
        let regions = all.iter().map(|(agent, one)| counted_region(agents, *agent, one));
        if let Some(last) = self.regions.first()
            && last.iter().map(Option::as_ref).eq(regions.clone())
        {
            return CountedOpinions::new(all.clone(), Arc::clone(last));
        }
        let regions: Vec<Option<RegionName>> = regions.map(|region| region.cloned()).collect();
        CountedOpinions::new(all.clone(), intern(&mut self.regions, &regions[..]))
    }
}

/// Returns the recent value that equals `value`, or else a copy, which becomes a recent value.
pub(super) fn intern<T>(recent: &mut Vec<Arc<T>>, value: &T) -> Arc<T>
where
    T: ?Sized + PartialEq + ToOwned,
    Arc<T>: From<T::Owned>,
{
    match recent.iter().position(|known| **known == *value) {
        Some(place) => recent[..=place].rotate_right(1),
        None => {
            recent.truncate(REMEMBERED - 1);
            recent.insert(0, T::to_owned(value).into());
        }
    }
    Arc::clone(&recent[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_value_stays_shared_among_many_rare_ones() {
        let mut recent: Vec<Arc<u32>> = Vec::new();
        let frequent = intern(&mut recent, &0);
        for rare in 1..100_u32 {
            assert_eq!(*intern(&mut recent, &rare), rare);
            assert!(Arc::ptr_eq(&intern(&mut recent, &0), &frequent));
        }
        assert_eq!(recent.len(), REMEMBERED);
    }
}

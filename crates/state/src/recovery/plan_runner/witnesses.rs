//! Witnesses of an evacuation: whether most other regions see a region down.
//!
//! A verdict counts the vote of the endpoint's own region too. With `evacuate_by_others`, the plan
//! of a region starts by itself only on the word of the others. All regions with observers count,
//! so silence confirms nothing.

use alloc::collections::BTreeMap;

use holdfast_failover::quorum::Verdict;
use holdfast_failover::region_health::Sight;
use holdfast_types::id::RegionName;
use holdfast_types::logic_version::THIRD_REGION_DEFAULTS;
use holdfast_types::spec::EndpointIndex;

use crate::State;
use crate::failover::reroutes::sights_on;

impl State {
    /// Returns `true` if other regions must confirm that this one is down.
    ///
    /// A region's own group inherits the setting, but no other region observes its services.
    pub(super) fn needs_outage_confirmation(&self, region: &RegionName) -> bool {
        let is_own_group = self.data.logic_version >= THIRD_REGION_DEFAULTS
            && self.data.group.is_regional()
            && self.data.agents.values().all(|one| one.agent.region == *region);
        self.data.settings.evacuate_by_others && !is_own_group
    }

    /// Returns `true` if more than half of the other regions see a region's dead endpoints down.
    ///
    /// A region confirms if it votes down on 90 % of those that are probed.
    pub(super) fn others_see_down(&self, region: &RegionName) -> bool {
        let services = self.index.regions.services(region);
        let mut votes: BTreeMap<RegionName, (usize, usize)> = BTreeMap::new();
        for service in services.filter_map(|id| self.data.services.get(id)) {
            let all = service.spec.endpoints();
            let there = all.filter(|(pool, _)| pool.region.as_ref() == Some(region));
            let judged = there.filter_map(|(_, one)| service.endpoints.get_key_value(&one.name));
            let dead = judged.filter(|(_, one)| one.verdict == Verdict::Down);
            let declared = EndpointIndex::new(&service.spec);
            let sights = dead.flat_map(|one| sights_on(&self.data, &declared, one));
            for one in sights.filter(|one| one.region != *region) {
                let (down, all) = votes.entry(one.region).or_default();
                (*down, *all) = (*down + usize::from(one.sight == Sight::Down), *all + 1);
            }
        }
        let confirming = votes.values().filter(|(down, all)| down * 10 >= all * 9).count();
        confirming * 2 > votes.len()
    }
}

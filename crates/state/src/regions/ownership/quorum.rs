//! The global group's alert for a region group without a quorum, which cannot raise one itself.

use holdfast_ops::alert::{AgentTrouble, AlertFamily, AlertKey};
use holdfast_types::id::AgentId;
use holdfast_types::logic_version::CROSS_GROUP_STATE;

use crate::regions::registry::RegionGroup;
use crate::{Condition, Snapshot};

/// Returns a condition for each region group in which no majority of the voters is known to work.
pub(crate) fn conditions(data: &Snapshot) -> impl Iterator<Item = (AlertKey, Condition)> {
    let groups = data.ownership.groups.values();
    let lost = groups
        .filter(move |group| data.logic_version >= CROSS_GROUP_STATE && lacks_quorum(data, group));
    lost.map(|group| {
        let (family, region) = (AlertFamily::RegionQuorumLost, group.region.as_str());
        let condition = Condition::new(family, family.severity(None), [("region", region)]);
        (AlertKey::new(family.label(), region), condition)
    })
}

fn lacks_quorum(data: &Snapshot, group: &RegionGroup) -> bool {
    let is_lost = |id: &&AgentId| is_lost(data, **id);
    match data.ownership.voters.get(&group.region) {
        Some(voters) => 2 * voters.iter().filter(is_lost).count() >= voters.len(),
        None => 2 * group.first_voters.keys().filter(is_lost).count() >= group.first_voters.len(),
    }
}

/// Returns `true` if a voter was removed, is silent, or reports that it has no quorum.
fn is_lost(data: &Snapshot, id: AgentId) -> bool {
    !data.membership.members.contains_key(&id)
        || data.agents.get(&id).is_some_and(|agent| {
            let mut reported = agent.conditions.iter().flat_map(|report| &report.conditions);
            agent.fell_silent() || reported.any(|one| one.trouble == AgentTrouble::RegionQuorum)
        })
}

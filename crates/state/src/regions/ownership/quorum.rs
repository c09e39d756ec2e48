//! The global group watches the quorum of each region group: it raises the alert that such a group
//! cannot raise itself, and refuses a removal that would cause it.

use alloc::format;
use alloc::vec::Vec;

use holdfast_ops::alert::{AgentTrouble, AlertFamily, AlertKey};
use holdfast_types::id::AgentId;
use holdfast_types::logic_version::{CROSS_GROUP_STATE, REGION_QUORUM_GUARD};

use crate::log::command::Rejection;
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

/// Checks that a region group with a quorum still has one without this member.
pub(crate) fn check_removal_keeps_quorum(data: &Snapshot, id: AgentId) -> Result<(), Rejection> {
    if data.logic_version < REGION_QUORUM_GUARD || is_lost(data, id) {
        return Ok(());
    }
    let own = data.ownership.voters.iter().find(|(_, voters)| voters.contains(&id));
    let Some((region, voters)) = own else { return Ok(()) };
    let others = data.membership.members.keys().filter(|other| **other != id);
    let others = others.filter_map(|other| data.agents.get(other));
    let others =
        others.filter(|one| one.agent.region == *region && one.roles.unwrap_or_default().voter);
    let (mut silent, working): (Vec<_>, Vec<_>) = others.partition(|one| one.fell_silent());
    silent.retain(|one| voters.contains(&one.agent.id));
    // With fewer that work, the quorum is lost already.
    let Some(first) = silent.first().filter(|_| working.len() == silent.len()) else {
        return Ok(());
    };
    let name = &first.agent.name;
    Err(Rejection::Membership {
        problem: format!(
            "the group of region {region} would lose its quorum, because {name} does not respond"
        ),
        next_step: format!("start {name}, or replace it first: holdfast cluster remove {name}"),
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

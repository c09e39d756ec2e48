//! Derives the next step of each zone migration from the committed views of two groups.
//!
//! It is stateless, so any leader of the region's group resumes where another has stopped. Either
//! view may be old, and a step may arrive late or twice: its group then changes nothing.

use alloc::vec::Vec;

use holdfast_types::id::GroupId;
use holdfast_types::spec::Zone;

use crate::log::command::Command;
use crate::regions::registry::{RegionChange, ZoneMove, ZoneRelease};
use crate::view::View;

/// Returns the commands that are due, each with the group that has to apply it.
pub fn errands(global: &View, region: &View) -> Vec<(GroupId, Command)> {
    let id = region.answers.group;
    if !id.is_regional() {
        return Vec::new();
    }
    let outward = steps(global, region, id).map(|step| (id, step));
    let back = steps(region, global, GroupId::GLOBAL).map(|step| (GroupId::GLOBAL, step));
    outward.chain(back).map(|(group, step)| (group, Command::MoveZone(step))).collect()
}

/// Returns the report of a region group's voters, if the global group knows others.
pub fn voters_report(global: &View, region: &View) -> Option<Command> {
    let group = global.ownership.group(region.answers.group)?;
    let is_known = global.ownership.voters.get(&group.region) == Some(&*region.voters);
    // A lost founding must not speak for the new one.
    let is_this_founding = group.founding == 1 || region.answers.generation >= group.since.0;
    (!is_known && is_this_founding && !region.voters.is_empty()).then(|| {
        Command::ChangeRegion(RegionChange::NoteVoters {
            region: group.region.clone(),
            founding: group.founding,
            voters: (*region.voters).clone(),
        })
    })
}

/// Returns `true` if a zone declares nothing that would be lost when it merges into its parent.
pub fn can_merge_into_parent(zone: &Zone) -> bool {
    *zone == Zone::new(zone.name.clone(), zone.soa.clone(), zone.name_servers.clone(), zone.ttl)
}

/// Returns what one group has committed and the other does not know.
fn steps<'a>(from: &'a View, to: &'a View, id: GroupId) -> impl Iterator<Item = ZoneMove> {
    let (ours, theirs) = (&from.ownership, &to.ownership);
    let waits = move |release: &&ZoneRelease| {
        let known = theirs.last_epoch(&release.proof.apex);
        release.proof.to == id && known.is_none_or(|known| known < release.proof.epoch)
    };
    let acquisitions = ours.releases.values().filter(waits).map(|release| ZoneMove::Acquire {
        proof: release.proof.clone(),
        parcel: release.parcel.clone(),
    });
    let news = ours.owners.iter().filter(move |(apex, owner)| {
        let concerns = !id.is_regional() || owner.group == id || theirs.owners.contains_key(*apex);
        concerns && theirs.is_news(apex, owner.group, owner.epoch)
    });
    acquisitions.chain(news.map(move |(apex, owner)| ZoneMove::Learn {
        apex: apex.clone(),
        owner: owner.group,
        epoch: owner.epoch,
        declined: ours.declined.get(apex).cloned().unwrap_or_default(),
    }))
}

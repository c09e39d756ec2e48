//! `ChangeRegion`: changes the register of region groups, which only the global group has.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::id::{AgentId, GroupId, RegionName};

use super::refused;
use crate::State;
use crate::cluster::membership::Member;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::regions::registry::{
    GLOBAL_NAME, OwnershipNews, OwnershipStep, RegionChange, RegionGroup,
};

impl State {
    /// Carries out `ChangeRegion`; the revision in the reply is the id of the group.
    pub(crate) fn change_region(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &RegionChange,
    ) -> Result<Reply, Rejection> {
        if self.data.group.is_regional() {
            let problem = "only the global group keeps the register of region groups".into();
            return refused(problem, "leave `--in` out, or give `--in global`");
        }
        match change {
            RegionChange::Add { region } => self.add_region(work, region),
            RegionChange::Remove { region } => self.remove_region(work, region),
            RegionChange::Refound { region } => self.refound_region(work, region),
            RegionChange::NoteVoters { region, founding, voters } => {
                if self.registered(region)?.founding != *founding {
                    return Err(Rejection::Superseded(format!("group {region} was founded anew")));
                }
                self.ownership().voters.insert(region.clone(), voters.clone());
                Ok(Reply::Done)
            }
        }
    }

    fn add_region(
        &mut self,
        work: &mut ApplyContext<'_>,
        region: &RegionName,
    ) -> Result<Reply, Rejection> {
        if region.as_str() == GLOBAL_NAME {
            let problem = "`global` is the name of the group of all agents".into();
            return refused(problem, "give these agents a region of another name");
        }
        if let Some(known) = self.data.ownership.groups.get(region) {
            return Ok(Reply::Stored { revision: known.id.0.into(), changed: false });
        }
        let founders = self.founders(region)?;
        self.check_heritage_fits()?;
        let first_voters = self.first_voters(region, &founders)?;
        // A lost generation may have given out ids that this one does not know.
        let lost = u32::try_from(self.data.generation / 1000).unwrap_or(u32::MAX);
        let last = self.data.ownership.last_group.max(GroupId::GLOBAL.0).max(lost);
        let Some(id) = last.checked_add(1) else {
            let what = "ids of region groups".into();
            return Err(Rejection::LimitReached { what, limit: u32::MAX.into() });
        };
        self.ownership().last_group = id;
        let (id, region, since) = (GroupId(id), region.clone(), self.data.at);
        let group = RegionGroup { id, region, founders, founding: 1, since, first_voters };
        Ok(self.found(work, OwnershipStep::RegionAdded, group))
    }

    fn remove_region(
        &mut self,
        work: &mut ApplyContext<'_>,
        region: &RegionName,
    ) -> Result<Reply, Rejection> {
        let RegionGroup { id, founding, .. } = *self.registered(region)?;
        let ownership = &self.data.ownership;
        if let Some((apex, _)) = ownership.releases.iter().find(|(_, one)| one.proof.to == id) {
            let problem = format!("zone {apex} is on its way to group {region}");
            return refused(problem, format!("holdfast zone move {apex} --to global"));
        }
        if let Some((apex, _)) = ownership.owners.iter().find(|(_, one)| one.group == id) {
            let problem = format!("group {region} owns zone {apex}");
            return refused(problem, format!("holdfast zone move {apex} --to global"));
        }
        let ownership = self.ownership();
        Arc::make_mut(&mut ownership.groups).remove(region);
        ownership.voters.remove(region);
        emit(work, OwnershipStep::RegionRemoved, region, founding, String::new());
        Ok(Reply::Done)
    }

    fn refound_region(
        &mut self,
        work: &mut ApplyContext<'_>,
        region: &RegionName,
    ) -> Result<Reply, Rejection> {
        let lost = self.registered(region)?.clone();
        let voters = self.data.ownership.voters.get(region).unwrap_or(&lost.founders);
        let left = self.names_of_members(voters);
        if 2 * left.len() > voters.len() {
            let (count, all, names) = (left.len(), voters.len(), left.join(", "));
            let problem = format!(
                "{count} of the {all} voters of group {region} are still members ({names}), so it may still decide"
            );
            return refused(
                problem,
                "start them, or remove the lost: holdfast cluster remove NAME",
            );
        }
        let (founders, founding) = (self.founders(region)?, lost.founding + 1);
        let first_voters = self.first_voters(region, &founders)?;
        let group = RegionGroup { founders, founding, since: self.data.at, first_voters, ..lost };
        Ok(self.found(work, OwnershipStep::RegionRefounded, group))
    }

    fn found(
        &mut self,
        work: &mut ApplyContext<'_>,
        step: OwnershipStep,
        group: RegionGroup,
    ) -> Reply {
        let founders = self.names_of_members(&group.founders).join(", ");
        emit(work, step, &group.region, group.founding, founders);
        let (ownership, revision) = (self.ownership(), group.id.0.into());
        ownership.voters.remove(&group.region);
        Arc::make_mut(&mut ownership.groups).insert(group.region.clone(), group);
        Reply::Stored { revision, changed: true }
    }

    fn registered(&self, region: &RegionName) -> Result<&RegionGroup, Rejection> {
        match self.data.ownership.groups.get(region) {
            Some(group) => Ok(group),
            None => refused(format!("region {region} has no group"), "holdfast region list"),
        }
    }

    /// Returns the members in a region.
    pub(super) fn members_in(&self, region: &RegionName) -> BTreeSet<AgentId> {
        let members = self.data.membership.members.iter();
        members.filter(|(_, member)| member.region == region.as_str()).map(|(id, _)| *id).collect()
    }

    /// Returns the members in a region. Errors: it has none.
    fn founders(&self, region: &RegionName) -> Result<BTreeSet<AgentId>, Rejection> {
        let founders = self.members_in(region);
        if founders.is_empty() {
            let next = "correct the name (`holdfast cluster status` shows the regions), or add agents there first";
            return refused(format!("no member of the cluster is in region {region}"), next);
        }
        Ok(founders)
    }

    /// Chooses the founders that vote. Errors: none of them may.
    fn first_voters(
        &self,
        region: &RegionName,
        founders: &BTreeSet<AgentId>,
    ) -> Result<BTreeMap<AgentId, Member>, Rejection> {
        let roles = |id: &AgentId| self.data.agents.get(id).and_then(|state| state.roles);
        let may_vote = |id: &AgentId| founders.contains(id) && roles(id).is_none_or(|it| it.voter);
        let members = || self.data.membership.members.iter().filter(|(id, _)| may_vote(id));
        let votes = RegionGroup::votes_among(members().count());
        if votes == 0 {
            let next = "add \"voter\" to node.roles of an agent there, and restart it";
            return refused(format!("no agent in region {region} may vote"), next);
        }
        Ok(members().take(votes).map(|(id, member)| (*id, member.clone())).collect())
    }

    /// Returns the names of those agents that are members.
    fn names_of_members(&self, agents: &BTreeSet<AgentId>) -> Vec<&str> {
        let members = agents.iter().filter_map(|id| self.data.membership.members.get(id));
        members.map(|member| member.name.as_str()).collect()
    }
}

fn emit(
    work: &mut ApplyContext<'_>,
    step: OwnershipStep,
    of: &RegionName,
    number: u64,
    note: String,
) {
    let news = OwnershipNews { step, group: of.to_string(), zone: String::new(), number, note };
    work.emit(None, Event::Ownership(news.into()));
}

//! `RequestMembership`: accepts a change of members, which the leader carries out; also takes over
//! Raft's members.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use holdfast_types::id::AgentId;
use holdfast_types::logic_version::THIRD_REGION_DEFAULTS;
use holdfast_types::spec::SettingsChange;

use crate::State;
use crate::cluster::membership::{Member, MembershipChange, Requested};
use crate::failover::sweeps::{Sweep, SweepScope};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

impl State {
    pub(crate) fn request_membership(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &MembershipChange,
    ) -> Result<Reply, Rejection> {
        let is_silent = matches!(change, MembershipChange::Remove(id) if self.is_silent(*id));
        let rules = (self.data.logic_version, is_silent);
        let open = self.data.membership.check(change, rules)? && !self.leads_already(change);
        if !open {
            return Ok(Reply::Done);
        }
        self.check_no_drill(change)?;
        self.check_may_vote(change)?;
        if let MembershipChange::Remove(id) = change {
            crate::regions::ownership::quorum::check_removal_keeps_quorum(&self.data, *id)?;
        }
        if self.joins_from_third_region(change) {
            let safer = SettingsChange { evacuate_by_others: Some(true), ..Default::default() };
            self.change_settings(work, &safer)?;
        }
        let requested = Requested {
            index: work.index,
            request_id: work.entry.request_id,
            change: change.clone(),
        };
        let earlier = self.data.unindexed().membership.requested.replace(requested);
        if let Some(earlier) = earlier {
            self.supersede(&earlier, work.index);
        }
        work.emit(None, Event::MembershipRequested(change.clone()));
        Ok(Reply::Done)
    }

    /// Takes over the members that Raft's own entry at `index` names.
    ///
    /// It names all members, the voters from then on, and whether the voters before still count.
    /// Like [`State::apply`], this is total and depends only on the log.
    pub fn take_membership(
        &mut self,
        index: u64,
        members: BTreeMap<AgentId, Member>,
        voters: BTreeSet<AgentId>,
        joint: bool,
    ) {
        // Not `<=`: the entry that forms the group has index 0.
        if index < self.data.index {
            return;
        }
        *self.data.unindexed().index = index;
        if self.data.membership.voters != voters {
            // How many have to agree is told with each verdict.
            if self.spreads_work() {
                self.queue_sweep(Sweep { scope: SweepScope::All, after: None });
            } else {
                self.published.mark_services(&self.data);
            }
        }
        let at = self.data.at;
        let logic_version = self.data.logic_version;
        let requested =
            self.data.unindexed().membership.take(members, voters, joint, at, logic_version);
        if let Some(requested) = requested {
            self.supersede(&requested, index);
        }
    }

    /// Completes a requested transfer of leadership, if this leader is the requested one.
    pub(super) fn settle_transfer(&mut self, leader: AgentId) {
        let requested = &mut self.data.unindexed().membership.requested;
        requested.take_if(|open| open.change == MembershipChange::TransferLeadership(leader));
    }

    /// Returns `true` if the agent sends reports and is not heard.
    pub(crate) fn is_silent(&self, id: AgentId) -> bool {
        let known = self.data.agents.get(&id);
        known.is_some_and(|known| known.reports() && known.agent.heard.is_none())
    }

    /// Returns `true` if a host with a join token gives the cluster three regions for the first time.
    fn joins_from_third_region(&self, change: &MembershipChange) -> bool {
        let MembershipChange::Add { member, .. } = change else { return false };
        let regions = self.data.membership.regions();
        self.data.logic_version >= THIRD_REGION_DEFAULTS
            && self.data.credentials.tokens.contains_key(&member.name)
            && !self.data.membership.had_three_regions
            && regions.len() == 2
            && !regions.contains(member.region.as_str())
    }

    fn leads_already(&self, change: &MembershipChange) -> bool {
        match (change, self.data.term) {
            (MembershipChange::TransferLeadership(to), Some((_, leader))) => *to == leader,
            _ => false,
        }
    }

    /// Marks a request as void, so that a repetition of it gets this result.
    fn supersede(&mut self, requested: &Requested, by: u64) {
        let replies = self.data.unindexed().replies;
        let answer = requested.request_id.and_then(|id| replies.get_mut(&id));
        if let Some(answer) = answer {
            answer.result = Err(Rejection::Superseded(format!(
                "to {} was agreed on, and the change at index {by} came before it was carried out",
                requested.change
            )));
        }
    }
}

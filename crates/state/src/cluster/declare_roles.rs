//! `DeclareRoles`: records the roles that an agent's configuration gives it.
//!
//! An agent that does not probe is no observer from then on, and its opinions are void. It still
//! reports that it is there.

use alloc::format;

use holdfast_types::id::AgentId;

use crate::State;
use crate::cluster::agent_roles::AgentRoles;
use crate::cluster::membership::MembershipChange;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    pub(crate) fn declare_roles(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: AgentId,
        roles: AgentRoles,
    ) -> Result<Reply, Rejection> {
        let Some(state) = self.data.unindexed().agents.get_mut(&id) else {
            return Err(not_found("agent", id));
        };
        if state.roles.unwrap_or_default() == roles {
            return Ok(Reply::Done);
        }
        state.roles = Some(roles).filter(|roles| *roles != AgentRoles::ALL);
        state.agent.observer = roles.prober;
        // Replays of the audit log take the last word for the region.
        let description = format!("{} as {roles} in {}", state.agent.name, state.agent.region);
        self.published.mark_agents();
        if !roles.prober {
            self.void_observer(work, id);
        }
        work.emit(None, Event::AgentAdmitted { agent: id, description });
        self.sweep(work, SweepScope::All);
        Ok(Reply::Done)
    }

    /// Checks that a change gives no vote to an agent without the role for it.
    pub(super) fn check_may_vote(&self, change: &MembershipChange) -> Result<(), Rejection> {
        let MembershipChange::Promote(id) = change else { return Ok(()) };
        match self.data.agents.get(id).and_then(|state| state.roles) {
            Some(roles) if !roles.voter => Err(Rejection::no_voter(*id)),
            _ => Ok(()),
        }
    }
}

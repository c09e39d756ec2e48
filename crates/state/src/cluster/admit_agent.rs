//! `AdmitAgent`: adds an agent to the group.
//!
//! An observer counts in quorums from then on, even while it is silent.

use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::status::Agent;
use holdfast_types::id::{AgentId, AgentName, RegionName};

use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{AgentState, State};

/// Most agents of a group.
const MAX_AGENTS: usize = 100;

impl State {
    pub(crate) fn admit_agent(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: AgentId,
        name: &AgentName,
        region: &RegionName,
        observer: bool,
    ) -> Result<Reply, Rejection> {
        let stored = self.data.agents.get(&id);
        let observer = observer && !stored.is_some_and(AgentState::declines_probes);
        let same = stored.is_some_and(|s| {
            s.agent.name == *name && s.agent.region == *region && s.agent.observer == observer
        });
        if same {
            return Ok(Reply::Done);
        }
        if let Some(other) =
            self.data.agents.values().find(|s| s.agent.name == *name && s.agent.id != id)
        {
            return Err(Rejection::NameInUse {
                name: format!("agent name {name}"),
                owner: format!("agent {}", other.agent.id),
                next_step: "give one of the two agents another name".into(),
            });
        }
        if stored.is_none() && self.data.agents.len() >= MAX_AGENTS {
            return Err(Rejection::LimitReached {
                what: "agents".into(),
                limit: MAX_AGENTS as u64,
            });
        }
        let heard = stored.and_then(|s| s.agent.heard);
        let agent = Agent { id, name: name.clone(), region: region.clone(), observer, heard };
        let fresh = || AgentState {
            agent: agent.clone(),
            boot: None,
            sequence: 0,
            paged: None,
            conditions: None,
            roles: None,
            signer: None,
            void_through: None,
            dns_addresses: Vec::new(),
            grace_until: None,
        };
        if stored.is_none() && self.is_sweeping(SweepScope::Voided) {
            // The opinions of a removed agent are void only while its id is unknown.
            self.void_opinions(work, id, .., |_, _| true);
        }
        self.data.unindexed().agents.entry(id).or_insert_with(fresh).agent = agent.clone();
        self.published.mark_agents();
        work.emit(
            None,
            Event::AgentAdmitted { agent: id, description: format!("{name} in {region}") },
        );
        self.sweep(work, SweepScope::All);
        Ok(Reply::Done)
    }
}

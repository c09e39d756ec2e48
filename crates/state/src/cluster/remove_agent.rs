//! `RemoveAgent`: removes an agent with its opinions, so quorums are counted without it.

use holdfast_types::id::AgentId;

use crate::State;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    pub(crate) fn remove_agent(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
    ) -> Result<Reply, Rejection> {
        if self.data.unindexed().agents.remove(&agent).is_none() {
            return Err(not_found("agent", agent));
        }
        self.published.mark_agents();
        self.void_observer(work, agent);
        work.emit(None, Event::AgentRemoved { agent });
        self.update_all_name_server_records(work);
        self.resync_all_secondaries(work.index);
        self.sweep(work, SweepScope::All);
        Ok(Reply::Done)
    }
}

//! `BeginTerm`: records a new leader, and starts the warm-up in which observers report first.

use holdfast_types::id::AgentId;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;

impl State {
    pub(crate) fn begin_term(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        leader: AgentId,
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        if self.data.term == Some((term, leader)) {
            return Ok(Reply::Done);
        }
        if let Some((latest, known)) = self.data.term
            && latest == term
        {
            return Err(Rejection::Superseded(alloc::format!(
                "term {term} was begun by agent {known}"
            )));
        }
        let data = self.data.unindexed();
        *data.term = Some((term, leader));
        *data.warm_up_until = *data.at + data.settings.warm_up;
        self.settle_transfer(leader);
        work.emit(None, Event::TermBegan { term, leader });
        Ok(Reply::Done)
    }
}

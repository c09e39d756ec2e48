//! `RecordConvergence`: stores how fast name servers and resolvers gave a changed answer, as the
//! leader measured it.
//!
//! The data is for explanations and the audit chain; no decision depends on it.
//!
//! Each answer is recorded once. Its epoch must be later than the last recorded one. It must also
//! be the present epoch, unless the record says that the answer changed again.

use alloc::format;
use alloc::sync::Arc;

use holdfast_failover::propagation::{Convergence, Ending};
use holdfast_types::id::ServiceId;

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{ServiceState, State};

impl State {
    pub(crate) fn record_convergence(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        id: &ServiceId,
        convergence: &Convergence,
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        check(self.service(id)?, convergence)?;
        self.change_service(id, |service, _| {
            service.convergence = Some(Arc::new(convergence.clone()))
        });
        self.published.mark(id);
        work.emit(Some(id), Event::FailoverConverged(convergence.clone()));
        Ok(Reply::Done)
    }
}

fn check(service: &ServiceState, convergence: &Convergence) -> Result<(), Rejection> {
    let superseded = |why| Err(Rejection::Superseded(why));
    let (epoch, present) = (convergence.epoch, service.epoch);
    if !convergence.is_possible() {
        return superseded(
            "the figures of a convergence contradict each other, or are too many".into(),
        );
    }
    if epoch > present || epoch.0 == 0 {
        return superseded(format!("there is no epoch {epoch}, the present one is {present}"));
    }
    if convergence.ending != Ending::Superseded && epoch != present {
        return superseded(format!("epoch {epoch} is over, the present one is {present}"));
    }
    match &service.convergence {
        Some(last) if epoch <= last.epoch => {
            superseded(format!("what came of epoch {} is recorded", last.epoch))
        }
        _ => Ok(()),
    }
}

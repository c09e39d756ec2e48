//! `RecordHeartbeats`: records which endpoints with a heartbeat check report, and which are silent.
//!
//! The endpoint is its own observer here. So its report, or its silence by the leader's clock, is
//! the verdict.

use holdfast_failover::observation::Target;
use holdfast_failover::quorum::Verdict;

use crate::State;
use crate::failover::verdicts::is_heartbeat;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::{ApplyContext, Touch};

impl State {
    pub(crate) fn record_heartbeats(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        beats: &[(Target, bool)],
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        for (target, reports) in beats {
            let verdict = if *reports { Verdict::Up } else { Verdict::Down };
            let before = self.change_service(&target.service, |service, _| {
                let reports_itself = is_heartbeat(&service.spec, &target.check);
                let endpoint = service.endpoints.get_mut(&target.endpoint);
                let check = endpoint.filter(|_| reports_itself)?.checks.get_mut(&target.check)?;
                Some(core::mem::replace(&mut check.verdict, verdict))
            });
            if let Some(before) = before.flatten().filter(|before| *before != verdict) {
                self.note_opinion(target, None, before.into(), verdict.into());
                work.touch(&target.service, Touch::Observed);
            }
        }
        Ok(Reply::Done)
    }
}

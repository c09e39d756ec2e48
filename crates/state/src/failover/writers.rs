//! Runs the switchover procedure of exclusive services ([`holdfast_failover::writer`]).
//!
//! ```text
//! diagnosis ─▶ selection ─request─▶ switchover ─▶ selection on the writer ─▶ lease ─▶ upkeep ─▶ outage
//! ```
//!
//! All of it happens when a service is evaluated, and follows from the stored record. So the next
//! leader continues where this one stopped.

mod calls;
mod command;
mod diagnosis;
mod guard_checks;
mod identity;
mod losses;
mod plans;
mod request;
mod standbys;
mod switchover;
mod upkeep;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;

pub(crate) use self::plans::{is_demotion, is_promotion};
pub(crate) use self::request::Proposal;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::{WriteOutage, Writer};
use holdfast_types::id::{EndpointName, ResourceName, ServiceId};
use holdfast_types::spec::SwitchoverRules;
use holdfast_types::time::Timestamp;

use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::hook_call::CallOwner;
use crate::{ServiceState, State};

/// Who promotes the writer of a service.
#[derive(Debug, Clone)]
enum Promoter {
    /// Nobody: the lease is all that the writer needs.
    None,
    /// The service's switchover hook.
    Hook(SwitchoverRules),
    /// A step of a plan.
    Plan {
        plan: ResourceName,
        hook: ResourceName,
        action: String,
        parameters: BTreeMap<String, String>,
    },
}

/// One pass of the procedure over a service.
struct WriterReconciler<'a, 'b> {
    state: &'a mut State,
    work: &'a mut ApplyContext<'b>,
    /// The service as it was when the pass began.
    service: Arc<ServiceState>,
    writer: Writer,
    promoter: Promoter,
    at: Timestamp,
    /// Time at which the next pass is due.
    due: Option<Timestamp>,
}

impl State {
    /// Changes the writer of a service; `None` if it has none.
    fn with_writer<R>(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        change: impl FnOnce(&mut WriterReconciler<'_, '_>) -> R,
    ) -> Option<R> {
        let writer = self.writer_of(id)?.clone();
        let service = self.data.services.get(id)?.clone();
        let (promoter, at) = (self.promoter_of(&service), self.data.at);
        let mut pass =
            WriterReconciler { state: self, work, service, writer, promoter, at, due: None };
        let result = change(&mut pass);
        pass.finish_switchover_command();
        let WriterReconciler { writer, due, service, .. } = pass;
        drop(service);
        self.change_service(id, |service, _| {
            service.writer = Some(Arc::new(writer));
            service.recheck = service.recheck.into_iter().chain(due).min();
        });
        self.published.mark(id);
        Some(result)
    }

    /// Changes the record of a writer, if the service has one.
    pub(super) fn change_writer(&mut self, id: &ServiceId, change: impl FnOnce(&mut Writer)) {
        if self.writer_of(id).is_some() {
            self.change_service(id, |service, _| {
                service.writer.as_mut().map(Arc::make_mut).map(change)
            });
        }
    }

    /// Returns the writer of an exclusive service.
    pub(crate) fn writer_of(&self, id: &ServiceId) -> Option<&Writer> {
        self.data.services.get(id)?.writer.as_deref()
    }

    /// Marks the services whose switchover hook has answered in this entry.
    pub(crate) fn touch_writers(work: &mut ApplyContext<'_>) {
        for ended in &work.calls {
            if let CallOwner::Writer(id) = &ended.owner {
                work.touched.entry(id.clone()).or_insert(Touch::Observed);
            }
        }
    }
}

impl ServiceState {
    /// Returns the reason for which an exclusive service accepts no writes.
    pub(crate) fn write_outage(&self) -> Option<&WriteOutage> {
        self.writer.as_ref()?.outage.as_ref()
    }

    /// Returns why the switchover that the selection asks for does not go on.
    pub(crate) fn switchover_refusal(&self) -> Option<&str> {
        self.blocked
            .as_ref()
            .filter(|it| it.reason == holdfast_failover::decision::BlockReason::Switchover)?;
        Some(self.writer.as_ref()?.refusal.as_str()).filter(|refusal| !refusal.is_empty())
    }
}

impl WriterReconciler<'_, '_> {
    fn id(&self) -> &ServiceId {
        &self.service.spec.id
    }

    fn has_hook(&self) -> bool {
        matches!(self.promoter, Promoter::Hook(_))
    }

    fn is_guarded(&self) -> bool {
        self.service.spec.failover.exclusive.as_ref().is_some_and(|rules| rules.guarded)
    }

    /// Compares an endpoint's fresh verdict, as the diagnosis has corrected it.
    fn is(&self, name: &EndpointName, verdict: Verdict) -> bool {
        self.state.verdict_adjusted_for_role(&self.service, &self.writer, name) == verdict
    }

    fn is_writer_down(&self) -> bool {
        self.is(&self.writer.endpoint.endpoint, Verdict::Down)
    }

    /// Returns `true` if a time is still to come, and makes the next pass due then.
    fn waits_until(&mut self, time: Timestamp) -> bool {
        let later = Some(time).filter(|time| *time > self.at);
        self.due = self.due.into_iter().chain(later).min();
        later.is_some()
    }
}

//! Looks up whether a target is served, for both protocols.

use std::fmt;
use std::sync::Arc;

use holdfast_failover::serving::{Decision, Decisions};
use holdfast_types::{GroupId, ServiceId};
use holdfast_watch::WatchExt as _;
use tokio::sync::watch;

use crate::missing::Missing;
use crate::target::Target;

/// Tells whether the agent holds the lease under which it may name a decision's writer.
type HoldsLease = dyn Fn(&Decision) -> bool + Send + Sync;

/// The decisions of one agent.
#[derive(Clone)]
pub struct Source {
    pub(crate) decisions: watch::Receiver<Arc<Decisions>>,
    holds_lease: Arc<HoldsLease>,
    stale_groups: Arc<dyn Fn() -> Vec<GroupId> + Send + Sync>,
    missing: Arc<Missing>,
}

/// What an agent knows about a target.
#[derive(Debug)]
pub(crate) enum Finding {
    /// The target exists, with this weight in percent; 0 if it is not served.
    Known(Arc<Decision>, u64),
    /// The service has no such pool or endpoint.
    NoSuchPart,
    /// No group has the service.
    NoSuchService,
    /// The agent lacks a view that may have the target.
    Unknown,
}

impl Source {
    /// Creates a source; `holds_lease` is asked on each request about an exclusive service.
    pub fn new(
        decisions: watch::Receiver<Arc<Decisions>>,
        holds_lease: impl Fn(&Decision) -> bool + Send + Sync + 'static,
    ) -> Self {
        crate::describe_metrics();
        Self {
            decisions,
            holds_lease: Arc::new(holds_lease),
            stale_groups: Arc::new(Vec::new),
            missing: Arc::default(),
        }
    }

    /// Sets the function that lists the groups whose decisions may be out of date.
    #[must_use]
    pub fn with_stale_group_lookup(
        self,
        list: impl Fn() -> Vec<GroupId> + Send + Sync + 'static,
    ) -> Self {
        Self { stale_groups: Arc::new(list), ..self }
    }

    /// Returns `true` if the service's group is stale; for an unknown service, if any group is.
    pub(crate) fn is_stale(&self, decisions: &Decisions, service: &ServiceId) -> bool {
        let stale = (self.stale_groups)();
        match decisions.services.get(service) {
            Some(decision) => stale.contains(&decision.group),
            None => !stale.is_empty(),
        }
    }

    pub(crate) fn latest(&self) -> Arc<Decisions> {
        self.decisions.current()
    }

    /// Looks up a target, and warns if it does not exist.
    pub(crate) fn find(&self, decisions: &Decisions, target: &Target) -> Finding {
        let finding = self.look_up(decisions, target);
        if matches!(finding, Finding::NoSuchPart | Finding::NoSuchService) {
            self.missing.warn(target);
        }
        finding
    }

    fn look_up(&self, decisions: &Decisions, target: &Target) -> Finding {
        // What a view from disk lacks may have been created since it was written.
        let is_live = |group| decisions.groups.get(group).is_some_and(|position| position.live);
        let Some(decision) = decisions.services.get(&target.service) else {
            let is_sure = decisions.complete && decisions.groups.keys().all(is_live);
            return if is_sure { Finding::NoSuchService } else { Finding::Unknown };
        };
        let serving = decision.serving();
        match target.part.percent(serving) {
            Some(_) if serving.exclusive && !(self.holds_lease)(decision) => {
                Finding::Known(Arc::clone(decision), 0)
            }
            Some(percent) => Finding::Known(Arc::clone(decision), percent),
            None if serving.exclusive || is_live(&decision.group) => Finding::NoSuchPart,
            None => Finding::Unknown,
        }
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").finish_non_exhaustive()
    }
}

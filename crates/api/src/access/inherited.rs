//! The rights of a region group, which are the global group's.

use std::time::Duration;

use holdfast_ops::resource::Verb;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};

use super::{Access, Checked, Need, PACKAGE};
use crate::consensus::Consensus;
use crate::server::caller::{Caller, patience_in};
use crate::server::refusal::Refusal;

/// Methods that `apply` does not judge, and that have to work without a quorum.
const WITHOUT_QUORUM: [&str; 2] = ["ClusterService/GetCluster", "OfflineService/DeliverOrder"];

/// Whether the region's own state judges a request, which therefore needs the latest heritage.
pub(super) fn needs_heritage(need: Need, path: &str) -> bool {
    match need {
        Need::May(Verb::Read | Verb::Audit) | Need::Filtered | Need::Recover => false,
        Need::May(_) | Need::Change(..) | Need::On(..) => true,
        Need::Judged => {
            path.strip_prefix(PACKAGE).is_some_and(|method| !WITHOUT_QUORUM.contains(&method))
        }
    }
}

impl Access {
    /// The group whose bindings count.
    pub(super) fn judge(&self) -> &dyn Consensus {
        self.heir.as_ref().map_or(&*self.agreement, |heir| &*heir.global)
    }

    /// Has a region group inherit what it lacks. Errors: it did not.
    pub(super) async fn catch_up(&self, within: Duration) -> Result<(), Refusal> {
        match &self.heir {
            Some(heir) => heir.catch_up(within).await,
            None => Ok(()),
        }
    }

    /// Errors: the caller may go on, and the region group lacks its heritage.
    async fn prepare(
        &self,
        need: Need,
        caller: Option<Caller>,
        within: Duration,
    ) -> Result<(), Refusal> {
        // Renewals of leases and heartbeats wait for no other region.
        if let Some(heir) = self.heir.as_ref().filter(|_| !matches!(need, Need::May(_))) {
            heir.listen(within).await;
        }
        let is_denied = caller.zip(need.ask()).is_some_and(|(caller, ask)| {
            self.rights_of(&caller.actor).check(&caller.actor, &ask).is_err()
        });
        if is_denied { Ok(()) } else { self.catch_up(within / 3).await }
    }
}

impl<S> Checked<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Send,
    S::Future: Send + 'static,
{
    /// Checks and answers a request once the region group has its heritage.
    pub(super) async fn after_heritage(
        mut self,
        need: Need,
        request: Request<Body>,
    ) -> Result<Response<Body>, S::Error> {
        let caller = request.extensions().get::<Caller>().cloned();
        let (access, within) = (self.access.clone(), patience_in(request.headers()));
        if let Err(refusal) = access.prepare(need, caller, within).await {
            return Ok(Status::from(refusal).into_http());
        }
        std::future::poll_fn(|context| self.inner.poll_ready(context)).await?;
        self.checked(need, request).await
    }
}

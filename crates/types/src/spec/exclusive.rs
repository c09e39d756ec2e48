//! Declaration of an exclusive service, of which one endpoint at a time may write.

use alloc::format;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bounds::within;
use super::{AllDown, Failback, Policy, Service, SpecError, spec_error};
use crate::id::ResourceName;

/// Rules by which the right to write passes from one endpoint to the next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusive {
    /// Time for which one confirmed read lets an agent answer, or an endpoint write; 1 s – 5 min.
    pub lease: Duration,
    /// `true` if the endpoints hold the lease too, and stop writing without it.
    pub guarded: bool,
    /// Hook that stops the former writer.
    pub fence: Option<ResourceName>,
    /// Hook and limit for every change of the writer.
    pub switchover: Option<SwitchoverRules>,
}

/// How the writer of a database is changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchoverRules {
    /// Hook that demotes, promotes and rejoins the endpoints.
    pub hook: ResourceName,
    /// Longest lag at which a standby is promoted; by default the service's RPO.
    pub max_lag: Option<Duration>,
}

/// Longest lag of a service that declares none, and no RPO.
const DEFAULT_MAX_LAG: Duration = Duration::from_secs(30);

impl Default for Exclusive {
    fn default() -> Self {
        Self { lease: Duration::from_secs(10), guarded: true, fence: None, switchover: None }
    }
}

impl Service {
    /// Returns `true` if only one of its endpoints at a time may write.
    pub fn is_exclusive(&self) -> bool {
        self.failover.exclusive.is_some()
    }

    /// Returns the hook that stops a former writer.
    pub fn fence(&self) -> Option<&ResourceName> {
        self.failover.exclusive.as_ref()?.fence.as_ref()
    }

    /// Returns the hook and the limit for changes of the writer.
    pub fn switchover(&self) -> Option<&SwitchoverRules> {
        self.failover.exclusive.as_ref()?.switchover.as_ref()
    }

    /// Returns the longest lag at which a switchover promotes a standby.
    pub fn max_switchover_lag(&self) -> Option<Duration> {
        Some(self.switchover()?.max_lag.or(self.context.objectives.rpo).unwrap_or(DEFAULT_MAX_LAG))
    }

    /// Returns the hooks that act on its endpoints, each with the field that names it.
    pub fn hooks(&self) -> impl Iterator<Item = (&'static str, &ResourceName)> {
        let fence = self.fence().map(|hook| ("failover.exclusive.fence", hook));
        fence
            .into_iter()
            .chain(self.switchover().map(|it| ("failover.exclusive.switchover.hook", &it.hook)))
    }

    /// Checks that endpoints may come and go without a declaration. Errors: it is exclusive.
    ///
    /// Otherwise one endpoint could oust the writer, or aim fences and hooks at any address.
    pub fn check_takes_registrations(&self) -> Result<(), SpecError> {
        if !self.is_exclusive() {
            return Ok(());
        }
        let problem =
            format!("service {} is exclusive; change its endpoints with `holdfast apply`", self.id);
        Err(spec_error("endpoints", problem))
    }
}

impl Exclusive {
    /// Shortest lease.
    pub const SHORTEST_LEASE: Duration = Duration::from_secs(1);
    /// Longest lease.
    pub const LONGEST_LEASE: Duration = Duration::from_secs(300);

    /// Checks that the service can have only one writer, and that none returns by itself.
    pub(super) fn validate(&self, service: &Service) -> Result<(), SpecError> {
        let limits = (Self::SHORTEST_LEASE, Self::LONGEST_LEASE);
        within("failover.exclusive.lease", self.lease, limits)?;
        if self.switchover.is_some() && !self.guarded && self.fence.is_none() {
            let problem = "nothing would stop a writer that cannot be reached before its standby \
                           is promoted; set `guarded: true`, or name a `fence`";
            return Err(spec_error("failover.exclusive.switchover", problem));
        }
        if service.policy != Policy::Failover {
            let problem = "an exclusive service answers one endpoint; use `failover`";
            return Err(spec_error("policy", problem));
        }
        if service.failover.failback != Failback::Manual {
            let problem = "a former writer may lack data, so an exclusive service never returns \
                           to it by itself; use `manual`";
            return Err(spec_error("failover.failback", problem));
        }
        if matches!(service.failover.all_down, AllDown::Fallback(_)) {
            let problem = "an exclusive service keeps its writer while nothing is up; \
                           use `last_known_good` or `fail_closed`";
            return Err(spec_error("failover.all_down", problem));
        }
        match service.pools.iter().find(|pool| pool.endpoints.len() > 1) {
            Some(pool) => Err(spec_error(
                format!("pools[{}].endpoints", pool.name),
                "an exclusive service has one writer; give each endpoint a pool of its own",
            )),
            None => Ok(()),
        }
    }
}

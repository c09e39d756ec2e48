//! Decides which endpoints a caller with `report` may register, change and report on.
//!
//! A pool's `admit` always applies. The other rules apply unless `open_registration` is on.

#[cfg(test)]
mod tests;

use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::registration::SHARED_LEASE;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::Verb;
use holdfast_types::id::{EndpointName, PoolName, ServiceId};
use holdfast_types::spec::{Endpoint, EndpointIndex, Pool, Service};

use super::rbac::{Ask, Rights};
use crate::log::command::{Actor, ActorKind, Rejection};
use crate::resources::revision::Declaration;
use crate::view::View;
use crate::{ServiceState, State};

/// An endpoint that a registration adds or replaces, with its pool.
type IncomingEndpoint<'a> = (&'a PoolName, &'a Endpoint);

/// How far a caller's `report` permission reaches in one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReportPermissionScope {
    /// It may also edit the endpoints of the manifest.
    Unrestricted,
    /// It changes only its own endpoints.
    OwnEndpoints,
    /// Likewise, and only in pools that list it.
    AdmittingPools,
}

/// A caller that has the `report` permission on a service.
#[derive(Debug, Clone, Copy)]
pub struct Registrant<'a> {
    actor: &'a Actor,
    service: &'a ServiceId,
    access: ReportPermissionScope,
}

impl<'a> Registrant<'a> {
    fn new(rights: &Rights, restricts: bool, actor: &'a Actor, service: &'a ServiceId) -> Self {
        let ask = |verb| Ask::new(verb, "service", service);
        let access = if !restricts
            || actor.kind != ActorKind::Workload
            || rights.check(actor, &ask(Verb::Declare)).is_ok()
        {
            ReportPermissionScope::Unrestricted
        } else if rights.has_only_wildcard_grant(actor, &ask(Verb::Report)) {
            ReportPermissionScope::AdmittingPools
        } else {
            ReportPermissionScope::OwnEndpoints
        };
        Self { actor, service, access }
    }

    /// Returns `true` if the caller changes only its own endpoints.
    pub(crate) fn is_limited_to_own_endpoints(self) -> bool {
        self.access != ReportPermissionScope::Unrestricted
    }

    /// Checks that the caller may register in a pool.
    pub fn check_may_register(self, pool: &Pool) -> Result<(), Rejection> {
        let name = &self.actor.name;
        if self.actor.kind != ActorKind::Workload
            || pool
                .admits_workload(name)
                .unwrap_or(self.access != ReportPermissionScope::AdmittingPools)
        {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: format!(
                "pool {} of service {} does not admit workload {name}",
                pool.name, self.service
            ),
            next_step: format!(
                "add `admit: {{ workloads: [{name}] }}` to the pool in its manifest"
            ),
        })
    }

    /// Checks that the caller may report the health or the headroom of a pool.
    pub(crate) fn check_may_report_pool_status(self, pool: &Pool) -> Result<(), Rejection> {
        match self.access {
            ReportPermissionScope::AdmittingPools => self.check_may_register(pool),
            ReportPermissionScope::Unrestricted | ReportPermissionScope::OwnEndpoints => Ok(()),
        }
    }

    /// Checks that the caller may send the heartbeats of an endpoint, if that exists.
    pub fn check_heartbeat(
        self,
        status: &ServiceStatus,
        name: &EndpointName,
    ) -> Result<(), Rejection> {
        if !self.is_limited_to_own_endpoints() {
            return Ok(());
        }
        let lease = status.leased.get(name).filter(|lease| lease.id != SHARED_LEASE);
        match (lease, status.spec.endpoint(name)) {
            (Some(lease), _) if !self.actor.holds(&lease.id) => Err(Rejection::Denied {
                problem: format!("endpoint {name} belongs to lease {}", lease.id),
                next_step: "send its heartbeats as the lease's holder".into(),
            }),
            // A guard has the name of its endpoint.
            (None, Some((pool, _))) if self.actor.name != name.as_str() => {
                self.check_may_report_pool_status(pool)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the caller may replace or remove an endpoint, if that exists.
    pub(crate) fn check_owns_endpoint(
        self,
        state: &ServiceState,
        name: &EndpointName,
    ) -> Result<(), Rejection> {
        if !self.is_limited_to_own_endpoints() || !state.endpoints.contains_key(name) {
            return Ok(());
        }
        let owner = match state.leased.get(name) {
            Some(lease) if self.actor.holds(lease) => return Ok(()),
            Some(lease) => format!("lease {lease}"),
            None => format!("the manifest of service {}", self.service),
        };
        Err(Rejection::Denied {
            problem: format!("endpoint {name} belongs to {owner}"),
            next_step: "use another endpoint name, or make the change as a user".into(),
        })
    }
}

impl View {
    /// Returns what a caller with `report` may do in a service.
    pub fn registrant<'a>(&self, actor: &'a Actor, service: &'a ServiceId) -> Registrant<'a> {
        let restricts = self.settings.restricts_registration(self.answers.logic_version);
        Registrant::new(&self.rights, restricts, actor, service)
    }
}

impl State {
    pub(crate) fn restricts_registration(&self) -> bool {
        self.data.settings.restricts_registration(self.data.logic_version)
    }

    pub(crate) fn registrant<'a>(&self, actor: &'a Actor, id: &'a ServiceId) -> Registrant<'a> {
        Registrant::new(&self.index.rights, self.restricts_registration(), actor, id)
    }

    /// Checks that the pools of a service admit a caller and its endpoints.
    pub(crate) fn check_pool_admission(
        &self,
        actor: &Actor,
        stored: &Service,
        arrivals: &[IncomingEndpoint<'_>],
    ) -> Result<(), Rejection> {
        let registrant = self.registrant(actor, &stored.id);
        let index = EndpointIndex::new(stored);
        for (name, endpoint) in arrivals {
            // Taking the name of an expired endpoint also changes the pool that has it.
            let former = index.get(&endpoint.name).map(|(pool, _)| pool);
            let mut pools = find_pool(stored, name).into_iter().chain(former);
            pools.try_for_each(|pool| registrant.check_may_register(pool))?;
        }
        self.check_endpoint_addresses(stored, arrivals)
    }

    /// Checks that pools admit the addresses of endpoints, and that no sealed secret gets a new
    /// destination.
    pub(crate) fn check_endpoint_addresses(
        &self,
        stored: &Service,
        arrivals: &[IncomingEndpoint<'_>],
    ) -> Result<(), Rejection> {
        if let Some((pool, endpoint)) =
            arrivals.iter().find(|it| pool_admits_address(stored, **it) == Some(false))
        {
            return Err(Rejection::Denied {
                problem: format!(
                    "pool {pool} of service {} does not admit the address of endpoint {}",
                    stored.id, endpoint.name
                ),
                next_step: "use an address and a probe address in the pool's `admit.networks` or \
                            `admit.domains`"
                    .into(),
            });
        }
        if !self.restricts_registration() {
            return Ok(());
        }
        check_secret_destinations(stored, arrivals)?;
        // Reverting a provisional change restores its secrets, and keeps the new endpoints.
        let mut undos = self.data.pending.values().flat_map(|run| &run.changes);
        undos.try_for_each(|undo| match &undo.before {
            Some(Declaration::Service(before)) if before.id == stored.id => {
                check_secret_destinations(before, arrivals)
            }
            _ => Ok(()),
        })
    }
}

fn find_pool<'a>(service: &'a Service, name: &PoolName) -> Option<&'a Pool> {
    service.pools.iter().find(|pool| pool.name == *name)
}

fn pool_admits_address(service: &Service, (pool, endpoint): IncomingEndpoint<'_>) -> Option<bool> {
    find_pool(service, pool)?.admits_address(endpoint)
}

/// Refuses an endpoint that would receive a sealed secret at an address which its pool does not list.
fn check_secret_destinations(
    service: &Service,
    arrivals: &[IncomingEndpoint<'_>],
) -> Result<(), Rejection> {
    let unlisted: Vec<_> = arrivals
        .iter()
        .filter(|it| {
            find_pool(service, it.0).is_some() && pool_admits_address(service, **it) != Some(true)
        })
        .collect();
    if unlisted.is_empty() {
        return Ok(());
    }
    for check in service.checks.iter().filter(|check| check.has_sealed_secret()) {
        let known = service.destinations(check);
        for (pool, endpoint) in &unlisted {
            if let Some(server) = check.servers(endpoint).iter().find(|it| !known.contains(*it)) {
                return Err(Rejection::Denied {
                    problem: format!(
                        "check {} of service {} would send its sealed secret to {server}",
                        check.name, service.id
                    ),
                    next_step: format!(
                        "list the address in `admit.networks` or `admit.domains` of pool {pool}, \
                         and apply the manifest with the secret"
                    ),
                });
            }
        }
    }
    Ok(())
}

//! Registers endpoints under leases, renews these, and removes what expired leases leave behind.
//!
//! An expiry is silence: the registrant may be dead while its endpoints serve. So an endpoint of an
//! expired lease is removed only once it is down and out of the answer. An expiry therefore never
//! causes a failover, overrides a guardrail or empties an answer. Nor does it empty a pool, which
//! would resolve the alerts about a site that is still dead.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::LazyCell;
use core::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_failover::registration::{
    LeasedRegistration, PERMANENT_LEASE, PoolEndpoint, RegistrationLease, SHARED_LEASE,
    with_leased, without_leased,
};
use holdfast_types::id::{EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_types::spec::{Endpoint, EndpointIndex, Service, spec_error};

use super::commands::register_endpoint::registered;
use crate::log::command::{Actor, ActorKind, Command, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::deadlines::STANDSTILL;
use crate::pipeline::{ApplyContext, Touch};
use crate::validate::{check_revision, not_found};
use crate::{ServiceState, State};

/// The endpoints that a registration removes, and those that it adds or replaces.
pub(crate) struct LeaseChange<'a> {
    gone: Vec<EndpointName>,
    new: Vec<&'a PoolEndpoint>,
}

impl Actor {
    /// Returns the id of this actor's lease of that name. No other actor's lease can have it.
    pub fn lease_id(&self, name: &ResourceName) -> String {
        format!("{}/{name}", self.lease_holder())
    }

    /// Returns the id under which this actor owns the endpoints that it registers without a lease.
    pub(crate) fn permanent_lease_id(&self) -> String {
        format!("{}/{PERMANENT_LEASE}", self.lease_holder())
    }

    fn lease_holder(&self) -> String {
        let kind = match self.kind {
            ActorKind::Person => "user",
            ActorKind::Workload => "workload",
            ActorKind::Agent => "agent",
            ActorKind::System => "system",
        };
        format!("{kind}:{}", self.name)
    }

    /// Returns `true` if the lease with this id belongs to the actor.
    pub fn holds(&self, lease: &str) -> bool {
        lease.rsplit_once('/').is_some_and(|(holder, _)| holder == self.lease_holder())
    }
}

impl ServiceState {
    /// Returns the service as its manifest defines it, without leased endpoints.
    pub fn declared(&self) -> Arc<Service> {
        without_leased(&self.spec, &self.leased)
    }

    /// Returns `true` if the pool has exactly this endpoint, under this lease or under none.
    pub(crate) fn has_registered(
        &self,
        pool: &PoolName,
        endpoint: &Endpoint,
        lease: Option<&String>,
    ) -> bool {
        self.is_registered_in_index(&EndpointIndex::new(&self.spec), pool, endpoint, lease)
    }

    /// As [`Self::has_registered`], with an index of the stored service.
    fn is_registered_in_index(
        &self,
        index: &EndpointIndex<'_>,
        pool: &PoolName,
        endpoint: &Endpoint,
        lease: Option<&String>,
    ) -> bool {
        let stored = index.get(&endpoint.name);
        stored.is_some_and(|(known, it)| known.name == *pool && it == endpoint)
            && self.leased.get(&endpoint.name) == lease
    }

    /// Returns what a registration under this lease changes; `None` if it only renews the lease.
    pub(crate) fn lease_change<'a>(
        &self,
        lease: &String,
        request: &'a LeasedRegistration,
    ) -> Option<LeaseChange<'a>> {
        let wanted: BTreeSet<_> = request.endpoints.iter().map(|one| &one.endpoint.name).collect();
        let own = self.leased.iter().filter(|(_, holder)| *holder == lease).map(|(name, _)| name);
        let gone: Vec<_> =
            own.filter(|name| request.replace && !wanted.contains(name)).cloned().collect();
        let index = EndpointIndex::new(&self.spec);
        let is_new = |one: &&PoolEndpoint| {
            !self.is_registered_in_index(&index, &one.pool, &one.endpoint, Some(lease))
        };
        let new: Vec<_> = request.endpoints.iter().filter(is_new).collect();
        (!gone.is_empty() || !new.is_empty()).then_some(LeaseChange { gone, new })
    }
}

impl State {
    /// Returns a manifest's service with the leased endpoints that applying it keeps.
    pub(crate) fn with_leased<'a>(&self, declared: &'a Service) -> Cow<'a, Service> {
        match self.data.services.get(&declared.id) {
            Some(stored) => with_leased(declared, &stored.spec, &stored.leased),
            None => Cow::Borrowed(declared),
        }
    }

    /// Returns the lease that holds an endpoint, unless it has expired.
    fn live_lease<'a>(&self, service: &'a ServiceState, name: &EndpointName) -> Option<&'a String> {
        service.leased.get(name).filter(|lease| self.data.leases.covers(lease, &service.spec.id))
    }

    /// Returns the owner of an endpoint after an actor has registered it without a lease, or `None`
    /// for the manifest.
    pub(crate) fn owner_of_unleased_endpoint(
        &self,
        actor: &Actor,
        service: &ServiceState,
        name: &EndpointName,
    ) -> Option<String> {
        let own = actor.permanent_lease_id();
        let holder = service.leased.get(name);
        if holder == Some(&own)
            || self.registrant(actor, &service.spec.id).is_limited_to_own_endpoints()
        {
            return Some(own);
        }
        let is_shared = match holder {
            Some(lease) if lease == SHARED_LEASE => true,
            None if service.endpoints.contains_key(name) => false,
            _ => self.restricts_registration() && actor.kind != ActorKind::System,
        };
        is_shared.then(|| SHARED_LEASE.into())
    }

    /// Refuses to replace an endpoint that a lease holds.
    pub(super) fn check_unleased(
        &self,
        service: &ServiceState,
        name: &EndpointName,
    ) -> Result<(), Rejection> {
        self.live_lease(service, name).map_or(Ok(()), |lease| {
            let next_step = match lease.ends_with(PERMANENT_LEASE) {
                true => "choose another name, or first `holdfast endpoint deregister` it",
                false => "choose another name, or wait until that lease has expired",
            };
            Err(Rejection::NameInUse {
                name: format!("endpoint {name}"),
                owner: format!("lease {lease}"),
                next_step: next_step.into(),
            })
        })
    }

    /// Refuses a manifest that lists an endpoint which a lease holds. It may adopt a shared one unchanged.
    pub(super) fn check_no_lease_conflict(&self, declared: &Service) -> Result<(), Rejection> {
        let stored = self.data.services.get(&declared.id).filter(|_| self.restricts_registration());
        let Some(stored) = stored else { return Ok(()) };
        let index = EndpointIndex::new(&stored.spec);
        for (pool, endpoint) in declared.endpoints() {
            let shared = stored.leased.get(&endpoint.name).filter(|lease| *lease == SHARED_LEASE);
            if shared.is_none()
                || !stored.is_registered_in_index(&index, &pool.name, endpoint, shared)
            {
                self.check_unleased(stored, &endpoint.name)?;
            }
        }
        Ok(())
    }

    /// Refuses a workload that would remove an endpoint of another owner.
    pub(super) fn check_may_deregister(
        &self,
        actor: &Actor,
        service: &ServiceState,
        name: &EndpointName,
    ) -> Result<(), Rejection> {
        match self.live_lease(service, name).filter(|lease| *lease != SHARED_LEASE) {
            Some(lease) if actor.kind == ActorKind::Workload && !actor.holds(lease) => {
                Err(Rejection::Denied {
                    problem: format!("endpoint {name} belongs to lease {lease}"),
                    next_step: "deregister it as the lease's holder, or as a user".into(),
                })
            }
            _ => self.registrant(actor, &service.spec.id).check_owns_endpoint(service, name),
        }
    }

    pub(crate) fn register_leased(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &LeasedRegistration,
    ) -> Result<Reply, Rejection> {
        let id = &request.service;
        let lease = work.entry.actor.lease_id(&request.lease);
        let state = match (self.service(id), &request.create) {
            (Err(_), Some(manifest)) if manifest.id == *id => {
                return self.create_service_from_registration(work, request, manifest);
            }
            (stored, _) => stored?,
        };
        check_revision(id, request.if_revision, state.revision)?;
        self.check_wanted(Some(state), &lease, request)?;
        let keeps_others = !request.replace && state.leased.values().any(|holder| *holder == lease);
        let services =
            self.services_under(&lease, id, !request.endpoints.is_empty() || keeps_others)?;
        let Some(LeaseChange { gone, new }) = state.lease_change(&lease, request) else {
            let revision = state.revision;
            self.put_lease(lease, request.ttl, services);
            self.published.mark(id);
            return Ok(Reply::Stored { revision, changed: false });
        };
        let spec = changed(&state.spec, &gone, &new)?;
        let arrivals = new.iter().map(|one| (&one.pool, &one.endpoint));
        self.check_pool_admission(&work.entry.actor, &state.spec, &arrivals.collect::<Vec<_>>())?;
        spec.check_takes_registrations().map_err(Rejection::InvalidSpec)?;
        spec.validate_under(self.data.logic_version).map_err(Rejection::InvalidSpec)?;
        self.check_service_names(&spec)?;
        self.ask_rules_of_endpoints(&spec)?;
        self.check_service_quotas(&[&spec])?;
        for endpoint in gone {
            work.emit(Some(id), Event::EndpointDeregistered { endpoint });
        }
        self.store_service_with_leased_endpoints(work, spec, &new, &lease);
        self.put_lease(lease, request.ttl, services);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    /// Creates a service with its first endpoints. Nothing is stored before both have been checked.
    fn create_service_from_registration(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &LeasedRegistration,
        manifest: &Service,
    ) -> Result<Reply, Rejection> {
        let actor = &work.entry.actor;
        let lease = actor.lease_id(&request.lease);
        self.check_wanted(None, &lease, request)?;
        let new: Vec<_> = request.endpoints.iter().collect();
        let spec = changed(manifest, &[], &new)?;
        let declaration = Command::ApplyService { service: spec.clone(), if_revision: None };
        let binding = self.may(actor, &declaration)?;
        if self.coverage(actor, &declaration).is_some() {
            return Err(Rejection::Denied {
                problem: format!("creating service {} needs an approval", spec.id),
                next_step: "apply its manifest first".into(),
            });
        }
        self.check_service(&spec, request.if_revision)?;
        let arrivals: Vec<_> = new.iter().map(|one| (&one.pool, &one.endpoint)).collect();
        self.check_pool_admission(actor, manifest, &arrivals)?;
        spec.check_takes_registrations().map_err(Rejection::InvalidSpec)?;
        let services = self.services_under(&lease, &spec.id, !new.is_empty())?;

        let reply = self.apply_service(work, manifest, None)?;
        self.record_use(work, binding.as_ref());
        self.store_service_with_leased_endpoints(work, spec, &new, &lease);
        self.put_lease(lease, request.ttl, services);
        Ok(reply)
    }

    /// Stores a service whose endpoints `new` belong to a lease.
    fn store_service_with_leased_endpoints(
        &mut self,
        work: &mut ApplyContext<'_>,
        spec: Service,
        new: &[&PoolEndpoint],
        lease: &str,
    ) {
        let id = spec.id.clone();
        for one in new {
            work.emit(Some(&id), registered(&one.endpoint));
        }
        self.store_service(work, spec);
        let leased = new.iter().map(|one| (one.endpoint.name.clone(), String::from(lease)));
        self.change_service(&id, |service, _| service.leased.extend(leased));
    }

    /// Checks a registration by itself and against the owners of its names.
    fn check_wanted(
        &self,
        service: Option<&ServiceState>,
        lease: &String,
        request: &LeasedRegistration,
    ) -> Result<(), Rejection> {
        let invalid =
            |field, problem: String| Err(Rejection::InvalidSpec(spec_error(field, problem)));
        if !(RegistrationLease::SHORTEST..=RegistrationLease::LONGEST).contains(&request.ttl) {
            return invalid("ttl", "a lease lasts from 5 seconds to 1 day".into());
        }
        if request.endpoints.len() > Service::MAX_ENDPOINTS {
            return invalid("endpoints", format!("at most {}", Service::MAX_ENDPOINTS));
        }
        let mut names = BTreeSet::new();
        for name in request.endpoints.iter().map(|one| &one.endpoint.name) {
            if !names.insert(name) {
                return invalid("endpoints", format!("{name} is listed twice"));
            }
            let Some(service) = service else { continue };
            match service.leased.get(name) {
                Some(holder) if holder == lease => {}
                Some(_) => self.check_unleased(service, name)?,
                None if service.endpoints.contains_key(name) => {
                    return Err(Rejection::NameInUse {
                        name: format!("endpoint {name}"),
                        owner: format!("the manifest of service {}", service.spec.id),
                        next_step: "choose another name, or remove it from the manifest".into(),
                    });
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Returns the services of a lease with or without this one. Errors: a limit is reached.
    fn services_under(
        &self,
        lease: &String,
        id: &ServiceId,
        is_member: bool,
    ) -> Result<Arc<BTreeSet<ServiceId>>, Rejection> {
        let reached =
            |what: &str, limit| Rejection::LimitReached { what: what.into(), limit: limit as u64 };
        let leases = &self.data.leases.by_id;
        let mut services = leases.get(lease).map(|it| it.services.clone()).unwrap_or_default();
        if services.contains(id) == is_member {
            return Ok(services);
        }
        let set = Arc::make_mut(&mut services);
        if !is_member {
            set.remove(id);
            return Ok(services);
        }
        if set.is_empty() && leases.len() >= RegistrationLease::MOST {
            return Err(reached("registration leases", RegistrationLease::MOST));
        }
        if set.len() >= RegistrationLease::MOST_SERVICES {
            let stored = &self.data.services;
            set.retain(|id| {
                stored.get(id).is_some_and(|it| it.leased.values().any(|l| l == lease))
            });
        }
        if set.len() >= RegistrationLease::MOST_SERVICES {
            return Err(reached("services under one lease", RegistrationLease::MOST_SERVICES));
        }
        set.insert(id.clone());
        Ok(services)
    }

    /// Starts a new term of a lease; one without services is dropped.
    fn put_lease(&mut self, id: String, ttl: Duration, services: Arc<BTreeSet<ServiceId>>) {
        let expires_at = self.data.at + ttl;
        let leases = self.data.unindexed().leases;
        if services.is_empty() {
            leases.by_id.remove(&id);
            return;
        }
        leases.by_id.insert(id, RegistrationLease { ttl, expires_at, services });
        leases.due = Some(leases.due.map_or(expires_at, |due| due.min(expires_at)));
    }

    /// An expired lease is not renewed: its holder registers the endpoints again.
    pub(crate) fn renew_lease(&mut self, actor: &Actor, name: &ResourceName) -> Reply {
        let at = self.data.at;
        if let Some(lease) = self.data.unindexed().leases.by_id.get_mut(&actor.lease_id(name)) {
            lease.expires_at = at + lease.ttl;
        }
        Reply::Done
    }

    /// Expires the leases that are due.
    ///
    /// No one could renew while the group had no leader, so all get a new term after that.
    pub(crate) fn expire_registration_leases(&mut self, work: &mut ApplyContext<'_>) {
        let at = self.data.at;
        let Some(due) = self.data.leases.due else { return };
        let was_leaderless =
            at.since(due) > STANDSTILL || matches!(work.entry.command, Command::BeginTerm { .. });
        if due > at && !was_leaderless {
            return;
        }
        let leases = self.data.unindexed().leases;
        for (id, lease) in &leases.by_id.clone() {
            if was_leaderless {
                let renewed = RegistrationLease { expires_at: at + lease.ttl, ..lease.clone() };
                leases.by_id.insert(id.clone(), renewed);
            } else if lease.expires_at <= at {
                leases.by_id.remove(id);
                lease.services.iter().for_each(|service| work.touch(service, Touch::Observed));
            }
        }
        leases.due = leases.by_id.values().map(|lease| lease.expires_at).min();
    }

    /// Returns the endpoints of expired leases that are down and out of the answer, but for the
    /// last of a pool.
    fn abandoned(&self, id: &ServiceId) -> Vec<EndpointName> {
        let service = self.data.services.get(id).filter(|it| !it.leased.is_empty());
        let Some(service) = service else { return Vec::new() };
        let served = LazyCell::new(|| service.selection.served_endpoint_names());
        let is_abandoned = |name: &&EndpointName| {
            service.endpoints.get(*name).is_some_and(|one| one.verdict == Verdict::Down)
                && service.leased.contains_key(*name)
                && self.live_lease(service, name).is_none()
                && !served.contains(*name)
        };
        let of_pools = service.spec.pools.iter().flat_map(|pool| {
            let names = pool.endpoints.iter().map(|one| &one.name);
            names.filter(is_abandoned).take(pool.endpoints.len().saturating_sub(1))
        });
        of_pools.cloned().collect()
    }

    /// Makes the service due if a decision left endpoints to remove, which the next entry does.
    pub(super) fn schedule_abandoned(&mut self, id: &ServiceId) {
        if !self.abandoned(id).is_empty() {
            self.change_service(id, |service, data| service.recheck = Some(*data.at));
        }
    }

    /// Removes the abandoned endpoints of the services that are due.
    pub(crate) fn remove_abandoned(&mut self, work: &mut ApplyContext<'_>) {
        let found = self.due_services().filter(|id| !self.is_frozen(id)).filter_map(|id| {
            let gone = Some(self.abandoned(id)).filter(|gone| !gone.is_empty())?;
            Some((changed(&self.data.services.get(id)?.spec, &gone, &[]).ok()?, gone))
        });
        for (spec, gone) in found.collect::<Vec<_>>() {
            let id = spec.id.clone();
            for endpoint in gone {
                work.emit_as_group(Some(&id), Event::EndpointDeregistered { endpoint });
            }
            // A changed manifest may leave a dead pool despite a guardrail; an expiry may not.
            let touch = work.touched.get(&id).copied().unwrap_or(Touch::Observed);
            self.store_service(work, spec);
            work.touched.insert(id, touch);
        }
    }
}

/// Returns a service without some endpoints, and with new or replaced ones.
fn changed(
    stored: &Service,
    gone: &[EndpointName],
    new: &[&PoolEndpoint],
) -> Result<Service, Rejection> {
    let mut spec = stored.clone();
    let leaving: BTreeSet<_> =
        gone.iter().chain(new.iter().map(|one| &one.endpoint.name)).collect();
    for pool in &mut spec.pools {
        pool.endpoints.retain(|known| !leaving.contains(&known.name));
    }
    for PoolEndpoint { pool, endpoint } in new {
        let Some(target) = spec.pools.iter_mut().find(|known| known.name == *pool) else {
            return Err(not_found("pool", format!("{pool} of service {}", stored.id)));
        };
        target.endpoints.push(endpoint.clone());
    }
    Ok(spec)
}

//! `Register` and `Deregister`: one endpoint under a lease of its own, with defaults for everything
//! but the service and the address.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::registration::{LeasedRegistration, PoolEndpoint};
use holdfast_state::access::rbac::Ask;
use holdfast_state::{Actor, Command, Rejection, View};
use holdfast_types::hash::Hash;
use holdfast_types::logic_version::POOL_ADMISSION;
use holdfast_types::spec::{
    Address, Check, CheckKind, Endpoint, FailoverRules, HeartbeatCheck, Policy, Pool, Quorum,
    Service, ServiceContext, ServiceDns, default_ttl,
};
use holdfast_types::{DnsName, EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use tonic::{Response, Status};
use uuid::Uuid;

use super::keep_alive::{
    DEFAULT_TTL, LEASE_FACTOR, keep_alive_interval_ms, report_health,
    require_health_report_permission, require_heartbeat_check,
};
use super::registry::Registry;
use crate::access::secret_destinations::service_revisions;
use crate::resources::lints;
use crate::resources::validating_hooks::{self, ProposedChange};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{named, service_id};

/// Shortest TTL of a registration.
const MIN_TTL: Duration = Duration::from_secs(3);
/// Longest TTL of a registration.
const MAX_TTL: Duration = Duration::from_secs(12 * 3600);
/// TTL of the heartbeat check of a created service, unless the registration gives one.
const DEFAULT_CHECK_TTL: Duration = Duration::from_secs(15);
/// Longest wait for the first keep-alive if the registration's own heartbeat was lost.
const RETRY_MS: u32 = 1000;
/// Longest `HOST:PORT`, in bytes.
const MAX_ADDRESS_BYTES: usize = 260;

/// A validated request.
struct Registration {
    service: ServiceId,
    endpoint: Endpoint,
    lease: ResourceName,
    pool: Option<PoolName>,
    ttl: Option<Duration>,
    dns_name: Option<DnsName>,
}

impl Registration {
    fn read(body: &pb::RegisterRequest) -> Result<Self, Refusal> {
        let service = service_id(&body.service)?;
        if body.address.len() > MAX_ADDRESS_BYTES {
            return Err(Refusal::field("address", format!("at most {MAX_ADDRESS_BYTES} bytes")));
        }
        let (address, port) = Address::parse_with_port(&body.address)
            .map_err(|error| Refusal::field("address", error.to_string()))?;
        let name: EndpointName = match body.endpoint.as_str() {
            "" => named("endpoint", &default_endpoint_name(&address, port))?,
            name => named("endpoint", name)?,
        };
        let weight = u16::try_from(body.weight.unwrap_or(1))
            .map_err(|_| Refusal::field("weight", "must be 0 to 65535"))?;
        let ttl = (body.ttl_ms != 0).then(|| Duration::from_millis(body.ttl_ms));
        if ttl.is_some_and(|ttl| !(MIN_TTL..=MAX_TTL).contains(&ttl)) {
            return Err(Refusal::field("ttl_ms", "must be 3 seconds to 12 hours, in milliseconds"));
        }
        Ok(Self {
            lease: lease_name(&service, &name)?,
            service,
            endpoint: Endpoint { name, address, port, weight, probe: None },
            pool: (!body.pool.is_empty()).then(|| named("pool", &body.pool)).transpose()?,
            ttl,
            dns_name: (!body.dns_name.is_empty())
                .then(|| named("dns_name", &body.dns_name))
                .transpose()?,
        })
    }

    fn command(&self, pool: PoolName, create: Option<Box<Service>>) -> Command {
        Command::RegisterLeased(LeasedRegistration {
            service: self.service.clone(),
            lease: self.lease.clone(),
            ttl: self.ttl.unwrap_or(DEFAULT_TTL) * LEASE_FACTOR,
            endpoints: vec![PoolEndpoint { pool, endpoint: self.endpoint.clone() }],
            replace: false,
            if_revision: None,
            create,
        })
    }

    /// Returns the requested pool, the endpoint's present one, or the only one that admits it.
    fn choose_pool(&self, view: &View, actor: &Actor, spec: &Service) -> Result<PoolName, Refusal> {
        let present = spec.endpoint(&self.endpoint.name).map(|(pool, _)| &pool.name);
        if let Some(pool) = self.pool.as_ref().or(present) {
            return Ok(pool.clone());
        }
        let registrant = view.registrant(actor, &spec.id);
        let mut pools: Vec<&Pool> =
            spec.pools.iter().filter(|pool| registrant.check_may_register(pool).is_ok()).collect();
        let closest = pools.first().copied().or(spec.pools.first());
        pools.retain(|pool| pool.admits_address(&self.endpoint) != Some(false));
        // If no pool admits the endpoint, the state machine explains and audits the refusal.
        match pools.first().copied().or(closest) {
            Some(pool) if pools.len() <= 1 => Ok(pool.name.clone()),
            _ => {
                let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
                Err(Refusal::field("pool", format!("choose one of {}", names.join(", "))))
            }
        }
    }

    /// Returns a service with one empty pool, a heartbeat check and the defaults of a manifest.
    fn new_service(&self, view: &View) -> Result<Service, Refusal> {
        let dns_name = match &self.dns_name {
            Some(name) => name.clone(),
            None => default_dns_name(view, &self.service)?,
        };
        let pool = Pool {
            name: self.pool.clone().map_or_else(|| named("pool", "main"), Ok)?,
            region: None,
            priority: 10,
            weight: 1,
            min_up: 1,
            endpoints: Vec::new(),
            capacity: None,
            admit: None,
        };
        let heartbeat = HeartbeatCheck { ttl: self.ttl.unwrap_or(DEFAULT_CHECK_TTL) };
        Ok(Service {
            id: self.service.clone(),
            dns: ServiceDns::new(dns_name, default_ttl(None)),
            policy: Policy::Failover,
            pools: vec![pool],
            checks: vec![Check::new(named("check", "alive")?, CheckKind::Heartbeat(heartbeat))],
            quorum: Quorum::default(),
            failover: FailoverRules::default(),
            context: ServiceContext::default().into(),
        })
    }
}

fn lease_name(service: &ServiceId, endpoint: &EndpointName) -> Result<ResourceName, Refusal> {
    named("endpoint", &hashed_dns_label(&format!("{endpoint}.{service}")))
}

fn default_endpoint_name(address: &Address, port: u16) -> String {
    match address {
        Address::Ip(ip) => format!("ip-{ip}-{port}").replace(['.', ':'], "-"),
        Address::Name(name) => hashed_dns_label(&format!("{name}:{port}")),
    }
}

/// Returns a DNS label made of the start of a text and its hash.
fn hashed_dns_label(text: &str) -> String {
    let readable = text.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    let hash = Hash::of(text.as_bytes()).to_string();
    format!("{:.50}-{hash:.12}", readable.trim_start_matches('-'))
}

/// Returns `NAME.ZONE` or `NAME.NAMESPACE.ZONE`, if the group has exactly one zone.
fn default_dns_name(view: &View, id: &ServiceId) -> Result<DnsName, Refusal> {
    let Some(zone) = view.zones.keys().next().filter(|_| view.zones.len() == 1) else {
        let problem = format!(
            "a DNS name is required to create service {id}, unless there is exactly one zone"
        );
        return Err(Refusal::field("dns_name", problem));
    };
    let name = id.to_string().split('/').try_fold(zone.clone(), |name, label| name.child(label));
    name.map_err(|error| Refusal::field("dns_name", error.to_string()))
}

/// Returns the client's request id, or a new one.
fn request_id(given: &str) -> Result<String, Refusal> {
    if given.is_empty() {
        return Ok(Uuid::new_v4().to_string());
    }
    holdfast_wire::convert::request_id(given)?;
    Ok(given.to_owned())
}

pub(super) async fn register(
    registry: &Registry,
    call: &Call<pb::RegisterRequest>,
) -> Result<Response<pb::RegisterResponse>, Status> {
    let context = &registry.0;
    let actor = &call.caller.actor;
    let wanted = Registration::read(&call.body)?;
    let request_id = request_id(&call.body.request_id)?;
    let view = context.agreed(call.within).await?;
    require_health_report_permission(context, &view, actor, &wanted.service, "Register")?;
    let stored = view.services.get(&wanted.service);
    let spec = match stored {
        Some(status) => status.spec.clone(),
        None => {
            let service = service_to_create(context, actor, &view, &wanted)?;
            validating_hooks::validate(
                context,
                call,
                &request_id,
                ProposedChange::Service(&service),
            )
            .await?;
            Arc::new(service)
        }
    };
    if call.body.unhealthy {
        require_heartbeat_check(&spec)?;
    }
    let pool = wanted.choose_pool(&view, actor, &spec)?;
    registry.could_join(&wanted.service, [&wanted.endpoint])?;
    let create = stored.is_none().then(|| Box::new(Service::clone(&spec)));
    let command = wanted.command(pool.clone(), create);
    let index = context.change(call, &request_id, Ok(command)).await?.index;

    // The leader accepts heartbeats only for endpoints in its view.
    let later = context.including(index).await;
    // Another request may have created the service first.
    let created_service = later.as_ref().map_or(stored.is_none(), |later| {
        service_revisions(later, &wanted.service)
            .iter()
            .any(|it| it.created && it.revision == index)
    });
    let current = later.as_ref().and_then(|later| later.services.get(&wanted.service));
    let spec = current.map_or(spec, |status| status.spec.clone());
    let reported = report_health(context, &spec, &wanted.endpoint.name, call.body.unhealthy).await;
    let interval = keep_alive_interval_ms(&spec, wanted.ttl.unwrap_or(DEFAULT_TTL));
    let response = pb::RegisterResponse {
        index,
        service: wanted.service.to_string(),
        endpoint: wanted.endpoint.name.to_string(),
        pool: pool.to_string(),
        dns_name: if spec.dns.is_nameless() { String::new() } else { spec.dns.name.to_string() },
        keep_alive_ms: if reported.is_ok() { interval } else { interval.min(RETRY_MS) },
        created_service,
    };
    Ok(at(index, response))
}

/// Returns the manifest of a missing service. Errors: the caller cannot create it.
fn service_to_create(
    context: &Context,
    actor: &Actor,
    view: &View,
    wanted: &Registration,
) -> Result<Service, Refusal> {
    let id = &wanted.service;
    let next_step = if view.rights.check(actor, &Ask::to_declare("service", id)).is_err() {
        "apply its manifest first, or register with the permission `declare`"
    } else if view.answers.logic_version < POOL_ADMISSION {
        "apply its manifest first, or run `holdfast cluster finalize-upgrade`"
    } else {
        return lints::enforce_service_lints(context, wanted.new_service(view)?);
    };
    Err(Refusal::not_found("service", &id.to_string()).instead(next_step.to_owned()))
}

pub(super) async fn deregister(
    registry: &Registry,
    call: &Call<pb::DeregisterRequest>,
) -> Result<Response<pb::DeregisterResponse>, Status> {
    let context = &registry.0;
    let actor = &call.caller.actor;
    let service = service_id(&call.body.service)?;
    let endpoint: EndpointName = named("endpoint", &call.body.endpoint)?;
    let request_id = request_id(&call.body.request_id)?;
    let view = context.agreed(call.within).await?;
    require_health_report_permission(context, &view, actor, &service, "Deregister")?;
    let status = view.services.get(&service).filter(|it| it.spec.endpoint(&endpoint).is_some());
    let Some(status) = status else {
        let index = view.answers.index;
        return Ok(at(index, pb::DeregisterResponse { index, removed: false }));
    };
    let Some(held) = status.leased.get(&endpoint).filter(|lease| actor.holds(&lease.id)) else {
        let denied = Rejection::Denied {
            problem: format!("{} did not register endpoint {endpoint} of {service}", actor.name),
            next_step: "remove it with `holdfast endpoint deregister`, as a user".to_owned(),
        };
        return Err(context.attester.refusal(actor, "Deregister", denied).into());
    };
    let lease = lease_name(&service, &endpoint)?;
    let command = if held.id == actor.lease_id(&lease) {
        // Emptying the lease also ends it, so it no longer counts towards the group's limit.
        Command::RegisterLeased(LeasedRegistration {
            service,
            lease,
            ttl: DEFAULT_TTL,
            endpoints: Vec::new(),
            replace: true,
            if_revision: None,
            create: None,
        })
    } else {
        Command::DeregisterEndpoint { service, endpoint }
    };
    let index = context.change(call, &request_id, Ok(command)).await?.index;
    Ok(at(index, pb::DeregisterResponse { index, removed: true }))
}

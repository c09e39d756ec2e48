//! RegistryService: services and endpoints; zones, heartbeats and watches are in files of their own.

use std::collections::BTreeSet;
use std::ops::Bound;

use futures_util::stream::BoxStream;
use holdfast_failover::registration::with_leased;
use holdfast_manifest::check_patterns;
use holdfast_state::analysis::agent_placement;
use holdfast_state::{Command, Declared, Rejection, View};
use holdfast_types::spec::{Check, Endpoint, Quorum, RegionRule, Service, SpecError};
use holdfast_types::time::millis;
use holdfast_types::{DnsName, ServiceId};
use holdfast_wire::pb::metadata::{ABOUT_METADATA, DECLARES_METADATA};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::registry_service_server::RegistryService;
use holdfast_wire::{Convert as _, DecodeError};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status, Streaming};

use super::name_loops::loops_through;
use super::writer_lease::check_lease;
use super::{keep_alive, self_registration};
use crate::access::{check_secrets, secret_destinations};
use crate::audit::attester::service_has_secret;
use crate::consensus::freshen;
use crate::recovery::recovery_time;
use crate::regions::relay::{Relay, explain_missing_response};
use crate::resources::provider_warnings::{self, lacks_provider};
use crate::resources::validating_hooks::{self, ProposedChange};
use crate::resources::{lints, share_warnings};
use crate::server::caller::Call;
use crate::server::context::{Context, at, message_hash, with_warnings};
use crate::server::refusal::Refusal;
use crate::server::services::{entry, in_namespace, named, page_size, service_id};

/// Services whose patterns are compiled at once, for all clients and for one.
pub(crate) const COMPILATION_LIMITS: (usize, usize) = (2, 1);

/// Returns the endpoints that a declaration removes, given the view from before it is stored.
fn removed_endpoints(service: &Service, view: &View) -> Vec<String> {
    let Some(stored) = view.services.get(&service.id) else { return Vec::new() };
    let after = with_leased(service, &stored.spec, &stored.leased);
    let servers: BTreeSet<_> = after.endpoints().map(|(_, it)| (&it.address, it.port)).collect();
    let gone = stored.spec.endpoints().filter(|(_, one)| {
        !servers.contains(&(&one.address, one.port)) && after.endpoint(&one.name).is_none()
    });
    gone.map(|(_, one)| one.name.to_string()).collect()
}

/// The losses that the usual rule bears and this one does not.
fn blind_after(view: &View, rule: &Quorum) -> Vec<String> {
    if rule.regions == RegionRule::Majority && rule.observers.is_none() {
        return Vec::new();
    }
    let agents = agent_placement::agents_of(view);
    let usual =
        agent_placement::blind_after(&Quorum::default(), &agents, view.answers.logic_version);
    let selected = agent_placement::agents_for(view, rule);
    let losses =
        agent_placement::blind_after(rule, &selected, view.answers.logic_version).into_iter();
    losses.filter(|loss| !usual.contains(loss)).map(|loss| loss.to_string()).collect()
}

/// Returns `true` unless the stored service has this endpoint with the same address and probe.
fn is_new(stored: Option<&Service>, endpoint: &Endpoint) -> bool {
    let known = stored.and_then(|stored| stored.endpoint(&endpoint.name));
    known
        .is_none_or(|(_, known)| known.address != endpoint.address || known.probe != endpoint.probe)
}

/// RegistryService.
#[derive(Debug)]
pub(crate) struct Registry(pub(crate) Context);

impl Registry {
    async fn apply(
        &self,
        mut call: Call<pb::ApplyServiceRequest>,
    ) -> Result<pb::ApplyServiceResponse, Refusal> {
        // A dry run has the hash of the request that would make the change.
        let validate_only = std::mem::take(&mut call.body.validate_only);
        let message = message_hash(&call.body);
        let service = declared(call.body.service.take())?;
        let service = self.validate_and_seal_service(&call, service).await?;
        let before = match validate_only {
            true => self.0.dry_run_view(call.session, call.within).await?,
            false => self.0.latest(),
        };
        let mut response = self.response_with_warnings(&before, &service);
        // A waiting request must not keep an old view alive.
        drop(before);
        let rule = service.quorum.clone();
        let named = service.host_names().next().map(|_| Box::new(service.clone()));
        let id = &call.body.request_id;
        let command = Command::ApplyService { service, if_revision: call.body.if_revision };
        if validate_only {
            let Declared { revision, changed } =
                self.0.dry_run(&call, id, message, command).await?;
            response.revision = revision;
            response.changed = changed;
        } else {
            let written = self.0.try_hashed(&call, id, message, Ok(command)).await?;
            response.index = written.index;
            (response.revision, response.changed) = written.stored();
        }
        let view = self.0.latest();
        response.ttl_floor_ms = millis(view.settings.ttl_floor);
        response.blind_after = blind_after(&view, &rule);
        response.loops_through = named.map(|it| loops_through(&view, &it)).unwrap_or_default();
        Ok(response)
    }

    /// Returns the part of a response that follows from the view before the service is stored.
    fn response_with_warnings(&self, view: &View, service: &Service) -> pb::ApplyServiceResponse {
        let mut provider_warnings = provider_warnings::warnings_for_service(view, service);
        provider_warnings.extend(share_warnings::warnings_for_service(&self.0, service));
        pb::ApplyServiceResponse {
            index: view.answers.index,
            endpoints_gone: removed_endpoints(service, view),
            secrets_in_clear: check_secrets::in_clear(service),
            recovery_shortfall: recovery_time::arithmetic(&self.0, service),
            provider_warnings,
            lacks_provider: lacks_provider(view, service),
            warnings: lints::zero_value_warnings(service),
            ..Default::default()
        }
    }

    /// Returns the relay and its routing metadata, if another group may own the service.
    fn relay_for_service<T>(
        &self,
        request: &Request<T>,
        service: &str,
    ) -> Result<Option<(Relay, String)>, Refusal> {
        let id = service_id(service)?;
        if self.0.latest().services.get(&id).is_some() {
            return Ok(None);
        }
        Ok(Relay::of(&self.0, request).map(|relay| (relay, format!("service/{id}"))))
    }

    /// Validates the service of a request, and seals its secrets.
    async fn validate_and_seal_service(
        &self,
        call: &Call<pb::ApplyServiceRequest>,
        service: Service,
    ) -> Result<Service, Refusal> {
        self.validate_checks(call, &service).await?;
        check_lease(&self.0, &service)?;
        recovery_time::check(&self.0, &service)?;
        let sealed = self.with_sealed_secrets(service.clone())?;
        secret_destinations::check(&self.0, &call.caller.actor, &service, call.within).await?;
        let admitted = lints::enforce_service_lints(&self.0, sealed)?;
        let id = &call.body.request_id;
        validating_hooks::validate(&self.0, call, id, ProposedChange::Service(&admitted)).await?;
        Ok(admitted)
    }

    /// Runs [`Self::passable`], on a blocking thread if it may compile patterns.
    async fn validate_checks(
        &self,
        call: &Call<pb::ApplyServiceRequest>,
        service: &Service,
    ) -> Result<(), Refusal> {
        if service.checks.iter().all(|check| check_patterns::regex_patterns(check).is_empty()) {
            return self.passable(service);
        }
        let turn = self.0.compilations.take(&call.caller.client).await;
        let registry = Self(self.0.clone());
        let service = service.clone();
        let validation = spawn_blocking(move || {
            // The turn lasts as long as the work, even if the caller leaves.
            let _turn = turn;
            registry.passable(&service)
        });
        validation.await.expect("nothing here panics")
    }

    fn with_sealed_secrets(&self, service: Service) -> Result<Service, Refusal> {
        let view = self.0.latest();
        let stored = view.services.get(&service.id).map(|status| &*status.spec);
        check_secrets::seal(service, stored, &self.0.deps.sealer, view.answers.logic_version)
    }

    /// Says whether the endpoints of a service could pass its checks, as far as one of both is new or changed. What is stored
    /// is taken again as it is, since an earlier release accepted it; observers say why they cannot judge it.
    fn passable(&self, service: &Service) -> Result<(), Refusal> {
        let view = self.0.latest();
        let stored = view.services.get(&service.id).map(|status| &*status.spec);
        let all: Vec<&Endpoint> = service.endpoints().map(|(_, endpoint)| endpoint).collect();
        let new: Vec<&Endpoint> = all.iter().copied().filter(|one| is_new(stored, one)).collect();
        let (possible, sealer) = (self.0.deps.possible, &self.0.deps.sealer);
        let is_stored =
            |check: &Check| stored.is_some_and(|it| check_secrets::is_stored(it, check, sealer));
        if !service.checks.iter().all(is_stored) {
            check_patterns::check_service_regex_cost(&service.checks)
                .map_err(Rejection::InvalidSpec)?;
        }
        let judged = service.checks.iter().try_for_each(|check| {
            if is_stored(check) {
                return self.could_pass_stored(check, &new);
            }
            match check.address.as_ref().and(all.first()) {
                Some(first) => possible(check, &[&check.subject(first)]),
                None => possible(check, &all),
            }
        });
        judged.map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))
    }

    /// Checks that new endpoints could pass a check that is already stored.
    fn could_pass_stored(&self, check: &Check, new: &[&Endpoint]) -> Result<(), SpecError> {
        // A check with its own address does not probe the endpoints.
        if new.is_empty() || check.address.is_some() {
            return Ok(());
        }
        let possible = self.0.deps.possible;
        // Patterns do not depend on the endpoint, and every registration would compile them again.
        let check = &check_patterns::without_patterns(check);
        match possible(check, new) {
            // No endpoint could pass it, and the new ones are not to blame.
            Err(_) if possible(check, &[]).is_err() => Ok(()),
            judged => judged,
        }
    }

    /// The command that registers an endpoint. Errors: it could not pass a check of its service.
    fn registration(&self, body: &pb::RegisterEndpointRequest) -> Result<Command, Refusal> {
        let proto =
            body.endpoint.clone().ok_or_else(|| Refusal::field("endpoint", "it is missing"))?;
        let (service, pool) = (service_id(&body.service)?, named("pool", &body.pool)?);
        let endpoint = Endpoint::from_proto(proto).map_err(inside("endpoint"))?;
        self.could_join(&service, [&endpoint])?;
        Ok(Command::RegisterEndpoint { service, pool, endpoint })
    }

    /// Checks that these endpoints could pass the checks of a service.
    pub(super) fn could_join<'a>(
        &self,
        id: &ServiceId,
        endpoints: impl IntoIterator<Item = &'a Endpoint>,
    ) -> Result<(), Refusal> {
        let view = self.0.latest();
        // Where there is no such service, the state says so.
        let Some(status) = view.services.get(id) else { return Ok(()) };
        let stored = &*status.spec;
        let new: Vec<&Endpoint> =
            endpoints.into_iter().filter(|one| is_new(Some(stored), one)).collect();
        let judged = stored.checks.iter().try_for_each(|check| self.could_pass_stored(check, &new));
        judged.map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))
    }

    async fn list(
        &self,
        call: Call<pb::ListServicesRequest>,
    ) -> Result<pb::ListServicesResponse, Status> {
        let view = self.0.view(call.body.consistency, call.within).await?;
        let after: Bound<ServiceId> = match call.body.page_token.as_str() {
            "" => Bound::Unbounded,
            token => Bound::Excluded(named("page_token", token)?),
        };
        let limit = page_size(call.body.page_size);
        let mut found = view
            .services
            .iter_from(after.as_ref())
            .filter(|(id, _)| in_namespace(id, &call.body.namespace) && call.caller.reads(id));
        let services: Vec<_> = found.by_ref().take(limit).collect();
        let more = found.next().is_some();
        let last = services.last().filter(|_| more).map(|(id, _)| id.to_string());
        if services.iter().any(|(_, status)| service_has_secret(&status.spec)) {
            self.0.note_secret_read(&call.caller.actor, "service/*");
        }
        Ok(pb::ListServicesResponse {
            services: services.into_iter().map(|(_, status)| entry(&self.0, status)).collect(),
            next_page_token: last.unwrap_or_default(),
            index: view.answers.index,
        })
    }
}

/// The service of a request, judged as `apply` will judge it, so that what is impossible never reaches the log.
fn declared(proto: Option<pb::Service>) -> Result<Service, Refusal> {
    let mut proto = proto.ok_or_else(|| Refusal::field("service", "it is missing"))?;
    for pool in &mut proto.pools {
        let registered: BTreeSet<&String> = pool.registered.iter().collect();
        pool.endpoints.retain(|endpoint| !registered.contains(&endpoint.name));
    }
    let service = Service::from_proto(proto).map_err(inside("service"))?;
    service.validate().map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))?;
    Ok(service)
}

/// Routes a registration by its DNS name if it has one, because its service may not exist yet.
fn build_relayed_register_request(
    relay: &Relay,
    call: &Call<pb::RegisterRequest>,
    about_service: &str,
) -> Result<Request<pb::RegisterRequest>, Refusal> {
    if call.body.dns_name.is_empty() {
        return Ok(relay.request(call, ABOUT_METADATA, about_service));
    }
    let name: DnsName = named("dns_name", &call.body.dns_name)?;
    let id = service_id(&call.body.service)?.to_string();
    let mut request = relay.request(call, ABOUT_METADATA, &format!("name/{name}"));
    request.metadata_mut().insert(DECLARES_METADATA, id.parse().expect("an id is ASCII"));
    Ok(request)
}

/// Says in which field of the request a decoding failed.
pub(crate) fn inside(outer: &'static str) -> impl Fn(DecodeError) -> Refusal {
    move |error| match error.field() {
        Some("") | None => Refusal::field(outer, error.to_string()),
        Some(field) => Refusal::field(&format!("{outer}.{field}"), error.problem()),
    }
}

impl RegistryService for Registry {
    async fn apply_service(
        &self,
        request: Request<pb::ApplyServiceRequest>,
    ) -> Result<Response<pb::ApplyServiceResponse>, Status> {
        let call = Call::of(request)?;
        let may_drift = call.is_outside_sets() && !call.body.validate_only;
        let write_id = (!call.body.validate_only).then(|| call.body.request_id.clone());
        let response = self.apply(call).await.map_err(|refusal| match &write_id {
            Some(id) => refusal.with("request_id", id.as_str()),
            None => refusal,
        })?;
        let (index, changed) = (response.index, response.changed);
        Ok(self.0.with_drift(index, response, may_drift && changed).await)
    }

    async fn get_service(
        &self,
        request: Request<pb::GetServiceRequest>,
    ) -> Result<Response<pb::GetServiceResponse>, Status> {
        let call = Call::of(request)?;
        let id = service_id(&call.body.service)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        call.caller.check_service(&id)?;
        let status = view.services.get(&id);
        let status = status.ok_or_else(|| Refusal::not_found("service", &call.body.service))?;
        let index = view.answers.index;
        if service_has_secret(&status.spec) {
            self.0.note_secret_read(&call.caller.actor, &format!("service/{id}"));
        }
        Ok(at(index, pb::GetServiceResponse { service: Some(entry(&self.0, status)), index }))
    }

    async fn list_services(
        &self,
        request: Request<pb::ListServicesRequest>,
    ) -> Result<Response<pb::ListServicesResponse>, Status> {
        let response = self.list(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn delete_service(
        &self,
        request: Request<pb::DeleteServiceRequest>,
    ) -> Result<Response<pb::DeleteServiceResponse>, Status> {
        let call = Call::of(request)?;
        let if_revision = call.body.if_revision;
        let id = service_id(&call.body.service);
        let warnings = id
            .as_ref()
            .map(|id| provider_warnings::service_deletion_warnings(&self.0.latest(), id))
            .unwrap_or_default();
        let command = id.map(|id| Command::DeleteService { id, if_revision });
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        let response =
            self.0.with_drift(index, pb::DeleteServiceResponse { index }, call.is_outside_sets());
        Ok(with_warnings(response.await, &warnings))
    }

    async fn apply_zone(
        &self,
        request: Request<pb::ApplyZoneRequest>,
    ) -> Result<Response<pb::ApplyZoneResponse>, Status> {
        let call = Call::of(request)?;
        let may_drift = call.is_outside_sets() && !call.body.validate_only;
        let response = self.write_zone(call).await?;
        let (index, changed) = (response.index, response.changed);
        Ok(self.0.with_drift(index, response, may_drift && changed).await)
    }

    async fn apply_large_zone(
        &self,
        request: Request<Streaming<pb::ApplyLargeZoneRequest>>,
    ) -> Result<Response<pb::ApplyZoneResponse>, Status> {
        let (call, _place) = self.gather_zone(Call::of(request)?).await?;
        let may_drift = call.is_outside_sets() && !call.body.validate_only;
        let response = self.write_zone(call).await?;
        let (index, changed) = (response.index, response.changed);
        Ok(self.0.with_drift(index, response, may_drift && changed).await)
    }

    async fn get_zone(
        &self,
        request: Request<pb::GetZoneRequest>,
    ) -> Result<Response<pb::GetZoneResponse>, Status> {
        let response = self.read_zone(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn list_zones(
        &self,
        request: Request<pb::ListZonesRequest>,
    ) -> Result<Response<pb::ListZonesResponse>, Status> {
        let response = self.read_zones(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn delete_zone(
        &self,
        request: Request<pb::DeleteZoneRequest>,
    ) -> Result<Response<pb::DeleteZoneResponse>, Status> {
        let call = Call::of(request)?;
        let command = named("zone", &call.body.zone).map(|name| Command::DeleteZone { name });
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(self.0.with_drift(index, pb::DeleteZoneResponse { index }, call.is_outside_sets()).await)
    }

    async fn change_zone_signing(
        &self,
        request: Request<pb::ChangeZoneSigningRequest>,
    ) -> Result<Response<pb::ChangeZoneSigningResponse>, Status> {
        let response = self.write_signing(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn get_zone_signing(
        &self,
        request: Request<pb::GetZoneSigningRequest>,
    ) -> Result<Response<pb::GetZoneSigningResponse>, Status> {
        let response = self.read_signing(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn apply_tsig_key(
        &self,
        request: Request<pb::ApplyTsigKeyRequest>,
    ) -> Result<Response<pb::ApplyTsigKeyResponse>, Status> {
        let response = self.write_tsig_key(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn seal_secret(
        &self,
        request: Request<pb::SealSecretRequest>,
    ) -> Result<Response<pb::SealSecretResponse>, Status> {
        let relay = self.relay_for_service(&request, &request.get_ref().service)?;
        let call = Call::of(request)?;
        if let Some((relay, about)) = relay {
            // Only the owner knows the service's revision. Without it, the text made below is still
            // valid for the secret's known destinations.
            let mut request = relay.request(&call, ABOUT_METADATA, &about);
            request.set_timeout(call.within / 2);
            let mut owner = RegistryServiceClient::new(relay.channel);
            if let Ok(response) = owner.seal_secret(request).await {
                return Ok(response);
            }
        }
        let service = service_id(&call.body.service)?;
        freshen(&*self.0.deps.agreement, call.within).await;
        let view = self.0.latest();
        let sealed =
            check_secrets::seal_for(&service, &call.body.secret, &self.0.deps.sealer, &view)?;
        Ok(at(view.answers.index, pb::SealSecretResponse { sealed }))
    }

    async fn list_tsig_keys(
        &self,
        request: Request<pb::ListTsigKeysRequest>,
    ) -> Result<Response<pb::ListTsigKeysResponse>, Status> {
        let response = self.read_tsig_keys(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn remove_tsig_key(
        &self,
        request: Request<pb::RemoveTsigKeyRequest>,
    ) -> Result<Response<pb::RemoveTsigKeyResponse>, Status> {
        let call = Call::of(request)?;
        let command = named("name", &call.body.name).map(|name| Command::RemoveTsigKey { name });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        Ok(at(changed.index, pb::RemoveTsigKeyResponse { index: changed.index }))
    }

    async fn register(
        &self,
        request: Request<pb::RegisterRequest>,
    ) -> Result<Response<pb::RegisterResponse>, Status> {
        let relay = self.relay_for_service(&request, &request.get_ref().service)?;
        let call = Call::of(request)?;
        if let Some((relay, about)) = relay {
            let request = build_relayed_register_request(&relay, &call, &about)?;
            let mut owner = RegistryServiceClient::new(relay.channel);
            return owner.register(request).await.map_err(explain_missing_response);
        }
        self_registration::register(self, &call).await
    }

    async fn keep_alive(
        &self,
        request: Request<pb::KeepAliveRequest>,
    ) -> Result<Response<pb::KeepAliveResponse>, Status> {
        let relay = self.relay_for_service(&request, &request.get_ref().service)?;
        let call = Call::of(request)?;
        if let Some((relay, about)) = relay {
            let request = relay.request(&call, ABOUT_METADATA, &about);
            let mut owner = RegistryServiceClient::new(relay.channel);
            return owner.keep_alive(request).await.map_err(explain_missing_response);
        }
        keep_alive::keep_alive(self, &call).await
    }

    async fn deregister(
        &self,
        request: Request<pb::DeregisterRequest>,
    ) -> Result<Response<pb::DeregisterResponse>, Status> {
        let relay = self.relay_for_service(&request, &request.get_ref().service)?;
        let call = Call::of(request)?;
        if let Some((relay, about)) = relay {
            let request = relay.request(&call, ABOUT_METADATA, &about);
            let mut owner = RegistryServiceClient::new(relay.channel);
            return owner.deregister(request).await.map_err(explain_missing_response);
        }
        self_registration::deregister(self, &call).await
    }

    async fn register_endpoint(
        &self,
        request: Request<pb::RegisterEndpointRequest>,
    ) -> Result<Response<pb::RegisterEndpointResponse>, Status> {
        let call = Call::of(request)?;
        let command = self.registration(&call.body);
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        let (index, (revision, new)) = (changed.index, changed.stored());
        Ok(at(index, pb::RegisterEndpointResponse { index, revision, changed: new }))
    }

    async fn deregister_endpoint(
        &self,
        request: Request<pb::DeregisterEndpointRequest>,
    ) -> Result<Response<pb::DeregisterEndpointResponse>, Status> {
        let call = Call::of(request)?;
        let command = service_id(&call.body.service).and_then(|service| {
            let endpoint = named("endpoint", &call.body.endpoint)?;
            Ok(Command::DeregisterEndpoint { service, endpoint })
        });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        let (index, (revision, _)) = (changed.index, changed.stored());
        Ok(at(index, pb::DeregisterEndpointResponse { index, revision }))
    }

    async fn register_leased(
        &self,
        request: Request<pb::RegisterLeasedRequest>,
    ) -> Result<Response<pb::RegisterLeasedResponse>, Status> {
        let call = Call::of(request)?;
        let done = self.0.change(&call, &call.body.request_id, self.leased(&call.body)).await?;
        let (index, (revision, changed)) = (done.index, done.stored());
        Ok(at(index, pb::RegisterLeasedResponse { index, revision, changed }))
    }

    async fn renew_lease(
        &self,
        request: Request<pb::RenewLeaseRequest>,
    ) -> Result<Response<pb::RenewLeaseResponse>, Status> {
        let response = self.renew(Call::of(request)?).await?;
        Ok(at(response.index, response))
    }

    type HeartbeatStream = BoxStream<'static, Result<pb::HeartbeatResponse, Status>>;

    async fn heartbeat(
        &self,
        request: Request<Streaming<pb::HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatStream>, Status> {
        let call = Call::of(request)?;
        Ok(Response::new(super::heartbeat::answer(&self.0, call.caller.actor, call.body)?))
    }

    type WatchServicesStream = BoxStream<'static, Result<pb::WatchServicesResponse, Status>>;

    async fn watch_services(
        &self,
        request: Request<pb::WatchServicesRequest>,
    ) -> Result<Response<Self::WatchServicesStream>, Status> {
        let call = Call::of(request)?;
        Ok(Response::new(super::watch::watch(&self.0, call.caller, call.body)))
    }
}

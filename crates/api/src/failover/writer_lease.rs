//! `AuthorizationService`: writer leases for the endpoints of an exclusive service.
//!
//! A lease is a quorum read made after the request arrives. A withdrawal is thus in the response,
//! or commits after the send time, from which the client counts. A watch only prompts a request.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_failover::writer_lease::{LeaseHolder, held_for, renew_every, shortest_lease};
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;
use holdfast_state::{Actor, Command, Rejection, View};
use holdfast_types::spec::{Service, SpecError};
use holdfast_types::time::{millis, spelled};
use holdfast_types::{EndpointName, Epoch, ServiceId};
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::authorization_service_server::AuthorizationService;
use tokio::sync::watch;
use tonic::{Code, Request, Response, Status};

use super::heartbeat::Counted;
use crate::server::caller::Call;
use crate::server::context::{Context, at, closing};
use crate::server::refusal::Refusal;
use crate::server::services::{named, service_id};

/// AuthorizationService.
#[derive(Debug)]
pub(crate) struct Leases(pub(crate) Context);

/// Checks that a lease outlasts a change of the leader, by this agent's timings. Errors: each election would stop the writer.
pub(super) fn check_lease(context: &Context, service: &Service) -> Result<(), Refusal> {
    let Some(rules) = &service.failover.exclusive else { return Ok(()) };
    let view = context.latest();
    let stored = view.services.get(&service.id).and_then(|it| it.spec.failover.exclusive.as_ref());
    // A slow network must not prevent other edits, such as a corrected password.
    if stored.is_some_and(|stored| stored.lease <= rules.lease) {
        return Ok(());
    }
    let pace = context.deps.agreement.pace();
    let configured = context.deps.election_timeout;
    let election = pace.as_ref().map_or(configured, |pace| pace.election_timeout(configured));
    let distance = pace.map(|pace| pace.distance).unwrap_or_default();
    let least = shortest_lease(election, distance);
    if rules.lease >= least {
        return Ok(());
    }
    let cause = match distance.is_zero() {
        true => format!("or lower raft.election_timeout_max, which is {}", spelled(election)),
        false => format!(
            "because the voters' round trip is {} and their longest election timeout {}",
            spelled(distance),
            spelled(election)
        ),
    };
    let problem = format!(
        "with {}, a leader election would stop the writer; set at least {}, {cause}",
        spelled(rules.lease),
        spelled(least)
    );
    let field = "failover.exclusive.lease".into();
    Err(Rejection::InvalidSpec(SpecError { field, problem }).into())
}

/// An endpoint that asks.
struct LeaseRequester {
    service: ServiceId,
    endpoint: EndpointName,
}

impl LeaseRequester {
    fn named(service: &str, endpoint: &str) -> Result<Self, Refusal> {
        Ok(Self { service: service_id(service)?, endpoint: named("endpoint", endpoint)? })
    }

    fn authorize(&self, actor: &Actor, view: &View) -> Result<(), Rejection> {
        // Whoever holds a lease must be able to give it back.
        let release = Ask::to_release(actor, &self.service, &self.endpoint)?;
        view.rights.require(actor, &Ask::new(Verb::Report, "service", &self.service))?;
        view.rights.require(actor, &release).map(drop)
    }

    /// Reads through a quorum, and has the leader record that as this endpoint's renewal.
    async fn renew(&self, context: &Context, within: Duration) -> Result<Arc<View>, Refusal> {
        let holder = LeaseHolder::Guard(self.service.clone(), self.endpoint.clone());
        let read = context.deps.agreement.read_index_for_writer_lease(holder, within).await;
        read.map_err(|error| context.unavailable(error))?;
        Ok(context.latest())
    }

    fn grant(&self, view: &View) -> pb::EndpointGrant {
        let held = view.authorizations.get(&self.service);
        let (state, epoch) = match held.filter(|held| held.holder.endpoint == self.endpoint) {
            None => (pb::GrantState::None, 0),
            Some(held) if held.withdrawal.is_some() => (pb::GrantState::Withdrawn, held.epoch.0),
            Some(held) => (pb::GrantState::Active, held.epoch.0),
        };
        pb::EndpointGrant {
            state: state.into(),
            generation: view.generation_of(Some(&self.service)),
            epoch,
        }
    }

    /// The length of its lease. Errors: the service gives this endpoint none.
    fn lease(&self, view: &View) -> Result<Duration, Refusal> {
        let Self { service, endpoint } = self;
        let unguarded = |why: &str| {
            Refusal::new(
                Code::FailedPrecondition,
                "NOT_GUARDED",
                format!("{service} does not grant writer leases: {why}"),
                "set `failover.exclusive` for it, with `guarded: true`",
            )
        };
        // A grant outlives its service until it is acknowledged.
        let held = view.authorizations.get(service);
        if let Some(held) = held.filter(|held| held.holder.endpoint == *endpoint) {
            // Nobody would wait for the end of such a lease.
            let is_unawaited = !held.guarded && held.withdrawal.is_none();
            return if is_unawaited {
                Err(unguarded("the service does not set `guarded: true`"))
            } else {
                Ok(held.lease)
            };
        }
        let status = view.services.get(service);
        let status = status.ok_or_else(|| Refusal::not_found("service", &service.to_string()))?;
        if status.spec.endpoint(endpoint).is_none() {
            let absent = Refusal::not_found("endpoint", endpoint.as_str());
            return Err(absent.instead(format!("holdfast service get {service}")));
        }
        match &status.spec.failover.exclusive {
            Some(exclusive) if exclusive.guarded => Ok(exclusive.lease),
            Some(_) => Err(unguarded("the service does not set `guarded: true`")),
            None => Err(unguarded("the service is not exclusive")),
        }
    }
}

/// A watch at work.
struct Watching {
    context: Context,
    asker: LeaseRequester,
    views: watch::Receiver<Arc<View>>,
    told: Option<pb::EndpointGrant>,
    _counted: Counted,
}

type Watched = Result<pb::WatchAuthorizationResponse, Status>;

async fn next(watching: Option<Watching>) -> Option<(Watched, Option<Watching>)> {
    let mut watching = watching?;
    loop {
        let grant = Some(watching.asker.grant(&watching.views.current_and_update()));
        if grant != watching.told {
            watching.told = grant;
            return Some((Ok(pb::WatchAuthorizationResponse { grant }), Some(watching)));
        }
        let goes_on = tokio::select! {
            biased;
            () = watching.context.closing.cancelled() => false,
            changed = watching.views.changed() => changed.is_ok(),
        };
        if !goes_on {
            return Some((Err(closing()), None));
        }
    }
}

impl AuthorizationService for Leases {
    type WatchAuthorizationStream = BoxStream<'static, Watched>;

    async fn renew_authorization(
        &self,
        request: Request<pb::RenewAuthorizationRequest>,
    ) -> Result<Response<pb::RenewAuthorizationResponse>, Status> {
        let call = Call::of(request)?;
        let asker = LeaseRequester::named(&call.body.service, &call.body.endpoint)?;
        let actor = &call.caller.actor;
        let denied = |rejection| self.0.attester.refusal(actor, "RenewAuthorization", rejection);
        // A recorded renewal delays a failover, so a denial is confirmed by a plain read.
        if asker.authorize(actor, &self.0.latest()).is_err() {
            let current = self.0.read(call.within).await?;
            asker.authorize(actor, &current).map_err(denied)?;
        }
        let view = asker.renew(&self.0, call.within).await?;
        asker.authorize(actor, &view).map_err(denied)?;
        let (lease, mut grant) = (asker.lease(&view)?, asker.grant(&view));
        // A guard would acknowledge this withdrawal, which with a user's certificate names the writer.
        let open =
            view.authorizations.get(&asker.service).and_then(|held| held.withdrawal.as_ref());
        if open.is_some_and(|open| open.restored) {
            (grant.state, grant.epoch) = (pb::GrantState::None.into(), 0);
        }
        let is_active = grant.state() == pb::GrantState::Active;
        let answer = pb::RenewAuthorizationResponse {
            grant: Some(grant),
            hold_ms: if is_active { millis(held_for(lease)) } else { 0 },
            renew_after_ms: millis(renew_every(lease)),
        };
        Ok(at(view.answers.index, answer))
    }

    async fn watch_authorization(
        &self,
        request: Request<pb::WatchAuthorizationRequest>,
    ) -> Result<Response<Self::WatchAuthorizationStream>, Status> {
        let call = Call::of(request)?;
        let asker = LeaseRequester::named(&call.body.service, &call.body.endpoint)?;
        call.caller.check_service(&asker.service)?;
        // An agent that is cut off would stay silent, so it sends the client on.
        let view = self.0.linearizable_view(call.within).await?;
        asker.lease(&view)?;
        let watching = Watching {
            context: self.0.clone(),
            asker,
            views: self.0.deps.agreement.view(),
            told: None,
            _counted: Counted::new("authorization"),
        };
        Ok(at(view.answers.index, futures_util::stream::unfold(Some(watching), next).boxed()))
    }

    async fn release_authorization(
        &self,
        request: Request<pb::ReleaseAuthorizationRequest>,
    ) -> Result<Response<pb::ReleaseAuthorizationResponse>, Status> {
        let call = Call::of(request)?;
        let epoch = Epoch(call.body.epoch);
        let asker = LeaseRequester::named(&call.body.service, &call.body.endpoint);
        let command = asker.map(|LeaseRequester { service, endpoint }| {
            Command::ReleaseAuthorization { service, endpoint, epoch }
        });
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(at(index, pb::ReleaseAuthorizationResponse { index }))
    }
}

//! Registers an endpoint, keeps it alive, and removes it.

use std::convert::Infallible;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use tokio::sync::{mpsc, oneshot};

use super::{Holdfast, next_request, retry_delay, stopped};
use crate::failure::Failure;
use crate::{Client, rpc};

/// How long a dropped registration waits for its removal.
const DROP_TIMEOUT: Duration = Duration::from_secs(3);

type Reply = oneshot::Sender<Result<(), Failure>>;

/// An endpoint to register.
#[derive(Debug, Clone)]
#[must_use]
pub struct Endpoint(pb::RegisterRequest);

impl Endpoint {
    /// An endpoint of a service, which clients reach at `HOST:PORT`.
    pub fn new(service: impl Into<String>, address: impl ToString) -> Self {
        let service = service.into();
        Self(pb::RegisterRequest { service, address: address.to_string(), ..Default::default() })
    }

    /// Sets its name, which is derived from the address by default.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self(pb::RegisterRequest { endpoint: name.into(), ..self.0 })
    }

    /// Chooses its pool, which is needed if several admit it.
    pub fn pool(self, pool: impl Into<String>) -> Self {
        Self(pb::RegisterRequest { pool: pool.into(), ..self.0 })
    }

    /// Sets its share within the pool; 1 by default.
    pub fn weight(self, weight: u32) -> Self {
        Self(pb::RegisterRequest { weight: Some(weight), ..self.0 })
    }

    /// Sets the TTL of its lease; 2 minutes by default.
    pub fn ttl(self, ttl: Duration) -> Self {
        Self(pb::RegisterRequest { ttl_ms: millis(ttl), ..self.0 })
    }
}

/// A registered endpoint, which is kept alive, and registered again if the cluster has lost it.
///
/// Dropping it deregisters the endpoint, and blocks for up to three seconds so that this also works
/// at the end of `main`. Prefer [`Registration::deregister`], which reports errors.
#[derive(Debug)]
#[must_use = "the endpoint is deregistered when this is dropped"]
pub struct Registration {
    registered: pb::RegisterResponse,
    health: mpsc::UnboundedSender<(bool, Reply)>,
    /// Closing it ends the task too.
    stop: Option<oneshot::Sender<Reply>>,
    /// Closes when the task has ended. The mutex makes the registration `Sync`.
    ended: Mutex<Receiver<Infallible>>,
    _connection: Holdfast,
}

impl Holdfast {
    /// Registers an endpoint. Errors: the cluster refused it, or did not respond for ten seconds.
    /// In the latter case the endpoint may be registered, and the call is safe to repeat.
    pub async fn register(&self, endpoint: Endpoint) -> Result<Registration, Failure> {
        let (health, health_changes) = mpsc::unbounded_channel();
        let (stop, stop_request) = oneshot::channel();
        let (running, ended) = sync_channel(0);
        let (reply, response) = oneshot::channel();
        let service = endpoint.0.service.clone();
        self.spawn(&service, async move |client| {
            let mut keeper =
                RegistrationTask { client, request: endpoint.0, interval: Duration::ZERO };
            let outcome = keeper.register().await;
            let is_registered = outcome.is_ok();
            // A caller that has given up has closed `stop`, which deregisters the endpoint.
            let _ = reply.send(outcome);
            if is_registered {
                keeper.run(health_changes, stop_request).await;
            }
            drop(running);
        })?;
        Ok(Registration {
            registered: response.await.map_err(stopped)??,
            health,
            stop: Some(stop),
            ended: Mutex::new(ended),
            _connection: self.clone(),
        })
    }
}

impl Registration {
    /// The name of the endpoint.
    pub fn name(&self) -> &str {
        &self.registered.endpoint
    }

    /// The name that clients of the service resolve.
    pub fn dns_name(&self) -> &str {
        &self.registered.dns_name
    }

    /// Fails the endpoint's heartbeat checks, or lets them pass again.
    ///
    /// Errors: the service has no heartbeat check, or the report was not delivered. In the latter
    /// case, the following keep-alives repeat it.
    pub async fn set_healthy(&self, healthy: bool) -> Result<(), Failure> {
        let (reply, response) = oneshot::channel();
        self.health.send((healthy, reply)).map_err(stopped)?;
        response.await.map_err(stopped)?
    }

    /// Removes the endpoint. After an error, its lease expires instead.
    pub async fn deregister(mut self) -> Result<(), Failure> {
        let (reply, response) = oneshot::channel();
        if let Some(stop) = self.stop.take() {
            stop.send(reply).map_err(stopped)?;
        }
        response.await.map_err(stopped)?
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let Some(stop) = self.stop.take() else { return };
        drop(stop);
        if let Ok(ended) = self.ended.get_mut() {
            // After a timeout, the lease expires by itself.
            let _ = ended.recv_timeout(DROP_TIMEOUT);
        }
    }
}

/// The background task of a registration.
struct RegistrationTask {
    client: Client,
    request: pb::RegisterRequest,
    /// The time between keep-alives that the agent asks for.
    interval: Duration,
}

impl RegistrationTask {
    async fn run(
        mut self,
        mut health_changes: mpsc::UnboundedReceiver<(bool, Reply)>,
        mut stop: oneshot::Receiver<Reply>,
    ) {
        let mut pause = self.interval;
        loop {
            // No request is in flight here, so none can overtake the deregistration.
            let reply = tokio::select! {
                biased;
                reply = &mut stop => return report(self.deregister().await, reply.ok()),
                () = tokio::time::sleep(pause) => None,
                Some((healthy, reply)) = health_changes.recv() => {
                    self.request.unhealthy = !healthy;
                    Some(reply)
                }
            };
            let outcome = self.keep_alive().await;
            pause = self.interval;
            match &outcome {
                Err(failure) if failure.reason() == Some("NO_HEARTBEAT_CHECK") => {
                    self.request.unhealthy = false;
                }
                Err(failure) => pause = pause.min(retry_delay(failure)),
                Ok(()) => {}
            }
            report(outcome, reply);
        }
    }

    async fn register(&mut self) -> Result<pb::RegisterResponse, Failure> {
        let client = next_request(&self.client);
        let message =
            pb::RegisterRequest { request_id: client.request_id(), ..self.request.clone() };
        let what = format!("register {} in service {}", message.address, message.service);
        let response =
            rpc!(client.retry_until_available(&what), registry.register(message)).await?;
        self.request.endpoint.clone_from(&response.endpoint);
        self.request.pool.clone_from(&response.pool);
        self.interval = Duration::from_millis(response.keep_alive_ms.into());
        Ok(response)
    }

    async fn keep_alive(&mut self) -> Result<(), Failure> {
        let client = next_request(&self.client);
        let pb::RegisterRequest { service, endpoint, unhealthy, .. } = self.request.clone();
        let what = format!("keep endpoint {endpoint} of service {service} alive");
        let message = pb::KeepAliveRequest { service, endpoint, unhealthy };
        let outcome = rpc!(client.call_idempotent(&what), registry.keep_alive(message)).await;
        if outcome.as_ref().is_err_and(|failure| failure.reason() == Some("LEASE_NOT_FOUND")) {
            return self.register().await.map(drop);
        }
        self.interval = Duration::from_millis(outcome?.keep_alive_ms.into());
        Ok(())
    }

    async fn deregister(&self) -> Result<(), Failure> {
        let client = next_request(&self.client);
        let pb::RegisterRequest { service, endpoint, .. } = self.request.clone();
        let what = format!("deregister endpoint {endpoint} of service {service}");
        let message = pb::DeregisterRequest { request_id: client.request_id(), service, endpoint };
        rpc!(client.retry_until_available(&what), registry.deregister(message)).await.map(drop)
    }
}

/// Gives an outcome to the caller, and logs an error for which nobody waits.
fn report(outcome: Result<(), Failure>, reply: Option<Reply>) {
    let unclaimed = match reply {
        Some(reply) => reply.send(outcome).err(),
        None => Some(outcome),
    };
    if let Some(Err(failure)) = unclaimed {
        tracing::warn!("{}", failure.message());
    }
}

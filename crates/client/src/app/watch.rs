//! Follows the endpoints of one service.

use std::convert::Infallible;

use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::pb::v1 as pb;
use tokio::sync::{oneshot, watch};
use tonic::{Response, Status, Streaming};

use super::{Holdfast, RETRY_PAUSE, add_jitter, next_request, retry_delay, stopped};
use crate::failure::Failure;
use crate::{Client, stubs};

/// The `endpoints` of a service that get traffic, and whether it is `down`.
pub type ServiceState = pb::WatchServiceResponse;

/// The latest state of a service. It reconnects by itself until the last clone is dropped.
///
/// While no agent can confirm the state, or the service does not exist, it keeps the last one, so
/// that an outage of Holdfast never opens a circuit.
#[derive(Debug, Clone)]
pub struct Watch {
    state: watch::Receiver<ServiceState>,
    _connection: Holdfast,
}

impl Holdfast {
    /// Watches a service. Errors: it does not exist, may not be read, or no agent has a quorum.
    pub async fn watch(&self, service: &str) -> Result<Watch, Failure> {
        let request = pb::WatchServiceRequest { service: service.to_owned() };
        let (sender, mut state) = watch::channel(ServiceState::default());
        let (reply, opened) = oneshot::channel();
        self.spawn(service, async move |client| {
            let follower = WatchTask { client, request, sender };
            let outcome = follower.open().await;
            // A caller that has given up has dropped the receiver, which ends the task.
            let _ = reply.send(outcome.as_ref().map(drop).map_err(Failure::clone));
            if let Ok(stream) = outcome {
                tokio::select! {
                    never = follower.follow(stream) => match never {},
                    () = follower.sender.closed() => {}
                }
            }
        })?;
        opened.await.map_err(stopped)??;
        state.mark_unchanged();
        Ok(Watch { state, _connection: self.clone() })
    }
}

impl Watch {
    /// Returns the latest state, without a request.
    pub fn current(&self) -> ServiceState {
        self.state.current()
    }

    /// Whether the observers agree that nothing can serve, so that callers should use their fallback.
    pub fn is_down(&self) -> bool {
        self.state.read(|state| state.down)
    }

    /// Waits for a change, and returns the latest state.
    pub async fn changed(&mut self) -> Result<ServiceState, Failure> {
        self.state.changed().await.map_err(stopped)?;
        Ok(self.state.current_and_update())
    }
}

/// The background task of a watch.
struct WatchTask {
    client: Client,
    request: pb::WatchServiceRequest,
    sender: watch::Sender<ServiceState>,
}

impl WatchTask {
    async fn follow(&self, mut stream: Streaming<ServiceState>) -> Infallible {
        loop {
            while let Ok(Some(state)) = stream.message().await {
                self.publish(state);
            }
            stream = self.reopen().await;
        }
    }

    async fn reopen(&self) -> Streaming<ServiceState> {
        let mut pause = add_jitter(RETRY_PAUSE);
        loop {
            tokio::time::sleep(pause).await;
            match self.open().await {
                Ok(stream) => return stream,
                Err(failure) => {
                    tracing::warn!("{}", failure.message());
                    pause = retry_delay(&failure);
                }
            }
        }
    }

    /// Opens a stream, and publishes its first message.
    async fn open(&self) -> Result<Streaming<ServiceState>, Failure> {
        let client = next_request(&self.client);
        let what = format!("watch service {}", self.request.service);
        let attempt = async |channel| {
            let request = client.request(self.request.clone());
            let response = stubs::discovery(channel).watch_service(request).await?;
            let (metadata, mut stream, extensions) = response.into_parts();
            let first = stream.message().await?;
            let first = first.ok_or_else(|| Status::unavailable("the agent ended the watch"))?;
            Ok(Response::from_parts(metadata, (first, stream), extensions))
        };
        let (first, stream) = client.retry_until_available(&what, attempt).await?.value;
        self.publish(first);
        Ok(stream)
    }

    fn publish(&self, state: ServiceState) {
        let has_changed = self.sender.read(|published| *published != state);
        if has_changed {
            self.sender.send_replace(state);
        }
    }
}

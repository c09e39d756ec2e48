//! An in-memory connection to this agent's own API, for the HTTP gateway and the shared console.
//!
//! Its requests pass the same authentication, limits, routing and audit as those from the network.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::StreamExt as _;
use holdfast_state::Actor;
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tokio::io::{DuplexStream, duplex};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

use crate::server::bearer::BearerAuth;
use crate::server::caller::CALLER_METADATA;
use crate::server::connections::{ApiConnection, Incoming};

/// Bytes that are buffered in each direction of a connection, and for each of its streams.
const BUFFER: u16 = u16::MAX;
/// The largest flow-control window of HTTP/2, so that unread streams never block the others.
const LARGEST_WINDOW: u32 = (1 << 31) - 1;
/// How long a new connection waits for the API to start.
const STARTUP: Duration = Duration::from_secs(5);

/// A handle to this agent's API, which can be created before the API is served.
#[derive(Clone, Default)]
pub struct LocalApi(Arc<watch::Sender<Option<Server>>>);

#[derive(Clone)]
struct Server {
    connections: mpsc::Sender<DuplexStream>,
    auth: BearerAuth,
}

impl fmt::Debug for LocalApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalApi").field("served", &self.0.read(Option::is_some)).finish()
    }
}

impl LocalApi {
    /// Returns a channel that connects on first use. Its tasks run on the current runtime.
    ///
    /// Each request needs a bearer token or the metadata of [`Self::acting_as`].
    pub fn channel(&self) -> Channel {
        let servers = self.0.subscribe();
        Endpoint::from_static("http://holdfast.invalid")
            .initial_stream_window_size(u32::from(BUFFER))
            .initial_connection_window_size(LARGEST_WINDOW)
            .connect_with_connector_lazy(service_fn(move |_| connect(servers.clone())))
    }

    /// Returns the metadata that makes a request on [`Self::channel`] act as this user.
    pub fn acting_as(actor: &Actor) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        let actor = MetadataValue::from_bytes(&actor.to_proto().encode_to_vec());
        metadata.insert_bin(CALLER_METADATA, actor);
        metadata
    }

    /// Returns what authenticates bearer tokens, while the API is served.
    pub(crate) fn auth(&self) -> Option<BearerAuth> {
        self.0.read(|server| server.as_ref().map(|server| server.auth.clone()))
    }

    /// Accepts connections until the returned stream is dropped.
    pub(crate) fn listen(&self, auth: BearerAuth) -> Incoming {
        let (connections, accepted) = mpsc::channel(1);
        self.0.send_replace(Some(Server { connections, auth }));
        let listening = Listening(self.clone());
        let connection = move |stream| {
            let _held = &listening;
            Ok(ApiConnection::in_process(stream))
        };
        ReceiverStream::new(accepted).map(connection).boxed()
    }
}

/// Releases the group when the server ends.
struct Listening(LocalApi);

impl Drop for Listening {
    fn drop(&mut self) {
        self.0.0.send_replace(None);
    }
}

async fn connect(
    mut servers: watch::Receiver<Option<Server>>,
) -> io::Result<TokioIo<DuplexStream>> {
    let stopped = || io::Error::new(io::ErrorKind::NotConnected, "this agent's API is not running");
    drop(timeout(STARTUP, servers.wait_for(Option::is_some)).await);
    let server = servers.current().ok_or_else(stopped)?;
    let (client, accepted) = duplex(BUFFER.into());
    server.connections.send(accepted).await.map_err(|_| stopped())?;
    Ok(TokioIo::new(client))
}

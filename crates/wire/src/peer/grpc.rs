//! Implements [`Wire`] over gRPC.
//!
//! Each peer has one connection for calls, and one for snapshots and large messages. So heartbeats
//! never wait behind megabytes. A connection is opened by the first message that needs it. After a
//! failure or a change of address, it is opened again.
//!
//! Small appends and proposals share a long-lived stream each ([`Line`]), so that neither waits for
//! the other. Keep-alive finds dead peers, and every message has its own time limit.
//!
//! If a call fails, the sender must know whether the message may have left. The transport takes a
//! message only from an open connection, so a message that was not taken was not sent.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _};
use holdfast_types::AgentId;
use holdfast_types::time::spelled;
use parking_lot::Mutex;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};
use tonic_prost::ProstCodec;

use super::envelope::{refusal_from_proto, to_proto};
use super::stream::{Line, MAX_BODY_BYTES};
use super::{
    MAX_CHUNK_BYTES, MAX_MESSAGE_BYTES, Message, MessageKind, PeerAddress, PeerRefusal,
    RefusalReason, Wire, WireError,
};
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::peer_service_client::PeerServiceClient;
use crate::tls::{ClientTls, Dialler};

/// The most peers with open connections. A further peer closes the connections of another.
const MAX_PEERS: usize = 256;
/// The time limit for opening a connection; longer than any round trip that the slowest timers bear.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
/// The time between two keep-alive pings.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// The time limit for the answer to a keep-alive ping.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The gRPC method of calls, as in the generated client.
const CALL: PathAndQuery = PathAndQuery::from_static("/holdfast.internal.v1.PeerService/Call");
/// The flow-control window of one stream, in bytes. The next constant is that of a connection.
const STREAM_WINDOW: u32 = 2 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// The settings of connections to peers.
#[derive(Debug, Clone, Default)]
pub struct GrpcWireConfig {
    /// The agent's certificate and the trusted authority. `None` uses plaintext.
    pub tls: Option<ClientTls>,
}

/// Sends messages to other agents over gRPC.
#[derive(Debug)]
pub struct GrpcWire {
    config: GrpcWireConfig,
    peers: Mutex<BTreeMap<AgentId, Arc<Peer>>>,
}

#[derive(Debug)]
struct Peer {
    address: String,
    /// The TLS settings of the connections. After a renewal or revocation, new connections replace them.
    tls: Option<Arc<Dialler>>,
    calls: Grpc<Channel>,
    /// The connection for messages that are too large for a line.
    bulk: Grpc<Channel>,
    appends: Line,
    proposals: Line,
    snapshots: PeerServiceClient<Channel>,
}

impl GrpcWire {
    /// Makes a wire, which opens its connections later.
    pub fn new(config: GrpcWireConfig) -> Self {
        Self { config, peers: Mutex::new(BTreeMap::new()) }
    }

    fn peer(&self, to: &PeerAddress) -> Result<Arc<Peer>, WireError> {
        let tls = self.config.tls.as_ref().map(ClientTls::current);
        let same = |peer: &&Arc<Peer>| {
            let renewed = match (&peer.tls, &tls) {
                (Some(used), Some(now)) => !Arc::ptr_eq(used, now),
                _ => false,
            };
            peer.address == to.address && !renewed
        };
        let mut peers = self.peers.lock();
        if let Some(peer) = peers.get(&to.id).filter(same) {
            return Ok(Arc::clone(peer));
        }
        let calls = channel(&to.address, tls.as_deref())?;
        let bulk = channel(&to.address, tls.as_deref())?;
        let grpc = |channel: &Channel| {
            Grpc::new(channel.clone())
                .max_decoding_message_size(MAX_MESSAGE_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES)
        };
        let line = || Line::new(PeerServiceClient::new(calls.clone()));
        let peer = Arc::new(Peer {
            address: to.address.clone(),
            appends: line(),
            proposals: line(),
            calls: grpc(&calls),
            bulk: grpc(&bulk),
            snapshots: PeerServiceClient::new(bulk).max_decoding_message_size(MAX_MESSAGE_BYTES),
            tls,
        });
        if peers.len() >= MAX_PEERS && !peers.contains_key(&to.id) {
            peers.pop_first();
        }
        peers.insert(to.id, Arc::clone(&peer));
        Ok(peer)
    }
}

/// Makes a connection that is opened by its first message.
fn channel(address: &str, tls: Option<&Dialler>) -> Result<Channel, WireError> {
    let scheme = if tls.is_some() { "https" } else { "http" };
    let wrong = |e: tonic::transport::Error| {
        WireError::Unreachable(format!("{address:?} is not usable: {}", chain(&e)))
    };
    let mut endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
        .map_err(wrong)?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    if let Some(tls) = tls {
        endpoint = tls.secure(endpoint).map_err(wrong)?;
    }
    Ok(endpoint.connect_lazy())
}

async fn ask(
    mut calls: Grpc<Channel>,
    request: Request<CallBody>,
) -> Result<Response<pb::PeerReply>, Status> {
    calls.ready().await.map_err(|error| Status::from_error(error.into()))?;
    calls.client_streaming(request, CALL, ProstCodec::default()).await
}

#[async_trait]
impl Wire for GrpcWire {
    async fn call(
        &self,
        to: &PeerAddress,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let peer = self.peer(to)?;
        if Line::carries(message.kind, &message.body) {
            let appends = message.kind == MessageKind::AppendEntries;
            let line = if appends { &peer.appends } else { &peer.proposals };
            return line.ask(message, timeout).await;
        }
        // The response to a provider request may be a whole zone.
        let is_bulk =
            message.body.len() > MAX_BODY_BYTES || message.kind == MessageKind::ProviderRequest;
        let calls = if is_bulk { &peer.bulk } else { &peer.calls };
        let taken = Arc::new(AtomicBool::new(false));
        let question = CallBody { message: Some(to_proto(message)), taken: Arc::clone(&taken) };
        let mut request = Request::new(question);
        request.set_timeout(timeout);
        let failed = match tokio::time::timeout(timeout, ask(calls.clone(), request)).await {
            Err(_) => WireError::Timeout(timeout),
            Ok(Err(status)) => failure(&status, timeout),
            Ok(Ok(reply)) => return answer(reply.into_inner()),
        };
        Err(if taken.swap(true, Ordering::AcqRel) { failed } else { not_sent(failed) })
    }

    async fn snapshot(
        &self,
        to: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let mut client = self.peer(to)?.snapshots.clone();
        let frames = Frames { head: Some(to_proto(head)), chunks };
        let mut request = Request::new(frames);
        request.set_timeout(timeout);
        match tokio::time::timeout(timeout, client.snapshot(request)).await {
            Err(_) => Err(WireError::Timeout(timeout)),
            Ok(Err(status)) => Err(failure(&status, timeout)),
            Ok(Ok(reply)) => answer(reply.into_inner()),
        }
    }
}

/// The body of a call, which records whether the transport has taken the message.
///
/// If the caller has given up before, the message is not sent.
struct CallBody {
    message: Option<pb::PeerMessage>,
    taken: Arc<AtomicBool>,
}

impl Stream for CallBody {
    type Item = pb::PeerMessage;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let message = self.message.take();
        Poll::Ready(message.filter(|_| !self.taken.swap(true, Ordering::AcqRel)))
    }
}

/// Converts the failure of a message that was not sent.
pub(super) fn not_sent(failed: WireError) -> WireError {
    match failed {
        WireError::Timeout(waited) => {
            WireError::NotConnected(format!("no connection within {}", spelled(waited)))
        }
        WireError::Unreachable(why) | WireError::Broken(why) => WireError::NotConnected(why),
        WireError::NotConnected(_) | WireError::Refused(_) => failed,
    }
}

/// The stream of a snapshot: its head, and then its chunks.
///
/// The compiler cannot prove a mapped stream `Send` inside a boxed future, so this is a type of its
/// own.
struct Frames {
    head: Option<pb::PeerMessage>,
    chunks: BoxStream<'static, Bytes>,
}

impl Stream for Frames {
    type Item = pb::SnapshotFrame;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        use pb::snapshot_frame::Frame;
        let frame = |frame| pb::SnapshotFrame { frame: Some(frame) };
        if let Some(head) = self.head.take() {
            return Poll::Ready(Some(frame(Frame::Head(head))));
        }
        self.chunks.poll_next_unpin(context).map(|chunk| {
            chunk.map(|chunk| {
                debug_assert!(chunk.len() <= MAX_CHUNK_BYTES, "senders cut snapshots to size");
                frame(Frame::Chunk(chunk))
            })
        })
    }
}

pub(super) fn answer(reply: pb::PeerReply) -> Result<Bytes, WireError> {
    match reply.result {
        Some(pb::peer_reply::Result::Body(body)) => Ok(body),
        Some(pb::peer_reply::Result::Refusal(refusal)) => {
            Err(WireError::Refused(refusal_from_proto(refusal)))
        }
        None => Err(WireError::Broken("the response has neither a body nor an error".to_owned())),
    }
}

pub(super) fn failure(status: &Status, timeout: Duration) -> WireError {
    match status.code() {
        Code::DeadlineExceeded | Code::Cancelled => WireError::Timeout(timeout),
        Code::PermissionDenied => {
            WireError::Refused(PeerRefusal::new(RefusalReason::Denied, status.message()))
        }
        Code::OutOfRange | Code::Internal | Code::DataLoss => {
            WireError::Broken(status.message().to_owned())
        }
        _ => {
            let text = match std::error::Error::source(status) {
                Some(source) => format!("{}: {}", status.message(), chain(source)),
                None => status.message().to_owned(),
            };
            if is_unconnected(status) {
                WireError::NotConnected(text)
            } else {
                WireError::Unreachable(text)
            }
        }
    }
}

/// Tells whether a connection that could not be opened caused the status.
fn is_unconnected(status: &Status) -> bool {
    let mut source = std::error::Error::source(status);
    while let Some(cause) = source {
        if cause.is::<tonic::ConnectError>() {
            return true;
        }
        source = cause.source();
    }
    false
}

/// The text of an error with all its sources. Transport errors have the cause last.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let more = cause.to_string();
        if !text.contains(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        source = cause.source();
    }
    // tonic and hyper may pass on the errors of rustls only as text.
    if text.contains("invalid peer certificate: Revoked") {
        return "its certificate is revoked; give it a new one with `holdfast ca renew`".to_owned();
    }
    if FOREIGN.iter().any(|why| text.contains(why)) {
        return "its certificate is not signed by the CA in our tls.ca; issue all certificates of a cluster \
         from one `holdfast ca init`"
            .to_owned();
    }
    text
}

/// The errors of rustls for a certificate of another authority.
const FOREIGN: [&str; 2] =
    ["invalid peer certificate: UnknownIssuer", "invalid peer certificate: BadSignature"];

//! Receives messages of other agents, checks their certificates, and passes the messages to the
//! [`PeerHandler`].
//!
//! With TLS, only agents may connect, and a message must name the cluster of the certificate. All
//! other messages are refused before their content is read. The handler knows the members. It
//! checks the message's cluster, group and agent, and whether the certificate belongs to the
//! sender.
//!
//! The messages of a conversation are handled even if the peer does not read the answers. Otherwise
//! a peer could freeze a handler, with all its locks and its time limit. The number of messages
//! under way is limited per connection, over all its conversations.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use holdfast_state::ActorKind;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio_util::task::AbortOnDropHandle;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use super::envelope::{from_proto, refusal_to_proto};
use super::grpc::chain;
use super::stream::{Line, MAX_ASKED};
use super::{
    MAX_MESSAGE_BYTES, MessageKind, PeerHandler, PeerRefusal, RefusalReason, Sender, WireError,
};
use crate::listener::{ConnectionLimits, LimitedListener, Port};
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::peer_service_server::{PeerService, PeerServiceServer};
use crate::tls::{CertificateFacts, Identity, ServerTls};

/// The time between two keep-alive pings on a silent connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(4);
/// The most messages of one connection that are handled at once.
const MAX_STREAMS: u32 = 512;
/// The limits for connections of other agents. Each has two, and more for a moment after a
/// certificate renewal.
pub const CONNECTIONS: ConnectionLimits =
    ConnectionLimits { total: 2048, local: 64, per_address: 512 };
/// The time after which a silent connection is closed. Keep-alive prevents that while the peer is
/// alive.
pub const SILENCE: Duration = Duration::from_secs(45);
const STREAM_WINDOW: u32 = 2 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// The reason why the peers' port is no longer served.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The server ended with an error.
    #[error("the peer listener on {address} stopped: {why}")]
    Ended {
        /// The address of the listener.
        address: String,
        /// The error of the transport.
        why: String,
    },
}

#[derive(Clone)]
struct Peers {
    handler: Arc<dyn PeerHandler>,
    /// Closed when the server accepts no more messages.
    open: watch::Receiver<()>,
    /// The limits of each connection, by its address.
    places: Arc<Mutex<BTreeMap<Option<SocketAddr>, Weak<StreamLimits>>>>,
}

/// The limits for the conversations of one connection. Appends and proposals have one each.
#[derive(Debug)]
struct StreamLimits {
    appends: Semaphore,
    proposals: Semaphore,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self { appends: Semaphore::new(MAX_ASKED), proposals: Semaphore::new(MAX_ASKED) }
    }
}

impl StreamLimits {
    /// Takes a permit for a message. Errors: it does not belong in a conversation, or too many are
    /// under way.
    fn take(&self, question: &pb::PeerMessage) -> Result<SemaphorePermit<'_>, PeerRefusal> {
        let kind = MessageKind(question.kind);
        if !Line::carries(kind, &question.body) {
            let why = "a peer stream carries only small Raft appends and proposals; send this as a \
                 separate call";
            return Err(PeerRefusal::new(RefusalReason::Malformed, why));
        }
        let appends = kind == MessageKind::AppendEntries;
        let places = if appends { &self.appends } else { &self.proposals };
        places.try_acquire().map_err(|_| {
            let why = format!(
                "{MAX_ASKED} requests of this kind are in flight on the connection; retry when one \
                 has completed"
            );
            PeerRefusal::new(RefusalReason::Busy, why)
        })
    }
}

/// Serves other agents on `listener` until `shutdown`. Errors: the transport failed.
pub async fn serve(
    listener: TcpListener,
    handler: Arc<dyn PeerHandler>,
    tls: Option<ServerTls>,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), ServeError> {
    let address =
        listener.local_addr().map_or_else(|_| "?".to_owned(), |a: SocketAddr| a.to_string());
    let mut server = Server::builder()
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .max_concurrent_streams(MAX_STREAMS)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    let (closing, open) = watch::channel(());
    let peers = Peers { handler, open, places: Arc::default() };
    let trust = tls.clone();
    let incoming = LimitedListener::new(listener, Port::Peers, CONNECTIONS, SILENCE).incoming();
    let service = PeerServiceServer::new(peers)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let service = InterceptedService::new(service, move |mut request: Request<()>| {
        let entitled = Entitled::of(&request, trust.as_ref()).map_err(Status::permission_denied)?;
        request.extensions_mut().insert(entitled);
        Ok(request)
    });
    let shutdown = async move {
        shutdown.await;
        drop(closing);
    };
    let router = server.add_service(service);
    let served = match tls {
        Some(tls) => router.serve_with_incoming_shutdown(tls.secure(incoming), shutdown).await,
        None => router.serve_with_incoming_shutdown(incoming, shutdown).await,
    };
    served.map_err(|e| ServeError::Ended { address, why: chain(&e) })
}

/// The sender and cluster that a connection's certificate proves.
#[derive(Clone)]
struct Entitled {
    sender: Sender,
    /// The cluster of the certificate. `None` without TLS allows any cluster.
    cluster: Option<String>,
    /// The certificate, and who knows whether it is revoked by now.
    certificate: Option<(Arc<CertificateFacts>, ServerTls)>,
}

impl Entitled {
    /// Reads the certificate of a connection. Errors: the reason why the peer may not send
    /// messages.
    ///
    /// `tls` requires the certificate of an agent.
    fn of(request: &Request<()>, tls: Option<&ServerTls>) -> Result<Self, String> {
        let Some(tls) = tls else {
            return Ok(Self { sender: Sender::Unproven, cluster: None, certificate: None });
        };
        let certificates = request.peer_certs();
        let leaf = certificates.as_deref().and_then(|chain| chain.first());
        let leaf = leaf.ok_or("the connection presents no certificate")?;
        let Identity { kind, name, cluster, .. } = Identity::of(leaf).map_err(|e| e.to_string())?;
        let certificate = CertificateFacts::of(leaf).map(|facts| (Arc::new(facts), tls.clone()));
        match kind {
            ActorKind::Agent => Ok(Self { sender: Sender::Certified(name), cluster, certificate }),
            _ => Err(format!(
                "the certificate of {name} is not an agent certificate; only agents may use the peer port"
            )),
        }
    }

    /// Returns the result that the interceptor stored in the request.
    fn known<T>(request: &Request<T>) -> Self {
        request.extensions().get::<Self>().cloned().expect("every request is looked at")
    }

    fn check(&self, head: &pb::PeerMessage) -> Result<(), PeerRefusal> {
        if let Some((certificate, tls)) = &self.certificate
            && tls.is_certificate_revoked(certificate)
        {
            let serial = &certificate.serial;
            let why = format!(
                "the sender's certificate {serial} is revoked; give it a new one with `holdfast ca renew`"
            );
            return Err(PeerRefusal::new(RefusalReason::Denied, why));
        }
        match &self.cluster {
            Some(cluster) if *cluster != head.cluster => {
                let why = format!(
                    "the certificate belongs to cluster {cluster}, but the message is for \
                     cluster {}",
                    head.cluster
                );
                Err(PeerRefusal::new(RefusalReason::Denied, why))
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl Peers {
    async fn answer(&self, entitled: &Entitled, message: pb::PeerMessage) -> pb::PeerReply {
        let answer = async {
            entitled.check(&message)?;
            self.handler.handle(&entitled.sender, from_proto(message)).await
        };
        reply(answer.await)
    }

    /// The limits that all conversations of a connection share.
    fn places_of(&self, connection: Option<SocketAddr>) -> Arc<StreamLimits> {
        let mut connections = self.places.lock();
        connections.retain(|_, places| places.strong_count() > 0);
        if let Some(places) = connections.get(&connection).and_then(Weak::upgrade) {
            return places;
        }
        let places = Arc::default();
        connections.insert(connection, Arc::downgrade(&places));
        places
    }
}

/// A stream of messages of one sender, each of which gets an answer.
struct Conversation {
    peers: Peers,
    entitled: Entitled,
    places: Arc<StreamLimits>,
}

impl Conversation {
    async fn answer(
        self: Arc<Self>,
        question: Result<pb::Question, Status>,
    ) -> Result<pb::Answer, Status> {
        let pb::Question { number, message } = question?;
        let message = message.ok_or_else(|| Status::invalid_argument("the request is empty"))?;
        let reply = match self.places.take(&message) {
            Ok(_place) => self.peers.answer(&self.entitled, message).await,
            Err(refusal) => reply(Err(refusal)),
        };
        Ok(pb::Answer { number, reply: Some(reply) })
    }
}

/// Runs the answer in a task that ends with the conversation.
fn apart(
    answer: impl Future<Output = Result<pb::Answer, Status>> + Send + 'static,
) -> impl Future<Output = Result<pb::Answer, Status>> {
    let task = AbortOnDropHandle::new(tokio::spawn(answer));
    task.map(|ended| ended.unwrap_or_else(|error| Err(Status::internal(error.to_string()))))
}

impl PeerService for Peers {
    async fn call(
        &self,
        request: Request<pb::PeerMessage>,
    ) -> Result<Response<pb::PeerReply>, Status> {
        let entitled = Entitled::known(&request);
        Ok(Response::new(self.answer(&entitled, request.into_inner()).await))
    }

    type ConverseStream = BoxStream<'static, Result<pb::Answer, Status>>;

    async fn converse(
        &self,
        request: Request<Streaming<pb::Question>>,
    ) -> Result<Response<Self::ConverseStream>, Status> {
        let conversation = Arc::new(Conversation {
            peers: self.clone(),
            entitled: Entitled::known(&request),
            places: self.places_of(request.remote_addr()),
        });
        let mut open = self.open.clone();
        // A conversation has no end of its own, and would hold up the server's.
        let closing = async move { drop(open.changed().await) };
        let answers = request
            .into_inner()
            .take_until(closing.boxed())
            .map(move |question| apart(Arc::clone(&conversation).answer(question)))
            .buffer_unordered(MAX_ASKED);
        Ok(Response::new(answers.boxed()))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotFrame>>,
    ) -> Result<Response<pb::PeerReply>, Status> {
        let entitled = Entitled::known(&request);
        let mut frames = request.into_inner();
        let Some(pb::SnapshotFrame { frame: Some(pb::snapshot_frame::Frame::Head(head)) }) =
            frames.message().await?
        else {
            let why = "a snapshot must begin with a header";
            let refusal = PeerRefusal::new(RefusalReason::Malformed, why);
            return Ok(Response::new(reply(Err(refusal))));
        };
        if let Err(refusal) = entitled.check(&head) {
            return Ok(Response::new(reply(Err(refusal))));
        }
        let head = from_proto(head);
        let answer = self.handler.handle_snapshot(&entitled.sender, head, chunks(frames)).await;
        Ok(Response::new(reply(answer)))
    }
}

fn chunks(
    frames: Streaming<pb::SnapshotFrame>,
) -> BoxStream<'static, Result<bytes::Bytes, WireError>> {
    let chunk = |frame: Result<pb::SnapshotFrame, Status>| match frame {
        Ok(pb::SnapshotFrame { frame: Some(pb::snapshot_frame::Frame::Chunk(chunk)) }) => Ok(chunk),
        Ok(_) => {
            Err(WireError::Broken("only data chunks may follow a snapshot's header".to_owned()))
        }
        Err(status) => Err(WireError::Unreachable(status.message().to_owned())),
    };
    frames.map(chunk).boxed()
}

fn reply(result: Result<bytes::Bytes, PeerRefusal>) -> pb::PeerReply {
    let result = match result {
        Ok(body) => pb::peer_reply::Result::Body(body),
        Err(refusal) => pb::peer_reply::Result::Refusal(refusal_to_proto(refusal)),
    };
    pb::PeerReply { result: Some(result) }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::future::BoxFuture;
    use holdfast_types::{AgentId, GroupId};
    use holdfast_watch::WatchExt as _;
    use tokio::sync::mpsc;
    use tokio::task::JoinHandle;
    use tonic::transport::{Channel, Endpoint};

    use super::super::envelope::to_proto;
    use super::super::grpc::answer;
    use super::super::stream::MAX_BODY_BYTES;
    use super::super::{GrpcWire, GrpcWireConfig, Message, PeerAddress, Wire as _};
    use super::*;
    use crate::pb::internal::v1::peer_service_client::PeerServiceClient;

    const PATIENCE: Duration = Duration::from_secs(10);

    /// A handler that answers the message `at once` immediately, and all others when the gate
    /// opens.
    ///
    /// Each of the others occupies a place until then, like a proposal that waits for its commit.
    struct GatedHandler {
        places: Semaphore,
        inside: watch::Sender<usize>,
        answered: watch::Sender<usize>,
        gate: watch::Sender<bool>,
    }

    impl PeerHandler for GatedHandler {
        fn handle<'a>(
            &'a self,
            _: &'a Sender,
            message: Message,
        ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
            Box::pin(async move {
                if message.body != "at once" {
                    let _place = self.places.acquire().await.expect("it is never closed");
                    self.inside.send_modify(|inside| *inside += 1);
                    drop(self.gate.subscribe().wait_for(|open| *open).await);
                }
                self.answered.send_modify(|answered| *answered += 1);
                Ok(message.body)
            })
        }

        fn handle_snapshot<'a>(
            &'a self,
            _: &'a Sender,
            _: Message,
            _: BoxStream<'static, Result<Bytes, WireError>>,
        ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
            Box::pin(async move {
                Err(PeerRefusal::new(RefusalReason::UnknownKind, "nobody sends one"))
            })
        }
    }

    struct Served {
        handler: Arc<GatedHandler>,
        address: String,
        server: JoinHandle<()>,
    }

    impl Drop for Served {
        fn drop(&mut self) {
            self.server.abort();
        }
    }

    async fn served(places: usize) -> Served {
        let handler = Arc::new(GatedHandler {
            places: Semaphore::new(places),
            inside: watch::Sender::new(0),
            answered: watch::Sender::new(0),
            gate: watch::Sender::new(false),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let answering = Arc::clone(&handler);
        let server = tokio::spawn(async move {
            serve(listener, answering, None, std::future::pending()).await.expect("it serves");
        });
        Served { handler, address, server }
    }

    async fn reaches(counter: &watch::Sender<usize>, number: usize) {
        let mut counter = counter.subscribe();
        let reached = counter.wait_for(|count| *count >= number);
        drop(tokio::time::timeout(PATIENCE, reached).await.expect("it gets there"));
    }

    fn message(kind: MessageKind, body: impl Into<Bytes>) -> Message {
        Message {
            cluster: "c".to_owned(),
            generation: 0,
            group: GroupId(1),
            from: AgentId(2),
            to: AgentId(1),
            kind,
            body: body.into(),
        }
    }

    /// A peer that speaks the protocol by hand.
    struct Conversation {
        questions: mpsc::UnboundedSender<pb::Question>,
        answers: Streaming<pb::Answer>,
        asked: u64,
    }

    impl Conversation {
        async fn open(channel: Channel) -> Self {
            let (questions, mut asked) = mpsc::unbounded_channel();
            let stream = futures_util::stream::poll_fn(move |context| asked.poll_recv(context));
            let answers = PeerServiceClient::new(channel).converse(stream).await;
            let answers = answers.expect("the peer converses").into_inner();
            Self { questions, answers, asked: 0 }
        }

        fn ask(&mut self, message: Message) {
            self.asked += 1;
            let message = Some(to_proto(message));
            let question = pb::Question { number: self.asked, message };
            self.questions.send(question).expect("the conversation goes on");
        }

        /// Asks where nothing else is asked.
        async fn call(&mut self, message: Message) -> Result<Bytes, RefusalReason> {
            self.ask(message);
            self.answer().await
        }

        async fn answer(&mut self) -> Result<Bytes, RefusalReason> {
            let told = tokio::time::timeout(PATIENCE, self.answers.message()).await;
            let told = told.expect("in time").expect("it goes on").expect("it goes on");
            match answer(told.reply.expect("it has a reply")) {
                Ok(body) => Ok(body),
                Err(WireError::Refused(refusal)) => Err(refusal.reason),
                Err(error) => panic!("{error}"),
            }
        }
    }

    async fn connect(served: &Served, window: u32) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", served.address));
        let endpoint = endpoint.expect("an address").initial_stream_window_size(window);
        endpoint.connect().await.expect("it listens")
    }

    #[tokio::test]
    async fn who_never_reads_keeps_no_place_from_others() {
        let served = served(4).await;
        let mut hostile = Conversation::open(connect(&served, 1).await).await;
        for _ in 0..4 {
            hostile.ask(message(MessageKind::Propose, "held"));
        }
        reaches(&served.handler.inside, 4).await;
        // The first answer fills the window, the second waits: from here on the transport asks for no more.
        for answered in 1..=2 {
            hostile.ask(message(MessageKind::Propose, "at once"));
            reaches(&served.handler.answered, answered).await;
        }
        served.handler.gate.send_replace(true);

        let wire = GrpcWire::new(GrpcWireConfig::default());
        let to = PeerAddress { id: AgentId(1), address: served.address.clone() };
        let answer = wire.call(&to, message(MessageKind::Propose, "held"), PATIENCE).await;
        assert_eq!(answer, Ok(Bytes::from("held")));
        reaches(&served.handler.answered, 7).await;
        drop(hostile);
    }

    #[tokio::test]
    async fn the_conversations_of_one_connection_share_its_places() {
        let served = served(2 * MAX_ASKED).await;
        let connection = connect(&served, STREAM_WINDOW).await;
        let mut first = Conversation::open(connection.clone()).await;
        for _ in 0..MAX_ASKED {
            first.ask(message(MessageKind::Propose, "held"));
        }
        reaches(&served.handler.inside, MAX_ASKED).await;

        let mut second = Conversation::open(connection).await;
        let proposed = second.call(message(MessageKind::Propose, "at once")).await;
        assert_eq!(proposed, Err(RefusalReason::Busy));
        let appended = second.call(message(MessageKind::AppendEntries, "at once")).await;
        assert_eq!(appended, Ok(Bytes::from("at once")));
        let mut other = Conversation::open(connect(&served, STREAM_WINDOW).await).await;
        let proposed = other.call(message(MessageKind::Propose, "at once")).await;
        assert_eq!(proposed, Ok(Bytes::from("at once")));

        drop(first);
        let given_back =
            async { while second.call(message(MessageKind::Propose, "at once")).await.is_err() {} };
        tokio::time::timeout(PATIENCE, given_back).await.expect("who leaves gives places back");
        assert_eq!(served.handler.inside.current(), MAX_ASKED);
    }

    #[tokio::test]
    async fn a_conversation_refuses_what_its_sender_would_send_by_a_call() {
        let served = served(1).await;
        let mut conversation = Conversation::open(connect(&served, STREAM_WINDOW).await).await;
        let large = Bytes::from(vec![0; MAX_BODY_BYTES + 1]);
        let (vote, propose) = (MessageKind::Vote, MessageKind::Propose);
        for (kind, body) in [(vote, Bytes::from("at once")), (propose, large)] {
            let refused = conversation.call(message(kind, body)).await;
            assert_eq!(refused, Err(RefusalReason::Malformed));
        }
        let answer = conversation.call(message(propose, "at once")).await;
        assert_eq!(answer, Ok(Bytes::from("at once")));
        assert_eq!(served.handler.answered.current(), 1);
    }
}

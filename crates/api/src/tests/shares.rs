//! What one client may take: it is told where its share ends, and others go on as if it were not there.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use holdfast_state::{Actor, Command};
use holdfast_types::RequestId;
use holdfast_wire::ca::{Authority, CertificateRole};
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use hyper::body::{Body as HttpBody, Bytes, Frame};
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::codegen::http::Request;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::fixture::{Node, apply, apply_zone, service};
use super::refusals::check;
use super::trust::{authority, material};
use crate::audit::reader_pool::READERS;
use crate::server::concurrency_limit::STREAMS;
use crate::server::request_body::{ARRIVAL, REQUEST_BYTES};
use crate::{ApiConfig, MAX_REQUEST_BYTES};

/// No wait of these tests is longer on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

async fn secured(authority: &Authority) -> Node {
    let tls = Some(material(authority, CertificateRole::Agent, "eu-1").server());
    Node::start_with(ApiConfig { tls, ..ApiConfig::default() }).await
}

/// A connection of a person.
async fn connect(node: &Node, authority: &Authority, name: &str) -> Channel {
    let tls = material(authority, CertificateRole::User, name).client(None);
    node.tls_channel(tls).await.expect("it is one of ours")
}

async fn beat(channel: Channel) -> bool {
    let beat = pb::HeartbeatRequest {
        service: "shop".to_owned(),
        endpoint: "blue-1".to_owned(),
        check: "beat".to_owned(),
    };
    let mut client = RegistryServiceClient::new(channel);
    let answers = client.heartbeat(tokio_stream::iter([beat])).await;
    let answer = answers.expect("there is a place").into_inner().message().await;
    answer.expect("the stream goes on").expect("an answer").accepted
}

#[tokio::test]
async fn streams_of_one_client_leave_places_to_others_and_to_heartbeats() {
    let authority = authority("demo");
    let node = secured(&authority).await;
    let mut registry = RegistryServiceClient::new(connect(&node, &authority, "bob").await);
    registry.apply_zone(apply_zone()).await.expect("it is possible");
    registry.apply_service(apply(service("shop"))).await.expect("it is possible");

    let (mut open, mut ann) = (Vec::new(), None);
    for count in 0..STREAMS.1 {
        // A connection carries 256 requests at once.
        if count % 200 == 0 {
            ann = Some(connect(&node, &authority, "ann").await);
        }
        let mut client = RegistryServiceClient::new(ann.clone().expect("it was just opened"));
        let watch = client.watch_services(pb::WatchServicesRequest::default()).await;
        open.push(watch.expect("there is a place"));
    }
    let ann = connect(&node, &authority, "ann").await;
    let mut client = RegistryServiceClient::new(ann.clone());
    let refused = client.watch_services(pb::WatchServicesRequest::default()).await;
    let told = format!("user ann has {} streams open on this agent", STREAMS.1);
    let status = refused.expect_err("she has her share");
    check(&status, Code::ResourceExhausted, "TOO_MANY_STREAMS", &told);

    assert!(beat(connect(&node, &authority, "bob").await).await);
    assert!(beat(ann).await, "her own heartbeats have places of their own");
    let watch = registry.watch_services(pb::WatchServicesRequest::default()).await;
    drop(watch.expect("others have places"));
    open.clear();
    let again = async {
        while client.watch_services(pb::WatchServicesRequest::default()).await.is_err() {}
    };
    tokio::time::timeout(PATIENCE, again).await.expect("places are given back");
}

/// Has the chain hold reasons of such a length, as the first release took them.
pub(super) fn record_reasons(node: &Node, count: u128, length: usize) {
    let command = |number: u128, command| {
        let actor = Actor::system();
        let outcome = node.replica.apply(Proposal {
            request_id: Some(RequestId(number)),
            actor,
            command,
            digest: None,
        });
        outcome.result.expect("it is possible");
    };
    for number in 1..=count {
        let lasting = Duration::from_secs(60);
        command(2 * number, Command::Pause { reason: "x".to_owned(), lasting });
        command(2 * number + 1, Command::Resume { reason: "r".repeat(length) });
    }
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn unread_exports_keep_no_thread() {
    let node = Node::start().await;
    record_reasons(&node, 20, 900_000);
    let mut open = Vec::new();
    for _ in 0..2 * READERS.0 {
        let mut client = AuditServiceClient::new(node.channel().await);
        let export = client.export_log(pb::ExportLogRequest { filter: None, binary: false }).await;
        open.push(export.expect("there is a place"));
    }
    let mut client = AuditServiceClient::new(node.channel().await);
    let newest = pb::ListRecordsRequest { newest_first: true, page_size: 1, ..Default::default() };
    let page = tokio::time::timeout(PATIENCE, client.list_records(newest)).await;
    assert_eq!(page.expect("threads are free").expect("a page").into_inner().records.len(), 1);
}

#[tokio::test]
async fn a_log_with_long_reasons_is_read_by_any_client() {
    let node = Node::start().await;
    record_reasons(&node, 12, 1_000_000);
    // This client takes messages of 4 MiB, as most do.
    let mut client = AuditServiceClient::new(node.channel().await);
    let mut request = pb::ListRecordsRequest { page_size: 1000, ..Default::default() };
    let mut found = 0;
    loop {
        let page = client.list_records(request.clone()).await.expect("it fits").into_inner();
        found += page.records.len();
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let count = usize::try_from(super::fixture::head(&node).length).expect("small");
    assert_eq!(found, count);
    let last = pb::TailRecordsRequest { last: 20, ..Default::default() };
    let mut tail = client.tail_records(last).await.expect("there is a place").into_inner();
    for sequence in count - 19..=count {
        let record = tail.message().await.expect("it fits").and_then(|told| told.record);
        assert_eq!(record.expect("a record").sequence, sequence as u64);
    }
    let all = pb::ExportLogRequest { filter: None, binary: false };
    let mut export = client.export_log(all).await.expect("there is a place").into_inner();
    let mut lines = 0;
    while let Some(page) = export.message().await.expect("it fits") {
        lines += page.lines.lines().count();
    }
    assert_eq!(lines, count);
}

/// The beginning of a message, and nothing after it.
struct Half(Option<Bytes>);

impl HttpBody for Half {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.0.take().map_or(Poll::Pending, |data| Poll::Ready(Some(Ok(Frame::data(data)))))
    }
}

/// How a request of this length is refused of which little is sent.
async fn send_half(mut channel: Channel, length: usize) -> Status {
    let length = u32::try_from(length).expect("small").to_be_bytes();
    let data = [&[0][..], &length, &[0; 7]].concat();
    let request = Request::post("/holdfast.v1.RegistryService/ApplyService")
        .header("content-type", "application/grpc")
        .body(Body::new(Half(Some(data.into()))));
    std::future::poll_fn(|context| channel.poll_ready(context)).await.expect("it is connected");
    let answer = channel.call(request.expect("it is possible")).await.expect("an answer");
    Status::from_header_map(answer.headers()).expect("a refusal")
}

/// The clock is virtual: it leaps when nothing else is to be done.
#[tokio::test(start_paused = true)]
async fn a_request_has_a_time_to_arrive() {
    let node = Node::start().await;
    let begun = tokio::time::Instant::now();
    let sending = send_half(node.channel().await, 1000);
    let status = tokio::time::timeout(2 * ARRIVAL, sending).await.expect("is refused");
    check(&status, Code::Unavailable, "TOO_LATE", "did not arrive within 30 s");
    let waited = begun.elapsed();
    assert!(waited >= ARRIVAL && waited < ARRIVAL + Duration::from_secs(1), "{waited:?}");
}

#[tokio::test]
async fn half_sent_requests_hold_the_memory_of_their_client_alone() {
    let authority = authority("demo");
    let node = secured(&authority).await;
    let ann = connect(&node, &authority, "ann").await;
    let mut halves = tokio::task::JoinSet::new();
    for _ in 0..=REQUEST_BYTES.1 / MAX_REQUEST_BYTES {
        halves.spawn(send_half(ann.clone(), MAX_REQUEST_BYTES));
    }
    let first = halves.join_next().await.expect("there are some").expect("no panic");
    let told = format!("requests from user ann are using {} MiB", REQUEST_BYTES.1 >> 20);
    check(&first, Code::ResourceExhausted, "TOO_MUCH_AT_ONCE", &told);
    let mut bob = RegistryServiceClient::new(connect(&node, &authority, "bob").await);
    bob.apply_zone(apply_zone()).await.expect("he has a share of his own");
    halves.shutdown().await;
    let again = async {
        let mut ann = RegistryServiceClient::new(ann);
        while ann.apply_zone(apply_zone()).await.is_err() {}
    };
    tokio::time::timeout(PATIENCE, again).await.expect("memory is given back");
}

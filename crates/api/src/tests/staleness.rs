//! Every read and stream of an agent without a quorum is marked as stale or ends.

use std::time::Duration;

use holdfast_consensus::QuorumContact;
use holdfast_wire::pb::metadata::{ALLOW_STALE_METADATA, STALE_METADATA};
use holdfast_wire::pb::{DESCRIPTORS, v1 as pb};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use tokio::time::timeout;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;
use tonic_types::StatusExt as _;

use super::fixture::{Node, apply, registry, service};

/// Only a request that hangs takes this long.
const LIMIT: Duration = Duration::from_secs(30);
/// First words of the unary methods that change nothing.
const READS: [&str; 9] =
    ["Check", "Dump", "Explain", "Get", "List", "Preview", "Search", "Verify", "Wait"];
/// Watches that a client may keep open without a quorum.
const WATCHES: [&str; 3] =
    ["AuditService/TailRecords", "RegistryService/WatchServices", "ResourceService/WatchResources"];

fn reads_and_streams() -> Vec<String> {
    let files = FileDescriptorSet::decode(DESCRIPTORS).expect("our own descriptors");
    let public = files.file.iter().filter(|file| file.package() == "holdfast.v1");
    let mut names = Vec::new();
    for service in public.flat_map(|file| &file.service) {
        for method in &service.method {
            let is_read = READS.iter().any(|word| method.name().starts_with(word));
            if is_read || method.server_streaming() {
                names.push(format!("{}/{}", service.name(), method.name()));
            }
        }
    }
    names
}

async fn open(
    node: &Node,
    method: &str,
    request: Request<()>,
) -> Result<Response<Streaming<()>>, Status> {
    let mut client = tonic::client::Grpc::new(node.channel().await);
    client.ready().await.expect("the node serves");
    let path = PathAndQuery::try_from(format!("/holdfast.v1.{method}")).expect("a path");
    let response = client.server_streaming(request, path, ProstCodec::<(), ()>::default());
    timeout(LIMIT, response).await.unwrap_or_else(|_| panic!("{method} waits for a quorum"))
}

/// Reads a stream to its end.
pub(super) async fn drain<T>(method: &str, mut stream: Streaming<T>) -> Result<(), Status> {
    let reading = async {
        while stream.message().await?.is_some() {}
        Ok(())
    };
    timeout(LIMIT, reading).await.unwrap_or_else(|_| panic!("{method} stays open"))
}

pub(super) fn is_no_quorum(status: &Status) -> bool {
    status.code() == Code::Unavailable
        && status.get_details_error_info().is_some_and(|info| info.reason == "NO_QUORUM")
}

fn isolate(node: &Node) {
    node.replica.quorum.send_replace(false);
    node.replica.contact.send_replace(QuorumContact::Lost);
}

fn allowing_stale<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(ALLOW_STALE_METADATA, "true".parse().expect("ASCII"));
    request
}

#[tokio::test]
async fn every_read_and_stream_is_marked_or_refused_without_waiting() {
    let node = Node::start().await;
    isolate(&node);
    let methods = reads_and_streams();
    assert!(methods.len() > 60, "{methods:?}");
    for method in &methods {
        match open(&node, method, Request::new(())).await {
            Ok(response) => {
                assert!(response.metadata().contains_key(STALE_METADATA), "{method}");
                drain(method, response.into_inner()).await.expect(method);
            }
            Err(status) if is_no_quorum(&status) => {}
            Err(status) => {
                assert!(!method.contains("/Watch"), "{method}: {status:?}");
                assert!(status.metadata().contains_key(STALE_METADATA), "{method}: {status:?}");
            }
        }
    }
}

#[tokio::test]
async fn open_watches_end_when_contact_is_lost() {
    let node = Node::start().await;
    let mut streams = Vec::new();
    for method in WATCHES {
        let response = open(&node, method, Request::new(())).await.expect(method);
        streams.push((method, response.into_inner()));
    }
    isolate(&node);
    for (method, stream) in streams {
        let end = drain(method, stream).await.expect_err(method);
        assert!(is_no_quorum(&end), "{method}: {end:?}");
    }
}

#[tokio::test]
async fn an_election_or_a_start_fails_no_read_and_ends_no_watch() {
    for (contact, is_marked) in [(QuorumContact::Recent, false), (QuorumContact::Awaited, true)] {
        let node = Node::start().await;
        let mut client = registry(&node).await;
        node.replica.quorum.send_replace(false);
        node.replica.contact.send_replace(contact);
        let watch = client.watch_services(pb::WatchServicesRequest::default()).await;
        let watch = watch.expect("it opens");
        assert_eq!(watch.metadata().contains_key(STALE_METADATA), is_marked);
        client.list_services(pb::ListServicesRequest::default()).await.expect("it is confirmed");
        client.apply_service(apply(service("shop"))).await.expect("it is valid");
        let mut watch = watch.into_inner();
        while watch.message().await.expect("no error").expect("no end").service_id != "shop" {}
    }
}

#[tokio::test]
async fn clients_can_accept_stale_state_except_of_leases_and_hook_calls() {
    let node = Node::start().await;
    isolate(&node);
    for method in WATCHES {
        let response = open(&node, method, allowing_stale(())).await.expect(method);
        assert!(response.metadata().contains_key(STALE_METADATA), "{method}");
    }
    for method in ["AuthorizationService/WatchAuthorization", "HookService/WatchGuardCalls"] {
        let refusal = open(&node, method, allowing_stale(())).await.expect_err(method);
        assert!(is_no_quorum(&refusal), "{method}: {refusal:?}");
    }
    let mut client = pb::approval_service_client::ApprovalServiceClient::new(node.channel().await);
    let consistency = pb::Consistency::Stale.into();
    let request = pb::ListApprovalsRequest { consistency, ..Default::default() };
    let response = client.list_approvals(request).await.expect("it needs no quorum");
    assert!(response.metadata().contains_key(STALE_METADATA));
}

#[tokio::test]
async fn a_released_cli_keeps_following_the_audit_log() {
    let node = Node::start().await;
    isolate(&node);
    let mut request = Request::new(());
    request.metadata_mut().insert("x-request-id", "1".parse().expect("ASCII"));
    let response = open(&node, "AuditService/TailRecords", request).await.expect("it opens");
    assert!(response.metadata().contains_key(STALE_METADATA));
}

//! The shared stubs keep gRPC's size limits and status codes, also towards tonic's own codec.

use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Result, Status};

use holdfast_proto::hook::hook_client::HookClient;
use holdfast_proto::hook::hook_server::{Hook, HookServer};
use holdfast_proto::hook::{CallRequest, CallResponse};

const LIMIT: usize = 100;

/// Repeats the hook's name `attempt` times, and returns the request's metadata.
struct Echo;

impl Hook for Echo {
    async fn call(&self, request: Request<CallRequest>) -> Result<Response<CallResponse>> {
        let CallRequest { hook, attempt, .. } = request.get_ref();
        if hook.is_empty() {
            return Err(Status::not_found("no hook"));
        }
        let output = hook.repeat(*attempt as usize);
        let mut response = Response::new(CallResponse { output, value: None });
        *response.metadata_mut() = request.metadata().clone();
        Ok(response)
    }
}

async fn serve() -> Channel {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = format!("http://{}", listener.local_addr().expect("it is bound"));
    let service =
        HookServer::new(Echo).max_decoding_message_size(LIMIT).max_encoding_message_size(2 * LIMIT);
    let server = tonic::transport::Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    Endpoint::from_shared(address).expect("a valid URL").connect_lazy()
}

/// A request of `length + 4` bytes.
fn request(length: usize, attempt: u32) -> Request<CallRequest> {
    Request::new(CallRequest { hook: "x".repeat(length), attempt, ..CallRequest::default() })
}

#[tokio::test]
async fn messages_metadata_and_errors_arrive() {
    let mut client = HookClient::new(serve().await);
    let mut traced = request(1, 3);
    traced.metadata_mut().insert("trace", "7".parse().unwrap());
    let response = client.call(traced).await.unwrap();
    assert_eq!(response.get_ref().output, "xxx");
    assert_eq!(response.metadata().get("trace").unwrap(), "7");
    assert_eq!(client.call(request(1, 0)).await.unwrap().into_inner(), CallResponse::default());
    let status = client.call(CallRequest::default()).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::NotFound, "no hook"));
}

#[tokio::test]
async fn size_limits_hold_on_both_sides() {
    let mut client = HookClient::new(serve().await);
    client.call(request(LIMIT - 4, 2)).await.unwrap();
    assert_eq!(client.call(request(LIMIT - 3, 1)).await.unwrap_err().code(), Code::OutOfRange);
    assert_eq!(client.call(request(LIMIT - 4, 3)).await.unwrap_err().code(), Code::OutOfRange);
    let mut client = client.max_decoding_message_size(10);
    client.call(request(1, 8)).await.unwrap();
    assert_eq!(client.call(request(1, 9)).await.unwrap_err().code(), Code::OutOfRange);
}

#[tokio::test]
async fn unknown_methods_and_malformed_messages_get_their_status() {
    let mut grpc = tonic::client::Grpc::new(serve().await);
    // Sends the bytes of each message as field 1, which the server reads as a string.
    let mut call = async |path, messages: &[&[u8]]| {
        grpc.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<Vec<u8>, CallResponse>::default();
        let messages: Vec<_> = messages.iter().map(|bytes| bytes.to_vec()).collect();
        let request = Request::new(tokio_stream::iter(messages));
        let call = grpc.client_streaming(request, PathAndQuery::from_static(path), codec);
        call.await.map_or_else(|status| status.code(), |_| Code::Ok)
    };
    assert_eq!(call("/holdfast.hook.v1.Hook/Call", &[b"x"]).await, Code::Ok);
    assert_eq!(call("/holdfast.hook.v1.Hook/Call", &[b"\xff"]).await, Code::Internal);
    assert_eq!(call("/holdfast.hook.v1.Hook/Call", &[b"x", b"\xff"]).await, Code::Internal);
    assert_eq!(call("/holdfast.hook.v1.Hook/Other", &[b"x"]).await, Code::Unimplemented);
}

/// The released items that are not generated. `holdfast-wire` tests the generated ones.
#[allow(unused_imports, reason = "resolving the imports is the test")]
mod released_paths {
    use holdfast_proto::metadata::{
        ABOUT_METADATA, ACTOR_METADATA, DECLARES_METADATA, DRIFT_METADATA, EMERGENCY_METADATA,
        GROUP_METADATA, GROUPS_METADATA, GROUPS_NOTE_METADATA, INDEX_METADATA, INTENT_METADATA,
        LEEWAY_METADATA, NOTE_METADATA, STOPPED_METADATA,
    };
    use holdfast_proto::{DESCRIPTORS, Payload, Server, Transport, hook, v1};
}

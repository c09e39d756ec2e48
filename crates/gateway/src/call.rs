//! Sends one HTTP request on as a gRPC call, and translates its response.

use axum::body::Body;
use axum::http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderValue, Method as Verb, Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::{StreamExt as _, stream};
use holdfast_proto::error_message::without_next_step;
use prost::Message as _;
use prost_reflect::DynamicMessage;
use tokio_util::sync::CancellationToken;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::error::ApiError;
use crate::json::CONTENT_TYPE_JSON;
use crate::methods::{METHODS, Method};
use crate::{events, headers, json, manifests, request};

/// The largest response message, in protobuf's encoding.
const MAX_RESPONSE_BYTES: usize = 32 * 1024 * 1024;

/// Serves HTTP requests from a gRPC channel.
#[derive(Debug, Clone)]
pub struct Gateway {
    channel: Channel,
    closing: CancellationToken,
}

impl Gateway {
    /// Creates a gateway whose event streams end when `closing` is cancelled.
    pub fn new(channel: Channel, closing: CancellationToken) -> Self {
        Self { channel, closing }
    }

    /// Responds to a request. `caller` names its identity, which keeps idempotency keys apart.
    pub async fn respond(&self, request: Request<Body>, caller: &str) -> Response {
        let (head, body) = request.into_parts();
        let Some(method) = METHODS.get(head.uri.path()) else {
            let message = format!("there is no method at {:.200}", head.uri.path());
            let next_step = "write /v1/SERVICE/METHOD; /v1/openapi.json lists all of them";
            return ApiError::new(StatusCode::NOT_FOUND, "UNKNOWN_METHOD", message, next_step)
                .into_response();
        };
        if !(head.method == Verb::POST || head.method == Verb::GET && method.is_read()) {
            let allowed = if method.is_read() { "GET, POST" } else { "POST" };
            let message = format!("{} allows only {allowed}", head.uri.path());
            let (status, next_step) = (StatusCode::METHOD_NOT_ALLOWED, "send it with POST");
            let error = ApiError::new(status, "METHOD_NOT_ALLOWED", message, next_step);
            return ([(ALLOW, allowed)], error).into_response();
        }
        let (message, id) = match encode(method, &head, body, caller).await {
            Ok(encoded) => encoded,
            Err(error) => return error.into_response(),
        };
        let mut response = self.call(method, &head, message).await.into_response();
        if let Some(Ok(id)) = id.map(|id| HeaderValue::try_from(format!("{id:.64}"))) {
            response.headers_mut().insert(headers::REQUEST_ID, id);
        }
        response
    }

    async fn call(
        &self,
        method: &Method,
        head: &Parts,
        message: Bytes,
    ) -> Result<Response, ApiError> {
        let mut request = tonic::Request::new(stream::iter([message]));
        headers::apply(&head.headers, &mut request)?;
        let path = PathAndQuery::try_from(method.grpc_path()).expect("protobuf names are ASCII");
        let mut grpc =
            Grpc::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        // On the wire, all four kinds of methods are streams in both directions.
        let (metadata, messages, _) = grpc.streaming(request, path, Encoded).await?.into_parts();
        let response = match method.is_event_stream() {
            true => self.event_stream(method, messages),
            false => single(method, messages).await?,
        };
        Ok((headers::of_response(&metadata), response).into_response())
    }

    fn event_stream(&self, method: &Method, messages: Streaming<Bytes>) -> Response {
        let (output, closing) = (method.rpc.output(), self.closing.clone());
        let decode = move |bytes: Result<Bytes, Status>| {
            DynamicMessage::decode(output.clone(), bytes?).map_err(ApiError::internal)
        };
        let shutdown = stream::once(async move {
            closing.is_cancelled().then(|| {
                let (status, message) = (StatusCode::SERVICE_UNAVAILABLE, "this agent is stopping");
                Err(ApiError::new(status, "SHUTTING_DOWN", message, "resume on another agent"))
            })
        });
        let messages = messages.map(decode).take_until(self.closing.clone().cancelled_owned());
        events::response(messages.chain(shutdown.filter_map(std::future::ready)), method.cursor())
    }
}

/// Returns the encoded request message and its request id.
async fn encode(
    method: &Method,
    head: &Parts,
    body: Body,
    caller: &str,
) -> Result<(Bytes, Option<String>), ApiError> {
    let mut message = request::message(method, head, body).await?;
    let id = request::assign_id(method, &mut message, &head.headers, caller)?;
    Ok((message.encode_to_vec().into(), id))
}

async fn single(method: &Method, mut messages: Streaming<Bytes>) -> Result<Response, ApiError> {
    let bytes = messages.message().await?.ok_or_else(|| ApiError::internal("it is empty"))?;
    // The status follows the message.
    messages.trailers().await?;
    let message = DynamicMessage::decode(method.rpc.output(), bytes).map_err(ApiError::internal)?;
    if method.rpc.is_server_streaming() {
        check_accepted(&message)?;
    }
    let mut body = Vec::new();
    json::write(&message, &mut body)?;
    if method.rpc.full_name() == manifests::METHOD
        && let Some(refusal) = manifests::to_error_response(&message, &body)?
    {
        return Ok(refusal);
    }
    Ok(([(CONTENT_TYPE, CONTENT_TYPE_JSON), (CACHE_CONTROL, "no-store")], body).into_response())
}

/// A bidirectional stream refuses a message in its response, in order to stay open. Over HTTP that
/// is an error, so that `curl --fail` notices it.
fn check_accepted(response: &DynamicMessage) -> Result<(), ApiError> {
    let field = |name| response.get_field_by_name(name);
    if field("accepted").and_then(|value| value.as_bool()) != Some(false) {
        return Ok(());
    }
    let text = |name| field(name).and_then(|value| value.as_str().map(str::to_owned));
    let problem = text("problem").unwrap_or_default();
    let next_step = text("next_step").filter(|step| !step.is_empty());
    let next_step = next_step.as_deref().unwrap_or("correct the request");
    let message = without_next_step(&problem, next_step);
    Err(ApiError::new(StatusCode::CONFLICT, "NOT_ACCEPTED", message, next_step))
}

/// The codec for messages that are already encoded.
#[derive(Debug, Clone, Copy)]
struct Encoded;

impl Codec for Encoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

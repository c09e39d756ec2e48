//! What all generated clients share.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, Stream, StreamExt as _};
use tonic::client::{Grpc, GrpcService};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{Body, StdError};
use tonic::{Request, Response, Result, Status, Streaming};

use crate::payload::{AnyMessage, Encoded, Messages, Payload, Receiving, downcast};

/// What a client sends its requests through, such as a `tonic::transport::Channel`.
pub trait Transport:
    GrpcService<
        tonic::body::Body,
        Future: Send,
        ResponseBody: Body<Data = Bytes, Error: Into<StdError> + Send> + Send + 'static,
    > + Send
{
}

impl<T> Transport for T where
    T: GrpcService<
            tonic::body::Body,
            Future: Send,
            ResponseBody: Body<Data = Bytes, Error: Into<StdError> + Send> + Send + 'static,
        > + Send
{
}

/// Defines a client's type, with the constructors and options that tonic's clients have.
macro_rules! client {
    ($(#[$docs:meta])* $name:ident) => {
        $(#[$docs])*
        #[derive(Debug, Clone)]
        pub struct $name<T>(tonic::client::Grpc<T>);

        impl $name<tonic::transport::Channel> {
            /// Connects to an endpoint.
            pub async fn connect(
                to: impl TryInto<tonic::transport::Endpoint, Error: Into<tonic::codegen::StdError>>,
            ) -> Result<Self, tonic::transport::Error> {
                Ok(Self::new(tonic::transport::Endpoint::new(to)?.connect().await?))
            }
        }

        impl<T> $name<T> {
            /// Makes a client that uses this transport.
            pub fn new(transport: T) -> Self {
                Self(tonic::client::Grpc::new(transport))
            }

            /// Makes a client whose requests pass through an interceptor.
            pub fn with_interceptor<F: tonic::service::Interceptor>(
                transport: T,
                interceptor: F,
            ) -> $name<tonic::codegen::InterceptedService<T, F>> {
                $name::new(tonic::codegen::InterceptedService::new(transport, interceptor))
            }

            /// Limits the size of a response message; the default is 4 MiB.
            #[must_use]
            pub fn max_decoding_message_size(self, limit: usize) -> Self {
                Self(self.0.max_decoding_message_size(limit))
            }

            /// Limits the size of a request message; by default there is no limit.
            #[must_use]
            pub fn max_encoding_message_size(self, limit: usize) -> Self {
                Self(self.0.max_encoding_message_size(limit))
            }
        }
    };
}

/// A call in progress.
pub(crate) type Pending<'a, R> = BoxFuture<'a, Result<Response<R>>>;
type Outgoing = Request<Messages<Encoded>>;

pub(crate) fn unary<'a, R: Payload>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    request: Request<impl Payload>,
) -> Pending<'a, R> {
    typed(receive_one(
        grpc,
        path,
        Receiving::any::<R>(),
        single(request.map(|message| message.to_bytes())),
    ))
}

pub(crate) fn server_streaming<'a, R: Payload>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    request: Request<impl Payload>,
) -> Pending<'a, Streaming<R>> {
    receive_stream(grpc, path, single(request.map(|message| message.to_bytes())))
}

pub(crate) fn client_streaming<'a, R: Payload>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    request: Request<impl Stream<Item: Payload> + Send + 'static>,
) -> Pending<'a, R> {
    typed(receive_one(grpc, path, Receiving::any::<R>(), several(request)))
}

pub(crate) fn streaming<'a, R: Payload>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    request: Request<impl Stream<Item: Payload> + Send + 'static>,
) -> Pending<'a, Streaming<R>> {
    receive_stream(grpc, path, several(request))
}

fn single(request: Request<Encoded>) -> Outgoing {
    request.map(|message| Messages(stream::iter([message]).boxed()))
}

fn several(request: Request<impl Stream<Item: Payload> + Send + 'static>) -> Outgoing {
    request.map(|messages| Messages(messages.map(|message| message.to_bytes()).boxed()))
}

fn typed<R: Payload>(call: Pending<'_, AnyMessage>) -> Pending<'_, R> {
    Box::pin(async move { Ok(call.await?.map(downcast)) })
}

#[inline(never)]
fn receive_one<'a>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    codec: Receiving<AnyMessage>,
    request: Outgoing,
) -> Pending<'a, AnyMessage> {
    Box::pin(async move {
        grpc.ready().await.map_err(not_ready)?;
        grpc.client_streaming(request, PathAndQuery::from_static(path), codec).await
    })
}

#[inline(never)]
fn receive_stream<'a, R: Payload>(
    grpc: &'a mut Grpc<impl Transport>,
    path: &'static str,
    request: Outgoing,
) -> Pending<'a, Streaming<R>> {
    Box::pin(async move {
        grpc.ready().await.map_err(not_ready)?;
        grpc.streaming(request, PathAndQuery::from_static(path), Receiving(R::from_bytes)).await
    })
}

fn not_ready(error: impl Into<StdError>) -> Status {
    Status::unknown(format!("Service was not ready: {}", error.into()))
}

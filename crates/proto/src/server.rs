//! What all generated servers share.

use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use futures_util::stream::{Stream, StreamExt as _};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::Grpc;
use tonic::{Request, Response, Result, Status, Streaming};

use crate::payload::{AnyMessage, Encoded, Messages, Payload, Receiving};

type Reply = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;
type Handler<I, O> = Box<dyn FnOnce(Request<I>) -> BoxFuture<'static, Result<Response<O>>> + Send>;
type EncodedStream = Messages<Result<Encoded>>;

/// The server of the gRPC service that `N` names.
#[derive(Clone)]
pub struct Server<N> {
    route: Arc<dyn Fn(Call) -> Reply + Send + Sync>,
    limits: Limits,
    name: PhantomData<N>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Limits {
    request: Option<usize>,
    response: Option<usize>,
}

impl Limits {
    fn grpc<M: Send + 'static>(self, codec: Receiving<M>) -> Grpc<Receiving<M>> {
        Grpc::new(codec).apply_max_message_size_config(self.request, self.response)
    }
}

impl<N> Server<N> {
    pub(crate) fn routing(route: impl Fn(Call) -> Reply + Send + Sync + 'static) -> Self {
        Self { route: Arc::new(route), limits: Limits::default(), name: PhantomData }
    }

    /// Limits the size of a request message; the default is 4 MiB.
    #[must_use]
    pub fn max_decoding_message_size(mut self, limit: usize) -> Self {
        self.limits.request = Some(limit);
        self
    }

    /// Limits the size of a response message; by default there is no limit.
    #[must_use]
    pub fn max_encoding_message_size(mut self, limit: usize) -> Self {
        self.limits.response = Some(limit);
        self
    }
}

impl<N> fmt::Debug for Server<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("limits", &self.limits).finish_non_exhaustive()
    }
}

impl<N> Service<http::Request<Body>> for Server<N> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Reply;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Reply {
        (self.route)(Call { request, limits: self.limits })
    }
}

/// A request on its way to its method.
pub(crate) struct Call {
    request: http::Request<Body>,
    limits: Limits,
}

impl Call {
    pub(crate) fn path(&self) -> &str {
        self.request.uri().path()
    }

    pub(crate) fn unary(
        self,
        codec: Receiving<AnyMessage>,
        handler: Handler<AnyMessage, Encoded>,
    ) -> Reply {
        let handler = Once(Some(handler));
        Box::pin(async move { Ok(self.limits.grpc(codec).unary(handler, self.request).await) })
    }

    pub(crate) fn server_streaming(
        self,
        codec: Receiving<AnyMessage>,
        handler: Handler<AnyMessage, EncodedStream>,
    ) -> Reply {
        let handler = Once(Some(handler));
        Box::pin(async move {
            Ok(self.limits.grpc(codec).server_streaming(handler, self.request).await)
        })
    }

    pub(crate) fn client_streaming<M: Payload>(
        self,
        codec: Receiving<M>,
        handler: Handler<Streaming<M>, Encoded>,
    ) -> Reply {
        let handler = Once(Some(handler));
        Box::pin(async move {
            Ok(self.limits.grpc(codec).client_streaming(handler, self.request).await)
        })
    }

    pub(crate) fn streaming<M: Payload>(
        self,
        codec: Receiving<M>,
        handler: Handler<Streaming<M>, EncodedStream>,
    ) -> Reply {
        let handler = Once(Some(handler));
        Box::pin(async move { Ok(self.limits.grpc(codec).streaming(handler, self.request).await) })
    }

    pub(crate) fn unimplemented(self) -> Reply {
        Box::pin(async { Ok(Status::unimplemented("").into_http()) })
    }
}

/// A handler as the service that tonic expects.
struct Once<I, O>(Option<Handler<I, O>>);

impl<I, O> Service<Request<I>> for Once<I, O> {
    type Response = Response<O>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<O>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<I>) -> Self::Future {
        self.0.take().expect("tonic calls a method once for each request")(request)
    }
}

pub(crate) fn encoded(response: Result<Response<impl Payload>>) -> Result<Response<Encoded>> {
    Ok(response?.map(|message| message.to_bytes()))
}

pub(crate) fn encoded_stream<M: Payload>(
    response: Result<Response<impl Stream<Item = Result<M>> + Send + 'static>>,
) -> Result<Response<EncodedStream>> {
    Ok(response?.map(|messages| Messages(messages.map(|message| Ok(message?.to_bytes())).boxed())))
}

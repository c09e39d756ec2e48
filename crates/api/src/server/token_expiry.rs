//! Ends the streams of a bearer token when it expires or is revoked, even if they are idle.

use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::Either;
use futures_util::stream::unfold;
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt as _, StreamBody};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tower::Layer;

use crate::http::connection_deadline::ConnectionDeadline;
use crate::server::LayerFuture;
use crate::server::bearer::BearerAuth;
use crate::server::caller::Caller;
use crate::server::concurrency_limit::Kind;

/// Longest time for which an idle stream outlasts its token.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Adds [`TokenExpiry`] to a service.
#[derive(Clone)]
pub(crate) struct TokenExpiryLayer(pub(crate) BearerAuth);

impl<S> Layer<S> for TokenExpiryLayer {
    type Service = TokenExpiry<S>;

    fn layer(&self, inner: S) -> TokenExpiry<S> {
        TokenExpiry { inner, auth: self.0.clone() }
    }
}

/// A service whose streams last only as long as the token that opened them.
#[derive(Clone)]
pub(crate) struct TokenExpiry<S> {
    inner: S,
    auth: BearerAuth,
}

impl<S> Service<Request<Body>> for TokenExpiry<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = LayerFuture<S::Future, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let caller = request.extensions().get::<Caller>().filter(|caller| caller.has_token());
        let Some(caller) = caller.cloned() else { return Either::Left(self.inner.call(request)) };
        let deadline = request.extensions().get::<ConnectionDeadline>().cloned();
        let is_stream = Kind::of(request.uri().path()) != Kind::Request;
        let (auth, responding) = (self.auth.clone(), self.inner.call(request));
        Either::Right(Box::pin(async move {
            let response = match &deadline {
                Some(deadline) => deadline.prolong_during(responding).await?,
                None => responding.await?,
            };
            if !is_stream || response.body().is_end_stream() {
                return Ok(response);
            }
            Ok(response.map(|body| WatchedStream { body, auth, caller, deadline }.into_body()))
        }))
    }
}

struct WatchedStream {
    body: Body,
    auth: BearerAuth,
    caller: Caller,
    /// Present if the connection has no certificate.
    deadline: Option<ConnectionDeadline>,
}

impl WatchedStream {
    fn into_body(self) -> Body {
        let frames = unfold(Some(self), |stream| async move {
            let mut stream = stream?;
            loop {
                let next = timeout(CHECK_EVERY, stream.body.frame()).await;
                if let Err(refusal) = stream.auth.recheck(&stream.caller) {
                    let mut trailers = HeaderMap::new();
                    // If the status does not fit, the trailers stay empty and still end the stream.
                    let _ = Status::from(refusal).add_header(&mut trailers);
                    return Some((Ok(Frame::trailers(trailers)), None));
                }
                if let Some(deadline) = &stream.deadline {
                    deadline.prolong();
                }
                if let Ok(frame) = next {
                    return Some((frame?, Some(stream)));
                }
            }
        });
        Body::new(StreamBody::new(frames))
    }
}

//! Proxies a request to an agent in another region, streaming in both directions.
//!
//! The request keeps its body, and with it its id. So a client that repeats it, here or there,
//! changes nothing twice. This agent itself never repeats one.

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::stream::unfold;
use holdfast_state::Actor;
use holdfast_state::regions::registry::RegionGroup;
use holdfast_wire::Convert as _;
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt as _, StreamBody};
use prost::Message as _;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tower::{Layer as _, ServiceExt as _, service_fn};

use super::{Due, GROUP_METADATA, Router, refused};
use crate::resources::dry_run::{SessionRef, session_expired_error};
use crate::server::caller::{CALLER_METADATA, Caller, TIMEOUT_METADATA};
use crate::server::context::closing;
use crate::server::refusal::Refusal;

/// Largest number in a gRPC timeout.
const MOST_DIGITS: u128 = 99_999_999;

/// Says to whom a request goes, and who asks.
pub(super) fn address_to(metadata: &mut MetadataMap, group: &RegionGroup, caller: &Actor) {
    let name = group.region.as_str().parse().expect("the name of a region is ASCII");
    metadata.insert(GROUP_METADATA, name);
    let caller = MetadataValue::from_bytes(&caller.to_proto().encode_to_vec());
    metadata.insert_bin(CALLER_METADATA, caller);
}

/// Gives a request with a limit only the time that is left of it.
pub(super) fn leave_time(headers: &mut HeaderMap, due: Due) {
    let left = format!("{}m", due.left().as_millis().clamp(1, MOST_DIGITS));
    if let (Some(limit), Ok(left)) =
        (headers.get_mut(TIMEOUT_METADATA), HeaderValue::try_from(left))
    {
        *limit = left;
    }
}

impl Router {
    /// Has an agent of the group's region answer, within the caller's share of this agent.
    pub(super) async fn pass_on(
        self: &Arc<Self>,
        group: RegionGroup,
        request: Request<Body>,
        due: Due,
    ) -> Response<Body> {
        let router = Arc::clone(self);
        let sending = service_fn(move |request: Request<Body>| {
            let (router, group) = (Arc::clone(&router), group.clone());
            async move {
                let sent = router.send(&group, request, due).await;
                Ok::<_, Infallible>(sent.unwrap_or_else(refused))
            }
        });
        let Ok(response) = self.intake.layer(sending).oneshot(request).await;
        response
    }

    async fn send(
        &self,
        group: &RegionGroup,
        request: Request<Body>,
        due: Due,
    ) -> Result<Response<Body>, Refusal> {
        let (mut head, body) = request.into_parts();
        let caller = head.extensions.remove::<Caller>();
        let caller = caller.expect("the gate names whoever it lets through");
        let mut line = self.reach(group, due).await?;
        let mut metadata = MetadataMap::from_headers(head.headers);
        let session = SessionRef::read(&metadata)?;
        if let Some(session) = session {
            line = self.lines.pin((group.id, session.id), line);
        }
        address_to(&mut metadata, group, &caller.actor);
        head.headers = metadata.into_headers();
        head.extensions.clear();
        leave_time(&mut head.headers, due);
        let name = group.region.to_string();
        match line.oneshot(Request::from_parts(head, body)).await {
            Ok(response) => Ok(response.map(|body| flowing(body, name, self.closing.clone()))),
            Err(error) => {
                self.lines.doubt(group.id);
                if session.is_some() {
                    return Err(session_expired_error(&format!(
                        "an agent of group {name} did not respond"
                    )));
                }
                Err(Refusal::new(
                    Code::Unavailable,
                    "OUTCOME_UNKNOWN",
                    format!(
                        "the request was forwarded to group {name}, and no response came: {error}"
                    ),
                    format!(
                        "retry with the same request id, preferably at an agent in {name}: it is \
                         applied only once"
                    ),
                ))
            }
        }
    }
}

/// An answer that ends with a reason when its line breaks, or this agent stops.
fn flowing(body: Body, group: String, stop: CancellationToken) -> Body {
    if body.is_end_stream() {
        return body;
    }
    let frames = unfold(Some((body, group, stop)), |open| async move {
        let (mut body, group, stop) = open?;
        let next = tokio::select! {
            biased;
            next = body.frame() => Some(next),
            () = stop.cancelled() => None,
        };
        let end = match next {
            Some(None) => return None,
            Some(Some(Ok(frame))) => {
                return Some((Ok::<_, Status>(frame), Some((body, group, stop))));
            }
            Some(Some(Err(_))) => Status::from(Refusal::new(
                Code::Unavailable,
                "OUTCOME_UNKNOWN",
                format!("the connection to group {group} broke during its response"),
                format!("retry with the same request id, preferably at an agent in {group}"),
            )),
            None => closing(),
        };
        let mut trailers = HeaderMap::new();
        // What does not fit into trailers leaves them empty: the stream ends all the same.
        let _ = end.add_header(&mut trailers);
        Some((Ok(Frame::trailers(trailers)), None))
    });
    Body::new(StreamBody::new(frames))
}

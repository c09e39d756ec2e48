//! Expires role bindings on time, even on an idle stream or with no leader to delete them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::unfold;
use holdfast_state::Actor;
use holdfast_state::access::rbac::Rights;
use holdfast_watch::WatchExt as _;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;
use tonic::{Code, Status};

use super::{Access, Reader};
use crate::server::refusal::Refusal;

/// Longest time for which a silent stream outlasts its right.
const LOOK_EVERY: Duration = Duration::from_millis(500);

impl Access {
    /// The rights by which an actor is judged at the group's present time.
    pub(super) fn rights_of(&self, actor: &Actor) -> Arc<Rights> {
        let rights = Arc::clone(&self.judge().view().current().rights);
        let Some(end) = rights.first_end(actor) else { return rights };
        let now = self.agreement.time().max(self.judge().time());
        if now < end {
            return rights;
        }
        Arc::new(rights.without(|_, binding| binding.until.is_some_and(|until| until.0 <= now)))
    }

    /// The frame that ends a stream whose reader may no longer read.
    pub(super) fn last_frame<T>(self: &Arc<Self>, reader: &Reader) -> Option<Frame<T>> {
        let Reader { actor, ask, scope } = reader;
        let rights = self.rights_of(actor);
        let denied = if let Err(denial) = rights.require(actor, ask) {
            self.record_at_times(actor, ask);
            Refusal::from(denial)
        } else {
            rights.read_scope(actor).filter(|now| Some(now) != scope.as_ref())?;
            let problem =
                format!("the role bindings that limit read access for {} have changed", actor.name);
            Refusal::new(Code::PermissionDenied, "PERMISSION_DENIED", problem, "repeat the request")
        };
        let mut trailers = HeaderMap::new();
        // What does not fit into trailers leaves them empty: the stream ends all the same.
        let _ = Status::from(denied).add_header(&mut trailers);
        Some(Frame::trailers(trailers))
    }

    /// An answer that ends with its reader's right, whether it has something to send or not.
    pub(super) fn watch_in_silence(self: Arc<Self>, body: Body, reader: Reader) -> Body {
        let frames = unfold(Some((self, body, reader)), |watched| async move {
            let (access, mut body, reader) = watched?;
            loop {
                let next = timeout(LOOK_EVERY, body.frame()).await;
                if let Some(last) = access.last_frame(&reader) {
                    return Some((Ok(last), None));
                }
                if let Ok(frame) = next {
                    return Some((frame?, Some((access, body, reader))));
                }
            }
        });
        Body::new(StreamBody::new(frames))
    }
}

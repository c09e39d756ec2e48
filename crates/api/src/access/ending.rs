//! Bindings that end at a time, also while a stream is silent, or no leader deletes them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::unfold;
use holdfast_core::Actor;
use holdfast_core::access::{Ask, Rights};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;

use super::Access;
use crate::refusal::Refusal;

/// Longest time for which a silent stream outlasts its right.
const LOOK_EVERY: Duration = Duration::from_millis(500);

impl Access {
    /// The rights by which an actor is judged at the group's present time.
    pub(super) fn rights_of(&self, actor: &Actor) -> Arc<Rights> {
        let rights = Arc::clone(&self.judge().view().borrow().rights);
        let Some(end) = rights.first_end(actor) else { return rights };
        let now = self.agreement.time().max(self.judge().time());
        if now < end {
            return rights;
        }
        Arc::new(rights.without(|_, binding| binding.until.is_some_and(|until| until.0 <= now)))
    }

    /// The frame that ends a stream whose reader may no longer read.
    pub(super) fn last_frame<T>(self: &Arc<Self>, actor: &Actor, ask: &Ask) -> Option<Frame<T>> {
        let denied = Refusal::from(self.rights_of(actor).check(actor, ask).err()?);
        self.record_at_times(actor, ask);
        let mut trailers = HeaderMap::new();
        // What does not fit into trailers leaves them empty: the stream ends all the same.
        let _ = Status::from(denied).add_header(&mut trailers);
        Some(Frame::trailers(trailers))
    }

    /// An answer that ends with its reader's right, whether it has something to send or not.
    pub(super) fn watch_in_silence(self: Arc<Self>, body: Body, actor: Actor, ask: Ask) -> Body {
        let frames = unfold(Some((self, body, actor, ask)), |watched| async move {
            let (access, mut body, actor, ask) = watched?;
            loop {
                let next = timeout(LOOK_EVERY, body.frame()).await;
                if let Some(last) = access.last_frame(&actor, &ask) {
                    return Some((Ok(last), None));
                }
                if let Ok(frame) = next {
                    return Some((frame?, Some((access, body, actor, ask))));
                }
            }
        });
        Body::new(StreamBody::new(frames))
    }
}

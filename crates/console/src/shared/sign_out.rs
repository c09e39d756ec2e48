//! Ends a session: in the browser and at this agent at once, and at the others through the log.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Redirect, Response};
use holdfast_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{sleep, timeout};
use tonic::Code;

use super::sessions::cookie_deletion_headers;
use super::{Session, SessionBackend, SharedConsole, set_cookie_headers};

/// The most sign-outs that an agent remembers by itself, and so the most that wait for a quorum.
const MAX_SIGN_OUTS: usize = 2048;
/// The longest time that a browser waits for its sign-out to be replicated.
const REPLICATION_WAIT: Duration = Duration::from_secs(2);
/// The pause between two attempts to replicate a sign-out.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The user and start of the sessions that have ended at this agent, newest first.
#[derive(Clone, Default)]
pub(super) struct EndedSessions(Arc<Mutex<VecDeque<(String, Timestamp)>>>);

impl EndedSessions {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(String, Timestamp)>> {
        self.0.lock()
    }

    pub(super) fn contains(&self, session: &Session) -> bool {
        self.lock()
            .iter()
            .any(|(name, start)| *start == session.started_at && *name == session.name)
    }

    fn insert(&self, session: &Session) {
        let mut sessions = self.lock();
        sessions.truncate(MAX_SIGN_OUTS - 1);
        sessions.push_front((session.name.clone(), session.started_at));
    }
}

impl SharedConsole {
    pub(super) async fn sign_out(&self, headers: &HeaderMap) -> Response {
        self.end_session(headers).await;
        (set_cookie_headers(cookie_deletion_headers(headers, 0)), Redirect::to("/auth/signed-out"))
            .into_response()
    }

    /// Ends the session of a request, if it has one.
    pub(super) async fn end_session(&self, headers: &HeaderMap) {
        let Some(session) = self.session(headers) else { return };
        self.signed_out.insert(&session);
        let task = tokio::spawn(replicate(self.host.clone(), self.signed_out.clone(), session));
        // Without a quorum, the task continues after the response.
        let _ = timeout(REPLICATION_WAIT, task).await;
    }
}

async fn replicate(host: Arc<dyn SessionBackend>, signed_out: EndedSessions, session: Session) {
    use Code::{Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown};
    while signed_out.contains(&session) && host.now() < session.expires_at {
        let Err(status) = host.end(&session).await else { return };
        if !matches!(
            status.code(),
            Cancelled | DeadlineExceeded | ResourceExhausted | Unavailable | Unknown
        ) {
            let problem = status.message();
            tracing::warn!(
                user = session.name,
                problem,
                "the session was ended on this agent only"
            );
            return;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

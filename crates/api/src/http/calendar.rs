//! `GET /maintenance.ics`: maintenance windows, to which calendar programs subscribe.
//!
//! Most of these programs ask for a user and a password. Some know only a URL, so it may have the
//! token: `?token=TOKEN`. No other path takes a token there, because URLs end up in logs.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderName, Uri};
use holdfast_calendar::{FEED_TYPE, maintenance_feed};
use tokio::task::spawn_blocking;
use url::form_urlencoded;

use super::Calls;
use super::auth::Caller;
use super::error::Problem;

/// The path of the feed.
pub(super) const PATH: &str = "/maintenance.ics";

/// The feed with its headers.
type Feed = ([(HeaderName, &'static str); 2], String);

pub(super) async fn feed(
    State(calls): State<Arc<Calls>>,
    Extension(caller): Extension<Caller>,
) -> Result<Feed, Problem> {
    let (view, at) = (calls.view_for(&caller)?, calls.deps.clock.now());
    let cluster = calls.deps.facts.identity().cluster;
    // Windows may repeat for a year. So the threads that vote do not expand them.
    let written = spawn_blocking(move || {
        let declared = view.resources.iter();
        let declared = declared.map(|(key, state)| (&key.name, &state.spec, state.revision));
        maintenance_feed(&cluster, declared, at)
    });
    let headers = [(CONTENT_TYPE, FEED_TYPE), (CACHE_CONTROL, "private")];
    Ok((headers, written.await.expect("nothing here panics")))
}

/// Returns the token in the URL of the feed, if it has one.
pub(super) fn token(url: &Uri) -> Option<String> {
    let query = url.query().filter(|_| url.path() == PATH)?;
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    pairs.find(|(name, _)| name == "token").map(|(_, token)| token.into_owned())
}

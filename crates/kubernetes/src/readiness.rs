//! `/healthz` and `/readyz`. The controller is ready while it sees the cluster and reaches Holdfast.

use std::collections::BTreeMap;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use holdfast_watch::WatchExt as _;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::inventory::Kind;

pub(crate) const API_SERVER: &str = "API server";
pub(crate) const HOLDFAST: &str = "Holdfast";
pub(crate) const ELECTION: &str = "election";
const STARTING: &str = "starting";

/// The problem of each part that has one.
#[derive(Debug)]
pub(crate) struct Readiness(watch::Sender<BTreeMap<&'static str, String>>);

impl Readiness {
    pub(crate) fn new() -> Self {
        let parts = Kind::ALL.map(Kind::name).into_iter().chain([API_SERVER, HOLDFAST]);
        Self(watch::Sender::new(parts.map(|part| (part, STARTING.to_owned())).collect()))
    }

    /// Records and logs a change of a part's problem.
    pub(crate) fn set(&self, part: &'static str, problem: Option<String>) {
        self.0.send_modify(|problems| match problem {
            Some(problem) if problems.get(part) == Some(&problem) => {}
            Some(problem) => {
                tracing::warn!(part, problem, "not ready");
                problems.insert(part, problem);
            }
            None if problems.remove(part).is_some() => tracing::info!(part, "ready"),
            None => {}
        });
    }

    /// Returns `true` if the API server responded to the last ping.
    pub(crate) fn sees_cluster(&self) -> bool {
        !self.0.read(|problems| problems.contains_key(API_SERVER))
    }

    /// Marks each kind as not listed yet.
    pub(crate) fn forget_lists(&self) {
        let starting = Kind::ALL.map(|kind| (kind.name(), STARTING.to_owned()));
        self.0.send_modify(|problems| problems.extend(starting));
    }

    /// Waits until each kind has been listed, or has failed once.
    pub(crate) async fn first_lists(&self) {
        let mut problems = self.0.subscribe();
        let is_over = problems.wait_for(|problems| {
            Kind::ALL.iter().all(|kind| problems.get(kind.name()).is_none_or(|it| it != STARTING))
        });
        drop(is_over.await);
    }

    pub(crate) async fn serve(&self, listener: TcpListener) -> std::io::Result<()> {
        let problems = self.0.subscribe();
        let ready = move || {
            let problems = problems.current();
            let lines = problems.iter().map(|(part, problem)| format!("{part}: {problem}\n"));
            std::future::ready(match problems.is_empty() {
                true => (StatusCode::OK, "ready\n".to_owned()),
                false => (StatusCode::SERVICE_UNAVAILABLE, lines.collect()),
            })
        };
        let routes = Router::new().route("/healthz", get("ok\n")).route("/readyz", get(ready));
        axum::serve(listener, routes).await
    }
}

//! Sends a provider's requests through another agent when this one cannot use the provider.
//!
//! The relay has no state. It signs each request with its own credentials, and returns the result.
//! A relayed write carries the fence like any other, so a late one fails in the same way.

use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use holdfast_dns::beside_other_tasks;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::{AgentId, DnsName};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use crate::api::{Cursor, Failure, FailureKind, Found, Limits, Page, Provider};
use crate::desired::Desired;
use crate::ownership::Owner;
use crate::reconciler::reconcile;
use crate::records::{Change, Kind, Record};
use crate::status::Status;

/// Time without a response after which the route is tested.
const SLOW_RESPONSE_THRESHOLD: Duration = Duration::from_secs(1);
/// Number of consecutive failures after which the route is tested, or left if they are refusals.
const MAX_FAILURES: u32 = 3;
/// Time limit of the request that tests a route.
const ROUTE_TEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Least time between two searches for a route.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

/// Why another agent did not relay a request.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The request cannot be encoded.
    #[error("{0}")]
    Encode(postcard::SerializerError<Infallible, Infallible>),
    /// The agent is unreachable, or refused the request.
    #[error("{0}")]
    Transport(Box<dyn std::error::Error + Send + Sync>),
}

/// The other agents that can send requests to one provider.
#[async_trait]
pub trait Relays: Send + Sync {
    /// Returns the agents to try, in a stable order.
    fn agents(&self) -> Vec<AgentId>;

    /// Has an agent call [`serve_relayed_request`]. Errors: why it did not respond.
    async fn send(&self, agent: AgentId, request: Vec<u8>) -> Result<Vec<u8>, RelayError>;
}

/// A call of a [`Provider`] method. Agents of different releases exchange this type and
/// [`Response`], so a change to their encoding needs new variants.
#[derive(Serialize, Deserialize)]
enum Request {
    List(Cursor),
    Lookup(Vec<DnsName>),
    Write(Vec<Change>),
    Check(Vec<(DnsName, Kind)>),
}

/// The fields that a request does not produce are empty.
#[derive(Default, Serialize, Deserialize)]
struct Response {
    records: Vec<Record>,
    next: Cursor,
    names: usize,
    changes: Vec<Change>,
}

impl Request {
    async fn execute(self, provider: &dyn Provider) -> Result<Response, Failure> {
        let empty = Response::default();
        Ok(match self {
            Self::List(cursor) => {
                let Page { records, next } = provider.list(cursor).await?;
                Response { records, next, ..empty }
            }
            Self::Lookup(names) => {
                let Found { records, names } = provider.lookup(&names).await?;
                Response { records, names, ..empty }
            }
            Self::Write(mut changes) => {
                provider.write(&mut changes).await?;
                Response { changes, ..empty }
            }
            Self::Check(sets) => {
                provider.check_permissions(&sets).await?;
                empty
            }
        })
    }
}

/// Executes the request of another agent, and returns the response; `None` if it is malformed.
pub async fn serve_relayed_request(provider: &dyn Provider, request: &[u8]) -> Option<Vec<u8>> {
    let request: Request = postcard::from_bytes(request).ok()?;
    let result = request.execute(provider).await;
    beside_other_tasks(|| postcard::to_vec(&result).ok())
}

/// A provider that is reached directly or through a relay, whichever works.
pub struct Router<'a> {
    direct: &'a dyn Provider,
    relays: &'a dyn Relays,
    route: &'a watch::Sender<Option<AgentId>>,
    needs_test: Notify,
    outages: AtomicU32,
    refused_pages: AtomicU32,
    failed_fences: AtomicU32,
}

impl fmt::Debug for Router<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Router").finish_non_exhaustive()
    }
}

impl<'a> Router<'a> {
    /// Creates a router, which keeps the relay that it uses in `route`.
    pub fn new(
        direct: &'a dyn Provider,
        relays: &'a dyn Relays,
        route: &'a watch::Sender<Option<AgentId>>,
    ) -> Self {
        Self {
            direct,
            relays,
            route,
            needs_test: Notify::new(),
            outages: AtomicU32::new(0),
            refused_pages: AtomicU32::new(0),
            failed_fences: AtomicU32::new(0),
        }
    }

    /// Like [`reconcile`], and changes the route whenever another one works better.
    pub async fn reconcile(
        &self,
        spec: &DnsProvider,
        cluster: &str,
        desired: watch::Receiver<Desired>,
        status: &watch::Sender<Status>,
    ) -> Result<Infallible, String> {
        let fence = Owner::new(spec, cluster)?.fence;
        let searching = async {
            loop {
                self.needs_test.notified().await;
                self.switch_to_working_route(&fence).await;
                sleep(SEARCH_PAUSE).await;
            }
        };
        tokio::select! {
            ended = reconcile(spec, cluster, self, desired, status) => ended,
            ended = searching => ended,
        }
    }

    /// Changes to the next route that works, unless the current one does.
    async fn switch_to_working_route(&self, fence: &DnsName) {
        let current = self.route.current();
        let mut routes = vec![None];
        routes.extend(self.relays.agents().into_iter().map(Some));
        // A refused route may pass the test, so each search continues where the last one ended.
        let place = routes.iter().position(|route| *route == current).unwrap_or_default();
        routes.rotate_left(place);
        routes.retain(|route| *route != current);
        if routes.is_empty()
            || !self.is_route_failing() && self.is_route_working(current, fence).await
        {
            return;
        }
        let test = |route| async move { (route, self.is_route_working(route, fence).await) };
        let mut tests: FuturesOrdered<_> = routes.into_iter().map(test).collect();
        while let Some((route, works)) = tests.next().await {
            if works {
                tracing::warn!(%fence, relay = ?route, "requests to a DNS provider now use a different route");
                for count in [&self.outages, &self.refused_pages, &self.failed_fences] {
                    count.store(0, Ordering::Relaxed);
                }
                self.route.send_replace(route);
                return;
            }
        }
    }

    /// Returns `true` if scans or writes keep failing on this route, whatever a lookup does.
    fn is_route_failing(&self) -> bool {
        let counts = [&self.refused_pages, &self.failed_fences];
        counts.iter().any(|count| count.load(Ordering::Relaxed) >= MAX_FAILURES)
    }

    async fn is_route_working(&self, route: Option<AgentId>, fence: &DnsName) -> bool {
        let read = async {
            match self.send_via(route, Request::Lookup(vec![fence.clone()])).await {
                // A hidden primary may refuse queries.
                Err(failure) if failure.is_rejection() => {
                    self.send_via(route, Request::List(Cursor::new())).await.is_ok()
                }
                Err(failure) => matches!(failure.kind, FailureKind::Throttled(_)),
                Ok(_) => true,
            }
        };
        timeout(ROUTE_TEST_TIMEOUT, read).await.unwrap_or(false)
    }

    async fn send_via(
        &self,
        route: Option<AgentId>,
        request: Request,
    ) -> Result<Response, Failure> {
        let Some(agent) = route else { return request.execute(self.direct).await };
        let failed = |why: &dyn fmt::Display| {
            Failure::unavailable(format!("agent {agent} did not relay the request: {why}"))
        };
        let request = postcard::to_vec(&request).map_err(|error| failed(&error))?;
        let response = self.relays.send(agent, request).await.map_err(|why| failed(&why))?;
        beside_other_tasks(|| postcard::from_bytes(&response)).map_err(|error| failed(&error))?
    }

    /// Sends a request on the current route, and gives up if that changes.
    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let mut routes = self.route.subscribe();
        let route = routes.current_and_update();
        let watchdog = async {
            sleep(SLOW_RESPONSE_THRESHOLD).await;
            self.needs_test.notify_one();
            pending().await
        };
        let result = tokio::select! {
            biased;
            result = self.send_via(route, request) => result,
            _ = routes.changed() => {
                return Err(Failure::unavailable("it did not respond; trying through another agent"));
            }
            never = watchdog => never,
        };
        self.count_consecutive_failures(&self.outages, FailureKind::Unavailable, &result);
        result
    }

    /// Counts the failures of one kind since the last success.
    fn count_consecutive_failures(
        &self,
        failures: &AtomicU32,
        kind: FailureKind,
        result: &Result<Response, Failure>,
    ) {
        let Err(failure) = result else { return failures.store(0, Ordering::Relaxed) };
        if failure.kind == kind && failures.fetch_add(1, Ordering::Relaxed) >= MAX_FAILURES - 1 {
            self.needs_test.notify_one();
        }
    }
}

#[async_trait]
impl Provider for Router<'_> {
    fn limits(&self) -> Limits {
        self.direct.limits()
    }

    async fn list(&self, cursor: Cursor) -> Result<Page, Failure> {
        let result = self.send(Request::List(cursor)).await;
        self.count_consecutive_failures(&self.refused_pages, FailureKind::Failed, &result);
        result.map(|Response { records, next, .. }| Page { records, next })
    }

    async fn lookup(&self, names: &[DnsName]) -> Result<Found, Failure> {
        let Response { records, names, .. } = self.send(Request::Lookup(names.to_vec())).await?;
        Ok(Found { records, names })
    }

    async fn write(&self, changes: &mut [Change]) -> Result<(), Failure> {
        // A name may be the cause of a failure, unless the fence is alone. The attempt is counted
        // beforehand, because this future is dropped if it times out.
        let is_last_attempt = changes.len() == 1
            && self.failed_fences.fetch_add(1, Ordering::Relaxed) >= MAX_FAILURES - 1;
        let result = self.send(Request::Write(changes.to_vec())).await;
        match &result {
            Ok(_) | Err(Failure { kind: FailureKind::Throttled(_), .. }) => {
                self.failed_fences.store(0, Ordering::Relaxed);
            }
            Err(_) if is_last_attempt => self.needs_test.notify_one(),
            Err(_) => {}
        }
        for (change, written) in changes.iter_mut().zip(result?.changes) {
            *change = written;
        }
        Ok(())
    }

    async fn check_permissions(&self, sets: &[(DnsName, Kind)]) -> Result<(), Failure> {
        self.send(Request::Check(sets.to_vec())).await.map(drop)
    }
}

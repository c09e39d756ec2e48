//! The state of one aggregated stream, without its I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use holdfast_types::GroupId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tonic::Status;

use crate::Client;
use crate::catalog::Catalog;
use crate::messages::DiscoveryRequest;
use crate::problems::{Problem, Problems, quoted};
use crate::redirects::Redirects;
use crate::resources::Kind;
use crate::subscription::{Source, Subscription};

/// The most streams of an agent.
pub(crate) const MAX_STREAMS: usize = 4096;
/// The most names to which all streams together subscribe.
const MAX_SUBSCRIPTIONS: usize = 1_000_000;
/// Age of a stream from which `doctor` reports that its client is ahead.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// Age of a stream from which an agent that is stale or behind sends its client to another.
pub(crate) const REDIRECT_AFTER: Duration = Duration::from_secs(15);
/// The same if only some regional services are stale. A lost region is stale at every agent, and
/// should rarely interrupt the updates of other groups.
pub(crate) const PARTLY_STALE_REDIRECT_AFTER: Duration = Duration::from_secs(60);

/// What all streams of an agent share.
#[derive(Debug)]
pub(crate) struct Shared {
    streams: Arc<Semaphore>,
    subscriptions: Arc<Semaphore>,
    next_id: AtomicU64,
    problems: Problems,
    pub(crate) redirects: Redirects,
}

impl Shared {
    pub(crate) fn new(problems: Problems) -> Arc<Self> {
        Arc::new(Self {
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            subscriptions: Arc::new(Semaphore::new(MAX_SUBSCRIPTIONS)),
            next_id: AtomicU64::new(0),
            problems,
            redirects: Redirects::default(),
        })
    }
}

/// One stream.
pub(crate) struct Session {
    id: u64,
    shared: Arc<Shared>,
    _permit: OwnedSemaphorePermit,
    client: Box<dyn Client>,
    /// The id that the client gives itself.
    node: Option<String>,
    is_envoy: bool,
    catalog: Arc<Catalog>,
    subscriptions: BTreeMap<Kind, Subscription>,
    started: Instant,
    /// The last time at which no subscription was waiting for its first response.
    served_at: Instant,
    /// The client's address, if it is known.
    pub(crate) peer: Option<IpAddr>,
    problem: Option<Problem>,
}

impl Session {
    /// Errors: the client may read nothing, or the agent has too many streams.
    pub(crate) fn open(
        shared: &Arc<Shared>,
        mut client: Box<dyn Client>,
        catalog: Arc<Catalog>,
    ) -> Result<Self, Status> {
        client.refresh()?;
        let full = "this agent has reached its limit of xDS streams; use another agent";
        let permit = Arc::clone(&shared.streams).try_acquire_owned();
        let permit = permit.map_err(|_| Status::resource_exhausted(full))?;
        metrics::gauge!(crate::STREAMS).increment(1.0);
        Ok(Self {
            id: shared.next_id.fetch_add(1, Ordering::Relaxed),
            shared: Arc::clone(shared),
            _permit: permit,
            client,
            node: None,
            is_envoy: false,
            catalog,
            subscriptions: BTreeMap::new(),
            started: Instant::now(),
            served_at: Instant::now(),
            peer: None,
            problem: None,
        })
    }

    /// Takes a request; types that Holdfast does not serve get no response. Errors: a limit.
    pub(crate) fn handle(&mut self, request: &DiscoveryRequest) -> Result<(), Status> {
        if self.node.is_none() {
            self.node = request.node.as_ref().map(|node| quoted(&node.id));
            self.is_envoy = request.node.as_ref().is_some_and(|it| it.user_agent_name == "envoy");
        }
        let Some(kind) = Kind::of(&request.type_url) else { return Ok(()) };
        let has_own_clusters = !self.subscriptions.contains_key(&Kind::Cluster);
        let subscription = self.subscriptions.entry(kind);
        let subscription =
            subscription.or_insert_with(|| Subscription::new(kind, request, self.is_envoy));
        if has_own_clusters {
            subscription.resend_assignments_if_warming(request);
        }
        subscription.handle(request, &self.catalog, &self.shared.subscriptions)
    }

    /// Takes a newer catalog. Errors: the client may no longer read, or should try another agent.
    pub(crate) fn update(&mut self, catalog: Arc<Catalog>) -> Result<(), Status> {
        if self.client.refresh()? {
            self.subscriptions.values_mut().for_each(|one| one.note_permissions(&*self.client));
        }
        for (id, was, is) in self.catalog.services.differences(&catalog.services) {
            for subscription in self.subscriptions.values_mut() {
                subscription.note_change(id, was.map(|was| &**was), is.map(|is| &**is));
            }
        }
        self.catalog = catalog;
        if !self.subscriptions.values().any(Subscription::is_starved) {
            self.served_at = Instant::now();
        }
        let is_behind = self.served_at.elapsed() >= REDIRECT_AFTER;
        if is_behind || self.max_stream_age().is_some_and(|age| self.started.elapsed() >= age) {
            return Err(self.redirect_to_other_agent());
        }
        Ok(())
    }

    /// Returns the age at which the stream ends, if any of the client's services is stale here.
    fn max_stream_age(&self) -> Option<Duration> {
        let stale = self.client.stale_groups();
        if stale.is_empty() {
            return None;
        }
        let names = self.subscriptions.values().flat_map(Subscription::names);
        let entries = names.filter_map(|id| self.catalog.services.get(id));
        let mut groups: BTreeSet<GroupId> = entries.map(|entry| entry.group).collect();
        if groups.is_empty() {
            groups.insert(GroupId::GLOBAL);
        }
        let followed = groups.len();
        groups.retain(|group| stale.contains(group));
        if groups.len() == followed || groups.contains(&GroupId::GLOBAL) {
            return Some(REDIRECT_AFTER);
        }
        (!groups.is_empty()).then_some(PARTLY_STALE_REDIRECT_AFTER)
    }

    fn redirect_to_other_agent(&self) -> Status {
        // Only gRPC subscribes to listeners. Envoy picks another agent by itself.
        if let Some(peer) = self.peer
            && self.subscriptions.contains_key(&Kind::Listener)
        {
            self.shared.redirects.record(peer);
        }
        Status::unavailable("this agent has no quorum, or is behind this client; try another agent")
    }

    /// Returns the parts of the next response, if one is due.
    pub(crate) fn respond(&mut self) -> Option<Vec<Bytes>> {
        let source = Source { catalog: &self.catalog, client: &*self.client };
        let response = self.subscriptions.values_mut().find_map(|one| one.respond(source));
        self.report_problem();
        response
    }

    fn report_problem(&mut self) {
        let is_ahead = self.subscriptions.values().any(|one| one.is_ahead(&self.catalog))
            && self.started.elapsed() >= REPORT_AFTER;
        let problems = self.subscriptions.values().filter_map(Subscription::problem);
        let problem = problems.chain(is_ahead.then_some(Problem::Ahead)).min();
        if problem == self.problem {
            return;
        }
        let client = format!("{:?} ({})", self.node.as_deref().unwrap_or(""), self.client.name());
        if let Some((problem, next)) = problem.as_ref().map(Problem::describe) {
            tracing::warn!(
                client,
                problem,
                next,
                "an xDS client is not receiving or accepting updates"
            );
        }
        self.shared.problems.set(self.id, problem.clone().map(|problem| (problem, client)));
        self.problem = problem;
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        metrics::gauge!(crate::STREAMS).decrement(1.0);
        self.shared.problems.set(self.id, None);
    }
}

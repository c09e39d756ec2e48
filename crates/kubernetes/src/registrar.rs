//! Renews the cluster's lease, and makes what it holds equal to the plan.
//!
//! Every pass compares with what Holdfast reports, so it also repairs an expired lease, a restored
//! backup and a service that was deleted and created again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_client::stubs;
use holdfast_failover::registration::PoolEndpoint;
use holdfast_types::ServiceId;
use holdfast_types::time::millis;
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::agents::{Agents, Group};
use crate::batches::{Batches, owner};
use crate::claim::{Problem, Reason};
use crate::fence::Fence;
use crate::inventory::Inventory;
use crate::options::Options;
use crate::plan::{Plan, sorted};
use crate::readiness::{HOLDFAST, Readiness};
use crate::report::{self, Observed, Reports};

/// Shortest and longest time between two passes.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// Time before a refused registration is sent again unchanged; each refusal is an audit record.
const REFUSAL_PAUSE: Duration = Duration::from_secs(60);

type Held = BTreeMap<ServiceId, Vec<PoolEndpoint>>;

struct Refusal {
    service: ServiceId,
    endpoints: Vec<PoolEndpoint>,
    problem: Problem,
    until: Instant,
}

pub(crate) struct Registrar<'a> {
    options: &'a Options,
    lease: String,
    agents: &'a Agents,
    refusals: Vec<Refusal>,
    /// The region groups, as the global group last named them.
    regions: Vec<String>,
    /// The services that may have endpoints of the lease. Holdfast names none after an expiry.
    occupied: BTreeSet<ServiceId>,
    fence: Fence,
}

impl<'a> Registrar<'a> {
    pub(crate) fn new(options: &'a Options, lease: String, agents: &'a Agents) -> Self {
        let (refusals, regions, occupied) = (Vec::new(), Vec::new(), BTreeSet::new());
        Self { options, lease, agents, refusals, regions, occupied, fence: Fence::default() }
    }

    /// Runs passes until the inventory may be older than what Holdfast has.
    pub(crate) async fn run(
        &mut self,
        mut changes: watch::Receiver<Inventory>,
        reports: &watch::Sender<Reports>,
        readiness: &Readiness,
    ) {
        loop {
            self.refusals.retain(|refusal| refusal.until > Instant::now());
            let inventory = changes.current_and_update();
            let agents = self.agents;
            let lease = self.lease.clone();
            let regions = self.regions.clone();
            let groups = regions.iter().map(|it| Group::Named(it)).chain([Group::Global]);
            let interval = self.options.lease / 6;
            let renewals = groups.map(|group| keep_alive(agents, group, &lease, interval));
            // A group that hangs delays the pass, but must not let the lease expire in the others.
            tokio::select! {
                () = self.pass(&inventory, reports, readiness) => {}
                _ = join_all(renewals) => {}
            }
            sleep(SHORTEST_PAUSE).await;
            if std::mem::take(&mut self.fence.needs_lists) {
                return;
            }
            let pause = LONGEST_PAUSE.min(self.options.lease / 3).saturating_sub(SHORTEST_PAUSE);
            drop(timeout(pause, changes.changed()).await);
        }
    }

    async fn pass(
        &mut self,
        inventory: &Inventory,
        reports: &watch::Sender<Reports>,
        readiness: &Readiness,
    ) {
        let mut plan = Plan::new(self.options, inventory);
        let renewed = self.renew().await;
        readiness.set(HOLDFAST, renewed.as_ref().err().map(|it| it.message().to_owned()));
        let observed = match renewed {
            Ok(held) => self.reconcile(&mut plan, &held).await,
            Err(status) => {
                let problem = Problem(Reason::Unavailable, status.message().to_owned());
                for service in Vec::from_iter(plan.claims.keys().cloned()) {
                    plan.reject(&service, |_| Some(problem.clone()));
                }
                BTreeMap::new()
            }
        };
        if readiness.sees_cluster() && !self.fence.needs_lists {
            reports.send_replace(report::all(inventory, &plan, &observed));
        }
    }

    /// Renews the lease in every group, and returns what it holds. Errors: the global group failed.
    async fn renew(&mut self) -> Result<Held, Status> {
        let message = pb::RenewLeaseRequest { lease: self.lease.clone(), must_exist: false };
        let send = async |channel, request| stubs::registry(channel).renew_lease(request).await;
        let global = self.agents.call(Group::Global, message.clone(), &send).await?;
        let regions = global.metadata().get("holdfast-groups").and_then(|it| it.to_str().ok());
        self.regions =
            regions.unwrap_or_default().split_terminator(',').map(str::to_owned).collect();
        let mut services = global.into_inner().services;
        for region in self.regions.iter().map(String::as_str) {
            match self.agents.call(Group::Named(region), message.clone(), &send).await {
                Ok(response) => services.extend(response.into_inner().services),
                Err(status) => tracing::warn!(region, error = status.message(), "cannot renew"),
            }
        }
        let held = services.into_iter().filter_map(|one| {
            Some((one.service.parse().ok()?, decoded(one.endpoints.into_iter())))
        });
        Ok(held.collect())
    }

    /// Updates the services that differ from the plan, and returns what was read of them.
    ///
    /// All are read before any is changed: an object that names a missing service keeps the
    /// endpoints that it has in another.
    async fn reconcile(
        &mut self,
        plan: &mut Plan<'_>,
        held: &Held,
    ) -> BTreeMap<ServiceId, Observed> {
        self.occupied.extend(held.keys().cloned());
        let services: BTreeSet<ServiceId> =
            plan.claims.keys().chain(&self.occupied).cloned().collect();
        let mut entries = Vec::new();
        for service in services {
            let live = held.get(&service).map_or(&[][..], Vec::as_slice);
            if !live.is_empty()
                && plan.wanted(&service, &[]) == live
                && !plan.shows_status(&service)
            {
                self.fence.read(&service, live);
                continue;
            }
            match self.read(&service).await {
                Ok(entry) => {
                    plan.reject(&service, |endpoints| missing_pool(&entry, endpoints));
                    // Unlike `live`, these include the lease's endpoints from before it expired.
                    let own = self.own_endpoints(&entry);
                    self.fence.read(&service, &own);
                    entries.push((service, live, own, entry));
                }
                Err(problem) => {
                    self.occupied
                        .retain(|it| *it != service || problem.0 != Reason::ServiceNotFound);
                    plan.reject(&service, |_| Some(problem.clone()));
                }
            }
        }
        if self.fence.needs_lists {
            return BTreeMap::new();
        }
        let (mut observed, mut lines) = (BTreeMap::new(), BTreeMap::new());
        for (service, live, own, entry) in entries {
            let wanted = plan.wanted(&service, &own);
            match self.update(&service, entry.revision, &wanted, &own, live).await {
                Ok(refused) => plan.reject(&service, |it| refused.get(owner(it.first()?)).cloned()),
                Err(problem) => plan.reject(&service, |_| Some(problem.clone())),
            }
            if plan.shows_status(&service) {
                let line = self.line(&service, &mut lines).await;
                observed
                    .insert(service, Observed { status: entry.status.unwrap_or_default(), line });
            }
        }
        observed
    }

    /// Registers as much of `wanted` as Holdfast accepts, and returns the refusals by owner.
    ///
    /// If no change is accepted, `own` regains an expired lease.
    async fn update(
        &mut self,
        service: &ServiceId,
        mut revision: u64,
        wanted: &[PoolEndpoint],
        own: &[PoolEndpoint],
        live: &[PoolEndpoint],
    ) -> Result<BTreeMap<String, Problem>, Problem> {
        if wanted.is_empty() && own.is_empty() {
            self.occupied.remove(service);
        } else {
            self.occupied.insert(service.clone());
        }
        let mut batches = Batches::new(own, wanted);
        while let Some(request) = batches.request() {
            match self.register(service, revision, request.clone()).await {
                Ok(next) => {
                    revision = next;
                    batches.accept(request);
                }
                Err(problem) if problem.0 == Reason::Refused => batches.refuse(problem),
                Err(problem) => return Err(problem),
            }
        }
        if batches.current == own && own != live {
            self.register(service, revision, own.to_vec()).await?;
        }
        Ok(batches.refused)
    }

    async fn read(&mut self, service: &ServiceId) -> Result<pb::ServiceEntry, Problem> {
        let message = pb::GetServiceRequest { service: service.to_string(), ..Default::default() };
        let send = async |channel, request| stubs::registry(channel).get_service(request).await;
        match self.agents.call(Group::Of(service), message, send).await {
            Ok(response) => Ok(response.into_inner().service.unwrap_or_default()),
            Err(status) if status.code() == Code::NotFound => {
                let message =
                    format!("Holdfast has no service {service}; create it with `holdfast apply`");
                Err(Problem(Reason::ServiceNotFound, message))
            }
            Err(status) => Err(problem(&status)),
        }
    }

    /// Returns a service's line of `holdfast status`. `lines` keeps those that came with it.
    async fn line(
        &mut self,
        service: &ServiceId,
        lines: &mut BTreeMap<String, pb::ServiceLine>,
    ) -> Option<pb::ServiceLine> {
        let id = service.to_string();
        if !lines.contains_key(&id) {
            let namespace = service.namespace().to_owned();
            let message = pb::GetStatusRequest { namespace, ..Default::default() };
            let send = async |channel, request| stubs::status(channel).get_status(request).await;
            let response = self.agents.call(Group::Of(service), message, send).await.ok()?;
            lines.extend(response.into_inner().services.into_iter().map(|it| (it.id.clone(), it)));
        }
        lines.remove(&id)
    }

    fn own_endpoints(&self, entry: &pb::ServiceEntry) -> Vec<PoolEndpoint> {
        let is_own = |lease: &pb::EndpointLease| lease.id.rsplit('/').next() == Some(&self.lease);
        let statuses = entry.status.iter().flat_map(|status| &status.endpoints);
        let own = statuses.filter(|one| one.lease.as_ref().is_some_and(is_own));
        let own: BTreeSet<&String> = own.map(|one| &one.endpoint).collect();
        decoded(entry.spec.iter().flat_map(|spec| &spec.pools).flat_map(|pool| {
            let endpoints = pool.endpoints.iter().filter(|one| own.contains(&one.name));
            endpoints.map(|one| pb::PoolEndpoint {
                pool: pool.name.clone(),
                endpoint: Some(one.clone()),
            })
        }))
    }

    /// Replaces the lease's endpoints in a service in one change, if it still has this revision.
    /// Returns the new revision.
    async fn register(
        &mut self,
        service: &ServiceId,
        revision: u64,
        endpoints: Vec<PoolEndpoint>,
    ) -> Result<u64, Problem> {
        let is_same = |it: &&Refusal| it.service == *service && it.endpoints == endpoints;
        if let Some(refusal) = self.refusals.iter().find(is_same) {
            return Err(refusal.problem.clone());
        }
        let message = pb::RegisterLeasedRequest {
            request_id: uuid::Uuid::new_v4().to_string(),
            service: service.to_string(),
            lease: self.lease.clone(),
            ttl_ms: millis(self.options.lease),
            endpoints: endpoints.iter().map(PoolEndpoint::to_proto).collect(),
            replace: true,
            if_revision: Some(revision),
        };
        let send = async |channel, request| stubs::registry(channel).register_leased(request).await;
        let status = match self.agents.call(Group::Of(service), message, send).await {
            Ok(response) => {
                tracing::info!(%service, endpoints = endpoints.len(), "registered");
                let response = response.into_inner();
                if response.changed {
                    self.fence.wrote(service, endpoints);
                }
                return Ok(response.revision);
            }
            Err(status) => status,
        };
        self.fence.needs_lists |= status.code() == Code::Aborted;
        tracing::warn!(%service, error = status.message(), "cannot register");
        let problem = problem(&status);
        if problem.0 == Reason::Refused {
            let (problem, until) = (problem.clone(), Instant::now() + REFUSAL_PAUSE);
            self.refusals.push(Refusal { service: service.clone(), endpoints, problem, until });
        }
        Err(problem)
    }
}

/// Renews the lease in one group after every `interval`. The pass reports the failures.
async fn keep_alive(agents: &Agents, group: Group<'_>, lease: &str, interval: Duration) {
    let send = async |channel, request| stubs::registry(channel).renew_lease(request).await;
    loop {
        sleep(interval).await;
        let message = pb::RenewLeaseRequest { lease: lease.to_owned(), must_exist: false };
        drop(agents.call(group, message, &send).await);
    }
}

fn decoded(endpoints: impl Iterator<Item = pb::PoolEndpoint>) -> Vec<PoolEndpoint> {
    sorted(endpoints.filter_map(|one| PoolEndpoint::from_proto(one).ok()))
}

fn problem(status: &Status) -> Problem {
    match status.code() {
        Code::Unavailable | Code::Aborted => {
            Problem(Reason::Unavailable, status.message().to_owned())
        }
        _ => {
            Problem(Reason::Refused, format!("Holdfast rejected the request: {}", status.message()))
        }
    }
}

/// Finds a pool that the service lacks, so that one object's typo does not block the others.
fn missing_pool(entry: &pb::ServiceEntry, endpoints: &[PoolEndpoint]) -> Option<Problem> {
    let spec = entry.spec.as_ref()?;
    let pools: Vec<&str> = spec.pools.iter().map(|pool| pool.name.as_str()).collect();
    let missing = &endpoints.iter().find(|one| !pools.contains(&one.pool.as_str()))?.pool;
    let (id, pools) = (&spec.id, pools.join(", "));
    let message = format!("service {id} has no pool {missing}; add it, or choose one of: {pools}");
    Some(Problem(Reason::PoolNotFound, message))
}

//! Collects the state of one group for the checks.
//!
//! Data is read on demand. What several checks need is read once, and so is its error: an agent
//! that hangs costs one timeout for each list instead of one for each check.

use holdfast_client::failure::Failure;
use holdfast_client::stale_reads::read_without_stale_warning;
use holdfast_client::{Client, reads, rpc, stubs};
use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_types::Timestamp;
use holdfast_types::spec::Service;
use holdfast_wire::pb::v1 as pb;
use tokio::sync::OnceCell;
use tonic::{Code, Response};

use crate::survey::Survey;

/// A group has at most this many SLOs, so one page is enough.
const SLO_PAGE_SIZE: u32 = 1000;
const STALE_CONSISTENCY: i32 = pb::Consistency::Stale as i32;

type CachedRead<T> = OnceCell<Result<T, Failure>>;

/// The state of one group, as far as the caller may read it.
#[derive(Debug)]
pub struct Facts {
    client: Client,
    stale: bool,
    max_services: Option<usize>,
    /// The namespace whose services are listed; empty for all.
    pub(crate) namespace: String,
    /// When the collection started.
    pub(crate) now: Timestamp,
    overview: CachedRead<pb::GetStatusResponse>,
    services: CachedRead<pb::ListServicesResponse>,
    zones: CachedRead<pb::ListZonesResponse>,
    alerts: CachedRead<pb::ListAlertsResponse>,
    resources: CachedRead<Vec<Resource>>,
    plan_checks: CachedRead<Vec<pb::PlanCheck>>,
}

async fn get_or_fetch<T>(
    cell: &CachedRead<T>,
    read: impl Future<Output = Result<T, Failure>>,
) -> Result<&T, Failure> {
    cell.get_or_init(|| read).await.as_ref().map_err(Failure::clone)
}

impl Facts {
    /// Reads through `client`. With `stale`, it reads an agent's local state and needs no quorum.
    pub fn new(client: Client, stale: bool) -> Self {
        Self {
            client,
            stale,
            max_services: None,
            namespace: String::new(),
            now: crate::now(),
            overview: OnceCell::new(),
            services: OnceCell::new(),
            zones: OnceCell::new(),
            alerts: OnceCell::new(),
            resources: OnceCell::new(),
            plan_checks: OnceCell::new(),
        }
    }

    /// Reads from the agent with the most recent view. The client's first one may have been removed.
    pub(crate) fn from_survey(client: &Client, survey: &Survey, stale: bool) -> Self {
        let id = survey.cluster.node.as_ref().map(|node| node.id);
        let is_reachable = survey.responses().any(|(member, _)| Some(member.listed.id) == id);
        let source = survey.source(client).ok().filter(|_| is_reachable);
        let source = source.unwrap_or_else(|| client.apart());
        Self::new(source.with_as_of(client.as_of().clone()), stale)
    }

    /// Lists only the services of this namespace, unless it is empty.
    #[must_use]
    pub fn in_namespace(self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self }
    }

    /// Refuses to read the definitions of more services than this, to bound the cost.
    #[must_use]
    pub fn with_service_limit(self, limit: usize) -> Self {
        Self { max_services: Some(limit), ..self }
    }

    /// Returns `true` if [`Facts::services`] has failed because of the limit.
    pub(crate) fn exceeds_service_limit(&self) -> bool {
        let Some(Ok(overview)) = self.overview.get() else { return false };
        self.max_services.is_some_and(|limit| overview.services.len() > limit)
    }

    /// Returns a client with a fresh deadline.
    pub(crate) fn client(&self) -> Client {
        self.client.apart()
    }

    /// Returns the status of all services, from local state.
    pub(crate) async fn overview(&self) -> Result<&pb::GetStatusResponse, Failure> {
        let client = self.client();
        let message = pb::GetStatusRequest { consistency: STALE_CONSISTENCY, ..Default::default() };
        let read = rpc!(client.call("show the services"), status.get_status(message));
        get_or_fetch(&self.overview, Box::pin(read)).await
    }

    /// Returns the firing alerts, from local state.
    pub(crate) async fn alerts(&self) -> Result<&[pb::Alert], Failure> {
        let client = self.client();
        let message =
            pb::ListAlertsRequest { consistency: STALE_CONSISTENCY, ..Default::default() };
        let read = rpc!(client.call("list alerts"), alerts.list_alerts(message));
        Ok(&get_or_fetch(&self.alerts, Box::pin(read)).await?.alerts)
    }

    /// Returns the audit log's retention and streams, from local state.
    pub(crate) async fn retention(&self) -> Result<pb::GetRetentionResponse, Failure> {
        let client = self.client();
        let message =
            pb::GetRetentionRequest { consistency: STALE_CONSISTENCY, ..Default::default() };
        rpc!(client.call("read the retention"), retention.get_retention(message)).await
    }

    pub(crate) async fn services(&self) -> Result<&[pb::ServiceEntry], Failure> {
        if let Some(limit) = self.max_services
            && self.overview().await?.services.len() > limit
        {
            return Err(Failure::error(format!(
                "the group has more than {limit} services; use the CLI"
            )));
        }
        let mut client = self.client();
        let read = reads::list_services(&mut client, &self.namespace, self.stale);
        Ok(&get_or_fetch(&self.services, Box::pin(read)).await?.services)
    }

    /// Returns the decoded definitions, in the order of [`Facts::services`].
    pub(crate) async fn service_specs(&self) -> Result<Vec<Service>, Failure> {
        let entries = self.services().await?;
        entries.iter().map(|entry| reads::decode("service", entry.spec.clone())).collect()
    }

    /// Returns one service, or `None` if it cannot be read.
    pub(crate) async fn service(&self, id: &str) -> Option<pb::ServiceEntry> {
        reads::get_service(&self.client(), &id.parse().ok()?, self.stale).await.ok()?.service
    }

    pub(crate) async fn zones(&self) -> Result<&[pb::ZoneEntry], Failure> {
        let client = self.client();
        let read = reads::list_zones(&client, self.stale);
        Ok(&get_or_fetch(&self.zones, Box::pin(read)).await?.zones)
    }

    /// Returns the resources of all kinds that this release can decode.
    pub(crate) async fn all_resources(&self) -> Result<&[Resource], Failure> {
        let read = async {
            let entries = reads::list_resources(&mut self.client(), None, self.stale).await?;
            Ok(entries.iter().flat_map(reads::resource).collect())
        };
        get_or_fetch(&self.resources, Box::pin(read)).await.map(Vec::as_slice)
    }

    pub(crate) async fn resources(&self, kind: ResourceKind) -> Result<Vec<Resource>, Failure> {
        let entries = reads::list_resources(&mut self.client(), Some(kind), self.stale).await?;
        entries.iter().map(reads::resource).collect()
    }

    pub(crate) async fn plan_checks(&self) -> Result<&[pb::PlanCheck], Failure> {
        let client = self.client();
        let read = reads::list_plan_checks(&client, self.stale);
        get_or_fetch(&self.plan_checks, Box::pin(read)).await.map(Vec::as_slice)
    }

    /// Returns the drills and their runs; none from a release without drills.
    pub(crate) async fn drills(&self) -> Result<pb::ListDrillsResponse, Failure> {
        let client = self.client();
        let read = read_without_stale_warning(
            &client,
            "list drills",
            self.stale,
            async |channel, consistency| {
                let message = pb::ListDrillsRequest { consistency, group: 0 };
                match stubs::drills(channel).list_drills(client.request(message)).await {
                    Err(status) if status.code() == Code::Unimplemented => {
                        Ok(Response::new(pb::ListDrillsResponse::default()))
                    }
                    response => response,
                }
            },
        );
        Ok(read.await?.0)
    }

    pub(crate) async fn slos(&self) -> Result<Vec<pb::SloSummary>, Failure> {
        let client = self.client();
        let message = pb::ListSlosRequest { page_size: SLO_PAGE_SIZE, ..Default::default() };
        let read = rpc!(
            read_without_stale_warning(client, "list SLOs", self.stale),
            slos.list_slos(message)
        );
        Ok(read.await?.0.slos)
    }

    pub(crate) async fn backups(&self) -> Result<pb::GetBackupsResponse, Failure> {
        let client = self.client();
        let message = pb::GetBackupsRequest::default();
        let read = rpc!(
            read_without_stale_warning(client, "list backups", self.stale),
            backups.get_backups(message)
        );
        Ok(read.await?.0)
    }

    /// Returns the open and closed incidents.
    pub(crate) async fn incidents(&self) -> Result<Vec<pb::Incident>, Failure> {
        Ok(reads::list_incidents(&self.client(), true, self.stale).await?.incidents)
    }

    /// Returns the newest audit records that match. This may scan the whole log.
    pub(crate) async fn audit_records(
        &self,
        filter: pb::AuditFilter,
        limit: u32,
    ) -> Result<pb::ListRecordsResponse, Failure> {
        reads::list_records(&mut self.client(), filter, true, limit).await
    }

    /// As [`Self::audit_records`], but passes the records to `visit` page by page.
    pub(crate) async fn visit_audit_pages(
        &self,
        filter: pb::AuditFilter,
        limit: u32,
        visit: impl FnMut(Vec<pb::AuditRecord>) -> Result<(), Failure>,
    ) -> Result<pb::ListRecordsResponse, Failure> {
        reads::visit_record_pages(&mut self.client(), filter, true, limit, visit).await
    }
}

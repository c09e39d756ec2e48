//! Access control: per-method authorization, credentials, secrets and quotas.
//!
//! A caller with no binding for the method's verb is denied before the service runs. `apply` checks
//! the scope of a change, in log order.
//!
//! Denied changes are audited with method and object, denied reads once per [`QUIET`], caller and
//! verb, and binding use once a day. Denials that the group cannot record are spooled locally.
//!
//! A region group uses the global group's permissions, and syncs them before each change.

mod agents;
mod api_tokens;
pub(crate) mod approvals;
mod binding_expiry;
pub(crate) mod check_secrets;
pub(crate) mod credentials;
mod decision;
pub(crate) mod elevations;
pub(crate) mod emergency;
mod identity;
mod inherited;
pub(crate) mod key_rotation;
mod object;
pub(crate) mod quotas;
mod renewal;
pub(crate) mod sealing;
pub(crate) mod secret_destinations;
mod visible;
mod visible_windows;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::Either;
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::{Ask, ReadScope, Rights, is_use_news};
use holdfast_state::audit::spool::Deed;
use holdfast_state::{Actor, Command};
use holdfast_types::logic_version::RBAC;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use http_body::Body as _;
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tower::Layer;

use self::decision::Decision;
use self::emergency::EmergencyReceipt;
use crate::consensus::Consensus;
use crate::failover::offline_backend::OfflineDesk;
use crate::regions::rbac_sync::RbacSync;
use crate::server::LayerFuture;
use crate::server::caller::Caller;
use crate::server::refusal::Refusal;

/// What the methods need. [`Need::Judged`]: `apply` alone can say, or it is for everybody.
const METHOD_PERMISSIONS: [(&str, Need); 151] = {
    use Need::{Change, Filtered, Judged, May, On, Recover};
    use Verb::{Administer, Audit, Declare, Keys, Order, Read, Report};
    [
        // Every person may ask, withdraw their request, and end the lockdown that they command.
        ("AccessService/RequestAccess", Judged),
        ("AccessService/ReviewAccess", Judged),
        ("AccessService/EndLockdown", Judged),
        ("AccessService/ListAccess", May(Read)),
        ("AccessService/BeginLockdown", Change(Order, "cluster/lockdown", &[])),
        ("AlertService/ListAlerts", Filtered),
        ("AlertService/GetAlert", Filtered),
        ("AlertService/AcknowledgeAlert", Change(Order, "alert", &[2])),
        ("AlertService/ListNotifications", May(Read)),
        ("AlertService/RetryNotifications", Change(Order, "cluster/alerts", &[])),
        ("AlertService/TestReceiver", Change(Order, "cluster/alerts", &[])),
        ("ApprovalService/ListApprovals", Filtered),
        // The second person needs the permission for the change itself.
        ("ApprovalService/DecideApproval", Change(Read, "approval", &[3])),
        ("AuditService/ListRecords", Filtered),
        ("AuditService/TailRecords", Filtered),
        ("AuditService/VerifyLog", May(Audit)),
        ("AuditService/GetCheckpoint", May(Audit)),
        ("AuditService/GetInclusionProof", May(Audit)),
        ("AuditService/GetConsistencyProof", May(Audit)),
        ("AuditService/ExportLog", May(Audit)),
        ("AuditService/GetOpinionHistory", May(Audit)),
        ("AuthorizationService/RenewAuthorization", May(Report)),
        ("AuthorizationService/WatchAuthorization", Filtered),
        // The endpoint needs `report`, and a person `order`.
        ("AuthorizationService/ReleaseAuthorization", Change(Read, "service", &[2])),
        ("BackupService/CreateBackup", On(Administer, "cluster/backups")),
        ("BackupService/GetBackups", May(Read)),
        // Clients find the leader by it.
        ("ClusterService/GetCluster", Judged),
        ("ClusterService/AddMember", On(Administer, "cluster/members")),
        ("ClusterService/PromoteMember", On(Administer, "cluster/members")),
        ("ClusterService/RemoveMember", On(Administer, "cluster/members")),
        ("ClusterService/TransferLeadership", On(Administer, "cluster/members")),
        ("ClusterService/UpdateMember", On(Administer, "cluster/members")),
        ("ClusterService/RecoverCluster", Recover),
        ("ClusterService/ChangeSettings", On(Administer, "cluster/settings")),
        ("ClusterService/FinalizeUpgrade", On(Administer, "cluster/upgrade")),
        ("CredentialService/GetCredentials", May(Read)),
        ("CredentialService/RevokeCertificates", On(Administer, "cluster/certificates")),
        ("CredentialService/CreateJoinToken", On(Administer, "cluster/members")),
        ("CredentialService/CancelJoinToken", On(Administer, "cluster/members")),
        ("CredentialService/CreateReusableToken", On(Administer, "cluster/members")),
        // The handler decides who may renew.
        ("CredentialService/RenewCertificate", Judged),
        // Everyone manages their own API tokens.
        ("CredentialService/CreateApiToken", Judged),
        ("CredentialService/ListApiTokens", Judged),
        ("CredentialService/RevokeApiToken", Judged),
        ("DashboardService/SearchServices", Filtered),
        ("DashboardService/ListDependents", Filtered),
        ("DashboardService/GetLatency", Filtered),
        ("DiscoveryService/WatchService", Filtered),
        ("DnsService/PreviewAnswer", Filtered),
        ("DnsService/DumpAnswers", May(Read)),
        ("DnsService/CheckPropagation", May(Read)),
        ("DnsService/WaitApplied", Filtered),
        ("DriftService/ListDrift", Filtered),
        // What it needs depends on the kind of the resource.
        ("DriftService/ReleaseResource", Change(Read, "owner", &[3])),
        ("DrillService/ListDrills", May(Read)),
        ("DrillService/GetDrillRun", May(Read)),
        ("DrillService/StartDrill", Change(Order, "drill", &[2])),
        ("DrillService/AbortDrill", Change(Order, "drill", &[2])),
        ("DrillService/SignDrill", Change(Verb::Approve, "drill", &[2])),
        ("ExplainService/ExplainService", Filtered),
        ("ExplainService/RunCheck", Filtered),
        ("HookService/WatchGuardCalls", May(Report)),
        ("HookService/ChangeGuardCall", Change(Report, "service", &[2])),
        ("HookService/TestHook", Change(Order, "cluster/hooks", &[])),
        ("IncidentService/ListIncidents", Filtered),
        ("IncidentService/GetIncident", Filtered),
        ("IncidentService/OpenIncident", Change(Order, "incident", &[])),
        ("IncidentService/ChangeIncident", Change(Order, "incident", &[2])),
        ("IncidentService/ListOutsideChanges", Filtered),
        ("IncidentService/BeginOutsideChange", Change(Report, "service", &[2])),
        ("IncidentService/EndOutsideChange", Change(Report, "outside_change", &[2])),
        // The signature is the right: bindings may be out of date or out of reach.
        ("OfflineService/DeliverOrder", Judged),
        ("OfflineService/GetOfflineState", May(Read)),
        // Readers may make a dry run, and `apply` requires `order` for the change.
        ("OverrideService/MoveTraffic", Change(Read, "service", &[2])),
        ("PlanService/EvacuateRegion", Change(Read, "region", &[2, 1])),
        ("OverrideService/SetOverride", Change(Order, "service", &[2])),
        ("OverrideService/ClearOverride", Change(Order, "override", &[2])),
        ("OverrideService/ListOverrides", Filtered),
        ("OverrideService/PauseAutomation", Change(Order, "cluster/automation", &[])),
        ("OverrideService/ResumeAutomation", Change(Order, "cluster/automation", &[])),
        ("OverrideService/SetPause", Change(Order, "pause", &[])),
        ("OverrideService/EndPause", Change(Order, "pause", &[])),
        ("OverrideService/PreviewOverride", Filtered),
        ("OverrideService/ApproveMove", Change(Order, "service", &[2])),
        ("OverrideService/Switchover", Change(Order, "service", &[2])),
        ("OverrideService/EndPlacement", Change(Order, "service", &[2])),
        ("PlanService/StartRun", Change(Order, "plan", &[2, 1])),
        ("PlanService/PreviewRun", Filtered),
        ("PlanService/GetRun", Filtered),
        ("PlanService/ListRuns", Filtered),
        ("PlanService/CheckPlans", Filtered),
        // Approvers give approvals without the right to order.
        ("PlanService/ChangeRun", Change(Read, "run", &[2])),
        ("PlanService/ReportHeadroom", Change(Report, "service", &[2])),
        ("RegistryService/ApplyService", Change(Declare, "service", &[2, 1])),
        ("RegistryService/GetService", Filtered),
        ("RegistryService/ListServices", Filtered),
        ("RegistryService/DeleteService", Change(Declare, "service", &[2])),
        ("RegistryService/ApplyZone", Change(Declare, "zone", &[2, 1])),
        ("RegistryService/ApplyLargeZone", Change(Declare, "zone", &[1, 2, 1])),
        ("RegistryService/GetZone", Filtered),
        ("RegistryService/ListZones", Filtered),
        ("RegistryService/DeleteZone", Change(Declare, "zone", &[2])),
        ("RegistryService/ChangeZoneSigning", Change(Keys, "zone", &[2])),
        ("RegistryService/GetZoneSigning", May(Read)),
        ("RegistryService/ApplyTsigKey", Change(Keys, "tsig", &[2])),
        ("RegistryService/ListTsigKeys", May(Read)),
        ("RegistryService/RemoveTsigKey", Change(Keys, "tsig", &[2])),
        ("RegistryService/SealSecret", May(Declare)),
        ("RegistryService/Register", Change(Report, "service", &[2])),
        ("RegistryService/KeepAlive", May(Report)),
        ("RegistryService/Deregister", Change(Report, "service", &[2])),
        ("RegistryService/RegisterEndpoint", Change(Report, "service", &[2])),
        ("RegistryService/DeregisterEndpoint", Change(Report, "service", &[2])),
        ("RegistryService/RegisterLeased", Change(Report, "service", &[2])),
        ("RegistryService/RenewLease", Change(Report, "lease", &[1])),
        ("RegistryService/Heartbeat", May(Report)),
        ("RegistryService/WatchServices", Filtered),
        ("ResourceService/GetResource", Filtered),
        ("ResourceService/ListResources", Filtered),
        ("ResourceService/WatchResources", May(Read)),
        ("ResourceService/ListRevisions", Filtered),
        ("ResourceService/ListPendingChanges", Filtered),
        ("ResourceService/SettleChange", Change(Read, "change", &[2])),
        ("ResourceService/SetSwitches", Change(Order, "switch", &[2])),
        ("ResourceService/ListOwned", Filtered),
        ("RestoreService/StageRestore", On(Administer, "cluster/restore")),
        ("RestoreService/CommitRestore", On(Administer, "cluster/restore")),
        ("SecretService/GetSealing", May(Read)),
        ("SecretService/UseSealingKey", On(Keys, "cluster/secrets")),
        ("SecretService/ResealSecrets", On(Keys, "cluster/secrets")),
        ("RegionService/ListRegionGroups", Filtered),
        ("RegionService/ChangeRegionGroup", On(Administer, "cluster/regions")),
        ("RegionService/TransferZone", On(Administer, "cluster/regions")),
        ("RetentionService/GetRetention", May(Read)),
        ("RetentionService/PreviewRetention", May(Read)),
        ("RetentionService/SetRetention", On(Administer, "cluster/retention")),
        ("RetentionService/PlaceHold", Change(Audit, "cluster/holds", &[])),
        ("RetentionService/ReleaseHold", Change(Audit, "cluster/holds", &[])),
        ("RetentionService/ForgetStream", On(Administer, "cluster/retention")),
        ("RetentionService/RewindStream", On(Administer, "cluster/retention")),
        ("SloService/ListSlos", Filtered),
        ("SloService/GetSlo", Filtered),
        ("SloService/ReportEvents", Change(Report, "slo", &[2])),
        ("SloService/CheckGate", Filtered),
        ("StatusService/GetStatus", Filtered),
        ("StatusService/PreviewStatusPage", May(Read)),
        // Everybody may ask what they may do.
        ("ResourceService/CheckAccess", Judged),
        // What a change of a resource needs depends on its kind.
        ("ResourceService/ApplyResource", Judged),
        ("ResourceService/DeleteResource", Judged),
        // Each document becomes a request of the caller's own.
        ("ResourceService/ApplyManifests", Judged),
        ("ResourceService/ApplyManifestBatches", Judged),
    ]
};

/// The package of our services, before their names in paths.
const PACKAGE: &str = "/holdfast.v1.";
/// For this long the group records the same caller and verb once, except for denied changes.
const QUIET: Duration = Duration::from_secs(60);
/// How long the group may take to record it.
const PATIENCE: Duration = Duration::from_secs(5);
/// At most so many callers and verbs are remembered; those beyond are not recorded.
const MOST_RECORDED: usize = 1000;

/// What a method needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// A binding has to allow this, somewhere. A read is denied to callers whose reads are limited.
    May(Verb),
    /// A read whose handler limits the answer to the caller's scope.
    Filtered,
    /// As `May`, for a change of an object of this kind. Its name is at this path of field numbers in the message.
    Change(Verb, &'static str, &'static [u64]),
    /// A binding has to allow this change of the cluster: `apply` does not see each of these.
    On(Verb, &'static str),
    /// A binding has to allow changes of members, or give the role breakglass.
    Recover,
    /// Nothing before `apply` judges it.
    Judged,
}

impl Need {
    fn of(path: &str) -> Self {
        let method = path.strip_prefix(PACKAGE).unwrap_or_default();
        let known = METHOD_PERMISSIONS.iter().find(|(name, _)| *name == method);
        known.map_or(Self::Judged, |(_, need)| *need)
    }

    /// The right that is checked before a service sees the request.
    fn ask(self) -> Option<Ask> {
        match self {
            Self::May(verb) | Self::Change(verb, ..) => Some(Ask { verb, on: String::new() }),
            Self::On(verb, on) => Some(Ask { verb, on: on.into() }),
            Self::Recover => Some(Ask::new(Verb::Administer, "cluster", "members")),
            Self::Filtered => Self::May(Verb::Read).ask(),
            Self::Judged => None,
        }
    }

    /// What a denied request would have changed, with its method; `None` of a read.
    async fn change_in(self, request: Request<Body>) -> Option<String> {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default().to_owned();
        let (what, name) = match self {
            Self::Change(_, what, path) => (what, object::name_in(request.into_body(), path).await),
            Self::On(_, what) => (what, None),
            Self::Recover => ("cluster/members", None),
            Self::May(_) | Self::Filtered | Self::Judged => return None,
        };
        let name = name.map_or(String::new(), |name| format!("/{name}"));
        Some(format!("{what}{name} ({method})"))
    }
}

/// The reader of an answer, with the right and the scope that it had at the start.
struct Reader {
    actor: Actor,
    ask: Ask,
    scope: Option<ReadScope>,
}

/// Refuses who may not.
#[derive(Clone)]
pub(crate) struct AccessLayer(Arc<Access>);

struct Access {
    agreement: Arc<dyn Consensus>,
    offline: Arc<dyn OfflineDesk>,
    /// Present if the group is a region's.
    heir: Option<Arc<RbacSync>>,
    recorded: Mutex<BTreeMap<(String, Verb), Instant>>,
}

impl std::fmt::Debug for AccessLayer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessLayer").finish_non_exhaustive()
    }
}

impl AccessLayer {
    pub(crate) fn new(
        agreement: Arc<dyn Consensus>,
        offline: Arc<dyn OfflineDesk>,
        heir: Option<Arc<RbacSync>>,
    ) -> Self {
        Self(Arc::new(Access { agreement, offline, heir, recorded: Mutex::default() }))
    }
}

impl Access {
    /// Errors: the caller may do nothing of that kind.
    fn check(
        self: &Arc<Self>,
        rights: &Rights,
        actor: &Actor,
        need: Need,
        ask: &Ask,
    ) -> Result<(), Refusal> {
        let view = self.agreement.view().current();
        if need == Need::Recover {
            // The recovery itself records the use of the binding.
            rights.check_recovery(actor)?;
            return Ok(());
        }
        let used = rights.require(actor, ask)?;
        let is_news = |binding| is_use_news(&view.bindings_used, binding, view.answers.at);
        if used.is_some_and(is_news) {
            self.record_at_times(actor, ask);
        }
        Ok(())
    }

    /// Has the group record a denial. The caller of a denied change waits for it, so records never queue up.
    async fn record_denial(
        self: &Arc<Self>,
        actor: Actor,
        ask: Ask,
        need: Need,
        request: Request<Body>,
    ) {
        match need.change_in(request).await {
            Some(on) => self.record(actor, Ask { on, ..ask }).await,
            None => self.record_at_times(&actor, &ask),
        }
    }

    /// An answer that ends where its reader may no longer read: streams go on for days.
    fn watch(self: Arc<Self>, body: Body, reader: Reader) -> Body {
        let has_end = self.judge().view().current().rights.first_end(&reader.actor).is_some();
        if has_end && !body.is_end_stream() {
            return self.watch_in_silence(body, reader);
        }
        Body::new(body.map_frame(move |frame| self.last_frame(&reader).unwrap_or(frame)))
    }

    /// Notes a caller and a verb. Returns `false` if they were noted within [`QUIET`].
    fn is_first_lately(&self, actor: &Actor, verb: Verb) -> bool {
        let now = Instant::now();
        let caller = (format!("{:?}/{}", actor.kind, actor.name), verb);
        let mut recorded = self.recorded.lock();
        recorded.retain(|_, at| now - *at < QUIET);
        if recorded.len() >= MOST_RECORDED || recorded.contains_key(&caller) {
            return false;
        }
        recorded.insert(caller, now);
        true
    }

    /// Has the group record that a caller was denied or used a binding, unless it did so lately.
    fn record_at_times(self: &Arc<Self>, actor: &Actor, ask: &Ask) {
        if !self.is_first_lately(actor, ask.verb) {
            return;
        }
        let (access, actor, ask) = (Arc::clone(self), actor.clone(), ask.clone());
        tokio::spawn(async move { access.record(actor, ask).await });
    }

    /// Has the group record what it finds when it checks this right.
    async fn record(&self, actor: Actor, ask: Ask) {
        let logic_version = self.agreement.view().current().answers.logic_version;
        if logic_version < RBAC {
            return;
        }
        let denial = self.judge().view().current().rights.check(&actor, &ask).err();
        let command = Command::CheckRight(ask);
        let label = command.label().to_owned();
        let proposal = Proposal { request_id: None, actor: actor.clone(), command, digest: None };
        let asks_group = denial.is_none() || self.agreement.overview().quorum;
        let asks_group = asks_group && self.catch_up(PATIENCE).await.is_ok();
        if asks_group && self.agreement.propose(proposal, PATIENCE).await.is_ok() {
            return;
        }
        let Some(denial) = denial else { return };
        let (reason, message) = (denial.reason().to_owned(), denial.to_string());
        let deed = Deed::Refused { command: label, reason, message };
        if let Err(why) = self.offline.record(actor, deed).await {
            tracing::debug!(?why, "access denial counted, but not written to the audit log");
        }
    }
}

impl<S> Layer<S> for AccessLayer {
    type Service = Checked<S>;

    fn layer(&self, inner: S) -> Checked<S> {
        Checked { inner, access: Arc::clone(&self.0) }
    }
}

/// A service that only those reach who may.
#[derive(Clone)]
pub(crate) struct Checked<S> {
    inner: S,
    access: Arc<Access>,
}

impl<S> Service<Request<Body>> for Checked<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<Response<Body>, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let need = Need::of(request.uri().path());
        if let Some(Caller { actor, .. }) = request.extensions().get::<Caller>()
            && let Err(refusal) = self.access.check_agent(actor, need, request.uri().path())
        {
            let (access, actor) = (Arc::clone(&self.access), actor.clone());
            let (path, status) = (request.uri().path().to_owned(), Status::from(refusal));
            return Box::pin(async move {
                access.record_agent(actor, &path, status.message()).await;
                Ok(status.into_http())
            });
        }
        let receipt = EmergencyReceipt::default();
        request.extensions_mut().insert(receipt.clone());
        let responding: LayerFuture<S::Future, S::Error> = if self.access.heir.is_some()
            && inherited::needs_heritage(need, request.uri().path())
        {
            Either::Right(Box::pin(self.clone().after_heritage(need, request)))
        } else {
            self.checked(need, request)
        };
        Box::pin(async move {
            let mut response = responding.await?;
            receipt.add_to(response.headers_mut());
            Ok(response)
        })
    }
}

impl<S> Checked<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    fn checked(
        &mut self,
        need: Need,
        mut request: Request<Body>,
    ) -> LayerFuture<S::Future, S::Error> {
        let uri = request.uri().clone();
        let Some(caller) = request.extensions_mut().get_mut::<Caller>() else {
            return Either::Left(self.inner.call(request));
        };
        let access = Arc::clone(&self.access);
        match access.decide(caller, need, uri.path()) {
            Decision::Allowed => Either::Left(self.inner.call(request)),
            Decision::AllowedToRead(ask) => {
                let reader =
                    Reader { actor: caller.actor.clone(), ask, scope: caller.scope.clone() };
                let response = self.inner.call(request);
                Either::Right(Box::pin(async move {
                    let response = response.await?;
                    Ok(response.map(|body| access.watch(body, reader)))
                }))
            }
            Decision::InvalidIdentity(refusal) => {
                Either::Right(Box::pin(async { Ok(Status::from(refusal).into_http()) }))
            }
            Decision::Denied(ask, refusal) => {
                let actor = caller.actor.clone();
                Either::Right(Box::pin(async move {
                    access.record_denial(actor, ask, need, request).await;
                    Ok(Status::from(refusal).into_http())
                }))
            }
        }
    }
}

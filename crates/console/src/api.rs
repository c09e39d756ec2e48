//! Typed calls to one agent, on behalf of the viewer.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_present::traffic::Refusal;
use holdfast_types::RequestId;
use holdfast_wire::pb::error_message::without_next_step;
use holdfast_wire::pb::metadata::{ABOUT_METADATA, GROUP_METADATA, GROUPS_METADATA};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Extensions, Request, Response, Status};
use tonic_types::StatusExt as _;

/// Pages read the agent's own state. That needs no quorum, and puts no load on the leader.
pub(crate) const STALE: i32 = pb::Consistency::Stale as i32;
/// Changes are planned on confirmed state.
pub(crate) const CONFIRMED: i32 = pb::Consistency::Linearizable as i32;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Returns the future of one call, which borrows nothing: `rpc!(api, alerts.list_alerts(message))`.
macro_rules! rpc {
    ($api:expr, $stub:ident.$method:ident($message:expr)) => {{
        let api: &$crate::api::Api = &$api;
        let (mut stub, request) = (api.$stub(), api.request($message));
        api.clone().receive(async move { stub.$method(request).await })
    }};
}
pub(crate) use rpc;

/// A channel, with the metadata of every request on it.
#[derive(Debug, Clone)]
pub(crate) struct Api {
    channel: Channel,
    metadata: MetadataMap,
    timeout: Duration,
    /// The metadata of the first response.
    heard: Arc<OnceLock<MetadataMap>>,
}

macro_rules! stubs {
    ($($name:ident: $module:ident::$stub:ident;)+) => {
        impl Api {
            $(pub(crate) fn $name(&self) -> pb::$module::$stub<Channel> {
                pb::$module::$stub::new(self.channel.clone())
                    .max_decoding_message_size(MAX_RESPONSE_BYTES)
            })+
        }
    };
}

stubs! {
    alerts: alert_service_client::AlertServiceClient;
    approvals: approval_service_client::ApprovalServiceClient;
    audit: audit_service_client::AuditServiceClient;
    cluster: cluster_service_client::ClusterServiceClient;
    dashboard: dashboard_service_client::DashboardServiceClient;
    dns: dns_service_client::DnsServiceClient;
    explain: explain_service_client::ExplainServiceClient;
    incidents: incident_service_client::IncidentServiceClient;
    overrides: override_service_client::OverrideServiceClient;
    plans: plan_service_client::PlanServiceClient;
    registry: registry_service_client::RegistryServiceClient;
    resources: resource_service_client::ResourceServiceClient;
    slos: slo_service_client::SloServiceClient;
    status: status_service_client::StatusServiceClient;
}

impl Api {
    pub(crate) fn new(channel: Channel, metadata: MetadataMap) -> Self {
        Self { channel, metadata, timeout: TIMEOUT, heard: Arc::default() }
    }

    /// Calls another agent.
    pub(crate) fn at(&self, channel: Channel) -> Self {
        Self { channel, heard: Arc::default(), ..self.clone() }
    }

    pub(crate) fn within(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Calls this group, unless the name is empty.
    pub(crate) fn in_group(&self, name: &str) -> Self {
        self.with(GROUP_METADATA, name)
    }

    /// Calls the group that has an object, such as `service/shop`, unless a group is named.
    pub(crate) fn about(&self, kind: &str, name: &str) -> Self {
        self.with(ABOUT_METADATA, &format!("{kind}/{name}"))
    }

    fn with(&self, key: &'static str, value: &str) -> Self {
        let mut api = self.at(self.channel.clone());
        if !value.is_empty() {
            // Agents refuse the placeholder; without the key, another group would respond.
            api.metadata.insert(key, value.parse().unwrap_or(MetadataValue::from_static("?")));
        }
        api
    }

    pub(crate) fn with_bytes(mut self, key: &'static str, value: &[u8]) -> Self {
        self.metadata.insert_bin(key, MetadataValue::from_bytes(value));
        self
    }

    /// Returns the group that is named or has responded; empty for the global group by default.
    pub(crate) fn group(&self) -> &str {
        let named =
            self.metadata.get(GROUP_METADATA).or_else(|| self.heard.get()?.get(GROUP_METADATA));
        named.and_then(|name| name.to_str().ok()).unwrap_or_default()
    }

    /// Returns the region groups that the first response named.
    pub(crate) fn region_groups(&self) -> impl Iterator<Item = &str> {
        let names = self.heard.get().and_then(|heard| heard.get(GROUPS_METADATA)?.to_str().ok());
        names.into_iter().flat_map(|names| names.split(','))
    }

    /// Returns a client with the same agent, group and identity, for code shared with the CLI.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        let request_id = RequestId(uuid::Uuid::new_v4().as_u128());
        Client::in_process(self.channel.clone(), self.metadata.clone(), request_id, self.timeout)
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::from_parts(self.metadata.clone(), Extensions::new(), message);
        request.set_timeout(self.timeout);
        request
    }

    pub(crate) async fn receive<T>(
        self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Problem> {
        let response = tokio::time::timeout(self.timeout, call).await;
        let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("")));
        let (metadata, message, _) = response.map_err(|status| Problem::of(&status))?.into_parts();
        self.heard.get_or_init(|| metadata);
        Ok(message)
    }
}

/// Why something cannot be shown or done.
#[derive(Debug, Clone)]
pub(crate) struct Problem {
    pub code: Code,
    /// The API's stable reason, such as `STALE_REVISION`; empty if the API did not refuse.
    pub reason: String,
    pub message: String,
    /// The next step; may be empty.
    pub next: String,
    /// The id of the request, if the change waits for a second person.
    pub approval: Option<u64>,
}

impl Problem {
    pub(crate) fn new(code: Code, message: impl Into<String>, next: impl Into<String>) -> Self {
        let (message, next) = (message.into(), next.into());
        Self { code, reason: String::new(), message, next, approval: None }
    }

    /// A field of a form or link is not valid.
    pub(crate) fn invalid(message: impl ToString) -> Self {
        Self::new(Code::InvalidArgument, message.to_string(), "")
    }

    fn of(status: &Status) -> Self {
        let Some(info) = status.get_details_error_info() else {
            let (code, message) = match status.code() {
                Code::Unimplemented => {
                    let message = "the agent runs an earlier release that does not support this";
                    return Self::new(Code::Unimplemented, message, "upgrade the agent");
                }
                Code::DeadlineExceeded | Code::Cancelled => {
                    (Code::Unavailable, "the agent did not respond in time")
                }
                Code::Unknown => (Code::Unavailable, status.message()),
                code => (code, status.message()),
            };
            return Self::new(code, message, "holdfast doctor");
        };
        let next = info.metadata.get("next_step").map_or("", String::as_str);
        let message = without_next_step(status.message(), next);
        Self {
            reason: info.reason.clone(),
            approval: info.metadata.get("approval").and_then(|id| id.parse().ok()),
            ..Self::new(status.code(), reworded(message), reworded(next))
        }
    }

    /// Returns `true` if the change is held for approval. `ApplyManifests` gives no request id.
    pub(crate) fn awaits_approval(&self) -> bool {
        self.approval.is_some() || self.reason == "APPROVAL_REQUIRED"
    }

    /// Says which group it comes from, if there are several.
    pub(crate) fn in_group(self, group: &str) -> Self {
        match group {
            "" => self,
            _ => Self { message: format!("group {group}: {}", self.message), ..self },
        }
    }
}

impl From<pb::ManifestError> for Problem {
    fn from(error: pb::ManifestError) -> Self {
        let problem =
            Self::new(Code::from(error.code), reworded(&error.message), reworded(&error.next_step));
        Self { reason: error.reason, ..problem }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        Self::new(Code::FailedPrecondition, refusal.message, refusal.next)
    }
}

//! This agent's clients of DNS providers, and the requests that agents relay for the leader.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use holdfast_consensus::Group;
use holdfast_notify::Delivery;
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec};
use holdfast_providers::{
    Connections, Provider, RelayError, Relays, connect, serve_relayed_request,
};
use holdfast_seal::SealingKeys;
use holdfast_types::seam::Clock;
use holdfast_types::{AgentId, ResourceName};
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, MessageKind, PeerRefusal, RefusalReason};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::access::secrets::unsealed;
use crate::config::AgentConfig;
use crate::context::object_stores::policy_with;
use crate::context::peers::Peers;

/// Time limit of a relayed request. The reconciler has shorter limits.
const RELAY_LIMIT: Duration = Duration::from_secs(35);

/// The name of a `DnsProvider`, and the log index of its last change.
pub(super) type ProviderRevision = (ResourceName, u64);

/// Why this agent cannot create the client of a provider.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProviderClientError {
    #[error("this agent has a different revision of the DnsProvider resource")]
    DifferentRevision,
    #[error("{0}")]
    SealedSecret(String),
    #[error("{0}")]
    InvalidSettings(String),
}

/// Creates the clients, and keeps them because they cache temporary credentials.
pub(crate) struct ProviderClients {
    group: Group,
    pub(super) config: AgentConfig,
    keys: SealingKeys,
    clock: Arc<dyn Clock>,
    open: Mutex<BTreeMap<ProviderRevision, Arc<dyn Provider>>>,
}

impl fmt::Debug for ProviderClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProviderClients").finish_non_exhaustive()
    }
}

pub(super) fn provider_resource_key(name: &ResourceName) -> ResourceKey {
    ResourceKey { kind: ResourceKind::DnsProvider, name: name.clone() }
}

impl ProviderClients {
    pub(crate) fn new(
        group: Group,
        keys: SealingKeys,
        config: AgentConfig,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { group, config, keys, clock, open: Mutex::default() }
    }

    /// Returns the client of a provider. Errors: why this agent cannot use that revision.
    pub(super) async fn get(
        &self,
        revision: &ProviderRevision,
    ) -> Result<Arc<dyn Provider>, ProviderClientError> {
        let mut open = self.open.lock().await;
        let resources = self.group.view().current().resources.clone();
        let find = |(name, index): &ProviderRevision| {
            resources
                .get(&provider_resource_key(name))
                .filter(|state| state.revision == *index)
                .cloned()
        };
        open.retain(|known, _| find(known).is_some());
        if let Some(client) = open.get(revision) {
            return Ok(client.clone());
        }
        let state = find(revision).ok_or(ProviderClientError::DifferentRevision)?;
        let key = provider_resource_key(&revision.0);
        let spec = unsealed(&key, &state.spec, &self.keys)
            .map_err(Delivery::into_reason)
            .map_err(ProviderClientError::SealedSecret)?;
        let ResourceSpec::DnsProvider(spec) = spec else {
            unreachable!("opening secrets keeps the kind");
        };
        let courier = |issuer| {
            let courier = self.config.courier_under(policy_with(issuer, &self.config.probe.policy));
            courier.on_behalf_of(key.kind.noun(), key.name.as_str())
        };
        let client = connect(&spec, &Connections { courier: &courier, clock: self.clock.clone() })
            .map_err(ProviderClientError::InvalidSettings)?;
        Ok(open.entry(revision.clone()).or_insert(client.into()).clone())
    }

    /// Sends a request of the leader to a provider, under this agent's own address policy.
    pub(crate) async fn relay_provider_request(
        &self,
        message: &Message,
    ) -> Result<Bytes, PeerRefusal> {
        if self.group.status().read(|status| status.leader) != Some(message.from) {
            let why = "only the leader may send requests to a DNS provider";
            return Err(PeerRefusal::new(RefusalReason::Denied, why));
        }
        let malformed = || PeerRefusal::new(RefusalReason::Malformed, "the request is malformed");
        let failed = |why: String| PeerRefusal::new(RefusalReason::Internal, why);
        let (revision, request): (ProviderRevision, _) =
            postcard::take_from_bytes(&message.body).map_err(|_| malformed())?;
        let client = self.get(&revision).await.map_err(|error| failed(error.to_string()))?;
        let response = timeout(RELAY_LIMIT, serve_relayed_request(&*client, request)).await;
        let response = response.map_err(|_| failed("the provider did not respond".into()))?;
        response.map(Bytes::from).ok_or_else(malformed)
    }
}

/// The other voters, as relays to one provider.
pub(super) struct ProviderRequestRelays<'a> {
    pub(super) group: &'a Group,
    pub(super) peers: &'a Peers,
    pub(super) revision: &'a ProviderRevision,
}

#[async_trait]
impl Relays for ProviderRequestRelays<'_> {
    fn agents(&self) -> Vec<AgentId> {
        let members = self.group.status().read(|status| status.members.clone());
        let voters = members.into_iter().filter(|member| member.voter).map(|member| member.id);
        voters.filter(|id| !self.peers.is_self(*id)).collect()
    }

    async fn send(&self, agent: AgentId, request: Vec<u8>) -> Result<Vec<u8>, RelayError> {
        let mut body = postcard::to_vec(self.revision).map_err(RelayError::Encode)?;
        body.extend(request);
        let response =
            self.peers.call(agent, MessageKind::ProviderRequest, body, RELAY_LIMIT).await;
        response.map(Vec::from).map_err(|error| RelayError::Transport(Box::new(error)))
    }
}

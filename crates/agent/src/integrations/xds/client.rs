//! The identity of an xDS client, and what its role bindings let it read.

use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_dns::AnswersSource;
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::{Ask, ReadScope, shown_step};
use holdfast_state::{Actor, ActorKind, Rejection};
use holdfast_types::{AgentId, GroupId, ServiceId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::tls::{CertificateFacts, Identity, ServerTls};
use holdfast_xds::{AgentState, Client};
use tonic::Status;

use crate::config::{AgentConfig, Tls};

/// A client with the permissions that it had at the last refresh.
#[derive(Clone)]
pub(super) struct XdsClient {
    group: Group,
    answers: AnswersSource,
    agent: AgentId,
    actor: Actor,
    /// What knows the revocations, and the client's certificate.
    certificate: Option<(ServerTls, Arc<CertificateFacts>)>,
    scope: Option<ReadScope>,
    state: AgentState,
}

impl XdsClient {
    /// Creates a client in plaintext, which has the identity that the API gives a nameless one.
    pub(super) fn anonymous(group: &Group, answers: &AnswersSource, config: &AgentConfig) -> Self {
        Self {
            group: group.clone(),
            answers: answers.clone(),
            agent: config.node.id,
            actor: Actor::new(ActorKind::Person, "anonymous"),
            certificate: None,
            scope: None,
            state: AgentState::default(),
        }
    }

    /// Reads a verified certificate. Errors: it names no user or workload of this cluster.
    pub(super) fn certified(
        group: &Group,
        answers: &AnswersSource,
        config: &AgentConfig,
        tls: &ServerTls,
        certificate: &[u8],
    ) -> Result<Self, Status> {
        let common_names = matches!(config.tls, Tls::Mutual { common_names: true, .. });
        // No binding limits an agent, and its key does not belong on a proxy.
        let is_client = |identity: &Identity| {
            identity.kind != ActorKind::Agent
                && identity.cluster.as_ref().map_or(common_names, |id| *id == config.cluster.id)
        };
        let facts = CertificateFacts::of(certificate);
        let client =
            facts.and_then(|facts| Some((facts.identity.clone().filter(is_client)?, facts)));
        let (identity, facts) = client.ok_or_else(|| {
            Status::unauthenticated(format!(
                "the certificate names no workload or user of cluster {}; issue one with \
                 `holdfast ca issue workload NAME`",
                config.cluster.id
            ))
        })?;
        let certificate = Some((tls.clone(), Arc::new(facts)));
        Ok(Self { actor: identity.actor(), certificate, ..Self::anonymous(group, answers, config) })
    }

    pub(super) fn for_stream(&self) -> Box<dyn Client> {
        Box::new(self.clone())
    }
}

impl Client for XdsClient {
    fn name(&self) -> String {
        let kind = if self.actor.kind == ActorKind::Workload { "workload" } else { "user" };
        format!("{kind}:{}", self.actor.name)
    }

    fn refresh(&mut self) -> Result<bool, Status> {
        if let Some((tls, certificate)) = &self.certificate
            && tls.is_certificate_revoked(certificate)
        {
            let serial = &certificate.serial;
            return Err(Status::unauthenticated(format!(
                "certificate {serial} is revoked; get a new one with `holdfast ca renew`"
            )));
        }
        let view = self.group.view().current();
        // An empty state has no bindings, and would allow everything.
        if !view.members.contains(&self.agent) {
            let why = "this agent is starting or is not a member; try another agent";
            return Err(Status::unavailable(why));
        }
        let mut rights = Arc::clone(&view.rights);
        // Without a leader, nothing deletes a binding that has expired.
        if let Some(end) = rights.first_end(&self.actor)
            && let now = self.group.time()
            && end <= now
        {
            let left = rights.without(|_, binding| binding.until.is_some_and(|it| it.0 <= now));
            rights = Arc::new(left);
        }
        let read = Ask { verb: Verb::Read, on: String::new() };
        rights.require(&self.actor, &read).map_err(|denial| match denial {
            Rejection::Denied { problem, next_step } => {
                Status::permission_denied(format!("{problem}; {}", shown_step(&next_step)))
            }
            other => Status::permission_denied(other.to_string()),
        })?;
        self.state = AgentState {
            generation: view.answers.generation,
            index: view.answers.index,
            has_quorum: self.group.status().read(|status| status.quorum_ok),
        };
        let before = std::mem::replace(&mut self.scope, rights.read_scope(&self.actor));
        Ok(before != self.scope)
    }

    fn may_read(&self, service: &ServiceId) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope.has_service(service))
    }

    fn agent_state(&self) -> AgentState {
        self.state
    }

    fn stale_groups(&self) -> Vec<GroupId> {
        self.answers.stale_groups()
    }
}

//! The way to the other members of the group.
//!
//! Peers are found by the committed membership, which holds IP addresses: no path between agents needs the names
//! that they serve.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_consensus::Group;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, MessageKind, PeerAddress, Wire, WireError};

/// The way to the other members. Clones share it.
#[derive(Clone)]
pub(crate) struct Peers {
    cluster: String,
    agent: AgentId,
    group: Group,
    wire: Arc<dyn Wire>,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers").field("cluster", &self.cluster).field("agent", &self.agent).finish()
    }
}

impl Peers {
    /// The way of `agent` to the members of `group`.
    pub(crate) fn new(cluster: String, agent: AgentId, group: Group, wire: Arc<dyn Wire>) -> Self {
        Self { cluster, agent, group, wire }
    }

    /// The other members.
    pub(crate) fn others(&self) -> Vec<AgentId> {
        self.group.status().read(|status| {
            status.members.iter().map(|member| member.id).filter(|id| *id != self.agent).collect()
        })
    }

    /// Returns `true` if a member has stopped reporting, or a drill has isolated or stopped it.
    ///
    /// Calls to such a member try to connect one after another, so even refusals add up to seconds.
    pub(crate) fn is_presumed_unreachable(&self, member: AgentId) -> bool {
        let view = self.group.view().current();
        view.agents.get(&member).is_some_and(|agent| agent.observer && agent.heard.is_none())
            || view
                .drills
                .running()
                .is_some_and(|run| run.is_in_force() && run.agent == Some(member))
    }

    /// This agent.
    pub(crate) fn me(&self) -> AgentId {
        self.agent
    }

    /// Whether this agent is meant.
    pub(crate) fn is_self(&self, agent: AgentId) -> bool {
        agent == self.agent
    }

    /// How many members there are.
    pub(crate) fn count(&self) -> usize {
        self.group.status().read(|status| status.members.len())
    }

    /// What fixed time limits get on top: see [`Group::leeway`].
    pub(crate) fn leeway(&self) -> Duration {
        self.group.leeway()
    }

    /// Sends a message and waits for the answer. Errors: `to` is no member, or see [`WireError`].
    pub(crate) async fn call(
        &self,
        to: AgentId,
        kind: MessageKind,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let (address, generation) = self.group.status().read(|status| {
            let member = status.members.iter().find(|member| member.id == to);
            let member = member
                .ok_or_else(|| WireError::Unreachable(format!("agent {to} is not a member")))?;
            Ok::<_, WireError>((member.address.clone(), status.generation))
        })?;
        self.send(&PeerAddress { id: to, address }, generation, kind, body, timeout).await
    }

    /// The other members with their regions. A group that has stopped here still knows the last ones.
    pub(crate) fn contacts(&self) -> Vec<(PeerAddress, String)> {
        let members = self.group.status().read(|status| status.members.clone());
        let mut all: Vec<_> =
            members.into_iter().map(|it| (it.id, it.address, it.region)).collect();
        if all.is_empty() {
            let last = self.group.contacts().iter().cloned();
            all.extend(last.map(|it| (it.id, it.address, it.region)));
        }
        let others = all.into_iter().filter(|(id, ..)| *id != self.agent);
        others.map(|(id, address, region)| (PeerAddress { id, address }, region)).collect()
    }

    /// As [`Peers::call`], to one of the [contacts](Peers::contacts).
    pub(crate) async fn call_at(
        &self,
        to: &PeerAddress,
        kind: MessageKind,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.send(to, self.group.generation(), kind, body, timeout).await
    }

    async fn send(
        &self,
        to: &PeerAddress,
        generation: u64,
        kind: MessageKind,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let message = Message {
            cluster: self.cluster.clone(),
            generation,
            group: self.group.id(),
            from: self.agent,
            to: to.id,
            kind,
            body: body.into(),
        };
        let answer = self.wire.call(to, message, timeout).await;
        answer.inspect_err(|error| self.group.heed(error))
    }
}

//! Routes incoming peer messages to their components.
//!
//! Probe messages go to the report receiver or the prober, and Raft messages to the group, which
//! checks senders itself. Other components get only members' messages addressed to this agent.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use holdfast_consensus::{Group, Groups};
use holdfast_dns::Notices;
use holdfast_types::AgentId;
use holdfast_wire::agent::{
    Bulletin, decode_audit_range, decode_confirm, decode_heartbeat_health, decode_zone_notice,
    encode_audit_records,
};
use holdfast_wire::lookup::Lookup;
use holdfast_wire::pb::Payload as _;
use holdfast_wire::peer::{
    Message, MessageKind, PeerHandler, PeerRefusal, RefusalReason, Sender, WireError,
};

use crate::cluster::replica_check::ReplicaChecker;
use crate::failover::probe_reports::heartbeats::Heartbeats;
use crate::failover::probe_reports::receiver::ReportReceiver;
use crate::failover::probe_runner::ProbeRunner;
use crate::failover::propagation_monitor::PropagationMonitor;
use crate::integrations::providers::ProviderClients;
use crate::recovery::drills::DrillRunner;
use crate::regions::answer_feed::Feed;

/// Bytes of audit records in one answer to a peer.
const AUDIT_BYTES: usize = 1024 * 1024;

/// What this agent does with messages that are not Raft's; set once the parts are there.
#[derive(Debug)]
pub(crate) struct Parts {
    /// The leader's side of observing.
    pub(crate) hub: Arc<ReportReceiver>,
    /// The prober that confirms.
    pub(crate) confirm: Arc<ProbeRunner>,
    /// Heartbeat checks.
    pub(crate) heartbeats: Arc<Heartbeats>,
    /// This replica, for peers that compare theirs and lack records.
    pub(crate) replicas: Arc<ReplicaChecker>,
    /// The group.
    pub(crate) group: Group,
    /// What looks at the answers from outside.
    pub(crate) observatory: Arc<PropagationMonitor>,
    /// Zones that primaries told other agents of.
    pub(crate) notices: Arc<Notices>,
    /// This agent's part in drills.
    pub(crate) drilling: Arc<DrillRunner>,
}

/// Takes messages of other agents.
#[derive(Debug)]
pub(crate) struct PeerRouter {
    cluster: String,
    agent: AgentId,
    groups: Groups,
    parts: OnceLock<Parts>,
    /// The feed, on the global tier.
    pub(crate) feed: OnceLock<Arc<Feed>>,
    /// The clients with which this agent relays requests to DNS providers.
    pub(crate) providers: OnceLock<Arc<ProviderClients>>,
}

impl PeerRouter {
    /// Takes Raft's messages at once, the others once [`PeerRouter::connect`] was called.
    pub(crate) fn new(cluster: String, agent: AgentId, groups: Groups) -> Self {
        Self {
            cluster,
            agent,
            groups,
            parts: OnceLock::new(),
            feed: OnceLock::new(),
            providers: OnceLock::new(),
        }
    }

    /// Connects the parts; once.
    pub(crate) fn connect(&self, parts: Parts) {
        if self.parts.set(parts).is_err() {
            tracing::error!("the parts of an agent are connected once");
        }
    }

    /// Checks that no drill has cut this agent off.
    fn admit(&self, message: &Message) -> Result<(), PeerRefusal> {
        self.parts.get().map_or(Ok(()), |parts| parts.drilling.cut.admit(message))
    }

    async fn of_feed(&self, sender: &Sender, message: &Message) -> Result<Bytes, PeerRefusal> {
        self.check(sender, message)?;
        let starting = || {
            PeerRefusal::new(
                RefusalReason::StartingUp,
                "DNS replication between regions has not started yet",
            )
        };
        self.feed.get().ok_or_else(starting)?.handle(message).await
    }

    async fn relay_provider_request(
        &self,
        sender: &Sender,
        message: &Message,
    ) -> Result<Bytes, PeerRefusal> {
        self.check(sender, message)?;
        let starting = || PeerRefusal::new(RefusalReason::StartingUp, "the agent is starting");
        self.providers.get().ok_or_else(starting)?.relay_provider_request(message).await
    }

    fn check(&self, sender: &Sender, message: &Message) -> Result<&Parts, PeerRefusal> {
        if message.cluster != self.cluster {
            let why = format!("this is cluster {}, not {}", self.cluster, message.cluster);
            return Err(PeerRefusal::new(RefusalReason::WrongCluster, why));
        }
        if message.to != self.agent {
            let why = format!("this is agent {}, not {}", self.agent, message.to);
            return Err(PeerRefusal::new(RefusalReason::WrongNode, why));
        }
        let parts = self.parts.get().ok_or_else(|| {
            PeerRefusal::new(
                RefusalReason::StartingUp,
                "the agent is starting; try again in a moment",
            )
        })?;
        if message.group != parts.group.id() {
            let why = format!("this agent is not in group {}", message.group);
            return Err(PeerRefusal::new(RefusalReason::UnknownGroup, why));
        }
        parts.group.check_sender(sender, message)?;
        parts.group.check_generation(message)?;
        parts.hub.note_call(message.from);
        Ok(parts)
    }
}

fn malformed(error: impl std::fmt::Display) -> PeerRefusal {
    PeerRefusal::new(RefusalReason::Malformed, error.to_string())
}

fn latencies(parts: &Parts, message: &Message) -> Result<Bytes, PeerRefusal> {
    let targets = decode_confirm(&message.body).map_err(malformed)?;
    Ok(parts.confirm.latencies(&targets).to_bytes().into())
}

async fn of_drill(drilling: &DrillRunner, message: &Message) -> Result<Bytes, PeerRefusal> {
    if message.kind == MessageKind::DrillLease {
        return drilling
            .grant_lease(&message.body)
            .ok_or_else(|| malformed("the run id is missing"));
    }
    let lookup = Lookup::decode(&message.body).map_err(malformed)?;
    Ok(drilling.look_at_self(&lookup).await.encode().into())
}

impl PeerHandler for PeerRouter {
    fn handle<'a>(
        &'a self,
        sender: &'a Sender,
        message: Message,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move {
            self.admit(&message)?;
            match message.kind {
                MessageKind::DrillLease | MessageKind::OwnLookup => {
                    of_drill(&self.check(sender, &message)?.drilling, &message).await
                }
                MessageKind::Lane | MessageKind::Applied => self.of_feed(sender, &message).await,
                MessageKind::ProviderRequest => self.relay_provider_request(sender, &message).await,
                MessageKind::Report => {
                    let parts = self.check(sender, &message)?;
                    let bulletin = Bulletin::decode(&message.body).map_err(malformed)?;
                    let reporter = bulletin.report.as_ref().map_or(bulletin.agent, |r| r.agent);
                    if (bulletin.agent, reporter) != (message.from, message.from) {
                        return Err(malformed("an observer may report only its own results"));
                    }
                    Ok(parts.hub.take(bulletin).await?.encode().into())
                }
                MessageKind::Relay => {
                    let parts = self.check(sender, &message)?;
                    let bulletin = Bulletin::decode(&message.body).map_err(malformed)?;
                    if bulletin.report.as_ref().is_some_and(|report| report.agent != bulletin.agent)
                    {
                        return Err(malformed("a report must come from a single observer"));
                    }
                    Ok(parts.hub.pass_on(message.from, bulletin).await?.encode().into())
                }
                MessageKind::Confirm => {
                    let parts = self.check(sender, &message)?;
                    parts.confirm.confirm(&decode_confirm(&message.body).map_err(malformed)?);
                    Ok(Bytes::new())
                }
                MessageKind::Latency => latencies(self.check(sender, &message)?, &message),
                MessageKind::Heartbeat => {
                    let parts = self.check(sender, &message)?;
                    let (targets, is_failing) =
                        decode_heartbeat_health(&message.body).map_err(malformed)?;
                    parts.heartbeats.take(message.from, targets, is_failing).await?;
                    Ok(Bytes::new())
                }
                MessageKind::ZoneNotice => {
                    let parts = self.check(sender, &message)?;
                    parts.notices.note(decode_zone_notice(&message.body).map_err(malformed)?);
                    Ok(Bytes::new())
                }
                MessageKind::Lookup => {
                    let parts = self.check(sender, &message)?;
                    let lookup = Lookup::decode(&message.body).map_err(malformed)?;
                    Ok(parts.observatory.look_here(&lookup).await.encode().into())
                }
                MessageKind::AuditHead => {
                    let parts = self.check(sender, &message)?;
                    Ok(parts.replicas.standing().encode().into())
                }
                MessageKind::AuditRead => {
                    let parts = self.check(sender, &message)?;
                    let (from, to) = decode_audit_range(&message.body).map_err(malformed)?;
                    let read = || parts.replicas.audit.read(from..=to, AUDIT_BYTES);
                    let records = holdfast_consensus::at_length(read).map_err(|error| {
                        PeerRefusal::new(RefusalReason::Internal, error.to_string())
                    })?;
                    let records = records.iter().map(|record| record.as_bytes().to_vec()).collect();
                    Ok(encode_audit_records(records).into())
                }
                _ => self.groups.handle(sender, message).await,
            }
        })
    }

    fn handle_snapshot<'a>(
        &'a self,
        sender: &'a Sender,
        head: Message,
        chunks: BoxStream<'static, Result<Bytes, WireError>>,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move {
            self.admit(&head)?;
            self.groups.handle_snapshot(sender, head, chunks).await
        })
    }
}

#[cfg(test)]
mod tests;

//! Collects the recent probe latencies of all agents, for charts. Failover and DNS never use them.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use holdfast_api::LatencySource;
use holdfast_consensus::Group;
use holdfast_failover::observation::Target;
use holdfast_failover::status::Agent;
use holdfast_watch::WatchExt as _;
use holdfast_wire::agent::encode_confirm;
use holdfast_wire::pb::{Payload as _, v1 as pb};
use holdfast_wire::peer::MessageKind;

use crate::context::peers::Peers;
use crate::failover::probe_runner::ProbeRunner;

/// How long an agent may take, beyond the leeway for its distance.
const PATIENCE: Duration = Duration::from_secs(1);

/// Asks this agent's prober, and those of its peers.
#[derive(Debug)]
pub(crate) struct LatencyCollector {
    pub(crate) group: Group,
    pub(crate) peers: Peers,
    pub(crate) probing: Arc<ProbeRunner>,
}

impl LatencyCollector {
    async fn ask(&self, agent: &Agent, targets: &[Target]) -> Option<pb::GetLatencyResponse> {
        if self.peers.is_self(agent.id) {
            return Some(self.probing.latencies(targets));
        }
        let (body, within) = (encode_confirm(targets), PATIENCE + self.peers.leeway());
        let reply = self.peers.call(agent.id, MessageKind::Latency, body, within).await.ok()?;
        pb::GetLatencyResponse::from_bytes(&reply).ok()
    }
}

#[async_trait]
impl LatencySource for LatencyCollector {
    async fn latencies(&self, targets: &[Target]) -> pb::GetLatencyResponse {
        let agents = Arc::clone(&self.group.view().current().agents);
        let observers: Vec<&Agent> = agents.values().filter(|agent| agent.observer).collect();
        let replies = join_all(observers.iter().map(|agent| self.ask(agent, targets))).await;
        let mut all = pb::GetLatencyResponse::default();
        for (agent, reply) in observers.into_iter().zip(replies) {
            let Some(reply) = reply else {
                all.silent_agents.push(agent.name.to_string());
                continue;
            };
            all.series.extend(reply.series.into_iter().map(|series| pb::LatencySeries {
                agent: agent.name.to_string(),
                region: agent.region.to_string(),
                ..series
            }));
        }
        all
    }

    fn recent_success_flags(&self, target: &Target) -> Vec<bool> {
        self.probing.digest().recent_success_flags(target)
    }
}

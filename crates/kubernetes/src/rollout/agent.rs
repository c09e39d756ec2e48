//! What a rollout knows about one agent.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, Preconditions};
use kube::{Api, ResourceExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The same as that of the pods' readiness probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The name of the agent's container.
const CONTAINER: &str = "agent";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    /// The pod is terminating, or does not exist.
    Absent,
    /// No agent process runs in the pod.
    Stopped,
    /// The agent is not ready, but may still vote.
    Unready,
    /// The pod has been ready for less than `minReadySeconds`.
    Settling,
    /// Kubernetes reports the pod as ready, but the agent does not confirm it.
    Unconfirmed,
    Ready,
}

#[derive(Debug)]
pub(super) struct Agent {
    pub(super) name: String,
    pub(super) health: Health,
    /// Whether its pod exists and has an earlier template.
    pub(super) is_outdated: bool,
    pub(super) resource_version: Option<String>,
}

impl Agent {
    /// Reads a pod, and compares it with the newest revision of its StatefulSet.
    pub(super) async fn observe(
        pods: &Api<Pod>,
        name: String,
        revision: &str,
        min_ready_seconds: i32,
    ) -> Result<Self> {
        let pod = pods.get_opt(&name).await.with_context(|| format!("cannot read pod {name}"))?;
        let Some(pod) = pod.filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
            return Ok(Self {
                name,
                health: Health::Absent,
                is_outdated: false,
                resource_version: None,
            });
        };
        Ok(Self {
            name,
            health: pod_health(&pod, min_ready_seconds).await,
            is_outdated: pod
                .labels()
                .get("controller-revision-hash")
                .is_none_or(|it| it != revision),
            resource_version: pod.resource_version(),
        })
    }

    /// Options that delete the pod only as it was read.
    pub(super) fn conditional_delete_params(&self) -> DeleteParams {
        let resource_version = self.resource_version.clone();
        DeleteParams::default().preconditions(Preconditions { resource_version, uid: None })
    }

    /// Why the rollout waits for this agent, if it does.
    pub(super) fn problem(&self) -> Option<String> {
        let problem = match self.health {
            Health::Absent => "is being recreated",
            Health::Stopped => "is not running",
            Health::Unready => "is not ready",
            Health::Settling => "has only just become ready",
            Health::Unconfirmed => "fails /readyz (check its node and any NetworkPolicy)",
            Health::Ready => return None,
        };
        Some(format!("{} {problem}", self.name))
    }
}

async fn pod_health(pod: &Pod, min_ready_seconds: i32) -> Health {
    let Some(status) = &pod.status else { return Health::Unready };
    let Some(since) = ready_since(status) else {
        return if is_stopped(status) { Health::Stopped } else { Health::Unready };
    };
    if Timestamp::now().as_second() - since.as_second() < i64::from(min_ready_seconds) {
        return Health::Settling;
    }
    // The pods of a dead node stay ready until Kubernetes misses the node's heartbeats.
    match timeout(PROBE_TIMEOUT, probe_readiness(pod)).await {
        Ok(Ok(true)) => Health::Ready,
        _ => Health::Unconfirmed,
    }
}

fn ready_since(status: &PodStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let ready = conditions.find(|it| it.type_ == "Ready" && it.status == "True")?;
    Some(ready.last_transition_time.as_ref()?.0)
}

fn is_stopped(status: &PodStatus) -> bool {
    let agent = status.container_statuses.iter().flatten().find(|it| it.name == CONTAINER);
    match agent.and_then(|agent| agent.state.as_ref()) {
        Some(state) => state.running.is_none(),
        None => status.phase.as_deref() == Some("Pending"),
    }
}

async fn probe_readiness(pod: &Pod) -> Result<bool> {
    let address = http_address(pod).context("the pod has no HTTP address")?;
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut status).await?;
    Ok(status.ends_with(b" 200"))
}

fn http_address(pod: &Pod) -> Option<SocketAddr> {
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
    let agent = pod.spec.as_ref()?.containers.iter().find(|it| it.name == CONTAINER)?;
    let port = agent.ports.iter().flatten().find(|it| it.name.as_deref() == Some("http"))?;
    Some(SocketAddr::new(ip, port.container_port.try_into().ok()?))
}

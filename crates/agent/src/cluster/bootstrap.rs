//! Forms the global group on its first voter.
//!
//! Members of a static list ask each other whether the cluster exists. The host of `holdfast init`
//! has nobody to ask, so it needs the [permit](holdfast_host::bootstrap) that `init` writes once.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use holdfast_api::node::EMPTY_AGENT_ADVICE;
use holdfast_consensus::{BootstrapMode, Group, Member};
use holdfast_host::bootstrap::PERMIT_FILE;
use tokio::time::sleep;

use crate::config::AgentConfig;
use crate::context::AgentContext;
use crate::context::raft_config::{bootstrap_mode, member_of};
use crate::context::readiness::HealthPart;

const RETRY_EVERY: Duration = Duration::from_millis(250);

#[derive(Clone)]
struct ClusterFounder {
    group: Group,
    voters: Vec<Member>,
    /// The file that must exist, if one is required.
    permit: Option<PathBuf>,
}

/// Starts the task `form` on the first voter of `cluster.members`.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig) {
    let needs_permit = bootstrap_mode(config) == BootstrapMode::OnRequest;
    let permit = needs_permit.then(|| config.node.data_dir.join(PERMIT_FILE));
    if agent.group.needs_join_or_restore() && permit.as_ref().is_none_or(|file| !file.exists()) {
        tracing::warn!("this agent has no cluster data and waits: {EMPTY_AGENT_ADVICE}");
    }
    let voters = config.cluster.members.iter().filter(|member| member.votes);
    let voters: Vec<Member> = voters.map(member_of).collect();
    let is_first = voters.first().is_some_and(|first| first.id == config.node.id);
    if is_first && config.founding.is_none() {
        let founder = ClusterFounder { group: agent.group.clone(), voters, permit };
        agent.tasks.run("form", founder, ClusterFounder::run);
    }
}

/// The readiness check that fails while the agent waits for its data, or has founded a second cluster.
pub(crate) fn readiness(group: &Group) -> Option<HealthPart> {
    if group.has_conflicting_cluster() {
        let detail = "two clusters have the same name: this agent runs one, and is a member of \
            the other with its previous data directory";
        return Some(HealthPart { part: "cluster", ready: false, detail: detail.to_owned() });
    }
    group.needs_join_or_restore().then(|| HealthPart {
        part: "data",
        ready: false,
        detail: format!("this agent has no cluster data: {EMPTY_AGENT_ADVICE}"),
    })
}

impl ClusterFounder {
    async fn run(self) {
        while self.group.is_empty() && self.permit.as_ref().is_some_and(|file| !file.exists()) {
            sleep(RETRY_EVERY).await;
        }
        while let Err(error) = self.group.initialize(&self.voters).await {
            tracing::info!(%error, "the cluster is not formed yet");
            sleep(RETRY_EVERY).await;
        }
        self.remove_bootstrap_permit().await;
        std::future::pending().await
    }

    /// Waits for the first commit, so that a crash cannot lose both the log and the permit.
    async fn remove_bootstrap_permit(&self) {
        let Some(file) = &self.permit else { return };
        let is_formed = self.group.view().wait_for(|view| !view.members.is_empty()).await.is_ok();
        if is_formed
            && let Err(error) = tokio::fs::remove_file(file).await
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot delete {}; delete it by hand", file.display());
        }
    }
}

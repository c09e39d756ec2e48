//! Syncs RBAC rules, so that a region group never uses older permissions than this agent knows.
//!
//! Reads are checked by the global view itself. Changes are checked by `apply`, in the region's
//! log. So before a change, this agent has the region inherit whatever it lacks. A region that is
//! cut off goes by the last global view, and waits for nothing outside.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::regions::config_sync::HeritageSum;
use holdfast_state::regions::inherited_config::InheritedConfig;
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use tokio::sync::Mutex;
use tonic::Code;

use crate::consensus::{Consensus, freshen};
use crate::server::refusal::Refusal;

/// A region group under the global one.
pub struct RbacSync {
    pub(crate) global: Arc<dyn Consensus>,
    region: Arc<dyn Consensus>,
    /// This agent, in whose name the region inherits.
    pub(crate) agent: Actor,
    /// One proposal serves all requests that wait.
    proposing: Mutex<()>,
    sum: parking_lot::Mutex<HeritageSum>,
}

impl std::fmt::Debug for RbacSync {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RbacSync").field("agent", &self.agent).finish_non_exhaustive()
    }
}

impl RbacSync {
    /// The region of the agent with this name.
    pub fn new(global: Arc<dyn Consensus>, region: Arc<dyn Consensus>, agent: String) -> Self {
        let agent = Actor::new(ActorKind::Agent, agent);
        Self {
            global,
            region,
            agent,
            proposing: Mutex::new(()),
            sum: parking_lot::Mutex::default(),
        }
    }

    /// Learns what the global group has acknowledged, if that is in reach.
    pub(crate) async fn listen(&self, within: Duration) {
        freshen(&*self.global, within).await;
    }

    /// Has the region inherit what it lacks. Errors: it did not, so no change may follow.
    pub(crate) async fn catch_up(&self, within: Duration) -> Result<(), Refusal> {
        if self.due().is_none() {
            return Ok(());
        }
        let why = match tokio::time::timeout(within, self.inherit(within)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(why)) => why,
            Err(_) => format!("it did not respond within {} ms", within.as_millis()),
        };
        Err(Refusal::new(
            Code::Unavailable,
            "RIGHTS_BEHIND",
            format!(
                "the region group has not received the latest permissions, and refuses changes: {why}"
            ),
            "retry, and check its quorum with `holdfast cluster status --in GROUP`",
        ))
    }

    /// Proposes what the region lacks. Errors: why it has not inherited that.
    pub async fn inherit(&self, within: Duration) -> Result<(), String> {
        let _alone = self.proposing.lock().await;
        let Some(heritage) = self.due() else { return Ok(()) };
        let command = Command::Inherit(Box::new(heritage));
        let proposal =
            Proposal { request_id: None, actor: self.agent.clone(), command, digest: None };
        let outcome = self.region.propose(proposal, within).await.map_err(|error| error.message)?;
        outcome.result.map_err(|refusal| {
            tracing::warn!(%refusal, "the region group rejected the configuration inherited from the global group");
            refusal.to_string()
        })?;
        // Previews and dry runs read this agent's own replica.
        self.region.read_index(within).await.map(drop).map_err(|error| error.message)
    }

    /// What the region lacks, as far as this agent knows.
    pub fn due(&self) -> Option<InheritedConfig> {
        let global = self.global.view().current();
        let region = self.region.view().current();
        self.sum.lock().due(&global, &region)
    }
}

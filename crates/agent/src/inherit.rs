//! The task that has a region group follow the global group's rights, routes and settings.
//!
//! Every agent of the region runs it, because the leader may be the one that hears the global group
//! last. The others wait a little, so that one proposal is usually enough. A late one changes
//! nothing.

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{Group, RaftRole};
use holdfast_core::heritage::Heritage;
use holdfast_core::{Actor, ActorKind, Command};
use tokio::time::sleep;

use crate::agent::RunningAgent;
use crate::config::AgentConfig;

/// Pause between two looks at the views, which bounds their cost in a busy group.
const PAUSE: Duration = Duration::from_millis(100);
/// How long an agent that does not lead leaves a heritage to the leader.
const COURTESY: Duration = Duration::from_secs(1);
/// Pause after a proposal that came to nothing.
const RETRY: Duration = Duration::from_millis(500);

/// Begins the task, if this is the region tier.
pub(crate) fn begin(agent: &RunningAgent, config: &AgentConfig) {
    let Some(global) = agent.global() else { return };
    let actor = Actor::new(ActorKind::Agent, config.node.name.to_string());
    let heir = Arc::new(Heir { global: global.group.clone(), region: agent.group.clone(), actor });
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("inherit", move || {
        let (heir, token) = (heir.clone(), token.clone());
        async move {
            token.run_until_cancelled(heir.follow()).await;
        }
    });
}

struct Heir {
    global: Group,
    region: Group,
    actor: Actor,
}

impl Heir {
    async fn follow(&self) {
        let mut global = self.global.view();
        loop {
            global.mark_unchanged();
            if self.due().is_none() {
                // A restore may take a heritage away while the global group is idle.
                let _ = tokio::time::timeout(COURTESY, global.changed()).await;
                sleep(PAUSE).await;
                continue;
            }
            if self.region.status().borrow().role != RaftRole::Leader {
                sleep(COURTESY).await;
            }
            let pause = if self.propose().await { PAUSE } else { RETRY };
            sleep(pause).await;
        }
    }

    /// Returns whether the region has its heritage now.
    async fn propose(&self) -> bool {
        let Some(heritage) = self.due() else { return true };
        let command = Command::Inherit(Box::new(heritage));
        let version = self.region.view().borrow().answers.logic_version;
        let has_quorum = self.region.status().borrow().quorum_ok;
        if !has_quorum || holdfast_core::stored::needed_for(&command) > version {
            return false;
        }
        let outcome = self.region.propose(None, self.actor.clone(), command).await;
        match outcome.map(|outcome| outcome.result) {
            Ok(Ok(_)) => return true,
            Ok(Err(refusal)) => tracing::warn!(%refusal, "the region group refuses its heritage"),
            Err(error) => tracing::debug!(%error, "the region group does not inherit yet"),
        }
        false
    }

    fn due(&self) -> Option<Heritage> {
        let global = Arc::clone(&self.global.view().borrow());
        let region = Arc::clone(&self.region.view().borrow());
        Heritage::due(&global, &region)
    }
}

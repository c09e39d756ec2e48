//! Syncs permissions, routes and settings from the global group to a region group.
//!
//! Every agent of the region runs it, because the leader may be the one that hears the global group
//! last. The others wait a little, so that one proposal is usually enough. A late one changes
//! nothing.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::RbacSync;
use holdfast_consensus::Group;
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use crate::config::AgentConfig;
use crate::context::{AgentContext, is_leader};

/// Pause between two looks at the views, which bounds their cost in a busy group.
const PAUSE: Duration = Duration::from_millis(100);
/// How long an agent that does not lead leaves a heritage to the leader.
const COURTESY: Duration = Duration::from_secs(1);
/// Pause after a proposal that came to nothing.
const RETRY: Duration = Duration::from_millis(500);
/// Time in which the region has to decide about a proposal.
const PATIENCE: Duration = Duration::from_secs(5);

/// Begins the task, if this is the region tier.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig) {
    let Some(global) = &agent.global else { return };
    let (global, region) = (global.clone(), agent.group.clone());
    let name = config.node.name.to_string();
    let heir = RbacSync::new(Arc::new(global.clone()), Arc::new(region.clone()), name);
    agent.tasks.run("inherit", (Arc::new(heir), global, region), follow);
}

async fn follow((heir, global, region): (Arc<RbacSync>, Group, Group)) {
    let mut global = global.view();
    loop {
        global.mark_unchanged();
        if heir.due().is_none() {
            // A restore may take a heritage away while the global group is idle.
            let _ = tokio::time::timeout(COURTESY, global.changed()).await;
            sleep(PAUSE).await;
            continue;
        }
        if !is_leader(&region) {
            sleep(COURTESY).await;
        }
        let has_quorum = region.status().read(|status| status.quorum_ok);
        let waits = |why: &String| {
            tracing::debug!(why, "cannot sync the global configuration to the region group yet")
        };
        let has_it = has_quorum && heir.inherit(PATIENCE).await.inspect_err(waits).is_ok();
        sleep(if has_it { PAUSE } else { RETRY }).await;
    }
}

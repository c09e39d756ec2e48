//! Carries zones between the global group and a region's, while this agent leads the region's.
//!
//! [`holdfast_core::courier`] derives each step from the two views, which hold only committed
//! entries. So this task remembers nothing, and the next leader goes on where it has stopped.

use std::time::Duration;

use holdfast_consensus::{Group, RaftRole};
use holdfast_core::courier::{errands, voters_report};
use holdfast_core::{Actor, ActorKind, Command, GroupId};
use tokio::time::sleep;

use crate::agent::RunningAgent;
use crate::config::AgentConfig;

/// Pause between two looks at the views, which change far more often than owners do.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Longest pause after steps that failed.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// Begins the task `courier`, if this is the region tier.
pub(crate) fn begin(agent: &RunningAgent, config: &AgentConfig) {
    let Some(global) = agent.global() else { return };
    let actor = Actor::new(ActorKind::Agent, config.node.name.as_str());
    let courier = Courier { global: global.group.clone(), region: agent.group.clone(), actor };
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("courier", move || {
        let (courier, token) = (courier.clone(), token.clone());
        async move {
            token.run_until_cancelled(courier.run()).await;
        }
    });
}

#[derive(Debug, Clone)]
struct Courier {
    global: Group,
    region: Group,
    actor: Actor,
}

impl Courier {
    async fn run(&self) {
        let mut pause = LOOK_EVERY;
        loop {
            sleep(pause).await;
            let due = self.due();
            // The region goes on even if the global group is out of reach.
            let (own, global) =
                tokio::join!(self.send(&self.region, &due), self.send(&self.global, &due));
            pause = if own && global { LOOK_EVERY } else { (pause * 2).min(LONGEST_PAUSE) };
        }
    }

    fn due(&self) -> Vec<(GroupId, Command)> {
        if self.region.status().borrow().role != RaftRole::Leader {
            return Vec::new();
        }
        let global = self.global.view().borrow().clone();
        let region = self.region.view().borrow().clone();
        let mut due = errands(&global, &region);
        due.extend(voters_report(&global, &region).map(|report| (GroupId::GLOBAL, report)));
        due
    }

    /// Proposes the steps of one group until one fails; returns `true` if none did.
    async fn send(&self, group: &Group, due: &[(GroupId, Command)]) -> bool {
        let mut steps = due.iter().filter(|(to, _)| *to == group.id()).peekable();
        if steps.peek().is_none() {
            return true;
        }
        for (_, command) in steps {
            let step = command.label();
            let outcome = group.propose(None, self.actor.clone(), command.clone()).await;
            match outcome.map(|outcome| outcome.result) {
                Ok(Ok(_)) => tracing::debug!(step, "the courier's step is taken"),
                Ok(Err(rejection)) => {
                    tracing::warn!(step, %rejection, "the courier's step is refused");
                    return false;
                }
                Err(error) => {
                    tracing::debug!(step, %error, "the courier's step waits for its group");
                    return false;
                }
            }
        }
        // A view without these steps would make them due again.
        group.read_index().await.is_ok()
    }
}

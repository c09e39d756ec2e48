//! Migrates zones between the global group and a region group. Runs on the region's leader.
//!
//! [`holdfast_state::regions::zone_migration`] derives each step from the two views, which hold
//! only committed entries. So this task is stateless, and the next leader resumes the migration.

use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::regions::registry::ZoneMove;
use holdfast_state::regions::zone_migration::{errands, voters_report};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::{GroupId, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use crate::config::AgentConfig;
use crate::context::{AgentContext, is_leader};

/// Pause between two looks at the views, which change far more often than owners do.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Longest pause after steps that failed.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// Largest difference between the times of two groups that a move waits out.
const LONGEST_SKEW: Duration = Duration::from_secs(15);

/// Returns `true` if an acquisition has to wait, because it would not be stamped after its release.
fn would_precede(now: Timestamp, released: Timestamp) -> bool {
    now <= released && released.since(now) <= LONGEST_SKEW
}

/// Begins the task `courier`, if this is the region tier.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig) {
    let Some(global) = &agent.global else { return };
    let actor = Actor::new(ActorKind::Agent, config.node.name.as_str());
    let courier = ZoneMigrator { global: global.clone(), region: agent.group.clone(), actor };
    agent.tasks.run("courier", courier, ZoneMigrator::run);
}

#[derive(Debug, Clone)]
struct ZoneMigrator {
    global: Group,
    region: Group,
    actor: Actor,
}

impl ZoneMigrator {
    async fn run(self) {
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
        if !is_leader(&self.region) {
            return Vec::new();
        }
        let global = self.global.view().current();
        let region = self.region.view().current();
        let mut due = errands(&global, &region);
        due.retain(|(_, command)| {
            let Command::MoveZone(ZoneMove::Acquire { proof, .. }) = command else { return true };
            let (from, to) = if proof.to.is_regional() {
                (&global, &self.region)
            } else {
                (&region, &self.global)
            };
            let release = from.ownership.releases.get(&proof.apex);
            !release.is_some_and(|release| would_precede(to.time(), release.since))
        });
        due.extend(voters_report(&global, &region).map(|report| (GroupId::GLOBAL, report)));
        due
    }

    /// Proposes the steps of one group until one fails; returns `true` if none did.
    async fn send(&self, group: &Group, due: &[(GroupId, Command)]) -> bool {
        let mut steps = due.to_vec();
        steps.retain(|(to, _)| *to == group.id());
        if steps.is_empty() {
            return true;
        }
        for (_, command) in steps {
            let step = command.label();
            let outcome = group.propose(None, self.actor.clone(), command).await;
            match outcome.map(|outcome| outcome.result) {
                Ok(Ok(_)) => tracing::debug!(step, "zone move: step committed"),
                Ok(Err(rejection)) => {
                    tracing::warn!(step, %rejection, "a step of moving a zone to another Raft group was rejected");
                    return false;
                }
                Err(error) => {
                    tracing::debug!(step, %error, "zone move: waiting for the Raft group");
                    return false;
                }
            }
        }
        // A view without these steps would make them due again.
        group.read_index().await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_is_behind_acquires_later_unless_its_time_is_far_off() {
        let waits = |now| would_precede(Timestamp(now), Timestamp(100_000));
        assert_eq!([100_001, 100_000, 90_000, 84_000].map(waits), [false, true, true, false]);
    }
}

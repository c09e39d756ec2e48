//! Records this agent's roles in a group and maintains its timers. On the leader, also adds the
//! initial members that start as learners.
//!
//! Pending work is derived from the configuration and the view, so each step is retried until the
//! view reflects it.

use std::time::Duration;

use holdfast_consensus::{Group, Member};
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::GroupId;
use holdfast_types::logic_version::AGENT_ROLES;
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use crate::config::{AgentConfig, Node, misplaced};
use crate::context::is_leader;
use crate::context::raft_config::member_of;
use crate::context::tasks::Tasks;

/// Pause between two looks at what is left to do.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Pause after a refusal, which seldom passes by itself.
const REFUSED_PAUSE: Duration = Duration::from_secs(30);
/// Time for which a learner is asked in one look.
const PATIENCE: Duration = Duration::from_millis(100);

/// Begins the tasks `timers`, `roles`, `addresses` and, if the configuration has any, `learners`.
pub(crate) fn begin(tasks: &Tasks, group: &Group, config: &AgentConfig) {
    let members = config.cluster.members.iter();
    let learners: Vec<Member> = members.filter(|one| !one.votes).map(member_of).collect();
    if group.id() == GroupId::GLOBAL && !learners.is_empty() {
        tasks.run("learners", (group.clone(), learners), add_learners);
    }
    if let Some(why) =
        misplaced(&config.cluster).filter(|_| group.view().current().voters.is_empty())
    {
        tracing::warn!(why, "the initial members are poorly distributed across regions");
    }
    tasks.run("roles", (group.clone(), config.node.clone()), declare_roles);
    super::dns_addresses::begin(tasks, group, config);
    tasks.run("timers", group.clone(), |group: Group| async move { group.keep_pace().await });
}

/// Keeps this agent's roles in the state, also after a restore has forgotten them.
async fn declare_roles((group, node): (Group, Node)) {
    let (agent, roles, mut views) = (node.id, node.roles, group.steady_view());
    loop {
        let differ = views.wait_for(|view| {
            view.answers.logic_version >= AGENT_ROLES
                && view.agents.contains_key(&agent)
                && view.roles_of(agent) != roles
        });
        if differ.await.is_err() {
            return std::future::pending().await;
        }
        let actor = Actor::new(ActorKind::Agent, node.name.to_string());
        if let Err(error) = group.propose(None, actor, Command::DeclareRoles { agent, roles }).await
        {
            tracing::debug!(%error, "cannot register this agent's roles with the cluster yet");
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Adds the learners that were never members, as soon as they run.
async fn add_learners((group, mut learners): (Group, Vec<Member>)) {
    while !learners.is_empty() {
        sleep(LOOK_EVERY).await;
        if !is_leader(&group) {
            continue;
        }
        learners.retain(|one| {
            group.read_newest(|state| {
                let known = &state.snapshot().membership;
                let is_in = known.members.get(&one.id).is_some_and(|it| it.name == one.name);
                !is_in && !known.is_former(one.id)
            })
        });
        let mut is_refused = false;
        for learner in &learners {
            let Ok(directory) = group.directory_of(learner, PATIENCE).await else { continue };
            let add = MembershipChange::Add { id: learner.id, member: learner.joining(directory) };
            let asked = group.propose(None, Actor::system(), Command::RequestMembership(add)).await;
            if let Ok(Err(why)) = asked.map(|outcome| outcome.result) {
                tracing::error!(agent = learner.name, %why, "cannot add a learner from cluster.members");
                is_refused = true;
            }
        }
        if is_refused {
            sleep(REFUSED_PAUSE).await;
        }
    }
    std::future::pending::<()>().await;
}

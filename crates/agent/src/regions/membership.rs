//! The members of a region's group follow the global members of that region.
//!
//! ```text
//! region's leader: members differ? ─▶ a global quorum confirms the view ─▶ one change ─▶ again
//! ```
//!
//! All that is left to do follows from the two memberships, so the next leader goes on.
//!
//! Invariants: no change rests on a global view that a quorum has not just confirmed. No voter is
//! removed while the others lack a majority that answers. A group that was founded anew serves its
//! first zone in its new generation.

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{Founding, Group, Member, MemberStatus};
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::regions::registry::RegionGroup;
use holdfast_state::{Actor, Command, View};
use holdfast_types::{AgentId, RegionName};
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep};

use crate::config::AgentConfig;
use crate::context::{AgentContext, leads};

/// Pause between two looks at the members.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The longest, while a change waits for an agent or for the global group.
const LONGEST_PAUSE: Duration = Duration::from_secs(4);
/// Time for which a refused change is not proposed again.
const REFUSED_FOR: Duration = Duration::from_secs(10);
/// Time for which a new agent is asked in one look.
const PATIENCE: Duration = Duration::from_millis(200);
/// A member answers if it has acknowledged within this time.
const HEARD_WITHIN: Duration = Duration::from_secs(2);

/// A change that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Due {
    /// The agent is added, once it has told its data directory.
    Add(Member),
    Change(MembershipChange),
}

struct MembershipSync {
    me: AgentId,
    region: RegionName,
    founding: Founding,
    group: Group,
    global: Group,
}

/// Begins to found the group and to keep its members, if this is a region tier.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig) {
    let (Some(global), Some(founding)) = (&agent.global, &config.founding) else { return };
    let follower = Arc::new(MembershipSync {
        me: config.node.id,
        region: config.node.region.clone(),
        founding: founding.clone(),
        group: agent.group.clone(),
        global: global.clone(),
    });
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("members", move || {
        let (follower, token) = (follower.clone(), token.clone());
        async move {
            if let Some(Err(error)) = token.run_until_cancelled(follower.group.found()).await {
                tracing::debug!(%error, "this agent is not bootstrapping the region's Raft group");
            }
            let both = async { tokio::join!(follower.follow(), follower.enter_generation()) };
            token.run_until_cancelled(both).await;
            token.cancelled().await;
        }
    });
}

impl MembershipSync {
    async fn follow(&self) {
        let (mut status, mut pause) = (self.group.status(), LOOK_EVERY);
        let mut refused: Vec<(Due, Instant)> = Vec::new();
        while status.wait_for(leads).await.is_ok() {
            refused.retain(|(_, at)| at.elapsed() < REFUSED_FOR);
            let is_stuck = match self.global.is_dismissed() {
                true => self.make_way().await,
                false => !self.due().is_empty() && !self.change_one(&mut refused).await,
            };
            pause = if is_stuck { LONGEST_PAUSE.min(2 * pause) } else { LOOK_EVERY };
            sleep(pause).await;
        }
    }

    /// The changes that the present views call for; none if the global one is not of this group.
    fn due(&self) -> Vec<Due> {
        let view = self.global.view().current();
        let is_own = |entry: &RegionGroup| {
            (entry.id, entry.founding) == (self.group.id(), self.founding.number)
        };
        if !view.region_groups.get(&self.region).is_some_and(is_own) {
            return Vec::new();
        }
        let mut wanted = self.global.status().read(|status| status.members.clone());
        wanted.retain(|one| one.region == self.region.as_str());
        self.group.status().read(|status| due(self.me, &status.members, &wanted, &view))
    }

    /// Carries out the first change that can be. Returns `false` if none can.
    async fn change_one(&self, refused: &mut Vec<(Due, Instant)>) -> bool {
        if self.global.read_index().await.is_err() {
            return false;
        }
        for due in self.due() {
            if refused.iter().any(|(one, _)| *one == due) {
                continue;
            }
            let Some(change) = self.change_of(&due).await else { continue };
            if self.propose(change).await {
                return true;
            }
            refused.push((due, Instant::now()));
        }
        false
    }

    /// `None`: the agent to add does not run the group, or was removed from it for good.
    async fn change_of(&self, due: &Due) -> Option<MembershipChange> {
        let member = match due {
            Due::Change(change) => return Some(change.clone()),
            Due::Add(member) => member,
        };
        if self.group.read_newest(|state| state.snapshot().membership.is_former(member.id)) {
            return None;
        }
        let directory = self.group.directory_of(member, PATIENCE).await.ok()?;
        Some(MembershipChange::Add { id: member.id, member: member.joining(directory) })
    }

    async fn propose(&self, change: MembershipChange) -> bool {
        let (what, command) = (change.to_string(), Command::RequestMembership(change));
        let why = match self.group.propose(None, Actor::system(), command).await {
            Ok(outcome) => outcome.result.err().map(|refusal| refusal.to_string()),
            Err(error) => Some(error.to_string()),
        };
        match &why {
            None => tracing::info!(what, "syncing region group membership with the global group"),
            Some(why) => {
                tracing::warn!(what, why, "a membership change of the region group is pending")
            }
        }
        why.is_none()
    }

    /// Lets another member lead, because a removed agent gets no current global view.
    ///
    /// Each one chooses the next by id, so the turn comes to one that stays. Returns `true` if this
    /// agent still leads.
    async fn make_way(&self) -> bool {
        let mut others = self.group.status().read(|status| status.members.clone());
        others.retain(|one| one.id != self.me && answers(self.me, one));
        others.sort_by_key(|one| (!one.voter, one.id < self.me, one.id));
        let Some(heir) = others.first() else { return true };
        if !heir.voter && !self.propose(MembershipChange::Promote(heir.id)).await {
            return true;
        }
        !self.group.yield_to(heir.id).await
    }

    /// Puts the state of a group that was founded anew into its generation, once it has a zone.
    ///
    /// Until then, DNS goes on with the last answers of the lost group, whose generation is higher
    /// than that of an empty state.
    async fn enter_generation(&self) {
        let (mut views, generation) = (self.group.steady_view(), self.founding.generation);
        let is_behind = |view: &View| view.answers.generation < generation;
        let is_due = |view: &Arc<View>| !is_behind(view) || !view.zones.is_empty();
        while views.wait_for(is_due).await.is_ok_and(|view| is_behind(&view)) {
            if self.group.status().read(leads) {
                let (survivor, left_out) = (self.me, Vec::new());
                let reason = "the region group was recreated".to_owned();
                let command = Command::RecoverGroup { generation, survivor, left_out, reason };
                if let Err(error) = self.group.propose(None, Actor::system(), command).await {
                    tracing::debug!(%error, "cannot record the region group's new generation; retrying");
                }
            }
            sleep(PATIENCE).await;
        }
    }
}

fn answers(leader: AgentId, member: &MemberStatus) -> bool {
    member.id == leader || member.acknowledged_ago.is_some_and(|ago| ago < HEARD_WITHIN)
}

/// Returns the changes that lead from the `present` members to the `wanted` ones, the first first.
fn due(me: AgentId, present: &[MemberStatus], wanted: &[MemberStatus], global: &View) -> Vec<Due> {
    if !global.members.contains(&me) {
        return Vec::new();
    }
    let stays = |one: &&MemberStatus| global.members.contains(&one.id);
    let can_go = |gone: &&MemberStatus| {
        let left = || present.iter().filter(|one| one.voter && one.id != gone.id);
        !gone.voter || 2 * left().filter(|one| answers(me, one)).count() > left().count()
    };
    let gone = present.iter().filter(|one| !stays(one)).filter(can_go);
    let mut changes: Vec<_> = gone.map(|one| MembershipChange::Remove(one.id)).collect();

    let voters = present.iter().filter(stays).filter(|one| one.voter).count();
    let may_vote = |one: &&MemberStatus| !one.voter && global.roles_of(one.id).voter;
    let ready = || present.iter().filter(stays).filter(may_vote).filter(|one| answers(me, one));
    if voters < RegionGroup::votes_among(voters + ready().count()) {
        changes.extend(ready().map(|one| MembershipChange::Promote(one.id)));
    }

    let mut new = Vec::new();
    for MemberStatus { id, name, region, address, api_address, .. } in wanted.iter().filter(stays) {
        let (id, address, api_address) = (*id, address.clone(), api_address.clone());
        match present.iter().find(|one| one.id == id) {
            None => {
                let (name, region) = (name.clone(), region.clone());
                new.push(Due::Add(Member { id, name, region, address, api_address }));
            }
            Some(one) if (&one.address, &one.api_address) != (&address, &api_address) => {
                let (peer_address, api_address) = (Some(address), Some(api_address));
                changes.push(MembershipChange::Update { id, peer_address, api_address });
            }
            Some(_) => {}
        }
    }
    changes.into_iter().map(Due::Change).chain(new).collect()
}

#[cfg(test)]
mod tests {
    use holdfast_state::cluster::agent_roles::AgentRoles;

    use super::*;
    use crate::cluster::version_gate::tests::member;

    /// What is due for agent 1. A member is `V`oter or `L`earner, in lower case if it is silent.
    fn due_of(present: &str, global: &[u64]) -> Vec<String> {
        let status = |(id, sign): (u64, char)| MemberStatus {
            voter: sign.eq_ignore_ascii_case(&'v'),
            acknowledged_ago: sign.is_uppercase().then_some(Duration::ZERO),
            ..member(id)
        };
        let present: Vec<_> = (1..).zip(present.chars()).map(status).collect();
        let wanted: Vec<_> = global.iter().copied().map(member).collect();
        let view = View {
            members: Arc::new(global.iter().copied().map(AgentId).collect()),
            roles: Arc::new([(AgentId(6), AgentRoles { voter: false, ..AgentRoles::ALL })].into()),
            ..View::default()
        };
        let told = |due| match due {
            Due::Add(member) => format!("add agent {}", member.id),
            Due::Change(change) => change.to_string(),
        };
        due(AgentId(1), &present, &wanted, &view).into_iter().map(told).collect()
    }

    #[test]
    fn votes_go_to_an_odd_number_of_five_at_most_that_answer_and_may_vote() {
        assert_eq!(due_of("VVV", &[1, 2, 3, 4]), ["add agent 4"]);
        assert_eq!(due_of("VVVLL", &[1, 2, 3, 4, 5]), ["promote agent 4", "promote agent 5"]);
        assert_eq!(due_of("VVVVL", &[1, 2, 3, 4, 5]), ["promote agent 5"]);
        for present in ["VVVL", "VVVLl", "VVVLlL", "VVVVVLLL"] {
            let all: Vec<u64> = (1..).take(present.len()).collect();
            assert_eq!(due_of(present, &all), [""; 0], "{present}");
        }
    }

    #[test]
    fn a_former_member_goes_unless_the_others_would_lack_a_quorum() {
        assert_eq!(due_of("VVv", &[1, 2]), ["remove agent 3"]);
        assert_eq!(due_of("VvV", &[1, 2]), [""; 0]);
        assert_eq!(due_of("VvVL", &[1, 2, 4]), ["promote agent 4"]);
    }

    #[test]
    fn a_global_view_without_the_leader_changes_nothing() {
        assert_eq!(due_of("VVV", &[]), [""; 0]);
        assert_eq!(due_of("VVV", &[2, 4]), [""; 0]);
    }
}

//! The leader's task that adds agents with a claimed join token once they are running.
//!
//! It adds each as a learner, gives it a vote if its token says so, and ends the token. All that is
//! left to do follows from the state, so the next leader goes on. The rules for members judge each
//! step; a refusal that lasts ends the token with its reason.
//!
//! A vote that placement forbids waits while more voters are expected, so hosts can join in any order.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_consensus::{Group, Member};
use holdfast_state::access::credentials::{CredentialChange, JoinToken};
use holdfast_state::cluster::membership::{self, MembershipChange};
use holdfast_state::{Actor, Command, Snapshot};
use holdfast_types::hash::Hash;
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use crate::context::is_leader;
use crate::context::tasks::Tasks;

/// Pause between two looks at the tokens.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Time for which a new agent is asked in one look.
const PATIENCE: Duration = Duration::from_millis(100);
/// Refusals after which a join ends. One may be about the moment, such as another change under way.
const MOST_REFUSALS: u32 = 6;

/// Begins to let agents in while this one leads.
pub(crate) fn begin(tasks: &Tasks, group: &Group) {
    tasks.run("welcome", group.clone(), |group| async move { keep_looking(&group).await });
}

async fn keep_looking(group: &Group) {
    let mut refusals: BTreeMap<Hash, u32> = BTreeMap::new();
    loop {
        sleep(LOOK_EVERY).await;
        if !is_leader(group) {
            continue;
        }
        let known = group.view().current().credentials.clone();
        refusals.retain(|digest, _| known.token(digest).is_some());
        let asked: Vec<_> = known.tokens.values().map(|token| next_step(group, token)).collect();
        for step in join_all(asked).await {
            let Some((token, change)) = step else { continue };
            let Some(change) = change else {
                finish(group, token, String::new()).await;
                continue;
            };
            let Some(problem) = refusal_of(group, change).await else { continue };
            let count = refusals.entry(token.invitation.digest).or_default();
            *count += 1;
            if *count >= MOST_REFUSALS {
                finish(group, token, problem).await;
            }
        }
    }
}

/// The next change for a token's agent, which is none if nothing is left; `None` while it must wait.
async fn next_step<'a>(
    group: &Group,
    token: &'a JoinToken,
) -> Option<(&'a JoinToken, Option<MembershipChange>)> {
    token.claim?;
    let (id, invited) = (token.id, &token.invitation.member);
    let status = group.status().current();
    let member = status.members.iter().find(|one| one.id == id && one.name == invited.name);
    if member.is_some_and(|member| member.voter || !token.invitation.voter) {
        return Some((token, None));
    }
    if group.read_newest(|state| state.snapshot().membership.is_former(id)) {
        return Some((token, None));
    }
    if group.read_newest(|state| is_promotion_waiting_for_other_regions(state.snapshot(), token)) {
        return None;
    }
    if let Some(member) = member {
        // Whether it keeps up is judged with the change.
        let answers = member.acknowledged_ago.is_some_and(|ago| ago < LOOK_EVERY * 4);
        return answers.then_some((token, Some(MembershipChange::Promote(id))));
    }
    let new = Member {
        id,
        name: invited.name.clone(),
        region: invited.region.clone(),
        address: invited.peer_address.clone(),
        api_address: invited.api_address.clone(),
    };
    let directory = group.directory_of(&new, PATIENCE).await.ok()?;
    let member = membership::Member { directory, ..invited.clone() };
    Some((token, Some(MembershipChange::Add { id, member })))
}

/// Whether placement forbids a member's vote, and hosts that are still to join may change that.
fn is_promotion_waiting_for_other_regions(state: &Snapshot, token: &JoinToken) -> bool {
    let is_forbidden = |one: &JoinToken| state.membership.forbids_vote(one.id, state.logic_version);
    let is_coming =
        |one: &JoinToken| one.claim.is_some() && one.invitation.voter && !is_forbidden(one);
    let known = &state.credentials;
    is_forbidden(token)
        && (known.reusable.as_ref().is_some_and(|open| open.voter)
            || known.tokens.values().any(is_coming))
}

/// Proposes a change. Returns the refusal, if the group has refused it.
async fn refusal_of(group: &Group, change: MembershipChange) -> Option<String> {
    let asked = group.propose(None, Actor::system(), Command::RequestMembership(change)).await;
    Some(asked.ok()?.result.err()?.to_string())
}

async fn finish(group: &Group, token: &JoinToken, problem: String) {
    let name = &token.invitation.member.name;
    if !problem.is_empty() {
        tracing::warn!(agent = %name, problem, "an agent cannot join: the membership change was rejected");
    }
    let finish = CredentialChange::Finish { digest: token.invitation.digest, problem };
    if let Err(error) =
        group.propose(None, Actor::system(), Command::ChangeCredentials(finish)).await
    {
        tracing::debug!(agent = %name, %error, "cannot record the completed join in the cluster yet");
    }
}

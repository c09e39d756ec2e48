//! Transfers leadership to a voter in a better location.
//!
//! From the best place to the worst: any region, a witness, an evacuated region, a region that
//! doubts itself. An agent doubts itself if none of its anchors answers, or if it has no way to
//! most of its targets. A region does if most of its agents that answer do.
//!
//! Only a strictly better location counts. The successor must have the full log and a working audit
//! store. If leadership keeps returning, the delay doubles each time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_consensus::{GroupStatus, MemberStatus, RaftRole};
use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_state::View;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep};

use crate::cluster::replica_check::ReplicaChecker;
use crate::context::tasks::Tasks;
use crate::failover::probe_runner::ProbeRunner;

/// Pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a better place must have been there. The others' doubts are known only after a while.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same for a region that doubts itself: others ask their anchors only every 10 s.
const DOUBT_PATIENCE: Duration = Duration::from_secs(15);
/// The pause after the first handing over; it doubles.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// The longest pause. After twice as long without a handing over, the pause is the first one again.
const LONGEST_PAUSE: Duration = Duration::from_mins(30);

/// How well a place suits a leader; the best comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PlacementRank {
    Good,
    Witness,
    Evacuated,
    Doubting,
}

/// A member's self-reported status.
#[derive(Debug, Clone, Copy)]
struct MemberReport {
    id: AgentId,
    doubts: bool,
    writable: bool,
}

/// The members as a leader knows them.
struct Survey<'a> {
    status: &'a GroupStatus,
    view: &'a View,
    said: &'a [MemberReport],
}

impl Survey<'_> {
    fn said_by(&self, member: &MemberStatus) -> Option<&MemberReport> {
        self.said.iter().find(|said| said.id == member.id)
    }

    fn place_of(&self, member: &MemberStatus) -> PlacementRank {
        let (members, region) = (&self.status.members, member.region.as_str());
        let neighbours = members.iter().filter(|one| one.region == region);
        let heard: Vec<&MemberReport> = neighbours.filter_map(|one| self.said_by(one)).collect();
        let evacuated = AlertKey::new(AlertFamily::RegionEvacuated.label(), region);
        let roles = members.iter().map(|one| (one.region.as_str(), self.view.roles_of(one.id)));
        if heard.iter().filter(|said| said.doubts).count() * 2 > heard.len() {
            PlacementRank::Doubting
        } else if self.view.alerts.get(&evacuated).is_some_and(|alert| alert.is_firing()) {
            PlacementRank::Evacuated
        } else if self.view.roles_of(member.id).is_witness(region, roles) {
            PlacementRank::Witness
        } else {
            PlacementRank::Good
        }
    }

    /// The leader's place, and the voters in better ones, the best first.
    fn heirs(&self, me: AgentId) -> Option<(PlacementRank, Vec<AgentId>)> {
        let members = &self.status.members;
        let own = self.place_of(members.iter().find(|one| one.id == me)?);
        let is_fit = |one: &&MemberStatus| {
            one.voter
                && self.view.roles_of(one.id).voter
                && self.said_by(one).is_some_and(|said| said.writable && !said.doubts)
        };
        let placed = members.iter().filter(is_fit).map(|one| (self.place_of(one), one.id));
        let mut better: Vec<_> = placed.filter(|(place, _)| *place < own).collect();
        better.sort_unstable();
        (!better.is_empty()).then(|| (own, better.into_iter().map(|(_, id)| id).collect()))
    }
}

/// Begins the task `residence`.
pub(crate) fn begin(tasks: &Tasks, replicas: Arc<ReplicaChecker>, probing: Arc<ProbeRunner>) {
    tasks.run("residence", (replicas, probing), keep_looking);
}

async fn keep_looking((replicas, probing): (Arc<ReplicaChecker>, Arc<ProbeRunner>)) {
    let (group, mut committed) = (&replicas.group, 0);
    let (mut since, mut left): (Option<Instant>, Option<(Instant, Duration)>) = (None, None);
    loop {
        sleep(LOOK_EVERY).await;
        replicas.doubts.store(probing.doubts_itself(), Ordering::Relaxed);
        let status = group.status().current();
        // Under load nobody has the very last entry, so an heir needs those of the look before.
        let goal = Some(std::mem::replace(&mut committed, status.committed));
        let Some((place, heirs)) = survey(&replicas, &status) else {
            since = None;
            continue;
        };
        let patience = if place == PlacementRank::Doubting { DOUBT_PATIENCE } else { PATIENCE };
        let is_due = since.get_or_insert_with(Instant::now).elapsed() >= patience
            && left.is_none_or(|(at, pause)| at.elapsed() >= pause);
        let keeps_up = |id: &AgentId| {
            status.members.iter().any(|one| {
                let answers = one.acknowledged_ago.is_some_and(|ago| ago <= LOOK_EVERY * 2);
                one.id == *id && one.matched >= goal && answers
            })
        };
        let Some(heir) = heirs.into_iter().find(keeps_up).filter(|_| is_due) else { continue };
        let gone = group.yield_to(heir).await;
        tracing::warn!(?place, %heir, gone, "transferring leadership to a better-placed voter");
        let recent = left.filter(|(at, _)| at.elapsed() < LONGEST_PAUSE * 2);
        let pause = recent.map_or(FIRST_PAUSE, |(_, pause)| (pause * 2).min(LONGEST_PAUSE));
        (since, left) = (None, Some((Instant::now(), pause)));
    }
}

fn survey(
    replicas: &ReplicaChecker,
    status: &GroupStatus,
) -> Option<(PlacementRank, Vec<AgentId>)> {
    if status.role != RaftRole::Leader || !status.quorum_ok || status.joint {
        return None;
    }
    let all = replicas.last_standings().into_iter().chain([(replicas.me(), replicas.standing())]);
    let said: Vec<MemberReport> =
        all.map(|(id, it)| MemberReport { id, doubts: it.doubts, writable: it.writable }).collect();
    let view = replicas.group.view().current();
    Survey { status, view: &view, said: &said }.heirs(replicas.me())
}

#[cfg(test)]
mod tests {
    use holdfast_state::cluster::agent_roles::AgentRoles;

    use super::*;
    use crate::cluster::version_gate::tests::member;

    /// The heirs of the first member. Each word is a region, with `?` for doubt, `w` for the roles
    /// of a witness, `-` for a learner, and `!` for a full audit store.
    fn heirs(agents: &str) -> Vec<u64> {
        let words = || (1..).map(AgentId).zip(agents.split(' '));
        let listed = |(id, word): (AgentId, &str)| MemberStatus {
            region: word[..2].to_owned(),
            voter: !word.contains('-'),
            ..member(id.0)
        };
        let status = GroupStatus { members: words().map(listed).collect(), ..Default::default() };
        let witnesses = words().filter(|(_, word)| word.contains('w'));
        let roles = Arc::new(witnesses.map(|(id, _)| (id, AgentRoles::WITNESS)).collect());
        let said = |(id, word): (AgentId, &str)| MemberReport {
            id,
            doubts: word.contains('?'),
            writable: !word.contains('!'),
        };
        let (view, said) =
            (View { roles, ..View::default() }, words().map(said).collect::<Vec<_>>());
        let found = Survey { status: &status, view: &view, said: &said }.heirs(AgentId(1));
        found.into_iter().flat_map(|(_, heirs)| heirs).map(|id| id.0).collect()
    }

    #[test]
    fn a_leader_leaves_only_for_a_better_place() {
        for (agents, expected) in [
            ("eu us ap", &[][..]),
            ("eu? us ap", &[2, 3]),
            ("eu? us? ap?", &[]),
            ("eu? eu- eu- us ap", &[]),
            ("eu eu?- eu?- us ap", &[4, 5]),
            ("eu? us us?- us?- ap", &[5]),
            ("eu? us- ap!", &[]),
            ("eu? apw us", &[3, 2]),
            ("apw eu us", &[2, 3]),
            ("apw eu? us?", &[]),
            ("euw eu us", &[]),
        ] {
            assert_eq!(heirs(agents), expected, "{agents}");
        }
    }
}

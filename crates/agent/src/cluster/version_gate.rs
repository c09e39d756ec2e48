//! The version gate: raises the group's logic version once all members support it.
//!
//! ```text
//! members report versions ─▶ next version, blockers, due time ─▶ the leader raises it
//! ```
//!
//! A silent member also blocks the upgrade. A version is due once all members have supported it for
//! `upgrade_after` (the rollback window), in group time. If all supported it before the first audit
//! record there is nothing to roll back to, so a new cluster starts at the newest version.
//!
//! A region's group takes the version of the global one, which all its members know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_api::{HoldsBack, Upgrade, VersionGate};
use holdfast_consensus::{Group, MemberStatus, Rules};
use holdfast_state::{Actor, Command, State, View};
use holdfast_types::logic_version::REGION_GROUPS;
use holdfast_types::{AgentId, Timestamp};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::agent::ReplicaStatus;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::cluster::replica_check::ReplicaChecker;
use crate::context::leads;

/// How soon the members' knowledge is looked at once this agent leads: a new cluster soon begins with the newest rules.
const FIRST_LOOK: Duration = Duration::from_millis(20);
/// How often it is looked at later; until then, the pause doubles.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A new group takes changes after this time, whatever rules are in force.
const OPENS_AFTER: Duration = Duration::from_secs(2);

/// Each member says by its own clock since when it has known a version; a new cluster's clocks may be so far apart.
const CLOCKS_APART: Duration = Duration::from_secs(2);

/// A group without declarations is new for this time.
const NEW_FOR: Duration = Duration::from_secs(60);

/// The version gate of one agent.
#[derive(Debug)]
pub(crate) struct UpgradeGate {
    /// How the members stand.
    pub(crate) replicas: Arc<ReplicaChecker>,
    /// The global group, if this gate is a region's.
    global: Option<Group>,
}

/// What comes after the version in force, as far as this program knows.
fn outlook(
    in_force: u32,
    began: Option<Timestamp>,
    own: (AgentId, Rules),
    members: &[MemberStatus],
    standings: &BTreeMap<AgentId, ReplicaStatus>,
) -> Option<Upgrade> {
    let (me, Rules { known, since }) = own;
    if known <= in_force || members.is_empty() {
        return None;
    }
    let rules = members.iter().map(|member| {
        let told = standings.get(&member.id);
        let told = told.map(|told| (told.logic_version, told.logic_version_since));
        (member, if member.id == me { Some((known, since)) } else { told })
    });
    let (mut next, mut since, mut held_back_by) = (known, Timestamp(0), Vec::new());
    for (member, rules) in rules {
        let why = match rules {
            Some((version, since_when)) if version > in_force => {
                (next, since) = (next.min(version), since.max(since_when));
                continue;
            }
            Some((version, _)) => format!("supports cluster version {version}"),
            None => "does not respond".to_owned(),
        };
        held_back_by.push(HoldsBack { member: member.name.clone(), why });
    }
    let from_the_beginning = began.is_some_and(|began| since <= began + CLOCKS_APART);
    Some(Upgrade { logic_version: next, known_since: since, from_the_beginning, held_back_by })
}

/// Whether a group began a moment ago and nothing is declared: no older program has to read it again, however far apart
/// the members' clocks are.
///
/// The group's time is of today only once the present term has begun.
fn is_new(view: &View, began: Option<Timestamp>, term: u64) -> bool {
    let is_current = view.term.is_some_and(|(begun, _)| begun == term);
    let is_empty = view.zones.is_empty() && view.services.is_empty() && view.resources.is_empty();
    is_current && is_empty && began.is_some_and(|began| view.answers.at.since(began) < NEW_FOR)
}

impl UpgradeGate {
    pub(crate) fn new(replicas: Arc<ReplicaChecker>, global: Option<Group>) -> Self {
        Self { replicas, global }
    }

    fn outlook_of(&self, standings: &BTreeMap<AgentId, ReplicaStatus>) -> Option<Upgrade> {
        let group = &self.replicas.group;
        let members = group.status().read(|status| status.members.clone());
        let own = (self.replicas.me(), group.rules());
        outlook(group.logic_version(), self.replicas.began(), own, &members, standings)
    }

    /// Raises the version when it is due, while this agent leads, until cancelled.
    pub(crate) async fn run(self: Arc<Self>, cancel: CancellationToken) {
        let mut status = self.replicas.group.status();
        let looks = async {
            // The sender lives as long as the group.
            while status.wait_for(leads).await.is_ok() {
                let (mut pause, begun) = (FIRST_LOOK, Instant::now());
                while status.read_and_update(leads) {
                    self.raise_if_due().await;
                    self.open_if_settled(begun.elapsed());
                    tokio::time::sleep(pause).await;
                    pause = LOOK_EVERY.min(2 * pause);
                }
            }
        };
        cancel.run_until_cancelled(looks).await;
    }

    /// What is declared before a new cluster has its rules would be judged by the oldest.
    fn open_if_settled(&self, led_for: Duration) {
        let group = &self.replicas.group;
        if group.logic_version() >= State::LOGIC_VERSION || led_for > OPENS_AFTER {
            group.open();
        }
    }

    /// The version that is due, if one is.
    async fn due(&self) -> Option<u32> {
        let group = &self.replicas.group;
        if group.logic_version() >= State::LOGIC_VERSION {
            return None;
        }
        if let Some(global) = &self.global {
            // A group is founded under rules that know regions, whatever a view says after a start.
            let version = global.logic_version().max(REGION_GROUPS);
            return (version > group.logic_version()).then_some(version);
        }
        let (wait, now, is_new) = {
            let view = group.view().current();
            let term = group.status().read(|status| status.term);
            let is_new = is_new(&view, self.replicas.began(), term);
            (view.settings.upgrade_wait(), view.answers.at, is_new)
        };
        let upgrade = self.outlook_of(&self.replicas.ask().await)?;
        let is_due = upgrade.due(wait).is_some_and(|due| due <= now);
        (is_due || is_new && upgrade.held_back_by.is_empty()).then_some(upgrade.logic_version)
    }

    async fn raise_if_due(&self) {
        let Some(version) = self.due().await else { return };
        let group = &self.replicas.group;
        let raised = group.propose(None, Actor::system(), Command::RaiseLogicVersion { version });
        match raised.await {
            Ok(_) => tracing::info!(version, "the cluster version has been raised"),
            Err(error) => tracing::warn!(version, %error, "the cluster version is not raised yet"),
        }
    }
}

#[async_trait]
impl VersionGate for UpgradeGate {
    fn upgrade(&self) -> Option<Upgrade> {
        self.outlook_of(&self.replicas.last_standings())
    }

    async fn ask(&self) -> Option<Upgrade> {
        self.outlook_of(&self.replicas.ask().await)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use holdfast_ops::resource::{
        ResourceKey, ResourceKind, ResourceSpec, ResourceState, Role, Verb,
    };
    use holdfast_state::audit::chain::Head;
    use holdfast_types::ResourceName;

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    /// A voter with this number.
    pub(crate) fn member(id: u64) -> MemberStatus {
        MemberStatus {
            id: AgentId(id),
            name: format!("a{id}"),
            region: "eu".into(),
            address: String::new(),
            api_address: String::new(),
            voter: true,
            matched: None,
            acknowledged_ago: None,
        }
    }

    /// The outlook of agent 1, which knows version 3 since 50, where the others know these.
    fn seen(in_force: u32, others: &[(u64, u32, u64)]) -> Option<Upgrade> {
        let standing = |(id, logic_version, since): &(u64, u32, u64)| {
            let standing = ReplicaStatus {
                doubts: false,
                index: 9,
                audit: Head::EMPTY,
                stored: 0,
                writable: true,
                logic_version: *logic_version,
                logic_version_since: Timestamp(*since),
                sum: None,
            };
            (AgentId(*id), standing)
        };
        let own = (AgentId(1), Rules { known: 3, since: Timestamp(50) });
        let members = [1, 2, 3].map(member);
        outlook(
            in_force,
            Some(Timestamp(60)),
            own,
            &members,
            &others.iter().map(standing).collect(),
        )
    }

    #[test]
    fn a_version_is_due_once_all_members_have_known_it_for_long_enough() {
        let upgrade = seen(1, &[(2, 3, 90_000), (3, 2, 60)]).expect("there is a newer one");
        assert_eq!((upgrade.logic_version, upgrade.held_back_by.len()), (2, 0));
        assert_eq!(upgrade.due(DAY), Some(Timestamp(90_000 + 86_400_000)));
        assert_eq!(seen(3, &[(2, 3, 70), (3, 3, 60)]), None, "the newest is in force");
    }

    #[test]
    fn a_group_whose_first_members_knew_it_does_not_wait() {
        // The clock of one is ahead by a second.
        let upgrade = seen(1, &[(2, 3, 1_060), (3, 3, 55)]).expect("there is a newer one");
        assert_eq!(upgrade.due(DAY), Some(Timestamp(1_060)));
    }

    #[test]
    fn a_group_is_new_until_a_minute_has_passed_or_something_is_declared() {
        let at = |seconds: u64| {
            let mut view = View { term: Some((3, AgentId(1))), ..View::default() };
            Arc::make_mut(&mut view.answers).at = Timestamp(1_000 * seconds);
            view
        };
        let began = Some(Timestamp(1_000));
        assert!(is_new(&at(60), began, 3));
        assert!(!is_new(&at(60), began, 4), "the time is of an earlier term");
        assert!(!is_new(&at(61), began, 3) && !is_new(&at(2), None, 3));
        let mut declared = at(2);
        let name = ResourceName::new("night").expect("a name");
        let key = ResourceKey { kind: ResourceKind::Role, name };
        let spec = ResourceSpec::Role(Role { allow: vec![Verb::Read] });
        declared.resources.insert(key, Arc::new(ResourceState { spec, revision: 7 }));
        assert!(!is_new(&declared, began, 3));
    }

    #[test]
    fn who_does_not_know_it_or_does_not_answer_holds_it_back_by_name() {
        let upgrade = seen(1, &[(3, 1, 0)]).expect("there is a newer one");
        assert_eq!(upgrade.due(Duration::ZERO), None);
        let told: Vec<String> = upgrade.held_back_by.iter().map(ToString::to_string).collect();
        assert_eq!(told, ["a2 does not respond", "a3 supports cluster version 1"]);
    }
}

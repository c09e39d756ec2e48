//! The quorum's margin: how many voters the group can still lose and go on deciding.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_consensus::{GroupStatus, MemberStatus};
use holdfast_failover::status::Agent;
use holdfast_types::AgentId;

/// Time without an acknowledgement after which the leader counts a voter as lost.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// The same while the alert fires: a voter that fell silent is back only once it acknowledges.
const STILL_LOST_AFTER: Duration = Duration::from_secs(2);

/// Returns `true` if this agent leads, and a member acknowledges nothing to it.
fn is_lost(status: &GroupStatus, member: &MemberStatus, after: Duration) -> bool {
    // Only the leader knows how far the logs match. Of itself, it has a time only while its disk hangs.
    let leads = status.members.iter().any(|one| one.matched.is_some());
    let is_other = status.leader != Some(member.id);
    leads && member.acknowledged_ago.map_or(is_other, |ago| ago > after)
}

/// Returns `true` if this agent leads, some voters acknowledge nothing, and the others have none to spare.
pub(crate) fn lacks_spare_voter(
    status: &GroupStatus,
    agents: &BTreeMap<AgentId, Agent>,
    alert_fires: bool,
) -> bool {
    let after = if alert_fires { STILL_LOST_AFTER } else { LOST_AFTER };
    status.members.iter().any(|one| one.voter && is_lost(status, one, after))
        && spare_voters(status, agents, after) <= 0
}

/// Returns the number of voters that the group can spare; -1 without a quorum.
///
/// A voter that observes endpoints counts as lost while the group does not hear its reports. The leader
/// also counts one as lost that acknowledges nothing.
pub(crate) fn quorum_margin(status: &GroupStatus, agents: &BTreeMap<AgentId, Agent>) -> i32 {
    if !status.quorum_ok {
        return -1;
    }
    // The quorum itself answers, whatever became of the reports.
    spare_voters(status, agents, LOST_AFTER).max(0)
}

fn spare_voters(status: &GroupStatus, agents: &BTreeMap<AgentId, Agent>, after: Duration) -> i32 {
    let is_silent = |agent: &Agent| agent.observer && agent.heard.is_none();
    let (mut voters, mut heard) = (0, 0);
    for voter in status.members.iter().filter(|member| member.voter) {
        voters += 1;
        heard += i32::from(
            !agents.get(&voter.id).is_some_and(is_silent) && !is_lost(status, voter, after),
        );
    }
    heard - (voters / 2 + 1)
}

#[cfg(test)]
mod tests {
    use holdfast_types::{AgentName, BootId, RegionName};

    use super::*;
    use crate::cluster::version_gate::tests::member;

    /// The margin of five voters and a prober, of which these are silent.
    fn margin(silent: &[u64], quorum_ok: bool) -> i32 {
        let members = (1..=6).map(|id| MemberStatus { voter: id < 6, ..member(id) }).collect();
        let agent = |id: u64| Agent {
            id: AgentId(id),
            name: AgentName::new(&format!("a{id}")).expect("valid"),
            region: RegionName::new("eu").expect("valid"),
            observer: true,
            heard: (!silent.contains(&id)).then_some(BootId(1)),
        };
        let agents = (1..=6).map(|id| (AgentId(id), agent(id))).collect();
        quorum_margin(&GroupStatus { members, quorum_ok, ..GroupStatus::default() }, &agents)
    }

    #[test]
    fn a_voter_that_reports_and_acknowledges_nothing_is_lost_to_the_leader() {
        let status = |matched, last| {
            let members = (1..).zip([None, Some(Duration::ZERO), last]);
            let members = members.map(|(id, acknowledged_ago)| MemberStatus {
                voter: true,
                matched,
                acknowledged_ago,
                ..member(id)
            });
            GroupStatus {
                members: members.collect(),
                leader: Some(AgentId(1)),
                quorum_ok: true,
                ..GroupStatus::default()
            }
        };
        for (status, margin) in [
            (status(Some(7), Some(LOST_AFTER)), 1),
            (status(Some(7), Some(2 * LOST_AFTER)), 0),
            (status(Some(7), None), 0),
            (status(None, None), 1),
        ] {
            assert_eq!(quorum_margin(&status, &BTreeMap::new()), margin, "{status:?}");
            assert_eq!(
                lacks_spare_voter(&status, &BTreeMap::new(), false),
                margin == 0,
                "{status:?}"
            );
        }
        for (ago, is_lost) in [(STILL_LOST_AFTER, false), (2 * STILL_LOST_AFTER, true)] {
            let status = status(Some(7), Some(ago));
            assert_eq!(lacks_spare_voter(&status, &BTreeMap::new(), true), is_lost, "{ago:?}");
        }
    }

    #[test]
    fn each_silent_voter_takes_one_away() {
        assert_eq!(margin(&[], true), 2);
        assert_eq!(margin(&[6], true), 2, "it does not vote");
        assert_eq!(margin(&[1, 6], true), 1);
        assert_eq!(margin(&[1, 2], true), 0);
        assert_eq!(margin(&[1, 2, 3], true), 0, "the quorum answers, only reports are missing");
        assert_eq!(margin(&[], false), -1);
    }
}

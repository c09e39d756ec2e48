//! Applies the rule of the quorum margin to this agent's Raft status, for the metric and the alert.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_consensus::{GroupStatus, MemberStatus};
use holdfast_failover::quorum_margin::{LOST_AFTER, Voter, VoterView, are_reports_missing};
use holdfast_failover::status::Agent;
use holdfast_types::AgentId;

/// Replaces [`LOST_AFTER`] while the alert fires, so that only a fresh acknowledgement resolves it.
const STILL_LOST_AFTER: Duration = Duration::from_secs(2);

/// Returns `true` if this agent leads, a voter is unresponsive, and no further voter may fail.
pub(crate) fn lacks_spare_voter(
    status: &GroupStatus,
    agents: &BTreeMap<AgentId, Agent>,
    alert_fires: bool,
) -> bool {
    let timeout = if alert_fires { STILL_LOST_AFTER } else { LOST_AFTER };
    let view = collect_voter_status(status, agents);
    let margin = view.margin(timeout);
    view.is_from_leader
        && view.voters.iter().any(|voter| voter.is_unresponsive(timeout))
        && margin.present() <= margin.majority()
}

/// Returns how many more voters may fail, or -1 without a quorum.
pub(crate) fn quorum_margin(status: &GroupStatus, agents: &BTreeMap<AgentId, Agent>) -> i32 {
    collect_voter_status(status, agents).margin(LOST_AFTER).spare()
}

fn collect_voter_status(status: &GroupStatus, agents: &BTreeMap<AgentId, Agent>) -> VoterView {
    let voter = |member: &MemberStatus| Voter {
        id: member.id,
        is_leader: status.leader == Some(member.id),
        acknowledged_ago: member.acknowledged_ago,
        reports_missing: agents.get(&member.id).is_some_and(are_reports_missing),
    };
    VoterView {
        voters: status.members.iter().filter(|member| member.voter).map(voter).collect(),
        is_from_leader: status.members.iter().any(|member| member.matched.is_some()),
        has_quorum: status.quorum_ok,
    }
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

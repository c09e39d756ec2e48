//! Which losses leave a group unable to decide, told to whoever places its agents.

use holdfast_core::placement::{self, Loss, Placed};
use holdfast_core::roles::AgentRoles;
use holdfast_core::spec::Quorum;
use holdfast_core::{RegionName, State};
use holdfast_wire::pb::v1 as pb;

/// The losses after which nothing could be decided, under the usual rule and this logic version.
pub(crate) fn blind_after(members: &[pb::Member], logic_version: u32) -> Vec<Loss> {
    let placed = |member: &pb::Member| {
        let region = RegionName::new(&member.region).ok()?;
        Some(Placed { region, votes: member.voter, probes: roles_of(member).prober })
    };
    let agents: Vec<Placed> = members.iter().filter_map(placed).collect();
    placement::blind_after(&Quorum::default(), &agents, logic_version)
}

/// The same of the first members of a new cluster.
pub(crate) fn blind_at_first(agents: &[Placed]) -> Vec<Loss> {
    placement::blind_after(&Quorum::default(), agents, State::LOGIC_VERSION)
}

/// The roles of a member; all, where it names none.
pub(crate) fn roles_of(member: &pb::Member) -> AgentRoles {
    AgentRoles::from_names(&member.roles).unwrap_or_default()
}

/// Says so: `after the loss of region eu no failure can be decided`.
pub(crate) fn warning(losses: &[Loss]) -> String {
    let losses: Vec<String> = losses.iter().map(ToString::to_string).collect();
    format!("after the loss of {} no failure can be decided", losses.join(", or of "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_are_told_in_a_sentence() {
        let losses = |regions: &[&str]| {
            let voter = |region: &&str| pb::Member {
                region: (*region).into(),
                voter: true,
                ..Default::default()
            };
            blind_after(&regions.iter().map(voter).collect::<Vec<_>>(), State::LOGIC_VERSION)
        };
        assert!(losses(&["eu", "us", "ap"]).is_empty());
        let expected = "after the loss of region eu no failure can be decided";
        assert_eq!(warning(&losses(&["eu", "eu", "us"])), expected);
    }
}

//! Checks which failures the agents' placement tolerates, and whether they can detect a partition.

use holdfast_present::placement::{blind_after, warning};
use holdfast_state::State;
use holdfast_types::GroupId;
use holdfast_wire::pb::v1 as pb;

use crate::survey::Survey;
use crate::{Facts, Finding};

pub(super) async fn check(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let members = &survey.cluster.members;
    let losses = blind_after(members, survey.cluster.logic_version);
    let newer = blind_after(members, State::LOGIC_VERSION);
    let unreachable = survey.members.iter().filter(|member| member.answer.is_err());
    let unreachable: Vec<&str> = unreachable.map(|member| member.listed.name.as_str()).collect();
    let mut findings = vec![if losses.is_empty() && unreachable.is_empty() {
        Finding::ok("placement", "failures can still be detected after the loss of any one agent")
    } else if losses.is_empty() {
        let text = "the placement tolerates the loss of any one agent; currently unreachable: ";
        Finding::ok("placement", format!("{text}{}", unreachable.join(", ")))
    } else if losses != newer {
        let next = "raise the cluster version, after which fewer observers are needed: holdfast \
            cluster finalize-upgrade";
        Finding::warning("placement", warning(&losses), next)
    } else {
        let next = "place voters in three regions: holdfast join (after a manual setup: holdfast cluster add)";
        Finding::warning("placement", warning(&losses), next)
    }];
    let nodes: Vec<&pb::Node> =
        survey.responses().filter_map(|(_, answer)| answer.node.as_ref()).collect();
    if !probes_only_own_region(facts, &survey.cluster).await {
        let mut finding = check_isolation_anchors(members, &nodes);
        if GroupId(survey.cluster.group).is_regional()
            && let Some(next) = finding.as_mut().and_then(|finding| finding.next.as_mut())
        {
            next.push_str("; or, if all pools are in this region, set their `region`");
        }
        findings.extend(finding);
    }
    findings.extend(nodes.iter().filter_map(|node| silent_anchors(node)));
    findings.extend(
        survey
            .responses()
            .filter_map(|(member, answer)| region(&member.listed, &answer.node.as_ref()?.region)),
    );
    findings
}

/// Such a region group needs no anchors: it is meant to keep deciding while it is cut off.
async fn probes_only_own_region(facts: &Facts, group: &pb::GetClusterResponse) -> bool {
    let Some(member) = group.members.first().filter(|_| GroupId(group.group).is_regional()) else {
        return false;
    };
    let Ok(services) = facts.service_specs().await else { return false };
    // A pool without a region may be anywhere.
    let mut pools = services.iter().flat_map(|service| &service.pools);
    pools.all(|pool| pool.region.as_ref().is_some_and(|region| region.as_str() == member.region))
}

/// A member whose own configuration names another region than the one it was added for.
fn region(member: &pb::Member, configured: &str) -> Option<Finding> {
    let pb::Member { name, region, .. } = member;
    let text =
        format!("{name} is registered in region {region}, but its configuration says {configured}");
    let next = format!(
        "if {region} is correct, fix node.region; otherwise remove {name} and add it with --region \
         {configured}"
    );
    (region != configured).then(|| Finding::warning("placement", text, next))
}

/// Reports unreachable anchors, which cannot detect a partition.
fn silent_anchors(node: &pb::Node) -> Option<Finding> {
    let pb::Node { name, anchor_problem, .. } = node;
    let text =
        format!("{name} relies on probe.anchors to detect a network partition: {anchor_problem}");
    let next = format!("correct probe.anchors in the configuration of {name}, or fix those hosts");
    (!anchor_problem.is_empty()).then(|| Finding::warning("placement", text, next))
}

/// A region with most votes needs anchors to distinguish its own isolation from failing endpoints.
fn check_isolation_anchors(members: &[pb::Member], nodes: &[&pb::Node]) -> Option<Finding> {
    let voters: Vec<&str> =
        members.iter().filter(|member| member.voter).map(|member| member.region.as_str()).collect();
    let votes = |region: &str| voters.iter().filter(|other| **other == region).count();
    let majority_region = voters.iter().find(|region| votes(region) * 2 > voters.len())?;
    let without: Vec<&str> = nodes
        .iter()
        .filter(|node| node.anchors == Some(0))
        .map(|node| node.name.as_str())
        .collect();
    if without.is_empty() {
        return None;
    }
    let text = format!(
        "{} cannot tell a network partition from failing endpoints: most voters are in region \
         {majority_region}",
        without.join(", ")
    );
    let next = "add addresses that are always reachable to the agent's configuration: probe.anchors = [\"IP:PORT\"]";
    Some(Finding::warning("placement", text, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_that_the_agent_does_not_know_itself_in_is_reported() {
        let member =
            pb::Member { name: "a4".to_owned(), region: "us".to_owned(), ..Default::default() };
        assert_eq!(region(&member, "us"), None);
        let found = region(&member, "eu").expect("they differ");
        assert!(found.text.contains("a4 is registered in region us"), "{found:?}");
    }

    #[test]
    fn agents_of_one_region_are_asked_for_anchors() {
        let member = |region: &str| pb::Member {
            region: region.to_owned(),
            voter: true,
            ..Default::default()
        };
        let node =
            |name: &str, anchors| pb::Node { name: name.to_owned(), anchors, ..Default::default() };
        let bare = node("a1", Some(0));
        let held = node("a2", Some(1));
        let old = node("a3", None);
        let nodes = [&bare, &held, &old];
        let found =
            check_isolation_anchors(&[member("eu"), member("eu")], &nodes).expect("a1 has none");
        assert!(found.text.starts_with("a1 cannot tell"), "{found:?}");
        let of = |regions: &[&str]| regions.iter().map(|region| member(region)).collect::<Vec<_>>();
        assert!(check_isolation_anchors(&of(&["eu", "eu", "us"]), &nodes).is_some());
        assert!(
            check_isolation_anchors(&of(&["eu", "eu", "eu", "us", "ap"]), &nodes).is_some(),
            "eu decides alone"
        );
        assert_eq!(check_isolation_anchors(&of(&["eu", "us", "ap"]), &nodes), None);
        assert_eq!(check_isolation_anchors(&[member("eu")], &nodes[1..]), None);
    }
}

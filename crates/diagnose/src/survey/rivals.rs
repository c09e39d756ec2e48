//! Detects agents that run separate clusters under one name.

use futures_util::future::join_all;
use holdfast_client::Client;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::fetch_unverified_certificate_chain;

use super::{MAX_ACK_AGE_MS, MEMBER_TIMEOUT, Member, Survey};

/// What to do about a member's host that has another CA.
pub const OTHER_CA_ADVICE: &str = "if `holdfast init` was run there again, stop that agent, \
    which answers DNS without this cluster's data, and let it rejoin: docs/guides/maintain-a-cluster.md";

/// How to end up with one cluster.
pub const RIVAL_CLUSTERS_ADVICE: &str = "compare them with `holdfast status --endpoint HOST:PORT`; stop the \
    agents of the cluster that you discard, and let them rejoin: \
    docs/guides/maintain-a-cluster.md";

/// Describes the conflict, if the surveyed agents belong to more than one cluster.
pub fn describe_cluster_conflict(survey: &Survey) -> Option<String> {
    let answers = survey.members.iter().filter_map(|member| member.answer.as_ref().ok());
    let rival = answers
        .chain(&survey.strangers)
        .find(|seen| are_separate_clusters(&survey.cluster, seen))?;
    Some(format!(
        "two clusters are named {}, and both accept changes: {}; {}",
        rival.cluster,
        describe(&survey.cluster)?,
        describe(rival)?
    ))
}

/// Describes each member's address at which an agent has this cluster's name and another CA.
///
/// Neither side accepts the other's certificate, so only the handshake shows this.
pub async fn describe_ca_mismatches(client: &Client, survey: &Survey) -> Vec<String> {
    let found = survey
        .members
        .iter()
        .map(|member| describe_ca_mismatch(client, &survey.cluster.cluster, member));
    join_all(found).await.into_iter().flatten().collect()
}

async fn describe_ca_mismatch(client: &Client, cluster: &str, member: &Member) -> Option<String> {
    let pb::Member { name, api_address, last_heard_ms, .. } = &member.listed;
    let is_rejected = member.answer.as_ref().err()?.is_rejected_certificate();
    // If the cluster accepts it, this client's ca.pem is outdated.
    let is_heard = last_heard_ms.is_some_and(|ago| ago <= MAX_ACK_AGE_MS);
    if !is_rejected || is_heard {
        return None;
    }
    let own = client.connection().security.material()?;
    let chain = fetch_unverified_certificate_chain(
        api_address.parse().ok()?,
        client.within(MEMBER_TIMEOUT),
    )
    .await;
    let is_same_name = chain.first()?.identity.as_ref()?.cluster.as_deref() == Some(cluster);
    let is_ours = chain.iter().any(|one| own.authorities().iter().any(|ca| one.is_signed_by(ca)));
    (is_same_name && !is_ours).then(|| {
        format!(
            "two clusters are named {cluster}, or a CA rotation missed a host: the agent at the \
             address of {name} ({api_address}) has another CA"
        )
    })
}

fn leader(seen: &pb::GetClusterResponse) -> Option<&pb::Member> {
    seen.members.iter().find(|member| seen.quorum && member.id == seen.leader)
}

fn describe(seen: &pb::GetClusterResponse) -> Option<String> {
    let leader = leader(seen)?;
    let names: Vec<&str> = seen.members.iter().map(|member| member.name.as_str()).collect();
    Some(format!("{} ({}) leads {}", leader.name, leader.api_address, names.join(", ")))
}

/// Two views from around an election differ in their leaders too, but each lists both as members.
fn are_separate_clusters(one: &pb::GetClusterResponse, other: &pb::GetClusterResponse) -> bool {
    let Some((first, second)) = leader(one).zip(leader(other)) else { return false };
    let lists = |seen: &pb::GetClusterResponse, leader: &pb::Member| {
        seen.members.iter().any(|member| member.id == leader.id && member.name == leader.name)
    };
    let is_same_name = one.cluster == other.cluster && one.group == other.group;
    is_same_name && !(lists(one, second) && lists(other, first))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(leader: u64, members: &[u64]) -> pb::GetClusterResponse {
        let member = |&id| pb::Member { id, name: format!("ns{id}"), ..Default::default() };
        let members = members.iter().map(member).collect();
        pb::GetClusterResponse { leader, quorum: true, members, ..Default::default() }
    }

    #[test]
    fn elections_and_lagging_members_are_not_a_second_cluster() {
        let cluster = view(2, &[1, 2, 3]);
        for (other, expected) in [
            (view(1, &[1]), true),
            (view(4, &[1, 4, 5]), true),
            (view(1, &[1, 2, 3]), false),
            (view(2, &[1]), false),
            (view(0, &[]), false),
            (pb::GetClusterResponse { quorum: false, ..view(1, &[1]) }, false),
        ] {
            assert_eq!(are_separate_clusters(&cluster, &other), expected, "{other:?}");
            assert_eq!(are_separate_clusters(&other, &cluster), expected, "{other:?}");
        }
    }
}

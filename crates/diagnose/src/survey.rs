//! Asks all members concurrently for their own view of the cluster.

pub mod rivals;

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_client::connection::MAX_MEMBERS;
use holdfast_client::failure::Failure;
use holdfast_client::stubs::cluster;
use holdfast_client::{Answer, Client};
pub use holdfast_present::notices::dismissal;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::{Generation, Timestamp};
use holdfast_wire::pb::v1 as pb;

/// A link to the leader counts as working if it carried an acknowledgement this recently.
pub const MAX_ACK_AGE_MS: u64 = 3_000;
/// The timeout for one member.
pub const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// A member and its response.
#[derive(Debug)]
pub struct Member {
    /// Its entry in the member list.
    pub listed: pb::Member,
    /// Its own view, or the error.
    pub answer: Result<pb::GetClusterResponse, Failure>,
    /// How far its clock is ahead of ours. The measurement has a resolution of one second.
    pub clock_offset_ms: Option<i64>,
}

/// The views of all members.
#[derive(Debug)]
pub struct Survey {
    /// The view of the leader where it answered, else of the first member that did.
    pub cluster: pb::GetClusterResponse,
    /// The members, by number.
    pub members: Vec<Member>,
    /// The views of agents that the client is configured with, but that are not members.
    pub strangers: Vec<pb::GetClusterResponse>,
}

impl Member {
    /// Returns its description of itself, if it responded.
    pub fn node(&self) -> Option<&pb::Node> {
        self.answer.as_ref().ok()?.node.as_ref()
    }

    /// Returns the reason if Raft has stopped on this member.
    pub fn stopped(&self) -> Option<&str> {
        stopped(self.node()?)
    }
}

/// Returns the reason if Raft has stopped on an agent.
pub fn stopped(node: &pb::Node) -> Option<&str> {
    let quorum = node.readiness.iter().find(|part| part.name == "quorum");
    let why = quorum.map_or("see its log", |part| part.detail.as_str());
    (node.role() == pb::Role::Stopped).then_some(why)
}

/// Whether an agent has no data, and waits for a join or a restore.
pub fn needs_join_or_restore(response: &pb::GetClusterResponse) -> bool {
    response.node.iter().flat_map(|node| &node.readiness).any(|part| part.name == "data")
}

impl Survey {
    /// Creates a survey of only the responding agent, for callers that cannot reach the others.
    pub fn from_single_response(cluster: pb::GetClusterResponse) -> Self {
        let id = cluster.node.as_ref().map(|node| node.id);
        let listed = cluster.members.iter().find(|member| Some(member.id) == id).cloned();
        let listed = listed.or_else(|| member_from_response(cluster.clone()));
        let member = listed.map(|listed| Member {
            listed,
            answer: Ok(cluster.clone()),
            clock_offset_ms: None,
        });
        Self { cluster, members: Vec::from_iter(member), strangers: Vec::new() }
    }

    /// Returns the members that responded, with their responses.
    pub fn responses(&self) -> impl Iterator<Item = (&Member, &pb::GetClusterResponse)> {
        self.members.iter().filter_map(|member| Some((member, member.answer.as_ref().ok()?)))
    }

    /// Returns the listed members that were not asked.
    pub(crate) fn unqueried_members(&self) -> impl Iterator<Item = &pb::Member> {
        let listed = self.cluster.members.iter();
        listed.filter(|listed| self.members.iter().all(|member| member.listed.id != listed.id))
    }

    /// Returns `true` if any member reports a quorum.
    pub fn has_quorum(&self) -> bool {
        let hears = |member: &Member| member.answer.as_ref().is_ok_and(|answer| answer.quorum);
        self.cluster.quorum || self.members.iter().any(hears)
    }

    /// Names the stopped voters, if the others cannot form a quorum.
    pub fn stopped_majority(&self) -> Option<String> {
        let voters = self.members.iter().filter(|member| member.listed.voter);
        let (stopped, others): (Vec<&Member>, Vec<&Member>) =
            voters.partition(|voter| voter.stopped().is_some());
        let names: Vec<&str> = stopped.iter().map(|member| member.listed.name.as_str()).collect();
        let running = others.len() + self.unqueried_members().filter(|member| member.voter).count();
        (running <= stopped.len()).then(|| names.join(", ")).filter(|names| !names.is_empty())
    }

    /// Names and describes the agents that were removed, or excluded by a recovery.
    pub fn removed_agents(&self) -> impl Iterator<Item = (String, String)> {
        let were_members = |response: &&pb::GetClusterResponse| {
            response.generation < self.cluster.generation
                || (!response.quorum && !response.members.is_empty())
        };
        self.strangers.iter().filter(were_members).map(|response| {
            let node = response.node.clone().unwrap_or_default();
            let part = node.readiness.into_iter().find(|part| part.name == "quorum");
            let standing = if response.generation < self.cluster.generation {
                format!(
                    "is still at generation {} and was left behind by a recovery",
                    Generation(response.generation)
                )
            } else {
                "is no longer a member".to_owned()
            };
            let detail = part.map_or(String::new(), |part| part.detail);
            let text = format!("{} ({}) {standing}: {detail}", node.name, node.api_address);
            (node.name, text)
        })
    }

    /// Returns a client of the agent that provided [`Survey::cluster`].
    pub fn source(&self, client: &Client) -> Result<Client, Failure> {
        let node = self.cluster.node.clone().unwrap_or_default();
        client.only(&node.api_address, client.timeout())
    }
}

/// Returns one member's view. Computing the state hash is slow.
pub async fn fetch_cluster(
    client: &Client,
    with_state_hash: bool,
) -> Result<Answer<pb::GetClusterResponse>, Failure> {
    let asked = client.call("read the cluster status", async |channel| {
        let message = pb::GetClusterRequest { with_state_hash, ..Default::default() };
        cluster(channel).get_cluster(client.request(message)).await
    });
    let mut answer = asked.await?;
    replace_wildcard(&mut answer.value, &client.members());
    Ok(answer)
}

/// Replaces a wildcard `listen.api` by an address that can be dialled: the member's, or else the only one asked.
fn replace_wildcard(response: &mut pb::GetClusterResponse, asked: &[String]) {
    let Some(node) = &mut response.node else { return };
    let listens = node.api_address.parse::<std::net::SocketAddr>();
    let member = response.members.iter().find(|member| member.id == node.id);
    let only = asked.first().filter(|_| asked.len() == 1);
    if listens.is_ok_and(|address| address.ip().is_unspecified())
        && let Some(address) = member.map(|member| &member.api_address).or(only)
    {
        node.api_address.clone_from(address);
    }
}

/// Returns the leader's view, or another member's if the leader is unreachable.
pub async fn leader_view(client: &Client) -> Result<pb::GetClusterResponse, Failure> {
    let mut first = fetch_cluster(client, false).await?.value;
    if !first.quorum {
        // It may be cut off or left behind, and the others go on.
        first =
            most_authoritative_view(first, fetch_cluster_views(client, &client.members()).await);
    }
    Ok(fetch_leader_view(client, first).await)
}

/// Asks the leader that `first` names, and falls back to `first`.
async fn fetch_leader_view(
    client: &Client,
    first: pb::GetClusterResponse,
) -> pb::GetClusterResponse {
    let leader = first.members.iter().find(|member| member.leader);
    let elsewhere =
        leader.filter(|leader| first.node.as_ref().is_none_or(|node| node.id != leader.id));
    if let Some(leader) = elsewhere
        && let Ok(client) = client.only(&leader.api_address, MEMBER_TIMEOUT)
        && let Ok(answer) = fetch_cluster(&client, false).await
    {
        return most_authoritative_view(answer.value, vec![first]);
    }
    first
}

/// Returns the views of those agents that respond.
async fn fetch_cluster_views(client: &Client, addresses: &[String]) -> Vec<pb::GetClusterResponse> {
    let asked = addresses.iter().map(|address| async move {
        let member = client.only(address, MEMBER_TIMEOUT).ok()?;
        Some(fetch_cluster(&member, false).await.ok()?.value)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the most authoritative view, preferring `first` in a tie.
fn most_authoritative_view(
    first: pb::GetClusterResponse,
    others: Vec<pb::GetClusterResponse>,
) -> pb::GetClusterResponse {
    let rank = |response: &pb::GetClusterResponse| {
        (response.generation, response.quorum, response.leader != 0, response.term)
    };
    others
        .into_iter()
        .fold(first, |best, response| if rank(&response) > rank(&best) { response } else { best })
}

/// Returns a client of the agents that support this cluster version, because older ones ignore new
/// request fields. Errors: no such agent responds.
pub async fn client_supporting_version(client: &Client, version: u32) -> Result<Client, Failure> {
    let addresses = client.members();
    let asked = addresses.iter().map(|address| async move {
        let answer = match client.only(address, MEMBER_TIMEOUT) {
            Ok(member) => fetch_cluster(&member, false).await,
            Err(failure) => Err(failure),
        };
        (address.as_str(), answer.map(|answer| answer.value.node.unwrap_or_default()))
    });
    let answers = join_all(asked).await;
    let knows = |node: &pb::Node| node.logic_version >= version;
    let supporting: Vec<&str> = answers
        .iter()
        .filter(|(_, answer)| answer.as_ref().is_ok_and(knows))
        .map(|(address, _)| *address)
        .collect();
    if !supporting.is_empty() {
        return client.among(|address| supporting.contains(&address));
    }
    let answered = answers.into_iter().map(|(_, answer)| answer).reduce(Result::or);
    let older = answered.unwrap_or_else(|| Err(Failure::error("no agent responded")))?;
    let message = format!("{} runs an older version, which does not support this", older.name);
    Err(Failure::error(message)
        .next("upgrade it first, or use an upgraded agent: --endpoint HOST:PORT"))
}

/// Asks every member. Errors: none of those that the options name answered.
pub async fn survey(client: &Client, with_state_hash: bool) -> Result<Survey, Failure> {
    let mut cluster = leader_view(client).await?;
    if let Some(region) = client.connection().group.as_ref().filter(|_| cluster.members.is_empty())
        && let Ok(global) = fetch_cluster(&client.in_group(GLOBAL_NAME), false).await
    {
        // The request may have been passed on to an agent that has lost the region's data.
        let in_region = global.value.members.into_iter().filter(|member| member.region == *region);
        let in_region: Vec<String> = in_region.map(|member| member.api_address).collect();
        cluster = fetch_leader_view(
            client,
            most_authoritative_view(cluster, fetch_cluster_views(client, &in_region).await),
        )
        .await;
    }
    if !cluster.quorum && !cluster.dismissed {
        // The addressed agents may be cut off, while the members that they know go on.
        let known = cluster.members.iter().take(MAX_MEMBERS);
        let known: Vec<String> = known.map(|member| member.api_address.clone()).collect();
        let others = fetch_cluster_views(client, &known).await;
        cluster = fetch_leader_view(client, most_authoritative_view(cluster, others)).await;
    }
    if cluster.members.is_empty() {
        // A group that stopped as it started knows none: whoever answers is one.
        let response = fetch_cluster_views(client, &client.members()).await;
        cluster.members = response.into_iter().filter_map(member_from_response).collect();
    }
    let asked = cluster
        .members
        .iter()
        .take(MAX_MEMBERS)
        .map(|member| query_member(client, member, with_state_hash));
    let mut members = join_all(asked).await;
    members.sort_by_key(|member| member.listed.id);
    let strangers = find_unlisted_agents(client, &cluster).await;
    Ok(Survey { cluster, members, strangers })
}

/// An agent as a member, by what it says of itself.
fn member_from_response(response: pb::GetClusterResponse) -> Option<pb::Member> {
    let node = response.node?;
    let pb::Node { id, name, region, api_address, .. } = node;
    Some(pb::Member { id, name, region, api_address, voter: true, ..pb::Member::default() })
}

/// The addressed agents that the cluster does not know under their address or number.
async fn find_unlisted_agents(
    client: &Client,
    cluster: &pb::GetClusterResponse,
) -> Vec<pb::GetClusterResponse> {
    let listed = |address: &&String| !cluster.members.iter().any(|m| m.api_address == **address);
    let asked = client.connection().members.iter().filter(listed).map(|address| async move {
        let client = client.only(address, MEMBER_TIMEOUT).ok()?;
        Some(fetch_cluster(&client, false).await.ok()?.value)
    });
    let is_member = |response: &pb::GetClusterResponse| {
        response.node.as_ref().is_some_and(|node| cluster.members.iter().any(|m| m.id == node.id))
    };
    let answers = join_all(asked).await.into_iter().flatten();
    answers.filter(|response| !is_member(response)).collect()
}

async fn query_member(client: &Client, member: &pb::Member, with_state_hash: bool) -> Member {
    let before = crate::now();
    let answer = match client.only(&member.api_address, MEMBER_TIMEOUT) {
        Ok(client) => fetch_cluster(&client, with_state_hash).await,
        Err(failure) => Err(failure),
    };
    // An agent that does not run a region's group passes the question on.
    let answer = answer.and_then(|answer| match &answer.value.node {
        Some(other) if other.id != member.id && client.connection().group.is_some() => {
            Err(Failure::error(format!("{} responds at its address instead", other.name)))
        }
        _ => Ok(answer),
    });
    let offset =
        answer.as_ref().ok().and_then(|answer| offset_ms(answer.date?, before, crate::now()));
    Member {
        listed: member.clone(),
        answer: answer.map(|answer| answer.value),
        clock_offset_ms: offset,
    }
}

/// Returns the smallest clock offset that explains a `date` header sent between `before` and `after`.
fn offset_ms(date: Timestamp, before: Timestamp, after: Timestamp) -> Option<i64> {
    let [date, before, after] = [date.0, before.0, after.0].map(i64::try_from);
    let date = date.ok()?;
    let before = before.ok()?;
    let after = after.ok()?;
    let earliest = date - after;
    let latest = date + 999 - before;
    Some(if earliest > 0 { earliest } else { latest.min(0) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: u64, leader: bool, heard: Option<u64>) -> pb::Member {
        pb::Member { id, voter: true, leader, last_heard_ms: heard, ..pb::Member::default() }
    }

    fn view(node: u64) -> pb::GetClusterResponse {
        pb::GetClusterResponse {
            leader: 1,
            node: Some(pb::Node { id: node, ..pb::Node::default() }),
            members: vec![
                voter(1, true, None),
                voter(2, false, Some(40)),
                voter(3, false, Some(60_000)),
            ],
            ..pb::GetClusterResponse::default()
        }
    }

    #[test]
    fn an_agent_that_listens_on_all_addresses_is_dialled_at_a_real_one() {
        for (id, listens, expected) in [
            (1, "0.0.0.0:7444", "192.0.2.1:7444"),
            (1, "[::]:7444", "192.0.2.1:7444"),
            (1, "192.0.2.5:7444", "192.0.2.5:7444"),
            (9, "0.0.0.0:7444", "asked.test:7444"),
        ] {
            let node = Some(pb::Node { id, api_address: listens.into(), ..pb::Node::default() });
            let mut response = pb::GetClusterResponse { node, ..view(id) };
            response.members[0].api_address = "192.0.2.1:7444".into();
            replace_wildcard(&mut response, &["asked.test:7444".to_owned()]);
            assert_eq!(response.node.expect("it stays").api_address, expected);
        }
    }

    #[test]
    fn an_offset_is_what_whole_seconds_cannot_explain() {
        let offset =
            |date, before, after| offset_ms(Timestamp(date), Timestamp(before), Timestamp(after));
        assert_eq!(offset(10_000, 10_200, 10_300), Some(0));
        assert_eq!(offset(10_000, 10_999, 11_050), Some(0));
        assert_eq!(offset(10_000, 12_000, 12_010), Some(-1001));
        assert_eq!(offset(15_000, 12_000, 12_010), Some(2990));
    }
}

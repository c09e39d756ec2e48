//! What the global group knows of regions, and the single steps by which commands change it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::{DnsName, RequestId};
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::output::note;
use crate::survey::{fetch_cluster, leader_view};

/// How long one agent may take to tell how it stands.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long one step may take, which may include an election.
const STEP: Duration = Duration::from_secs(30);

/// The members of the global group, its region groups and the owners of zones.
pub(super) struct Register {
    /// The global group, as its leader sees it if that answers.
    pub cluster: pb::GetClusterResponse,
    listed: pb::ListRegionGroupsResponse,
}

impl Register {
    /// Asks the global group.
    pub(super) async fn read(
        client: &Client,
        consistency: pb::Consistency,
    ) -> Result<Self, Failure> {
        let client = client.apart();
        let message =
            pb::ListRegionGroupsRequest { consistency: consistency.into(), ..Default::default() };
        let what = "list the region groups";
        let listed = rpc!(client.call(what), regions.list_region_groups(message)).await?;
        Ok(Self { cluster: leader_view(&client).await?, listed })
    }

    /// The regions that have an agent or a group, ascending.
    pub(super) fn regions(&self) -> Vec<&str> {
        let of_members = self.cluster.members.iter().map(|member| member.region.as_str());
        let of_groups = self.listed.groups.iter().map(|group| group.region.as_str());
        of_members.chain(of_groups).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn group(&self, region: &str) -> Option<&pb::RegionGroup> {
        self.listed.groups.iter().find(|group| group.region == region)
    }

    pub(super) fn members_of(&self, region: &str) -> Vec<&pb::Member> {
        self.cluster.members.iter().filter(|member| member.region == region).collect()
    }

    /// The zones that a region's group owns, or is about to.
    pub(super) fn zones_of(&self, region: &str) -> Vec<&str> {
        // A region that is called like the global group has none of its own.
        let zones = self.listed.zones.iter().filter(|_| region != GLOBAL_NAME);
        let owned = zones.filter(|zone| zone.owner == region || zone.moving_to == region);
        owned.map(|zone| zone.zone.as_str()).collect()
    }

    /// The zone of the global group above a name.
    pub(super) fn parent_zone(&self, name: &DnsName) -> Option<DnsName> {
        let declared = self.listed.zones.iter().filter(|zone| zone.declared);
        let mut apexes = declared.filter_map(|zone| zone.zone.parse::<DnsName>().ok());
        apexes.find(|apex| apex != name && name.is_within(apex))
    }

    /// How each agent of a region sees the region's group, if it runs one and answers.
    pub(super) async fn views(&self, client: &Client, region: &str) -> Vec<pb::GetClusterResponse> {
        let members = self.members_of(region);
        let asked = members.iter().map(|member| view_of(client, member, region));
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The view of a region group's leader, or else that of any agent of the region.
    pub(super) async fn leader_view(
        &self,
        client: &Client,
        region: &str,
    ) -> Option<pb::GetClusterResponse> {
        let leads = |seen: &pb::GetClusterResponse| {
            seen.node.as_ref().is_some_and(|node| node.id == seen.leader)
        };
        let views = self.views(client, region).await.into_iter();
        views.max_by_key(|seen| (seen.generation, seen.quorum, seen.term, leads(seen)))
    }
}

/// How one agent sees a group; `None` if it does not say so itself.
pub(super) async fn view_of(
    client: &Client,
    member: &pb::Member,
    group: &str,
) -> Option<pb::GetClusterResponse> {
    let asked = client.only(&member.api_address, PATIENCE).ok()?.in_group(group);
    let seen = fetch_cluster(&asked, false).await.ok()?.value;
    seen.node.as_ref().is_some_and(|node| node.id == member.id).then_some(seen)
}

pub(super) fn names<'a>(members: &[&'a pb::Member]) -> Vec<&'a str> {
    members.iter().map(|member| member.name.as_str()).collect()
}

/// A client for one step, with its own time and request id. The state says whether a step is done.
pub(super) fn fresh(client: &Client) -> Client {
    let mut client = client.apart().numbered(RequestId(uuid::Uuid::new_v4().as_u128()));
    client.allow(STEP);
    client
}

/// A client that spends no time on these agents, unless it knows no others.
pub(super) fn without(client: &Client, members: &[&pb::Member]) -> Result<Client, Failure> {
    let stays = |address: &str| members.iter().all(|member| member.api_address != address);
    let any_stays = client.members().iter().any(|address| stays(address));
    client.among(|address| !any_stays || stays(address))
}

/// Changes a region's entry in the register.
pub(super) async fn change(
    client: &Client,
    region: &str,
    change: pb::RegionGroupChange,
) -> Result<(), Failure> {
    let client = fresh(client);
    let message = pb::ChangeRegionGroupRequest {
        request_id: client.request_id(),
        region: region.to_owned(),
        change: change.into(),
        ..Default::default()
    };
    let what = format!("change the group of region {region}");
    rpc!(client.settle(what), regions.change_region_group(message)).await.map(drop)
}

/// Removes agents from the global group, learners first, through the agents that stay.
pub(super) async fn remove_members(
    client: &Client,
    members: &[&pb::Member],
) -> Result<(), Failure> {
    let mut members = members.to_vec();
    members.sort_by_key(|member| (member.voter, member.leader));
    let staying = without(client, &members)?;
    for member in &members {
        let client = fresh(&staying);
        let message = pb::RemoveMemberRequest { request_id: client.request_id(), id: member.id };
        let what = format!("remove member {}", member.name);
        rpc!(client.settle(what), cluster.remove_member(message)).await?;
        note(&format!("{} is no longer a member", member.name));
    }
    Ok(())
}

pub(super) fn no_group(region: &str) -> Failure {
    Failure::error(format!("region {region} has no group")).next("holdfast region list")
}

/// The next step for a region that lacks agents; `verb` is the command to repeat then.
pub(super) fn let_agents_join(region: &str, verb: &str) -> String {
    format!(
        "create a token with holdfast cluster token --uses 3, and run holdfast join TOKEN --region \
         {region} on three hosts (after a manual setup: holdfast agent join); then: holdfast \
         region {verb} {region}"
    )
}

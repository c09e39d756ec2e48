//! `holdfast region list | add | remove`: the groups of regions.
//!
//! Each command does what is still open, so a repetition completes one that ended midway.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_state::regions::registry::{GLOBAL_NAME, RegionGroup};
use holdfast_types::{DnsName, RegionName};
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use super::register::{self, Register};
use super::{open_alerts, own_zone};
use crate::client::Client;
use crate::command::zones::zone::migration;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, note};
use crate::polling::Polling;
use crate::session::{Outcome, Session};
use crate::survey::leader_view;

/// The time in which a group has to elect a leader, and to take its region's agents in.
pub(super) const GROUP_FORMATION_TIMEOUT: Duration = Duration::from_secs(60);
/// With fewer voters, a group ends with the loss of one.
const ENOUGH_VOTERS: usize = 3;

/// Arguments of `region remove`.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveArgs {
    /// Region name.
    region: RegionName,
    /// Also remove the region's agents from the cluster.
    #[arg(long)]
    agents: bool,
}

/// Shows each region with its agents and its group.
pub(super) async fn list(session: &Session) -> Outcome {
    let client = session.client()?.in_group(GLOBAL_NAME);
    let register = Register::read(&client, pb::Consistency::Stale).await?;
    let regions = register.regions();
    let asked = regions.iter().map(async |region| {
        register.group(region)?;
        register.leader_view(&client, region).await
    });
    let titles = ["REGION", "AGENTS", "GLOBAL VOTES", "GROUP", "VOTERS", "LEADER", "ZONES"];
    let (mut table, mut data) = (Table::new(titles), Vec::new());
    for (region, seen) in regions.iter().zip(join_all(asked).await) {
        let state = match &seen {
            _ if register.group(region).is_none() => "none",
            Some(seen) if seen.quorum => "decides",
            Some(_) => "no quorum",
            None => "unreachable",
        };
        let (members, zones) = (register.members_of(region), register.zones_of(region));
        let (voters, leader) =
            seen.as_ref().map(|seen| (voters(seen), leader(seen))).unwrap_or_default();
        let votes = members.iter().filter(|member| member.voter).count();
        table.row([
            Cell::new(region),
            Cell::new(members.len()),
            Cell::new(votes),
            Cell::state(state),
            Cell::new(humanize::dash(&voters.join(", "))),
            Cell::new(leader.unwrap_or("-")),
            Cell::new(humanize::dash(&humanize::first(&zones, 3))),
        ]);
        data.push(json!({
            "region": region, "agents": register::names(&members), "global_votes": votes, "group": state,
            "voters": voters, "leader": leader, "zones": zones,
        }));
    }
    session.finish(&Page::new(json!({ "regions": data })).table(table))
}

fn voters(seen: &pb::GetClusterResponse) -> Vec<&str> {
    seen.members.iter().filter(|one| one.voter).map(|one| one.name.as_str()).collect()
}

fn leader(seen: &pb::GetClusterResponse) -> Option<&str> {
    seen.members.iter().find(|one| one.leader).map(|one| one.name.as_str())
}

/// Gives a region its group, and waits until that decides.
pub(super) async fn add(name: &RegionName, zone: Option<&DnsName>, session: &Session) -> Outcome {
    let client = session.client()?.in_group(GLOBAL_NAME);
    let region = name.as_str();
    let register = Register::read(&client, pb::Consistency::Linearizable).await?;
    let members = register.members_of(region);
    if members.is_empty() {
        let known = register.regions().join(", ");
        let what = format!("no agent is in region {region}; the agents are in {known}");
        return Err(Failure::error(what).next(register::let_agents_join(region, "add")));
    }
    let names = register::names(&members).join(", ");
    let mut question = format!("create a group for region {region} with {names}");
    if let Some(zone) = zone {
        own_zone::check(&client, &register, region, zone).await?;
        question += &format!(", and give it zone {zone} with any services in it");
    }
    session.confirm(&question)?;
    register::change(&client, region, pb::RegionGroupChange::Add).await?;
    let seen = formed(&client, &register, region).await?;
    let page = match zone {
        Some(zone) => {
            let next =
                own_zone::assign_zone_to_region_group(&client, &register, name, zone).await?;
            formed_page(region, &seen, Some(&next))
        }
        None => {
            let next =
                format!("assign a zone to the region: holdfast zone move ZONE --to {region}");
            formed_page(region, &seen, register.zones_of(region).is_empty().then_some(&next))
        }
    };
    session.finish(&page.warnings(vote_advice(&register, region)))
}

/// Advises a vote for a third region, which lets the global group outlive any one region.
fn vote_advice(register: &Register, region: &str) -> Option<String> {
    let votes = |region: &str| register.members_of(region).iter().any(|member| member.voter);
    let voting = register.regions().into_iter().filter(|other| votes(other)).count();
    let first = &register.members_of(region).first().copied()?.name;
    (voting < 3 && !votes(region)).then(|| {
        format!(
            "region {region} has no voter in the global group: holdfast cluster promote {first}"
        )
    })
}

/// Waits until a region's group has a leader, and the region's agents as its members.
pub(super) async fn formed(
    client: &Client,
    register: &Register,
    region: &str,
) -> Result<pb::GetClusterResponse, Failure> {
    let mut wanted = register::names(&register.members_of(region));
    wanted.sort_unstable();
    let mut polling = Polling::within(GROUP_FORMATION_TIMEOUT);
    loop {
        let lack = match register.leader_view(client, region).await {
            None => "none of its agents responds".to_owned(),
            Some(seen) if !seen.quorum || seen.leader == 0 => "it has no leader".to_owned(),
            Some(seen) => {
                let mut has = register::names(&seen.members.iter().collect::<Vec<_>>());
                has.sort_unstable();
                if has == wanted && seen.requested_change.is_none() && !seen.joint {
                    return Ok(seen);
                }
                format!("it has {} and needs {}", has.join(", "), wanted.join(", "))
            }
        };
        if polling.is_over() {
            let what = format!("the group of region {region} is not complete: {lack}");
            let next =
                "start the region's agents (holdfast cluster status), then repeat the command";
            return Err(Failure::new(Exit::Unavailable, what).next(next));
        }
        polling.pause().await;
    }
}

/// Waits until a new agent has its place in its region's group. Returns a warning if that is late.
///
/// A group without a quorum admits nobody before it is rebuilt or restored, so it is not waited for.
pub(super) async fn await_group_membership(
    client: &Client,
    register: &Register,
    region: &str,
    name: &str,
) -> Option<String> {
    let may_vote =
        |one: &&pb::Member| one.roles.is_empty() || one.roles.iter().any(|role| role == "voter");
    let votes =
        RegionGroup::votes_among(register.members_of(region).into_iter().filter(may_vote).count());
    let mut polling = Polling::within(GROUP_FORMATION_TIMEOUT);
    while !polling.is_over() {
        let seen = register.leader_view(client, region).await.filter(|seen| seen.quorum)?;
        let own = seen.members.iter().find(|one| one.name == name);
        if !seen.joint && own.is_some_and(|own| own.voter || voters(&seen).len() >= votes) {
            return None;
        }
        polling.pause().await;
    }
    Some(format!(
        "{name} has no vote in the group of region {region} yet; before you remove another host, \
         check: holdfast cluster status --in {region}"
    ))
}

/// Says that a group decides, and what to do next.
pub(super) fn formed_page(
    region: &str,
    seen: &pb::GetClusterResponse,
    next: Option<&String>,
) -> Page {
    let (voters, leader) = (voters(seen), leader(seen).unwrap_or("-"));
    let data: Value = json!({ "region": region, "voters": voters, "leader": leader, "next": next });
    let text = format!(
        "the group of region {region} is ready: voters {}; {leader} is the leader",
        voters.join(", ")
    );
    let text = next.map_or(text.clone(), |next| format!("{text}\nnext: {next}"));
    let few = (seen.members.len() < ENOUGH_VOTERS).then(|| {
        let alone = if voters.len() == 1 {
            ", and a single observer can mark an endpoint down"
        } else {
            ""
        };
        format!(
            "the group cannot survive the loss of one agent{alone}; run {ENOUGH_VOTERS} agents in \
         region {region}"
        )
    });
    Page::line(data, text).warnings(few)
}

/// Checks that a member is not the last one with the zones of its region. A lost one may go.
pub(crate) async fn check_may_leave(client: &Client, member: &pb::Member) -> Result<(), Failure> {
    let (client, region) = (client.in_group(GLOBAL_NAME), member.region.as_str());
    // Older agents have no register.
    let Ok(register) = Register::read(&client, pb::Consistency::Stale).await else { return Ok(()) };
    let zones = register.zones_of(region);
    if zones.is_empty() || register.members_of(region).len() > 1 {
        return Ok(());
    }
    let seen = register::view_of(&client, member, region).await;
    if seen.is_none_or(|seen| seen.members.is_empty()) {
        return Ok(());
    }
    let (name, zones) = (&member.name, humanize::first(&zones, 3));
    let what = format!(
        "cannot remove member {name}: it holds the only copy of {zones} of region {region}"
    );
    let next = format!(
        "join other agents to that region first, or: holdfast region remove {region} --agents"
    );
    Err(Failure::new(Exit::Blocked, what).next(next))
}

/// Gives a region's zones to the global group, and ends the region's group.
pub(super) async fn remove(args: &RemoveArgs, session: &Session) -> Outcome {
    let (client, region) = (session.client()?.in_group(GLOBAL_NAME), args.region.as_str());
    let register = Register::read(&client, pb::Consistency::Linearizable).await?;
    let (zones, has_group) = (register.zones_of(region), register.group(region).is_some());
    let members = if args.agents { register.members_of(region) } else { Vec::new() };
    let agents = register::names(&members);
    let steps = [
        (!zones.is_empty())
            .then(|| format!("move {} to the global group", humanize::first(&zones, 5))),
        has_group.then(|| format!("remove the group of region {region}")),
        (!agents.is_empty()).then(|| format!("permanently remove {}", agents.join(", "))),
    ];
    let steps: Vec<String> = steps.into_iter().flatten().collect();
    if steps.is_empty() {
        return Err(register::no_group(region));
    }
    if has_group {
        open_alerts::warn(&session.client()?.in_group(region)).await;
    }
    session.confirm(&steps.join(", then "))?;
    for zone in &zones {
        migration::give_back(register::fresh(&client), zone, true).await?;
    }
    for zone in &zones {
        migration::give_back(register::fresh(&client), zone, false).await?;
        note(&format!("the global group owns {zone}"));
    }
    if has_group {
        register::change(&client, region, pb::RegionGroupChange::Remove).await?;
    }
    register::remove_members(&client, &members).await?;
    let left = leader_view(&register::fresh(&client)).await?.members.len();
    let text = match agents.is_empty() {
        true => format!("region {region} has no group; its agents continue in the global group"),
        false => format!(
            "region {region} has left, and {} remain\nnext: remove {} from parent zones and \
             declared name_servers, then stop them",
            humanize::count(left, "agent"),
            agents.join(", ")
        ),
    };
    let data = json!({ "region": region, "zones": zones, "removed_agents": agents });
    session.finish(&Page::line(data, text))
}

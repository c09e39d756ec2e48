//! `holdfast region add --zone`: gives a new group its zone.

use holdfast_types::logic_version::REGION_SUBZONES;
use holdfast_types::{DnsName, RegionName};
use holdfast_wire::pb::v1 as pb;

use super::register::{Register, fresh};
use crate::client::{Client, rpc};
use crate::command::zones::zone::{migration, name_servers};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::note;
use crate::polling::Polling;

/// Checks that the global group can release the zone, before a group is created for it.
pub(super) async fn check(
    client: &Client,
    register: &Register,
    region: &str,
    zone: &DnsName,
) -> Result<(), Failure> {
    name_servers::empty_zone(zone)?;
    if register.cluster.logic_version < REGION_SUBZONES {
        let problem = format!("--zone needs cluster version {REGION_SUBZONES}");
        return Err(Failure::new(Exit::Blocked, problem)
            .next("upgrade every agent, then run: holdfast cluster finalize-upgrade"));
    }
    // The global group would advise asking the owner, but this command cannot be sent there.
    for owner in register.regions() {
        let mut owned = register.zones_of(owner).into_iter().flat_map(str::parse::<DnsName>);
        let Some(apex) = owned.find(|apex| zone.is_within(apex)) else { continue };
        if apex == *zone && owner == region {
            return Ok(());
        }
        let problem = format!(
            "cannot assign {zone} to region {region}: region {owner} already owns zone {apex}"
        );
        let next = format!("choose a --zone outside {apex}");
        return Err(Failure::new(Exit::Blocked, problem).next(next));
    }
    let client = fresh(client);
    let message =
        pb::TransferZoneRequest { zone: zone.to_string(), dry_run: true, ..Default::default() };
    let what = format!("assign zone {zone} to region {region}");
    rpc!(client.call_idempotent(&what), regions.transfer_zone(message)).await.map(drop)
}

/// Moves the zone to the group, and creates it unless it exists. Returns the user's next step.
pub(super) async fn assign_zone_to_region_group(
    client: &Client,
    register: &Register,
    region: &RegionName,
    zone: &DnsName,
) -> Result<String, Failure> {
    // A new group declines zones until it has raised its version.
    let is_ready =
        |seen: pb::GetClusterResponse| seen.logic_version >= register.cluster.logic_version;
    let mut polling = Polling::within(super::groups::GROUP_FORMATION_TIMEOUT);
    while !register.leader_view(client, region.as_str()).await.is_some_and(is_ready) {
        if polling.is_over() {
            let problem = format!(
                "the group of region {region} has not been upgraded to the cluster version"
            );
            return Err(Failure::new(Exit::Unavailable, problem)
                .next("start all agents of the region, then repeat the command"));
        }
        polling.pause().await;
    }
    migration::move_to_region_group(fresh(client), zone.clone(), region.clone()).await?;
    let created = name_servers::create(&fresh(client).in_group(region.as_str()), zone).await?;
    note(&format!("the group of region {region} owns zone {zone}"));
    if let Some(warning) = name_servers::private_glue(&[created]) {
        note(&format!("warning: {warning}"));
    }
    Ok(match register.parent_zone(zone) {
        Some(parent) => format!("create services in {zone}; zone {parent} already delegates it"),
        None => {
            format!("publish its records in the parent zone: holdfast zone name-servers {zone}")
        }
    })
}

//! Creates the first zone, and finds the zones that have this agent as name server `AGENT.ZONE`.

use std::net::IpAddr;

use holdfast_types::DnsName;
use holdfast_types::spec::{NameServer, Zone};
use holdfast_wire::pb::v1 as pb;

use super::{failed, files, progress};
use crate::client::{Client, rpc};
use crate::command::zones::zone::name_servers::{ADDRESS_REPORT_TIMEOUT, apply, served};
pub(super) use crate::command::zones::zone::name_servers::{create, delegation, private_glue};
use crate::failure::Failure;
use crate::polling::Polling;
use crate::server_args::HostArgs;

/// Attempts to change a zone that other joining hosts change too.
const ATTEMPTS: usize = 5;

/// The addresses at which resolvers reach this agent; empty if it does not serve DNS.
pub(super) fn glue(args: &HostArgs, config: &toml::Table) -> Vec<IpAddr> {
    let mut own: Vec<IpAddr> = files::dns_addresses(config).iter().map(|at| at.ip()).collect();
    own.dedup();
    if own.is_empty() || args.public_address.is_empty() { own } else { args.public_address.clone() }
}

/// Returns the zones that have a name server `MEMBER.ZONE`, with this agent if there are `addresses`.
///
/// The second list has a warning for each zone that lacks the agent.
pub(super) async fn serve(
    client: &Client,
    members: &[pb::Member],
    agent: &str,
    addresses: &[IpAddr],
) -> Result<(Vec<Zone>, Vec<String>), Failure> {
    let client = &client.apart();
    let message = pb::ListZonesRequest::default();
    let listed = rpc!(client.settle("list the zones"), registry.list_zones(message)).await?;
    let mut zones = Vec::new();
    let mut warnings = Vec::new();
    let mut polling = Polling::within(ADDRESS_REPORT_TIMEOUT);
    for entry in listed.zones.iter().filter(|entry| entry.copy.is_none()) {
        let name: DnsName = entry.name.parse().map_err(failed)?;
        let Ok(own) = name.child(agent) else { continue };
        let own = NameServer { name: own, addresses: addresses.to_vec() };
        let zone = match entry.follows_members {
            true => Some(await_name_server_in_zone(client, &name, &own, &mut polling).await?),
            false => add_to_declared_name_servers(client, &name, &own, members).await?,
        };
        let Some(zone) = zone else { continue };
        if lacks_name_server(&zone, &own) {
            warnings.push(format!(
                "{agent} is not a name server of {name}: {} is in use, or the zone has enough \
                 name servers; see `holdfast zone get {name}`",
                own.name
            ));
        }
        zones.push(zone);
    }
    Ok((zones, warnings))
}

fn lacks_name_server(zone: &Zone, own: &NameServer) -> bool {
    let is_own = |server: &NameServer| {
        server.name == own.name && server.addresses.iter().any(|one| own.addresses.contains(one))
    };
    !own.addresses.is_empty() && !zone.name_servers.iter().any(is_own)
}

/// Waits until the cluster has added this agent to a zone that follows the members.
async fn await_name_server_in_zone(
    client: &Client,
    name: &DnsName,
    own: &NameServer,
    polling: &mut Polling,
) -> Result<Zone, Failure> {
    loop {
        let zone = served(&get(client, name).await?)?;
        if !lacks_name_server(&zone, own) || polling.is_over() {
            return Ok(zone);
        }
        polling.pause().await;
    }
}

/// Adds this agent to a declared list that names a member, as earlier releases of `init` wrote it.
async fn add_to_declared_name_servers(
    client: &Client,
    name: &DnsName,
    own: &NameServer,
    members: &[pb::Member],
) -> Result<Option<Zone>, Failure> {
    let theirs: Vec<DnsName> = members.iter().flat_map(|one| name.child(&one.name)).collect();
    let mut attempt = 1;
    loop {
        let stored = get(client, name).await?;
        let before = served(&stored)?;
        if !before.name_servers.iter().any(|server| theirs.contains(&server.name)) {
            return Ok(None);
        }
        if own.addresses.is_empty() || before.name_servers.contains(own) {
            return Ok(Some(before));
        }
        let mut zone = before.clone();
        match zone.name_servers.iter_mut().find(|server| server.name == own.name) {
            Some(server) => server.clone_from(own),
            None => zone.name_servers.push(own.clone()),
        }
        progress(&format!("adding name server {}", own.name));
        match apply(&client.apart(), &zone, stored.revision, false).await {
            Err(failure) if failure.reason() == Some("NAME_IN_USE") => return Ok(Some(before)),
            Err(_) if attempt < ATTEMPTS => attempt += 1,
            outcome => return outcome.map(|_| Some(zone)),
        }
    }
}

async fn get(client: &Client, name: &DnsName) -> Result<pb::GetZoneResponse, Failure> {
    let client = client.apart();
    let message = pb::GetZoneRequest { zone: name.to_string(), ..Default::default() };
    rpc!(client.settle(format!("read zone {name}")), registry.get_zone(message)).await
}

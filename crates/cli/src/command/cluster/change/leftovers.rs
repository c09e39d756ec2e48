//! What `cluster remove` leaves behind: name server records, and the keys on the removed host.

use std::net::SocketAddr;

use holdfast_types::spec::{NameServer, Zone};
use holdfast_wire::Convert as _;
use holdfast_wire::ca::{OPERATOR_PREFIX, host_operator_name};
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::command::regions::host_change_warnings;

/// Warnings about a removed member. What the cluster cannot be asked for is left out.
pub(super) async fn warnings(client: &Client, member: &pb::Member) -> Vec<String> {
    client.begin_again();
    let mut all = Vec::new();
    for zone in zones(client).await {
        if zone.uses_members_as_name_servers() {
            all.push(format!(
                "delete the NS and glue records of {} in the parent of zone {zone}; to list \
                 those that remain: holdfast zone name-servers {zone}",
                member.name,
                zone = zone.name
            ));
        }
        let own = zone.name_servers.iter().filter(|server| is_member(&zone, server, member));
        all.extend(own.map(|server| {
            format!(
                "{server} is still a name server of zone {zone}; unless another host takes its \
                 place, delete its NS and glue records in the parent zone, and remove it from \
                 name_servers: holdfast edit zone {zone}, or track membership automatically: \
                 holdfast zone name-servers {zone} --follow-members",
                server = server.name,
                zone = zone.name
            )
        }));
    }
    all.extend(host_change_warnings(client, &member.region).await);
    client.begin_again();
    if member.voter && has_operators(client).await {
        let name = &member.name;
        let operator = host_operator_name(name);
        all.push(format!(
            "the host of {name} still has the admin certificate {operator}; revoke it: \
             holdfast ca revoke --name user:{operator} --reason TEXT"
        ));
        all.push(format!(
            "the host of {name} still has the CA key; erase its /etc/holdfast, or if the host is \
             lost or compromised, replace the CA as in docs/guides/certificates.md"
        ));
    }
    all
}

/// Whether a name server has the name that `join` gives it, or the member's address as glue.
fn is_member(zone: &Zone, server: &NameServer, member: &pb::Member) -> bool {
    let address = member.peer_address.parse::<SocketAddr>().ok().map(|peer| peer.ip());
    // Agents on one host share its loopback address.
    let address = address.filter(|address| !address.is_loopback());
    zone.name.child(&member.name).is_ok_and(|name| name == server.name)
        || address.is_some_and(|address| server.addresses.contains(&address))
}

async fn zones(client: &Client) -> Vec<Zone> {
    let message = pb::ListZonesRequest::default();
    let listed = rpc!(client.call("list the zones"), registry.list_zones(message)).await;
    let mut zones = Vec::new();
    for one in listed.map(|listed| listed.zones).unwrap_or_default() {
        let message = pb::GetZoneRequest { zone: one.name, ..Default::default() };
        let got = rpc!(client.call("read a zone"), registry.get_zone(message)).await;
        zones.extend(got.ok().and_then(|got| Zone::from_proto(got.zone?).ok()));
    }
    zones
}

/// Whether this command or another known client uses a certificate from `init` or `join`.
async fn has_operators(client: &Client) -> bool {
    let message = pb::GetCredentialsRequest {};
    let known = rpc!(client.call("list the clients"), credentials.get_credentials(message)).await;
    let clients = known.map(|known| known.clients).unwrap_or_default();
    let own = client.connection().security.material().map(|own| own.certificate().info(None));
    let mut shown = clients.into_iter().filter_map(|one| one.certificate).chain(own);
    shown.any(|one| one.holder.contains(OPERATOR_PREFIX))
}

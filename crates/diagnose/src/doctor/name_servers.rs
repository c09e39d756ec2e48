//! Finds zones with dead name servers, or with too few.
//!
//! The survey shows whether a member runs. Any other address may be a secondary, a load balancer or
//! a retired host, so it is queried.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;

use crate::Finding;
use crate::dns_client::exchange;
use crate::survey::{Member, Survey};

const CHECK: &str = "zones";
const DNS_PORT: u16 = 53;
const MAX_QUERIED: usize = 64;
const MAX_ATTEMPTS: usize = 2;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn check(survey: &Survey, zones: &[pb::ZoneEntry]) -> Vec<Finding> {
    let is_ours = |zone: &&pb::ZoneEntry| zone.copy.is_none() && !zone.name_servers.is_empty();
    let zones: Vec<&pb::ZoneEntry> = zones.iter().filter(is_ours).collect();
    if zones.is_empty() {
        return Vec::new();
    }
    let members = &survey.members;
    let silent = unresponsive_addresses(members, &zones).await;
    let found = zones.iter().flat_map(|zone| {
        [check_unreachable_servers(zone, members, &silent), check_redundancy(zone, members)]
    });
    let text = format!("no dead name server found in {}", humanize::count(zones.len(), "zone"));
    Finding::or_ok(found.flatten().collect(), CHECK, text)
}

fn glue_addresses(server: &pb::NameServer) -> impl Iterator<Item = IpAddr> {
    server.addresses.iter().filter_map(|address| address.parse().ok())
}

/// The DNS listeners of a member; none if it does not respond.
fn dns_listeners(member: &Member) -> impl Iterator<Item = SocketAddr> {
    let node = member.answer.as_ref().ok().and_then(|answer| answer.node.as_ref());
    let all = node.into_iter().flat_map(|node| node.dns_address.split(','));
    all.filter_map(|text| text.trim().parse::<SocketAddr>().ok())
}

/// The addresses at which neither a member nor another server answers on port 53.
async fn unresponsive_addresses(members: &[Member], zones: &[&pb::ZoneEntry]) -> BTreeSet<IpAddr> {
    let sockets: BTreeSet<SocketAddr> = members.iter().flat_map(dns_listeners).collect();
    let served: BTreeSet<IpAddr> = sockets.iter().map(SocketAddr::ip).collect();
    let mut others = BTreeMap::new();
    for zone in zones {
        let is_in_doubt = |ip: &IpAddr| match served.contains(ip) {
            true => !ip.is_loopback() && !sockets.contains(&SocketAddr::new(*ip, DNS_PORT)),
            // The public address of a member is often out of reach from behind its NAT.
            false => !zone.follows_members,
        };
        let addresses = zone.name_servers.iter().flat_map(glue_addresses).filter(is_in_doubt);
        others.extend(addresses.map(|ip| (ip, zone.name.as_str())));
    }
    // The zones of a trial on loopback are not delegated, and often have example addresses.
    if served.iter().all(IpAddr::is_loopback) {
        return others.into_keys().filter(IpAddr::is_loopback).collect();
    }
    let asked = others.into_iter().take(MAX_QUERIED).map(async |(ip, zone)| {
        (!is_authoritative(SocketAddr::new(ip, DNS_PORT), zone).await).then_some(ip)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

async fn is_authoritative(server: SocketAddr, zone: &str) -> bool {
    let Ok(name) = Name::from_ascii(format!("{zone}.")) else { return false };
    let mut query = Message::query();
    query.add_query(Query::query(name, RecordType::SOA));
    for _ in 0..MAX_ATTEMPTS {
        if let Ok(answer) = exchange(server, &query, ANSWER_TIMEOUT).await {
            return answer.metadata.authoritative;
        }
    }
    false
}

fn check_unreachable_servers(
    zone: &pb::ZoneEntry,
    members: &[Member],
    silent: &BTreeSet<IpAddr>,
) -> Option<Finding> {
    let apex = &zone.name;
    let running = members.iter().filter(|member| member.answer.is_ok());
    let running: Vec<String> = running.map(|one| format!("{}.{apex}", one.listed.name)).collect();
    let mut dead = Vec::new();
    for server in &zone.name_servers {
        let is_down = zone.follows_members && !running.contains(&server.name);
        let is_dead = |ip: &IpAddr| is_down || silent.contains(ip);
        dead.extend(
            glue_addresses(server).filter(is_dead).map(|ip| format!("{} at {ip}", server.name)),
        );
    }
    let text = format!("name servers of {apex} do not respond from here: {}", dead.join(", "));
    let next = match zone.follows_members {
        true => "start or remove their agents; one that does not listen on port 53 needs \
                 node.public_addresses"
            .to_owned(),
        false => name_server_advice(apex),
    };
    (!dead.is_empty()).then(|| Finding::warning(CHECK, text, next))
}

/// A zone that depends on one host, although several could serve it.
fn check_redundancy(zone: &pb::ZoneEntry, members: &[Member]) -> Option<Finding> {
    let apex = &zone.name;
    let hosts: BTreeSet<IpAddr> =
        members.iter().filter_map(|one| Some(dns_listeners(one).next()?.ip())).collect();
    let all: BTreeSet<IpAddr> = zone.name_servers.iter().flat_map(glue_addresses).collect();
    let has_several = match zone.name_servers.as_slice() {
        [_] => false,
        // A name outside the zone needs no glue.
        servers => all.len() > 1 || servers.iter().any(|server| server.addresses.is_empty()),
    };
    if has_several || hosts.len() < 2 {
        return None;
    }
    let only = &zone.name_servers.first()?.name;
    let text =
        format!("{apex} has only one name server, {only}, but {} hosts serve it", hosts.len());
    let next = match zone.follows_members {
        true => format!(
            "give each agent its own public address, and remove static address records for its \
         name from {apex}"
        ),
        false => name_server_advice(apex),
    };
    Some(Finding::warning(CHECK, text, next))
}

fn name_server_advice(apex: &str) -> String {
    format!(
        "correct name_servers, or run holdfast zone name-servers {apex} --follow-members; then \
         update the parent zone"
    )
}

#[cfg(test)]
mod tests {
    use holdfast_client::failure::Failure;

    use super::*;

    fn member(number: u8) -> Member {
        let node = pb::Node { dns_address: format!("192.0.2.{number}:53"), ..Default::default() };
        Member {
            listed: pb::Member { name: format!("ns{number}"), ..Default::default() },
            answer: Ok(pb::GetClusterResponse { node: Some(node), ..Default::default() }),
            clock_offset_ms: None,
        }
    }

    fn zone(servers: &[u8], follows_members: bool) -> pb::ZoneEntry {
        let server = |number| pb::NameServer {
            name: format!("ns{number}.a.test"),
            addresses: vec![format!("192.0.2.{number}")],
        };
        let name_servers = servers.iter().map(server).collect();
        pb::ZoneEntry { name: "a.test".into(), name_servers, follows_members, ..Default::default() }
    }

    #[test]
    fn one_name_server_is_too_few_if_several_hosts_serve_dns() {
        let members = [1, 2, 3].map(member);
        assert!(check_redundancy(&zone(&[1], false), &members).is_some());
        assert_eq!(check_redundancy(&zone(&[1, 2], false), &members), None);
        assert_eq!(check_redundancy(&zone(&[1], false), &members[..1]), None);
    }

    #[test]
    fn silent_members_and_silent_addresses_are_named() {
        let members = [member(1), Member { answer: Err(Failure::error("down")), ..member(2) }];
        let found = check_unreachable_servers(&zone(&[1, 2], true), &members, &[].into())
            .expect("ns2 is down");
        assert!(found.text.ends_with(": ns2.a.test at 192.0.2.2"), "{found:?}");
        let silent = BTreeSet::from([IpAddr::from([192, 0, 2, 9])]);
        assert_eq!(check_unreachable_servers(&zone(&[1, 8], false), &members, &silent), None);
        let found = check_unreachable_servers(&zone(&[1, 9], false), &members, &silent)
            .expect("ns9 is gone");
        assert!(found.text.ends_with(": ns9.a.test at 192.0.2.9"), "{found:?}");
    }
}

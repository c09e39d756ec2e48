//! `holdfast cluster probers`: the hosts that a firewall must admit for health checks.

use futures_util::future::join_all;
use holdfast_client::{Client, stubs};
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::output::{Cell, Page, Table};
use crate::placement::roles_of;
use crate::session::{Outcome, Session};
use crate::survey::{MEMBER_TIMEOUT, leader_view};

pub(super) async fn run(session: &Session) -> Outcome {
    let client = session.client()?;
    let members = leader_view(&client).await?.members;
    let sources =
        join_all(members.iter().map(|member| fetch_source_addresses(&client, member))).await;
    session.finish(&page(&members, &sources))
}

/// Returns the source addresses that a member reports, or `None` if they are unknown.
async fn fetch_source_addresses(client: &Client, member: &pb::Member) -> Option<Vec<String>> {
    let client = client.only(&member.api_address, MEMBER_TIMEOUT).ok()?;
    let call = client.call("read the source addresses of probes", async |channel| {
        let message = pb::GetClusterRequest { with_probe_sources: true, ..Default::default() };
        stubs::cluster(channel).get_cluster(client.request(message)).await
    });
    let response = call.await.ok()?.value;
    let is_member = response.node.is_some_and(|node| node.id == member.id);
    (is_member && !response.probe_sources.is_empty()).then_some(response.probe_sources)
}

/// Includes probers that are down, because they must be admitted when they return.
fn page(members: &[pb::Member], sources: &[Option<Vec<String>>]) -> Page {
    let mut table = Table::new(["NAME", "REGION", "ADDRESS", "SOURCES"]);
    let mut probers = Vec::new();
    for (member, sources) in
        members.iter().zip(sources).filter(|(member, _)| roles_of(member).prober)
    {
        let peer = member.peer_address.as_str();
        let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host).trim_matches(['[', ']']);
        let listed = sources.as_ref().map_or_else(|| "unknown".to_owned(), |all| all.join(" "));
        table.row([
            Cell::new(&member.name),
            Cell::new(&member.region),
            Cell::new(host),
            Cell::new(listed),
        ]);
        probers.push(json!({ "name": member.name, "region": member.region, "address": host, "sources": sources }));
    }
    Page::new(json!({ "probers": probers })).table(table).text(
        "ADDRESS is the peer address. SOURCES are the local addresses of the routes to this \
         group's endpoints. Behind NAT or a proxy, allow its address instead.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn only_members_that_probe_are_listed() {
        let member = |name: &str, address: &str, role: Option<&str>| pb::Member {
            name: name.into(),
            region: "eu".into(),
            peer_address: address.into(),
            roles: role.into_iter().map(String::from).collect(),
            ..Default::default()
        };
        let members = [
            member("a1", "192.0.2.1:7400", None),
            member("a2", "[2001:db8::2]:7400", Some("prober")),
            member("a3", "192.0.2.3:7400", Some("dns")),
        ];
        let sources = [Some(vec!["10.0.0.1".to_owned(), "10.1.0.1".to_owned()]), None, None];
        let csv = page(&members, &sources).render(Format::Csv, false).expect("printable");
        let rows: Vec<&str> = csv.lines().skip(1).collect();
        assert_eq!(rows, ["a1,eu,192.0.2.1,10.0.0.1 10.1.0.1", "a2,eu,2001:db8::2,unknown"]);
    }
}

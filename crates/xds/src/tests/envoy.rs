//! What only Envoy gets: fallback addresses, and the assignments for which its clusters wait.

use super::*;

fn connect(kind: Kind, names: &[&str], version: &str) -> Agent {
    let mut agent = Agent::new();
    let node = Some(pb::Node { id: "edge-1".into(), user_agent_name: "envoy".into() });
    let first = pb::DiscoveryRequest { node, version_info: version.into(), ..request(kind, names) };
    agent.session.handle(&first).expect("within the limits");
    agent
}

/// Serves endpoints with these addresses, and returns each address that is sent with its fallback.
fn addresses(mut agent: Agent, endpoints: &[(&str, u32)]) -> Vec<String> {
    let mut shop = serving(&vec![(0, 0); endpoints.len()]);
    for (endpoint, (ips, weight)) in shop.pools[0].endpoints.iter_mut().zip(endpoints) {
        endpoint.resolved = ips.split(' ').map(|ip| ip.parse().expect("valid")).collect();
        endpoint.weight = *weight;
    }
    agent.serve("shop", shop);
    agent.next().expect("the assignment");
    let sent = pb::ClusterLoadAssignment::decode(&*agent.last.resources[0].value).expect("valid");
    let describe = |endpoint: pb::Endpoint| {
        let fallbacks = endpoint.additional_addresses.into_iter().filter_map(|it| it.address);
        let all = endpoint.address.into_iter().chain(fallbacks);
        all.filter_map(|it| Some(it.socket_address?.address)).collect::<Vec<_>>().join(" ")
    };
    let endpoints = sent.endpoints.into_iter().flat_map(|locality| locality.lb_endpoints);
    endpoints.filter_map(|it| it.endpoint).map(describe).collect()
}

#[test]
fn every_address_falls_back_to_a_served_one_of_the_other_family() {
    let sent = |endpoints: &[(&str, u32)]| addresses(connect(Endpoints, SHOP, ""), endpoints);
    let host = [("10.0.0.1 ::1 ::2", 1)];
    assert_eq!(sent(&host), ["10.0.0.1 ::1", "::1 10.0.0.1", "::2 10.0.0.1"]);
    let canary = [("10.0.0.1", 1), ("10.0.0.2", 99), ("::2", 99)];
    assert_eq!(sent(&canary), ["10.0.0.1 ::2", "10.0.0.2 ::2", "::2 10.0.0.2"]);
    assert_eq!(sent(&[("10.0.0.1", 1), ("::1", 0)]), ["10.0.0.1"]);

    let mut grpc = Agent::new();
    grpc.subscribe(Endpoints, SHOP, "");
    assert_eq!(addresses(grpc, &host), ["10.0.0.1", "::1", "::2"]);
}

#[test]
fn a_starting_envoy_waits_for_no_unresolved_or_unknown_service() {
    let names = ["mail", "missing", "shop"];
    let mut agent = connect(Endpoints, &names, "");
    agent.serve("mail", serving(&[(0, 1)]));
    agent.sends("mail= missing= shop=1*1", &names);
    agent.serve("mail", serving(&[(2, 1)]));
    agent.sends("mail=2*1", &names);
    agent.serve("mail", serving(&[(0, 1)]));
    assert_eq!(agent.next(), None, "Envoy keeps the endpoints that it has");
}

#[test]
fn a_reconnected_envoy_keeps_its_endpoints_and_does_not_wait_for_a_new_cluster() {
    let mut agent = connect(Endpoints, SHOP, &format!("holdfast/{}:0.9", GroupId::GLOBAL.0));
    agent.serve("shop", serving(&[(0, 1)]));
    agent.serve("mail", serving(&[(0, 1)]));
    assert_eq!(agent.next(), None);
    agent.subscribe(Endpoints, BOTH, "");
    agent.sends("mail=", BOTH);
}

#[test]
fn an_edited_cluster_gets_its_assignment_again() {
    let mut agent = connect(Endpoints, SHOP, "");
    agent.sends("shop=1*1", SHOP);
    for (names, expected) in [(SHOP, "shop=1*1"), (BOTH, "mail=2*1 shop=1*1")] {
        agent.reply(names, None);
        agent.sends(expected, names);
        assert_eq!(agent.next(), None, "an ACK gets no response");
    }
}

#[test]
fn assignments_are_not_repeated_for_clusters_from_holdfast() {
    let mut agent = connect(Cluster, &[], "");
    agent.sends("mail shop", &[]);
    agent.subscribe(Endpoints, SHOP, "");
    agent.sends("shop=1*1", SHOP);
    agent.reply(BOTH, None);
    agent.sends("mail=2*1", BOTH);
}

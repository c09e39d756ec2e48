//! Answers and pools are described in words that hold for every selection.

use core::net::{IpAddr, Ipv4Addr};

use holdfast_types::spec::Address;

use super::*;

/// Returns a selection with pool `eu` in charge that serves these endpoints, each as `pool/name`.
fn selection(served: &[&str], basis: Basis) -> Selection {
    let served = served.iter().map(|one| {
        let (pool, endpoint) = one.split_once('/').expect("it names its pool");
        Served {
            pool: pool.parse().expect("a label"),
            endpoint: endpoint.parse().expect("a label"),
            address: Address::Ip(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            port: 80,
            weight: 1,
        }
    });
    let active = Some("eu".parse().expect("a label"));
    Selection { active, served: served.collect(), refused: false, basis, family: None }
}

#[test]
fn each_endpoint_is_named_with_its_own_pool() {
    let healthy = selection(&["eu/eu-1", "eu/eu-2"], Basis::Healthy);
    assert_eq!(describe(&healthy), "pool eu (eu-1, eu-2)");
    let all = selection(&["eu/eu-1", "us/us-1"], Basis::AllDown);
    assert_eq!(describe(&all), "pool eu (eu-1), pool us (us-1), by its all-down policy");
    let weighted = Selection { active: None, ..selection(&["eu/eu-1", "us/us-1"], Basis::Healthy) };
    assert_eq!(describe(&weighted), "eu-1, us-1");
}

#[test]
fn an_answer_outlasts_its_outage_once_something_that_it_holds_is_up() {
    let endpoint = |name: &str, verdict| EndpointStatus {
        endpoint: name.parse().expect("a label"),
        verdict,
        stale: false,
        partial: false,
        since: Timestamp(0),
        checks: Vec::new(),
        role: None,
        serves_reads: false,
        ejected: false,
        flaps: Default::default(),
    };
    let down = endpoint("eu-1", Verdict::Down);
    let served = ["eu/eu-1", "eu/eu-2"];
    for (basis, other, expected) in [
        (Basis::AllDown, endpoint("eu-2", Verdict::Up), true),
        (Basis::AllDown, endpoint("eu-2", Verdict::Down), false),
        (Basis::AllDown, endpoint("us-1", Verdict::Up), false),
        (Basis::Healthy, endpoint("eu-2", Verdict::Up), false),
    ] {
        let told = format!("{basis:?} {other:?}");
        let outlasts = outlasts_outage(&selection(&served, basis), &[down.clone(), other]);
        assert_eq!(outlasts, expected, "{told}");
    }
}

#[test]
fn the_counts_of_a_pool_name_only_what_there_is() {
    assert_eq!(describe_counts(2, 0, 0, 1), "2 up, 1 required");
    let text = "0 up, 1 with stale health status, 2 out of rotation, 1 required";
    assert_eq!(describe_counts(0, 1, 2, 1), text);
}

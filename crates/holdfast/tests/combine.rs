//! Advisory, dependency and shadow checks, capacity and flapping, against an agent on loopback.

use std::sync::atomic::Ordering;

use crate::explain::{apply, server, start};
use crate::regions::{ends, json, until};
use crate::sandbox::Sandbox;

const SITE: &str = r#"
apiVersion: holdfast/v1
kind: Zone
metadata: { name: c.test }
spec: { name_servers: [{ name: ns.elsewhere.test }] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test }
  pools:
    - { name: eu, capacity: 100, endpoints: [{ name: e1, address: "{e1}" }] }
    - { name: us, capacity: 60, endpoints: [{ name: e2, address: "{e2}" }] }
  checks:
    - { name: port, type: tcp, TIMES }
    - { type: http, TIMES, CHECK }
  failover: { RULES }
"#;

/// Applies `shop` with a second check, and returns a function that sets the HTTP status of e1.
fn apply_shop(sandbox: &Sandbox, check: &str, rules: &str) -> impl Fn(u16) {
    let [(e1, status), (e2, _)] = [server(), server()];
    let site = SITE.replace("{e1}", &e1.to_string()).replace("{e2}", &e2.to_string());
    let site = site.replace("TIMES", "interval: 1s, timeout: 900ms, rise: 1, fall: 1");
    apply(sandbox, &site.replace("CHECK", check).replace("RULES", rules));
    until(sandbox, "explain shop", "shop is UP: 2 of 2 endpoints up");
    move |code| status.store(code, Ordering::Relaxed)
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_failing_dependency_degrades_the_service_and_can_be_probed_by_hand() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let (vendor, status) = server();
    let (host, port) = (vendor.ip(), vendor.port());
    let check = format!("name: vendor, effect: advisory, address: {host}, port: {port}");
    let _e1 = apply_shop(sandbox, &check, "");

    status.store(503, Ordering::Relaxed);
    let cause = format!("dependency check vendor fails at {host}");
    until(sandbox, "explain shop", &format!("shop is DEGRADED: {cause}"));
    until(sandbox, "alert list", "ServiceDegraded/shop:check:vendor");
    assert!(ends(sandbox, "status --exit-code", 2).contains(&cause));
    let line = &json(sandbox, "status")["services"][0];
    assert_eq!((&line["active"], &line["up"]), (&"eu".into(), &2.into()));
    assert!(line["failing_checks"][0]["cause"].as_str().expect("a text").contains("503"), "{line}");

    for place in ["--allow-loopback", "--from a1"] {
        let probes = &json(sandbox, &format!("check run shop vendor {place}"))["probes"];
        assert_eq!(probes.as_array().map(Vec::len), Some(1), "{probes}");
        assert!(probes.to_string().contains(&vendor.to_string()), "{probes}");
    }
    assert!(ends(sandbox, "check run shop vendor", 0).starts_with("ABSTAIN"));

    status.store(200, Ordering::Relaxed);
    until(sandbox, "explain shop", "shop is UP");
}

#[test]
fn load_spills_over_and_a_shortage_is_shown() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let check = "name: busy, effect: advisory, weight_percent: 30";
    let set_e1 = apply_shop(sandbox, check, "without_headroom: spill");
    set_e1(503);
    until(sandbox, "explain shop", "traffic spills over: 33% to eu, 67% to us");
    let status = ends(sandbox, "status", 0);
    for part in ["DEGRADED", "advisory check busy fails on e1", "capacity for 90% of the traffic"] {
        assert!(status.contains(part), "{status}");
    }
    let exported = ends(sandbox, "export", 0);
    assert!(exported.contains("without_headroom: spill") && exported.contains("capacity: 60"));
}

#[test]
fn a_shadow_check_is_compared_in_explain() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let set_e1 = apply_shop(sandbox, "name: new, effect: shadow", "");
    until(sandbox, "explain shop", "shadow check new agrees");
    set_e1(500);
    until(sandbox, "explain shop", "shadow check new disagrees with the required checks on e1");
    assert!(ends(sandbox, "explain shop", 0).starts_with("shop is UP: 2 of 2 endpoints up"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn flapping_is_shown_in_status_and_explain() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let set_e1 = apply_shop(sandbox, "name: web", "hold_down: 1h");
    for _ in 0..4 {
        set_e1(500);
        until(sandbox, "explain shop", "endpoint e1 is down");
        set_e1(200);
        until(sandbox, "status", "2/2");
    }
    assert_eq!(json(sandbox, "status")["services"][0]["flapping"][0], "e1");
    let explained = ends(sandbox, "explain shop", 0);
    assert!(explained.contains("(4 recent failures): its hold-down is 2h"), "{explained}");
}

#[test]
fn a_replay_repeats_the_drain_of_a_maintenance_window() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let _e1 = apply_shop(sandbox, "name: web", "");
    ends(sandbox, "maintenance add racks --match pool=eu --effect drain --for 1h --reason r", 0);
    until(sandbox, "service get shop", "answer pool us (e2)");
    let replay = ends(sandbox, "policy replay -f site.yaml", 0);
    assert!(
        replay.matches("pool us (e2)").count() >= 2 && !replay.contains("leaves out"),
        "{replay}"
    );
}

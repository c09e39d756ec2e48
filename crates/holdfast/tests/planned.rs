//! Safeguards for planned changes, against one agent on loopback.

use crate::regions::{ends, until};
use crate::sandbox::{Agent, Sandbox};

const MANIFESTS: &str = r#"
apiVersion: holdfast/v1
kind: Zone
metadata: { name: c.test }
spec: { name_servers: [{ name: ns.elsewhere.test }] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test, ttl: 5m }
  pools:
    - { name: eu, region: eu, endpoints: [{ name: eu-1, address: "127.0.1.1:80" }] }
    - { name: us, region: us, endpoints: [{ name: us-1, address: "127.0.2.1:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: away }
spec: { services: [shop], from: eu, steps: [{ type: lower_ttl }, { type: switch }] }
"#;

const EU: &str = "127.0.1.1";
const US: &str = "127.0.2.1";

fn apply(sandbox: &Sandbox, text: &str) {
    std::fs::write(sandbox.dir.path().join("planned.yaml"), text).expect("writable");
    ends(sandbox, "apply -f planned.yaml", 0);
}

/// Starts an agent with `shop`, both of whose endpoints are up.
fn start(sandbox: &Sandbox) -> Agent {
    let agent = sandbox.start();
    apply(sandbox, MANIFESTS);
    for (name, address) in [("eu-1", EU), ("us-1", US)] {
        ends(sandbox, &format!("endpoint heartbeat shop {name} beat --once"), 0);
        until(sandbox, "endpoint list shop -o csv", &format!("{address}:80,UP"));
    }
    agent
}

#[track_caller]
fn prints(sandbox: &Sandbox, line: &str, code: i32, expected: &str) {
    let text = ends(sandbox, line, code);
    assert!(text.contains(expected), "{line} does not print {expected:?}:\n{text}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_plan_lowers_the_ttl_until_its_run_ends() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    prints(sandbox, "plan run away --dry-run", 0, "lower the TTL, and wait for the old one of 5m");
    ends(sandbox, "plan run away --reason move", 0);
    until(sandbox, "explain shop", "TTL 5s (configured: 300s)");
    prints(sandbox, "explain shop", 0, "run 1");
    prints(sandbox, "status", 0, "TTL lowered by plan away");
    prints(sandbox, "dns answer shop.c.test", 0, EU);
    ends(sandbox, "plan abort 1 --reason later", 0);
    until(sandbox, "dns answer shop.c.test", "300");
}

#[test]
fn a_window_pauses_automation_but_not_operators() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    ends(sandbox, "maintenance add racks --match region=eu --effect pause --for 1h --reason r", 0);
    prints(sandbox, "explain shop", 0, "racks pauses it");
    ends(sandbox, "override set shop --pin us --for 1h --reason r", 0);
    until(sandbox, "dns answer shop.c.test", US);
    ends(sandbox, "maintenance end racks", 0);
    assert!(!ends(sandbox, "explain shop", 0).contains("racks pauses it"));
}

#[test]
fn switches_change_together_or_not_at_all() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    for (name, enabled) in [("a", false), ("b", true)] {
        let body = format!("metadata: {{ name: {name} }}\nspec: {{ enabled: {enabled} }}");
        apply(sandbox, &format!("apiVersion: holdfast/v1\nkind: Switch\n{body}"));
    }
    prints(sandbox, "switch set a=on b=maybe --reason r", 64, "NAME=on or NAME=off");
    prints(sandbox, "switch set a=on typo=off --reason r", 1, "switch typo does not exist");
    prints(sandbox, "get switch a", 0, "false");
    prints(sandbox, "switch set a=on b=off --reason r", 0, "switch a is on, switch b is off");
    prints(sandbox, "get switch a", 0, "true");
    prints(sandbox, "get switch b", 0, "false");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_traffic_freeze_refuses_planned_moves_until_it_is_waived() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    ends(sandbox, "freeze add peak --traffic --for 1h --reason sale --ask bob", 0);
    prints(sandbox, "freeze list", 0, "low, traffic");
    for line in ["plan run away", "region evacuate eu", "failover shop --to us", "drain shop eu"] {
        prints(sandbox, &format!("{line} --reason r"), 3, "holdfast freeze waive peak");
        prints(sandbox, &format!("{line} --reason r --dry-run"), 3, "holdfast freeze waive peak");
    }
    prints(sandbox, "dns answer shop.c.test", 0, EU);
    ends(sandbox, "ca issue user bob", 0);
    ends(sandbox, "freeze waive peak --for 1h --cert bob.pem --key bob.key", 0);
    ends(sandbox, "failover shop --to us --reason r", 0);
    until(sandbox, "dns answer shop.c.test", US);
}

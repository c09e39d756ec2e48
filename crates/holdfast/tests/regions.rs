//! Commands in a cluster whose one agent also runs the group of its region.

use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::sandbox::{Agent, Sandbox};

/// A zone with a service, and a plan that waits for an approval.
const SITE: &str = r#"
apiVersion: holdfast/v1
kind: Zone
metadata: { name: NAME.test }
spec: { name_servers: [{ name: ns.elsewhere.test }] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: NAME }
spec:
  dns: { name: www.NAME.test }
  pools:
    - { name: one, region: NAME, endpoints: [{ name: e1, address: "127.0.1.1:80" }] }
    - { name: two, endpoints: [{ name: e2, address: "127.0.2.1:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: NAME-away }
spec: { services: [NAME], to: two, steps: [{ type: approval }, { type: switch }] }
"#;

/// Runs a command that must end with this code, and returns all that it prints.
pub(crate) fn ends(sandbox: &Sandbox, line: &str, code: i32) -> String {
    let done = sandbox.run(&format!("--yes {line}"));
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert_eq!(done.status.code(), Some(code), "{line}: {text}");
    text
}

pub(crate) fn json(sandbox: &Sandbox, line: &str) -> Value {
    serde_json::from_str(&sandbox.printed(line, "json")).expect("JSON")
}

/// Repeats a command until it succeeds and prints this text.
pub(crate) fn until(sandbox: &Sandbox, line: &str, wanted: &str) {
    for _ in 0..300 {
        let done = sandbox.run(&format!("--yes {line}"));
        if done.status.success() && String::from_utf8_lossy(&done.stdout).contains(wanted) {
            return;
        }
        std::thread::park_timeout(Duration::from_millis(200));
    }
    panic!("{line} never prints {wanted:?}: {}", ends(sandbox, line, 0));
}

/// Starts a cluster with `shop` in the global group and `cart` in group `eu`.
pub(crate) fn start(sandbox: &Sandbox) -> Agent {
    let agent = sandbox.start();
    until(sandbox, "region add eu", "");
    until(sandbox, "zone move cart.test --to eu", "");
    for name in ["shop", "cart"] {
        let file = sandbox.dir.path().join("site.yaml");
        std::fs::write(file, SITE.replace("NAME", name)).expect("writable");
        until(sandbox, "apply -f site.yaml", "");
    }
    agent
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_id_never_reaches_another_group() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let started = ends(sandbox, "plan run cart-away --reason r", 0);
    assert!(started.contains("holdfast --in eu plan approve 1"), "{started}");
    assert_eq!(json(sandbox, "plan status 1")["run"]["plan"], "cart-away");
    let started = ends(sandbox, "plan run shop-away --reason r", 0);
    assert!(started.contains("holdfast --in global plan approve 1"), "{started}");
    assert!(ends(sandbox, "plan approve 1", 3).contains("AMBIGUOUS"));
    assert_eq!(json(sandbox, "plan status")["runs"][1]["in"], "eu");
    ends(sandbox, "--in eu plan approve 1", 0);
    assert_eq!(json(sandbox, "plan status shop-away")["run"]["state"], "waiting");
    assert_ne!(json(sandbox, "plan status cart-away")["run"]["state"], "waiting");
    for (begin, end) in [
        ("incident open slow --service cart", "incident close ID done"),
        ("change begin release --service cart", "change end ID"),
        ("audit hold place --reason r --in eu", "audit hold release ID --reason r"),
    ] {
        let id = json(sandbox, begin)["id"].to_string();
        ends(sandbox, &end.replace("ID", &id), 0);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn previews_pauses_and_the_preflight_cover_a_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let window =
        "maintenance add racks --match service=cart --effect mute --for 1h --reason r --dry-run";
    assert_eq!(json(sandbox, window)["covers"][0], "cart (e1, e2)");
    ends(sandbox, "pause --region cart --for 1h --reason r", 0);
    ends(sandbox, "resume --region cart", 0);
    for group in ["global", "eu"] {
        ends(
            sandbox,
            &format!("silence add {group} --match a=b --for 1h --comment c --in {group}"),
            0,
        );
        ends(sandbox, &format!("backup create {group}.backup --in {group}"), 0);
    }
    assert_eq!(json(sandbox, "silence list")["entries"].as_array().map(Vec::len), Some(2));
    ends(sandbox, "silence end eu", 0);
    let preflight = "upgrade preflight --sealing-key seal.key --backup global.backup";
    until(sandbox, &format!("{preflight} --backup eu.backup"), "group eu: eu.backup");
    ends(sandbox, "plan run cart-away --reason r", 0);
    ends(sandbox, "freeze add peak --for 1h --reason r --ask ops --in eu", 0);
    let stopped = ends(sandbox, preflight, 3);
    for check in ["backup", "freezes", "runs"] {
        assert!(stopped.contains(&format!("{check}: group eu: ")), "{stopped}");
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_global_legal_hold_keeps_the_records_of_a_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let pin = |reason: &str| {
        ends(sandbox, &format!("override set cart --pin two --for 1h --reason {reason}"), 0);
        until(sandbox, "audit search --service cart", reason);
    };
    pin("evidence");
    let hold = json(sandbox, "audit hold place --service cart --until 0s --reason case");
    assert!(hold["in"].is_null(), "{hold}");
    pin("later");
    ends(sandbox, "audit retention set audit=1s --below-floor --reason r --in eu", 0);
    until(sandbox, "audit search --kind audit.pruned --in eu -o csv", "audit.pruned");
    assert!(ends(sandbox, "audit search --service cart", 0).contains("evidence"));
    let due = json(sandbox, "audit retention set audit=1s --dry-run --in eu");
    assert!(due["classes"][0]["held"].as_u64() > Some(0), "{due}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn events_quotas_and_evacuations_hide_no_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    ends(sandbox, "override set cart --pin two --for 1h --reason racks", 0);
    until(sandbox, "events --kind override.set", "racks");
    assert!(!sandbox.printed("events --kind override.set", "json").contains("racks"));

    let quota = "apiVersion: holdfast/v1\nkind: Quota\nmetadata: { name: default }\nspec: { services: 5 }\n";
    std::fs::write(sandbox.dir.path().join("quota.yaml"), quota).expect("writable");
    ends(sandbox, "apply -f quota.yaml", 0);
    until(sandbox, "list quotas --in eu", "default");
    let quotas = json(sandbox, "list quotas");
    assert_eq!(quotas["entries"][1]["in"], "eu", "{quotas}");
    assert_eq!(quotas["entries"][1]["usage"]["services"], 1, "{quotas}");

    let text = ends(sandbox, "region evacuate cart --reason flood", 0);
    assert!(text.contains("group eu\nrun 1 of evacuate"), "{text}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_backup_is_restored_into_a_region_that_was_added_again() {
    let sandbox = &Sandbox::prepared();
    let lost = start(sandbox);
    ends(sandbox, "backup create eu.backup --in eu", 0);
    drop(lost);
    std::fs::remove_dir_all(sandbox.dir.path().join("data")).expect("removable");
    let _agent = sandbox.start();
    for verb in ["add", "remove", "add"] {
        until(sandbox, &format!("region {verb} eu"), "");
    }
    let restore = "cluster restore eu.backup --sealing-key seal.key";
    assert!(ends(sandbox, restore, 3).contains("--in eu"));
    until(sandbox, &format!("{restore} --in eu"), "");
    until(sandbox, "dns answer www.cart.test", "127.0.1.1");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn doctor_reports_the_outage_and_the_missing_setup_of_a_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let silent = SITE.replace("NAME", "cart").replace("ttl: 1h", "ttl: 1s");
    std::fs::write(sandbox.dir.path().join("site.yaml"), silent).expect("writable");
    ends(sandbox, "apply -f site.yaml", 0);
    for endpoint in ["e1", "e2"] {
        until(sandbox, &format!("endpoint heartbeat cart {endpoint} beat --once"), "accepted");
    }
    until(sandbox, "alert list", "ServiceDown/cart");
    let report = json(sandbox, "doctor --quick");
    let findings = report["findings"].as_array().expect("a list");
    for (text, result) in
        [("firing: ", "bad"), ("no receiver", "warning"), ("no backup", "warning")]
    {
        let has_text = |it: &&Value| it["finding"].as_str().is_some_and(|it| it.contains(text));
        let found = findings.iter().filter(has_text).find(|it| it["in"] == "eu");
        assert!(found.is_some_and(|it| it["result"] == result), "{text}: {report:#}");
    }
}

#[test]
fn an_explained_route_names_the_groups_whose_silences_it_lacks() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let text = ends(sandbox, "alert route --explain service=cart", 0);
    assert!(text.contains("(eu), add --in GROUP"), "{text}");
}

/// Runs a command on a pseudo-terminal of `script`, types a line, and returns the screen.
fn on_terminal(sandbox: &Sandbox, line: &str, typed: &str) -> String {
    let mut script = std::process::Command::new("script");
    script.args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"]);
    script.env("PROGRAM", env!("CARGO_BIN_EXE_holdfast")).env("SHELL", "/bin/sh");
    script.env("HOLDFAST_CONTEXT", "context.toml").current_dir(sandbox.dir.path());
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut keyboard = child.stdin.take().expect("it is piped");
    writeln!(keyboard, "{typed}").expect("it reads");
    String::from_utf8_lossy(&child.wait_with_output().expect("it ends").stdout).into_owned()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_terminal_is_asked_before_a_dead_pool_is_pinned() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    fail_cart(sandbox);
    let pin = "override set cart --pin one --for 1h --reason r";
    for (typed, is_pinned) in [("no", false), ("yes", true)] {
        let screen = on_terminal(sandbox, pin, typed);
        assert!(screen.contains("to pool one, which is down? type yes"), "{screen}");
        assert_eq!(ends(sandbox, "override list", 0).contains("pin one"), is_pinned, "{screen}");
    }
    assert!(sandbox.run(pin).status.success(), "a script is not asked");
}

/// Lets the heartbeats of `cart` expire.
fn fail_cart(sandbox: &Sandbox) {
    let site = SITE.replace("NAME", "cart").replace("ttl: 1h", "ttl: 3s");
    std::fs::write(sandbox.dir.path().join("site.yaml"), site).expect("writable");
    ends(sandbox, "apply -f site.yaml", 0);
    ends(sandbox, "endpoint heartbeat cart e1 beat --once", 0);
    until(sandbox, "explain cart -o wide", "endpoint e1 is down");
}

/// A route to a receiver that the agent may not reach.
const ROUTE: &str = "
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: chat }
spec: { type: teams, url: 'https://127.0.0.1:1/chat' }
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: main }
spec: { receiver: chat, group_wait: 0s, matchers: [alertname=ServiceDown] }
";

#[test]
#[ignore = "slow; .ci/long runs it"]
fn removing_a_region_names_the_incidents_that_stay_open() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    std::fs::write(sandbox.dir.path().join("route.yaml"), ROUTE).expect("writable");
    ends(sandbox, "apply -f route.yaml", 0);
    fail_cart(sandbox);
    ends(sandbox, "delete plan cart-away", 0);
    until(sandbox, "alert show ServiceDown/cart", "chat");
    let text = ends(sandbox, "region remove eu", 0);
    assert!(text.contains("has not resolved ServiceDown/cart, which"), "{text}");
}

#[test]
fn an_export_reaches_a_region_behind_silent_agents() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let silent = [(); 5].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let path = sandbox.dir.path().join("context.toml");
    let mut context: toml::Table =
        std::fs::read_to_string(&path).expect("it exists").parse().expect("TOML");
    let endpoints = context["endpoints"].as_array_mut().expect("a list");
    for listener in &silent {
        endpoints.insert(0, listener.local_addr().expect("bound").to_string().into());
    }
    std::fs::write(path, context.to_string()).expect("writable");
    assert!(ends(sandbox, "export", 0).contains("www.cart.test"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn doctor_asks_for_a_receiver_and_for_anchors_once_they_can_matter() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    until(sandbox, "region add eu --zone eu.test", "");
    let zone = "{ apiVersion: holdfast/v1, kind: Zone, metadata: { name: eu.test }, spec: {} }";
    let records = zone.replace("{}", "{ records: [{ name: mail, type: A, data: 192.0.2.1 }] }");
    let unplaced = SITE.replace("NAME", "eu");
    let placed = unplaced.replace("name: two,", "name: two, region: eu,");
    for (manifest, expected) in [
        (zone, [false, false]),
        (records.as_str(), [true, false]),
        (unplaced.as_str(), [true, true]),
        (placed.as_str(), [true, false]),
    ] {
        std::fs::write(sandbox.dir.path().join("site.yaml"), manifest).expect("writable");
        ends(sandbox, "apply -f site.yaml", 0);
        let found = json(sandbox, "doctor --quick --in eu").to_string();
        assert_eq!(
            ["pages no one", "probe.anchors"].map(|it| found.contains(it)),
            expected,
            "{found}"
        );
    }
}

//! `explain` and `check run --from`, against an agent and small servers on loopback.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use holdfast_types::Timestamp;

use crate::regions::{ends, json, until};
use crate::sandbox::{Agent, Sandbox, free, listen};

const SITE: &str = r#"
apiVersion: holdfast/v1
kind: Zone
metadata: { name: c.test }
spec:
  name_servers: [{ name: ns.elsewhere.test }]
  records:
    - { name: www, type: CNAME, data: shop.c.test. }
    - { name: "*.any", type: CNAME, data: www.c.test. }
    - { name: out, type: CNAME, data: elsewhere.test. }
    - { name: far, type: CNAME, data: www.cart.test. }
    - { name: mail, type: A, data: 192.0.2.25 }
    - { name: mail, type: TXT, data: hello }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test, ttl: 5s }
  pools:
    - { name: eu, endpoints: [{ name: e1, address: "{e1}" }] }
    - { name: us, endpoints: [{ name: e2, address: "{e2}" }] }
  checks: [{ name: web, type: http, path: /, interval: 1s, timeout: 900ms, rise: 1, fall: 1 }]
  failover: { mode: enforce }
"#;

/// A service of one endpoint, with the name `www.NAME.test`.
const SMALL: &str = r#"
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
  pools: [{ name: one, endpoints: [{ name: e1, address: "ADDRESS" }] }]
  checks: [CHECK]
"#;

const SECRET: &str = "opensesame";

/// Serves HTTP with a status that can be changed. The body is the request.
pub(crate) fn server() -> (SocketAddr, Arc<AtomicU16>) {
    let (listener, address) = listen();
    let status = Arc::new(AtomicU16::new(200));
    let current = status.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 2048];
            let length = stream.read(&mut request).unwrap_or_default();
            let status = current.load(Ordering::Relaxed);
            let head = format!(
                "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n"
            );
            // The prober may have given up.
            let _ = stream.write_all(&[head.as_bytes(), &request[..length]].concat());
        }
    });
    (address, status)
}

/// Starts an agent that may probe loopback.
pub(crate) fn start(sandbox: &Sandbox) -> Agent {
    let file = sandbox.dir.path().join("a1.toml");
    let config = std::fs::read_to_string(&file).expect("readable");
    std::fs::write(file, config + "[probe]\nallow_loopback = true\n").expect("writable");
    sandbox.start()
}

pub(crate) fn apply(sandbox: &Sandbox, manifest: &str) {
    std::fs::write(sandbox.dir.path().join("site.yaml"), manifest).expect("writable");
    until(sandbox, "apply -f site.yaml", "");
}

fn apply_small(sandbox: &Sandbox, name: &str, address: SocketAddr, check: &str) {
    let manifest = SMALL.replace("NAME", name).replace("ADDRESS", &address.to_string());
    apply(sandbox, &manifest.replace("CHECK", check));
}

/// Applies `shop`, waits until it is up, and returns the status of e1.
fn apply_shop(sandbox: &Sandbox) -> Arc<AtomicU16> {
    let [(e1, status), (e2, _)] = [server(), server()];
    apply(sandbox, &SITE.replace("{e1}", &e1.to_string()).replace("{e2}", &e2.to_string()));
    until(sandbox, "explain shop", "shop is UP: 2 of 2 endpoints up");
    status
}

fn now(sandbox: &Sandbox) -> Timestamp {
    let now = Timestamp(json(sandbox, "explain shop")["at_ms"].as_u64().expect("a time"));
    std::thread::park_timeout(Duration::from_millis(50));
    now
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(words.contains(part), "{part:?} is not in\n{text}");
    }
}

#[test]
fn a_failover_is_explained_briefly_now_and_later() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let status = apply_shop(sandbox);
    assert!(!sandbox.printed("explain shop", "wide").contains("-o wide"));
    let healthy = now(sandbox);
    status.store(503, Ordering::Relaxed);
    until(sandbox, "explain shop", "last failover: pool eu (e1) to pool us (e2)");
    let text = ends(sandbox, "service explain shop", 0);
    assert!(text.starts_with("shop is DEGRADED: endpoint e1 is down (status 503"), "{text}");
    assert!(text.lines().count() <= 5 + 3, "{text}");
    let next = "next: holdfast check run shop web e1 --from a1 --debug";
    let failover = ": e1 failed check web (status 503";
    assert_has(
        &text,
        &["(pool us), TTL 5s", failover, next, "DOWN no 1/1 status 503", "UP yes 1/1 -"],
    );
    assert_has(&sandbox.printed("explain shop", "wide"), &["shop is DEGRADED", "rule=quorum"]);
    let data = json(sandbox, "explain shop");
    assert_eq!(data["reason"]["rule"], "selection");
    assert_eq!(data["summary"]["endpoints"][1]["in_dns"], true);

    let failed = now(sandbox);
    ends(sandbox, "override set shop --pin eu --for 1h --reason trial", 0);
    until(sandbox, "explain shop", "pins pool eu (ada: trial)");
    assert_has(&ends(sandbox, "explain shop", 0), &["shop is DOWN", "note:", "override clear"]);
    let pinned = now(sandbox);
    ends(sandbox, "service delete shop", 0);

    let at = |time: Timestamp| ends(sandbox, &format!("explain shop --at {time}"), 0);
    assert_has(&at(healthy), &["shop was UP: 2 of 2", "(pool eu), TTL 5s", "last failover: none"]);
    assert_has(&at(failed), &["was DEGRADED: endpoint e1 was down", "(pool us)", failover]);
    assert_has(&at(pinned), &["shop was DOWN", "note: override pin eu by ada (trial)"]);
    assert_has(&ends(sandbox, "explain shop --at 0s", 1), &["did not exist", "deleted at"]);
    assert_has(&ends(sandbox, "explain shop --at 1h", 1), &["did not exist"]);
    assert_has(&ends(sandbox, "explain shop --at 2999-01-01", 64), &["in the future"]);
}

#[test]
fn status_and_explain_name_the_window_that_moved_traffic() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    apply_shop(sandbox);
    until(sandbox, "explain shop", "automatic failover: ready (standby: us)");
    ends(sandbox, "maintenance add rack --match pool=eu --effect drain --for 1h --reason work", 0);
    until(sandbox, "status shop", "because maintenance rack drains endpoint e1 (ada: work)");
    ends(sandbox, "maintenance end rack", 0);
    until(sandbox, "explain shop", "maintenance rack (ada: work) ended");
    let last_move = &json(sandbox, "explain shop")["service_summary"]["last_move"];
    assert_eq!(last_move["by"]["source"], "maintenance");
    assert_eq!(last_move["ended"], true);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn status_lists_an_evacuation_and_the_services_that_cannot_leave() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let [(eu, _), (us, _)] = [server(), server()];
    // Pool eu gets the region of the agent.
    let options = format!("--external --check http --interval 1s --pool eu={eu}");
    until(sandbox, &format!("service create both {options} --pool us@us={us}"), "");
    until(sandbox, "status both", "automatic failover is ready");
    ends(sandbox, "region evacuate eu --reason flood --wait", 0);
    ends(sandbox, &format!("service create lone {options}"), 0);
    until(sandbox, "status lone", "unmet, because the service has no other endpoint");
    let expected = [
        "region eu is EVACUATED",
        "by ada: flood; it still serves 1 service",
        "evacuation of eu (unmet)",
    ];
    assert_has(&ends(sandbox, "status", 0), &expected);
    let placement = &json(sandbox, "status both")["services"][0]["placement"];
    assert_eq!(placement["plan"], "evacuate");
    assert_eq!(placement["layout"]["drained"][0], "eu");
    assert_eq!(placement["reached"], true);

    ends(sandbox, "region return eu --reason dry --wait", 0);
    assert!(!ends(sandbox, "status", 0).to_lowercase().contains("evacuat"));
    assert!(json(sandbox, "status both")["services"][0]["placement"].is_null());
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_dns_name_leads_to_its_service_in_any_group() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    until(sandbox, "region add eu", "");
    until(sandbox, "zone move cart.test --to eu", "");
    apply_small(sandbox, "cart", free(), "{ name: tcp, type: tcp, interval: 1s, timeout: 900ms }");
    apply_shop(sandbox);
    until(sandbox, "explain www.cart.test", "endpoint e1 is down (connection refused)");
    for (line, code, said) in [
        ("SHOP.c.Test.", 0, "shop is UP"),
        ("www.c.test", 0, "dns: www.c.test is a CNAME for shop.c.test; shop.c.test answers"),
        ("far.c.test", 0, "cart is DOWN"),
        ("a.any.c.test", 0, "shop is UP"),
        ("www.cart.test --at 0s", 0, "cart was DOWN"),
        ("out.c.test", 0, "CNAME"),
        ("mail.c.test", 0, "not a service"),
        ("mail.c.test", 0, "192.0.2.25"),
        ("mail.c.test", 0, "hello"),
        ("mail.c.test --at 1m", 1, "no failover history"),
        ("nope.c.test", 1, "does not exist in zone c.test"),
        ("www.other.test", 1, "is in no zone"),
        ("nope", 1, "service nope does not exist"),
    ] {
        assert_has(&ends(sandbox, &format!("explain {line}"), code), &[said]);
    }
    assert_has(&ends(sandbox, "check run cart --from a1", 0), &["FAIL", "connect refused"]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_agent_probes_on_request_without_revealing_secrets_or_changing_health() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let (address, status) = server();
    let web = format!(
        "{{ name: web, type: http, path: /, interval: 1h, rise: 1, fall: 1, \
         headers: {{ Authorization: {SECRET} }}, expect: {{ body_matches: 'ope[n]s.same' }} }}"
    );
    apply_small(sandbox, "cart", address, &web);
    until(sandbox, "explain cart", "cart is UP");
    assert_has(&ends(sandbox, "check run cart web", 1), &["is sealed", "--from AGENT"]);
    let passed = ends(sandbox, "check run cart web --from a1 --debug --exit-code", 0);
    assert_has(&passed, &["PASS", "from a1", "connect", "withheld"]);
    assert!(!passed.contains(SECRET), "{passed}");
    until(sandbox, "check run cart web --from a1 --debug", "last verdict: #");
    let debug = ends(sandbox, "check run cart web --from a1 --debug", 0);
    assert_has(&debug, &["by check web", "[index ", ": up since"]);
    status.store(503, Ordering::Relaxed);
    assert_has(&ends(sandbox, "check run cart web --from a1 --exit-code", 2), &["status 503"]);
    assert_has(&ends(sandbox, "explain cart", 0), &["cart is UP", "UP yes 1/1 -"]);
    assert_has(&ends(sandbox, "check run cart web --from a9", 1), &["no agent a9", "one of: a1"]);
    ends(sandbox, "check run cart web --from a1 --file site.yaml", 64);

    apply_small(sandbox, "echo", server().0, &web.replace("ope[n]s.same", "absent"));
    let failed = ends(sandbox, "check run echo web --from a1 --debug -o json", 0);
    assert!(failed.contains("assert content: details are withheld"), "{failed}");
    assert!(!failed.contains(SECRET), "{failed}");
}

#[test]
fn a_check_that_the_probe_policy_denies_is_explained_and_not_run() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    let (listener, address) = listen();
    listener.set_nonblocking(true).expect("it can be set");
    apply_small(sandbox, "cart", address, "{ name: tcp, type: tcp, interval: 1s, timeout: 900ms }");
    until(sandbox, "explain cart", "cannot probe (denied)");
    assert_has(&ends(sandbox, "explain cart", 0), &["cart is UNKNOWN", "note:", "[probe]"]);
    assert_has(&ends(sandbox, "check run cart tcp --from a1", 0), &["ABSTAIN", "denied"]);
    assert!(listener.accept().is_err(), "nothing has connected");
}

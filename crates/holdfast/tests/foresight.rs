//! Gaps are found and changes are tried on what really happened: the binary is asked, with an agent of its own on loopback.

use std::time::Duration;

use serde_json::Value;

use crate::sandbox::Sandbox;
use crate::support_bundle::bundle;

/// Rounds of heartbeats until the failover, with pauses between them.
const ROUNDS: u32 = 300;
const PAUSE: Duration = Duration::from_millis(100);

/// Its endpoints report by themselves.
const CART: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: cart }
spec:
  tier: 1
  dns: { name: cart.c.test }
  pools:
    - { name: eu, region: eu, endpoints: [{ name: e1, address: "{http}" }] }
    - { name: us, region: us, endpoints: [{ name: e2, address: "127.0.0.2:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: 5s }]
  objectives: { rto: 60s }
  failover: { mode: enforce }
"#;

fn write(sandbox: &Sandbox, file: &str, text: &str) {
    let text = text.replace("{http}", &sandbox.http.to_string());
    std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
}

fn data(sandbox: &Sandbox, line: &str) -> Value {
    serde_json::from_str(&sandbox.printed(line, "json")).expect("it is JSON")
}

/// The exit code, and all that a command says.
fn said(sandbox: &Sandbox, line: &str) -> (Option<i32>, String) {
    let done = sandbox.run(line);
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
}

fn gaps_of_cart(sandbox: &Sandbox) -> Vec<Value> {
    let gaps = data(sandbox, "coverage --tier 1")["gaps"].take();
    gaps.as_array().expect("a list").iter().map(|gap| gap["gap"].clone()).collect()
}

/// Endpoint e1 reports once, and e2 until it has taken over.
fn fail_over(sandbox: &Sandbox) {
    sandbox.printed("endpoint heartbeat cart e1 beat --once", "table");
    let has_moved = (0..ROUNDS).any(|_| {
        std::thread::park_timeout(PAUSE);
        sandbox.printed("endpoint heartbeat cart e2 beat --once", "table");
        sandbox.printed("service get cart", "table").contains("answer pool us (e2)")
    });
    assert!(has_moved, "{}", sandbox.printed("explain cart", "table"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_failover_closes_the_gap_of_a_drill_and_is_replayed_against_a_change() {
    let sandbox = Sandbox::prepared();
    let _agent = sandbox.start();
    write(&sandbox, "cart.yaml", CART);
    sandbox.printed("apply -f all.yaml cart.yaml", "table");

    write(&sandbox, "slow.yaml", &CART.replace("cart.c.test }", "cart.c.test, ttl: 300s }"));
    let (code, text) = said(&sandbox, "apply -f slow.yaml");
    assert!(code == Some(1) && text.contains("60s cannot be reached: detection 5s + "), "{text}");

    assert_eq!(gaps_of_cart(&sandbox), ["owner", "runbook", "objective", "drill"]);
    fail_over(&sandbox);
    assert_eq!(gaps_of_cart(&sandbox), ["owner", "runbook", "objective"]);
    assert_eq!(said(&sandbox, "coverage --tier 1 --fail-under 50").0, Some(0));
    assert_eq!(said(&sandbox, "coverage --tier 1 --fail-under 51").0, Some(1));
    assert!(said(&sandbox, "doctor").1.contains("owner (cart and 1 more)"));

    let (code, text) = said(&sandbox, "policy replay -f cart.yaml --exit-code");
    assert!(code == Some(0) && text.contains("the replay matches the actual history"), "{text}");
    // On a slow machine e2 has fallen silent by now, and its row widens the columns.
    let words: Vec<&str> = text.split_whitespace().collect();
    assert!(words.join(" ").contains("failure pool us (e2) pool us (e2)"), "{text}");
    let (_, text) = said(&sandbox, "policy replay -f cart.yaml --lose us");
    let loss =
        "without region us (1 endpoint, 0 observers): after an hour, clients are STILL SENT THERE";
    assert!(text.contains(loss), "nothing else is up: {text}");
    write(&sandbox, "shy.yaml", &CART.replace("enforce", "observe").replace("5s", "9s"));
    sandbox.printed("audit export --out log.jsonl", "json");
    let line = "policy replay -f shy.yaml --audit log.jsonl --before cart.yaml --exit-code";
    let (code, text) = said(&sandbox, line);
    assert!(code == Some(2) && text.contains("blocked: it is in observe mode"), "{text}");
    assert!(text.contains("NOT EVALUATED: individual probes are not recorded"), "{text}");
    assert_eq!(said(&sandbox, line).1, text, "a replay is deterministic");
    opinions_come_from_the_agent(&sandbox);
    mistyped_names_are_refused(&sandbox);
    the_bundle_of_an_incident_is_replayed(&sandbox);
}

fn the_bundle_of_an_incident_is_replayed(sandbox: &Sandbox) {
    assert_eq!(said(sandbox, "support-bundle b.tar.gz --incident 999999").0, Some(1));
    let id = data(sandbox, "incident open outage --service cart")["id"].take();
    let files = bundle(sandbox, &format!(" --incident {id}"));
    assert!(files.contains("incident.json: OK") && files.contains("audit.jsonl: OK"));
    let (code, text) =
        said(sandbox, "policy replay -f cart.yaml --audit holdfast-support/audit.jsonl");
    assert!(
        code == Some(0) && text.contains("pool us (e2)") && !text.contains("are missing"),
        "{text}"
    );
}

fn opinions_come_from_the_agent(sandbox: &Sandbox) {
    write(sandbox, "any.yaml", &format!("{CART}  quorum: {{ regions: any }}\n"));
    let (_, text) = said(sandbox, "policy replay -f any.yaml");
    assert!(text.contains("no difference") && !text.contains("NOT EVALUATED"), "{text}");
    let (_, text) = said(sandbox, "policy replay -f any.yaml --audit log.jsonl --before cart.yaml");
    assert!(text.contains("despite the change of quorum"), "{text}");
}

fn mistyped_names_are_refused(sandbox: &Sandbox) {
    for (line, refusal) in [
        ("policy replay -f cart.yaml --lose ue", "choose one of these: eu, us"),
        (
            "policy replay -f cart.yaml --since 2999-01-01T00:00:00Z",
            "after the end of the audit log",
        ),
        (
            "policy replay -f cart.yaml --audit log.jsonl --before all.yaml",
            "service cart is not in the files",
        ),
        ("coverage --namespace pya", "no service is in namespace pya"),
    ] {
        let (code, text) = said(sandbox, line);
        assert!(code != Some(0) && text.contains(refusal), "{line}: {text}");
    }
}

const WAIVED: &str = r#"---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: cart }
spec:
  service: cart
  waivers: [{ approved_by: ada, reason: hotfix, until: "2099-01-01T00:00:00Z" }]
---
apiVersion: holdfast/v1
kind: Freeze
metadata: { name: sale }
spec:
  reason: sale
  ask: ada
  start: 2099-01-01T00:00 Europe/Paris
  duration: 2d
  waivers: [{ approved_by: ada, until: "2099-01-02T00:00:00Z" }]
"#;

#[test]
fn coverage_lists_all_waivers_and_who_applied_them() {
    let sandbox = Sandbox::prepared();
    let _agent = sandbox.start();
    let annotated =
        r#"name: cart, annotations: { waiver/owner: "until 2099-01-01 by ben: new" } }"#;
    write(&sandbox, "cart.yaml", &(CART.replace("name: cart }", annotated) + WAIVED));
    sandbox.printed("apply -f all.yaml cart.yaml", "table");
    let coverage = data(&sandbox, "coverage");
    assert_eq!(coverage["waivers"][0]["accepted_by"], "ben");
    assert_eq!(coverage["waivers"][0]["applied_by"], "ada");
    assert_eq!(coverage["exceptions"][0]["reason"], "hotfix");
    assert_eq!(coverage["exceptions"][1]["name"], "sale");
}

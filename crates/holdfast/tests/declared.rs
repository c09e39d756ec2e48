//! What is exported is taken again, a run that stops says how far it came, and what does not work says what to do: the binary
//! is asked, with an agent of its own on loopback.

use serde_json::Value;

use crate::regions::until;
use crate::sandbox::{Agent, Sandbox, free};

/// Two services and a role; the second service lies in no zone.
const STOPS: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: one }
spec:
  dns: { name: one.c.test }
  pools: [{ name: eu, endpoints: [{ name: e1, address: "{http}" }] }]
  checks: [{ name: health, type: http, path: /healthz }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: two }
spec:
  dns: { name: two.nozone.test }
  pools: [{ name: eu, endpoints: [{ name: e1, address: "{http}" }] }]
  checks: [{ name: health, type: http, path: /healthz }]
---
apiVersion: holdfast/v1
kind: Role
metadata: { name: night }
spec: { allow: [read] }
"#;

/// A binding for one service, in a cluster whose users are all admins.
const LIMITED: &str = r#"
apiVersion: holdfast/v1
kind: Binding
metadata: { name: night-shift }
spec: { role: operator, subjects: [user:carla], on: [service/shop] }
"#;

/// An agent that waits to be added to the cluster.
const STRANGER: &str = r#"
[node]
name = "a2"
id = 2
region = "us"
data_dir = "data2"
[listen]
peer = "{peer}"
api = "{api}"
[cluster]
id = "c"
[tls]
cert = "a2.pem"
key = "a2.key"
ca = "ca.pem"
"#;

/// What a newcomer reads first, in this order.
const PAGES: [&str; 3] = [
    include_str!("../../../README.md"),
    include_str!("../../../docs/dns/records.md"),
    include_str!("../../../docs/guides/services.md"),
];

/// An agent with a zone and a service.
fn start() -> (Sandbox, Agent) {
    let (sandbox, agent) = start_empty();
    sandbox.printed("apply -f all.yaml", "table");
    (sandbox, agent)
}

fn start_empty() -> (Sandbox, Agent) {
    let sandbox = Sandbox::prepared();
    let agent = sandbox.start();
    (sandbox, agent)
}

fn write(sandbox: &Sandbox, file: &str, text: &str) {
    std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
}

/// The manifests that a page shows, in their order.
fn manifests(page: &str) -> impl Iterator<Item = &str> {
    let blocks = page.split("\n```").skip(1).step_by(2);
    blocks.filter_map(|block| {
        let (language, text) = block.split_once('\n')?;
        ["yaml", "yml"].contains(&language).then_some(text)
    })
}

/// One of them names a certificate authority beside it, and the sandbox has one of that name.
#[test]
fn a_cluster_takes_the_manifests_of_the_first_pages_as_they_stand() {
    let (sandbox, _agent) = start_empty();
    // The README assumes the zone that `init` creates.
    sandbox.printed("zone create example.test", "table");
    let mut count = 0;
    for manifest in PAGES.iter().flat_map(|page| manifests(page)) {
        write(&sandbox, "copied.yaml", manifest);
        let told = sandbox.printed("apply -f copied.yaml", "table");
        assert!(told.contains("applied"), "{told}: {manifest}");
        count += 1;
    }
    assert!(count >= 10, "{count} were found");
    let shop = sandbox.printed("service get shop --manifest yaml", "table");
    assert!(shop.contains("BEGIN CERTIFICATE"), "{shop}");
}

#[test]
fn what_is_printed_as_json_is_json_and_declares_the_same() {
    let (sandbox, _agent) = start();
    let ask = |line: &str| -> Value {
        serde_json::from_str(&sandbox.printed(line, "json")).expect("it prints JSON")
    };
    let exported = ask("export");
    assert_eq!(exported[1]["metadata"]["name"], "shop");
    let one = ask("service get shop --manifest json");
    assert_eq!(one, exported[1], "one manifest is no list");
    let stream = exported.as_array().expect("a list").iter().map(|one| format!("{one:#}\n"));
    for text in [exported.to_string(), one.to_string(), stream.collect()] {
        write(&sandbox, "x.json", &text);
        // It ends with 2 where anything would change.
        sandbox.printed("apply --dry-run server --exit-code -f x.json", "table");
    }
    assert_eq!(ask("audit export --out a.jsonl")["file"], "a.jsonl");
    // What has a form of its own keeps it.
    for (line, part) in [
        ("service get shop --manifest toml", "kind = \"Service\""),
        ("service get shop --manifest yaml", "kind: Service"),
        ("zone export c.test", " IN SOA "),
        ("completion bash", "_holdfast()"),
    ] {
        let text = sandbox.printed(line, "json");
        assert!(text.contains(part) && !text.starts_with('{'), "{line}: {text}");
    }
}

#[test]
fn a_refused_run_names_what_was_refused_and_never_sent() {
    let (sandbox, agent) = start();
    write(&sandbox, "stops.yaml", &STOPS.replace("{http}", &sandbox.http.to_string()));
    let told = |line: &str, exit: i32| {
        let done = sandbox.run(line);
        let text = String::from_utf8(done.stderr).expect("it prints text");
        assert_eq!(done.status.code(), Some(exit), "{line}: {text}");
        text
    };
    for (line, done) in [
        ("apply --dry-run server -f stops.yaml", "checked: service one, role night"),
        ("apply -f stops.yaml", "unsent:  service one, role night"),
        // It has no rows.
        ("apply -f stops.yaml -o csv", "unsent:  service one, role night"),
    ] {
        let text = told(line, 3);
        for part in [done, "refused: service two"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
    let (reader, closed) = std::io::pipe().expect("a pipe");
    drop(reader);
    let done = sandbox.command("apply -f stops.yaml").stdout(closed).output().expect("it starts");
    let text = String::from_utf8_lossy(&done.stderr);
    assert_eq!(done.status.code(), Some(3), "{text}");
    assert!(text.contains("refused: service two"), "{text}");
    drop(agent);
    let text = told("apply -f stops.yaml --timeout 1s", 4);
    assert!(text.contains("unsent:  service one, service two, role night"), "{text}");
}

#[test]
fn a_large_batch_with_one_refusal_changes_nothing() {
    let (sandbox, _agent) = start();
    let stops = STOPS.replace("{http}", &sandbox.http.to_string());
    let (valid, _) = stops.split_once("---").expect("it has several documents");
    let mut documents: Vec<String> =
        (0..150).map(|number| valid.replace("one", &format!("s{number}"))).collect();
    documents.push(stops);
    write(&sandbox, "large.yaml", &documents.join("---"));
    let before = sandbox.printed("export", "table");
    let text = String::from_utf8(sandbox.run("apply -f large.yaml").stderr).expect("text");
    assert!(text.contains("refused: service two"), "{text}");
    assert_eq!(sandbox.printed("export", "table"), before);
}

#[test]
fn a_secret_that_is_stored_sealed_is_compared_by_the_cluster() {
    let (sandbox, _agent) = start();
    let one = STOPS.split("---").next().expect("a service");
    let one = one.replace("{http}", &sandbox.http.to_string());
    for (file, secret) in [("same.yaml", "hunter2"), ("other.yaml", "hunter3")] {
        let header = format!("path: /healthz, headers: {{ Authorization: Bearer {secret} }}");
        write(&sandbox, file, &one.replace("path: /healthz", &header));
    }
    sandbox.printed("apply -f same.yaml", "table");
    assert!(
        sandbox.printed("service get one", "json").contains("\"sealed:"),
        "it is stored sealed"
    );
    let same = sandbox.printed("diff --exit-code -f same.yaml", "table");
    assert_eq!(same, "service one is unchanged\n");
    let other = sandbox.run("diff --exit-code -f other.yaml");
    assert_eq!(other.status.code(), Some(2));
}

#[test]
fn what_is_not_there_and_what_has_no_effect_is_told_with_the_next_step() {
    let (sandbox, _agent) = start();
    let told = |line: &str| {
        let done = sandbox.run(line);
        String::from_utf8([done.stdout, done.stderr].concat()).expect("it prints text")
    };
    write(&sandbox, "night.yaml", LIMITED);
    for (line, next) in [
        ("history service nope", "`holdfast service list`"),
        ("rollback role nope --yes", "`holdfast list role`"),
        ("diff zone nope.test --revision 7", "`holdfast zone list`"),
        ("endpoint heartbeat nope e1 beat --once", "next:    holdfast service list"),
        ("endpoint heartbeat shop e1 nope --once", "next:    holdfast service get shop"),
        (
            "apply -f night.yaml",
            "does not limit user:carla: permissions are additive, and binding people",
        ),
        ("doctor --quick", "binding people grants"),
    ] {
        let text = told(line);
        assert!(text.contains(next), "{line}: {text}");
    }
}

#[test]
fn an_agent_without_the_clusters_state_is_passed_over_and_says_what_it_lacks() {
    let (sandbox, _agent) = start();
    sandbox.printed("ca issue agent a2 --address 127.0.0.1", "table");
    let [peer, api] = [free(), free()].map(|address| address.to_string());
    write(&sandbox, "a2.toml", &STRANGER.replace("{peer}", &peer).replace("{api}", &api));
    let context = std::fs::read_to_string(sandbox.dir.path().join("context.toml")).expect("text");
    let first = format!("endpoints = [\"{api}\", ");
    write(&sandbox, "both.toml", &context.replace("endpoints = [", &first));
    let question = format!("cluster members --timeout 1s --endpoint {api}");
    let _stranger = sandbox.start_as("a2", &question);

    let beat = "endpoint heartbeat shop e1 beat --once --context both.toml";
    assert!(sandbox.printed(beat, "table").contains("accepted"));
    until(
        &sandbox,
        "audit verify --context both.toml",
        "up to date with the cluster's latest record",
    );

    let alone = sandbox.run(&format!("audit verify --endpoint {api}"));
    let told = String::from_utf8_lossy(&alone.stderr);
    assert_eq!(alone.status.code(), Some(4), "{told}");
    assert!(told.contains("audit log cannot be compared"), "{told}");
    let answer = sandbox.printed(&format!("dns answer shop.c.test --endpoint {api}"), "table");
    assert!(answer.contains("SERVFAIL") && answer.contains("nothing to answer from"), "{answer}");
}

#[test]
fn plans_that_run_each_other_are_applied_and_pruned_in_one_run() {
    let (sandbox, _agent) = start_empty();
    let plan = |name: &str, step: &str| {
        let head = format!("apiVersion: holdfast/v1\nkind: Plan\nmetadata: {{ name: {name} }}\n");
        format!("{head}spec: {{ steps: [{{ {step} }}] }}\n")
    };
    let (runs, waits) = ("type: plan, plan: child", "type: approval");
    let plans = [plan("a", runs), plan("child", waits), plan("z", runs), plan("stays", waits)];
    write(&sandbox, "plans.yaml", &plans.join("---\n"));
    sandbox.printed("apply -f plans.yaml --owner team", "table");
    write(&sandbox, "plans.yaml", &plans[3]);
    sandbox.printed("apply -f plans.yaml --owner team --prune --prune-any --yes", "table");
    let left = sandbox.printed("list plan", "table");
    assert!(left.contains("stays") && !left.contains("child"), "{left}");
}

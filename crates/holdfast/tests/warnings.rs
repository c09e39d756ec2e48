//! Warnings of the binary: about old exports, an incomplete setup, and assumptions of an import.

use crate::sandbox::{Agent, Sandbox};

/// Kind, name and content of exported resources that a new cluster refuses as they are.
const OLD_EXPORT: &str = "\
Binding people role: viewer, subjects: ['user:*']
Binding root role: admin, subjects: ['user:ada', 'user:bob']
Binding guest role: viewer, subjects: ['user:eve'], until: '2020-01-01T00:00:00Z'
Silence brief matchers: [service=shop], comment: c, until: '2020-01-01T00:00:00Z'
AlertRoute main receiver: chat, quiet: [racks]
Receiver chat type: teams, url: 'https://127.0.0.1:1/chat'
Maintenance racks matchers: [service=shop], effects: [mute], reason: r, start: '2020-01-01T00:00 UTC', duration: 1h
Freeze past reason: r, ask: ann, start: '2020-01-01T00:00 UTC', duration: 1h
Freeze sale reason: r, ask: ann, start: '2020-01-01T00:00 UTC', duration: 1h, repeat: FREQ=YEARLY, \
waivers: [{ approved_by: ann, until: '2099-01-01T00:00:00Z' }]
Slo up service: shop, target: 99.9, waivers: [{ approved_by: ann, reason: r, until: '2099-01-01T00:00:00Z' }]
Exclusion storm type: force_majeure, matchers: [service=shop], reason: r, author: ann, approved_by: ben, \
from: '2020-01-01T00:00:00Z', until: '2020-01-01T01:00:00Z'
Plan away services: [shop], steps: [{ type: switch }]
Drill once plan: away, duration: 10m, start: '2020-01-01T00:00 UTC'";

const SLOTH: &str = "
version: prometheus/v1
service: shop
slos:
  - name: up
    objective: 99.9
    sli:
      events:
        error_query: sum(rate(errors[{{.window}}]))
        total_query: sum(rate(requests[{{.window}}]))
";

fn start() -> (Sandbox, Agent) {
    let sandbox = Sandbox::prepared();
    let agent = sandbox.start();
    sandbox.printed("apply -f all.yaml", "table");
    (sandbox, agent)
}

/// Returns both outputs of a command, which may fail.
fn output(sandbox: &Sandbox, line: &str) -> String {
    let done = sandbox.run(line);
    String::from_utf8([done.stdout, done.stderr].concat()).expect("it prints text")
}

/// Applies a resource for each line.
fn apply(sandbox: &Sandbox, lines: &str) -> String {
    let document = |line: &str| {
        let (kind, rest) = line.split_once(' ').expect("a kind");
        let (name, spec) = rest.split_once(' ').expect("a name");
        format!(
            "apiVersion: holdfast/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}\n"
        )
    };
    let text = Vec::from_iter(lines.lines().map(document)).join("---\n");
    std::fs::write(sandbox.dir.path().join("lines.yaml"), text).expect("it can be written");
    output(sandbox, "apply -f lines.yaml")
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

#[test]
fn an_old_export_is_applied_without_what_has_ended_or_needs_an_approval() {
    let (sandbox, _agent) = start();
    let expected = [
        "binding guest skipped",
        "silence brief skipped",
        "maintenance racks skipped",
        "freeze past skipped",
        "main: windows that have ended are omitted",
        "sale: new waivers",
        "up: new waivers",
        "storm: its author is ada",
        "plan away applied",
        "once: its schedule is in the past",
    ];
    assert_has(&apply(&sandbox, OLD_EXPORT), &expected);
    assert!(!sandbox.printed("get freeze sale", "table").contains("approved_by"));

    sandbox.printed("ca issue user bob", "table");
    sandbox.printed("exclusion approve storm --yes --cert bob.pem --key bob.key", "table");
    assert_has(&apply(&sandbox, OLD_EXPORT), &["exclusion storm unchanged"]);
    let backdated =
        "Binding people role: viewer, subjects: ['user:*'], until: '2020-01-01T00:00:00Z'";
    assert_has(&apply(&sandbox, backdated), &["error: ", "is in the past"]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_new_cluster_takes_an_export_with_a_removed_pool_and_a_missing_key() {
    let (old, _agent) = start();
    let cart = "Service cart dns: { name: cart.c.test }, checks: [{ name: beat, type: heartbeat, ttl: 1h }], \
        pools: [{ name: eu, endpoints: [{ name: e1, address: '127.0.1.1:80' }] }]";
    for line in [
        cart,
        "Zone d.test name_servers: [{ name: ns.elsewhere.test }], transfer: { keys: [xfr] }",
        "Slo up service: cart, target: 99.9, weights: { eu: 4 }",
        "Drill stale services: [cart], fault: { pool: eu }",
        "Drill sound services: [cart], fault: { endpoints: [e1] }",
        &cart.replace("name: eu", "name: us"),
    ] {
        assert_has(&apply(&old, line), &[" applied"]);
    }
    assert_has(&output(&old, "export"), &["slo up: weights of removed", "drill stale is left out"]);
    let (new, _other) = start();
    let export = old.printed("export", "table");
    std::fs::write(new.dir.path().join("old.yaml"), export).expect("it can be written");
    let expected = ["names TSIG key xfr", "slo up applied", "drill sound applied"];
    assert_has(&output(&new, "apply -f old.yaml --yes"), &expected);
    assert_has(&new.printed("get slo up", "table"), &["us: 1"]);
}

#[test]
fn an_approved_exclusion_is_restored_without_its_approval() {
    let (sandbox, _agent) = start();
    apply(&sandbox, OLD_EXPORT.lines().find(|it| it.starts_with("Exclusion")).expect("a line"));
    for line in [
        "ca issue user bob",
        "exclusion approve storm --yes --cert bob.pem --key bob.key",
        "backup create c.backup",
        "delete exclusion storm --yes",
    ] {
        sandbox.printed(line, "table");
    }
    let restore = "restore c.backup --sealing-key seal.key --only exclusion/storm --yes";
    assert_has(&output(&sandbox, restore), &["exclusion storm applied", "exclusion approve storm"]);
    assert!(!sandbox.printed("get exclusion storm", "table").contains("approved_by"));
}

#[test]
fn doctor_warns_of_a_missing_backup_receiver_and_route() {
    let (sandbox, _agent) = start();
    let doctor = || sandbox.printed("doctor --quick", "csv");
    assert_has(&doctor(), &["backups,warning,", "receivers,warning,\"no receiver is configured"]);
    apply(&sandbox, "Receiver chat type: teams, url: 'https://127.0.0.1:1/chat'");
    assert_has(&doctor(), &["receivers,warning,\"no route has a receiver"]);
    // The receiver is unreachable, so no notification may be attempted.
    apply(&sandbox, "AlertRoute main receiver: chat, group_wait: 10m");
    assert_has(&doctor(), &["receivers,ok,"]);
}

#[test]
fn a_reason_adds_no_line_to_a_warning() {
    let (sandbox, _agent) = start();
    sandbox.printed("pause --service shop --for 1h --yes --reason work\nforged", "table");
    for line in ["status", "override list"] {
        assert_has(&output(&sandbox, line), &[r"work\nforged"]);
    }
}

#[test]
fn an_import_names_the_scrape_interval_that_it_assumes() {
    let sandbox = Sandbox::new();
    std::fs::write(sandbox.dir.path().join("sloth.yaml"), SLOTH).expect("it can be written");
    let import = "slo import sloth.yaml --prometheus https://prometheus.example.test";
    assert_has(&output(&sandbox, import), &["assume a scrape interval of 15s"]);
    let fitted = output(&sandbox, &format!("{import} --scrape 1m -o json"));
    assert_has(&fitted, &[r#""scrape": "1m""#, r#""slice": "4m""#, "* 240"]);
    assert!(!fitted.contains("assume"), "{fitted}");
}

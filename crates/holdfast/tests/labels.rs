//! Labels select services, reach their alerts and routes, and survive an export.

use crate::sandbox::Sandbox;

const MANIFESTS: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata:
  name: cart
  labels: { env: prod, team: pay, version: 2 }
  annotations: { example.com/note: "first\nsecond" }
spec:
  dns: { name: cart.c.test }
  pools: [{ name: eu, endpoints: [{ name: e1, address: "192.0.2.1:80" }] }]
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: pay }
spec: { type: alertmanager, urls: ["http://127.0.0.1:9/"] }
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: pay }
spec: { matchers: [team=pay], receiver: pay }
"#;

fn save(sandbox: &Sandbox, text: &str) {
    std::fs::write(sandbox.dir.path().join("cart.yaml"), text).expect("it can be written");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn labels_select_services_and_route_their_alerts() {
    let sandbox = Sandbox::prepared();
    let _agent = sandbox.start();
    let run = |line: &str| sandbox.printed(line, "table");
    save(&sandbox, MANIFESTS);
    let applied = sandbox.run("apply -f all.yaml -f cart.yaml");
    let warnings = String::from_utf8_lossy(&applied.stderr);
    assert!(applied.status.success() && !warnings.contains("label team"), "{warnings}");
    for line in
        ["status -l env=prod,version=2", "get services -l team=~p.*", "status --match env==prod"]
    {
        let listed = run(line);
        assert!(listed.contains("\ncart") && !listed.contains("\nshop"), "{line}: {listed}");
    }
    assert!(run("service list -l env=test").contains("no service matches"));

    run("override set cart --force-down endpoint/e1 --for 1h --reason test --yes");
    assert!(sandbox.printed("get services", "wide").contains("env=prod,team=pay"));
    let alerts = run("alert list -l team=pay");
    assert!(alerts.contains("AllDown/cart") && !alerts.contains("shop"), "{alerts}");
    for selector in ["env=prod,team=pay", "env=\"prod\"", "env!=dev", "env=~pro.*", "env==prod"] {
        assert!(run(&format!("alert list -l {selector}")).contains("AllDown/cart"), "{selector}");
    }
    assert!(!run("alert list -l env=prod,team=web").contains("cart"));
    for source in ["", " -f cart.yaml"] {
        let explain = |labels: &str| run(&format!("alert route --explain {labels}{source}"));
        assert!(!explain("service=cart").contains("does not match team"), "{source}");
        assert!(explain("service=cart team=web").contains("does not match team"), "{source}");
    }
    let alert = sandbox.printed("alert show AllDown/cart", "json");
    assert!(alert.contains("\"prod\"") && alert.contains("\"team\""), "{alert}");

    save(&sandbox, &run("export"));
    run("apply --dry-run server --exit-code -f cart.yaml");
    save(&sandbox, &MANIFESTS.replace("env: prod", "env: test"));
    let diff = run("diff -f cart.yaml");
    assert!(diff.contains("metadata.labels.env"), "{diff}");
    run("apply -f cart.yaml");
    assert!(run("alert list -l env=test").contains("AllDown/cart"));
    save(&sandbox, &MANIFESTS.replace("env: prod", "env: \"a,b\""));
    run("apply -f cart.yaml");
    assert!(run("alert list --label env=a,b").contains("AllDown/cart"));
}

#[test]
fn a_reserved_or_misplaced_label_is_refused_with_its_field() {
    let sandbox = Sandbox::new();
    for (old, new, expected) in [
        ("env: prod", "namespace: other", "metadata.labels[\"namespace\"]"),
        ("{ name: pay }", "{ name: pay, labels: { env: prod } }", "valid only for services"),
    ] {
        save(&sandbox, &MANIFESTS.replace(old, new));
        let refused = sandbox.run("apply --dry-run client -f cart.yaml");
        let error = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && error.contains(expected), "{error}");
    }
}

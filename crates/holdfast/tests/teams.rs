//! The daily commands of a team with limited reads, in the global group and in a region group.

use crate::regions::{ends, json, until};
use crate::sandbox::{Agent, Sandbox};

/// What a team declares in each group.
const SITE: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: SITE, namespace: TEAM }
spec:
  dns: { name: TEAM-www.SITE.test }
  pools:
    - { name: one, endpoints: [{ name: e1, address: "127.0.1.1:80" }] }
    - { name: two, endpoints: [{ name: e2, address: "127.0.2.1:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: TEAM-SITE }
spec: { services: [TEAM/SITE], to: two, steps: [{ type: approval }, { type: switch }] }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: TEAM-SITE }
spec: { service: TEAM/SITE, target: 99 }
"#;

/// Commands about one of the team's services.
const DAILY: [&str; 19] = [
    "diff -f apples-SITE.yaml",
    "apply -f apples-SITE.yaml --dry-run server",
    "apply -f apples-SITE.yaml --owner apples-SITE --prune",
    "explain apples/SITE",
    "service get apples/SITE",
    "history service apples/SITE",
    "dns answer apples-www.SITE.test",
    "slo show apples-SITE",
    "gate check apples/SITE",
    "pause --service apples/SITE --for 1h --reason r",
    "resume --service apples/SITE",
    "silence add apples-SITE --match namespace=apples --for 1h --comment c",
    "silence end apples-SITE",
    "maintenance add apples-SITE --match namespace=apples --effect mute --for 1h --reason r",
    "maintenance show apples-SITE",
    "maintenance end apples-SITE",
    "plan run apples-SITE --reason r",
    "plan abort apples-SITE --reason r",
    "audit search --service apples/SITE",
];

fn write(sandbox: &Sandbox, file: &str, text: &str) {
    std::fs::write(sandbox.dir.path().join(file), text).expect("writable");
}

fn declare(sandbox: &Sandbox, kind: &str, name: &str, spec: &str) {
    let head = format!("apiVersion: holdfast/v1\nkind: {kind}\nmetadata: {{ name: {name} }}");
    write(sandbox, "one.yaml", &format!("{head}\nspec: {{ {spec} }}\n"));
    until(sandbox, "apply -f one.yaml", "");
}

/// Runs a command as team `apples`, and returns all that it prints.
fn apples(sandbox: &Sandbox, line: &str, code: i32) -> String {
    ends(sandbox, &format!("--context apples.toml {line}"), code)
}

/// Starts a cluster in which two teams each have `shop` in the global group and `cart` in `eu`.
pub(crate) fn start(sandbox: &Sandbox) -> Agent {
    let agent = sandbox.start();
    until(sandbox, "region add eu", "");
    until(sandbox, "zone move cart.test --to eu", "");
    declare(sandbox, "Binding", "people", "role: admin, subjects: [user:ada]");
    for zone in ["shop.test", "cart.test"] {
        declare(sandbox, "Zone", zone, "name_servers: [{ name: ns.elsewhere.test }]");
    }
    let context =
        std::fs::read_to_string(sandbox.dir.path().join("context.toml")).expect("readable");
    for team in ["plums", "apples"] {
        ends(sandbox, &format!("ca issue user {team}"), 0);
        write(sandbox, &format!("{team}.toml"), &context.replace("ada", team));
        let on = format!("[service/{team}/*, name/{team}-*, receiver/{team}-*]");
        let spec =
            format!("role: maintainer, subjects: [user:{team}], on: {on}, limit_reads: true");
        declare(sandbox, "Binding", team, &spec);
        declare(sandbox, "Quota", team, "services: 1");
        for site in ["shop", "cart"] {
            let set = format!("{team}-{site}");
            write(
                sandbox,
                &format!("{set}.yaml"),
                &SITE.replace("TEAM", team).replace("SITE", site),
            );
            ends(sandbox, &format!("--context {team}.toml apply -f {set}.yaml --owner {set}"), 0);
        }
    }
    agent
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_team_works_in_both_groups_and_sees_no_other_team() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    for site in ["shop", "cart"] {
        for line in DAILY {
            let text = apples(sandbox, &line.replace("SITE", site), 0);
            assert!(!text.contains("plums"), "{line}: {text}");
        }
        apples(sandbox, &format!("explain plums/{site}"), 5);
        apples(sandbox, &format!("override set plums/{site} --pin two --for 1h --reason r"), 5);
    }
    for line in ["status", "service list", "slo list", "plan check", "export"] {
        let text = apples(sandbox, line, 0);
        let seen = ["apples/shop", "apples/cart", "plums"].map(|name| text.contains(name));
        assert_eq!(seen, [true, true, false], "{line}: {text}");
    }
    let export =
        String::from_utf8(sandbox.run("--context apples.toml export").stdout).expect("text");
    assert!(export.contains("kind: Quota"), "{export}");
    write(sandbox, "export.yaml", &export);
    apples(sandbox, "apply -f export.yaml", 0);
    apples(sandbox, "delete quota apples", 5);
    // The right is checked before the receiver is looked up.
    assert!(apples(sandbox, "alert test-receiver apples-chat", 1).contains("NOT_FOUND"));
    apples(sandbox, "alert test-receiver plums-chat", 5);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_team_finds_its_ids_in_a_region_and_meets_a_global_freeze_there() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    ends(sandbox, "--context plums.toml plan run plums-shop --reason r", 0);
    apples(sandbox, "plan run apples-cart --reason r", 0);
    assert!(apples(sandbox, "plan status 1", 0).contains("apples-cart"));
    apples(sandbox, "plan abort 1 --reason r", 0);
    apples(sandbox, "plan abort 1 --reason r --in global", 5);
    for (begin, end) in [
        ("incident open slow --service apples/cart", "incident close ID done"),
        ("change begin release --service apples/cart", "change end ID"),
        ("override set apples/cart --pin two --for 1h --reason r", "override clear ID"),
    ] {
        let id = json(sandbox, &format!("--yes --context apples.toml {begin}"))["id"].to_string();
        apples(sandbox, &end.replace("ID", &id), 0);
    }
    let edit = SITE.replace("TEAM", "apples").replace("SITE", "cart").replace("1h", "2h");
    write(sandbox, "edit.yaml", &edit);
    ends(sandbox, "freeze add peak --for 1h --reason r --ask ops", 0);
    assert!(apples(sandbox, "apply -f edit.yaml --owner apples-cart", 3).contains("FROZEN"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_team_reads_the_rules_that_cover_it_and_exports_only_its_own() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    for (kind, rest) in [
        ("freeze", "--reason r --ask ops"),
        ("maintenance", "--effect mute --reason r"),
        ("silence", "--comment c"),
    ] {
        for rule in [
            "shops --match service=shop",
            "carts --match service=cart --in eu",
            "plums --match namespace=plums",
        ] {
            ends(sandbox, &format!("{kind} add {rule} --for 1h {rest}"), 0);
        }
        let text = apples(sandbox, &format!("{kind} list"), 0);
        let seen = ["shops", "carts", "plums"].map(|name| text.contains(name));
        assert_eq!(seen, [true, true, false], "{text}");
        apples(sandbox, &format!("{kind} end shops"), 5);
    }
    for team in ["apples", "plums"] {
        ends(sandbox, &format!("freeze waive shops --for 1h --match namespace={team}"), 0);
    }
    let text = apples(sandbox, "get freeze shops", 0);
    assert!(text.contains("apples") && !text.contains("plums"), "{text}");
    assert!(!apples(sandbox, "export", 0).contains("shops"));
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_applied_export_leaves_a_regional_freeze_in_its_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    ends(sandbox, "freeze add peak --for 1h --reason r --ask ops --in eu", 0);
    write(sandbox, "peak.yaml", &ends(sandbox, "get freeze peak --manifest yaml", 0));
    ends(sandbox, "diff -f peak.yaml --exit-code", 0);
    assert!(ends(sandbox, "apply -f peak.yaml", 0).contains("stays in group eu"));
    ends(sandbox, "get freeze peak --in global", 1);
    ends(sandbox, "apply -f peak.yaml --in global", 0);
    assert!(ends(sandbox, "freeze list", 0).contains("it inherits those of the global group"));
    // The region now has only a copy, which must not attract the document after a deletion.
    ends(sandbox, "apply -f peak.yaml --in eu", 5);
    ends(sandbox, "delete freeze peak", 0);
    ends(sandbox, "apply -f peak.yaml", 0);
    ends(sandbox, "get freeze peak --in global", 0);
    let waived = ends(sandbox, "freeze waive peak --for 1h --match service=cart", 0);
    assert!(!waived.contains("no service is called"), "{waived}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn the_dry_run_of_a_move_says_that_it_checks_no_quota() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    declare(sandbox, "Zone", "spare.test", "name_servers: [{ name: ns.elsewhere.test }]");
    let text = ends(sandbox, "zone move spare.test --to eu --dry-run", 0);
    assert!(text.contains("the quotas of group eu are checked only"), "{text}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_status_page_says_that_it_has_one_group() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox);
    let page = "apiVersion: holdfast/v1\nkind: StatusPage\nmetadata: { name: public }\n\
        spec: { title: t, url: 'https://status.test', groups: [{ name: g, components: \
        [{ name: a, service: apples/shop }, { name: b, SECOND }] }] }\n";
    for (second, code) in [("service: apples/cart", 1), ("matchers: [namespace=apples]", 0)] {
        write(sandbox, "page.yaml", &page.replace("SECOND", second));
        let text = ends(sandbox, "apply -f page.yaml", code);
        assert!(text.contains("only services of group "), "{text}");
    }
}

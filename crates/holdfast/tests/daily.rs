//! The daily commands against one agent on loopback. Heartbeats decide which endpoints are up.

mod admission;
mod evacuation;
mod guesses;

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use holdfast_testkit::process::KillOnDrop;

use crate::regions::{ends, json, until};
use crate::sandbox::{Agent, Sandbox};

const ZONE: &str = "apiVersion: holdfast/v1\nkind: Zone\nmetadata: { name: c.test }\n\
                    spec: { name_servers: [{ name: ns.elsewhere.test }] }\n";

const SERVICE: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test }
  pools:
    - { name: eu, endpoints: [{ name: eu-1, address: "127.0.1.1:80" }] }
    - { name: us, endpoints: [{ name: us-1, address: "127.0.2.1:80" }] }
    - { name: ap, endpoints: [{ name: ap-1, address: "127.0.3.1:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: TTL }]
  failover: { RULES }
"#;

const EU: &str = "127.0.1.1";
const US: &str = "127.0.2.1";
const AP: &str = "127.0.3.1";

fn apply(sandbox: &Sandbox, text: &str) {
    std::fs::write(sandbox.dir.path().join("daily.yaml"), text).expect("writable");
    until(sandbox, "apply -f daily.yaml", "");
}

fn create_shop(sandbox: &Sandbox, ttl: &str, rules: &str) {
    apply(sandbox, &format!("{ZONE}---{}", SERVICE.replace("TTL", ttl).replace("RULES", rules)));
}

fn await_health(sandbox: &Sandbox, endpoint_address: &str, health: &str) {
    let row = format!("{endpoint_address}:80,{health}");
    until(sandbox, "endpoint list shop -o csv", &row);
}

/// Marks endpoints as up for the heartbeat's TTL.
fn beat_once(sandbox: &Sandbox, endpoints: &[(&str, &str)]) {
    for (name, address) in endpoints {
        ends(sandbox, &format!("endpoint heartbeat shop {name} beat --once"), 0);
        await_health(sandbox, address, "UP");
    }
}

fn keep_up(sandbox: &Sandbox, name: &str, address: &str) -> KillOnDrop {
    let mut command =
        sandbox.command(&format!("endpoint heartbeat shop {name} beat --every 200ms"));
    let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let running = KillOnDrop(child.expect("it starts"));
    await_health(sandbox, address, "UP");
    running
}

/// Starts an agent with `shop`, all of whose endpoints are up.
fn start(sandbox: &Sandbox, rules: &str) -> Agent {
    let agent = sandbox.start();
    create_shop(sandbox, "1h", rules);
    beat_once(sandbox, &[("eu-1", EU), ("us-1", US), ("ap-1", AP)]);
    agent
}

fn resolves_to(sandbox: &Sandbox, address: &str) {
    until(sandbox, "dns answer shop.c.test", address);
    let answer = ends(sandbox, "dns answer shop.c.test", 0);
    assert_eq!([EU, US, AP].iter().filter(|one| answer.contains(**one)).count(), 1, "{answer}");
}

fn overrides(sandbox: &Sandbox) -> usize {
    json(sandbox, "status shop")["overrides"].as_array().expect("a list").len()
}

#[track_caller]
fn prints(sandbox: &Sandbox, line: &str, code: i32, expected: &[&str]) {
    let text = ends(sandbox, line, code);
    for part in expected {
        assert!(text.contains(part), "{line} does not print {part:?}:\n{text}");
    }
}

#[test]
fn failover_is_previewed_repeatable_and_undone_by_failback() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    let preview = json(sandbox, "failover shop --dry-run");
    assert_eq!(preview["dns"][0]["before"][0], format!("A {EU}"));
    assert_eq!(preview["dns"][0]["after"][0], format!("A {US}"));
    assert_eq!(overrides(sandbox), 0);

    let expected = ["from pool eu to pool us", "expires in", "undo: holdfast failback shop"];
    prints(sandbox, "failover shop --for 1h --reason upgrade", 0, &expected);
    resolves_to(sandbox, US);
    prints(sandbox, "failover shop --for 1h", 0, &["already on pool us", "expires in"]);
    assert_eq!(overrides(sandbox), 1);
    prints(sandbox, "status shop", 0, &["resolves to pool us (us-1)", "upgrade"]);
    prints(sandbox, "override list", 0, &["failover to pool/us"]);
    prints(sandbox, "explain shop", 0, &["holdfast failback shop"]);

    prints(sandbox, "failover shop --to ap", 0, &["undo: holdfast failover shop --to us"]);
    prints(sandbox, "status shop", 0, &["standby of last resort: eu, us"]);
    resolves_to(sandbox, AP);
    ends(sandbox, "failover shop --to us", 0);
    resolves_to(sandbox, US);
    prints(sandbox, "failback shop", 0, &[US, EU, "from pool us to pool eu"]);
    resolves_to(sandbox, EU);
    assert_eq!(overrides(sandbox), 0);
    assert_eq!(json(sandbox, "failback shop")["changed"], false);

    ends(sandbox, "failover shop --for 2s", 0);
    resolves_to(sandbox, EU);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_manual_failover_leaves_automatic_failover_on() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    create_shop(sandbox, "4s", "");
    let (_eu, us) = (keep_up(sandbox, "eu-1", EU), keep_up(sandbox, "us-1", US));
    prints(sandbox, "failover shop --to ap", 3, &["pool ap is not healthy", "next:"]);
    ends(sandbox, "failover shop", 0);
    resolves_to(sandbox, US);
    drop(us);
    resolves_to(sandbox, EU);
    prints(sandbox, "failover shop --to us", 3, &["stays DOWN until enough checks pass"]);
    prints(sandbox, "failover shop", 3, &["us-1 is DOWN", "holdfast explain shop"]);
    assert_eq!(overrides(sandbox), 1, "the drained pool serves because nothing else is healthy");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_failover_and_a_maintenance_drain_leave_each_other_alone() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    ends(sandbox, "failover shop --to ap", 0);
    assert_eq!(json(sandbox, "drain shop us --for 4h --reason disk")["changed"], true);
    prints(sandbox, "failover shop --to us", 3, &["pool us is drained", "undrain shop pool/us"]);
    ends(sandbox, "failback shop", 0);
    prints(sandbox, "status shop", 0, &["resolves to pool eu (eu-1)", "drained: us-1", "disk"]);
    ends(sandbox, "undrain shop us", 0);

    ends(sandbox, "failover shop --for 1h", 0);
    let expiry = |line| json(sandbox, line)["expires_at_ms"].as_u64().expect("a time");
    let drained_until = expiry("drain shop eu");
    assert!(drained_until > expiry("failover shop"), "each has its own expiry");
    prints(sandbox, "failback shop", 3, &["pool eu is drained", "holdfast undrain shop pool/eu"]);
    prints(sandbox, "undrain shop eu", 0, &["a manual failover still keeps traffic off eu-1"]);
    resolves_to(sandbox, US);
    ends(sandbox, "failback shop", 0);
    assert_eq!(overrides(sandbox), 0);

    let drained_until = expiry("drain shop eu --for 1h");
    assert!(expiry("failover shop") > drained_until, "the drain does not shorten the failover");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_second_failure_avoids_the_pool_under_maintenance() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    create_shop(sandbox, "4s", "");
    let _eu = keep_up(sandbox, "eu-1", EU);
    let (us, ap) = (keep_up(sandbox, "us-1", US), keep_up(sandbox, "ap-1", AP));
    ends(sandbox, "drain shop eu --for 4h", 0);
    ends(sandbox, "failover shop --to ap", 0);
    resolves_to(sandbox, AP);
    drop(ap);
    resolves_to(sandbox, US);
    drop(us);
    resolves_to(sandbox, EU);
}

#[test]
fn a_change_that_would_leave_an_endpoint_in_dns_for_ipv4_is_refused() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    let service = SERVICE.replace("TTL", "1h").replace("RULES", "");
    let service = service.replace(US, "[::1]").replace("127.0.3.1:80", "[::1]:81");
    apply(sandbox, &format!("{ZONE}---{service}"));
    beat_once(sandbox, &[("eu-1", EU), ("us-1", "[::1]")]);
    for line in ["drain shop eu-1", "failover shop"] {
        prints(sandbox, &format!("{line} --dry-run"), 3, &["eu-1 would stay in DNS"]);
        prints(sandbox, line, 3, &["eu-1 would stay in DNS for lack of another IPv4 endpoint"]);
        assert_eq!(overrides(sandbox), 0);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn failover_says_when_nothing_fails_over_by_itself() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    for part in ["", " --service shop"] {
        prints(sandbox, "failover shop", 0, &["automatic failover still uses"]);
        ends(sandbox, &format!("pause --for 1h --reason test{part}"), 0);
        prints(sandbox, "failover shop", 0, &["automation is paused until"]);
        ends(sandbox, &format!("resume{part}"), 0);
    }
    for mode in ["approve", "manual", "observe"] {
        create_shop(sandbox, "1h", &format!("mode: {mode}"));
        prints(sandbox, "failover shop", 0, &[&format!("failover.mode is {mode}")]);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn failback_skips_the_delay_after_an_automatic_failover() {
    for (rules, guardrail) in
        [("hold_down: 1h", "failback in "), ("failback: manual", "ready for manual failback")]
    {
        let sandbox = &Sandbox::prepared();
        let _agent = sandbox.start();
        create_shop(sandbox, "4s", rules);
        let (eu, _us) = (keep_up(sandbox, "eu-1", EU), keep_up(sandbox, "us-1", US));
        drop(eu);
        resolves_to(sandbox, US);
        prints(sandbox, "failback shop", 3, &["eu-1 is DOWN"]);
        let eu = keep_up(sandbox, "eu-1", EU);
        until(sandbox, "status shop", guardrail);
        prints(sandbox, "failback shop", 0, &["from pool us to pool eu"]);
        resolves_to(sandbox, EU);
        assert_eq!(overrides(sandbox), 0, "no pin stays behind");
        drop(eu);
        resolves_to(sandbox, US);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn failback_removes_pins_but_not_unrelated_drains_or_maintenance() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "failback: manual");
    let plan = "apiVersion: holdfast/v1\nkind: Plan\nmetadata: { name: away }\n\
                spec: { services: [shop], to: us, steps: [{ type: switch }] }\n";
    apply(sandbox, plan);
    prints(sandbox, "plan list", 0, &["away", "switch"]);
    ends(sandbox, "plan run away --reason test --wait", 0);
    resolves_to(sandbox, US);
    ends(sandbox, "drain shop ap", 0);
    prints(sandbox, "failback shop", 0, &["remove the pin of plan away"]);
    resolves_to(sandbox, EU);
    ends(sandbox, "override set shop --pin us --for 1h --reason test", 0);
    prints(sandbox, "failback shop", 0, &["pin us"]);
    resolves_to(sandbox, EU);
    assert_eq!(overrides(sandbox), 1, "ap stays drained");

    ends(
        sandbox,
        "maintenance add racks --match pool=eu --effect drain --for 1h --reason racks",
        0,
    );
    resolves_to(sandbox, US);
    prints(sandbox, "failback shop", 3, &["holdfast maintenance end racks"]);
    resolves_to(sandbox, US);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn drain_takes_bare_names_and_keeps_the_last_healthy_endpoint() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    prints(sandbox, "drain shop eu-1", 0, &[EU, US, "undo: holdfast undrain shop endpoint/eu-1"]);
    resolves_to(sandbox, US);
    prints(sandbox, "drain shop eu-1", 0, &["already drained"]);
    prints(sandbox, &format!("drain shop {EU}:80"), 0, &["already drained"]);
    prints(sandbox, &format!("drain shop {EU}:81"), 1, &["no endpoint at this address"]);
    prints(sandbox, "failback shop", 3, &["pool eu is drained", "undrain shop endpoint/eu-1"]);
    prints(sandbox, "status shop", 0, &["drained: eu-1"]);
    prints(sandbox, "explain shop", 0, &["holdfast undrain shop"]);
    prints(sandbox, "describe shop", 0, &["service shop, revision"]);
    prints(sandbox, "events --since 10m --last 1", 0, &["earlier events are not shown"]);
    assert!(!ends(sandbox, "events --since 10m --last 1000", 0).contains("not shown"));
    prints(sandbox, "drain shop ap", 0, &["No DNS answer changes"]);
    prints(sandbox, "drain shop us", 3, &["would stay in DNS"]);
    prints(sandbox, "drain shop mars", 1, &["no endpoint or pool mars", "endpoint list shop"]);
    assert_eq!(
        json(sandbox, "undrain shop eu-1 --dry-run")["dns"][0]["after"][0],
        format!("A {EU}")
    );
    ends(sandbox, "undrain shop eu-1", 0);
    resolves_to(sandbox, EU);
    ends(sandbox, "undrain shop", 0);
    assert_eq!(overrides(sandbox), 0);

    prints(sandbox, "override set shop --drain eu-1 --for 1h --reason r", 0, &["endpoint/eu-1"]);
    prints(sandbox, "override set shop --drain us --for 1h --reason r", 0, &["pool/us"]);
    resolves_to(sandbox, AP);
    ends(sandbox, "override clear --service shop", 0);
    resolves_to(sandbox, EU);
    assert_eq!(overrides(sandbox), 0);
    ends(sandbox, "override clear --service shpo", 1);
}

#[test]
fn a_service_without_an_active_pool_is_drained_instead() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    let service = SERVICE.replace("TTL", "1h").replace("failover: { RULES }", "policy: weighted");
    apply(sandbox, &format!("{ZONE}---{service}"));
    beat_once(sandbox, &[("eu-1", EU), ("us-1", US), ("ap-1", AP)]);
    prints(sandbox, "failover shop", 3, &["no active pool", "holdfast drain shop POOL"]);
    ends(sandbox, "drain shop eu", 0);
    prints(sandbox, "drain shop ap", 0, &["DNS answers us-1"]);
    prints(sandbox, "drain shop us", 3, &["would stay in DNS"]);
    let after = json(sandbox, "undrain shop")["dns"][0]["after"].clone();
    assert_eq!(after, serde_json::json!([EU, US, AP].map(|address| format!("A {address}"))));
}

#[test]
fn an_exclusive_service_gets_a_switchover() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "exclusive: { lease: 5s }");
    resolves_to(sandbox, EU);
    assert_eq!(sandbox.run("failover shop").status.code(), Some(64), "scripts need --yes");
    prints(sandbox, "failover shop --for 1h", 64, &["does not expire"]);
    let expected = ["switch the writer over to pool us", "from pool eu to pool us", "TTL of 0,"];
    prints(sandbox, "failover shop", 0, &expected);
    prints(sandbox, "status shop", 0, &["TTL 0s"]);
    prints(sandbox, "explain shop", 0, &["TTL 0s"]);
    assert_eq!(json(sandbox, "status shop")["status"]["writer"]["endpoint"], "us-1");
    assert_eq!(overrides(sandbox), 0);
    prints(sandbox, "failover shop", 0, &["already on pool us"]);
    ends(sandbox, "failback shop", 0);
    resolves_to(sandbox, EU);
    prints(sandbox, "drain shop eu-1", 0, &["switch the writer over", "&& holdfast failback shop"]);
    assert_eq!(json(sandbox, "status shop")["status"]["writer"]["endpoint"], "us-1");
}

#[test]
fn the_commands_find_a_service_in_a_region_group() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    until(sandbox, "region add eu", "");
    until(sandbox, "zone move c.test --to eu", "");
    create_shop(sandbox, "1h", "");
    beat_once(sandbox, &[("eu-1", EU), ("us-1", US)]);
    assert_eq!(json(sandbox, "get services")["services"][0]["in"], "eu");
    for (line, address) in [
        ("failover shop", US),
        ("failback shop", EU),
        ("drain shop eu", US),
        ("undrain shop eu", EU),
        ("drain 127.0.1.1", US),
        ("undrain 127.0.1.1", EU),
        ("override set shop --drain eu-1 --for 1h --reason r", US),
        ("override clear --service shop", EU),
    ] {
        ends(sandbox, line, 0);
        resolves_to(sandbox, address);
    }
    prints(sandbox, "describe service shop", 0, &["eu-1", "Recent changes", "kind: Service"]);
    let create = "service create web --dns web.c.test --pool eu=127.0.4.1:80";
    ends(sandbox, create, 0);
    prints(sandbox, create, 0, &["unchanged"]);
    assert_eq!(edit(sandbox, "web", "sed -i s/127.0.4.1/127.0.4.2/").0, Some(0));
    prints(sandbox, "--in eu endpoint list", 0, &["127.0.4.2:80"]);
}

#[test]
fn service_create_is_repeatable_and_never_overwrites() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    let create = "service create shop --dns shop.c.test --pool eu=127.0.1.1:80,127.0.1.2:80 \
                  --pool us=127.0.2.1:80 --check http:/healthz --interval 1s --ttl 2s";
    let manifest = sandbox.printed(&format!("{create} --dry-run"), "table");
    std::fs::write(sandbox.dir.path().join("shop.yaml"), manifest).expect("writable");
    std::fs::write(sandbox.dir.path().join("zone.yaml"), ZONE).expect("writable");
    ends(sandbox, "apply -f shop.yaml --dry-run", 3);
    prints(sandbox, "apply -f zone.yaml -f shop.yaml --dry-run", 0, &["shop would be created"]);
    apply(sandbox, ZONE);
    prints(sandbox, "apply -f shop.yaml --dry-run", 0, &["would be created"]);
    prints(sandbox, create, 0, &["service shop applied"]);
    ends(sandbox, "diff -f shop.yaml --exit-code", 0);
    prints(sandbox, "endpoint list", 0, &["eu-2", "127.0.1.2:80"]);
    prints(sandbox, create, 0, &["unchanged"]);
    let other = create.replace("/healthz", "/ready");
    prints(sandbox, &other, 1, &["/ready", "holdfast edit service shop"]);
    ends(sandbox, "diff -f shop.yaml --exit-code", 0);
    ends(sandbox, "service create pay/no --dns no.c.test --pool on=[::1]:443 --check https", 0);
    prints(sandbox, "get services", 0, &["shop", "pay/no"]);
    let labeled = "service create web --dns web.c.test --pool eu=127.0.4.1:80 --label team=pay";
    ends(sandbox, labeled, 0);
    prints(sandbox, "get services -l team=pay", 0, &["web.c.test"]);
    let twice = "service create x --dns x.c.test --pool a=127.0.1.1:80 --pool a=127.0.1.2:80";
    prints(sandbox, twice, 64, &["cannot create service x"]);
}

#[test]
fn service_create_shows_the_first_probe_of_each_endpoint() {
    let sandbox = &Sandbox::prepared();
    let file = sandbox.dir.path().join("a1.toml");
    let config = std::fs::read_to_string(&file).expect("readable");
    std::fs::write(file, config + "[probe]\nallow_loopback = true\n").expect("writable");
    let _agent = sandbox.start();
    apply(sandbox, ZONE);
    let pools = format!("--pool eu={} --pool us={}", sandbox.http, crate::sandbox::free());
    let expected = ["eu-1: PASS from a1", "us-1: FAIL from a1", "refused", "a TCP check passes"];
    prints(sandbox, &format!("service create shop --dns shop.c.test {pools}"), 0, &expected);
    let web = format!("service create web --dns web.c.test {pools} --check http:/missing --fast");
    prints(sandbox, &web, 0, &["eu-1: FAIL from a1", "404", "with --fast"]);
}

#[test]
fn service_create_accepts_a_service_that_it_created_before_an_upgrade() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    apply(sandbox, ZONE);
    let check = "name: http, type: http, confirm: 300ms, watch_connection: true";
    let legacy = SERVICE.replace("name: beat, type: heartbeat, ttl: TTL", check);
    apply(sandbox, &legacy.replace("RULES", ""));
    let create = format!(
        "service create shop --dns shop.c.test --check http \
         --pool eu={EU}:80 --pool us={US}:80 --pool ap={AP}:80"
    );
    prints(sandbox, &create, 0, &["unchanged", "earlier defaults"]);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn doctor_warns_of_a_failover_limit_until_outages_are_exempt() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    let pools = format!("--pool eu={EU}:80 --pool us={US}:80");
    ends(sandbox, &format!("service create web --dns web.c.test {pools}"), 0);
    ends(sandbox, "settings set --max-moves 1", 0);
    let remedy = "settings set --exempt-outages true";
    prints(sandbox, "doctor --quick", 0, &["if eu fails, 2 services must fail over", remedy]);
    ends(sandbox, remedy, 0);
    prints(sandbox, "doctor --quick", 0, &["outages are exempt"]);
}

/// Edits a service with this editor. Returns the exit code and the messages.
fn edit(sandbox: &Sandbox, service: &str, editor: &str) -> (Option<i32>, String) {
    let mut command = sandbox.command(&format!("edit service {service}"));
    command.env_remove("VISUAL").env("EDITOR", editor).env("TMPDIR", sandbox.dir.path());
    let done = command.output().expect("the binary starts");
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
}

/// Removes the files that `edit` left, and returns their contents.
fn saved_edits(sandbox: &Sandbox) -> Vec<String> {
    let files = std::fs::read_dir(sandbox.dir.path()).expect("a directory").flatten();
    let edits =
        files.filter(|file| file.file_name().to_string_lossy().starts_with("holdfast-edit-"));
    let take = |file: std::fs::DirEntry| {
        let text = std::fs::read_to_string(file.path()).expect("readable");
        std::fs::remove_file(file.path()).expect("removable");
        text
    };
    edits.map(take).collect()
}

#[test]
fn edit_checks_the_revision_and_never_loses_a_change() {
    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    let (code, text) = edit(sandbox, "shop", "true");
    assert!(code == Some(0) && text.contains("unchanged"), "{text}");
    let (code, text) = edit(sandbox, "shop", "sed -i s/127.0.3.1/127.0.3.2/");
    assert!(code == Some(0) && text.contains("127.0.3.2") && text.contains("applied"), "{text}");
    assert_eq!(edit(sandbox, "shop", "false").0, Some(1));
    assert_eq!(saved_edits(sandbox), [""; 0]);

    let binary = env!("CARGO_BIN_EXE_holdfast");
    let racing = format!(
        "'{binary}' endpoint register shop ap ap-2 127.0.3.9:80; sed -i s/127.0.3.2/127.0.3.3/"
    );
    for (editor, kept) in [
        ("sed -i s/pools:/pols:/", "pols:"),
        ("sed -i 's/name: shop$/name: cart/'", "name: cart"),
        (racing.as_str(), "127.0.3.3"),
    ] {
        let (code, text) = edit(sandbox, "shop", editor);
        assert!(code != Some(0) && text.contains("your edit is in"), "{editor}: {text}");
        assert!(saved_edits(sandbox)[0].contains(kept), "{editor}");
    }
    prints(sandbox, "endpoint list shop", 0, &["127.0.3.2:80", "127.0.3.9:80"]);
}

#[test]
fn status_watch_shows_changes_until_its_reader_leaves() {
    use std::io::{BufRead as _, BufReader};

    let sandbox = &Sandbox::prepared();
    let _agent = start(sandbox, "");
    let mut command = sandbox.command("status shop --watch --every 100ms");
    let mut watch = KillOnDrop(command.stdout(Stdio::piped()).spawn().expect("it starts"));
    let mut lines = BufReader::new(watch.0.stdout.take().expect("it is piped")).lines();
    let mut shows =
        |text: &str| lines.by_ref().take(5000).any(|line| line.expect("text").contains(text));
    assert!(shows("resolves to pool eu (eu-1)"));
    ends(sandbox, "failover shop", 0);
    assert!(shows("resolves to pool us (us-1)"));
    drop(lines);
    assert!(watch.0.wait().expect("it is ours").success());
    prints(sandbox, "status shpo --watch", 1, &["shpo"]);
}

/// Starts an agent whose `shop` has this TTL, and one of 1 s as its minimum.
fn start_with_ttl(sandbox: &Sandbox, ttl: &str) -> Agent {
    let agent = sandbox.start();
    ends(sandbox, "settings set --ttl-floor 1s", 0);
    let service = SERVICE.replace("TTL", "1h").replace("RULES", "");
    let service = service.replace("shop.c.test", &format!("shop.c.test, ttl: {ttl}, ttl_min: 1s"));
    apply(sandbox, &format!("{ZONE}---{service}"));
    beat_once(sandbox, &[("eu-1", EU), ("us-1", US), ("ap-1", AP)]);
    agent
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_cutover_moves_no_traffic_while_the_old_ttl_is_cached() {
    let sandbox = &Sandbox::prepared();
    let _agent = start_with_ttl(sandbox, "1h");
    prints(sandbox, "failover shop --lower-ttl --dry-run", 0, &["- lower the TTL, and wait"]);
    assert_eq!(overrides(sandbox), 0);
    let mut command = sandbox.command("failover shop --lower-ttl");
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut cutover = KillOnDrop(child.expect("it starts"));
    let mut notes = BufReader::new(cutover.0.stderr.take().expect("it is piped")).lines();
    assert!(notes.any(|line| line.expect("text").contains("for the old TTL to expire")));
    assert!(notes.next().expect("a note").expect("text").contains("dns ttl restore shop"));
    assert_eq!(json(sandbox, "dns ttl list")["orders"][0]["ttl_ms"], 1000);
    resolves_to(sandbox, EU);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_cutover_moves_traffic_once_the_old_ttl_has_expired() {
    let sandbox = &Sandbox::prepared();
    let _agent = start_with_ttl(sandbox, "2s");
    prints(sandbox, "failover shop --lower-ttl", 0, &["has TTL 1s", "from pool eu to pool us"]);
    resolves_to(sandbox, US);
    let lowered = json(sandbox, "dns ttl list")["orders"][0].take();
    let [from, to] = ["set_at_ms", "expires_at_ms"].map(|key| lowered[key].as_u64());
    assert!(to > from.map(|from| from + 600_000), "the TTL stays low for a failback");

    ends(sandbox, "failback shop --lower-ttl", 0);
    let listed = json(sandbox, "dns ttl list")["orders"].take();
    assert_eq!(listed.as_array().map(Vec::len), Some(1), "{listed}");
    assert_ne!(listed[0]["id"], lowered["id"]);
}

#[test]
fn apply_reports_pools_in_an_evacuated_region() {
    let sandbox = &Sandbox::prepared();
    let _agent = sandbox.start();
    let shop = SERVICE.replace("TTL", "1h").replace("RULES", "");
    let shop = shop.replace("name: eu,", "name: eu, region: eu,");
    apply(sandbox, &format!("{ZONE}---{shop}"));
    beat_once(sandbox, &[("eu-1", EU), ("us-1", US), ("ap-1", AP)]);
    ends(sandbox, "region evacuate eu --reason flood --wait", 0);
    let cart = shop.replace("shop", "cart");
    std::fs::write(sandbox.dir.path().join("cart.yaml"), cart).expect("writable");
    prints(sandbox, "apply -f cart.yaml", 0, &["pool eu is drained", "region return eu"]);
}

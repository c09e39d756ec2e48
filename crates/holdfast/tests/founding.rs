//! `init` founds a cluster once, and `init --restore` continues it on new hosts.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use holdfast_testkit::process::KillOnDrop;

use crate::sandbox::{Agent, Sandbox, free, listen};

const RESTORE: &str = "init --restore saved --keys ns1/keep-offline";

/// A host on loopback, whose files are in the directory of its name.
struct Host<'a> {
    sandbox: &'a Sandbox,
    name: &'a str,
    api: u16,
    flags: String,
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned()
}

#[track_caller]
fn refused(output: &Output, reason: &str) {
    assert!(!output.status.success() && text(output).contains(reason), "{}", text(output));
}

impl<'a> Host<'a> {
    fn new(sandbox: &'a Sandbox, name: &'a str, region: &str) -> Self {
        let api = free().port();
        let flags = format!(
            "--name {name} --region {region} --address 127.0.0.1 --peer-port {} --api-port {api} \
             --dns {} --http {} --dir {name} --data-dir {name}/data --backup-dir {name}/backups \
             --no-systemd",
            free().port(),
            free(),
            free()
        );
        Self { sandbox, name, api, flags }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.sandbox.dir.path().join(self.name).join(file)
    }

    fn configure(&self, command: &str) -> Output {
        self.sandbox.run(&format!("{command} {}", self.flags))
    }

    fn set_up(&self, command: &str) -> Agent {
        refused(&self.configure(command), "configured but not running");
        let agent = self.start();
        let done = self.configure(command);
        assert!(done.status.success(), "{}", text(&done));
        agent
    }

    fn start(&self) -> Agent {
        let mut command =
            self.sandbox.command(&format!("agent --config {}/holdfast.toml", self.name));
        let agent = KillOnDrop(command.stderr(Stdio::null()).spawn().expect("it starts"));
        self.shows("cluster status", "MEMBER");
        agent
    }

    fn run(&self, line: &str) -> Output {
        let Self { name, api, .. } = self;
        self.sandbox
            .run(&format!("{line} --yes --context {name}/context.toml --endpoint 127.0.0.1:{api}"))
    }

    #[track_caller]
    fn succeeds(&self, line: &str) {
        let done = self.run(line);
        assert!(done.status.success(), "{line}: {}", text(&done));
    }

    #[track_caller]
    fn shows(&self, line: &str, expected: &str) {
        for _ in 0..200 {
            if text(&self.run(line)).contains(expected) {
                return;
            }
            std::thread::park_timeout(Duration::from_millis(100));
        }
        panic!("{line}: {}", text(&self.run(line)));
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_wiped_first_host_waits_and_still_takes_a_backup() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let agent = ns1.set_up("init");
    ns1.shows("settings show -o csv", "exempt_outages,true");
    ns1.succeeds("apply -f all.yaml");
    ns1.succeeds("backup create all.backup");
    drop(agent);
    fs::remove_dir_all(ns1.path("data")).expect("it exists");

    let _agent = ns1.start();
    refused(&ns1.configure("init"), "has lost its data");
    let restore = "cluster restore all.backup --sealing-key ns1/seal.key";
    ns1.succeeds(&format!("{restore} --dry-run"));
    for line in ["apply -f all.yaml", "status shop --stale", "status --in eu"] {
        refused(&ns1.run(&format!("{line} --timeout 1s")), "no cluster data");
    }
    ns1.shows("cluster status", "holdfast cluster remove");
    ns1.succeeds(restore);
    ns1.succeeds("get service shop");
}

#[test]
fn a_joined_host_reaches_the_members_without_keeping_them_in_its_context() {
    let sandbox = Sandbox::new();
    let [ns1, ns2] = ["ns1", "ns2"].map(|name| Host::new(&sandbox, name, "eu"));
    let _first = ns1.set_up("init");
    refused(&ns2.configure("join --token-file ns1/join.token"), "configured but not running");

    let context = fs::read_to_string(ns2.path("context.toml")).expect("it exists");
    assert!(context.contains(&format!("endpoints = [\"127.0.0.1:{}\"]", ns2.api)), "{context}");
    let members = sandbox.run("cluster members --context ns2/context.toml");
    assert!(members.status.success() && text(&members).contains("ns1"), "{}", text(&members));

    let same_address = Host { name: "ns3", flags: ns2.flags.replace("ns2", "ns3"), ..ns2 };
    refused(&same_address.configure("join --token-file ns1/join.token"), "--cancel --name ns2");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_second_cluster_of_the_same_name_reports_the_first() {
    let sandbox = Sandbox::new();
    let [ns1, ns2] = ["ns1", "ns2"].map(|name| Host::new(&sandbox, name, "eu"));
    let first = ns1.set_up("init");
    let second = ns2.set_up("join --token-file ns1/join.token");
    drop((first, second));
    fs::remove_dir_all(ns1.path("data")).expect("it exists");
    fs::create_dir(ns1.path("data")).expect("writable");
    fs::write(ns1.path("data/bootstrap"), "").expect("writable");

    let _first = ns1.start();
    ns1.shows("cluster status", "leader");
    let _second = ns2.start();
    for host in [&ns1, &ns2] {
        host.shows("cluster status", "two clusters");
    }
    ns1.shows("doctor --quick", "two clusters");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn new_hosts_continue_a_cluster_with_its_keys_and_region_groups() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let lost = ns1.set_up("init");
    fs::create_dir(sandbox.dir.path().join("saved")).expect("writable");
    for line in [
        "backup create saved/older.backup",
        "apply -f all.yaml",
        "zone dnssec enable c.test",
        "region add eu",
        "zone move c.test --to eu",
        "backup create saved/global.backup --in global",
        "backup create saved/eu.backup --in eu",
    ] {
        ns1.succeeds(line);
    }
    let ns2 = Host::new(&sandbox, "ns2", "us");
    refused(&ns2.configure("init --restore saved"), "--keys");
    refused(&ns2.configure(RESTORE), "still runs");
    assert!(!ns2.path("ca.key").exists(), "a refusal leaves no key");
    drop(lost);

    let first = ns2.set_up(RESTORE);
    let repeated = text(&ns2.configure(RESTORE));
    for warning in ["region eu is not restored yet", "is lost: resource changes"] {
        assert!(repeated.contains(warning), "{repeated}");
    }
    let ns3 = Host::new(&sandbox, "ns3", "eu");
    let second = ns3.set_up("join --token-file ns2/join.token --restore saved");
    let old_operator = Host { api: ns3.api, ..ns1 };
    old_operator.succeeds("get service shop --in eu");
    old_operator.succeeds("apply -f more.yaml");
    old_operator.shows("cluster status --in eu", " READY ");
    old_operator.succeeds("audit verify");

    drop((first, second));
    fs::remove_dir_all(ns2.path("data")).expect("it exists");
    let _wiped = ns2.start();
    refused(&ns2.configure(RESTORE), "has lost its data");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_join_names_the_delegation_of_its_regions_zone() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let _first = ns1.set_up("init");
    ns1.succeeds("region add eu --zone eu.example.test");
    refused(&ns1.run("region add eu --zone a.eu.example.test"), "--zone outside eu.example.test");
    let join = "join --token-file ns1/join.token";
    let ns2 = Host::new(&sandbox, "ns2", "eu");
    let _second = ns2.set_up(join);
    let printed = text(&ns2.configure(join));
    assert!(printed.contains("holdfast zone name-servers eu.example.test"), "{printed}");
    assert!(!printed.contains("no quorum"), "{printed}");
    refused(&ns1.run("ca revoke --name user: --reason test"), "not the name of a certificate");
}

#[test]
fn a_restore_with_an_invalid_option_writes_nothing() {
    let sandbox = Sandbox::new();
    let host = Host::new(&sandbox, "ns4", "eu");
    let long_reason = format!("--reason {}", "x".repeat(501));
    for (option, why) in [("--pause 9999d", "1s to 30d"), (long_reason.as_str(), "500 bytes")] {
        refused(&host.configure(&format!("{RESTORE} {option}")), why);
        assert!(!host.path("").exists());
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_forced_recovery_of_the_global_group_leaves_the_region_group_running() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let _survivor = ns1.set_up("init");
    let lost = [("ns2", "us"), ("ns3", "ap")].map(|(name, region)| {
        Host::new(&sandbox, name, region).set_up("join --token-file ns1/join.token")
    });
    ns1.succeeds("region add eu");
    ns1.shows("cluster status --in eu", " READY ");
    // Each start of a group writes a new boot id there.
    let identity = || fs::read(ns1.path("data/region/raft/identity")).expect("it exists");
    let before = identity();
    drop(lost);

    ns1.shows("cluster recover --force-new-cluster --confirm holdfast", "continues alone");
    ns1.succeeds("apply -f all.yaml");
    ns1.shows("cluster status --in eu", " READY ");
    assert_eq!(identity(), before);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn no_change_is_based_on_the_state_of_an_agent_without_a_quorum() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let _survivor = ns1.set_up("init");
    let lost = [("ns2", "us"), ("ns3", "ap")].map(|(name, region)| {
        Host::new(&sandbox, name, region).set_up("join --token-file ns1/join.token")
    });
    ns1.succeeds("apply -f all.yaml");
    ns1.succeeds("zone create other.test");
    let exported = ns1.run("zone export other.test");
    fs::write(sandbox.dir.path().join("other.zone"), exported.stdout).expect("writable");
    drop(lost);
    ns1.shows("override list", "this is the local state");

    for line in [
        "override clear --service shop",
        "dns ttl restore shop",
        "drill abort 1",
        "switchover shop --reason test",
        "zone import other.zone",
        "zone name-servers other.test --follow-members",
    ] {
        // A read falls back to the local state after one second.
        let done = ns1.run(&format!("{line} --timeout 2s"));
        assert_eq!(done.status.code(), Some(4), "{line}: {}", text(&done));
        assert!(!text(&done).contains("local state"), "{line}: {}", text(&done));
    }
}

#[test]
fn doctor_reports_a_rotation_until_its_ca_is_removed() {
    let sandbox = Sandbox::new();
    let ns1 = Host::new(&sandbox, "ns1", "eu");
    let _agent = ns1.set_up("init");
    let trusted = fs::read(ns1.path("ca.pem")).expect("it exists");
    ns1.succeeds("ca rotate begin --dir ns1");
    ns1.shows("doctor --quick", "a CA rotation is unfinished");
    fs::write(ns1.path("ca.pem"), trusted).expect("writable");
    ns1.shows("doctor --quick", "the earliest expires");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_reinstalled_first_host_that_ran_init_again_is_reported_as_another_cluster() {
    let sandbox = Sandbox::new();
    let [ns1, ns2] = ["ns1", "ns2"].map(|name| Host::new(&sandbox, name, "eu"));
    let first = ns1.set_up("init");
    let _second = ns2.set_up("join --token-file ns1/join.token");
    drop(first);
    assert!(!text(&ns2.run("cluster status")).contains("two clusters"));
    fs::remove_dir_all(ns1.path("")).expect("it exists");

    let _reinstalled = ns1.set_up("init");
    for line in ["cluster status", "doctor --quick --timeout 2s"] {
        ns2.shows(line, "two clusters are named holdfast");
    }
}

/// A service that goes down for lack of heartbeats, and a receiver at `{receiver}`.
const ALERTING: &str = r#"
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: chat }
spec: { type: slack, url: "http://{receiver}/" }
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: main }
spec: { receiver: chat, group_wait: 1s }
---
apiVersion: holdfast/v1
kind: Zone
metadata: { name: c.test }
spec: { name_servers: [{ name: ns.c.test, addresses: [127.0.0.1] }] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test }
  pools: [{ name: eu, endpoints: [{ name: e1, address: "{receiver}" }] }]
  checks: [{ name: beat, type: heartbeat, ttl: 2s }]
"#;

fn eventually<T>(what: &str, attempt: impl Fn() -> Option<T>) -> T {
    for _ in 0..600 {
        if let Some(found) = attempt() {
            return found;
        }
        std::thread::park_timeout(Duration::from_millis(100));
    }
    panic!("timed out waiting for {what}");
}

/// Returns the path of the link to `server` in the next Slack message, written `<URL|label>`.
fn linked_path(receiver: &TcpListener, server: SocketAddr) -> Option<String> {
    let (stream, _) = receiver.accept().ok()?;
    BufReader::new(stream).split(b'|').map_while(Result::ok).find_map(|part| {
        let part = String::from_utf8(part).ok()?;
        part.rsplit_once(&format!("<http://{server}")).map(|(_, path)| path.to_owned())
    })
}

fn get(server: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(server).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n\r\n").ok()?;
    std::io::read_to_string(stream).ok()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_notification_links_to_a_runbook_that_either_agent_of_a_host_serves() {
    let sandbox = Sandbox::new();
    let [ns1, ns2] = ["ns1", "ns2"].map(|name| Host::new(&sandbox, name, "eu"));
    refused(&ns1.configure("init"), "configured but not running");
    let config = fs::read_to_string(ns1.path("holdfast.toml")).expect("it exists");
    assert!(config.contains("runbooks = \"127.0.0.1:7479\""), "{config}");
    // The agents of other tests would answer at the default port.
    let server = free();
    let config = config.replace("127.0.0.1:7479", &server.to_string());
    fs::write(ns1.path("holdfast.toml"), config).expect("writable");
    let first = ns1.start();
    assert!(ns1.configure("init").status.success());

    let (receiver, address) = listen();
    receiver.set_nonblocking(true).expect("a socket");
    let manifests = ALERTING.replace("{receiver}", &address.to_string());
    fs::write(sandbox.dir.path().join("alerting.yaml"), manifests).expect("writable");
    ns1.succeeds("apply -f alerting.yaml");
    ns1.succeeds("endpoint heartbeat shop e1 beat --once");
    let path = eventually("a link", || linked_path(&receiver, server));
    assert!(get(server, &path).expect("a response").starts_with("HTTP/1.1 200"), "{path}");
    let alerts = text(&ns1.run("alert list -o json"));
    assert!(alerts.contains(&format!("http://{server}/manual/runbooks/")), "{alerts}");

    let _second = ns2.set_up("join --token-file ns1/join.token");
    drop(first);
    assert!(eventually("the second agent", || get(server, &path)).starts_with("HTTP/1.1 200"));
}

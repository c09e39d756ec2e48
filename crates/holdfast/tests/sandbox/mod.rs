//! The binary with an agent of its own on loopback, and the files that both read.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net as unix;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use holdfast_testkit::poll;
use holdfast_testkit::process::KillOnDrop;
use holdfast_types::stored::LOGIC_VERSION;
use serde_json::Value;
use tempfile::TempDir;

/// Attempts until the agent answers, with pauses between them.
const ATTEMPTS: u32 = 300;
const PAUSE: Duration = Duration::from_millis(100);

const DECLARED: &str = r#"
apiVersion: holdfast/v1
kind: Zone
metadata: { name: c.test }
spec: { name_servers: [{ name: ns.elsewhere.test }], dnssec: {} }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  dns: { name: shop.c.test }
  pools: [{ name: eu, endpoints: [{ name: e1, address: "{http}" }] }]
  checks: [{ name: health, type: http, path: /healthz }, { name: beat, type: heartbeat, ttl: 1h }]
"#;

/// It probes nothing: loopback is denied to it.
const AGENT: &str = r#"
[node]
name = "a1"
data_dir = "data"
[listen]
peer = "{peer}"
api = "{api}"
dns = ["{dns}"]
http = "{http}"
[cluster]
id = "c"
members = [{ name = "a1", region = "eu", peer = "{peer}", api = "{api}" }]
[tls]
cert = "a1.pem"
key = "a1.key"
ca = "ca.pem"
[secrets]
keys = ["file:seal.key"]
"#;

const CONTEXT: &str = r#"
endpoints = ["{api}"]
[tls]
ca = "ca.pem"
cert = "ada.pem"
key = "ada.key"
"#;

/// A directory with what the commands read, and where the agent tells its health.
pub(crate) struct Sandbox {
    pub(crate) dir: TempDir,
    pub(crate) dns: SocketAddr,
    pub(crate) http: SocketAddr,
}

impl Sandbox {
    pub(crate) fn new() -> Self {
        let ports = ["{peer}", "{api}", "{dns}", "{http}"].map(|name| (name, free()));
        let sandbox = Self {
            dir: tempfile::tempdir().expect("a directory"),
            dns: ports[2].1,
            http: ports[3].1,
        };
        let more = DECLARED.replace("/healthz", "/readyz");
        for (file, text) in [
            ("a1.toml", AGENT),
            ("context.toml", CONTEXT),
            ("all.yaml", DECLARED),
            ("more.yaml", &more),
        ] {
            let fill = |text: String, (name, port): &(&str, SocketAddr)| {
                text.replace(name, &port.to_string())
            };
            let text = ports.iter().fold(text.to_owned(), fill);
            std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
        }
        sandbox
    }

    /// The same, with a key for secrets and certificates for the agent and a user.
    pub(crate) fn prepared() -> Self {
        let sandbox = Self::new();
        for line in [
            "ca init --cluster c",
            "ca issue agent a1 --address 127.0.0.1",
            "ca issue user ada",
            "secret new-key seal.key",
        ] {
            sandbox.printed(line, "table");
        }
        sandbox
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast"));
        command
            .args(line.split(' '))
            .current_dir(self.dir.path())
            .env("HOLDFAST_CONTEXT", "context.toml");
        for name in ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"] {
            command.env_remove(name).env_remove(name.to_lowercase());
        }
        command
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        self.command(line).output().expect("the binary starts")
    }

    /// What a command prints, which must work.
    pub(crate) fn printed(&self, line: &str, format: &str) -> String {
        let done = self.run(&format!("{line} -o {format}"));
        let problem = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.success(), "holdfast {line}: {problem}");
        String::from_utf8(done.stdout).expect("it prints text")
    }

    /// Starts the agent, and waits until it leads and runs the newest cluster version, as `init` does.
    pub(crate) fn start(&self) -> Agent {
        let agent = self.start_as("a1", "settings show --timeout 1s");
        self.await_newest_version();
        agent
    }

    /// A new cluster answers reads a moment before it raises its version.
    pub(crate) fn await_newest_version(&self) {
        let raised = poll::until("the newest cluster version", PAUSE * ATTEMPTS, || {
            let cluster: Value = serde_json::from_str(&self.printed("cluster members", "json"))?;
            anyhow::ensure!(cluster["logic_version"] == LOGIC_VERSION, "{cluster}");
            Ok(())
        });
        raised.expect("a new cluster raises its version");
    }

    /// Starts the agent of this name, and waits until a command works.
    pub(crate) fn start_as(&self, name: &str, question: &str) -> Agent {
        let log = self.dir.path().join(format!("{name}.log"));
        let mut command = self.command(&format!("agent --config {name}.toml"));
        let command = command.stderr(std::fs::File::create(&log).expect("a log"));
        let mut agent = KillOnDrop(command.stdout(Stdio::null()).spawn().expect("it starts"));
        let (mut left, mut problem) = (ATTEMPTS, Vec::new());
        while left > 0 && agent.0.try_wait().expect("it is ours").is_none() {
            let asked = self.run(question);
            if asked.status.success() {
                return agent;
            }
            std::thread::park_timeout(PAUSE);
            (left, problem) = (left - 1, asked.stderr);
        }
        let log = std::fs::read_to_string(log).unwrap_or_default();
        panic!("the agent does not answer: {}\n{log}", String::from_utf8_lossy(&problem));
    }
}

/// A running agent.
pub(crate) type Agent = KillOnDrop;

/// Listens on a loopback port that the kernel chooses.
pub(crate) fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    (listener, address)
}

/// Reserves a loopback port that is free over TCP and UDP, until this process ends.
///
/// An abstract socket named after the port keeps other tests, in any process, from choosing it.
/// The port is for another process. Use [`listen`] in this one: a child that another test is
/// starting can hold a copy of the trial socket for a moment, and an immediate bind would fail.
pub(crate) fn free() -> SocketAddr {
    let reserve = |port: u16| {
        let name = unix::SocketAddr::from_abstract_name(format!("holdfast-test-{port}")).ok()?;
        let lock = unix::UnixDatagram::bind_addr(&name).ok()?;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        TcpListener::bind(address).ok()?;
        UdpSocket::bind(address).ok()?;
        std::mem::forget(lock);
        Some(address)
    };
    // Below Linux's ephemeral range, from which any other socket could be assigned the port.
    (20_000..32_768).find_map(reserve).expect("a free port")
}

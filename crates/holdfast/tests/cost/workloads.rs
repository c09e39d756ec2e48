//! The measured operations. Each function prepares the agent, and returns a closure that takes one sample.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, UdpSocket};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use holdfast_client::context::ContextFile;
use holdfast_client::{Config, Endpoint, Holdfast};
use holdfast_testkit::poll;
use serde_json::{Value, json};

use super::TIMEOUT;
use super::meter::{Cost, Meter};
use crate::sandbox::{Sandbox, listen};

/// The time for the work that follows a response: audit, DNS and the last-known-good file.
const SETTLE: Duration = Duration::from_millis(200);
/// A query for the IPv4 addresses of `app.c.test`.
const QUERY: &[u8] = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x03app\x01c\x04test\0\0\x01\0\x01";
/// Queries that are sent together. They fit into a socket buffer.
const QUERY_BATCH: u64 = 64;
const BATCHES_PER_SAMPLE: u64 = 32;
/// Each is probed once a second.
const PROBED_SERVICES: u64 = 200;

fn manifest(kind: &str, name: &str, spec: &Value) -> String {
    let document = json!({ "apiVersion": "holdfast/v1", "kind": kind, "metadata": { "name": name }, "spec": spec });
    format!("---\n{document}\n")
}

fn service(name: &str, endpoints: &[Value], check: &Value) -> String {
    let spec = json!({
        "dns": { "name": format!("{name}.c.test") },
        "pools": [{ "name": "main", "endpoints": endpoints }],
        "checks": [check],
    });
    manifest("Service", name, &spec)
}

fn apply(sandbox: &Sandbox, manifests: &str) {
    std::fs::write(sandbox.dir.path().join("cost.yaml"), manifests).expect("it can be written");
    sandbox.printed("apply -f cost.yaml --yes --timeout 2m", "table");
}

/// Declares the zone and the service `app`, and registers a fourth endpoint in each sample.
pub(super) fn registrations(sandbox: &Sandbox) -> impl FnMut(&Meter) -> Cost {
    let zone = json!({ "name_servers": [{ "name": "ns.c.test", "addresses": ["127.0.0.1"] }] });
    let check = json!({ "name": "alive", "type": "heartbeat", "ttl": "1h" });
    apply(sandbox, &(manifest("Zone", "c.test", &zone) + &service("app", &[], &check)));

    let context = ContextFile::read(&sandbox.dir.path().join("context.toml")).expect("it is valid");
    let client = Holdfast::connect(Config { context, token: None }).expect("the files are usable");
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let register = move |number: u8| {
        let endpoint = Endpoint::new("app", format!("127.0.0.{number}:80"));
        let request = client.register(endpoint.ttl(Duration::from_secs(3600)));
        let registration = runtime.block_on(request).expect("it is valid");
        poll::pause(SETTLE);
        registration
    };
    let mut registered = vec![register(1), register(2), register(3)];
    move |meter: &Meter| {
        let cost = meter.measure(1, || registered.push(register(4)));
        // Dropping a registration deregisters its endpoint.
        registered.pop();
        poll::pause(SETTLE);
        cost
    }
}

/// Resolves `app` over UDP, which needs the endpoints of [`registrations`].
pub(super) fn dns_queries(sandbox: &Sandbox) -> impl FnMut(&Meter) -> Cost {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    socket.connect(sandbox.dns).expect("a loopback address");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a socket option");
    move |meter: &Meter| {
        meter.measure(BATCHES_PER_SAMPLE * QUERY_BATCH, || {
            (0..BATCHES_PER_SAMPLE).for_each(|_| query_batch(&socket));
        })
    }
}

fn query_batch(socket: &UdpSocket) {
    for _ in 0..QUERY_BATCH {
        socket.send(QUERY).expect("the agent listens");
    }
    for _ in 0..QUERY_BATCH {
        let mut response = [0; 512];
        socket.recv(&mut response).expect("a response");
        assert!(response[7] > 0, "the response has no address");
    }
}

/// Declares HTTP checks with distinct paths, so that they share no probe. A sample spans one interval.
pub(super) fn probes(sandbox: &Sandbox) -> impl FnMut(&Meter) -> Cost {
    let (address, requests) = start_web_server();
    let endpoints = [json!({ "name": "web", "address": address.to_string() })];
    let services = (0..PROBED_SERVICES).map(|number| {
        let path = format!("/{number}");
        let check = json!({ "name": "web", "type": "http", "path": path, "interval": "1s", "timeout": "900ms" });
        service(&format!("s{number}"), &endpoints, &check)
    });
    apply(sandbox, &services.collect::<String>());
    let await_probes = move |count: u64| {
        requests.try_iter().for_each(drop);
        (0..count).for_each(|_| requests.recv_timeout(TIMEOUT).expect("the agent probes"));
    };
    // The first results change verdicts, which costs more.
    await_probes(4 * PROBED_SERVICES);
    move |meter: &Meter| meter.measure(PROBED_SERVICES, || await_probes(PROBED_SERVICES))
}

/// Returns the address of a healthy endpoint, and a channel with one message for each request.
fn start_web_server() -> (SocketAddr, Receiver<()>) {
    let (listener, address) = listen();
    let (served, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let has_request =
                BufReader::new(&stream).lines().map_while(Result::ok).any(|line| line.is_empty());
            let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
            if has_request && stream.write_all(response).is_ok() && served.send(()).is_err() {
                return;
            }
        }
    });
    (address, requests)
}

//! Random modules probe random responses, and the exporter and the imported checks must agree.
//!
//! Everything listens on the loopback interface of one namespace. `HOLDFAST_SEED` selects other cases.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::binary::holdfast;
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::poll;
use holdfast_tests::process::{Process, run};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Map, Value, json};

use super::servers::EXPORTER;

const MODULES: usize = 100;
const SERVERS: usize = 16;
/// Parts of patterns that can be repeated, separated by spaces.
const ATOMS: &str = r"a b A 1 é . \. \< \> \d \D \w \W \s \S \pL \p{^Greek} \PN \x41 \141 \x{e9} \v
\Qa.\E \Q[\E { } ] a{,2} [\w-.] [\d-a] [^\W1] [\D1] [^a] []a] [a[b] [a&&b] [a~~b] [+--] [α-ω]
[[:alpha:]] [[:^upper:]] [^[:punct:]a] [[:space:]] [[:word:]é] [:a:] (\ba) (a\b) (\Ba) (^.) (.$)
(\Aa) (\w\z) (?P<n>a|1) (?i:É) (?s:a.) (a|)";
const REPEATS: [&str; 10] = ["", "", "", "", "*", "+", "?", "+?", "{2}", "{1,2}"];
const FLAGS: [&str; 8] = ["", "", "", "^", "(?i)", "(?s)", "(?m)^", "(?iU)"];
const LETTERS: &str = "aaaabbA11éÉλ٣_.-,:<>[]{}&~ \u{a0}\n\x0b";

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    choices[random.random_range(0..choices.len())]
}

fn pattern(random: &mut StdRng) -> String {
    let atoms: Vec<&str> = ATOMS.split_whitespace().collect();
    let mut pattern = pick(random, &FLAGS).to_owned();
    for place in 0..random.random_range(1..4) {
        if place > 0 && random.random_bool(0.2) {
            pattern.push('|');
        }
        // A brace before a digit could form a count, and group names must be unique.
        if pattern.ends_with('{') {
            pattern.push('a');
        }
        pattern.push_str(&pick(random, &atoms).replace("<n>", &format!("<n{place}>")));
        pattern.push_str(pick(random, &REPEATS));
    }
    pattern + pick(random, &["", "", "", "$"])
}

fn module(random: &mut StdRng) -> Value {
    let mut http = json!({});
    let rule = pick(random, &["matches", "not_matches"]);
    let reads_body = random.random_bool(0.75);
    // The exporter cannot read the body of a redirect, which the import lists as a difference.
    let statuses = if reads_body { json!([200, 503]) } else { json!([200, 302, 503]) };
    if reads_body {
        http[format!("fail_if_body_{rule}_regexp")] = json!([pattern(random)]);
    } else {
        let allow_missing = rule == "matches" && random.random_bool(0.5);
        http[format!("fail_if_header_{rule}")] = json!([{"header": "x-state", "regexp": pattern(random), "allow_missing": allow_missing}]);
    }
    for (key, value) in [
        ("valid_status_codes", statuses),
        ("valid_http_versions", json!(["HTTP/1.1", "HTTP/2.0"])),
        ("follow_redirects", json!(false)),
        ("preferred_ip_protocol", json!("ip4")),
    ] {
        if random.random_bool(0.25) {
            http[key] = value;
        }
    }
    json!({"prober": "http", "timeout": "9s", "http": http})
}

fn text(random: &mut StdRng) -> String {
    let letters: Vec<char> = LETTERS.chars().collect();
    let length = random.random_range(0..10);
    (0..length).map(|_| pick(random, &letters)).collect()
}

/// Returns a response, which may redirect to an earlier server.
fn response(random: &mut StdRng, earlier: Option<SocketAddr>) -> String {
    let version = pick(random, &["1.1", "1.1", "1.1", "1.0"]);
    let status = match earlier.filter(|_| random.random_bool(0.15)) {
        Some(server) => format!("302 Found\r\nLocation: http://{server}/"),
        None => format!("{} Status", pick(random, &[200, 200, 200, 200, 200, 201, 503])),
    };
    let mut head = format!("HTTP/{version} {status}\r\nConnection: close\r\n");
    for _ in 0..random.random_range(0..3) {
        head += &format!("X-State: {}\r\n", text(random).replace(char::is_control, ""));
    }
    let body = text(random);
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())
}

fn respond(mut stream: TcpStream, response: &str) -> io::Result<()> {
    for line in BufReader::new(&stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    stream.write_all(response.as_bytes())
}

/// Starts the servers, and returns the address and the response of each.
fn start_servers(host: &Host, random: &mut StdRng) -> Result<Vec<(SocketAddr, String)>> {
    let mut servers: Vec<(SocketAddr, String)> = Vec::new();
    for _ in 0..SERVERS {
        let listener = host.inside(|| Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?))?;
        let response = response(random, servers.first().map(|(address, _)| *address));
        servers.push((listener.local_addr()?, response.clone()));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // A client may close before it has read everything.
                let _ = respond(stream, &response);
            }
        });
    }
    Ok(servers)
}

fn cli(host: &Host, dir: &Path, line: &str) -> Result<Value> {
    run(host.command(holdfast()?).current_dir(dir).args(["-o", "json"]).args(line.split(' ')))?
        .json()
}

#[test]
fn random_modules_have_the_verdicts_of_the_exporter() -> Result<()> {
    let seed: u64 = std::env::var("HOLDFAST_SEED").map_or(Ok(1), |text| text.parse())?;
    let mut random = StdRng::seed_from_u64(seed);
    let mut lab = Lab::new()?;
    let host = lab.host("observer", Ipv4Addr::new(10, 77, 0, 22))?;
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    let servers = start_servers(&host, &mut random)?;
    let modules: Map<String, Value> =
        (0..MODULES).map(|number| (format!("m{number}"), module(&mut random))).collect();
    fs::write(dir.join("modules.yml"), format!("{:#}", json!({"modules": modules})))?;

    let mut command = host.command("prometheus-blackbox-exporter");
    command.current_dir(dir).arg("--config.file=modules.yml");
    command.arg(format!("--web.listen-address={EXPORTER}"));
    let exporter = Process::start("exporter", &mut command, &dir.join("exporter.log"))?;
    let scrape =
        |path: &str| poll::until("the exporter", LIMIT, || host.http(EXPORTER.into(), path));
    scrape("/").map_err(|error| error.context(exporter.said()))?;

    let line = format!("import blackbox modules.yml --no-zone --target {}", servers[0].0);
    let mut imported = cli(&host, dir, &line)?;
    ensure!(imported["omissions"] == json!([]), "seed {seed}: {}", imported["omissions"]);
    let endpoint = |address: &SocketAddr| format!("port-{}", address.port());
    let endpoints: Value = servers
        .iter()
        .map(|(address, _)| json!({"name": endpoint(address), "address": address.to_string()}))
        .collect();
    let mut passes = 0;
    for service in imported["manifests"].as_array_mut().context("no manifests")? {
        service["spec"]["pools"][0]["endpoints"] = endpoints.clone();
        fs::write(dir.join("service.json"), service.to_string())?;
        let name = service["metadata"]["name"].as_str().context("no name")?;
        let report =
            cli(&host, dir, &format!("check run {name} -f service.json --allow-loopback"))?;
        let probes = report["probes"].as_array().context("no probes")?;
        for (address, response) in &servers {
            let (_, metrics) = scrape(&format!("/probe?module={name}&target={address}"))?;
            let expected = if metrics.contains("\nprobe_success 1\n") { "pass" } else { "fail" };
            let probe = probes.iter().find(|probe| probe["endpoint"] == endpoint(address));
            let probe = probe.context("an endpoint was not probed")?;
            ensure!(
                probe["finding"] == expected,
                "seed {seed}: {} should {expected} on {response:?}: {probe}",
                modules[name]
            );
            passes += usize::from(expected == "pass");
        }
    }
    let total = MODULES * SERVERS;
    ensure!((total / 10..total * 9 / 10).contains(&passes), "{passes} of {total} probes pass");
    Ok(())
}

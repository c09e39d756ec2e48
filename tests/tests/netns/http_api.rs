//! The HTTP API with real clients: curl follows the guide, and schemathesis generates requests from the OpenAPI document.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use holdfast_tests::binary::workspace;
use holdfast_tests::cluster::{Build, Cluster, LIMIT};
use holdfast_tests::guide::{Guide, Reader};
use holdfast_tests::lab::Lab;
use holdfast_tests::manifest::{self, BRISK, Service};
use holdfast_tests::process::{Process, check_no_complaint, run};
use holdfast_tests::scenario::{EU, ONE_REGION, logs};
use holdfast_tests::{holdfast, poll};
use holdfast_wire::pb::v1 as pb;
use serde_json::Value;

const GUIDE: Guide = Guide(include_str!("../../../docs/guides/http-api.md"));
const HEARTBEAT: &str = "type: heartbeat, ttl: 1m";
/// Positive and negative data are not checked against the status: the API refuses much that the
/// schema allows, such as an unknown name, and accepts numbers and nulls that it does not.
const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,\
    response_headers_conformance,response_schema_conformance,unsupported_method,ignored_auth";
/// An agent cannot tell a proof about records that do not exist from one about records that it lacks.
const CONFIG: &str = r#"
[[operations]]
include-path-regex = "Proof$"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", "503"]
"#;

/// Runs a test on agents that serve the HTTP API and have the service `batch`. Their network has no route out.
fn with_agents(
    regions: &[&'static str],
    test: impl FnOnce(&mut Cluster, &Path) -> Result<()>,
) -> Result<()> {
    let (dir, mut lab) = (tempfile::tempdir()?, Lab::new()?);
    let dir = dir.path();
    let result = Cluster::prepare(&mut lab, dir, regions).and_then(|mut cluster| {
        cluster.set_listeners("calls = \"0.0.0.0:9093\"\n");
        let mut cluster = cluster.launch(&Build::under_test()?)?;
        let endpoints = [("main", EU, 9000)];
        let batch =
            Service { name: "batch", endpoints: &endpoints, check: HEARTBEAT, failover: BRISK };
        cluster.apply(&manifest::zone(&cluster.addresses()))?;
        let admission = "admit: { workloads: [batch] }\n      endpoints:";
        cluster.apply(&batch.to_yaml().replace("endpoints:", admission))?;
        std::fs::copy(cluster.pki.join("ca.pem"), dir.join("ca.pem"))?;
        test(&mut cluster, dir)?;
        cluster.nodes().iter().try_for_each(|node| check_no_complaint(&node.log()))
    });
    result.map_err(|error| anyhow!("{error:#}{}", logs(dir)))
}

/// Returns the shell blocks of a step of the guide, directed at this agent.
fn steps<const N: usize>(step: u32, agent: Ipv4Addr) -> Result<[String; N]> {
    Ok(GUIDE.steps(step)?.map(|block| block.replace("203.0.113.11", &agent.to_string())))
}

#[test]
fn curl_follows_the_guide() -> Result<()> {
    with_agents(&ONE_REGION, |cluster, dir| {
        let follower = (cluster.leader()? + 1) % ONE_REGION.len();
        let agent = cluster.addresses()[follower];
        let reader = Reader { host: cluster.client.clone(), dir };
        let ([register, beat], [get, watch]) = (steps(3, agent)?, steps(4, agent)?);
        reader.does(&steps::<2>(2, agent)?.concat())?;
        reader.does_until(&register, |said| said.contains("\"dns_name\""))?;
        reader.does_until(&beat, |said| said.contains("\"keep_alive_ms\""))?;
        cluster.await_verdict(follower, ("batch", "web-3"), pb::Verdict::Up)?;
        let service: Value = serde_json::from_str(&reader.does(&get)?)?;
        ensure!(service["service"]["spec"]["id"] == "batch", "{service}");

        let denied = reader.does(&register.replace("\"batch\"", "\"shop\"")).err();
        let denied = format!("{:#}", denied.context("the token registered in another service")?);
        ensure!(denied.contains("403") && denied.contains("the scope of API token"), "{denied}");
        cluster.await_audited(&["--actor", "batch"], &["(batch-hosts)"])?;
        the_cli_uses_the_token(cluster, dir)?;

        let mut curl = cluster.client.command("bash");
        curl.args(["-c", &format!("exec {watch}")]).current_dir(dir);
        let mut watcher = Process::start("curl", &mut curl, &dir.join("events.txt"))?;
        poll::until("the first events", LIMIT, || {
            watcher.said().contains("198.51.100.15").then_some(()).context("no endpoint")
        })?;
        let [revoke] = steps(5, agent)?;
        ensure!(reader.does(&revoke)?.contains("read, report on service/batch"));
        watcher.ended(LIMIT)?;
        let events = watcher.said();
        ensure!(events.contains("event: error\ndata: {\"reason\":\"INVALID_TOKEN\""), "{events}");
        ensure!(reader.does(&get).is_err(), "a revoked token reads");
        reads_without_a_quorum(cluster, &reader, follower)
    })
}

/// The CLI needs only the CA and the token, and prints the document that agents serve.
fn the_cli_uses_the_token(cluster: &Cluster, dir: &Path) -> Result<()> {
    let node = &cluster.nodes()[0];
    let context = dir.join("token.toml");
    std::fs::write(
        &context,
        format!("endpoints = [\"{}\"]\n[tls]\nca = \"ca.pem\"\n", node.api()),
    )?;
    let mut cli = cluster.client.command(holdfast()?);
    cli.env("HOLDFAST_TOKEN", std::fs::read_to_string(dir.join("batch.token"))?.trim());
    let listed = run(cli.args(["service", "list", "--context"]).arg(context))?.ok()?;
    ensure!(listed.contains("batch"), "{listed}");
    let url = format!("https://{}:9093/v1/openapi.json", node.address());
    let mut curl = cluster.client.command("curl");
    let served = run(curl.args(["-fsS", "--cacert", "ca.pem", &url]).current_dir(dir))?.json()?;
    ensure!(served == cluster.cli(&["openapi"])?.json()?, "the two documents differ");
    Ok(())
}

fn reads_without_a_quorum(
    cluster: &mut Cluster,
    reader: &Reader<'_>,
    survivor: usize,
) -> Result<()> {
    let agent = cluster.addresses()[survivor];
    let [get, _] = steps(4, agent)?;
    reader.does(&steps::<2>(2, agent)?.concat())?;
    reader.does_until(&get, |said| said.contains("web-3"))?;
    for other in (0..ONE_REGION.len()).filter(|place| *place != survivor) {
        cluster.kill9(other)?;
    }
    poll::until("a read that needs a quorum fails", LIMIT, || {
        let error = format!("{:#}", reader.does(&get).err().context("it succeeds")?);
        ensure!(error.contains("503"), "{error}");
        Ok(())
    })?;
    let stale = reader.does(&get.replace("=batch", "=batch&consistency=CONSISTENCY_STALE"))?;
    ensure!(stale.contains("web-3"), "{stale}");
    Ok(())
}

#[test]
fn schemathesis_finds_no_fault() -> Result<()> {
    with_agents(&["lab"], |cluster, dir| {
        let allow = "read,report,declare,order,keys,audit,administer,approve";
        let create = ["token", "create", "generated", "--allow", allow, "--for", "1h"];
        let authorization = format!("Authorization: Bearer {}", cluster.cli(&create)?.ok()?.trim());
        std::fs::write(dir.join("schemathesis.toml"), CONFIG)?;
        let api = format!("https://{}:9093", cluster.addresses()[0]);
        let mut command = cluster.client.command(workspace().join("target/venv/bin/schemathesis"));
        command.current_dir(dir).args(["run", &format!("{api}/v1/openapi.json")]);
        command.args(["--tls-verify", "ca.pem", "--checks", CHECKS, "--phases", "fuzzing"]);
        command.args(["--seed", "1", "--max-examples", "10", "--no-shrink", "--warnings", "off"]);
        command.args(["--suppress-health-check", "all", "--request-timeout", "60"]);
        // These streams never end, and the last method could revoke the token in use.
        command.args(["--exclude-path-regex", "/(Watch|Tail)[A-Za-z]+$|/RevokeApiToken$"]);
        // Generated values of the last two would stop most requests before their method.
        for header in [&authorization, "holdfast-group: global", "holdfast-timeout-ms: 20000"] {
            command.args(["--header", header]);
        }
        run(&mut command)?.ok()?;
        // It would also find no fault if every request were refused before its method.
        let audit = cluster.cli(&["audit", "search", "--kind", "command.refused"])?.ok()?;
        ensure!(audit.contains("(generated)"), "no request reached the state machine:\n{audit}");
        let mut curl = cluster.client.command("curl");
        curl.args(["-fsS", "--cacert", "ca.pem", "-H", &authorization]).current_dir(dir);
        run(curl.arg(format!("{api}/v1/StatusService/GetStatus")))?.ok()?;
        cluster.cli(&["audit", "verify"])?.ok().map(drop)
    })
}

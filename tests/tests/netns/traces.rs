//! The spans of three agents make one trace of a failover, whatever the collector does, and a restart repeats none.
//! Their metrics reach a collector too.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::ear::{Answer, Ear};
use holdfast_tests::process::run;
use holdfast_tests::{Scene, poll, scenario, workspace};
use serde_json::Value;

const COLLECTOR: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 40);
const OF_METRICS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 41);

/// Starts each agent again, with both collectors.
fn turn_on(scene: &mut Scene, ear: &Ear, of_metrics: &Ear) -> Result<()> {
    let token = scene.dir().join("otel.token");
    std::fs::write(&token, "\u{feff}Bearer of-the-test\r\n")?;
    for place in scene.cluster.running() {
        let config = scene.cluster.nodes()[place].config();
        let mut file = std::fs::File::options().append(true).open(config)?;
        writeln!(file, "[traces]\nurl = \"{}\"", ear.url())?;
        writeln!(file, "authorization = \"file:{}\"", token.display())?;
        writeln!(file, "[otlp_metrics]\nurl = \"{}\"", of_metrics.url())?;
        scene.cluster.terminate(place)?;
        scene.cluster.start_node(place)?;
        scene.cluster.await_ready()?;
    }
    Ok(())
}

/// Reads requests with OpenTelemetry's own protobuf. Returns each span as `TRACE SPAN PARENT NAME AGENT CAUSE`,
/// and each metric as `NAME AGENT`.
fn decoded(scene: &Scene, bodies: Vec<Value>) -> Result<Vec<Vec<String>>> {
    let file = scene.dir().join("requests.json");
    std::fs::write(&file, Value::from(bodies).to_string())?;
    let mut python = Command::new(workspace().join("target/venv/bin/python"));
    let said = run(python.arg(workspace().join("tests/fixtures/otlp.py")).arg(file))?.ok()?;
    Ok(said.lines().map(|line| line.split(' ').map(str::to_owned).collect()).collect())
}

/// Errors: an agent has not sent its metrics, which it does at its start.
fn check_metrics(scene: &Scene, ear: &Ear) -> Result<()> {
    let heard = ear.await_heard(3, LIMIT)?;
    ensure!(heard.iter().all(|request| request.path == "/v1/metrics"), "{heard:?}");
    let metrics = decoded(scene, heard.into_iter().map(|one| one.body).collect())?;
    let ready = metrics.iter().filter(|metric| metric[0] == "holdfast_ready");
    ensure!(BTreeSet::from_iter(ready.map(|metric| &metric[1])).len() == 3, "{metrics:?}");
    Ok(())
}

fn total(scene: &Scene, name: &str) -> Result<f64> {
    scene.cluster.running().into_iter().map(|place| scene.cluster.counter(place, name, &[])).sum()
}

#[test]
fn a_failover_is_one_trace_from_the_first_failed_probe_to_the_dns_of_each_agent() -> Result<()> {
    scenario(|scene| {
        // The log that each agent replays has two failovers.
        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())?;
        scene.eu.revive()?;
        scene.await_failover(&scene.answer_eu())?;
        let ear = Ear::start(&mut scene.lab, COLLECTOR)?;
        ear.answer([Answer::Refuse(503), Answer::Cut]);
        let of_metrics = Ear::start(&mut scene.lab, OF_METRICS)?;
        turn_on(scene, &ear, &of_metrics)?;
        check_metrics(scene, &of_metrics)?;

        scene.eu.kill()?;
        scene.await_failover(&scene.answer_us())?;
        let sent = || total(scene, "holdfast_trace_spans_sent_total");
        poll::until_equal("the spans of all agents", LIMIT, &6.0, sent)?;
        let heard = ear.heard();
        for request in &heard {
            let how = (request.path.as_str(), request.header("authorization"));
            assert_eq!(how, ("/v1/traces", "Bearer of-the-test"));
        }
        let spans = decoded(scene, heard.into_iter().skip(2).map(|one| one.body).collect())?;
        let root = spans.iter().find(|span| span[3] == "failover").context("no root")?;
        let mut names: Vec<&str> = spans.iter().map(|span| span[3].as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["decide", "detect", "failover", "publish", "publish", "publish"]);
        for span in &spans {
            let parent = if span == root { "" } else { root[1].as_str() };
            assert_eq!(
                (&span[0], span[2].as_str(), span[5].as_str()),
                (&root[0], parent, "failed")
            );
        }
        let distinct =
            |column: usize| BTreeSet::from_iter(spans.iter().map(|span| &span[column])).len();
        assert_eq!((distinct(1), distinct(4)), (6, 3), "ids and agents of {spans:?}");
        for node in scene.cluster.nodes() {
            let log = std::fs::read_to_string(node.log())?;
            let told = Vec::from_iter(log.lines().filter(|line| line.contains("trace_id=")));
            let last = format!("trace_id={} duration_ms=", root[0]);
            ensure!(told.len() == 3 && told[2].contains(&last), "{}: {told:#?}", node.name);
        }

        // A collector that never answers holds no answer up, and one that refuses is counted.
        ear.answer([Answer::Hold, Answer::Refuse(400), Answer::Hold]);
        scene.eu.revive()?;
        scene.await_failover(&scene.answer_eu())?;
        poll::until("dropped spans", LIMIT, || {
            ensure!(total(scene, "holdfast_trace_spans_dropped_total")? > 0.0, "none is counted");
            Ok(())
        })
    })
}

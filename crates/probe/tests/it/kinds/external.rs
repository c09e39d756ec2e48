//! Checks that get their result from Prometheus or from a command: only that result can fail them.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_probe::{ProbeCommand, ProbeSpec};
use holdfast_testkit::TestClock;
use holdfast_types::Timestamp;
use holdfast_types::spec::{CommandCheck, PromqlCheck};
use serde_json::json;

use super::*;

/// An endpoint that neither kind of check contacts in these tests.
const ENDPOINT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

const PARTIAL: &str = r#"{"status":"success","warnings":["a store is down"],
    "data":{"resultType":"scalar","result":[1,"9"]}}"#;

/// Starts a server whose path, such as `/0.1,NaN/api/v1/query`, lists the samples that it returns.
async fn prometheus() -> SocketAddr {
    servers::http(|request| match request.uri().path().split('/').nth(1).unwrap_or_default() {
        "error" => text(400, r#"{"status":"error","error":"parse error"}"#),
        "partial" => text(200, PARTIAL),
        "login" => text(200, "<html>"),
        "huge" => text(200, &" ".repeat(100_000)),
        values => {
            let values = values.split(',').filter(|value| *value != "none");
            let result: Vec<_> = values.map(|value| json!({ "value": [1, value] })).collect();
            let data = json!({ "resultType": "vector", "result": result });
            text(200, &json!({ "status": "success", "data": data }).to_string())
        }
    })
    .await
}

fn promql(servers: &[String]) -> CheckKind {
    CheckKind::Promql(PromqlCheck {
        servers: servers.to_vec(),
        expr: "errors".into(),
        assertions: vec!["value < 0.5".parse().expect("valid")],
        ..PromqlCheck::default()
    })
}

#[tokio::test]
async fn only_a_sample_fails_a_promql_check() {
    let (at, silent) = (prometheus().await, servers::raw(servers::hold).await);
    let (gone, silent) =
        (format!("http://{}", servers::nobody().await), format!("http://{silent}"));
    let url = |path: &str| format!("http://{at}/{path}");
    let (bad, unknown) = (Want::Fail(P::Assert, K::Content), Want::Abstain(Why::Dependency));
    for (servers, want) in [
        (vec![url("0.1,0")], Want::Pass),
        (vec![url("0.1,0.9")], bad.clone()),
        (vec![url("+Inf"), url("0")], bad.clone()),
        (vec![gone.clone(), url("none"), url("0.9")], bad),
        (vec![url("none")], unknown.clone()),
        (vec![url("0.9,NaN")], unknown.clone()),
        (vec![url("error"), url("partial"), url("login"), url("huge"), gone], unknown.clone()),
    ] {
        expect(&servers.join(" "), ENDPOINT, Kind(promql(&servers)), want).await;
    }
    let second = probe(ENDPOINT, promql(&[silent.clone(), url("0")]), ms(4000)).await;
    assert_eq!(found(&second), Want::Pass, "{second:#?}");
    assert_eq!(found(&probe(ENDPOINT, promql(&[silent]), SHORT).await), unknown);
}

fn script(text: &str) -> ProbeCommand {
    let argv = ["/bin/sh", "-c", text, "sh", "{{address}}:{{port}}"].map(String::from).into();
    let env = BTreeMap::from([("PATH".into(), "/usr/bin:/bin".into())]);
    ProbeCommand { argv, env, namespaces: None, max_concurrency: 1 }
}

fn allowing(command: ProbeCommand, policy: AddressPolicy) -> NetProber {
    // With a fixed clock, a slow probe would look like a clock step.
    let clock = Arc::new(TestClock::running(Timestamp(0)));
    NetProber::new(policy, clock).with_commands([("it".to_owned(), command)].into())
}

fn running(name: &str, fail_on_warning: bool, timeout: Duration) -> ProbeSpec {
    let check = CommandCheck { command: name.into(), port: None, fail_on_warning };
    spec(endpoint("a", ENDPOINT), CheckKind::Command(check), timeout)
}

fn outcome(report: &ProbeReport) -> String {
    match &report.sample.finding {
        Finding::Pass => "pass".into(),
        Finding::Fail(failure) => failure.to_string(),
        Finding::Abstain(why) => why.to_string(),
    }
}

#[tokio::test]
async fn the_exit_code_decides_and_the_first_line_explains() {
    let variables = "echo $1 $HOLDFAST_SERVICE $HOLDFAST_ENDPOINT $CARGO_MANIFEST_DIR; exit 2";
    for (text, fail_on_warning, want) in [
        ("exit 0", true, "pass"),
        ("exit 1", false, "pass"),
        ("exit 1", true, "assert status: WARNING"),
        ("printf 'DISK\\tfull |used=9\\nmore'; exit 2", false, "assert status: DISK full"),
        (variables, false, "assert status: 127.0.0.1:8080 shop a"),
        ("echo no >&2; exit 3", true, "dependency: command it ended with exit status: 3: no"),
        ("exit 127", true, "dependency: command it ended with exit status: 127: no output"),
        ("exec yes", true, "dependency: command it ended with signal: 13 (SIGPIPE): y"),
        ("sleep 60 & exit 0", true, "pass"),
    ] {
        let spec = running("it", fail_on_warning, AMPLE);
        assert_eq!(outcome(&allowing(script(text), LOCAL()).probe_debug(&spec).await), want);
    }
}

#[tokio::test]
async fn a_command_that_the_agent_does_not_allow_says_nothing_of_the_endpoint() {
    let failing = || script("exit 2");
    let within = |name: &str| ProbeCommand { namespaces: Some(vec![name.into()]), ..failing() };
    let missing = ProbeCommand { argv: vec!["/missing".into()], ..failing() };
    for (name, command, policy, want) in [
        ("other", failing(), LOCAL(), "not_enabled: this agent has no command other; add [probe."),
        ("it", within("pay"), LOCAL(), "not_enabled: namespace default is not in probe.commands"),
        ("it", within("default"), LOCAL(), "assert status: CRITICAL"),
        ("it", missing, LOCAL(), "not_enabled: probe.commands.it.argv: cannot run /missing"),
        ("it", failing(), AddressPolicy::default(), "denied: 127.0.0.1 is not probed"),
    ] {
        let report = allowing(command, policy).probe_debug(&running(name, false, AMPLE)).await;
        assert!(outcome(&report).starts_with(want), "{report:#?}");
    }
}

#[tokio::test]
async fn a_service_whose_commands_hang_leaves_slots_to_others() {
    let command = script("[ $HOLDFAST_SERVICE = cart ] || sleep 600");
    let prober = allowing(ProbeCommand { max_concurrency: 2, ..command }, LOCAL());
    let (shop, mut cart) = (running("it", false, ms(2000)), running("it", false, AMPLE));
    cart.target.service = "cart".parse().expect("valid");
    let (one, two, other) = tokio::join!(
        prober.probe_debug(&shop),
        prober.probe_debug(&shop),
        prober.probe_debug(&cart)
    );
    let both = [found(&one), found(&two)];
    assert!(both.contains(&Want::Abstain(Why::Late)), "{both:?}");
    assert_eq!(found(&other), Want::Pass, "{other:#?}");
}

#[tokio::test]
async fn a_hanging_command_holds_its_slot_until_its_whole_group_is_killed() {
    let dir = tempfile::tempdir().expect("there is space");
    let file = dir.path().join("pid");
    let command = script(&format!("sleep 600 & echo $! >{}; wait", file.display()));
    let (prober, spec) = (allowing(command, LOCAL()), running("it", false, ms(2000)));
    let probe_twice = async || {
        let (one, other) = tokio::join!(prober.probe_debug(&spec), prober.probe_debug(&spec));
        [found(&one), found(&other)]
    };
    let late = Want::Abstain(Why::Late);
    let both = retry_while_late(probe_twice, |both| both.iter().all(|one| *one == late)).await;
    assert!(both.contains(&Want::Fail(P::FirstByte, K::Timeout)), "{both:?}");
    assert!(both.contains(&Want::Abstain(Why::Late)), "{both:?}");
    let pid = std::fs::read_to_string(file).expect("it has started");
    let stat = format!("/proc/{}/stat", pid.trim());
    let killed = async {
        while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
            tokio::time::sleep(ms(10)).await;
        }
    };
    tokio::time::timeout(AMPLE, killed).await.expect("the command's child is killed too");
}

//! Scaling before a failover, with a Kubernetes API server; and demand forecasts, with Prometheus.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::{Build, Cluster, HTTP};
use holdfast_tests::guide::{Guide, Reader};
use holdfast_tests::kubernetes::Kubernetes;
use holdfast_tests::lab::Lab;
use holdfast_tests::workspace;

use super::{FIRST, SECOND, adapt, await_shop, fails, prometheus, shop};

const RULES: &str = include_str!("../../../../deploy/prometheus/holdfast.demand.yml");
const GUIDE: Guide = Guide(include_str!("../../../../docs/examples/scale-and-forecast.md"));
const WORKLOAD: &str = "kubectl create namespace web
    kubectl -n web create deployment shop --image shop --replicas 2
    kubectl -n web autoscale deployment shop --min 2 --max 8
    sed 's/token: admin/token: admin, as: holdfast/' $KUBECONFIG > us.kubeconfig";
const MINIMUM: &str = "kubectl -n web get hpa shop -o jsonpath={.spec.minReplicas}";
const READY: &str = r#"kubectl -n web patch deployment shop --subresource status --type merge \
    -p '{"status":{"replicas":10,"readyReplicas":10}}'"#;
/// Three disks: one loses a tenth of its space each day, one a thousandth, and one nothing.
const FORECAST: &str = r#"
rule_files: [rules.yml]
evaluation_interval: 1h
tests:
  - interval: 1h
    input_series:
      - { series: 'holdfast_data_disk_free_bytes{instance="a1"}', values: 24000-100x48 }
      - { series: 'holdfast_data_disk_free_bytes{instance="a2"}', values: 24000-1x48 }
      - { series: 'holdfast_data_disk_free_bytes{instance="a3"}', values: 24000+0x48 }
    alert_rule_test:
      - eval_time: 24h
        alertname: HoldfastDiskFillsUp
        exp_alerts:
          - exp_labels: { instance: a1, severity: warning }
            exp_annotations: { summary: the disk of a1 is full in 9d 0h 0m 0s, runbook: docs/runbooks/disk-fills-up.md }
"#;

#[test]
fn traffic_moves_only_within_the_ceiling_and_once_the_pods_are_ready() -> Result<()> {
    let (place, mut lab) = (tempfile::tempdir()?, Lab::new()?);
    let dir = place.path();
    let k8s = Kubernetes::start(&mut lab, ("us", Ipv4Addr::new(10, 77, 0, 201)), dir)?;
    // The API server listens on its host's loopback, so the hook runs there.
    let (home, tools) = (format!("{}/", dir.display()), workspace().join("target/tools/bin"));
    let argv = format!(
        r#"argv = ["/usr/bin/env", "PATH={}:/usr/sbin:/usr/bin:/sbin:/bin", "ip", "netns", "exec", "{}", "#,
        tools.display(),
        k8s.reader.host.namespace
    );
    let cache = format!("\"{home}kubectl");
    let local = [
        ("\"/tmp/kubectl", cache.as_str()),
        ("/etc/holdfast/", home.as_str()),
        ("argv = [", argv.as_str()),
    ];
    let mut cluster = Cluster::prepare(&mut lab, dir, &["eu"])?;
    cluster.set_sections(adapt(&GUIDE.block("1.", "toml")?, &local)?.leak());
    let cluster = cluster.launch(&Build::under_test()?)?;
    let _sites = shop(&mut lab, &cluster, dir, ["eu", "us"])?;
    let ([rights], [run, rollback], [before, after]) =
        (GUIDE.steps(1)?, GUIDE.steps(2)?, GUIDE.steps(3)?);
    k8s.await_ready()?;
    k8s.does(&format!("{WORKLOAD}\n{rights}"))?;
    let (reader, plan) = (&k8s.reader, GUIDE.block("2.", "yaml")?);
    cluster.apply(&adapt(&plan, &[("15m", "3s")])?)?;

    fails(reader, &run, 1, "10 replicas exceed maxReplicas")?;
    assert_eq!(k8s.does(MINIMUM)?, "2");
    k8s.does(r#"kubectl -n web patch hpa shop -p '{"spec":{"maxReplicas":20}}'"#)?;
    fails(reader, &run, 1, "step capacity failed")?;
    assert_eq!(k8s.does(MINIMUM)?, "10");
    await_shop(&cluster, FIRST)?;

    k8s.does(READY)?;
    cluster.apply(&format!("{plan}---\n{}", GUIDE.block("3.", "yaml")?))?;
    for (command, minimum, address) in
        [(run, "10", SECOND), (rollback, "2", FIRST), (before, "10", FIRST), (after, "2", FIRST)]
    {
        reader.does(&command)?;
        assert_eq!(k8s.does(MINIMUM)?, minimum, "{command}");
        await_shop(&cluster, address)?;
    }
    Ok(())
}

#[test]
fn demand_is_forecast_and_unused_names_and_endpoints_are_found() -> Result<()> {
    let (place, mut lab) = (tempfile::tempdir()?, Lab::new()?);
    let dir = place.path();
    let mut cluster = Cluster::prepare(&mut lab, dir, &["eu"])?;
    let log = dir.join("queries.jsonl");
    let sections = format!(
        "[metrics]\nendpoints = true\n[dns.query_log]\nfile = \"{}\"\none_in = 1\n",
        log.display()
    );
    cluster.set_sections(sections.leak());
    let cluster = cluster.launch(&Build::under_test()?)?;
    let reader = Reader { host: cluster.client.clone(), dir };
    let target = format!("{}:{HTTP}", cluster.nodes()[0].address());
    let _prometheus = prometheus(&reader, RULES, &target)?;
    let _sites = shop(&mut lab, &cluster, dir, ["eu", "us"])?;
    reader.does(&format!(
        "holdfast service create old --dns old.hf.test --pool eu={FIRST}:81 --interval 1s"
    ))?;

    let sources = reader.does("holdfast cluster probers -o json | jq -r '.probers[].sources[]'")?;
    ensure!(sources.trim() == cluster.nodes()[0].address().to_string(), "{sources}");

    // Each DNS thread counts one answer in 256.
    let pool_answers = format!(
        "seq 256 | sed 's/.*/shop.hf.test/' | xargs dig +short @{} >/dev/null
        curl -s http://{target}/metrics | grep ^holdfast_dns_pool_answers_total || true",
        cluster.nodes()[0].address()
    );
    reader.does_until(&pool_answers, |out| out.contains(r#"service="shop",pool="eu""#))?;

    for (series, label) in [
        ("region:holdfast_dns_queries:in30d", r#"region="eu""#),
        ("region:holdfast_probes:rate5m", r#"region="eu""#),
        ("holdfast_data_disk_free_bytes", r#"region="eu""#),
        ("endpoint:holdfast_endpoint_never_up:7d", r#"service="old""#),
    ] {
        let query = format!("promtool query instant http://127.0.0.1:9090 {series}");
        reader.does_until(&query, |out| out.contains(label) && out.trim().lines().count() == 1)?;
    }
    std::fs::write(dir.join("forecast.yml"), FORECAST)?;
    reader.does("promtool test rules forecast.yml")?;

    let [busy, unused] = GUIDE.steps(5)?;
    reader.does_until(&busy, |out| out.contains(" shop.hf.test\n"))?;
    let out = reader.does(&unused)?;
    ensure!(out == "old.hf.test\n", "{out}");
    let [by_endpoint] = GUIDE.steps(6)?;
    reader.does_until(&by_endpoint, |out| out.contains(&format!("shop.hf.test. {FIRST}")))?;
    Ok(())
}

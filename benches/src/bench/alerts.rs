//! From a decision to the notification of people; then what thousands of alerts cost agents at rest.
//!
//! A program outside reports the alerts. So no probe takes processor time, and each alert begins alone.

pub(super) mod outside;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_ops::resource::ResourceKind;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::outside::{Webhook, alert, report};
use super::stage::anywhere_within;
use crate::Setup;
use crate::cluster::{Cluster, Shape};
use crate::process::cpu_us;
use crate::report::{Bound, Report};
use crate::stat::Series;

/// Each notification must have arrived by then.
const LIMIT: Duration = Duration::from_secs(60);
/// Between two notifications: a webhook gets ten a second, and what waits for its turn is not measured.
const APART: Duration = Duration::from_millis(150);
/// Alerts that one report has, and that one notification tells of.
const TOGETHER: usize = 250;
/// The most alerts of a group of agents.
const MOST: u64 = 10_000;
/// How long agents have to come to rest.
const CALMS_WITHIN: Duration = Duration::from_secs(5);
/// A secret that signs notifications.
pub(super) const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

/// Arguments of `alerts`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How many alerts are notified one by one.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=MOST))]
    trials: u64,
    /// How many alerts fire when the agents are at rest, those of the trials among them.
    #[arg(long, default_value_t = MOST, value_parser = clap::value_parser!(u64).range(1..=MOST))]
    alerts: u64,
    /// How long the agents are watched at rest, without alerts and with them.
    #[arg(long, default_value = "60s", value_parser = super::duration)]
    rest: Duration,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    ensure!(!setup.tls, "this benchmark speaks clear text; leave --tls out");
    ensure!(args.trials <= args.alerts, "--trials is more than --alerts, which counts them too");
    let shape = Shape { sealing: true, calls: true, ..Shape::three() };
    let cluster = Cluster::start(setup, &shape).await?;
    let mut webhook = Webhook::start().await?;
    declare(&cluster, &webhook).await?;
    let without = at_rest(&cluster, args.rest).await;
    let delays = trials(args, &cluster, &mut webhook).await?;
    fire(args.alerts - args.trials, &cluster, &mut webhook).await?;
    let firing = cluster.api.alerts().await?;
    ensure!(u64::from(firing) >= args.alerts, "{firing} alerts fire, and not {}", args.alerts);
    let with = at_rest(&cluster, args.rest).await;

    let mut report = Report::new("alerts");
    report.series("decision_to_arrival_ms", &delays);
    report.headline("arrival_p99_ms", delays.percentile(99.0));
    report.number("alerts", f64::from(firing));
    for (agent, (without, with)) in cluster.agents.iter().zip(without.iter().zip(&with)) {
        report.number(&format!("cores_without_alerts_{}", agent.name), *without);
        report.number(&format!("cores_with_alerts_{}", agent.name), *with);
    }
    let costs = without.iter().zip(&with).map(|(without, with)| with - without);
    let most = Series::of(costs.collect()).max();
    report.headline("cores_for_alerts", most);
    report.goal("decision to arrival, p99, ms", Bound::AtMost(100.0), delays.percentile(99.0));
    report.goal("cores that the alerts cost an agent at rest", Bound::AtMost(0.1), most);
    Ok(report)
}

/// Declares who is told: of each trial at once, and of the others in groups.
async fn declare(cluster: &Cluster, webhook: &Webhook) -> Result<()> {
    let url = format!("http://{}/", webhook.address);
    let receiver = json!({ "type": "webhook", "url": url, "secrets": [SECRET] });
    cluster.api.apply_resource(ResourceKind::Receiver, "webhook", receiver).await?;
    // The agents' own alerts, such as that of a full disk, are no part of this.
    let route = json!({
        "matchers": [r#"place=~".+""#],
        "receiver": "webhook",
        "group_by": ["place"],
        "group_wait": "0s",
    });
    cluster.api.apply_resource(ResourceKind::AlertRoute, "all", route).await
}

/// Reports one alert after the other; returns how long each notification took, in milliseconds.
async fn trials(args: &Args, cluster: &Cluster, webhook: &mut Webhook) -> Result<Series> {
    let mut delays = Vec::new();
    for (trial, agent) in (0..args.trials).zip(cluster.agents.iter().cycle()) {
        let place = format!("trial-{trial}");
        let labels = json!({ "alertname": "Trial", "place": place });
        report(agent.addresses.calls, vec![alert(labels)]).await?;
        let arrival = webhook.next(LIMIT).await?;
        let told = &arrival.data["details"]["place"];
        ensure!(*told == place, "a notification of {told} came for {place}");
        delays.push(arrival.delay_ms);
        sleep(APART).await;
        anywhere_within(APART).await;
    }
    Ok(Series::of(delays))
}

/// Has this many further alerts fire, and waits until the webhook knows of all.
async fn fire(alerts: u64, cluster: &Cluster, webhook: &mut Webhook) -> Result<()> {
    let agent = cluster.agents.first().context("there are agents")?.addresses.calls;
    let all: Vec<u64> = (0..alerts).collect();
    for (place, part) in all.chunks(TOGETHER).enumerate() {
        let one = |number: &u64| {
            let (place, host) = (format!("row-{place}"), format!("host-{number}"));
            alert(json!({ "alertname": "HostDown", "place": place, "host": host }))
        };
        let part: Vec<Value> = part.iter().map(one).collect();
        report(agent, part).await?;
        webhook.next(LIMIT).await?;
    }
    Ok(())
}

/// The processors that each agent uses while nobody asks or reports anything.
async fn at_rest(cluster: &Cluster, lasts: Duration) -> Vec<f64> {
    sleep(CALMS_WITHIN).await;
    let spent = || cluster.pids().into_iter().map(cpu_us).collect::<Vec<f64>>();
    let (before, begun) = (spent(), Instant::now());
    sleep(lasts).await;
    let (after, took) = (spent(), begun.elapsed());
    let used = before.iter().zip(&after).map(|(before, after)| after - before);
    used.map(|used| used / 1e6 / took.as_secs_f64()).collect()
}

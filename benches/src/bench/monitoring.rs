//! Failover while every monitoring kind is at its limit and changing, against the same cluster idle.

mod workload;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_ops::resource::ResourceKind;
use tokio::time::Instant;

use self::workload::Workload;
use super::stage::{B, Stage, Trials, anywhere_within, watch};
use crate::Setup;
use crate::cluster::Shape;
use crate::process::cpu_us;
use crate::report::{Bound, Report};
use crate::spec::Probing;
use crate::stat::Series;
use crate::wall::Anchor;

/// A fast check, so that the time to detect a failure hides little.
const PROBING: Probing = Probing {
    interval: Duration::from_secs(1),
    timeout: Duration::from_millis(500),
    confirm: Duration::from_millis(100),
    fall: 3,
};
const LIMIT: u64 = ResourceKind::LIMIT as u64;

/// Arguments of `monitoring`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Failovers of the idle cluster, and again under load.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    trials: u32,
    /// Declarations of each kind. Ten times as many alerts fire.
    #[arg(long, default_value_t = LIMIT, value_parser = clap::value_parser!(u64).range(1..=LIMIT))]
    count: u64,
    /// Time from one changed declaration to the next.
    #[arg(long, default_value = "50ms", value_parser = super::duration)]
    change_every: Duration,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    ensure!(!setup.tls, "this benchmark speaks clear text; leave --tls out");
    let shape = Shape { sealing: true, calls: true, ..Shape::three() };
    let mut stage = Stage::with_shape(setup, PROBING, &shape).await?;
    let workload = Arc::new(Workload::prepare(&stage, args.count).await?);
    let mut report = Report::live("monitoring");
    let idle = fail_over(&mut stage, args.trials, "idle", &mut report).await?;

    let begun = Instant::now();
    workload.fill().await?;
    report.number("fill_s", begun.elapsed().as_secs_f64());
    report.number("declarations_of_each_kind", args.count as f64);
    report.number("alerts", f64::from(stage.cluster.api.alerts().await?));

    let (begun, mut changes) = (Instant::now(), 0);
    let loaded = tokio::select! {
        loaded = fail_over(&mut stage, args.trials, "loaded", &mut report) => loaded?,
        Err(error) = workload.keep_changing(args.change_every, &mut changes) => return Err(error),
    };
    report.number("changes_per_s", changes as f64 / begun.elapsed().as_secs_f64());
    let ratio = loaded.percentile(99.0) / idle.percentile(99.0);
    report.headline("p99_ratio", ratio);
    report.goal("failover p99 under load over that of the idle cluster", Bound::AtMost(1.5), ratio);
    Ok(report)
}

/// Kills the preferred server repeatedly. Returns the milliseconds until every agent had moved.
async fn fail_over(
    stage: &mut Stage,
    count: u32,
    phase: &str,
    report: &mut Report,
) -> Result<Series> {
    let spent = |stage: &Stage| stage.cluster.pids().into_iter().map(cpu_us).sum::<f64>();
    let (begun, spent_before, mut trials) = (Instant::now(), spent(stage), Trials::default());
    for _ in 0..count {
        stage.settled().await?;
        let before = stage.cluster.api.audit_length().await?;
        anywhere_within(PROBING.interval).await;
        let fault = (Anchor::take(), Instant::now());
        stage.break_a()?;
        let seen = watch(stage.cluster.dns(), &stage.name, B).await?;
        stage.note(&mut trials, fault, &seen, before).await?;
        stage.mend_a().await?;
    }
    let cores = (spent(stage) - spent_before) / 1e6 / begun.elapsed().as_secs_f64();
    let every = Series::of(trials.every);
    report.series(&format!("{phase}_failover_ms"), &every);
    report.series(&format!("{phase}_decision_to_answer_ms"), &Series::of(trials.spread));
    report.number(&format!("{phase}_cores_of_all_agents"), cores);
    Ok(every)
}

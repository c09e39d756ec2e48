//! From a killed HTTP server to the new answer over UDP. With a peer, one fault is seen by both at once.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;
use holdfast_wire::pb::v1 as pb;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::Instant;

use super::stage::{A, B, SERVICE, Stage, Trials, anywhere_within, watch};
use crate::Setup;
use crate::cluster::Shape;
use crate::peer::Served;
use crate::peer::gdnsd::{self, Failover};
use crate::peer::zones::ZoneData;
use crate::port;
use crate::process::Process;
use crate::report::{Bound, Report};
use crate::spec::{self, Probing, ZONE};
use crate::stat::{Series, ms};
use crate::wall::Anchor;

/// Failures in a row before an endpoint is down, for both.
const FALL: u32 = 3;
/// The intervals for which goals are set.
const SECOND: Duration = Duration::from_secs(1);

/// Arguments of `failover`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Measured beside Holdfast, with the same interval and the same number of failures.
    #[arg(long, value_enum)]
    peer: Option<Peer>,
    /// How often the server is killed.
    #[arg(long, default_value_t = 10)]
    trials: u32,
    /// From one probe to the next.
    #[arg(long, default_value = "2s", value_parser = super::duration)]
    interval: Duration,
    /// Holdfast's gap between probes while an observer makes up its mind.
    #[arg(long, default_value = "100ms", value_parser = super::duration)]
    confirm: Duration,
    /// Use the check that `holdfast service create` writes for this protocol.
    #[arg(long, value_enum, conflicts_with_all = ["interval", "confirm", "peer"])]
    created: Option<Created>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Created {
    Http,
    Tcp,
    /// TCP with `--watch-connection`.
    TcpWatched,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Peer {
    Gdnsd,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    let timeout = (args.interval / 2).min(SECOND);
    let probing = Probing { interval: args.interval, timeout, confirm: args.confirm, fall: FALL };
    let (probing, check) = match args.created {
        Some(created) => created_check(setup, created).await?,
        None => (probing, spec::http(probing)),
    };
    let mut stage = Stage::with_check(setup, check, &Shape::three()).await?;
    let gdnsd = match args.peer {
        Some(Peer::Gdnsd) => Some(start_gdnsd(args, &stage).await?),
        None => None,
    };
    let mut trials = Trials::default();
    let mut peers = Vec::new();
    for trial in 1..=args.trials {
        let peer = gdnsd.as_ref().map(|(address, _)| *address);
        stage.settled().await?;
        watch(peer.into_iter().collect(), &stage.name, A).await?;
        anywhere_within(probing.interval).await;
        let before = stage.cluster.api.audit_length().await?;
        let (name, agents) = (stage.name.clone(), stage.cluster.dns());
        let peer_look = {
            let name = name.clone();
            tokio::spawn(async move { watch(peer.into_iter().collect(), &name, B).await })
        };
        let look = tokio::spawn(async move { watch(agents, &name, B).await });
        let fault = (Anchor::take(), Instant::now());
        stage.break_a()?;
        let seen = look.await??;
        stage.note(&mut trials, fault, &seen, before).await?;
        peers.extend(peer_look.await??.into_iter().map(|at| ms(at - fault.1)));
        eprintln!(
            "trial {trial}: {:.0} ms, peer {:?}",
            trials.every.last().copied().unwrap_or_default(),
            peers.last()
        );
        stage.mend_a().await?;
    }
    Ok(report(args, probing, &trials, peers))
}

/// Asks the measured binary for the check of a new service.
async fn created_check(setup: &Setup, created: Created) -> Result<(Probing, pb::Check)> {
    let options = match created {
        Created::Http => "--check http",
        Created::Tcp => "--check tcp",
        Created::TcpWatched => "--check tcp --watch-connection",
    };
    let line =
        format!("service create {SERVICE} --external --pool a={A}:80 {options} --dry-run -o json");
    let done = Command::new(&setup.binary).args(line.split(' ')).output().await;
    let done = done.with_context(|| format!("cannot run {}", setup.binary.display()))?;
    ensure!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    let manifest: Value = serde_json::from_slice(&done.stdout)?;
    let written = &manifest["spec"]["checks"][0];
    let time = |key: &str| {
        super::duration(written[key].as_str().unwrap_or_default()).map_err(anyhow::Error::msg)
    };
    let probing = Probing {
        interval: time("interval")?,
        timeout: time("timeout")?,
        confirm: time("confirm")?,
        fall: written["fall"].as_u64().context("the check has no fall")?.try_into()?,
    };
    let mut check = if created == Created::Http { spec::http(probing) } else { spec::tcp(probing) };
    let watches = written["watch_connection"].as_bool().unwrap_or(false);
    match &mut check.kind {
        Some(pb::check::Kind::Http(http)) => http.watch_connection = watches,
        Some(pb::check::Kind::Tcp(tcp)) => tcp.watch_connection = watches,
        _ => {}
    }
    Ok((probing, check))
}

async fn start_gdnsd(args: &Args, stage: &Stage) -> Result<(std::net::SocketAddr, Process)> {
    let interval = args.interval.as_secs();
    if Duration::from_secs(interval) != args.interval || interval == 0 {
        bail!("gdnsd's interval is in whole seconds, and {:?} is not", args.interval);
    }
    let listen = port::local()?;
    let failover =
        Failover { label: SERVICE, a: A, b: B, port: stage.port, interval, threshold: FALL };
    let zones = [ZoneData::bare(ZONE)];
    let served = Served { dir: stage.cluster.dir(), listen, zones: &zones, cpu: None };
    let process = gdnsd::start(&served, &failover).await?;
    Ok((listen, process))
}

fn report(args: &Args, probing: Probing, trials: &Trials, peers: Vec<f64>) -> Report {
    let mut report = Report::new("failover");
    report.number("interval_ms", ms(probing.interval));
    report.number("confirm_ms", ms(probing.confirm));
    let series = trials.series();
    for (name, series) in &series {
        report.series(name, series);
    }
    let (every, spread) = (&series[1].1, &series[3].1);
    if !peers.is_empty() {
        let peer = Series::of(peers);
        let ratio = every.median() / peer.median();
        report.series("gdnsd_answer_ms", &peer);
        report.number("ratio", ratio);
        report.goal("median of every agent's answer over gdnsd's", Bound::AtMost(0.25), ratio);
    }
    if probing.interval == SECOND || args.created.is_some() {
        report.goal("p50, ms", Bound::AtMost(1000.0), every.median());
        report.goal("p99, ms", Bound::AtMost(1600.0), every.percentile(99.0));
    }
    report.goal(
        "decision to every agent's answer, p99, ms",
        Bound::AtMost(25.0),
        spread.percentile(99.0),
    );
    report
}

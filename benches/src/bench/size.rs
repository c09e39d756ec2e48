//! What a group costs as it grows: services in equal parts, a failover among few, among new ones and among all, writers at once, then a
//! large zone and one record of it; and whether the leader keeps its place meanwhile.
//!
//! The services share some listeners, and are probed rarely: what is measured is declaring and deciding, not probing. One
//! more service, probed every second, is the one that fails over. It counts among them, since a group has at most 100,000.

pub(super) mod manifest;
mod writers;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::Result;
use tokio::time::Instant;

use self::manifest::{apply, service, zone};
use super::stage::{A, B, Stage, anywhere_within, watch};
use crate::apply_times::ApplyTimes;
use crate::cluster::Cluster;
use crate::process::resident_mib;
use crate::report::{Bound, Report};
use crate::spec::Probing;
use crate::stat::{Series, ms};
use crate::{Setup, port, site};

/// How the service that fails over is probed.
const PROBING: Probing = Probing {
    interval: Duration::from_secs(1),
    timeout: Duration::from_millis(500),
    confirm: Duration::from_millis(100),
    fall: 3,
};

/// The goal for declaring: a minute for 20,000 services, and five for 100,000.
const MS_A_SERVICE: f64 = 3.0;

/// The goal for the resident memory of an agent with up to 100,000 services.
const MOST_MIB: f64 = 1024.0;

/// After so long without an audit record, the group is at rest.
const QUIET: Duration = Duration::from_secs(3);
/// The longest wait for that.
const LONGEST_WAIT: Duration = Duration::from_secs(900);

/// How often one record of the large zone is changed.
const CHANGES: u8 = 5;

/// Arguments of `size`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How many services.
    #[arg(long, default_value_t = 20_000)]
    services: usize,
    /// In how many files of equal size they are declared, one after the other. With one file, parts are not compared.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    parts: u16,
    /// How many pairs of addresses they share. With few, `probe.per_host` makes probes late, and these are left out.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u8).range(1..=254))]
    pairs: u8,
    /// How often each of their endpoints is probed.
    #[arg(long, default_value = "60s", value_parser = super::duration)]
    interval: Duration,
    /// How many of them there are when the first failovers are measured.
    #[arg(long, default_value_t = 200)]
    few: usize,
    /// How many failovers are measured, among few services and among all.
    #[arg(long, default_value_t = 10)]
    trials: u32,
    /// How long six clients change services at once.
    #[arg(long, default_value = "20s", value_parser = super::duration)]
    writing: Duration,
    /// How many records the large zone has.
    #[arg(long, default_value_t = 100_000)]
    records: usize,
    /// In the end, kill a follower, and measure what its silence and its return cost.
    #[arg(long)]
    silence: bool,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    anyhow::ensure!(!setup.tls, "this benchmark speaks clear text; leave --tls out");
    let mut stage = Stage::set(setup, PROBING).await?;
    let pair = |host| [1, 2].map(|pool| Ipv4Addr::new(127, pool, 0, host));
    let hosts: Vec<[Ipv4Addr; 2]> = (1..=args.pairs).map(pair).collect();
    let port = port::common(hosts.as_flattened())?;
    let pairs: Vec<[SocketAddr; 2]> =
        hosts.iter().map(|two| two.map(|host| (host, port).into())).collect();
    let endpoints = pairs[0];
    let _site = site::start("endpoints", pairs.as_flattened(), stage.cluster.dir()).await?;
    let term = term(&stage.cluster).await?;

    let mut report = Report::live("size");
    report.number("services", args.services as f64);
    let few = args.few.min(args.services.saturating_sub(1));
    declare(args, setup, &stage.cluster, 0..few, &pairs).await?;
    let among_few = failovers(args, &mut stage).await?;
    report.series(&format!("failover_ms_among_{few}"), &among_few);
    declare_all(args, setup, &stage.cluster, &pairs, &mut report).await?;
    let declared = Instant::now();
    compare("new", &failovers(args, &mut stage).await?, &among_few, &mut report);
    let written = writers::write(&stage.cluster.api, endpoints, args.writing).await?;
    report.number("six_writers_per_second_among_new", written);
    await_quiet(&stage.cluster).await?;
    report.number("quiet_after_ms", ms(declared.elapsed()));
    compare("all", &failovers(args, &mut stage).await?, &among_few, &mut report);

    let written = writers::write(&stage.cluster.api, endpoints, args.writing).await?;
    report.headline("six_writers_per_second", written);
    report.number("elections_so_far", (self::term(&stage.cluster).await? - term) as f64);

    let (resident, peak) = memory(&stage.cluster)?;
    report.number("agent_peak_mib", peak);
    report.goal("an agent's memory, MiB", Bound::AtMost(MOST_MIB), resident);
    let times = ApplyTimes::read(&stage.cluster, &[0, 1, 2]).await?;
    times.report_since(&ApplyTimes::default(), "services", &mut report);

    declare_zone(args, setup, &stage.cluster, &mut report).await?;
    if args.silence {
        silence(args, &mut stage.cluster, endpoints, &mut report).await?;
    }
    let elections = self::term(&stage.cluster).await? - term;
    report.goal("changes of leader", Bound::AtMost(0.0), elections as f64);
    Ok(report)
}

/// Returns the largest resident memory of an agent in MiB: at present, and at its peak.
fn memory(cluster: &Cluster) -> Result<(f64, f64)> {
    cluster.pids().into_iter().try_fold((0.0_f64, 0.0_f64), |most, pid| {
        let (resident, peak) = resident_mib(pid)?;
        Ok((most.0.max(resident), most.1.max(peak)))
    })
}

/// Holds failovers among many services against those among few.
fn compare(among: &str, many: &Series, few: &Series, report: &mut Report) {
    report.series(&format!("failover_ms_among_{among}"), many);
    let what = format!("failover among {among} over among few");
    report.goal(&what, Bound::AtMost(1.5), many.median() / few.median());
}

/// Declares all services in parts, those that are there once more: as a file of all would.
async fn declare_all(
    args: &Args,
    setup: &Setup,
    cluster: &Cluster,
    pairs: &[[SocketAddr; 2]],
    report: &mut Report,
) -> Result<()> {
    let size = args.services.div_ceil(args.parts.into());
    let (mut total, mut costs) = (Duration::ZERO, Vec::new());
    for part in 0..usize::from(args.parts) {
        let services = (part * size)..((part + 1) * size).min(args.services.saturating_sub(1));
        let (took, cpu_ms) = declare(args, setup, cluster, services, pairs).await?;
        report.number(&format!("part_{}_ms", part + 1), ms(took));
        report.number(&format!("part_{}_cpu_ms", part + 1), cpu_ms);
        total += took;
        costs.push(cpu_ms);
    }
    report.headline("services_ms", ms(total));
    let allowed = MS_A_SERVICE * args.services.max(20_000) as f64;
    report.goal("all services declared, ms", Bound::AtMost(allowed), ms(total));
    if let [first, .., last] = costs[..] {
        let what = "processor time of the last part over the first";
        report.goal(what, Bound::AtMost(2.0), last / first);
    }
    Ok(())
}

/// Waits until the audit log is quiet: the first opinions on new services follow their declaration.
async fn await_quiet(cluster: &Cluster) -> Result<()> {
    let (deadline, mut before) = (Instant::now() + LONGEST_WAIT, None);
    loop {
        let length = cluster.api.audit_length().await?;
        if before.replace(length) == Some(length) {
            return Ok(());
        }
        anyhow::ensure!(Instant::now() < deadline, "the audit log does not come to rest");
        tokio::time::sleep(QUIET).await;
    }
}

/// Declares a large zone, then again and again with one record changed.
async fn declare_zone(
    args: &Args,
    setup: &Setup,
    cluster: &Cluster,
    report: &mut Report,
) -> Result<()> {
    let (took, cpu_ms) = apply(setup, cluster, &zone(args.records, 1)).await?;
    report.number("records", args.records as f64);
    report.headline("zone_ms", ms(took));
    report.number("zone_cpu_ms", cpu_ms);
    let (mut times, mut costs) = (Vec::new(), Vec::new());
    for version in 2..2 + CHANGES {
        let (took, cpu_ms) = apply(setup, cluster, &zone(args.records, version)).await?;
        times.push(ms(took));
        costs.push(cpu_ms);
    }
    report.headline("one_record_ms", Series::of(times).median());
    report.number("one_record_cpu_ms", Series::of(costs).median());
    Ok(())
}

/// Kills a follower, whose opinions on all services become void. The other agents must stay heard, also under writers.
async fn silence(
    args: &Args,
    cluster: &mut Cluster,
    endpoints: [SocketAddr; 2],
    report: &mut Report,
) -> Result<()> {
    const SILENCED: &str = "observer.silenced";
    // Writers ask the first agent that answers.
    let follower = if cluster.leader().await? == 2 { 1 } else { 2 };
    let before = cluster.api.audit_length().await?;
    let others = [0, 3 - follower];
    let times = ApplyTimes::read(cluster, &others).await?;
    let killed = Instant::now();
    cluster.kill(follower);
    cluster.api.await_record(SILENCED, before, |_| true).await?;
    report.number("kill_to_silenced_ms", ms(killed.elapsed()));
    let written = writers::write(&cluster.api, endpoints, args.writing).await?;
    report.number("six_writers_per_second_after_it", written);
    let silenced = cluster.api.records(SILENCED, before).await?.len();
    report.goal("observers taken for silent", Bound::AtMost(1.0), silenced as f64);
    let (resident, peak) = memory(cluster)?;
    report.number("agent_mib_after_silence", resident);
    report.number("agent_peak_mib_after_silence", peak);
    let silent = ApplyTimes::read(cluster, &others).await?;
    silent.report_since(&times, "silence", report);

    cluster.restart(follower).await?;
    tokio::time::sleep(args.interval + args.writing).await;
    ApplyTimes::read(cluster, &others).await?.report_since(&silent, "return", report);
    Ok(())
}

async fn declare(
    args: &Args,
    setup: &Setup,
    cluster: &Cluster,
    services: std::ops::Range<usize>,
    pairs: &[[SocketAddr; 2]],
) -> Result<(Duration, f64)> {
    let text: String = services
        .map(|number| service(number, pairs[number % pairs.len()], args.interval))
        .collect();
    apply(setup, cluster, &text).await
}

/// How long every agent's answer takes to move once the preferred server is killed, in milliseconds.
async fn failovers(args: &Args, stage: &mut Stage) -> Result<Series> {
    let mut took = Vec::new();
    for _ in 0..args.trials {
        watch(stage.cluster.dns(), &stage.name, A).await?;
        anywhere_within(PROBING.interval).await;
        let fault = Instant::now();
        stage.break_a()?;
        let seen = watch(stage.cluster.dns(), &stage.name, B).await?;
        took.extend(seen.into_iter().max().map(|last| ms(last - fault)));
        stage.mend_a().await?;
    }
    Ok(Series::of(took))
}

/// The leader's term.
pub(super) async fn term(cluster: &Cluster) -> Result<u64> {
    let leader = cluster.leader().await?;
    Ok(cluster.api.standing(cluster.agents[leader].addresses.api).await?.term)
}

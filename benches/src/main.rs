//! Side-by-side benchmarks: Holdfast and real peers, on the same machine, in the same run.
//!
//! ```text
//! holdfast-bench failover --peer gdnsd      fault ─▶ new answer, one fault seen by both
//! holdfast-bench leader-failover            the same with the leader killed at that moment
//! holdfast-bench mass                       thousands of services whose region dies
//! holdfast-bench exclusive                  verdict ─▶ the next writer may write
//! holdfast-bench steps                      what a step of a plan costs beyond its hook
//! holdfast-bench evacuate                   an order ─▶ a thousand services have left their region
//! holdfast-bench dns --peer nsd,gdnsd       answers per second, their cost and their time, one core each
//! holdfast-bench memory                     memory of an idle agent, and of each name
//! holdfast-bench xdp                        the same through XDP, over veth, and under a flood
//! holdfast-bench probes --peer haproxy      processor time of an HTTP check, with a new connection and with reuse
//! holdfast-bench blackbox --baseline FILE   the same against an earlier build and the blackbox exporter
//! holdfast-bench size                       declaring 20,000 services and a zone of 100,000 records
//! holdfast-bench registrations --peer etcd  durable writes, three nodes each
//! holdfast-bench alerts                     decision ─▶ notification, and what thousands of alerts cost
//! holdfast-bench monitoring                 failover beside monitoring at its limits, over that of an idle cluster
//! holdfast-bench console                    page times among 20,000 services, and failover with 100 open browsers
//! holdfast-bench backup                     a backup of 2,000 services, and its restore
//! ```
//!
//! What counts is the ratio within one run: machines are noisy. Everything listens on loopback, every server is a
//! child process that is killed by its id at the end, on failure and on a signal as well, and every run has an end.
//!
//! What it deliberately does not do: judge. A goal that is missed is printed as missed and the exit code stays 0.

mod api;
mod apply_times;
mod ask;
mod bench;
mod cluster;
mod encrypted;
mod load;
mod others;
mod peer;
mod port;
mod process;
mod report;
mod site;
mod spec;
mod stat;
mod wall;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::{Parser, Subcommand, ValueEnum};
use tokio::signal::unix::{SignalKind, signal};

/// The longest that any benchmark may run.
const LONGEST_RUN: Duration = Duration::from_secs(3600);

/// Benchmarks of Holdfast against real peers.
#[derive(Debug, Parser)]
#[command(name = "holdfast-bench")]
struct Cli {
    #[command(subcommand)]
    bench: Bench,
    /// How the result is printed: `json` adds one line of JSON at the end.
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Text)]
    output: Format,
    #[command(flatten)]
    setup: Setup,
}

/// Where and with what.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Setup {
    /// The holdfast binary.
    #[arg(long, global = true, env = "HOLDFAST_BIN", default_value = "target/dist/holdfast")]
    pub binary: PathBuf,
    /// Data directories are made under this one; it should lie on a real disk.
    #[arg(long, global = true, default_value = "target")]
    pub dir: PathBuf,
    /// Keep the data directories and logs.
    #[arg(long, global = true)]
    pub keep: bool,
    /// The agents speak mutual TLS instead of clear text.
    #[arg(long, global = true)]
    pub tls: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Text,
    Json,
}

#[derive(Debug, Subcommand)]
enum Bench {
    /// From a killed HTTP server to the new answer.
    Failover(bench::failover::Args),
    /// From an HTTP server and the leader killed at once to the new answer.
    LeaderFailover(bench::leader::Args),
    /// Many services whose first pools die together.
    Mass(bench::mass::Args),
    /// From the verdict on the writer of an exclusive service to the activation of the next one.
    Exclusive(bench::exclusive::Args),
    /// What a step of a plan costs beyond its hook.
    Steps(bench::plans::StepsArgs),
    /// From an order to evacuate a region to the new answers of all its services.
    Evacuate(bench::plans::EvacuateArgs),
    /// DNS answers per second, their cost, and how long they take.
    Dns(bench::dns::Args),
    /// DNS through XDP against the sockets and Knot, and under a flood; needs root.
    Xdp(bench::dns::xdp::Args),
    /// Memory of an idle agent, and of each name beside other servers.
    Memory(bench::dns::memory::Args),
    /// Processor time of an HTTP check, with a new connection and with reuse.
    Probes(bench::probes::Args),
    /// CPU time of an HTTP check, against an earlier build and the blackbox exporter.
    Blackbox(bench::blackbox::Args),
    /// Durable registrations per second.
    Registrations(bench::registrations::Args),
    /// What declaring costs as a group grows, and whether the leader keeps its place.
    Size(bench::size::Args),
    /// From a decision to the notification of people, and the cost of many alerts at rest.
    Alerts(bench::alerts::Args),
    /// Failover while every monitoring kind is at its limit and changing, against an idle cluster.
    Monitoring(bench::monitoring::Args),
    /// Page times of the shared console, and failover with and without open browsers.
    Console(bench::console::Args),
    /// What a backup costs the leader, and how long its restore takes.
    Backup(bench::backup::Args),
    /// Serves HTTP until killed: what is killed in the benchmarks.
    #[command(hide = true)]
    Site(site::Args),
    /// Serves HTTP and counts until killed: what `probes` checks.
    #[command(hide = true)]
    ProbeTargets(bench::probes::targets::Args),
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    let mut term = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // Dropping the future drops the children's owners, which kills them.
    let ran = tokio::select! {
        ran = tokio::time::timeout(LONGEST_RUN, run(&cli)) => ran.context("the benchmark did not end in time")?,
        _ = term.recv() => bail!("stopped by a signal"),
        _ = interrupt.recv() => bail!("stopped by a signal"),
    };
    let Some(report) = ran? else { return Ok(()) };
    print!("{}", report.text());
    if cli.output == Format::Json {
        println!("{}", report.json());
    }
    Ok(())
}

async fn run(cli: &Cli) -> Result<Option<report::Report>> {
    let setup = &cli.setup;
    match &cli.bench {
        Bench::Failover(args) => bench::failover::run(args, setup).await.map(Some),
        Bench::LeaderFailover(args) => bench::leader::run(args, setup).await.map(Some),
        Bench::Mass(args) => bench::mass::run(args, setup).await.map(Some),
        Bench::Exclusive(args) => bench::exclusive::run(args, setup).await.map(Some),
        Bench::Steps(args) => bench::plans::steps(args, setup).await.map(Some),
        Bench::Evacuate(args) => bench::plans::evacuate(args, setup).await.map(Some),
        Bench::Dns(args) => bench::dns::run(args, setup).await.map(Some),
        Bench::Memory(args) => bench::dns::memory::run(args, setup).await.map(Some),
        Bench::Xdp(args) => bench::dns::xdp::run(args, setup).await.map(Some),
        Bench::Registrations(args) => bench::registrations::run(args, setup).await.map(Some),
        Bench::Size(args) => bench::size::run(args, setup).await.map(Some),
        Bench::Alerts(args) => bench::alerts::run(args, setup).await.map(Some),
        Bench::Monitoring(args) => bench::monitoring::run(args, setup).await.map(Some),
        Bench::Console(args) => bench::console::run(args, setup).await.map(Some),
        Bench::Backup(args) => bench::backup::run(args, setup).await.map(Some),
        Bench::Probes(args) => bench::probes::run(args, setup).await.map(Some),
        Bench::Blackbox(args) => bench::blackbox::run(args, setup).await.map(Some),
        Bench::ProbeTargets(args) => bench::probes::targets::serve(args).await.map(|()| None),
        Bench::Site(args) => site::serve(args).await.map(|()| None),
    }
}

//! DNS through XDP: against our own sockets and Knot with XDP, and under a flood.
//!
//! ```text
//! processor 1, namespace of the clients        processor 0, namespace of the servers
//! generator ─┬─ veth sockets ──────────────────▶ agent, by its sockets
//!            ├─ veth xdp ──────────────────────▶ the same agent, by XDP
//!            └─ veth knot ─────────────────────▶ knotd, by XDP
//! ```
//!
//! Over a veth the sender's processor does the receiver's softirq. So the generator pays for the
//! way of a query into the server's socket or ring. The server pays for the way of its reply into
//! the generator's socket. The first rounds and the flood run so. In further rounds each side pays
//! for what it receives itself (`receivers`). The times of both sides are reported.

mod flood;
mod network;
mod receivers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use rand::seq::SliceRandom as _;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

use self::network::{Clients, Link};
use self::receivers::Receivers;
use super::kind::{self, Kind};
use super::{CLIENT_CPU, OTHERS, SERVER_CPU, undisturbed_with};
use crate::cluster::{Cluster, Shape};
use crate::load::{DnsQuery, closed};
use crate::peer::zones::ZoneData;
use crate::peer::{self, Served, knot};
use crate::process::{Process, cpu_us};
use crate::report::{Bound, Report};
use crate::stat::Series;
use crate::{Setup, port, spec};

const SOCKETS: Link = Link { name: "sockets", number: 1 };
const XDP: Link = Link { name: "xdp", number: 2 };
const KNOT: Link = Link { name: "knot", number: 3 };
const OWN_ADDRESSES: &[SocketAddr] = &[SOCKETS.server(), XDP.server()];

/// How long a server may take to answer all names.
const LIMIT: Duration = Duration::from_secs(60);
const WARM_UP: Duration = Duration::from_millis(300);

/// Arguments of `xdp`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Names served.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    names: u32,
    /// How often each server is measured, in an order that is shuffled each time.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// How long each measurement takes.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
    /// How long each server is flooded; 0 leaves that out.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(0..=30))]
    flood_seconds: u64,
    /// The process whose network namespace this one has left.
    #[arg(long, hide = true)]
    left: Option<u32>,
}

/// A server under test.
#[derive(Debug, Clone, Copy)]
struct Server {
    link: Link,
    pid: u32,
    /// `None` while senders pay for receiving.
    receivers: Option<Receivers>,
}

impl Server {
    /// The time so far of the threads that receive for the server, and for the client.
    fn receiving_us(self) -> [f64; 2] {
        self.receivers.map_or([0.0; 2], |threads| [threads.server, threads.client].map(cpu_us))
    }
}

/// One measurement. The times are those of one answer.
#[derive(Debug, Clone, Copy)]
struct Trial {
    rate: f64,
    server_us: f64,
    generator_us: f64,
    /// The questions that got no reply in the whole measurement.
    lost: f64,
}

/// The trials of each server, round by round.
#[derive(Debug, Default)]
struct Trials {
    of: BTreeMap<&'static str, Vec<Trial>>,
    disturbed: u32,
}

/// The generator's side.
#[derive(Debug)]
struct Load {
    clients: Clients,
    questions: Arc<Vec<DnsQuery>>,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    let processors = std::thread::available_parallelism()?.get();
    ensure!(processors > CLIENT_CPU, "server and generator need a processor each");
    network::isolate(args.left)?;
    let clients = Clients::behind(&[SOCKETS, XDP, KNOT], setup).await?;
    let zones = kind::zones(args.names as usize, false);
    let shape = Shape {
        agents: 1,
        dns_threads: 1,
        cpu: Some(SERVER_CPU),
        dns_at: OWN_ADDRESSES,
        dns_keys: "xdp = [\"xdp\"]\nrate_limit_per_prefix = 0\n",
        ..Shape::three()
    };
    let cluster = Cluster::start(setup, &shape).await?;
    for zone in &zones {
        cluster.api.apply_zone(spec::zone_of(zone)).await?;
    }
    XDP.check_native().context("the agent's log says why (--keep)")?;
    let server = |link, pid| Server { link, pid, receivers: None };
    let mut servers = [SOCKETS, XDP].map(|link| server(link, cluster.pids()[0])).to_vec();
    let knot = start_knot(&cluster, &zones).await;
    match &knot {
        Ok(process) => servers.push(server(KNOT, process.id())),
        Err(error) => eprintln!("knot is left out, as it does not run with XDP here: {error:#}"),
    }
    let load = Load { clients, questions: Arc::new(Kind::A.questions(args.names as usize)?) };
    let mut report = Report::new("xdp");
    report.number("knot measured", f64::from(u8::from(knot.is_ok())));
    let trials = load.rounds(args, &servers).await?;
    tell("sender pays", &trials, &mut report);
    let span = Duration::from_secs(args.flood_seconds);
    for server in servers.iter().filter(|_| !span.is_zero()) {
        let cost = series(&trials.of[server.link.name], |trial| trial.server_us).median();
        flood::measure(&load, *server, cost, span, &mut report).await?;
    }
    for server in &mut servers {
        server.receivers = Some(Receivers::start(server.link, &load.clients)?);
    }
    tell("receiver pays", &load.rounds(args, &servers).await?, &mut report);
    Ok(report)
}

/// Starts Knot. Its sockets are on loopback, so all its answers over the veth come through XDP.
async fn start_knot(cluster: &Cluster, zones: &[ZoneData]) -> Result<Process> {
    let listen = port::local()?;
    let served = Served { dir: cluster.dir(), listen, zones, cpu: Some(SERVER_CPU) };
    let launch = knot::launch_with(&served, &format!("xdp:\n  listen: \"{}@53\"\n", KNOT.name))?;
    let host = zones.last().and_then(|zone| zone.hosts.first()).context("no name to serve")?;
    let process = peer::ready(launch, &served, &host.name).await?;
    KNOT.check_native()?;
    Ok(process)
}

impl Load {
    async fn rounds(&self, args: &Args, servers: &[Server]) -> Result<Trials> {
        for server in servers {
            let deadline = Instant::now() + LIMIT;
            while let Err(error) = self.measure(*server, WARM_UP).await {
                ensure!(Instant::now() < deadline, "{error:#}");
            }
        }
        let receivers = servers.iter().filter_map(|server| server.receivers);
        let threads: Vec<u32> = receivers.flat_map(|both| [both.server, both.client]).collect();
        let mut trials = Trials::default();
        for round in 1..=args.rounds {
            let measure = async || {
                let (mut order, mut measured) = (servers.to_vec(), Vec::new());
                order.shuffle(&mut rand::rng());
                for server in order {
                    let trial = self.measure(server, Duration::from_secs(args.seconds)).await?;
                    measured.push((server.link.name, trial));
                }
                Ok(measured)
            };
            let (measured, others) = undisturbed_with(&threads, measure).await?;
            trials.disturbed += u32::from(others > OTHERS);
            for (name, trial) in measured {
                eprintln!("round {round}: {name} {trial:.2?}, others {others:.2}");
                trials.of.entry(name).or_default().push(trial);
            }
        }
        Ok(trials)
    }

    /// Errors: a wrong answer, or none at all.
    async fn measure(&self, server: Server, span: Duration) -> Result<Trial> {
        let (Server { link, pid, .. }, questions) = (server, Arc::clone(&self.questions));
        let ask = move || {
            let outcome = closed::run_joined(link.server(), &questions, span)?;
            Ok((outcome, Duration::try_from(clock_gettime(ClockId::ThreadCPUTime))?))
        };
        let (before, [server_before, client_before]) = (cpu_us(pid), server.receiving_us());
        let (outcome, generator) = self.clients.run(ask).await.context(link.name)?;
        let [server_after, client_after] = server.receiving_us();
        let spent = cpu_us(pid) - before + server_after - server_before;
        let answers = outcome.answered as f64;
        if outcome.wrong > 0 || outcome.answered == 0 {
            bail!("{} gave {} wrong answers and {answers} right ones", link.name, outcome.wrong);
        }
        let generator_us = (generator.as_secs_f64() * 1e6 + client_after - client_before) / answers;
        Ok(Trial {
            rate: outcome.rate(),
            server_us: spent / answers,
            generator_us,
            lost: outcome.lost as f64,
        })
    }
}

fn series(trials: &[Trial], figure: impl Fn(&Trial) -> f64) -> Series {
    Series::of(trials.iter().map(figure).collect())
}

/// Reports each server, and the medians of the ratios within a round.
fn tell(way: &str, trials: &Trials, report: &mut Report) {
    report.number(&format!("{way}: disturbed rounds"), f64::from(trials.disturbed));
    for (name, trials) in &trials.of {
        let mut tell = |what: &str, figure: fn(&Trial) -> f64| {
            report.series(&format!("{way}, {name}: {what}"), &series(trials, figure));
        };
        tell("answers/s", |one| one.rate);
        tell("server us/answer", |one| one.server_us);
        tell("generator us/answer", |one| one.generator_us);
        tell("lost", |one| one.lost);
    }
    for (other, goal) in [(SOCKETS.name, 2.5), (KNOT.name, 1.0)] {
        let Some(others) = trials.of.get(other) else { continue };
        let ratio = |figure: fn(&Trial) -> f64| {
            let pairs = trials.of[XDP.name].iter().zip(others);
            Series::of(pairs.map(|(own, other)| figure(own) / figure(other)).collect()).median()
        };
        let named = |what: &str| format!("{way}: {what}, to {other}");
        report.headline(&named("per server time"), ratio(|one| 1.0 / one.server_us));
        let both = ratio(|one| 1.0 / (one.server_us + one.generator_us));
        report.headline(&named("per time of both"), both);
        report.goal(&named("answers/s"), Bound::AtLeast(goal), ratio(|one| one.rate));
    }
}

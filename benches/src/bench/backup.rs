//! What a backup of many services costs the leader, and how long their restore takes.
//!
//! One client changes a service again and again, at rest and while the leader takes backups.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use hickory_proto::rr::Name;
use tokio::process::Command;
use tokio::time::Instant;

use super::size::manifest::{apply, service};
use super::size::term;
use crate::ask::Asker;
use crate::cluster::{Cluster, Shape};
use crate::process::cpu_us;
use crate::report::{Bound, Report};
use crate::stat::{Series, ms};
use crate::{Setup, port, site, spec};

const HOSTS: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 1, 0, 1), Ipv4Addr::new(127, 2, 0, 1)];
/// How long the services may take to be up, and to be answered after the restore.
const LIMIT: Duration = Duration::from_secs(180);
/// How long writes are measured without a backup.
const AT_REST: Duration = Duration::from_secs(3);

/// Arguments of `backup`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How many services.
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u32).range(1..))]
    services: u32,
    /// How many backups are measured.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    trials: u32,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    ensure!(!setup.tls, "this benchmark speaks clear text; leave --tls out");
    let mut cluster = Cluster::start(setup, &Shape { sealing: true, ..Shape::three() }).await?;
    let port = port::common(&HOSTS)?;
    let endpoints = HOSTS.map(|host| SocketAddr::from((host, port)));
    let _site = site::start("endpoints", &endpoints, cluster.dir()).await?;
    cluster.api.apply_zone(spec::zone()).await?;
    let count = args.services as usize;
    let services = (0..count).map(|n| service(n, endpoints, Duration::from_secs(60)));
    apply(setup, &cluster, &services.collect::<String>()).await?;
    cluster.api.await_up(2, LIMIT).await?;
    let name = Name::from_ascii(format!("s{}.{}.", count - 1, spec::ZONE))?;
    let answer = Asker::new(cluster.dns()[0]).await?.ask(&name).await?;

    let mut report = Report::new("backup");
    report.number("services", count as f64);
    let file = cluster.dir().join("backup.age").display().to_string();
    measure(args, setup, &cluster, &file, &mut report).await?;
    report.number("file_bytes", std::fs::metadata(&file)?.len() as f64);

    (0..cluster.agents.len()).for_each(|place| cluster.kill(place));
    let empty = Cluster::start(setup, &Shape::three()).await?;
    let key = cluster.dir().join("sealing.key").display().to_string();
    let all: Vec<SocketAddr> = empty.agents.iter().map(|agent| agent.addresses.api).collect();
    let words = ["cluster", "restore", file.as_str(), "--sealing-key", key.as_str(), "--yes"];
    let (mut asker, begun) = (Asker::new(empty.dns()[0]).await?, Instant::now());
    ensure!(!answer.is_empty(), "the service has no answer");
    let (restored, answered) = tokio::try_join!(holdfast(setup, &all, &words), async {
        while asker.ask(&name).await.ok().is_none_or(|now| !same(&now, &answer)) {
            ensure!(begun.elapsed() < LIMIT, "the restored cluster gives no right answer");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(ms(begun.elapsed()))
    })?;
    report.number("restore_command_ms", restored);
    report.headline("restore_to_answer_ms", answered);
    report.goal("restore to the first right answer, ms", Bound::AtMost(10_000.0), answered);
    Ok(report)
}

fn same(one: &[Ipv4Addr], other: &[Ipv4Addr]) -> bool {
    one.len() == other.len() && one.iter().all(|address| other.contains(address))
}

/// Takes backups of the leader: first alone, then beside writes.
async fn measure(
    args: &Args,
    setup: &Setup,
    cluster: &Cluster,
    file: &str,
    report: &mut Report,
) -> Result<()> {
    let (first_term, leader) = (term(cluster).await?, cluster.leader().await?);
    let (api, pid) = ([cluster.agents[leader].addresses.api], cluster.pids()[leader]);
    let backups = async || {
        let mut took = Vec::new();
        for _ in 0..args.trials {
            took.push(holdfast(setup, &api, &["backup", "create", file, "--overwrite"]).await?);
        }
        anyhow::Ok(Series::of(took))
    };
    let before = cpu_us(pid);
    let took = backups().await?;
    let cpu_ms = (cpu_us(pid) - before) / 1000.0 / f64::from(args.trials);
    report.series("backup_ms", &took);
    report.headline("leader_cpu_ms", cpu_ms);
    report.goal("the leader's processor time for a backup, ms", Bound::AtMost(1000.0), cpu_ms);

    let until = Instant::now() + AT_REST;
    report.series("write_ms_at_rest", &writes(cluster, || Instant::now() >= until).await?);
    let over = Cell::new(false);
    let (beside, _) = tokio::try_join!(writes(cluster, || over.get()), async {
        backups().await.inspect(|_| over.set(true))
    })?;
    report.series("write_ms_beside_backups", &beside);
    report.headline("longest_write_ms", beside.max());
    let elections = term(cluster).await? - first_term;
    report.goal("changes of leader", Bound::AtMost(0.0), elections as f64);
    Ok(())
}

/// Changes one service until it is over; returns how long each change took.
async fn writes(cluster: &Cluster, is_over: impl Fn() -> bool) -> Result<Series> {
    let mut took = Vec::new();
    while !is_over() {
        let [a, b] = HOSTS.map(|host| SocketAddr::from((host, 1 + u16::from(took.len() % 2 == 0))));
        let service = spec::service("written", spec::two_pools(a, b), spec::heartbeat());
        let begun = Instant::now();
        cluster.api.apply_service(service).await?;
        took.push(ms(begun.elapsed()));
    }
    Ok(Series::of(took))
}

/// Runs a command against these agents; returns how long it took, in milliseconds.
async fn holdfast(setup: &Setup, agents: &[SocketAddr], words: &[&str]) -> Result<f64> {
    let endpoints: Vec<String> = agents.iter().map(ToString::to_string).collect();
    let mut command = Command::new(&setup.binary);
    command.args(words).args(["--plaintext", "--endpoint"]).arg(endpoints.join(","));
    let begun = Instant::now();
    let done = command.kill_on_drop(true).output().await?;
    ensure!(done.status.success(), "{words:?}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(ms(begun.elapsed()))
}

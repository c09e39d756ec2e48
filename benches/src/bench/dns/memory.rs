//! Memory alone: of an idle agent, and of each name beside other servers.
//!
//! ```text
//! an agent without zones ─▶ rest ─▶ its memory
//! for each number of names: every server has the same zones ─▶ every name is asked for ─▶ rest ─▶ their memory
//! ```
//!
//! Each name has two records, so `--names 1000,500000` is a million records. A wrong answer ends the benchmark.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use hickory_proto::rr::Name;

use super::kind::{self, Kind};
use super::server::{Field, OWN};
use crate::Setup;
use crate::ask::Asker;
use crate::cluster::{Cluster, Shape};
use crate::peer::DnsPeer;
use crate::process::{own_bytes, proportional_bytes, resident_mib};
use crate::report::{Bound, Report};

const MIB: f64 = 1024.0 * 1024.0;
/// How long the names of one zone may take to be answered.
const LIMIT: Duration = Duration::from_secs(60);

/// Arguments of `memory`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Measured beside Holdfast; none if the flag has no value.
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0.., default_value = "nsd,gdnsd")]
    peer: Vec<DnsPeer>,
    /// Names served; each number is a run of its own.
    #[arg(long, value_delimiter = ',', default_value = "1000,100000")]
    names: Vec<usize>,
    /// All zones are signed, and each name is asked for with its signature.
    #[arg(long)]
    signed: bool,
    /// How long the servers are left alone before their memory is read.
    #[arg(long, default_value = "5s", value_parser = crate::bench::duration)]
    rest: Duration,
}

/// Measures.
pub(crate) async fn run(args: &Args, setup: &Setup) -> Result<Report> {
    let kind = if args.signed { Kind::Signed } else { Kind::Aaaa };
    let dns = super::Args {
        peer: args.peer.clone(),
        names: args.names.clone(),
        kinds: vec![kind],
        rounds: 1,
        seconds: 1,
        threads: 1,
        updates: 0,
        probes: 0,
        elections: 0,
    };
    dns.check()?;
    let mut report = Report::new("memory");
    let (idle, idle_own) = idle_mib(args, setup).await?;
    report.headline("idle_mib", idle);
    report.number("idle_own_mib", idle_own);
    let mut sizes: BTreeMap<&str, BTreeMap<usize, f64>> = BTreeMap::new();
    for names in args.names.iter().copied() {
        let field = Field::set(&dns, setup, names, args.signed).await?;
        ask_for_all(&field, names).await?;
        field.warm_up(kind, &Arc::new(kind.questions(names)?)).await?;
        tokio::time::sleep(args.rest).await;
        for server in &field.servers {
            let bytes = proportional_bytes(server.pid)?;
            report.number(&format!("memory_mib_{}_{names}", server.name), bytes / MIB);
            let own = own_bytes(server.pid)?;
            report.number(&format!("own_mib_{}_{names}", server.name), own / MIB);
            sizes.entry(server.name).or_default().insert(names, own);
        }
        report.number(&format!("peak_mib_{OWN}_{names}"), resident_mib(field.own().pid)?.1);
    }
    for (server, sizes) in &sizes {
        let Some(each) = per_name(sizes) else { continue };
        report.headline(&format!("memory_per_name_bytes_{server}"), each);
        if *server == OWN {
            report.goal("bytes a name", Bound::AtMost(400.0), each);
        }
    }
    Ok(report)
}

/// All memory of an idle agent, and that without pages of files.
async fn idle_mib(args: &Args, setup: &Setup) -> Result<(f64, f64)> {
    let cluster = Cluster::start(setup, &Shape { agents: 1, ..Shape::three() }).await?;
    tokio::time::sleep(args.rest).await;
    let pid = cluster.pids()[0];
    Ok((proportional_bytes(pid)? / MIB, own_bytes(pid)? / MIB))
}

/// Compares the IPv4 address of every name with the declared one, at every server.
async fn ask_for_all(field: &Field, names: usize) -> Result<()> {
    for zone in kind::zones(names, false) {
        let owners = zone.hosts.iter().map(|host| Name::from_ascii(format!("{}.", host.name)));
        let owners: Vec<Name> = owners.collect::<Result<_, _>>()?;
        for server in &field.servers {
            let mut asker = Asker::new(server.address).await?;
            asker.await_all(&owners, |place| zone.hosts[place].v4, LIMIT).await?;
        }
    }
    Ok(())
}

/// The growth from the fewest names to the most, for each added name.
pub(super) fn per_name(sizes: &BTreeMap<usize, f64>) -> Option<f64> {
    let mut sizes = sizes.iter();
    let ((few, small), (many, large)) = (sizes.next()?, sizes.next_back()?);
    Some((large - small) / (many - few) as f64)
}

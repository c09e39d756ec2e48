//! Faults of a lab's network that count what they hit: drops, a narrow link, and a delay line.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::{API, LIMIT};
use holdfast_tests::lab::Host;
use holdfast_tests::process::{Process, run};
use holdfast_tests::{Scene, poll, workspace};
use tokio::time::Instant;

fn does(host: &Host, program: &str, words: &str) -> Result<String> {
    run(host.command(program).args(words.split(' ')))?
        .ok()
        .with_context(|| format!("{program} {words}"))
}

/// The sum of the numbers that follow a word.
fn sum_after(word: &str, text: &str) -> u64 {
    let numbers = text.split(word).skip(1).filter_map(|rest| rest.split_whitespace().next());
    numbers.filter_map(|number| number.parse::<u64>().ok()).sum()
}

/// Matches the packets from some hosts to others.
pub(super) fn flow(from: &[Ipv4Addr], to: &[Ipv4Addr]) -> String {
    let set = |all: &[Ipv4Addr]| all.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    format!("ether type ip ip saddr {{ {} }} ip daddr {{ {} }}", set(from), set(to))
}

/// Matches the packets between two sides.
pub(super) fn between(one: &[Ipv4Addr], other: &[Ipv4Addr]) -> Vec<String> {
    vec![flow(one, other), flow(other, one)]
}

/// Rules that drop packets until they are lifted.
#[derive(Debug)]
pub(super) struct Drops {
    host: Host,
    family: &'static str,
}

impl Drops {
    /// Drops what matches at the bridge.
    pub(super) fn at_bridge(scene: &Scene, matches: &[String]) -> Result<Self> {
        Self { host: scene.lab.switch(), family: "bridge" }.install("forward", matches)
    }

    /// Drops what reaches a host from these, also by a delay line.
    pub(super) fn of_senders(host: &Host, senders: &[Ipv4Addr]) -> Result<Self> {
        let matches: Vec<_> = senders.iter().map(|one| format!("ip saddr {one}")).collect();
        Self { host: host.clone(), family: "ip" }.install("input", &matches)
    }

    /// Drops all that reaches a host.
    pub(super) fn black_hole(host: &Host) -> Result<Self> {
        Self { host: host.clone(), family: "ip" }.install("input", &[String::new()])
    }

    fn install(self, hook: &str, matches: &[String]) -> Result<Self> {
        let rules: String = matches.iter().map(|one| format!("{one} counter drop\n")).collect();
        let table = format!(
            "table {} chaos {{\nchain drops {{\ntype filter hook {hook} priority 0;\n{rules}}}\n}}\n",
            self.family
        );
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(file.path(), table)?;
        run(self.host.command("nft").arg("-f").arg(file.path()))?.ok()?;
        Ok(self)
    }

    /// Lets everything through again. Returns how many packets were dropped.
    pub(super) fn lift(self) -> Result<u64> {
        let listed = does(&self.host, "nft", &format!("list table {} chaos", self.family))?;
        does(&self.host, "nft", &format!("delete table {} chaos", self.family))?;
        Ok(sum_after("counter packets", &listed))
    }
}

/// Lets a host send 64 kbit/s, or as much as `HOLDFAST_THROTTLE` says in the units of `tc`.
pub(super) fn narrow(host: &Host) -> Result<()> {
    let rate = std::env::var("HOLDFAST_THROTTLE").unwrap_or_else(|_| "64kbit".to_owned());
    does(host, "tc", &format!("qdisc add dev eth0 root tbf rate {rate} burst 4kb latency 400ms"))
        .map(drop)
}

/// Ends that. Returns how often a packet had to wait.
pub(super) fn widen(host: &Host) -> Result<u64> {
    let shown = does(host, "tc", "-s qdisc show dev eth0")?;
    does(host, "tc", "qdisc del dev eth0 root")?;
    Ok(sum_after("overlimits", &shown))
}

/// Holds every packet between regions back, handshakes too.
#[derive(Debug)]
pub(super) struct DelayLine {
    drops: Drops,
    _process: Process,
    /// The shortest of some connections from the first agent to the last.
    pub(super) measured: Duration,
}

impl DelayLine {
    /// Lays it between the regions of the agents, and of these further hosts.
    pub(super) fn lay(
        scene: &Scene,
        round_trip: Duration,
        more: &[(&'static str, Ipv4Addr)],
    ) -> Result<Self> {
        let nodes = scene.cluster.nodes();
        let mut regions: BTreeMap<&str, Vec<Ipv4Addr>> = BTreeMap::new();
        let mut command = scene.lab.switch().command("python3");
        command.arg(workspace().join("tests/fixtures/delay.py"));
        command.arg((round_trip / 2).as_secs_f64().to_string());
        let agents = nodes.iter().map(|node| (node.region(), node.address()));
        for (region, address) in agents.chain(more.iter().copied()) {
            command.arg(format!("{},{address},{region}", scene.lab.port_of(address)?));
            regions.entry(region).or_default().push(address);
        }
        let log = scene.dir().join("delay.log");
        std::fs::write(&log, "")?;
        let process = Process::start("the delay line", &mut command, &log)?;
        poll::until("the delay line", LIMIT, || {
            ensure!(process.said().contains("ready"), "it says {:?}", process.said());
            Ok(())
        })?;
        let mut matches = Vec::new();
        for (region, from) in &regions {
            matches.extend(
                regions.iter().filter(|(other, _)| *other != region).map(|(_, to)| flow(from, to)),
            );
        }
        let drops = Drops::at_bridge(scene, &matches)?;
        let far = (nodes.last().context("no agent")?.address(), API).into();
        let connect = || {
            let began = Instant::now();
            TcpStream::connect_timeout(&far, LIMIT)?;
            Ok::<_, anyhow::Error>(began.elapsed())
        };
        let measured = nodes[0].host.inside(|| Ok(connect()?.min(connect()?).min(connect()?)))?;
        ensure!(measured >= round_trip, "a round trip takes {measured:?}");
        Ok(Self { drops, _process: process, measured })
    }

    /// Takes it away. Returns how many packets it carried.
    pub(super) fn lift(self) -> Result<u64> {
        self.drops.lift()
    }
}

//! Faults of a lab's network that count what they hit: drops, a narrow link, and a delay line.

use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::time::Instant;

use crate::cluster::{API, LIMIT};
use crate::lab::{Host, Lab};
use crate::process::{Process, run};
use crate::{Scene, poll, workspace};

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
pub fn flow(from: &[Ipv4Addr], to: &[Ipv4Addr]) -> String {
    let set = |all: &[Ipv4Addr]| all.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    format!("ether type ip ip saddr {{ {} }} ip daddr {{ {} }}", set(from), set(to))
}

/// Matches the packets between two sides.
pub fn between(one: &[Ipv4Addr], other: &[Ipv4Addr]) -> Vec<String> {
    vec![flow(one, other), flow(other, one)]
}

/// Rules that drop packets until they are lifted.
#[derive(Debug)]
pub struct Drops {
    host: Host,
    family: &'static str,
}

impl Drops {
    /// Drops what matches at the bridge.
    pub fn at_bridge(lab: &Lab, matches: &[String]) -> Result<Self> {
        Self { host: lab.switch(), family: "bridge" }.install("forward", matches)
    }

    /// Drops what reaches a host from these, also by a delay line.
    pub fn of_senders(host: &Host, senders: &[Ipv4Addr]) -> Result<Self> {
        let matches: Vec<_> = senders.iter().map(|one| format!("ip saddr {one}")).collect();
        Self { host: host.clone(), family: "ip" }.install("input", &matches)
    }

    /// Drops all that reaches a host.
    pub fn black_hole(host: &Host) -> Result<Self> {
        Self { host: host.clone(), family: "ip" }.install("input", &[String::new()])
    }

    fn install(self, hook: &str, matches: &[String]) -> Result<Self> {
        let rules: String = matches.iter().map(|one| format!("{one} counter drop\n")).collect();
        let table = format!(
            "table {} chaos {{\nchain drops {{\ntype filter hook {hook} priority 0;\n{rules}}}\n}}\n",
            self.family
        );
        self.host.nft(&table)?;
        Ok(self)
    }

    /// Lets everything through again. Returns how many packets were dropped.
    pub fn lift(self) -> Result<u64> {
        let listed = does(&self.host, "nft", &format!("list table {} chaos", self.family))?;
        does(&self.host, "nft", &format!("delete table {} chaos", self.family))?;
        Ok(sum_after("counter packets", &listed))
    }
}

/// Lets a host send 64 kbit/s, or as much as `HOLDFAST_THROTTLE` says in the units of `tc`.
pub fn narrow(host: &Host) -> Result<()> {
    let rate = std::env::var("HOLDFAST_THROTTLE").unwrap_or_else(|_| "64kbit".to_owned());
    does(host, "tc", &format!("qdisc add dev eth0 root tbf rate {rate} burst 4kb latency 400ms"))
        .map(drop)
}

/// Ends that. Returns how often a packet had to wait.
pub fn widen(host: &Host) -> Result<u64> {
    let shown = does(host, "tc", "-s qdisc show dev eth0")?;
    does(host, "tc", "qdisc del dev eth0 root")?;
    Ok(sum_after("overlimits", &shown))
}

/// Holds every packet between regions back, handshakes too.
#[derive(Debug)]
pub struct DelayLine {
    drops: Drops,
    _process: Process,
    /// The shortest of some connections from the first agent to the last.
    pub measured: Duration,
}

impl DelayLine {
    /// Lays it between the regions of the agents, and of these further hosts.
    pub fn lay(
        scene: &Scene,
        round_trip: Duration,
        more: &[(&'static str, Ipv4Addr)],
    ) -> Result<Self> {
        let agents = scene.cluster.nodes().iter().map(|node| (node.region(), node.address()));
        let agents: Vec<_> = agents.collect();
        Self::between_regions(&scene.lab, scene.dir(), round_trip, &agents, more)
    }

    /// Delays traffic between hosts of different regions, including addresses that are routed through them.
    pub fn between_regions(
        lab: &Lab,
        dir: &Path,
        round_trip: Duration,
        agents: &[(&str, Ipv4Addr)],
        more: &[(&str, Ipv4Addr)],
    ) -> Result<Self> {
        let hosts = [agents, more].concat();
        let mut command = lab.switch().command("python3");
        command.arg(workspace().join("tests/fixtures/delay.py"));
        command.arg((round_trip / 2).as_secs_f64().to_string());
        let mut matches = Vec::new();
        for &(region, address) in &hosts {
            let port = lab.port_of(address)?;
            let mac = does(lab.host_at(address)?, "cat", "/sys/class/net/eth0/address")?;
            command.arg(format!("{port},{},{region}", mac.trim_end()));
            for &(_, far) in hosts.iter().filter(|(other, _)| *other != region) {
                matches.push(format!("ether type ip iifname {port} oifname {}", lab.port_of(far)?));
            }
        }
        let log = dir.join("delay.log");
        std::fs::write(&log, "")?;
        let process = Process::start("the delay line", &mut command, &log)?;
        poll::until("the delay line", LIMIT, || {
            ensure!(process.said().contains("ready"), "it says {:?}", process.said());
            Ok(())
        })?;
        let drops = Drops::at_bridge(lab, &matches)?;
        let near = lab.host_at(agents.first().context("no agent")?.1)?;
        let far = (agents.last().context("no agent")?.1, API).into();
        let connect = || {
            let began = Instant::now();
            TcpStream::connect_timeout(&far, LIMIT)?;
            Ok::<_, anyhow::Error>(began.elapsed())
        };
        let measured = near.inside(|| Ok(connect()?.min(connect()?).min(connect()?)))?;
        ensure!(measured >= round_trip, "a round trip takes {measured:?}");
        Ok(Self { drops, _process: process, measured })
    }

    /// Takes it away. Returns how many packets it carried.
    pub fn lift(self) -> Result<u64> {
        self.drops.lift()
    }
}

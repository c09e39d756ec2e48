//! NSD with the parent zone, and unbound, which finds the agents only through its delegations.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::process::{Process, run};
use holdfast_tests::workspace;
use rustix::process::Signal;

use super::server::address;

const PARENT: u8 = 53;
const RESOLVER: u8 = 54;
const APEX: &str = "$TTL 60
example.com. SOA ns.example.com. hostmaster.example.com. 1 3600 600 86400 3
example.com. NS ns.example.com.
ns.example.com. A 203.0.113.53
";

#[derive(Debug)]
pub(super) struct Delegation {
    zone_file: PathBuf,
    parent: Process,
    _resolver: Process,
}

impl Delegation {
    pub(super) fn start(lab: &mut Lab, dir: &Path) -> Result<Self> {
        let zone_file = dir.join("parent.zone");
        std::fs::write(&zone_file, APEX)?;
        let mut start = |program: &str, host: u8| -> Result<Process> {
            let config = workspace().join(format!("tests/gameday/lifecycle/{program}.conf"));
            let mut command = lab.host(program, address(host))?.command(program);
            command.args(["-d", "-c"]).arg(config).current_dir(dir);
            Process::start(program, &mut command, &dir.join(format!("{program}.log")))
        };
        let parent = start("nsd", PARENT)?;
        Ok(Self { zone_file, parent, _resolver: start("unbound", RESOLVER)? })
    }

    /// Replaces all delegations with the records among the lines of `text`.
    pub(super) fn publish(&self, text: &str) -> Result<()> {
        let records = text.lines().filter(|line| line.contains(" IN "));
        let records: Vec<&str> = records.map(str::trim).collect();
        std::fs::write(&self.zone_file, format!("{APEX}{}\n", records.join("\n")))?;
        self.parent.signal(Signal::HUP)
    }
}

/// Asks the resolver for the one address of a name, with dig's default of three tries of 5 s.
pub(super) fn resolve(client: &Host, name: &str) -> Result<Ipv4Addr> {
    let mut dig = client.command("dig");
    dig.arg(format!("@{}", address(RESOLVER))).args([name, "+short"]);
    let output = run(&mut dig)?.ok().with_context(|| format!("resolving {name}"))?;
    let answer: Vec<&str> = output.lines().filter(|line| !line.starts_with(';')).collect();
    answer.join(" ").parse().with_context(|| format!("{name} resolves to {answer:?}"))
}

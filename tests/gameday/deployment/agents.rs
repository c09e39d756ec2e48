//! Three hosts with systemd and the Debian package, set up with `init` and `join`.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use holdfast_tests::booted::Booted;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::manifest::ZONE;
use holdfast_tests::package::token_in;
use holdfast_tests::poll;
use holdfast_tests::process::{Output, run};
use serde_json::{Value, json};

use super::address;
use super::nginx::CA_FILE;
use super::site::{PRIMARY, STANDBY};
use crate::parallel;

const REGIONS: [&str; 3] = [PRIMARY.region, STANDBY.region, "ap"];
/// How long a command is repeated while the cluster is unavailable, such as during an election.
const RETRY_FOR: Duration = Duration::from_secs(120);
const EXIT_UNAVAILABLE: i32 = 4;

#[derive(Debug)]
pub(crate) struct Agent {
    pub host: Host,
    pub name: String,
    pub region: &'static str,
    pub machine: Booted,
}

/// The agents that are running.
#[derive(Debug)]
pub(crate) struct Agents(Vec<Agent>);

impl Agents {
    pub(super) fn start(lab: &mut Lab, dir: &Path, package: &Path) -> Result<Self> {
        let mut hosts = Vec::new();
        for (region, number) in REGIONS.into_iter().zip(1..) {
            let name = format!("ns{number}");
            hosts.push((lab.host(&name, address(10 + number))?, name, region));
        }
        let agents = parallel::map(hosts, |(host, name, region)| {
            let machine = Booted::start(&host, dir)?;
            std::fs::copy(package, machine.path("/root/holdfast.deb"))
                .with_context(|| format!("cannot copy the package {}", package.display()))?;
            std::fs::copy(dir.join(CA_FILE), machine.path("/root/web-ca.pem"))?;
            machine.sh(&format!(
                "hostname {name}
                 ip route replace default dev eth0
                 cat web-ca.pem >>/etc/ssl/certs/ca-certificates.crt
                 dpkg --install holdfast.deb
                 rm holdfast.deb"
            ))?;
            Ok(Agent { host, name, region, machine })
        })?;
        let init = format!("holdfast init --zone {ZONE} --region {}", agents[0].region);
        let token = token_in(&agents[0].machine.sh(&init)?)?;
        for agent in &agents[1..] {
            agent.machine.sh(&format!("holdfast join {token} --region {}", agent.region))?;
        }
        Ok(Self(agents))
    }

    pub(crate) fn all(&self) -> &[Agent] {
        &self.0
    }

    pub(super) fn hosts(&self) -> Vec<Host> {
        self.0.iter().map(|agent| agent.host.clone()).collect()
    }

    pub(crate) fn addresses(&self) -> Vec<Ipv4Addr> {
        self.0.iter().map(|agent| agent.host.address).collect()
    }

    pub(super) fn regions(&self) -> Vec<(&str, Ipv4Addr)> {
        self.0.iter().map(|agent| (agent.region, agent.host.address)).collect()
    }

    pub(crate) fn in_region(&self, region: &str) -> Result<&Agent> {
        let agent = self.0.iter().find(|agent| agent.region == region);
        agent.with_context(|| format!("no agent runs in {region}"))
    }

    /// The operator works on the last host, which is in neither site.
    pub(crate) fn operator(&self) -> Result<&Booted> {
        Ok(&self.0.last().context("no agent runs")?.machine)
    }

    /// Runs `holdfast ARGUMENTS` once.
    pub(crate) fn attempt(&self, arguments: &str) -> Result<Output> {
        run(self.operator()?.command("holdfast").args(arguments.split_whitespace()))
    }

    /// Runs a command that is safe to repeat, and returns its standard output.
    pub(crate) fn cli(&self, arguments: &str) -> Result<String> {
        let command = format!("holdfast {arguments}");
        let output = poll::until(&command, RETRY_FOR, || {
            let output = self.attempt(arguments)?;
            ensure!(output.code != EXIT_UNAVAILABLE, "{}", output.stderr);
            Ok(output)
        })?;
        output.ok().context(command)
    }

    pub(crate) fn json(&self, arguments: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.cli(&format!("{arguments} -o json"))?)?)
    }

    /// Applies manifests in YAML or JSON.
    pub(crate) fn apply(&self, manifests: &str) -> Result<()> {
        let suffix = if manifests.starts_with(['[', '{']) { ".json" } else { ".yaml" };
        let home = self.operator()?.path("/root");
        let file = tempfile::Builder::new().prefix("manifest").suffix(suffix).tempfile_in(home)?;
        std::fs::write(file.path(), manifests)?;
        let name = file.path().file_name().context("the manifest has no file name")?;
        self.cli(&format!("apply -f {}", name.display())).map(drop)
    }

    /// Makes the agent of a region the leader.
    pub(crate) fn lead_from(&self, region: &str) -> Result<()> {
        let name = &self.in_region(region)?.name;
        poll::until(&format!("making {name} the leader"), RETRY_FOR, || {
            // The empty namespace keeps the response small.
            if self.json("status --namespace none")?["leader"] != **name {
                self.cli(&format!("cluster transfer-leader {name} --yes"))?;
                bail!("another agent was the leader");
            }
            Ok(())
        })
    }

    /// Kills every process on the host of a region's agent.
    pub(crate) fn power_off(&mut self, region: &str) {
        self.0.retain(|agent| agent.region != region);
    }

    pub(crate) fn power_off_all(&mut self) {
        self.0.clear();
    }

    pub(super) fn save_journals(&self, dir: &Path) -> Result<()> {
        for agent in &self.0 {
            let journal = agent.machine.sh("journalctl --unit holdfast --output cat")?;
            std::fs::write(dir.join(format!("{}.journal", agent.name)), journal)?;
        }
        Ok(())
    }
}

/// Returns the manifest of a resource.
pub(crate) fn resource(kind: &str, name: &str, spec: &Value) -> String {
    json!({ "apiVersion": "holdfast/v1", "kind": kind, "metadata": { "name": name }, "spec": spec })
        .to_string()
}

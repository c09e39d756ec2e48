//! A cluster with its delegation and its users, and the checks that apply to every step.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::guide::Guide;
use holdfast_tests::lab::Lab;
use holdfast_tests::poll;
use serde_json::Value;
use tokio::time::Instant;

use super::delegation::{Delegation, resolve};
use super::server::{Image, Server, address};
use super::workload::{Group, Workload};
use super::{copy, wait_for};
use crate::parallel;

pub(super) const REGIONS: [&str; 3] = ["eu", "us", "ap"];
pub(super) const ZONE: &str = "svc.example.com";
pub(super) const SECONDS_PER_DAY: u64 = 86_400;
const RESOLVE_EVERY: Duration = Duration::from_millis(500);
/// The lease of the guarded service in the manual.
const LEASE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct World {
    /// The members, oldest first.
    pub agents: Vec<Server>,
    pub workload: Workload,
    pub delegation: Delegation,
    pub image: Image,
    /// The package under test.
    pub package: PathBuf,
    /// Storage outside the cluster, with `keep-offline` and `backups`.
    pub dir: PathBuf,
    pub has_regions: bool,
    booted: u8,
    started: Instant,
    lab: Lab,
}

impl World {
    pub(super) fn new(dir: &Path, package: &Path, has_regions: bool) -> Result<Self> {
        let mut lab = Lab::new()?;
        let image = Image::build(dir, package)?;
        Ok(Self {
            agents: Vec::new(),
            delegation: Delegation::start(&mut lab, dir)?,
            workload: Workload::boot(&mut lab, &image, dir)?,
            image,
            package: package.to_owned(),
            dir: dir.to_owned(),
            has_regions,
            booted: 0,
            started: Instant::now(),
            lab,
        })
    }

    pub(super) fn log(&self, message: &str) {
        println!("{:6.1} s  {message}", self.started.elapsed().as_secs_f64());
    }

    /// Boots a host with the package, under a name and an address that no host has had.
    pub(super) fn boot(&mut self, region: &'static str) -> Result<Server> {
        self.booted += 1;
        let name = format!("ns{}", self.booted);
        let host = self.lab.host(&name, address(100 + self.booted))?;
        let server = self.image.boot(host, &name, region)?;
        server.install(&self.image.package)?;
        Ok(server)
    }

    /// Boots the hosts of a whole cluster, taking the regions in turn.
    pub(super) fn boot_all(&mut self) -> Result<()> {
        let count = if self.has_regions { 9 } else { 3 };
        for region in REGIONS.into_iter().cycle().take(count) {
            let server = self.boot(region)?;
            self.agents.push(server);
        }
        Ok(())
    }

    /// The hosts that have the CA key.
    pub(super) fn voters(&self) -> impl Iterator<Item = &Server> {
        self.agents.iter().filter(|agent| agent.machine.path("/etc/holdfast/ca.key").exists())
    }

    pub(super) fn operator(&self) -> Result<&Server> {
        self.voters().next().context("no host has the CA key")
    }

    pub(super) fn advance_clocks(&mut self, days: u64) -> Result<()> {
        self.image.clock_offset += days * SECONDS_PER_DAY;
        let mut servers = self.agents.iter().chain(&self.workload.sites);
        servers.try_for_each(|server| server.set_clock_offset(self.image.clock_offset))
    }

    /// Copies the scheduled backups off the hosts.
    pub(super) fn collect_backups(&self) -> Result<()> {
        let store = self.dir.join("backups");
        for agent in &self.agents {
            let backups = agent.machine.path("/var/backups/holdfast");
            // An agent may rename or prune a file meanwhile.
            wait_for("a copy of the backups", || copy(&backups, &store))?;
        }
        Ok(())
    }

    pub(super) fn members_of(&self, group: &Group) -> Vec<&Server> {
        let is_member = |agent: &&Server| ["global", agent.region].contains(&group.name);
        self.agents.iter().filter(is_member).collect()
    }

    /// Checks that each zone names exactly its group's hosts, and publishes that in the parent.
    pub(super) fn update_delegation(&self) -> Result<()> {
        let [print, _] =
            Guide::read("guides/maintain-a-cluster")?.under("Update the delegation")?;
        let mut records = String::new();
        for group in &self.workload.groups {
            let members = self.members_of(group);
            let expected: BTreeSet<_> = members.iter().map(|agent| agent.host.address).collect();
            let output = wait_for("the name servers", || {
                let output = self.operator()?.follow(&print, &[("ZONE", group.zone.as_str())])?;
                let glue = output.lines().filter_map(|line| line.split_once(" IN A "));
                let glue: BTreeSet<Ipv4Addr> = glue.filter_map(|(_, ip)| ip.parse().ok()).collect();
                ensure!(glue == expected, "expected {expected:?}:\n{output}");
                Ok(output)
            })?;
            // The cluster itself delegates the zones below its own.
            if !group.zone.ends_with(&format!(".{ZONE}")) {
                records += &output;
            }
        }
        self.delegation.publish(&records)
    }

    /// The names of a group's members that have no vote.
    pub(super) fn learners(&self, group: &str) -> Result<Vec<String>> {
        let words = ["cluster", "members", "--in", group, "-o", "json"];
        let cluster: Value =
            serde_json::from_str(&self.operator()?.machine.run("holdfast", words)?)?;
        let members = cluster["members"].as_array().context("no members")?;
        let learners = members.iter().filter(|member| member["voter"] != true);
        Ok(learners.filter_map(|member| member["name"].as_str().map(str::to_owned)).collect())
    }

    /// Waits until every host is ready in its groups, and votes in that of its region.
    pub(super) fn await_members(&self) -> Result<()> {
        parallel::map(&self.workload.groups, |group| {
            let name = group.name;
            wait_for(&format!("the members of {name}"), || {
                let status =
                    self.operator()?.sh(&format!("holdfast cluster status --in {name}"))?;
                let ready = status.matches("  READY ").count();
                ensure!(ready == self.members_of(group).len(), "{status}");
                let may_have_learners = self.has_regions && name == "global";
                ensure!(may_have_learners || self.learners(name)?.is_empty(), "{status}");
                Ok(())
            })
        })?;
        Ok(())
    }

    /// Also waits until both endpoints of every service are up, and every writer writes.
    pub(super) fn await_healthy(&self) -> Result<()> {
        self.await_members()?;
        wait_for("all endpoints", || {
            let status = self.operator()?.sh("holdfast status")?;
            ensure!(status.matches(" 2/2 ").count() == 2 * self.workload.groups.len(), "{status}");
            Ok(())
        })?;
        self.workload.writers().map(drop)
    }

    /// Runs `work`, during which the resolver must answer every query for a web service.
    pub(super) fn with_dns(&mut self, work: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let names = self.workload.dns_names("shop");
        let client = self.workload.client.clone();
        let (running, stopped) = channel::<()>();
        let watcher = std::thread::spawn(move || -> Result<usize> {
            let mut queries = 0;
            while stopped.recv_timeout(RESOLVE_EVERY) == Err(RecvTimeoutError::Timeout) {
                resolve(&client, &names[queries % names.len()])?;
                queries += 1;
            }
            Ok(queries)
        });
        work(self)?;
        drop(running);
        let queries = watcher.join().expect("the watcher does not panic")?;
        self.log(&format!("the resolver answered all {queries} queries"));
        Ok(())
    }

    /// As [`Self::with_dns`], and no guard may stop its writer either.
    pub(super) fn without_interruption(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let before = self.workload.writers()?;
        self.with_dns(|world| {
            work(world)?;
            // A guard that has lost the cluster keeps its writer for the rest of the lease.
            poll::pause(LEASE);
            world.await_healthy()
        })?;
        let after = self.workload.writers()?;
        ensure!(before == after, "a writer was interrupted: {before:?} became {after:?}");
        Ok(())
    }
}

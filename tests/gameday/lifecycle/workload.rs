//! Two sites, each with a web server and guarded writers. Every group has one service of each kind.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::guide::Guide;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::site::Site;

use super::delegation::resolve;
use super::server::{Image, Server, address};
use super::{copy, wait_for};
use crate::parallel;

/// The directory of a site's certificate and context.
pub(super) const IDENTITY: &str = "/etc/guard";

/// A Raft group, with the zone that it owns.
#[derive(Debug, Clone)]
pub(super) struct Group {
    pub name: &'static str,
    pub zone: String,
}

impl Group {
    /// The name of this group's copy of a service of the manual.
    pub(super) fn service(&self, name: &str) -> String {
        if self.name == "global" { name.to_owned() } else { format!("{name}-{}", self.name) }
    }

    pub(super) fn dns_name(&self, service: &str) -> String {
        format!("{}.{}", self.service(service), self.zone)
    }
}

/// One process of a guarded program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Writer {
    started_us: u64,
    pub site: usize,
}

#[derive(Debug)]
pub(super) struct Workload {
    pub groups: Vec<Group>,
    pub sites: Vec<Server>,
    pub client: Host,
    _web_servers: Vec<Site>,
}

impl Workload {
    pub(super) fn boot(lab: &mut Lab, image: &Image, dir: &Path) -> Result<Self> {
        let mut sites = Vec::new();
        let mut web_servers = Vec::new();
        for (region, host) in [("eu", 21), ("us", 22)] {
            let web_server = Site::start(lab, (region, address(host)), dir, None)?;
            sites.push(image.boot(web_server.host.clone(), &format!("{region}-1"), region)?);
            web_servers.push(web_server);
        }
        let client = lab.host("client", address(70))?;
        Ok(Self { groups: Vec::new(), sites, client, _web_servers: web_servers })
    }

    /// Creates the services of the manual in every group, and starts their guards.
    pub(super) fn deploy(&self, operator: &Server, package: &Path) -> Result<()> {
        let [create, _] = Guide::read("start/production-cluster")?.steps(5)?;
        // At this interval, probes of both sites can time out while the hosts share a few cores.
        let create = create.replace(" --interval 1s", "");
        let page = Guide::read("guides/one-writer-at-a-time")?;
        let [guard] = page.under("Guard a program")?;
        let manifest = page
            .block("Guard a program", "yaml")?
            .replace("198.51.100.10", "203.0.113.21")
            .replace("198.51.100.20", "203.0.113.22")
            // A failback would look like an interruption of the writer.
            .replace("mode: enforce", "mode: enforce, failback: manual");
        for site in &self.sites {
            let name = &site.name;
            site.install(package)?;
            operator.sh(&format!(
                "holdfast ca issue workload {name} --dir /etc/holdfast --out {name}"
            ))?;
            copy(&operator.machine.path("/root").join(name), &site.machine.path(IDENTITY))?;
            operator.sh(&format!("rm -r {name}"))?;
        }
        for group in &self.groups {
            let create = create.replace("shop", &group.service("shop"));
            operator.sh(&create.replace("svc.example.com", &group.zone))?;
            let billing = group.service("billing");
            let manifest =
                manifest.replace("billing", &billing).replace("example.test", &group.zone);
            operator.sh(&format!("holdfast apply --yes -f - <<'END'\n{manifest}END"))?;
            for site in &self.sites {
                let command = guard.replace("billing eu-1", &format!("{billing} {}", site.name));
                let context = context_of(site);
                site.sh(&format!(
                    "systemd-run --unit guard-{billing} --setenv HOLDFAST_CONTEXT={context} {command}"
                ))?;
            }
        }
        Ok(())
    }

    pub(super) fn restart_guards(&self) -> Result<()> {
        self.sites.iter().try_for_each(|site| site.sh("systemctl restart 'guard-*'").map(drop))
    }

    /// The group's latest writer, and the time of its last write. Fails if two ever overlapped.
    pub(super) fn last_write(&self, group: &Group) -> Result<(Writer, u64)> {
        let service = group.service("billing");
        let microseconds = |time: &str| time.replace('.', "").parse::<u64>();
        let mut writers = BTreeMap::new();
        for (site, server) in self.sites.iter().enumerate() {
            let file = server.machine.path(&format!("/var/log/{service}.writes"));
            let log = if file.exists() { std::fs::read_to_string(file)? } else { String::new() };
            let complete = log.rsplit_once('\n').unwrap_or_default().0;
            for (started, wrote) in complete.lines().filter_map(|line| line.split_once(' ')) {
                let writer = Writer { started_us: microseconds(started)?, site };
                writers.insert(writer, microseconds(wrote)?);
            }
        }
        for ((earlier, ended), later) in writers.iter().zip(writers.keys().skip(1)) {
            ensure!(*ended < later.started_us, "{service} had two writers: {earlier:?}, {later:?}");
        }
        writers.pop_last().with_context(|| format!("{service} has never had a writer"))
    }

    /// Waits for a new write by the endpoint that the resolver names.
    pub(super) fn writer(&self, group: &Group) -> Result<Writer> {
        let name = group.dns_name("billing");
        let before = wait_for(&name, || self.last_write(group))?;
        wait_for(&name, || {
            let (writer, wrote) = self.last_write(group)?;
            ensure!((writer, wrote) != before, "no endpoint writes");
            ensure!(self.site_of(&name)? == writer.site, "DNS does not name the writer");
            Ok(writer)
        })
    }

    pub(super) fn writers(&self) -> Result<Vec<Writer>> {
        parallel::map(&self.groups, |group| self.writer(group))
    }

    pub(super) fn site_of(&self, name: &str) -> Result<usize> {
        let answer = resolve(&self.client, name)?;
        let site = self.sites.iter().position(|site| site.host.address == answer);
        site.with_context(|| format!("{name} resolves to {answer}, which is no site"))
    }

    pub(super) fn await_site(&self, name: &str, site: usize) -> Result<()> {
        wait_for(name, || {
            ensure!(self.site_of(name)? == site, "it is not on {}", self.sites[site].name);
            Ok(())
        })
    }

    pub(super) fn dns_names(&self, service: &str) -> Vec<String> {
        self.groups.iter().map(|group| group.dns_name(service)).collect()
    }

    /// Disconnects each site that serves something, and waits for the other one to take over.
    pub(super) fn fail_over(&self) -> Result<()> {
        let names = [self.dns_names("shop"), self.dns_names("billing")].concat();
        let active = names.iter().map(|name| wait_for(name, || self.site_of(name)));
        let active: Vec<usize> = active.collect::<Result<_>>()?;
        for (failed, standby) in [(0, 1), (1, 0)] {
            if active.contains(&failed) {
                self.sites[failed].set_connected(false)?;
                names.iter().try_for_each(|name| self.await_site(name, standby))?;
                self.writers()?;
                self.sites[failed].set_connected(true)?;
            }
        }
        Ok(())
    }
}

pub(super) fn context_of(site: &Server) -> String {
    format!("{IDENTITY}/{}.context.toml", site.name)
}

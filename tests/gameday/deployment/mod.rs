//! The reference deployment: three agents in three regions, two sites, a client and an alert receiver.

pub(crate) mod agents;
pub(crate) mod nginx;
pub(crate) mod services;
pub(crate) mod site;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use holdfast_tests::ear::Ear;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::manifest::ZONE;
use holdfast_tests::net::DelayLine;
use holdfast_tests::resolver::Resolver;
use serde_json::json;
use tempfile::TempDir;
use tokio::time::Instant;

use self::agents::{Agents, resource};
use self::services::{EXTERNAL_ZONE, README_ZONE};
use self::site::{PRIMARY, STANDBY, Site};

const WEBHOOK_SECRET: &str = "whsec_Z2FtZWRheS1nYW1lZGF5LWdhbWVkYXkh";

/// What differs between deployments.
#[derive(Debug)]
pub(crate) struct Setup {
    pub package: PathBuf,
    pub round_trip: Option<Duration>,
}

/// A running deployment. Dropping it ends its processes and removes its network.
#[derive(Debug)]
pub(crate) struct Deployment {
    pub agents: Agents,
    pub primary: Site,
    pub standby: Site,
    pub client: Host,
    /// The host to which the resolver sends queries for external services.
    pub provider: Host,
    pub receiver: Ear,
    started: Instant,
    _resolver: Resolver,
    _delay: Option<DelayLine>,
    _lab: Lab,
    dir: TempDir,
}

impl Deployment {
    /// Starts a cluster that has no services yet.
    pub(crate) fn start(setup: &Setup) -> Result<Self> {
        let started = Instant::now();
        let dir = tempfile::Builder::new().prefix("holdfast-gameday-").tempdir()?;
        let mut lab = Lab::new()?;
        nginx::create_certificates(dir.path())?;
        let agents = Agents::start(&mut lab, dir.path(), &setup.package)?;
        let client = lab.host("client", address(70))?;
        let users = [agents.hosts(), vec![client.clone()]].concat();
        let primary = Site::create(PRIMARY, lab.host("eu", address(21))?, &users)?;
        let standby = Site::create(STANDBY, lab.host("us", address(22))?, &users)?;

        let provider = lab.host("provider", address(41))?;
        let external = [provider.address];
        let servers = agents.addresses();
        let zones = [
            (ZONE, servers.as_slice()),
            (README_ZONE, servers.as_slice()),
            (EXTERNAL_ZONE, external.as_slice()),
        ];
        let resolver = Resolver::start_with(&mut lab, dir.path(), &zones)?;
        let receiver = Ear::start(&mut lab, address(60))?;
        let webhook =
            json!({ "type": "webhook", "url": receiver.url(), "secrets": [WEBHOOK_SECRET] });
        agents.apply(&resource("Receiver", "on-call", &webhook))?;
        agents.apply(&resource("AlertRoute", "main", &json!({ "receiver": "on-call" })))?;

        let sites = [&primary, &standby].map(|site| (site.location.region, site.host.address));
        let delay = setup.round_trip.map(|round_trip| {
            DelayLine::between_regions(&lab, dir.path(), round_trip, &agents.regions(), &sites)
        });
        let deployment = Self {
            agents,
            primary,
            standby,
            client,
            provider,
            receiver,
            started,
            _resolver: resolver,
            _delay: delay.transpose()?,
            _lab: lab,
            dir,
        };
        deployment.log("the cluster is up");
        Ok(deployment)
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Prints a line of progress.
    pub(crate) fn log(&self, message: &str) {
        println!("{:6.1} s  {message}", self.started.elapsed().as_secs_f64());
    }

    /// Keeps the directory, with the agents' journals and the notifications.
    pub(crate) fn keep_logs(&mut self) {
        self.dir.disable_cleanup(true);
        let bodies: Vec<_> = self.receiver.heard().iter().map(|it| it.body.to_string()).collect();
        let written = std::fs::write(self.dir().join("notifications.jsonl"), bodies.join("\n"));
        if let Err(error) = self.agents.save_journals(self.dir()).and(written.map_err(Into::into)) {
            self.log(&format!("cannot save all logs: {error:#}"));
        }
        self.log(&format!("the logs are in {}", self.dir().display()));
    }
}

fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, host)
}

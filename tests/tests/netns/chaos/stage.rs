//! What the nemesis works on: three regions of three agents and a witness, each agent on a file system of its own.
//!
//! Each region has a group, a zone and a key. `shop` and the exclusive `db` are global, and `cart` belongs to `eu`.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_check::{GLOBAL, NameKind};
use holdfast_record::{ClientHabits, RecordedAgent, Recorder, key_manifest, to_group};
use holdfast_tests::manifest::{Service, ZONE};
use holdfast_tests::regions::{self, Layout, service_in, zone_of};
use holdfast_tests::site::{HTTP, Site};
use holdfast_tests::{Scene, poll};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;

use crate::power::Disk;

pub(super) const REGIONS: [&str; 3] = ["eu", "us", "ap"];
const LAYOUT: &Layout = &[("eu", 3, 2), ("us", 3, 1), ("ap", 3, 1), ("witness", 1, 1)];
/// The places of the global group's voters.
pub(super) const VOTERS: [usize; 5] = [0, 3, 6, 1, WITNESS];
pub(super) const WITNESS: usize = 9;
/// Whatever the cluster has to come to comes within this, with ten debug builds on two busy processors.
pub(super) const LIMIT: Duration = Duration::from_secs(90);
const TIMERS: &str =
    "heartbeat = \"1s\"\nelection_timeout_min = \"3s\"\nelection_timeout_max = \"4500ms\"\n";
const CHECK: &str = "type: http, path: /, interval: 5s, timeout: 2s, rise: 2, fall: 3";
/// No brake holds a move back for long.
pub(super) const FREELY: &str = "hold_down: 2s, cooldown: 1s, max_moves: 1000, window: 1m";
const HABITS: ClientHabits = ClientHabits {
    call_every: Duration::from_millis(1500),
    ask_every: Duration::from_millis(200),
    roam: true,
};

#[derive(Debug)]
pub(super) struct Stage {
    /// The first endpoint of `cart`. That of `shop` is the scene's `eu`, and the second of both its `us`.
    pub(super) cart: Site,
    /// The endpoints of `db`.
    pub(super) db: [Site; 2],
    pub(super) disks: Vec<Disk>,
    pub(super) scene: Scene,
}

/// The key of a group.
pub(super) fn key_of(group: &str) -> String {
    format!("key-{group}")
}

/// Checks that a service has both endpoints up, and serves this one.
pub(super) fn check_at_rest(scene: &Scene, group: &str, service: &str, first: &str) -> Result<()> {
    let request =
        to_group(group, pb::GetServiceRequest { service: service.into(), consistency: 0 })?;
    let entry = scene.cluster.call(0, async |channel| {
        Ok(RegistryServiceClient::new(channel).get_service(request).await?.into_inner().service)
    })?;
    let status = entry.and_then(|entry| entry.status).unwrap_or_default();
    let up = status.endpoints.iter().filter(|one| one.verdict() == pb::Verdict::Up).count();
    let active = status.selection.and_then(|selection| selection.active);
    anyhow::ensure!(
        up == 2 && active.as_deref() == Some(first),
        "{service}: {up} are up, and {active:?} serves"
    );
    Ok(())
}

impl Stage {
    /// Starts agents and sites.
    pub(super) fn start() -> Result<Self> {
        let mut disks = Vec::new();
        let mut scene = regions::scene_with(LAYOUT, TIMERS, |cluster| {
            cluster.set_sections("[probe]\nreport_every = \"3s\"\n");
            for node in cluster.nodes() {
                std::fs::create_dir(node.data())?;
                disks.push(Disk::under(node.data())?);
            }
            Ok(())
        })?;
        let dir = scene.dir().to_owned();
        let mut site = |name, last| {
            Site::start(&mut scene.lab, (name, Ipv4Addr::new(10, 77, 0, last)), &dir, None)
        };
        let (cart, db) = (site("cart", 23)?, [site("db-a", 24)?, site("db-b", 25)?]);
        Ok(Self { cart, db, disks, scene })
    }

    /// Forms the groups and declares everything. Returns clients that watch all services.
    pub(super) fn set(&mut self) -> Result<Recorder> {
        self.make_witness()?;
        for region in REGIONS {
            self.scene.form_group(region)?;
            self.scene.give_zone(region)?;
        }
        poll::until("the services", LIMIT, || self.scene.cluster.apply(&self.services()))?;
        let recorder = self.recorder()?;
        let client = &self.scene.cluster.client;
        let watch = |group: &str, service: &str, kind| {
            poll::until("a read", LIMIT, || {
                client.run(async || recorder.watch(group, service, kind).await)
            })
        };
        for (group, service, kind) in [
            (GLOBAL, "shop", NameKind::Shared),
            (GLOBAL, "db", NameKind::Exclusive),
            ("eu", "cart", NameKind::Shared),
        ] {
            poll::until("verdicts", LIMIT, || check_at_rest(&self.scene, group, service, "a"))?;
            watch(group, service, kind)?;
        }
        for group in [GLOBAL].into_iter().chain(REGIONS) {
            watch(group, &key_of(group), NameKind::Key)?;
        }
        poll::until("the first answers", LIMIT, || {
            client.run(async || recorder.check_first_answers().await)
        })?;
        Ok(recorder)
    }

    /// Lets the last agent vote and probe, and answer no DNS.
    fn make_witness(&mut self) -> Result<()> {
        let cluster = &mut self.scene.cluster;
        cluster.terminate(WITNESS)?;
        let file = cluster.nodes()[WITNESS].config();
        let text = std::fs::read_to_string(&file)?;
        let dns = text.lines().find(|line| line.starts_with("dns = ")).context("no listen.dns")?;
        let text =
            text.replace(dns, "").replace("[node]\n", "[node]\nroles = [\"voter\", \"prober\"]\n");
        std::fs::write(file, text)?;
        cluster.start_node(WITNESS)?;
        cluster.await_ready()
    }

    fn services(&self) -> String {
        let pair = |a: &Site, b: &Site| [("a", a.address(), HTTP), ("b", b.address(), HTTP)];
        let (shop, cart) = (pair(&self.scene.eu, &self.scene.us), pair(&self.cart, &self.scene.us));
        let db = pair(&self.db[0], &self.db[1]);
        let exclusive =
            "cooldown: 1s, max_moves: 1000, window: 1m, exclusive: { lease: 15s, guarded: false }";
        let mut documents = vec![
            Service { name: "shop", endpoints: &shop, check: CHECK, failover: FREELY }.to_yaml(),
            Service { name: "db", endpoints: &db, check: CHECK, failover: exclusive }.to_yaml(),
            service_in(
                "eu",
                &Service { name: "cart", endpoints: &cart, check: CHECK, failover: FREELY },
            ),
            key_manifest(&key_of(GLOBAL), &format!("key.{ZONE}")),
        ];
        documents.extend(
            REGIONS
                .map(|region| key_manifest(&key_of(region), &format!("key.{}", zone_of(region)))),
        );
        documents.join("---\n")
    }

    fn recorder(&self) -> Result<Recorder> {
        let mut agents = Vec::new();
        for (place, node) in self.scene.cluster.nodes().iter().enumerate() {
            let (name, region) = (node.name.clone(), node.region().to_owned());
            let dns = (place != WITNESS).then(|| (node.address(), 53).into());
            agents.push(RecordedAgent {
                name,
                region,
                api: self.scene.cluster.endpoint(place, "op")?,
                dns,
            });
        }
        Ok(Recorder::new(agents, HABITS))
    }
}

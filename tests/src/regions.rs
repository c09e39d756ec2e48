//! Scenes with several agents in each region, and with a group of its own in some regions.
//!
//! Agents are numbered region by region, in the order of the [`Layout`]. A cut region loses every other agent. The
//! client's machine and the sites still reach all agents, unless a story names them too.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};

use crate::cluster::{BRISK_TIMERS, Build, Cluster};
use crate::manifest::{self, ZONE};
use crate::scenario::{Scene, staged};

/// The sites of a scene have the addresses after those of so many agents.
const MOST_AGENTS: usize = 10;
/// From so many agents on, a small machine is too slow for [`BRISK_TIMERS`].
const MANY: usize = 6;
/// The timers of Raft for many agents on one machine.
pub const CALM_TIMERS: &str =
    "heartbeat = \"400ms\"\nelection_timeout_min = \"2s\"\nelection_timeout_max = \"3s\"\n";

/// Regions: the name, the number of agents, and how many of these vote in the global group.
pub type Layout = [(&'static str, usize, usize)];

/// Starts the agents of a layout, without region groups. The zone of the tests belongs to the global group.
pub fn scene(layout: &Layout) -> Result<Scene> {
    let agents: usize = layout.iter().map(|(_, agents, _)| agents).sum();
    scene_with(layout, if agents < MANY { BRISK_TIMERS } else { CALM_TIMERS }, |_| Ok(()))
}

/// The same with these lines of `[raft]`. `before` sees the cluster before any agent runs.
pub fn scene_with(
    layout: &Layout,
    timers: &'static str,
    before: impl FnOnce(&mut Cluster) -> Result<()>,
) -> Result<Scene> {
    let seats = layout
        .iter()
        .flat_map(|&(region, agents, voters)| (0..agents).map(move |one| (region, one < voters)));
    let (regions, votes): (Vec<&'static str>, Vec<bool>) = seats.unzip();
    ensure!(regions.len() <= MOST_AGENTS, "a scene has addresses for {MOST_AGENTS} agents");
    let learners = (0..votes.len()).filter(|&place| !votes[place]).collect();
    Scene::around(|lab, dir| {
        let mut cluster = Cluster::prepare(lab, dir, &regions)?;
        cluster.arrange(learners, timers)?;
        before(&mut cluster)?;
        cluster.launch(&Build::under_test()?)
    })
}

/// Tells a story on the [`scene`] of a layout, and then the epilogue of the global group.
pub fn scenario<T>(layout: &Layout, story: impl FnOnce(&mut Scene) -> Result<T>) -> Result<()> {
    staged(scene(layout)?, story)
}

/// The zone that [`Scene::give_zone`] gives to a region.
pub fn zone_of(region: &str) -> String {
    format!("{region}.test")
}

/// A service whose name lies in the zone of a region.
pub fn service_in(region: &str, service: &manifest::Service<'_>) -> String {
    let name = service.name;
    service.to_yaml().replace(&format!("{name}.{ZONE}"), &format!("{name}.{}", zone_of(region)))
}

impl Scene {
    /// The places of a region's agents.
    pub fn places_in(&self, region: &str) -> Vec<usize> {
        let nodes = self.cluster.nodes();
        (0..nodes.len()).filter(|&place| nodes[place].region() == region).collect()
    }

    /// The places of all other agents.
    pub fn places_outside(&self, region: &str) -> Vec<usize> {
        let nodes = self.cluster.nodes();
        (0..nodes.len()).filter(|&place| nodes[place].region() != region).collect()
    }

    /// The addresses of the agents in these places.
    pub fn addresses_of(&self, places: &[usize]) -> Vec<Ipv4Addr> {
        places.iter().map(|&place| self.cluster.nodes()[place].address()).collect()
    }

    /// Gives a region its own group, and waits until that has a leader.
    pub fn form_group(&self, region: &str) -> Result<()> {
        self.cluster.cli(&["region", "add", region, "--yes"])?.ok().map(drop)
    }

    /// Declares the zone [`zone_of`] a region, and waits until the region's group owns it. Returns its apex.
    pub fn give_zone(&self, region: &str) -> Result<String> {
        let apex = zone_of(region);
        let servers = self.addresses_of(&self.places_in(region));
        self.cluster.apply(&manifest::zone(&servers).replace(ZONE, &apex))?;
        self.cluster.cli(&["zone", "move", &apex, "--to", region, "--yes"])?.ok()?;
        Ok(apex)
    }

    /// Drops everything between a region's agents and all other agents. `lab.heal()` ends it.
    pub fn cut_region(&mut self, region: &str) -> Result<()> {
        self.cut_region_with(region, &[], &[])
    }

    /// The same, with more hosts on each side, such as sites.
    pub fn cut_region_with(
        &mut self,
        region: &str,
        inside: &[Ipv4Addr],
        outside: &[Ipv4Addr],
    ) -> Result<()> {
        let inside = [&self.addresses_of(&self.places_in(region)), inside].concat();
        let outside = [&self.addresses_of(&self.places_outside(region)), outside].concat();
        self.lab.part(&inside, &outside)
    }
}

//! The frame of every scenario: a cluster of three with two sites behind one service, a story, and the epilogue.
//!
//! Whatever the story did, at its end the network is healed, every agent that is not lost runs again, and the
//! cluster is held to the shared invariants. When something failed, the agents' logs are part of the failure.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use holdfast_wire::pb::v1 as pb;
use tempfile::TempDir;

use crate::cluster::{Build, Cluster};
use crate::dns::Answer;
use crate::epilogue;
use crate::lab::Lab;
use crate::manifest::{self, BRISK, Service, WEB};
use crate::poll;
use crate::process::{must, tail};
use crate::site::{HTTP, Site};

/// The service that every scene has.
pub const SHOP: &str = "shop";
/// Its name.
pub const NAME: &str = "shop.hf.test";
/// How long a failover may take from the fault to the answer of every agent, also if agents die at the same time.
pub const FAILOVER: Duration = Duration::from_secs(20);
/// The regions of a cluster in one place.
pub const ONE_REGION: [&str; 3] = ["lab"; 3];
/// Address of the site `eu`.
pub const EU: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 21);
/// Address of the site `us`.
pub const US: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 22);

/// A cluster of three, two sites and a service over them: `eu` first, `us` when it fails.
#[derive(Debug)]
pub struct Scene {
    /// The agents; dropped before the network they are in.
    pub cluster: Cluster,
    /// The preferred site.
    pub eu: Site,
    /// The other one.
    pub us: Site,
    /// The network.
    pub lab: Lab,
    dir: Ground,
}

/// The directory of a scene, which goes with whatever a test has mounted in it.
#[derive(Debug)]
struct Ground(TempDir);

impl Drop for Ground {
    fn drop(&mut self) {
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let places = mounts.lines().filter_map(|line| line.split(' ').nth(1));
        for place in places.filter(|place| Path::new(place).starts_with(self.0.path())) {
            // Lazily, as an agent may still be there. What cannot be unmounted stays, and the directory with it.
            drop(must("umount", ["-l", place]));
        }
    }
}

impl Scene {
    /// An agent in each of these regions, the zone, and two sites; no service yet.
    pub fn bare(regions: &[&'static str]) -> Result<Self> {
        Self::bare_as(regions, &Build::under_test()?)
    }

    /// The same, with agents of this build.
    pub fn bare_as(regions: &[&'static str], build: &Build) -> Result<Self> {
        Self::around(|lab, dir| Cluster::start_as(lab, dir, regions, build))
    }

    /// The same, around the cluster that `start` starts in this network and directory.
    pub fn around(start: impl FnOnce(&mut Lab, &Path) -> Result<Cluster>) -> Result<Self> {
        let ground = Ground(tempfile::Builder::new().prefix("holdfast-e2e-").tempdir()?);
        let dir = ground.0.path();
        let mut lab = Lab::new()?;
        let cluster = match start(&mut lab, dir) {
            Ok(cluster) => cluster,
            Err(error) => return Err(anyhow!("{error:#}{}", logs(dir))),
        };
        let eu = Site::start(&mut lab, ("eu", EU), dir, None)?;
        let us = Site::start(&mut lab, ("us", US), dir, None)?;
        cluster.apply(&manifest::zone(&cluster.addresses()))?;
        Ok(Self { cluster, eu, us, lab, dir: ground })
    }

    /// A directory for what a test needs besides.
    pub fn dir(&self) -> &Path {
        self.dir.0.path()
    }

    /// Declares the service, and waits until both endpoints are up and every agent answers `eu`.
    pub fn declare_shop(&self) -> Result<()> {
        let endpoints = [("eu", EU, HTTP), ("us", US, HTTP)];
        let shop = Service { name: SHOP, endpoints: &endpoints, check: WEB, failover: BRISK };
        self.cluster.apply(&shop.to_yaml())?;
        for endpoint in ["eu", "us"] {
            self.cluster.await_verdict(0, (SHOP, endpoint), pb::Verdict::Up)?;
        }
        self.await_everywhere(&self.answer_eu())
    }

    /// What is answered while `eu` serves.
    pub fn answer_eu(&self) -> Answer {
        Answer::of(&[EU])
    }

    /// What is answered while `us` serves.
    pub fn answer_us(&self) -> Answer {
        Answer::of(&[US])
    }

    /// Waits until every running agent answers so.
    pub fn await_everywhere(&self, expected: &Answer) -> Result<()> {
        self.cluster.await_answer(&self.cluster.running(), NAME, expected)
    }

    /// Waits after a fault until every running agent answers so. Errors: that takes longer than [`FAILOVER`].
    pub fn await_failover(&self, expected: &Answer) -> Result<()> {
        poll::until("the failover at every agent", FAILOVER, || self.check_answers(expected))
    }

    /// Asks every running agent again and again for a time. Errors: the first other answer.
    pub fn keeps_answering(&self, expected: &Answer, span: Duration) -> Result<()> {
        poll::throughout("the answers", span, &(), || self.check_answers(expected))
    }

    fn check_answers(&self, expected: &Answer) -> Result<()> {
        for place in self.cluster.running() {
            let seen = self.cluster.ask(place, NAME)?;
            ensure!(seen == *expected, "agent {place}: {seen:?} instead of {expected:?}");
        }
        Ok(())
    }

    /// Heals everything and holds the cluster to the invariants.
    fn finish(&mut self) -> Result<()> {
        self.lab.heal()?;
        self.cluster.revive()?;
        epilogue::hold(&self.cluster)
    }
}

/// Tells a story on a scene with the service declared, and then the epilogue. Errors: what failed, with the logs.
pub fn scenario(story: impl FnOnce(&mut Scene) -> Result<()>) -> Result<()> {
    bare_scenario(|scene| {
        scene.declare_shop()?;
        story(scene)
    })
}

/// The same, with agents that begin with this build.
pub fn scenario_as(build: &Build, story: impl FnOnce(&mut Scene) -> Result<()>) -> Result<()> {
    staged(Scene::bare_as(&ONE_REGION, build)?, |scene| {
        scene.declare_shop()?;
        story(scene)
    })
}

/// As [`scenario`], without a service. What the story returns, such as sites of its own, lives until the epilogue has ended.
pub fn bare_scenario<T>(story: impl FnOnce(&mut Scene) -> Result<T>) -> Result<()> {
    bare_scenario_in(&ONE_REGION, story)
}

/// The same, with an agent in each of these regions.
pub fn bare_scenario_in<T>(
    regions: &[&'static str],
    story: impl FnOnce(&mut Scene) -> Result<T>,
) -> Result<()> {
    staged(Scene::bare(regions)?, story)
}

/// As [`scenario`], with an agent in each of these regions.
pub fn scenario_in(
    regions: &[&'static str],
    story: impl FnOnce(&mut Scene) -> Result<()>,
) -> Result<()> {
    bare_scenario_in(regions, |scene| {
        scene.declare_shop()?;
        story(scene)
    })
}

/// Tells a story on this scene, and then the epilogue. Errors: what failed, with the logs.
pub fn staged<T>(mut scene: Scene, story: impl FnOnce(&mut Scene) -> Result<T>) -> Result<()> {
    let told = story(&mut scene).and_then(|_kept| scene.finish());
    told.map_err(|error| anyhow!("{error:#}{}", logs(scene.dir())))
}

/// The ends of all agents' logs.
pub fn logs(dir: &Path) -> String {
    let mut text = String::new();
    for name in (1..).map(|number| format!("a{number}")).take_while(|name| dir.join(name).is_dir())
    {
        // Writing to a string does not fail.
        let _ = write!(
            text,
            "\n--- the log of {name} ends ---\n{}",
            tail(&dir.join(&name).join("log"))
        );
    }
    text
}

//! The power goes at every agent at the same moment: each disk keeps what was made durable, and nothing that was on its way.
//!
//! Each data directory lies on a file system of its own, in an image. A copy of the image, made while the agent writes, is
//! what a disk has after a power cut: what the file system still held in memory is not in it.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::binary::holdfast;
use holdfast_tests::cluster::{Cli, LIMIT};
use holdfast_tests::process::must;
use holdfast_tests::scenario::{NAME, Scene};
use holdfast_tests::{poll, scenario};

/// How often the power goes: each time at another moment of the writing.
const CUTS: usize = 3;
/// How many changes are acknowledged before.
const CHANGES: usize = 6;

/// A file system in an image, under a data directory.
#[derive(Debug)]
pub(crate) struct Disk {
    image: PathBuf,
    pub(crate) directory: PathBuf,
}

impl Disk {
    /// Moves the directory of an agent, which must not run, onto a file system of its own.
    pub(crate) fn under(directory: PathBuf) -> Result<Self> {
        let image = directory.with_extension("image");
        std::fs::File::create(&image)?.set_len(128 << 20)?;
        must("mkfs.ext4", ["-q".as_ref(), image.as_os_str()])?;
        let before = directory.with_extension("before");
        std::fs::rename(&directory, &before)?;
        std::fs::create_dir(&directory)?;
        let disk = Self { image, directory };
        disk.mount()?;
        must("cp", ["-a".as_ref(), before.join(".").as_os_str(), disk.directory.as_os_str()])?;
        Ok(disk)
    }

    pub(crate) fn mount(&self) -> Result<()> {
        must(
            "mount",
            ["-o".as_ref(), "loop".as_ref(), self.image.as_os_str(), self.directory.as_os_str()],
        )
        .map(drop)
    }

    fn cut(&self) -> PathBuf {
        self.image.with_extension("cut")
    }

    /// What the disk would have if the power went now.
    pub(crate) fn copy(&self) -> Result<()> {
        let words = ["--sparse=always".as_ref(), self.image.as_os_str()];
        must("cp", words.into_iter().chain([self.cut().as_os_str()])).map(drop)
    }

    /// Goes on with the last copy; the agent must not run.
    pub(crate) fn restore(&self) -> Result<()> {
        must("umount", [&self.directory])?;
        std::fs::rename(self.cut(), &self.image)?;
        self.mount()
    }
}

/// Declares a zone after the other until one is not acknowledged; counts them.
fn declare(cli: &Cli, dir: &Path, cut: usize, acknowledged: &AtomicUsize) -> Result<()> {
    let file = dir.join("zone.yaml");
    let path = file.to_str().context("a path in UTF-8")?;
    for number in 0.. {
        std::fs::write(&file, zone(cut, number))?;
        if cli.run(&["apply", "-f", path, "--timeout", "2s"])?.code != 0 {
            break;
        }
        acknowledged.store(number + 1, Ordering::SeqCst);
    }
    Ok(())
}

fn apex(cut: usize, number: usize) -> String {
    format!("zone{number}.cut{cut}.test")
}

fn zone(cut: usize, number: usize) -> String {
    let apex = apex(cut, number);
    format!(
        "apiVersion: holdfast/v1\nkind: Zone\nmetadata: {{ name: {apex} }}\nspec:\n  \
         name_servers: [{{ name: ns.elsewhere.example }}]\n"
    )
}

/// Has the power go at all agents while changes are made; returns how many were acknowledged.
fn lose_power(scene: &mut Scene, disks: &[Disk], cut: usize) -> Result<usize> {
    let (cli, dir) = (scene.cluster.cli_of(&holdfast()?), scene.dir().to_owned());
    let acknowledged = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let declaring = scope.spawn(|| declare(&cli, &dir, cut, &acknowledged));
        let cut_off = (|| {
            poll::until("changes", LIMIT, || {
                let changes = acknowledged.load(Ordering::SeqCst);
                ensure!(changes >= CHANGES, "{changes} of {CHANGES}");
                Ok(())
            })?;
            // Nobody goes on while the disks are copied, one after the other.
            (0..3).try_for_each(|place| scene.cluster.pause(place))?;
            disks.iter().try_for_each(Disk::copy)
        })();
        // Whoever waits for an answer is not kept waiting.
        let ended: Result<()> = (0..3).try_for_each(|place| scene.cluster.kill9(place));
        declaring.join().expect("it does not panic")?;
        cut_off.and(ended)
    })?;
    Ok(acknowledged.into_inner())
}

#[test]
fn a_power_cut_at_all_agents_loses_nothing_that_was_acknowledged() -> Result<()> {
    scenario(|scene| {
        let mut disks = Vec::new();
        for place in 0..3 {
            scene.cluster.terminate(place)?;
            disks.push(Disk::under(scene.cluster.nodes()[place].data())?);
            scene.cluster.start_node(place)?;
        }
        scene.cluster.await_ready()?;
        for cut in 0..CUTS {
            // A failover just before: what is answered after the restart must not be what was answered before it.
            let answer = if cut.is_multiple_of(2) {
                scene.eu.kill()?;
                scene.answer_us()
            } else {
                scene.eu.revive()?;
                scene.answer_eu()
            };
            scene.await_everywhere(&answer)?;
            let acknowledged = lose_power(scene, &disks, cut)?;
            disks.iter().try_for_each(Disk::restore)?;
            // One agent alone has no quorum, and answers what it had stored.
            scene.cluster.start_node(0)?;
            scene.cluster.await_answer(&[0], NAME, &answer)?;
            for place in 1..3 {
                scene.cluster.start_node(place)?;
            }
            scene.cluster.await_ready()?;
            let zones = scene.cluster.cli(&["zone", "list"])?.stdout;
            for number in 0..acknowledged {
                let apex = apex(cut, number);
                ensure!(zones.contains(&apex), "{apex} was acknowledged, and is lost");
            }
            scene.await_everywhere(&answer)?;
        }
        scene.eu.revive()?;
        scene.await_everywhere(&scene.answer_eu())
    })
}

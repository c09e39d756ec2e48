//! Holds the processor time of some threads down by a control group, so that one machine can exceed what they can do.
//!
//! Both kinds of control groups are known; a machine with neither fails the test, and says so.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

use crate::process::read_proc;

/// A period of the kernel's accounting, in microseconds.
const PERIOD_US: u32 = 100_000;

/// A quota; lifted with its handle.
#[derive(Debug)]
pub struct Quota {
    group: PathBuf,
    /// Where threads go back to.
    root: PathBuf,
    /// The file of a group that lists its threads, and takes them.
    threads: &'static str,
}

impl Quota {
    /// Gives the threads of a process whose names begin so this share of one processor together, in percent.
    pub fn on_threads(pid: u32, named: &str, percent: u32) -> Result<Self> {
        let (root, unified) = root()?;
        let group = root.join(format!("holdfast-test-{}-{pid}", std::process::id()));
        std::fs::create_dir(&group).with_context(|| format!("no group {}", group.display()))?;
        let threads = if unified { "cgroup.threads" } else { "tasks" };
        let quota = Self { group, root, threads };
        let quota_us = PERIOD_US / 100 * percent;
        if unified {
            // A thread leaves the other threads of its process only within one tree of threads, here the root's.
            write(&quota.root, "cgroup.procs", &pid.to_string())?;
            write(&quota.group, "cgroup.type", "threaded")?;
            write(&quota.group, "cpu.max", &format!("{quota_us} {PERIOD_US}"))?;
        } else {
            write(&quota.group, "cpu.cfs_period_us", &PERIOD_US.to_string())?;
            write(&quota.group, "cpu.cfs_quota_us", &quota_us.to_string())?;
        }
        let held = threads_of(pid, named)?;
        ensure!(!held.is_empty(), "process {pid} has no thread {named}*");
        for thread in held {
            write(&quota.group, threads, &thread)?;
        }
        Ok(quota)
    }
}

/// The numbers of a process's threads whose names begin so.
fn threads_of(pid: u32, named: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?;
        if read_proc(&thread.path().join("comm"))?.is_some_and(|name| name.starts_with(named)) {
            found.push(thread.file_name().to_string_lossy().into_owned());
        }
    }
    Ok(found)
}

fn write(group: &Path, file: &str, text: &str) -> Result<()> {
    let path = group.join(file);
    std::fs::write(&path, text).with_context(|| format!("{text:?} to {}", path.display()))
}

impl Drop for Quota {
    fn drop(&mut self) {
        let members = std::fs::read_to_string(self.group.join(self.threads)).unwrap_or_default();
        for thread in members.lines() {
            // It may have ended meanwhile.
            drop(write(&self.root, self.threads, thread));
        }
        drop(std::fs::remove_dir(&self.group));
    }
}

/// Where groups with processor quotas are made, and whether it is the unified hierarchy.
fn root() -> Result<(PathBuf, bool)> {
    let unified = Path::new("/sys/fs/cgroup");
    let controllers = std::fs::read_to_string(unified.join("cgroup.controllers"));
    if controllers.is_ok_and(|names| names.split_whitespace().any(|name| name == "cpu")) {
        let control = unified.join("cgroup.subtree_control");
        std::fs::write(&control, "+cpu")
            .with_context(|| format!("+cpu to {}", control.display()))?;
        return Ok((unified.to_path_buf(), true));
    }
    let legacy = unified.join("cpu");
    if legacy.join("cpu.cfs_quota_us").exists() {
        return Ok((legacy, false));
    }
    bail!("no control groups with processor quotas under {}", unified.display())
}

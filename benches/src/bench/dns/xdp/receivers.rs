//! Lets each end of a veth pair receive on its own processor, as a machine with a network card does.
//!
//! With GRO a veth has a receive ring, and with `threaded` a thread of the kernel empties it. That
//! thread is pinned beside the program that it receives for, and ends with the veth. Segmentation
//! offload is turned off, so that each question arrives as a frame of its own.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, Result, bail};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_setaffinity};

use super::network::{Clients, Link, inside};
use super::{CLIENT_CPU, SERVER_CPU};

/// The kernel's threads that receive at the ends of a link.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receivers {
    pub(super) server: u32,
    pub(super) client: u32,
}

impl Receivers {
    /// Starts them. Errors: the kernel has no such threads, or hides them, as in a container.
    pub(super) fn start(link: Link, clients: &Clients) -> Result<Self> {
        let server = start_at(std::process::id(), link, SERVER_CPU)?;
        Ok(Self { server, client: start_at(clients.pid(), link, CLIENT_CPU)? })
    }
}

/// Starts the thread of the end that is in the namespace of a process.
fn start_at(pid: u32, Link { name, .. }: Link, cpu: usize) -> Result<u32> {
    let before = threads_of(name)?;
    inside(pid, &["ethtool", "-K", name, "gro", "on", "tso", "off", "tx-udp-segmentation", "off"])?;
    // `/sys` shows the interfaces of the namespace in which it was mounted.
    let script = format!("mount -t sysfs sysfs /sys && echo 1 > /sys/class/net/{name}/threaded");
    inside(pid, &["unshare", "--mount", "sh", "-c", &script])?;
    let new: Vec<u32> = threads_of(name)?.difference(&before).copied().collect();
    let [thread] = new[..] else {
        bail!("{name} has the new threads {new:?}, not one; run one benchmark, in no container")
    };
    let mut only = CpuSet::new();
    only.set(cpu);
    let pinned = Pid::from_raw(thread.cast_signed()).context("a thread without a number")?;
    sched_setaffinity(Some(pinned), &only)?;
    Ok(thread)
}

/// The kernel's threads that receive at interfaces of this name, in all namespaces.
fn threads_of(interface: &str) -> Result<BTreeSet<u32>> {
    let prefix = format!("napi/{interface}-");
    let receives = |pid: &u32| {
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with(&prefix))
    };
    let entries = fs::read_dir("/proc")?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    Ok(pids.filter(receives).collect())
}

//! Two network namespaces with veth pairs between them. They have no names and no way out, and end
//! with the benchmark.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::CLIENT_CPU;
use crate::Setup;
use crate::cluster::Workplace;
use crate::load::on_cpu;
use crate::process::{Launch, Process, require};

/// A veth pair. Its ends have the same name.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    pub(super) name: &'static str,
    pub(super) number: u8,
}

impl Link {
    /// The address of the server.
    pub(super) const fn server(self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 79, self.number, 1)), 53)
    }

    /// The source of floods, which is in another network than the good client.
    pub(super) fn flooder(self) -> SocketAddr {
        (Ipv4Addr::new(10, 80, self.number, 2), 0).into()
    }

    /// Errors: no program runs in the driver of the server's end.
    pub(super) fn check_native(self) -> Result<()> {
        let shown = ip(std::process::id(), &format!("link show dev {}", self.name))?;
        ensure!(shown.contains("> mtu 1500 xdp "), "XDP does not run in the driver: {shown}");
        Ok(())
    }
}

fn namespace_of(pid: u32) -> Result<PathBuf> {
    Ok(fs::read_link(format!("/proc/{pid}/ns/net"))?)
}

/// Starts this program anew in a network namespace of its own, unless it has `left` one already.
pub(super) fn isolate(left: Option<u32>) -> Result<()> {
    require(&["ip", "ethtool", "chrt", "unshare", "nsenter"])?;
    ensure!(rustix::process::geteuid().is_root(), "namespaces and XDP need root; use sudo");
    if let Some(other) = left {
        let is_apart = namespace_of(other)? != namespace_of(std::process::id())?;
        ensure!(is_apart, "this is the network of the machine; leave --left out");
        return Ok(());
    }
    let mut again = Command::new("unshare");
    again.arg("--net").arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
    Err(again.args(["--left", &parent_id().to_string()]).exec()).context("cannot start unshare")
}

/// Runs `ip` in the namespace of a process, and returns what it prints.
fn ip(pid: u32, words: &str) -> Result<String> {
    inside(pid, &["ip"].into_iter().chain(words.split(' ')).collect::<Vec<_>>())
}

/// Runs a command in the namespace of a process, and returns what it prints.
pub(super) fn inside(pid: u32, words: &[&str]) -> Result<String> {
    let mut command = Command::new("nsenter");
    let done = command.args(["--target", &pid.to_string(), "--net"]).args(words).output()?;
    let complaint = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{}: {complaint}", words.join(" "));
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// The namespace of the clients, which a sleeping process holds.
#[derive(Debug)]
pub(super) struct Clients {
    holder: Process,
    _dir: Workplace,
}

impl Clients {
    /// Makes it, with these links to the namespace of this process.
    pub(super) async fn behind(links: &[Link], setup: &Setup) -> Result<Self> {
        let dir = Workplace::new(setup, "clients")?;
        let launch = Launch::new("clients", "unshare", &dir.path().join("log"));
        let mut holder = launch.args(&["--net", "sleep", "infinity"]).start()?;
        let (servers, clients) = (std::process::id(), holder.id());
        let own = namespace_of(servers)?;
        let has_moved = async || namespace_of(clients).is_ok_and(|other| other != own);
        holder.ready(Duration::from_secs(10), has_moved).await?;
        ip(servers, "link set lo up")?;
        for Link { name, number } in links {
            ip(
                servers,
                &format!("link add name {name} type veth peer name {name} netns {clients}"),
            )?;
            for (pid, host) in [(servers, 1), (clients, 2)] {
                ip(pid, &format!("addr add 10.79.{number}.{host}/24 dev {name}"))?;
                ip(pid, &format!("addr add 10.80.{number}.{host}/24 dev {name}"))?;
                ip(pid, &format!("link set dev {name} up"))?;
            }
        }
        Ok(Self { holder, _dir: dir })
    }

    /// The process that holds the namespace.
    pub(super) fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Runs a generator there, on a new thread and the clients' processor.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        generate: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let namespace = File::open(format!("/proc/{}/ns/net", self.holder.id()))?;
        let inside = move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            generate()
        };
        on_cpu(CLIENT_CPU, inside).await
    }
}

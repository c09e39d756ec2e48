//! Hosts with systemd, SSH, the package, and a wall clock that can be advanced.

use std::fs::File;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use holdfast_tests::booted::Booted;
use holdfast_tests::lab::Host;
use holdfast_tests::process::run;
use holdfast_tests::workspace;
use tokio::time::Instant;

use super::copy;

const CLOCK_OFFSET: &str = "/opt/lab/clock-offset";

pub(super) fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(203, 0, 113, host)
}

/// What every new host starts with.
#[derive(Debug)]
pub(super) struct Image {
    pub package: PathBuf,
    pub clock_offset: u64,
    dir: PathBuf,
}

impl Image {
    pub(super) fn build(dir: &Path, package: &Path) -> Result<Self> {
        let sources = workspace().join("tests/gameday/lifecycle/image");
        let files = dir.join("image");
        copy(&sources, &files)?;
        let script = format!(
            "cc -shared -fPIC -DOFFSET_FILE='\"{CLOCK_OFFSET}\"' -o clock.so clock.c
             ssh-keygen -q -t ed25519 -N '' -f ssh-key"
        );
        run(Command::new("sh").args(["-ec", script.as_str()]).current_dir(files))?.ok()?;
        Ok(Self { package: package.to_owned(), clock_offset: 0, dir: dir.to_owned() })
    }

    pub(super) fn boot(&self, host: Host, name: &str, region: &'static str) -> Result<Server> {
        let machine = Booted::start(&host, &self.dir)?;
        copy(&self.dir.join("image"), &machine.path("/opt/lab"))?;
        std::fs::write(machine.path(CLOCK_OFFSET), self.clock_offset.to_ne_bytes())?;
        machine.run("bash", ["/opt/lab/prepare", name])?;
        Ok(Server { name: name.to_owned(), region, host, machine, logs: self.dir.clone() })
    }
}

/// A running host. Dropping it saves its journal and powers it off.
#[derive(Debug)]
pub(super) struct Server {
    pub name: String,
    pub region: &'static str,
    pub host: Host,
    pub machine: Booted,
    logs: PathBuf,
}

impl Server {
    pub(super) fn install(&self, package: &Path) -> Result<()> {
        copy(package, &self.machine.path("/root/holdfast.deb"))?;
        self.machine.sh("dpkg --install holdfast.deb; rm holdfast.deb").map(drop)
    }

    /// Runs a script as root, and appends it with its output to the transcript.
    pub(super) fn sh(&self, script: &str) -> Result<String> {
        let mut command = self.machine.command("bash");
        command.args(["-euo", "pipefail", "-c"]).arg(format!("exec 2>&1\n{script}"));
        let started = Instant::now();
        let output = run(&mut command)?;
        let prompt = format!("{}# {}", self.name, script.trim());
        let transcript = self.logs.join("commands.log");
        let mut transcript = File::options().create(true).append(true).open(transcript)?;
        let result = format!("[exit {} after {:.1?}]", output.code, started.elapsed());
        // One write, because hosts run commands at the same time.
        transcript.write_all(format!("{prompt}\n{}{result}\n\n", output.stdout).as_bytes())?;
        output.ok().context(prompt)
    }

    /// Runs a block of the manual, with the variables that its page asks the reader to set.
    pub(super) fn follow(&self, block: &str, variables: &[(&str, &str)]) -> Result<String> {
        let mut script = format!("REGION={}\n", self.region);
        for (name, value) in variables {
            script += &format!("{name}='{value}'\n");
        }
        self.sh(&(script + block))
    }

    pub(super) fn set_clock_offset(&self, seconds: u64) -> Result<()> {
        // Processes have mapped the file, so it must not be truncated.
        let mut file = File::options().write(true).open(self.machine.path(CLOCK_OFFSET))?;
        Ok(file.write_all(&seconds.to_ne_bytes())?)
    }

    pub(super) fn set_connected(&self, connected: bool) -> Result<()> {
        let state = if connected { "up" } else { "down" };
        self.sh(&format!("ip link set eth0 {state}")).map(drop)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let save = || -> Result<()> {
            self.set_connected(false)?;
            let journal = self.machine.sh("journalctl --output short-precise")?;
            Ok(std::fs::write(self.logs.join(format!("{}.journal", self.name)), journal)?)
        };
        if let Err(error) = save() {
            println!("cannot save the journal of {}: {error:#}", self.name);
        }
    }
}

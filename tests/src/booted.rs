//! A machine with Debian's own systemd as process 1, on a copy of this machine's files that is forgotten with it.
//!
//! For what stand-ins cannot show (`machine`): packages with their scripts, units, accounts and the journal. It has the
//! processes, mounts, control groups and network of its own, and no way out (`tests/fixtures/machine/boot`).

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::binary::workspace;
use crate::lab::Host;
use crate::poll;
use crate::process::{Process, must, run};

/// How long systemd may take to begin, on a busy machine as well.
const BOOTING: Duration = Duration::from_secs(30);
/// How long the processes of a machine may take to be gone.
const ENDING: Duration = Duration::from_secs(5);

/// A machine that runs. Its end is that of all its processes.
#[derive(Debug)]
pub struct Booted {
    /// The process here that is process 1 there.
    init: String,
    _process: Process,
    /// Ends last: it can only be removed once nothing runs in it.
    _group: Group,
}

/// Its control group, which goes with it.
#[derive(Debug)]
struct Group(PathBuf);

impl Drop for Group {
    fn drop(&mut self) {
        // What cannot be removed is in nobody's way.
        let remove = || {
            must("find", [self.0.as_os_str(), "-type".as_ref(), "d".as_ref(), "-delete".as_ref()])
        };
        drop(poll::until("removing a control group", ENDING, remove));
    }
}

impl Booted {
    /// Boots `host`. `dir` is where its files are mounted.
    pub fn start(host: &Host, dir: &Path) -> Result<Self> {
        let root = dir.join(&host.namespace);
        std::fs::create_dir(&root)?;
        let groups =
            must("findmnt", ["--noheadings", "--first-only", "--types=cgroup2", "--output=TARGET"])
                .context("booting a machine needs control groups of version 2")?;
        let group = Group(Path::new(groups.trim_end()).join(&host.namespace));
        std::fs::create_dir(&group.0)?;
        // It is in its group before it starts anything.
        let mut command = Command::new("bash");
        command.args(["-c", "echo $$ >\"$1\" && exec \"${@:2}\"", "boot"]);
        command.arg(group.0.join("cgroup.procs")).arg("nsenter");
        command.arg(format!("--net=/run/netns/{}", host.namespace));
        command.arg(workspace().join("tests/fixtures/machine/boot")).arg(&root);
        let log = dir.join(format!("{}.log", host.namespace));
        let process = Process::start("a machine", &mut command, &log)?;
        let children = format!("/proc/{0}/task/{0}/children", process.id());
        let init = poll::until("starting systemd", BOOTING, || {
            let init = std::fs::read_to_string(&children)?.trim_end().to_owned();
            // Before it is systemd, it is among this machine's own files.
            let name = std::fs::read_to_string(format!("/proc/{init}/comm"));
            ensure!(name.is_ok_and(|name| name == "systemd\n"), "the log says: {}", process.said());
            Ok(init)
        })?;
        let machine = Self { init, _process: process, _group: group };
        poll::until("booting", BOOTING, || {
            machine.run("systemctl", ["is-active", "sysinit.target"])
        })?;
        Ok(machine)
    }

    /// A command that will run there, as root and in root's directory.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args([
            "--target", &self.init, "--all", "--root", "--wd", "--", "env", "-C", "/root", program,
        ]);
        let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        command.env("PATH", path).env_remove("HOLDFAST_CONTEXT");
        command
    }

    /// Runs a command there. Errors: it failed, and what it said.
    pub fn run<S: AsRef<OsStr>>(
        &self,
        program: &str,
        words: impl IntoIterator<Item = S>,
    ) -> Result<String> {
        let mut command = self.command(program);
        command.args(words);
        run(&mut command)?.ok().with_context(|| format!("{command:?}"))
    }

    /// Runs a shell script there. Returns standard output and standard error together.
    pub fn sh(&self, script: &str) -> Result<String> {
        self.run("bash", ["-euc", &format!("exec 2>&1\n{script}")])
    }

    /// A file or directory of it, as seen from here.
    pub fn path(&self, place: &str) -> PathBuf {
        Path::new("/proc").join(&self.init).join("root").join(place.trim_start_matches('/'))
    }
}

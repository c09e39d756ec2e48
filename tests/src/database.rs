//! Debian's PostgreSQL in its own namespace, under `holdfast guard` and the reference hook's `serve`.

use std::fs::Permissions;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::binary::{holdfast, workspace};
use crate::lab::Host;
use crate::process::{Process, must, run};

/// The words before a command that runs as the user `postgres`.
const AS_OWNER: [&str; 4] = ["--reuid=postgres", "--regid=postgres", "--clear-groups", "--"];
/// A small server that leaves nothing outside its directory.
const SETTINGS: &str = "listen_addresses = '*'\nunix_socket_directories = ''\nfsync = off\n\
    shared_buffers = 8MB\nmax_connections = 30\nwal_keep_size = 64MB\n\
    dynamic_shared_memory_type = mmap\nlog_min_messages = log\n";
const ACCESS: &str = "host all all 10.77.0.0/24 trust\nhost replication all 10.77.0.0/24 trust\n";

/// The programs of PostgreSQL, and a directory for its servers.
#[derive(Debug)]
pub struct Postgres {
    programs: PathBuf,
    dir: PathBuf,
}

impl Postgres {
    /// Makes a directory in the scene's that the user `postgres` owns, with a copy of the hook.
    pub fn prepare(scene: &Path) -> Result<Self> {
        let versions = std::fs::read_dir("/usr/lib/postgresql").context("run .ci/install")?;
        let programs = versions.flatten().map(|version| version.path().join("bin")).max();
        let this = Self { programs: programs.context("no PostgreSQL")?, dir: scene.join("pg") };
        std::fs::set_permissions(scene, Permissions::from_mode(0o755))?;
        std::fs::create_dir(&this.dir)?;
        must("chown", ["postgres".as_ref(), this.dir.as_os_str()])?;
        std::fs::copy(workspace().join("deploy/hooks/postgresql"), this.hook())?;
        Ok(this)
    }

    /// The reference hook.
    pub fn hook(&self) -> PathBuf {
        self.dir.join("postgresql")
    }

    /// The log of a server and its guard.
    pub fn log(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.log"))
    }

    fn as_owner(&self, host: &Host, program: &str) -> Command {
        let mut command = host.command("setpriv");
        command.args(AS_OWNER).arg(self.programs.join(program)).current_dir(&self.dir);
        command
    }

    /// Makes the data directory of a primary.
    pub fn create(&self, host: &Host, name: &str) -> Result<()> {
        let words = ["--no-sync", "--auth=trust", "--locale=C", name];
        run(self.as_owner(host, "initdb").args(words))?.ok()?;
        std::fs::write(self.dir.join(name).join("postgresql.conf"), SETTINGS)?;
        Ok(std::fs::write(self.dir.join(name).join("pg_hba.conf"), ACCESS)?)
    }

    /// Makes the data directory of a standby.
    pub fn copy(&self, host: &Host, name: &str, primary: Ipv4Addr) -> Result<()> {
        let mut command = self.as_owner(host, "pg_basebackup");
        command.args(["--no-sync", "--checkpoint=fast", "--write-recovery-conf", "-U", "postgres"]);
        run(command.args(["-h", &primary.to_string(), "-D", name]))?.ok().map(drop)
    }

    /// Starts the server of an endpoint of the service `db`. Its keeper ends it when the handle has killed the guard.
    pub fn guard(&self, host: &Host, name: &str, peer: Ipv4Addr) -> Result<Process> {
        let mut command = host.command(holdfast()?);
        command
            .args(["guard", "db", name, "--standby", "--heartbeat", "alive", "--signal", "int"])
            .args(["--context", "../context.toml", "--", "setpriv"])
            .args(AS_OWNER)
            .arg(self.hook())
            .args(["serve", name, &format!("host={peer} user=postgres")])
            .current_dir(&self.dir);
        Process::start(name, &mut command, &self.log(name))
    }

    /// Runs a statement from a host, and returns its rows. Errors: it failed, or took two seconds.
    pub fn sql(&self, from: &Host, server: Ipv4Addr, statement: &str) -> Result<String> {
        let mut command = from.command("timeout");
        command.arg("2").arg(self.programs.join("psql"));
        command.args(["-XAtqw", "-U", "postgres", "-h", &server.to_string(), "-c", statement]);
        Ok(run(&mut command)?.ok()?.trim_end().to_owned())
    }
}

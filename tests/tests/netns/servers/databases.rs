//! Database checks against a primary and a standby of Debian's PostgreSQL, MariaDB and Redis.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::poll;
use holdfast_tests::process::{Process, run};
use tempfile::TempDir;

use super::{SERVERS, probe};

const PRIMARY: u16 = 7001;
const STANDBY: u16 = 7002;
const TLS: &str = "tls: { ca_file: db.pem }";

/// A host for the servers, which runs the functions of `databases.sh`, and one for the probes.
struct Scene {
    servers: Host,
    observer: Host,
    dir: TempDir,
    _lab: Lab,
}

impl Scene {
    fn new() -> Result<Self> {
        let (mut lab, dir) = (Lab::new()?, tempfile::tempdir()?);
        std::fs::set_permissions(dir.path(), Permissions::from_mode(0o777))?;
        let servers = lab.host("servers", SERVERS)?;
        let observer = lab.host("observer", [10, 77, 0, 22].into())?;
        let scene = Self { servers, observer, dir, _lab: lab };
        scene.run("certificate")?;
        Ok(scene)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.servers.command("setpriv");
        command.args(["--reuid=nobody", "--regid=nogroup", "--clear-groups", "--", "bash", "-ec"]);
        command.arg([include_str!("databases.sh"), line].concat());
        command.env("HOST", SERVERS.to_string()).current_dir(self.dir.path());
        command
    }

    fn run(&self, line: &str) -> Result<()> {
        run(&mut self.command(line))?.ok().map(drop)
    }

    fn start(&self, line: &str) -> Result<Process> {
        Process::start(line, &mut self.command(line), &self.dir.path().join("servers.log"))
    }

    /// Waits until the result of a check has these words.
    fn finds(&self, port: u16, check: &str, expected: &str) -> Result<()> {
        poll::until(&format!("{expected:?} from {check} at port {port}"), LIMIT, || {
            let found = probe(&self.observer, self.dir.path(), port, check)?;
            ensure!(found.contains(expected), "{found}");
            Ok(())
        })
    }
}

#[test]
fn postgres_reports_roles_lag_and_hanging_commits() -> Result<()> {
    let scene = Scene::new()?;
    let check = "type: postgres, user: probe, password: right, max_lag: 1s";
    scene.run("pg_create")?;
    let _primary = scene.start("pg_serve 7001")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.finds(PRIMARY, &format!("{check}, {TLS}"), "pass primary")?;
    scene.finds(PRIMARY, &format!("{check}, tls: {{}}"), "certificate")?;
    scene.finds(PRIMARY, &check.replace("right", "wrong"), "abstain")?;
    scene.finds(PRIMARY, &check.replace("probe", "md5_user"), "pg_monitor")?;
    scene.run("pg_set 7001 default_transaction_read_only on")?;
    scene.finds(PRIMARY, check, "pass lagging")?;
    scene.run("pg_set 7001 default_transaction_read_only off")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.run("pg 7001 'ALTER ROLE probe SET default_transaction_read_only = on'")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.run("pg_copy; pg_set 7001 synchronous_standby_names '*'")?;
    scene.finds(PRIMARY, check, "commits hang")?;
    let _standby = scene.start("pg_serve 7002")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.finds(STANDBY, check, "pass standby")?;
    scene.run("pg 7002 'SELECT pg_wal_replay_pause()'; pg 7001 'CREATE TABLE t ()'")?;
    scene.finds(STANDBY, check, "pass lagging")?;
    // The last transaction is now older than max_lag, and the primary is idle.
    scene.run("pg 7002 'SELECT pg_sleep(1), pg_wal_replay_resume()'")?;
    scene.finds(STANDBY, check, "pass standby")?;
    scene.run("pg_set 7002 primary_conninfo ''")?;
    scene.finds(STANDBY, check, "pass lagging")
}

#[test]
fn mariadb_reports_roles_and_never_blocks_the_observer() -> Result<()> {
    let scene = Scene::new()?;
    let check = "type: mysql, user: probe, password: right, max_lag: 1s";
    let secure = format!("{check}, database: information_schema, {TLS}");
    scene.run("my_create")?;
    let _primary = scene.start("my_serve 7001 --ssl-cert=$PWD/db.pem --ssl-key=$PWD/db.key")?;
    let _standby = scene.start("my_serve 7002 --read-only --skip-ssl")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.finds(PRIMARY, &secure, "pass primary")?;
    scene.finds(STANDBY, check, "pass lagging")?;
    scene.finds(STANDBY, &secure, "does not offer TLS")?;
    scene.finds(STANDBY, &check.replace("right", "wrong"), "abstain")?;
    scene.run("my_saw_no_abort 7002; my_follow 0")?;
    scene.finds(STANDBY, check, "pass standby")?;
    scene.run("my_follow 600; my 7001 'CREATE DATABASE d'")?;
    scene.finds(STANDBY, &check.replace("1s", "1h"), "pass standby")?;
    scene.finds(STANDBY, check, "pass lagging")
}

#[test]
fn redis_reports_roles_and_missing_replicas() -> Result<()> {
    let scene = Scene::new()?;
    let check = "type: redis, password: right, max_lag: 1s";
    let primary = scene.start("redis_serve 7001 --min-replicas-to-write 1 --tls-port 7003")?;
    scene.finds(PRIMARY, check, "0 of 1 required replicas")?;
    let _standby = scene.start("redis_serve 7002 --replicaof $HOST 7001")?;
    scene.finds(STANDBY, check, "pass standby")?;
    scene.finds(PRIMARY, check, "pass primary")?;
    scene.finds(7003, &format!("{check}, user: default, {TLS}"), "pass primary")?;
    scene.finds(PRIMARY, &check.replace("right", "wrong"), "abstain")?;
    scene.finds(PRIMARY, "type: redis", "abstain")?;
    drop(primary);
    scene.finds(STANDBY, check, "pass lagging")
}

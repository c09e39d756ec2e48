//! Installs, enables and starts the agent's systemd unit. Every step can be repeated.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::files::{self, Files, absolute, create_dir};
use super::{failed, progress};
use crate::command::access::ca::CERT_MODE;
use crate::command::access::ca::store::put;
use crate::context::SYSTEM_CONTEXT;
use crate::failure::Failure;

const UNIT: &str = include_str!("../../../../../../deploy/systemd/holdfast.service");
const ACCOUNT: &str = include_str!("../../../../../../deploy/systemd/sysusers.conf");
/// The binary that the embedded unit names.
const BINARY: &str = "/usr/local/bin/holdfast";
const UNIT_FILE: &str = "/etc/systemd/system/holdfast.service";
const DROP_INS: &str = "/etc/systemd/system/holdfast.service.d";

/// Returns the reason if this command cannot manage the service.
fn reason_systemd_unusable(files: &Files<'_>) -> Option<&'static str> {
    let reasons = [
        (files.args.no_systemd, "--no-systemd was given"),
        (
            files.path(files::CONTEXT) != Path::new(SYSTEM_CONTEXT),
            "the systemd unit reads only /etc/holdfast",
        ),
        (!rustix::process::geteuid().is_root(), "only root can start the service"),
        (!Path::new("/run/systemd/system").is_dir(), "this host does not run systemd"),
    ];
    reasons.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

/// Whether the service runs, and this command can stop it.
pub(super) fn is_active(files: &Files<'_>) -> bool {
    reason_systemd_unusable(files).is_none()
        && run("systemctl", &["is-active", "holdfast.service"]).is_ok()
}

pub(super) fn stop() -> Result<(), Failure> {
    run("systemctl", &["stop", "holdfast.service"])
}

/// Starts the agent. Returns the reason if the operator has to start it instead.
pub(super) fn start(files: &Files<'_>) -> Result<Option<&'static str>, Failure> {
    if let Some(why) = reason_systemd_unusable(files) {
        return Ok(Some(why));
    }
    progress("starting holdfast.service");
    if files.is_unfinished() {
        install(files)?;
    }
    run("systemctl", &["daemon-reload"])?;
    run("systemctl", &["enable", "--now", "holdfast.service"])?;
    Ok(None)
}

fn install(files: &Files<'_>) -> Result<(), Failure> {
    let lines = ACCOUNT.lines().filter(|line| !line.starts_with('#'));
    run("systemd-sysusers", &std::iter::once("--inline").chain(lines).collect::<Vec<_>>())?;
    if run("systemctl", &["cat", "holdfast.service"]).is_err() {
        let unit = UNIT.replace(BINARY, &binary()?.display().to_string());
        put(&[(Path::new(UNIT_FILE), &unit, CERT_MODE)])?;
    }
    let readable = [files::CONFIG, files::CA, files::CA_KEY, files::SEALING_KEY, files::AGENT_KEY];
    let readable = readable.map(|name| (files.path(name), 0o640));
    for (path, mode) in readable.into_iter().chain([(files.args.dir.clone(), 0o750)]) {
        if path.exists() {
            run("chown", &["root:holdfast", &absolute(&path)?])?;
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).map_err(failed)?;
        }
    }
    let renewed = files.path(files::RENEWED);
    run("chown", &["-hR", "holdfast:holdfast", &absolute(&renewed)?])?;
    let mut drop_in = "# Created by `holdfast init` or `holdfast join`.\n[Service]\n".to_owned();
    for dir in [&renewed, &files.args.data_dir, &files.args.backup_dir] {
        create_dir(dir, 0o700)?;
        let dir = absolute(dir)?;
        run("chown", &["holdfast:holdfast", &dir])?;
        drop_in.push_str(&format!("ReadWritePaths=\"-{dir}\"\n"));
    }
    create_dir(Path::new(DROP_INS), 0o755)?;
    put(&[(&Path::new(DROP_INS).join("paths.conf"), &drop_in, CERT_MODE)])
}

/// This binary, at a path that the unit's sandbox can see.
fn binary() -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(failed)?;
    if own.starts_with("/usr") || own.starts_with("/opt") {
        return Ok(own);
    }
    if Path::new(BINARY).exists() {
        run("cmp", &["-s", &absolute(&own)?, BINARY]).map_err(|_| {
            Failure::error(format!("{BINARY} differs from this binary, and is not overwritten"))
                .next("replace or remove it, and repeat this command")
        })?;
    } else {
        let draft = format!("{BINARY}.new");
        run("install", &["-D", "-m", "755", &absolute(&own)?, &draft])?;
        std::fs::rename(draft, BINARY).map_err(failed)?;
    }
    Ok(BINARY.into())
}

fn run(program: &str, args: &[&str]) -> Result<(), Failure> {
    let why = match Command::new(program).args(args).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::error(format!("`{program} {}` failed: {why}", args.join(" ")))
        .next("fix that and repeat this command, or add --no-systemd and start the agent yourself"))
}

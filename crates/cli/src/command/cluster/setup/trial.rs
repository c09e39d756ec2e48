//! Replaces the trial agent, which runs with the package's unchanged configuration.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use toml::Table;

use super::files::{CONFIG, Files, SAMPLE};
use super::{progress, systemd};
use crate::clock;
use crate::failure::Failure;

/// Prefix of the directory, inside the data directory, that keeps a trial's data.
const TRIAL_DIRECTORY_PREFIX: &str = "trial-";

fn is_configured(files: &Files<'_>) -> bool {
    files.read(CONFIG).is_some_and(|text| text.parse::<Table>().ok() == SAMPLE.parse().ok())
}

/// A reinstalled package puts the sample beside a real cluster's data, so the data must agree.
fn has_data(files: &Files<'_>) -> bool {
    let identity = fs::read_to_string(files.args.data_dir.join("raft/identity"));
    identity.is_ok_and(|text| text.lines().any(|line| line == "cluster = trial"))
}

/// Whether the data directory is the trial agent's. Errors: it runs, and this command cannot stop it.
pub(super) fn has_replaceable_trial_data(files: &Files<'_>) -> Result<bool, Failure> {
    if !is_configured(files) || !has_data(files) {
        return Ok(false);
    }
    let log = File::open(files.args.data_dir.join("raft/log.redb"));
    if log.is_ok_and(|log| log.try_lock().is_err()) && !systemd::is_active(files) {
        return Err(Failure::error("the trial agent is still running")
            .next("stop it, and repeat this command"));
    }
    Ok(true)
}

/// Stops the trial agent, if there is one, and sets its data aside.
pub(super) fn stop_and_archive(files: &Files<'_>) -> Result<(), Failure> {
    if !is_configured(files) {
        return Ok(());
    }
    if systemd::is_active(files) {
        progress("stopping the trial agent");
        systemd::stop()?;
    }
    if !has_data(files) {
        return Ok(());
    }
    let kept = files.args.data_dir.join(format!("{TRIAL_DIRECTORY_PREFIX}{}", clock::now().0));
    progress(&format!("moving the trial agent's data to {}", kept.display()));
    move_data(files, &kept).map_err(|error| {
        Failure::error(format!("cannot move the trial agent's data: {error}"))
            .next(files.reset_advice("discard it"))
    })
}

/// Moves `raft` last, so that a repeated command still recognizes the trial.
fn move_data(files: &Files<'_>, kept: &Path) -> io::Result<()> {
    let data_dir = &files.args.data_dir;
    fs::create_dir(kept)?;
    for entry in fs::read_dir(data_dir)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_in_use =
            files.args.dir.starts_with(&path) || files.args.backup_dir.starts_with(&path);
        let stays =
            name.starts_with(TRIAL_DIRECTORY_PREFIX) || ["raft", "lost+found"].contains(&&*name);
        if !is_in_use && !stays {
            fs::rename(&path, kept.join(&*name))?;
        }
    }
    fs::rename(data_dir.join("raft"), kept.join("raft"))?;
    File::open(data_dir)?.sync_all()
}

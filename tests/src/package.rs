//! The Debian package of the binary under test, and the output of `holdfast init`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};

use crate::binary::{holdfast, workspace};
use crate::process::run;

/// Builds the package and the archive in `dir`.
pub fn pack(dir: &Path) -> Result<[PathBuf; 2]> {
    pack_binary(&holdfast()?, dir)
}

/// As [`pack`], for another binary.
pub fn pack_binary(binary: &Path, dir: &Path) -> Result<[PathBuf; 2]> {
    let mut command = Command::new(workspace().join("deploy/package"));
    command.arg("--binary").arg(binary).arg("--output").arg(dir);
    let paths = run(&mut command)?.ok()?;
    let paths: Vec<PathBuf> = paths.lines().map(PathBuf::from).collect();
    paths.try_into().map_err(|paths| anyhow!("a package and an archive, not {paths:?}"))
}

/// Finds the join token in the output of a command.
pub fn token_in(output: &str) -> Result<String> {
    let token = output.split_whitespace().find(|word| word.starts_with("hfj2."));
    Ok(token.with_context(|| format!("no token in {output}"))?.to_owned())
}

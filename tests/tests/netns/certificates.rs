//! Certificates that are renewed, rotated, revoked and given out for a token, while the cluster serves.

mod expiry;
mod guides;
mod joins;
mod revocations;
mod rotations;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::cluster::Cluster;
use holdfast_tests::process::Output;

/// Runs a command that takes the authority's directory.
fn with_pki(cluster: &Cluster, line: &str) -> Result<Output> {
    let dir = cluster.pki.to_str().context("a path that is text")?;
    cluster.cli(&line.split(' ').chain(["--dir", dir]).collect::<Vec<_>>())
}

/// Errors: the command did not end with this code and these words.
fn is_refused(said: &Output, code: i32, words: &str) -> Result<()> {
    ensure!(said.code == code && said.stderr.contains(words), "not {code} and {words:?}: {said:?}");
    Ok(())
}

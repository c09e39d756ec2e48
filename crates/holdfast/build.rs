//! Passes the source commit to the compiler as `HOLDFAST_COMMIT`, if it is known.
//!
//! Only this crate reads it, so a new commit recompiles no library.

use std::path::Path;
use std::process::Command;

/// `git archive` replaces this placeholder with the commit.
const ARCHIVED: &str = "$Format:%H$";
/// The workspace, relative to the directory in which this script runs.
const ROOT: &str = "../..";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = if ARCHIVED.starts_with('$') { checked_out() } else { Some(ARCHIVED.to_owned()) };
    if let Some(commit) = commit {
        println!("cargo::rustc-env=HOLDFAST_COMMIT={commit:.8}");
    }
}

/// Returns the checked-out commit, and asks Cargo to run this script again when it changes.
fn checked_out() -> Option<String> {
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = Path::new(ROOT).join(rev_parse(&["--git-path", name])?);
        // A missing path would make every build run the script.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // Without `--git-dir`, a copy of the sources would get the commit of an enclosing repository.
    git.current_dir(ROOT).args(["--git-dir=.git", "rev-parse"]).args(arguments);
    let output = git.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

//! Removes a run's hosts when it ends without running destructors, as after SIGTERM or SIGKILL.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use anyhow::Result;

use crate::binary::workspace;
use crate::lab::PREFIX;

/// A process that removes hosts once this handle, or the process that holds it, is gone.
#[derive(Debug)]
pub struct Reaper(Child);

impl Reaper {
    /// Covers every lab of this process.
    pub fn for_process() -> Result<Self> {
        Self::for_namespaces(&format!("{PREFIX}{}-", std::process::id()))
    }

    /// Covers the hosts whose namespaces start with `prefix`.
    pub fn for_namespaces(prefix: &str) -> Result<Self> {
        let mut command = Command::new(workspace().join("tests/fixtures/machine/reap"));
        // In a group of its own, it outlives a signal to the whole run.
        Ok(Self(command.arg(prefix).stdin(Stdio::piped()).process_group(0).spawn()?))
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        // Waiting closes its input first.
        drop(self.0.wait());
    }
}

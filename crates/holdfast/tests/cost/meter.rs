//! Reads how often an agent's process has allocated, and how much it has written.

use std::io::{Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};

use holdfast_testkit::poll;
use holdfast_testkit::process::Process;
use serde::{Deserialize, Serialize};

use super::TIMEOUT;
use crate::sandbox::Sandbox;

/// Waking a thread writes 8 bytes, and the number of wake-ups depends on scheduling.
const WAKE_UP_BYTES: u64 = 32;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Cost {
    allocations: u64,
    /// Bytes passed to `write` and its variants, which covers files and logs but not `send`.
    bytes_written: u64,
}

impl Cost {
    /// Returns the median of each count, which ignores samples that met periodic work.
    pub(super) fn median(samples: &[Self]) -> Self {
        let median = |count: fn(&Self) -> u64| {
            let mut counts: Vec<u64> = samples.iter().map(count).collect();
            counts.sort_unstable();
            counts[counts.len() / 2]
        };
        Self {
            allocations: median(|cost| cost.allocations),
            bytes_written: median(|cost| cost.bytes_written),
        }
    }

    /// Returns whether no count exceeds the budget by more than 10%.
    pub(super) fn fits(self, budget: Self) -> bool {
        self.allocations <= budget.allocations * 11 / 10
            && self.bytes_written <= budget.bytes_written * 11 / 10 + WAKE_UP_BYTES
    }
}

/// A running agent and its counters.
pub(super) struct Meter {
    agent: Process,
    socket: UnixStream,
}

impl Meter {
    /// Starts the agent of a sandbox, and waits until it leads.
    pub(super) fn start(sandbox: &Sandbox) -> Self {
        let path = sandbox.dir.path().join("allocations");
        let listener = UnixListener::bind(&path).expect("a socket");
        listener.set_nonblocking(true).expect("a socket option");
        let mut command = sandbox.command("agent --config a1.toml");
        command.env("HOLDFAST_ALLOCATION_SOCKET", path);
        let log = sandbox.dir.path().join("a1.log");
        let agent = Process::start("a1", &mut command, &log).expect("the binary starts");
        let connected = poll::until("the agent leads and reports", TIMEOUT, || {
            let leads = sandbox.run("settings show --timeout 1s").status.success();
            anyhow::ensure!(leads, "{}", agent.said());
            Ok(listener.accept()?.0)
        });
        let socket = connected.expect("the agent starts");
        sandbox.await_newest_version();
        Self { agent, socket }
    }

    /// Returns the agent's cost for each of the operations that `work` causes, rounded down.
    pub(super) fn measure(&self, operations: u64, work: impl FnOnce()) -> Cost {
        let before = self.total();
        work();
        let after = self.total();
        Cost {
            allocations: (after.allocations - before.allocations) / operations,
            bytes_written: (after.bytes_written - before.bytes_written) / operations,
        }
    }

    fn total(&self) -> Cost {
        let mut count = [0; 8];
        (&self.socket).write_all(&[0]).expect("the agent runs");
        (&self.socket).read_exact(&mut count).expect("the agent runs");
        let allocations = u64::from_le_bytes(count);
        assert!(allocations > 0, "the agent does not count its allocations");
        let io = std::fs::read_to_string(format!("/proc/{}/io", self.agent.id()))
            .expect("I/O accounting");
        let written = io.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse().ok());
        Cost { allocations, bytes_written: written.expect("a count of written bytes") }
    }
}

#[test]
fn a_budget_allows_a_tenth_more() {
    let cost = |allocations, bytes_written| Cost { allocations, bytes_written };
    let budget = cost(100, 10_000);
    assert!(cost(110, 11_000).fits(budget));
    assert!(!cost(111, 10_000).fits(budget));
    assert!(!cost(100, 11_100).fits(budget));
    assert!(!cost(1, 0).fits(cost(0, 0)));
}

//! With `--hook`, the command starts itself again: the child guards, and the parent runs the hook.
//!
//! A guard kills all its descendants at each change of role, which an action such as `demote` must
//! survive. Separate processes also keep a hook from delaying the renewal of the lease.

use std::io;
use std::path::Path;
use std::process::ExitStatus;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal, getppid, kill_process, set_parent_process_death_signal};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use super::hook_calls::HookRunner;
use super::{Args, check_program, lock};
use crate::client::Client;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::session::Outcome;

/// The variable in which the child finds the process id of its parent.
pub(super) const PARENT_PID_VARIABLE: &str = "HOLDFAST_GUARD_PARENT";

/// Returns `true` in the child, which from now on dies with its parent. Errors: that has exited.
pub(super) fn attach() -> Result<bool, Failure> {
    let Ok(parent) = std::env::var(PARENT_PID_VARIABLE) else { return Ok(false) };
    let is_attached = set_parent_process_death_signal(Some(Signal::KILL)).is_ok()
        && parent.parse() == Ok(Pid::as_raw(getppid()));
    if is_attached { Ok(true) } else { Err(Failure::error("the guard's parent has exited")) }
}

/// Runs hook calls until the child exits. Errors: the hook is missing, or the certificate is not
/// the endpoint's.
pub(super) async fn run(args: &Args, hook: &Path, client: Client) -> Outcome {
    let cannot = |error: io::Error| Failure::error(format!("cannot start the guard: {error}"));
    check_program(hook)?;
    let lock = lock(args)?;
    let runner = HookRunner::new(args, hook, client);
    runner.check_access().await?;
    let mut term = signal(SignalKind::terminate()).map_err(cannot)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(cannot)?;
    super::program::ignore_reload_signals().map_err(cannot)?;

    let mut command = Command::new("/proc/self/exe");
    command.arg0("holdfast").args(std::env::args_os().skip(1));
    let mut child =
        command.env(PARENT_PID_VARIABLE, std::process::id().to_string()).spawn().map_err(cannot)?;
    // A daemon that a hook leaves behind must not keep the lock.
    fcntl_setfd(&lock, FdFlags::CLOEXEC).map_err(|error| cannot(error.into()))?;
    tokio::select! {
        biased;
        _ = child.wait() => {}
        _ = term.recv() => {}
        _ = interrupt.recv() => {}
        never = runner.run() => match never {},
    }
    outcome_from_exit_status(stop(&mut child).await.map_err(cannot)?)
}

async fn stop(child: &mut Child) -> io::Result<ExitStatus> {
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        kill_process(pid, Signal::TERM)?;
    }
    child.wait().await
}

/// Passes on the child's exit code. The child has printed its own error.
fn outcome_from_exit_status(status: ExitStatus) -> Outcome {
    [Exit::Success, Exit::Error, Exit::Blocked, Exit::Unavailable, Exit::Denied]
        .into_iter()
        .find(|exit| status.code() == Some(exit.code().into()))
        .ok_or_else(|| Failure::error(format!("the guard ended with {status}")))
}

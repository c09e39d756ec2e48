//! Processes that end with their handle, and commands that are run to their end.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
pub use holdfast_testkit::process::{Process, tail};
use rustix::io::Errno;

/// What an agent's log says when it halts, and of stored data that it could not use.
const COMPLAINTS: [&str; 5] =
    ["the group stops on this agent", "panicked", "broken", "set aside", "damaged"];

/// Reads a file under `/proc`. Returns `None` if its process or thread has exited.
pub fn read_proc(path: &Path) -> Result<Option<String>> {
    match std::fs::read_to_string(path) {
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::SRCH)) => {
            Ok(None)
        }
        read => Ok(Some(read?)),
    }
}

/// Errors: a line of an agent's log by which it halted, or could not use something that was stored.
pub fn check_no_complaint(log: &Path) -> Result<()> {
    let text = std::fs::read_to_string(log).with_context(|| log.display().to_string())?;
    let complains = |line: &&str| COMPLAINTS.iter().any(|word| line.contains(word));
    match text.lines().find(complains) {
        Some(line) => bail!("{} says: {line}", log.display()),
        None => Ok(()),
    }
}

/// What a command that was run to its end said.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// Its exit code; -1 where a signal ended it.
    pub code: i32,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

impl Output {
    /// The standard output. Errors: the command failed, and what it said.
    pub fn ok(self) -> Result<String> {
        if self.code != 0 {
            // The error comes first, because logs cut long output short.
            bail!("exit code {}: {}{}", self.code, self.stderr, self.stdout);
        }
        Ok(self.stdout)
    }

    /// The standard output as JSON. Errors: the command failed, or it is none.
    pub fn json(self) -> Result<serde_json::Value> {
        let text = self.ok()?;
        serde_json::from_str(&text).with_context(|| format!("no JSON: {text}"))
    }
}

/// Runs a command to its end.
pub fn run(command: &mut Command) -> Result<Output> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output =
        command.stdin(Stdio::null()).output().with_context(|| format!("cannot run {name}"))?;
    Ok(Output {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

/// Runs a program with words. Errors: it failed, and what it said.
pub fn must<S: AsRef<OsStr>>(program: &str, words: impl IntoIterator<Item = S>) -> Result<String> {
    let mut command = Command::new(program);
    command.args(words);
    run(&mut command)?.ok().with_context(|| format!("{command:?}"))
}

//! Runs the command of a hook once: a clean environment, JSON on its input, and bounded output.
//!
//! The command and what it starts are one process group, which is killed when the attempt is
//! dropped or has failed. A shell in that group kills it too once the agent is gone. So a restarted
//! agent can give its claims back at once.

use std::io;
use std::process::{ExitStatus, Stdio};

use holdfast_notify::program::{LAST_WORDS, PATH, ProcessGroup, check_program, keep_tail};
use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use crate::config::{HookCommand, HookCommands};

/// Exit status by which a command asks for another attempt: `EX_TEMPFAIL` of sysexits.h.
const TRY_AGAIN: i32 = 75;

/// Checks that this user can run the programs of all commands. Errors: the first that it cannot.
pub fn check_commands(commands: &HookCommands) -> Result<(), String> {
    commands.iter().try_for_each(|(name, command)| {
        check(command).map_err(|why| format!("hooks.commands.{name}.argv: {why}"))
    })
}

/// Checks that the program is an executable file. Errors: why it is not.
pub(super) fn check(command: &HookCommand) -> Result<(), String> {
    check_program(command.argv.first().map_or("", String::as_str))
}

/// Runs a command for this request, without a time limit.
pub(super) async fn run(declared: &HookCommand, request: &Value) -> CallResult {
    match outputs(declared, request).await {
        Ok((status, outputs)) => judged(status, &outputs),
        Err(error) => {
            let why = check(declared).err().unwrap_or(format!("cannot run the command: {error}"));
            CallResult::new(CallStatus::Failed, &why)
        }
    }
}

/// Returns the exit status of a command, with the ends of its standard output and error.
async fn outputs(declared: &HookCommand, request: &Value) -> io::Result<(ExitStatus, [String; 2])> {
    let (program, arguments) = declared.argv.split_first().ok_or(io::ErrorKind::NotFound)?;
    let mut command = Command::new(program);
    command.args(arguments).current_dir("/").env_clear().env("PATH", PATH);
    command.envs(&declared.env).envs(variables(request)).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (group, mut child) = ProcessGroup::start(&mut command)?;
    let (input, output, errors) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (mut printed, mut complained) = (Vec::new(), Vec::new());
    let status = {
        let tell = async move {
            if let Some(mut input) = input {
                // A command need not read it.
                let _ = input.write_all(format!("{request}\n").as_bytes()).await;
            }
        };
        let mut talk = std::pin::pin!(async {
            tokio::join!(tell, keep_tail(output, &mut printed), keep_tail(errors, &mut complained));
        });
        let exited = tokio::select! {
            biased;
            status = child.wait() => Some(status?),
            () = &mut talk => None,
        };
        let status = match exited {
            Some(status) => status,
            None => child.wait().await?,
        };
        // What a failed attempt left behind must not overlap with the next one.
        if status.success() {
            group.release();
        } else {
            drop(group);
        }
        if exited.is_some() {
            let _ = timeout(LAST_WORDS, talk).await;
        }
        status
    };
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).trim().to_owned();
    Ok((status, [text(printed), text(complained)]))
}

fn judged(exit: ExitStatus, [printed, complained]: &[String; 2]) -> CallResult {
    let all = format!("{printed}\n{complained}");
    let status = match exit.code() {
        Some(0) => {
            let value = printed.lines().last().and_then(|line| line.parse().ok());
            return CallResult { value, ..CallResult::new(CallStatus::Succeeded, &all) };
        }
        Some(TRY_AGAIN) | None => CallStatus::Failed,
        Some(_) => CallStatus::Refused,
    };
    let ending = exit.code().map_or_else(|| exit.to_string(), |code| format!("exit status {code}"));
    // People see the first line, and a program says last why it ends.
    let said = match all.trim().rsplit_once('\n').unwrap_or(("", all.trim())) {
        (_, "") => ending,
        (before, last) => format!("{ending}: {last}\n{before}"),
    };
    CallResult::new(status, &said)
}

/// Returns the fields of a request as variables, such as `HOLDFAST_TO_REGION` for `to.region`.
fn variables(request: &Value) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let mut add = |name: String, value: &Value| {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Array(list) => {
                list.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
            }
            other => other.to_string(),
        };
        all.push((format!("HOLDFAST_{}", name.to_uppercase()), text));
    };
    for (name, value) in request.as_object().into_iter().flatten() {
        let Value::Object(fields) = value else {
            add(name.clone(), value);
            continue;
        };
        for (field, value) in fields {
            let name = match (name.as_str(), field.as_str()) {
                ("parameters", _) => format!("param_{field}"),
                (_, "pool") => name.clone(),
                _ => format!("{name}_{field}"),
            };
            add(name, value);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_the_kernel_would_not_run_fails_the_check() {
        use std::os::unix::fs::PermissionsExt as _;

        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("hook");
        let command = HookCommand { argv: vec![path.display().to_string()], env: [].into() };
        for (text, said) in [
            ("#! /bin/sh -e\nexit\n", "fine"),
            ("\x7fELF\0", "fine"),
            ("#!/bin/sh\r\nexit\r\n", "save it with LF"),
            ("exit\n", "names no interpreter"),
            ("\u{feff}#!/bin/sh\n", "names no interpreter"),
            ("#!/no/python\n", "\"/no/python\" is missing"),
        ] {
            std::fs::write(&path, text).expect("the directory is ours");
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("ours");
            let told = check(&command).err().unwrap_or("fine".into());
            assert!(told.contains(said), "{text:?}: {told}");
        }
    }
}

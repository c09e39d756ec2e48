//! Runs the program of a hook once, for an agent or a guard: JSON on its input, and bounded output.
//!
//! The program and what it starts are one process group, which is killed when the attempt is
//! dropped or has failed. A shell in that group kills it too once the caller is gone. So a
//! restarted caller can repeat the attempt at once.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::program::{LAST_WORDS, ProcessGroup, keep_tail};

/// Exit status by which a command asks for another attempt: `EX_TEMPFAIL` of sysexits.h.
const TRY_AGAIN: i32 = 75;
/// Renewals of a claim per lease.
const RENEWALS_PER_LEASE: u32 = 5;

/// Renews a claim that was requested at `sent`. Returns when it lapses, and the attempt must stop.
///
/// `renew` returns whether the group accepted the renewal, or `None` if that is unknown.
pub async fn renew_claim_until_lapsed<F: Future<Output = Option<bool>>>(
    lease: Duration,
    mut sent: Instant,
    renew: impl Fn() -> F,
) {
    let mut until = sent + lease;
    loop {
        sleep_until(until.min(sent + lease / RENEWALS_PER_LEASE)).await;
        sent = Instant::now();
        if sent >= until {
            return;
        }
        // A request to a lost leader must leave time for another.
        match timeout_at(until.min(sent + lease / 2), renew()).await {
            Ok(Some(true)) => until = sent + lease,
            Ok(Some(false)) => return,
            Ok(None) | Err(_) => {}
        }
    }
}

/// Returns the result of a call that only checks the program.
pub fn checked(check: Result<(), String>) -> CallResult {
    match check {
        Ok(()) => {
            let output = "its program is executable; it is not run, because the hook's `answers` \
                does not list the action";
            CallResult::new(CallStatus::Succeeded, output)
        }
        Err(why) => CallResult::new(CallStatus::Failed, &why),
    }
}

/// Runs a command for this request, without a time limit. Errors: it cannot be started.
pub async fn run(mut command: Command, request: &Value) -> io::Result<CallResult> {
    command.envs(variables(request)).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (group, mut child) = ProcessGroup::start(&mut command)?;
    let input = child.stdin.take();
    let output = child.stdout.take();
    let errors = child.stderr.take();
    let mut printed = Vec::new();
    let mut complained = Vec::new();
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
    Ok(result_from_exit_status(status, &[text(printed), text(complained)]))
}

fn result_from_exit_status(exit: ExitStatus, [printed, complained]: &[String; 2]) -> CallResult {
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
        all.push((format!("HOLDFAST_{}", name.to_uppercase()), text_of(value)));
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

fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(text_of).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_claim_lapses_one_lease_after_its_last_accepted_renewal_was_sent() {
        let start = Instant::now();
        let renew = || async move {
            let is_accepted = start.elapsed().as_secs() == 3;
            tokio::time::sleep(Duration::from_millis(900)).await;
            is_accepted.then_some(true)
        };
        renew_claim_until_lapsed(Duration::from_secs(5), start, renew).await;
        assert_eq!(start.elapsed(), Duration::from_secs(8));
        renew_claim_until_lapsed(Duration::from_secs(5), Instant::now(), std::future::pending)
            .await;
        assert_eq!(start.elapsed(), Duration::from_secs(13));
        renew_claim_until_lapsed(Duration::from_secs(5), Instant::now(), || async { Some(false) })
            .await;
        assert_eq!(start.elapsed(), Duration::from_secs(14), "a refusal ends it at once");
    }
}

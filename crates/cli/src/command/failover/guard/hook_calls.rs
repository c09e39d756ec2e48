//! Runs the endpoint's hook calls: watch, claim, run the program in `--hook`, report.
//!
//! The program starts only after the cluster has granted the claim. It is killed when the call
//! ends, at its timeout, and before a claim that could not be renewed runs out.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use futures_util::future::{AbortHandle, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use holdfast_notify::hook_program;
use holdfast_state::recovery::hook_call::{CallResult, CallStatus, PING};
use holdfast_types::RequestId;
use holdfast_types::time::spelled;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::change_guard_call_request::Change;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::{Args, check_program};
use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;

/// Time after which an agent counts as unresponsive. It ends each watch sooner.
const AGENT_RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);
/// Pause after a request that failed.
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// Pause after a watch that the cluster refused.
const REFUSED_PAUSE: Duration = Duration::from_secs(1);
/// Time that a claim may take before it shortens the attempt.
const CLAIM_WITHIN: Duration = Duration::from_secs(1);

type GuardCallStream = tonic::Streaming<pb::WatchGuardCallsResponse>;

/// A guard's hook, and its connection to the cluster.
pub(super) struct HookRunner<'a> {
    args: &'a Args,
    program: &'a Path,
    client: Client,
}

impl<'a> HookRunner<'a> {
    pub(super) fn new(args: &'a Args, program: &'a Path, mut client: Client) -> Self {
        client.hurry(AGENT_RESPONSE_TIMEOUT);
        Self { args, program, client }
    }

    /// Errors: the cluster denies this guard its calls. An unreachable cluster is no error.
    pub(super) async fn check_access(&self) -> Result<(), Failure> {
        match timeout(AGENT_RESPONSE_TIMEOUT, self.watch()).await {
            Ok(Err(failure)) if failure.exit() == Exit::Denied => Err(failure),
            _ => Ok(()),
        }
    }

    pub(super) async fn run(&self) -> Infallible {
        let mut running: BTreeMap<u64, AbortHandle> = BTreeMap::new();
        let mut attempts = FuturesUnordered::new();
        loop {
            let known = running.keys().copied().collect();
            let calls = tokio::select! {
                biased;
                Some(id) = attempts.next() => {
                    running.remove(&id);
                    continue;
                }
                calls = self.await_changed_calls(known) => calls,
            };
            for (id, attempt) in &running {
                if !calls.iter().any(|call| call.id == *id) {
                    attempt.abort();
                }
            }
            for call in calls {
                running.entry(call.id).or_insert_with_key(|&id| {
                    let (attempt, handle) = abortable(self.attempt(call));
                    attempts.push(attempt.map(move |_| id));
                    handle
                });
            }
        }
    }

    /// Waits until the ids of the open calls differ from these.
    async fn await_changed_calls(&self, known: Vec<u64>) -> Vec<pb::GuardCall> {
        let mut is_logged = false;
        loop {
            match self.watch().await {
                Ok(changes) => match next_changed_calls(changes, &known).await {
                    Some(calls) => return calls,
                    None => is_logged = false,
                },
                // The renewals of the lease log this.
                Err(failure) if failure.exit() == Exit::Unavailable => sleep(RETRY_AFTER).await,
                Err(failure) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        self.args.tell(&format!("{}; trying again", failure.message()));
                    }
                    sleep(REFUSED_PAUSE).await;
                }
            }
        }
    }

    async fn watch(&self) -> Result<GuardCallStream, Failure> {
        let client = self.client.apart();
        let message = pb::WatchGuardCallsRequest {
            service: self.args.service.to_string(),
            endpoint: self.args.name.to_string(),
        };
        rpc!(client.call_idempotent("fetch hook calls"), hooks.watch_guard_calls(message)).await
    }

    async fn change(&self, call: &pb::GuardCall, change: Change) -> Result<(), Failure> {
        let client = self.client.apart().numbered(RequestId(uuid::Uuid::new_v4().as_u128()));
        let message = pb::ChangeGuardCallRequest {
            request_id: client.request_id(),
            service: self.args.service.to_string(),
            endpoint: self.args.name.to_string(),
            id: call.id,
            claim: call.claim,
            change: Some(change),
        };
        let changed =
            rpc!(client.call_idempotent("update a hook call"), hooks.change_guard_call(message));
        changed.await.map(drop)
    }

    async fn attempt(&self, call: pb::GuardCall) {
        let asked = Instant::now();
        if let Err(failure) = self.change(&call, Change::Take(true)).await {
            self.args.tell(failure.message());
            return sleep(RETRY_AFTER).await;
        }
        let limit = Duration::from_millis(call.timeout_ms);
        let deadline = Instant::now().min(asked + CLAIM_WITHIN) + limit;
        if deadline <= Instant::now() {
            return;
        }
        let request: Value = serde_json::from_str(&call.request_json).unwrap_or_default();
        let action = request["action"].as_str().unwrap_or_default();
        let lease = Duration::from_millis(call.lease_ms);
        let renew = || {
            self.change(&call, Change::Renew(true)).map(|renewed| match renewed {
                Ok(()) => Some(true),
                Err(failure) => (failure.reason() == Some("SUPERSEDED")).then_some(false),
            })
        };
        let ended = tokio::select! {
            biased;
            () = hook_program::renew_claim_until_lapsed(lease, asked, renew) => {
                return self.args.tell(&format!("stopped {action}: its lock on the hook call could not be renewed"));
            }
            ended = timeout_at(deadline, self.execute(&request, call.check_only)) => ended,
        };
        let result = ended.unwrap_or_else(|_| {
            let why = format!("it did not finish within {}", spelled(limit));
            CallResult::new(CallStatus::TimedOut, &why)
        });
        if action != PING || !result.succeeded() {
            self.args.tell(&format!("{action} {result}"));
        }
        let report = || self.change(&call, Change::Report(result.to_proto()));
        while report().await.is_err_and(|failure| failure.exit() == Exit::Unavailable) {
            sleep(RETRY_AFTER).await;
        }
    }

    async fn execute(&self, request: &Value, check_only: bool) -> CallResult {
        if request["service"] != self.args.service.to_string().as_str() {
            return CallResult::new(
                CallStatus::Refused,
                "the hook call is for a different service than this guard's",
            );
        }
        if check_only {
            let check = check_program(self.program).map_err(|failure| failure.message().to_owned());
            return hook_program::checked(check);
        }
        let mut command = Command::new(self.program);
        command.args(&self.args.hook_arg).env("HOLDFAST_GUARD", self.args.name.as_str());
        hook_program::run(command, request).await.unwrap_or_else(|error| {
            let why = format!("cannot run {}: {error}", self.program.display());
            CallResult::new(CallStatus::Failed, &why)
        })
    }
}

/// Returns the first calls whose ids differ from these; `None` once the watch has ended.
async fn next_changed_calls(
    mut changes: GuardCallStream,
    known: &[u64],
) -> Option<Vec<pb::GuardCall>> {
    let opened = Instant::now();
    while let Ok(Ok(Some(change))) =
        timeout_at(opened + AGENT_RESPONSE_TIMEOUT, changes.message()).await
    {
        if change.calls.iter().map(|call| &call.id).ne(known) {
            return Some(change.calls);
        }
    }
    sleep_until(opened + RETRY_AFTER).await;
    None
}

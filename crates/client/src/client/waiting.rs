//! Waits that outlast one call, and what people are told of them.

use std::time::Duration;

use holdfast_present::humanize;
use holdfast_state::cluster::membership::STILL_CATCHING_UP;
use holdfast_types::time::millis;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Response, Status};

use super::{Answer, Client};
use crate::app::{RETRY_PAUSE, add_jitter};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::note;
use crate::polling::Polling;

/// The pause before all members are asked again.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// How long a change may take before people are told that it is still tried.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// How long a member may take to catch up, unless `--timeout` says otherwise.
const CATCHING_UP: Duration = Duration::from_secs(30);
/// Least time between two notes about slow changes; one command may send thousands.
const NOTE_EVERY: Duration = Duration::from_secs(30);

/// The notes of this process about slow changes.
static SLOW_CHANGES: NoteThrottle = NoteThrottle(Mutex::new(None));

/// Lets one of many like notes through.
struct NoteThrottle(Mutex<Option<Instant>>);

impl NoteThrottle {
    /// Returns `true` at most once in [`NOTE_EVERY`].
    fn is_due(&self, now: Instant) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| now - last >= NOTE_EVERY);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

/// Who repeats a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CallerKind {
    /// It reports an unreachable cluster at once, and waits for a quota.
    Command,
    /// It always waits for the cluster, skips busy agents, and prints nothing.
    Application,
}

impl Client {
    /// As [`Client::call`], for a change that has a number: asks again until it is known whether it was made, or the time
    /// is over. Where the cluster answered this command before, it also waits for a leader.
    pub async fn settle<T>(
        &self,
        what: impl AsRef<str>,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> Result<Answer<T>, Failure> {
        let settling = self.settle_in_silence(what.as_ref(), attempt);
        tokio::pin!(settling);
        if let Ok(settled) = tokio::time::timeout(SILENT_FOR, &mut settling).await {
            return settled;
        }
        if !self.is_in_process() && SLOW_CHANGES.is_due(Instant::now()) {
            let (what, left) = (what.as_ref(), humanize::duration(millis(self.remaining())));
            self.emit_notice(&format!("no member could {what} yet; retrying for {left}"));
        }
        settling.await
    }

    pub async fn settle_in_silence<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> Result<Answer<T>, Failure> {
        self.retry_across_agents(what, attempt, CallerKind::Command).await
    }

    /// Repeats an application's request while the cluster is unavailable, until its deadline.
    pub(crate) async fn retry_until_available<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> Result<Answer<T>, Failure> {
        self.retry_across_agents(what, attempt, CallerKind::Application).await
    }

    async fn retry_across_agents<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
        sender: CallerKind,
    ) -> Result<Answer<T>, Failure> {
        let is_command = sender == CallerKind::Command;
        let mut open = None;
        loop {
            let failure = match self.ask_each(what, &attempt, open.is_some() || !is_command).await {
                Err(failure) if failure.exit() == Exit::Unavailable => failure,
                Err(failure)
                    if is_command
                        && failure.reason() == Some("QUOTA_RATE_LIMITED")
                        && self.remaining() > 5 * ROUND_PAUSE =>
                {
                    wait_for_quota(self, &failure).await;
                    continue;
                }
                settled => return settled,
            };
            if failure.is_open() {
                open = Some(failure.clone());
            }
            let again = open.is_some() || self.was_answered() || !is_command;
            let pause = if is_command { ROUND_PAUSE } else { add_jitter(RETRY_PAUSE) };
            if !again || self.remaining() <= pause {
                if is_command {
                    open = open.map(|open| open.instead(self.unknown_outcome_advice()));
                }
                return Err(open.unwrap_or(failure));
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Repeats a change while the leader refuses it because its member still catches up.
    ///
    /// The leader waits only for a part of one attempt, and proposes nothing that it refuses so.
    pub async fn once_caught_up<T>(
        &self,
        change: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let patience = if self.has_explicit_timeout { Duration::ZERO } else { CATCHING_UP };
        // With `--timeout`, a repetition gets what is left, and needs some of it.
        let patience = patience.max(self.timeout / 2);
        repeat(patience, async || {
            if !self.has_explicit_timeout {
                self.begin_again();
            }
            change().await
        })
        .await
    }
}

/// Pauses a throttled change. Its note replaces the one that would blame the members.
async fn wait_for_quota(client: &Client, refusal: &Failure) {
    if SLOW_CHANGES.is_due(Instant::now()) {
        client.emit_notice(&format!("{}; retrying until --timeout", refusal.message()));
    }
    tokio::time::sleep(ROUND_PAUSE).await;
}

async fn repeat<T>(
    patience: Duration,
    change: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (mut polling, mut is_told) = (Polling::within(patience), false);
    loop {
        let failure = match change().await {
            Err(failure) if !polling.is_over() => failure,
            came => return came,
        };
        // A member that was seen to lag may be too busy with its backlog to answer the leader.
        let is_busy = is_told && failure.exit() == Exit::Blocked;
        if !is_busy && failure.next_step() != Some(STILL_CATCHING_UP) {
            return Err(failure);
        }
        if !std::mem::replace(&mut is_told, true) {
            note(&format!("{}; waiting until it has caught up", failure.message()));
        }
        polling.pause().await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn thousands_of_slow_changes_give_one_note_in_half_a_minute() {
        let (notes, begun) = (NoteThrottle(Mutex::new(None)), Instant::now());
        let moments = (0..2000).map(|number| begun + Duration::from_millis(50) * number);
        assert_eq!(moments.filter(|now| notes.is_due(*now)).count(), 4, "in 100 s");
    }

    #[tokio::test]
    async fn only_the_refusal_of_a_member_that_lags_is_waited_out_and_not_for_ever() {
        let silent = "start it or mend its network, then try again";
        for (refusals, patience, expected) in [
            ([STILL_CATCHING_UP; 2], CATCHING_UP, (true, 3)),
            ([STILL_CATCHING_UP, silent], CATCHING_UP, (true, 3)),
            ([STILL_CATCHING_UP; 2], Duration::ZERO, (false, 1)),
            ([silent; 2], CATCHING_UP, (false, 1)),
        ] {
            let asked = Cell::new(0);
            let came = repeat(patience, async || {
                let next = refusals.get(asked.replace(asked.get() + 1));
                next.map_or(Ok(()), |next| Err(Failure::new(Exit::Blocked, "refused").next(*next)))
            });
            assert_eq!((came.await.is_ok(), asked.get()), expected, "{refusals:?}");
        }
    }
}

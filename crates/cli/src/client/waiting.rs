//! Waits that outlast one call, and what people are told of them.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use holdfast_core::membership::STILL_CATCHING_UP;
use tokio::time::Instant;

use super::Client;
use crate::failure::Failure;
use crate::output::note;
use crate::polling::Polling;

/// How long a member may take to catch up, unless `--timeout` says otherwise.
const CATCHING_UP: Duration = Duration::from_secs(30);
/// Least time between two notes about slow changes; one command may send thousands.
const NOTE_EVERY: Duration = Duration::from_secs(30);

/// The notes of this process about slow changes.
pub(super) static SLOW_CHANGES: Sparing = Sparing(Mutex::new(None));

/// Lets one of many like notes through.
pub(super) struct Sparing(Mutex<Option<Instant>>);

impl Sparing {
    /// Returns `true` at most once in [`NOTE_EVERY`].
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = last.is_none_or(|last| now - last >= NOTE_EVERY);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

impl Client {
    /// Repeats a change while the leader refuses it because its member still catches up.
    ///
    /// The leader waits only for a part of one attempt, and proposes nothing that it refuses so.
    pub(crate) async fn once_caught_up<T>(
        &self,
        change: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let patience = if self.is_limited { Duration::ZERO } else { CATCHING_UP };
        // With `--timeout`, a repetition gets what is left, and needs some of it.
        let patience = patience.max(self.timeout / 2);
        repeat(patience, async || {
            if !self.is_limited {
                self.begin_again();
            }
            change().await
        })
        .await
    }
}

async fn repeat<T>(
    patience: Duration,
    change: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (mut polling, mut is_told) = (Polling::within(patience), false);
    loop {
        match change().await {
            Err(failure)
                if failure.next_step() == Some(STILL_CATCHING_UP) && !polling.is_over() =>
            {
                if !std::mem::replace(&mut is_told, true) {
                    note(&format!("{}; waiting until it has caught up", failure.message()));
                }
            }
            came => return came,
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
        let (notes, begun) = (Sparing(Mutex::new(None)), Instant::now());
        let moments = (0..2000).map(|number| begun + Duration::from_millis(50) * number);
        assert_eq!(moments.filter(|now| notes.is_due(*now)).count(), 4, "in 100 s");
    }

    #[tokio::test]
    async fn only_the_refusal_of_a_member_that_lags_is_waited_out_and_not_for_ever() {
        for (next, patience, expected) in [
            (STILL_CATCHING_UP, CATCHING_UP, (true, 3)),
            (STILL_CATCHING_UP, Duration::ZERO, (false, 1)),
            ("start it or mend its network, then try again", CATCHING_UP, (false, 1)),
        ] {
            let asked = Cell::new(0);
            let came = repeat(patience, async || {
                asked.set(asked.get() + 1);
                if asked.get() < 3 { Err(Failure::error("refused").next(next)) } else { Ok(()) }
            });
            assert_eq!((came.await.is_ok(), asked.get()), expected, "{next}");
        }
    }
}

//! Spaces an observer's reports and hints while thousands of endpoints fail.
//!
//! A report costs every agent a message, a sync and a view, whatever its size. An observer that sends each opinion
//! as soon as it can takes the processors from the probes that it still waits for. So only the first [`AT_ONCE`]
//! messages leave at once, and a single failover waits for nothing. Each further one has what gathered in [`GAP`].

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The messages that leave without a pause after a quiet time.
const AT_ONCE: u32 = 8;
/// The time between further ones.
const GAP: Duration = Duration::from_millis(20);

/// The turns of one kind of message.
#[derive(Debug, Default)]
pub(super) struct Spacing {
    /// The time at which the messages so far would have ended, with a gap after each.
    busy_until: Option<Instant>,
}

impl Spacing {
    /// Waits for the turn of the next message, at most for [`GAP`]. A wait that is given up uses no turn.
    pub(super) async fn turn(&mut self) {
        let now = Instant::now();
        let busy_until = self.busy_until.map_or(now, |until| until.max(now));
        let wait = (busy_until - now).saturating_sub(GAP * (AT_ONCE - 1));
        if !wait.is_zero() {
            sleep_until(now + wait).await;
        }
        self.busy_until = Some(busy_until + GAP);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_few_messages_leave_at_once_and_a_storm_leaves_gaps() {
        let mut spacing = Spacing::default();
        for _ in 0..2 {
            for number in 0..3 * AT_ONCE {
                let begun = Instant::now();
                spacing.turn().await;
                let expected = GAP * u32::from(number >= AT_ONCE);
                assert_eq!(begun.elapsed(), expected, "message {number}");
            }
            tokio::time::sleep(GAP * AT_ONCE).await;
        }
    }
}

//! Paces a command that asks the cluster again and again until something has ended.
//!
//! The pauses grow, so a quick end is seen at once, and a long wait costs few requests.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// First and longest pause between two looks.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(250));

/// The pauses between the looks of one wait, and its patience.
#[derive(Debug)]
pub struct Polling {
    pause: Duration,
    patience: Duration,
    since: Instant,
}

impl Polling {
    /// Begins a wait that gives up after this time, unless it is renewed.
    pub fn within(patience: Duration) -> Self {
        Self { pause: PAUSES.0, patience, since: Instant::now() }
    }

    /// Gives the wait its whole patience again, as after an answer.
    pub fn renew(&mut self) {
        self.since = Instant::now();
    }

    /// Returns `true` if the patience is used up.
    pub fn is_over(&self) -> bool {
        self.since.elapsed() >= self.patience
    }

    /// Pauses before the next look.
    pub async fn pause(&mut self) {
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(PAUSES.1);
    }
}

//! Departure times of an endpoint, which show whether it flaps.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Times at which a dead endpoint last left the answer, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departures {
    times: Vec<Timestamp>,
}

impl Departures {
    /// Number of departures within the hold-down after which an endpoint waits before it returns.
    pub const MOST: usize = 3;

    /// Creates the record from these times, oldest first.
    pub fn at(times: Vec<Timestamp>) -> Self {
        let surplus = times.len().saturating_sub(Self::MOST);
        Self { times: times.into_iter().skip(surplus).collect() }
    }

    /// Returns the times, oldest first.
    pub fn times(&self) -> &[Timestamp] {
        &self.times
    }

    /// Records a departure.
    pub fn note(&mut self, at: Timestamp) {
        self.times.push(at);
        if self.times.len() > Self::MOST {
            self.times.remove(0);
        }
    }

    /// Returns `true` if the endpoint left too often within the hold-down, so it must wait before
    /// it returns.
    pub fn flaps(&self, hold_down: Duration) -> bool {
        let whole = self.times.len() == Self::MOST;
        let (first, last) = (self.times.first(), self.times.last());
        whole && first.zip(last).is_some_and(|(&first, &last)| last < first + hold_down)
    }
}

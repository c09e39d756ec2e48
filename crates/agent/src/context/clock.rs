//! The operating system's wall clock and random number source.

use holdfast_consensus::Group;
pub use holdfast_host::SystemClock;
use holdfast_types::Timestamp;
use holdfast_types::seam::{Clock, Entropy};

/// The group's time, for whatever is measured against entries. Without a quorum it goes back to the last contact, and stands.
pub(crate) struct GroupClock(pub(crate) Group);

impl Clock for GroupClock {
    fn now(&self) -> Timestamp {
        self.0.known_until()
    }
}

/// The operating system's randomness.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn next_u64(&self) -> u64 {
        rand::random()
    }
}

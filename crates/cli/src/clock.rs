//! Wall time: for certificates, for moments that people name relative to now, and for offsets that `doctor` measures.

use holdfast_core::Timestamp;
use holdfast_core::seam::Clock as _;
use holdfast_host::SystemClock;

/// The time now.
pub fn now() -> Timestamp {
    SystemClock.now()
}

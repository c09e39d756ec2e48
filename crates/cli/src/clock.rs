//! Wall time: for certificates, for moments that people name relative to now, and for offsets that `doctor` measures.

use holdfast_host::SystemClock;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock as _;

/// The time now.
pub fn now() -> Timestamp {
    SystemClock.now()
}

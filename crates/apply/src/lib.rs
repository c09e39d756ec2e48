//! Applies batches of manifests through the API.
//!
//! ```text
//! documents in order ─▶ validated on a copy of the state ─▶ written ─▶ the set is pruned ─▶ report
//! ```
//!
//! The agent runs this for `ApplyManifests`, with an in-process client that has the caller's
//! identity. The CLI runs it itself only if no agent can finish the run. Each document is an ordinary
//! request, whose id derives from the client's, so a repeated run changes nothing twice.

mod batch;
mod bindings;
pub mod cluster;
pub mod diff;
mod evacuations;
mod exported;
pub mod lints;
mod order;
mod prune;
mod remote;
mod report;
mod run;
mod send;
mod target_group;
mod validation;
pub mod warnings;

use holdfast_host::SystemClock;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock as _;

pub use self::batch::Sent;
pub use self::bindings::{RedundantBinding, find_redundant_bindings};
pub use self::order::{name_of, sort_by_dependency, sorted};
pub use self::remote::{MAX_BATCHES, apply_in_agent};
pub use self::report::{Applied, Report, encode_failure};
pub use self::run::{Options, Phase, apply, apply_one, would_change};
pub use self::send::{LocalRegistry, zone as apply_zone};
pub use self::target_group::{DocumentIndex, client_for, region_with};

/// The revision that must be stored, and whether nothing is to be changed.
pub type Condition = (Option<u64>, bool);

fn now() -> Timestamp {
    SystemClock.now()
}

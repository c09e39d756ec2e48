//! The Holdfast client.
//!
//! Applications use [`Holdfast`] to [register](Holdfast::register) an endpoint and to
//! [watch](Holdfast::watch) a service:
//!
//! ```no_run
#![doc = include_str!("../../../examples/register.rs")]
//! ```
//!
//! The CLI, the guard and the Kubernetes controller use the layer below it. A [`Client`] sends each
//! request to the right group, retries it at other agents, and returns a typed
//! [`failure::Failure`]. A [`refresher::Refresher`] keeps its members and certificate current.
//! Except for the error type, that layer is internal and may change in any release.

mod app;
pub mod certificate_reload;
mod client;
pub mod connection;
pub mod context;
pub mod exit;
pub mod failure;
mod group_hints;
pub mod polling;
#[doc(hidden)]
pub mod reads;
pub mod refresher;
mod refusal_text;
mod roster;
#[doc(hidden)]
pub mod stale_reads;
pub mod store;
pub mod stubs;
#[cfg(test)]
mod supported_api;
pub mod token;
mod transport_text;

use std::io::{self, Write as _};

use holdfast_host::SystemClock;
use holdfast_present::sanitize::shown_lines;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock as _;

pub use crate::app::{
    Config, Endpoint, Holdfast, Registration, ServiceState, Watch, shutdown_signal,
};
pub use crate::client::{Answer, AsOf, Client, Member, should_try_next_member, value_of};
pub use crate::group_hints::GroupHints;

/// Tells people something beside the output.
pub fn note(text: &str) {
    // Nothing can be told where standard error is closed.
    let _ = writeln!(io::stderr().lock(), "{}", shown_lines(text));
}

fn now() -> Timestamp {
    SystemClock.now()
}

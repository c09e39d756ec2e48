//! Manual failovers, failbacks and drains.
//!
//! The agent decides them in one `MoveTraffic` call, which a [`TrafficChangeDescription`] puts into words.
//!
//! [`Change`], [`execute`] and their helpers are only the fallback for clusters below version 19,
//! where the client plans several writes and sends them one by one:
//!
//! ```text
//! Situation ─▶ failover, failback, drain, undrain ─▶ Change ─▶ predict ─▶ execute ─▶ verify
//! ```
//!
//! The console also asks [`failover`] and [`failback`] which buttons to offer, as that needs no quorum.

mod change;
mod description;
mod execute;
mod outcome;
mod records;
mod scope;
mod situation;

pub use change::{
    Change, FAILOVER_REASON, Goal, RETURN_PIN, Step, drain, failback, failover, undrain,
};
pub use description::{NEEDS_UPGRADE, TrafficChangeDescription};
pub use execute::{Incomplete, Options, Transport, execute, further_steps, has_switched};
pub use holdfast_failover::overrides::is_failover_reason;
pub use outcome::{predict, verify};
pub use records::{DnsChange, derived};
pub use scope::Scope;
pub use situation::{Purpose, Situation};

/// Why traffic cannot be moved as requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Whose fault it is.
    pub kind: RefusalKind,
    /// What cannot be done, and why.
    pub message: String,
    /// The next step.
    pub next: String,
}

/// The cause of a [`Refusal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalKind {
    /// The state of the service forbids it.
    Blocked,
    /// The request contradicts itself.
    Usage,
    /// The service has no such pool or endpoint.
    Absent,
}

impl Refusal {
    fn blocked(message: String) -> Self {
        Self { kind: RefusalKind::Blocked, message, next: String::new() }
    }

    fn usage(message: String) -> Self {
        Self { kind: RefusalKind::Usage, ..Self::blocked(message) }
    }

    fn absent(message: String) -> Self {
        Self { kind: RefusalKind::Absent, ..Self::blocked(message) }
    }

    fn next(self, next: impl Into<String>) -> Self {
        Self { next: next.into(), ..self }
    }
}

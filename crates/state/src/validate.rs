//! Shared command validation. Commands validate before they write, so a rejection changes nothing.

use alloc::string::{String, ToString};
use core::time::Duration;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_types::id::ServiceId;

use super::State;
use crate::ServiceState;
use crate::log::command::{Rejection, Reply};
use crate::resources::revision::Note;

/// Longest duration of an order; a longer one belongs in the declaration.
const LONGEST_ORDER: Duration = Duration::from_secs(30 * 86_400);

/// Effect that a valid declaration would have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Declared {
    /// Present revision; 0 if nothing is stored.
    pub revision: u64,
    /// `true` if the declaration differs from the stored one.
    pub changed: bool,
}

impl From<Declared> for Reply {
    fn from(Declared { revision, changed }: Declared) -> Self {
        Self::Stored { revision, changed }
    }
}

/// Checks that an order has a reason, a valid duration and no long ticket.
pub(crate) fn check_order(reason: &str, ticket: &str, lasting: Duration) -> Result<(), Rejection> {
    let invalid = |text: &str| Err(Rejection::InvalidOrder(text.to_string()));
    if reason.trim().is_empty() {
        return invalid("an order needs a reason: whoever is on call next must know why");
    }
    if reason.len() > LONGEST_REASON {
        return invalid("the reason is longer than 500 bytes");
    }
    if ticket.len() > Note::LONGEST_NAME {
        return invalid("the ticket is longer than 100 bytes; put the rest into the reason");
    }
    if lasting < Duration::from_secs(1) || lasting > LONGEST_ORDER {
        return invalid(
            "an order must last 1s to 30d; what lasts longer belongs in the declaration",
        );
    }
    Ok(())
}

pub(crate) fn not_found(kind: &str, name: impl ToString) -> Rejection {
    Rejection::NotFound { kind: String::from(kind), name: name.to_string() }
}

/// Checks that the stored revision is the expected one; 0 means "not stored".
pub(crate) fn check_revision(
    name: impl ToString,
    expected: Option<u64>,
    stored: u64,
) -> Result<(), Rejection> {
    match expected {
        Some(expected) if expected != stored => {
            Err(Rejection::StaleRevision { name: name.to_string(), expected, stored })
        }
        _ => Ok(()),
    }
}

impl State {
    pub(crate) fn service(&self, id: &ServiceId) -> Result<&ServiceState, Rejection> {
        self.data.services.get(id).map(|state| &**state).ok_or_else(|| not_found("service", id))
    }

    /// Checks that no later leader has begun, so a leader's report still counts.
    pub(crate) fn check_term(&self, term: u64) -> Result<(), Rejection> {
        match self.data.term {
            Some((latest, _)) if term < latest => Err(Rejection::Superseded(alloc::format!(
                "term {term} is over, term {latest} has begun"
            ))),
            _ => Ok(()),
        }
    }
}

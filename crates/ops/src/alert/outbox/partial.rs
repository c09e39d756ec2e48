//! Letters that some recipients of a receiver have, while others still miss them.
//!
//! The leader tries such a letter again for those who miss it, and a newer one for all.

use alloc::collections::BTreeSet;
use alloc::string::String;

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::OutboxPlace;

/// A letter that some recipients accepted, and that others may accept later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartialDelivery {
    /// Number of the letter.
    pub number: u64,
    /// Recipients who miss the letter, as the receiver declares them; so at most 20.
    pub missing: BTreeSet<String>,
}

impl OutboxPlace {
    /// Returns the recipients who miss the newest letter; `None` if nobody has it.
    pub fn missing(&self) -> Option<&BTreeSet<String>> {
        let letter = self.letter.as_ref()?;
        let partial = self.partial.as_ref().filter(|partial| partial.number == letter.number)?;
        Some(&partial.missing)
    }

    /// Returns `true` if there is a letter that nobody has accepted.
    pub fn is_unheard(&self) -> bool {
        self.letter.is_some() && self.missing().is_none()
    }

    /// Forgets the failures, so that the next letter goes out at once.
    pub(super) fn forget_failures(&mut self) {
        self.failures = 0;
        self.retry_at = Timestamp(0);
        self.reason.clear();
    }
}

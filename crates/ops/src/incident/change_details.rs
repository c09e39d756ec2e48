//! Details of a change from outside, beside its text. They help people to find a cause.

use alloc::string::String;

use holdfast_types::spec::SpecError;
use serde::{Deserialize, Serialize};

use super::check_line;

/// Further texts about a change from outside. Each may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeDetails {
    /// Region that the change concerns.
    pub region: String,
    /// Ticket in which the change is followed up.
    pub ticket: String,
    /// Reason for the change.
    pub reason: String,
    /// Description of how to undo the change.
    pub rollback: String,
}

impl ChangeDetails {
    /// Checks that each text is one short line. Errors: the first one that is not.
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        let Self { region, ticket, reason, rollback } = self;
        for (field, text) in
            [("region", region), ("ticket", ticket), ("reason", reason), ("rollback", rollback)]
        {
            if !text.is_empty() {
                check_line(field, text)?;
            }
        }
        Ok(())
    }
}

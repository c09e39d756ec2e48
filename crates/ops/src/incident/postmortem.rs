//! The postmortem of an incident: who owns it, and how far it is. People keep its text elsewhere.

use alloc::format;
use alloc::string::String;

use holdfast_types::spec::{SpecError, spec_error};
use serde::{Deserialize, Serialize};

use super::{Incident, check_line};

/// Status of a postmortem.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum PostmortemStatus {
    /// The owner still writes it.
    #[default]
    Draft,
    /// Others read and discuss it.
    InReview,
    /// Nothing is left to write.
    Completed,
}

impl PostmortemStatus {
    /// All statuses in their order.
    pub const ALL: [Self; 3] = [Self::Draft, Self::InReview, Self::Completed];

    /// Name of the status in commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::InReview => "in_review",
            Self::Completed => "completed",
        }
    }
}

/// Status and owner of a postmortem.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Postmortem {
    /// Status of the postmortem.
    pub status: PostmortemStatus,
    /// Name of the person who writes the postmortem; empty if nobody does.
    pub owner: String,
}

impl Incident {
    /// Changes status and owner of the postmortem, and returns a description for the audit log.
    ///
    /// Errors: neither changes, or the owner is invalid.
    pub(super) fn review(
        &mut self,
        status: Option<PostmortemStatus>,
        owner: Option<&str>,
    ) -> Result<String, SpecError> {
        if status.is_none() && owner.is_none() {
            return Err(spec_error("status", "name a new status or a new owner"));
        }
        if let Some(owner) = owner {
            if !owner.is_empty() {
                check_line("owner", owner)?;
            }
            self.postmortem.owner = owner.into();
        }
        if let Some(status) = status {
            self.postmortem.status = status;
        }
        let owner = match self.postmortem.owner.as_str() {
            "" => "nobody",
            owner => owner,
        };
        Ok(format!("postmortem {}, owner {owner}", self.postmortem.status.label()))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::alert::Severity;
    use crate::incident::NewIncident;

    #[test]
    fn a_postmortem_keeps_what_a_change_does_not_name() {
        let (title, severity) = ("orders fail".into(), Severity::Error);
        let new = NewIncident { title, severity, services: BTreeSet::new(), began_at: None };
        let mut incident = Incident::new(new, "ann", Timestamp(1000));
        let review = Some(PostmortemStatus::InReview);
        for (status, owner, expected) in [
            (None, Some("ben"), Ok("postmortem draft, owner ben")),
            (review, None, Ok("postmortem in_review, owner ben")),
            (None, Some(""), Ok("postmortem in_review, owner nobody")),
            (None, Some("a\nb"), Err("owner")),
            (None, None, Err("status")),
        ] {
            let told = incident.review(status, owner).map_err(|refused| refused.field);
            assert_eq!(told.as_deref().map_err(|field| field.as_str()), expected);
        }
        assert_eq!(incident.postmortem.status, PostmortemStatus::InReview);
    }
}

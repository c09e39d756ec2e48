//! What a reconciler reports about its provider.

use std::time::Duration;

use holdfast_types::DnsName;
use tokio::time::Instant;

use crate::delivery::DeliveryOutcomes;

/// State of one name at a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum NameState {
    /// The records match the decision.
    InSync,
    /// A change waits to be written.
    Pending,
    /// Records that Holdfast does not own are in the way.
    Conflict,
    /// The service cannot be written as plain records.
    Refused,
    /// The service has nothing to serve, or nothing that is up, so its last records stay.
    Held,
    /// The name has this owner's marker but no service, so it does not fail over.
    Orphaned,
    /// The records match the decision, but those of another pool could not be written.
    Unready,
    /// The records match the decision, and the permissions for a failover have not been tested yet.
    Unchecked,
}

impl NameState {
    /// Name of the state in output.
    pub fn label(self) -> &'static str {
        self.into()
    }

    /// Returns `true` if the records match the decision.
    pub(crate) fn has_desired_records(self) -> bool {
        matches!(self, Self::InSync | Self::Unready | Self::Unchecked)
    }

    /// Returns `true` if clients may get other records than Holdfast has decided on.
    pub(crate) fn is_behind(self) -> bool {
        matches!(self, Self::Pending | Self::Conflict | Self::Refused)
    }
}

/// A name that is out of sync or has a note.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameStatus {
    /// The name.
    pub name: DnsName,
    /// Its state.
    pub state: NameState,
    /// Explanation of the state, or how the records differ from Holdfast's own answers.
    pub note: String,
    /// The planned changes.
    pub changes: Vec<String>,
}

/// Progress in keeping one provider in sync.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// Number of names that are [`NameState::InSync`].
    pub in_sync: usize,
    /// Number of the other names.
    pub out_of_sync: usize,
    /// Since when a name has been behind, or requests have been failing. A dry run never is.
    pub behind_since: Option<Instant>,
    /// Why the last request failed, with the next step.
    pub problem: Option<String>,
    /// When the zone was last read.
    pub scanned_at: Option<Instant>,
    /// Number of times that the records of a name were found changed by someone else.
    pub drift: u64,
    /// Names that are out of sync, then orphaned and unchecked ones, then those with a note; at most [`Status::MOST_NAMES`].
    pub names: Vec<NameStatus>,
    /// What the provider has accepted, for the replicated state.
    pub outcomes: DeliveryOutcomes,
}

impl Status {
    /// Most names that a status lists.
    pub const MOST_NAMES: usize = 200;
    /// Lag from which an alert fires below logic version 19, where no delivery is recorded.
    pub const ALERT_AFTER: Duration = Duration::from_secs(60);

    /// Returns the time for which the provider has been behind.
    pub fn lag(&self) -> Duration {
        self.behind_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns `true` if the lag has reached [`Self::ALERT_AFTER`].
    pub fn is_lagging(&self) -> bool {
        self.lag() >= Self::ALERT_AFTER
    }
}

//! Reports: turns audit records into availability, failures and recovery times.
//!
//! ```text
//! audit records ─▶ Reporting ─▶ AvailabilityReport ─▶ Markdown, HTML, CSV, JSON, each with a recipe
//!       │              ▲                                                              │
//!       │              └── ReportRequest: period, time zone, scope ◀──────────────────┘ verify
//!       └────────▶ WhatIf: one objective on other terms
//!
//! OpenSLO, Sloth ─▶ import_objectives ─▶ Slo ─▶ export_openslo ─▶ OpenSLO
//! ```
//!
//! Availability comes from the ledger of `core`, which the agents run too. A service that moved between
//! groups is followed through their logs (`trail`, `journey`).
//!
//! What must never become true: a report that depends on anything but its request and the records;
//! a figure from a chain with a gap; a text of users that becomes markup or a formula; an incident or
//! a change of other services in a report with a scope.
//! What it deliberately does not do: read files, ask agents, or look at a clock.
#![warn(missing_docs)]

mod alerts;
mod changes;
mod composite;
mod delivery;
mod failover;
mod failure;
mod form;
mod history;
mod incidents;
mod interchange;
mod journey;
mod method;
mod objectives;
mod pruned;
mod recipe;
mod recoveries;
mod recurrence;
mod reliability;
mod reporting;
mod request;
mod sheet;
mod spread;
mod summary;
#[cfg(test)]
mod tests;
mod toil;
mod trail;
mod what_if;

pub use alerts::{AlertCounts, AlertReview, AlertTransition};
pub use form::{AvailabilityReport, ReportForm, csv_text, markdown_text};
pub use interchange::{ImportError, ImportHints, ImportedSlos, export_openslo, import_objectives};
pub use recipe::{LineDifference, OtherSource, ReportRecipe, first_difference};
pub use reporting::{OtherLog, Reporting};
pub use request::{ReportRequest, ReportScope};
pub use what_if::{OtherTerms, SloOutcome, WhatIf};

/// Reason why there is no report.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The period or its time zone is invalid.
    #[error("{0}")]
    Period(String),
    /// A record is not the next one of the chain.
    #[error("audit record {expected} is missing, and record {found} is in its place")]
    Gap {
        /// Sequence of the missing record.
        expected: u64,
        /// Sequence of the record that came.
        found: u64,
    },
    /// A record does not fit its hash, or the one before it.
    #[error("audit record {0} does not match its hash or the record before it")]
    Changed(u64),
    /// Records of the period, or of the one before it, were pruned.
    #[error(
        "audit records of class {class} were pruned up to {through}, so figures of this period or \
         the one before would be wrong"
    )]
    Pruned {
        /// Class of the records.
        class: holdfast_state::audit::retention::RetentionClass,
        /// Time up to which the first such pruning reached.
        through: holdfast_types::Timestamp,
    },
    /// One audit log was given for two groups.
    #[error("the audit log of group {0} was also given for another group")]
    SameLog(String),
    /// No record is older than the end of the period.
    #[error("the audit log has no record from before the end of {0}")]
    NoRecords(String),
    /// None of the services of a scope was declared in the period.
    #[error("this group had no such service in {0}")]
    NoServices(String),
    /// There is more than the memory of a report is bounded to.
    #[error("there are more than {most} {what}")]
    TooMany {
        /// What was counted.
        what: &'static str,
        /// The limit.
        most: usize,
    },
    /// The text has no recipe that can be read.
    #[error("the parameter block at the end of the report is missing or damaged")]
    NoRecipe,
    /// The recipe is of another release.
    #[error("it was computed with formula version {0}, which this release does not support")]
    OtherFormulas(u32),
    /// The terms of a what-if do not fit the objective.
    #[error("{0}")]
    Terms(String),
}

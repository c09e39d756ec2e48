//! Retention of audit records: how long each class is kept, legal holds, and the cursors of streams.
//!
//! ```text
//! people ─ RetentionChange ─▶ Retention ─▶ the leader chooses records ─ Prune ─▶ apply ─▶ record of pruning
//!                                 ▲                                                            │
//! the leader ─ how far a stream is┘                           each agent's store: records ─▶ stubs
//! ```
//!
//! The state does not hold the records, so the leader chooses them. Each change by people and each
//! pruning raises [`Retention::revision`]. `apply` refuses a pruning that was chosen under another
//! revision. So a hold that is acknowledged wins over a pruning that is under way.

mod class;
mod pruning;

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::class::RetentionClass;
pub use self::pruning::{Coverage, Pruning, Uncovered};
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::time::Timestamp;

use crate::audit::chain::Content;

/// How long the records of one class are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepRule {
    /// The class.
    pub class: RetentionClass,
    /// Age at which its records are pruned; `None` keeps them for ever.
    pub keep: Option<Duration>,
}

/// The records that a legal hold keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldScope {
    /// Earliest time of a record; `None` for no limit.
    pub from: Option<Timestamp>,
    /// Time before which a record was made; `None` also holds future ones.
    pub until: Option<Timestamp>,
    /// The service; `None` for all.
    pub service: Option<ServiceId>,
}

impl HoldScope {
    /// Returns `true` if the hold keeps this record.
    ///
    /// A record without a service may concern any, so the hold of a service keeps it too.
    pub fn covers(&self, content: &Content) -> bool {
        let both = self.service.as_ref().zip(content.service.as_ref());
        self.from.is_none_or(|from| content.at >= from)
            && self.until.is_none_or(|until| content.at < until)
            && both.is_none_or(|(held, concerned)| held == concerned)
    }
}

/// A legal hold, which keeps records whatever their age.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegalHold {
    /// Log index at which it was placed.
    pub id: u64,
    /// The records that it keeps.
    pub scope: HoldScope,
    /// Reason for the hold.
    pub reason: String,
    /// Name of the actor that placed it.
    pub by: String,
    /// Time at which it was placed.
    pub at: Timestamp,
}

/// What was pruned of one class so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrunedClass {
    /// The class.
    pub class: RetentionClass,
    /// Number of pruned records.
    pub records: u64,
    /// Time up to which records were pruned.
    pub through: Timestamp,
}

impl PrunedClass {
    /// Adds this to the sum of its class in a list that ascends by class.
    pub fn add_to(self, sums: &mut Vec<Self>) {
        match sums.binary_search_by_key(&self.class, |sum| sum.class) {
            Ok(place) => {
                let sum = &mut sums[place];
                sum.records = sum.records.saturating_add(self.records);
                sum.through = sum.through.max(self.through);
            }
            Err(place) => sums.insert(place, self),
        }
    }
}

/// How far a stream to a SIEM has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamCursor {
    /// Name of the stream in the configuration of the agents.
    pub name: ResourceName,
    /// Sequence up to which the receiver has accepted all records.
    pub sent: u64,
    /// Reason why the last attempt failed; empty if it did not.
    pub problem: String,
    /// Number of rewinds. A report from before the latest one does not move the cursor.
    #[serde(default)]
    pub rewinds: u64,
}

/// The replicated data about retention.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Number of changes by people and of prunings.
    pub revision: u64,
    /// Rules of the classes that are not kept for ever, by class.
    pub rules: Vec<KeepRule>,
    /// `true` if records are only pruned after they were archived.
    pub needs_archive: bool,
    /// Holds in force, oldest first.
    pub holds: Vec<LegalHold>,
    /// What was pruned so far.
    pub pruned: Vec<PrunedClass>,
    /// Cursors of the streams, by name.
    pub streams: Vec<StreamCursor>,
    /// Reason why the leader cannot prune; empty if it can.
    pub problem: String,
}

impl Retention {
    /// Shortest time to keep that needs no explicit consent.
    pub const FLOOR: Duration = Duration::from_secs(30 * 86_400);
    /// Shortest time to keep.
    pub const SHORTEST: Duration = Duration::from_secs(1);
    /// Most holds in force.
    pub const MOST_HOLDS: usize = 200;
    /// Most cursors of streams.
    pub const MOST_STREAMS: usize = 16;
    /// Most characters that are kept of a problem.
    pub const LONGEST_PROBLEM: usize = 400;

    /// Returns how long a class is kept; `None` for ever.
    pub fn keep_of(&self, class: RetentionClass) -> Option<Duration> {
        self.rules.iter().find(|rule| rule.class == class)?.keep
    }

    /// Replaces the rules of the classes that `rules` names.
    pub fn adopt(&mut self, rules: &[KeepRule]) {
        for rule in rules {
            self.rules.retain(|kept| kept.class != rule.class);
            self.rules.extend(rule.keep.map(|_| *rule));
        }
        self.rules.sort_by_key(|rule| rule.class);
    }

    /// Returns the cursor of a stream.
    pub fn stream(&self, name: &ResourceName) -> Option<&StreamCursor> {
        self.streams.iter().find(|cursor| cursor.name == *name)
    }

    /// Returns the sequence up to which every stream has sent the records.
    pub fn sent_by_all(&self) -> u64 {
        self.streams.iter().map(|cursor| cursor.sent).min().unwrap_or(u64::MAX)
    }

    /// Returns a problem as the state keeps it.
    pub fn problem_of(text: &str) -> String {
        text.chars().take(Self::LONGEST_PROBLEM).collect()
    }
}

/// What people change about retention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionChange {
    /// Sets how long classes are kept.
    Keep {
        /// New rules; other classes keep theirs.
        rules: Vec<KeepRule>,
        /// Whether records are only pruned after they were archived; `None` changes nothing.
        needs_archive: Option<bool>,
        /// `true` if a time below [`Retention::FLOOR`] is meant.
        below_floor: bool,
    },
    /// Places a legal hold; the reply has its id.
    PlaceHold(HoldScope),
    /// Releases the legal hold with this id.
    ReleaseHold(u64),
    /// Forgets the cursor of a stream, so that pruning no longer waits for it.
    ForgetStream(ResourceName),
    /// Moves the cursor of a stream back.
    RewindStream {
        /// Name of the stream.
        name: ResourceName,
        /// Sequence of the first record to send again.
        from: u64,
    },
}

impl RetentionChange {
    /// Name of the change in metrics, logs and the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Keep { .. } => "set_retention",
            Self::PlaceHold(_) => "place_hold",
            Self::ReleaseHold(_) => "release_hold",
            Self::ForgetStream(_) => "forget_stream",
            Self::RewindStream { .. } => "rewind_stream",
        }
    }
}

/// What the leader proposes about retention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionReport {
    /// Prunes records.
    Prune(Pruning),
    /// Moves the cursor of a stream, which makes no audit record.
    Stream(StreamCursor),
    /// Says why the leader cannot prune; empty if it can again.
    Problem(String),
}

/// A change of retention, as the audit log records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionNews {
    /// The rules changed.
    Kept {
        /// All rules after the change.
        rules: Vec<KeepRule>,
        /// `true` if records are only pruned after they were archived.
        needs_archive: bool,
    },
    /// A legal hold was placed.
    HoldPlaced(LegalHold),
    /// A legal hold was released.
    HoldReleased(LegalHold),
    /// The cursor of a stream was forgotten.
    StreamForgotten(StreamCursor),
    /// A stream was rewound to this cursor.
    StreamRewound(StreamCursor),
}

impl RetentionNews {
    /// Name of the event in queries, metrics and exports.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Kept { .. } => "audit.retention_set",
            Self::HoldPlaced(_) => "audit.hold_placed",
            Self::HoldReleased(_) => "audit.hold_released",
            Self::StreamForgotten(_) => "audit.stream_forgotten",
            Self::StreamRewound(_) => "audit.stream_rewound",
        }
    }
}

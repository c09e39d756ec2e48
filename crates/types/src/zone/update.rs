//! Dynamic updates (RFC 2136): the prerequisites and changes that a client sends, and the reasons
//! of a refusal.
//!
//! ```text
//! message ─▶ signature ─▶ ZoneUpdate ══log══▶ prerequisites ─▶ rules ─▶ every change, or none
//! ```
//!
//! Prerequisites and changes are judged at one place in the log. So of two updates with
//! contradictory prerequisites one fails, whichever agents received them. Names and data are in the
//! group's own form; an update without such a form is refused before it gets here.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::name::DnsName;
use crate::spec::{Kind, RecordData, Service};

/// A dynamic update of a zone, signed with a TSIG key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneUpdate {
    /// Apex of the zone.
    pub zone: DnsName,
    /// TSIG key that signed the update.
    pub key: DnsName,
    /// Conditions that must hold before the changes (RFC 2136, 2.4).
    pub prerequisites: Vec<Prerequisite>,
    /// Changes, in this order (RFC 2136, 2.5).
    pub changes: Vec<Change>,
}

impl ZoneUpdate {
    /// Time for which the state remembers the request id of an update.
    ///
    /// This is longer than any agent accepts the same signature.
    pub const REPLAY_WINDOW: Duration = Duration::from_secs(3600);
    /// Most prerequisites of an update.
    pub const MAX_PREREQUISITES: usize = 64;
    /// Most changes of an update.
    pub const MAX_CHANGES: usize = 1000;
    /// Most dynamic records at one name.
    pub const MAX_AT_NAME: usize = 4096;
    /// Most services that an update changes.
    pub const MAX_SERVICES: usize = 64;
    /// Most endpoints that an update adds and removes.
    ///
    /// This is enough to replace all endpoints of any one service.
    pub const MAX_ENDPOINTS: usize = 2 * Service::MAX_ENDPOINTS;
}

/// A condition that must hold at a name before an update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prerequisite {
    /// The name.
    pub name: DnsName,
    /// The condition.
    pub condition: Condition,
}

/// Kind of a prerequisite.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The name has records, or it has none.
    Name {
        /// `true` if it must have records.
        exists: bool,
    },
    /// The name has records of a type, or it has none.
    Set {
        /// The type.
        kind: Kind,
        /// `true` if it must have such records.
        exists: bool,
    },
    /// The name has this record.
    ///
    /// All such prerequisites of one type together must name the whole record set.
    Holds(RecordData),
}

/// A change of the records at one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The name.
    pub name: DnsName,
    /// The change.
    pub action: Action,
}

/// Kind of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Adds a record; its TTL then holds for all records of its type.
    Add {
        /// TTL of the record; more than a day counts as a day.
        ttl: Duration,
        /// Data of the record.
        data: RecordData,
    },
    /// Removes all records.
    RemoveName,
    /// Removes all records of a type.
    RemoveSet(Kind),
    /// Removes one record.
    Remove(RecordData),
}

/// Response code of a refused update (RFC 2136, 2.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UpdateCode {
    /// A name exists that must not.
    NameExists,
    /// Records exist that must not.
    SetExists,
    /// A name does not exist, but must.
    NameMissing,
    /// Records do not exist, or differ from the required ones.
    SetMissing,
    /// The group does not serve the zone.
    NotOurs,
    /// A name is outside the zone.
    NotInZone,
    /// No rule allows the change, or the zone would become invalid.
    Refused,
}

impl UpdateCode {
    /// All response codes.
    pub const ALL: [Self; 7] = [
        Self::NameExists,
        Self::SetExists,
        Self::NameMissing,
        Self::SetMissing,
        Self::NotOurs,
        Self::NotInZone,
        Self::Refused,
    ];

    /// Name of the response code in the protocol.
    pub fn label(self) -> &'static str {
        match self {
            Self::NameExists => "YXDOMAIN",
            Self::SetExists => "YXRRSET",
            Self::NameMissing => "NXDOMAIN",
            Self::SetMissing => "NXRRSET",
            Self::NotOurs => "NOTAUTH",
            Self::NotInZone => "NOTZONE",
            Self::Refused => "REFUSED",
        }
    }

    /// Returns `true` if a prerequisite failed, which is a normal answer rather than a denial.
    pub fn is_unmet(self) -> bool {
        match self {
            Self::NameExists | Self::SetExists | Self::NameMissing | Self::SetMissing => true,
            Self::NotOurs | Self::NotInZone | Self::Refused => false,
        }
    }
}

/// Reason why an update was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}: {problem}", code.label())]
pub struct UpdateRefusal {
    /// Response code for the client.
    pub code: UpdateCode,
    /// Reason as text.
    pub problem: String,
}

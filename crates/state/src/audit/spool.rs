//! Audit events that an agent keeps on its own disk until the group can record them.
//!
//! A spool has a random origin, and numbers its events. The state remembers the last number that
//! it recorded of each origin. So an agent repeats its events until it hears that they are
//! recorded, and each is in the audit chain once.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use holdfast_failover::overrides::with_ticket;
use holdfast_types::id::ServiceId;
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::failover::offline_override::{OfflineOrder, StandingOrder};
use crate::log::command::Actor;

/// What happened on an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deed {
    /// The agent took an offline order, or a clearing.
    OrderTaken {
        /// The order.
        order: OfflineOrder,
        /// Public key that signed it.
        key: String,
    },
    /// The agent stopped following an offline order.
    OrderEnded {
        /// The order.
        order: OfflineOrder,
        /// Cause of the end.
        why: String,
    },
    /// The agent refused a request.
    Refused {
        /// Name of the command.
        command: String,
        /// Stable code of the refusal.
        reason: String,
        /// Full message of the refusal.
        message: String,
    },
    /// The agent gave out a backup.
    BackupTaken {
        /// Description of the backup.
        what: String,
    },
    /// The agent gave out a secret.
    SecretRead {
        /// Name of the secret, and the request.
        what: String,
    },
    /// The spool had no room for refusals.
    Dropped {
        /// Number of refusals that are not recorded.
        count: u64,
    },
}

/// The command under which the loss of a spool is recorded.
const READ_SPOOL: &str = "read_spool";

impl Deed {
    /// Name of the event in queries, metrics and exports.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::OrderTaken { .. } => "offline.order_taken",
            Self::OrderEnded { .. } => "offline.order_ended",
            Self::Refused { .. } => "offline.refused",
            Self::BackupTaken { .. } => "offline.backup_taken",
            Self::SecretRead { .. } => "offline.secret_read",
            Self::Dropped { .. } => "offline.dropped",
        }
    }

    /// Creates the record of an agent that has lost its offline overrides and events.
    pub fn offline_data_loss(message: String) -> Self {
        Self::Refused { command: READ_SPOOL.into(), reason: "DAMAGED".into(), message }
    }

    pub(crate) fn is_offline_data_loss(&self) -> bool {
        matches!(self, Self::Refused { command, .. } if command == READ_SPOOL)
    }

    /// Returns `true` if an offline override ended.
    pub fn ends_override(&self) -> bool {
        matches!(self, Self::OrderEnded { .. })
    }

    /// Returns the service that it concerns, if any.
    pub fn service(&self) -> Option<&ServiceId> {
        match self {
            Self::OrderTaken { order, .. } | Self::OrderEnded { order, .. } => Some(&order.service),
            _ => None,
        }
    }
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OrderTaken { order, key } => {
                let reason = with_ticket(&order.reason, &order.ticket);
                write!(f, "took \"{order}\" of key {key}: {reason}")
            }
            Self::OrderEnded { order, why } => write!(f, "ended \"{order}\": {why}"),
            Self::Refused { command, reason, message } => {
                write!(f, "refused {command} ({reason}): {message}")
            }
            Self::BackupTaken { what } => write!(f, "gave out a backup: {what}"),
            Self::SecretRead { what } => write!(f, "gave out a secret: {what}"),
            Self::Dropped { count } => write!(f, "had no room to record {count} refusals"),
        }
    }
}

/// An event in a spool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpooledEvent {
    /// Number of the event in its spool, from 1.
    pub sequence: u64,
    /// The agent's wall clock when it happened.
    pub at: Timestamp,
    /// Who caused it.
    pub actor: Actor,
    /// What happened.
    pub deed: Deed,
}

impl SpooledEvent {
    /// Returns a sentence about the event, which happened on this agent.
    pub fn told(&self, agent: &str) -> String {
        alloc::format!("at {} agent {agent} {}", self.at, self.deed)
    }
}

/// What an agent tells the group when it has a quorum again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolReplay {
    /// Random number that names the spool.
    pub origin: u64,
    /// Its oldest events, ascending.
    pub events: Vec<SpooledEvent>,
    /// Offline orders in force on the agent; sent once no event is left behind.
    pub standing: Vec<StandingOrder>,
    /// The last serial that the agent gave each zone; sent once all its overrides have ended.
    pub serials: BTreeMap<DnsName, u32>,
}

impl SpoolReplay {
    /// Most events in one command, and most orders.
    pub const MOST: usize = 64;
}

//! Offline overrides: signed by an operator and applied locally by each agent without a quorum.
//!
//! A service has at most one. Their order in time is that of [`OfflineOrder::signed_at`], so every
//! agent and the group agree on the newest, however they learn of them.
//!
//! ```text
//! signed ─▶ taken by an agent ─▶ laid over its answers ─▶ the group is back ─▶ a regular override
//!                                      └─▶ expires, or a newer one replaces or clears it
//! ```
//!
//! The agent checks signatures. Nothing here does.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::time::Duration;

use holdfast_failover::overrides::{LONGEST_REASON, Order};
use holdfast_types::id::{OverrideId, ServiceId};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::time::{Timestamp, spelled};
use serde::{Deserialize, Serialize};

use crate::resources::revision::Note;

/// Longest duration of an offline order.
pub const LONGEST_OFFLINE: Duration = Duration::from_secs(12 * 3600);
/// How far the signer's clock may be ahead of an agent's.
pub const SIGNED_AHEAD: Duration = Duration::from_secs(300);

/// What a person signs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfflineOrder {
    /// Id of the cluster for which it holds.
    pub cluster: String,
    /// Service under the order.
    pub service: ServiceId,
    /// The order; `None` clears all earlier ones.
    pub order: Option<Order>,
    /// The signer's wall clock at the signature.
    pub signed_at: Timestamp,
    /// Duration from the signature on.
    pub lasting: Duration,
    /// Reason; only a clearing may lack it.
    pub reason: String,
    /// Ticket in which the work is followed up; may be empty.
    pub ticket: String,
}

impl OfflineOrder {
    /// Returns the time at which the order ends at the latest.
    pub fn ends_at(&self) -> Timestamp {
        self.signed_at + self.lasting
    }

    /// Checks the bounds of its parts. Errors: what is wrong.
    pub fn validate(&self) -> Result<(), String> {
        if !(Duration::from_secs(1)..=LONGEST_OFFLINE).contains(&self.lasting) {
            return Err(format!("an offline order lasts 1s to {}", spelled(LONGEST_OFFLINE)));
        }
        if self.order.is_some() && self.reason.trim().is_empty() {
            return Err("an order needs a reason: whoever is on call next must know why".into());
        }
        if self.reason.len() > LONGEST_REASON {
            return Err(format!("the reason is longer than {LONGEST_REASON} bytes"));
        }
        if self.ticket.len() > Note::LONGEST_NAME {
            return Err(format!("the ticket is longer than {} bytes", Note::LONGEST_NAME));
        }
        Ok(())
    }
}

impl fmt::Display for OfflineOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.order {
            Some(order) => write!(f, "{order} until {}", self.ends_at()),
            None => write!(f, "clear the orders signed before {}", self.signed_at),
        }
    }
}

/// An offline order that is in force on an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandingOrder {
    /// The order.
    pub order: OfflineOrder,
    /// Public key that signed it.
    pub key: String,
    /// Name in the certificate of whoever handed it to the agent.
    pub by: String,
    /// The agent's wall clock when it took the order.
    pub taken_at: Timestamp,
    /// Time for which it still holds.
    pub left: Duration,
}

/// What the group knows of the orders on one service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfflineMark {
    /// Time of the signature of the newest offline order.
    pub signed_at: Timestamp,
    /// `true` once the group has taken that order over, or has decided against it.
    pub settled: bool,
    /// Override into which that order was turned.
    pub adopted: Option<OverrideId>,
    /// Time at which somebody last set or cleared an ordinary override.
    pub ordered_at: Timestamp,
}

impl OfflineMark {
    /// Returns `true` if the group's answers are final for the order of this signature.
    pub fn settles(&self, signed_at: Timestamp) -> bool {
        self.signed_at > signed_at || self.signed_at == signed_at && self.settled
    }
}

/// How far the group has recorded one spool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolMark {
    /// Number of the last recorded event.
    pub sequence: u64,
    /// Log index of the entry that recorded it.
    pub index: u64,
}

/// What the group keeps of the times in which agents had no quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfflineMarks {
    /// Marks of spools, by their origin.
    pub spools: Arc<BTreeMap<u64, SpoolMark>>,
    /// Marks of the services that ever had an order.
    pub services: SharedMap<ServiceId, OfflineMark>,
}

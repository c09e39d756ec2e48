//! Overrides: orders of operators, which outrank automatic decisions.
//!
//! Every order has an owner, a reason and an expiry.

use alloc::string::String;
use core::fmt;
use core::time::Duration;

use holdfast_types::id::{EndpointName, OverrideId, PoolName, ServiceId};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Longest reason for an order or a change, in bytes.
///
/// Logs of the first release hold longer ones.
pub const LONGEST_REASON: usize = 500;

/// Endpoints that an order affects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// One endpoint.
    Endpoint(EndpointName),
    /// Every endpoint of one pool.
    Pool(PoolName),
}

impl Scope {
    /// Returns `true` if an order for this scope affects the endpoint, which is in `pool`.
    pub fn covers(&self, endpoint: &EndpointName, pool: Option<&PoolName>) -> bool {
        match self {
            Self::Endpoint(name) => name == endpoint,
            Self::Pool(name) => Some(name) == pool,
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Endpoint(name) => write!(f, "endpoint {name}"),
            Self::Pool(name) => write!(f, "pool {name}"),
        }
    }
}

/// An order that an operator places on a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Order {
    /// Answers with this pool, regardless of its verdict.
    Pin(PoolName),
    /// Makes the endpoints count as up, regardless of the observers.
    ForceUp(Scope),
    /// Makes the endpoints count as down, regardless of the observers.
    ForceDown(Scope),
    /// Keeps the endpoints out of the answers while others are left; their verdicts stay.
    Drain(Scope),
    /// Limits the TTL of the answers to this value.
    LowerTtl(Duration),
}

impl Order {
    /// Name of the order: `pin`, `force_up`, `force_down`, `drain` or `lower_ttl`.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Pin(_) => "pin",
            Self::ForceUp(_) => "force_up",
            Self::ForceDown(_) => "force_down",
            Self::Drain(_) => "drain",
            Self::LowerTtl(_) => "lower_ttl",
        }
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pin(pool) => write!(f, "pin to pool {pool}"),
            Self::ForceUp(scope) => write!(f, "force {scope} up"),
            Self::ForceDown(scope) => write!(f, "force {scope} down"),
            Self::Drain(scope) => write!(f, "drain {scope}"),
            Self::LowerTtl(ttl) => write!(f, "lower the TTL to {ttl:?}"),
        }
    }
}

/// An order in force, with its owner, reason and expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// Id of the override.
    pub id: OverrideId,
    /// Service under the order.
    pub service: ServiceId,
    /// The order.
    pub order: Order,
    /// Name of the operator who placed the order.
    pub actor: String,
    /// Reason for the order.
    pub reason: String,
    /// Time at which the order began.
    pub set_at: Timestamp,
    /// Time at which the order expires.
    pub expires_at: Timestamp,
    /// Ticket in which the work is followed up; may be empty.
    pub ticket: String,
    /// `true` for a drain that only leads traffic elsewhere, so its endpoints are fit to serve.
    pub failover: bool,
    /// Pool to which a manual failover leads; its order drains the pool that it left.
    pub target: Option<PoolName>,
}

impl Override {
    /// Returns `true` if the override belongs to a manual failover.
    pub fn is_failover(&self) -> bool {
        matches!(self.order, Order::Drain(_)) && (self.failover || is_failover_reason(&self.reason))
    }
}

/// Start of the reason of a manual failover.
pub const FAILOVER_REASON: &str = "manual failover to pool ";

/// Returns `true` for the reason of a manual failover.
///
/// Overrides stored below logic version 18, and approval requests, have no other mark of one.
pub fn is_failover_reason(reason: &str) -> bool {
    reason.starts_with(FAILOVER_REASON)
}

/// Where an operator wants the traffic of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrafficGoal {
    /// On this pool, or else on the next healthy one.
    Failover(Option<PoolName>),
    /// On the pool with the best priority.
    Failback,
    /// Away from these endpoints.
    Drain(Scope),
    /// Back on these endpoints, or else on all that are drained.
    Undrain(Option<Scope>),
}

impl TrafficGoal {
    /// Name of the command: `failover`, `failback`, `drain` or `undrain`.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Failover(_) => "failover",
            Self::Failback => "failback",
            Self::Drain(_) => "drain",
            Self::Undrain(_) => "undrain",
        }
    }
}

impl fmt::Display for TrafficGoal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failover(Some(pool)) => write!(f, "fail over to pool {pool}"),
            Self::Failover(None) => f.write_str("fail over to the next healthy pool"),
            Self::Failback => f.write_str("fail back"),
            Self::Drain(scope) => write!(f, "drain {scope}"),
            Self::Undrain(Some(scope)) => write!(f, "undrain {scope}"),
            Self::Undrain(None) => f.write_str("undrain all endpoints"),
        }
    }
}

/// A pause of automatic moves; observers continue to judge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// Name of the operator who paused.
    pub actor: String,
    /// Reason for the pause.
    pub reason: String,
    /// Time at which the pause began.
    pub set_at: Timestamp,
    /// Time at which the pause expires.
    pub expires_at: Timestamp,
    /// Ticket in which the work is followed up; may be empty.
    pub ticket: String,
}

/// Returns a reason with its ticket, if there is one.
pub fn with_ticket(reason: &str, ticket: &str) -> String {
    if ticket.is_empty() { reason.into() } else { alloc::format!("{reason} (ticket {ticket})") }
}

//! Rights for a limited time: requests for a role, and the lockdown of an incident.
//!
//! ```text
//! Request ─▶ open ─Approve─▶ a binding `granted-ID` that ends at its time ─Revoke─▶ gone earlier
//!              └─Deny, Revoke, or a day without an answer
//! ```
//!
//! A grant is an ordinary binding, so everything that checks rights obeys it and its end.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::{ResourceKey, ResourceKind, Resources, RoleBinding};
use holdfast_types::id::{IncidentId, ResourceName};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Requests for access, and the lockdown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Elevations {
    /// Requests by their id: all that are open or in force, and the latest others.
    pub requests: BTreeMap<u64, AccessRequest>,
    /// Lockdown in force, if any.
    pub lockdown: Option<Lockdown>,
}

/// A person's request for a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRequest {
    /// Log index of the request.
    pub id: u64,
    /// Name of the person who asks.
    pub by: String,
    /// What they ask for.
    pub wish: AccessWish,
    /// Time of the request.
    pub requested_at: Timestamp,
    /// Last decision; `None` while there is none.
    pub decision: Option<AccessDecision>,
    /// Name of the person who approved or denied; empty if nobody did.
    pub reviewer: String,
    /// Comment of the last decision; may be empty.
    pub comment: String,
    /// Time at which the grant ends or ended; `None` if there never was one.
    pub until: Option<Timestamp>,
}

/// The role that somebody asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessWish {
    /// Name of the role.
    pub role: ResourceName,
    /// Places where it is to hold, as in a binding; everywhere if empty.
    pub on: Vec<String>,
    /// Duration of the grant, from its approval.
    pub lasting: Duration,
    /// Reason for the request; not empty.
    pub reason: String,
}

/// A decision about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessDecision {
    /// Grants the role from now on.
    Approve,
    /// Refuses an open request.
    Deny,
    /// Ends a grant before its time, or withdraws an open request.
    Revoke,
}

/// A change of rights for a limited time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Asks for a role; the revision in the reply is the id of the request.
    Request(AccessWish),
    /// Decides about a request.
    Review {
        /// Id of the request.
        id: u64,
        /// The decision.
        decision: AccessDecision,
        /// Comment; may be empty.
        comment: String,
    },
    /// Begins a lockdown, or renews it for the incident's present commander.
    Lock {
        /// The open incident.
        incident: IncidentId,
        /// Duration of the lockdown.
        lasting: Duration,
        /// Reason for it; not empty.
        reason: String,
    },
    /// Ends the lockdown.
    Unlock {
        /// Reason for ending it; may be empty.
        reason: String,
    },
}

/// A time in which only the commander of an incident changes things.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lockdown {
    /// The incident.
    pub incident: IncidentId,
    /// Name of its commander when the lockdown began or was renewed.
    pub commander: String,
    /// Reason for the lockdown.
    pub reason: String,
    /// Time at which it began or was renewed.
    pub set_at: Timestamp,
    /// Time at which it ends by itself.
    pub expires_at: Timestamp,
}

impl Elevations {
    /// Shortest and longest duration of a grant or a lockdown.
    pub const LASTING: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(24 * 3600)];
    /// Most requests that the state keeps.
    pub const MOST: usize = 200;
    /// Most requests of one person that are open or in force.
    pub const MOST_OF_ONE: usize = 5;

    /// Returns `true` if an approved request made this binding.
    pub fn granted(&self, binding: &ResourceName) -> bool {
        let id = binding.as_str().strip_prefix(AccessRequest::BINDING);
        let request = id.and_then(|id| self.requests.get(&id.parse().ok()?));
        request.is_some_and(|request| request.until.is_some())
    }
}

/// Returns `true` if a binding has the form of a grant. Region groups inherit only the binding.
pub(super) fn is_temporary_grant(name: &ResourceName, binding: &RoleBinding) -> bool {
    let id = name.as_str().strip_prefix(AccessRequest::BINDING);
    binding.until.is_some() && id.is_some_and(|id| id.parse::<u64>().is_ok())
}

impl AccessRequest {
    /// Time within which a request has to be approved.
    pub const OPEN_FOR: Duration = Duration::from_secs(24 * 3600);
    /// Start of the name of a grant's binding.
    const BINDING: &str = "granted-";

    /// Returns the binding that an approval makes.
    pub fn binding(&self) -> ResourceKey {
        let name = ResourceName::new(&format!("{}{}", Self::BINDING, self.id));
        ResourceKey { kind: ResourceKind::Binding, name: name.expect("a word and a number") }
    }

    /// Returns `true` if the request waits for a decision.
    pub fn is_open(&self, at: Timestamp) -> bool {
        self.decision.is_none() && at < self.requested_at + Self::OPEN_FOR
    }

    /// Returns `true` if the person has the role by this request.
    pub fn is_in_force(&self, resources: &Resources, at: Timestamp) -> bool {
        self.until.is_some_and(|until| at < until) && resources.contains_key(&self.binding())
    }

    /// Says how the request stands: `open`, `lapsed`, `granted`, `ended`, `denied` or `revoked`.
    pub fn standing(&self, resources: &Resources, at: Timestamp) -> &'static str {
        match self.decision {
            None if self.is_open(at) => "open",
            None => "lapsed",
            Some(AccessDecision::Approve) if self.is_in_force(resources, at) => "granted",
            Some(AccessDecision::Approve) => "ended",
            Some(AccessDecision::Deny) => "denied",
            Some(AccessDecision::Revoke) => "revoked",
        }
    }

    /// Name of the event that records the request as it stands.
    pub fn event_kind(&self) -> &'static str {
        match self.decision {
            None => "access.requested",
            Some(AccessDecision::Approve) => "access.approved",
            Some(AccessDecision::Deny) => "access.denied",
            Some(AccessDecision::Revoke) => "access.revoked",
        }
    }
}

impl AccessChange {
    /// Name of the command in metrics, logs and the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Request(_) => "request_access",
            Self::Review { .. } => "review_access",
            Self::Lock { .. } => "begin_lockdown",
            Self::Unlock { .. } => "end_lockdown",
        }
    }
}

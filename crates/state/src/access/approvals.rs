//! Second-person approval: a change that a policy covers waits until another person approves it.
//!
//! ```text
//! a covered command ─▶ Pending ─▶ Approved (it is executed), Rejected, Expired or Outdated
//!   with an emergency reason ─▶ it is executed ─▶ Unreviewed ─▶ (Overdue) ─▶ Reviewed
//! ```
//!
//! A pending request holds the command itself, so an approval executes exactly what was reviewed.
//! What the group does by itself is not a client's command, and so never waits.

mod coverage;
mod decide;
mod request;
mod summary;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::access::rbac::{Ask, Rights};
use crate::log::command::{Actor, Command, Rejection};

/// All open requests and the latest closed ones, by id.
pub type Approvals = BTreeMap<u64, Approval>;

/// A request with the change that it holds back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// The request.
    pub request: Arc<ApprovalRequest>,
    /// The change; present exactly while the request is pending.
    pub held: Option<Arc<HeldChange>>,
}

/// A command that waits for its approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldChange {
    /// The command, as the requester sent it.
    pub command: Command,
    /// Hash of the revisions that the command was requested for.
    pub basis: u64,
    /// Size of the command in bytes.
    pub bytes: u64,
}

/// A change that needs a second person: before it is made or, in an emergency, afterwards.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalRequest {
    /// Log index of the request.
    pub id: u64,
    /// Who asked for the change.
    pub requester: Actor,
    /// The change in words.
    pub summary: String,
    /// The object that the command names, such as `service/shop` or `plan/away`.
    pub subject: String,
    /// The least that the second person must be allowed.
    pub permission: Ask,
    /// Policy that covers the change.
    pub policy: ResourceName,
    /// The requester's reason for the change, or for the emergency.
    pub reason: String,
    /// Time of the request.
    pub requested_at: Timestamp,
    /// Time at which the request expires, or the review of an emergency is overdue.
    pub due_at: Timestamp,
    /// How the request stands.
    pub status: ApprovalStatus,
    /// Name of whoever decided; empty if no one has.
    pub reviewer: String,
    /// Comment of the decision, or why the group closed the request; may be empty.
    pub comment: String,
}

/// Status of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ApprovalStatus {
    /// The change waits.
    Pending,
    /// The change was approved and made.
    Approved,
    /// The change was rejected, or its requester withdrew it.
    Rejected,
    /// No one decided in time.
    Expired,
    /// What the change was requested for has changed.
    Outdated,
    /// The change was made as an emergency, and waits for its review.
    Unreviewed,
    /// No one has reviewed the emergency change in time.
    Overdue,
    /// A second person has reviewed the emergency change.
    Reviewed,
}

/// A second person's decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApprovalDecision {
    /// Makes a pending change.
    Approve,
    /// Discards a pending change.
    Reject,
    /// Records the review of an emergency change.
    Review,
}

impl Approval {
    /// Most pending requests, most unreviewed emergency changes, and most closed requests.
    pub const MOST: usize = 200;
    /// Most pending requests of one requester.
    pub const MOST_OF_ONE: usize = 100;
    /// Most bytes of all pending changes.
    pub const MOST_BYTES: u64 = 4 << 20;
    /// Time after which the review of an emergency change is overdue.
    pub const REVIEW_WITHIN: Duration = Duration::from_secs(24 * 3600);

    /// Returns the time at which the request expires or becomes overdue, if it still can.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let ApprovalRequest { status, due_at, .. } = &*self.request;
        matches!(status, ApprovalStatus::Pending | ApprovalStatus::Unreviewed).then_some(*due_at)
    }
}

impl ApprovalStatus {
    /// Name of the status in output.
    pub fn label(self) -> &'static str {
        self.into()
    }

    /// Name of the event that records a request in this status.
    pub fn event_kind(self) -> &'static str {
        match self {
            Self::Pending => "approval.requested",
            Self::Approved => "approval.approved",
            Self::Rejected => "approval.rejected",
            Self::Expired => "approval.expired",
            Self::Outdated => "approval.outdated",
            Self::Unreviewed => "approval.emergency",
            Self::Overdue => "approval.overdue",
            Self::Reviewed => "approval.reviewed",
        }
    }

    /// Returns `true` if an emergency change waits for its review.
    pub fn needs_review(self) -> bool {
        matches!(self, Self::Unreviewed | Self::Overdue)
    }

    /// Returns `true` if a second person still has to act.
    pub fn is_open(self) -> bool {
        self == Self::Pending || self.needs_review()
    }
}

impl ApprovalRequest {
    /// Returns the first covered service that the change affects, if it affects one.
    pub fn service(&self) -> Option<ServiceId> {
        self.permission.on.strip_prefix("service/")?.parse().ok()
    }

    /// Returns `true` if the actor is the requester, and so may see and withdraw the request.
    ///
    /// A token must have sent the request, or have a scope that allows the change. The creator of
    /// the requesting token counts as the requester too.
    pub fn is_from(&self, actor: &Actor) -> bool {
        let token_of = |actor: &Actor| actor.token.as_ref().map(|token| token.id);
        let is_issuer = actor.token.is_none()
            && self.requester.token.as_ref().is_some_and(|token| token.issuer == actor.subject());
        is_issuer
            || self.is_by_holder(actor)
                && (token_of(actor) == token_of(&self.requester)
                    || self.permission.is_in_scope(actor))
    }

    /// Returns `true` if the actor has the requester's identity, under whichever credential.
    fn is_by_holder(&self, actor: &Actor) -> bool {
        (actor.kind, &actor.name) == (self.requester.kind, &self.requester.name)
    }

    /// Returns the binding that lets an actor be the second person, if it needs one. Errors: it is
    /// not a person, it is the requester or the issuer of its token, or it lacks the permission.
    pub fn check_second_person<'a>(
        &self,
        actor: &Actor,
        rights: &'a Rights,
    ) -> Result<Option<&'a ResourceName>, Rejection> {
        let problem = if !actor.is_human_user() {
            format!(
                "only a person can decide request {}, not a service account or a token",
                self.id
            )
        } else if rights.user_identity_matcher().resembles_actor_name(&actor.name, &self.requester)
        {
            format!("{} cannot be the second person for their own request {}", actor.name, self.id)
        } else {
            return rights.require(actor, &self.permission);
        };
        let next_step = format!("ask another person who may `{}`", self.permission);
        Err(Rejection::Denied { problem, next_step })
    }
}

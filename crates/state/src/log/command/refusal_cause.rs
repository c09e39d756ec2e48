//! Typed causes of refusals whose reason code is too broad to act on.
//!
//! A [`Rejection`] is stored and hashed as text, so it cannot gain a field and its wording never
//! changes. This module is the only reader of that text.

use alloc::format;
use core::fmt;

use super::Rejection;

/// Why a request was refused, more precisely than its reason code says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefusalCause {
    /// The operator gave no reason.
    MissingReason,
    /// The duration is out of range.
    InvalidDuration,
    /// A reason, ticket or comment is too long.
    TextTooLong,
    /// The TTL is outside the limits of the service.
    InvalidTtl,
    /// The group has no pool in the given region.
    NoPoolInRegion,
    /// A resource refers to a service that the group does not have.
    UnknownService,
    /// The caller's certificate belongs to an agent that was removed.
    RemovedAgent,
}

impl RefusalCause {
    /// The key of the cause in the metadata of `google.rpc.ErrorInfo`.
    pub const METADATA_KEY: &'static str = "cause";

    /// Each cause, with its reason code and a fragment of its released message.
    const RELEASED_MESSAGES: [(Self, &'static str, &'static str); 7] = [
        (Self::MissingReason, "INVALID_ORDER", "needs a reason"),
        (Self::InvalidDuration, "INVALID_ORDER", "must last"),
        (Self::TextTooLong, "INVALID_ORDER", "is longer than"),
        (Self::NoPoolInRegion, "INVALID_ORDER", "no pool is in region"),
        (Self::InvalidTtl, "INVALID_ORDER", " TTL of "),
        (Self::UnknownService, "INVALID_SPEC", "there is no service "),
        (Self::RemovedAgent, "NO_IDENTITY", "was removed from this cluster"),
    ];

    /// Returns the stable code of the cause.
    pub fn code(self) -> &'static str {
        match self {
            Self::MissingReason => "MISSING_REASON",
            Self::InvalidDuration => "INVALID_DURATION",
            Self::TextTooLong => "TEXT_TOO_LONG",
            Self::InvalidTtl => "INVALID_TTL",
            Self::NoPoolInRegion => "NO_POOL_IN_REGION",
            Self::UnknownService => "UNKNOWN_SERVICE",
            Self::RemovedAgent => "REMOVED_AGENT",
        }
    }

    /// Returns the cause with this code, unless only a newer release knows it.
    pub fn from_code(code: &str) -> Option<Self> {
        Self::RELEASED_MESSAGES
            .into_iter()
            .map(|(cause, ..)| cause)
            .find(|cause| cause.code() == code)
    }

    /// Recognizes the cause in a stored message, or in that of an agent that sends no cause.
    pub fn from_message(reason: &str, message: &str) -> Option<Self> {
        Self::RELEASED_MESSAGES
            .into_iter()
            .find(|(_, code, fragment)| *code == reason && message.contains(fragment))
            .map(|(cause, ..)| cause)
    }
}

/// The objects that a [`Rejection::LimitReached`] counts, where deleting some is not the remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant names what is counted")]
pub enum LimitKind {
    OpenIncidents,
    Overrides,
    Pauses,
    ApiTokens,
    ReportedAlerts,
    HookTests,
    PendingNotifications,
    ApprovalRequests,
    DeletedZones,
}

impl LimitKind {
    /// Reads the field `what` of the rejection.
    pub fn from_stored_name(what: &str) -> Option<Self> {
        Some(match what {
            "open incidents" => Self::OpenIncidents,
            "overrides" => Self::Overrides,
            "pauses of regions and services" => Self::Pauses,
            "API tokens" | "API tokens of one identity" => Self::ApiTokens,
            "alerts of one report" => Self::ReportedAlerts,
            "open tests of hooks" => Self::HookTests,
            "notices that wait" => Self::PendingNotifications,
            _ if what.contains("approval requests") => Self::ApprovalRequests,
            _ if what.starts_with("deleted zones") => Self::DeletedZones,
            _ => return None,
        })
    }
}

impl Rejection {
    /// Returns the precise cause, if the rejection has one.
    pub fn refusal_cause(&self) -> Option<RefusalCause> {
        let problem = match self {
            Self::InvalidOrder(problem) => problem,
            Self::InvalidSpec(error) => &error.problem,
            _ => return None,
        };
        RefusalCause::from_message(self.reason(), problem)
    }

    /// Returns the scope, such as `region eu`, of a pause that was not found.
    ///
    /// Returns `None` for the pause of the whole cluster, and for any other rejection.
    pub fn scope_of_missing_pause(&self) -> Option<&str> {
        match self {
            Self::NotFound { kind, name } if kind == "pause" => name.strip_prefix("of "),
            _ => None,
        }
    }

    /// Rejects a region without pools. `known` lists the regions that have some.
    pub(crate) fn no_pool_in_region(name: impl fmt::Display, known: impl fmt::Display) -> Self {
        Self::InvalidOrder(format!("no pool is in region {name}; regions of pools: {known}"))
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;
    use crate::validate::check_order;

    #[test]
    fn the_cause_of_an_invalid_override_is_read_back() {
        let long = "x".repeat(501);
        for (reason, ticket, seconds, cause) in [
            ("", "", 60, RefusalCause::MissingReason),
            (long.as_str(), "", 60, RefusalCause::TextTooLong),
            ("deploy", long.as_str(), 60, RefusalCause::TextTooLong),
            ("deploy", "", 0, RefusalCause::InvalidDuration),
        ] {
            let checked = check_order(reason, ticket, Duration::from_secs(seconds));
            assert_eq!(checked.expect_err("invalid").refusal_cause(), Some(cause));
        }
        let rejection = Rejection::no_pool_in_region("eu", "us");
        assert_eq!(rejection.refusal_cause(), Some(RefusalCause::NoPoolInRegion));
    }

    #[test]
    fn codes_round_trip_and_quoted_text_is_no_cause() {
        for (cause, _, fragment) in RefusalCause::RELEASED_MESSAGES {
            assert_eq!(RefusalCause::from_code(cause.code()), Some(cause));
            assert_eq!(RefusalCause::from_message("FROZEN", fragment), None);
        }
    }
}

//! From a reason to a `Status`: one place that decides codes, stable reasons and next steps.
//!
//! A refusal says what, why and what next in its message, and again for programs in `google.rpc.ErrorInfo` (AIP-193):
//! `reason`, domain [`DOMAIN`], and metadata with `next_step`, `request_id` and `leader` where there are any.

use std::borrow::Cow;
use std::time::Duration;

use holdfast_ops::resource::ResourceKind;
use holdfast_state::Rejection;
use holdfast_state::access::rbac::shown_step;
use holdfast_state::log::command::{LimitKind, RefusalCause};
use holdfast_wire::DecodeError;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::consensus::{AgreementError, AgreementErrorKind};
use crate::metrics::REFUSALS;

/// The domain of our reasons.
pub const DOMAIN: &str = "holdfast";

/// Metadata key for the kind of an object that does not exist.
pub(crate) const MISSING_KIND: &str = "kind";
/// Metadata key for the name of that object.
pub(crate) const MISSING_NAME: &str = "name";
/// The value of [`MISSING_KIND`] for a DNS name that is in no zone.
pub(crate) const ENCLOSING_ZONE: &str = "zone of the name";

/// How long a client should wait while there is no leader: about one election.
const ELECTION: Duration = Duration::from_millis(500);
/// How long a client should wait while too much is asked.
const BREATH: Duration = Duration::from_millis(200);
/// The next step for a namespace that has reached its quota.
const OVER_QUOTA: &str =
    "reduce the usage that `holdfast list quotas` shows, or ask an admin to raise the quota";

/// Why a request is refused; small, because it travels in every result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal(Box<Parts>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Parts {
    code: Code,
    reason: &'static str,
    message: String,
    next_step: String,
    facts: Vec<(&'static str, String)>,
    field: Option<(String, String)>,
    retry_after: Option<Duration>,
}

impl Refusal {
    /// Rewrites the message.
    pub(crate) fn map_message(mut self, rewrite: impl FnOnce(String) -> String) -> Self {
        self.0.message = rewrite(std::mem::take(&mut self.0.message));
        self
    }

    pub(crate) fn new(
        code: Code,
        reason: &'static str,
        message: impl Into<String>,
        next_step: impl Into<String>,
    ) -> Self {
        Self(Box::new(Parts {
            code,
            reason,
            message: message.into(),
            next_step: next_step.into(),
            facts: Vec::new(),
            field: None,
            retry_after: None,
        }))
    }

    /// A field of the request is not as it should be.
    pub(crate) fn field(field: &str, problem: impl Into<String>) -> Self {
        let problem = problem.into();
        let message = format!("{field}: {problem}");
        let mut refusal = Self::new(
            Code::InvalidArgument,
            "INVALID_ARGUMENT",
            message,
            "correct the request and send it again",
        );
        refusal.0.field = Some((field.to_owned(), problem));
        refusal
    }

    pub(crate) fn not_found(kind: &str, name: &str) -> Self {
        Rejection::NotFound { kind: kind.to_owned(), name: name.to_owned() }.into()
    }

    /// Adds a fact for programs; an empty one is left out.
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        let value = value.into();
        if !value.is_empty() {
            self.0.facts.push((name, value));
        }
        self
    }

    /// Adds the precise cause, so that clients need not read the message.
    pub(crate) fn with_cause(self, cause: RefusalCause) -> Self {
        self.with(RefusalCause::METADATA_KEY, cause.code())
    }

    /// The stable code.
    pub(crate) fn reason(&self) -> &'static str {
        self.0.reason
    }

    /// Whether the state was another one than the command was made for.
    pub(crate) fn is_superseded(&self) -> bool {
        self.0.reason == "SUPERSEDED"
    }

    /// Whether the rules of membership stand against the request.
    pub(crate) fn is_about_membership(&self) -> bool {
        self.0.reason == "MEMBERSHIP"
    }

    /// Whether something does not exist.
    pub(crate) fn is_about_missing(&self) -> bool {
        self.0.code == Code::NotFound
    }

    /// Replaces the next step.
    pub(crate) fn instead(mut self, next_step: String) -> Self {
        self.0.next_step = next_step;
        self
    }

    /// Adds another next step.
    pub(crate) fn or(mut self, next_step: &str) -> Self {
        self.0.next_step = format!("{}; or {next_step}", self.0.next_step);
        self
    }

    /// What, why and what next, in one line.
    pub(crate) fn text(&self) -> String {
        format!("{}; {}", self.0.message, self.0.next_step)
    }

    pub(crate) fn next_step(&self) -> &str {
        &self.0.next_step
    }

    pub(crate) fn after(mut self, delay: Duration) -> Self {
        self.0.retry_after = Some(delay);
        self
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.text();
        let refusal = *refusal.0;
        metrics::counter!(REFUSALS, "reason" => refusal.reason).increment(1);
        let mut facts: std::collections::HashMap<String, String> =
            refusal.facts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        facts.insert("next_step".to_owned(), refusal.next_step.clone());
        let mut details = ErrorDetails::with_error_info(refusal.reason, DOMAIN, facts);
        if let Some((field, problem)) = refusal.field {
            details.add_bad_request_violation(field, problem);
        }
        if let Some(delay) = refusal.retry_after {
            details.set_retry_info(Some(delay));
        }
        Self::with_error_details(refusal.code, message, details)
    }
}

impl From<DecodeError> for Refusal {
    fn from(error: DecodeError) -> Self {
        match error.field() {
            Some("request_id") => Self::field(
                "request_id",
                format!("{error}; generate a UUID for each change, and reuse it when you retry"),
            ),
            Some(field) => Self::field(field, error.problem()),
            None => Self::field("request", error.to_string()),
        }
    }
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        let cause = rejection.refusal_cause();
        let look: Cow<'static, str>;
        let (code, next_step): (_, &str) = match &rejection {
            Rejection::InvalidSpec(_) => {
                (Code::InvalidArgument, "correct the field and apply it again")
            }
            Rejection::InvalidOrder(_) => (Code::InvalidArgument, override_advice(cause)),
            Rejection::NotFound { kind, name } => {
                look = where_to_look(kind, name);
                (Code::NotFound, &look)
            }
            Rejection::StaleRevision { expected: 0, .. } => {
                (Code::AlreadyExists, "omit if_revision to overwrite the existing resource")
            }
            Rejection::StaleRevision { .. } => (
                Code::Aborted,
                "read the resource again and apply your change to the stored revision",
            ),
            Rejection::NameInUse { next_step, .. } => (Code::AlreadyExists, next_step),
            Rejection::RequestIdReused(_) => (
                Code::AlreadyExists,
                "this request changed nothing; unless it repeats the earlier one, send it with a new request id",
            ),
            Rejection::OutsideZones { .. } => (
                Code::FailedPrecondition,
                "apply a zone that contains the name first, or correct the name; if other name \
                 servers answer it, set dns.external: true",
            ),
            Rejection::InUse { next_step, .. } => (Code::FailedPrecondition, next_step),
            Rejection::Superseded(_) => (Code::Aborted, "read the current state and try again"),
            Rejection::LimitReached { what, .. } => (Code::ResourceExhausted, room_for(what)),
            Rejection::MonitoringStopped(_) => {
                (Code::FailedPrecondition, "see docs/runbooks/monitoring-stopped.md")
            }
            Rejection::QuotaExceeded(_) => (Code::ResourceExhausted, OVER_QUOTA),
            Rejection::Update(_) => {
                (Code::FailedPrecondition, "check the zone's dynamic update rules under `updates`")
            }
            Rejection::Denied { next_step, .. } => (Code::PermissionDenied, shown_step(next_step)),
            Rejection::ApprovalRequired { id, .. } => {
                look = format!(
                    "have another person run `holdfast approval approve {id}`; if it cannot wait, \
                     repeat it with --emergency REASON. Both need a current holdfast client"
                )
                .into();
                (Code::FailedPrecondition, &look)
            }
            Rejection::Signing { next_step, .. }
            | Rejection::Approval { next_step, .. }
            | Rejection::Frozen { next_step, .. }
            | Rejection::Run { next_step, .. }
            | Rejection::Ownership { next_step, .. }
            | Rejection::Unsafe { next_step, .. }
            | Rejection::Membership { next_step, .. } => (Code::FailedPrecondition, next_step),
        };
        let message = match &rejection {
            Rejection::StaleRevision { name, expected: 0, stored } => {
                format!("{name} exists already, at revision {stored}")
            }
            Rejection::StaleRevision { name, expected, stored: 0 } => {
                format!("{name} does not exist, so it has no revision {expected}")
            }
            Rejection::NotFound { kind, .. } if kind == "pause" => {
                pause_not_found_message(rejection.scope_of_missing_pause())
            }
            _ => rejection.to_string(),
        };
        let mut refusal = Self::new(code, rejection.reason(), message, next_step);
        if let Some(cause) = cause {
            refusal = refusal.with_cause(cause);
        }
        match rejection {
            Rejection::NotFound { kind, name } => {
                refusal.with(MISSING_KIND, kind).with(MISSING_NAME, name)
            }
            Rejection::InvalidSpec(error) => {
                refusal.0.field = Some((error.field, error.problem));
                refusal
            }
            Rejection::ApprovalRequired { id, .. } => refusal.with("approval", id.to_string()),
            Rejection::StaleRevision { stored, .. } => refusal.with("revision", stored.to_string()),
            _ => refusal,
        }
    }
}

/// What to correct in an order.
fn override_advice(cause: Option<RefusalCause>) -> &'static str {
    match cause {
        Some(RefusalCause::MissingReason) => "give a reason",
        Some(RefusalCause::InvalidDuration) => "give a duration of 1s to 30d",
        Some(RefusalCause::TextTooLong) => "shorten it",
        Some(RefusalCause::NoPoolInRegion) => {
            "name a region that a pool has in `pools[].region`, or pause a single service"
        }
        Some(RefusalCause::InvalidTtl) => {
            "use a TTL within these limits, or change the limits first"
        }
        _ => "correct the request and send it again",
    }
}

/// Says that a pause does not exist.
fn pause_not_found_message(scope: Option<&str>) -> String {
    match scope {
        Some(part) => format!("{part} is not paused individually"),
        None => "the cluster as a whole is not paused".to_owned(),
    }
}

/// What makes room for more of what has reached its limit.
fn room_for(what: &str) -> &'static str {
    match LimitKind::from_stored_name(what) {
        Some(LimitKind::OpenIncidents) => "close resolved incidents with `holdfast incident close`",
        Some(LimitKind::Overrides) => {
            "clear overrides that are no longer needed with `holdfast override clear`"
        }
        Some(LimitKind::Pauses) => "end unneeded pauses with `holdfast resume`",
        Some(LimitKind::ApiTokens) => "revoke unused tokens with `holdfast token revoke`",
        Some(LimitKind::ReportedAlerts) => "split the report into smaller requests",
        Some(LimitKind::HookTests) => "wait for a running hook test to finish",
        Some(LimitKind::PendingNotifications) => {
            "send it again once receivers have accepted their pending notifications"
        }
        Some(LimitKind::ApprovalRequests) => {
            "approve or reject some pending requests; `holdfast approval list` shows them"
        }
        Some(LimitKind::DeletedZones) => {
            "wait until the deleted zones have expired from resolver caches"
        }
        None => "delete those that are no longer needed",
    }
}

/// The command that shows what there is of a kind. A declaration has its kind in its name, such as `service/shop`.
fn where_to_look(kind: &str, name: &str) -> Cow<'static, str> {
    let kind = match name.split_once('/') {
        Some((of, _)) if kind == "declaration" => of,
        _ => kind,
    };
    if ResourceKind::ALL.iter().any(|known| known.noun() == kind) {
        return format!("check the name with `holdfast list {kind}`").into();
    }
    let step = match kind {
        "zone" => "check the name with `holdfast zone list`",
        ENCLOSING_ZONE => {
            "check the name: it is not in any zone of this cluster; `holdfast zone list` \
             shows them"
        }
        "name" => "check the name with `holdfast dns dump`, which shows every name with data",
        "TSIG key" => "check the name with `holdfast tsig list`",
        "service" => "check the name with `holdfast service list`",
        "pool" | "endpoint" => {
            "check the name with `holdfast service get SERVICE`, which shows pools and endpoints"
        }
        "API token" => "check the id with `holdfast token list`",
        "approval request" => "check the number with `holdfast approval list --all`",
        "owner" => {
            "check the name, such as service/shop; only resources applied with --owner have an \
             owner"
        }
        "override" => "check the number with `holdfast override list`",
        "alert" => "check the key with `holdfast alert list --all`",
        "incident" => "check the number with `holdfast incident list --all`",
        "run" => "`holdfast plan history` lists the retained runs",
        "change" => "check the number with `holdfast change list`",
        "pause" => "there is nothing to resume; `holdfast status` lists any active pauses",
        "placement" => {
            "there is nothing to unpin; `holdfast explain SERVICE` shows what determines its answer"
        }
        "waiting change" => "list unconfirmed changes with `holdfast confirm`",
        "legal hold" => "check the id with `holdfast audit hold list`",
        "audit stream" => "check the name with `holdfast audit stream list`",
        _ => "look at the members with `holdfast cluster members`",
    };
    step.into()
}

impl From<AgreementError> for Refusal {
    fn from(error: AgreementError) -> Self {
        let (code, reason, next_step) = match error.kind {
            AgreementErrorKind::NoLeader => {
                (Code::Unavailable, "NO_LEADER", "retry; an election takes about half a second")
            }
            AgreementErrorKind::NoQuorum => (
                Code::Unavailable,
                "NO_QUORUM",
                "see which members are missing with `holdfast cluster status`; DNS continues meanwhile",
            ),
            AgreementErrorKind::Overloaded => {
                (Code::ResourceExhausted, "OVERLOADED", "retry a little later")
            }
            AgreementErrorKind::AuditUnavailable => (
                Code::Unavailable,
                "AUDIT_UNAVAILABLE",
                "`holdfast doctor` shows why the audit store has stopped; retry 30 s after \
                 that is fixed",
            ),
            AgreementErrorKind::Unknown => (
                Code::Unavailable,
                "OUTCOME_UNKNOWN",
                "retry with the same request id: it is applied only once",
            ),
            AgreementErrorKind::Older => (
                Code::FailedPrecondition,
                "AGENT_TOO_OLD",
                "run the same version on this agent as on the others",
            ),
            AgreementErrorKind::Gated => (
                Code::FailedPrecondition,
                "NEEDS_UPGRADE",
                "repeat it once the cluster version is raised; `holdfast cluster status` says when, \
                 and which agents hold it back",
            ),
            AgreementErrorKind::Invalid => (
                Code::InvalidArgument,
                "CANNOT_BE_STORED",
                "make the request smaller, or correct it",
            ),
            AgreementErrorKind::Behind => (Code::Unavailable, "BEHIND", "retry, or ask the leader"),
            AgreementErrorKind::Stopped => (
                Code::Unavailable,
                "STOPPED",
                "ask another node; this one needs attention, see `holdfast cluster status`",
            ),
            AgreementErrorKind::Unreachable => (
                Code::FailedPrecondition,
                "UNREACHABLE",
                "start the agent with `holdfast agent`, then add it again",
            ),
        };
        let refusal = Self::new(code, reason, error.message, next_step);
        match error.kind {
            AgreementErrorKind::NoLeader | AgreementErrorKind::Unknown => refusal.after(ELECTION),
            AgreementErrorKind::Overloaded | AgreementErrorKind::Behind => refusal.after(BREATH),
            AgreementErrorKind::NoQuorum
            | AgreementErrorKind::AuditUnavailable
            | AgreementErrorKind::Gated
            | AgreementErrorKind::Older
            | AgreementErrorKind::Invalid
            | AgreementErrorKind::Stopped
            | AgreementErrorKind::Unreachable => refusal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_revision_says_whether_the_object_is_new_deleted_or_changed() {
        for (expected, stored, said) in [
            (0, 128, "tonight exists already, at revision 128; omit if_revision"),
            (7, 0, "tonight does not exist, so it has no revision 7; "),
            (7, 9, "tonight is at revision 9, not 7: somebody changed it since it was read; "),
        ] {
            let stale = Rejection::StaleRevision { name: "tonight".into(), expected, stored };
            let text = Refusal::from(stale).text();
            assert!(text.starts_with(said), "{text}");
        }
    }

    #[test]
    fn what_does_not_exist_is_told_with_the_command_that_lists_its_kind() {
        for (kind, name, command) in [
            ("service", "shop", "`holdfast service list`"),
            ("declaration", "service/shop", "`holdfast service list`"),
            ("declaration", "zone/example.test", "`holdfast zone list`"),
            ("declaration", "role/night", "`holdfast list role`"),
            ("binding", "night", "`holdfast list binding`"),
            ("waiting change", "7", "`holdfast confirm`"),
            ("alert", "ServiceDown/shop", "`holdfast alert list --all`"),
            ("incident", "812", "`holdfast incident list --all`"),
            ("member", "4", "`holdfast cluster members`"),
        ] {
            let text = Refusal::not_found(kind, name).text();
            assert!(text.contains(command), "{kind} {name}: {text}");
        }
    }

    #[test]
    fn a_wrong_order_is_told_with_what_to_correct() {
        for (problem, step) in [
            ("no pool is in region eu; regions of pools: none", "`pools[].region`"),
            ("an order must last 1s to 30d; what lasts longer belongs in …", "a duration of 1s"),
            ("an order needs a reason: whoever is on call next must know why", "give a reason"),
            ("the comment is longer than 500 bytes", "shorten it"),
        ] {
            let refusal = Refusal::from(Rejection::InvalidOrder(problem.into()));
            assert!(refusal.text().contains(step), "{}", refusal.text());
        }
    }

    #[test]
    fn a_limit_is_told_with_what_makes_room() {
        for (what, step) in [
            ("open incidents", "`holdfast incident close`"),
            ("overrides", "`holdfast override clear`"),
            ("services", "delete those that are no longer needed"),
        ] {
            let refusal = Refusal::from(Rejection::LimitReached { what: what.into(), limit: 7 });
            assert!(refusal.text().contains(step), "{what}: {}", refusal.text());
        }
    }

    #[test]
    fn the_missing_object_and_the_cause_are_sent_as_metadata() {
        let metadata = |refusal: Refusal| {
            Status::from(refusal).get_details_error_info().expect("details").metadata
        };
        let missing = metadata(Refusal::not_found("service", "eu/shop"));
        assert_eq!(missing["kind"], "service");
        assert_eq!(missing["name"], "eu/shop");
        let invalid = Rejection::InvalidOrder("the comment is longer than 500 bytes".into());
        assert_eq!(metadata(invalid.into())["cause"], "TEXT_TOO_LONG");
    }
}

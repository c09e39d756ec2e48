//! What people read when a command does not work: what, why, which rule, and the next command.
//!
//! A failure always says what was being done and why it did not work. A refusal by the cluster carries the stable
//! reason and the next step that the member gave; a cluster that cannot be reached is told member by member, never as
//! a bare "deadline exceeded".

use std::error::Error as _;
use std::fmt;

use holdfast_present::sanitize::shown;
use holdfast_present::traffic::{Refusal, RefusalKind};
use holdfast_state::log::command::RefusalCause;
use holdfast_wire::pb::v1::ManifestError;
use holdfast_wire::wording::reworded;
use tonic::Status;
use tonic_types::StatusExt as _;

use crate::exit::Exit;
use crate::refusal_text;
use crate::transport_text::Symptom;

/// Reason of the error for a change that waits for its approval.
const APPROVAL_REQUIRED: &str = "APPROVAL_REQUIRED";
/// The reason of a refusal for want of a right.
const PERMISSION_DENIED: &str = "PERMISSION_DENIED";

/// Why a command did not work.
#[derive(Clone, PartialEq, Eq)]
pub struct Failure(Box<Parts>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Parts {
    exit: Exit,
    message: String,
    reason: Option<String>,
    leader: Option<String>,
    next: Option<String>,
    request_id: Option<String>,
    tried: Vec<Tried>,
    facts: Vec<(&'static str, String)>,
    quiet: bool,
    code: Option<tonic::Code>,
    open: bool,
    field: Option<String>,
    cause: Option<RefusalCause>,
    matches_nothing: bool,
    suggests_group: bool,
}

/// A member that was asked, and what came of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tried {
    /// Its address.
    pub member: String,
    /// Why it gave no answer.
    pub problem: String,
}

impl Failure {
    /// A failure: how the command ends, and what did not work and why.
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self(Box::new(Parts {
            exit,
            message: message.into(),
            reason: None,
            leader: None,
            next: None,
            request_id: None,
            tried: Vec::new(),
            facts: Vec::new(),
            quiet: false,
            code: None,
            open: false,
            field: None,
            cause: None,
            matches_nothing: false,
            suggests_group: false,
        }))
    }

    /// Something on this machine did not work.
    pub fn error(message: impl Into<String>) -> Self {
        Self::new(Exit::Error, message)
    }

    /// Creates the failure for a filter that selects nothing.
    pub fn unmatched_filter(message: impl Into<String>) -> Self {
        let mut failure = Self::error(message);
        failure.0.matches_nothing = true;
        failure
    }

    /// The command line is wrong.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// Nobody reads the output any more: nothing is wrong and there is nothing to say.
    pub fn closed() -> Self {
        let mut failure = Self::new(Exit::Success, "the output was closed");
        failure.0.quiet = true;
        failure
    }

    /// What a member refused, with everything that it said about it.
    pub fn refused(what: &str, status: &Status) -> Self {
        let details = status.get_error_details();
        let message = match status.message() {
            "" => status.code().description().to_owned(),
            told => told.to_owned(),
        };
        let mut failure = Self::new(Exit::of_status(status.code()), String::new());
        let parts = &mut failure.0;
        parts.code = Some(status.code());
        parts.field =
            details.bad_request().and_then(|bad| Some(bad.field_violations.first()?.field.clone()));
        if let Some(told) = details.error_info() {
            let said = |keys: &[&str]| keys.iter().find_map(|key| told.metadata.get(*key)).cloned();
            parts.reason = Some(told.reason.clone()).filter(|reason| !reason.is_empty());
            parts.cause = match told.metadata.get(RefusalCause::METADATA_KEY) {
                Some(code) => RefusalCause::from_code(code),
                // Agents before 0.3.0 send only the message.
                None => RefusalCause::from_message(&told.reason, &message),
            };
            parts.next = said(&["next_step", "next"]);
            parts.suggests_group = told.metadata.contains_key("group");
            parts.leader = said(&["leader", "leader_hint"]).filter(|leader| !leader.is_empty());
            parts.request_id = said(&["request_id"]);
        }
        if let Some(request) = details.request_info() {
            parts.request_id = Some(request.request_id.clone());
        }
        let violation = details.bad_request().and_then(|bad| bad.field_violations.first());
        parts.message = refusal_text::compose(what, &message, parts.next.as_deref(), violation);
        if parts.next.is_none() {
            parts.next = details
                .help()
                .and_then(|help| help.links.first())
                .map(|link| link.description.clone());
        }
        if parts.next.is_none() {
            parts.next = next_for(status.code()).map(ToOwned::to_owned);
        }
        // Both may quote users, such as the reason of a freeze.
        parts.message = shown(&parts.message).into_owned();
        parts.next = parts.next.as_deref().map(|next| shown(&reworded(next)).into_owned());
        failure
    }

    /// Gives the invalid field another name, in the message too, if `rename` returns one.
    pub fn rename_field(mut self, rename: impl FnOnce(&str) -> Option<String>) -> Self {
        if let Some(field) = self.0.field.clone()
            && let Some(name) = rename(&field)
        {
            self.0.message = refusal_text::rename_field(&self.0.message, &field, &name);
            self.0.field = Some(name);
        }
        self
    }

    /// The next step; the first one given stays.
    pub fn next(mut self, next: impl Into<String>) -> Self {
        self.0.next.get_or_insert(next.into());
        self
    }

    /// The number of the request; the first one given stays.
    pub fn request(mut self, id: impl fmt::Display) -> Self {
        self.0.request_id.get_or_insert_with(|| id.to_string());
        self
    }

    /// The members that were asked.
    pub fn tried(mut self, tried: Vec<Tried>) -> Self {
        self.0.tried = tried;
        self
    }

    /// Whether a member may have done it without an answer.
    pub fn open(mut self, is_open: bool) -> Self {
        self.0.open = is_open;
        self
    }

    /// What else is known, under a title such as `done:`.
    pub fn fact(mut self, title: &'static str, text: String) -> Self {
        self.0.facts.push((title, text));
        self
    }

    /// Another next step than the one that was given.
    pub fn instead(mut self, next: impl Into<String>) -> Self {
        self.0.suggests_group = false;
        self.0.next = Some(next.into());
        self
    }

    /// A next step beside the one that was given.
    pub fn also(mut self, next: impl fmt::Display) -> Self {
        let given = self.0.next.take();
        self.0.next =
            Some(given.map_or_else(|| next.to_string(), |given| format!("{given}; {next}")));
        self
    }

    /// Adds the advice to look in these region groups.
    pub(crate) fn with_region_group_hint(mut self, groups: &str) -> Self {
        self.0.suggests_group = true;
        self.also(format!("if it is in a region group ({groups}), add --in GROUP"))
    }

    /// Returns `true` if the next step already refers the user to another group.
    pub fn has_region_group_hint(&self) -> bool {
        self.0.suggests_group
    }

    /// The next step that is given.
    pub fn next_step(&self) -> Option<&str> {
        self.0.next.as_deref()
    }

    /// The stable reason of a refusal.
    pub fn reason(&self) -> Option<&str> {
        self.0.reason.as_deref()
    }

    /// Returns the precise cause of a refusal, if it has one.
    pub fn refusal_cause(&self) -> Option<RefusalCause> {
        self.0.cause
    }

    /// Returns `true` if a filter selected nothing.
    pub fn is_unmatched_filter(&self) -> bool {
        self.0.matches_nothing
    }

    /// The gRPC code of a refusal.
    pub fn status_code(&self) -> Option<tonic::Code> {
        self.0.code
    }

    /// The invalid field of a refused request.
    pub fn field(&self) -> Option<&str> {
        self.0.field.as_deref()
    }

    /// The id of the request.
    pub fn request_id(&self) -> Option<&str> {
        self.0.request_id.as_deref()
    }

    /// How the command ends.
    pub fn exit(&self) -> Exit {
        self.0.exit
    }

    /// What did not work and why.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// What the first member that was asked said.
    pub fn first_problem(&self) -> Option<&str> {
        self.0.tried.first().map(|tried| tried.problem.as_str())
    }

    /// What each member that was asked said.
    pub fn problems(&self) -> impl Iterator<Item = &str> {
        self.0.tried.iter().map(|tried| tried.problem.as_str())
    }

    /// Whether a member runs, and its certificate has ended.
    pub fn is_ended_certificate(&self) -> bool {
        self.problems().any(|problem| Symptom::ExpiredCertificate.appears_in(problem))
    }

    /// Returns `true` if this client rejected a member's certificate.
    pub fn is_rejected_certificate(&self) -> bool {
        self.problems().any(|problem| Symptom::RejectedCertificate.appears_in(problem))
    }

    /// Whether what was asked for does not exist.
    pub fn is_about_absence(&self) -> bool {
        self.0.code == Some(tonic::Code::NotFound)
    }

    /// Whether the agent is too old to know the method.
    pub fn is_unsupported(&self) -> bool {
        self.0.code == Some(tonic::Code::Unimplemented)
    }

    /// Whether the caller lacks a right that it needs.
    pub fn is_denied(&self) -> bool {
        self.reason() == Some(PERMISSION_DENIED)
    }

    /// Whether a member may have done it without an answer.
    pub fn is_open(&self) -> bool {
        self.0.open
    }

    /// Returns `true` if the change was accepted as a request, and waits for a second person.
    pub fn awaits_approval(&self) -> bool {
        self.reason() == Some(APPROVAL_REQUIRED)
    }

    /// Whether there is nothing to say.
    pub fn is_quiet(&self) -> bool {
        self.0.quiet
    }
}

/// The next step where a member gave none.
fn next_for(code: tonic::Code) -> Option<&'static str> {
    use tonic::Code;
    match code {
        Code::Unavailable | Code::DeadlineExceeded => Some("holdfast doctor"),
        Code::PermissionDenied | Code::Unauthenticated => Some(
            "use a certificate with the required permission: holdfast ca issue --help, then --cert \
             and --key",
        ),
        Code::Aborted => Some("fetch the current revision and retry the change"),
        Code::ResourceExhausted => Some("wait a moment and retry the command"),
        Code::OutOfRange => Some("split the document, and apply the parts separately"),
        Code::Unimplemented => {
            Some("compare the versions: holdfast version, holdfast cluster status")
        }
        _ => None,
    }
}

/// Why a member gave no answer: the stable reason that it told, else everything that is known.
pub fn problem_of(status: &Status) -> String {
    match status.get_details_error_info() {
        Some(told) if !told.reason.is_empty() => told.reason,
        _ => causes(status),
    }
}

/// What tonic calls every failure below it: says nothing beside its cause.
const TRANSPORT: &str = "transport error";

/// The whole chain of causes of a status, without repetitions.
pub fn causes(status: &Status) -> String {
    let mut texts: Vec<String> = Vec::new();
    if !status.message().is_empty() && status.message() != TRANSPORT {
        texts.push(status.message().to_owned());
    }
    let mut source = status.source();
    while let Some(error) = source {
        let text = error.to_string();
        if text != TRANSPORT && !texts.iter().any(|known| known.contains(&text)) {
            texts.push(text);
        }
        source = error.source();
    }
    if texts.is_empty() {
        texts.push(status.code().description().to_owned());
    }
    texts.join(": ")
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("error: ")?;
        self.describe(f)
    }
}

impl Failure {
    /// One line for what and why, then one line for each of what is known besides.
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = &self.0;
        f.write_str(&parts.message)?;
        if let Some(reason) = &parts.reason {
            write!(f, "\n  reason:  {reason}")?;
        }
        if let Some(leader) = &parts.leader {
            write!(f, "\n  leader:  {leader}")?;
        }
        for tried in &parts.tried {
            write!(f, "\n  tried:   {} ({})", tried.member, tried.problem)?;
        }
        for (title, text) in &parts.facts {
            write!(f, "\n  {title:<9}{text}")?;
        }
        if let Some(next) = &parts.next {
            write!(f, "\n  next:    {next}")?;
        }
        if let Some(request) = &parts.request_id {
            write!(f, "\n  request: {request}")?;
        }
        Ok(())
    }
}

/// A `main` that returns an error prints this form, so it is the readable one too.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe(f)
    }
}

impl std::error::Error for Failure {}

impl From<&ManifestError> for Failure {
    fn from(error: &ManifestError) -> Self {
        let optional = |text: &str| (!text.is_empty()).then(|| shown(text).into_owned());
        let code = tonic::Code::from(error.code);
        let mut failure = Self::new(Exit::of_status(code), shown(&error.message));
        failure.0.code = Some(code);
        failure.0.reason = optional(&error.reason);
        failure.0.next = optional(&error.next_step);
        failure.0.field = optional(&error.field);
        failure.0.request_id = optional(&error.request_id);
        failure
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let exit = match refusal.kind {
            RefusalKind::Blocked => Exit::Blocked,
            RefusalKind::Usage => Exit::Usage,
            RefusalKind::Absent => Exit::Error,
        };
        Self::new(exit, refusal.message).next(refusal.next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;
    use tonic::Code;
    use tonic_types::ErrorDetails;

    fn refusal() -> Status {
        let metadata = HashMap::from([
            ("next_step".to_owned(), "holdfast resume".to_owned()),
            ("leader".to_owned(), "a2".to_owned()),
        ]);
        let mut details = ErrorDetails::with_error_info("PAUSED", "holdfast", metadata);
        details.set_request_info("6f0c", "");
        Status::with_error_details(
            Code::FailedPrecondition,
            "automation is paused; holdfast resume",
            details,
        )
    }

    #[test]
    fn a_refusal_that_quotes_a_user_stays_in_its_line() {
        let failure = Failure::refused("delete", &Status::failed_precondition("sale\nb/pay UP"));
        assert_eq!(failure.to_string(), r"error: cannot delete: sale\nb/pay UP");
    }

    #[test]
    fn a_refusal_is_told_with_reason_next_step_and_request() {
        let failure = Failure::refused("move shop", &refusal()).next("ignored").request("ignored");
        assert_eq!(failure.exit(), Exit::Blocked);
        let expected = "error: cannot move shop: automation is paused\n  reason:  PAUSED\n  leader:  a2\n  \
                        next:    holdfast resume\n  request: 6f0c";
        assert_eq!(failure.to_string(), expected);
    }

    #[test]
    fn a_stored_rejection_and_its_next_step_are_reworded() {
        let next = "give it a vote: holdfast cluster promote 4";
        let metadata = [("next_step".to_owned(), next.to_owned())];
        let details = ErrorDetails::with_error_info("MEMBERSHIP", "holdfast", metadata);
        let message = format!("agent 4 does not vote, and only voters lead; {next}");
        let status = Status::with_error_details(Code::FailedPrecondition, message, details);
        let failure = Failure::refused("do it", &status);
        assert_eq!(
            failure.message(),
            "cannot do it: agent 4 is not a voter, and only a voter can be the leader"
        );
        assert_eq!(failure.next_step(), Some("make it a voter: holdfast cluster promote 4"));
    }

    #[test]
    fn a_bare_status_still_says_what_why_and_next() {
        let failure = Failure::refused("list services", &Status::new(Code::DeadlineExceeded, ""));
        let failure = failure
            .tried(vec![Tried { member: "10.0.0.1:7444".into(), problem: "refused".into() }]);
        let text = failure.to_string();
        assert!(text.starts_with("error: cannot list services: "), "{text}");
        assert!(text.contains("tried:   10.0.0.1:7444 (refused)"), "{text}");
        assert!(text.contains("next:    holdfast doctor"), "{text}");
        assert_eq!(failure.exit(), Exit::Unavailable);
    }

    #[test]
    fn facts_stand_in_line_before_the_next_step() {
        let failure = Failure::error("it stopped").next("holdfast doctor");
        let failure = failure.fact("done:", "zone a.test".into()).fact("refused:", "shop".into());
        let expected = "error: it stopped\n  done:    zone a.test\n  refused: shop\n  \
                        next:    holdfast doctor";
        assert_eq!(failure.to_string(), expected);
    }

    #[test]
    fn a_field_is_renamed_in_the_message_too() {
        let details = ErrorDetails::with_bad_request_violation("expect_data", "too long");
        let status =
            Status::with_error_details(Code::InvalidArgument, "expect_data: too long", details);
        let failure = Failure::refused("apply shop", &status)
            .rename_field(|field| Some(field.replace('_', ".")));
        assert_eq!(failure.message(), "cannot apply shop: expect.data: too long");
        assert_eq!(failure.field(), Some("expect.data"));
    }

    #[test]
    fn the_field_at_fault_is_named_once() {
        let bad = |message: &str| {
            let details = ErrorDetails::with_bad_request_violation("dns.ttl", "too long");
            let status = Status::with_error_details(Code::InvalidArgument, message, details);
            Failure::refused("apply shop", &status).message().to_owned()
        };
        assert_eq!(bad("not possible"), "cannot apply shop: not possible (dns.ttl: too long)");
        assert_eq!(bad("dns.ttl: too long"), "cannot apply shop: dns.ttl: too long");
    }

    #[test]
    fn the_cause_comes_from_metadata_or_from_the_message_of_an_older_agent() {
        for (code, message, expected) in [
            (Some("NO_POOL_IN_REGION"), "any wording", Some(RefusalCause::NoPoolInRegion)),
            (None, "no pool is in region eu", Some(RefusalCause::NoPoolInRegion)),
            (Some("OF_A_NEWER_RELEASE"), "no pool is in region eu", None),
        ] {
            let metadata: HashMap<String, String> =
                code.into_iter().map(|code| ("cause".into(), code.into())).collect();
            let details = ErrorDetails::with_error_info("INVALID_ORDER", "holdfast", metadata);
            let status = Status::with_error_details(Code::InvalidArgument, message, details);
            assert_eq!(Failure::refused("pause", &status).refusal_cause(), expected);
        }
    }
}

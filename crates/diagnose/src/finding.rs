//! The result of a check.

use std::fmt;

use holdfast_client::failure::Failure;
use holdfast_ops::resource::Verb;

/// The severity of a finding, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Ok,
    /// The check could not run, which does not mean that the cluster has a problem.
    Unchecked,
    Warning,
    Bad,
}

impl Level {
    /// Returns its name in tables and JSON.
    pub fn label(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Unchecked => "unchecked",
            Self::Warning => "warning",
            Self::Bad => "bad",
        }
    }
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub level: Level,
    /// The name of the check. Scripts and waivers depend on it.
    pub check: &'static str,
    pub text: String,
    /// What the operator should do.
    pub next: Option<String>,
}

impl Finding {
    pub fn ok(check: &'static str, text: impl Into<String>) -> Self {
        Self { level: Level::Ok, check, text: text.into(), next: None }
    }

    /// Creates a passing finding with advice.
    pub fn note(check: &'static str, text: impl Into<String>, next: impl Into<String>) -> Self {
        Self { next: Some(next.into()), ..Self::ok(check, text) }
    }

    pub fn warning(check: &'static str, text: impl Into<String>, next: impl Into<String>) -> Self {
        Self { level: Level::Warning, ..Self::note(check, text, next) }
    }

    pub fn bad(check: &'static str, text: impl Into<String>, next: impl Into<String>) -> Self {
        Self { level: Level::Bad, ..Self::note(check, text, next) }
    }

    /// Reports a check that needs a permission that the caller lacks.
    pub fn denied(check: &'static str, permission: Verb) -> Self {
        Self::skipped(check, &format!("requires the `{permission}` permission"))
    }

    /// Reports a check that did not run.
    pub(crate) fn skipped(check: &'static str, reason: &str) -> Self {
        Self { level: Level::Unchecked, ..Self::ok(check, format!("not checked: {reason}")) }
    }

    /// Reports a check whose input could not be read.
    pub(crate) fn from_read_failure(check: &'static str, failure: &Failure) -> Self {
        if failure.is_denied() {
            Self::denied(check, Verb::Read)
        } else {
            Self::skipped(check, failure.message())
        }
    }

    /// Returns `problems`, or one passing finding if there are none.
    pub(crate) fn or_ok(
        problems: Vec<Self>,
        check: &'static str,
        text: impl Into<String>,
    ) -> Vec<Self> {
        if problems.is_empty() { vec![Self::ok(check, text)] } else { problems }
    }

    /// Returns `true` if it needs the operator's attention.
    pub fn is_problem(&self) -> bool {
        self.level >= Level::Warning
    }

    /// Returns the next step, or an empty string.
    pub fn next_step(&self) -> &str {
        self.next.as_deref().unwrap_or_default()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.next {
            Some(next) => write!(f, "{}; {next}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

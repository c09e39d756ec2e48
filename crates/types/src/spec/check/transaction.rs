//! Synthetic transactions: HTTP requests in order, which pass values to each other.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Check, CheckKind, HttpCheck, ResponseField, ResponsePart, is_identifier};
use crate::id::CheckName;
use crate::spec::{SpecError, bounds, spec_error};

/// HTTP requests that share cookies and variables. A request refers to a variable as `{{name}}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionCheck {
    /// Variables that are stored sealed and never shown.
    pub secrets: Vec<(String, String)>,
    /// Requests up to the first that fails.
    pub steps: Vec<TransactionStep>,
    /// Requests that run afterwards, even after a failure or a timeout.
    pub cleanup: Vec<TransactionStep>,
}

/// One request of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionStep {
    /// Name of the step, unique in its transaction.
    pub name: CheckName,
    /// The request and its expected response.
    pub request: HttpCheck,
    /// Variables that the response sets.
    pub extract: Vec<Extraction>,
}

/// A variable that is taken from a response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extraction {
    /// Name of the variable.
    pub name: String,
    /// Where the response has its value.
    pub source: ResponseField,
}

impl CheckKind {
    /// Returns the HTTP requests of a check: its only one, or those of its steps.
    pub fn http_requests(&self) -> Vec<&HttpCheck> {
        match self {
            Self::Http(request) => vec![request],
            Self::Transaction(check) => check.all_steps().map(|(_, step)| &step.request).collect(),
            _ => Vec::new(),
        }
    }

    /// Like [`Self::http_requests`], but mutable.
    pub fn http_requests_mut(&mut self) -> Vec<&mut HttpCheck> {
        match self {
            Self::Http(request) => vec![request],
            Self::Transaction(TransactionCheck { steps, cleanup, .. }) => {
                steps.iter_mut().chain(cleanup).map(|step| &mut step.request).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns `true` if a probe may change the endpoint, so that an observer's probes must not overlap.
    pub fn has_side_effects(&self) -> bool {
        match self {
            Self::Http(request) => !request.body.is_empty(),
            Self::Transaction(_) | Self::Command(_) => true,
            _ => false,
        }
    }
}

fn validate_variable(field: &str, name: &str) -> Result<(), SpecError> {
    let problem = "a variable's name has 1 to 64 letters, digits, '-' and '_'";
    if is_identifier(name) { Ok(()) } else { Err(spec_error(field, problem)) }
}

impl TransactionCheck {
    /// Most steps, including cleanup steps.
    pub const MAX_STEPS: usize = 16;
    /// Most secrets of a transaction, and most extractions of a step.
    pub const MAX_VARIABLES: usize = 16;

    /// Returns each step with the manifest key of its list: `steps` or `cleanup`.
    pub fn all_steps(&self) -> impl Iterator<Item = (&'static str, &TransactionStep)> {
        let steps = self.steps.iter().map(|step| ("steps", step));
        steps.chain(self.cleanup.iter().map(|step| ("cleanup", step)))
    }

    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        if self.steps.is_empty() {
            return Err(spec_error(field("steps"), "a transaction needs at least one step"));
        }
        bounds::count(field("steps"), self.all_steps().count(), Self::MAX_STEPS)?;
        bounds::count(field("secrets"), self.secrets.len(), Self::MAX_VARIABLES)?;
        for (name, value) in &self.secrets {
            validate_variable(&field("secrets"), name)?;
            bounds::text(field(&format!("secrets[{name}]")), value, Check::MAX_LINE)?;
        }
        let mut names = BTreeSet::new();
        for (list, step) in self.all_steps() {
            let field = |key: &str| field(&format!("{list}[{}].{key}", step.name));
            if !names.insert(&step.name) {
                return Err(spec_error(field("name"), "this name is used twice"));
            }
            step.validate(&field)?;
        }
        Ok(())
    }
}

impl TransactionStep {
    fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        let request = &self.request;
        request.validate(field)?;
        for (key, is_set) in [
            ("reuse_connection", request.reuse_connection),
            ("watch_connection", request.watch_connection),
            ("expect.standby_status", !request.standby_status.is_empty()),
        ] {
            if is_set {
                return Err(spec_error(field(key), "a step cannot have this key; remove it"));
            }
        }
        bounds::count(field("extract"), self.extract.len(), TransactionCheck::MAX_VARIABLES)?;
        for Extraction { name, source } in &self.extract {
            validate_variable(&field("extract"), name)?;
            source.validate(&field(&format!("extract[{name}]")), ResponsePart::HTTP)?;
        }
        Ok(())
    }
}

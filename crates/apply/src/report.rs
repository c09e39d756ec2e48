//! The results of a run, and their form in `ApplyManifestsResponse`.

use std::collections::BTreeMap;

use holdfast_client::exit::Exit;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_types::DnsName;
use holdfast_wire::pb::v1::{self as pb, ManifestOutcome};
use tonic::Code;

use crate::warnings::warnings_of;
use crate::{Sent, name_of};

/// What came of one document.
#[derive(Debug, Clone, Default)]
pub struct Applied {
    pub kind: &'static str,
    pub name: String,
    pub changed: bool,
    pub revision: u64,
    pub index: u64,
    /// The region group whose log the index is of.
    pub group: Option<String>,
    pub warnings: Vec<String>,
    /// Of a zone: its ALIASes that led to nothing when it was declared.
    pub dead: Vec<pb::DeadAlias>,
    /// Of a service: the name that it answers.
    pub answers: Option<String>,
    /// Of a service: its external name, if no provider had a zone for it.
    pub uncovered_name: Option<DnsName>,
    /// Of a DNS provider: its zone.
    pub provider_zone: Option<DnsName>,
}

impl Applied {
    /// Whether the document has ended, and nothing is stored under its name.
    pub fn is_skipped(&self) -> bool {
        !self.changed && self.revision == 0
    }
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// One result for each document.
    pub documents: Vec<Sent<Applied>>,
    /// The objects to prune.
    pub surplus: Vec<DeclarationKey>,
    /// One result for each of them, with its warnings.
    pub deletions: Vec<Sent<Vec<String>>>,
}

impl Report {
    /// Returns the accepted documents.
    pub fn applied(&self) -> Vec<Applied> {
        self.documents.iter().flatten().flatten().cloned().collect()
    }

    /// Returns the failures, in the order of the run.
    pub fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.documents
            .iter()
            .filter_map(as_failure)
            .chain(self.deletions.iter().filter_map(as_failure))
    }

    /// Returns `true` if a group could not be reached.
    pub fn is_interrupted(&self) -> bool {
        self.failures().any(|failure| failure.exit() == Exit::Unavailable)
    }

    /// Converts the report of a run over `documents`.
    pub fn to_response(&self, documents: &[Manifest]) -> pb::ApplyManifestsResponse {
        let applied = self.applied();
        let mut response = pb::ApplyManifestsResponse::default();
        for (document, sent) in documents.iter().zip(&self.documents) {
            let (kind, name) = name_of(document);
            let mut result = unfinished(kind, &name, as_failure(sent), &mut response.errors);
            if let Some(Ok(one)) = sent {
                result.set_outcome(match one.changed {
                    true => ManifestOutcome::Changed,
                    false if one.is_skipped() => ManifestOutcome::Skipped,
                    false => ManifestOutcome::Unchanged,
                });
                result.revision = one.revision;
                result.index = one.index;
                result.group = one.group.clone().unwrap_or_default();
                result.warnings = warnings_of(one, &applied);
                response.changed |= one.changed;
            }
            response.results.push(result);
        }
        for (key, sent) in self.surplus.iter().zip(&self.deletions) {
            let key = key.to_string();
            let (kind, name) = key.split_once('/').unwrap_or_default();
            let mut result = unfinished(kind, name, as_failure(sent), &mut response.errors);
            if let Some(Ok(warnings)) = sent {
                result.set_outcome(ManifestOutcome::Deleted);
                result.warnings.clone_from(warnings);
                response.changed = true;
            }
            response.pruned.push(result);
        }
        response
    }

    /// Reverses [`Self::to_response`]; `None` if the response lacks the result of a document.
    pub fn from_response(
        response: &pb::ApplyManifestsResponse,
        documents: &[Manifest],
    ) -> Option<Self> {
        let mut report = Self::default();
        let results: BTreeMap<_, _> =
            response.results.iter().map(|it| ((it.kind.as_str(), it.name.as_str()), it)).collect();
        for document in documents {
            let (kind, name) = name_of(document);
            let result = *results.get(&(kind, name.as_str()))?;
            let applied = Applied {
                kind,
                name,
                changed: result.outcome() == ManifestOutcome::Changed,
                revision: result.revision,
                index: result.index,
                group: Some(result.group.clone()).filter(|group| !group.is_empty()),
                warnings: result.warnings.clone(),
                ..Applied::default()
            };
            report.documents.push(decode_result(result, &response.errors, applied));
        }
        for result in &response.pruned {
            report.surplus.push(format!("{}/{}", result.kind, result.name).parse().ok()?);
            report.deletions.push(decode_result(result, &response.errors, result.warnings.clone()));
        }
        Some(report)
    }
}

/// Converts a failure, without the object that it concerns.
pub fn encode_failure(failure: &Failure) -> pb::ManifestError {
    let (code, reason) = match failure.exit() {
        Exit::Unavailable => (Code::Unavailable, "GROUP_UNREACHABLE"),
        Exit::Denied => (Code::PermissionDenied, "PERMISSION_DENIED"),
        _ => (Code::InvalidArgument, "INVALID_ARGUMENT"),
    };
    let reason =
        if failure.is_open() { "OUTCOME_UNKNOWN" } else { failure.reason().unwrap_or(reason) };
    pb::ManifestError {
        code: failure.status_code().unwrap_or(code).into(),
        reason: reason.to_owned(),
        message: failure.message().to_owned(),
        next_step: failure.next_step().unwrap_or_default().to_owned(),
        field: failure.field().unwrap_or_default().to_owned(),
        request_id: failure.request_id().unwrap_or_default().to_owned(),
        ..Default::default()
    }
}

fn as_failure<T>(sent: &Sent<T>) -> Option<&Failure> {
    sent.as_ref()?.as_ref().err()
}

/// Returns the result of an object that was not written, and adds its failure to `errors`.
fn unfinished(
    kind: &str,
    name: &str,
    failure: Option<&Failure>,
    errors: &mut Vec<pb::ManifestError>,
) -> pb::ManifestResult {
    let outcome = match failure {
        None => ManifestOutcome::NotSent,
        Some(failure) if failure.is_open() => ManifestOutcome::Unknown,
        Some(failure) if failure.awaits_approval() => ManifestOutcome::AwaitsApproval,
        Some(_) => ManifestOutcome::Refused,
    };
    if let Some(failure) = failure {
        errors.push(pb::ManifestError {
            kind: kind.to_owned(),
            name: name.to_owned(),
            ..encode_failure(failure)
        });
    }
    pb::ManifestResult {
        kind: kind.to_owned(),
        name: name.to_owned(),
        outcome: outcome.into(),
        ..Default::default()
    }
}

fn decode_result<T>(
    result: &pb::ManifestResult,
    errors: &[pb::ManifestError],
    value: T,
) -> Sent<T> {
    let is_open = result.outcome() == ManifestOutcome::Unknown;
    match errors.iter().find(|error| error.kind == result.kind && error.name == result.name) {
        Some(error) => Some(Err(Failure::from(error).open(is_open))),
        None => (result.outcome() != ManifestOutcome::NotSent).then_some(Ok(value)),
    }
}

//! The steps of a run: validate, write, prune and warn.

use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_types::RequestId;
use holdfast_wire::pb::metadata::VALIDATED_METADATA;
use holdfast_wire::pb::v1 as pb;
use tonic::Code;
use tonic::metadata::AsciiMetadataValue;
use uuid::Uuid;

use crate::prune::{self, Surplus};
use crate::send::{self, LocalRegistry, SendOptions};
use crate::validation::validate;
use crate::warnings::warnings_of;
use crate::{Applied, Report, Sent, bindings, client_for, evacuations, lints};

/// The options of a run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options<'a> {
    /// The revision that must be stored; 0 only creates.
    pub if_revision: Option<u64>,
    /// Changes nothing.
    pub dry_run: bool,
    /// Refuses the run if its validation has a warning. Needs `has_sessions`.
    pub strict: bool,
    /// The set whose other objects are deleted.
    pub prune: Option<&'a str>,
    /// Allows pruning more than a fifth of the set.
    pub prune_any: bool,
    /// Whether the agents have dry-run sessions. Without them, a refusal may follow a write.
    pub has_sessions: bool,
    /// Set by an agent that runs the batch itself.
    pub registry: Option<&'a dyn LocalRegistry>,
    /// Set by that agent too: the value of [`VALIDATED_METADATA`] for the writes after a validation.
    pub validated_mark: Option<&'a AsciiMetadataValue>,
}

/// The step whose progress is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Validating,
    Sending,
}

/// Applies [sorted](crate::sorted) documents. Errors: the set cannot be pruned, so nothing was sent.
pub async fn apply(
    client: &Client,
    documents: &[Manifest],
    options: Options<'_>,
    progress: &dyn Fn(Phase, usize),
) -> Result<Report, Failure> {
    let Options { if_revision, dry_run, strict, .. } = options;
    let client = &match dry_run {
        // A session skips the requests that the group has already decided.
        true => client.apart().numbered(RequestId(Uuid::new_v4().as_u128())),
        false => client.apart(),
    };
    let surplus = match options.prune {
        Some(owner) => prune::surplus(client, owner, documents, options.prune_any).await?,
        None => Surplus::default(),
    };
    // A single change is refused as a whole anyway.
    let is_batch = documents.len() + surplus.keys.len() > 1;
    let mut validated = None;
    if options.has_sessions && (is_batch || dry_run || strict) {
        let progress = |done: usize| progress(Phase::Validating, done);
        let mut report = Box::pin(validate(client, documents, &surplus, options, &progress)).await;
        if dry_run || strict {
            Box::pin(add_warnings(client, documents, &mut report, true)).await;
        }
        if strict {
            fail_report_on_warnings(&mut report);
        }
        if dry_run {
            return Ok(report);
        }
        if report.failures().next().is_some() {
            mark_validated_documents_unsent(&mut report.documents);
            mark_validated_documents_unsent(&mut report.deletions);
            return Ok(report);
        }
        let mark = options.validated_mark.cloned();
        validated = mark.map(|mark| client.apart().with_metadata(VALIDATED_METADATA, mark));
    }
    let progress = |done: usize| progress(Phase::Sending, done);
    let pass = SendOptions {
        condition: (if_revision, dry_run),
        session: None,
        registry: options.registry,
        progress: &progress,
    };
    let writer = validated.as_ref().unwrap_or(client);
    let mut report = Box::pin(send_and_prune(writer, documents, &surplus, pass)).await;
    Box::pin(add_warnings(client, documents, &mut report, dry_run)).await;
    Ok(report)
}

/// Applies one document, if `revision` is absent or stored.
pub async fn apply_one(
    client: &Client,
    document: &Manifest,
    revision: Option<u64>,
) -> Result<Applied, Failure> {
    let mut applied = [send::one(client, document, 0, (revision, false)).await?];
    let documents = std::slice::from_ref(document);
    bindings::judge(client, documents, &mut applied).await;
    lints::lint_matchers(client, documents, &mut applied).await;
    Box::pin(evacuations::warn(client, documents, &mut applied)).await;
    let [applied] = applied;
    Ok(applied)
}

/// Whether the cluster would change anything if this were declared. Errors: it would refuse it, or no member answers.
pub async fn would_change(client: &Client, document: &Manifest) -> Result<bool, Failure> {
    Ok(send::one(&client_for(client, document, &[]), document, 0, (None, true)).await?.changed)
}

/// Sends the documents, and deletes the surplus if all were accepted.
pub(crate) async fn send_and_prune(
    client: &Client,
    documents: &[Manifest],
    surplus: &Surplus,
    pass: SendOptions<'_>,
) -> Report {
    let (_, validate_only) = pass.condition;
    let sent = send::all(client, documents, pass).await;
    let deletions = if sent.iter().flatten().any(Result::is_err) {
        vec![None; surplus.keys.len()]
    } else if validate_only && pass.session.is_none() {
        vec![Some(Ok(Vec::new())); surplus.keys.len()]
    } else {
        prune::delete(client, surplus, validate_only).await
    };
    Report { documents: sent, surplus: surplus.keys.clone(), deletions }
}

/// Adds the warnings that depend on the whole run, if it has succeeded.
async fn add_warnings(client: &Client, documents: &[Manifest], report: &mut Report, dry_run: bool) {
    if report.failures().next().is_some() {
        return;
    }
    let mut applied = report.applied();
    send::judge_targets(client, documents, &mut applied).await;
    bindings::judge(client, documents, &mut applied).await;
    lints::lint_matchers(client, documents, &mut applied).await;
    lints::lint_journeys(client, documents, &mut applied).await;
    // A dry run drains nothing, and `--strict` must not fail because of an evacuation.
    if !dry_run {
        evacuations::warn(client, documents, &mut applied).await;
    }
    report.documents = applied.into_iter().map(|one| Some(Ok(one))).collect();
}

fn fail_report_on_warnings(report: &mut Report) {
    let applied = report.applied();
    fail_results_with_warnings(&mut report.documents, |one| warnings_of(one, &applied));
    fail_results_with_warnings(&mut report.deletions, Vec::clone);
}

fn fail_results_with_warnings<T>(results: &mut [Sent<T>], warnings: impl Fn(&T) -> Vec<String>) {
    for result in results.iter_mut().flatten() {
        let found = result.as_ref().map(&warnings).unwrap_or_default();
        if !found.is_empty() {
            *result = Err(Failure::from(&pb::ManifestError {
                code: Code::FailedPrecondition.into(),
                reason: "STRICT".to_owned(),
                message: found.join("; "),
                next_step: "fix the warnings, or omit strict".to_owned(),
                ..Default::default()
            }));
        }
    }
}

/// Marks what was only validated as not sent.
fn mark_validated_documents_unsent<T>(results: &mut [Sent<T>]) {
    for sent in results {
        sent.take_if(|result| result.is_ok());
    }
}

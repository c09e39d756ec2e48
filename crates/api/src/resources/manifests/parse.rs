//! Reads the documents of a request, using only its own variables and files.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_apply::{name_of, sorted};
use holdfast_manifest::{
    Attachments, Format, MAX_REQUEST_DOCUMENTS, Manifest, ManifestError, check_patterns,
    parse_untrusted, with_empty_keys, with_variables,
};
use holdfast_ops::resource::ResourceKey;
use holdfast_present::humanize;
use holdfast_state::resources::revision::Declaration;
use holdfast_types::spec::SpecError;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::{Convert as _, DecodeError};
use tokio::sync::Mutex;
use tonic::Code;

use super::batches::Upload;
use crate::server::services::count;

/// Keys without a value that a notice names.
const MAX_NAMED: usize = 8;

/// Keeps parsing to one core.
static PARSER_LOCK: Mutex<()> = Mutex::const_new(());

pub(super) struct ParsedManifests {
    /// In the order in which they are applied.
    pub(super) documents: Vec<Manifest>,
    pub(super) notices: Vec<String>,
}

/// Why a batch of declarations cannot be decoded.
#[derive(Debug, thiserror::Error)]
enum DeclarationError {
    #[error("at most {limit} are allowed")]
    TooMany { limit: usize },
    #[error("{0}")]
    Malformed(DecodeError),
    #[error("{key}: {error}")]
    InvalidResource { key: ResourceKey, error: SpecError },
}

/// Blocks its thread while it parses.
pub(super) async fn parse(
    request: &pb::ApplyManifestsRequest,
    upload: Option<Upload>,
) -> Result<ParsedManifests, Vec<pb::ManifestError>> {
    let turn = PARSER_LOCK.lock().await;
    let (documents, empty) = with_empty_keys(|| match request.declarations.is_empty() {
        true => parse_manifest_text(request),
        false => decode_declarations(&request.declarations).map_err(invalid_declarations),
    });
    let mut documents = documents?;
    let mut errors = Vec::from_iter(regex_cost_limit_error(&documents));
    drop(turn);
    if let Some(mut upload) = upload {
        while let Some(batch) = upload.next_batch().await.map_err(invalid_declarations)? {
            let _turn = PARSER_LOCK.lock().await;
            let batch = decode_declarations(&batch).map_err(invalid_declarations)?;
            errors.extend(regex_cost_limit_error(&batch));
            documents.extend(batch);
        }
    }
    errors.extend(duplicate_errors(&documents));
    if request.if_revision.is_some() && documents.len() != 1 {
        errors.push(invalid("if_revision", "it can be used only with a single document"));
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut notices = Vec::new();
    if !empty.is_empty() {
        let keys = humanize::first(&empty, MAX_NAMED);
        notices.push(format!("these keys have no value and are treated as unset: {keys}"));
    }
    Ok(ParsedManifests { documents: sorted(documents), notices })
}

fn parse_manifest_text(
    request: &pb::ApplyManifestsRequest,
) -> Result<Vec<Manifest>, Vec<pb::ManifestError>> {
    let files = request.files.iter().map(|it| (it.name.clone(), it.value.clone().into_bytes()));
    let files = Attachments(files.collect());
    let variables: Vec<_> =
        request.variables.iter().map(|it| (it.name.clone(), it.value.clone())).collect();
    let given = (!variables.is_empty()).then_some(variables.as_slice());
    let (parsed, used) =
        with_variables(given, || parse_untrusted(&request.manifests, Format::Yaml, &files));
    let documents =
        parsed.map_err(|errors| errors.iter().map(error_with_location).collect::<Vec<_>>())?;
    // A mistyped name would silently leave a default in effect.
    match variables.iter().find(|(name, _)| !used.contains(name)) {
        Some((name, _)) => {
            Err(vec![invalid("variables", &format!("no document uses the variable {name:.100}"))])
        }
        None => Ok(documents),
    }
}

fn decode_declarations(
    declarations: &[pb::Declaration],
) -> Result<Vec<Manifest>, DeclarationError> {
    if declarations.len() > MAX_REQUEST_DOCUMENTS {
        return Err(DeclarationError::TooMany { limit: MAX_REQUEST_DOCUMENTS });
    }
    let mut documents = Vec::new();
    for proto in declarations {
        let declaration =
            Declaration::from_proto(proto.clone()).map_err(DeclarationError::Malformed)?;
        documents.push(match declaration {
            Declaration::Zone(zone) => Manifest::Zone(Arc::unwrap_or_clone(zone)),
            Declaration::Service(service) => Manifest::Service(Arc::unwrap_or_clone(service)),
            Declaration::Resource(resource) => {
                // Its references are followed before any group validates it.
                resource.validate().map_err(|error| DeclarationError::InvalidResource {
                    key: resource.key(),
                    error,
                })?;
                Manifest::Resource(*resource)
            }
        });
    }
    Ok(documents)
}

fn regex_cost_limit_error(documents: &[Manifest]) -> Option<pb::ManifestError> {
    let checks = documents.iter().filter_map(|document| match document {
        Manifest::Service(service) => Some(&service.checks),
        _ => None,
    });
    let error = check_patterns::check_batch_regex_cost(checks.flatten()).err()?;
    Some(invalid(&error.field, &error.problem))
}

fn duplicate_errors(documents: &[Manifest]) -> Vec<pb::ManifestError> {
    let mut seen = BTreeSet::new();
    let repeated = documents.iter().map(name_of).filter(|key| !seen.insert(key.clone()));
    let errors = repeated.map(|(kind, name)| {
        let error = invalid("metadata.name", &format!("{kind} {name} is defined twice"));
        pb::ManifestError { kind: kind.to_owned(), name, ..error }
    });
    errors.collect()
}

fn invalid_declarations(error: impl std::error::Error) -> Vec<pb::ManifestError> {
    vec![invalid("declarations", &error.to_string())]
}

fn invalid(field: &str, problem: &str) -> pb::ManifestError {
    pb::ManifestError {
        code: Code::InvalidArgument.into(),
        reason: "INVALID_ARGUMENT".to_owned(),
        message: format!("{field}: {problem}"),
        next_step: "correct the request and send it again".to_owned(),
        field: field.to_owned(),
        ..Default::default()
    }
}

fn error_with_location(error: &ManifestError) -> pb::ManifestError {
    let (line, column) = error.position().unwrap_or_default();
    let (document, field) = match error {
        ManifestError::Impossible { number, error, .. } => (count(*number), error.field.clone()),
        _ => (0, String::new()),
    };
    pb::ManifestError {
        code: Code::InvalidArgument.into(),
        reason: "INVALID_MANIFEST".to_owned(),
        message: error.to_string(),
        next_step: error.advice_for_api_client(),
        field,
        document,
        line: u32::try_from(line).unwrap_or(u32::MAX),
        column: u32::try_from(column).unwrap_or(u32::MAX),
        ..Default::default()
    }
}

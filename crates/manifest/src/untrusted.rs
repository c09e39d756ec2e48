//! Parses the manifests of an API request, with bounded work, and reports every wrong document.
//!
//! Four things can cost more than the length of the text, and each has a limit for the whole request: aliases,
//! variables, attachments and the patterns of matchers. For those of checks, see [`crate::check_patterns`].

mod narrow;
mod split;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cell::Cell;
use std::io;

use holdfast_host::saved;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_saphyr::NonFiniteFloatPolicy;

use crate::{
    Attachments, Document, Form, Format, Manifest, ManifestError, ParserError, Resolver,
    deserialize_documents, from_yaml_with_options, indent, marked, parse_errors, variables,
};

/// The size limit of the text of a request.
pub const MAX_REQUEST_BYTES: usize = 4 << 20;
/// The number of documents in a request.
pub const MAX_REQUEST_DOCUMENTS: usize = 1000;
/// YAML nodes, with aliases expanded.
const MAX_NODES: usize = 500_000;
/// The nodes that any text may have. Each of its bytes adds [`NODES_PER_BYTE`].
const MIN_NODES: usize = 20_000;
const NODES_PER_BYTE: usize = 2;
/// The bytes that aliases, variables and attachments may each produce.
const MAX_EXPANDED_BYTES: usize = 16 << 20;
/// The cost of all matchers, which bounds the time to compile them.
const MAX_MATCHER_COST: usize = 200_000;
/// The number of errors after which the rest of a request is not examined.
const MAX_ERRORS: usize = 100;
/// Errors quote the input, so their length needs a limit too.
const MAX_MESSAGE_BYTES: usize = 2048;

/// Parses a text that a client sent. This blocks, so keep it off an async runtime's workers.
///
/// Errors: the first error of each wrong document. A syntax error or an exceeded limit is reported alone.
pub fn parse_untrusted(
    text: &str,
    format: Format,
    files: &Attachments,
) -> Result<Vec<Manifest>, Vec<ManifestError>> {
    if text.len() > MAX_REQUEST_BYTES {
        return Err(limit_exceeded_errors(MAX_REQUEST_BYTES, "bytes"));
    }
    let text =
        saved::text(text.into()).map_err(|message| vec![ManifestError::shape(None, message)])?;
    let is_json = format == Format::Yaml && text.trim_start().starts_with(['{', '[']);
    let text = if is_json { marked(&text) } else { text };
    if format == Format::Yaml {
        // Only a document has this key at the margin. Other layouts are counted after parsing.
        if text.lines().filter(|line| line.starts_with("kind:")).count() > MAX_REQUEST_DOCUMENTS {
            return Err(limit_exceeded_errors(MAX_REQUEST_DOCUMENTS, "documents"));
        }
        scan::<narrow::MappingSizeCheck>(&text, yaml_node_limit(&text))
            .map_err(|error| vec![truncate_error(convert_scan_error(&text, is_json, error))])?;
    }
    variables::current(|variables| variables.pass_over(&text));
    let documents =
        variables::with_expansion_limit(MAX_EXPANDED_BYTES, || read_documents(&text, format))
            .ok_or_else(|| {
                limit_exceeded_errors(MAX_EXPANDED_BYTES, "bytes inserted by variables")
            })?;
    if documents.len() > MAX_REQUEST_DOCUMENTS {
        return Err(limit_exceeded_errors(MAX_REQUEST_DOCUMENTS, "documents"));
    }
    if documents.iter().flatten().map(matcher_cost).sum::<usize>() > MAX_MATCHER_COST {
        return Err(limit_exceeded_errors(MAX_MATCHER_COST, "for the cost of its matchers"));
    }

    let files = MeteredAttachments { files, bytes_read: Cell::new(0) };
    let mut manifests = Vec::new();
    let mut errors = Vec::new();
    for (document, number) in documents.into_iter().zip(1..) {
        match document.and_then(|document| document.into_manifests(number, &files)) {
            Ok(parsed) => manifests.extend(parsed),
            Err(error) => {
                errors.push(truncate_error(variables::explain_variable_error(error, &text)))
            }
        }
        if files.is_exhausted() {
            return Err(limit_exceeded_errors(MAX_EXPANDED_BYTES, "bytes of attached files"));
        }
        if errors.len() == MAX_ERRORS {
            break;
        }
    }
    if errors.is_empty() { Ok(manifests) } else { Err(errors) }
}

/// Keeps the work for aliases in proportion to the length of a text.
fn yaml_node_limit(text: &str) -> usize {
    MAX_NODES.min(MIN_NODES + NODES_PER_BYTE * text.len())
}

fn limit_exceeded_errors(limit: usize, unit: &'static str) -> Vec<ManifestError> {
    vec![ManifestError::RequestLimit { limit, unit }]
}

/// Reads YAML without keeping it, to find syntax errors, deep nesting, wide mappings and excessive aliases.
fn scan<T: DeserializeOwned>(text: &str, max_nodes: usize) -> Result<(), ParserError> {
    let options = serde_saphyr::options! {
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        budget: serde_saphyr::budget! {
            // Templates leave empty documents. The others are counted later.
            max_documents: 10 * MAX_REQUEST_DOCUMENTS,
            max_nodes: max_nodes,
            max_events: 3 * max_nodes,
            max_total_scalar_bytes: MAX_EXPANDED_BYTES,
        },
        with_snippet: false,
    };
    from_yaml_with_options::<T>(text, options).map(drop)
}

/// Whether aliases give a YAML text more nodes than it has bytes.
pub(crate) fn has_excessive_alias_expansion(text: &str) -> bool {
    let is_limit =
        |(_, message): ParserError| parse_errors::exceeded_yaml_limit(&message).is_some();
    text.contains('*') && scan::<IgnoredAny>(text, text.trim_start().len()).is_err_and(is_limit)
}

fn convert_scan_error(text: &str, is_json: bool, (place, message): ParserError) -> ManifestError {
    let limit = match parse_errors::exceeded_yaml_limit(&message) {
        Some("Documents") => Some((MAX_REQUEST_DOCUMENTS, "documents")),
        Some("Nodes" | "Events") => {
            Some((yaml_node_limit(text), "keys and values, with aliases expanded"))
        }
        Some("ScalarBytes") => Some((MAX_EXPANDED_BYTES, "bytes, with aliases expanded")),
        _ => None,
    };
    if let Some((limit, unit)) = limit {
        return ManifestError::RequestLimit { limit, unit };
    }
    if let Some(message) = parse_errors::beyond_limit(&message) {
        return ManifestError::shape(place, message);
    }
    if !is_json
        && let Some((place, message)) =
            place.and_then(|(line, _)| indent::find_indent_error_at_line(text, line))
    {
        return ManifestError::shape(Some(place), message);
    }
    let text =
        if is_json { Cow::Owned(parse_errors::without_tabs(text)) } else { Cow::Borrowed(text) };
    parse_errors::to_manifest_error(message, &text, place)
}

/// The parser stops at its first error, so a text that has one is read again document by document.
fn read_documents(text: &str, format: Format) -> Vec<Result<Document, ManifestError>> {
    let first_error = match deserialize_documents(text, format) {
        Ok(documents) => return documents.into_iter().map(Ok).collect(),
        Err(error) => error,
    };
    let ranges =
        split::document_ranges(text).filter(|ranges| format == Format::Yaml && ranges.len() > 1);
    let mut results = Vec::new();
    let mut errors = 0;
    let mut bytes_reread = 0;
    for range in ranges.unwrap_or_default() {
        match deserialize_documents(&text[range.clone()], format) {
            Ok(documents) => results.extend(documents.into_iter().map(Ok)),
            Err(ManifestError::Empty) => {}
            Err(error) => {
                let padded = split::pad_to_source_position(text, range);
                results.push(Err(truncate_error(
                    deserialize_documents(&padded, format).err().unwrap_or(error),
                )));
                errors += 1;
                bytes_reread += padded.len();
            }
        }
        if errors == MAX_ERRORS || bytes_reread > MAX_REQUEST_BYTES {
            break;
        }
    }
    if errors == 0 { vec![Err(first_error)] } else { results }
}

/// A document that is too costly by itself is refused with its own error, before it is compiled.
fn matcher_cost(document: &Document) -> usize {
    match &document.spec {
        Form::Plain(form) if form.0.check_cost().is_ok() => form.0.cost(),
        _ => 0,
    }
}

fn truncate_error(mut error: ManifestError) -> ManifestError {
    let texts = match &mut error {
        ManifestError::Shape { message, .. } => vec![message],
        ManifestError::Impossible { what, error, .. } => {
            vec![what, &mut error.field, &mut error.problem]
        }
        ManifestError::Printed { command } => vec![command],
        _ => Vec::new(),
    };
    for text in texts.into_iter().filter(|text| text.len() > MAX_MESSAGE_BYTES) {
        *text = format!("{}…", &text[..text.floor_char_boundary(MAX_MESSAGE_BYTES)]);
    }
    error
}

/// Counts an attachment each time that a manifest names it.
struct MeteredAttachments<'a> {
    files: &'a Attachments,
    bytes_read: Cell<usize>,
}

impl MeteredAttachments<'_> {
    fn is_exhausted(&self) -> bool {
        self.bytes_read.get() > MAX_EXPANDED_BYTES
    }
}

impl Resolver for MeteredAttachments<'_> {
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let bytes = self.files.read(name)?;
        self.bytes_read.set(self.bytes_read.get() + bytes.len());
        if self.is_exhausted() { Err(io::ErrorKind::QuotaExceeded.into()) } else { Ok(bytes) }
    }
}

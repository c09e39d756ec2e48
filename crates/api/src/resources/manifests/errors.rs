//! Summarizes the errors of a batch as a gRPC status.

use holdfast_wire::pb::v1 as pb;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::server::refusal::DOMAIN;

/// The errors that a status lists. It travels as metadata, of which some clients accept only 8 KiB.
const MAX_LISTED: usize = 6;
/// The bytes that are kept of each text.
const MAX_TEXT: usize = 300;

fn truncate_text(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_TEXT)]
}

/// Returns a status with the code and reason of the first error, if there is one.
pub(super) fn status(errors: &[pb::ManifestError], request_id: &str) -> Option<Status> {
    let first = errors.first()?;
    let next_step = truncate_text(&first.next_step);
    let facts = [("next_step", next_step), ("request_id", request_id)];
    let facts = facts.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut details = ErrorDetails::with_error_info(&first.reason, DOMAIN, facts);
    for error in errors.iter().take(MAX_LISTED) {
        details
            .add_bad_request_violation(truncate_text(&error.field), truncate_text(&error.message));
    }
    let others = match errors.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more, which errors_in_response lists)"),
    };
    let message = format!("{}{others}; {next_step}", truncate_text(&first.message));
    Some(Status::with_error_details(Code::from(first.code), message, details))
}

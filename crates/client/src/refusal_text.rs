//! Composes the message of a failure from an agent's refusal.
//!
//! Released agents send one sentence, which may already name the action and the invalid field, and
//! nothing else says whether it does. This module is the client's only reader of that sentence.

use holdfast_wire::pb::error_message::without_next_step;
use holdfast_wire::wording::reworded;
use tonic_types::FieldViolation;

/// Returns `cannot ACTION: PROBLEM`, without repeating the action, the field or the next step.
pub(crate) fn compose(
    action: &str,
    message: &str,
    next_step: Option<&str>,
    violation: Option<&FieldViolation>,
) -> String {
    let problem = reworded(next_step.map_or(message, |step| without_next_step(message, step)));
    let lead = format!("cannot {action}");
    match violation {
        Some(violation) if !problem.contains(&violation.field) => {
            format!("{lead}: {problem} ({}: {})", violation.field, violation.description)
        }
        _ if problem.starts_with(&lead) => problem,
        _ => format!("{lead}: {problem}"),
    }
}

/// Renames the invalid field in a message from [`compose`].
pub(crate) fn rename_field(message: &str, field: &str, new_name: &str) -> String {
    message.replacen(field, new_name, 1)
}

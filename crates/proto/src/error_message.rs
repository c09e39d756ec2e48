//! The format of an error's message, which the released API fixes as `PROBLEM; NEXT STEP`.

/// Returns a message without the value of the error's `next_step` field.
///
/// Released agents send the problem in no field of its own, and repeat the next step in the message
/// for clients that show nothing else.
pub fn without_next_step<'a>(message: &'a str, next_step: &str) -> &'a str {
    message.strip_suffix(next_step).and_then(|rest| rest.strip_suffix("; ")).unwrap_or(message)
}

//! The parts of a delivery failure's reason that other crates need to recognize.
//!
//! A reason is text, because it is stored in the replicated state and may come from an agent of an
//! older release. Writers use the constants of this module, and readers its functions.

/// Precedes the status and the body that a server sent.
pub const RESPONDED: &str = "responded";
/// Labels a response body that follows our own advice.
pub const RESPONSE_LABEL: &str = "response";

/// Returns a reason up to its HTTP, gRPC or SMTP status, if the server's own text may follow.
pub fn strip_response_body(reason: &str) -> Option<&str> {
    reason.match_indices(RESPONDED).find_map(|(start, _)| {
        let response = reason[start + RESPONDED.len()..].strip_prefix(' ')?;
        let body = response.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        // A comma introduces our own explanation.
        let has_body = !body.is_empty() && !body.starts_with(',');
        has_body.then(|| &reason[..reason.len() - body.len()])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_body_is_found_behind_its_status() {
        let status = format!("it {RESPONDED} 500");
        assert_eq!(strip_response_body(&format!("{status}: hunter2")), Some("it responded 500"));
        assert_eq!(strip_response_body(&status), None);
    }
}

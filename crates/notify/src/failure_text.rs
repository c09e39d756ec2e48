//! The parts of a delivery failure's reason that other crates need to recognize.
//!
//! A reason is text, because it is stored in the replicated state and may come from an agent of an
//! older release. Writers use the constants of this module, and readers its functions.

/// Precedes the status and the body that a server sent.
pub const RESPONDED: &str = "responded";
/// Labels a response body that follows our own advice.
pub const RESPONSE_LABEL: &str = "response";
/// The environment variable that names additional CA certificates.
pub(crate) const CERT_FILE_VARIABLE: &str = "SSL_CERT_FILE";
/// Advice for an unknown CA, which applies only to agents.
pub(crate) const ADD_OUTBOUND_CA: &str = "; add its CA to outbound.ca";

/// Why a server's certificate was not trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrustFailure {
    /// No trusted CA signed it.
    UnknownIssuer,
    /// The file in `SSL_CERT_FILE` cannot be used.
    UnusableCertFile,
    /// It is invalid for another reason, such as its name or its expiry.
    InvalidCertificate,
}

impl TrustFailure {
    /// Classifies a reason. Returns `None` if the failure has nothing to do with trust.
    pub fn from_reason(reason: &str) -> Option<Self> {
        // The literals are the wording of rustls.
        if reason.contains("UnknownIssuer") {
            Some(Self::UnknownIssuer)
        } else if reason.contains(CERT_FILE_VARIABLE) {
            Some(Self::UnusableCertFile)
        } else {
            reason.contains("invalid peer certificate").then_some(Self::InvalidCertificate)
        }
    }
}

/// Removes the advice about the agent's configuration, for callers that give their own.
pub fn strip_agent_config_advice(reason: &str) -> String {
    reason.replace(ADD_OUTBOUND_CA, "")
}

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
    use rustls::CertificateError;

    use super::*;

    #[test]
    fn the_certificate_errors_of_rustls_are_recognized() {
        for (error, expected) in [
            (CertificateError::UnknownIssuer, TrustFailure::UnknownIssuer),
            (CertificateError::Expired, TrustFailure::InvalidCertificate),
        ] {
            let reason = rustls::Error::InvalidCertificate(error).to_string();
            assert_eq!(TrustFailure::from_reason(&reason), Some(expected));
        }
    }

    #[test]
    fn a_response_body_is_found_behind_its_status() {
        let status = format!("it {RESPONDED} 500");
        assert_eq!(strip_response_body(&format!("{status}: hunter2")), Some("it responded 500"));
        assert_eq!(strip_response_body(&status), None);
    }
}

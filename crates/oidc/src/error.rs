//! The error type of this crate.

use holdfast_notify::{TrustFailure, UntrustedServer};

/// The longest text from a token or a provider that an error quotes.
const LONGEST_QUOTE: usize = 200;

/// Why a token was rejected, or an exchange with the provider failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; {next_step}")]
pub struct OidcError {
    /// What failed, and why.
    pub problem: String,
    /// What the user or the operator can do.
    pub next_step: String,
    /// `true` if the same request may succeed later.
    pub temporary: bool,
}

impl OidcError {
    /// The next step for a provider whose CA is not trusted, as it applies to agents.
    pub const TRUST_CA: &'static str = "add its CA to outbound.ca in the agents' configuration";

    /// The next step for a token that cannot be used any more.
    pub(crate) const SIGN_IN: &'static str = "sign in again";

    pub(crate) fn new(problem: impl Into<String>, next_step: impl Into<String>) -> Self {
        Self { problem: problem.into(), next_step: next_step.into(), temporary: false }
    }

    /// Creates the error for a provider that cannot serve a request at the moment.
    pub(crate) fn unavailable(problem: impl Into<String>) -> Self {
        let next_step = "retry later, or use a client certificate meanwhile";
        Self { temporary: true, ..Self::new(problem, next_step) }
    }

    /// Creates the error for a request that got no usable response; `why` is the HTTP client's.
    pub(crate) fn unreachable(issuer: &str, why: &str) -> Self {
        Self::unavailable(format!("the identity provider {issuer} is unavailable: {why}"))
    }

    /// Creates the error for a provider whose certificate was rejected.
    pub(crate) fn untrusted(issuer: &str, server: &UntrustedServer, ca_advice: &str) -> Self {
        let next_step = match server.failure {
            TrustFailure::UnknownIssuer => ca_advice,
            TrustFailure::UnusableCertFile => "correct the file that SSL_CERT_FILE names",
            TrustFailure::InvalidCertificate => {
                "correct the provider's certificate, and use a client certificate meanwhile"
            }
        };
        let why = &server.problem;
        let problem = format!("the identity provider {issuer} is not trusted: {why}");
        Self { temporary: true, ..Self::new(problem, next_step) }
    }

    /// Creates the error for a token that a new sign-in would replace.
    pub(crate) fn invalid(problem: impl Into<String>) -> Self {
        Self::new(problem, Self::SIGN_IN)
    }
}

/// Quotes untrusted text: shortened, with control characters escaped.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(LONGEST_QUOTE).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_outage_advises_a_retry() {
        for (failure, advice) in [
            (TrustFailure::UnknownIssuer, "trust its CA"),
            (TrustFailure::InvalidCertificate, "correct the provider's"),
            (TrustFailure::UnusableCertFile, "correct the file"),
        ] {
            let server = UntrustedServer { failure, problem: "rejected".to_owned() };
            let error = OidcError::untrusted("https://id.test", &server, "trust its CA");
            assert!(error.next_step.starts_with(advice), "{error}");
            assert!(error.problem.ends_with("is not trusted: rejected"), "{error}");
        }
        let error = OidcError::unreachable("https://id.test", "it responded with status 502");
        assert!(error.next_step.starts_with("retry later"), "{error}");
    }
}

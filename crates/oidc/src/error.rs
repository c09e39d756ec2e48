//! The error type of this crate.

use holdfast_notify::failure_text::{TrustFailure, strip_agent_config_advice};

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
    pub(crate) fn unreachable(issuer: &str, why: &str, ca_advice: &str) -> Self {
        let Some(failure) = TrustFailure::from_reason(why) else {
            return Self::unavailable(format!(
                "the identity provider {issuer} is unavailable: {why}"
            ));
        };
        let next_step = match failure {
            TrustFailure::UnknownIssuer => ca_advice,
            TrustFailure::UnusableCertFile => "correct the file that SSL_CERT_FILE names",
            TrustFailure::InvalidCertificate => {
                "correct the provider's certificate, and use a client certificate meanwhile"
            }
        };
        let why = strip_agent_config_advice(why);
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
        for (why, advice) in [
            ("invalid peer certificate: UnknownIssuer; add its CA to outbound.ca", "trust its CA"),
            ("invalid peer certificate: certificate expired", "correct the provider's"),
            ("SSL_CERT_FILE: ca.der: it is DER", "correct the file"),
            ("it responded with status 502", "retry later"),
        ] {
            let error = OidcError::unreachable("https://id.test", why, "trust its CA");
            assert!(error.next_step.starts_with(advice), "{error}");
            assert!(!error.problem.contains("outbound.ca"), "{error}");
        }
    }
}

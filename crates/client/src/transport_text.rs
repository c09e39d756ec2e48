//! Recognizes the errors of hyper and rustls, which tonic reports as text.

/// What a failed connection can indicate. One error may have several symptoms.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Symptom {
    /// The transport's own timeout, which may come before the client's.
    Timeout,
    ExpiredCertificate,
    /// This client rejected the agent's certificate.
    RejectedCertificate,
    FailedHandshake,
    BrokenConnection,
}

impl Symptom {
    pub(crate) fn appears_in(self, problem: &str) -> bool {
        let fragments: &[&str] = match self {
            Self::Timeout => &["keep-alive timed out", "handshake timeout"],
            Self::ExpiredCertificate => &["certificate expired"],
            Self::RejectedCertificate => &["invalid peer certificate"],
            Self::FailedHandshake => &["certificate", "handshake", "Certificate"],
            Self::BrokenConnection => &["broken pipe", "http2 error", "connection reset"],
        };
        fragments.iter().any(|fragment| problem.contains(*fragment))
    }
}

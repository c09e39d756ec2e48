//! The error of a request, with the cause if the server was not trusted.

use std::io;

use rustls::CertificateError;

use crate::delivery::Delivery;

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
    /// Classifies a failed handshake. Returns `None` if it has nothing to do with trust.
    pub(crate) fn from_handshake(error: &io::Error, is_cert_file_unusable: bool) -> Option<Self> {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
                Some(Self::UnknownIssuer)
            }
            _ if is_cert_file_unusable => Some(Self::UnusableCertFile),
            Some(rustls::Error::InvalidCertificate(_)) => Some(Self::InvalidCertificate),
            _ => None,
        }
    }
}

/// A server that was not trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UntrustedServer {
    /// The cause.
    pub failure: TrustFailure,
    /// What happened, without advice on where to add a CA.
    pub problem: String,
}

/// Why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferError {
    /// The outcome, with advice that applies to agents.
    pub delivery: Delivery,
    /// Set if the server or its proxy was not trusted.
    pub untrusted: Option<UntrustedServer>,
}

impl TransferError {
    /// Attributes a temporary failure to a proxy.
    pub(crate) fn at_proxy(mut self, proxy: &str) -> Self {
        let attribute = |text: &str| format!("proxy {proxy}: {text}");
        if let Delivery::Later { reason, .. } = &self.delivery {
            self.delivery = Delivery::later(attribute(reason));
        }
        if let Some(untrusted) = &mut self.untrusted {
            untrusted.problem = attribute(&untrusted.problem);
        }
        self
    }
}

impl From<Delivery> for TransferError {
    fn from(delivery: Delivery) -> Self {
        Self { delivery, untrusted: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handshake_is_classified_by_the_type_of_its_error() {
        for (error, is_cert_file_unusable, expected) in [
            (CertificateError::UnknownIssuer, true, TrustFailure::UnknownIssuer),
            (CertificateError::Expired, true, TrustFailure::UnusableCertFile),
            (CertificateError::Expired, false, TrustFailure::InvalidCertificate),
        ] {
            let error = io::Error::other(rustls::Error::InvalidCertificate(error));
            assert_eq!(TrustFailure::from_handshake(&error, is_cert_file_unusable), Some(expected));
        }
        assert_eq!(TrustFailure::from_handshake(&io::Error::other("UnknownIssuer"), false), None);
    }
}

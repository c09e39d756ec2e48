//! Who may be at the other end: as clients of the service would judge.
//!
//! ```text
//! the very certificate is given as trusted ─▶ good
//! else: signed by a trusted authority, and for one of the names by which clients ask ─▶ good
//! ```

use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::certificate_errors::{OLD_VERSION, without_authority};
use super::expiry;

/// The certificates that a check trusts, and what verifies chains that begin with them.
#[derive(Debug)]
pub(super) struct Trust {
    /// Given by the check itself: a certificate may be its own authority, as `openssl req -x509` makes them.
    pub(super) given: Vec<CertificateDer<'static>>,
    /// The trust anchors: those in `given`, or the system's if it is empty.
    pub(super) roots: Arc<RootCertStore>,
    pub(super) chains: Arc<WebPkiServerVerifier>,
}

/// Judges one peer. The handshake's signature is verified in any case.
#[derive(Debug)]
pub(super) struct Judge {
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Whom the check trusts; any chain and any name is taken without.
    pub(super) trust: Option<Arc<Trust>>,
    /// Names that are as good as the one that is asked for.
    pub(super) others: Vec<ServerName<'static>>,
    /// What this judge says of a peer whose certificates lead to no trusted authority.
    pub(super) distrust: OnceLock<String>,
}

impl ServerCertVerifier for Judge {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // Validity is judged where that of all is.
        let Some(trust) = self.trust.as_ref().filter(|trust| !trust.given.contains(leaf)) else {
            return Ok(ServerCertVerified::assertion());
        };
        let judge = |name| trust.chains.verify_server_cert(leaf, intermediates, name, ocsp, now);
        let judged = judge(name);
        if judged.as_ref().is_err_and(is_of_its_name)
            && self.others.iter().any(|name| judge(name).is_ok())
        {
            return Ok(ServerCertVerified::assertion());
        }
        if judged.as_ref().is_err_and(is_of_no_authority)
            && let Some(told) = without_authority(leaf, intermediates)
        {
            self.distrust.get_or_init(|| told);
        }
        if let Err(Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after, ..
        })) = &judged
            && let Some(detail) = expiry::expired_issuer(leaf, intermediates, *not_after)
        {
            self.distrust.get_or_init(|| detail);
        }
        judged
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.or_old(verify_tls12_signature(message, leaf, signature, &self.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.or_old(verify_tls13_signature(message, leaf, signature, &self.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl Judge {
    /// webpki reads no certificate of X.509 version 1. Where nobody asks whose it is, that is no failure.
    fn or_old(
        &self,
        verified: Result<HandshakeSignatureValid, Error>,
    ) -> Result<HandshakeSignatureValid, Error> {
        let is_old = |error: &Error| format!("{error:?}").contains(OLD_VERSION);
        match verified {
            Err(error) if self.trust.is_none() && is_old(&error) => {
                Ok(HandshakeSignatureValid::assertion())
            }
            verified => verified,
        }
    }
}

fn is_of_its_name(error: &Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    matches!(error, Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
}

fn is_of_no_authority(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::UnknownIssuer))
}

//! Keys and certificates: from PEM files to configurations, with errors that name the file and what is wrong.
//!
//! Everything that a handshake would find out later is found out here: a certificate that has expired, a key that is
//! another certificate's, a certificate that our own authority did not sign. Both sides of every connection show
//! a certificate. Only callers from outside need none ([`OpenTls`]), and they show a token instead.
//!
//! What it does not do: watch files. Whoever sees new ones loads them and renews what is in use ([`LiveTls`]).

mod certificate_info;
mod identity;
mod join;
mod live;
mod material;
mod seen;
mod server_only;
mod signature;
mod trust;

use std::path::PathBuf;

pub use certificate_info::CertificateFacts;
pub use identity::{Identity, IdentityError};
pub use join::{JoinDesk, enroll, fetch_unverified_certificate_chain, redeem_token};
pub(crate) use live::Dialler;
pub use live::{ClientTls, LiveTls, ServerTls};
pub(crate) use material::provider;
pub use material::{TlsFiles, TlsMaterial};
pub use seen::SeenCertificate;
pub use server_only::OpenTls;
pub use signature::DocumentSignature;
pub use trust::Secured;

/// Why files do not make a TLS configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {file}: {why}", file = file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// What the system says.
        why: String,
    },
    /// The name of a file is the key itself.
    #[error("{}", holdfast_types::pem::NO_FILE)]
    NoFile,
    /// A file belongs to somebody else.
    #[error(
        "cannot read {file}: permission denied; make it, and the directories above it, readable for the group of the user \
         that runs this: chgrp GROUP {file} && chmod 640 {file}",
        file = file.display()
    )]
    Denied {
        /// The file.
        file: PathBuf,
    },
    /// A file does not hold what it should.
    #[error("{file} holds no usable {wanted}: {why}")]
    NotPem {
        /// The file.
        file: String,
        /// Such as `certificate`.
        wanted: &'static str,
        /// What the parser says.
        why: String,
    },
    /// A certificate is past its end.
    #[error(
        "the certificate in {file} expired at {expired}; issue a new one with `holdfast ca renew` \
         or `holdfast ca issue`"
    )]
    Expired {
        /// The file.
        file: String,
        /// Its end.
        expired: holdfast_types::Timestamp,
    },
    /// An authority's certificate is past its end, and with it all that it signed.
    #[error(
        "the CA in {file} expired at {expired}, so certificates that it signed are rejected; \
         replace it and all certificates with `holdfast ca rotate`"
    )]
    AuthorityEnded {
        /// The file.
        file: String,
        /// Its end.
        expired: holdfast_types::Timestamp,
    },
    /// A certificate is before its beginning.
    #[error("the certificate in {file} is valid only from {begins}; is this host's clock correct?")]
    NotYetValid {
        /// The file.
        file: String,
        /// Its beginning.
        begins: holdfast_types::Timestamp,
    },
    /// The key is another certificate's.
    #[error(
        "the key in {key} does not belong to the certificate in {certificate}; use the pair that was issued together"
    )]
    KeyMismatch {
        /// The certificate's file.
        certificate: String,
        /// The key's file.
        key: String,
    },
    /// Another authority signed the certificate.
    #[error(
        "the certificate in {certificate} was not signed by the CA in {authority} ({why}); use the \
         ca.pem of the same `holdfast ca init`"
    )]
    WrongAuthority {
        /// The certificate's file.
        certificate: String,
        /// The authority's file.
        authority: String,
        /// What the verifier says.
        why: String,
    },
    /// The certificate names nobody we know how to treat.
    #[error("the certificate in {file} is not usable: {why}")]
    Identity {
        /// The file.
        file: String,
        /// What is wrong.
        why: IdentityError,
    },
    /// The certificate is of a version without extensions.
    #[error(
        "the certificate in {file} is of X.509 version 1, which is not accepted; issue one of \
         version 3: `holdfast ca issue`, or `openssl x509 -extfile FILE`"
    )]
    OldVersion {
        /// The file.
        file: String,
    },
    /// The key's kind is not supported.
    #[error("the key in {file} is not usable: {why}")]
    Key {
        /// The file.
        file: String,
        /// What the library says.
        why: String,
    },
}

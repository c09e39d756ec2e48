//! The signature by which a CA names its successor.
//!
//! The new CA is self-signed, so that it stands alone once the old one is dropped. It carries the
//! signature as an alternative name, and so a rotation still copies only `ca.pem`.

use data_encoding::HEXLOWER;
use rcgen::{KeyPair, PublicKeyData as _, SanType, SigningKey as _};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::{CaError, library, uri};
use crate::tls::CertificateFacts;

const URI_PREFIX: &str = "urn:holdfast:endorsement:";

/// The signed bytes. The prefix keeps them distinct from every certificate that the key signs.
fn bytes_to_sign(public_key: &[u8]) -> Vec<u8> {
    [URI_PREFIX.as_bytes(), public_key].concat()
}

/// Returns the alternative name in which `predecessor` endorses `successor`.
pub(super) fn endorse(predecessor: &KeyPair, successor: &KeyPair) -> Result<SanType, CaError> {
    let signature =
        predecessor.sign(&bytes_to_sign(&successor.subject_public_key_info())).map_err(library)?;
    uri(format!("{URI_PREFIX}{}", HEXLOWER.encode(&signature)))
}

impl CertificateFacts {
    /// Whether this CA was created with the key of `predecessor`, to replace it.
    pub fn is_endorsed_by(&self, predecessor: &Self) -> bool {
        let is_valid = |signature: Vec<u8>| {
            predecessor.has_signed(&bytes_to_sign(&self.public_key), &signature)
        };
        self.is_signed_by(self) && self.endorsement().is_some_and(is_valid)
    }

    fn endorsement(&self) -> Option<Vec<u8>> {
        let (_, parsed) = X509Certificate::from_der(self.der()).ok()?;
        let names = parsed.subject_alternative_name().ok()??;
        names.value.general_names.iter().find_map(|name| match name {
            GeneralName::URI(uri) => HEXLOWER.decode(uri.strip_prefix(URI_PREFIX)?.as_bytes()).ok(),
            _ => None,
        })
    }
}

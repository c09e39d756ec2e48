//! Reads a certificate's fields without verifying it.

use std::path::Path;

use data_encoding::{BASE64, HEXLOWER};
use holdfast_state::access::credentials::canonical_serial;
use holdfast_state::access::revocation_list::CertificateId;
use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;
use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::material::{certificates, read};
use super::{Identity, TlsError};
use crate::ca::BACKDATED;
use crate::pb::v1 as pb;

/// What a certificate says of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFacts {
    /// Serial, as revocations name it.
    pub serial: String,
    /// SHA-256 of the certificate.
    pub fingerprint: Hash,
    /// Holder, such as `user ada`, or the name of an authority.
    pub holder: String,
    /// Whom it names; `None` for an authority.
    pub identity: Option<Identity>,
    /// Its beginning.
    pub begins: Timestamp,
    /// Its end.
    pub ends: Timestamp,
    /// Its public key in DER.
    pub public_key: Vec<u8>,
    key_hash: String,
    der: Vec<u8>,
}

impl CertificateFacts {
    /// Reads a certificate in DER; `None` if the bytes are none.
    pub fn of(der: &[u8]) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let identity = Identity::of(&CertificateDer::from(der)).ok().filter(|_| !parsed.is_ca());
        let name = parsed.subject().iter_common_name().find_map(|name| name.as_str().ok());
        let holder = match &identity {
            Some(identity) => Identity { cluster: None, ..identity.clone() }.to_string(),
            None => name.map_or_else(|| parsed.subject().to_string(), str::to_owned),
        };
        let stamp =
            |seconds: i64| Timestamp(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000));
        let serial = HEXLOWER.encode(parsed.raw_serial());
        Some(Self {
            serial: canonical_serial(&serial).unwrap_or(serial),
            fingerprint: Hash::of(der),
            holder,
            identity,
            begins: stamp(parsed.validity().not_before.timestamp()),
            ends: stamp(parsed.validity().not_after.timestamp()),
            public_key: parsed.public_key().raw.to_vec(),
            key_hash: Hash::of(parsed.public_key().raw).to_string(),
            der: der.to_vec(),
        })
    }

    /// Reads all certificates of a PEM text, at least one. Errors: what is wrong with `file`.
    pub fn all_in(text: &[u8], file: &str) -> Result<Vec<Self>, TlsError> {
        let damaged = || TlsError::NotPem {
            file: file.to_owned(),
            wanted: "certificate",
            why: "it is damaged; copy it again".to_owned(),
        };
        certificates(text, file)?.iter().map(|der| Self::of(der).ok_or_else(damaged)).collect()
    }

    /// Reads all certificates of a PEM file, at least one. Errors: what is wrong with it.
    pub fn read(file: &Path) -> Result<Vec<Self>, TlsError> {
        Self::all_in(&read(file)?, &file.display().to_string())
    }

    /// Whether this authority's key made the signature, whatever the time.
    pub fn is_signed_by(&self, authority: &Self) -> bool {
        let (Ok((_, own)), Ok((_, signer))) =
            (X509Certificate::from_der(&self.der), X509Certificate::from_der(&authority.der))
        else {
            return false;
        };
        own.issuer().as_raw() == signer.subject().as_raw()
            && authority.has_signed(own.tbs_certificate.as_ref(), &own.signature_value.data)
    }

    /// Whether the key of this certificate made a signature.
    pub(crate) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let Ok((_, own)) = X509Certificate::from_der(&self.der) else { return false };
        let key: &[u8] = &own.public_key().subject_public_key.data;
        let known = super::material::provider().signature_verification_algorithms.all;
        known.iter().any(|one| one.verify_signature(key, message, signature).is_ok())
    }

    /// The fields that a revocation can match.
    pub fn id(&self) -> CertificateId<'_> {
        CertificateId {
            serial: &self.serial,
            key: &self.key_hash,
            holder: &self.holder,
            issued_at: self.begins + BACKDATED,
        }
    }

    /// The certificate in DER.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// The certificate in PEM.
    pub fn pem(&self) -> String {
        let lines: Vec<String> = self.der.chunks(48).map(|line| BASE64.encode(line)).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    }

    /// The certificate as the API shows it, with the authority that signed it.
    pub fn info(&self, signer: Option<&Self>) -> pb::CertificateInfo {
        pb::CertificateInfo {
            serial: self.serial.clone(),
            fingerprint: self.fingerprint.to_string(),
            holder: self.holder.clone(),
            expires_at_ms: self.ends.0,
            key: self.key_hash.clone(),
            issued_at_ms: self.id().issued_at.0,
            signer: signer.map(|signer| signer.fingerprint.to_string()).unwrap_or_default(),
        }
    }
}

//! Decides whether a certificate is revoked: by its serial, its key or its holder.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use holdfast_types::time::Timestamp;

use super::credentials::Revocation;

/// The fields of a certificate that a revocation can match.
#[derive(Debug, Clone, Copy)]
pub struct CertificateId<'a> {
    /// Canonical serial.
    pub serial: &'a str,
    /// SHA-256 of the public key, in hexadecimal.
    pub key: &'a str,
    /// Holder, such as `user ada`.
    pub holder: &'a str,
    /// Time at which it was issued.
    pub issued_at: Timestamp,
}

/// One way in which a revocation matches certificates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RevocationRule {
    /// The certificate with this serial.
    Serial(String),
    /// Every certificate with this key, which includes renewed copies.
    Key(String),
    /// Every certificate of this holder that was issued before this time.
    Holder(String, Timestamp),
}

impl Revocation {
    /// Returns the rules that enforce this revocation.
    pub fn rules(&self) -> impl Iterator<Item = RevocationRule> + use<> {
        let rule = match self.issued_before {
            Some(time) => RevocationRule::Holder(self.holder.clone(), time),
            None => RevocationRule::Serial(self.serial.clone()),
        };
        let key = (!self.key.is_empty()).then(|| RevocationRule::Key(self.key.clone()));
        core::iter::once(rule).chain(key)
    }
}

/// Revocation rules, indexed for a lookup on every request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RevocationList {
    serials: BTreeSet<String>,
    keys: BTreeSet<String>,
    holders: BTreeMap<String, Timestamp>,
}

impl RevocationList {
    /// Returns `true` if the certificate is revoked.
    pub fn covers(&self, certificate: CertificateId<'_>) -> bool {
        self.serials.contains(certificate.serial)
            || self.keys.contains(certificate.key)
            || self
                .holders
                .get(certificate.holder)
                .is_some_and(|time| certificate.issued_at < *time)
    }

    /// Returns the serials that are revoked individually.
    pub fn serials(&self) -> &BTreeSet<String> {
        &self.serials
    }
}

impl FromIterator<RevocationRule> for RevocationList {
    fn from_iter<I: IntoIterator<Item = RevocationRule>>(rules: I) -> Self {
        let mut list = Self::default();
        for rule in rules {
            match rule {
                RevocationRule::Serial(serial) => {
                    list.serials.insert(serial);
                }
                RevocationRule::Key(key) => {
                    list.keys.insert(key);
                }
                RevocationRule::Holder(holder, time) => {
                    let latest = list.holders.entry(holder).or_default();
                    *latest = time.max(*latest);
                }
            }
        }
        list
    }
}

//! The certificates in use, as the agents have seen them in TLS handshakes.
//!
//! A certificate is recorded on its first use, so it does not matter who issued it. The newest
//! certificate of a holder replaces the older ones. An older one counts only while a client still
//! uses it, and that is recorded only when it expires soon.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::credentials::{Credentials, Revocation};
use super::expiry::FIRST_NOTICE;
use super::holder::{HolderRole, holder_role};
use super::revocation_list::CertificateId;

/// Time in which a client closes the connections of a certificate that it has replaced.
const CERTIFICATE_HANDOVER_TIME: Duration = Duration::from_secs(30);
/// Interval at which the use of an older certificate is recorded.
const RECORD_EVERY: Duration = Duration::from_secs(300);
/// Time after its last recorded use at which an older certificate counts as replaced.
const IDLE_AFTER: Duration = Duration::from_secs(900);
/// Lifetime of a renewed certificate whose predecessor was cut short by its CA.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(365 * 86_400);
/// Time for which an expired certificate stays in the inventory.
const EXPIRED_RETENTION: Duration = Duration::from_secs(86_400);

/// A certificate that an agent or a client has used.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCertificate {
    /// Canonical serial.
    pub serial: String,
    /// SHA-256 of the public key, in hexadecimal.
    pub key: String,
    /// Holder, such as `user ada`.
    pub holder: String,
    /// Time at which it was issued.
    pub issued_at: Timestamp,
    /// Time at which it expires.
    pub expires_at: Timestamp,
    /// Fingerprint of the trusted CA at the end of its chain.
    pub root: String,
    /// Name of the CA in its chain that expires first.
    pub ca: String,
    /// Time at which that CA expires.
    pub ca_expires_at: Timestamp,
    /// First recorded use.
    pub first_used: Timestamp,
    /// Last recorded use.
    pub last_used: Timestamp,
}

impl KnownCertificate {
    /// Most certificates in the inventory.
    pub const MOST: usize = 4096;
    /// Most certificates of one holder in the inventory.
    pub const MOST_OF_HOLDER: usize = 32;
    /// Longest text in any field, in bytes.
    const MAX_FIELD_BYTES: usize = 200;

    /// Returns the fields that a revocation can match.
    pub fn id(&self) -> CertificateId<'_> {
        CertificateId {
            serial: &self.serial,
            key: &self.key,
            holder: &self.holder,
            issued_at: self.issued_at,
        }
    }

    /// Returns the time at which it leaves the inventory.
    pub fn forgotten_at(&self) -> Timestamp {
        self.expires_at.min(self.ca_expires_at) + EXPIRED_RETENTION
    }

    /// Returns `true` if a use at this time affects an alert, given the holder's newest certificate.
    pub fn must_record_use(&self, used: Timestamp, newest: &Self) -> bool {
        let replaced_at = newest.first_used + CERTIFICATE_HANDOVER_TIME;
        self.serial != newest.serial
            && used > replaced_at
            && used + FIRST_NOTICE >= self.expires_at.min(self.ca_expires_at)
            && (self.last_used <= replaced_at || used >= self.last_used + RECORD_EVERY)
    }

    /// Returns the time until which it counts as in use, given the holder's newest certificate.
    pub(super) fn usage_end_time(&self, newest: &Self) -> Timestamp {
        if self.serial == newest.serial {
            self.forgotten_at()
        } else if self.last_used > newest.first_used + CERTIFICATE_HANDOVER_TIME {
            self.last_used + IDLE_AFTER
        } else {
            Timestamp(0)
        }
    }

    fn is_within_size_limits(&self) -> bool {
        let texts = [&self.serial, &self.key, &self.holder, &self.root, &self.ca];
        texts.iter().all(|text| text.len() <= Self::MAX_FIELD_BYTES)
    }
}

impl Credentials {
    /// Returns the most recently issued certificate of each holder.
    pub fn newest_certificates(&self) -> BTreeMap<&str, &KnownCertificate> {
        let mut all: Vec<&KnownCertificate> = self.certificates.values().map(Arc::as_ref).collect();
        all.sort_by_key(|one| (one.issued_at, one.expires_at, one.first_used));
        let mut newest = BTreeMap::new();
        for one in all {
            newest.insert(one.holder.as_str(), one);
        }
        newest
    }

    /// Records an agent's report, and forgets the certificates of the `untrusted` CAs.
    pub(super) fn observe(
        &mut self,
        seen: &[KnownCertificate],
        untrusted: &[String],
        now: Timestamp,
    ) {
        for one in seen.iter().filter(|one| one.is_within_size_limits() && now < one.forgotten_at())
        {
            let mut one = one.clone();
            one.last_used = one.last_used.min(now);
            one.first_used = one.last_used;
            if let Some(known) = self.certificates.get(&one.serial) {
                one.first_used = known.first_used;
                one.last_used = one.last_used.max(known.last_used);
            }
            self.certificates.insert(one.serial.clone(), Arc::new(one));
        }
        self.certificates.retain(|_, one| !untrusted.contains(&one.root));
        self.remove_revoked_certificates();
        for serial in self.certificate_serials_to_evict(now) {
            self.certificates.remove(&serial);
        }
    }

    /// Extends the revocation of a client's serial to the renewed copies of that certificate.
    ///
    /// An agent's is left as it is, because the sender has checked the quorum for that serial only.
    pub fn extend_to_renewed_certificates(&self, revocation: &mut Revocation, now: Timestamp) {
        let Some(known) = self.certificates.get(&revocation.serial) else { return };
        if revocation.key.is_empty() && holder_role(&known.holder) != Some(HolderRole::Agent) {
            let lifetime = known.expires_at.since(known.issued_at).max(DEFAULT_LIFETIME);
            revocation.key.clone_from(&known.key);
            revocation.holder.clone_from(&known.holder);
            revocation.until = revocation.until.max(now + lifetime);
        }
    }

    /// Removes revoked certificates, which ends their alerts.
    pub(super) fn remove_revoked_certificates(&mut self) {
        let revoked = self.revocation_list();
        self.certificates.retain(|_, one| !revoked.covers(one.id()));
    }

    /// Returns the serials beyond the limits: replaced certificates, then those that expire last.
    fn certificate_serials_to_evict(&self, now: Timestamp) -> Vec<String> {
        let newest = self.newest_certificates();
        let mut all: Vec<&KnownCertificate> = self.certificates.values().map(Arc::as_ref).collect();
        all.sort_by_cached_key(|one| {
            let newest = newest[one.holder.as_str()];
            let is_in_use = now < one.usage_end_time(newest);
            (Reverse(is_in_use), one.serial != newest.serial, one.expires_at)
        });
        let mut per_holder = BTreeMap::<&str, usize>::new();
        let mut kept = 0;
        let mut excess = Vec::new();
        for one in all {
            let held = per_holder.entry(&one.holder).or_default();
            if kept < KnownCertificate::MOST && *held < KnownCertificate::MOST_OF_HOLDER {
                *held += 1;
                kept += 1;
            } else {
                excess.push(one.serial.clone());
            }
        }
        excess
    }
}

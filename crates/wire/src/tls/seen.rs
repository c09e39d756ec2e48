//! The client certificates that this agent has seen. They are noted once per handshake.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_state::ActorKind;
use holdfast_state::access::inventory::KnownCertificate;
use holdfast_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::CertificateFacts;
use crate::pb::v1 as pb;

/// Most certificates of a chain that are kept.
pub(super) const MAX_CHAIN_LENGTH: usize = 8;

/// A certificate that was presented.
#[derive(Debug, Clone)]
pub struct SeenCertificate {
    /// The certificate, followed by its intermediates. Never empty.
    pub(super) chain: Arc<[CertificateFacts]>,
    /// The last time at which it had a connection.
    pub used: Instant,
}

impl SeenCertificate {
    /// The certificate.
    pub fn certificate(&self) -> &CertificateFacts {
        &self.chain[0]
    }

    /// Returns its inventory entry; `None` if its chain leads to none of these CAs.
    pub fn describe(
        &self,
        roots: &[CertificateFacts],
        used: Timestamp,
    ) -> Option<KnownCertificate> {
        let issuers = self.issuers(roots)?;
        let ca = issuers.iter().min_by_key(|one| one.ends)?;
        let id = self.certificate().id();
        Some(KnownCertificate {
            serial: id.serial.to_owned(),
            key: id.key.to_owned(),
            holder: id.holder.to_owned(),
            issued_at: id.issued_at,
            expires_at: self.certificate().ends,
            root: issuers.last()?.fingerprint.to_string(),
            ca: ca.holder.clone(),
            ca_expires_at: ca.ends,
            first_used: used,
            last_used: used,
        })
    }

    /// Returns the CAs from the certificate's issuer up to one of the `roots`.
    fn issuers<'a>(&'a self, roots: &'a [CertificateFacts]) -> Option<Vec<&'a CertificateFacts>> {
        let mut issuers = Vec::new();
        let mut last = self.certificate();
        while issuers.len() < self.chain.len() {
            let signer = |among: &'a [CertificateFacts]| {
                among.iter().filter(|ca| last.is_signed_by(ca)).max_by_key(|ca| ca.ends)
            };
            if let Some(root) = signer(roots) {
                issuers.push(root);
                return Some(issuers);
            }
            last = signer(&self.chain[1..])?;
            issuers.push(last);
        }
        None
    }
}

/// Held by each open connection of a certificate.
pub(super) type OpenConnectionGuard = Arc<()>;

#[derive(Debug)]
struct Entry {
    sighting: SeenCertificate,
    connected_at: Timestamp,
    connections: OpenConnectionGuard,
    /// Fingerprints of the CAs that the client says it trusts.
    trusts: Vec<String>,
}

impl Entry {
    fn is_connected(&self) -> bool {
        Arc::strong_count(&self.connections) > 1
    }
}

/// The certificates of users and workloads, by serial. The least recently used is evicted.
#[derive(Debug, Default)]
pub(super) struct Seen(Mutex<BTreeMap<String, Entry>>);

impl Seen {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.0.lock()
    }

    /// Notes a handshake, unless it is an agent's.
    pub(super) fn note(
        &self,
        chain: Arc<[CertificateFacts]>,
        at: Timestamp,
    ) -> Option<OpenConnectionGuard> {
        let leaf = chain.first()?;
        if leaf.identity.as_ref()?.kind == ActorKind::Agent {
            return None;
        }
        let serial = leaf.serial.clone();
        let mut seen = self.lock();
        let (connections, trusts) =
            seen.remove(&serial).map(|old| (old.connections, old.trusts)).unwrap_or_default();
        if seen.len() >= KnownCertificate::MOST {
            let oldest = seen.iter().min_by_key(|(_, one)| (one.is_connected(), one.sighting.used));
            let oldest = oldest.map(|(serial, _)| serial.clone()).unwrap_or_default();
            seen.remove(&oldest);
        }
        let sighting = SeenCertificate { chain, used: Instant::now() };
        seen.insert(
            serial,
            Entry { sighting, connected_at: at, connections: connections.clone(), trusts },
        );
        Some(connections)
    }

    pub(super) fn record_trusted_cas(&self, serial: &str, trusts: Vec<String>) {
        if let Some(entry) = self.lock().get_mut(serial) {
            entry.trusts = trusts;
        }
    }

    pub(super) fn seen_certificates(&self) -> Vec<SeenCertificate> {
        let now = Instant::now();
        let mut seen = self.lock();
        for entry in seen.values_mut().filter(|entry| entry.is_connected()) {
            entry.sighting.used = now;
        }
        seen.values().map(|entry| entry.sighting.clone()).collect()
    }

    /// Returns the last certificate of each client, and every other one with an open connection.
    pub(super) fn clients(&self, roots: &[CertificateFacts]) -> Vec<pb::SeenClient> {
        let copy = |entry: &Entry| {
            let client = pb::SeenClient {
                certificate: None,
                connected_at_ms: entry.connected_at.0,
                connected: entry.is_connected(),
                trusts: entry.trusts.clone(),
            };
            (entry.sighting.clone(), client)
        };
        // Signatures are verified without the lock, which handshakes need.
        let mut all: Vec<_> = self.lock().values().map(copy).collect();
        all.sort_by_key(|(sighting, client)| (client.connected_at_ms, sighting.used));
        let mut holders = BTreeSet::new();
        let mut clients = Vec::new();
        for (sighting, mut client) in all.into_iter().rev() {
            let certificate = sighting.certificate();
            if holders.insert(certificate.holder.clone()) || client.connected {
                let root = sighting.issuers(roots).and_then(|mut issuers| issuers.pop());
                client.certificate = Some(certificate.info(root));
                clients.push(client);
            }
        }
        clients
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;

    /// Returns a user's certificate, its issuing CA, which expires first, and the root.
    fn chain() -> Vec<CertificateFacts> {
        let mut issuer: Option<Issuer<'static, KeyPair>> = None;
        let mut chain = Vec::new();
        for (name, year) in [("root", 2050), ("issuing", 2030), ("ada", 2040)] {
            let key = KeyPair::generate().expect("a key");
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.not_after = rcgen::date_time_ymd(year, 1, 1);
            if name != "ada" {
                params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            }
            let signed = match &issuer {
                Some(issuer) => params.signed_by(&key, issuer),
                None => params.self_signed(&key),
            };
            chain.insert(0, CertificateFacts::of(signed.expect("signed").der()).expect("valid"));
            issuer = Some(Issuer::new(params, key));
        }
        chain
    }

    #[test]
    fn an_entry_names_the_ca_that_expires_first() {
        let chain = chain();
        let sighting = SeenCertificate { chain: chain[..2].into(), used: Instant::now() };
        let entry = sighting.describe(&chain[2..], Timestamp(0)).expect("trusted");
        assert_eq!((entry.ca.as_str(), entry.ca_expires_at), ("issuing", chain[1].ends));
        assert_eq!(entry.root, chain[2].fingerprint.to_string());
        assert_eq!(sighting.describe(&[], Timestamp(0)), None);
    }

    #[test]
    fn an_earlier_certificate_is_listed_while_it_is_connected() {
        let seen = Seen::default();
        let connection = seen.note(chain().into(), Timestamp(1));
        seen.note(chain().into(), Timestamp(2));
        let listed = || seen.clients(&[]).iter().map(|one| one.connected_at_ms).collect::<Vec<_>>();
        assert_eq!(listed(), [2, 1]);
        drop(connection);
        assert_eq!(listed(), [2]);
    }
}

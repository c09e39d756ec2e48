//! Reports the certificates that this agent has seen to the inventory of the global group.
//!
//! Requests never wait for this. A certificate that the inventory has causes no write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::Command;
use holdfast_state::access::credentials::{CredentialChange, Credentials};
use holdfast_state::access::inventory::KnownCertificate;
use holdfast_types::Timestamp;
use holdfast_types::logic_version::CREDENTIAL_INVENTORY;
use holdfast_watch::WatchExt as _;
use holdfast_wire::tls::{CertificateFacts, SeenCertificate, ServerTls};
use tokio::time::{Instant, sleep};

use crate::context::is_leader;
use crate::context::tasks::Tasks;

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Interval at which a chain in use is verified again. It limits the writes to a full inventory.
const VERIFY_EVERY: Duration = Duration::from_secs(3600);
/// Most chains that one check verifies, which bounds its time on a worker thread.
const MAX_CHAINS_PER_CHECK: usize = 32;

/// Starts the reporting task.
pub(super) fn begin(tasks: &Tasks, group: &Group, tls: ServerTls) {
    tasks.run("certificate-inventory", (group.clone(), tls), |(group, tls)| async move {
        let mut reporter = CertificateInventoryReporter::default();
        loop {
            sleep(CHECK_EVERY).await;
            if group.logic_version() >= CREDENTIAL_INVENTORY {
                reporter.report(&group, &tls).await;
            }
        }
    });
}

#[derive(Default)]
struct CertificateInventoryReporter {
    /// The trusted CAs.
    roots: Vec<CertificateFacts>,
    /// When each serial was last verified against `roots`, and compared with the inventory.
    verified: BTreeMap<String, Instant>,
}

impl CertificateInventoryReporter {
    async fn report(&mut self, group: &Group, tls: &ServerTls) {
        let Some(material) = tls.material() else { return };
        if self.roots != material.authorities() {
            *self = Self { roots: material.authorities().to_vec(), ..Self::default() };
        }
        let known = group.view().current().credentials.clone();
        let mut sightings = tls.seen_certificates();
        sightings.retain(|one| !tls.is_certificate_revoked(one.certificate()));
        let certificates = self.unrecorded_certificates(&sightings, &known, group.time());
        // One agent decides, because their CA files differ during a rotation.
        let untrusted = if is_leader(group) { self.untrusted_root_cas(&known) } else { Vec::new() };
        if certificates.is_empty() && untrusted.is_empty() {
            return;
        }
        let change = CredentialChange::Observe { certificates, untrusted };
        let command = Command::ChangeCredentials(change);
        if let Err(error) = group.propose(None, material.identity().actor(), command).await {
            tracing::debug!(%error, "cannot record the certificate inventory yet");
            self.verified.clear();
        }
    }

    /// Returns the entries that the inventory lacks, or has in an outdated form.
    fn unrecorded_certificates(
        &mut self,
        sightings: &[SeenCertificate],
        known: &Credentials,
        now: Timestamp,
    ) -> Vec<KnownCertificate> {
        let serials: BTreeSet<&String> =
            sightings.iter().map(|one| &one.certificate().serial).collect();
        self.verified.retain(|serial, _| serials.contains(serial));
        let newest = known.newest_certificates();
        let mut entries = Vec::new();
        let mut budget = MAX_CHAINS_PER_CHECK;
        for sighting in sightings {
            let serial = &sighting.certificate().serial;
            let stored = known.certificates.get(serial);
            let used = now.before(sighting.used.elapsed());
            let verified = self.verified.get(serial);
            let is_still_used = verified.is_none_or(|at| sighting.used > *at)
                && stored.is_some_and(|one| one.must_record_use(used, newest[one.holder.as_str()]));
            if !is_still_used && verified.is_some_and(|at| sighting.used < *at + VERIFY_EVERY) {
                continue;
            }
            self.verified.insert(serial.clone(), Instant::now());
            let is_new = |entry: &KnownCertificate| {
                stored.is_none_or(|one| {
                    one.root != entry.root || one.ca_expires_at != entry.ca_expires_at
                })
            };
            let entry = sighting.describe(&self.roots, used);
            entries.extend(entry.filter(|entry| is_still_used || is_new(entry)));
            budget -= 1;
            if budget == 0 {
                break;
            }
        }
        entries
    }

    fn untrusted_root_cas(&self, known: &Credentials) -> Vec<String> {
        let mut roots: BTreeSet<&String> =
            known.certificates.values().map(|one| &one.root).collect();
        for trusted in &self.roots {
            roots.remove(&trusted.fingerprint.to_string());
        }
        roots.into_iter().take(Credentials::MOST_AT_ONCE).cloned().collect()
    }
}

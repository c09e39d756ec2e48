//! Renews the client's certificate, and follows a rotation of the CA.
//!
//! A client trusts the new CA if the old one has endorsed it and the agents confirm it. It renews
//! once an agent presents a certificate from it, and drops the old CA after an agent has. An agent
//! that lags behind undoes none of this.

use std::sync::Arc;
use std::time::Duration;

use holdfast_wire::pb::metadata::TRUSTED_CAS_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::{CertificateFacts, TlsMaterial};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::confirmation::confirm;
use super::{INTERVAL, RefreshRound, Settings};
use crate::certificate_reload::{Part, ReloadingCertificate};
use crate::failure::Failure;
use crate::stubs::credentials;
use crate::{Client, should_try_next_member, value_of};

/// The pause after a failed renewal doubles up to this.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Keeps one set of certificate files current.
pub(super) struct CertificateRenewer {
    files: Arc<ReloadingCertificate>,
    report: fn(&str),
    discovers: bool,
    /// The serial and the problem that were reported last.
    serial: String,
    problem: String,
    pause: Duration,
    failed_at: Option<Instant>,
}

/// The CAs that an agent trusts, and the one that signed its certificate.
#[derive(Default)]
struct OfferedAuthorities {
    authorities: Vec<CertificateFacts>,
    signer: Option<CertificateFacts>,
}

impl CertificateRenewer {
    pub(super) fn new(files: Arc<ReloadingCertificate>, settings: &Settings) -> Self {
        let serial = files.material().certificate().serial.clone();
        Self {
            files,
            report: settings.report,
            discovers: settings.discovers,
            serial,
            problem: String::new(),
            pause: Duration::ZERO,
            failed_at: None,
        }
    }

    /// Takes the steps that are due, and reports each new certificate and problem once.
    pub(super) async fn refresh(&mut self, round: &RefreshRound) {
        if round.is_first && !self.files.material().certificate().is_renewable_by_client() {
            return;
        }
        let outcome = self.update(round).await;
        let material = self.files.material();
        let expires = material.expires();
        if self.serial != material.certificate().serial {
            self.serial.clone_from(&material.certificate().serial);
            self.problem.clear();
            self.pause = Duration::ZERO;
            (self.report)(&format!("loaded a new certificate, valid until {expires}"));
        }
        if let Err(failure) = outcome
            && !round.is_first
            && failure.message() != self.problem
        {
            failure.message().clone_into(&mut self.problem);
            (self.report)(&format!(
                "warning: keeping the certificate that expires at {expires}: {}",
                self.problem
            ));
        }
    }

    async fn update(&mut self, round: &RefreshRound) -> Result<(), Failure> {
        if !round.is_first {
            self.files.reload().map_err(|error| Failure::error(error.to_string()))?;
        }
        // A rejected CA must not keep the certificate from being renewed.
        let offer = self.update_trusted_cas(round).await;
        self.renew_if_due(round, offer.as_ref().ok().and_then(|it| it.signer.as_ref())).await?;
        check_new_cas_endorsed(&self.files.material(), &offer?.authorities)
    }

    async fn renew_if_due(
        &mut self,
        round: &RefreshRound,
        agents_signer: Option<&CertificateFacts>,
    ) -> Result<(), Failure> {
        let material = self.files.material();
        let bundle = material.authorities();
        let is_superseded = agents_signer
            .is_some_and(|newer| material.signer().is_earlier_in_bundle(newer, bundle));
        let is_due = is_superseded || material.certificate().renewal_start_time() <= crate::now();
        let is_paused = self.failed_at.is_some_and(|at| at.elapsed() < self.pause);
        if !is_due || is_paused || !material.certificate().is_renewable_by_client() {
            return Ok(());
        }
        round.report_change_found();
        let renewed = request_certificate(&round.client.apart(), &material).await;
        let stored = renewed.and_then(|pem| self.files.replace(&material, Part::Certificate, &pem));
        if stored.is_err() {
            self.failed_at = Some(Instant::now());
            self.pause = (self.pause * 2).clamp(INTERVAL, MAX_PAUSE);
        }
        stored
    }

    /// Follows an agent's CAs, and returns them.
    async fn update_trusted_cas(
        &self,
        round: &RefreshRound,
    ) -> Result<OfferedAuthorities, Failure> {
        let client = round.client.apart();
        let material = self.files.material();
        let asked = value_of(client.call_idempotent("list the CAs", async |channel| {
            credentials(channel).renew_certificate(request(&client, &material, true)).await
        }));
        // Older agents refuse this, and the program itself reports an outage.
        let Ok(response) = asked.await else { return Ok(OfferedAuthorities::default()) };
        let offered = CertificateFacts::all_in(response.authorities.as_bytes(), "the response");
        let offered = offered.unwrap_or_default();
        let bundle = next_trust_bundle(&material, &offered);
        if bundle != material.authorities() && !self.files.is_in_ca_directory() {
            round.report_change_found();
            let new =
                Vec::from_iter(bundle.iter().filter(|one| !material.authorities().contains(one)));
            if !new.is_empty() {
                confirm(&client.apart(), &new, self.discovers)
                    .await
                    .inspect_err(|_| client.pass_over())?;
            }
            let pem: String = bundle.iter().map(CertificateFacts::pem).collect();
            self.files.replace(&material, Part::Authorities, &pem)?;
        }
        let signer =
            offered.iter().find(|one| one.fingerprint.to_string() == response.signer).cloned();
        Ok(OfferedAuthorities { authorities: offered, signer })
    }
}

pub(super) fn request(
    client: &Client,
    material: &TlsMaterial,
    authorities_only: bool,
) -> Request<pb::RenewCertificateRequest> {
    let trusted: Vec<_> =
        material.authorities().iter().map(|one| one.fingerprint.to_string()).collect();
    let trusted = trusted.join(",").parse().expect("fingerprints are ASCII");
    let mut request = client.request(pb::RenewCertificateRequest { authorities_only });
    request.metadata_mut().insert(TRUSTED_CAS_METADATA, trusted);
    request
}

/// Returns the CAs to trust, given those of an agent. Only the cluster's own are added or removed.
fn next_trust_bundle(
    material: &TlsMaterial,
    offered: &[CertificateFacts],
) -> Vec<CertificateFacts> {
    let trusted = material.authorities();
    let signer = material.signer();
    let cluster = material.identity().cluster.as_deref().unwrap_or_default();
    if !offered.contains(signer) || !signer.is_cluster_authority(cluster) {
        return trusted.to_vec();
    }
    let is_retired = |one: &CertificateFacts| {
        one.is_cluster_authority(cluster)
            && !offered.contains(one)
            && one.is_earlier_in_bundle(signer, trusted)
    };
    let is_new = |one: &&CertificateFacts| {
        one.is_cluster_authority(cluster) && !trusted.contains(one) && one.is_endorsed_by(signer)
    };
    let kept = trusted.iter().filter(|one| !is_retired(one));
    kept.chain(offered.iter().filter(is_new)).cloned().collect()
}

/// Errors: an agent trusts a later CA of the cluster, which this client will never add by itself.
fn check_new_cas_endorsed(
    material: &TlsMaterial,
    offered: &[CertificateFacts],
) -> Result<(), Failure> {
    let signer = material.signer();
    let cluster = material.identity().cluster.as_deref().unwrap_or_default();
    let skipped = offered.iter().find(|one| {
        !material.authorities().contains(one)
            && one.is_cluster_authority(cluster)
            && signer.is_earlier_in_bundle(one, offered)
            && !one.is_endorsed_by(signer)
    });
    let Some(skipped) = skipped else { return Ok(()) };
    Err(Failure::error(format!(
        "an agent offers {}, which is not signed by a CA that this client trusts; if you are \
         rotating the CA, copy ca.pem to this client",
        skipped.holder
    )))
}

/// Asks every agent if need be, since only some hold the key of the right CA.
async fn request_certificate(client: &Client, material: &TlsMaterial) -> Result<String, Failure> {
    let asked = client.call_idempotent("renew it", async |channel| {
        let request = request(client, material, false);
        match credentials(channel).renew_certificate(request).await {
            Ok(response) if is_valid_renewal(material, &response.get_ref().certificate) => {
                Ok(response)
            }
            Ok(_) => Err(Status::unavailable(
                "the new certificate does not expire later than the current one",
            )),
            Err(status) if should_try_next_member(&status) => Err(status),
            Err(status) => Err(Status::unavailable(status.message())),
        }
    });
    Ok(asked.await?.value.certificate)
}

/// Whether a certificate is for the same holder and key, and lasts longer or is from a newer CA.
fn is_valid_renewal(material: &TlsMaterial, pem: &str) -> bool {
    let chain = CertificateFacts::all_in(pem.as_bytes(), "the response").unwrap_or_default();
    let Some(new) = chain.first() else { return false };
    let old = material.certificate();
    let bundle = material.authorities();
    let is_better = bundle.iter().filter(|one| new.is_signed_by(one)).any(|signer| {
        material.signer().is_earlier_in_bundle(signer, bundle)
            || signer == material.signer() && new.ends > old.ends
    });
    is_better && new.identity == old.identity && new.public_key == old.public_key
}

#[cfg(test)]
mod tests {
    use holdfast_wire::ca::{Authority, CertificateRole, Subject};

    use super::*;
    use crate::now;

    fn subject(name: &str) -> Subject {
        let role = CertificateRole::Workload;
        Subject { role, name: name.into(), groups: vec![], dns_names: vec![], addresses: vec![] }
    }

    fn material(signer: &Authority, trusted: &[&Authority]) -> TlsMaterial {
        let issued = signer.issue(&subject("db"), now(), 10).unwrap();
        let bundle: String = trusted.iter().map(|one| one.cert_pem()).collect();
        TlsMaterial::from_pem(&issued.cert_pem, &issued.key_pem, &bundle, now()).unwrap()
    }

    #[test]
    fn a_rotation_goes_only_forward_and_leaves_other_cas_alone() {
        let old = &Authority::create("c", now(), 100).unwrap();
        let new = &old.successor(now(), 100).unwrap();
        let other = &Authority::create("other", now(), 100).unwrap();
        let namesake = &Authority::create("c", now(), 100).unwrap();
        let unrelated = &namesake.successor(now(), 100).unwrap();
        let late = &old.successor(now(), 100).unwrap();
        let facts = |all: Vec<&Authority>| Vec::from_iter(all.iter().map(|it| it.facts().unwrap()));
        for (case, own, offered, expected) in [
            ("begin", material(old, &[old]), vec![old, new, other], vec![old, new]),
            ("not endorsed", material(old, &[old]), vec![old, namesake, unrelated], vec![old]),
            ("a retired key", material(new, &[old, new]), vec![old, new, late], vec![old, new]),
            ("an agent before begin", material(old, &[old, new]), vec![old], vec![old, new]),
            ("drop", material(new, &[other, old, new]), vec![new], vec![other, new]),
            ("an agent before drop", material(new, &[new]), vec![old, new], vec![new]),
            ("an empty response", material(new, &[old, new]), vec![], vec![old, new]),
        ] {
            let offered = facts(offered);
            assert!(next_trust_bundle(&own, &offered) == facts(expected), "{case}");
            let warns = matches!(case, "not endorsed" | "a retired key");
            assert_eq!(check_new_cas_endorsed(&own, &offered).is_err(), warns, "{case}");
        }
    }

    #[test]
    fn only_a_better_certificate_for_the_same_holder_is_accepted() {
        let old = &Authority::create("c", now(), 100).unwrap();
        let new = &old.successor(now(), 100).unwrap();
        let own = material(new, &[old, new]);
        for (signer, name, days, expected) in [
            (new, "db", 20, true),
            (new, "db", 5, false),
            (new, "web", 20, false),
            (old, "db", 20, false),
        ] {
            let pem = signer.certify(&subject(name), &own.certificate().public_key, now(), days);
            assert_eq!(is_valid_renewal(&own, &pem.unwrap()), expected, "{name}, {days} days");
        }
    }
}

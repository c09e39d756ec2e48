//! Renews the agent's own certificate before it expires (`tls.renew`), and loads the CA (`tls.ca_key`).
//!
//! Every agent asks the voters through their API, itself included, so one check decides who may
//! renew. The key stays the same: one file changes, and the reloader picks it up.
//! An agent without the CA key also renews once a voter has moved to a newer CA.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_watch::WatchExt as _;
use holdfast_wire::ca::Authority;
use holdfast_wire::pb::v1::credential_service_client::CredentialServiceClient;
use holdfast_wire::pb::v1::{RenewCertificateRequest, RenewCertificateResponse};
use holdfast_wire::tls::{CertificateFacts, TlsError, TlsMaterial};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;

use crate::access::certificate_reload::CertificateReloader;
use crate::config::{AgentConfig, Tls};
use crate::context::tasks::Tasks;

/// Remaining validity at which renewal starts, long before the first alert at 30 days.
const RENEW_WITHIN: Duration = Duration::from_secs(120 * 86_400);
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The pause after a failure doubles up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// Time that one voter has to respond.
const PATIENCE: Duration = Duration::from_secs(10);

/// Why a renewal through one voter failed.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error(transparent)]
    Connect(#[from] tonic::transport::Error),
    #[error("{}", .0.message())]
    Refused(Box<tonic::Status>),
    #[error("no response")]
    Timeout,
    #[error(transparent)]
    InvalidCertificate(#[from] TlsError),
    #[error("the new certificate does not match this agent's key, name or CA")]
    Mismatch,
    #[error("the agent has the key of an older CA; copy the new ca.key to it")]
    OlderCa,
    #[error("the CA expires soon; replace it with `holdfast ca rotate`")]
    ExpiringCa,
    #[error(transparent)]
    Interrupted(#[from] tokio::task::JoinError),
    #[error("cannot write {0}")]
    Write(std::io::Error),
}

/// Loads the CA from `tls.ca` and `tls.ca_key`. Errors: why this agent cannot sign.
pub(crate) fn authority(config: &AgentConfig) -> Result<Authority, String> {
    let (Tls::Mutual { ca, .. }, Some(key)) = (&config.tls, &config.renewal.ca_key) else {
        return Err("the agent does not have the CA key".to_owned());
    };
    let read = |file: &Path| {
        std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
    };
    Authority::load(&read(ca)?, &read(key)?).map_err(|error| error.to_string())
}

/// Starts the renewal task if the configuration asks for it.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    config: &AgentConfig,
    tls: Arc<CertificateReloader>,
) {
    let (Tls::Mutual { cert, .. }, true) = (&config.tls, config.renewal.enabled) else { return };
    let parts = (group.clone(), tls, cert.clone(), config.renewal.ca_key.is_none());
    tasks.run("certificate-renewal", parts, |(group, tls, file, lacks_key)| async move {
        let mut pause = CHECK_EVERY;
        let mut attempted = Instant::now();
        loop {
            sleep(CHECK_EVERY).await;
            let material = tls.material();
            if lacks_key && renew_after_ca_rotation(&group, &material, &file).await {
                continue;
            }
            if attempted.elapsed() < pause {
                continue;
            }
            let is_due = material.expires() <= group.wall_time() + RENEW_WITHIN;
            let failure = if is_due { renew(&group, &material, &file).await.err() } else { None };
            pause = failure.map_or(CHECK_EVERY, |why| {
                tracing::warn!(expires = %material.expires(), why, "cannot renew the certificate");
                (pause * 2).min(LONGEST_PAUSE)
            });
            attempted = Instant::now();
        }
    });
}

/// Returns `true` if a voter with a newer CA has renewed the certificate.
async fn renew_after_ca_rotation(group: &Group, material: &TlsMaterial, file: &Path) -> bool {
    let bundle = material.authorities();
    let cluster = material.identity().cluster.as_deref().unwrap_or_default();
    let is_successor = |ca: &&CertificateFacts| {
        material.signer().is_earlier_in_bundle(ca, bundle) && ca.is_cluster_authority(cluster)
    };
    let Some(successor) = bundle.iter().rfind(is_successor) else { return false };
    let members = group.status().read(|status| status.members.clone());
    for voter in members.iter().filter(|member| member.voter) {
        let request = RenewCertificateRequest { authorities_only: true };
        let trust = ask(&voter.api_address, material, request).await;
        if !trust.is_ok_and(|trust| trust.signer == successor.fingerprint.to_string()) {
            continue;
        }
        match request_renewal(&voter.api_address, material, file).await {
            Ok(()) => return true,
            Err(why) => tracing::warn!(
                voter = voter.name,
                why = why.to_string(),
                "cannot move to the new CA"
            ),
        }
    }
    false
}

async fn renew(group: &Group, material: &TlsMaterial, file: &Path) -> Result<(), String> {
    let members = group.status().read(|status| status.members.clone());
    let mut failures = Vec::new();
    for voter in members.iter().filter(|member| member.voter) {
        match request_renewal(&voter.api_address, material, file).await {
            Ok(()) => return Ok(()),
            Err(why) => failures.push(format!("{}: {why}", voter.name)),
        }
    }
    Err(format!("no voter signed the certificate ({})", failures.join("; ")))
}

async fn request_renewal(
    address: &str,
    material: &TlsMaterial,
    file: &Path,
) -> Result<(), RenewalError> {
    let response = ask(address, material, RenewCertificateRequest::default()).await?;
    store(response.certificate, material, file).await
}

async fn ask(
    address: &str,
    material: &TlsMaterial,
    request: RenewCertificateRequest,
) -> Result<RenewCertificateResponse, RenewalError> {
    // A URI has an IPv6 address in brackets, and a certificate has it without.
    let host = address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
    let endpoint = Endpoint::from_shared(format!("https://{address}"))
        .and_then(|endpoint| endpoint.tls_config(material.client(host)))?;
    let call = async {
        let channel = endpoint.connect().await?;
        let response = CredentialServiceClient::new(channel).renew_certificate(request).await;
        response
            .map(tonic::Response::into_inner)
            .map_err(|status| RenewalError::Refused(Box::new(status)))
    };
    timeout(PATIENCE, call).await.map_err(|_| RenewalError::Timeout)?
}

/// Replaces the certificate file, unless the agent could not start with the new one.
async fn store(pem: String, material: &TlsMaterial, file: &Path) -> Result<(), RenewalError> {
    let new = CertificateFacts::all_in(pem.as_bytes(), "the response")?.remove(0);
    let old = material.certificate();
    let is_trusted = material.authorities().iter().any(|ca| new.is_signed_by(ca));
    if !is_trusted || new.public_key != old.public_key || new.identity != old.identity {
        return Err(RenewalError::Mismatch);
    }
    let bundle = material.authorities();
    if bundle
        .iter()
        .any(|ca| ca.is_earlier_in_bundle(material.signer(), bundle) && new.is_signed_by(ca))
        && !new.is_signed_by(material.signer())
    {
        return Err(RenewalError::OlderCa);
    }
    let has_newer_ca = bundle
        .iter()
        .any(|ca| material.signer().is_earlier_in_bundle(ca, bundle) && new.is_signed_by(ca));
    if new.ends <= old.ends && !has_newer_ca {
        return Err(RenewalError::ExpiringCa);
    }
    let file = file.to_owned();
    let write = move || holdfast_host::replace_files(&[(&file, &pem, 0o644)]);
    let written = tokio::task::spawn_blocking(write).await?;
    written.map_err(RenewalError::Write)?;
    tracing::info!(expires = %new.ends, "renewed the certificate");
    Ok(())
}

#[cfg(test)]
mod tests {
    use holdfast_types::seam::Clock as _;
    use holdfast_wire::ca::{CertificateRole, Subject};

    use super::*;
    use crate::context::clock::SystemClock;

    #[tokio::test]
    async fn a_renewal_moves_to_a_newer_ca_and_never_back() {
        let now = SystemClock.now();
        let old = Authority::create("c", now, 1000).unwrap();
        let new = old.successor(now, 100).unwrap();
        let bundle = [old.cert_pem(), new.cert_pem()].concat();
        let subject = Subject {
            role: CertificateRole::Agent,
            name: "a1".into(),
            groups: Vec::new(),
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let dir = tempfile::tempdir().unwrap();
        for (from, to, is_accepted) in [(&old, &new, true), (&new, &old, false)] {
            let own = from.issue(&subject, now, 365).unwrap();
            let own = TlsMaterial::from_pem(&own.cert_pem, &own.key_pem, &bundle, now).unwrap();
            let renewed = to.certify(&subject, &own.certificate().public_key, now, 365).unwrap();
            let stored = store(renewed, &own, &dir.path().join("agent.pem")).await;
            assert_eq!(stored.is_ok(), is_accepted, "{stored:?}");
        }
    }
}

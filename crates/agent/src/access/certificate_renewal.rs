//! Renews the agent's own certificate before it expires (`tls.renew`), and loads the CA (`tls.ca_key`).
//!
//! Every agent asks the voters through their API, itself included, so one check decides who may
//! renew. The key stays the same: one file changes, and the reloader picks it up.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_wire::ca::Authority;
use holdfast_wire::pb::v1::RenewCertificateRequest;
use holdfast_wire::pb::v1::credential_service_client::CredentialServiceClient;
use holdfast_wire::tls::{CertificateFacts, TlsMaterial};
use tokio::time::{sleep, timeout};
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

/// Loads the CA from `tls.ca` and `tls.ca_key`. Errors: why this agent cannot sign.
pub(crate) fn authority(config: &AgentConfig) -> Result<Authority, String> {
    let (Tls::Mutual { ca, .. }, Some(key)) = (&config.tls, &config.renewal.ca_key) else {
        return Err("it does not hold the CA key".to_owned());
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
    let parts = (group.clone(), tls, cert.clone());
    tasks.run("certificate-renewal", parts, |(group, tls, file)| async move {
        let mut pause = CHECK_EVERY;
        loop {
            sleep(pause).await;
            let material = tls.material();
            let is_due = material.expires() <= group.wall_time() + RENEW_WITHIN;
            let failure = if is_due { renew(&group, &material, &file).await.err() } else { None };
            pause = failure.map_or(CHECK_EVERY, |why| {
                tracing::warn!(expires = %material.expires(), why, "cannot renew the certificate");
                (pause * 2).min(LONGEST_PAUSE)
            });
        }
    });
}

async fn renew(group: &Group, material: &TlsMaterial, file: &Path) -> Result<(), String> {
    let members = group.status().borrow().members.clone();
    let mut failures = Vec::new();
    for voter in members.iter().filter(|member| member.voter) {
        let asked = timeout(PATIENCE, ask(&voter.api_address, material)).await;
        match asked.unwrap_or_else(|_| Err("no response".to_owned())) {
            Ok(pem) => return store(pem, material, file).await,
            Err(why) => failures.push(format!("{}: {why}", voter.name)),
        }
    }
    Err(format!("no voter signed it ({})", failures.join("; ")))
}

async fn ask(address: &str, material: &TlsMaterial) -> Result<String, String> {
    // A URI has an IPv6 address in brackets, and a certificate has it without.
    let host = address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
    let endpoint = Endpoint::from_shared(format!("https://{address}"))
        .and_then(|endpoint| endpoint.tls_config(material.client(host)))
        .map_err(|error| error.to_string())?;
    let channel = endpoint.connect().await.map_err(|error| error.to_string())?;
    let mut client = CredentialServiceClient::new(channel);
    let response = client.renew_certificate(RenewCertificateRequest::default()).await;
    Ok(response.map_err(|status| status.message().to_owned())?.into_inner().certificate)
}

/// Replaces the certificate file, unless the agent could not start with the new one.
async fn store(pem: String, material: &TlsMaterial, file: &Path) -> Result<(), String> {
    let new = CertificateFacts::all_in(pem.as_bytes(), "the response");
    let new = new.map_err(|error| error.to_string())?.remove(0);
    let old = material.certificate();
    let is_trusted = material.authorities().iter().any(|ca| new.is_signed_by(ca));
    if !is_trusted || new.public_key != old.public_key || new.identity != old.identity {
        return Err("the new certificate does not match this agent's key, name or CA".to_owned());
    }
    if new.ends <= old.ends {
        return Err("the CA expires soon; replace it with `holdfast ca rotate`".to_owned());
    }
    let file = file.to_owned();
    let write = move || holdfast_host::replace_files(&[(&file, &pem, 0o644)]);
    let written = tokio::task::spawn_blocking(write).await.map_err(|error| error.to_string())?;
    written.map_err(|error| format!("cannot write {error}"))?;
    tracing::info!(expires = %new.ends, "renewed the certificate");
    Ok(())
}

//! TLS with receivers over HTTP. Certificates are judged at the time of the notification.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::{Timestamp, pem};
use rustls::crypto::ring::default_provider;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::delivery::Delivery;

/// Certificate authorities that one receiver trusts, or none for those of this machine.
pub(crate) type Authorities = Option<Arc<RootCertStore>>;

/// Speaks TLS with receivers.
#[derive(Debug, Default)]
pub(crate) struct Tls {
    /// The certificate authorities of this machine, read once.
    system: OnceCell<Arc<RootCertStore>>,
}

/// Reads declared certificate authorities. Errors: the field, and what is wrong with it.
pub(crate) fn authorities_in(ca_pem: Option<&str>) -> Result<Authorities, String> {
    let Some(text) = ca_pem else { return Ok(None) };
    let mut roots = RootCertStore::empty();
    let unread = || format!("ca_pem: {}", pem::why_no_certificate(text.as_bytes()));
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        let added = roots.add(certificate.map_err(|_| unread())?);
        added.map_err(|error| format!("ca_pem: a certificate does not parse: {error}"))?;
    }
    if roots.is_empty() {
        return Err(unread());
    }
    Ok(Some(Arc::new(roots)))
}

impl Tls {
    /// Shakes hands with a receiver, and checks its certificate for `host`.
    pub(crate) async fn handshake(
        &self,
        stream: TcpStream,
        (host, protocol): (&str, Option<&[u8]>),
        authorities: &Authorities,
        at: Timestamp,
    ) -> Result<TlsStream<TcpStream>, Delivery> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| Delivery::Broken("no certificate can have its name".into()))?;
        let roots = match authorities {
            Some(declared) => declared,
            None => self.system.get_or_try_init(system_roots).await?,
        };
        if roots.is_empty() {
            let why = "this agent's machine has no certificate authorities; install the package \
                       ca-certificates, and restart the agent";
            return Err(Delivery::later(why));
        }
        let config = ClientConfig::builder_with_details(
            Arc::new(default_provider()),
            Arc::new(TimeOfAttempt(at)),
        );
        let mut config = config
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_root_certificates(roots.clone())
            .with_no_client_auth();
        config.alpn_protocols.extend(protocol.map(<[u8]>::to_vec));
        let shaken = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        shaken.map_err(|error| Delivery::later(format!("the TLS handshake failed: {error}")))
    }
}

/// Reads the certificate authorities of this machine, on a thread that may wait for its disk.
async fn system_roots() -> Result<Arc<RootCertStore>, Delivery> {
    let read = spawn_blocking(|| {
        let mut roots = RootCertStore::empty();
        // Some machines have certificates that rustls cannot read. The others are still good.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Arc::new(roots)
    });
    read.await.map_err(|error| Delivery::later(format!("no certificate authorities: {error}")))
}

/// The time at which certificates are judged.
#[derive(Debug)]
struct TimeOfAttempt(Timestamp);

impl TimeProvider for TimeOfAttempt {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.0)))
    }
}

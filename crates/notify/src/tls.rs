//! TLS with outside servers. Certificates are judged at the time of the attempt.

use std::sync::Arc;
use std::time::Duration;

use holdfast_types::{Timestamp, pem};
use rustls::crypto::CryptoProvider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::delivery::Delivery;
use crate::http::Stream;
use crate::outbound::{Files, Origin};
use crate::secret::Secret;
use crate::transfer_error::{TransferError, TrustFailure, UntrustedServer};

/// The environment variable that names additional CA certificates.
pub(crate) const CERT_FILE_VARIABLE: &str = "SSL_CERT_FILE";

/// Certificate authorities that one receiver trusts, or none for those of this machine.
pub(crate) type Authorities = Option<Arc<RootCertStore>>;

/// Speaks TLS with receivers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tls {
    pub(crate) files: Files,
}

#[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Reads declared certificate authorities. Errors: the field, and what is wrong with it.
pub(crate) fn authorities_in(ca_pem: Option<&str>) -> Result<Authorities, String> {
    parse_ca_certificates("ca_pem", ca_pem)
}

/// As [`authorities_in`], for certificates that are configured under another key.
pub(crate) fn parse_ca_certificates(
    key: &str,
    ca_pem: Option<&str>,
) -> Result<Authorities, String> {
    let Some(text) = ca_pem else { return Ok(None) };
    let mut roots = RootCertStore::empty();
    let unread = || format!("{key}: {}", pem::why_no_certificate(text.as_bytes()));
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        let added = roots.add(certificate.map_err(|_| unread())?);
        added.map_err(|error| format!("{key}: cannot parse a certificate: {error}"))?;
    }
    if roots.is_empty() {
        return Err(unread());
    }
    Ok(Some(Arc::new(roots)))
}

/// Reads a client certificate chain and its key. Errors: what is wrong, without the key.
pub(crate) fn identity_in(identity: &Secret) -> Result<Arc<SingleCertAndKey>, String> {
    let text = identity.reveal().as_bytes();
    let chain = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| format!("cert: {}", pem::why_no_certificate(text)))?;
    let key = PrivateKeyDer::from_pem_slice(text);
    let key = key.map_err(|_| format!("key: {}", pem::why_no_key(text)))?;
    let pair = CertifiedKey::from_der(chain, key, &provider());
    let pair = pair.map_err(|why| match why {
        rustls::Error::InvalidCertificate(why) => {
            format!("cert: {why:?}; issue a certificate of X.509 version 3")
        }
        why => format!("key: {why}; use the certificate and key that were issued together"),
    })?;
    Ok(Arc::new(SingleCertAndKey::from(pair)))
}

impl Tls {
    /// Shakes hands on a direct connection, and checks the server's certificate for `host`.
    pub(crate) async fn handshake(
        &self,
        stream: TcpStream,
        host: &str,
        protocol: Option<&[u8]>,
        authorities: &Authorities,
        at: Timestamp,
    ) -> Result<Box<dyn Stream>, Delivery> {
        let server = Origin::tls(host, stream.peer_addr().map_or(0, |peer| peer.port()));
        let secured = self.secure(Box::new(stream), &server, protocol, authorities, at).await;
        secured.map_err(|error| error.delivery)
    }

    /// Shakes hands if the server speaks TLS, and asks for `protocol` by ALPN.
    pub(crate) async fn secure(
        &self,
        stream: Box<dyn Stream>,
        server: &Origin,
        protocol: Option<&[u8]>,
        authorities: &Authorities,
        at: Timestamp,
    ) -> Result<Box<dyn Stream>, TransferError> {
        if !server.is_tls {
            return Ok(stream);
        }
        Ok(Box::new(self.connect(stream, server, protocol, authorities, at).await?))
    }

    /// Performs the TLS handshake on a connection.
    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        server: &Origin,
        protocol: Option<&[u8]>,
        authorities: &Authorities,
        at: Timestamp,
    ) -> Result<TlsStream<Box<dyn Stream>>, TransferError> {
        let name = ServerName::try_from(server.host.clone());
        let name =
            name.map_err(|_| Delivery::Broken("its host name is not valid for TLS".into()))?;
        let mut is_cert_file_unusable = false;
        let (roots, note) = match authorities {
            Some(declared) => (declared.clone(), String::new()),
            None => {
                let loaded = self.files.loaded().await?;
                if let Some(why) =
                    loaded.cert_file_problem.as_ref().filter(|_| loaded.roots.is_empty())
                {
                    let failure = TrustFailure::UnusableCertFile;
                    let untrusted = Some(UntrustedServer { failure, problem: why.clone() });
                    return Err(TransferError {
                        delivery: Delivery::later(why.clone()),
                        untrusted,
                    });
                }
                let problem = loaded.ca.as_ref().err().or(loaded.cert_file_problem.as_ref());
                is_cert_file_unusable = loaded.ca.is_ok() && loaded.cert_file_problem.is_some();
                let note = problem.map(|why| format!("; {why}"));
                (loaded.roots.clone(), note.unwrap_or_default())
            }
        };
        if roots.is_empty() {
            return Err(Delivery::later(format!(
                "this agent's host has no CA certificates; install the package ca-certificates{note}"
            )).into());
        }
        let identity = self.files.credentials(server).await?.identity;
        let config = ClientConfig::builder_with_details(provider(), Arc::new(TimeOfAttempt(at)));
        let mut config = config
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        if let Some(identity) = &identity {
            let pair = identity_in(identity).map_err(Delivery::later)?;
            config.client_auth_cert_resolver = pair;
        }
        config.alpn_protocols.extend(protocol.map(<[u8]>::to_vec));
        let shaken = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        let failed = |error: std::io::Error| {
            let failure = TrustFailure::from_handshake(&error, is_cert_file_unusable);
            let advice = match (failure, authorities) {
                (Some(TrustFailure::UnknownIssuer), None) => "; add its CA to outbound.ca",
                (Some(TrustFailure::UnknownIssuer), Some(_)) => "; add its CA to its ca_pem or ca",
                _ => "",
            };
            let describe =
                |advice: &str| format!("the TLS handshake failed: {error}{advice}{note}");
            TransferError {
                delivery: Delivery::later(describe(advice)),
                untrusted: failure
                    .map(|failure| UntrustedServer { failure, problem: describe("") }),
            }
        };
        shaken.map_err(failed)
    }
}

/// The time at which certificates are judged.
#[derive(Debug)]
struct TimeOfAttempt(Timestamp);

impl TimeProvider for TimeOfAttempt {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.0)))
    }
}

//! What the servers and generators of DNS over TLS and QUIC share: one certificate, and trust in it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use holdfast_types::Timestamp;
use holdfast_wire::ca::{Authority, CertificateRole, Subject};
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio::time::Instant;

use crate::cluster::Workplace;
use crate::wall::Anchor;
use crate::{Setup, port};

/// The name in the certificate.
pub(crate) const NAME: &str = "localhost";
/// How long the certificate is good for.
const DAYS: u32 = 1;

/// The certificate that all servers of a run show.
#[derive(Debug)]
pub(crate) struct Certificate {
    dir: Workplace,
    roots: Arc<RootCertStore>,
}

/// Where one server answers over TLS (the port of TCP) and QUIC (that of UDP), and with what.
#[derive(Debug, Clone)]
pub(crate) struct Encrypted {
    /// The address of both.
    pub listen: SocketAddr,
    /// The certificate, as PEM.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

impl Certificate {
    /// Issues one, of an authority of its own.
    pub(crate) fn issue(setup: &Setup) -> Result<Self> {
        let now = Timestamp(Anchor::take().wall_ms(Instant::now()) as u64);
        let authority = Authority::create("bench", now, DAYS)?;
        let subject = Subject {
            role: CertificateRole::Agent,
            name: "dns".into(),
            groups: Vec::new(),
            dns_names: vec![NAME.into()],
            addresses: Vec::new(),
        };
        let issued = authority.issue(&subject, now, DAYS).map_err(|error| anyhow!("{error}"))?;
        let dir = Workplace::new(setup, "certificate")?;
        std::fs::write(dir.path().join("cert.pem"), issued.cert_pem)?;
        std::fs::write(dir.path().join("key.pem"), issued.key_pem)?;
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(authority.cert_pem().as_bytes())?)?;
        Ok(Self { dir, roots: Arc::new(roots) })
    }

    /// A free address for one more server.
    pub(crate) fn server(&self) -> Result<Encrypted> {
        let (cert, key) = (self.dir.path().join("cert.pem"), self.dir.path().join("key.pem"));
        Ok(Encrypted { listen: port::local()?, cert, key })
    }

    /// A client of this protocol. It offers one cipher suite, so that all servers do the same work.
    #[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
    pub(crate) fn client(&self, alpn: &[u8]) -> Result<Arc<ClientConfig>> {
        let mut provider = rustls::crypto::ring::default_provider();
        provider.cipher_suites = vec![rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256];
        let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(Arc::clone(&self.roots))
            .with_no_client_auth();
        config.alpn_protocols = vec![alpn.to_vec()];
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }
}

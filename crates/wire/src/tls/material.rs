//! A certificate, its key and the authorities we trust, checked against each other once.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_types::{Timestamp, pem};
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tonic::transport::{Certificate, ClientTlsConfig, Identity as TonicIdentity};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

use super::{CertificateFacts, Identity, ServerTls, TlsError};

/// What some editors put before a text.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// How long a handshake may take.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Where the parts lie.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, with its intermediates.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// The authorities we trust; several while one replaces another.
    pub ca: Vec<PathBuf>,
}

/// A certificate, its key and the authorities we trust: checked, and ready to make configurations from.
#[derive(Clone)]
pub struct TlsMaterial {
    pub(super) cert_pem: Vec<u8>,
    pub(super) key_pem: Vec<u8>,
    ca_pem: Vec<u8>,
    server: Arc<ServerConfig>,
    /// Like `server`, and completes a handshake without a client certificate too.
    lenient_server: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    identity: Identity,
    expires: Timestamp,
    certificate: Arc<CertificateFacts>,
    /// Those of the bundle that had not ended when it was read.
    authorities: Arc<[CertificateFacts]>,
    /// The one of them that vouches for the certificate.
    signer: Arc<CertificateFacts>,
}

impl std::fmt::Debug for TlsMaterial {
    /// Without the key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsMaterial")
            .field("identity", &self.identity)
            .field("expires", &self.expires)
            .finish_non_exhaustive()
    }
}

impl TlsMaterial {
    /// Reads and checks files. Errors: which file, and what is wrong with it.
    pub fn load(files: &TlsFiles, now: Timestamp) -> Result<Self, TlsError> {
        let mut ca_pem = Vec::new();
        for file in &files.ca {
            ca_pem.extend_from_slice(&read(file)?);
            ca_pem.push(b'\n');
        }
        let authorities: Vec<String> = files.ca.iter().map(|f| f.display().to_string()).collect();
        let names = Names {
            cert: files.cert.display().to_string(),
            key: files.key.display().to_string(),
            ca: authorities.join(", "),
        };
        Self::check(read(&files.cert)?, read(&files.key)?, ca_pem, &names, now)
    }

    /// Checks PEM texts. Errors: as [`TlsMaterial::load`].
    pub fn from_pem(cert: &str, key: &str, ca: &str, now: Timestamp) -> Result<Self, TlsError> {
        let names = Names {
            cert: "the given certificate".to_owned(),
            key: "the given key".to_owned(),
            ca: "the given CA".to_owned(),
        };
        Self::check(cert.into(), key.into(), ca.into(), &names, now)
    }

    fn check(
        cert_pem: Vec<u8>,
        key_pem: Vec<u8>,
        ca_pem: Vec<u8>,
        names: &Names,
        now: Timestamp,
    ) -> Result<Self, TlsError> {
        let chain = certificates(&cert_pem, &names.cert)?;
        let roots = certificates(&ca_pem, &names.ca)?;
        let key = private_key(&key_pem, &names.key)?;
        let signs = |root: &&CertificateDer<'static>| {
            check_signer(&chain, std::slice::from_ref(*root), names, now).is_ok()
        };
        // An authority that has ended or not begun matters only if the certificate has no other.
        check_some_authority(roots.iter(), names, now)?;
        check_some_authority(roots.iter().filter(signs), names, now)?;
        let ends = check_validity(&chain[0], &names.cert, now)?;
        check_version(&chain[0], &names.cert)?;
        check_pair(chain.clone(), key.clone_key(), names)?;
        let mut authorities = CertificateFacts::all_in(&ca_pem, &names.ca)?;
        authorities.retain(|authority| now <= authority.ends);
        let roots: Vec<_> = authorities.iter().map(|one| one.der().to_vec().into()).collect();
        let verifier = check_signer(&chain, &roots, names, now)?;
        let signers = authorities.iter().zip(&roots).filter(|(_, root)| signs(root));
        let signer = signers.map(|(one, _)| one).max_by_key(|one| one.ends);
        let signer = Arc::new(signer.unwrap_or(&authorities[0]).clone());
        let identity = Identity::of(&chain[0])
            .map_err(|why| TlsError::Identity { file: names.cert.clone(), why })?;
        let unusable = |why: String| TlsError::Key { file: names.key.clone(), why };
        let config = |verifier| {
            server_config(verifier, chain.clone(), key.clone_key())
                .map_err(|error| unusable(error.to_string()))
        };
        let server = config(verifier.clone())?;
        let lenient_server = config(optional_verifier(roots).map_err(unusable)?)?;
        Ok(Self {
            certificate: Arc::new(CertificateFacts::all_in(&cert_pem, &names.cert)?.remove(0)),
            ca_pem: authorities.iter().map(CertificateFacts::pem).collect::<String>().into(),
            authorities: authorities.into(),
            // Without its authority nobody takes it.
            expires: ends.min(signer.ends),
            cert_pem,
            key_pem,
            server,
            lenient_server,
            verifier,
            identity,
            signer,
        })
    }

    /// The certificate.
    pub fn certificate(&self) -> &CertificateFacts {
        &self.certificate
    }

    /// The trusted authorities.
    pub fn authorities(&self) -> &[CertificateFacts] {
        &self.authorities
    }

    /// The authority that vouches for the certificate.
    pub fn signer(&self) -> &CertificateFacts {
        &self.signer
    }

    /// Whether a handshake at that time would take this chain.
    pub(super) fn accepts(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> bool {
        let verify = |(leaf, others)| self.verifier.verify_client_cert(leaf, others, at);
        chain.split_first().is_some_and(|chain| verify(chain).is_ok())
    }

    /// The two halves of [`TlsMaterial::client`], for a client that asks more of servers.
    pub(super) fn client_parts(&self) -> Option<(ClientTlsConfig, Arc<WebPkiServerVerifier>)> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.authorities.iter().map(|one| one.der().into()));
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
        Some((self.shown(), verifier.build().ok()?))
    }

    fn shown(&self) -> ClientTlsConfig {
        let identity = TonicIdentity::from_pem(&self.cert_pem, &self.key_pem);
        ClientTlsConfig::new().identity(identity).timeout(HANDSHAKE_TIMEOUT)
    }

    /// Whom the certificate names.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Whether clients that connect to this address find it in the certificate.
    pub fn names(&self, address: IpAddr) -> bool {
        let octets = match address {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let chain = certificates(&self.cert_pem, "the certificate").unwrap_or_default();
        let leaf = chain.first().and_then(|leaf| X509Certificate::from_der(leaf).ok());
        let names = leaf.as_ref().and_then(|(_, leaf)| leaf.subject_alternative_name().ok());
        names.flatten().is_some_and(|names| {
            names.value.general_names.contains(&GeneralName::IPAddress(&octets))
        })
    }

    /// Whether both are from the same texts.
    pub fn is_same(&self, other: &Self) -> bool {
        let texts = |of: &Self| [&of.cert_pem, &of.key_pem, &of.ca_pem].map(Vec::clone);
        texts(self) == texts(other)
    }

    /// When the certificate ends.
    pub fn expires(&self) -> Timestamp {
        self.expires
    }

    /// For servers: shows our certificate, and asks for one of our authorities'.
    pub fn server(&self) -> ServerTls {
        ServerTls::fixed(self.server_config())
    }

    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        self.server.clone()
    }

    pub(super) fn lenient_server_config(&self) -> Arc<ServerConfig> {
        self.lenient_server.clone()
    }

    /// For clients: shows our certificate, and expects one of our authorities' that names the address dialled, or
    /// `server_name` where given.
    pub fn client(&self, server_name: Option<&str>) -> ClientTlsConfig {
        let config = self.shown().ca_certificate(Certificate::from_pem(&self.ca_pem));
        match server_name {
            Some(name) => config.domain_name(name),
            None => config,
        }
    }
}

/// Returns a verifier that accepts no certificate at all, or one that these CAs signed.
fn optional_verifier(
    authorities: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    builder.allow_unauthenticated().build().map_err(|error| error.to_string())
}

fn server_config(
    verifier: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// What the parts are called in errors.
pub(super) struct Names {
    pub(super) cert: String,
    pub(super) key: String,
    pub(super) ca: String,
}

pub(super) fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    let mut bytes = std::fs::read(file).map_err(|error| unreadable(file, &error))?;
    if bytes.starts_with(BYTE_ORDER_MARK) {
        bytes.drain(..BYTE_ORDER_MARK.len());
    }
    Ok(bytes)
}

fn unreadable(file: &Path, error: &std::io::Error) -> TlsError {
    if pem::holds_key(&file.to_string_lossy()) {
        return TlsError::NoFile;
    }
    let file = file.to_owned();
    match error.kind() {
        std::io::ErrorKind::PermissionDenied => TlsError::Denied { file },
        _ => TlsError::Unreadable { file, why: error.to_string() },
    }
}

#[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(super) fn certificates(
    text: &[u8],
    file: &str,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| TlsError::NotPem {
        file: file.to_owned(),
        wanted: "certificate",
        why: pem::why_no_certificate(text).to_owned(),
    })
}

pub(super) fn private_key(text: &[u8], file: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text).map_err(|_| TlsError::NotPem {
        file: file.to_owned(),
        wanted: "key",
        why: pem::why_no_key(text).to_owned(),
    })
}

/// Says whether a certificate is within its time, and when that ends.
pub(super) fn check_validity(
    certificate: &CertificateDer<'_>,
    file: &str,
    now: Timestamp,
) -> Result<Timestamp, TlsError> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|e| TlsError::NotPem {
        file: file.to_owned(),
        wanted: "certificate",
        why: format!("it is damaged ({e}); copy it again"),
    })?;
    let stamp = |seconds: i64| Timestamp(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000));
    let begins = stamp(parsed.validity().not_before.timestamp());
    let expires = stamp(parsed.validity().not_after.timestamp());
    if now < begins {
        return Err(TlsError::NotYetValid { file: file.to_owned(), begins });
    }
    if now > expires {
        return Err(TlsError::Expired { file: file.to_owned(), expired: expires });
    }
    Ok(expires)
}

/// Errors: there are authorities, and none is within its time.
fn check_some_authority<'a>(
    authorities: impl Iterator<Item = &'a CertificateDer<'static>>,
    names: &Names,
    now: Timestamp,
) -> Result<(), TlsError> {
    let checked = authorities.map(|one| check_validity(one, &names.ca, now).map(drop));
    checked.reduce(Result::or).unwrap_or(Ok(())).map_err(|error| match error {
        TlsError::Expired { file, expired } => TlsError::AuthorityEnded { file, expired },
        other => other,
    })
}

/// Errors: extensions, by which others judge a certificate, came with version 3.
fn check_version(certificate: &CertificateDer<'_>, file: &str) -> Result<(), TlsError> {
    match X509Certificate::from_der(certificate) {
        Ok((_, parsed)) if parsed.version() != X509Version::V3 => {
            Err(TlsError::OldVersion { file: file.to_owned() })
        }
        _ => Ok(()),
    }
}

pub(super) fn check_pair(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    names: &Names,
) -> Result<(), TlsError> {
    match CertifiedKey::from_der(chain, key, &provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(TlsError::KeyMismatch { certificate: names.cert.clone(), key: names.key.clone() })
        }
        Err(e) => Err(TlsError::Key { file: names.key.clone(), why: e.to_string() }),
    }
}

/// Verifies our own certificate as a peer would; returns what verifies the peers'.
pub(super) fn check_signer(
    chain: &[CertificateDer<'static>],
    authorities: &[CertificateDer<'static>],
    names: &Names,
    now: Timestamp,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let wrong = |why: String| TlsError::WrongAuthority {
        certificate: names.cert.clone(),
        authority: names.ca.clone(),
        why,
    };
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(|e| TlsError::NotPem {
            file: names.ca.clone(),
            wanted: "certificate authority",
            why: format!("it is damaged ({e}); copy it again"),
        })?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider())
        .build()
        .map_err(|e| wrong(e.to_string()))?;
    let at = UnixTime::since_unix_epoch(Duration::from_millis(now.0));
    let (leaf, intermediates) = chain.split_first().expect("a chain has at least one certificate");
    verifier.verify_client_cert(leaf, intermediates, at).map_err(|e| wrong(e.to_string()))?;
    Ok(verifier)
}

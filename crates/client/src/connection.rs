//! The configured agents, and the credentials for them.

use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_types::Timestamp;
use holdfast_wire::tls::{CertificateFacts, TlsFiles, TlsMaterial};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Certificate, ClientTlsConfig};

use crate::certificate_reload::ReloadingCertificate;
use crate::failure::Failure;
use crate::store::Store;

/// The most members that are asked one after the other.
pub const MAX_MEMBERS: usize = 32;
/// The time limit of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Supplies a bearer token, and the CAs of the agents that may receive it.
pub trait TokenSource: Debug + Send + Sync {
    /// The trusted CAs.
    fn authorities(&self) -> &[CertificateFacts];
    /// The TLS configuration that trusts them.
    fn tls(&self) -> ClientTlsConfig {
        let authorities = self.authorities().iter().map(|one| Certificate::from_pem(one.pem()));
        ClientTlsConfig::new().ca_certificates(authorities).timeout(HANDSHAKE_TIMEOUT)
    }
    /// Returns the value of the header `authorization`.
    fn authorization(&self) -> Option<MetadataValue<Ascii>>;
    /// Returns when the login began, if its token has been refreshed since.
    fn login_time(&self) -> Option<Timestamp> {
        None
    }
    /// Makes the token due for a refresh; `false` if it cannot be refreshed.
    fn mark_refused(&self) -> bool;
    /// Refreshes a token that expires soon, and returns whether that was due.
    fn refresh(&self) -> BoxFuture<'_, Result<bool, Failure>>;
    /// Set when a wait for an agent to fetch the signing key was in vain, until a call succeeds.
    fn signing_key_timeout_flag(&self) -> &AtomicBool;
}

/// How a client proves who it is.
#[derive(Debug, Clone)]
pub enum Security {
    /// Mutual TLS.
    Mutual(Arc<ReloadingCertificate>),
    /// TLS with a bearer token.
    Bearer(Arc<dyn TokenSource>),
    /// Nobody proves anything; on loopback only.
    Plaintext,
}

impl Security {
    /// Uses a client certificate, and follows its renewals. Errors: a file is not usable.
    pub fn mutual_tls(files: TlsFiles, now: Timestamp) -> Result<Self, Failure> {
        let store = Store::beside(&files.cert);
        let certificate = ReloadingCertificate::begin(files, store, now);
        certificate.map(Self::Mutual).map_err(|error| Failure::error(error.to_string()))
    }

    /// The certificate that new connections show, if they do.
    pub fn material(&self) -> Option<Arc<TlsMaterial>> {
        match self {
            Self::Mutual(following) => Some(following.material()),
            Self::Bearer(_) | Self::Plaintext => None,
        }
    }

    /// The trusted CAs; none in plaintext.
    pub fn authorities(&self) -> Vec<CertificateFacts> {
        match self {
            Self::Mutual(following) => following.material().authorities().to_vec(),
            Self::Bearer(bearer) => bearer.authorities().to_vec(),
            Self::Plaintext => Vec::new(),
        }
    }
}

/// Whom to ask, and how.
#[derive(Debug, Clone)]
pub struct Connection {
    /// Members, `host:port`, at least one.
    pub members: Vec<String>,
    /// How to prove who asks.
    pub security: Security,
    /// The group that is to answer, if one is named.
    pub group: Option<String>,
}

impl Connection {
    /// The same, with another member alone.
    pub fn only(&self, member: &str) -> Result<Self, Failure> {
        check_address(member)?;
        check_plaintext(member, &self.security)?;
        Ok(Self { members: vec![member.to_owned()], ..self.clone() })
    }

    /// The same, with those members alone for which `stays` holds.
    pub fn retain(&self, stays: impl Fn(&str) -> bool) -> Self {
        let members = self.members.iter().filter(|member| stays(member)).cloned().collect();
        Self { members, ..self.clone() }
    }
}

/// Splits `host:port`; the host of an IPv6 address stands in brackets.
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if bracketed.is_none() && host.contains(':') {
        return None;
    }
    let host = bracketed.unwrap_or(host);
    (port > 0 && !host.is_empty()).then_some((host, port))
}

/// Errors: the address is not `host:port`.
pub fn check_address(address: &str) -> Result<(), Failure> {
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_' | b':' | b'%');
    match split_address(address) {
        Some((host, _)) if host.bytes().all(legal) => Ok(()),
        _ => Err(Failure::usage(format!("{address:?} is not a valid member address"))
            .next("write HOST:PORT, such as 10.1.0.4:7444 or [2001:db8::4]:7444")),
    }
}

/// Errors: requests would cross a network without TLS.
pub fn check_plaintext(member: &str, security: &Security) -> Result<(), Failure> {
    let host = split_address(member).map_or("", |(host, _)| host);
    let loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    match security {
        Security::Plaintext if !loopback => Err(Failure::usage(format!(
            "{member} is not a loopback address, and plaintext is allowed only on loopback"
        ))
        .next("use --ca, --cert and --key instead of --plaintext")),
        _ => Ok(()),
    }
}

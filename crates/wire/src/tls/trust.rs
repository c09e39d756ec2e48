//! Whom an agent trusts now: its authorities, less the revoked certificates.
//!
//! A handshake does not look at revocations, so that each request can be refused with its reason.
//! But no connection outlasts the trust in its certificate by more than [`LAST_WORDS`]. This also
//! holds when its authority leaves the bundle. A certificate that merely ends closes nothing.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use holdfast_state::access::revocation_list::RevocationList;
use holdfast_types::Timestamp;
use holdfast_watch::WatchExt as _;
use parking_lot::Mutex;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use super::seen::{MAX_CHAIN_LENGTH, Seen};
use super::{CertificateFacts, TlsMaterial};

/// Time in which a connection that is no longer trusted can still hear why.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// Most servers whose certificates are remembered.
const MOST_SEEN: usize = 1024;

/// Whom an agent trusts.
#[derive(Debug, Clone)]
pub(super) struct Trust {
    pub(super) material: TlsMaterial,
    pub(super) revoked: Arc<RevocationList>,
}

/// A connection after its handshake, which fails once its certificate is no longer trusted.
pub struct Secured<IO> {
    stream: TlsStream<IO>,
    /// Ends when the connection must; `None` afterwards.
    trusted: Option<BoxFuture<'static, ()>>,
}

impl<IO> std::fmt::Debug for Secured<IO> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secured").field("trusted", &self.trusted.is_some()).finish_non_exhaustive()
    }
}

impl<IO> Secured<IO> {
    /// A connection that nothing ends.
    pub(super) fn lasting(stream: TlsStream<IO>) -> Self {
        Self { stream, trusted: Some(std::future::pending().boxed()) }
    }

    /// A connection whose handshake was judged by the material `shaken`.
    pub(super) fn watched(
        stream: TlsStream<IO>,
        shaken: TlsMaterial,
        mut trust: watch::Receiver<Trust>,
        seen: &Seen,
    ) -> Self {
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let Some(facts) = chain.first().and_then(|leaf| CertificateFacts::of(leaf)) else {
            return Self { stream, trusted: None };
        };
        let at = UnixTime::now();
        let intermediates = chain[1..].iter().filter_map(|der| CertificateFacts::of(der));
        let presented = std::iter::once(facts.clone()).chain(intermediates).take(MAX_CHAIN_LENGTH);
        let is_revoked = trust.read(|trust| trust.revoked.covers(facts.id()));
        let token = match is_revoked {
            true => None,
            false => seen.note(presented.collect(), Timestamp(at.as_secs() * 1000)),
        };
        let trusted = async move {
            let _token = token;
            let has_ended = |now: &Trust| {
                now.revoked.covers(facts.id())
                    || now.material.authorities() != shaken.authorities()
                        && !now.material.accepts(&chain, at)
            };
            let is_orphan = trust.wait_for(has_ended).await.is_err();
            if is_orphan {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(LAST_WORDS).await;
        };
        Self { stream, trusted: Some(trusted.boxed()) }
    }

    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if self.trusted.as_mut().is_some_and(|trusted| trusted.poll_unpin(context).is_pending()) {
            return Ok(());
        }
        self.trusted = None;
        Err(io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "its certificate is no longer trusted",
        ))
    }
}

impl<IO: Connected> Connected for Secured<IO> {
    type ConnectInfo = <TlsStream<IO> as Connected>::ConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.stream.connect_info()
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncRead for Secured<IO> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check(context)?;
        Pin::new(&mut this.stream).poll_read(context, buffer)
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Secured<IO> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check(context)?;
        Pin::new(&mut this.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check(context)?;
        Pin::new(&mut this.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}

/// Verifies servers as usual, and refuses those with a revoked certificate.
#[derive(Debug)]
pub(super) struct Unrevoked {
    usual: Arc<WebPkiServerVerifier>,
    servers: Mutex<ServerCertificates>,
}

#[derive(Debug)]
struct ServerCertificates {
    revoked: Arc<RevocationList>,
    /// The certificates that passed verification, by serial.
    accepted: BTreeMap<String, CertificateFacts>,
}

impl Unrevoked {
    pub(super) fn new(usual: Arc<WebPkiServerVerifier>, revoked: Arc<RevocationList>) -> Self {
        Self {
            usual,
            servers: Mutex::new(ServerCertificates { revoked, accepted: BTreeMap::new() }),
        }
    }

    /// Refuses these from now on. Returns whether it may have accepted one of them before.
    pub(super) fn revoke(&self, revoked: Arc<RevocationList>) -> bool {
        let mut servers = self.servers.lock();
        let is_affected = servers.accepted.values().any(|one| revoked.covers(one.id()));
        servers.revoked = revoked;
        servers.accepted.len() >= MOST_SEEN || is_affected
    }
}

impl ServerCertVerifier for Unrevoked {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.usual.verify_server_cert(leaf, intermediates, name, ocsp, now)?;
        let facts = CertificateFacts::of(leaf).ok_or(CertificateError::BadEncoding)?;
        let mut servers = self.servers.lock();
        if servers.revoked.covers(facts.id()) {
            return Err(CertificateError::Revoked.into());
        }
        if servers.accepted.len() < MOST_SEEN {
            servers.accepted.insert(facts.serial.clone(), facts);
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

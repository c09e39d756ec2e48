//! Certificates that are renewed and revoked while connections go on.
//!
//! ```text
//! TlsMaterial ─▶ LiveTls ──renew──▶ server: every handshake from then on    client: every connection from then on
//!     serials ─▶         ──revoke─▶ server: every request and connection    client: every connection from then on
//! ```
//!
//! A connection keeps what its handshake showed, so a renewal ends none whose authority stays. Whoever dials asks
//! [`ClientTls::current`] each time that it needs a connection.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use holdfast_state::access::revocation_list::{RevocationList, RevocationRule};
use holdfast_watch::WatchExt as _;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::LazyConfigAcceptor;
use tonic::transport::{ClientTlsConfig, Endpoint};

use super::material::HANDSHAKE_TIMEOUT;
use super::seen::{Seen, SeenCertificate};
use super::trust::{Secured, Trust, Unrevoked};
use super::{CertificateFacts, JoinDesk, TlsMaterial, join};
use crate::pb::v1::SeenClient;

/// The pause after an accept that failed, as for want of descriptors: what waits keeps the listener readable.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Both sides' configurations, and the way to renew them.
#[derive(Debug)]
pub struct LiveTls {
    trust: watch::Sender<Trust>,
    client: watch::Sender<Arc<Dialler>>,
    seen: Arc<Seen>,
}

/// What a server shows and asks for, now.
#[derive(Debug, Clone)]
pub struct ServerTls {
    source: Source,
    desk: Option<Arc<dyn JoinDesk>>,
    optional_certificates: bool,
    handshake_timeout: Duration,
}

#[derive(Debug, Clone)]
enum Source {
    /// A server that judges certificates in the handshake alone, if at all.
    Plain(watch::Receiver<Arc<ServerConfig>>),
    Live(watch::Receiver<Trust>, Arc<Seen>),
}

/// What a client shows and expects, now.
#[derive(Debug, Clone)]
pub struct ClientTls(watch::Receiver<Arc<Dialler>>);

/// What a client shows and expects in one connection.
#[derive(Debug)]
pub(crate) struct Dialler {
    config: ClientTlsConfig,
    /// Judges servers in place of the authorities in `config`.
    verifier: Option<Arc<Unrevoked>>,
}

impl Dialler {
    fn of(Trust { material, revoked }: &Trust) -> Arc<Self> {
        Arc::new(match material.client_parts() {
            Some((config, usual)) => {
                let verifier = Unrevoked::new(usual, revoked.clone());
                Self { config, verifier: Some(Arc::new(verifier)) }
            }
            // Without an authority it takes no server.
            None => Self { config: ClientTlsConfig::new(), verifier: None },
        })
    }

    /// Has an endpoint connect in this way.
    pub(crate) fn secure(&self, endpoint: Endpoint) -> Result<Endpoint, tonic::transport::Error> {
        match self.verifier.clone() {
            Some(verifier) => endpoint.tls_config_with_verifier(self.config.clone(), verifier),
            None => endpoint.tls_config(self.config.clone()),
        }
    }
}

impl LiveTls {
    /// Begins with this.
    pub fn new(material: TlsMaterial) -> Self {
        let trust = Trust { material, revoked: Arc::default() };
        let client = watch::Sender::new(Dialler::of(&trust));
        Self { trust: watch::Sender::new(trust), client, seen: Arc::default() }
    }

    /// From here on, new connections are made with this.
    pub fn renew(&self, material: TlsMaterial) {
        self.trust.send_modify(|trust| {
            trust.material = material;
            self.client.send_replace(Dialler::of(trust));
        });
    }

    /// From here on, the certificates with these serials are refused, and no others.
    pub fn revoke(&self, serials: BTreeSet<String>) {
        self.enforce_revocations(serials.into_iter().map(RevocationRule::Serial).collect());
    }

    /// From here on, the certificates that this list covers are refused, and no others.
    ///
    /// Connections to other agents stay, unless one of them showed such a certificate.
    pub fn enforce_revocations(&self, list: RevocationList) {
        if self.trust.read(|trust| *trust.revoked == list) {
            return;
        }
        self.trust.send_modify(|trust| {
            trust.revoked = Arc::new(list);
            let verifier = self.client.read(|client| client.verifier.clone());
            if verifier.is_some_and(|verifier| verifier.revoke(trust.revoked.clone())) {
                self.client.send_replace(Dialler::of(trust));
            }
        });
    }

    /// The serials that are refused.
    pub fn revoked(&self) -> Arc<BTreeSet<String>> {
        Arc::new(self.trust.read(|trust| trust.revoked.serials().clone()))
    }

    /// What is in use.
    pub fn material(&self) -> TlsMaterial {
        self.trust.read(|trust| trust.material.clone())
    }

    /// For servers.
    pub fn server(&self) -> ServerTls {
        let source = Source::Live(self.trust.subscribe(), self.seen.clone());
        ServerTls {
            source,
            desk: None,
            optional_certificates: false,
            handshake_timeout: HANDSHAKE_TIMEOUT,
        }
    }

    /// For clients.
    pub fn client(&self) -> ClientTls {
        ClientTls(self.client.subscribe())
    }
}

impl ClientTls {
    /// What a new connection is made with.
    pub(crate) fn current(&self) -> Arc<Dialler> {
        self.0.current()
    }
}

impl From<ClientTlsConfig> for ClientTls {
    /// One that stays.
    fn from(config: ClientTlsConfig) -> Self {
        Self(watch::Sender::new(Arc::new(Dialler { config, verifier: None })).subscribe())
    }
}

impl ServerTls {
    /// One that stays.
    pub(super) fn fixed(config: Arc<ServerConfig>) -> Self {
        Self::following(watch::Sender::new(config).subscribe())
    }

    /// One that is renewed elsewhere.
    pub(super) fn following(config: watch::Receiver<Arc<ServerConfig>>) -> Self {
        Self {
            source: Source::Plain(config),
            desk: None,
            optional_certificates: false,
            handshake_timeout: HANDSHAKE_TIMEOUT,
        }
    }

    /// The same, and clients may connect without a certificate if this comes from a [`LiveTls`].
    ///
    /// The server must then authenticate each of their requests.
    #[must_use]
    pub fn with_optional_certificates(self) -> Self {
        Self { optional_certificates: true, ..self }
    }

    /// Sets the time within which a client must complete its handshake.
    #[must_use]
    pub fn with_handshake_timeout(self, handshake_timeout: Duration) -> Self {
        Self { handshake_timeout, ..self }
    }

    /// The same, and machines without a certificate can redeem join tokens at this desk.
    #[must_use]
    pub fn with_desk(self, desk: Arc<dyn JoinDesk>) -> Self {
        Self { desk: Some(desk), ..self }
    }

    /// What is in use, if it comes from a [`LiveTls`].
    pub fn material(&self) -> Option<TlsMaterial> {
        let Source::Live(trust, _) = &self.source else { return None };
        Some(trust.read(|trust| trust.material.clone()))
    }

    /// Has an endpoint connect with this server's certificate and trust; `None` unless these come from a [`LiveTls`].
    pub fn dial(&self, endpoint: Endpoint) -> Option<Endpoint> {
        let Source::Live(trust, _) = &self.source else { return None };
        let dialler = trust.read(Dialler::of);
        dialler.secure(endpoint).ok()
    }

    /// The users and workloads that have connected.
    pub fn clients(&self) -> Vec<SeenClient> {
        let Source::Live(trust, seen) = &self.source else { return Vec::new() };
        let material = trust.read(|trust| trust.material.clone());
        seen.clients(material.authorities())
    }

    /// This server's certificate, and those that users and workloads have presented to it.
    pub fn seen_certificates(&self) -> Vec<SeenCertificate> {
        let Source::Live(trust, seen) = &self.source else { return Vec::new() };
        let material = trust.read(|trust| trust.material.clone());
        let own = CertificateFacts::all_in(&material.cert_pem, "the certificate");
        let own = own.map(|chain| SeenCertificate { chain: chain.into(), used: Instant::now() });
        own.into_iter().chain(seen.seen_certificates()).collect()
    }

    /// Notes which of this server's CAs a client trusts, by their fingerprints.
    pub fn record_trusted_cas(&self, serial: &str, fingerprints: &[String]) {
        let Source::Live(trust, seen) = &self.source else { return };
        let material = trust.read(|trust| trust.material.clone());
        let own = material.authorities().iter().map(|ca| ca.fingerprint.to_string());
        seen.record_trusted_cas(serial, own.filter(|ca| fingerprints.contains(ca)).collect());
    }

    /// Whether this certificate is revoked by its serial, its key or its holder.
    pub fn is_certificate_revoked(&self, certificate: &CertificateFacts) -> bool {
        let Source::Live(trust, _) = &self.source else { return false };
        trust.read(|trust| trust.revoked.covers(certificate.id()))
    }

    /// Whether this serial is revoked individually. Access checks need [`Self::is_certificate_revoked`].
    pub fn has_revoked(&self, serial: &str) -> bool {
        matches!(&self.source, Source::Live(trust, _) if trust.read(|trust| trust.revoked.serials().contains(serial)))
    }

    /// The connections that come in and complete a handshake, in the order in which they do. Each shows what is in use
    /// when it begins; who takes too long is dropped, and holds nobody else up.
    pub fn secure<IO>(
        self,
        incoming: impl Stream<Item = io::Result<IO>> + Send + 'static,
    ) -> impl Stream<Item = io::Result<Secured<IO>>> + Send
    where
        IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let state = (Box::pin(incoming), JoinSet::new(), self);
        futures_util::stream::unfold(state, |(mut incoming, mut handshakes, tls)| async move {
            loop {
                tokio::select! {
                    biased;
                    Some(done) = handshakes.join_next() => {
                        // A handshake that failed is the other side's affair.
                        if let Ok(Some(stream)) = done {
                            return Some((Ok(stream), (incoming, handshakes, tls)));
                        }
                    }
                    connection = incoming.next() => match connection {
                        Some(Ok(connection)) => drop(handshakes.spawn(tls.clone().accept(connection))),
                        Some(Err(_)) => tokio::time::sleep(ACCEPT_PAUSE).await,
                        None if handshakes.is_empty() => return None,
                        None => {}
                    },
                }
            }
        })
    }

    async fn accept<IO: AsyncRead + AsyncWrite + Unpin>(
        self,
        connection: IO,
    ) -> Option<Secured<IO>> {
        let until = Instant::now() + self.handshake_timeout;
        let hello = LazyConfigAcceptor::new(Acceptor::default(), connection);
        let start = timeout_at(until, hello).await.ok()?.ok()?;
        let (trust, seen) = match self.source {
            Source::Live(trust, seen) => (trust, seen),
            Source::Plain(config) => {
                let config = config.current();
                let stream = timeout_at(until, start.into_stream(config)).await.ok()?.ok()?;
                return Some(Secured::lasting(stream));
            }
        };
        let material = trust.read(|trust| trust.material.clone());
        let joins = start
            .client_hello()
            .alpn()
            .is_some_and(|mut all| all.any(|one| join::PROTOCOLS.contains(&one)));
        if let Some(desk) = self.desk.filter(|_| joins) {
            join::answer(start, &material, &*desk).await;
            return None;
        }
        let config = match self.optional_certificates {
            true => material.lenient_server_config(),
            false => material.server_config(),
        };
        let stream = timeout_at(until, start.into_stream(config)).await.ok()?.ok()?;
        if self.optional_certificates && stream.get_ref().1.peer_certificates().is_none() {
            return Some(Secured::lasting(stream));
        }
        Some(Secured::watched(stream, material, trust, &seen))
    }
}

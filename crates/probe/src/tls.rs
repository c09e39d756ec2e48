//! TLS as a check wants it: every handshake in full (no resumption, so that the certificate is seen each time),
//! judged against the declared authorities or the system's, at the time of the agent's clock.
//!
//! Expiry is judged here even where the chain is not. A check's own mistakes (a certificate authority that does not
//! parse, no system roots on this node) are abstentions: they say nothing about the endpoint.

pub(crate) mod alert_recorder;
pub(crate) mod alerts;
mod algorithms;
mod certificate_errors;
pub(crate) mod expiry;
mod roots;
mod verify;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Address, TlsOptions};
use holdfast_types::{DnsName, pem};
use parking_lot::Mutex;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, InvalidMessage, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use self::alerts::Shown;
use self::certificate_errors::{example_of, in_words};
use self::roots::SystemRoots;
use self::verify::{Judge, Trust};
use crate::attribution::{Step, Stop, abstained, failed};
use crate::connect::broken;
use crate::prober::ProbeContext;
use crate::setting_error::SettingError;
use crate::trace::Trace;

/// The most client configurations kept; beyond it they are made anew.
const MAX_CONFIGS: usize = 256;

/// The protocol offered by ALPN.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alpn {
    Nothing,
    Http11,
    H2,
}

impl Alpn {
    fn protocols(self) -> Vec<Vec<u8>> {
        match self {
            Self::Nothing => vec![],
            Self::Http11 => vec![b"http/1.1".to_vec()],
            Self::H2 => vec![b"h2".to_vec()],
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    ca_pem: Option<String>,
    client_pem: Option<String>,
    verify: bool,
    alpn: Alpn,
}

/// How a check speaks TLS, and whom it trusts; nobody in particular where chains are not verified.
type Client = (Arc<ClientConfig>, Option<Arc<Trust>>);

/// Client configurations, made once per distinct set of options.
pub(crate) struct TlsClients {
    clock: Arc<dyn Clock>,
    provider: Arc<CryptoProvider>,
    configs: Mutex<BTreeMap<Key, Client>>,
    system: SystemRoots,
}

impl fmt::Debug for TlsClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsClients").finish_non_exhaustive()
    }
}

impl TlsClients {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            provider: Arc::new(algorithms::provider()),
            configs: Mutex::default(),
            system: SystemRoots::default(),
        }
    }

    /// Shakes hands and judges the certificate. It asks for the first name, and the certificate may be for any of them.
    async fn handshake(
        &self,
        trace: &mut Trace,
        stream: TcpStream,
        mut names: Vec<ServerName<'static>>,
        options: &TlsOptions,
        alpn: Alpn,
    ) -> Result<TlsStream<TcpStream>, Ended> {
        trace.enter(Phase::Tls);
        trace.has_client_certificate = options.client_pem.is_some();
        let name = names.remove(0);
        let TlsOptions { ca_pem, client_pem, verify, .. } = options.clone();
        let key = Key { ca_pem, client_pem, verify, alpn };
        let (config, trust) = self.client(key)?;
        let verifier = trust.clone().map(|trust| self.judge(Some(trust), names));
        let mut config = config.as_ref().clone();
        if let Some(verifier) = &verifier {
            config.dangerous().set_certificate_verifier(verifier.clone());
        }
        let own = Arc::new(Shown::new(config.client_auth_cert_resolver.clone()));
        config.client_auth_cert_resolver = own.clone();
        trace.wait_for("the TLS handshake");
        let connected = TlsConnector::from(Arc::new(config)).connect(name.clone(), stream).await;
        let stream = connected.map_err(|error| Ended {
            stop: handshake_failure(&error, verifier.as_deref(), &own, &name),
            is_of_name: matches!(
                error_of_tls(&error),
                Some(rustls::Error::AlertReceived(alert)) if own.is_of_name(*alert)
            ),
        })?;
        let connection = stream.get_ref().1;
        trace.note(|| {
            let version = connection.protocol_version().and_then(|version| version.as_str());
            format!("handshake: {}", version.unwrap_or("unknown version"))
        });
        if alpn == Alpn::H2 && connection.alpn_protocol() != Some(b"h2") {
            let detail = "the peer does not speak h2 (ALPN)";
            return Err(failed(Phase::Tls, FailureKind::Protocol, detail).into());
        }
        let shown = connection.peer_certificates().and_then(|chain| chain.split_first());
        let Some((leaf, sent)) = shown else {
            let detail = "the peer presented no certificate";
            return Err(failed(Phase::Tls, FailureKind::Certificate, detail).into());
        };
        trace.keep_certificate(leaf);
        let now = self.clock.now();
        if !options.allow_expired || options.min_days_left.is_some() {
            expiry::of_leaf(trace, leaf, now, options.min_days_left)?;
        }
        if let Some((trust, min_days)) = trust.zip(options.min_days_left)
            && !options.leaf_only
        {
            let algorithms = self.provider.signature_verification_algorithms;
            expiry::Chain { leaf, sent, trust: &trust, algorithms }.lasts(now, min_days)?;
        }
        Ok(stream)
    }

    fn client(&self, key: Key) -> Step<Client> {
        let is_current = |trust: &Arc<Trust>| {
            key.ca_pem.is_some() || self.system.get().is_ok_and(|it| Arc::ptr_eq(&it, &trust.roots))
        };
        let known = self.lock().get(&key).cloned();
        if let Some(client) = known.filter(|(_, trust)| trust.iter().all(is_current)) {
            return Ok(client);
        }
        let client = self.build(&key)?;
        let mut configs = self.lock();
        if configs.len() >= MAX_CONFIGS {
            configs.clear();
        }
        configs.insert(key, client.clone());
        Ok(client)
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<Key, Client>> {
        self.configs.lock()
    }

    fn build(&self, key: &Key) -> Step<Client> {
        let time = Arc::new(WallTime(self.clock.clone()));
        let builder = ClientConfig::builder_with_details(self.provider.clone(), time)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions");
        let anybody = self.judge(None, Vec::new());
        let builder = builder.dangerous().with_custom_certificate_verifier(anybody);
        let mut config = match &key.client_pem {
            None => builder.with_no_client_auth(),
            Some(pem) => {
                let invalid = |why: String| abstained(AbstentionKind::Invalid, why);
                let (chain, private) = identity(pem).map_err(|error| invalid(error.to_string()))?;
                let unfit = |error| invalid(format!("tls.client_pem: {error}"));
                builder.with_client_auth_cert(chain, private).map_err(unfit)?
            }
        };
        config.alpn_protocols = key.alpn.protocols();
        config.resumption = Resumption::disabled();
        let trust = key.verify.then(|| self.trust(key.ca_pem.as_deref())).transpose()?;
        Ok((Arc::new(config), trust.map(Arc::new)))
    }

    fn judge(&self, trust: Option<Arc<Trust>>, others: Vec<ServerName<'static>>) -> Arc<Judge> {
        let algorithms = self.provider.signature_verification_algorithms;
        Arc::new(Judge { algorithms, trust, others, distrust: OnceLock::new() })
    }

    fn trust(&self, ca_pem: Option<&str>) -> Step<Trust> {
        let (given, roots) = match ca_pem {
            Some(pem) => {
                let invalid =
                    |why| abstained(AbstentionKind::Invalid, format!("tls.ca_pem: {why}"));
                let given = certificates(pem.as_bytes()).map_err(invalid)?;
                let roots = roots_of(&given).map_err(invalid)?;
                (given, Arc::new(roots))
            }
            None => {
                let roots = self.system.get();
                (Vec::new(), roots.map_err(|why| abstained(AbstentionKind::Resources, why))?)
            }
        };
        let chains =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), self.provider.clone());
        let chains = chains.build().expect("there are roots, and no revocation lists");
        Ok(Trust { given, roots, chains })
    }
}

impl ProbeContext<'_> {
    /// Starts TLS on an open connection to the endpoint.
    pub(crate) async fn start_tls(
        &mut self,
        tcp: TcpStream,
        options: &TlsOptions,
    ) -> Step<TlsStream<TcpStream>> {
        let spec = self.spec;
        let asked: Vec<_> = usual_names(&spec.endpoint.address, spec.service_name()).collect();
        let peer = Peer { host: &spec.endpoint.address, asked: &asked, options };
        self.start_tls_with(tcp, peer, Alpn::Nothing).await
    }

    /// Starts TLS on an open connection to any peer.
    pub(crate) async fn start_tls_with(
        &mut self,
        tcp: TcpStream,
        peer: Peer<'_>,
        alpn: Alpn,
    ) -> Step<TlsStream<TcpStream>> {
        let names = peer.names().map_err(|why| abstained(AbstentionKind::Invalid, why))?;
        let stream = self.net.tls.handshake(self.trace, tcp, names, peer.options, alpn).await;
        stream.map_err(|ended| ended.stop)
    }

    /// Connects to a peer and shakes hands.
    ///
    /// Some servers refuse all names but their own. Such a server is asked for that one on a second connection.
    pub(crate) async fn connect_tls(
        &mut self,
        port: u16,
        peer: Peer<'_>,
        alpn: Alpn,
    ) -> Step<TlsStream<TcpStream>> {
        let tcp = self.connect(peer.host, port).await?;
        let mut names = peer.names().map_err(|why| abstained(AbstentionKind::Invalid, why))?;
        let (net, options) = (self.net, peer.options);
        let first = net.tls.handshake(self.trace, tcp, names.clone(), options, alpn).await;
        let (refused, address) = match (first, self.trace.address) {
            (Err(ended), Some(address)) if ended.is_of_name && names.first() != names.last() => {
                (ended.stop, address)
            }
            (first, _) => return first.map_err(|ended| ended.stop),
        };
        // Its own name comes last.
        names.reverse();
        self.trace.note(|| format!("{refused}; retrying with {}", names[0].to_str()));
        let (_, tcp) = self.tcp(&[address]).await?;
        let second = net.tls.handshake(self.trace, tcp, names, options, alpn).await;
        second.map_err(|ended| if ended.is_of_name { refused } else { ended.stop })
    }
}

/// Why a handshake brought no connection.
#[derive(Debug)]
struct Ended {
    stop: Stop,
    /// Whether the server may not know the name that it was asked for.
    is_of_name: bool,
}

impl From<Stop> for Ended {
    fn from(stop: Stop) -> Self {
        Self { stop, is_of_name: false }
    }
}

/// Says whether certificate authorities can be read. Errors: the field, and what is wrong with it.
pub(crate) fn validate_roots(pem: &str) -> Result<(), SettingError> {
    let read = certificates(pem.as_bytes()).and_then(|given| roots_of(&given));
    read.map(drop).map_err(|why| SettingError::new("tls.ca_pem", why))
}

/// The certificates and their private key in a PEM text. Errors: the field, and what is wrong with it.
pub(crate) fn identity(
    text: &str,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), SettingError> {
    let text = text.as_bytes();
    let wrong = |why: &str| SettingError::new("tls.client_pem", why);
    let chain = certificates(text).map_err(|why| wrong(&why))?;
    let private = PrivateKeyDer::from_pem_slice(text).map_err(|_| wrong(pem::why_no_key(text)))?;
    ParsedCertificate::try_from(&chain[0]).map_err(|error| match error {
        rustls::Error::InvalidCertificate(why) => wrong(&in_words(&why)),
        other => wrong(&other.to_string()),
    })?;
    let provider = algorithms::provider();
    match CertifiedKey::from_der(chain.clone(), private.clone_key(), &provider) {
        Ok(_) => Ok((chain, private)),
        Err(rustls::Error::InconsistentKeys(_)) => Err(wrong(
            "the key does not match the certificate; use the pair that was issued together",
        )),
        Err(other) => Err(wrong(&other.to_string())),
    }
}

/// Says whether a certificate can have the name that is expected. Errors: the field, and what is wrong with it.
pub(crate) fn validate_server_name(
    host: &Address,
    options: &TlsOptions,
) -> Result<(), SettingError> {
    Peer { host, asked: &[], options }.names().map(drop)
}

fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
    let given = read.ok().filter(|given| !given.is_empty());
    given.ok_or_else(|| pem::why_no_certificate(text).to_owned())
}

fn roots_of(given: &[CertificateDer<'static>]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in given {
        let added = roots.add(certificate.clone());
        added.map_err(|error| format!("cannot parse a certificate: {error}"))?;
    }
    Ok(roots)
}

/// Who is expected at the other end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub(crate) host: &'a Address,
    /// The names by which clients ask for it, the usual one first.
    pub(crate) asked: &'a [String],
    pub(crate) options: &'a TlsOptions,
}

/// The names by which an endpoint is asked for if none is declared: its own, else the service's.
pub(crate) fn usual_names(
    host: &Address,
    service: Option<&DnsName>,
) -> impl Iterator<Item = String> {
    let own = match host {
        Address::Name(name) => Some(name.to_string()),
        Address::Ip(_) => None,
    };
    own.into_iter().chain(service.map(ToString::to_string))
}

impl Peer<'_> {
    /// What its certificate may be for; the first one is asked for. Its own name or address comes last.
    fn names(&self) -> Result<Vec<ServerName<'static>>, SettingError> {
        let wrong = |name: &str| {
            let example = example_of(name).unwrap_or_else(|| "shop.example.com".into());
            SettingError::new(
                "tls.server_name",
                format!(
                    "{name:?} is not a host name; write one that the certificate \
                 covers, such as {example}"
                ),
            )
        };
        if let Some(name) = &self.options.server_name {
            return Ok(vec![ServerName::try_from(name.clone()).map_err(|_| wrong(name))?]);
        }
        let own = match self.host {
            Address::Ip(ip) => ServerName::from(*ip),
            Address::Name(name) => {
                ServerName::try_from(name.to_string()).map_err(|_| wrong(&name.to_string()))?
            }
        };
        let asked = self.asked.iter().filter_map(|name| ServerName::try_from(name.clone()).ok());
        Ok(asked.chain([own]).collect())
    }
}

fn error_of_tls(error: &std::io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

fn handshake_failure(
    error: &std::io::Error,
    verifier: Option<&Judge>,
    shown: &Shown,
    name: &ServerName<'_>,
) -> Stop {
    match error_of_tls(error) {
        Some(rustls::Error::InvalidCertificate(why)) => {
            let told = verifier.and_then(|verifier| verifier.distrust.get().cloned());
            failed(Phase::Tls, FailureKind::Certificate, told.unwrap_or_else(|| in_words(why)))
        }
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            let detail = "the server does not speak TLS on this port; use a check of type http, or \
             remove tls";
            failed(Phase::Tls, FailureKind::Protocol, detail)
        }
        Some(rustls::Error::AlertReceived(alert)) => shown.ended(*alert, name),
        Some(other) => failed(Phase::Tls, FailureKind::Protocol, other.to_string()),
        None => broken(Phase::Tls, error),
    }
}

/// The agent's clock, as rustls asks for it.
struct WallTime(Arc<dyn Clock>);

impl fmt::Debug for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallTime")
    }
}

impl TimeProvider for WallTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.now().0)))
    }
}

//! The way by which a machine without a certificate redeems a join token, at the API's port.
//!
//! ```text
//! machine ── TLS 1.3, ALPN holdfast-join/1 ──▶ agent: shows its certificate and its authorities
//!         ── proof (32 bytes), claim (32) ───▶ JoinDesk
//!         ◀─ length (4), JoinReply ───────────
//! ```
//!
//! The machine says nothing before it has seen an agent of the authority that the token pins. Such
//! a connection never reaches gRPC: it carries 64 bytes within the time of a handshake, and ends.
//!
//! With the reusable token the protocol is `holdfast-join/2`, and a length (4) and an `Enrollment`
//! of at most 1 KiB follow the claim.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use holdfast_state::ActorKind;
use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;
use prost::Message as _;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, ServerConfig,
    SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{StartHandshake, TlsConnector};

use super::material::{
    HANDSHAKE_TIMEOUT, Names, certificates, check_signer, private_key, provider,
};
use super::{CertificateFacts, Identity, TlsMaterial};
use crate::pb::internal::v1::{Enrollment, JoinGrant, JoinRefusal, JoinReply};
use crate::token::JoinSecret;

/// The protocol that a machine names in its handshake.
const PROTOCOL: &[u8] = b"holdfast-join/1";
/// The same for the reusable token.
const ENROLLING: &[u8] = b"holdfast-join/2";
pub(super) const PROTOCOLS: [&[u8]; 2] = [PROTOCOL, ENROLLING];
/// Largest `Enrollment`, in bytes.
const LARGEST_REQUEST: u32 = 1024;
/// Largest reply, in bytes.
const LARGEST_REPLY: u32 = 1024 * 1024;
/// Time for a whole exchange.
const PATIENCE: Duration = Duration::from_secs(15);

/// Decides about tokens.
#[async_trait]
pub trait JoinDesk: std::fmt::Debug + Send + Sync + 'static {
    /// Redeems the token that the state knows by `digest`, for the machine with this claim.
    async fn redeem(&self, digest: Hash, claim: Hash) -> Result<JoinGrant, JoinRefusal>;

    /// Admits a host with the reusable token that the state knows by `digest`.
    async fn enroll(
        &self,
        _digest: Hash,
        _claim: Hash,
        _request: Enrollment,
    ) -> Result<JoinGrant, JoinRefusal> {
        Err(JoinRefusal {
            problem: "this agent accepts only one-time tokens".into(),
            next_step: "create one with `holdfast cluster token --name NAME`".into(),
            again: false,
        })
    }
}

/// Answers one machine; `None` if it did not hear the answer.
pub(super) async fn answer<IO: AsyncRead + AsyncWrite + Unpin>(
    start: StartHandshake<IO>,
    material: &TlsMaterial,
    desk: &dyn JoinDesk,
) -> Option<()> {
    let config = server_config(material)?;
    let (mut proof, mut claim) = ([0; 32], [0; 32]);
    let asked = async {
        let mut stream = start.into_stream(config).await.ok()?;
        stream.read_exact(&mut proof).await.ok()?;
        stream.read_exact(&mut claim).await.ok()?;
        if stream.get_ref().1.alpn_protocol() != Some(ENROLLING) {
            return Some((stream, None));
        }
        let length = stream.read_u32().await.ok().filter(|length| *length <= LARGEST_REQUEST)?;
        let mut request = vec![0; length as usize];
        stream.read_exact(&mut request).await.ok()?;
        Some((stream, Some(Enrollment::decode(request.as_slice()).ok()?)))
    };
    let (mut stream, request) = timeout(HANDSHAKE_TIMEOUT, asked).await.ok()??;
    let (digest, claim) = (Hash::of(&proof), Hash::of(&claim));
    let outcome = match request {
        Some(request) => desk.enroll(digest, claim, request).await,
        None => desk.redeem(digest, claim).await,
    };
    let reply = match outcome {
        Ok(grant) => JoinReply { grant: Some(grant), refusal: None },
        Err(refusal) => JoinReply { grant: None, refusal: Some(refusal) },
    };
    let reply = reply.encode_to_vec();
    let told = async {
        stream.write_u32(u32::try_from(reply.len()).ok()?).await.ok()?;
        stream.write_all(&reply).await.ok()?;
        stream.shutdown().await.ok()
    };
    timeout(HANDSHAKE_TIMEOUT, told).await.ok()?
}

fn server_config(material: &TlsMaterial) -> Option<Arc<ServerConfig>> {
    let mut chain = certificates(&material.cert_pem, "").ok()?;
    chain.extend(material.authorities().iter().map(|one| CertificateDer::from(one.der().to_vec())));
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .ok()?
        .with_no_client_auth()
        .with_single_cert(chain, private_key(&material.key_pem, "").ok()?)
        .ok()?;
    config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).to_vec();
    config.send_tls13_tickets = 0;
    Some(Arc::new(config))
}

/// Redeems a token at an agent's API. `claim` is the machine's own secret, and the same in each try.
///
/// Errors: the agent's refusal, or why it was not asked.
pub async fn redeem_token(
    address: SocketAddr,
    token: &JoinSecret,
    claim: &[u8; 32],
) -> Result<JoinGrant, JoinRefusal> {
    exchange(address, token, claim, None).await
}

/// As [`redeem_token`], with the reusable token.
pub async fn enroll(
    address: SocketAddr,
    token: &JoinSecret,
    claim: &[u8; 32],
    request: &Enrollment,
) -> Result<JoinGrant, JoinRefusal> {
    exchange(address, token, claim, Some(request)).await
}

async fn exchange(
    address: SocketAddr,
    token: &JoinSecret,
    claim: &[u8; 32],
    request: Option<&Enrollment>,
) -> Result<JoinGrant, JoinRefusal> {
    let asked = timeout(PATIENCE, ask(address, token, claim, request)).await;
    let reply = asked.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
    match reply.map_err(|error| unanswered(address, &error))? {
        JoinReply { grant: Some(grant), .. } => Ok(grant),
        JoinReply { refusal, .. } => Err(refusal.unwrap_or_default()),
    }
}

/// Returns the certificates that a server presents, its own first, or none if it is unreachable.
///
/// They are unverified, and only for diagnosis: the handshake is aborted, and no data is sent.
pub async fn fetch_unverified_certificate_chain(
    address: SocketAddr,
    within: Duration,
) -> Vec<CertificateFacts> {
    let verifier = Arc::new(Pinned::default());
    drop(timeout(within, connect(address, verifier.clone(), b"h2")).await);
    verifier.presented.get().cloned().unwrap_or_default()
}

async fn connect(
    address: SocketAddr,
    verifier: Arc<Pinned>,
    protocol: &[u8],
) -> std::io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(std::io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    let connection = TcpStream::connect(address).await?;
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(ServerName::from(address.ip()), connection).await
}

async fn ask(
    address: SocketAddr,
    token: &JoinSecret,
    claim: &[u8; 32],
    request: Option<&Enrollment>,
) -> std::io::Result<JoinReply> {
    let verifier = Arc::new(Pinned { authority: Some(token.pin()), ..Pinned::default() });
    let mut stream = connect(address, verifier, request.map_or(PROTOCOL, |_| ENROLLING)).await?;
    stream.write_all(&[token.proof(), *claim].concat()).await?;
    if let Some(request) = request.map(Enrollment::encode_to_vec) {
        stream.write_u32(u32::try_from(request.len()).map_err(std::io::Error::other)?).await?;
        stream.write_all(&request).await?;
    }
    stream.flush().await?;
    let length = stream.read_u32().await?;
    if length > LARGEST_REPLY {
        return Err(std::io::Error::other("its response is too large"));
    }
    let mut reply = vec![0; length as usize];
    stream.read_exact(&mut reply).await?;
    JoinReply::decode(reply.as_slice()).map_err(std::io::Error::other)
}

fn unanswered(address: SocketAddr, error: &std::io::Error) -> JoinRefusal {
    let of_tls = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    let port = "name an agent's listen.api, as `holdfast cluster status` shows it";
    let (problem, next_step) = match of_tls {
        Some(rustls::Error::InvalidCertificate(_)) => (
            "it presents no valid agent certificate from the token's CA, so the token was not sent"
                .to_owned(),
            "check the address and this host's clock; after `holdfast ca rotate`, create a new token",
        ),
        Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => {
            ("this port does not accept tokens".to_owned(), port)
        }
        _ => (error.to_string(), port),
    };
    let problem = format!("cannot join at {address}: {problem}");
    JoinRefusal { problem, next_step: next_step.to_owned(), again: of_tls.is_none() }
}

/// Takes agents of the authority with this fingerprint, at whatever address.
#[derive(Debug, Default)]
struct Pinned {
    /// Without one, every server is rejected.
    authority: Option<Hash>,
    presented: OnceLock<Vec<CertificateFacts>>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let shown = std::iter::once(leaf.clone().into_owned());
        let shown = shown.chain(others.iter().map(|one| one.clone().into_owned()));
        let (pinned, chain): (Vec<_>, Vec<_>) =
            shown.partition(|one| Some(Hash::of(one)) == self.authority);
        self.presented
            .get_or_init(|| chain.iter().filter_map(|one| CertificateFacts::of(one)).collect());
        let names = Names { cert: String::new(), key: String::new(), ca: String::new() };
        let now = Timestamp(now.as_secs().saturating_mul(1000));
        let is_agent = Identity::of(leaf).is_ok_and(|identity| identity.kind == ActorKind::Agent);
        let is_first = chain.first().is_some_and(|first| first.as_ref() == leaf.as_ref());
        let is_signed = || !pinned.is_empty() && check_signer(&chain, &pinned, &names, now).is_ok();
        match is_agent && is_first && is_signed() {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let known = provider().signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, &known)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let known = provider().signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, &known)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

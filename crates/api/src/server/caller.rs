//! Who asks, and whether they may ask once more: decided before any service sees the request.
//!
//! With TLS, the actor is the client's certificate. One of another cluster's authority is refused, and so are a revoked one and
//! that of an agent that was removed. One that is no member yet may ask to be let in, with its own certificate. In clear text, which is served on
//! loopback alone, the client names itself.
//!
//! A bearer token takes precedence over both. An in-process request has a token, or names its signed-in user.
//!
//! A present member that passes a request on to a region group says whose it is. Nobody else is believed.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use holdfast_state::log::command::RefusalCause;
use holdfast_state::resources::revision::Note;
use holdfast_state::{Actor, ActorKind};
use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::metadata::{
    ACTOR_METADATA, GROUPS_NOTE_METADATA, INTENT_METADATA, LOGIN_TIME_METADATA, NOTE_METADATA,
    VALIDATED_METADATA,
};
use holdfast_wire::pb::v1::{self as pb, ChangeNote};
use holdfast_wire::tls::{Identity, ServerTls};
use prost::Message as _;
use tonic::codegen::http::HeaderMap;
use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue};
use tonic::service::Interceptor;
use tonic::{Code, Request, Status};

use crate::access::emergency::EmergencyReceipt;
use crate::audit::attester::Attester;
use crate::resources::dry_run::{DedicatedThreadMarker, SessionRef};
use crate::server::bearer::{AUTHORIZATION, BearerAuth, INVALID_TOKEN};
use crate::server::client_certificate::ClientCertificate;
use crate::server::connections::Origin;
use crate::server::rate_limit::Limiter;
use crate::server::refusal::Refusal;

/// The metadata in which a member says whose request it passes on: an `Actor`.
pub(crate) const CALLER_METADATA: &str = "holdfast-caller-bin";
/// The metadata in which a client says how long it waits.
pub(crate) const TIMEOUT_METADATA: &str = "grpc-timeout";

/// The name of clients in clear text that give none.
const ANONYMOUS: &str = "anonymous";
/// The longest name that a client can give itself.
const MAX_ACTOR: usize = 64;
/// How long a request may take when the client does not say.
const PATIENCE: Duration = Duration::from_secs(10);
/// What is kept of the client's own limit for the way back, so that it hears why rather than nothing.
const RETURN_SHARE: u32 = 10;

/// Who asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) actor: Actor,
    pub(crate) client: Client,
    /// The limit on what the caller reads, which the access layer sets.
    pub(crate) scope: Option<holdfast_state::access::rbac::ReadScope>,
    /// Expiry of the caller's ID token, if it sent one.
    pub(crate) expires_at: Option<Timestamp>,
    /// When the caller's ID token was issued, if it sent one.
    pub(crate) issued_at: Option<Timestamp>,
    /// What the caller's ID token says about groups, if it sent one.
    pub(crate) groups_note: Option<Arc<str>>,
}

impl Caller {
    /// Creates a caller that shares its limits with all other credentials of its identity.
    pub(crate) fn new(actor: Actor) -> Self {
        let (kind, name) = (actor.kind, actor.name.clone());
        let client = Identity { kind, name, groups: Vec::new(), cluster: None }.to_string();
        Self::with_client(actor, client.as_str().into())
    }

    fn with_client(actor: Actor, client: Client) -> Self {
        Self { actor, client, scope: None, expires_at: None, issued_at: None, groups_note: None }
    }

    /// Adds the groups of the ID token to the problem of a user whom no binding names.
    pub(crate) fn with_groups_note(&self, problem: String) -> String {
        match &self.groups_note {
            Some(note) => format!("{problem} ({note})"),
            None => problem,
        }
    }

    /// Returns `true` if the caller was authenticated by a bearer token.
    pub(crate) fn has_token(&self) -> bool {
        self.actor.token.is_some() || self.expires_at.is_some()
    }
}

/// Whose share it is that a request takes: whom the certificate names, or where a request in clear text comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client(Arc<str>);

impl From<&str> for Client {
    fn from(name: &str) -> Self {
        Self(name.into())
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A request with who asks and how long they wait.
#[derive(Debug)]
pub(crate) struct Call<T> {
    pub(crate) caller: Caller,
    pub(crate) within: Duration,
    /// What they say of the change that they ask for.
    pub(crate) note: Note,
    /// Hash of [`INTENT_METADATA`].
    pub(crate) intent: Option<Hash>,
    pub(crate) receipt: EmergencyReceipt,
    /// The dry-run session that takes the change instead of the group.
    pub(crate) session: Option<SessionRef>,
    /// The value of [`VALIDATED_METADATA`].
    pub(crate) validated_mark: Option<AsciiMetadataValue>,
    pub(crate) body: T,
}

impl<T> Call<T> {
    /// Takes a request apart. Errors: it did not pass the gate.
    pub(crate) fn of(mut request: Request<T>) -> Result<Self, Status> {
        let within = patience(&request);
        let caller = request.extensions_mut().remove::<Caller>().ok_or_else(|| {
            Refusal::new(
                Code::Internal,
                "INTERNAL",
                "internal error: the request was not authenticated",
                "report it with the version that `holdfast --version` prints",
            )
        })?;
        let note = note_of(&request)?;
        let intent = request
            .metadata()
            .get_bin(INTENT_METADATA)
            .map(|value| Hash::of(value.as_encoded_bytes()));
        let receipt = request.extensions().get::<EmergencyReceipt>().cloned().unwrap_or_default();
        let mut session = SessionRef::read(request.metadata())?;
        if let Some(session) = &mut session {
            session.may_block = request.extensions().get::<DedicatedThreadMarker>().is_some();
        }
        let validated_mark = request.metadata().get(VALIDATED_METADATA).cloned();
        let body = request.into_inner();
        Ok(Self { caller, within, note, intent, receipt, session, validated_mark, body })
    }
}

/// Errors: the note cannot be read.
fn note_of<T>(request: &Request<T>) -> Result<Note, Refusal> {
    let Some(value) = request.metadata().get_bin(NOTE_METADATA) else { return Ok(Note::default()) };
    let unusable = |why: String| Refusal::field(NOTE_METADATA, why);
    let bytes = value.to_bytes().map_err(|error| unusable(error.to_string()))?;
    let proto = ChangeNote::decode(bytes).map_err(|error| unusable(error.to_string()))?;
    Note::from_proto(proto).map_err(|error| unusable(error.to_string()))
}

/// Identifies callers and holds them to their rate.
#[derive(Clone)]
pub(crate) struct CallerAdmission {
    /// The cluster whose certificates are taken; `None` in clear text.
    pub(crate) cluster: Option<String>,
    /// Whether a certificate without our URI stands for the person of its common name.
    pub(crate) common_names: bool,
    /// Knows the revoked certificates.
    pub(crate) tls: Option<ServerTls>,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) auth: BearerAuth,
    /// Records whom the gate refuses for their certificate or token.
    pub(crate) attester: Attester,
}

impl Interceptor for CallerAdmission {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let origin = request.extensions().get::<Origin>().cloned();
        let origin = origin.expect("the server gives each request its origin");
        // Except in clear text, `identify` refuses anyone but an agent who names a caller.
        if matches!(origin, Origin::Plain(_)) || !request.metadata().contains_key(CALLER_METADATA) {
            request.metadata_mut().remove(VALIDATED_METADATA);
        }
        let identified =
            self.identify(&mut request, &origin).map_err(|it| recorded(&self.attester, it));
        if let Origin::Uncertified(connection) = &origin {
            // A client that is told to retry has not failed; the deadline still limits it.
            if !identified.as_ref().is_err_and(|status| status.code() == Code::Unavailable) {
                connection.note(matches!(identified, Ok(Some(_))));
            }
            request.extensions_mut().insert(connection.deadline.clone());
        }
        let caller = identified?.ok_or_else(|| self.auth.challenge())?;
        self.limiter.admit(&caller.actor).map_err(|wait| {
            Refusal::new(
                Code::ResourceExhausted,
                "RATE_LIMITED",
                format!("{} has exceeded the rate limit for one client", caller.actor.name),
                format!("retry in {} ms", wait.as_millis().max(1)),
            )
            .after(wait)
        })?;
        request.extensions_mut().insert(caller);
        Ok(request)
    }
}

impl CallerAdmission {
    /// Returns the caller; `None` if the request has no credential. Errors: it has an invalid one.
    fn identify(
        &self,
        request: &mut Request<()>,
        origin: &Origin,
    ) -> Result<Option<Caller>, Refusal> {
        if let Origin::Certified(certificate) = origin {
            self.check_revocation(certificate)?;
        }
        // Removed, so that it is not forwarded to another region.
        if let Some(header) = request.metadata_mut().remove(AUTHORIZATION) {
            let mut caller = self.auth.caller(header.as_encoded_bytes())?;
            // The claim is not verified, so it can only make a token older.
            if let Some(time) = login_time(request) {
                caller.issued_at = caller.issued_at.map(|issued_at| issued_at.min(time));
                self.auth.check_revocation(&caller)?;
            }
            return self.passed_on(request, caller).map(Some);
        }
        match (origin, &self.cluster) {
            (Origin::Certified(certificate), Some(cluster)) => {
                let caller = certificate.caller(cluster, self.common_names)?;
                self.check_member(&caller.actor)?;
                self.passed_on(request, caller).map(Some)
            }
            (Origin::Plain(client), _) => self_named(request, client).map(Some),
            (Origin::InProcess, _) => {
                // Removed, or routing would take the request for one that was forwarded already.
                let named = request.metadata_mut().remove_bin(CALLER_METADATA);
                let note = request.metadata_mut().remove_bin(GROUPS_NOTE_METADATA);
                let note = note.and_then(|value| value.to_bytes().ok());
                let groups_note = note.map(|text| Arc::<str>::from(String::from_utf8_lossy(&text)));
                let actor = named.map(|value| named_actor(&value)).transpose()?;
                Ok(actor.map(|actor| Caller { groups_note, ..Caller::new(actor) }))
            }
            _ => Ok(None),
        }
    }

    /// Errors: the certificate is revoked.
    fn check_revocation(&self, certificate: &ClientCertificate) -> Result<(), Refusal> {
        let (Some(tls), Some(facts)) = (&self.tls, &certificate.facts) else { return Ok(()) };
        if !tls.is_certificate_revoked(facts) {
            return Ok(());
        }
        Err(Refusal::new(
            Code::Unauthenticated,
            "CERTIFICATE_REVOKED",
            format!("certificate {} of {} is revoked", facts.serial, facts.holder),
            "ask an admin for a new one, which `holdfast ca renew NAME --new-key` issues",
        ))
    }

    /// Whose request it is that `sender` sends. Errors: it names another, and is no present member.
    fn passed_on(&self, request: &Request<()>, sender: Caller) -> Result<Caller, Refusal> {
        let Some(told) = request.metadata().get_bin(CALLER_METADATA) else { return Ok(sender) };
        let members = self.auth.agreement.overview().members;
        let is_member = sender.actor.kind == ActorKind::Agent
            && members.iter().any(|member| member.name == sender.actor.name);
        if !is_member {
            return Err(Refusal::new(
                Code::PermissionDenied,
                "NOT_A_MEMBER",
                format!("{} is not a member, and cannot act for another caller", sender.client),
                format!("omit the metadata {CALLER_METADATA}"),
            ));
        }
        let actor = named_actor(told)?;
        self.check_member(&actor)?;
        Ok(Caller::new(actor))
    }

    /// Errors: the certificate is of an agent that was a member.
    fn check_member(&self, actor: &Actor) -> Result<(), Refusal> {
        if actor.kind != ActorKind::Agent {
            return Ok(());
        }
        let overview = self.auth.agreement.overview();
        let is_member = overview.members.iter().any(|member| member.name == actor.name);
        if is_member || !overview.former.contains(&actor.name) {
            return Ok(());
        }
        Err(Refusal::new(
            Code::Unauthenticated,
            "NO_IDENTITY",
            format!(
                "the certificate belongs to agent {}, which was removed from this cluster",
                actor.name
            ),
            "use a user certificate from `holdfast ca issue user NAME`",
        )
        .with_cause(RefusalCause::RemovedAgent))
    }
}

/// Has the group record a refusal of credentials, and returns its status.
pub(crate) fn recorded(attester: &Attester, refusal: Refusal) -> Status {
    let (reason, status) = (refusal.reason(), Status::from(refusal));
    if reason == INVALID_TOKEN {
        // One text, because anyone can vary the others, and each text is recorded.
        attester.turned_away("a request has an invalid bearer token");
    } else if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) {
        attester.turned_away(status.message());
    }
    status
}

fn login_time(request: &Request<()>) -> Option<Timestamp> {
    request.metadata().get(LOGIN_TIME_METADATA)?.to_str().ok()?.parse().ok().map(Timestamp)
}

/// Reads [`CALLER_METADATA`].
fn named_actor(value: &BinaryMetadataValue) -> Result<Actor, Refusal> {
    let actor = value.to_bytes().ok().and_then(|bytes| pb::Actor::decode(bytes).ok());
    let actor = actor.and_then(|actor| Actor::from_proto(actor).ok());
    let actor = actor.filter(|actor| actor.kind != ActorKind::System);
    actor.ok_or_else(|| Refusal::field(CALLER_METADATA, "it does not identify a caller"))
}

fn self_named(request: &Request<()>, client: &Client) -> Result<Caller, Refusal> {
    let name = match request.metadata().get(ACTOR_METADATA) {
        None => ANONYMOUS,
        Some(value) => value
            .to_str()
            .ok()
            .filter(|name| !name.is_empty() && name.len() <= MAX_ACTOR)
            .ok_or_else(|| Refusal::field(ACTOR_METADATA, "it must be 1 to 64 ASCII characters"))?,
    };
    Ok(Caller::with_client(Actor::new(ActorKind::Person, name), client.clone()))
}

/// How long the request may take: nearly as long as the client waits.
fn patience<T>(request: &Request<T>) -> Duration {
    share_of(request.metadata().get(TIMEOUT_METADATA).and_then(|value| value.to_str().ok()))
}

/// The same, of a request with these headers.
pub(crate) fn patience_in(headers: &HeaderMap) -> Duration {
    share_of(headers.get(TIMEOUT_METADATA).and_then(|value| value.to_str().ok()))
}

fn share_of(given: Option<&str>) -> Duration {
    match given.and_then(parse_timeout) {
        Some(limit) => limit - limit / RETURN_SHARE,
        None => PATIENCE,
    }
}

/// Reads a gRPC timeout: up to eight digits and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        for (text, expected) in [
            ("5S", Some(Duration::from_secs(5))),
            ("250m", Some(Duration::from_millis(250))),
            ("1H", Some(Duration::from_secs(3600))),
            ("999999999S", None),
            ("S", None),
            ("", None),
            ("5x", None),
            ("5ü", None),
        ] {
            assert_eq!(parse_timeout(text), expected, "{text:?}");
        }
    }
}

//! Asks the cluster: one member after the other until one answers, with one request number for all of them.
//!
//! When a member is slow, the next one is asked beside it, and the first answer counts.
//!
//! A member that cannot be reached, gives no answer in time or says that it is unavailable is passed over; any other
//! answer is final. Once a member may have done what was asked, a busy one is passed over too. Because every change carries
//! its request number, asking a second member cannot do it twice. When no member answered, the failure names each of them
//! with what it said.
//!
//! What [`Client::call`] does not do: wait and go round again. A quorum that is missing is told at once. [`Client::settle`]
//! does, for changes: as long as it is not known whether one was made, and where the cluster has answered this command before.

mod addresses;
mod identity;
mod in_process;
pub(crate) mod member;
mod target_group;
mod waiting;

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::error::Error as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use holdfast_types::hash::Hash;
use holdfast_types::time::millis;
use holdfast_types::{RequestId, Timestamp};
use holdfast_wire::pb::metadata::{INTENT_METADATA, NOTE_METADATA};
use holdfast_wire::pb::v1::ChangeNote;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, ConnectError, Request, Response, Status};
use tonic_types::StatusExt as _;

pub use self::member::Member;
use self::target_group::GroupTarget;
use crate::connection::{Connection, Security};
use crate::exit::Exit;
use crate::failure::{Failure, Tried, problem_of};
use crate::roster::SharedRoster;
use crate::transport_text::Symptom;

/// The least time that one member gets, however many are left.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a member is waited for before the next one is asked as well.
const HEAD_START: Duration = Duration::from_millis(300);
/// How many members are asked at the same time, at the most.
const MAX_CONCURRENT_ATTEMPTS: usize = 2;
/// How the problem of a member that gave no answer begins.
const NO_RESPONSE_PREFIX: &str = "no response within";
/// Why a member does not answer that is asked in clear text.
const EXPECTS_TLS: &str = "it speaks TLS";
/// How long a member may take to show that it speaks TLS.
const TLS_DETECTION_TIMEOUT: Duration = Duration::from_millis(300);
/// The reason of a member that does not know whether a change was made.
const OUTCOME_UNKNOWN: &str = "OUTCOME_UNKNOWN";
/// The reasons of refusals that have the code of a busy member's, and are final.
const LIMIT_REFUSAL_REASONS: [&str; 2] = ["LIMIT_REACHED", "QUOTA_EXCEEDED"];
/// The header that carries the number of a request that only reads.
const REQUEST_HEADER: &str = "x-request-id";

/// Sends one message, and resolves to the value of the response.
///
/// In `rpc!(client.call("list zones"), registry.list_zones(message))`, `call` is the method of
/// [`Client`] that decides about retries, and `registry` is a constructor in `stubs`. Each attempt
/// sends a clone of the message.
///
/// In `rpc!(read(client, "list zones", stale), registry.list_zones(message))`, `read` is a function
/// of `stale_reads`, which chooses the message's `consistency` for each attempt.
#[macro_export]
macro_rules! rpc {
    ($client:ident.$call:ident($what:expr), $stub:ident.$method:ident($message:expr)) => {
        $crate::value_of($client.$call($what, async |channel| {
            $crate::stubs::$stub(channel).$method($client.request($message.clone())).await
        }))
    };
    ($read:ident($client:ident, $what:expr, $stale:expr), $stub:ident.$method:ident($message:ident)) => {
        $crate::stale_reads::$read(&$client, $what, $stale, async |channel, consistency| {
            let mut message = $message.clone();
            message.consistency = consistency;
            $crate::stubs::$stub(channel).$method($client.request(message)).await
        })
    };
}

/// Discards the date of a response. An `async fn` would double the size of the future.
pub fn value_of<T>(
    call: impl Future<Output = Result<Answer<T>, Failure>>,
) -> impl Future<Output = Result<T, Failure>> {
    call.map(|answer| answer.map(|answer| answer.value))
}

/// How old the data is that no quorum confirmed; empty where one did.
pub type AsOf = Arc<OnceLock<serde_json::Value>>;

/// A client of the API.
#[derive(Debug)]
pub struct Client {
    connection: Connection,
    roster: Arc<SharedRoster>,
    /// The connections, by address.
    pool: Arc<Mutex<BTreeMap<String, Member>>>,
    /// Whether it is the refresher's, which prints nothing and refreshes no login.
    is_background: bool,
    /// The member that answered last; shared with the clients over the same connections, like the next.
    preferred: Arc<Mutex<Option<String>>>,
    /// Whether any did.
    answered: Arc<AtomicBool>,
    /// How long the attempt under way may take, in milliseconds.
    attempt_ms: AtomicU64,
    request_id: RequestId,
    deadline: Mutex<Instant>,
    timeout: Duration,
    /// How long one member may take at the most.
    patience: Duration,
    /// Whether the user said how long it may take.
    has_explicit_timeout: bool,
    /// How old the answers are, where no quorum confirms them.
    as_of: AsOf,
    /// Whether its reads fail without a quorum, instead of returning stale data.
    requires_quorum: bool,
    /// What is said of each change.
    note: Option<ChangeNote>,
    intent: Option<Hash>,
    aim: GroupTarget,
}

/// An answer, and when it was given.
#[derive(Debug)]
pub struct Answer<T> {
    /// The answer.
    pub value: T,
    /// The member's wall clock when it answered, to the second, where it says.
    pub date: Option<Timestamp>,
}

impl Client {
    /// A client that may take `timeout` in all. Errors: an address or a certificate is not usable.
    pub fn new(
        connection: Connection,
        request_id: RequestId,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let connect =
            |address: &String| Ok((address.clone(), Member::new(address, &connection.security)?));
        let pool = connection.members.iter().map(connect).collect::<Result<_, Failure>>()?;
        let deadline = Mutex::new(Instant::now() + timeout);
        let attempt_ms = AtomicU64::new(millis(timeout));
        Ok(Self {
            connection,
            roster: Arc::default(),
            pool: Arc::new(Mutex::new(pool)),
            is_background: false,
            preferred: Arc::default(),
            answered: Arc::default(),
            attempt_ms,
            request_id,
            deadline,
            timeout,
            patience: Duration::MAX,
            has_explicit_timeout: false,
            as_of: AsOf::default(),
            requires_quorum: false,
            note: None,
            intent: None,
            aim: GroupTarget::default(),
        })
    }

    /// Says this of each change.
    #[must_use]
    pub fn noting(self, note: ChangeNote) -> Self {
        let emergency = self.note.as_ref().map(|own| own.emergency.clone()).unwrap_or_default();
        Self { note: Some(ChangeNote { emergency, ..note }), ..self }
    }

    /// Skips the approval of each change for this reason, if there is one.
    #[must_use]
    pub fn in_emergency(mut self, reason: Option<String>) -> Self {
        if let Some(reason) = reason {
            self.note.get_or_insert_default().emergency = reason;
        }
        self
    }

    /// Binds the request id to this hash instead of the request's content.
    #[must_use]
    pub fn with_intent(self, intent: Option<Hash>) -> Self {
        Self { intent, ..self }
    }

    /// Gives its requests this number.
    #[must_use]
    pub fn numbered(self, request_id: RequestId) -> Self {
        Self { request_id, ..self }
    }

    /// A client of another member alone, with time of its own: at most `limit` and the leeway.
    pub fn only(&self, member: &str, limit: Duration) -> Result<Self, Failure> {
        let client = Self::new(self.connection.only(member)?, self.request_id, self.within(limit))?;
        Ok(Self { aim: self.aim.clone(), note: self.note.clone(), ..client })
    }

    /// A fixed time limit with the leeway, as far as `--timeout` allows.
    pub fn within(&self, limit: Duration) -> Duration {
        self.timeout.min(limit.saturating_add(self.leeway()))
    }

    /// A client of those members alone for which `stays` holds, with time of its own.
    pub fn among(&self, stays: impl Fn(&str) -> bool) -> Result<Self, Failure> {
        let client = Self::new(self.connection.retain(&stays), self.request_id, self.timeout)?;
        let mut roster = self.roster.lock().clone();
        roster.discovered.retain(|address| stays(address));
        *client.roster.lock() = roster;
        let as_of = self.as_of.clone();
        let aim = self.aim.clone();
        let note = self.note.clone();
        Ok(Self {
            has_explicit_timeout: self.has_explicit_timeout,
            as_of,
            requires_quorum: self.requires_quorum,
            aim,
            note,
            intent: self.intent,
            ..client
        })
    }

    /// A client over the same connections, with time of its own: for calls that are under way at once.
    pub fn apart(&self) -> Self {
        Self {
            connection: self.connection.clone(),
            roster: Arc::clone(&self.roster),
            pool: Arc::clone(&self.pool),
            is_background: self.is_background,
            preferred: Arc::clone(&self.preferred),
            answered: Arc::clone(&self.answered),
            attempt_ms: AtomicU64::new(millis(self.timeout)),
            request_id: self.request_id,
            deadline: Mutex::new(Instant::now() + self.timeout),
            timeout: self.timeout,
            patience: self.patience,
            has_explicit_timeout: self.has_explicit_timeout,
            as_of: self.as_of.clone(),
            requires_quorum: self.requires_quorum,
            note: self.note.clone(),
            intent: self.intent,
            aim: self.aim.clone(),
        }
    }

    /// Gives every call at least this long, for what takes long by its nature; not where the user said how long.
    pub fn allow(&mut self, timeout: Duration) {
        if !self.has_explicit_timeout {
            self.timeout = self.timeout.max(timeout);
        }
        self.renew();
    }

    /// Never takes longer than it may now.
    #[must_use]
    pub fn limited(self) -> Self {
        Self { has_explicit_timeout: true, ..self }
    }

    /// Whether its timeout was chosen, so that no default replaces it.
    pub fn has_explicit_timeout(&self) -> bool {
        self.has_explicit_timeout
    }

    /// How long a call may take.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Gives the next call the whole time again: for commands that make many.
    pub fn renew(&mut self) {
        self.begin_again();
    }

    /// The same, for whoever only borrows it.
    pub fn begin_again(&self) {
        *self.deadline.lock() = Instant::now() + self.timeout;
    }

    /// Waits no longer than this for one member from now on.
    pub fn hurry(&mut self, patience: Duration) {
        self.patience = patience.max(MIN_ATTEMPT_TIMEOUT);
    }

    /// How long one member may take. In a hurry, far agents still have their leeway.
    pub fn patience(&self) -> Duration {
        self.timeout.min(self.patience.max(self.leeway()))
    }

    /// Says there how old its answers are.
    #[must_use]
    pub fn with_as_of(self, as_of: AsOf) -> Self {
        Self { as_of, ..self }
    }

    /// How old the answers are, once one was not confirmed by a quorum.
    pub fn as_of(&self) -> &AsOf {
        &self.as_of
    }

    /// Makes reads fail without a quorum. Use it if a change depends on what is read.
    #[must_use]
    pub fn requiring_quorum(self) -> Self {
        Self { requires_quorum: true, ..self }
    }

    pub(crate) fn requires_quorum(&self) -> bool {
        self.requires_quorum
    }

    /// The connection it uses.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The number of the request, as text.
    pub fn request_id(&self) -> String {
        self.request_id.to_string()
    }

    /// The number of the n-th part of a request that is made of several; part 0 has the request's own.
    pub fn request_id_of_part(&self, part: usize) -> String {
        if part == 0 {
            return self.request_id();
        }
        // Hashed, because ids that people choose are often consecutive.
        let hash = Hash::of(format!("{}/{part}", self.request_id).as_bytes());
        RequestId(u128::from_be_bytes(std::array::from_fn(|place| hash.0[place]))).to_string()
    }

    /// A request with its number, and with the time that it may take: the member then answers before that is over.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().clone_from(&self.aim.metadata);
        let number = self.request_id().parse().expect("a UUID is ASCII");
        request.metadata_mut().insert(REQUEST_HEADER, number);
        self.identify(request.metadata_mut());
        if let Some(note) = &self.note {
            let note = MetadataValue::from_bytes(&note.encode_to_vec());
            request.metadata_mut().insert_bin(NOTE_METADATA, note);
        }
        if let Some(intent) = &self.intent {
            request
                .metadata_mut()
                .insert_bin(INTENT_METADATA, MetadataValue::from_bytes(&intent.0));
        }
        request.set_timeout(Duration::from_millis(self.attempt_ms.load(Ordering::Relaxed)));
        request
    }

    /// Asks until a member answers. `what` completes "cannot …". Errors: what the member refused, or that none answered.
    pub async fn call<T>(
        &self,
        what: impl AsRef<str>,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> Result<Answer<T>, Failure> {
        self.ask_each(what.as_ref(), attempt, false).await
    }

    /// As [`Client::call`], for what does no harm twice: a busy member is passed over as well.
    pub async fn call_idempotent<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> Result<Answer<T>, Failure> {
        self.ask_each(what, attempt, true).await
    }

    /// Hides the type of a call from [`Client::ask_in_turn`], so that it is compiled once, and not for each call.
    async fn ask_each<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
        was_open: bool,
    ) -> Result<Answer<T>, Failure> {
        let kept = Cell::new(None);
        let attempt = &attempt;
        let keep = |value| kept.set(Some(value));
        let untyped = |channel| {
            async move { attempt(channel).await.map(|said| said.map(keep)) }.boxed_local()
        };
        let Answer { value: (), date } = self.ask_signed_in(what, &untyped, was_open).await?;
        Ok(Answer { value: kept.take().expect("the first answer ends the asking"), date })
    }

    /// Asks each member once: the next one when one has failed, or beside it when it is slow. `was_open`: a member may have
    /// done it before without an answer.
    async fn ask_in_turn<'a>(
        &self,
        addresses: Vec<String>,
        what: &str,
        attempt: &dyn Fn(Channel) -> Attempt<'a>,
        was_open: bool,
        on_pass_over: &dyn Fn(String),
    ) -> Result<Answer<()>, Failure> {
        let mut passed = FailedAttempts::default();
        let mut untried = VecDeque::from(addresses);
        let mut asked = FuturesUnordered::new();
        loop {
            if self.remaining().is_zero() && !passed.tried.is_empty() {
                untried.retain(|address| self.is_configured_address(address));
            }
            if asked.len() < MAX_CONCURRENT_ATTEMPTS
                && let Some(address) = untried.pop_front()
            {
                let limit =
                    self.attempt_limit(self.count_agents_sharing_deadline(&address, &untried));
                asked.push(self.ask_one(self.member(&address)?, limit, attempt));
            }
            let may_begin = !untried.is_empty() && asked.len() < MAX_CONCURRENT_ATTEMPTS;
            let alone_for = if may_begin { HEAD_START } else { Duration::MAX };
            let Ok(next) = tokio::time::timeout(alone_for, asked.next()).await else { continue };
            let Some(AttemptResult { address, limit, said, speaks_tls }) = next else {
                return Err(self.unanswered(what, passed));
            };
            let status = match said {
                Some(Ok(response)) => {
                    self.prefer(&address);
                    if !self.is_background {
                        self.roster.record_accepted_request();
                    }
                    self.answered.store(true, Ordering::Relaxed);
                    return Ok(Answer::of(response));
                }
                Some(Err(status)) => Some(status),
                None => None,
            };
            // A busy member says nothing of what another one may have done, or is doing.
            let is_open = was_open || passed.is_open || !asked.is_empty();
            let is_final =
                |said: &&Status| !(should_try_next_member(said) || is_open && is_busy(said));
            if let Some(status) = status.as_ref().filter(is_final) {
                let failure = Failure::refused(what, status).request(self.request_id);
                let failure = self.with_other_groups(failure);
                return Err(failure.tried(passed.tried));
            }
            passed.add(&address, status, limit, speaks_tls);
            on_pass_over(address);
        }
    }

    /// Asks one member, for at most `limit`.
    async fn ask_one<'a>(
        &self,
        member: Member,
        limit: Duration,
        attempt: &dyn Fn(Channel) -> Attempt<'a>,
    ) -> AttemptResult {
        self.attempt_ms.store(millis(limit), Ordering::Relaxed);
        let channel = member.channel(&self.connection.security);
        let asking = async {
            self.verify_cluster_identity(&member).await?;
            self.check_group(channel.clone()).await?;
            attempt(channel).await
        };
        let said = tokio::time::timeout(limit, asking).await.ok();
        match &said {
            Some(Ok(response)) => {
                self.remember_responding_agent(&member.address, response.metadata())
            }
            Some(Err(status)) => self.remember_responding_agent(&member.address, status.metadata()),
            None => {}
        }
        let speaks_tls = match &said {
            Some(Ok(_)) => false,
            Some(Err(status)) => self.needs_tls(&member.address, Some(status)).await,
            None => self.needs_tls(&member.address, None).await,
        };
        AttemptResult { address: member.address, limit, said, speaks_tls }
    }

    /// Whether a member gave no answer because it speaks TLS, and is asked in clear text.
    async fn needs_tls(&self, member: &str, status: Option<&Status>) -> bool {
        let is_lost =
            status.is_none_or(|status| status.source().is_some() && may_have_acted(status));
        let in_clear = matches!(self.connection.security, Security::Plaintext);
        is_lost && in_clear && !self.is_in_process() && expects_tls(member).await
    }

    /// Whether any member has answered this client.
    pub fn was_answered(&self) -> bool {
        self.answered.load(Ordering::Relaxed)
    }

    pub fn remaining(&self) -> Duration {
        let deadline = *self.deadline.lock();
        deadline.saturating_duration_since(Instant::now())
    }

    /// An even share of the time that is left, as far as patience goes. Far agents get more.
    fn attempt_limit(&self, left: usize) -> Duration {
        let share = u32::try_from(left).unwrap_or(u32::MAX).max(1);
        let remaining = self.remaining();
        let limit = (remaining / share + 2 * self.leeway()).min(remaining);
        limit.min(self.patience()).max(MIN_ATTEMPT_TIMEOUT)
    }

    fn unanswered(&self, what: &str, passed: FailedAttempts) -> Failure {
        let failure = match &passed.telling {
            Some(status) => {
                let failure = Failure::refused(what, status);
                if failure.reason() == Some(OUTCOME_UNKNOWN) {
                    failure.instead(self.unknown_outcome_advice())
                } else {
                    failure
                }
            }
            None => {
                let next = self.next_when_unanswered(&passed);
                Failure::new(Exit::Unavailable, format!("cannot {what}: no member responded"))
                    .next(next)
            }
        };
        failure.request(self.request_id).tried(passed.tried).open(passed.is_open)
    }

    /// Returns the next step after a change whose outcome is unknown.
    pub fn unknown_outcome_advice(&self) -> String {
        format!(
            "retry the command with --request-id {}, so that it is applied only once",
            self.request_id
        )
    }

    fn next_when_unanswered(&self, passed: &FailedAttempts) -> String {
        let tried = &passed.tried;
        let is_silent = |one: &Tried| Symptom::Timeout.appears_in(&one.problem);
        // A timeout names the step that it interrupted, which is not its cause.
        let any = |symptom: Symptom| {
            tried.iter().any(|one| !is_silent(one) && symptom.appears_in(&one.problem))
        };
        let next = match &self.connection.security {
            Security::Mutual(_) if any(Symptom::ExpiredCertificate) => {
                "the agents' certificates have expired: issue new ones with holdfast ca renew \
                 --all, and copy them over the old ones"
            }
            Security::Mutual(_) if any(Symptom::FailedHandshake) => {
                "check that --ca, --cert and --key belong to this cluster's CA"
            }
            Security::Bearer(_) if any(Symptom::FailedHandshake) => {
                "check that --ca is this cluster's CA; older agents accept only client certificates"
            }
            Security::Plaintext if passed.expects_tls || any(Symptom::BrokenConnection) => {
                "the member may expect TLS: use --ca, --cert and --key instead of --plaintext"
            }
            _ if passed.timed_out || tried.iter().any(is_silent) => {
                let look = "check the network, and the log and open file limit of any agent that does not respond";
                return format!("{look}; for a change, {}", self.unknown_outcome_advice());
            }
            _ => {
                "use another agent with --endpoint HOST:PORT, or check that the agents are running \
                 and listening there: systemctl status holdfast"
            }
        };
        next.to_owned()
    }
}

/// A call of one member that is under way. Its caller keeps the value of the answer.
type Attempt<'a> = LocalBoxFuture<'a, Result<Response<()>, Status>>;

/// What came of asking one member.
struct AttemptResult {
    address: String,
    /// How long it had.
    limit: Duration,
    /// Its answer; none where it was silent.
    said: Option<Result<Response<()>, Status>>,
    /// Whether it speaks TLS and was asked in clear text.
    speaks_tls: bool,
}

/// The members that were passed over.
#[derive(Debug, Default)]
struct FailedAttempts {
    tried: Vec<Tried>,
    /// What one of them said of itself.
    telling: Option<Status>,
    /// Whether one of them may have done what was asked, without an answer.
    is_open: bool,
    /// Whether one of them did not respond in time.
    timed_out: bool,
    /// Whether one of them uses TLS and was called in plain text.
    expects_tls: bool,
}

impl FailedAttempts {
    /// `status`: what it said; it was silent where there is none.
    fn add(&mut self, member: &str, status: Option<Status>, limit: Duration, is_tls: bool) {
        let problem = match &status {
            _ if is_tls => EXPECTS_TLS.to_owned(),
            // The transport keeps the same limit, and says so when it is the first to notice.
            Some(status) if status.code() != Code::Cancelled => problem_of(status),
            _ => {
                self.timed_out = true;
                no_response_message(limit)
            }
        };
        self.expects_tls |= is_tls;
        self.tried.push(Tried { member: member.to_owned(), problem });
        let has_acted = status.as_ref().is_none_or(may_have_acted);
        self.is_open |= has_acted && !is_tls;
        // What may have been done is told before what was not.
        let is_news = has_acted || !self.telling.as_ref().is_some_and(may_have_acted);
        let tells = |status: &Status| {
            status.source().is_none() && status.code() == Code::Unavailable && is_news
        };
        self.telling = status.filter(tells).or(self.telling.take());
    }
}

impl<T> Answer<T> {
    fn of(response: Response<T>) -> Self {
        let date = response
            .metadata()
            .get("date")
            .and_then(|date| date.to_str().ok())
            .and_then(parse_date);
        Self { value: response.into_inner(), date }
    }
}

/// Whether a TLS alert answers what HTTP/2 begins with. The transport takes that for a lost connection, and tries on.
async fn expects_tls(address: &str) -> bool {
    let look = async {
        let mut stream = tokio::net::TcpStream::connect(address).await.ok()?;
        stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.ok()?;
        stream.read_u8().await.ok()
    };
    // The type of the record (RFC 8446, 5.1).
    tokio::time::timeout(TLS_DETECTION_TIMEOUT, look).await == Ok(Some(21))
}

/// The moment of an HTTP date (RFC 9110, 5.6.7).
fn parse_date(text: &str) -> Option<Timestamp> {
    let zoned = jiff::fmt::rfc2822::parse(text).ok()?;
    u64::try_from(zoned.timestamp().as_millisecond()).ok().map(Timestamp)
}

fn no_response_message(limit: Duration) -> String {
    format!("{NO_RESPONSE_PREFIX} {}ms", limit.as_millis())
}

/// Whether another member may do better.
pub fn should_try_next_member(status: &Status) -> bool {
    status.source().is_some()
        || matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled)
}

/// Whether a member refuses everything for a moment, since too much is asked at once.
fn is_busy(status: &Status) -> bool {
    status.code() == Code::ResourceExhausted
        && LIMIT_REFUSAL_REASONS.iter().all(|full| problem_of(status) != *full)
}

/// Whether a member that was passed over may have done what was asked: it does not say that it has not, and was reached.
fn may_have_acted(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    match status.get_details_error_info() {
        Some(told) => told.reason == OUTCOME_UNKNOWN,
        None => !causes.any(|cause| cause.is::<ConnectError>()),
    }
}

#[cfg(test)]
mod tests;

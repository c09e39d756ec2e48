//! Answers the queries that need more than the compiled table, through hickory's `RequestHandler`.
//!
//! A handler uses one snapshot for a whole batch of queries, so one answer cannot mix two views. It
//! awaits nothing but the `ResponseHandler` it is given.
//!
//! `holdfast_failover::answer` decides the answers. Only questions about this server are decided here:
//! other classes, transfers and `_holdfast.<zone>`. Without any view the answer is SERVFAIL, so
//! that the resolver asks another agent.
//!
//! `reply_opt` writes the OPT of all replies, with the facts in [`Handler::remarks`].

mod status;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use hickory_net::runtime::Time;
use hickory_proto::op::{Header, HeaderCounts, LowerQuery, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_server::server::{Request, RequestHandler, ResponseHandler, ResponseInfo};
use hickory_server::zone_handler::MessageResponseBuilder;
use holdfast_failover::answer::{self, Answer, Code, Kind};
use holdfast_types::DnsName;
use parking_lot::Mutex;

use crate::base::class::Class;
use crate::base::limits::{HEADER, MAX_NAME, MAX_TCP};
use crate::base::metric::{Counters, QueryCounters};
use crate::base::names::is_status;
use crate::base::opt::Subnet;
use crate::base::peer::{Peer, Transport};
use crate::base::record::{Records, core_name, room_of};
use crate::reply::client::{Need, QueryOrigin};
use crate::reply::cookie::Cookies;
use crate::reply::geo::Geo;
use crate::reply::question::question_end;
use crate::reply::referral;
use crate::reply::reply_opt::{ExtendedError, Remarks};
use crate::reply::streams::{Messages, Streams};
use crate::view::publish::Published;

/// The answers in class CHAOS. A question without a configured answer gets REFUSED.
#[derive(Debug, Clone, Default)]
pub struct ChaosConfig {
    /// The answer to `version.bind` and `version.server`; at most 255 bytes.
    pub version: Option<String>,
    /// The answer to `hostname.bind` and `id.server`; at most 255 bytes.
    pub hostname: Option<String>,
}

/// The settings that all handlers of a server share.
#[derive(Debug, Clone, Default)]
pub struct ReplySettings {
    /// The answers in class CHAOS.
    pub chaos: ChaosConfig,
    /// The server's name, which is sent to clients that ask for it (RFC 5001).
    pub nsid: Option<String>,
    /// The idle time-out of connections, which is sent to clients that ask for it (RFC 7828).
    pub idle_timeout: Duration,
    /// The database of client locations.
    pub geo: Geo,
    /// Makes and checks cookies. `None` ignores cookies.
    pub cookies: Option<Cookies>,
    /// The size limit of replies over UDP to clients without a valid cookie. `None` uses the usual
    /// limit.
    pub max_reply_without_cookie: Option<u16>,
    /// Answers transfers and updates. `None` refuses them.
    pub streams: Option<Arc<dyn Streams>>,
}

/// The facts about a query that are not in the handler's message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Context {
    /// The size limit of the reply without its OPT.
    pub(crate) limit: u16,
    /// The network in the client-subnet option.
    pub(crate) subnet: Option<Subnet>,
}

impl Default for Context {
    fn default() -> Self {
        Self { limit: MAX_TCP, subnet: None }
    }
}

/// Answers queries from one snapshot of the state.
#[derive(Debug)]
pub struct Handler {
    published: Option<Arc<Published>>,
    settings: Arc<ReplySettings>,
    turns: Arc<AtomicU32>,
    context: Context,
    /// The facts about the last answer. Each responder has its own handler, so the lock is never
    /// contended.
    aside: Mutex<AnswerMetadata>,
}

/// The facts about an answer that are not in its bytes.
#[derive(Debug, Clone, Default)]
struct AnswerMetadata {
    remarks: Remarks,
    answered: Option<Answered>,
    /// See [`Decision::lasting`].
    lasting: bool,
}

/// The response code and class under which an answer is counted, and its counters.
type Answered = ((ResponseCode, Class), Arc<Counters>);

/// An answer that is not encoded yet.
struct Decision {
    metadata: Metadata,
    answers: Vec<Record>,
    authority: Vec<Record>,
    additional: Vec<Record>,
    zone: Option<DnsName>,
    /// True if every client gets the same answer while the view is served.
    lasting: bool,
    remarks: Remarks,
}

impl Decision {
    fn bare(mut metadata: Metadata, code: ResponseCode) -> Self {
        metadata.response_code = code;
        Self {
            metadata,
            answers: Vec::new(),
            authority: Vec::new(),
            additional: Vec::new(),
            zone: None,
            lasting: false,
            remarks: Remarks::default(),
        }
    }

    /// Finds the class of the answer by its records.
    fn class(&self) -> Class {
        let negative = self.authority.iter().any(|one| one.record_type() == RecordType::SOA);
        match self.metadata.response_code {
            ResponseCode::NoError if negative => Class::NoData,
            ResponseCode::NoError if !self.answers.is_empty() => Class::Positive,
            ResponseCode::NoError if !self.authority.is_empty() => Class::Referral,
            code => Class::of_bare(code),
        }
    }

    fn because(self, error: ExtendedError) -> Self {
        Self { remarks: error.into(), ..self }
    }
}

impl Handler {
    /// Makes a handler over a snapshot. `turns` counts the answers of the server or thread.
    pub fn new(
        published: Option<Arc<Published>>,
        settings: Arc<ReplySettings>,
        turns: Arc<AtomicU32>,
    ) -> Self {
        let (context, aside) = (Context::default(), Mutex::default());
        Self { published, settings, turns, context, aside }
    }

    /// Sets the context of the next query.
    pub(crate) fn prepare(&mut self, context: Context) {
        self.context = context;
        *self.aside.get_mut() = AnswerMetadata::default();
    }

    /// The facts about the last answer that its reply's OPT reports.
    pub(crate) fn remarks(&mut self) -> Remarks {
        self.aside.get_mut().remarks
    }

    /// The counters of the last answer, if every client gets the same answer from this view.
    pub(crate) fn lasting(&mut self) -> Option<Answered> {
        let aside = self.aside.get_mut();
        aside.answered.clone().filter(|_| aside.lasting)
    }

    /// The counters of the last answer, which is not counted yet.
    pub(crate) fn answered(&mut self) -> Option<Answered> {
        self.aside.get_mut().answered.take()
    }

    /// The settings of this server.
    pub(crate) fn settings(&self) -> &ReplySettings {
        &self.settings
    }

    /// The view that the answers come from.
    pub(crate) fn published(&self) -> Option<&Arc<Published>> {
        self.published.as_ref()
    }

    pub(crate) fn set_published(&mut self, published: Option<Arc<Published>>) {
        self.published = published;
    }

    /// The part that answers transfers, updates and signed messages.
    pub(crate) fn streams(&self) -> Option<Arc<dyn Streams>> {
        self.settings.streams.clone()
    }

    /// The reply of [`Streams`] to a message over a stream. `None` if the message is for this
    /// handler.
    pub(crate) fn stream(&self, message: &[u8], peer: Peer) -> Option<Messages> {
        self.settings.streams.as_ref()?.reply(message, peer, self.lane_of(message))
    }

    /// The view of the lane that has the zone of a message's question, with its keys and history.
    pub(crate) fn lane_of(&self, message: &[u8]) -> Option<&Arc<Published>> {
        let published = self.published.as_ref()?;
        match published.is_joined().then(|| question_end(message)).flatten() {
            Some(end) => published.lane_of(&message[HEADER..end - 4]),
            None => published.global(),
        }
    }

    /// Counts a reply that belongs to no zone.
    pub(crate) fn count(&self, answered: (ResponseCode, Class), transport: Transport) {
        self.counters_of(None).count(answered, transport, 1);
    }

    fn counters_of(&self, zone: Option<&DnsName>) -> &Arc<Counters> {
        let counters = match &self.published {
            Some(published) => published.counters(),
            None => &**QueryCounters::without_view(),
        };
        counters.at(zone)
    }

    /// The next turn, by which an answer chooses among records.
    ///
    /// The turn is a bijection of the counter, and not the counter itself. Clients ask in patterns
    /// (A, then AAAA), so every second question would always get the same record.
    pub(crate) fn next_turn(&self) -> u32 {
        let mut turn = self.turns.fetch_add(1, Ordering::Relaxed);
        turn = (turn ^ (turn >> 16)).wrapping_mul(0x85eb_ca6b);
        turn = (turn ^ (turn >> 13)).wrapping_mul(0xc2b2_ae35);
        turn ^ (turn >> 16)
    }

    /// The number of bytes that the reply has for records.
    ///
    /// hickory writes a name in full before it compresses it, so room for one name is left free.
    fn room(&self, request: &Request) -> usize {
        let limit = usize::from(self.context.limit).min(usize::from(MAX_TCP) - MAX_NAME);
        limit.saturating_sub(HEADER + request.queries.as_bytes().len())
    }

    /// The origin of a query from this address, with this client-subnet option.
    pub(crate) fn asker(&self, source: IpAddr, subnet: Option<Subnet>) -> QueryOrigin<'_> {
        QueryOrigin { source, subnet, geo: &self.settings.geo }
    }

    fn decide(&self, request: &Request) -> Decision {
        let mut metadata = Metadata::response_from_request(&request.metadata);
        metadata.checking_disabled = false;
        if request.metadata.op_code != OpCode::Query {
            return Decision::bare(metadata, ResponseCode::NotImp);
        }
        let [query] = request.queries.queries() else {
            return Decision::bare(metadata, ResponseCode::FormErr);
        };
        if request.edns.as_ref().is_some_and(|edns| edns.version() > 0) {
            return Decision::bare(metadata, ResponseCode::BADVERS);
        }
        match (query.query_class(), query.query_type()) {
            (DNSClass::IN, RecordType::AXFR | RecordType::IXFR) => {
                Decision::bare(metadata, ResponseCode::Refused).because(ExtendedError::Prohibited)
            }
            (DNSClass::IN, _) => self.decide_in(metadata, query, request),
            (DNSClass::CH, kind) => self.decide_chaos(metadata, query, kind),
            _ => {
                Decision::bare(metadata, ResponseCode::Refused).because(ExtendedError::NotSupported)
            }
        }
    }

    fn decide_in(&self, metadata: Metadata, query: &LowerQuery, request: &Request) -> Decision {
        let asked = core_name(query.name());
        // The question as it was sent: its name, then type and class.
        let question = request.queries.as_bytes();
        let wire = &question[..question.len().saturating_sub(4).min(MAX_NAME)];
        let lane = self.published.as_ref().and_then(|whole| whole.lane_of(wire));
        let (Some(published), Some(lane)) = (&self.published, lane) else {
            return Decision::bare(metadata, ResponseCode::ServFail)
                .because(ExtendedError::NotReady);
        };
        let zone = answer::zone_of(published.answers(), &asked);
        if let Some(zone) = zone.filter(|zone| is_status(&asked, &zone.zone.name)) {
            return status::decide(metadata, query, lane, zone);
        }
        if let Some(zone) = zone.filter(|zone| status::is_above(published, zone, &asked)) {
            self.next_turn();
            return status::deny(metadata, query, published, zone);
        }
        let need = Need { subnet: zone.is_some_and(|zone| zone.zone.client_subnet), place: true };
        let asker = self.asker(request.src().ip(), self.context.subnet);
        let client = asker.client(self.next_turn(), need);
        let kind = Kind(query.query_type().into());
        let mut decided = answer::answer(published.answers(), &asked, kind, &client);
        let referral = referral::referral_for_resolver(published, &decided, &asked, kind, &client);
        // The cache does not tell queries apart by their RD bit.
        let is_same_for_all = referral.is_none();
        if let Some(referral) = referral.filter(|_| !request.metadata.recursion_desired) {
            decided = referral;
        }
        if !decided.leased.iter().all(|name| published.holds_at(&name.to_wire(), decided.lease)) {
            let Some(referral) =
                referral::referral_to_region(published, &decided, &asked, kind, &client)
            else {
                let refusal = Decision::bare(metadata, ResponseCode::ServFail);
                let zone = zone.map(|zone| zone.zone.name.clone());
                return Decision { zone, ..refusal.because(ExtendedError::NoLease) };
            };
            decided = referral;
        }
        let whole = trim(&mut decided, &asked, self.room(request));
        let name = Name::from(query.name());
        let mut decision =
            express(metadata, &Records { asked: &name, asked_core: &asked }, &decided);
        decision.zone = zone.map(|zone| zone.zone.name.clone());
        decision.lasting = whole && is_same_for_all && !decided.varies && decided.lease.is_none();
        decision.remarks.error = reason(decided.code);
        decision.remarks.scope = asker.sent_scope(decided.scope, need);
        decision
    }

    fn decide_chaos(&self, metadata: Metadata, query: &LowerQuery, kind: RecordType) -> Decision {
        let text = match core_name(query.name()).as_str() {
            "version.bind" | "version.server" => self.settings.chaos.version.as_ref(),
            "hostname.bind" | "id.server" => self.settings.chaos.hostname.as_ref(),
            _ => None,
        };
        let text = text.filter(|_| matches!(kind, RecordType::TXT | RecordType::ANY));
        let Some(mut record) = text.and_then(|text| txt(query, text.as_bytes())) else {
            return Decision::bare(metadata, ResponseCode::Refused)
                .because(ExtendedError::Prohibited);
        };
        record.dns_class = DNSClass::CH;
        let mut decision = Decision::bare(metadata, ResponseCode::NoError);
        decision.metadata.authoritative = true;
        decision.answers.push(record);
        decision
    }
}

#[async_trait::async_trait]
impl RequestHandler for Handler {
    async fn handle_request<R: ResponseHandler, T: Time>(
        &self,
        request: &Request,
        mut response_handle: R,
    ) -> ResponseInfo {
        let decision = self.decide(request);
        let metadata = decision.metadata;
        let counted = (metadata.response_code, decision.class());
        let counters = Arc::clone(self.counters_of(decision.zone.as_ref()));
        *self.aside.lock() = AnswerMetadata {
            remarks: decision.remarks,
            answered: Some((counted, counters)),
            lasting: decision.lasting,
        };
        let response = MessageResponseBuilder::new(&request.queries, None).build(
            metadata,
            &decision.answers,
            &decision.authority,
            [],
            &decision.additional,
        );
        match response_handle.send_response(response).await {
            Ok(info) => info,
            Err(error) => {
                let from: SocketAddr = request.src();
                tracing::trace!(%from, %error, "reply not sent");
                ResponseInfo::from(Header { metadata, counts: HeaderCounts::default() })
            }
        }
    }
}

/// Converts the core's answer into hickory's records. SERVFAIL if a record cannot be converted,
/// which never happens with declared data.
fn express(mut metadata: Metadata, records: &Records<'_>, decided: &Answer) -> Decision {
    let sections = (
        records.of(&decided.answers),
        records.of(&decided.authority),
        records.of(&decided.additional),
    );
    let (Some(answers), Some(authority), Some(additional)) = sections else {
        return Decision::bare(metadata, ResponseCode::ServFail);
    };
    metadata.authoritative = decided.authoritative;
    let bare = Decision::bare(metadata, response_code(decided.code));
    Decision { answers, authority, additional, ..bare }
}

/// Removes optional additional records that might not fit (RFC 2181, 9). True if none was removed.
fn trim(decided: &mut Answer, asked: &DnsName, room: usize) -> bool {
    if decided.additional.is_empty() {
        return true;
    }
    let mut taken = room_of(&decided.answers, asked) + room_of(&decided.authority, asked);
    let fit = |record: &answer::AnswerRecord| {
        taken += room_of(std::slice::from_ref(record), asked);
        taken <= room
    };
    let fitting = decided.additional.iter().map(fit).take_while(|fits| *fits).count();
    let all = decided.additional.len();
    decided.additional.truncate(fitting.max(decided.required));
    decided.additional.len() == all
}

/// The extended error for an answer with this code.
fn reason(code: Code) -> Option<ExtendedError> {
    match code {
        Code::Refused => Some(ExtendedError::NotAuthoritative),
        Code::ServerFailure => Some(ExtendedError::Closed),
        Code::NoError | Code::NameError | Code::NameTooLong => None,
    }
}

fn txt(query: &LowerQuery, text: &[u8]) -> Option<Record> {
    let data = TXT::try_new([text].into_iter()).ok()?;
    Some(Record::from_rdata(Name::from(query.name()), 0, RData::TXT(data)))
}

fn response_code(code: Code) -> ResponseCode {
    match code {
        Code::NoError => ResponseCode::NoError,
        Code::NameError => ResponseCode::NXDomain,
        Code::Refused => ResponseCode::Refused,
        Code::ServerFailure => ResponseCode::ServFail,
        Code::NameTooLong => ResponseCode::YXDomain,
    }
}

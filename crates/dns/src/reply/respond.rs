//! Answers messages: takes the bytes of a message and writes those of its reply.
//!
//! ```text
//! wire ─▶ screen ─┬─ silence
//!                 ├─ error ──────────────────────────────────▶ header [question] ─▶ [OPT]
//!                 └─ query ─┬─ plain ────────────────────────┬─▶ answer, or TC and no records ─▶ [OPT]
//!                           └─ remembered, or by Handler ────┘
//! ```
//!
//! A reply that does not fit is replaced by one with TC and no records. So no client takes a part
//! for the whole. `reply_opt` appends the OPT.
//!
//! Over UDP and without a valid cookie, `rate_limit` limits a client. An answer from the table is
//! counted once its kind is known. An answer of the handler costs more, and is counted before it is
//! made.
//!
//! Invariant: the future of a request awaits nothing, so it is complete at its first poll. A reply
//! has QR=1, the id, and the question byte for byte as the client sent it.

mod cached;
mod limit;
mod sign;
mod special;
mod suspended;

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use futures_util::{FutureExt as _, stream};
use hickory_net::runtime::TokioTime;
use hickory_proto::op::ResponseCode;
use hickory_server::server::{Request, RequestHandler as _};
use metrics::counter;
use tokio::time::Instant;

use crate::base::class::Class;
use crate::base::limits::{HEADER, MAX_TCP, MAX_UDP, RD, TC};
use crate::base::metric::{self, Counters};
use crate::base::opt::Opt;
use crate::base::peer::{Peer, Transport};
use crate::base::query::Query;
use crate::dnssec::ResponseSigner;
use crate::reply::answer_cache::AnswerCache;
use crate::reply::capture::Capture;
use crate::reply::cookie::{CookieStatus, Judged};
use crate::reply::fast_path::{self, AnswerLabels, Plain};
use crate::reply::handler::{Context, Handler, ReplySettings};
use crate::reply::precheck::{ErrorReply, Screened, screen};
use crate::reply::prefetch;
use crate::reply::query_log::Sampler;
use crate::reply::rate_limit::{Limited, Limiter, RateLimit, Subject};
use crate::reply::reply_opt::{ExtendedError, Remarks, ReplyOpt};
use crate::reply::streams::Messages;
use crate::reply::tally::{RateLimitedReply, Tally, Withheld};
use crate::view::publish::AnswersSource;

/// The number of queries of which one is timed.
const TIMED: u32 = 64;

/// Answers messages. Each task that serves has its own responder.
pub struct Responder {
    source: AnswersSource,
    handler: Handler,
    capture: Capture,
    tally: Tally,
    withheld: Withheld,
    limiter: Option<Limiter>,
    compiled: bool,
    /// Whether a drill had stopped DNS when the view was acquired.
    suspended: bool,
    until_timed: u32,
    samplers: Vec<Sampler>,
    completer: Option<ResponseSigner>,
    memory: AnswerCache,
    later: Option<Messages>,
}

impl std::fmt::Debug for Responder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Responder").field("handler", &self.handler).finish_non_exhaustive()
    }
}

impl Responder {
    /// Makes a responder that answers from the views of `source`.
    pub fn new(source: AnswersSource, settings: Arc<ReplySettings>, turns: Arc<AtomicU32>) -> Self {
        let completer = source.signing().map(|(_, memory)| ResponseSigner::new(Arc::clone(memory)));
        Self {
            source,
            handler: Handler::new(None, settings, turns),
            capture: Capture::default(),
            tally: Tally::default(),
            withheld: Withheld::default(),
            limiter: None,
            compiled: true,
            suspended: false,
            until_timed: 0,
            samplers: Vec::new(),
            completer,
            memory: AnswerCache::default(),
            later: None,
        }
    }

    /// Limits the replies over UDP. Clients are spread over `threads` responders.
    pub fn limited(mut self, limit: &RateLimit, threads: usize) -> Self {
        self.limiter = Limiter::new(limit, threads);
        self
    }

    /// Disables the compiled answers, so that tests can compare them with the handler's.
    pub fn handler_only(mut self) -> Self {
        self.compiled = false;
        self
    }

    /// Takes samples for the query log and the counter of answers by pool.
    pub(crate) fn with_samplers(mut self, samplers: Vec<Sampler>) -> Self {
        self.samplers = samplers;
        self
    }

    /// Takes the newest view. All answers until [`release`](Self::release) come from it.
    pub fn acquire(&mut self) {
        self.suspended = self.source.is_suspended();
        self.tally.settle(&self.handler);
        self.handler.set_published(self.source.whole_served());
        self.memory.serve(self.handler.published().map(|published| published.position()));
        if let Some(limiter) = &mut self.limiter {
            limiter.tick();
        }
    }

    /// Prefetches the memory that the answers to these messages need.
    pub fn look_ahead<'a>(&self, messages: impl Iterator<Item = (&'a [u8], SocketAddr)>) {
        if let Some(table) = self.handler.published().and_then(|published| published.table()) {
            prefetch::look_ahead(table, self.limiter.as_ref(), messages);
        }
    }

    /// Releases the view, so that an idle task keeps no old one alive.
    pub fn release(&mut self) {
        self.tally.settle(&self.handler);
        self.handler.set_published(None);
    }

    /// The reply that [`Streams`](crate::reply::streams::Streams) makes to a message over a stream.
    ///
    /// If that code panics, the connection ends.
    pub(crate) fn stream(&self, message: &[u8], peer: Peer) -> Option<Messages> {
        catch_unwind(AssertUnwindSafe(|| self.handler.stream(message, peer))).unwrap_or_else(|_| {
            counter!(metric::PANICS).increment(1);
            Some(Box::pin(stream::iter([Vec::new()])))
        })
    }

    /// The reply to the last datagram, if it was not ready at once.
    pub(crate) fn take_later(&mut self) -> Option<Messages> {
        self.later.take()
    }

    /// Writes the reply to a message into `out`. False if it gets none, or if
    /// [`take_later`](Self::take_later) has it.
    ///
    /// If this code panics, which is a bug, the message gets no reply.
    pub fn respond(&mut self, wire: &[u8], peer: Peer, out: &mut Vec<u8>) -> bool {
        if self.suspended && !self.is_zone_sync_request(wire, peer) {
            return false;
        }
        // What a panic leaves half done is cleared before each use.
        let answered = catch_unwind(AssertUnwindSafe(|| self.respond_to(wire, peer, out)));
        let answered = answered.unwrap_or_else(|_| {
            counter!(metric::PANICS).increment(1);
            false
        });
        for sampler in &mut self.samplers {
            sampler.note(wire, peer, if answered { out } else { &[] });
        }
        answered
    }

    fn respond_to(&mut self, wire: &[u8], peer: Peer, out: &mut Vec<u8>) -> bool {
        self.until_timed = self.until_timed.checked_sub(1).unwrap_or(TIMED - 1);
        let begun = (self.until_timed == 0).then(Instant::now);
        out.clear();
        let answered = match screen(wire, peer) {
            Screened::Silence(why) => {
                self.withheld.count_silence(why, peer.transport);
                false
            }
            Screened::Query(query) if query.special && self.handler.streams().is_some() => {
                return self.respond_specially(wire, peer, out);
            }
            Screened::Fault(_)
                if special::is_notify_or_update(wire) && self.handler.streams().is_some() =>
            {
                return self.respond_specially(wire, peer, out);
            }
            Screened::Fault(fault) => self.write_fault(wire, &fault, peer, out),
            Screened::Ping(opt) => self.write_ping(wire, opt, peer, out),
            Screened::Query(query) => self.write_reply(wire, 0, &query, peer, out),
        };
        if let Some(begun) = begun.filter(|_| answered) {
            metrics::histogram!(metric::QUERY_DURATION).record(begun.elapsed());
        }
        answered
    }

    /// Writes the reply to a query, and leaves `room` bytes free. False if it gets none.
    fn write_reply(
        &mut self,
        wire: &[u8],
        room: u16,
        query: &Query,
        peer: Peer,
        out: &mut Vec<u8>,
    ) -> bool {
        let asked = self.asked(wire, room, query, peer);
        let answered = self.write_answer(&asked, out);
        answered.map_or_else(|limited| self.write_limited(&asked, limited, out), |()| true)
    }

    fn asked<'a>(
        &self,
        wire: &'a [u8],
        room: u16,
        query: &'a Query,
        peer: Peer,
    ) -> PendingQuery<'a> {
        let cookie = query.opt.and_then(|opt| self.judge(opt, peer));
        let context = Context::default();
        let mut asked = PendingQuery { wire, query, peer, cookie, most: 0, context };
        asked.most = self.most(&asked).saturating_sub(room);
        let needed = self.reply_opt(&asked).map_or(0, |opt| opt.needed());
        asked.context =
            Context { limit: asked.most.saturating_sub(needed), subnet: query.subnet() };
        asked
    }

    /// The size limit of the reply to a query.
    fn most(&self, asked: &PendingQuery<'_>) -> u16 {
        match asked.peer.transport {
            Transport::Udp if asked.is_known() => Opt::limit(asked.query.opt),
            Transport::Udp => {
                let settings = self.handler.settings();
                Opt::limit(asked.query.opt)
                    .min(settings.max_reply_without_cookie.unwrap_or(MAX_UDP))
            }
            _ => MAX_TCP,
        }
    }

    fn judge(&self, opt: Opt, peer: Peer) -> Option<Judged> {
        let cookies = self.handler.settings().cookies.as_ref()?;
        Some(cookies.judge(opt.options.cookie?, peer.address.ip()))
    }

    fn write_fault(
        &mut self,
        wire: &[u8],
        fault: &ErrorReply,
        peer: Peer,
        out: &mut Vec<u8>,
    ) -> bool {
        if self.admit(peer, Subject::Failure) == Err(Limited::Dropped) {
            self.withheld.count_limited(RateLimitedReply::Nothing);
            return false;
        }
        self.handler.count((fault.code, Class::of_bare(fault.code)), peer.transport);
        write_bare(wire, fault.code, fault.question_end, out);
        if let Some(opt) = fault.opt {
            ReplyOpt::bare(opt).push(fault.code, Remarks::default(), MAX_TCP, out);
        }
        true
    }

    /// Answers a message that asks only for a cookie (RFC 7873, 5.4). Without cookies it gets
    /// FORMERR.
    fn write_ping(&mut self, wire: &[u8], opt: Opt, peer: Peer, out: &mut Vec<u8>) -> bool {
        let Some(cookie) = self.judge(opt, peer) else {
            let code = ResponseCode::FormErr;
            let fault = ErrorReply { code, question_end: None, opt: Some(opt) };
            return self.write_fault(wire, &fault, peer, out);
        };
        let known = cookie.status == CookieStatus::Valid;
        if !known && self.admit(peer, Subject::Failure) == Err(Limited::Dropped) {
            self.withheld.count_limited(RateLimitedReply::Nothing);
            return false;
        }
        let invalid = cookie.status == CookieStatus::Invalid;
        let code = if invalid { ResponseCode::BADCOOKIE } else { ResponseCode::NoError };
        self.handler.count((code, Class::of_bare(code)), peer.transport);
        write_bare(wire, code, None, out);
        let opt = ReplyOpt { cookie: Some(cookie.sent), ..ReplyOpt::bare(opt) };
        opt.push(code, Remarks::default(), MAX_TCP, out);
        true
    }

    /// Writes the answer to a query. Errors: the client is over its limit.
    fn write_answer(&mut self, asked: &PendingQuery<'_>, out: &mut Vec<u8>) -> Result<(), Limited> {
        let limits = self.limiter.is_some() && !asked.is_known();
        // Of wildcards nothing is compiled, so what is answered plainly has the name that was asked for.
        let plain = self.write_plain(asked, out);
        let exists = plain.is_some_and(|plain| plain.labels.code == ResponseCode::NoError);
        let found = match plain {
            Some(plain) => {
                if limits {
                    self.admit(asked.peer, self.subject_of(plain))?;
                }
                let Plain { labels, remarks, .. } = plain;
                UnsignedAnswer { code: labels.code, remarks, counted: Counted::Plain(labels) }
            }
            None => {
                if limits {
                    self.admit(asked.peer, self.subject(asked))?;
                }
                self.write_apex(asked, out).unwrap_or_else(|| self.write_learnt(asked, out))
            }
        };
        let found = match found.code {
            ResponseCode::NXDomain if self.source.is_unsure(asked.name()) => {
                let remarks =
                    Remarks { error: Some(ExtendedError::NotReady), ..Remarks::default() };
                UnsignedAnswer { remarks, ..write_failure(asked, ResponseCode::ServFail, out) }
            }
            _ => found,
        };
        let (code, mut remarks) = self.sign(asked, &found, exists, out);
        self.count(found.counted, code, asked.peer.transport);
        if matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) && self.is_stale(asked) {
            remarks.error.get_or_insert(ExtendedError::StaleAnswer);
        }
        if let Some(opt) = self.reply_opt(asked) {
            opt.push(code, remarks, asked.most, out);
        }
        if limits { self.weigh(asked.peer, asked.wire.len(), out.len()) } else { Ok(()) }
    }

    /// Counts an answer under its code and class, or as SERVFAIL if it could not be signed.
    fn count(&mut self, counted: Counted, code: ResponseCode, transport: Transport) {
        let failed = code == ResponseCode::ServFail;
        let sent = |found| if failed { (code, Class::of_bare(code)) } else { found };
        match counted {
            Counted::Plain(labels) => {
                let (code, class) = sent((labels.code, labels.class));
                self.tally.count(AnswerLabels { code, class, ..labels }, transport, &self.handler);
            }
            Counted::Recalled(place) => {
                if let Some((answered, counters)) = self.memory.kept_at(place) {
                    counters.count(sent(answered), transport, 1);
                }
            }
            Counted::Handled => {
                if let Some((answered, counters)) = self.handler.answered() {
                    counters.count(sent(answered), transport, 1);
                }
            }
            Counted::Apex(answered, counters) => counters.count(sent(answered), transport, 1),
            Counted::Bare(answered) => self.handler.count(sent(answered), transport),
        }
    }

    /// The content of the reply's OPT, if the query has an OPT.
    fn reply_opt(&self, asked: &PendingQuery<'_>) -> Option<ReplyOpt<'_>> {
        let opt = asked.query.opt?;
        let settings = self.handler.settings();
        let units = settings.idle_timeout.as_millis() / 100;
        Some(ReplyOpt {
            opt,
            cookie: asked.cookie.map(|cookie| cookie.sent),
            keepalive: opt.options.keepalive.then(|| units.try_into().unwrap_or(u16::MAX)),
            nsid: settings.nsid.as_deref().filter(|_| opt.options.nsid).unwrap_or("").as_bytes(),
            padded: opt.options.padding && asked.peer.transport.encrypted(),
        })
    }

    /// Tells whether the answers come from the file on disk.
    fn is_stale(&self, asked: &PendingQuery<'_>) -> bool {
        self.handler.published().is_some_and(|published| published.is_stale(asked.name()))
    }

    /// Writes the answer to a plain question. `None` for one that the handler must answer.
    fn write_plain(&self, asked: &PendingQuery<'_>, out: &mut Vec<u8>) -> Option<Plain> {
        let published = self.handler.published().filter(|_| self.compiled)?;
        if sign::is_of_signing(published.signers(), asked) || published.lacks(asked.name()) {
            return None;
        }
        if asked.wire[2] & RD == 0 && published.is_name_delegated(asked.name()) {
            return None;
        }
        let table = published.table()?;
        let holds = |lease| published.holds_at(asked.name(), lease);
        let asker = self.handler.asker(asked.peer.address.ip(), asked.context.subnet);
        let turn = || self.handler.next_turn();
        fast_path::answer(
            table,
            holds,
            asked.wire,
            asked.query,
            asked.context.limit,
            (&asker, turn),
            out,
        )
    }

    /// Writes the handler's answer to a query.
    fn write_handled(&mut self, asked: &PendingQuery<'_>, out: &mut Vec<u8>) -> UnsignedAnswer {
        let PendingQuery { wire, query, peer, context, .. } = *asked;
        let protocol = peer.transport.protocol();
        let message = self.message_of(asked);
        let Ok(request) = Request::from_bytes(message, peer.address, protocol) else {
            return write_failure(asked, ResponseCode::FormErr, out);
        };
        self.capture.lock().prepare(&wire[..query.question_end()], query.name_end, context.limit);
        self.handler.prepare(context);
        self.handler
            .handle_request::<_, TokioTime>(&request, self.capture.clone())
            .now_or_never()
            .expect("the handler awaits only the capture, which is ready at once");
        let mut captured = self.capture.lock();
        let Some(code) = captured.code else {
            return write_failure(asked, ResponseCode::ServFail, out);
        };
        std::mem::swap(out, &mut captured.bytes);
        // Another type may have stood for the one that was asked for.
        let kind = query.name_end..query.name_end + 2;
        out[kind.clone()].copy_from_slice(&wire[kind]);
        if out[2] & TC != 0 {
            let flags = [out[2], out[3]];
            write_bare(wire, code, Some(query.question_end()), out);
            out[2..4].copy_from_slice(&flags);
        }
        drop(captured);
        UnsignedAnswer { code, remarks: self.handler.remarks(), counted: Counted::Handled }
    }
}

/// The facts about an answer that is written but not yet signed.
struct UnsignedAnswer {
    code: ResponseCode,
    remarks: Remarks,
    counted: Counted,
}

/// The way to the counters of an answer, by its origin.
#[derive(Debug, Clone)]
enum Counted {
    /// The answer comes from the compiled table.
    Plain(AnswerLabels),
    /// The answer comes from this place of the cache.
    Recalled(usize),
    /// The answer is the handler's last one.
    Handled,
    /// The answer holds the keys of a signed zone.
    Apex((ResponseCode, Class), Arc<Counters>),
    /// The answer belongs to no zone.
    Bare((ResponseCode, Class)),
}

/// A query that is being answered.
struct PendingQuery<'a> {
    wire: &'a [u8],
    query: &'a Query,
    peer: Peer,
    cookie: Option<Judged>,
    /// The size limit of the reply.
    most: u16,
    context: Context,
}

impl<'a> PendingQuery<'a> {
    /// The name in the question, in wire form.
    fn name(&self) -> &'a [u8] {
        &self.wire[HEADER..self.query.name_end]
    }

    /// Tells whether the client has proven its address by a cookie.
    fn is_known(&self) -> bool {
        self.cookie.is_some_and(|cookie| cookie.status == CookieStatus::Valid)
    }
}

fn write_failure(
    asked: &PendingQuery<'_>,
    code: ResponseCode,
    out: &mut Vec<u8>,
) -> UnsignedAnswer {
    write_bare(asked.wire, code, Some(asked.query.question_end()), out);
    let counted = Counted::Bare((code, Class::of_bare(code)));
    UnsignedAnswer { code, remarks: Remarks::default(), counted }
}

/// Writes a reply without records and without an OPT.
fn write_bare(wire: &[u8], code: ResponseCode, question_end: Option<usize>, out: &mut Vec<u8>) {
    let questions = u8::from(question_end.is_some());
    out.clear();
    // QR, the opcode and RD as asked; no other flag.
    out.extend_from_slice(&[wire[0], wire[1], 0x80 | (wire[2] & 0x79), code.low()]);
    out.extend_from_slice(&[0, questions, 0, 0, 0, 0, 0, 0]);
    if let Some(end) = question_end {
        out.extend_from_slice(&wire[HEADER..end]);
    }
}

//! Checks a message before hickory decodes it, and decides between no reply, an error reply and an
//! answer.
//!
//! - A reply (QR=1) never gets a reply, malformed or not. Two servers that answer each other's
//!   errors would never stop (RUSTSEC-2023-0041).
//! - Messages without a whole header, and those from ports that echo or do not exist, get no reply
//!   either.
//! - Any other malformed message gets a reply without records.
//! - A message that passes is rewritten to its header, its question and a plain OPT. So hickory
//!   decodes nothing that was not checked here.
//!
//! Invariant: total on any bytes, and linear in their number. Names are not judged here.

use std::net::IpAddr;

use hickory_proto::op::ResponseCode;

use crate::base::cursor::Cursor;
use crate::base::limits::HEADER;
use crate::base::opt::{Opt, Options};
use crate::base::peer::{Peer, Transport};
use crate::base::query::Query;

/// Source ports that no resolver uses: none, echo, quotd and chargen, with which a forged query would make a loop.
const DEAF_PORTS: [u16; 4] = [0, 7, 17, 19];

const TYPE_OPT: u16 = 41;
/// The type of signatures with a shared secret (RFC 8945).
pub(crate) const TYPE_TSIG: u16 = 250;
const TYPE_IXFR: u16 = 251;
/// A type that appears only in proofs, and never in queries (RFC 9824, 3.5).
const TYPE_NXNAME: u16 = 128;

/// The decision how a message is answered.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Screened {
    /// The message gets no reply.
    Silence(Silence),
    /// The message gets an error without records.
    Fault(ErrorReply),
    /// The message asks only for a cookie (RFC 7873, 5.4).
    Ping(Opt),
    /// The message is a query that gets an answer.
    Query(Query),
}

/// The reason why a message gets no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Silence {
    /// The message has no whole header.
    Short,
    /// The message is a reply itself.
    Reply,
    /// The message comes from a port that no resolver uses.
    Port,
    /// The source address is not that of a single host.
    Source,
}

impl Silence {
    pub(crate) const ALL: [Self; 4] = [Self::Short, Self::Reply, Self::Port, Self::Source];

    /// The reason's label in the metric.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Short => "short",
            Self::Reply => "reply",
            Self::Port => "port",
            Self::Source => "source",
        }
    }
}

/// The error reply to a message that is no valid query.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ErrorReply {
    pub(crate) code: ResponseCode,
    /// The end of the question, where the reply can repeat it.
    pub(crate) question_end: Option<usize>,
    pub(crate) opt: Option<Opt>,
}

/// Decides how a message is answered.
pub(crate) fn screen(wire: &[u8], peer: Peer) -> Screened {
    if let Some(why) = silence(wire, peer) {
        return Screened::Silence(why);
    }
    let transport = peer.transport;
    let mut scan = Scan {
        wire,
        transport,
        cursor: Cursor::new(wire, HEADER),
        question: None,
        opt: None,
        signed: false,
        fault: false,
    };
    let whole = scan.records().is_some();
    let code = scan.verdict(whole);
    let question_end = scan.question.filter(|_| whole).map(|question| question.name_end + 4);
    match (code, scan.question, scan.opt) {
        (ResponseCode::NoError, Some(question), opt) => {
            let special = scan.signed || question.kind == TYPE_IXFR;
            Screened::Query(Query { name_end: question.name_end, opt, special })
        }
        (ResponseCode::NoError, None, Some(opt)) => Screened::Ping(opt),
        (_, _, opt) => Screened::Fault(ErrorReply { code, question_end, opt }),
    }
}

fn silence(wire: &[u8], peer: Peer) -> Option<Silence> {
    if wire.len() < HEADER {
        return Some(Silence::Short);
    }
    if wire[2] & 0x80 != 0 {
        return Some(Silence::Reply);
    }
    if peer.transport != Transport::Udp {
        return None;
    }
    let source = peer.address.ip().to_canonical();
    let nobody = match source {
        IpAddr::V4(v4) => v4.is_multicast() || v4.is_broadcast() || v4.is_unspecified(),
        IpAddr::V6(v6) => v6.is_multicast() || v6.is_unspecified(),
    };
    let deaf = DEAF_PORTS.contains(&peer.address.port());
    deaf.then_some(Silence::Port).or(nobody.then_some(Silence::Source))
}

#[derive(Debug, Clone, Copy)]
struct ScannedQuestion {
    name_end: usize,
    kind: u16,
}

/// A walk over a message.
struct Scan<'a> {
    wire: &'a [u8],
    transport: Transport,
    cursor: Cursor<'a>,
    /// The question, when there is exactly one.
    question: Option<ScannedQuestion>,
    opt: Option<Opt>,
    /// There is a TSIG record.
    signed: bool,
    /// Something is not as it must be, though the walk could go on.
    fault: bool,
}

impl Scan<'_> {
    /// The response code for the first error, in the order of their importance.
    fn verdict(&self, whole: bool) -> ResponseCode {
        let opcode = (self.wire[2] >> 3) & 0x0f;
        let transfer = self.question.is_some_and(|question| question.kind == TYPE_IXFR);
        let laden = self.count(3) > 0 || (self.count(4) > 0 && !transfer);
        let meta = self.question.is_some_and(|question| question.kind == TYPE_NXNAME);
        if opcode != 0 {
            ResponseCode::NotImp
        } else if !whole
            || self.fault
            || laden
            || meta
            || (self.question.is_none() && !self.asks_cookie())
        {
            ResponseCode::FormErr
        } else if self.opt.is_some_and(|opt| opt.version > 0) {
            ResponseCode::BADVERS
        } else {
            ResponseCode::NoError
        }
    }

    /// Tells whether the message has no question because it asks only for a cookie.
    fn asks_cookie(&self) -> bool {
        self.count(2) == 0 && self.opt.is_some_and(|opt| opt.options.cookie.is_some())
    }

    /// The 16-bit field of the header at this place: 2 counts questions, 3 answers, 4 authorities, 5 additionals.
    fn count(&self, place: usize) -> u16 {
        u16::from_be_bytes([self.wire[place * 2], self.wire[place * 2 + 1]])
    }

    /// Walks all sections; `None` where the message ends too early.
    fn records(&mut self) -> Option<()> {
        let questions = self.count(2);
        for _ in 0..questions {
            // Nothing stands before it that its name could point to.
            self.cursor.plain_name()?;
            let name_end = self.cursor.at();
            let kind = self.cursor.u16()?;
            self.cursor.u16()?;
            self.question = (questions == 1).then_some(ScannedQuestion { name_end, kind });
        }
        for _ in 0..u32::from(self.count(3)) + u32::from(self.count(4)) {
            self.record(false)?;
        }
        for _ in 0..self.count(5) {
            self.record(true)?;
        }
        Some(())
    }

    fn record(&mut self, additional: bool) -> Option<()> {
        let cursor = &mut self.cursor;
        let rooted = cursor.peek() == Some(0);
        cursor.skip_name()?;
        let (kind, class) = (cursor.u16()?, cursor.u16()?);
        let [_, version, flags, _] = *cursor.take(4)?.first_chunk()?;
        let length = cursor.u16()?;
        let data = cursor.take(usize::from(length))?;
        self.signed |= kind == TYPE_TSIG;
        if kind == TYPE_OPT {
            let options = Options::parse(data, self.transport);
            self.fault |= !additional || !rooted || self.opt.is_some() || options.is_none();
            let (dnssec_ok, compact_ok) = (flags & 0x80 != 0, flags & 0x40 != 0);
            let options = options.unwrap_or_default();
            let opt = Opt { payload: class, version, dnssec_ok, compact_ok, options };
            self.opt.get_or_insert(opt);
        }
        Some(())
    }
}

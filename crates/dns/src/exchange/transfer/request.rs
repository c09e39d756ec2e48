//! Reads requests for transfers (AXFR, IXFR), and NOTIFY.
//!
//! Invariant: total on any bytes.

use hickory_proto::op::{Message, OpCode, ResponseCode};
use hickory_proto::rr::{DNSClass, LowerName, RData, RecordType};
use holdfast_types::DnsName;

use crate::base::limits::HEADER;
use crate::base::opt::{Opt, Options};
use crate::base::record::core_name;
use crate::reply::question::{Question, question_end};

/// The request of another server about a zone.
#[derive(Debug)]
pub(crate) enum ZoneRequest {
    /// The peer asks for the whole zone (RFC 5936).
    Axfr(DnsName),
    /// The peer asks for the changes since a serial (RFC 1995).
    Ixfr(DnsName, u32),
    /// The peer reports that the zone has changed (RFC 1996).
    Notify(DnsName),
    /// The message is an ordinary query.
    Query,
}

/// Tells whether a message is a transfer, NOTIFY or UPDATE, by a quick look at its header and
/// question.
pub(crate) fn is_special(message: &[u8]) -> bool {
    if message.len() < HEADER || message[2] & 0x80 != 0 {
        return false;
    }
    match (message[2] >> 3) & 0x0f {
        0 => question_end(message).is_some_and(|end| {
            // AXFR is 252 and IXFR 251.
            matches!(message[end - 4..end - 2], [0, 251 | 252])
        }),
        4 | 5 => true,
        _ => false,
    }
}

/// Tells whether a message is an UPDATE (RFC 2136). It must have a header.
pub(crate) fn is_update(message: &[u8]) -> bool {
    (message[2] >> 3) & 0x0f == 5
}

/// Reads a message whose TSIG record was removed. Errors: the response code of the reply.
pub(crate) fn read(message: &[u8]) -> Result<(Question, ZoneRequest), (Question, ResponseCode)> {
    let mut question = Question::of(message);
    let Ok(parsed) = Message::from_vec(message) else {
        return Err((question, ResponseCode::FormErr));
    };
    question.opt = parsed.edns.as_ref().map(|edns| Opt {
        payload: edns.max_payload(),
        version: edns.version(),
        dnssec_ok: edns.flags().dnssec_ok,
        compact_ok: false,
        options: Options::default(),
    });
    if question.opt.is_some_and(|opt| opt.version > 0) {
        return Err((question, ResponseCode::BADVERS));
    }
    let [query] = parsed.queries.as_slice() else {
        return Err((question, ResponseCode::FormErr));
    };
    let zone = core_name(&LowerName::from(query.name()));
    let ours = query.query_class() == DNSClass::IN;
    let asked = match (parsed.op_code, query.query_type()) {
        (OpCode::Query, RecordType::AXFR) if ours => ZoneRequest::Axfr(zone),
        (OpCode::Query, RecordType::IXFR) if ours => match serial(&parsed, &zone) {
            Some(serial) => ZoneRequest::Ixfr(zone, serial),
            None => return Err((question, ResponseCode::FormErr)),
        },
        (OpCode::Query, RecordType::AXFR | RecordType::IXFR) => {
            return Err((question, ResponseCode::NotAuth));
        }
        (OpCode::Notify, RecordType::SOA) if ours => ZoneRequest::Notify(zone),
        (OpCode::Notify, _) => return Err((question, ResponseCode::FormErr)),
        _ => ZoneRequest::Query,
    };
    Ok((question, asked))
}

/// Reads the secondary's serial from the authority section of an IXFR request.
fn serial(message: &Message, zone: &DnsName) -> Option<u32> {
    let [record] = message.authorities.as_slice() else { return None };
    let own = core_name(&LowerName::from(&record.name)) == *zone;
    match &record.data {
        RData::SOA(soa) if own => Some(soa.serial),
        _ => None,
    }
}

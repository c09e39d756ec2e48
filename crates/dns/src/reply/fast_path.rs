//! The fast path: answers simple queries from the compiled table, without allocation or locks.
//!
//! It covers addresses, texts or other data without names. It also covers answers without data, and
//! those for a missing name, a closed service, or a name in no zone. The handler answers everything
//! else on the same thread. That is data with names, aliases, wildcards, delegations, the apex's
//! own records, transfers, CHAOS and `_holdfast`.
//!
//! Invariant: each reply equals the handler's at the same rotation, byte for byte.

use std::time::Duration;

use hickory_proto::op::ResponseCode;

use crate::base::class::Class;
use crate::base::limits::{AA, HEADER, MAX_NAME, TC};
use crate::base::names::STATUS;
use crate::base::query::Query;
use crate::reply::client::{Need, QueryOrigin};
use crate::reply::reply_opt::{ExtendedError, Remarks};
use crate::view::compiled::Plan;
use crate::view::table::{NameMatch, Table, hash_of, lowered};

pub(crate) const CLASS_IN: u16 = 1;
const TYPE_IXFR: u16 = 251;
const TYPE_AXFR: u16 = 252;

/// The labels under which an answer is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AnswerLabels {
    /// The number of the zone.
    pub(crate) zone: Option<usize>,
    pub(crate) code: ResponseCode,
    pub(crate) class: Class,
}

impl AnswerLabels {
    /// The labels of an answer without the records that were asked for.
    fn bare(zone: Option<usize>, code: ResponseCode) -> Self {
        Self { zone, code, class: Class::of_bare(code) }
    }
}

/// The facts about a plain answer that are not in its bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plain {
    pub(crate) labels: AnswerLabels,
    pub(crate) remarks: Remarks,
    /// The hash of the name in the question.
    pub(crate) name: u64,
}

/// Writes the answer to a plain question into `out`. `None` for a question that is not plain.
///
/// The answer has at most `limit` bytes and no OPT. It takes exactly one turn. `holds` tells whether
/// the agent has the lease of a name.
pub(crate) fn answer(
    table: &Table,
    holds: impl Fn(Option<Duration>) -> bool,
    wire: &[u8],
    query: &Query,
    limit: u16,
    (asker, turn): (&QueryOrigin<'_>, impl FnOnce() -> u32),
    out: &mut Vec<u8>,
) -> Option<Plain> {
    let field = |at: usize| u16::from_be_bytes([wire[at], wire[at + 1]]);
    let kind = field(query.name_end);
    if field(query.name_end + 2) != CLASS_IN || matches!(kind, TYPE_AXFR | TYPE_IXFR) {
        return None;
    }
    let mut scratch = [0; MAX_NAME];
    let name = lowered(&wire[HEADER..query.name_end], &mut scratch);
    if name[1..].starts_with(STATUS.as_bytes()) {
        return None;
    }
    out.clear();
    // QR, the opcode and RD as asked; no other flag.
    out.extend_from_slice(&[wire[0], wire[1], 0x80 | (wire[2] & 0x79), 0]);
    out.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, 0]);
    out.extend_from_slice(&wire[HEADER..query.question_end()]);
    let mut remarks = Remarks::default();
    let hash = hash_of(name);
    let labels = match table.find(name, hash) {
        NameMatch::Uncompiled => return None,
        NameMatch::Outside => {
            remarks = ExtendedError::NotAuthoritative.into();
            AnswerLabels::bare(None, ResponseCode::Refused)
        }
        NameMatch::Missing(zone) => {
            table.zone(zone).push_tail(name, out)?;
            AnswerLabels::bare(Some(zone), ResponseCode::NXDomain)
        }
        NameMatch::Node(node) if !holds(node.lease()) => return None,
        NameMatch::Node(node) => {
            let code = match node.plan(kind) {
                Plan::Handler => return None,
                Plan::Failure => {
                    remarks = ExtendedError::Closed.into();
                    ResponseCode::ServFail
                }
                Plan::NoData => {
                    table.zone(node.zone).push_tail(name, out)?;
                    ResponseCode::NoError
                }
                Plan::Records(records) => {
                    let subnet = table.zone(node.zone).tailors();
                    let need = Need { subnet, place: records.by_place() };
                    let client = asker.client(turn(), need);
                    let (count, scope) = records.push(&client, out);
                    let scope = asker.sent_scope(scope, need);
                    finish(query, Section::Answer, count, ResponseCode::NoError, limit, out);
                    let (zone, code) = (Some(node.zone), ResponseCode::NoError);
                    let labels = AnswerLabels { zone, code, class: Class::Positive };
                    let remarks = Remarks { scope, ..remarks };
                    return Some(Plain { labels, remarks, name: hash });
                }
            };
            AnswerLabels::bare(Some(node.zone), code)
        }
    };
    turn();
    let negative = matches!(labels.code, ResponseCode::NoError | ResponseCode::NXDomain);
    finish(query, Section::Authority, usize::from(negative), labels.code, limit, out);
    Some(Plain { labels, remarks, name: hash })
}

/// The section that records are in, by the place of its count's low byte in the header.
#[derive(Debug, Clone, Copy)]
enum Section {
    Answer = 7,
    Authority = 9,
}

/// Completes the header; a reply that is too long loses its records and says so (TC).
fn finish(
    query: &Query,
    section: Section,
    count: usize,
    code: ResponseCode,
    limit: u16,
    out: &mut Vec<u8>,
) {
    if matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
        out[2] |= AA;
    }
    out[3] = code.low();
    if out.len() > usize::from(limit) {
        out.truncate(query.question_end());
        out[2] |= TC;
    } else {
        // What fits a message has far less than 2^16 records.
        let place = section as usize - 1;
        out[place..=place + 1].copy_from_slice(&(count as u16).to_be_bytes());
    }
}

//! Limits the replies over UDP to clients that have not proven their address.

use hickory_proto::op::ResponseCode;

use super::{PendingQuery, Responder, write_bare};
use crate::base::limits::TC;
use crate::base::peer::{Peer, Transport};
use crate::reply::fast_path::{AnswerLabels, Plain};
use crate::reply::rate_limit::{Limited, Subject};
use crate::reply::reply_opt::Remarks;
use crate::reply::tally::RateLimitedReply;
use crate::view::table::hash_of_any_case;

impl Responder {
    /// Counts the bytes by which a reply over UDP is longer than its query. Errors: the client is
    /// over its limit.
    pub(super) fn weigh(&mut self, peer: Peer, query: usize, reply: usize) -> Result<(), Limited> {
        match &mut self.limiter {
            Some(limiter) if peer.transport == Transport::Udp => {
                limiter.weigh(peer.address.ip(), query, reply)
            }
            _ => Ok(()),
        }
    }

    /// Counts a reply to a client that has not proven its address. Errors: the client is over its
    /// limit.
    pub(super) fn admit(&mut self, peer: Peer, subject: Subject) -> Result<(), Limited> {
        match &mut self.limiter {
            Some(limiter) if peer.transport == Transport::Udp => {
                limiter.admit(peer.address.ip(), subject)
            }
            _ => Ok(()),
        }
    }

    /// The subject under which an answer from the table is counted.
    pub(super) fn subject_of(&self, plain: Plain) -> Subject {
        let AnswerLabels { code, zone, .. } = plain.labels;
        let table = || self.handler.published().and_then(|published| published.table());
        match (code, zone) {
            (ResponseCode::NoError, _) => Subject::Name(plain.name),
            (ResponseCode::NXDomain, Some(zone)) => {
                table().map_or(Subject::Failure, |table| Subject::Missing(table.zone(zone).hash))
            }
            _ => Subject::Failure,
        }
    }

    /// The subject under which an answer of the handler is counted.
    ///
    /// The subject is the name, or the closest name above that exists. So all names under a
    /// wildcard count as one.
    pub(super) fn subject(&self, asked: &PendingQuery<'_>) -> Subject {
        let Some(published) = self.handler.published() else { return Subject::Failure };
        let name = asked.name();
        let of_all = || hash_of_any_case(name);
        Subject::Name(published.table().map_or_else(of_all, |table| table.closest(name)))
    }

    /// Writes the reply to a client over its limit. False if it gets none.
    ///
    /// A real client then asks again in a way that proves its address: with a cookie or over TCP.
    pub(super) fn write_limited(
        &mut self,
        asked: &PendingQuery<'_>,
        limited: Limited,
        out: &mut Vec<u8>,
    ) -> bool {
        let (instead, code) = match (limited, asked.cookie) {
            (Limited::Dropped, _) => (RateLimitedReply::Nothing, ResponseCode::NoError),
            (Limited::Cut, None) => (RateLimitedReply::Truncated, ResponseCode::NoError),
            (Limited::Cut, Some(_)) => (RateLimitedReply::BadCookie, ResponseCode::BADCOOKIE),
        };
        self.withheld.count_limited(instead);
        if instead == RateLimitedReply::Nothing {
            return false;
        }
        write_bare(asked.wire, code, Some(asked.query.question_end()), out);
        if instead == RateLimitedReply::Truncated {
            out[2] |= TC;
        }
        if let Some(opt) = self.reply_opt(asked) {
            opt.push(code, Remarks::default(), asked.most, out);
        }
        true
    }
}

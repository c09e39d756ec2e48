//! Answers signed messages, transfers over UDP, NOTIFY and UPDATE through
//! [`Streams`](crate::reply::streams::Streams).
//!
//! These replies are limited like all replies over UDP, since their senders may be forged.

use hickory_proto::op::ResponseCode;

use super::Responder;
use crate::base::limits::TC;
use crate::base::peer::Peer;
use crate::reply::precheck::{Screened, screen};
use crate::reply::question::Question;
use crate::reply::rate_limit::{Limited, Subject};
use crate::reply::streams::{Finish, Special};
use crate::reply::tally::RateLimitedReply;

impl Responder {
    /// Answers a signed message, or one that is no query. False if it gets no reply.
    pub(super) fn respond_specially(&mut self, wire: &[u8], peer: Peer, out: &mut Vec<u8>) -> bool {
        let admitted = self.admit(peer, Subject::Failure);
        match admitted.and_then(|()| self.write_special(wire, peer, out)) {
            Ok(answered) => answered,
            Err(limited) => self.write_cut(wire, limited, out),
        }
    }

    /// Errors: the reply is one too many, or too long for its query.
    fn write_special(
        &mut self,
        wire: &[u8],
        peer: Peer,
        out: &mut Vec<u8>,
    ) -> Result<bool, Limited> {
        let Some(streams) = self.handler.streams() else { return Ok(false) };
        match streams.special(wire, peer, self.handler.lane_of(wire)) {
            Special::Reply(reply) => {
                *out = reply;
                self.weigh(peer, wire.len(), out.len()).map(|()| true)
            }
            Special::Query(query, Finish { room, append }) => {
                let answered = match screen(&query, peer) {
                    Screened::Query(plain) => self.write_reply(&query, room, &plain, peer, out),
                    Screened::Fault(fault) => self.write_fault(&query, &fault, peer, out),
                    Screened::Ping(opt) => self.write_ping(&query, opt, peer, out),
                    Screened::Silence(_) => false,
                };
                if answered {
                    append(out);
                }
                Ok(answered)
            }
            Special::Later(messages) => {
                self.later = Some(messages);
                Ok(false)
            }
        }
    }

    /// Asks a client over its limit to use TCP, if its message is a query. False if it gets no
    /// reply.
    fn write_cut(&mut self, wire: &[u8], limited: Limited, out: &mut Vec<u8>) -> bool {
        let question = Question::of(wire);
        let answered = limited == Limited::Cut && question.opcode == 0;
        self.withheld.count_limited(if answered {
            RateLimitedReply::Truncated
        } else {
            RateLimitedReply::Nothing
        });
        if answered {
            *out = question.bare(ResponseCode::NoError);
            out[2] |= TC;
        }
        answered
    }
}

/// Tells whether a message is a NOTIFY or an UPDATE.
pub(super) fn is_notify_or_update(wire: &[u8]) -> bool {
    matches!((wire[2] >> 3) & 0x0f, 4 | 5)
}

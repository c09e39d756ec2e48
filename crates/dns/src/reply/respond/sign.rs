//! Signs the answers for clients that ask for DNSSEC.

use std::sync::Arc;

use hickory_proto::op::ResponseCode;
use holdfast_types::Timestamp;
use metrics::counter;

use super::{Counted, PendingQuery, Responder, UnsignedAnswer, write_bare};
use crate::base::class::Class;
use crate::base::limits::{AA, TC};
use crate::base::metric;
use crate::base::peer::Transport;
use crate::dnssec::{self, Completed, Signers, apex};
use crate::reply::rate_limit::prefix_of;
use crate::reply::reply_opt::{ExtendedError, Remarks};

/// The type that replaces RRSIG in the handler's query. Only the signatures of its answer are sent
/// (RFC 8482, 4.1).
const ANY: u16 = 255;

/// Tells whether a question is for records that only signed zones have.
pub(super) fn is_of_signing(signers: &Signers, asked: &PendingQuery<'_>) -> bool {
    !signers.is_empty()
        && (apex::is_asked(asked.wire, asked.query)
            || dnssec::is_signature_asked(signers, asked.wire, asked.query))
}

impl Responder {
    /// Tells whether the question is for the signatures of a name in a signed zone.
    pub(super) fn is_signature_asked(&self, asked: &PendingQuery<'_>) -> bool {
        let signers = self.handler.published().map(|published| published.signers());
        signers.is_some_and(|all| dnssec::is_signature_asked(all, asked.wire, asked.query))
    }

    /// Makes the message that the handler decodes.
    pub(super) fn message_of(&self, asked: &PendingQuery<'_>) -> Vec<u8> {
        let mut message = asked.query.normalized(asked.wire);
        if self.is_signature_asked(asked) {
            let kind = asked.query.name_end..asked.query.name_end + 2;
            message[kind].copy_from_slice(&ANY.to_be_bytes());
        }
        message
    }

    /// Writes the reply to a question for the keys of a signed zone. `None` for any other question.
    pub(super) fn write_apex(
        &self,
        asked: &PendingQuery<'_>,
        out: &mut Vec<u8>,
    ) -> Option<UnsignedAnswer> {
        let published = self.handler.published()?;
        let (signers, answers) = (published.signers(), &**published.answers());
        let zone = apex::answer(signers, answers, asked.wire, asked.query, out)?;
        if out.len() > usize::from(asked.context.limit) {
            write_cut(asked, out);
        }
        let code = ResponseCode::NoError;
        let counters = Arc::clone(published.counters().at(Some(zone)));
        let counted = Counted::Apex((code, Class::Positive), counters);
        Some(UnsignedAnswer { code, remarks: Remarks::default(), counted })
    }

    /// Adds signatures and proofs to an answer, if the client asks for DNSSEC.
    ///
    /// An answer that cannot be signed in time, or gets too long, is truncated over UDP and refused
    /// over TCP. `exists` says that the name itself exists, and no wildcard was used.
    pub(super) fn sign(
        &mut self,
        asked: &PendingQuery<'_>,
        &UnsignedAnswer { code, remarks, .. }: &UnsignedAnswer,
        exists: bool,
        out: &mut Vec<u8>,
    ) -> (ResponseCode, Remarks) {
        let Some(opt) = asked.query.opt.filter(|opt| opt.dnssec_ok) else { return (code, remarks) };
        let Some(published) = self.handler.published() else { return (code, remarks) };
        let (signers, answers) = (published.signers(), &**published.answers());
        let now = self.source.signing().map_or(Timestamp(0), |(signing, _)| signing.clock.now());
        let step = dnssec::SigningRequest {
            name_end: asked.query.name_end,
            limit: asked.context.limit,
            compact_ok: opt.compact_ok,
            exists,
            network: prefix_of(asked.peer.address.ip()),
            now,
        };
        let completed = match &mut self.completer {
            Some(completer) => completer.complete(signers, answers, step, out),
            None => dnssec::unable(signers, asked.name()),
        };
        match completed {
            Completed::Unsigned | Completed::Signed => (code, remarks),
            Completed::Unable => refuse(asked, "key", ExtendedError::Unsignable, out),
            Completed::Behind => refuse(asked, "clock", ExtendedError::ClockBehind, out),
            Completed::Exhausted | Completed::Formless
                if asked.peer.transport == Transport::Udp =>
            {
                write_cut(asked, out);
                (ResponseCode::NoError, remarks)
            }
            Completed::Exhausted => refuse(asked, "limit", ExtendedError::NotReady, out),
            Completed::Formless => refuse(asked, "form", ExtendedError::Formless, out),
        }
    }
}

/// Replaces an answer by SERVFAIL, and counts the reason.
fn refuse(
    asked: &PendingQuery<'_>,
    why: &'static str,
    error: ExtendedError,
    out: &mut Vec<u8>,
) -> (ResponseCode, Remarks) {
    counter!(metric::UNSIGNED, "why" => why).increment(1);
    write_bare(asked.wire, ResponseCode::ServFail, Some(asked.query.question_end()), out);
    (ResponseCode::ServFail, error.into())
}

/// Replaces an answer by a truncated one, so that the client asks again over TCP.
fn write_cut(asked: &PendingQuery<'_>, out: &mut Vec<u8>) {
    write_bare(asked.wire, ResponseCode::NoError, Some(asked.query.question_end()), out);
    out[2] |= TC | AA;
}

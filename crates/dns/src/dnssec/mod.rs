//! Adds signatures and proofs to the replies for clients that ask for DNSSEC (RFC 4035, 3.1).
//!
//! ```text
//! plain ──┐              ┌─ sets ─▶ RRSIGs: by digest of what is signed, from memory, or made here
//! handler ┼─▶ reply ─▶ Completer ─ negative ─▶ NSEC (compact, RFC 9824) or NSEC3 (RFC 5155) ─▶ RRSIGs
//! Presigner ┘ (questions that may come later; no client gets these replies)
//! ```
//!
//! The reply is parsed, and written again with signatures and proofs. So the same code signs the
//! compiled answers and the handler's, for every type and every choice of records. A signature is
//! cached under the digest of the data that it covers. So an answer after a failover finds the
//! signature that was made before.
//!
//! Invariant: such a client never gets a partly signed reply of a signed zone. A reply that cannot
//! be signed in time is truncated (TC) or refused.

pub(crate) mod apex;
mod budget;
mod caching_signer;
mod canonical;
mod denial;
mod existence;
mod message;
mod name;
mod nsec3;
mod presigned;
mod response_signer;
mod signatures;
mod zone;

pub(crate) use caching_signer::CachingSigner;
pub(crate) use response_signer::{Completed, ResponseSigner, SigningRequest};
pub(crate) use signatures::Signatures;
pub(crate) use zone::{Signers, SigningStatus};
pub use zone::{SigningContext, Unsignable, UnsignableReason};

use crate::base::limits::HEADER;
use crate::base::query::Query;

/// Tells whether a question is for the signatures of a name in a signed zone.
pub(crate) fn is_signature_asked(signers: &Signers, wire: &[u8], query: &Query) -> bool {
    let kind = u16::from_be_bytes([wire[query.name_end], wire[query.name_end + 1]]);
    kind == caching_signer::RRSIG
        && query.opt.is_some_and(|opt| opt.dnssec_ok)
        && signers.zone_of(&wire[HEADER..query.name_end].to_ascii_lowercase()).is_some()
}

/// The result for a reply on an agent that cannot sign at all.
pub(crate) fn unable(signers: &Signers, name: &[u8]) -> Completed {
    if signers.is_empty() || signers.zone_of(&name.to_ascii_lowercase()).is_none() {
        Completed::Unsigned
    } else {
        Completed::Unable
    }
}

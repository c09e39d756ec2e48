//! Finds the signatures of record sets in the cache, or makes them: for replies within a limit, or
//! in advance.
//!
//! Invariant: a signature depends only on the data that it covers, so every thread can use it.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::answers::Answers;
use holdfast_sign::{Signed as Covered, Slot, digest_of, push_rrsig_head, slot_at, sorted_into};
use holdfast_types::Timestamp;
use metrics::Counter;

use super::budget::{Budget, Demand};
use super::existence::is_made_up;
use super::message::{push_fixed, push_owner};
use super::name::{label_count, shift_of};
use super::presigned::Filler;
use super::signatures::{Own, Signature, Signatures};
use super::zone::ZoneSigner;
use crate::base::metric;

pub(super) const RRSIG: u16 = 46;
/// The time before the end of a signature's slot at which the next signature is made.
pub(super) const LEAD: Duration = Duration::from_secs(3600);

/// Finds signatures in the cache, or makes them.
#[derive(Debug)]
pub(crate) struct CachingSigner {
    shared: Arc<Signatures>,
    purpose: Purpose,
    covered: Vec<u8>,
    made: Counter,
}

/// The purpose for which a maker signs.
#[derive(Debug)]
enum Purpose {
    /// The signature is needed for the reply to a client.
    Reply { own: Own, budget: Budget },
    /// The signature is made in advance. `left_out` counts those that found no room.
    Ahead { filler: Filler, left_out: usize },
}

/// A set of records to sign.
pub(super) struct Set<'a, 'b> {
    /// The owner that the signature covers. It is the wildcard, if one was used.
    pub(super) covered: &'a [u8],
    pub(super) kind: u16,
    pub(super) ttl: u32,
    pub(super) data: &'b mut [&'a [u8]],
}

/// The facts about a reply that its signatures depend on.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplyContext<'a> {
    pub(super) answers: &'a Answers,
    /// The name in the question, in wire form and lower case.
    pub(super) question: &'a [u8],
    /// The client's network.
    pub(super) network: u64,
    pub(super) now: Timestamp,
}

impl CachingSigner {
    pub(super) fn for_replies(shared: Arc<Signatures>) -> Self {
        let purpose = Purpose::Reply { own: Own::default(), budget: Budget::default() };
        Self { shared, purpose, covered: Vec::new(), made: metric::signatures("asked") }
    }

    pub(super) fn ahead(shared: Arc<Signatures>) -> Self {
        let purpose = Purpose::Ahead { filler: Filler::default(), left_out: 0 };
        Self { shared, purpose, covered: Vec::new(), made: metric::signatures("presigned") }
    }

    /// Begins a round of signing in advance. Does nothing for replies.
    pub(crate) fn begin(&mut self) {
        if let Purpose::Ahead { filler, left_out } = &mut self.purpose {
            filler.begin();
            *left_out = 0;
        }
    }

    /// Ends a round, and removes the signatures that it did not need.
    ///
    /// Returns the number of signatures in the cache, and of those that found no room.
    pub(crate) fn end(&mut self) -> (usize, usize) {
        match &mut self.purpose {
            Purpose::Ahead { filler, left_out } => (filler.end(&self.shared.presigned), *left_out),
            Purpose::Reply { .. } => (0, 0),
        }
    }

    /// Appends the signatures of a set, one by each key, and returns their number.
    ///
    /// `None` if a signature would exceed the limit. In advance, those of the next time slot are
    /// made too, if it is near.
    pub(super) fn push_signatures(
        &mut self,
        zone: &ZoneSigner,
        mut set: Set<'_, '_>,
        owner: &[u8],
        reply: ReplyContext<'_>,
        out: &mut Vec<u8>,
    ) -> Option<u16> {
        let (validity, shift) = (zone.dnssec.validity, shift_of(set.covered));
        let slot = slot_at(reply.now, validity, shift);
        self.push_slot(zone, &mut set, owner, reply, &slot, out)?;
        let ends = Timestamp(slot.ends.saturating_mul(1000));
        if matches!(self.purpose, Purpose::Ahead { .. }) && ends <= reply.now + LEAD {
            let next = slot_at(ends, validity, shift);
            self.push_slot(zone, &mut set, owner, reply, &next, out)?;
        }
        // A zone has one key, or two.
        Some(zone.keys.len() as u16)
    }

    fn push_slot(
        &mut self,
        zone: &ZoneSigner,
        set: &mut Set<'_, '_>,
        owner: &[u8],
        reply: ReplyContext<'_>,
        slot: &Slot,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let covered = Covered {
            kind: set.kind,
            labels: label_count(set.covered),
            ttl: set.ttl,
            signer: &zone.apex,
        };
        for (place, (algorithm, tag, _)) in zone.keys.iter().enumerate() {
            self.covered.clear();
            push_rrsig_head(&covered, slot, (*algorithm, *tag), &mut self.covered);
            let head = self.covered.len();
            sorted_into(set.covered, set.kind, set.ttl, set.data, &mut self.covered);
            let signature = self.signature(zone, place, set.covered, set.kind, reply)?;
            push_owner(owner, reply.question, out);
            push_fixed(RRSIG, set.ttl, head + signature.len(), out);
            out.extend_from_slice(&self.covered[..head]);
            out.extend_from_slice(&signature);
        }
        Some(())
    }

    /// Finds or makes the signature of the covered data by one key of the zone.
    fn signature(
        &mut self,
        zone: &ZoneSigner,
        key: usize,
        owner: &[u8],
        kind: u16,
        reply: ReplyContext<'_>,
    ) -> Option<Signature> {
        let digest = digest_of(&self.covered);
        let known = self.shared.find(&digest);
        match &mut self.purpose {
            Purpose::Reply { own, budget } => {
                if let Some(known) = known.or_else(|| own.find(&digest)) {
                    return Some(known);
                }
                let demand = match is_made_up(reply.answers, &zone.name, owner, kind) {
                    true => Demand::MadeUp(reply.network),
                    false => Demand::Declared,
                };
                if !budget.take(reply.now, demand) {
                    return None;
                }
                let signature = zone.keys[key].2.sign(&self.covered);
                self.made.increment(1);
                own.keep(digest, signature);
                if demand == Demand::Declared {
                    self.shared.share(digest, signature);
                }
                Some(signature)
            }
            Purpose::Ahead { filler, left_out } => {
                let signature = known.unwrap_or_else(|| {
                    self.made.increment(1);
                    zone.keys[key].2.sign(&self.covered)
                });
                let room = filler.put(&self.shared.presigned, digest, signature);
                *left_out += usize::from(!room);
                Some(signature)
            }
        }
    }
}

//! Signing keys of a zone, and their rollover.
//!
//! One key signs everything (a combined signing key). During a rollover there are two, and both
//! sign everything (RFC 6781, 4.1.3).
//!
//! ```text
//! Enable ─▶ [k1]      no CDS  ── every cache knows k1 ─▶ CDS: k1
//!                                                           │ StartRollover
//!                                                           ▼
//!           [k1, k2]  CDS: k1 ── every cache knows k2 ─▶ CDS: k2 ── the parent names k2 and not k1, for as long as
//!                                                                   its former DS may be kept ── FinishRollover ─▶ [k2]
//! AbandonRollover ─▶ [k1]  while the parent does not name k2, for as long as a DS of it may be kept
//! Disable ─▶ []       once the parent names no key, for as long as its former DS may be kept
//! ```
//!
//! Invariant: no key is removed, or published to the parent, while a resolver might reject the zone
//! because of it. An operator can force it with a reason. `steps` computes these times. The state
//! never sees a private key, because it is sealed before it is proposed. An agent queries the
//! parent before a step, and the state only remembers the result.

pub mod ds;
mod obstacle;
mod steps;

pub use ds::Ds;
pub use steps::cached_until;

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::name::DnsName;
use crate::sealed::Sealed;
use crate::spec::{KeyAlgorithm, PropagationDelays};
use crate::time::Timestamp;

/// Flags of a key that signs everything: zone key and secure entry point (RFC 4034, 2.1.1).
pub const KEY_FLAGS: u16 = 257;

/// A signing key of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneKey {
    /// Algorithm of the key.
    pub algorithm: KeyAlgorithm,
    /// Public key, as in a DNSKEY record.
    pub public: Vec<u8>,
    /// Sealed private key.
    pub private: Sealed,
    /// Time at which the key entered the log; 0 in a proposal.
    pub created: Timestamp,
}

impl ZoneKey {
    /// Returns the data of the key's DNSKEY record (RFC 4034, 2.1).
    pub fn dnskey(&self) -> Vec<u8> {
        let mut data = Vec::with_capacity(4 + self.public.len());
        data.extend_from_slice(&KEY_FLAGS.to_be_bytes());
        data.extend_from_slice(&[3, self.algorithm.number()]);
        data.extend_from_slice(&self.public);
        data
    }

    /// Returns the key tag (RFC 4034, appendix B).
    pub fn tag(&self) -> u16 {
        let sum: u32 = (self.dnskey().iter().enumerate())
            .map(|(place, byte)| u32::from(*byte) << if place % 2 == 0 { 8 } else { 0 })
            .sum();
        ((sum + (sum >> 16)) & 0xffff) as u16
    }

    /// Returns the context for which a zone's private key is sealed.
    pub fn sealing_context(zone: &DnsName) -> String {
        alloc::format!("dnssec {zone}")
    }

    /// Checks that the key is valid. Errors: the reason why not.
    pub fn validate(&self) -> Result<(), &'static str> {
        if self.public.len() != self.algorithm.public_length() {
            return Err("the public key has not as many bytes as its algorithm asks");
        }
        if !self.private.is_bounded() {
            return Err("the sealed private key is too long");
        }
        Ok(())
    }
}

/// DS records of the parent zone, as an agent last saw them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentDs {
    /// The records in ascending order.
    pub records: Vec<Ds>,
    /// Longest TTL that the parent was seen to use for DS records; zero if unknown.
    pub ttl: Duration,
    /// Time since which every query has found these records, without too long a gap (see `steps`).
    pub since: Timestamp,
    /// Time of the last query; `None` if CDS has changed since, so that it does not count.
    pub seen_at: Option<Timestamp>,
}

/// Signing keys of a zone, with the state of their rollover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signing {
    /// The keys, oldest first, which all sign.
    ///
    /// An unsigned zone has none, and one in a rollover two.
    pub keys: Vec<ZoneKey>,
    /// Time until which caches may hold data that the newest key has not signed.
    ///
    /// Name servers that lag are not included.
    pub cached_until: Timestamp,
    /// `true` if every cache knows the newest key, or if there is no other key to publish.
    pub ready: bool,
    /// DS records of the parent; `None` if no agent has queried them since the zone was signed.
    pub parent: Option<ParentDs>,
}

/// A change of a zone's signing keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SigningChange {
    /// Signs the zone with this key.
    Enable(ZoneKey),
    /// Starts a rollover: adds the key that replaces the present one.
    StartRollover(ZoneKey),
    /// Records the parent's DS records.
    NoteParent {
        /// The records, at most [`ds::MAX_DS`].
        records: Vec<Ds>,
        /// TTL of the records at the parent; zero if unknown.
        ttl: Duration,
    },
    /// Ends a rollover: removes the old key; needs a reason if it is not safe yet.
    FinishRollover {
        /// Reason for forcing the step before it is safe.
        forced: Option<String>,
    },
    /// Abandons a rollover: removes the new key, and keeps the old one.
    ///
    /// It needs a reason while the parent may name the new key.
    AbandonRollover {
        /// Reason for forcing the step before it is safe.
        forced: Option<String>,
    },
    /// Stops signing the zone; needs a reason while the parent has DS records.
    Disable {
        /// Reason for forcing the step before it is safe.
        forced: Option<String>,
    },
}

impl SigningChange {
    /// Name of the change in the audit log.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Enable(_) => "enabled",
            Self::StartRollover(_) => "rollover started",
            Self::NoteParent { .. } => "parent seen",
            Self::FinishRollover { .. } => "rollover finished",
            Self::AbandonRollover { .. } => "rollover abandoned",
            Self::Disable { .. } => "disabled",
        }
    }
}

impl Signing {
    /// Returns the keys that the parent should name, which CDS and CDNSKEY publish (RFC 7344).
    pub fn for_parent(&self) -> &[ZoneKey] {
        let newest = self.keys.len().saturating_sub(1);
        if self.ready { &self.keys[newest..] } else { &self.keys[..newest] }
    }

    /// Returns the time from which the parent may have this key's DS alone, if still to come.
    pub fn due_of(&self, key: &ZoneKey, delays: PropagationDelays) -> Option<Timestamp> {
        self.due(delays).filter(|_| self.keys.last() == Some(key))
    }

    /// Returns the time at which the newest key can be published to the parent, if it is still to
    /// come.
    pub fn due(&self, delays: PropagationDelays) -> Option<Timestamp> {
        (!self.keys.is_empty() && !self.ready).then(|| self.ready_at(delays))
    }

    /// Adds a key; until `cached_until` caches may hold data that it has not signed.
    pub fn add(&mut self, key: ZoneKey, cached_until: Timestamp) {
        self.keys.push(key);
        self.cached_until = cached_until;
        self.ready = false;
    }

    /// Removes the old key.
    ///
    /// If that is forced early, the new key is published to the parent at once.
    pub fn remove_old(&mut self) {
        self.keys.remove(0);
        self.ready = true;
    }

    /// Removes the new key, and keeps the old one, which every cache knows.
    pub fn remove_new(&mut self) {
        self.keys.truncate(1);
        self.ready = true;
    }

    /// Publishes the newest key to the parent.
    ///
    /// From then on its DS may appear there at any time, so earlier queries that found none do not
    /// count.
    pub fn tell_newest(&mut self) {
        self.ready = true;
        if let Some(parent) = self.parent.as_mut().filter(|parent| parent.records.is_empty()) {
            parent.seen_at = None;
        }
    }

    /// Records the parent's DS records, and returns `true` if they or the start of their run
    /// changed.
    pub fn note_parent(
        &mut self,
        records: &[Ds],
        ttl: Duration,
        delays: PropagationDelays,
        now: Timestamp,
    ) -> bool {
        let mut records = records.to_vec();
        records.sort_unstable();
        records.dedup();
        let Some(before) = self.parent.take() else {
            self.parent = Some(ParentDs { records, ttl, since: now, seen_at: Some(now) });
            return true;
        };
        let goes_on = before.records == records && before.counts_at(delays, now);
        let since = if goes_on { before.since } else { now };
        // What was replaced may be kept for as long as its own TTL said.
        let ttl = before.ttl.max(ttl);
        let differs = !goes_on || ttl != before.ttl;
        self.parent = Some(ParentDs { records, ttl, since, seen_at: Some(now) });
        differs
    }
}

#[cfg(test)]
mod tests;

//! DNSSEC rules of a zone (RFC 4033–4035).
//!
//! A zone is signed once it has keys. Commands create them, and the state stores them beside the
//! declaration.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::SpecError;
use super::bounds::{LONGEST_RULE, within};

/// Signature algorithm of new keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum KeyAlgorithm {
    /// ECDSA over P-256 with SHA-256, number 13 (RFC 6605).
    #[default]
    EcdsaP256,
    /// Ed25519, number 15 (RFC 8080).
    Ed25519,
}

impl KeyAlgorithm {
    /// Number of the algorithm (IANA, DNS Security Algorithm Numbers).
    pub fn number(self) -> u8 {
        match self {
            Self::EcdsaP256 => 13,
            Self::Ed25519 => 15,
        }
    }

    /// Name of the algorithm in manifests.
    pub fn label(self) -> &'static str {
        match self {
            Self::EcdsaP256 => "ecdsa-p256",
            Self::Ed25519 => "ed25519",
        }
    }

    /// Length of a public key in bytes.
    pub fn public_length(self) -> usize {
        match self {
            Self::EcdsaP256 => 64,
            Self::Ed25519 => 32,
        }
    }
}

/// Method for proving that a name or record does not exist.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Denial {
    /// One NSEC record for the queried name (RFC 9824), signed at the query.
    ///
    /// Answers are smallest, and other names stay hidden.
    #[default]
    Compact,
    /// The chain of hashed names (RFC 5155), without salt or further iterations (RFC 9276).
    ///
    /// No query causes a signature, and other servers can serve the zone.
    Nsec3,
}

impl Denial {
    /// Name of the method in manifests.
    pub fn label(self) -> &'static str {
        match self {
            Self::Compact => "compact",
            Self::Nsec3 => "nsec3",
        }
    }
}

/// Times that changes need to reach all name servers, for which key changes wait beside TTLs.
///
/// The present declaration counts, so a new one also moves waits that have begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PropagationDelays {
    /// Time within which every agent serves a change of the zone (Dprp in RFC 7583), 1 s – 7 days.
    pub zone: Duration,
    /// Time within which every server of the parent serves changed DS records (DprpP), 1 s – 7
    /// days.
    pub parent: Duration,
}

impl PropagationDelays {
    /// Shortest delay.
    ///
    /// Without any, a wait would end before the change has been sent.
    const SHORTEST: Duration = Duration::from_secs(1);
    /// Longest delay.
    ///
    /// A server that lags for longer is broken, and needs a repair.
    const LONGEST: Duration = LONGEST_RULE;

    fn validate(self) -> Result<(), SpecError> {
        let bounds = (Self::SHORTEST, Self::LONGEST);
        within("dnssec.zone_propagation_delay", self.zone, bounds)?;
        within("dnssec.parent_propagation_delay", self.parent, bounds)
    }
}

impl Default for PropagationDelays {
    fn default() -> Self {
        Self { zone: Duration::from_secs(5 * 60), parent: Duration::from_secs(60 * 60) }
    }
}

/// DNSSEC settings of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dnssec {
    /// Algorithm of new keys; existing keys keep theirs.
    pub algorithm: KeyAlgorithm,
    /// Method for proving that a name or record does not exist.
    pub denial: Denial,
    /// Validity of a signature, 2–90 days.
    ///
    /// Each agent replaces a signature when half of that is left.
    pub validity: Duration,
    /// Propagation times for which key changes wait beside TTLs.
    pub delays: PropagationDelays,
}

impl Default for Dnssec {
    fn default() -> Self {
        Self {
            algorithm: KeyAlgorithm::default(),
            denial: Denial::default(),
            validity: Duration::from_secs(14 * 86_400),
            delays: PropagationDelays::default(),
        }
    }
}

impl Dnssec {
    /// Checks that all fields are valid. Errors: the first invalid field.
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        let day = Duration::from_secs(86_400);
        within("dnssec.validity", self.validity, (2 * day, 90 * day))?;
        self.delays.validate()
    }

    /// Returns `true` if the same keys give the same signatures and proofs under both declarations.
    pub fn signs_as(&self, other: &Self) -> bool {
        let by = |dnssec: &Self| (dnssec.denial, dnssec.validity);
        by(self) == by(other)
    }
}

//! TSIG keys (RFC 8945), which sign DNS messages, with their sealed secrets.
//!
//! The state holds no secret in plain text, and computes no signature; the `dns` crate does.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::name::DnsName;
use crate::sealed::Sealed;

/// Signature algorithm of a TSIG key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TsigAlgorithm {
    /// HMAC with SHA-256.
    HmacSha256,
    /// HMAC with SHA-384.
    HmacSha384,
    /// HMAC with SHA-512.
    HmacSha512,
}

impl TsigAlgorithm {
    /// All algorithms.
    pub const ALL: [Self; 3] = [Self::HmacSha256, Self::HmacSha384, Self::HmacSha512];

    /// Name of the algorithm in the protocol and in other servers' files.
    pub fn label(self) -> &'static str {
        match self {
            Self::HmacSha256 => "hmac-sha256",
            Self::HmacSha384 => "hmac-sha384",
            Self::HmacSha512 => "hmac-sha512",
        }
    }
}

impl fmt::Display for TsigAlgorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}

impl FromStr for TsigAlgorithm {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|algorithm| algorithm.label() == text);
        found.ok_or_else(|| format!("{text:?} is none of hmac-sha256, hmac-sha384, hmac-sha512"))
    }
}

/// A TSIG key, which signs transfers and updates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TsigKey {
    /// Algorithm of the key.
    pub algorithm: TsigAlgorithm,
    /// Secret of the key, sealed for [`TsigKey::context`].
    pub secret: Sealed,
}

impl TsigKey {
    /// Most TSIG keys of a group.
    pub const MAX_KEYS: usize = 256;
    /// Shortest secret in bytes; a shorter one can be guessed (RFC 8945, 8).
    pub const MIN_SECRET: usize = 16;

    /// Returns the context for which the secret of a key is sealed.
    pub fn context(name: &DnsName) -> String {
        format!("tsig {name}")
    }
}

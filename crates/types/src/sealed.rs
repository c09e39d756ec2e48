//! Sealed secrets: encrypted bytes in the replicated state that only agents with the sealing key
//! can read.
//!
//! A secret is sealed before it is proposed, so the state never sees it in plain text. The crate
//! `holdfast-seal` seals and opens secrets.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use data_encoding::{BASE64, HEXLOWER};
use serde::{Deserialize, Serialize};

/// Id of a sealing key, which is the first bytes of its hash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SealingKeyId(pub [u8; 8]);

impl fmt::Display for SealingKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

impl FromStr for SealingKeyId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = HEXLOWER.decode(text.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or("the id of a sealing key has 16 hexadecimal digits")
    }
}

impl fmt::Debug for SealingKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A sealed secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    /// Id of the key that opens it.
    pub key: SealingKeyId,
    /// Nonce, which is never used twice with one key.
    pub nonce: [u8; Self::NONCE],
    /// Encrypted secret with its tag; at most [`Sealed::MAX_CIPHERTEXT`] bytes.
    pub ciphertext: Vec<u8>,
}

impl Sealed {
    /// Prefix of a text that holds a sealed value in place of the value.
    pub const TEXT: &str = "sealed:";
    /// Length of a nonce in bytes.
    pub const NONCE: usize = 12;
    /// Longest secret in bytes.
    pub const MAX_SECRET: usize = 1024;
    /// Longest ciphertext in bytes: a secret and its tag.
    pub const MAX_CIPHERTEXT: usize = Self::MAX_SECRET + Self::TAG;
    /// Length of the tag that ends a ciphertext, in bytes.
    const TAG: usize = 16;

    /// Returns `true` if the ciphertext is within its limit.
    pub fn is_bounded(&self) -> bool {
        self.ciphertext.len() <= Self::MAX_CIPHERTEXT
    }

    /// Reads a sealed value from its text; `None` if the text is something else.
    pub fn from_text(text: &str) -> Option<Self> {
        let (key, bytes) = text.strip_prefix(Self::TEXT)?.split_once(':')?;
        let bytes = BASE64.decode(bytes.as_bytes()).ok()?;
        let (nonce, ciphertext) = bytes.split_first_chunk()?;
        Some(Self { key: key.parse().ok()?, nonce: *nonce, ciphertext: ciphertext.to_vec() })
    }

    /// Returns the text that stands in the place of the secret.
    pub fn to_text(&self) -> String {
        let bytes = [&self.nonce[..], &self.ciphertext].concat();
        alloc::format!("{}{}:{}", Self::TEXT, self.key, BASE64.encode(&bytes))
    }

    /// Returns `true` for a text that has all parts of a sealed value.
    ///
    /// These are the prefix, the id of the key, a colon, and nonce and ciphertext in base64.
    pub fn is_whole(text: &str) -> bool {
        let parts = text.strip_prefix(Self::TEXT).and_then(|rest| rest.split_once(':'));
        parts.is_some_and(|(key, bytes)| {
            let key = HEXLOWER.decode(key.as_bytes());
            let bytes = BASE64.decode(bytes.as_bytes());
            key.is_ok_and(|key| key.len() == size_of::<SealingKeyId>())
                && bytes.is_ok_and(|bytes| bytes.len() >= Self::NONCE + Self::TAG)
        })
    }
}

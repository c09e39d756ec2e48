//! The header of a backup: where and when it was taken, and what it must contain.

use std::collections::BTreeSet;
use std::time::Duration;

use data_encoding::HEXLOWER;
use holdfast_state::Snapshot;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_types::sealed::SealingKeyId;
use holdfast_types::{Sealed, Timestamp, stored};
use serde::{Deserialize, Serialize};

/// The header of a backup. A reader ignores fields that it does not know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    /// Name of the cluster.
    pub cluster: String,
    /// Generation of the group.
    pub generation: u64,
    /// Name of the agent that took it.
    pub agent: String,
    /// Version of that agent's program.
    pub program: String,
    /// Logic version in force.
    pub logic_version: u32,
    /// Log index of the last entry in the state.
    pub index: u64,
    /// The group's time at that entry.
    #[serde(rename = "at_ms")]
    pub at: Timestamp,
    /// The agent's last contact with a quorum. Later changes may be missing.
    #[serde(rename = "known_until_ms")]
    pub known_until: Timestamp,
    /// The group's time at which it was taken.
    #[serde(rename = "taken_at_ms")]
    pub taken_at: Timestamp,
    /// Whether the agent had a quorum.
    pub quorum: bool,
    /// Hash of the state.
    #[serde(with = "as_text::hash")]
    pub state_hash: Hash,
    /// Head after which the agent's audit chain began.
    #[serde(with = "as_text::head")]
    pub audit_base: Head,
    /// Head after which the records of this file begin.
    #[serde(with = "as_text::head")]
    pub audit_after: Head,
    /// Head of the chain in the state, with which the records end.
    #[serde(with = "as_text::head")]
    pub audit_head: Head,
    /// Sealing keys that the secrets in force need.
    #[serde(with = "as_text::keys")]
    pub sealing_keys: Vec<SealingKeyId>,
}

impl BackupHeader {
    /// Whether the file has the whole audit chain.
    pub fn is_whole(&self) -> bool {
        self.audit_after == self.audit_base
    }

    /// Number of audit records in the file.
    pub fn records(&self) -> u64 {
        self.audit_head.length.saturating_sub(self.audit_after.length)
    }

    /// How old the state was when the backup was taken; zero with a quorum.
    pub fn age(&self) -> Duration {
        if self.quorum { Duration::ZERO } else { self.taken_at.since(self.known_until) }
    }
}

/// Returns the key in force and those of the present secrets. Older revisions may need others.
pub fn keys_needed(state: &Snapshot) -> Vec<SealingKeyId> {
    let signing = state.zones.values().flat_map(|zone| &zone.signing.keys);
    let mut ids: BTreeSet<_> = signing.map(|key| key.private.key).collect();
    ids.extend(state.tsig_keys.values().map(|key| key.secret.key));
    ids.extend(state.sealing.key);
    for service in state.services.values() {
        ids.extend(named_in(&stored::encode(&service.spec.checks, state.logic_version).bytes));
    }
    ids.extend(named_in(&stored::encode(&state.resources, state.logic_version).bytes));
    ids.into_iter().collect()
}

/// Finds the keys of sealed texts, which stand in stored bytes as they are written.
fn named_in(bytes: &[u8]) -> Vec<SealingKeyId> {
    let id = |window: &[u8]| {
        unhex(window.strip_prefix(Sealed::TEXT.as_bytes())?.strip_suffix(b":")?).map(SealingKeyId)
    };
    bytes.windows(Sealed::TEXT.len() + 2 * size_of::<SealingKeyId>() + 1).filter_map(id).collect()
}

/// Reads exactly `N` bytes from hexadecimal digits.
pub(crate) fn unhex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    HEXLOWER.decode(text).ok()?.try_into().ok()
}

/// Hashes and ids as hexadecimal digits.
mod as_text {
    use serde::de::Error;

    fn bytes<const N: usize, E: Error>(text: &str) -> Result<[u8; N], E> {
        super::unhex(text.as_bytes()).ok_or_else(|| E::custom("expected hexadecimal digits"))
    }

    pub(super) mod hash {
        use holdfast_state::audit::chain::Hash;
        use serde::{Deserialize as _, Deserializer, Serializer};

        pub(crate) fn serialize<S: Serializer>(hash: &Hash, to: S) -> Result<S::Ok, S::Error> {
            to.collect_str(hash)
        }

        pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Hash, D::Error> {
            super::bytes(&String::deserialize(from)?).map(Hash)
        }
    }

    pub(super) mod head {
        use holdfast_state::audit::chain::{Hash, Head};
        use serde::{Deserialize, Deserializer, Serialize, Serializer};

        #[derive(Serialize, Deserialize)]
        struct Text {
            length: u64,
            #[serde(with = "super::hash")]
            hash: Hash,
        }

        pub(crate) fn serialize<S: Serializer>(head: &Head, to: S) -> Result<S::Ok, S::Error> {
            Text { length: head.length, hash: head.hash }.serialize(to)
        }

        pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Head, D::Error> {
            Text::deserialize(from).map(|Text { length, hash }| Head { length, hash })
        }
    }

    pub(super) mod keys {
        use holdfast_types::sealed::SealingKeyId;
        use serde::{Deserialize as _, Deserializer, Serializer};

        pub(crate) fn serialize<S: Serializer>(
            ids: &[SealingKeyId],
            to: S,
        ) -> Result<S::Ok, S::Error> {
            to.collect_seq(ids.iter().map(ToString::to_string))
        }

        pub(crate) fn deserialize<'a, D: Deserializer<'a>>(
            from: D,
        ) -> Result<Vec<SealingKeyId>, D::Error> {
            let texts = Vec::<String>::deserialize(from)?;
            texts.iter().map(|text| super::bytes(text).map(SealingKeyId)).collect()
        }
    }
}

//! Conversions for DNSSEC settings and keys.

use holdfast_types::spec::{Denial, Dnssec, KeyAlgorithm, PropagationDelays};
use holdfast_types::zone::signing::{Ds, ParentDs, Signing, SigningChange, ZoneKey};

use crate::convert::Convert;
use crate::convert::mapping::{List, Millis, Narrow, Nested, Required, message};
use crate::convert::primitive::{enumerated, from_list, from_ms, list, ms};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

impl Convert for KeyAlgorithm {
    type Proto = i32;

    fn to_proto(&self) -> i32 {
        match self {
            Self::EcdsaP256 => pb::KeyAlgorithm::EcdsaP256.into(),
            Self::Ed25519 => pb::KeyAlgorithm::Ed25519.into(),
        }
    }

    fn from_proto(number: i32) -> Result<Self, DecodeError> {
        match pb::KeyAlgorithm::try_from(number) {
            Ok(pb::KeyAlgorithm::EcdsaP256) => Ok(Self::EcdsaP256),
            Ok(pb::KeyAlgorithm::Ed25519) => Ok(Self::Ed25519),
            Ok(pb::KeyAlgorithm::Unspecified) | Err(_) => Err(DecodeError::missing("")),
        }
    }
}

impl Convert for Denial {
    type Proto = i32;

    fn to_proto(&self) -> i32 {
        match self {
            Self::Compact => pb::Denial::Compact.into(),
            Self::Nsec3 => pb::Denial::Nsec3.into(),
        }
    }

    fn from_proto(number: i32) -> Result<Self, DecodeError> {
        match pb::Denial::try_from(number) {
            Ok(pb::Denial::Compact) => Ok(Self::Compact),
            Ok(pb::Denial::Nsec3) => Ok(Self::Nsec3),
            Ok(pb::Denial::Unspecified) | Err(_) => Err(DecodeError::missing("")),
        }
    }
}

impl Convert for Dnssec {
    type Proto = pb::Dnssec;

    fn to_proto(&self) -> pb::Dnssec {
        pb::Dnssec {
            algorithm: self.algorithm.to_proto(),
            denial: self.denial.to_proto(),
            validity_ms: ms(self.validity),
            zone_propagation_delay_ms: ms(self.delays.zone),
            parent_propagation_delay_ms: ms(self.delays.parent),
        }
    }

    fn from_proto(proto: pb::Dnssec) -> Result<Self, DecodeError> {
        Ok(Self {
            algorithm: enumerated("algorithm", proto.algorithm)?,
            denial: enumerated("denial", proto.denial)?,
            validity: from_ms(proto.validity_ms),
            delays: PropagationDelays {
                zone: from_ms(proto.zone_propagation_delay_ms),
                parent: from_ms(proto.parent_propagation_delay_ms),
            },
        })
    }
}

message!(ZoneKey => internal::ZoneKey {
    algorithm: Nested,
    public,
    private: Required,
    created as created_ms: Millis,
});

message!(Ds => pb::Ds { tag as key_tag: Narrow, algorithm: Narrow, digest_type: Narrow, digest });

message!(ParentDs => internal::ParentDs {
    records: List,
    ttl as ttl_ms: Millis,
    since as since_ms: Millis,
    seen_at as seen_at_ms: Option<Millis>,
});

message!(Signing => internal::Signing {
    keys: List,
    cached_until as cached_until_ms: Millis,
    ready,
    parent: Option<Nested>,
});

impl Convert for SigningChange {
    type Proto = internal::SigningChange;

    fn to_proto(&self) -> internal::SigningChange {
        use internal::signing_change::Change;
        let forced = |reason: &Option<String>| internal::Forced { reason: reason.clone() };
        let change = match self {
            Self::Enable(key) => Change::Enable(key.to_proto()),
            Self::StartRollover(key) => Change::StartRollover(key.to_proto()),
            Self::NoteParent { records, ttl } => Change::NoteParent(internal::NoteParent {
                records: list(records),
                ttl_ms: ms(*ttl),
            }),
            Self::FinishRollover { forced: reason } => Change::FinishRollover(forced(reason)),
            Self::AbandonRollover { forced: reason } => Change::AbandonRollover(forced(reason)),
            Self::Disable { forced: reason } => Change::Disable(forced(reason)),
        };
        internal::SigningChange { change: Some(change) }
    }

    fn from_proto(proto: internal::SigningChange) -> Result<Self, DecodeError> {
        use internal::signing_change::Change;
        Ok(match proto.change.ok_or_else(|| DecodeError::missing(""))? {
            Change::Enable(key) => Self::Enable(ZoneKey::from_proto(key)?),
            Change::StartRollover(key) => Self::StartRollover(ZoneKey::from_proto(key)?),
            Change::NoteParent(note) => Self::NoteParent {
                records: from_list("records", note.records)?,
                ttl: from_ms(note.ttl_ms),
            },
            Change::FinishRollover(forced) => Self::FinishRollover { forced: forced.reason },
            Change::AbandonRollover(forced) => Self::AbandonRollover { forced: forced.reason },
            Change::Disable(forced) => Self::Disable { forced: forced.reason },
        })
    }
}

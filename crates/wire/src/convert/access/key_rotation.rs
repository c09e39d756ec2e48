//! Rotation of sealing keys: its commands and its state.

use holdfast_state::access::sealing::{Resealed, SealingChange, SealingState};
use holdfast_types::AgentId;
use holdfast_types::sealed::SealingKeyId;

use crate::convert::Convert;
use crate::convert::primitive::{parse, parse_each, parse_option, texts};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::sealing_change::Change;

impl Convert for SealingChange {
    type Proto = pb::SealingChange;

    fn to_proto(&self) -> pb::SealingChange {
        let change = match self {
            Self::Hold { agent, keys } => Change::Hold(held(*agent, keys)),
            Self::Use(key) => Change::UseKey(key.to_string()),
            Self::Reseal(all) => {
                Change::Reseal(pb::ResealedObjects { objects: all.iter().map(object).collect() })
            }
        };
        pb::SealingChange { change: Some(change) }
    }

    fn from_proto(proto: pb::SealingChange) -> Result<Self, DecodeError> {
        Ok(match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
            Change::Hold(one) => from_held(&one).map(|(agent, keys)| Self::Hold { agent, keys })?,
            Change::UseKey(key) => Self::Use(parse("use_key", &key)?),
            Change::Reseal(all) => Self::Reseal(all.objects.into_iter().map(from_object).collect()),
        })
    }
}

impl Convert for SealingState {
    type Proto = pb::SealingState;

    fn to_proto(&self) -> pb::SealingState {
        pb::SealingState {
            key: self.key.map(|key| key.to_string()),
            held: self.held.iter().map(|(agent, keys)| held(*agent, keys)).collect(),
        }
    }

    fn from_proto(proto: pb::SealingState) -> Result<Self, DecodeError> {
        let held = proto.held.iter().map(from_held).collect::<Result<_, _>>()?;
        Ok(Self { key: parse_option("key", proto.key.as_ref())?, held })
    }
}

fn held(agent: AgentId, keys: &[SealingKeyId]) -> pb::HeldKeys {
    pb::HeldKeys { agent: agent.0, keys: texts(keys) }
}

fn from_held(proto: &pb::HeldKeys) -> Result<(AgentId, Vec<SealingKeyId>), DecodeError> {
    Ok((AgentId(proto.agent), parse_each("keys", &proto.keys)?))
}

fn object(one: &Resealed) -> pb::ResealedObject {
    let texts = one.texts.iter().cloned().map(|(before, after)| pb::ResealedText { before, after });
    pb::ResealedObject { name: one.name.clone(), texts: texts.collect() }
}

fn from_object(proto: pb::ResealedObject) -> Resealed {
    let texts = proto.texts.into_iter().map(|text| (text.before, text.after));
    Resealed { name: proto.name, texts: texts.collect() }
}

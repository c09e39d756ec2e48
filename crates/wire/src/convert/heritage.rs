//! What a region group takes over from the global group.

use holdfast_core::heritage::{Heritage, Inheritance};
use holdfast_core::resource::ResourceKey;

use super::Convert;
use super::credentials::hash;
use super::primitive::{from_list, list, optional, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

impl Convert for Heritage {
    type Proto = pb::Heritage;

    fn to_proto(&self) -> pb::Heritage {
        pb::Heritage {
            generation: self.generation,
            index: self.index,
            sum: self.sum.0.to_vec(),
            resources: list(&self.resources),
            lockdown: self.lockdown.as_ref().map(Convert::to_proto),
            settings: Some(self.settings.to_proto()),
            sealing: Some(self.sealing.to_proto()),
        }
    }

    fn from_proto(proto: pb::Heritage) -> Result<Self, DecodeError> {
        Ok(Self {
            generation: proto.generation,
            index: proto.index,
            sum: hash("sum", &proto.sum)?,
            resources: from_list("resources", proto.resources)?,
            lockdown: optional("lockdown", proto.lockdown)?,
            settings: required("settings", proto.settings)?,
            sealing: required("sealing", proto.sealing)?,
        })
    }
}

impl Convert for Inheritance {
    type Proto = pb::Inheritance;

    fn to_proto(&self) -> pb::Inheritance {
        pb::Inheritance {
            generation: self.generation,
            index: self.index,
            sum: self.sum.0.to_vec(),
            keys: self.keys.iter().map(Convert::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::Inheritance) -> Result<Self, DecodeError> {
        let keys: Vec<ResourceKey> = from_list("keys", proto.keys)?;
        Ok(Self {
            generation: proto.generation,
            index: proto.index,
            sum: hash("sum", &proto.sum)?,
            keys: keys.into_iter().collect(),
        })
    }
}

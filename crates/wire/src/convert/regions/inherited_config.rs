//! Conversions for the configuration that a region group inherits.

use holdfast_ops::resource::ResourceKey;
use holdfast_state::regions::inherited_config::{Inheritance, InheritedConfig};

use crate::convert::Convert;
use crate::convert::mapping::{List, Nested, Raw, Required, message};
use crate::convert::primitive::{from_list, hash};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

message!(InheritedConfig => pb::Heritage {
    generation,
    index,
    sum: Raw,
    resources: List,
    lockdown: Option<Nested>,
    settings: Required,
    sealing: Required,
});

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

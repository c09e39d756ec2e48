//! Converts dynamic updates, their rules and their refusals to and from protobuf.

use holdfast_types::spec::{Kind, Registers, UpdateRule};
use holdfast_types::zone::update::{
    Action, Change, Condition, Prerequisite, UpdateCode, UpdateRefusal, ZoneUpdate,
};

use crate::convert::Convert;
use crate::convert::mapping::{List, Narrow, Text, message};
use crate::convert::primitive::{
    from_ms, ms, narrow, optional, parse, parse_each, required, texts,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

impl Convert for UpdateRule {
    type Proto = pb::UpdateRule;

    fn to_proto(&self) -> pb::UpdateRule {
        pb::UpdateRule {
            key: self.key.to_string(),
            names: texts(&self.names),
            types: self.types.iter().map(|kind| kind.0.into()).collect(),
            registers: self.registers.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: pb::UpdateRule) -> Result<Self, DecodeError> {
        let types = proto.types.into_iter().map(|number| kind("types", number));
        Ok(Self {
            key: parse("key", &proto.key)?,
            names: parse_each("names", &proto.names)?,
            types: types.collect::<Result<_, _>>()?,
            registers: optional("registers", proto.registers)?,
        })
    }
}

message!(Registers => pb::Registers { pool: Text, port: Narrow });

fn kind(field: &str, number: u32) -> Result<Kind, DecodeError> {
    narrow(field, number).map(Kind)
}

message!(ZoneUpdate => internal::UpdateZone {
    zone: Text,
    key: Text,
    prerequisites: List,
    changes: List,
});

impl Convert for Prerequisite {
    type Proto = internal::Prerequisite;

    fn to_proto(&self) -> internal::Prerequisite {
        use internal::prerequisite::Condition as ProtoCondition;
        let condition = match &self.condition {
            Condition::Name { exists } => ProtoCondition::NameExists(*exists),
            Condition::Set { kind, exists } => ProtoCondition::Set(internal::SetCondition {
                r#type: kind.0.into(),
                exists: *exists,
            }),
            Condition::Holds(data) => ProtoCondition::Holds(data.to_proto()),
        };
        internal::Prerequisite { name: self.name.to_string(), condition: Some(condition) }
    }

    fn from_proto(proto: internal::Prerequisite) -> Result<Self, DecodeError> {
        use internal::prerequisite::Condition as ProtoCondition;
        let condition = match proto.condition.ok_or_else(|| DecodeError::missing("condition"))? {
            ProtoCondition::NameExists(exists) => Condition::Name { exists },
            ProtoCondition::Set(set) => {
                Condition::Set { kind: kind("set.type", set.r#type)?, exists: set.exists }
            }
            ProtoCondition::Holds(data) => Condition::Holds(required("holds", Some(data))?),
        };
        Ok(Self { name: parse("name", &proto.name)?, condition })
    }
}

impl Convert for Change {
    type Proto = internal::RecordChange;

    fn to_proto(&self) -> internal::RecordChange {
        use internal::record_change::Action as ProtoAction;
        let action = match &self.action {
            Action::Add { ttl, data } => ProtoAction::Add(internal::AddRecord {
                ttl_ms: ms(*ttl),
                data: Some(data.to_proto()),
            }),
            Action::RemoveName => ProtoAction::RemoveName(internal::RemoveName {}),
            Action::RemoveSet(kind) => ProtoAction::RemoveSet(kind.0.into()),
            Action::Remove(data) => ProtoAction::Remove(data.to_proto()),
        };
        internal::RecordChange { name: self.name.to_string(), action: Some(action) }
    }

    fn from_proto(proto: internal::RecordChange) -> Result<Self, DecodeError> {
        use internal::record_change::Action as ProtoAction;
        let action = match proto.action.ok_or_else(|| DecodeError::missing("action"))? {
            ProtoAction::Add(add) => {
                Action::Add { ttl: from_ms(add.ttl_ms), data: required("add.data", add.data)? }
            }
            ProtoAction::RemoveName(internal::RemoveName {}) => Action::RemoveName,
            ProtoAction::RemoveSet(number) => Action::RemoveSet(kind("remove_set", number)?),
            ProtoAction::Remove(data) => Action::Remove(required("remove", Some(data))?),
        };
        Ok(Self { name: parse("name", &proto.name)?, action })
    }
}

impl Convert for UpdateRefusal {
    type Proto = internal::UpdateRefused;

    fn to_proto(&self) -> internal::UpdateRefused {
        use internal::UpdateCode as ProtoCode;
        let code = match self.code {
            UpdateCode::NameExists => ProtoCode::Yxdomain,
            UpdateCode::SetExists => ProtoCode::Yxrrset,
            UpdateCode::NameMissing => ProtoCode::Nxdomain,
            UpdateCode::SetMissing => ProtoCode::Nxrrset,
            UpdateCode::NotOurs => ProtoCode::Notauth,
            UpdateCode::NotInZone => ProtoCode::Notzone,
            UpdateCode::Refused => ProtoCode::Refused,
        };
        internal::UpdateRefused { code: code as i32, problem: self.problem.clone() }
    }

    fn from_proto(proto: internal::UpdateRefused) -> Result<Self, DecodeError> {
        use internal::UpdateCode as ProtoCode;
        let code = match ProtoCode::try_from(proto.code) {
            Ok(ProtoCode::Yxdomain) => UpdateCode::NameExists,
            Ok(ProtoCode::Yxrrset) => UpdateCode::SetExists,
            Ok(ProtoCode::Nxdomain) => UpdateCode::NameMissing,
            Ok(ProtoCode::Nxrrset) => UpdateCode::SetMissing,
            Ok(ProtoCode::Notauth) => UpdateCode::NotOurs,
            Ok(ProtoCode::Notzone) => UpdateCode::NotInZone,
            Ok(ProtoCode::Refused) => UpdateCode::Refused,
            Ok(ProtoCode::Unspecified) => return Err(DecodeError::missing("code")),
            Err(_) => {
                let problem = format!("there is no value {}", proto.code);
                return Err(DecodeError::invalid("code", problem));
            }
        };
        Ok(Self { code, problem: proto.problem })
    }
}

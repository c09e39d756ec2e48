//! Exclusive services: their rules, their authorizations, and the keys of grants.

use std::sync::Arc;

use holdfast_core::authorization::{Authorization, AuthorizationStep, GrantKey, Withdrawal};
use holdfast_core::id::CallId;
use holdfast_core::spec::{Exclusive, SwitchoverRules};
use holdfast_core::stored;
use holdfast_core::writer::{Writer, WriterHistory};
use holdfast_core::{AgentId, Epoch, ServiceId, Timestamp};

use super::Convert;
use super::primitive::{enumeration, from_ms, ms, optional, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

enumeration!(
    AuthorizationStep,
    AuthorizationStep { Granted, Withdrawn, Released, Fenced, Expired, Unwritable, Writable }
);

impl Convert for Exclusive {
    type Proto = pb::Exclusive;

    fn to_proto(&self) -> pb::Exclusive {
        let fence = self.fence.as_ref().map(ToString::to_string);
        pb::Exclusive {
            lease_ms: ms(self.lease),
            guarded: self.guarded,
            fence,
            switchover: self.switchover.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: pb::Exclusive) -> Result<Self, DecodeError> {
        let fence = parse_option("fence", proto.fence.as_ref())?;
        Ok(Self {
            lease: from_ms(proto.lease_ms),
            guarded: proto.guarded,
            fence,
            switchover: optional("switchover", proto.switchover)?,
        })
    }
}

impl Convert for SwitchoverRules {
    type Proto = pb::SwitchoverRules;

    fn to_proto(&self) -> pb::SwitchoverRules {
        pb::SwitchoverRules { hook: self.hook.to_string(), max_lag_ms: self.max_lag.map(ms) }
    }

    fn from_proto(proto: pb::SwitchoverRules) -> Result<Self, DecodeError> {
        Ok(Self { hook: parse("hook", &proto.hook)?, max_lag: proto.max_lag_ms.map(from_ms) })
    }
}

/// Converts types that no client reads, and that therefore need no messages of their own.
macro_rules! stored_parts {
    ($($core:ty),+) => {$(
        impl Convert for $core {
            type Proto = internal::StoredPart;

            fn to_proto(&self) -> internal::StoredPart {
                let stored::Encoded { bytes, version, .. } = stored::encode(self, stored::LOGIC_VERSION);
                internal::StoredPart { version, value: bytes }
            }

            fn from_proto(proto: internal::StoredPart) -> Result<Self, DecodeError> {
                stored::decode(&proto.value, proto.version).ok_or_else(|| DecodeError::missing("value"))
            }
        }
    )+};
}

stored_parts!(Writer, WriterHistory);

/// Returns what clients see of a writer.
pub fn writer_status(writer: &Writer) -> pb::WriterStatus {
    let behind = writer.standbys.keys().filter(|name| writer.is_behind(name));
    pb::WriterStatus {
        endpoint: writer.endpoint.endpoint.to_string(),
        pool: writer.endpoint.pool.to_string(),
        next: writer.switchover.as_ref().map(|it| it.to.to_string()).unwrap_or_default(),
        refusal: writer.refusal.clone(),
        outage: writer.outage.as_ref().map(|it| it.cause.clone()).unwrap_or_default(),
        outage_since_ms: writer.outage.as_ref().map_or(0, |it| it.since.0),
        behind: behind.map(ToString::to_string).collect(),
    }
}

impl Convert for Authorization {
    type Proto = pb::Authorization;

    fn to_proto(&self) -> pb::Authorization {
        pb::Authorization {
            epoch: self.epoch.0,
            holder: Some(self.holder.to_proto()),
            since_ms: self.since.0,
            lease_ms: ms(self.lease),
            guarded: self.guarded,
            generation: self.generation,
            withdrawal: self.withdrawal.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: pb::Authorization) -> Result<Self, DecodeError> {
        Ok(Self {
            epoch: Epoch(proto.epoch),
            holder: required("holder", proto.holder)?,
            since: Timestamp(proto.since_ms),
            lease: from_ms(proto.lease_ms),
            guarded: proto.guarded,
            generation: proto.generation,
            withdrawal: optional("withdrawal", proto.withdrawal)?,
        })
    }
}

impl Convert for Withdrawal {
    type Proto = pb::Withdrawal;

    fn to_proto(&self) -> pb::Withdrawal {
        pb::Withdrawal {
            since_ms: self.since.0,
            agents: self.agents.iter().map(|agent| agent.0).collect(),
            endpoint: self.endpoint,
            fence: self.fence.map(|call| call.0),
            overdue: self.overdue,
            restored: self.restored,
        }
    }

    fn from_proto(proto: pb::Withdrawal) -> Result<Self, DecodeError> {
        Ok(Self {
            since: Timestamp(proto.since_ms),
            agents: proto.agents.into_iter().map(AgentId).collect(),
            endpoint: proto.endpoint,
            fence: proto.fence.map(CallId),
            overdue: proto.overdue,
            restored: proto.restored,
        })
    }
}

impl Convert for GrantKey {
    type Proto = internal::GrantKey;

    fn to_proto(&self) -> internal::GrantKey {
        internal::GrantKey { service: self.0.to_string(), epoch: self.1.0 }
    }

    fn from_proto(proto: internal::GrantKey) -> Result<Self, DecodeError> {
        Ok((parse("service", &proto.service)?, Epoch(proto.epoch)))
    }
}

pub(super) fn state(
    (id, grant): (&ServiceId, &Arc<Authorization>),
) -> internal::AuthorizationState {
    internal::AuthorizationState { service: id.to_string(), authorization: Some(grant.to_proto()) }
}

pub(super) fn from_state(
    proto: internal::AuthorizationState,
) -> Result<(ServiceId, Arc<Authorization>), DecodeError> {
    let grant = required("authorization", proto.authorization)?;
    Ok((parse("service", &proto.service)?, Arc::new(grant)))
}

//! Exclusive services: their rules, their authorizations, and the keys of grants.

use std::sync::Arc;

use holdfast_core::authorization::{Authorization, AuthorizationStep, GrantKey, Withdrawal};
use holdfast_core::id::CallId;
use holdfast_core::spec::Exclusive;
use holdfast_core::{AgentId, Epoch, ServiceId, Timestamp};

use super::Convert;
use super::primitive::{enumeration, from_ms, ms, optional, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

enumeration!(
    AuthorizationStep,
    AuthorizationStep { Granted, Withdrawn, Released, Fenced, Expired }
);

impl Convert for Exclusive {
    type Proto = pb::Exclusive;

    fn to_proto(&self) -> pb::Exclusive {
        let fence = self.fence.as_ref().map(ToString::to_string);
        pb::Exclusive { lease_ms: ms(self.lease), guarded: self.guarded, fence }
    }

    fn from_proto(proto: pb::Exclusive) -> Result<Self, DecodeError> {
        let fence = parse_option("fence", proto.fence.as_ref())?;
        Ok(Self { lease: from_ms(proto.lease_ms), guarded: proto.guarded, fence })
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

//! Exclusive services: their rules, their authorizations, and the keys of grants.

use std::sync::Arc;

use holdfast_failover::intent::{Intent, LastMove};
use holdfast_failover::writer::{Writer, WriterHistory};
use holdfast_failover::writer_lease::{Authorization, AuthorizationStep, GrantKey, Withdrawal};
use holdfast_state::recovery::evacuation::Evacuations;
use holdfast_types::spec::{Exclusive, SwitchoverRules};
use holdfast_types::{Epoch, ServiceId, stored};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Nested, Raw, Required, Text, message};
use crate::convert::primitive::{enumeration, parse, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

enumeration!(
    AuthorizationStep,
    AuthorizationStep { Granted, Withdrawn, Released, Fenced, Expired, Unwritable, Writable }
);

message!(Exclusive => pb::Exclusive {
    lease as lease_ms: Millis,
    guarded,
    fence: Option<Text>,
    switchover: Option<Nested>,
});

message!(SwitchoverRules => pb::SwitchoverRules {
    hook: Text,
    max_lag as max_lag_ms: Option<Millis>,
});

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

stored_parts!(Writer, WriterHistory, Intent, LastMove, Evacuations);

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
        diagnosis: writer.describe_diagnosis().unwrap_or_default(),
        failing_guards: writer.guard_hook_errors().map(|(name, _)| name.to_string()).collect(),
    }
}

message!(Authorization => pb::Authorization {
    epoch: Raw,
    holder: Required,
    since as since_ms: Millis,
    lease as lease_ms: Millis,
    guarded,
    generation,
    withdrawal: Option<Nested>,
});

message!(Withdrawal => pb::Withdrawal {
    since as since_ms: Millis,
    agents: Vec<Raw>,
    endpoint,
    fence: Option<Raw>,
    overdue,
    restored,
});

impl Convert for GrantKey {
    type Proto = internal::GrantKey;

    fn to_proto(&self) -> internal::GrantKey {
        internal::GrantKey { service: self.0.to_string(), epoch: self.1.0 }
    }

    fn from_proto(proto: internal::GrantKey) -> Result<Self, DecodeError> {
        Ok((parse("service", &proto.service)?, Epoch(proto.epoch)))
    }
}

pub(crate) fn state(
    (id, grant): (&ServiceId, &Arc<Authorization>),
) -> internal::AuthorizationState {
    internal::AuthorizationState { service: id.to_string(), authorization: Some(grant.to_proto()) }
}

pub(crate) fn from_state(
    proto: internal::AuthorizationState,
) -> Result<(ServiceId, Arc<Authorization>), DecodeError> {
    let grant = required("authorization", proto.authorization)?;
    Ok((parse("service", &proto.service)?, Arc::new(grant)))
}

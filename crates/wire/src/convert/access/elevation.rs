//! Requests for access, and the lockdown.

use holdfast_state::access::elevation::{
    AccessChange, AccessDecision, AccessRequest, AccessWish, Elevations, Lockdown,
};
use holdfast_types::id::IncidentId;

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Nested, Raw, Required, Text, message};
use crate::convert::primitive::{enumerated, enumeration, from_list, from_ms, ms, optional};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::access_change::Change;
use crate::pb::v1 as pb;

enumeration!(AccessDecision, AccessDecision { Approve, Deny, Revoke });

message!(AccessWish => pb::AccessWish { role: Text, on, lasting as lasting_ms: Millis, reason });

message!(AccessRequest => pb::AccessRequest {
    id,
    by,
    wish: Required,
    requested_at as requested_at_ms: Millis,
    decision: Option<Nested>,
    reviewer,
    comment,
    until as until_ms: Option<Millis>,
});

message!(Lockdown => pb::Lockdown {
    incident: Raw,
    commander,
    reason,
    set_at as set_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
});

impl Convert for AccessChange {
    type Proto = internal::AccessChange;

    fn to_proto(&self) -> internal::AccessChange {
        let change = match self.clone() {
            Self::Request(wish) => Change::Request(wish.to_proto()),
            Self::Review { id, decision, comment } => Change::Review(internal::AccessReview {
                id,
                decision: decision.to_proto(),
                comment,
            }),
            Self::Lock { incident, lasting, reason } => Change::Lock(internal::LockdownOrder {
                incident: incident.0,
                lasting_ms: ms(lasting),
                reason,
            }),
            Self::Unlock { reason } => Change::Unlock(reason),
        };
        internal::AccessChange { change: Some(change) }
    }

    fn from_proto(proto: internal::AccessChange) -> Result<Self, DecodeError> {
        Ok(match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
            Change::Request(wish) => Self::Request(AccessWish::from_proto(wish)?),
            Change::Review(internal::AccessReview { id, decision, comment }) => {
                Self::Review { id, decision: enumerated("decision", decision)?, comment }
            }
            Change::Lock(internal::LockdownOrder { incident, lasting_ms, reason }) => {
                Self::Lock { incident: IncidentId(incident), lasting: from_ms(lasting_ms), reason }
            }
            Change::Unlock(reason) => Self::Unlock { reason },
        })
    }
}

impl Convert for Elevations {
    type Proto = internal::Elevations;

    fn to_proto(&self) -> internal::Elevations {
        internal::Elevations {
            requests: self.requests.values().map(Convert::to_proto).collect(),
            lockdown: self.lockdown.as_ref().map(Convert::to_proto),
        }
    }

    fn from_proto(proto: internal::Elevations) -> Result<Self, DecodeError> {
        let requests: Vec<AccessRequest> = from_list("requests", proto.requests)?;
        Ok(Self {
            requests: requests.into_iter().map(|request| (request.id, request)).collect(),
            lockdown: optional("lockdown", proto.lockdown)?,
        })
    }
}

//! Requests for access, and the lockdown.

use holdfast_core::Timestamp;
use holdfast_core::elevation::{
    AccessChange, AccessDecision, AccessRequest, AccessWish, Elevations, Lockdown,
};
use holdfast_core::id::IncidentId;

use super::Convert;
use super::primitive::{
    enumerated, enumeration, from_list, from_ms, ms, optional, parse, required,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::access_change::Change;
use crate::pb::v1 as pb;

enumeration!(AccessDecision, AccessDecision { Approve, Deny, Revoke });

impl Convert for AccessWish {
    type Proto = pb::AccessWish;

    fn to_proto(&self) -> pb::AccessWish {
        let Self { role, on, lasting, reason } = self.clone();
        pb::AccessWish { role: role.to_string(), on, lasting_ms: ms(lasting), reason }
    }

    fn from_proto(proto: pb::AccessWish) -> Result<Self, DecodeError> {
        let pb::AccessWish { role, on, lasting_ms, reason } = proto;
        Ok(Self { role: parse("role", &role)?, on, lasting: from_ms(lasting_ms), reason })
    }
}

impl Convert for AccessRequest {
    type Proto = pb::AccessRequest;

    fn to_proto(&self) -> pb::AccessRequest {
        pb::AccessRequest {
            id: self.id,
            by: self.by.clone(),
            wish: Some(self.wish.to_proto()),
            requested_at_ms: self.requested_at.0,
            decision: self.decision.as_ref().map(Convert::to_proto),
            reviewer: self.reviewer.clone(),
            comment: self.comment.clone(),
            until_ms: self.until.map(|until| until.0),
        }
    }

    fn from_proto(proto: pb::AccessRequest) -> Result<Self, DecodeError> {
        Ok(Self {
            id: proto.id,
            by: proto.by,
            wish: required("wish", proto.wish)?,
            requested_at: Timestamp(proto.requested_at_ms),
            decision: optional("decision", proto.decision)?,
            reviewer: proto.reviewer,
            comment: proto.comment,
            until: proto.until_ms.map(Timestamp),
        })
    }
}

impl Convert for Lockdown {
    type Proto = pb::Lockdown;

    fn to_proto(&self) -> pb::Lockdown {
        pb::Lockdown {
            incident: self.incident.0,
            commander: self.commander.clone(),
            reason: self.reason.clone(),
            set_at_ms: self.set_at.0,
            expires_at_ms: self.expires_at.0,
        }
    }

    fn from_proto(proto: pb::Lockdown) -> Result<Self, DecodeError> {
        Ok(Self {
            incident: IncidentId(proto.incident),
            commander: proto.commander,
            reason: proto.reason,
            set_at: Timestamp(proto.set_at_ms),
            expires_at: Timestamp(proto.expires_at_ms),
        })
    }
}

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

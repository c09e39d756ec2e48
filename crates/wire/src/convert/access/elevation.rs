//! Requests for access, and the lockdown.

use holdfast_state::access::elevation::{
    AccessChange, AccessDecision, AccessRequest, AccessWish, Elevations, Lockdown,
};

use crate::convert::mapping::{
    Inline, MapValues, Millis, Nested, Raw, Required, Text, keyed, message, oneof, oneof_message,
};
use crate::convert::primitive::enumeration;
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

oneof_message!(AccessChange => internal::AccessChange { change }, "change");
oneof!(AccessChange => Change {
    Request(request: Inline),
    Review { id, decision: Nested, comment } in internal::AccessReview,
    Lock { incident: Raw, lasting as lasting_ms: Millis, reason } in internal::LockdownOrder,
    Unlock { reason },
});

message!(Elevations => internal::Elevations { requests: MapValues, lockdown: Option<Nested> });
keyed!(AccessRequest => u64, |request| request.id);

//! TTLs: what answers carry, and what the next value follows from.

use holdfast_failover::ttl::{Ttl, TtlCause};

use crate::convert::mapping::{Millis, Narrow, Nested, message};
use crate::convert::primitive::enumeration;
use crate::pb::v1 as pb;

enumeration!(
    TtlCause,
    TtlCause { Declared, Ordered, Doubted, AllDown, HoldEnds, OrderEnds, Settling }
);

message!(Ttl => pb::Ttl {
    served as served_ms: Millis,
    cause: Nested,
    forgotten_at as forgotten_at_ms: Millis,
    calm_since as calm_since_ms: Option<Millis>,
    grown_at as grown_at_ms: Millis,
    relapses: Narrow,
    next as next_ms: Option<Millis>,
});

//! Placements of plans, faults of drills, and what operators ask about them.

use holdfast_failover::capacity::Headroom;
use holdfast_failover::placement::{
    Guidance, GuidanceChange, InjectedFault, PoolLayout, ProbeFault, ServicePlacement, SteerRequest,
};
use holdfast_types::id::PoolName;
use holdfast_types::sparse::Sparse;

use crate::convert::mapping::{
    Inline, MapEntries, Millis, Narrow, Nested, Required, Text, entry, message, oneof,
    oneof_message,
};
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;
use crate::pb::v1::guidance_change;

message!(PoolLayout => pb::PoolLayout { pool: Option<Text>, share: Narrow, drained: Vec<Text> });

message!(ServicePlacement => pb::ServicePlacement {
    plan: Text,
    run,
    layout: Required,
    set_at as set_at_ms: Millis,
    from as former_pool: Option<Text>,
    reached,
    had_all,
});

message!(InjectedFault => pb::InjectedFault {
    drill: Text,
    endpoints: Vec<Text>,
    until as until_ms: Millis,
});

message!(ProbeFault => internal::ProbeFault {
    drill: Text,
    endpoints: Vec<Text>,
    since as since_ms: Millis,
    until as until_ms: Millis,
    refuse,
});

message!(Guidance => internal::Guidance {
    placement: Option<Box<Nested>>,
    fault: Option<Box<Nested>>,
    window_drains: Vec<Text>,
    withheld_by: Option<Text>,
    shifted_at as shifted_at_ms: Option<Millis>,
    probe_fault: Option<Box<Nested>>,
    intents: Vec<Nested>,
    last_move: Option<Box<Nested>>,
    evacuated_home: Option<Box<Text>>,
    ttl_lowered_by,
    capacities: Sparse<MapEntries>,
});

entry!((PoolName, Headroom) => internal::ReportedCapacity {
    pool: Text => { percent: Narrow, at as at_ms: Millis }
});

oneof_message!(GuidanceChange => pb::GuidanceChange { change });
oneof!(GuidanceChange => guidance_change::Change {
    Placed { plan: Text, run, layout: Required } in guidance_change::Placed,
    Unplaced { plan: Text, back: Option<Text>, reason } in guidance_change::Unplaced,
    FaultInjected(fault: Inline),
    FaultWithdrawn { drill: Text, reason } in guidance_change::FaultWithdrawn,
    SwitchoverRequested { pool: Text, force, reason } in guidance_change::SwitchoverRequested,
    FailedBack { pool: Text, reason } in guidance_change::FailedBack,
    MoveApproved { pool: Text, reason } in guidance_change::MoveApproved,
    RuleOverridden { rule: Text, problem } in guidance_change::Objection,
    DrainWithheld { rule: Text, problem } in guidance_change::Objection,
});

oneof_message!(SteerRequest => internal::steer::Request);
oneof!(SteerRequest => internal::steer::Request {
    Order {
        order: Required,
        lasting as lasting_ms: Millis,
        ticket,
        failover,
    } in internal::steer::Ordered,
    Approve(approve: Text),
    Switchover { pool: Text, force } in internal::steer::Switchover,
    Move { goal: Required, lasting as lasting_ms: Option<Millis>, ticket } in internal::steer::Move,
    Unplace {} in internal::steer::Unplace,
});

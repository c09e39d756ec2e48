//! Placements of plans, faults of drills, and what operators ask about them.

use holdfast_failover::placement::{
    Guidance, GuidanceChange, InjectedFault, PoolLayout, ProbeFault, ServicePlacement, SteerRequest,
};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Narrow, Nested, Required, Text, message};
use crate::convert::primitive::{from_ms, ms, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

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
    evacuated_home: Option<Text>,
    ttl_lowered_by,
});

impl Convert for GuidanceChange {
    type Proto = pb::GuidanceChange;

    fn to_proto(&self) -> pb::GuidanceChange {
        use pb::guidance_change::{self as of, Change};
        let change = match self.clone() {
            Self::Placed { plan, run, layout } => {
                let (plan, layout) = (plan.to_string(), Some(layout.to_proto()));
                Change::Placed(of::Placed { plan, run, layout })
            }
            Self::Unplaced { plan, back, reason } => {
                let (plan, back) = (plan.to_string(), back.map(|pool| pool.to_string()));
                Change::Unplaced(of::Unplaced { plan, back, reason })
            }
            Self::FaultInjected(fault) => Change::FaultInjected(fault.to_proto()),
            Self::FaultWithdrawn { drill, reason } => {
                Change::FaultWithdrawn(of::FaultWithdrawn { drill: drill.to_string(), reason })
            }
            Self::SwitchoverRequested { pool, force, reason } => {
                Change::SwitchoverRequested(of::SwitchoverRequested {
                    pool: pool.to_string(),
                    force,
                    reason,
                })
            }
            Self::FailedBack { pool, reason } => {
                Change::FailedBack(of::FailedBack { pool: pool.to_string(), reason })
            }
            Self::MoveApproved { pool, reason } => {
                Change::MoveApproved(of::MoveApproved { pool: pool.to_string(), reason })
            }
            Self::RuleOverridden { rule, problem } => {
                Change::RuleOverridden(of::Objection { rule: rule.to_string(), problem })
            }
            Self::DrainWithheld { rule, problem } => {
                Change::DrainWithheld(of::Objection { rule: rule.to_string(), problem })
            }
        };
        pb::GuidanceChange { change: Some(change) }
    }

    fn from_proto(proto: pb::GuidanceChange) -> Result<Self, DecodeError> {
        use pb::guidance_change::{self as of, Change};
        Ok(match proto.change.ok_or_else(|| DecodeError::missing(""))? {
            Change::Placed(of::Placed { plan, run, layout }) => Self::Placed {
                plan: parse("plan", &plan)?,
                run,
                layout: required("layout", layout)?,
            },
            Change::Unplaced(of::Unplaced { plan, back, reason }) => {
                let (plan, back) = (parse("plan", &plan)?, parse_option("back", back.as_ref())?);
                Self::Unplaced { plan, back, reason }
            }
            Change::FaultInjected(fault) => Self::FaultInjected(InjectedFault::from_proto(fault)?),
            Change::FaultWithdrawn(of::FaultWithdrawn { drill, reason }) => {
                Self::FaultWithdrawn { drill: parse("drill", &drill)?, reason }
            }
            Change::SwitchoverRequested(of::SwitchoverRequested { pool, force, reason }) => {
                Self::SwitchoverRequested { pool: parse("pool", &pool)?, force, reason }
            }
            Change::FailedBack(of::FailedBack { pool, reason }) => {
                Self::FailedBack { pool: parse("pool", &pool)?, reason }
            }
            Change::MoveApproved(of::MoveApproved { pool, reason }) => {
                Self::MoveApproved { pool: parse("pool", &pool)?, reason }
            }
            Change::RuleOverridden(of::Objection { rule, problem }) => {
                Self::RuleOverridden { rule: parse("rule", &rule)?, problem }
            }
            Change::DrainWithheld(of::Objection { rule, problem }) => {
                Self::DrainWithheld { rule: parse("rule", &rule)?, problem }
            }
        })
    }
}

impl Convert for SteerRequest {
    type Proto = internal::steer::Request;

    fn to_proto(&self) -> Self::Proto {
        use internal::steer::{self as of, Request};
        match self {
            Self::Order { order, lasting, ticket, failover } => Request::Order(of::Ordered {
                order: Some(order.to_proto()),
                lasting_ms: ms(*lasting),
                ticket: ticket.clone(),
                failover: *failover,
            }),
            Self::Approve(pool) => Request::Approve(pool.to_string()),
            Self::Switchover { pool, force } => {
                Request::Switchover(of::Switchover { pool: pool.to_string(), force: *force })
            }
            Self::Move { goal, lasting, ticket } => Request::Move(of::Move {
                goal: Some(goal.to_proto()),
                lasting_ms: lasting.map(ms),
                ticket: ticket.clone(),
            }),
            Self::Unplace => Request::Unplace(of::Unplace {}),
        }
    }

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        use internal::steer::{self as of, Request};
        Ok(match proto {
            Request::Order(of::Ordered { order, lasting_ms, ticket, failover }) => Self::Order {
                order: required("order", order)?,
                lasting: from_ms(lasting_ms),
                ticket,
                failover,
            },
            Request::Approve(pool) => Self::Approve(parse("approve", &pool)?),
            Request::Move(of::Move { goal, lasting_ms, ticket }) => Self::Move {
                goal: required("goal", goal)?,
                lasting: lasting_ms.map(from_ms),
                ticket,
            },
            Request::Unplace(of::Unplace {}) => Self::Unplace,
            Request::Switchover(of::Switchover { pool, force }) => {
                Self::Switchover { pool: parse("pool", &pool)?, force }
            }
        })
    }
}

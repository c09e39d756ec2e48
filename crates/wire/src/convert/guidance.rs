//! Placements of plans, faults of drills, and what operators ask about them.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;

use holdfast_core::Timestamp;
use holdfast_core::guidance::{
    Guidance, GuidanceChange, InjectedFault, PoolLayout, ServicePlacement, SteerRequest,
};

use super::Convert;
use super::primitive::{from_ms, ms, narrow, optional, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

fn names<T: Display>(set: &BTreeSet<T>) -> Vec<String> {
    set.iter().map(ToString::to_string).collect()
}

fn from_names<T: FromStr<Err: Display> + Ord>(
    field: &str,
    texts: &[String],
) -> Result<BTreeSet<T>, DecodeError> {
    texts.iter().map(|text| parse(field, text)).collect()
}

impl Convert for PoolLayout {
    type Proto = pb::PoolLayout;

    fn to_proto(&self) -> pb::PoolLayout {
        pb::PoolLayout {
            pool: self.pool.as_ref().map(ToString::to_string),
            share: self.share.into(),
            drained: names(&self.drained),
        }
    }

    fn from_proto(proto: pb::PoolLayout) -> Result<Self, DecodeError> {
        Ok(Self {
            pool: parse_option("pool", proto.pool.as_ref())?,
            share: narrow("share", proto.share)?,
            drained: from_names("drained", &proto.drained)?,
        })
    }
}

impl Convert for ServicePlacement {
    type Proto = pb::ServicePlacement;

    fn to_proto(&self) -> pb::ServicePlacement {
        pb::ServicePlacement {
            plan: self.plan.to_string(),
            run: self.run,
            layout: Some(self.layout.to_proto()),
            set_at_ms: self.set_at.0,
            former_pool: self.from.as_ref().map(ToString::to_string),
            reached: self.reached,
            had_all: self.had_all,
        }
    }

    fn from_proto(proto: pb::ServicePlacement) -> Result<Self, DecodeError> {
        Ok(Self {
            plan: parse("plan", &proto.plan)?,
            run: proto.run,
            layout: required("layout", proto.layout)?,
            set_at: Timestamp(proto.set_at_ms),
            from: parse_option("former_pool", proto.former_pool.as_ref())?,
            reached: proto.reached,
            had_all: proto.had_all,
        })
    }
}

impl Convert for InjectedFault {
    type Proto = pb::InjectedFault;

    fn to_proto(&self) -> pb::InjectedFault {
        pb::InjectedFault {
            drill: self.drill.to_string(),
            endpoints: names(&self.endpoints),
            until_ms: self.until.0,
        }
    }

    fn from_proto(proto: pb::InjectedFault) -> Result<Self, DecodeError> {
        Ok(Self {
            drill: parse("drill", &proto.drill)?,
            endpoints: from_names("endpoints", &proto.endpoints)?,
            until: Timestamp(proto.until_ms),
        })
    }
}

impl Convert for Guidance {
    type Proto = internal::Guidance;

    fn to_proto(&self) -> internal::Guidance {
        internal::Guidance {
            placement: self.placement.as_ref().map(Convert::to_proto),
            fault: self.fault.as_ref().map(Convert::to_proto),
            window_drains: names(&self.window_drains),
            withheld_by: self.withheld_by.as_ref().map(ToString::to_string),
            shifted_at_ms: self.shifted_at.map(|at| at.0),
        }
    }

    fn from_proto(proto: internal::Guidance) -> Result<Self, DecodeError> {
        Ok(Self {
            placement: optional("placement", proto.placement)?,
            fault: optional("fault", proto.fault)?,
            window_drains: from_names("window_drains", &proto.window_drains)?,
            withheld_by: parse_option("withheld_by", proto.withheld_by.as_ref())?,
            shifted_at: proto.shifted_at_ms.map(Timestamp),
        })
    }
}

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
            Self::Order { order, lasting, ticket } => Request::Order(of::Ordered {
                order: Some(order.to_proto()),
                lasting_ms: ms(*lasting),
                ticket: ticket.clone(),
            }),
            Self::Approve(pool) => Request::Approve(pool.to_string()),
            Self::Switchover { pool, force } => {
                Request::Switchover(of::Switchover { pool: pool.to_string(), force: *force })
            }
            Self::Unplace => Request::Unplace(of::Unplace {}),
        }
    }

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        use internal::steer::{self as of, Request};
        Ok(match proto {
            Request::Order(of::Ordered { order, lasting_ms, ticket }) => Self::Order {
                order: required("order", order)?,
                lasting: from_ms(lasting_ms),
                ticket,
            },
            Request::Approve(pool) => Self::Approve(parse("approve", &pool)?),
            Request::Unplace(of::Unplace {}) => Self::Unplace,
            Request::Switchover(of::Switchover { pool, force }) => {
                Self::Switchover { pool: parse("pool", &pool)?, force }
            }
        })
    }
}

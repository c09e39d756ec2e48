//! Conversions for operator overrides and actors.

use holdfast_failover::overrides::{Order, Override, Pause, Scope, TrafficGoal};
use holdfast_failover::pauses::PausedPart;
use holdfast_state::{Actor, ActorKind};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Nested, Raw, Required, Text, message};
use crate::convert::primitive::{enumeration, from_ms, ms, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(ActorKind, ActorKind { Person, Workload, Agent, System });

message!(Actor => pb::Actor { kind: Nested, name, groups, token: Option<Box<Nested>> });

impl Convert for Scope {
    type Proto = pb::Scope;

    fn to_proto(&self) -> pb::Scope {
        use pb::scope::Scope as Kind;
        let scope = match self {
            Self::Endpoint(name) => Kind::Endpoint(name.to_string()),
            Self::Pool(name) => Kind::Pool(name.to_string()),
        };
        pb::Scope { scope: Some(scope) }
    }

    fn from_proto(proto: pb::Scope) -> Result<Self, DecodeError> {
        use pb::scope::Scope as Kind;
        match proto.scope.ok_or_else(|| DecodeError::missing(""))? {
            Kind::Endpoint(name) => Ok(Self::Endpoint(parse("endpoint", &name)?)),
            Kind::Pool(name) => Ok(Self::Pool(parse("pool", &name)?)),
        }
    }
}

impl Convert for Order {
    type Proto = pb::Order;

    fn to_proto(&self) -> pb::Order {
        use pb::order::Order as Kind;
        let order = match self {
            Self::Pin(pool) => Kind::Pin(pool.to_string()),
            Self::ForceUp(scope) => Kind::ForceUp(scope.to_proto()),
            Self::ForceDown(scope) => Kind::ForceDown(scope.to_proto()),
            Self::Drain(scope) => Kind::Drain(scope.to_proto()),
            Self::LowerTtl(ttl) => Kind::LowerTtlMs(ms(*ttl)),
        };
        pb::Order { order: Some(order) }
    }

    fn from_proto(proto: pb::Order) -> Result<Self, DecodeError> {
        use pb::order::Order as Kind;
        let scope =
            |field, proto| Scope::from_proto(proto).map_err(|e: DecodeError| e.within(field));
        match proto.order.ok_or_else(|| DecodeError::missing(""))? {
            Kind::Pin(pool) => Ok(Self::Pin(parse("pin", &pool)?)),
            Kind::ForceUp(proto) => Ok(Self::ForceUp(scope("force_up", proto)?)),
            Kind::ForceDown(proto) => Ok(Self::ForceDown(scope("force_down", proto)?)),
            Kind::Drain(proto) => Ok(Self::Drain(scope("drain", proto)?)),
            Kind::LowerTtlMs(ttl) => Ok(Self::LowerTtl(from_ms(ttl))),
        }
    }
}

message!(Override => pb::Override {
    id: Raw,
    service: Text,
    order: Required,
    actor,
    reason,
    set_at as set_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
    ticket,
    failover,
    target: Option<Text>,
});

impl Convert for TrafficGoal {
    type Proto = pb::TrafficGoal;

    fn to_proto(&self) -> pb::TrafficGoal {
        use pb::traffic_goal::{Failback, Failover, Goal, Undrain};
        let goal = match self {
            Self::Failover(pool) => {
                Goal::Failover(Failover { pool: pool.as_ref().map(ToString::to_string) })
            }
            Self::Failback => Goal::Failback(Failback {}),
            Self::Drain(scope) => Goal::Drain(scope.to_proto()),
            Self::Undrain(scope) => {
                Goal::Undrain(Undrain { scope: scope.as_ref().map(Scope::to_proto) })
            }
        };
        pb::TrafficGoal { goal: Some(goal) }
    }

    fn from_proto(proto: pb::TrafficGoal) -> Result<Self, DecodeError> {
        use pb::traffic_goal::{Failover, Goal, Undrain};
        Ok(match proto.goal.ok_or_else(|| DecodeError::missing(""))? {
            Goal::Failover(Failover { pool }) => {
                Self::Failover(parse_option("failover.pool", pool.as_ref())?)
            }
            Goal::Failback(_) => Self::Failback,
            Goal::Drain(scope) => Self::Drain(required("drain", Some(scope))?),
            Goal::Undrain(Undrain { scope: None }) => Self::Undrain(None),
            Goal::Undrain(Undrain { scope }) => {
                Self::Undrain(Some(required("undrain.scope", scope)?))
            }
        })
    }
}

message!(Pause => pb::Pause {
    actor,
    reason,
    set_at as set_at_ms: Millis,
    expires_at as expires_at_ms: Millis,
    ticket,
});

impl Convert for PausedPart {
    type Proto = pb::PausedPart;

    fn to_proto(&self) -> pb::PausedPart {
        use pb::paused_part::Part;
        let part = match self {
            Self::Region(name) => Part::Region(name.to_string()),
            Self::Service(id) => Part::Service(id.to_string()),
        };
        pb::PausedPart { part: Some(part) }
    }

    fn from_proto(proto: pb::PausedPart) -> Result<Self, DecodeError> {
        use pb::paused_part::Part;
        match proto.part.ok_or_else(|| DecodeError::missing(""))? {
            Part::Region(name) => Ok(Self::Region(parse("region", &name)?)),
            Part::Service(id) => Ok(Self::Service(parse("service", &id)?)),
        }
    }
}

/// The pause of a part.
pub fn part_pause((part, pause): (&PausedPart, &Pause)) -> pb::PartPause {
    pb::PartPause { part: Some(part.to_proto()), pause: Some(pause.to_proto()) }
}

pub(crate) fn from_part_pause(proto: pb::PartPause) -> Result<(PausedPart, Pause), DecodeError> {
    Ok((required("part", proto.part)?, required("pause", proto.pause)?))
}

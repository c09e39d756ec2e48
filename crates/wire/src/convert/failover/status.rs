//! How things stand: evidence, tallies, selections, the reasoning of decisions.

use holdfast_failover::decision::{
    Basis, BlockReason, Cause, FamilyAnswer, Selection, Served, Standing, Step,
};
use holdfast_failover::quorum::{Evidence, RegionTally, Tally, Verdict};
use holdfast_failover::selection::Blocked;
use holdfast_failover::shadow::ShadowComparison;
use holdfast_failover::status::{CheckStatus, EndpointStatus, ServiceStatus};
use holdfast_types::spec::{Address, AddressFamily, AllDown};
use holdfast_types::{OverrideId, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{List, Millis, Nested, Raw, Required, Text, message};
use crate::convert::primitive::{
    enumerated, enumeration, list, narrow, parse, parse_option, stamps,
};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(AddressFamily, AddressFamily { Ipv4, Ipv6 });
enumeration!(Verdict, Verdict { Unknown, Up, Down });
enumeration!(Basis, Basis { Unjudged, Healthy, Ordered, AllDown, Split, Spill });
enumeration!(Cause, Cause { Declared, Ordered, Failed, Recovered, Judged, Load });
enumeration!(Standing, Standing { Up, Unsure, Down });
enumeration!(
    BlockReason,
    BlockReason {
        Paused,
        WarmUp,
        Cooldown,
        HoldDown,
        ManualFailback,
        ServiceBudget,
        GroupBudget,
        ObserveMode,
        Maintenance,
        Approval,
        ManualMode,
        AwaitsPlan,
        Switchover,
        SafetyRule,
        CrossRegion,
        RemovalBudget,
        Panic,
        Capacity,
    }
);

message!(Evidence => pb::Evidence {
    agent: Raw,
    region: Text,
    boot: Raw,
    sequence,
    state: Nested,
    failure: Option<Box<Nested>>,
    since as since_ms: Millis,
    recorded_at as recorded_at_ms: Millis,
    abstention: Option<Box<Nested>>,
});

impl Convert for Served {
    type Proto = pb::Served;

    fn to_proto(&self) -> pb::Served {
        use pb::served::Address as Kind;
        let address = match &self.address {
            Address::Ip(ip) => Kind::Ip(ip.to_string()),
            Address::Name(name) => Kind::HostName(name.to_string()),
        };
        pb::Served {
            pool: self.pool.to_string(),
            endpoint: self.endpoint.to_string(),
            address: Some(address),
            port: self.port.into(),
            weight: self.weight,
        }
    }

    fn from_proto(proto: pb::Served) -> Result<Self, DecodeError> {
        use pb::served::Address as Kind;
        let address = match proto.address.ok_or_else(|| DecodeError::missing("address"))? {
            Kind::Ip(ip) => Address::Ip(parse("ip", &ip)?),
            Kind::HostName(name) => Address::Name(parse("host_name", &name)?),
        };
        Ok(Self {
            pool: parse("pool", &proto.pool)?,
            endpoint: parse("endpoint", &proto.endpoint)?,
            address,
            port: narrow("port", proto.port)?,
            weight: proto.weight,
        })
    }
}

message!(Selection => pb::Selection {
    active: Option<Text>,
    served: List,
    refused,
    basis: Nested,
    family: Option<Box<Nested>>,
});

message!(FamilyAnswer => pb::FamilyAnswer {
    family: Nested,
    pool: Option<Text>,
    endpoints: Vec<Text>,
    basis: Nested,
});

message!(Blocked => pb::Blocked {
    reason: Nested,
    until as until_ms: Option<Millis>,
    wanted: Required,
});

impl Convert for Step {
    type Proto = pb::Step;

    fn to_proto(&self) -> pb::Step {
        use pb::step::Step as Kind;
        let step = match self {
            Self::Pinned { pool, order } => {
                Kind::Pinned(pb::PinnedStep { pool: pool.to_string(), r#override: order.0 })
            }
            Self::Pool { pool, priority, up, held, out, min_up, standing } => {
                Kind::Pool(pb::PoolStep {
                    pool: pool.to_string(),
                    priority: (*priority).into(),
                    up: (*up).into(),
                    held: (*held).into(),
                    out: (*out).into(),
                    min_up: (*min_up).into(),
                    standing: standing.to_proto(),
                })
            }
            Self::Wanted { active, endpoints } => Kind::Wanted(pb::WantedStep {
                active: active.as_ref().map(ToString::to_string),
                endpoints: (*endpoints).into(),
            }),
            Self::AllDown { policy } => Kind::AllDown(policy.to_proto()),
            Self::Blocked { reason, until } => Kind::Blocked(pb::BlockedStep {
                reason: reason.to_proto(),
                until_ms: until.map(|at| at.0),
            }),
            Self::Kept => Kind::Kept(pb::KeptStep {}),
            Self::Moved { cause } => Kind::Moved(pb::MovedStep { cause: cause.to_proto() }),
        };
        pb::Step { step: Some(step) }
    }

    fn from_proto(proto: pb::Step) -> Result<Self, DecodeError> {
        use pb::step::Step as Kind;
        match proto.step.ok_or_else(|| DecodeError::missing(""))? {
            Kind::Pinned(step) => Ok(Self::Pinned {
                pool: parse("pool", &step.pool)?,
                order: OverrideId(step.r#override),
            }),
            Kind::Pool(step) => Ok(Self::Pool {
                pool: parse("pool", &step.pool)?,
                priority: narrow("priority", step.priority)?,
                up: narrow("up", step.up)?,
                held: narrow("held", step.held)?,
                out: narrow("out", step.out)?,
                min_up: narrow("min_up", step.min_up)?,
                standing: enumerated("standing", step.standing)?,
            }),
            Kind::Wanted(step) => Ok(Self::Wanted {
                active: parse_option("active", step.active.as_ref())?,
                endpoints: narrow("endpoints", step.endpoints)?,
            }),
            Kind::AllDown(policy) => Ok(Self::AllDown { policy: AllDown::from_proto(policy)? }),
            Kind::Blocked(step) => Ok(Self::Blocked {
                reason: enumerated("reason", step.reason)?,
                until: step.until_ms.map(Timestamp),
            }),
            Kind::Kept(pb::KeptStep {}) => Ok(Self::Kept),
            Kind::Moved(step) => Ok(Self::Moved { cause: enumerated("cause", step.cause)? }),
        }
    }
}

fn region_tally(tally: &RegionTally) -> pb::RegionTally {
    pb::RegionTally {
        region: tally.region.to_string(),
        observers: tally.observers,
        up: tally.up,
        down: tally.down,
    }
}

fn tally(tally: &Tally) -> pb::Tally {
    pb::Tally {
        regions: tally.regions.iter().map(region_tally).collect(),
        needed: tally.needed,
        veto: tally.veto,
        result: tally.result.map_or(pb::Verdict::Unspecified as i32, |verdict| verdict.to_proto()),
        stale: tally.stale,
        partial: tally.partial,
    }
}

message!(ShadowComparison => pb::ShadowComparison {
    since as since_ms: Millis,
    agreed,
    false_alarms,
    missed,
    check_failed,
    endpoint_failed,
});

fn check_status(service: &ServiceStatus, status: &CheckStatus) -> pb::CheckStatus {
    let effect = service.spec.check(&status.check).map(|check| check.effect);
    pb::CheckStatus {
        check: status.check.to_string(),
        verdict: status.verdict.to_proto(),
        tally: Some(tally(&status.tally)),
        opinions: list(&status.opinions.to_vec()),
        effect: effect.unwrap_or_default().to_proto(),
        comparison: status.comparison.as_deref().map(Convert::to_proto),
        failure_percent: status.failure_percent.into(),
    }
}

fn endpoint_status(service: &ServiceStatus, status: &EndpointStatus) -> pb::EndpointStatus {
    pb::EndpointStatus {
        endpoint: status.endpoint.to_string(),
        verdict: status.verdict.to_proto(),
        stale: status.stale,
        partial: status.partial,
        role: status.role.as_ref().map(Convert::to_proto),
        serves_reads: status.serves_reads,
        lease: service.leased.get(&status.endpoint).map(Convert::to_proto),
        since_ms: status.since.0,
        flaps: status.flaps.0.into(),
        ejected: status.ejected,
        flapping_until_ms: service.flapping_until(status).map(|until| until.0),
        weight_percent: service.weight_percent(status).map(u32::from),
        checks: status.checks.iter().map(|one| check_status(service, one)).collect(),
        regions: service.sights(status).iter().map(super::reroute::region_sight).collect(),
    }
}

/// The message that tells how a service stands. One way only: a status is made by the state alone.
pub fn service_status(status: &ServiceStatus) -> pb::ServiceStatus {
    pb::ServiceStatus {
        epoch: status.epoch.0,
        writer: status.writer.as_deref().map(crate::convert::writer_status),
        authorization: status.authorization.as_deref().map(Convert::to_proto),
        selection: Some(status.selection.to_proto()),
        selected_at_ms: status.selected_at.0,
        steps: list(&status.steps),
        decided_at_ms: status.decided_at.0,
        moves_ms: stamps(&status.moves),
        endpoints: status.endpoints.iter().map(|one| endpoint_status(status, one)).collect(),
        rerouting: super::reroute::rerouting(&status.rerouting),
        blocked: status.blocked.as_deref().map(Convert::to_proto),
        ttl: Some(status.ttl.to_proto()),
        hosts: status.hosts.to_proto(),
        deliveries: status.deliveries.iter().map(super::delivery::delivery_status).collect(),
    }
}

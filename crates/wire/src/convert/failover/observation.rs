//! What observers say: targets, failures, opinions, reports.

use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_failover::sample::{
    Abstention, AbstentionKind, EndpointRole, Failure, FailureKind, Phase,
};
use holdfast_failover::vote_signature::CastBallot;
use holdfast_types::{AgentId, BootId, Timestamp};

use crate::codec::REPORT_FORMAT;
use crate::convert::Convert;
use crate::convert::mapping::{Nested, Text, message};
use crate::convert::primitive::{
    enumerated, enumeration, from_list, list, narrow, ns, optional, required,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

enumeration!(ObserverState, ObserverState { Unknown, Up, Down });
enumeration!(EndpointRole, EndpointRole { Primary, Standby, Lagging });
enumeration!(Phase, Phase { Resolve, Connect, Tls, Send, FirstByte, Body, Assert, Heartbeat });
enumeration!(
    FailureKind,
    FailureKind {
        Refused,
        Reset,
        Timeout,
        Unreachable,
        NoAddress,
        Certificate,
        Protocol,
        Status,
        Content,
        Slow,
        Silent,
        AwaitsStandby,
        Overloaded,
        Unwritable,
    }
);

enumeration!(
    AbstentionKind,
    AbstentionKind {
        Late,
        ClockStep,
        Denied,
        Resources,
        Invalid,
        Unresolved,
        NoRoute,
        CutOff,
        Dependency,
        NotEnabled
    }
);

message!(Target => internal::Target { service: Text, endpoint: Text, check: Text });

message!(Failure => pb::Failure { phase: Nested, kind: Nested, detail });

message!(Abstention => pb::Abstention { kind: Nested, detail });

impl Convert for Observation {
    type Proto = internal::Observation;

    fn to_proto(&self) -> internal::Observation {
        internal::Observation {
            target: Some(self.target.to_proto()),
            state: self.state.to_proto(),
            failure: self.failure.as_ref().map(Convert::to_proto),
            latency_ns: ns(self.latency),
            since_ms: self.since.0,
            fingerprint: self.fingerprint,
            role: self.role.as_ref().map(Convert::to_proto),
            abstention: self.abstention.as_ref().map(Convert::to_proto),
            drill_fault_ms: self.drill_fault.map(|since| since.0),
            failure_percent: self.failure_percent.into(),
        }
    }

    fn from_proto(proto: internal::Observation) -> Result<Self, DecodeError> {
        Ok(Self {
            target: required("target", proto.target)?,
            fingerprint: proto.fingerprint,
            role: optional("role", proto.role)?,
            state: enumerated("state", proto.state)?,
            failure: optional("failure", proto.failure)?,
            latency: std::time::Duration::from_nanos(proto.latency_ns),
            since: Timestamp(proto.since_ms),
            abstention: optional("abstention", proto.abstention)?,
            drill_fault: proto.drill_fault_ms.map(Timestamp),
            failure_percent: narrow("failure_percent", proto.failure_percent)?,
        })
    }
}

impl Convert for Report {
    type Proto = internal::Report;

    fn to_proto(&self) -> internal::Report {
        let page = match &self.extent {
            Extent::Changes => None,
            Extent::Page { after, last } => {
                Some(internal::Page { after: after.as_ref().map(Convert::to_proto), last: *last })
            }
        };
        internal::Report {
            format: REPORT_FORMAT,
            agent: self.agent.0,
            boot: self.boot.0,
            sequence: self.sequence,
            page,
            observations: list(&self.observations),
            ballot: self.ballot.as_deref().map(CastBallot::to_proto),
        }
    }

    fn from_proto(proto: internal::Report) -> Result<Self, DecodeError> {
        let extent = match proto.page {
            None => Extent::Changes,
            Some(internal::Page { after, last }) => {
                Extent::Page { after: optional("after", after)?, last }
            }
        };
        Ok(Self {
            agent: AgentId(proto.agent),
            boot: BootId(proto.boot),
            sequence: proto.sequence,
            extent,
            observations: from_list("observations", proto.observations)?,
            // Opinions count without their signature.
            ballot: proto.ballot.and_then(|cast| CastBallot::from_proto(cast).ok()).map(Box::new),
        })
    }
}

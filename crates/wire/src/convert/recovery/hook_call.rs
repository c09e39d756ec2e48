//! Calls of hooks: the open ones, their results, and what agents say about them.

use std::sync::Arc;

use holdfast_state::Command;
use holdfast_state::recovery::hook_call::{
    Call, CallChange, CallId, CallOwner, CallPhase, CallResult, CallSide, CallStatus, EndedCall,
    HookCalls, HookTest,
};
use holdfast_types::{AgentId, EndpointName, Epoch, ServiceId, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{
    Inline, List, MapValues, Millis, Narrow, Nested, Raw, Required, Text, keyed, message,
};
use crate::convert::primitive::{enumeration, from_ms, ms, parse, parse_option, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::call_owner::Owner;
use crate::pb::internal::v1::change_call::Change;
use crate::pb::v1 as holdfast_v1;

enumeration!(CallStatus, CallStatus { Succeeded, Failed, Refused, TimedOut, Unclaimed, Cancelled });

message!(CallResult => holdfast_v1::CallResult {
    status: Nested,
    value as millionths: Option<Raw>,
    output,
});

message!(CallSide => holdfast_v1::CallSide {
    pool: Option<Text>,
    region: Option<Text>,
    addresses,
    ports: Vec<Narrow>,
    endpoints: Vec<Text>,
});

impl Convert for CallOwner {
    type Proto = pb::CallOwner;

    fn to_proto(&self) -> pb::CallOwner {
        let owner = match self {
            Self::Test => Owner::Test(true),
            Self::Run(id) => Owner::Run(*id),
            Self::Fence(id) => Owner::Fence(id.to_string()),
            Self::Writer(id) => Owner::Writer(id.to_string()),
            Self::Drill(name) => Owner::Drill(name.to_string()),
            Self::Readiness(name) => Owner::Readiness(name.to_string()),
        };
        pb::CallOwner { owner: Some(owner) }
    }

    fn from_proto(proto: pb::CallOwner) -> Result<Self, DecodeError> {
        Ok(match proto.owner.ok_or_else(|| DecodeError::missing("owner"))? {
            Owner::Test(_) => Self::Test,
            Owner::Run(id) => Self::Run(id),
            Owner::Fence(id) => Self::Fence(parse("fence", &id)?),
            Owner::Writer(id) => Self::Writer(parse("writer", &id)?),
            Owner::Drill(name) => Self::Drill(parse("drill", &name)?),
            Owner::Readiness(name) => Self::Readiness(parse("readiness", &name)?),
        })
    }
}

impl Convert for Call {
    type Proto = pb::OpenCall;

    fn to_proto(&self) -> pb::OpenCall {
        let parameter = |(name, value): (&String, &String)| pb::CallParameter {
            name: name.clone(),
            value: value.clone(),
        };
        pb::OpenCall {
            id: self.id.0,
            owner: Some(self.owner.to_proto()),
            hook: self.hook.to_string(),
            action: self.action.clone(),
            service: self.service.as_ref().map(ToString::to_string),
            from: Some(self.from.to_proto()),
            to: Some(self.to.to_proto()),
            epoch: self.epoch.0,
            parameters: self.parameters.iter().map(parameter).collect(),
            timeout_ms: ms(self.timeout),
            attempts: self.attempts,
            opened_at_ms: self.opened_at.0,
            claimed_by: self.claimed_by().map(|agent| agent.0),
            resting: self.phase == CallPhase::Resting,
            due_ms: self.due.0,
            claims: self.claims,
            failures: self.failures,
            guard: self.guard.as_ref().map(ToString::to_string),
            at_guard: self.phase == CallPhase::AtGuard,
            lease_ms: self.lease.map(ms),
            deadline_ms: self.deadline.map(|deadline| deadline.0),
        }
    }

    fn from_proto(proto: pb::OpenCall) -> Result<Self, DecodeError> {
        let phase = match proto.claimed_by {
            Some(agent) => CallPhase::Claimed(AgentId(agent)),
            None if proto.at_guard => CallPhase::AtGuard,
            None if proto.resting => CallPhase::Resting,
            None => CallPhase::Waiting,
        };
        Ok(Self {
            id: CallId(proto.id),
            owner: required("owner", proto.owner)?,
            hook: parse("hook", &proto.hook)?,
            action: proto.action,
            service: parse_option("service", proto.service.as_ref())?,
            from: required("from", proto.from)?,
            to: required("to", proto.to)?,
            epoch: Epoch(proto.epoch),
            parameters: proto.parameters.into_iter().map(|one| (one.name, one.value)).collect(),
            timeout: from_ms(proto.timeout_ms),
            attempts: proto.attempts,
            opened_at: Timestamp(proto.opened_at_ms),
            phase,
            due: Timestamp(proto.due_ms),
            claims: proto.claims,
            failures: proto.failures,
            guard: parse_option("guard", proto.guard.as_ref())?,
            lease: proto.lease_ms.map(from_ms),
            deadline: proto.deadline_ms.map(Timestamp),
        })
    }
}

message!(EndedCall => pb::EndedCall {
    id: Raw,
    owner: Required,
    hook: Text,
    action,
    service: Option<Text>,
    epoch: Raw,
    opened_at as opened_at_ms: Millis,
    attempts,
    agent: Option<Raw>,
    result: Required,
});

message!(HookCalls => pb::HookCalls { last: Raw, open: MapValues<Arc<Inline>>, tests: Arc<List> });
keyed!(Arc<Call> => CallId, |call| call.id);

message!(HookTest => pb::TestHook {
    hook: Text,
    action,
    service: Option<Text>,
    from: Option<Text>,
    to: Option<Text>,
});

/// The calls as a snapshot has them; absent before the first, so that older bytes stay the same.
pub(crate) fn state(calls: &HookCalls) -> Option<pb::HookCalls> {
    (calls.last != CallId::default()).then(|| calls.to_proto())
}

pub(crate) fn change(agent: AgentId, id: CallId, change: &CallChange) -> pb::ChangeCall {
    let (claim, change) = match change {
        CallChange::Claim { claim } => (*claim, Change::Take(true)),
        CallChange::Report { claim, result } => (*claim, Change::Report(result.to_proto())),
        CallChange::Release { claim } => (*claim, Change::Release(true)),
        CallChange::ClaimRenewable { claim } => (*claim, Change::TakeRenewable(true)),
        CallChange::Renew { claim } => (*claim, Change::Renew(true)),
    };
    pb::ChangeCall { agent: agent.0, id: id.0, claim, change: Some(change) }
}

fn decode_call_change(claim: u32, change: Option<Change>) -> Result<CallChange, DecodeError> {
    Ok(match change.ok_or_else(|| DecodeError::missing("change"))? {
        Change::Take(_) => CallChange::Claim { claim },
        Change::Report(result) => {
            CallChange::Report { claim, result: required("report", Some(result))? }
        }
        Change::Release(_) => CallChange::Release { claim },
        Change::TakeRenewable(_) => CallChange::ClaimRenewable { claim },
        Change::Renew(_) => CallChange::Renew { claim },
    })
}

pub(crate) fn from_change(proto: pb::ChangeCall) -> Result<Command, DecodeError> {
    let change = decode_call_change(proto.claim, proto.change)?;
    Ok(Command::ChangeCall { agent: AgentId(proto.agent), id: CallId(proto.id), change })
}

pub(crate) fn encode_guard_call_change(
    service: &ServiceId,
    endpoint: &EndpointName,
    id: CallId,
    what: &CallChange,
) -> pb::ChangeGuardCall {
    pb::ChangeGuardCall {
        service: service.to_string(),
        endpoint: endpoint.to_string(),
        change: Some(change(AgentId(0), id, what)),
    }
}

pub(crate) fn decode_guard_call_change(proto: pb::ChangeGuardCall) -> Result<Command, DecodeError> {
    let inner = proto.change.ok_or_else(|| DecodeError::missing("change"))?;
    Ok(Command::ChangeGuardCall {
        service: parse("service", &proto.service)?,
        endpoint: parse("endpoint", &proto.endpoint)?,
        id: CallId(inner.id),
        change: decode_call_change(inner.claim, inner.change)?,
    })
}

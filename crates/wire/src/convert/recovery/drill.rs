//! Drills: their runs, their commands, and their part of a snapshot.

use std::sync::Arc;

use holdfast_ops::resource::{Resource, ResourceSpec};
use holdfast_state::recovery::drill::{
    DrillChange, DrillOutcome, DrillPass, DrillRun, DrillSight, DrillSignOff, DrillStage,
    DrillStanding, DrillTimes, DrilledService, Drills,
};
use holdfast_types::id::RunId;
use holdfast_types::{AgentId, EndpointName, ResourceName, ServiceId};

use crate::convert::Convert;
use crate::convert::mapping::{
    Inline, MapEntries, MapValues, Millis, Nested, Text, entry, keyed, message,
};
use crate::convert::primitive::{
    enumerated, enumeration, from_list, from_ms, list, ms, optional, parse, parse_each, required,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::internal::v1::change_drill::Change;
use crate::pb::v1 as pb;

enumeration!(DrillStage, DrillStage { Recovering, Propagating, Holding, Reverting, Ended });
enumeration!(
    DrillOutcome,
    DrillOutcome { Pending, Succeeded, Failed, Interrupted, CapacityCheckFailed }
);

message!(DrillTimes => pb::DrillTimes {
    started_at as started_at_ms: Millis,
    detected_at as detected_at_ms: Option<Millis>,
    decided_at as decided_at_ms: Option<Millis>,
    acted_at as acted_at_ms: Option<Millis>,
    switched_at as switched_at_ms: Option<Millis>,
    seen_at as seen_at_ms: Option<Millis>,
    reverted_at as reverted_at_ms: Option<Millis>,
    ended_at as ended_at_ms: Option<Millis>,
});

message!(DrillSight => pb::DrillSight { servers, resolvers, silent });

message!(DrillSignOff => pb::DrillSignOff { by, at as at_ms: Millis, comment });

fn drilled((id, service): (&ServiceId, &DrilledService)) -> pb::DrilledService {
    let left = service.left.iter().map(ToString::to_string).collect();
    pb::DrilledService { service: id.to_string(), left, moved: service.moved }
}

fn from_drilled(proto: &pb::DrilledService) -> Result<(ServiceId, DrilledService), DecodeError> {
    let left: Vec<EndpointName> = parse_each("left", &proto.left)?;
    let service = DrilledService { left: left.into_iter().collect(), moved: proto.moved };
    Ok((parse("service", &proto.service)?, service))
}

impl Convert for DrillRun {
    type Proto = pb::DrillRun;

    fn to_proto(&self) -> pb::DrillRun {
        let spec = ResourceSpec::Drill(self.spec.clone());
        let phases = self.times.phases().into_iter().filter_map(|(phase, took)| {
            Some(pb::DrillPhase { phase: phase.to_owned(), took_ms: ms(took?) })
        });
        pb::DrillRun {
            id: self.id,
            drill: self.drill.to_string(),
            declared: Some(Resource { name: self.drill.clone(), spec }.to_proto()),
            digest: self.digest.clone(),
            by: self.by.clone(),
            stage: self.stage.to_proto(),
            outcome: self.outcome.to_proto(),
            note: self.note.clone(),
            services: self.services.iter().map(drilled).collect(),
            agent: self.agent.map(|agent| agent.0),
            runs: self.runs.iter().map(|run| run.0).collect(),
            times: Some(self.times.to_proto()),
            sight: self.sight.as_ref().map(Convert::to_proto),
            detection_ms: ms(self.detection),
            ttl_ms: ms(self.ttl),
            rto_ms: self.rto.map(ms),
            rpo_ms: self.rpo.map(ms),
            rpo_target_ms: self.rpo_target.map(ms),
            sign_offs: list(&self.sign_offs),
            measures_detection: self.measures_detection,
            phases: phases.collect(),
            recovery_ms: self.recovery().map(ms),
            worst_recovery_ms: self.worst_recovery().map(ms),
        }
    }

    fn from_proto(proto: pb::DrillRun) -> Result<Self, DecodeError> {
        let declared: Resource = required("declared", proto.declared)?;
        let ResourceSpec::Drill(spec) = declared.spec else {
            return Err(DecodeError::invalid("declared", "the resource must be of kind Drill"));
        };
        Ok(Self {
            id: proto.id,
            drill: declared.name,
            spec,
            digest: proto.digest,
            by: proto.by,
            stage: enumerated("stage", proto.stage)?,
            outcome: enumerated("outcome", proto.outcome)?,
            note: proto.note,
            services: proto.services.iter().map(from_drilled).collect::<Result<_, _>>()?,
            agent: proto.agent.map(AgentId),
            runs: proto.runs.into_iter().map(RunId).collect(),
            times: required("times", proto.times)?,
            sight: optional("sight", proto.sight)?,
            detection: from_ms(proto.detection_ms),
            ttl: from_ms(proto.ttl_ms),
            rto: proto.rto_ms.map(from_ms),
            rpo: proto.rpo_ms.map(from_ms),
            rpo_target: proto.rpo_target_ms.map(from_ms),
            sign_offs: from_list("sign_offs", proto.sign_offs)?,
            measures_detection: proto.measures_detection,
        })
    }
}

impl Convert for DrillChange {
    type Proto = internal::ChangeDrill;

    fn to_proto(&self) -> internal::ChangeDrill {
        let (change, text) = match self {
            Self::Start { drill, reason } => (Change::Start(drill.to_string()), reason),
            Self::Abort { run, reason } => (Change::Abort(*run), reason),
            Self::Sign { run, comment } => (Change::Sign(*run), comment),
        };
        internal::ChangeDrill { change: Some(change), text: text.clone() }
    }

    fn from_proto(proto: internal::ChangeDrill) -> Result<Self, DecodeError> {
        let text = proto.text;
        Ok(match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
            Change::Start(drill) => Self::Start { drill: parse("start", &drill)?, reason: text },
            Change::Abort(run) => Self::Abort { run, reason: text },
            Change::Sign(run) => Self::Sign { run, comment: text },
        })
    }
}

message!(Drills => internal::Drills {
    runs: MapValues<Arc<Inline>>,
    passed: MapEntries,
    standings: MapEntries,
    due as due_ms: Option<Millis>,
    starter: Option<Nested>,
});

keyed!(Arc<DrillRun> => u64, |run| run.id);

entry!((ServiceId, DrillPass) => internal::DrillPass {
    service: Text => {
        run,
        at as at_ms: Millis,
        recovery as recovery_ms: Millis,
        rpo as rpo_ms: Option<Millis>,
    },
});

entry!((ResourceName, DrillStanding) => internal::DrillStanding {
    drill: Text => { turned_at as turned_at_ms: Millis, skipped, failed },
});

//! Plans: when declared windows and freezes take place.

use std::sync::Arc;

use holdfast_core::Timestamp;
use holdfast_core::alert::Span;
use holdfast_core::plan::Plan;
use holdfast_core::resource::ResourceKey;

use super::Convert;
use super::primitive::{from_list, list, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

impl Convert for Span {
    type Proto = pb::Span;

    fn to_proto(&self) -> pb::Span {
        pb::Span { from_ms: self.from.0, until_ms: self.until.0 }
    }

    fn from_proto(proto: pb::Span) -> Result<Self, DecodeError> {
        Ok(Self { from: Timestamp(proto.from_ms), until: Timestamp(proto.until_ms) })
    }
}

impl Convert for Plan {
    type Proto = pb::Plan;

    fn to_proto(&self) -> pb::Plan {
        pb::Plan {
            declared: self.declared,
            rules: self.rules.clone(),
            until_ms: self.until.0,
            spans: list(&self.spans),
        }
    }

    fn from_proto(proto: pb::Plan) -> Result<Self, DecodeError> {
        Ok(Self {
            declared: proto.declared,
            rules: proto.rules,
            until: Timestamp(proto.until_ms),
            spans: from_list("spans", proto.spans)?,
        })
    }
}

/// A plan, as a snapshot has it.
pub(super) fn state((key, plan): (&ResourceKey, &Arc<Plan>)) -> pb::PlanState {
    pb::PlanState { key: Some(key.to_proto()), plan: Some(plan.to_proto()) }
}

pub(super) fn from_state(proto: pb::PlanState) -> Result<(ResourceKey, Arc<Plan>), DecodeError> {
    let plan: Plan = required("plan", proto.plan)?;
    Ok((required("key", proto.key)?, Arc::new(plan)))
}

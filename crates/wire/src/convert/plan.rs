//! Plans: when declared windows and freezes take place.

use std::sync::Arc;

use holdfast_core::alert::Span;
use holdfast_core::plan::Plan;
use holdfast_core::resource::ResourceKey;

use super::Convert;
use super::mapping::{List, Millis, message};
use super::primitive::required;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

message!(Span => pb::Span { from as from_ms: Millis, until as until_ms: Millis });

message!(Plan => pb::Plan { declared, rules, until as until_ms: Millis, spans: List });

/// A plan, as a snapshot has it.
pub(super) fn state((key, plan): (&ResourceKey, &Arc<Plan>)) -> pb::PlanState {
    pb::PlanState { key: Some(key.to_proto()), plan: Some(plan.to_proto()) }
}

pub(super) fn from_state(proto: pb::PlanState) -> Result<(ResourceKey, Arc<Plan>), DecodeError> {
    let plan: Plan = required("plan", proto.plan)?;
    Ok((required("key", proto.key)?, Arc::new(plan)))
}

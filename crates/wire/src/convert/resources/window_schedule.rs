//! Conversions for the schedules of maintenance windows and freezes.

use std::sync::Arc;

use holdfast_ops::alert::Span;
use holdfast_ops::resource::ResourceKey;
use holdfast_state::resources::window_schedule::Plan;

use crate::convert::Convert;
use crate::convert::mapping::{List, Millis, message};
use crate::convert::primitive::required;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

message!(Span => pb::Span { from as from_ms: Millis, until as until_ms: Millis });

message!(Plan => pb::Plan { declared, rules, until as until_ms: Millis, spans: List });

/// A plan, as a snapshot has it.
pub(crate) fn state((key, plan): (&ResourceKey, &Arc<Plan>)) -> pb::PlanState {
    pb::PlanState { key: Some(key.to_proto()), plan: Some(plan.to_proto()) }
}

pub(crate) fn from_state(proto: pb::PlanState) -> Result<(ResourceKey, Arc<Plan>), DecodeError> {
    let plan: Plan = required("plan", proto.plan)?;
    Ok((required("key", proto.key)?, Arc::new(plan)))
}

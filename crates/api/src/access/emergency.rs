//! Tells the sender of an emergency change which approval request records it.

use std::sync::{Arc, OnceLock};

use holdfast_wire::pb::metadata::EMERGENCY_METADATA;
use tonic::codegen::http::HeaderMap;

use crate::server::context::Context;

/// Carries the request's id from a handler to the metadata of its response.
#[derive(Debug, Clone, Default)]
pub(crate) struct EmergencyReceipt(Arc<OnceLock<u64>>);

impl EmergencyReceipt {
    /// Notes the change at this log index, if a policy covered it.
    pub(crate) async fn note(&self, context: &Context, index: u64) {
        if context.including(index).await.is_some_and(|view| view.approvals.contains_key(&index)) {
            self.0.get_or_init(|| index);
        }
    }

    pub(super) fn add_to(&self, headers: &mut HeaderMap) {
        if let Some(&id) = self.0.get() {
            headers.insert(EMERGENCY_METADATA, id.into());
        }
    }
}

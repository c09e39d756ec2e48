//! Lets a handler send its request on to the groups that the message concerns.
//!
//! Routing sees only metadata. A relayed request enters this agent's API again, with that metadata
//! and as the same caller, so it is routed, authorized and audited like any other.

use holdfast_wire::pb::metadata::{
    ABOUT_METADATA, DRY_RUN_METADATA, GROUP_METADATA, INTENT_METADATA, NOTE_METADATA,
};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Extensions, Request, Status};

use crate::server::caller::Call;
use crate::server::context::Context;
use crate::server::local::LocalApi;
use crate::server::refusal::Refusal;

/// The means to relay one request.
pub(crate) struct Relay {
    pub(crate) channel: Channel,
    received: MetadataMap,
}

impl Relay {
    /// Returns `None` if the request has chosen its group, or there is only one.
    pub(crate) fn of<T>(context: &Context, request: &Request<T>) -> Option<Self> {
        let received = request.metadata();
        let is_routed =
            received.contains_key(GROUP_METADATA) || received.contains_key(ABOUT_METADATA);
        // A copy would lose this, and make the change.
        let is_dry_run = received.contains_key(DRY_RUN_METADATA);
        if is_routed || is_dry_run || context.latest().region_groups.is_empty() {
            return None;
        }
        Some(Self { channel: context.local.channel(), received: received.clone() })
    }

    /// Returns a copy of the request, with one line of routing metadata.
    pub(crate) fn request<T: Clone>(
        &self,
        call: &Call<T>,
        key: &'static str,
        value: &str,
    ) -> Request<T> {
        let mut metadata = LocalApi::acting_as(&call.caller.actor);
        metadata.insert(key, value.parse().expect("validated names are ASCII"));
        for kept in [NOTE_METADATA, INTENT_METADATA] {
            if let Some(value) = self.received.get_bin(kept) {
                metadata.insert_bin(kept, value.clone());
            }
        }
        let mut request = Request::from_parts(metadata, Extensions::new(), call.body.clone());
        request.set_timeout(call.within);
        request
    }
}

/// Turns a timeout or a broken connection into an error that says how to retry.
pub(crate) fn explain_missing_response(status: Status) -> Status {
    if !matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded | Code::Unknown) {
        return status;
    }
    let message = format!("the region group did not respond: {}", status.message());
    let next_step = "retry with the same request id: it is applied only once";
    Refusal::new(Code::Unavailable, "OUTCOME_UNKNOWN", message, next_step).into()
}

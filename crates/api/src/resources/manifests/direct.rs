//! Passes the services of a batch to their handler, without gRPC.
//!
//! The server's own access layer and rate limiter admit each call. This path never refuses anything:
//! the batch sends any other call as a request, which the server then routes, or denies and audits.

use std::fmt;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use holdfast_apply::LocalRegistry;
use holdfast_types::time::millis;
use holdfast_wire::pb::metadata::{ABOUT_METADATA, GROUP_METADATA, LEEWAY_METADATA};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_server::RegistryService as _;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use crate::access::AccessLayer;
use crate::failover::registry::Registry;
use crate::resources::dry_run::DedicatedThreadMarker;
use crate::resources::validating_hooks::hooks_for_kind;
use crate::server::caller::{Call, Caller};
use crate::server::context::Context;
use crate::server::rate_limit::Limiter;

const APPLY_SERVICE: &str = "/holdfast.v1.RegistryService/ApplyService";

pub(super) struct InProcessRegistry {
    registry: Registry,
    access: AccessLayer,
    limiter: Arc<Limiter>,
    caller: Caller,
    is_emergency: bool,
}

impl InProcessRegistry {
    /// Returns `None` if every call of the batch needs the server's layers.
    pub(super) fn new(
        context: &Context,
        call: &Call<pb::ApplyManifestsRequest>,
        received: &MetadataMap,
    ) -> Option<Self> {
        if received.contains_key(GROUP_METADATA) || received.contains_key(ABOUT_METADATA) {
            return None;
        }
        Some(Self {
            registry: Registry(context.clone()),
            access: context.access.clone()?,
            limiter: context.limiter.clone()?,
            caller: Caller::new(call.caller.actor.clone()),
            is_emergency: !call.note.emergency.is_empty(),
        })
    }
}

impl fmt::Debug for InProcessRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InProcessRegistry").finish_non_exhaustive()
    }
}

impl LocalRegistry for InProcessRegistry {
    fn admit(&self, request: &mut Request<pb::ApplyServiceRequest>) -> bool {
        let context = &self.registry.0;
        if !context.latest().region_groups.is_empty()
            || context.deps.agreement.needs_join_or_restore()
        {
            return false;
        }
        let mut caller = self.caller.clone();
        if !self.access.allows_write_request(&mut caller, APPLY_SERVICE) {
            return false;
        }
        // The receipt of an emergency change is added by the server.
        let is_write = !request.get_ref().validate_only;
        if is_write && self.is_emergency {
            return false;
        }
        // A validation is free unless it calls hooks, whose acceptances go to the log.
        let is_limited = is_write || !hooks_for_kind(&context.latest(), "Service").is_empty();
        if is_limited && self.limiter.admit(&caller.actor).is_err() {
            return false;
        }
        request.extensions_mut().insert(caller);
        request.extensions_mut().insert(DedicatedThreadMarker);
        true
    }

    fn apply_service(
        &self,
        request: Request<pb::ApplyServiceRequest>,
    ) -> LocalBoxFuture<'_, Result<Response<pb::ApplyServiceResponse>, Status>> {
        let context = &self.registry.0;
        Box::pin(async move {
            let mut response = self.registry.apply_service(request).await?;
            let leeway = millis(context.deps.agreement.leeway());
            response.metadata_mut().insert(LEEWAY_METADATA, leeway.into());
            Ok(response)
        })
    }
}

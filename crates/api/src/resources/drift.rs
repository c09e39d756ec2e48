//! `DriftService`: lists the resources that were changed outside their sets, and releases them.

use holdfast_state::Command;
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_wire::Convert;
use holdfast_wire::pb::metadata::DRIFT_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::drift_service_server::DriftService;
use prost::Message as _;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

impl<T> Call<T> {
    /// Returns `true` if the request names no set, so that its change may be drift.
    pub(crate) fn is_outside_sets(&self) -> bool {
        self.note.owner.is_empty()
    }
}

impl Context {
    /// Returns the response to an apply or a deletion, with the drift that it caused.
    ///
    /// A follower waits until it has applied the change, but only in a group that has sets.
    pub(crate) async fn with_drift<T>(&self, index: u64, body: T, may_drift: bool) -> Response<T> {
        let mut response = at(index, body);
        let has_sets = || {
            let view = self.latest();
            !view.owners.is_empty() || !view.drift.is_empty()
        };
        if may_drift
            && has_sets()
            && let Some(view) = self.including(index).await
            && let Some(drift) = view.drift.values().find(|one| one.revision == index)
        {
            let value = MetadataValue::from_bytes(&drift.to_proto().encode_to_vec());
            response.metadata_mut().insert_bin(DRIFT_METADATA, value);
        }
        response
    }
}

/// The service.
#[derive(Debug)]
pub(crate) struct Drifts(pub(crate) Context);

impl DriftService for Drifts {
    async fn list_drift(
        &self,
        request: Request<pb::ListDriftRequest>,
    ) -> Result<Response<pb::ListDriftResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.linearizable_view(call.within).await?;
        let own = call.caller.declarations_in(view.clone()).await;
        let is_visible = |name: &String| {
            own.revisions.contains_key(name)
                || call.caller.scope.as_ref().is_none_or(|scope| scope.has(name))
        };
        let visible = view.drift.values().filter(|one| is_visible(&one.resource));
        let (drift, index) = (visible.map(Convert::to_proto).collect(), view.answers.index);
        Ok(at(index, pb::ListDriftResponse { drift, index }))
    }

    async fn release_resource(
        &self,
        request: Request<pb::ReleaseResourceRequest>,
    ) -> Result<Response<pb::ReleaseResourceResponse>, Status> {
        let call = self.0.call(request)?;
        let key = call.body.resource.parse::<DeclarationKey>();
        let command = key
            .map(|key| Command::ReleaseResource { resource: key.to_string() })
            .map_err(|problem| Refusal::field("resource", problem));
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(at(index, pb::ReleaseResourceResponse { index }))
    }
}

//! `AccessService`: requests for a role, and the lockdown. The group judges who may do which.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::access::elevation::{AccessChange, AccessDecision, AccessRequest, AccessWish};
use holdfast_state::{Command, View};
use holdfast_types::id::IncidentId;
use holdfast_wire::Convert;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::access_service_server::AccessService;
use tonic::{Request, Response, Status};

use crate::failover::registry::inside;
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

/// The service.
#[derive(Debug)]
pub(crate) struct Grants(pub(crate) Context);

impl Grants {
    /// Has a change agreed on, and returns its log index with a view that includes it, if one comes.
    async fn change<T: holdfast_wire::pb::Payload>(
        &self,
        call: &Call<T>,
        id: &str,
        change: Result<AccessChange, Refusal>,
    ) -> Result<(u64, Option<Arc<View>>), Status> {
        let index = self.0.change(call, id, change.map(Command::ChangeAccess)).await?.index;
        Ok((index, self.0.including(index).await))
    }

    fn entry(&self, view: &View, request: &AccessRequest) -> pb::AccessEntry {
        let state = request.standing(&view.resources, self.0.deps.agreement.time()).to_owned();
        pb::AccessEntry { request: Some(request.to_proto()), state }
    }

    fn entry_of(&self, view: Option<&View>, id: u64) -> Option<pb::AccessEntry> {
        Some(self.entry(view?, view?.elevations.requests.get(&id)?))
    }
}

impl AccessService for Grants {
    async fn request_access(
        &self,
        request: Request<pb::RequestAccessRequest>,
    ) -> Result<Response<pb::RequestAccessResponse>, Status> {
        let call = self.0.call(request)?;
        let wish = AccessWish::from_proto(call.body.wish.clone().unwrap_or_default());
        let change = wish.map(AccessChange::Request).map_err(inside("wish"));
        let (index, view) = self.change(&call, &call.body.request_id, change).await?;
        let entry = self.entry_of(view.as_deref(), index);
        Ok(at(index, pb::RequestAccessResponse { index, entry }))
    }

    async fn review_access(
        &self,
        request: Request<pb::ReviewAccessRequest>,
    ) -> Result<Response<pb::ReviewAccessResponse>, Status> {
        let call = self.0.call(request)?;
        let (id, comment) = (call.body.id, call.body.comment.clone());
        let change = AccessDecision::from_proto(call.body.decision)
            .map(|decision| AccessChange::Review { id, decision, comment })
            .map_err(|_| Refusal::field("decision", "must be approve, deny or revoke"));
        let (index, view) = self.change(&call, &call.body.request_id, change).await?;
        Ok(at(index, pb::ReviewAccessResponse { index, entry: self.entry_of(view.as_deref(), id) }))
    }

    async fn list_access(
        &self,
        request: Request<pb::ListAccessRequest>,
    ) -> Result<Response<pb::ListAccessResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.linearizable_view(call.within).await?;
        let entries = view.elevations.requests.values().map(|one| self.entry(&view, one)).collect();
        let index = view.answers.index;
        Ok(at(index, pb::ListAccessResponse { entries, lockdown: lockdown(&view), index }))
    }

    async fn begin_lockdown(
        &self,
        request: Request<pb::BeginLockdownRequest>,
    ) -> Result<Response<pb::BeginLockdownResponse>, Status> {
        let call = self.0.call(request)?;
        let change = AccessChange::Lock {
            incident: IncidentId(call.body.incident),
            lasting: Duration::from_millis(call.body.lasting_ms),
            reason: call.body.reason.clone(),
        };
        let (index, view) = self.change(&call, &call.body.request_id, Ok(change)).await?;
        let lockdown = view.as_deref().and_then(lockdown);
        Ok(at(index, pb::BeginLockdownResponse { index, lockdown }))
    }

    async fn end_lockdown(
        &self,
        request: Request<pb::EndLockdownRequest>,
    ) -> Result<Response<pb::EndLockdownResponse>, Status> {
        let call = self.0.call(request)?;
        let change = AccessChange::Unlock { reason: call.body.reason.clone() };
        let (index, _) = self.change(&call, &call.body.request_id, Ok(change)).await?;
        Ok(at(index, pb::EndLockdownResponse { index }))
    }
}

fn lockdown(view: &View) -> Option<pb::Lockdown> {
    view.elevations.lockdown.as_ref().map(Convert::to_proto)
}

//! RetentionService: how long audit records are kept, legal holds, and the cursors of streams.

use holdfast_audit::{AuditLog, DueCount, StoreError};
use holdfast_state::audit::retention::{KeepRule, Retention};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::retention_command;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::retention_change::Change;
use holdfast_wire::pb::v1::retention_service_server::RetentionService;
use tonic::{Request, Response, Status};

use crate::server::caller::Call;
use crate::server::context::{Changed, Context, at};
use crate::server::refusal::Refusal;

/// RetentionService.
#[derive(Debug)]
pub(crate) struct Handler(pub(crate) Context);

impl Handler {
    async fn change<T: holdfast_wire::pb::Payload>(
        &self,
        call: &Call<T>,
        id: &str,
        reason: &str,
        change: Option<Change>,
    ) -> Result<Changed, Status> {
        let command = retention_command(pb::RetentionChange { change, reason: reason.into() });
        self.0.change(call, id, command.map_err(Refusal::from)).await
    }
}

fn lags(
    audit: &AuditLog,
    retention: &Retention,
    length: u64,
    now: Timestamp,
) -> Result<Vec<pb::StreamLag>, StoreError> {
    let mut lags = Vec::new();
    for cursor in &retention.streams {
        lags.push(pb::StreamLag {
            name: cursor.name.to_string(),
            records: length.saturating_sub(cursor.sent),
            age_ms: audit.time_of(cursor.sent + 1)?.map_or(0, |at| millis(now.since(at))),
        });
    }
    Ok(lags)
}

fn due(
    audit: &AuditLog,
    retention: &Retention,
    now: Timestamp,
) -> Result<Vec<pb::DueRecords>, StoreError> {
    let mut classes = Vec::new();
    for rule in &retention.rules {
        let DueCount { pruned, held, unsent, standing } =
            audit.count_due(rule.class, retention, now)?;
        classes.push(pb::DueRecords {
            rule: Some(rule.to_proto()),
            pruned,
            held,
            unsent,
            standing,
        });
    }
    Ok(classes)
}

impl RetentionService for Handler {
    async fn get_retention(
        &self,
        request: Request<pb::GetRetentionRequest>,
    ) -> Result<Response<pb::GetRetentionResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let length = view.audit.map_or(0, |head| head.length);
        let now = self.0.deps.agreement.time();
        let (retention, index) = (view.retention.clone(), view.answers.index);
        let read = move |audit: &AuditLog| lags(audit, &retention, length, now);
        let lags = self.0.readers.read(&call.caller.client, read).await?;
        let retention = Some(view.retention.to_proto());
        Ok(at(index, pb::GetRetentionResponse { retention, lags, index }))
    }

    async fn preview_retention(
        &self,
        request: Request<pb::PreviewRetentionRequest>,
    ) -> Result<Response<pb::PreviewRetentionResponse>, Status> {
        let call = self.0.call(request)?;
        let rules = call.body.rules.iter().copied().map(KeepRule::from_proto);
        let rules = rules.collect::<Result<Vec<_>, _>>().map_err(Refusal::from)?;
        let view = self.0.linearizable_view(call.within).await?;
        let (mut retention, now) =
            (Retention::clone(&view.retention), self.0.deps.agreement.time());
        retention.adopt(&rules);
        if let Some(heir) = &self.0.heir {
            heir.listen(call.within).await;
            let global = heir.global.view().current();
            retention.holds.extend_from_slice(&global.retention.holds);
        }
        let read = move |audit: &AuditLog| due(audit, &retention, now);
        let classes = self.0.readers.read(&call.caller.client, read).await?;
        Ok(at(view.answers.index, pb::PreviewRetentionResponse { classes }))
    }

    async fn set_retention(
        &self,
        request: Request<pb::SetRetentionRequest>,
    ) -> Result<Response<pb::SetRetentionResponse>, Status> {
        let call = self.0.call(request)?;
        let pb::SetRetentionRequest { request_id, keep, reason, .. } = &call.body;
        let done = self.change(&call, request_id, reason, keep.clone().map(Change::Keep)).await?;
        Ok(at(done.index, pb::SetRetentionResponse { index: done.index, changed: done.stored().1 }))
    }

    async fn place_hold(
        &self,
        request: Request<pb::PlaceHoldRequest>,
    ) -> Result<Response<pb::PlaceHoldResponse>, Status> {
        let call = self.0.call(request)?;
        let pb::PlaceHoldRequest { request_id, scope, reason, .. } = &call.body;
        let change = Change::PlaceHold(scope.clone().unwrap_or_default());
        let done = self.change(&call, request_id, reason, Some(change)).await?;
        Ok(at(done.index, pb::PlaceHoldResponse { index: done.index, id: done.stored().0 }))
    }

    async fn release_hold(
        &self,
        request: Request<pb::ReleaseHoldRequest>,
    ) -> Result<Response<pb::ReleaseHoldResponse>, Status> {
        let call = self.0.call(request)?;
        let pb::ReleaseHoldRequest { request_id, id, reason, .. } = &call.body;
        let change = Change::ReleaseHold(*id);
        let index = self.change(&call, request_id, reason, Some(change)).await?.index;
        Ok(at(index, pb::ReleaseHoldResponse { index }))
    }

    async fn forget_stream(
        &self,
        request: Request<pb::ForgetStreamRequest>,
    ) -> Result<Response<pb::ForgetStreamResponse>, Status> {
        let call = self.0.call(request)?;
        let pb::ForgetStreamRequest { request_id, name, reason, .. } = &call.body;
        let change = Change::ForgetStream(name.clone());
        let index = self.change(&call, request_id, reason, Some(change)).await?.index;
        Ok(at(index, pb::ForgetStreamResponse { index }))
    }

    async fn rewind_stream(
        &self,
        request: Request<pb::RewindStreamRequest>,
    ) -> Result<Response<pb::RewindStreamResponse>, Status> {
        let call = self.0.call(request)?;
        let pb::RewindStreamRequest { request_id, name, from_sequence, reason, .. } = &call.body;
        // A stream would wait for ever at a record that a restore left out.
        let first = |audit: &AuditLog| Ok::<_, StoreError>(audit.first_sequence());
        let first = self.0.readers.read(&call.caller.client, first).await?;
        if *from_sequence < first {
            let problem = format!("the audit log begins at record {first}");
            return Err(Refusal::field("from_sequence", problem).into());
        }
        let rewind = pb::StreamRewind { name: name.clone(), from_sequence: *from_sequence };
        let change = Change::RewindStream(rewind);
        let index = self.change(&call, request_id, reason, Some(change)).await?.index;
        Ok(at(index, pb::RewindStreamResponse { index }))
    }
}

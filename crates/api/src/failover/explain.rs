//! ExplainService: the reasoning of the last decision, as the core tells it.

use holdfast_audit::{AuditLog, Filter, Query, ScanOrder, StoreError};
use holdfast_state::analysis::explain::{explain, predicted_outage_recovery, steering};
use holdfast_state::analysis::history::recount;
use holdfast_state::audit::chain::Record;
use holdfast_types::ServiceId;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::explain_service_server::ExplainService;
use tonic::{Request, Response, Status};

use crate::recovery::recovery_time::site_outage_delays;
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{client_of, service_id};

/// ExplainService.
#[derive(Debug)]
pub(crate) struct Explain(pub(crate) Context);

/// Records of one entry that are looked at.
const CHANGE_RECORDS: usize = 64;

/// The records of the entry that last changed what the service is answered with. None where this node's audit store does not
/// hold them yet; the explanation then does without.
fn last_change(audit: &AuditLog, id: &ServiceId) -> Result<Vec<Record>, StoreError> {
    let of = |kind: Option<&str>, limit| Query {
        filter: Filter {
            service: Some(id.clone()),
            kind: kind.map(Into::into),
            ..Filter::default()
        },
        order: ScanOrder::Descending,
        limit,
        after: None,
    };
    let changes = audit.query(&of(Some("selection.changed"), 1))?.records;
    let Some(change) = changes.first() else { return Ok(Vec::new()) };
    let mut around = of(None, CHANGE_RECORDS);
    around.after = Some(change.sequence + 1);
    let mut records = audit.query(&around)?.records;
    records.retain(|record| record.content.index == change.content.index);
    records.reverse();
    Ok(records)
}

impl ExplainService for Explain {
    async fn run_check(
        &self,
        request: Request<pb::RunCheckRequest>,
    ) -> Result<Response<pb::RunCheckResponse>, Status> {
        Ok(Response::new(super::run_check::run(&self.0, &Call::of(request)?).await?))
    }

    async fn explain_service(
        &self,
        request: Request<pb::ExplainServiceRequest>,
    ) -> Result<Response<pb::ExplainServiceResponse>, Status> {
        let call = Call::of(request)?;
        let id = service_id(&call.body.service)?;
        let client = match call.body.client.as_str() {
            "" => None,
            text => Some(client_of(&self.0, text, 0)?),
        };
        call.caller.check_service(&id)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let now = self.0.deps.clock.now();
        let reason = explain(&view, &id, now);
        let mut reason = reason.ok_or_else(|| Refusal::not_found("service", &call.body.service))?;
        let service = id.clone();
        let reading = move |audit: &AuditLog| last_change(audit, &service);
        let records = self.0.readers.read(&call.caller.client, reading).await;
        let last_change = recount(&view, &records.unwrap_or_default());
        if let Some(change) = last_change {
            reason.children.insert(0, change);
        }
        if let Some(order) = super::offline_overrides::explained(&self.0, &id) {
            reason.children.insert(0, order);
        }
        if let Some(status) = view.services.get(&id) {
            let times = self.0.deps.facts.group_times();
            let outage = site_outage_delays(&self.0, &view, &status.spec);
            reason.children.push(predicted_outage_recovery(&view, status, times, outage, now));
            reason.children.extend(holdfast_state::analysis::explain::by_region(status));
        }
        reason.children.extend(steering(&view, &id, client.as_ref()));
        let index = view.answers.index;
        let reason = Some(reason.to_proto());
        Ok(at(index, pb::ExplainServiceResponse { reason, index, at_ms: now.0 }))
    }
}

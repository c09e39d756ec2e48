//! PlanService: runs of recovery plans, and reports of headroom.
//!
//! `apply` decides all about a run. This service only reads requests and shows what the view has.

mod evacuation;
mod responses;

use holdfast_ops::resource::RecoveryPlan;
use holdfast_state::recovery::run::{Headroom, RunChange, RunOf, RunRequest};
use holdfast_state::{Command, Rejection};
use holdfast_types::ResourceName;
use holdfast_types::id::RunId;
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::plan_service_server::PlanService;
use holdfast_wire::pb::v1::run_terms::Of;
use tonic::{Request, Response, Status};

pub(crate) use self::responses::list;
use crate::failover::overrides::{optional, reasoned, rule_names};
use crate::failover::registry::inside;
use crate::monitoring::slos::computed;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{named, service_id};

/// PlanService.
#[derive(Debug)]
pub(crate) struct Runs(pub(crate) Context);

fn small(field: &str, number: u32) -> Result<u16, Refusal> {
    let problem = || Refusal::field(field, format!("{number} is more than {}", u16::MAX));
    u16::try_from(number).map_err(|_| problem())
}

/// Reads a name that may be left out.
fn name_if_any(field: &str, text: &str) -> Result<Option<ResourceName>, Refusal> {
    (!text.is_empty()).then(|| named(field, text)).transpose()
}

fn request_of(terms: Option<&pb::RunTerms>, reason: String) -> Result<RunRequest, Refusal> {
    let missing = || Refusal::field("terms", "name a plan, or an evacuation");
    let terms = terms.ok_or_else(missing)?;
    let of = match terms.of.as_ref().ok_or_else(missing)? {
        Of::Plan(name) => RunOf::Plan(named("terms.plan", name)?),
        Of::Evacuation(one) => RunOf::Region {
            region: named("terms.evacuation.region", &one.region)?,
            to: name_if_any("terms.evacuation.to", &one.to)?,
            back: one.back,
            wave_size: Some(small("terms.evacuation.wave_size", one.wave_size)?)
                .filter(|size| *size > 0),
        },
    };
    let override_rules = rule_names(&terms.override_rules)?;
    Ok(RunRequest { of, reason, ungraceful: terms.ungraceful, override_rules })
}

fn started(body: &pb::StartRunRequest) -> Result<Command, Refusal> {
    request_of(body.terms.as_ref(), reasoned(&body.reason)?).map(Command::StartRun)
}

fn changed(body: &pb::ChangeRunRequest) -> Result<Command, Refusal> {
    let change = RunChange::from_proto(body.change).map_err(inside("change"))?;
    let reason = match change {
        RunChange::Override => reasoned(&body.reason)?,
        _ => optional(&body.reason)?,
    };
    let override_rules = rule_names(&body.override_rules)?;
    Ok(Command::ChangeRun { id: RunId(body.id), change, reason, override_rules })
}

fn reported(body: &pb::ReportHeadroomRequest) -> Result<Command, Refusal> {
    Ok(Command::ReportHeadroom {
        service: service_id(&body.service)?,
        pool: named("pool", &body.pool)?,
        percent: small("percent", body.percent)?,
    })
}

impl PlanService for Runs {
    async fn start_run(
        &self,
        request: Request<pb::StartRunRequest>,
    ) -> Result<Response<pb::StartRunResponse>, Status> {
        let call = self.0.call(request)?;
        let changed = self.0.change(&call, &call.body.request_id, started(&call.body)).await?;
        let (index, (id, _)) = (changed.index, changed.stored());
        Ok(at(index, pb::StartRunResponse { index, id }))
    }

    async fn preview_run(
        &self,
        request: Request<pb::PreviewRunRequest>,
    ) -> Result<Response<pb::PreviewRunResponse>, Status> {
        let call = self.0.call(request)?;
        let asked = request_of(call.body.terms.as_ref(), "dry run".to_owned())?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let is_visible = match &asked.of {
            RunOf::Plan(name) => RecoveryPlan::named(&view.resources, name).is_some(),
            RunOf::Region { .. } => false,
        };
        call.caller.check_scope("this plan", &|_| is_visible)?;
        let agreement = self.0.deps.agreement.clone();
        // Readers may preview a run that they may not start, so only a freeze counts here.
        let admitted = agreement.may(&call.caller.actor, &Command::StartRun(asked.clone()));
        if let Err(frozen @ Rejection::Frozen { .. }) = admitted {
            return Err(Refusal::from(frozen).into());
        }
        let dry = computed(move || agreement.dry_run(&asked).map_err(Refusal::from)).await?;
        Ok(at(view.answers.index, responses::preview(&view, dry)))
    }

    async fn evacuate_region(
        &self,
        request: Request<pb::EvacuateRegionRequest>,
    ) -> Result<Response<pb::EvacuateRegionResponse>, Status> {
        evacuation::evacuate(self, request).await
    }

    async fn get_run(
        &self,
        request: Request<pb::GetRunRequest>,
    ) -> Result<Response<pb::GetRunResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let missing = || Refusal::not_found("run", &call.body.id.to_string());
        let run = view.runs.get(&RunId(call.body.id)).ok_or_else(missing)?;
        let now = self.0.deps.agreement.time();
        Ok(at(view.answers.index, responses::whole(&view, run, now)))
    }

    async fn check_plans(
        &self,
        request: Request<pb::CheckPlansRequest>,
    ) -> Result<Response<pb::CheckPlansResponse>, Status> {
        let call = self.0.call(request)?;
        let plan = name_if_any("plan", &call.body.plan)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        Ok(at(view.answers.index, super::readiness::checks(&view, plan.as_ref())?))
    }

    async fn list_runs(
        &self,
        request: Request<pb::ListRunsRequest>,
    ) -> Result<Response<pb::ListRunsResponse>, Status> {
        let call = self.0.call(request)?;
        let plan = name_if_any("plan", &call.body.plan)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let runs = list(&view, self.0.deps.agreement.time(), |run| {
            (call.body.ended || run.is_open()) && plan.as_ref().is_none_or(|plan| run.plan == *plan)
        });
        let (index, group) = (view.answers.index, view.answers.group.0);
        Ok(at(index, pb::ListRunsResponse { runs, index, group }))
    }

    async fn change_run(
        &self,
        request: Request<pb::ChangeRunRequest>,
    ) -> Result<Response<pb::ChangeRunResponse>, Status> {
        let call = self.0.call(request)?;
        let index = self.0.change(&call, &call.body.request_id, changed(&call.body)).await?.index;
        Ok(at(index, pb::ChangeRunResponse { index }))
    }

    async fn report_headroom(
        &self,
        request: Request<pb::ReportHeadroomRequest>,
    ) -> Result<Response<pb::ReportHeadroomResponse>, Status> {
        let call = self.0.call(request)?;
        let index = self.0.change(&call, &call.body.request_id, reported(&call.body)).await?.index;
        Ok(at(index, pb::ReportHeadroomResponse { index, lasting_ms: millis(Headroom::FRESH_FOR) }))
    }
}

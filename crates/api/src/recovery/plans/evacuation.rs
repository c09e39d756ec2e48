//! `EvacuateRegion`: one call that starts an evacuation, or a return, in every group.
//!
//! Groups are called at once and decide alone, so one that is lost with the region delays no other.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_failover::intent::{IntentOwner, IntentStatus};
use holdfast_failover::placement::pools_in;
use holdfast_failover::status::ServiceStatus;
use holdfast_state::recovery::run::PlanRun;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_state::{Command, View};
use holdfast_types::RegionName;
use holdfast_types::id::RunId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::metadata::{EMERGENCY_METADATA, GROUP_METADATA};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::plan_service_client::PlanServiceClient;
use holdfast_wire::pb::v1::plan_service_server::PlanService as _;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{Runs, request_of, responses};
use crate::failover::overrides::reasoned;
use crate::regions::relay::{Relay, explain_missing_response};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::named;

/// How long a response waits for the later waves, so that it can say what stays.
const LATER_WAVES_TIMEOUT: Duration = Duration::from_secs(1);
/// Largest result of one group.
const MAX_RESULT_BYTES: usize = 64 << 20;
/// The error detail by which a group says that the request does not concern it.
const UNAFFECTED_DETAIL: &str = "unaffected";

type EvacuateCall = Call<pb::EvacuateRegionRequest>;

pub(super) async fn evacuate(
    runs: &Runs,
    request: Request<pb::EvacuateRegionRequest>,
) -> Result<Response<pb::EvacuateRegionResponse>, Status> {
    let context = &runs.0;
    let relay = Relay::of(context, &request);
    let envelope =
        Request::from_parts(request.metadata().clone(), request.extensions().clone(), ());
    let call = Call::of(request)?;
    let body = &call.body;
    let missing = || Refusal::field("evacuation", "it is missing");
    let evacuation = body.evacuation.as_ref().ok_or_else(missing)?;
    let region: RegionName = named("evacuation.region", &evacuation.region)?;
    let terms = Some(pb::RunTerms {
        of: Some(pb::run_terms::Of::Evacuation(evacuation.clone())),
        ungraceful: body.ungraceful,
        override_rules: body.override_rules.clone(),
    });
    let command = Command::StartRun(request_of(terms.as_ref(), body.reason.clone())?);
    if !body.dry_run {
        reasoned(&body.reason)?;
        request_id(&body.request_id).map_err(Refusal::from)?;
    }
    if let Some(relay) = relay {
        return evacuate_in_all_groups(context, &relay, &call).await.map(Response::new);
    }

    let result = if body.dry_run {
        let message = pb::PreviewRunRequest { consistency: body.consistency, terms, group: 0 };
        runs.preview_run(envelope.map(|()| message)).await.map(|response| {
            let preview = response.into_inner();
            (preview.index, pb::GroupEvacuation { preview: Some(preview), ..Default::default() })
        })
    } else {
        start(context, &call, command).await
    };
    let (index, mut own) = match result {
        Ok(accepted) => accepted,
        Err(status) => {
            return Err(mark_refusal_if_group_unaffected(context, &call, &region, status).await);
        }
    };
    // Only the global group knows the names of the groups.
    let global = context.heir.as_ref().map_or(&context.deps.agreement, |heir| &heir.global);
    let id = context.latest().answers.group;
    own.group = global.view().current().ownership.name_of(id);
    Ok(at(index, pb::EvacuateRegionResponse { complete: true, groups: vec![own] }))
}

/// Starts the run in this group. Returns its log index too.
async fn start(
    context: &Context,
    call: &EvacuateCall,
    command: Command,
) -> Result<(u64, pb::GroupEvacuation), Status> {
    let deadline = Instant::now() + call.within / 2;
    let result = context.change(call, &call.body.request_id, Ok(command)).await?;
    let id = RunId(result.stored().0);
    let mut views = context.deps.agreement.view();
    let ended = views.wait_for(|view| view.runs.get(&id).is_some_and(|run| !run.is_open()));
    drop(timeout_at(deadline.min(Instant::now() + LATER_WAVES_TIMEOUT), ended).await);
    let view = call.caller.state_in(context.latest()).await;
    let now = context.deps.agreement.time();
    let run = view.runs.get(&id).map(|run| responses::whole(&view, run, now));
    Ok((result.index, pb::GroupEvacuation { run_id: Some(id.0), run, ..Default::default() }))
}

/// Adds [`UNAFFECTED_DETAIL`] to the refusal of a run that has nothing to do in this group.
async fn mark_refusal_if_group_unaffected(
    context: &Context,
    call: &EvacuateCall,
    region: &RegionName,
    status: Status,
) -> Status {
    let Some(mut info) = status.get_details_error_info().filter(|info| info.reason == "RUN") else {
        return status;
    };
    // A stale view could hide the services whose evacuation was refused.
    let view =
        if call.body.dry_run { Ok(context.latest()) } else { context.read(call.within / 2).await };
    let is_return = call.body.evacuation.as_ref().is_some_and(|evacuation| evacuation.back);
    if view.ok().is_none_or(|view| evacuation_affects_local_group(&view, region, is_return)) {
        return status;
    }
    info.metadata.insert(UNAFFECTED_DETAIL.to_owned(), "true".to_owned());
    let details = ErrorDetails::with_error_info(info.reason, info.domain, info.metadata);
    Status::with_error_details(status.code(), status.message(), details)
}

fn evacuation_affects_local_group(view: &View, region: &RegionName, is_return: bool) -> bool {
    if is_return && view.evacuations.get(region).is_some_and(|it| it.is_in_force()) {
        return true;
    }
    view.services.values().any(|service| {
        let pools = pools_in(&service.spec, region);
        pools.iter().any(|pool| !is_return || service.guidance.evacuates(pool))
    })
}

/// Errors: no group accepted the request, and one error says it all.
async fn evacuate_in_all_groups(
    context: &Context,
    relay: &Relay,
    call: &EvacuateCall,
) -> Result<pb::EvacuateRegionResponse, Status> {
    let mut names = vec![GLOBAL_NAME.to_owned()];
    names.extend(context.latest().region_groups.keys().map(ToString::to_string));
    let results = join_all(names.iter().map(|name| in_group(relay, call, name))).await;
    let groups = names.into_iter().zip(&results).map(|(group, result)| pb::GroupEvacuation {
        group,
        ..result.as_ref().map_or_else(result_from_refusal, Clone::clone)
    });
    let groups: Vec<_> = groups.collect();
    let is_denied = |result: &Result<_, Status>| {
        result.as_ref().is_err_and(|status| status.code() == tonic::Code::PermissionDenied)
    };
    if (groups.iter().all(|group| group.unaffected) || results.iter().all(is_denied))
        && let Some(Err(status)) = results.into_iter().next()
    {
        return Err(status);
    }
    let complete = groups.iter().all(|group| group.error.is_none());
    Ok(pb::EvacuateRegionResponse { complete, groups })
}

async fn in_group(
    relay: &Relay,
    call: &EvacuateCall,
    name: &str,
) -> Result<pb::GroupEvacuation, Status> {
    let mut client =
        PlanServiceClient::new(relay.channel.clone()).max_decoding_message_size(MAX_RESULT_BYTES);
    let response = client.evacuate_region(relay.request(call, GROUP_METADATA, name)).await;
    let (metadata, mut response, _) = response.map_err(explain_missing_response)?.into_parts();
    let emergency_request =
        metadata.get(EMERGENCY_METADATA).and_then(|id| id.to_str().ok()?.parse().ok());
    Ok(pb::GroupEvacuation { emergency_request, ..response.groups.pop().unwrap_or_default() })
}

fn result_from_refusal(status: &Status) -> pb::GroupEvacuation {
    let info = status.get_details_error_info();
    let (reason, mut details) = info.map(|info| (info.reason, info.metadata)).unwrap_or_default();
    if details.contains_key(UNAFFECTED_DETAIL) {
        return pb::GroupEvacuation { unaffected: true, ..Default::default() };
    }
    let error = pb::GroupError {
        code: status.code().into(),
        reason,
        message: status.message().to_owned(),
        next_step: details.remove("next_step").unwrap_or_default(),
        approval: details.get("approval").and_then(|id| id.parse().ok()),
    };
    pb::GroupEvacuation { error: Some(error), ..Default::default() }
}

/// Returns the services that are still answered from the region that a run has evacuated.
pub(super) fn remaining(view: &View, run: &PlanRun) -> Vec<pb::RemainingService> {
    let Some(region) = &run.spec.region else { return Vec::new() };
    if view.evacuations.get(region).is_none_or(|it| it.run != run.id || it.is_returning) {
        return Vec::new();
    }
    let owner = IntentOwner::Evacuation(region.clone());
    let remaining = view.services.iter().filter_map(|(id, service)| {
        let reason = reason_not_evacuated(service, &owner)?;
        Some(pb::RemainingService { service: id.to_string(), reason })
    });
    remaining.collect()
}

fn reason_not_evacuated(service: &ServiceStatus, owner: &IntentOwner) -> Option<String> {
    let records = &service.guidance.intents;
    let drain = records.iter().find(|record| record.owner == *owner)?;
    let writer = service.writer.as_ref();
    Some(
        match (drain.status(records, &service.spec, &service.selection), &drain.obstacle, writer) {
            (IntentStatus::Effective, ..) => return None,
            (IntentStatus::Outranked(stronger), ..) => stronger.to_string(),
            (_, Some(obstacle), _) => obstacle.to_string(),
            (_, _, Some(writer)) if writer.switchover.is_some() => {
                "its switchover is in progress".to_owned()
            }
            (_, _, Some(writer)) if !writer.refusal.is_empty() => writer.refusal.clone(),
            _ => "no other pool can serve".to_owned(),
        },
    )
}

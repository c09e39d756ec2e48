//! `MoveTraffic`: a failover, failback, drain or undrain as one log entry.
//!
//! The state machine decides. This module reads the request, and describes the result.

use std::time::Duration;

use holdfast_failover::overrides::{FAILOVER_REASON, TrafficGoal, is_failover_reason};
use holdfast_failover::placement::SteerRequest;
use holdfast_state::failover::traffic::{RouteChange, TrafficPreview, TrafficRequest};
use holdfast_state::{Command, Rejection, Reply, View};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::{ResourceName, ServiceId};
use holdfast_wire::Convert;
use holdfast_wire::pb::metadata::ABOUT_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::overrides::{encode_answer_change, lasting, optional, rule_names};
use super::registry::inside;
use crate::consensus::{AgreementError, AgreementErrorKind, freshen};
use crate::regions::relay::{Relay, explain_missing_response};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::service_id;

/// A validated request.
struct ValidatedMove {
    service: ServiceId,
    goal: TrafficGoal,
    lasting: Option<Duration>,
    actor: String,
    reason: String,
    ticket: String,
    overriding: Vec<ResourceName>,
}

impl ValidatedMove {
    fn read(call: &Call<pb::MoveTrafficRequest>) -> Result<Self, Refusal> {
        let body = &call.body;
        let goal = body.goal.clone().filter(|it| it.goal.is_some()).ok_or_else(|| {
            Refusal::field("goal", "it is missing: set failover, failback, drain or undrain")
        })?;
        let goal = TrafficGoal::from_proto(goal).map_err(inside("goal"))?;
        if matches!(goal, TrafficGoal::Drain(_)) && is_failover_reason(body.reason.trim()) {
            let problem =
                format!("a reason that starts with {FAILOVER_REASON:?} is reserved for failovers");
            return Err(Refusal::field("reason", problem));
        }
        Ok(Self {
            service: service_id(&body.service)?,
            goal,
            lasting: body.lasting_ms.map(lasting).transpose()?,
            actor: call.caller.actor.name.clone(),
            reason: optional(&body.reason)?,
            ticket: body.ticket.clone(),
            overriding: rule_names(&body.override_rules)?,
        })
    }

    fn command(&self) -> Command {
        Command::Steer {
            service: self.service.clone(),
            request: SteerRequest::Move {
                goal: self.goal.clone(),
                lasting: self.lasting,
                ticket: self.ticket.clone(),
            },
            reason: self.reason.clone(),
            overriding: self.overriding.clone(),
        }
    }

    fn preview(&self, context: &Context, goal: &TrafficGoal) -> Result<TrafficPreview, Rejection> {
        context.deps.agreement.preview_traffic(&TrafficRequest {
            service: &self.service,
            goal,
            lasting: self.lasting,
            actor: &self.actor,
            reason: &self.reason,
            ticket: &self.ticket,
            overriding: &self.overriding,
        })
    }

    /// Returns the goal that confirms a dry run, so that a failover reaches no other pool.
    fn goal_with_previewed_pool(&self, context: &Context, preview: &TrafficPreview) -> TrafficGoal {
        if self.goal != TrafficGoal::Failover(None) {
            return self.goal.clone();
        }
        let named = TrafficGoal::Failover(preview.edits.target.clone());
        // Naming the preferred pool can also end a plan's placement, which was not previewed.
        match self.preview(context, &named) {
            Ok(other) if other.edits.is_failback == preview.edits.is_failback => named,
            _ => self.goal.clone(),
        }
    }
}

pub(super) async fn move_traffic(
    context: &Context,
    request: Request<pb::MoveTrafficRequest>,
) -> Result<Response<pb::MoveTrafficResponse>, Status> {
    let relay = Relay::of(context, &request);
    let call = Call::of(request)?;
    let wanted =
        ValidatedMove::read(&call).map_err(|it| it.with("request_id", &call.body.request_id))?;
    if let Some(relay) = relay {
        let request = relay.request(&call, ABOUT_METADATA, &format!("service/{}", wanted.service));
        let mut owner = OverrideServiceClient::new(relay.channel);
        return owner.move_traffic(request).await.map_err(explain_missing_response);
    }
    let response = if call.body.dry_run {
        dry_run(context, &call, &wanted).await?
    } else {
        commit(context, call, &wanted).await?
    };
    Ok(at(response.index, response))
}

async fn dry_run(
    context: &Context,
    call: &Call<pb::MoveTrafficRequest>,
    wanted: &ValidatedMove,
) -> Result<pb::MoveTrafficResponse, Refusal> {
    call.caller.check_service(&wanted.service)?;
    let view = context.read(call.within).await?;
    check_cluster_version(context, &view)?;
    let preview = wanted.preview(context, &wanted.goal)?;
    let changed = !preview.edits.is_empty();
    // Readers may preview a change that they may not make, so only a freeze counts here.
    let admitted = context.deps.agreement.may(&call.caller.actor, &wanted.command());
    if changed && let Err(frozen @ Rejection::Frozen { .. }) = admitted {
        return Err(frozen.into());
    }
    // The state's time is that of its last entry.
    let now = context.deps.agreement.time();
    let created = preview.edits.created.as_ref().map(|created| pb::Override {
        id: 0,
        set_at_ms: now.0,
        expires_at_ms: (now + created.expires_at.since(created.set_at)).0,
        ..created.to_proto()
    });
    Ok(pb::MoveTrafficResponse {
        index: view.answers.index,
        changed,
        goal: Some(wanted.goal_with_previewed_pool(context, &preview).to_proto()),
        created,
        effects: Some(encode_effects(&preview)),
        selection: Some(preview.selection.to_proto()),
    })
}

async fn commit(
    context: &Context,
    mut call: Call<pb::MoveTrafficRequest>,
    wanted: &ValidatedMove,
) -> Result<pb::MoveTrafficResponse, Status> {
    let began = Instant::now();
    freshen(&*context.deps.agreement, call.within).await;
    call.within = call.within.saturating_sub(began.elapsed());
    // Only the log refuses: it audits the refusal, and recognizes a retry.
    let preview = wanted.preview(context, &wanted.goal).ok();
    let before = context.latest();
    let command = check_cluster_version(context, &before).map(|()| wanted.command());
    let result = context.change(&call, &call.body.request_id, command).await?;

    let (_, changed) = result.stored();
    let after = context.including(result.index).await;
    let created = match (&result.reply, &after) {
        (Reply::Ordered { id, .. }, Some(view)) => view.overrides.get(id),
        _ => None,
    };
    let is_retry = result.index <= before.answers.index;
    let preview = preview.filter(|preview| {
        let has_same_target = created.is_none_or(|it| it.target == preview.edits.target);
        !is_retry && preview.edits.is_empty() != changed && has_same_target
    });
    let service = after.as_ref().and_then(|view| view.services.get(&wanted.service));
    Ok(pb::MoveTrafficResponse {
        index: result.index,
        changed,
        goal: Some(wanted.goal.to_proto()),
        created: created.map(Convert::to_proto),
        effects: preview.as_ref().map(encode_effects),
        selection: service.map(|service| service.selection.to_proto()),
    })
}

fn check_cluster_version(context: &Context, view: &View) -> Result<(), Refusal> {
    let version = view.answers.logic_version;
    if version >= OVERRIDE_RECORDS {
        return Ok(());
    }
    let message = format!(
        "MoveTraffic needs cluster version {OVERRIDE_RECORDS}, and this group is at version {version}"
    );
    let refusal = context.unavailable(AgreementError { kind: AgreementErrorKind::Gated, message });
    Err(refusal.or("use the holdfast command or SetOverride until then"))
}

fn encode_effects(preview: &TrafficPreview) -> pb::TrafficEffects {
    let edits = &preview.edits;
    pb::TrafficEffects {
        target: edits.target.as_ref().map(ToString::to_string),
        failback: edits.is_failback,
        ended: edits.ended.iter().map(Convert::to_proto).collect(),
        ended_plan: edits.ended_plan.as_ref().map(ToString::to_string),
        skips_delays: edits.skips_delays,
        switchover: edits.switchover.as_ref().map(ToString::to_string),
        answers: preview.answers.iter().map(encode_answer_change).collect(),
        routes: preview.routes.iter().map(encode_route_change).collect(),
    }
}

fn encode_route_change(change: &RouteChange) -> pb::RouteChange {
    pb::RouteChange {
        region: change.region.to_string(),
        endpoints: change.endpoints.iter().map(ToString::to_string).collect(),
        unreachable: change.unreachable.iter().map(ToString::to_string).collect(),
    }
}

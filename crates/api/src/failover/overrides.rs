//! OverrideService: orders of operators, the pause, approvals of moves, and the end of placements.

use std::time::Duration;

use holdfast_failover::answers::NameAnswers;
use holdfast_failover::overrides::Order;
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::placement::SteerRequest;
use holdfast_state::{AnswerChange, Command, Reply, check_order_rules};
use holdfast_types::logic_version::FAILOVER_SPARES;
use holdfast_types::time::millis;
use holdfast_types::{OverrideId, ResourceName};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::part_pause;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_server::OverrideService;
use tonic::{Request, Response, Status};

use super::registry::inside;
use crate::server::caller::Call;
use crate::server::context::{Changed, Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{check_reason, service_id};

/// Pauses that a refusal names.
const MOST_NAMED: usize = 3;
/// Safety rules that one request can override.
const MOST_OVERRIDDEN: usize = 16;

/// OverrideService.
#[derive(Debug)]
pub(crate) struct Overrides(pub(crate) Context);

fn ordered(body: &pb::SetOverrideRequest, version: u32) -> Result<Command, Refusal> {
    let proto = body.order.clone().ok_or_else(|| Refusal::field("order", "it is missing"))?;
    let service = service_id(&body.service)?;
    let order = Order::from_proto(proto).map_err(inside("order"))?;
    let (reason, lasting) = (reasoned(&body.reason)?, lasting(body.lasting_ms)?);
    let (ticket, overriding) = (body.ticket.clone(), rule_names(&body.override_rules)?);
    let failover = body.failover && version >= FAILOVER_SPARES && matches!(order, Order::Drain(_));
    if overriding.is_empty() && !failover {
        return Ok(Command::SetOverride { service, order, reason, lasting, ticket });
    }
    let request = SteerRequest::Order { order, lasting, ticket, failover };
    Ok(Command::Steer { service, request, reason, overriding })
}

fn approved(body: &pb::ApproveMoveRequest) -> Result<Command, Refusal> {
    let pool = body.pool.parse().map_err(|error| Refusal::field("pool", format!("{error}")))?;
    Ok(Command::Steer {
        service: service_id(&body.service)?,
        request: SteerRequest::Approve(pool),
        reason: reasoned(&body.reason)?,
        overriding: rule_names(&body.override_rules)?,
    })
}

fn switched(body: &pb::SwitchoverRequest) -> Result<Command, Refusal> {
    let pool = crate::server::services::named("pool", &body.pool)?;
    Ok(Command::Steer {
        service: service_id(&body.service)?,
        request: SteerRequest::Switchover { pool, force: body.force },
        reason: reasoned(&body.reason)?,
        overriding: rule_names(&body.override_rules)?,
    })
}

fn unplaced(body: &pb::EndPlacementRequest) -> Result<Command, Refusal> {
    let (service, reason) = (service_id(&body.service)?, reasoned(&body.reason)?);
    Ok(Command::Steer { service, request: SteerRequest::Unplace, reason, overriding: Vec::new() })
}

/// The safety rules that a request overrides.
pub(crate) fn rule_names(names: &[String]) -> Result<Vec<ResourceName>, Refusal> {
    let wrong = |problem: String| Refusal::field("override_rules", problem);
    if names.len() > MOST_OVERRIDDEN {
        return Err(wrong(format!(
            "a request can override at most {MOST_OVERRIDDEN} safety rules"
        )));
    }
    names.iter().map(|name| name.parse().map_err(|error| wrong(format!("{error}")))).collect()
}

/// The part of a request about a pause.
fn part(proto: pb::PausedPart) -> Result<PausedPart, Refusal> {
    PausedPart::from_proto(proto).map_err(inside("part"))
}

fn paused(body: &pb::SetPauseRequest) -> Result<Command, Refusal> {
    Ok(Command::SetPause {
        part: body.part.clone().map(part).transpose()?,
        reason: reasoned(&body.reason)?,
        ticket: body.ticket.clone(),
        lasting: lasting(body.lasting_ms)?,
    })
}

fn resumed(body: &pb::EndPauseRequest) -> Result<Command, Refusal> {
    if body.monitoring {
        return match body.part {
            None => Ok(Command::ResumeMonitoring { reason: optional(&body.reason)? }),
            Some(_) => Err(Refusal::field("part", "it cannot be combined with `monitoring`")),
        };
    }
    let proto = body.part.clone().ok_or_else(|| Refusal::field("part", "it is missing"))?;
    Ok(Command::EndPause { part: part(proto)?, reason: optional(&body.reason)? })
}

/// The answers of a name as clients get them.
pub(crate) fn answer(answers: &NameAnswers) -> pb::NameAnswer {
    let ttl_ms = answers.sets.all().iter().map(|set| millis(set.ttl)).max().unwrap_or_default();
    pb::NameAnswer { records: AnswerChange::ways(answers), ttl_ms }
}

pub(super) fn encode_answer_change(change: &AnswerChange) -> pb::AnswerChange {
    pb::AnswerChange {
        name: change.name.to_string(),
        now: Some(answer(&change.now)),
        then: Some(answer(&change.then)),
    }
}

/// Every order has a reason.
pub(crate) fn reasoned(reason: &str) -> Result<String, Refusal> {
    if reason.trim().is_empty() {
        return Err(Refusal::field("reason", "a reason is required for the audit log"));
    }
    optional(reason)
}

/// The end of an order may do without one.
pub(crate) fn optional(reason: &str) -> Result<String, Refusal> {
    check_reason(reason).map(|()| reason.to_owned())
}

/// Every order has an end.
pub(super) fn lasting(ms: u64) -> Result<Duration, Refusal> {
    if ms == 0 {
        return Err(Refusal::field("lasting_ms", "the duration must be 1s to 30d, not 0"));
    }
    Ok(Duration::from_millis(ms))
}

fn expiry(changed: &Changed) -> (u64, u64) {
    match changed.reply {
        Reply::Ordered { id, expires_at } => (id.0, expires_at.0),
        Reply::Done | Reply::Stored { .. } => (0, 0),
    }
}

impl Overrides {
    /// Names what is paused to whoever resumed something else.
    fn not_resumed(&self, refusal: Refusal) -> Refusal {
        let view = self.0.latest();
        let whole = view.pause.iter().map(|_| "`holdfast resume`".to_owned());
        let parts = view.pauses.keys().map(|part| format!("`holdfast resume --{part}`"));
        let commands: Vec<String> = whole.chain(parts).take(MOST_NAMED).collect();
        if commands.is_empty() || !refusal.is_about_missing() {
            return refusal;
        }
        refusal.instead(format!("end an active pause: {}", commands.join(" or ")))
    }
}

impl OverrideService for Overrides {
    async fn move_traffic(
        &self,
        request: Request<pb::MoveTrafficRequest>,
    ) -> Result<Response<pb::MoveTrafficResponse>, Status> {
        super::traffic::move_traffic(&self.0, request).await
    }

    async fn set_override(
        &self,
        request: Request<pb::SetOverrideRequest>,
    ) -> Result<Response<pb::SetOverrideResponse>, Status> {
        let call = Call::of(request)?;
        let command = ordered(&call.body, self.0.latest().answers.logic_version);
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        let (index, (id, expires_at_ms)) = (changed.index, expiry(&changed));
        Ok(at(index, pb::SetOverrideResponse { index, id, expires_at_ms }))
    }

    async fn clear_override(
        &self,
        request: Request<pb::ClearOverrideRequest>,
    ) -> Result<Response<pb::ClearOverrideResponse>, Status> {
        let call = Call::of(request)?;
        let id = OverrideId(call.body.id);
        let command =
            optional(&call.body.reason).map(|reason| Command::ClearOverride { id, reason });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        Ok(at(changed.index, pb::ClearOverrideResponse { index: changed.index }))
    }

    async fn list_overrides(
        &self,
        request: Request<pb::ListOverridesRequest>,
    ) -> Result<Response<pb::ListOverridesResponse>, Status> {
        let call = Call::of(request)?;
        let only = match call.body.service.as_str() {
            "" => None,
            service => Some(service_id(service)?),
        };
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let wanted = view
            .overrides
            .values()
            .filter(|order| only.as_ref().is_none_or(|service| order.service == *service));
        let index = view.answers.index;
        let response = pb::ListOverridesResponse {
            overrides: wanted.map(holdfast_wire::Convert::to_proto).collect(),
            pause: view.pause.as_ref().map(holdfast_wire::Convert::to_proto),
            index,
            offline_orders: super::offline_overrides::orders(&self.0, |id| {
                only.as_ref().is_none_or(|only| only == id) && call.caller.reads(id)
            }),
            pauses: view.pauses.iter().map(part_pause).collect(),
        };
        Ok(at(index, response))
    }

    async fn pause_automation(
        &self,
        request: Request<pb::PauseAutomationRequest>,
    ) -> Result<Response<pb::PauseAutomationResponse>, Status> {
        let call = Call::of(request)?;
        let command = reasoned(&call.body.reason).and_then(|reason| {
            Ok(Command::Pause { reason, lasting: lasting(call.body.lasting_ms)? })
        });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        let (index, (_, ends)) = (changed.index, expiry(&changed));
        let expires_at_ms = match ends {
            // This node may not have applied it yet.
            0 => {
                let view = self.0.read(call.within).await;
                let view = view.unwrap_or_else(|_| self.0.latest());
                view.pause.as_ref().map_or(0, |pause| pause.expires_at.0)
            }
            ends => ends,
        };
        Ok(at(index, pb::PauseAutomationResponse { index, expires_at_ms }))
    }

    async fn resume_automation(
        &self,
        request: Request<pb::ResumeAutomationRequest>,
    ) -> Result<Response<pb::ResumeAutomationResponse>, Status> {
        let call = Call::of(request)?;
        let command = optional(&call.body.reason).map(|reason| Command::Resume { reason });
        let id = &call.body.request_id;
        let changed = self.0.try_change(&call, id, command).await;
        let changed =
            changed.map_err(|refusal| self.not_resumed(refusal).with("request_id", id))?;
        Ok(at(changed.index, pb::ResumeAutomationResponse { index: changed.index }))
    }

    async fn set_pause(
        &self,
        request: Request<pb::SetPauseRequest>,
    ) -> Result<Response<pb::SetPauseResponse>, Status> {
        let call = self.0.call(request)?;
        let command = paused(&call.body);
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        // This node may not have applied it yet.
        let view = self.0.read(call.within).await;
        let view = view.unwrap_or_else(|_| self.0.latest());
        let pause = match call.body.part.clone() {
            Some(proto) => view.pauses.get(&part(proto)?),
            None => view.pause.as_ref(),
        };
        let (index, expires_at_ms) = (changed.index, pause.map_or(0, |pause| pause.expires_at.0));
        Ok(at(index, pb::SetPauseResponse { index, expires_at_ms }))
    }

    async fn end_pause(
        &self,
        request: Request<pb::EndPauseRequest>,
    ) -> Result<Response<pb::EndPauseResponse>, Status> {
        let call = self.0.call(request)?;
        let (id, command) = (&call.body.request_id, resumed(&call.body));
        let changed = self.0.try_change(&call, id, command).await;
        let changed =
            changed.map_err(|refusal| self.not_resumed(refusal).with("request_id", id))?;
        Ok(at(changed.index, pb::EndPauseResponse { index: changed.index }))
    }

    async fn approve_move(
        &self,
        request: Request<pb::ApproveMoveRequest>,
    ) -> Result<Response<pb::ApproveMoveResponse>, Status> {
        let call = self.0.call(request)?;
        let changed = self.0.change(&call, &call.body.request_id, approved(&call.body)).await?;
        Ok(at(changed.index, pb::ApproveMoveResponse { index: changed.index }))
    }

    async fn switchover(
        &self,
        request: Request<pb::SwitchoverRequest>,
    ) -> Result<Response<pb::SwitchoverResponse>, Status> {
        let call = self.0.call(request)?;
        let changed = self.0.change(&call, &call.body.request_id, switched(&call.body)).await?;
        Ok(at(changed.index, pb::SwitchoverResponse { index: changed.index }))
    }

    async fn end_placement(
        &self,
        request: Request<pb::EndPlacementRequest>,
    ) -> Result<Response<pb::EndPlacementResponse>, Status> {
        let call = self.0.call(request)?;
        let changed = self.0.change(&call, &call.body.request_id, unplaced(&call.body)).await?;
        Ok(at(changed.index, pb::EndPlacementResponse { index: changed.index }))
    }

    async fn preview_override(
        &self,
        request: Request<pb::PreviewOverrideRequest>,
    ) -> Result<Response<pb::PreviewOverrideResponse>, Status> {
        let call = self.0.call(request)?;
        let proto = call.body.order.clone();
        let proto = proto.ok_or_else(|| Refusal::field("order", "it is missing"))?;
        let order = Order::from_proto(proto).map_err(inside("order"))?;
        let (service, lasting) = (service_id(&call.body.service)?, lasting(call.body.lasting_ms)?);
        let view = self.0.view(call.body.consistency, call.within).await?;
        let (index, group) = (view.answers.index, view.answers.group.0);
        call.caller.check_service(&service)?;
        let changes = self.0.deps.agreement.preview_order(&service, &order, lasting);
        let changes = changes.map_err(Refusal::from)?.iter().map(encode_answer_change).collect();
        let (overriding, now) = (rule_names(&call.body.override_rules)?, self.0.deps.clock.now());
        check_order_rules(&view, (&service, &order), &overriding, now).map_err(Refusal::from)?;
        Ok(at(index, pb::PreviewOverrideResponse { changes, index, group }))
    }
}

//! Failover, failback, drain and undrain, and the approval of a held failover.

mod fallback;

use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_present::humanize;
use holdfast_present::traffic::{
    NEEDS_UPGRADE, Scope, Situation, TrafficChangeDescription, has_switched,
};
use holdfast_types::time::millis;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use pb::traffic_goal::{Failback, Failover, Goal, Undrain};
use tonic::Code;

use super::{Action, Kind, Plan, duration, lasting, reason, request_id, ticket};
use crate::api::{Api, CONFIRMED, Problem, rpc};
use crate::command::CommandLine;
use crate::pages::{ServiceData, service_link};
use crate::query::Query;
use crate::view::{Cell, Entry, Field, Grid, Part, capital};
use crate::visit::Visit;

/// How long a change waits for a new writer. The switchover itself continues afterwards.
const SWITCHOVER_WAIT: Duration = Duration::from_secs(30);
const SWITCHOVER_POLL: Duration = Duration::from_millis(200);
/// Most records that a cell names.
const MAX_NAMED: usize = 4;
const NO_CHANGE_MESSAGE: &str = "No change is needed.";

pub(super) async fn shift(visit: &Visit<'_>, kind: Kind) -> Result<Action, Problem> {
    let (form, id) = (&visit.query, visit.query.get("service"));
    let data = ServiceData::read(visit, id, CONFIRMED).await?;
    let (to, what) = (form.get("to"), form.get("what"));
    let command = CommandLine::of(kind.name()).name(id);
    let (title, effect, command, fields) = match kind {
        Kind::Failover if data.now.spec.is_exclusive() => (
            format!("Fail over {id} to {to}"),
            "The writer is switched over, which interrupts writes.",
            command.option("to", to),
            vec![reason(form)],
        ),
        Kind::Failover => (
            format!("Fail over {id} to {to}"),
            "The new pool is preferred for a limited time. If it fails, traffic returns to the \
             old one.",
            command.option("to", to),
            vec![lasting(form, "24h"), reason(form)],
        ),
        Kind::Failback => (
            failback_title(&data.now),
            "Traffic returns to the preferred pool now.",
            command,
            vec![reason(form)],
        ),
        Kind::Drain => (
            format!("Drain {} of {id}", what.replace('/', " ")),
            "Drained endpoints get no traffic unless nothing else is healthy.",
            command.name(what),
            vec![lasting(form, "30m"), reason(form).required()],
        ),
        _ => (
            format!("Undrain {} of {id}", what.replace('/', " ")),
            "Undrained endpoints can get traffic again.",
            command.name(what),
            vec![reason(form)],
        ),
    };
    let plan = plan(data, kind, form, &fields).await;
    let mut action = Action::new(title, effect, service_link(id), plan).asking(command, fields);
    action.fields.extend((kind == Kind::Drain).then(|| ticket(form)));
    Ok(action)
}

fn failback_title(now: &Situation) -> String {
    use holdfast_present::traffic::{Goal as Target, failback};
    match failback(now).map(|change| change.goal) {
        Ok(Target::Failback(pool)) => format!("Fail back {} to {pool}", now.spec.id),
        _ => format!("Fail back {}", now.spec.id),
    }
}

fn scope(now: &Situation, form: &Query) -> Result<Scope, Problem> {
    Ok(form.get("what").parse::<Scope>().map_err(Problem::invalid)?.resolve(&now.spec)?)
}

fn requested_goal(now: &Situation, kind: Kind, form: &Query) -> Result<pb::TrafficGoal, Problem> {
    let goal = match kind {
        Kind::Failover => Goal::Failover(Failover { pool: Some(form.get("to").to_owned()) }),
        Kind::Failback => Goal::Failback(Failback {}),
        Kind::Drain => Goal::Drain(scope(now, form)?.to_proto()),
        _ => Goal::Undrain(Undrain { scope: Some(scope(now, form)?.to_proto()) }),
    };
    Ok(pb::TrafficGoal { goal: Some(goal) })
}

async fn plan(
    data: ServiceData,
    kind: Kind,
    form: &Query,
    fields: &[Field],
) -> Result<Plan, Problem> {
    let lasting = fields.iter().find(|field| field.name == "for").map(duration).transpose()?;
    let id = data.now.spec.id.clone();
    let request = pb::MoveTrafficRequest {
        request_id: request_id(form, "move"),
        service: id.to_string(),
        goal: Some(requested_goal(&data.now, kind, form)?),
        lasting_ms: lasting.map(millis),
        reason: form.get("reason").to_owned(),
        ticket: form.get("ticket").to_owned(),
        ..<_>::default()
    };
    let dry_run = pb::MoveTrafficRequest { dry_run: true, ..request.clone() };
    let dry_run = match rpc!(data.api, overrides.move_traffic(dry_run)).await {
        Err(problem) if problem.code == Code::Unimplemented || problem.reason == NEEDS_UPGRADE => {
            let change = fallback::decide(&data.now, kind, form, lasting)?;
            return fallback::plan(data, change, form).await;
        }
        response => response?,
    };
    let change = TrafficChangeDescription::of(&id, &dry_run)?;
    let writer = change.writer_pool_to_await(&data.now);
    let must_write = change.must_send_request(&data.now, lasting);
    let preview = preview(&change, &data.now);
    let api = data.api;
    let send = async move {
        if must_write {
            rpc!(api, overrides.move_traffic(request)).await?;
        }
        if let Some(pool) = writer {
            await_writer_switchover(&api, &id, &pool).await?;
        }
        Ok(None)
    };
    Ok(Plan { preview, basis: basis(&change, &dry_run), send: send.boxed() })
}

/// Returns what the preview promises, without the duration that the user enters below it.
fn basis(change: &TrafficChangeDescription, dry_run: &pb::MoveTrafficResponse) -> String {
    let TrafficChangeDescription { action, ended, switchover, .. } = change;
    let plan = dry_run.effects.as_ref().and_then(|effects| effects.ended_plan.as_ref());
    format!("{action}: {} {ended:?} {plan:?} {switchover:?}", dry_run.changed)
}

fn preview(change: &TrafficChangeDescription, now: &Situation) -> Vec<Part> {
    if change.steps.is_empty() {
        return vec![Part::text(NO_CHANGE_MESSAGE)];
    }
    let mut grid = Grid::new(&["Name", "Answer now", "Afterwards"]);
    let records = |records: &[String]| Cell::new(humanize::first(records, MAX_NAMED));
    for answer in &change.dns {
        grid.push([Cell::new(&answer.name), records(&answer.before), records(&answer.after)]);
    }
    let mut parts = vec![numbered(&change.steps)];
    if !change.dns.is_empty() {
        parts.push(Part::Table(grid));
    } else if change.routes.is_empty() {
        parts.push(Part::text("DNS answers will not change."));
    }
    parts.extend(change.route_changes().map(Part::text));
    let warnings = change.warnings(&now.status).into_iter();
    parts.extend(warnings.map(|text| Part::warning(capital(&text) + ".")));
    parts
}

fn numbered(steps: &[impl ToString]) -> Part {
    let entries = steps.iter().enumerate().map(|(place, step)| Entry {
        mark: format!("{}.", place + 1),
        text: capital(&step.to_string()),
        ..Entry::default()
    });
    Part::Entries(entries.collect())
}

async fn writer(api: &Api, id: &ServiceId) -> Result<pb::WriterStatus, Problem> {
    let request = pb::GetServiceRequest { service: id.to_string(), consistency: CONFIRMED };
    let entry = rpc!(api, registry.get_service(request)).await?.service;
    Ok(entry.and_then(|entry| entry.status?.writer).unwrap_or_default())
}

/// Waits until the pool's endpoint accepts writes.
async fn await_writer_switchover(
    api: &Api,
    id: &ServiceId,
    pool: &PoolName,
) -> Result<(), Problem> {
    let deadline = tokio::time::Instant::now() + SWITCHOVER_WAIT;
    while tokio::time::Instant::now() < deadline {
        match writer(api, id).await {
            Ok(writer) if has_switched(id, pool.as_str(), &writer)? => return Ok(()),
            Err(problem) if problem.code != Code::Unavailable => return Err(problem),
            _ => {}
        }
        tokio::time::sleep(SWITCHOVER_POLL).await;
    }
    let message = format!("the switchover of {id} to pool {pool} is still in progress");
    Err(Problem::new(Code::Aborted, message, "repeat this change to keep waiting"))
}

pub(super) fn approve(visit: &Visit<'_>) -> Action {
    let form = &visit.query;
    let (id, pool) = (form.get("service"), form.get("to"));
    let request = pb::ApproveMoveRequest {
        request_id: request_id(form, "approve"),
        service: id.to_owned(),
        pool: pool.to_owned(),
        reason: form.or("reason", "approved in the console").to_owned(),
        ..<_>::default()
    };
    let call = rpc!(visit.named().about("service", id), overrides.approve_move(request));
    let title = format!("Approve the failover of {id} to {pool}");
    let effect = "The pending failover starts immediately.";
    let action = Action::new(title, effect, service_link(id), Ok(Plan::of(Vec::new(), call)));
    action
        .asking(CommandLine::of("service approve").name(id).option("to", pool), vec![reason(form)])
}

//! Pinning a pool, clearing an override, and pausing or resuming automatic failover.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use holdfast_failover::overrides::with_ticket;
use holdfast_present::humanize;
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use pb::paused_part::Part as Paused;
use tonic::Code;

use super::{Action, Plan, duration, lasting, reason, request_id, ticket};
use crate::api::{Api, CONFIRMED, Problem, STALE, rpc};
use crate::command::CommandLine;
use crate::pages::{ServiceData, count_services, held_by_pause, pauses, service_link};
use crate::query::Query;
use crate::view::{Cell, Field, Grid, Part, Shade};
use crate::visit::Visit;

pub(super) async fn pin(visit: &Visit<'_>) -> Action {
    let form = &visit.query;
    let (id, pool) = (form.get("service"), form.get("what"));
    let fields = vec![lasting(form, "30m"), reason(form).required(), ticket(form)];
    let plan = plan_pin(visit, &fields[0]).await;
    let effect = "This pool gets all traffic immediately, regardless of its health.";
    let action = Action::new(format!("Pin {id} to pool {pool}"), effect, service_link(id), plan);
    let command = CommandLine::of("override set").name(id).option("pin", pool);
    Action { typed: id.to_owned(), ..action.asking(command, fields) }
}

async fn plan_pin(visit: &Visit<'_>, lasting: &Field) -> Result<Plan, Problem> {
    let (form, lasting_ms) = (&visit.query, millis(duration(lasting)?));
    let (service, pool) = (form.get("service").to_owned(), form.get("what"));
    let ServiceData { api, now, .. } = ServiceData::read(visit, &service, STALE).await?;
    let order = Some(pb::Order { order: Some(pb::order::Order::Pin(pool.to_owned())) });
    let request = pb::PreviewOverrideRequest {
        service: service.clone(),
        order: order.clone(),
        lasting_ms,
        ..<_>::default()
    };
    let answers = answers(&api, request).await?;
    let is_dead = now.pool(pool).is_some_and(|pool| now.healthy(pool, &[]).is_empty());
    let warning =
        format!("No endpoint of pool {pool} is healthy and undrained, so clients may fail.");
    let mut preview = Vec::from_iter(is_dead.then_some(Part::Notice(Shade::Bad, warning)));
    preview.push(answers);
    let request = pb::SetOverrideRequest {
        request_id: request_id(form, "pin"),
        service,
        order,
        reason: form.get("reason").to_owned(),
        ticket: form.get("ticket").to_owned(),
        lasting_ms,
        ..<_>::default()
    };
    Ok(Plan::of(preview, rpc!(api, overrides.set_override(request)))
        .based_on(format!("unhealthy: {is_dead}")))
}

/// Returns the answers that an override would change.
pub(super) async fn answers(
    api: &Api,
    request: pb::PreviewOverrideRequest,
) -> Result<Part, Problem> {
    let mut grid = Grid::new(&["Name", "Answer now", "Afterwards"]);
    for change in rpc!(api, overrides.preview_override(request)).await?.changes {
        let records = |answer: Option<pb::NameAnswer>| {
            Cell::new(answer.unwrap_or_default().records.join(", "))
        };
        grid.push([Cell::new(change.name), records(change.now), records(change.then)]);
    }
    Ok(if grid.rows.is_empty() {
        Part::text("DNS answers will not change.")
    } else {
        Part::Table(grid)
    })
}

pub(super) async fn clear(visit: &Visit<'_>) -> Result<Action, Problem> {
    let (form, id, service) = (&visit.query, visit.number("id")?, visit.query.get("service"));
    let api = visit.named().about("service", service);
    let list = pb::ListOverridesRequest { consistency: CONFIRMED, service: service.to_owned() };
    let all = rpc!(api, overrides.list_overrides(list)).await?.overrides;
    let plan = all.iter().find(|one| one.id == id).map(|one| {
        let facts = Part::facts([
            ("Override", Cell::new(humanize::describe_stored_override(one))),
            ("Set by", Cell::new(&one.actor)),
            ("Reason", Cell::new(with_ticket(&one.reason, &one.ticket))),
        ]);
        let (request_id, reason) = (request_id(form, "clear"), form.get("reason").to_owned());
        Plan::of(
            vec![facts],
            rpc!(
                api,
                overrides.clear_override(pb::ClearOverrideRequest { request_id, id, reason })
            ),
        )
    });
    let gone = || Problem::new(Code::NotFound, "This override has already ended.", "");
    let (title, effect) =
        (format!("Clear override {id} of {service}"), "Traffic follows the health checks again.");
    let action = Action::new(title, effect, service_link(service), plan.ok_or_else(gone));
    let command = CommandLine::of("override clear").name(&id.to_string()).in_group(visit.group());
    Ok(action.asking(command, vec![reason(form)]))
}

pub(super) async fn pause(visit: &Visit<'_>, resumes: bool) -> Action {
    let form = &visit.query;
    let (service, region) = (form.get("service"), form.get("region"));
    let (kind, name, part) = match (service, region) {
        ("", "") => ("cluster", visit.pulse.cluster.cluster.as_str(), None),
        ("", _) => ("region", region, Some(Paused::Region(region.to_owned()))),
        _ => ("service", service, Some(Paused::Service(service.to_owned()))),
    };
    let (mut apis, mut back) =
        (vec![visit.named().about("service", service)], service_link(service));
    let (mut preview, mut missed) = (Vec::new(), Vec::new());
    if service.is_empty() {
        (apis, back) = (
            visit.groups().into_iter().map(|it| visit.api.in_group(it)).collect(),
            "./".to_owned(),
        );
        let matcher = (!region.is_empty()).then(|| format!("region={region}"));
        let count = humanize::count(count_services(visit, matcher).await, "service");
        preview.push(Part::text(format!("This affects {count}.")));
        preview.extend(visit.pulse.doubts().into_iter().map(Part::warning));
        for (group, seen) in &visit.pulse.regions {
            missed.extend(seen.as_ref().err().map(|problem| problem.clone().in_group(group)));
        }
    }
    let part = part.map(|part| pb::PausedPart { part: Some(part) });
    let command = |verb| CommandLine::of(verb).option("service", service);
    if resumes {
        let calls = apis.iter().map(|api| end_pause(api, form, part.clone())).collect();
        let (title, effect) = (
            format!("Resume automatic failover of {kind} {name}"),
            "Failovers that the pause held back happen immediately.",
        );
        let plan = plan_resume(visit, &apis, Plan::of(preview, in_all(calls, missed))).await;
        let action = Action::new(title, effect, back, Ok(plan));
        return action.asking(command("resume").option("region", region), vec![reason(form)]);
    }
    let mut fields = vec![lasting(form, "30m"), reason(form).required(), ticket(form)];
    let plan = duration(&fields[0]).map(|lasting| {
        let request = pb::SetPauseRequest {
            request_id: request_id(form, "pause"),
            part,
            reason: form.get("reason").to_owned(),
            ticket: form.get("ticket").to_owned(),
            lasting_ms: millis(lasting),
            group: 0,
        };
        let call = |api: &Api| {
            rpc!(api, overrides.set_pause(request.clone())).map(|it| it.map(drop)).boxed()
        };
        Plan::of(preview, in_all(apis.iter().map(call).collect(), missed))
    });
    if service.is_empty() {
        fields.insert(0, Field::new("region", "Region", region).hint("all regions"));
    }
    let effect =
        "Automatic failover stops until the pause expires. Health checks, alerts and DNS continue.";
    let action =
        Action::new(format!("Pause automatic failover of {kind} {name}"), effect, back, plan);
    let typed = if service.is_empty() { name.to_owned() } else { String::new() };
    Action { typed, ..action.asking(command("pause"), fields) }
}

/// Adds the pauses that a resume ends, and the services whose traffic may then move.
async fn plan_resume(visit: &Visit<'_>, apis: &[Api], mut plan: Plan) -> Plan {
    let (service, region) = (visit.query.get("service"), visit.query.get("region"));
    let wanted = if service.is_empty() { ("region", region) } else { ("service", service) };
    let list = || pb::ListOverridesRequest { consistency: CONFIRMED, service: service.to_owned() };
    let calls: Vec<_> =
        apis.iter().map(|api| rpc!(api, overrides.list_overrides(list()))).collect();
    let mut ended = Vec::new();
    for response in join_all(calls).await {
        match response {
            Ok(listed) => {
                let own = pauses(&listed).into_iter().filter(|one| one.field == wanted);
                ended.extend(own.map(|one| one.pause.clone()));
            }
            Err(problem) => plan.preview.push(Part::Problem(problem)),
        }
    }
    let mut texts: Vec<String> = ended
        .iter()
        .map(|it| {
            format!(
                "This ends the pause set by {}: {}",
                it.actor,
                with_ticket(&it.reason, &it.ticket)
            )
        })
        .collect();
    texts.dedup();
    plan.preview.extend(texts.into_iter().map(Part::Text));
    plan.preview.extend(held_by_pause(visit, service, region).await);
    plan.based_on(format!("{ended:?}"))
}

type Call = BoxFuture<'static, Result<(), Problem>>;

fn end_pause(api: &Api, form: &Query, part: Option<pb::PausedPart>) -> Call {
    let (request_id, reason) = (request_id(form, "resume"), form.get("reason").to_owned());
    if part.is_none() {
        let request = pb::ResumeAutomationRequest { request_id, reason };
        return rpc!(api, overrides.resume_automation(request)).map(|it| it.map(drop)).boxed();
    }
    let request = pb::EndPauseRequest { request_id, part, reason, ..<_>::default() };
    rpc!(api, overrides.end_pause(request)).map(|it| it.map(drop)).boxed()
}

/// Makes a change in every group that responds. `missed` says why each other group does not.
async fn in_all(calls: Vec<Call>, missed: Vec<Problem>) -> Result<(), Problem> {
    let mut results = join_all(calls).await;
    results.extend(missed.into_iter().map(Err));
    outcome(results)
}

/// Combines the results of all groups. One may lack the pause or the region, if another has it.
fn outcome(results: Vec<Result<(), Problem>>) -> Result<(), Problem> {
    // All groups validate a pause alike, except that each checks the region against its own pools.
    let lacks = |it: &Problem| it.code == Code::NotFound || it.reason == "INVALID_ORDER";
    let has_any = results.iter().any(Result::is_ok);
    match results.into_iter().filter_map(Result::err).min_by_key(lacks) {
        Some(problem) if !has_any => Err(problem),
        Some(problem) if !lacks(&problem) => {
            let message = format!("the change was made in only some groups: {}", problem.message);
            Err(Problem { message, ..problem })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_such_region() -> Problem {
        Problem { reason: "INVALID_ORDER".to_owned(), ..Problem::invalid("any wording") }
    }

    #[test]
    fn a_region_needs_pools_in_only_one_group() {
        assert!(outcome(vec![Err(no_such_region()), Ok(())]).is_ok());
        assert!(outcome(vec![Err(no_such_region()), Err(no_such_region())]).is_err());
        assert!(outcome(vec![Err(Problem::invalid("another reason")), Ok(())]).is_err());
    }

    #[tokio::test]
    async fn a_pause_that_missed_a_group_is_not_confirmed() {
        let calls = [Ok(()), Err(no_such_region())].map(|it| std::future::ready(it).boxed());
        let missed = Problem::new(Code::Unavailable, "no response", "").in_group("eu");
        let problem = in_all(calls.into(), vec![missed]).await.expect_err("eu is not paused");
        assert_eq!(
            problem.message,
            "the change was made in only some groups: group eu: no response"
        );
        assert_eq!(problem.code, Code::Unavailable);
    }
}

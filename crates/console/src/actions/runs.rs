//! Starting a recovery plan, and approving, pausing, resuming, aborting or rolling back its run.

use futures_util::FutureExt as _;
use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use pb::RunChange;

use super::{Action, Plan, reason, request_id};
use crate::api::{CONFIRMED, Problem, rpc};
use crate::command::CommandLine;
use crate::pages::{run_link, run_preview};
use crate::view::{Cell, Part};
use crate::visit::Visit;

pub(super) async fn start(visit: &Visit<'_>) -> Action {
    let (form, name) = (&visit.query, visit.query.get("name"));
    let api = visit.named().about("plan", name);
    let terms =
        Some(pb::RunTerms { of: Some(pb::run_terms::Of::Plan(name.to_owned())), ..<_>::default() });
    let request = pb::PreviewRunRequest { terms: terms.clone(), ..<_>::default() };
    let plan = rpc!(api, plans.preview_run(request)).await.map(|preview| {
        let (request_id, reason) = (request_id(form, "start"), form.get("reason").to_owned());
        let call =
            rpc!(api, plans.start_run(pb::StartRunRequest { request_id, terms, reason, group: 0 }));
        let group = api.group().to_owned();
        let send = async move { Ok(Some(run_link(&call.await?.id.to_string(), &group))) };
        Plan { preview: run_preview(&preview), basis: start_basis(&preview), send: send.boxed() }
    });
    let effect = "The steps start immediately. You can pause, abort or roll back the run.";
    let action = Action::new(format!("Run plan {name}"), effect, "runs".to_owned(), plan);
    let command = CommandLine::of("plan run").name(name).in_group(visit.group());
    Action { typed: name.to_owned(), ..action.asking(command, vec![reason(form).required()]) }
}

/// Returns the steps and the moves of a new run, without figures that change all the time.
fn start_basis(preview: &pb::PreviewRunResponse) -> String {
    let steps = preview
        .steps
        .iter()
        .map(|it| (it.wave, &it.name, &it.r#type, &it.would, it.problem.is_empty()));
    let moves = preview.services.iter().map(|it| (&it.service, &it.from, &it.to, it.ungraceful));
    format!("{:?} {:?}", steps.collect::<Vec<_>>(), moves.collect::<Vec<_>>())
}

/// Returns the steps that an approval or a retry applies to. A run can be stopped wherever it is.
fn change_basis(change: RunChange, steps: &[pb::RunStepStatus]) -> String {
    if !matches!(change, RunChange::Approve | RunChange::Resume) {
        return String::new();
    }
    let open = steps.iter().filter(|it| it.ended_at_ms.is_none());
    format!("{:?}", open.map(|it| (it.wave, &it.name, it.undo)).collect::<Vec<_>>())
}

pub(super) async fn change(visit: &Visit<'_>, change: RunChange) -> Result<Action, Problem> {
    let (words, verb, effect) = match change {
        RunChange::Approve => ("plan approve", "Approve", "The run continues immediately."),
        RunChange::Pause => {
            ("plan pause", "Pause", "No further steps start. Steps in progress continue.")
        }
        RunChange::Resume => {
            ("plan resume", "Resume", "The run resumes and retries a failed step.")
        }
        RunChange::Abort => {
            ("plan abort", "Abort", "The run ends. Completed steps are not rolled back.")
        }
        _ => ("plan rollback", "Roll back", "Steps are undone in reverse order."),
    };
    let (form, id) = (&visit.query, visit.number("id")?);
    let get = pb::GetRunRequest { consistency: CONFIRMED, id, group: 0 };
    let (group, found) = visit.locate(|api| rpc!(api, plans.get_run(get))).await?;
    let run = found.run.unwrap_or_default();
    let services: Vec<&str> = found.services.iter().map(|one| one.service.as_str()).collect();
    let facts = Part::facts([
        ("State", Cell::state(&humanize::run_state(run.state)).detail(reworded(&run.note))),
        ("Current step", Cell::new(run.open_steps.join(", "))),
        ("Next steps", Cell::new(found.coming_steps.join(", "))),
        ("Services", Cell::new(humanize::first(&services, 10))),
    ]);
    let request = pb::ChangeRunRequest {
        request_id: request_id(form, words),
        id,
        change: change.into(),
        reason: form.get("reason").to_owned(),
        ..<_>::default()
    };
    let plan = Plan::of(vec![facts], rpc!(visit.api.in_group(&group), plans.change_run(request)));
    let plan = plan.based_on(change_basis(change, &found.steps));
    let step = match change == RunChange::Approve && !run.open_steps.is_empty() {
        true => format!(" step {} in", run.open_steps.join(", ")),
        false => String::new(),
    };
    let (title, id) = (format!("{verb}{step} run {id} of {}", run.plan), id.to_string());
    let action = Action::new(title, effect, run_link(&id, &group), Ok(plan));
    let typed = if matches!(change, RunChange::Abort | RunChange::Rollback) {
        run.plan
    } else {
        String::new()
    };
    Ok(Action {
        typed,
        ..action.asking(CommandLine::of(words).name(&id).in_group(&group), vec![reason(form)])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_is_for_one_step_of_one_wave_but_an_abort_is_for_the_run() {
        let at = |change: RunChange, wave: u32, name: &str| {
            let step = pb::RunStepStatus { wave, name: name.to_owned(), ..<_>::default() };
            change_basis(change, &[step])
        };
        assert_ne!(at(RunChange::Approve, 1, "warm"), at(RunChange::Approve, 1, "final"));
        assert_ne!(at(RunChange::Approve, 1, "warm"), at(RunChange::Approve, 2, "warm"));
        assert_eq!(at(RunChange::Abort, 1, "warm"), at(RunChange::Abort, 2, "final"));
    }
}

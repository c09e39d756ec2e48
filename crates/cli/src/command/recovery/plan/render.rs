//! Renders run lists, the steps of a run, and dry-run results.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;

use super::MOST_NAMED;
use crate::humanize;
use crate::output::{Cell, Format, Page, Table, Tone, fact, json, shown};

/// Returns a table of runs, or the text `none`.
pub(super) fn list(answer: &pb::ListRunsResponse, none: &str) -> Page {
    let mut table = Table::new(["RUN", "PLAN", "STATE", "STARTED", "TIME", "RTO", "WAVE", "BY"])
        .wide(["SERVICES", "LAG", "REASON"])
        .columns(["NOTE"]);
    let or_dash =
        |ms: Option<u64>| Cell::new(ms.map_or_else(|| "-".to_owned(), humanize::duration));
    for run in &answer.runs {
        let late = if overrun(run).is_some() { Tone::Warn } else { Tone::Plain };
        table.row([
            Cell::new(run.id),
            run.plan.as_str().into(),
            state(&humanize::run_state(run.state)),
            humanize::moment(run.started_at_ms).into(),
            Cell::toned(humanize::duration(run.elapsed_ms), late),
            or_dash(run.rto_ms),
            format!("{}/{}", run.wave, run.waves).into(),
            run.actor.as_str().into(),
            Cell::new(run.service_count),
            or_dash(run.rpo_ms),
            run.reason.as_str().into(),
            humanize::dash(&reworded(&run.note)).into(),
        ]);
    }
    let standing = answer.runs.iter().filter(|run| run.needs_person).take(MOST_NAMED);
    let page = Page::new(json::of(answer)).warnings(standing.map(open_line));
    page.table_or_placeholder(table, none)
}

/// Returns the lines about open runs in `holdfast status`; those that need a person come first.
pub(crate) fn open_lines(runs: &[pb::RunStatus]) -> Vec<String> {
    let mut runs: Vec<&pb::RunStatus> = runs.iter().collect();
    runs.sort_by_key(|run| !run.needs_person);
    let more = runs.len().saturating_sub(MOST_NAMED);
    let more = (more > 0)
        .then(|| format!("{} (holdfast plan status)", humanize::count(more, "more open run")));
    runs.into_iter().take(MOST_NAMED).map(open_line).chain(more).collect()
}

fn open_line(run: &pb::RunStatus) -> String {
    let line = format!(
        "{}, after {}{} ({})",
        headline(run),
        time(run),
        after_colon(&run.note),
        run.next_step
    );
    shown(&line).into_owned()
}

/// Returns how a run stands, without its steps.
pub(super) fn brief(answer: &pb::GetRunResponse) -> Page {
    let run = answer.run.clone().unwrap_or_default();
    let phases =
        run.phases.iter().map(|one| format!("{} {}", one.phase, humanize::duration(one.took_ms)));
    let facts = [
        ("note", reworded(&run.note)),
        ("time", time(&run)),
        ("phases", phases.collect::<Vec<_>>().join(", ")),
        ("lag", run.rpo_ms.map(humanize::duration).unwrap_or_default()),
        (
            "started",
            format!("{} by {}: {}", humanize::moment(run.started_at_ms), run.actor, run.reason),
        ),
        ("part of", run.parent.map(|parent| format!("run {parent}")).unwrap_or_default()),
        ("drill", run.drill.clone()),
        ("against", run.override_rules.join(", ")),
    ];
    let staying = answer.remaining.iter().map(|one| &one.service).chain(&answer.left_out).collect();
    let moves = moves(&answer.services, &staying).into_iter().map(|text| ("services", text));
    let facts = facts.into_iter().chain(moves).chain([("next", reworded(&run.next_step))]);
    let facts = facts.filter(|(_, text)| !text.is_empty()).map(fact);
    let lines: Vec<String> = [headline(&run)].into_iter().chain(facts).collect();
    let page = Page::line(json::of(answer), lines.join("\n"));
    match answer.remaining.as_slice() {
        [] => page.warnings(left_out(&answer.left_out, &answer.services)),
        services => page.warnings(remaining(services)),
    }
}

/// Returns a warning for each reason for which services are still in an evacuated region.
fn remaining(services: &[pb::RemainingService]) -> Vec<String> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for one in services {
        by_reason.entry(&one.reason).or_default().push(&one.service);
    }
    let warnings = by_reason.iter().map(|(reason, names)| {
        format!("still in the region: {} ({})", humanize::first(names, MOST_NAMED), shown(reason))
    });
    warnings.collect()
}

/// Returns a run with its steps; in the wide format also with each service.
pub(super) fn whole(answer: &pb::GetRunResponse, format: Format) -> Page {
    let titles = ["WAVE", "STEP", "TYPE", "STATE", "TIME", "NOTE"];
    let mut table = Table::new(titles).wide(["STARTED=began", "DEADLINE"]);
    for step in &answer.steps {
        table.row([
            Cell::new(step.wave),
            step_name(step).into(),
            step.r#type.as_str().into(),
            state(&humanize::step_state(step.state)),
            humanize::duration(step.elapsed_ms).into(),
            humanize::dash(&reworded(&step.note)).into(),
            humanize::moment(step.began_at_ms).into(),
            step.deadline_at_ms.map_or_else(|| "-".to_owned(), humanize::moment).into(),
        ]);
    }
    let mut page = brief(answer).table(table);
    if !answer.coming_steps.is_empty() {
        page = page.text(fact(("then", answer.coming_steps.join(", "))));
    }
    if format == Format::Wide { page.table(services(&answer.services)) } else { page }
}

/// Returns what each step would do, with a warning if something would hold the run.
pub(super) fn preview(answer: &pb::PreviewRunResponse) -> Page {
    let mut table = Table::new(["WAVE", "STEP", "WOULD", "PROBLEM"]);
    for step in &answer.steps {
        let tone = if step.problem.is_empty() { Tone::Plain } else { Tone::Warn };
        table.row([
            Cell::new(step.wave),
            step.name.as_str().into(),
            step.would.as_str().into(),
            Cell::toned(humanize::dash(&reworded(&step.problem)), tone),
        ]);
    }
    let staying: BTreeSet<&String> = answer.left_out.iter().collect();
    let moves = moves(&answer.services, &staying).into_iter().map(|text| fact(("services", text)));
    let lines: Vec<String> =
        [format!("dry run of {}", answer.plan)].into_iter().chain(moves).collect();
    let held = answer.steps.iter().find(|step| !step.problem.is_empty());
    let held = held.map(|step| {
        format!("step {} of wave {} would currently block the run", step.name, step.wave)
    });
    // Only an evacuation leaves some of its own services behind, and then it does not wait.
    let stuck = answer.services.iter().map(|one| &one.service).filter(|id| staying.contains(id));
    let stuck: Vec<&str> = stuck.map(String::as_str).collect();
    let stuck = (!stuck.is_empty()).then(|| {
        format!(
            "these services would stay until they can move: {}",
            humanize::first(&stuck, MOST_NAMED)
        )
    });
    let warnings = stuck.or(held).into_iter().chain(left_out(&answer.left_out, &answer.services));
    Page::line(json::of(answer), lines.join("\n")).table(table).warnings(warnings)
}

/// Returns the line of a step whose state has changed.
pub(super) fn step_line(step: &pb::RunStepStatus) -> String {
    let at = humanize::time_of_day(step.ended_at_ms.unwrap_or(step.began_at_ms));
    let took = step.ended_at_ms.map(|_| format!(" after {}", humanize::duration(step.elapsed_ms)));
    let (name, state) = (step_name(step), humanize::step_state(step.state));
    let (took, note) = (took.unwrap_or_default(), after_colon(&step.note));
    shown(&format!("{at} wave {}: {name} {state}{took}{note}", step.wave)).into_owned()
}

fn headline(run: &pb::RunStatus) -> String {
    let state = humanize::run_state(run.state).to_ascii_uppercase();
    let mut text = format!("run {} of {}: {state}", run.id, run.plan);
    if !run.open_steps.is_empty() {
        text += &format!(" at {}", run.open_steps.join(" and "));
    }
    if run.waves > 1 {
        text += &format!(" in wave {} of {}", run.wave, run.waves);
    }
    text
}

/// Returns the time by which a run has exceeded its objective.
fn overrun(run: &pb::RunStatus) -> Option<u64> {
    run.elapsed_ms.checked_sub(run.rto_ms?).filter(|over| *over > 0)
}

/// Returns the elapsed time against the objective.
fn time(run: &pb::RunStatus) -> String {
    let elapsed = humanize::duration(run.elapsed_ms);
    match (run.rto_ms.map(humanize::duration), overrun(run).map(humanize::duration)) {
        (None, _) => elapsed,
        (Some(rto), None) => format!("{elapsed} of the RTO {rto}"),
        (Some(rto), Some(over)) => format!("{elapsed}, {over} OVER the RTO {rto}"),
    }
}

/// Returns a text for each way that services take, such as `eu -> us: cart, shop`.
fn moves(services: &[pb::RunService], staying: &BTreeSet<&String>) -> Vec<String> {
    let mut ways: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for one in services.iter().filter(|one| !staying.contains(&one.service)) {
        let manner = if one.ungraceful { " (ungraceful)" } else { "" };
        let way = match one.from.as_slice() {
            [] => format!("served from {}", one.to),
            from => format!("{} -> {}{manner}", from.join(","), one.to),
        };
        ways.entry(way).or_default().push(&one.service);
    }
    let more = ways.len().saturating_sub(MOST_NAMED);
    let more = (more > 0)
        .then(|| format!("{}; -o json shows the full list", humanize::count(more, "more way")));
    let told =
        ways.iter().map(|(way, names)| format!("{way}: {}", humanize::first(names, MOST_NAMED)));
    told.take(MOST_NAMED).chain(more).collect()
}

fn services(services: &[pb::RunService]) -> Table {
    let mut table = Table::new(["SERVICE", "WAVE", "FROM", "TO", "LAG"]);
    for one in services {
        table.row([
            one.service.as_str().into(),
            Cell::new(one.wave),
            humanize::dash(&one.from.join(",")).into(),
            one.to.as_str().into(),
            one.lag_ms.map_or_else(|| "-".to_owned(), humanize::duration).into(),
        ]);
    }
    table
}

/// Returns the warning about the services that a run never tries to move.
fn left_out(all: &[String], targets: &[pb::RunService]) -> Option<String> {
    let tried: BTreeSet<&str> = targets.iter().map(|one| one.service.as_str()).collect();
    let services: Vec<&str> =
        all.iter().map(String::as_str).filter(|id| !tried.contains(id)).collect();
    let names = humanize::first(&services, MOST_NAMED);
    let why = "they have no pool to fail over to, or are exclusive and need a plan of their own";
    (!services.is_empty()).then(|| format!("these services stay in the region: {names}; {why}"))
}

fn step_name(step: &pb::RunStepStatus) -> String {
    if step.undo { format!("undo {}", step.name) } else { step.name.clone() }
}

/// Returns the cell of the state of a run or a step.
fn state(state: &str) -> Cell {
    let tone = match state {
        "succeeded" | "done" => Tone::Good,
        "failed" | "aborted" => Tone::Bad,
        "running" | "skipped" | "cancelled" => Tone::Plain,
        _ => Tone::Warn,
    };
    Cell::toned(state.to_ascii_uppercase(), tone)
}

fn after_colon(note: &str) -> String {
    if note.is_empty() { String::new() } else { format!(": {}", reworded(note)) }
}

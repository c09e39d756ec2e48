//! Tables of drills, of their runs, and of the services that need them.

use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;

use super::report::TREND;
use crate::humanize;
use crate::output::{Cell, Page, Table, json, shown};

fn time(ms: Option<u64>) -> Cell {
    ms.map_or_else(|| "-".to_owned(), humanize::duration).into()
}

/// The outcome of a run that has ended, and else its stage.
fn state(run: &pb::DrillRun) -> Cell {
    match run.stage() {
        pb::DrillStage::Ended => Cell::state(&humanize::drill_outcome(run.outcome)),
        _ => Cell::new(humanize::drill_stage(run.stage)),
    }
}

fn ago(run: &pb::DrillRun, now: u64) -> Cell {
    humanize::since(now, run.times.map_or(0, |times| times.started_at_ms)).into()
}

/// Returns the declared drills, each with its last run and its last recovery times, the oldest first.
pub(super) fn drills(answer: &pb::ListDrillsResponse, now: u64) -> Page {
    let mut table = Table::new(["DRILL", "NEXT", "RUN", "AGO", "OUTCOME", "TREND"]);
    for drill in &answer.drills {
        let runs = || answer.runs.iter().filter(|run| run.drill == drill.name);
        let trend = runs().filter_map(|run| run.recovery_ms).take(TREND);
        let mut trend: Vec<String> = trend.map(humanize::duration).collect();
        trend.reverse();
        let last = runs().next().map(|run| [Cell::new(run.id), ago(run, now), state(run)]);
        let [run, when, outcome] = last.unwrap_or_else(|| ["-"; 3].map(Cell::new));
        let next = drill.next_at_ms.map_or_else(|| "-".to_owned(), humanize::moment);
        let trend = Cell::new(humanize::dash(&trend.join(" → ")));
        table.row([Cell::new(&drill.name), next.into(), run, when, outcome, trend]);
    }
    let skipped = answer.drills.iter().filter(|drill| !drill.skipped.is_empty());
    let skipped =
        skipped.map(|drill| format!("{} was skipped: {}", drill.name, shown(&drill.skipped)));
    let page = Page::new(json::of(answer));
    match table.is_empty() {
        true => {
            page.text("no drills; create one with `holdfast apply` and `kind: Drill`").rows(table)
        }
        false => page.table(table).warnings(skipped),
    }
}

/// Returns the runs, the latest first.
pub(super) fn runs(answer: &pb::ListDrillsResponse, now: u64) -> Page {
    let titles =
        ["RUN", "DRILL", "AGO", "BY", "OUTCOME", "RECOVERY", "RTO", "TARGET", "RPO", "NOTE"];
    let mut table = Table::new(titles);
    for run in &answer.runs {
        table.row([
            Cell::new(run.id),
            Cell::new(&run.drill),
            ago(run, now),
            Cell::new(&run.by),
            state(run),
            time(run.recovery_ms),
            time(run.worst_recovery_ms),
            time(run.rto_ms),
            time(run.rpo_ms),
            Cell::new(humanize::dash(&reworded(&run.note))),
        ]);
    }
    let page = Page::new(json::of(answer));
    page.table_or_placeholder(table, "no drill has run")
}

/// Returns the services that are overdue, or all that need drills, the most important first.
pub(super) fn overdue(answer: pb::ListDrillsResponse, all: bool, now: u64) -> Page {
    let mut answer = pb::ListDrillsResponse { drills: Vec::new(), runs: Vec::new(), ..answer };
    answer.services.retain(|one| all || one.overdue);
    answer.services.sort_by_key(|one| one.cadence_ms);
    let mut table = Table::new(["SERVICE", "TIER", "EVERY", "PASSED", "RECOVERY", "STATE"]);
    for one in &answer.services {
        let passed = one.passed_at_ms.map(|at| format!("{} ago", humanize::since(now, at)));
        table.row([
            Cell::new(&one.service),
            one.tier.map_or_else(|| Cell::new("-"), Cell::new),
            format!("{}d", one.cadence_ms / 86_400_000).into(),
            passed.unwrap_or_else(|| "never".to_owned()).into(),
            time(one.recovery_ms),
            Cell::state(if one.overdue { "overdue" } else { "ok" }),
        ]);
    }
    let page = Page::new(json::of(&answer));
    page.table_or_placeholder(table, "no service is overdue")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn a_drill_is_listed_with_its_last_run_and_its_recoveries_in_the_order_of_time() {
        let run = |id, recovery_ms| pb::DrillRun {
            id,
            drill: "lose-eu".into(),
            stage: pb::DrillStage::Ended.into(),
            outcome: pb::DrillOutcome::CapacityCheckFailed.into(),
            times: Some(pb::DrillTimes { started_at_ms: 1000, ..Default::default() }),
            recovery_ms,
            ..Default::default()
        };
        let answer = pb::ListDrillsResponse {
            drills: vec![pb::DeclaredDrill { name: "lose-eu".into(), ..Default::default() }],
            runs: vec![run(3, None), run(2, Some(850)), run(1, Some(3200))],
            ..Default::default()
        };
        let table = drills(&answer, 61_000).render(Format::Table, false).expect("printable");
        let row: Vec<&str> = table.lines().nth(1).expect("a row").split_whitespace().collect();
        assert_eq!(row.join(" "), "lose-eu - 3 1m00s CAPACITY_CHECK_FAILED 3.2s → 850ms");
    }
}

//! `holdfast plan check`: whether each plan would work if somebody needed it now.
//!
//! The cluster checks plans by itself. The command shows the results, and waits for a check that is under way.

use std::time::Duration;

pub(crate) use holdfast_client::reads::list_plan_checks as fetch;
use holdfast_state::recovery::readiness::PlanConcern;
use holdfast_types::ResourceName;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;

use crate::client::rpc;
use crate::exit::Exit;
use crate::humanize;
use crate::output::{Cell, Page, Table, Tone, json};
use crate::polling::Polling;
use crate::session::{Outcome, Session};

/// Longest wait for a check that is under way; a hook has two attempts of 10 s.
const PATIENCE: Duration = Duration::from_secs(25);

/// Arguments of `plan check`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the plan [default: all].
    plan: Option<ResourceName>,
    /// Exit with code 2 unless every plan is ready.
    #[arg(long)]
    exit_code: bool,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Shows the readiness of plans.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let plan = args.plan.map(|plan| plan.to_string()).unwrap_or_default();
    let message = pb::CheckPlansRequest { plan, ..Default::default() };
    let what = "check plans";
    let mut answer = rpc!(read(client, what, args.stale), plans.check_plans(message)).await?;
    let changed = answer.changed_index;
    let mut polling = Polling::within(PATIENCE);
    // Without a quorum no check ends.
    let mut is_stale = args.stale || client.as_of().get().is_some();
    while !is_stale && !is_settled(&answer.checks, changed) && !polling.is_over() {
        polling.pause().await;
        client.begin_again();
        (answer, is_stale) =
            rpc!(read_without_stale_warning(client, what, false), plans.check_plans(message))
                .await?;
    }
    let is_current = is_settled(&answer.checks, changed);
    let older = (!is_current).then(|| "a newer readiness check is in progress".to_owned());
    session.out.page(&page(&answer).warnings(older))?;
    let is_ready = is_current && answer.checks.iter().all(|check| check.state == "ready");
    Ok(if args.exit_code && !is_ready { Exit::Differs } else { Exit::Success })
}

/// Whether the checks include the change at this index, and all answers of hooks.
fn is_settled(checks: &[pb::PlanCheck], changed: u64) -> bool {
    checks.iter().all(|one| one.index >= changed && one.inquiries.iter().all(|asked| !asked.open))
}

fn page(answer: &pb::CheckPlansResponse) -> Page {
    let page = Page::new(json::of(answer));
    let mut table = Table::new(["PLAN", "STATE", "TIER", "SERVICES", "PREDICTED", "RTO", "LAG"]);
    if answer.checks.is_empty() {
        return page.text("no plans; create one with `kind: Plan`").rows(table);
    }
    let mut findings = Table::new(["PLAN", "CONCERN", "FINDING"]);
    for check in &answer.checks {
        let tone = match check.state.as_str() {
            "ready" => Tone::Good,
            "not_ready" => Tone::Bad,
            _ => Tone::Warn,
        };
        let time =
            |ms: Option<u64>| Cell::new(ms.map_or_else(|| "-".to_owned(), humanize::duration));
        table.row([
            Cell::new(&check.plan),
            Cell::toned(&check.state, tone),
            check.tier.map_or_else(|| Cell::new("-"), Cell::new),
            Cell::new(check.services),
            time(check.predicted_ms),
            time(check.rto_ms),
            time(check.lag_ms),
        ]);
        for (concern, text) in lines(check) {
            findings.row([Cell::new(&check.plan), Cell::new(concern), Cell::new(text)]);
        }
    }
    let page = page.table(table);
    if findings.is_empty() { page } else { page.text("\n").table(findings) }
}

/// The concern and the text of each finding, and of what is not known.
fn lines(check: &pb::PlanCheck) -> Vec<(&'static str, String)> {
    let line = |one: &pb::PlanFinding| {
        let concern = PlanConcern::from_proto(one.concern).map_or("other", PlanConcern::label);
        (concern, format!("{} → {}", reworded(&one.problem), reworded(&one.next_step)))
    };
    let more = (check.omitted > 0).then(|| ("-", format!("and {} more", check.omitted)));
    let unknown = (!check.unknown.is_empty()).then(|| ("unknown", check.unknown.clone()));
    check.findings.iter().map(line).chain(more).chain(unknown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    /// The check of a plan whose target is down.
    fn not_ready(plan: &str) -> pb::PlanCheck {
        let finding = pb::PlanFinding {
            concern: PlanConcern::Target.to_proto(),
            problem: "pool us of shop is down".into(),
            next_step: "holdfast service explain shop".into(),
        };
        let (plan, state) = (plan.into(), "not_ready".into());
        pb::PlanCheck { plan, state, services: 1, findings: vec![finding], ..Default::default() }
    }

    #[test]
    fn each_finding_is_shown_with_its_next_step() {
        let check = pb::PlanCheck { tier: Some(0), omitted: 2, ..not_ready("away") };
        let answer = pb::CheckPlansResponse { checks: vec![check], ..Default::default() };
        let expected = "PLAN  STATE      TIER  SERVICES  PREDICTED  RTO  LAG\n\
            away  not_ready  0     1         -          -    -\n\n\
            PLAN  CONCERN  FINDING\n\
            away  target   pool us of shop is down → holdfast service explain shop\n\
            away  -        and 2 more\n";
        assert_eq!(page(&answer).render(Format::Table, false).expect("printable"), expected);
    }

    #[test]
    fn a_check_counts_once_it_has_the_last_change_and_all_answers() {
        let check = |index, open| {
            let inquiries = vec![pb::HookInquiry { open, ..Default::default() }];
            [pb::PlanCheck { index, inquiries, ..Default::default() }]
        };
        assert!(is_settled(&check(7, false), 7));
        assert!(!is_settled(&check(6, false), 7) && !is_settled(&check(7, true), 7));
    }
}

//! `holdfast plan list`: one line for each plan. Its JSON is that of `holdfast list plans`.

use holdfast_ops::resource::ResourceKind;
use serde_json::json;

use crate::command::resources::{self, shown};
use crate::output::{Cell, Page, Table};
use crate::session::{Outcome, Session};

pub(super) async fn run(stale: bool, session: &Session) -> Outcome {
    let kind = ResourceKind::Plan;
    let entries = resources::all(&mut session.client()?, Some(kind), stale).await?;
    let plans = entries.iter().map(resources::data).collect::<Result<Vec<_>, _>>()?;
    let mut table = Table::new(["PLAN", "SERVICES", "TO", "TRIGGER", "STEPS"]);
    for plan in &plans {
        let spec = &plan["spec"];
        let steps = spec["steps"].as_array().into_iter().flatten();
        let steps: Vec<String> = steps.map(|step| shown(step.get("type"))).collect();
        let fields = [plan.get("name"), spec.get("services"), spec.get("to"), spec.get("trigger")];
        table.row(fields.map(shown).into_iter().chain([steps.join(", ")]).map(Cell::new));
    }
    let page = Page::new(json!({ "kind": kind.label(), "entries": plans }));
    session.finish(
        &page.table_or_placeholder(table, "no plans; create one with `holdfast apply -f FILE`"),
    )
}

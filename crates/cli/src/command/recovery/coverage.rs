//! `holdfast coverage`: prints the scores and the backlog of all groups, unless `--in` names one.

use holdfast_diagnose::Facts;
use holdfast_diagnose::coverage::{
    AssessedService, Backlog, Gap, GroupInventories, Inventory, Score, WaiverEntry, WaiverState,
    check, scores, tier_number,
};
use serde_json::{Value, json};

use crate::client::Client;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::groups::in_all;
use crate::humanize;
use crate::output::{Cell, Format, Page, Table, Tone};
use crate::session::{Outcome, Session};

/// Arguments of `coverage`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Include only the services of this namespace.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    namespace: String,
    /// Include only the services of this tier; repeatable.
    #[arg(long, value_parser = clap::value_parser!(u8).range(0..=4), value_name = "TIER")]
    tier: Vec<u8>,
    /// Fail if a tier scores less than this, or if something could not be checked.
    #[arg(long, value_parser = clap::value_parser!(u8).range(0..=100), value_name = "PERCENT")]
    fail_under: Option<u8>,
    /// Number of findings and of waivers to show, most important first; JSON includes all.
    #[arg(long, default_value_t = 50, value_name = "N")]
    limit: usize,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Shows the gaps of all services.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let collect = async |group: Client| {
        let facts = Facts::new(group, args.stale).in_namespace(&args.namespace);
        Box::pin(Inventory::collect_for_backlog(&facts)).await
    };
    let groups = GroupInventories::new(in_all(&session.client()?, collect).await)?;
    let mut all = groups.assess();
    if all.is_empty() && groups.missing_group.is_none() && !args.namespace.is_empty() {
        let message = format!("no service is in namespace {}", args.namespace);
        return Err(Failure::error(message).next("list the services: holdfast service list"));
    }
    let is_wanted = |tier: u8| args.tier.contains(&tier);
    all.retain(|assessed| args.tier.is_empty() || tier_number(assessed).is_some_and(is_wanted));
    let is_filtered = !args.tier.is_empty() || !args.namespace.is_empty();
    let backlog = Backlog::new(&all, &groups.inventories, is_filtered);
    let shown = page(&all, &backlog, &groups.unchecked, args.limit, session.out.format)
        .with("backlog_unchecked", json!(groups.backlog_unchecked))
        .warnings(groups.backlog_unchecked.iter().cloned());
    session.out.page(&shown)?;
    if let Some(minimum) = args.fail_under {
        groups.missing_group.clone().map_or(Ok(()), Err)?;
        check(&all, &groups.unchecked, minimum)?;
    }
    Ok(Exit::Success)
}

fn page(
    all: &[AssessedService<'_>],
    backlog: &Backlog<'_>,
    unchecked: &[String],
    limit: usize,
    format: Format,
) -> Page {
    let mut tiers = Table::new(["TIER", "SERVICES", "GAPS", "SCORE"]);
    let mut tier_data = Vec::new();
    for (tier, score) in scores(all) {
        let Score { services, criteria, gaps } = score;
        let percent = score.percent();
        let tone = if gaps == 0 { Tone::Good } else { Tone::Warn };
        let shown = Cell::toned(format!("{percent} %"), tone);
        tiers.row([tier_cell(tier), Cell::new(services), Cell::new(gaps), shown]);
        tier_data.push(json!({
            "tier": tier, "services": services, "criteria": criteria, "gaps": gaps, "score": percent,
        }));
    }
    let count = gaps_of(all).count();
    let page = Page::new(json!({ "tiers": tier_data, "unchecked": unchecked }));
    let page = with_lists(page, all, backlog, format).warnings(unchecked.iter().cloned());
    if all.is_empty() {
        return page.text("no services").rows(tiers);
    }
    let mut page = page.table(tiers);
    for table in [backlog_table(backlog, limit), waiver_table(backlog, limit)] {
        if !table.is_empty() {
            page = page.text("\n").table(table);
        }
    }
    let mut summary = vec![humanize::count(all.len(), "service")];
    summary.push(if count == 0 { "no gaps".to_owned() } else { humanize::count(count, "gap") });
    if backlog.count() > count {
        summary.push(humanize::count(backlog.count() - count, "other finding"));
    }
    if backlog.count() > limit {
        summary.push(format!("{limit} shown; all of them: holdfast coverage -o json"));
    }
    page.text(summary.join(", "))
}

/// Adds the complete lists that `format` prints. They are large, so the others are not built.
fn with_lists(
    page: Page,
    all: &[AssessedService<'_>],
    backlog: &Backlog<'_>,
    format: Format,
) -> Page {
    let gaps = gaps_of(all).map(|(assessed, gap)| {
        json!({
            "service": assessed.service.id.to_string(),
            "tier": tier_number(assessed),
            "gap": gap.criterion.label(),
            "finding": gap.finding.text,
            "next_step": gap.finding.next_step(),
        })
    });
    match format {
        Format::Table | Format::Wide => page,
        Format::Csv => page.rows(gap_table(all)),
        Format::Json | Format::Yaml => page
            .with("gaps", gaps.collect())
            .with("backlog", backlog_json(backlog))
            .with("waivers", waiver_data(backlog))
            .with("exceptions", coverage_exceptions_json(backlog)),
    }
}

fn gaps_of<'a>(
    all: &'a [AssessedService<'a>],
) -> impl Iterator<Item = (&'a AssessedService<'a>, &'a Gap)> {
    all.iter().flat_map(|assessed| assessed.gaps.iter().map(move |gap| (assessed, gap)))
}

fn tier_cell(tier: Option<u8>) -> Cell {
    tier.map_or_else(|| Cell::new("-"), Cell::new)
}

fn gap_table(all: &[AssessedService<'_>]) -> Table {
    let mut table = Table::new(["SERVICE", "TIER", "GAP", "FINDING"]);
    for (assessed, gap) in gaps_of(all) {
        table.row([
            Cell::new(&assessed.service.id),
            tier_cell(tier_number(assessed)),
            Cell::new(gap.criterion.label()),
            Cell::new(format!("{} → {}", gap.finding.text, gap.finding.next_step())),
        ]);
    }
    table
}

fn backlog_table(backlog: &Backlog<'_>, limit: usize) -> Table {
    let mut table = Table::new(["SERVICE", "TIER", "OWNER", "KIND", "FINDING"]);
    for item in backlog.items.iter().take(limit) {
        table.row([
            item.service.map_or_else(|| Cell::new("-"), |service| Cell::new(&service.id)),
            tier_cell(item.tier()),
            Cell::new(humanize::dash(item.owner().unwrap_or_default())),
            Cell::new(item.finding.check),
            Cell::new(format!("{} → {}", item.finding.text, item.finding.next_step())),
        ]);
    }
    table
}

fn backlog_json(backlog: &Backlog<'_>) -> Value {
    let rows = backlog.items.iter().map(|item| {
        json!({
            "service": item.service.map(|service| service.id.to_string()),
            "tier": item.tier(),
            "owner": item.owner(),
            "kind": item.finding.check,
            "finding": item.finding.text,
            "next_step": item.finding.next_step(),
        })
    });
    rows.collect()
}

/// Returns the waivers that expire first.
fn waiver_table(backlog: &Backlog<'_>, limit: usize) -> Table {
    let mut table =
        Table::new(["SERVICE", "WAIVER", "STATE", "UNTIL", "ACCEPTED BY", "REASON", "APPLIED BY"]);
    let state_cell = |state: WaiverState| {
        let tone = if state == WaiverState::Active { Tone::Plain } else { Tone::Warn };
        Cell::toned(state.label(), tone)
    };
    for entry in backlog.waivers.iter().take(limit) {
        table.row([
            Cell::new(entry.service),
            Cell::new(entry.kind),
            state_cell(entry.state),
            Cell::new(entry.waiver.until),
            Cell::new(entry.waiver.accepted_by),
            Cell::new(entry.waiver.reason),
            Cell::new(entry.applied_by.as_deref().unwrap_or("-")),
        ]);
    }
    for exception in backlog.exceptions.iter().take(limit) {
        table.row([
            exception.service.as_ref().map_or_else(|| Cell::new("-"), Cell::new),
            Cell::new(&exception.resource),
            state_cell(exception.state),
            Cell::new(exception.until),
            Cell::new(&exception.approved_by),
            Cell::new(humanize::dash(&exception.reason)),
            // The cluster accepts these waivers only from their approver.
            Cell::new(&exception.approved_by),
        ]);
    }
    table
}

fn coverage_exceptions_json(backlog: &Backlog<'_>) -> Value {
    let rows = backlog.exceptions.iter().map(|exception| {
        json!({
            "kind": exception.resource.kind.noun(),
            "name": exception.resource.name.as_str(),
            "service": exception.service.as_ref().map(ToString::to_string),
            "state": exception.state.label(),
            "until": exception.until.to_string(),
            "accepted_by": exception.approved_by,
            "reason": exception.reason,
        })
    });
    rows.collect()
}

fn waiver_data(backlog: &Backlog<'_>) -> Value {
    let rows =
        backlog.waivers.iter().map(|WaiverEntry { service, kind, waiver, state, applied_by }| {
            json!({
                "service": service.to_string(),
                "kind": kind,
                "state": state.label(),
                "until": waiver.until,
                "accepted_by": waiver.accepted_by,
                "reason": waiver.reason,
                "applied_by": applied_by,
            })
        });
    rows.collect()
}

#[cfg(test)]
mod tests {

    use holdfast_diagnose::Finding;
    use holdfast_diagnose::coverage::Criterion;
    use holdfast_manifest::sample::{SERVICE, service};
    use holdfast_types::spec::Service;

    use super::*;

    fn without_owner(service: &Service) -> AssessedService<'_> {
        let next = "add owner.team: holdfast get service shop --manifest yaml";
        let finding = Finding::warning("owner", "no owning team", next);
        let gaps = vec![Gap { criterion: Criterion::Owner, finding }];
        AssessedService { service, criteria: 8, gaps, waived: Vec::new() }
    }

    #[test]
    fn the_scores_are_followed_by_the_backlog() {
        let services = [0, 2].map(|tier| service(&format!("{SERVICE}  tier: {tier}\n")));
        let mut all = services.each_ref().map(without_owner);
        all[0].gaps.clear();
        let text = page(&all, &Backlog::new(&all, &[], false), &[], 50, Format::Table)
            .render(Format::Table, false)
            .expect("printable");
        let expected = "TIER  SERVICES  GAPS  SCORE\n\
        0     1         0     100 %\n\
        2     1         1     87 %\n\n\
        SERVICE  TIER  OWNER  KIND   FINDING\n\
        shop     2     -      owner  no owning team → add owner.team: holdfast get service shop --manifest yaml\n\
        2 services, 1 gap\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn the_table_is_limited_but_json_and_csv_are_complete() {
        let shop = service(SERVICE);
        let all: Vec<_> = (0..20_000).map(|_| without_owner(&shop)).collect();
        let backlog = Backlog::new(&all, &[], false);
        let print = |format| {
            page(&all, &backlog, &[], 50, format).render(format, false).expect("printable")
        };
        let text = print(Format::Table);
        assert_eq!(text.lines().count(), 55);
        assert!(text.contains("20000 services, 20000 gaps, 50 shown"), "{text}");
        assert_eq!(print(Format::Csv).lines().count(), 20_001);
        let data: Value = serde_json::from_str(&print(Format::Json)).expect("JSON");
        let lengths = ["gaps", "backlog", "waivers"].map(|key| data[key].as_array().map(Vec::len));
        assert_eq!(lengths, [Some(20_000), Some(20_000), Some(0)]);
    }
}

//! `holdfast service owners`: who keeps each service running, and what nobody is named for.

use holdfast_manifest::lints::{missing_owner_fields, review_due};
use holdfast_types::Timestamp;
use holdfast_types::spec::{Service, ServiceOwner, Tier};
use serde_json::{Value, json};

use crate::exit::Exit;
use crate::output::{Cell, Page, Table};
use crate::session::{Outcome, Session};
use crate::{clock, humanize};

/// Arguments of `service owners`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show only the services of this namespace.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    namespace: String,
    /// Exit with code 2 if a service of tier 0 lacks its team or runbook, or a runbook needs a review.
    #[arg(long)]
    exit_code: bool,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Shows the owner of each service.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = &mut session.client()?;
    let services = super::declared(client, &args.namespace, args.stale).await?;
    let now = clock::now();
    session.out.page(&page(&services, now))?;
    let is_wrong = |service: &Service| {
        !missing_owner_fields(service).is_empty() || review_due(service, now).is_some()
    };
    let differs = args.exit_code && services.iter().any(is_wrong);
    Ok(if differs { Exit::Differs } else { Exit::Success })
}

fn page(services: &[Service], now: Timestamp) -> Page {
    let columns =
        ["SERVICE", "TIER", "TEAM", "ESCALATION", "RUNBOOK", "CHAT", "STEWARD", "REVIEWED"];
    let mut table = Table::new(columns);
    let (mut rows, mut warnings) = (Vec::new(), Vec::new());
    for service in services {
        let (id, tier) = (service.id.to_string(), service.dns.tier.map(Tier::number));
        let ServiceOwner { team, escalation, runbook, chat, steward, runbook_reviewed } =
            &service.context.owner;
        let texts = [team, escalation, runbook, chat, steward, runbook_reviewed].into_iter();
        let texts = texts.map(|text| Cell::new(humanize::dash(text)));
        let tier_cell = tier.map_or_else(|| Cell::new("-"), Cell::new);
        table.row([Cell::new(&id), tier_cell].into_iter().chain(texts));
        let lacking = missing_owner_fields(service);
        if !lacking.is_empty() {
            warnings.push(format!("service {id} is in tier 0 and lacks {}", lacking.join(", ")));
        }
        let review = review_due(service, now);
        let is_due = review.is_some();
        warnings.extend(review);
        rows.push(json!({
            "service": id,
            "tier": tier,
            "team": team,
            "escalation": escalation,
            "runbook": runbook,
            "chat": chat,
            "steward": steward,
            "runbook_reviewed": runbook_reviewed,
            "review_due": is_due,
            "lacking": lacking,
        }));
    }
    let page = Page::new(json!({ "services": Value::from(rows) })).warnings(warnings);
    page.table_or_placeholder(table, "no services")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample::{SERVICE, service};
    use crate::output::Format;

    #[test]
    fn spreadsheets_get_the_matrix_without_formulas() {
        let owner = "owner: { team: \"=HYPERLINK(1,2)\", escalation: \"+4930\", runbook: \
            \"https://wiki.example/a\", chat: \"@here\" }";
        let whole = service(&format!("{SERVICE}  tier: 0\n  {owner}\n"));
        let page = page(&[whole, service(SERVICE)], Timestamp(0));
        let csv = page.render(Format::Csv, false).expect("printable");
        let expected = "service,tier,team,escalation,runbook,chat,steward,reviewed\n\
            shop,0,\"'=HYPERLINK(1,2)\",+4930,https://wiki.example/a,'@here,-,-\n\
            shop,-,-,-,-,-,-,-\n";
        assert_eq!(csv, expected);
    }

    #[test]
    fn only_a_service_of_tier_0_needs_a_team_and_a_runbook() {
        let lacks = |more: &str| missing_owner_fields(&service(&format!("{SERVICE}{more}")));
        assert_eq!(lacks(""), [""; 0]);
        assert_eq!(lacks("  tier: 1\n"), [""; 0]);
        assert_eq!(lacks("  tier: 0\n"), ["owner.team", "owner.runbook"]);
        assert_eq!(lacks("  tier: 0\n  owner: { team: pay }\n"), ["owner.runbook"]);
    }

    #[test]
    fn a_runbook_that_nobody_checked_for_long_is_told() {
        let owner = "owner: { runbook: \"https://wiki.example/a\", runbook_reviewed: 2026-01-01 }";
        let shop = service(&format!("{SERVICE}  {owner}\n"));
        let told = |at: &str| review_due(&shop, at.parse().expect("a moment"));
        assert_eq!(told("2026-03-01T00:00:00Z"), None);
        let due = told("2026-05-01T00:00:00Z").expect("it is due");
        assert!(due.contains("runbook was last reviewed on 2026-01-01; review it again"), "{due}");
    }
}

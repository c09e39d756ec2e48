//! `holdfast upgrade`: says whether agents may be replaced, and replaces them one by one.
//!
//! ```text
//! cluster ─▶ facts ─▶ checks ─▶ preflight: findings, and the order
//!                        └────▶ run: check, replace one agent, wait for it, check again
//! ```
//!
//! The leader goes last, so leadership moves once. It works with agents of older programs too.

mod checks;
mod rolling;

use std::path::PathBuf;
use std::time::Duration;

use holdfast_diagnose::preflight::{CheckResult, exit_code, is_leader, upgrade_order, version};
use serde_json::json;

use self::checks::Check;
use crate::command::backup::Keys;
use crate::exit::Exit;
use crate::humanize::parse_duration;
use crate::output::{Page, Table};
use crate::session::{Outcome, Session};
use crate::survey::{Member, Survey};

/// Commands of `upgrade`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Check whether it is safe to upgrade agents now, and show the upgrade order. Exits with code 3 if not.
    Preflight(Conditions),
    /// Run a rolling upgrade: replace each agent in that order with your command, and wait for it to return.
    Run(rolling::Args),
}

/// What an upgrade needs.
#[derive(Debug, clap::Args)]
pub(crate) struct Conditions {
    /// Verify this backup and use it instead of its group's scheduled backups (repeatable).
    #[arg(long, value_name = "FILE")]
    backup: Vec<PathBuf>,
    #[command(flatten)]
    keys: Keys,
    /// Maximum age of the newest backup.
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration)]
    backup_within: Duration,
    /// Downgrade this check to a warning, for example for an urgent patch (repeatable).
    #[arg(long, value_enum, value_name = "CHECK", value_delimiter = ',')]
    waive: Vec<Check>,
}

/// Runs the command.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Preflight(conditions) => preflight(&conditions, session).await,
        Args::Run(args) => rolling::run(&args, session).await,
    }
}

async fn preflight(conditions: &Conditions, session: &Session) -> Outcome {
    let given = checks::verify_backups(conditions)?;
    let facts = checks::collect(&session.client()?, &given).await?;
    let findings = checks::run(&facts, conditions);
    session.out.page(&page(&facts.main.survey, &findings))?;
    Ok(exit_code(&findings))
}

/// The host in a member's address.
fn host(member: &Member) -> &str {
    let address = member.listed.api_address.as_str();
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn page(survey: &Survey, findings: &[CheckResult]) -> Page {
    let mut table = Table::new(["CHECK", "RESULT", "DETAIL"]);
    for finding in findings {
        table.row(checks::result_row(finding));
    }
    let members = upgrade_order(survey);
    let agents = members.iter().map(|member| {
        json!({
            "name": member.listed.name,
            "host": host(member),
            "voter": member.listed.voter,
            "leader": is_leader(survey, member),
            "version": version(member),
        })
    });
    let may_begin = exit_code(findings) == Exit::Success;
    let data = json!({
        "may_begin": may_begin,
        "checks": findings.iter().map(checks::to_json).collect::<Vec<_>>(),
        "order": agents.collect::<Vec<_>>(),
    });
    let steps = findings.iter().filter_map(checks::warning);
    let page = Page::new(data).table(table).warnings(steps);
    if !may_begin {
        return page
            .text("do not upgrade now; for an urgent patch, skip a check with --waive CHECK");
    }
    let mut lines = vec![
        "install the new binary and reload each agent in this order; repeat this preflight after each:"
            .to_owned(),
    ];
    for member in &members {
        if is_leader(survey, member)
            && survey.members.iter().filter(|one| one.listed.voter).count() > 1
        {
            lines.push("  holdfast cluster transfer-leader".to_owned());
        }
        let name = &member.listed.name;
        lines.push(format!("  ssh {} systemctl reload holdfast    # {name}", host(member)));
    }
    lines.push(
        "or in one step: holdfast upgrade run --exec 'ssh \"$AGENT_HOST\" COMMAND'".to_owned(),
    );
    page.text(lines.join("\n"))
}

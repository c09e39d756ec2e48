//! `holdfast doctor`: prints the findings of [`doctor`].

use holdfast_diagnose::{Finding, Level, doctor};
use serde_json::{Value, json};

use crate::exit::Exit;
use crate::groups::RegionGroupAdvice as _;
use crate::output::{Cell, Page, Table, Tone};
use crate::session::{Outcome, Session};
use crate::survey::survey;

/// Arguments of `doctor`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Exit with code 2 if a problem is found.
    #[arg(long)]
    exit_code: bool,
    /// Skip the slow checks: replica states, audit chains, secrets, coverage, lints and record targets.
    #[arg(long)]
    quick: bool,
    /// Number of names to query over DNS on each member.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(0..=10_000), value_name = "N")]
    names: u32,
}

/// Runs the command.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let survey = survey(&client, !args.quick).await?;
    let options = doctor::Options { quick: args.quick, dns_names: args.names as usize };
    let mut findings = Box::pin(doctor::check_cluster(&client, &survey, options)).await;
    for finding in &mut findings {
        finding.text = client.told().aim(&finding.text);
        finding.next = finding.next.as_deref().map(|next| client.told().aim(next));
    }
    session.out.page(&page(&survey.cluster.cluster, &findings))?;
    Ok(if args.exit_code { findings_exit_code(&findings) } else { Exit::Success })
}

/// Returns the exit code for `--exit-code`. Skipped checks do not count.
fn findings_exit_code(findings: &[Finding]) -> Exit {
    if findings.iter().any(Finding::is_problem) { Exit::Differs } else { Exit::Success }
}

fn page(cluster: &str, findings: &[Finding]) -> Page {
    let mut table = Table::new(["CHECK", "RESULT", "FINDING"]);
    for finding in findings {
        let tone = match finding.level {
            Level::Ok => Tone::Good,
            Level::Unchecked => Tone::Plain,
            Level::Warning => Tone::Warn,
            Level::Bad => Tone::Bad,
        };
        let text = match &finding.next {
            Some(next) => format!("{} → {next}", finding.text),
            None => finding.text.clone(),
        };
        table.row([finding.check.into(), Cell::toned(finding.level.label(), tone), text.into()]);
    }
    let healthy = !findings.iter().any(Finding::is_problem);
    let summary = format!("cluster {cluster}: {}", doctor::summary(findings));
    let data: Vec<Value> = findings
        .iter()
        .map(|finding| {
            json!({
                "check": finding.check,
                "result": finding.level.label(),
                "finding": finding.text,
                "next_step": finding.next,
            })
        })
        .collect();
    Page::new(json!({ "cluster": cluster, "healthy": healthy, "findings": data }))
        .table(table)
        .text(summary)
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::Verb;

    use super::*;
    use crate::output::Format;

    #[test]
    fn findings_are_shown_with_the_next_step() {
        let findings = [
            Finding::ok("members", "3 of 3 answer"),
            Finding::bad("quorum", "there is none", "start the agents that are missing"),
        ];
        let text = page("prod", &findings).render(Format::Table, false).expect("printable");
        let expected = "CHECK    RESULT  FINDING\n\
            members  ok      3 of 3 answer\n\
            quorum   bad     there is none → start the agents that are missing\n\
            cluster prod: 1 problem found\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_skipped_check_is_shown_and_is_not_a_problem() {
        let well = Finding::ok("members", "3 of 3 answer");
        let unchecked = Finding::denied("services", Verb::Read);
        let warning = Finding::warning("disks", "one is nearly full", "make room");
        assert_eq!(findings_exit_code(std::slice::from_ref(&well)), Exit::Success);
        assert_eq!(findings_exit_code(&[unchecked.clone(), warning]), Exit::Differs);
        let findings = [well, unchecked];
        assert_eq!(findings_exit_code(&findings), Exit::Success);
        let render = |format| page("prod", &findings).render(format, false).expect("printable");
        let expected = "CHECK     RESULT     FINDING\nmembers   ok         3 of 3 answer\nservices  unchecked  not \
         checked: requires the `read` permission\ncluster prod: no problems found, 1 check skipped\n";
        assert_eq!(render(Format::Table), expected);
        let data: Value = serde_json::from_str(&render(Format::Json)).expect("JSON");
        assert_eq!(data["healthy"], true);
        assert_eq!(data["findings"][1]["result"], "unchecked");
    }
}

//! `holdfast report verify`: computes a report again from an exported audit log, without an agent.

use std::path::PathBuf;

use holdfast_core::Timestamp;
use holdfast_core::audit::Record;
use holdfast_report::{LineDifference, ReportRecipe, Reporting, first_difference};
use serde_json::json;

use super::refused;
use crate::command::records;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::Page;
use crate::saved;
use crate::session::{Outcome, Session};

/// Arguments of `report verify`.
#[derive(Debug, clap::Args)]
pub(super) struct VerifyArgs {
    /// File that `holdfast report` wrote, in any form.
    #[arg(value_name = "REPORT")]
    report: PathBuf,
    /// File that `holdfast audit export` wrote, without a filter.
    #[arg(long, value_name = "FILE")]
    audit: PathBuf,
}

pub(super) fn run(args: &VerifyArgs, session: &Session) -> Outcome {
    let (page, exit) = verified(args)?;
    session.out.page(&page)?;
    Ok(exit)
}

fn verified(args: &VerifyArgs) -> Result<(Page, Exit), Failure> {
    let name = args.report.display();
    let written = saved::read(&args.report).map_err(|error| {
        Failure::error(format!("cannot read {name}: {error}")).next("check the path")
    })?;
    let ReportRecipe { request, form, through } = ReportRecipe::of(&written).map_err(refused)?;
    let mut reporting = Reporting::new(request).map_err(refused)?;
    let (mut computed, mut last) = (None, Timestamp::default());
    records::from_file(&args.audit, |record: &Record| {
        reporting.record(record).map_err(refused)?;
        last = record.content.at;
        if record.sequence == through {
            computed = Some((reporting.report().map_err(refused)?.written(form), record.hash));
        }
        Ok(())
    })?;
    let (computed, head) = computed.ok_or_else(|| {
        let message = format!("{} ends before record {through}", args.audit.display());
        Failure::error(format!("{message}, on which the report rests"))
            .next("export the log again: holdfast audit export --out FILE")
    })?;
    let difference = first_difference(&written, &computed);
    let later = Some(reporting.rests_on().length).filter(|later| *later > through);
    let warnings = later.map(|later| format!("records up to {later} change it; write it again"));
    let warnings: Vec<String> = warnings.into_iter().chain(ends_early(last, &reporting)).collect();
    let data = json!({
        "verified": difference.is_none(),
        "through": through,
        "head": head.to_string(),
        "difference": difference.as_ref().map(|one| {
            json!({ "line": one.line, "report": one.written, "computed": one.computed })
        }),
        "changed_through": later,
        "warnings": warnings,
    });
    let (text, exit) = match difference {
        None => {
            (format!("OK {name} follows from records 1..{through}\nhead {head}"), Exit::Success)
        }
        Some(LineDifference { line, written, computed }) => {
            let [written, computed] = [written, computed].map(|line| line.unwrap_or("(no line)"));
            let text =
                format!("DIFFERS {name}, line {line}\nreport:   {written}\ncomputed: {computed}");
            (text, Exit::Error)
        }
    };
    Ok((Page::line(data, text).warnings(warnings), exit))
}

/// Warns if the last record of a file is older than the end of the report.
///
/// A quiet log looks like one that was exported too early.
pub(super) fn ends_early(last: Timestamp, reporting: &Reporting) -> Option<String> {
    let until = reporting.until();
    (last < until).then(|| {
        format!("the log ends at {last}; it cannot show that nothing followed until {until}")
    })
}

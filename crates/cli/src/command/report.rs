//! `holdfast report`: availability, failures and recovery times of a period, from the audit log.

mod moves;
mod scope;
mod signature;
mod verify;

use std::path::{Path, PathBuf};

use holdfast_calendar::CalendarPeriod;
use holdfast_core::Timestamp;
use holdfast_core::audit::Record;
use holdfast_core::resource::CalendarUnit;
use holdfast_report::{ReportError, ReportForm, ReportRequest, Reporting};
use holdfast_wire::pb::v1 as pb;

use self::scope::ScopeArgs;
use super::events::moment;
use super::records;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Format, note};
use crate::reading::{known_until, report_age, seek_quorum};
use crate::session::{Outcome, Session};
use crate::{clock, durable, saved, words};

/// Arguments of `report`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Period such as 2027-03, 2027-Q1, 2027-W09 or 2027; or this-month, last-quarter and the like.
    #[arg(long, default_value = "last-month", value_name = "PERIOD")]
    period: String,
    /// Time zone in which the period begins and ends, such as Europe/Paris.
    #[arg(long, default_value = "UTC", value_name = "ZONE")]
    time_zone: String,
    /// End the report at this moment, such as 2027-03-15T00:00:00Z [default: now, if the period lasts].
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    until: Option<Timestamp>,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Form of the report [default: by the name of --out, or by -o, or markdown].
    #[arg(long, value_enum, value_name = "FORM")]
    format: Option<Form>,
    /// New file for the report; an existing one is refused [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Read this file of `audit export`, and ask no agent.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["team", "vendor"])]
    audit: Option<PathBuf>,
}

/// Commands of `report`.
#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Sign a report with the key of your certificate, in a file of its own.
    Sign(signature::SignArgs),
    /// Compute a report again from an exported audit log, or check its signature, or both.
    Verify(verify::VerifyArgs),
}

/// Form of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Form {
    /// Tables for a terminal or a wiki.
    #[value(alias = "md")]
    Markdown,
    /// One page for a browser or a printer.
    Html,
    /// One figure a line.
    Csv,
    /// One object with a list for each table.
    Json,
}

/// Writes, signs or verifies a report.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match &args.command {
        Some(Command::Sign(args)) => return signature::run(args, session),
        Some(Command::Verify(args)) => return verify::run(args, session),
        None => {}
    }
    let form = args.form(session.out.format)?;
    let now = clock::now();
    let (period, until) = args.period(now, now)?;
    let begin = |scope, until| {
        let request = ReportRequest { period, zone: args.time_zone.clone(), until, scope };
        Reporting::new(request).map_err(refused)
    };
    let mut moved = moves::MovedZones::default();
    let reporting = if let Some(path) = &args.audit {
        let (mut reporting, mut last) = (begin(args.scope.named(), until)?, Timestamp::default());
        records::from_file(path, |record: &Record| {
            last = record.content.at;
            moved.see(&record.content.event);
            reporting.record(record).map_err(refused)
        })?;
        verify::ends_early(last, &reporting).iter().for_each(|warning| note(warning));
        reporting
    } else {
        let mut client = session.client()?;
        seek_quorum(&client).await;
        let (_, until) = args.period(now, known_until(&client).await.min(now))?;
        client.begin_again();
        let scope = args.scope.resolved(&mut client).await?;
        let mut reporting = begin(scope::within(scope, client.sole_group()), until)?;
        let take = |record: &Record| {
            moved.see(&record.content.event);
            reporting.record(record).map_err(refused)
        };
        records::from_member(&mut client, pb::AuditFilter::default(), take).await?;
        report_age(&client).await;
        reporting
    };
    reporting.end().map_err(refused)?;
    moved.warnings().iter().for_each(|warning| note(warning));
    if let Some(doubt) = reporting.doubt() {
        note(&format!("warning: {doubt}"));
    }
    let text = reporting.report().map_err(refused)?.written(form);
    let undeclared: Vec<String> = reporting.undeclared().iter().map(ToString::to_string).collect();
    if !undeclared.is_empty() {
        let names = words::first(&undeclared, scope::MOST_NAMED);
        note(&format!("warning: not declared in the period, and so left out: {names}"));
    }
    match &args.out {
        Some(path) => {
            save(path, &text)?;
            note(&format!("report written to {}", path.display()));
        }
        None => session.out.raw(&text)?,
    }
    Ok(Exit::Success)
}

impl Args {
    fn form(&self, output: Format) -> Result<ReportForm, Failure> {
        let ending = self.out.as_deref().and_then(Path::extension).and_then(|one| one.to_str());
        let named = ending.and_then(|ending| clap::ValueEnum::from_str(ending, true).ok());
        match (self.format.or(named), output) {
            (Some(Form::Markdown), _) | (None, Format::Table | Format::Wide) => {
                Ok(ReportForm::Markdown)
            }
            (Some(Form::Html), _) => Ok(ReportForm::Html),
            (Some(Form::Csv), _) | (None, Format::Csv) => Ok(ReportForm::Csv),
            (Some(Form::Json), _) | (None, Format::Json) => Ok(ReportForm::Json),
            (None, Format::Yaml) => {
                Err(Failure::usage("a report has no yaml form").next("use -o json"))
            }
        }
    }

    /// Returns the name of the period, and the end of the report if that is within it.
    ///
    /// The log tells nothing after `known`, so that time is not reported as good.
    fn period(
        &self,
        now: Timestamp,
        known: Timestamp,
    ) -> Result<(String, Option<Timestamp>), Failure> {
        let period = period_named(&self.period, &self.time_zone, now)?;
        let until = self.until.map_or(known, |until| until.min(known));
        Ok((period.to_string(), Some(until).filter(|until| *until < period.interval().until)))
    }
}

fn period_named(name: &str, zone: &str, now: Timestamp) -> Result<CalendarPeriod, Failure> {
    let (which, unit) = name.split_once('-').unwrap_or_default();
    let unit = match unit {
        "week" => Some(CalendarUnit::Week),
        "month" => Some(CalendarUnit::Month),
        "quarter" => Some(CalendarUnit::Quarter),
        "year" => Some(CalendarUnit::Year),
        _ => None,
    };
    let period = match (which, unit) {
        ("this", Some(unit)) => CalendarPeriod::containing(unit, zone, now),
        ("last", Some(unit)) => CalendarPeriod::containing(unit, zone, now)
            .map(|present| present.previous().unwrap_or(present)),
        _ => CalendarPeriod::named(name, zone),
    };
    period.map_err(|error| refused(ReportError::Period(error.problem)))
}

fn save(path: &Path, text: &str) -> Result<(), Failure> {
    durable::write_new(path, text.as_bytes(), 0o644).map_err(|error| {
        Failure::error(format!("cannot write {}: {error}", path.display()))
            .next("name another file with --out")
    })
}

fn read(path: &Path) -> Result<String, Failure> {
    saved::read(path).map_err(|error| {
        Failure::error(format!("cannot read {}: {error}", path.display())).next("check the path")
    })
}

/// Returns the failure for a reason why there is no report.
pub(super) fn refused(error: ReportError) -> Failure {
    let (exit, next) = match &error {
        ReportError::Period(_) => (Exit::Usage, "correct --period, --time-zone or --until"),
        ReportError::Terms(_) => (Exit::Usage, "see the terms with: holdfast slo show NAME"),
        ReportError::Gap { .. } | ReportError::Changed(_) => (
            Exit::Error,
            "check the log with `holdfast audit verify`; a file must be exported without a filter",
        ),
        ReportError::Pruned { .. } => {
            (Exit::Error, "name a later period, or an export from before the pruning: --audit FILE")
        }
        ReportError::NoRecords(_) => (Exit::Error, "name a later period: --period this-month"),
        ReportError::NoServices(_) => (Exit::Error, "check the name: holdfast service list"),
        ReportError::TooMany { .. } => (Exit::Error, "ask for a shorter time or fewer services"),
        ReportError::NoRecipe => (Exit::Error, "name a whole file that `holdfast report` wrote"),
        ReportError::OtherFormulas(_) => (Exit::Error, "verify it with the release that wrote it"),
    };
    Failure::new(exit, error.to_string()).next(next)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{self, Cli};

    fn args(line: &str) -> (Args, Format) {
        let cli = Cli::try_parse_from(line.split(' ')).expect("it is taken");
        let cli::Command::Report(args) = cli.command else { panic!("{line}") };
        (args, cli.options.output)
    }

    #[test]
    fn a_period_that_lasts_ends_now_and_one_that_is_over_names_no_time() {
        // It is April in Paris already.
        let now: Timestamp = "2027-03-31T22:30:00Z".parse().expect("it is a time");
        for (line, name, until) in [
            ("holdfast report", "2027-02", None),
            ("holdfast report --time-zone Europe/Paris", "2027-03", None),
            ("holdfast report --period this-quarter", "2027-Q1", Some(now)),
            ("holdfast report --period 2027-03 --until 2028-01-01T00:00:00Z", "2027-03", Some(now)),
        ] {
            let period = args(line).0.period(now, now).expect(line);
            assert_eq!(period, (name.to_owned(), until), "{line}");
        }
        let cut_off: Timestamp = "2027-02-27T00:00:00Z".parse().expect("it is a time");
        let period = args("holdfast report").0.period(now, cut_off).expect("it is a period");
        assert_eq!(period, ("2027-02".to_owned(), Some(cut_off)));
        let wrong =
            args("holdfast report --period march").0.period(now, now).expect_err("it is none");
        assert!(wrong.message().contains("2027-Q1"), "{}", wrong.message());
    }

    #[test]
    fn the_form_follows_the_flag_then_the_file_then_the_output() {
        for (line, form) in [
            ("holdfast report", ReportForm::Markdown),
            ("holdfast report -o json", ReportForm::Json),
            ("holdfast report -o json --out march.HTML", ReportForm::Html),
            ("holdfast report --out march.md --format csv", ReportForm::Csv),
        ] {
            let (args, output) = args(line);
            assert_eq!(args.form(output).expect(line), form, "{line}");
        }
    }
}

//! `holdfast report`: availability, failures and recovery times of a period, from the audit log.

mod groups;
mod moves;
mod scope;
mod signature;
mod verify;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use holdfast_calendar::CalendarPeriod;
use holdfast_ops::resource::CalendarUnit;
use holdfast_report::{ReportError, ReportForm, ReportRequest, Reporting};
use holdfast_state::audit::chain::Record;
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;

use self::groups::{GroupFile, group_file};
use self::scope::ScopeArgs;
use super::events::moment;
use super::records;
use crate::client::Client;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Format, note};
use crate::session::{Outcome, Session};
use crate::stale_reads::{known_until, report_age, report_audit_problem, seek_quorum};
use crate::{clock, durable, humanize, text_input};

/// Warning of a report that lacks the log of a group.
const MISSING_GROUPS_WARNING: &str = "warning: data from other groups is missing for the periods that the \
 report lists; run the report again when they respond, or supply logs that cover that time: \
 --group-audit GROUP=FILE";

/// Next step for a service that the log of this group does not have.
const ELSEWHERE: &str =
    "check the name and its group: holdfast service list; --in GROUP reports on another group";

/// Arguments of `report`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Period, such as 2027-03, 2027-Q1, 2027-W09, 2027, this-month or last-quarter.
    #[arg(long, default_value = "last-month", value_name = "PERIOD")]
    period: String,
    /// Time zone of the period's boundaries, such as Europe/Paris.
    #[arg(long, default_value = "UTC", value_name = "ZONE")]
    time_zone: String,
    /// End the report at this time, such as 2027-03-15T00:00:00Z [default: now, if the period is not over].
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    until: Option<Timestamp>,
    /// Compare the rest of the period after this time, such as that of a fix, with an equally long time before it.
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    split_at: Option<Timestamp>,
    /// Add a row for each team to the delivery statistics, by the current owners of the services.
    #[arg(long, conflicts_with_all = ["audit", "service", "team", "vendor"])]
    by_team: bool,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Format of the report [default: from the name of --out, then from -o, otherwise markdown].
    #[arg(long, value_enum, value_name = "FORM")]
    format: Option<Form>,
    /// File to create for the report; it must not exist [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Read this file from `audit export` instead of contacting an agent.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["team", "vendor"])]
    audit: Option<PathBuf>,
    /// Export of another group's log, for services that moved between groups (repeatable).
    #[arg(long, value_name = "GROUP=FILE", value_parser = group_file)]
    group_audit: Vec<GroupFile>,
}

/// Commands of `report`.
#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Sign a report with your certificate's key, writing the signature to a separate file.
    Sign(signature::SignArgs),
    /// Recompute a report from an exported audit log, check its signature, or both.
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
    /// One figure per line.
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
    groups::check_distinct(&args.group_audit)?;
    let now = clock::now();
    let (period, until) = args.period(now, now)?;
    let (mut source, until, scope) = match &args.audit {
        Some(path) => (Source::File(path), until, args.scope.named()),
        None => {
            let mut client = session.client()?;
            seek_quorum(&client).await;
            let (_, until) = args.period(now, known_until(&client).await.min(now))?;
            client.begin_again();
            let scope = args.scope.resolved(&mut client).await?;
            (Source::Group(Box::new(client)), until, scope)
        }
    };
    let teams = match &mut source {
        Source::Group(client) if args.by_team => scope::services_by_team(client).await?,
        _ => BTreeMap::new(),
    };
    let group = source.client().and_then(Client::sole_group);
    let begin = |follows| {
        let scope = scope::within(scope.clone(), group.as_deref(), follows);
        let (period, zone) = (period.clone(), args.time_zone.clone());
        Reporting::new(ReportRequest {
            period,
            zone,
            until,
            scope,
            split_at: args.split_at,
            teams: teams.clone(),
        })
        .map_err(refused)
    };
    let (mut reporting, mut others) = (begin(false)?, Vec::new());
    let mut warnings = source.read(&mut reporting).await?;
    if !reporting.moved().is_empty() {
        args.audit.as_deref().map_or(Ok(()), groups::check_rereadable)?;
        reporting = begin(true)?.following(reporting.moved().clone());
        warnings = source.read(&mut reporting).await?;
        others = groups::logs(&reporting, &args.group_audit, source.client()).await?;
    }
    if let Some(client) = source.client() {
        report_age(client).await;
        report_audit_problem(client).await;
    }
    let mut doubts = others.iter().filter_map(|other| other.reporting.doubt());
    warnings.extend(reporting.doubt().or(doubts.next()).map(|doubt| format!("warning: {doubt}")));
    let undeclared: Vec<String> = reporting.undeclared().iter().map(ToString::to_string).collect();
    let left_out =
        (!undeclared.is_empty()).then(|| humanize::first(&undeclared, scope::MOST_NAMED));
    if let Some(names) = &left_out {
        reporting.own_up_to(names);
    }
    let report = reporting.report_with(&others);
    warnings.extend(
        report.as_ref().is_ok_and(|one| one.has_gap).then(|| MISSING_GROUPS_WARNING.to_owned()),
    );
    warnings.iter().for_each(|warning| note(warning));
    let text = report.map_err(refused)?.written(form);
    if let Some(names) = left_out {
        note(&format!(
            "warning: omitted, because they were not in this group during the period: {names}; \
             {ELSEWHERE}"
        ));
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

/// Where the audit log of the report's own group is.
enum Source<'a> {
    File(&'a Path),
    Group(Box<Client>),
}

impl Source<'_> {
    fn client(&self) -> Option<&Client> {
        match self {
            Self::File(_) => None,
            Self::Group(client) => Some(client.as_ref()),
        }
    }

    /// Gives the whole log to a report, and returns warnings.
    async fn read(&mut self, reporting: &mut Reporting) -> Result<Vec<String>, Failure> {
        let (mut moved, mut last) = (moves::MovedZones::default(), Timestamp::default());
        let take = |record: &Record| {
            last = record.content.at;
            moved.see(&record.content.event);
            reporting.record(record).map_err(refused)
        };
        match self {
            Self::File(path) => records::from_file(path, take)?,
            Self::Group(client) => {
                records::from_member(client, pb::AuditFilter::default(), take).await?
            }
        }
        reporting.end().map_err(refused)?;
        let early =
            verify::ends_early(None, last, reporting.until()).filter(|_| self.client().is_none());
        Ok(early.into_iter().chain(moved.warnings()).collect())
    }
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
                Err(Failure::usage("reports are not available as yaml").next("use -o json"))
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
    durable::write_new(path, text.as_bytes(), 0o644)
        .map_err(|error| super::unwritable(path, &error))
}

fn read(path: &Path) -> Result<String, Failure> {
    text_input::read(path).map_err(|error| {
        Failure::error(format!("cannot read {}: {error}", path.display())).next("check the path")
    })
}

/// Returns the failure for a reason why there is no report.
pub(crate) fn refused(error: ReportError) -> Failure {
    let (exit, next) = match &error {
        ReportError::Period(_) => (Exit::Usage, "correct --period, --time-zone or --until"),
        ReportError::Terms(_) => {
            (Exit::Usage, "see the SLO's definition with: holdfast slo show NAME")
        }
        ReportError::Gap { .. } | ReportError::Changed(_) => (
            Exit::Error,
            "check the log with `holdfast audit verify`; a file must be exported without a filter",
        ),
        ReportError::Pruned { .. } => (
            Exit::Error,
            "choose a later period, or an export from before the pruning: --audit FILE",
        ),
        ReportError::SameLog(_) => (
            Exit::Usage,
            "check each GROUP of --group-audit; --audit takes the log of the group in the report's title: holdfast audit export --in GROUP",
        ),
        ReportError::NoRecords(_) => (Exit::Error, "choose a later period: --period this-month"),
        ReportError::NoServices(_) => (Exit::Error, ELSEWHERE),
        ReportError::TooMany { .. } => (Exit::Error, "choose a shorter period or fewer services"),
        ReportError::NoRecipe => {
            (Exit::Error, "specify a complete file written by `holdfast report`")
        }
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

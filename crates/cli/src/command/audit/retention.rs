//! `holdfast audit retention …` and `audit stream …`: how long records are kept, and who waits for them.

use std::time::Duration;

use holdfast_ops::resource::Period;
use holdfast_state::audit::retention::{KeepRule, Retention, RetentionClass};
use holdfast_types::ResourceName;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use super::archived;
use crate::client::{Client, rpc};
use crate::events::retention::{class, kept_for};
use crate::failure::Failure;
use crate::humanize;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, json};
use crate::session::{Outcome, Session};

const READ_POLICY_ACTION: &str = "read the retention policy";
/// Seconds of a year. It has the leap day, so that no year of the calendar is longer.
const YEAR: u64 = 366 * 86_400;

/// Commands of `audit retention`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show the retention period of each record class, and what was pruned.
    Show(StaleArgs),
    /// Set the retention period of record classes; older records are permanently pruned.
    Set(SetArgs),
    /// Verify a file of archived records against its pruning record.
    VerifyArchive(archived::Args),
}

/// Commands of `audit stream`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum StreamArgs {
    /// Show the progress of each SIEM stream.
    List(StaleArgs),
    /// Forget the cursor of a stream, so that pruning no longer waits for it.
    Forget(ForgetArgs),
    /// Resend the records of a stream, to fill a gap in the SIEM.
    Rewind(RewindArgs),
}

/// Arguments of `audit retention set`.
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    /// A class and its retention period, such as probe=90d, audit=7y or alert=forever.
    #[arg(value_parser = rule, value_name = "CLASS=TIME", required_unless_present = "archive")]
    rules: Vec<KeepRule>,
    /// Whether records may only be pruned after they were archived.
    #[arg(long, value_parser = ["required", "optional"], value_name = "NEED")]
    archive: Option<String>,
    /// Allow a retention period below 30 days.
    #[arg(long)]
    below_floor: bool,
    /// Count the records that would be pruned, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Reason for the change, for the audit log.
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    reason: Option<String>,
}

/// Arguments of `audit stream forget`.
#[derive(Debug, clap::Args)]
pub(crate) struct ForgetArgs {
    /// Name of the stream.
    name: ResourceName,
    /// Reason for forgetting it, for the audit log.
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

/// Arguments of `audit stream rewind`.
#[derive(Debug, clap::Args)]
pub(crate) struct RewindArgs {
    /// Name of the stream.
    name: ResourceName,
    /// Sequence number of the first record to resend.
    #[arg(long, value_name = "SEQUENCE")]
    from: u64,
    /// Reason for rewinding it, for the audit log.
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

fn rule(text: &str) -> Result<KeepRule, String> {
    let (class, time) = text.split_once('=').ok_or("write it like probe=90d")?;
    let class: RetentionClass = class.parse()?;
    let years = time.strip_suffix('y').and_then(|years| years.parse::<u16>().ok());
    let keep = match (time, years) {
        ("forever", _) => None,
        (_, Some(years)) => Some(Duration::from_secs(u64::from(years) * YEAR)),
        (_, None) => {
            let wrong = |_| format!("{time:?} is not a duration; write it like 90d, 7y or forever");
            Some(time.parse::<Period>().map_err(wrong)?.0)
        }
    };
    Ok(KeepRule { class, keep })
}

/// Reads the rules, the holds and the streams.
pub(super) async fn fetch(
    client: &Client,
    stale: bool,
) -> Result<pb::GetRetentionResponse, Failure> {
    let message = pb::GetRetentionRequest::default();
    rpc!(read(client, READ_POLICY_ACTION, stale), retention.get_retention(message)).await
}

/// Reads what the asked agent knows of them without a word; nothing if it does not say.
pub(crate) async fn glance(client: &Client) -> pb::GetRetentionResponse {
    let message = pb::GetRetentionRequest::default();
    let answer = rpc!(
        read_without_stale_warning(client, READ_POLICY_ACTION, true),
        retention.get_retention(message)
    );
    answer.await.unwrap_or_default().0
}

/// Runs a command about retention.
pub(super) async fn run(args: Args, session: &Session) -> Outcome {
    let page = match args {
        Args::Show(args) => rules_page(&fetch(&session.client()?, args.stale).await?),
        Args::Set(args) => set(args, session).await?,
        Args::VerifyArchive(args) => archived::verify(&args, session).await?,
    };
    session.finish(&page)
}

/// Runs a command about streams.
pub(super) async fn run_for_streams(args: StreamArgs, session: &Session) -> Outcome {
    let page = match args {
        StreamArgs::List(args) => streams_page(&fetch(&session.client()?, args.stale).await?),
        StreamArgs::Forget(args) => forget(args, session).await?,
        StreamArgs::Rewind(args) => rewind(args, session).await?,
    };
    session.finish(&page)
}

fn rules_page(answer: &pb::GetRetentionResponse) -> Page {
    let kept = answer.retention.clone().unwrap_or_default();
    let mut table = Table::new(["CLASS", "KEPT", "PRUNED", "PRUNED UP TO"]);
    for number in RetentionClass::ALL.map(|one| one.to_proto()) {
        let rule = kept.rules.iter().find(|rule| rule.class == number).copied();
        let pruned = kept.pruned.iter().find(|pruned| pruned.class == number);
        table.row([
            Cell::new(class(number)),
            Cell::new(kept_for(&rule.unwrap_or_default())),
            Cell::new(pruned.map_or(0, |pruned| pruned.records)),
            Cell::new(
                pruned.map_or_else(|| "-".into(), |pruned| humanize::moment(pruned.through_ms)),
            ),
        ]);
    }
    let archive = if kept.needs_archive { "required" } else { "optional" };
    let text = format!("archive: {archive}\nlegal holds: {}", kept.holds.len());
    let problem =
        (!kept.problem.is_empty()).then(|| format!("nothing is pruned: {}", kept.problem));
    Page::new(json::of(answer)).table(table).text(text).warnings(problem)
}

fn streams_page(answer: &pb::GetRetentionResponse) -> Page {
    let streams = answer.retention.iter().flat_map(|kept| &kept.streams);
    let mut table = Table::new(["STREAM", "SENT", "WAITING", "OLDEST", "PROBLEM"]);
    for (cursor, lag) in streams.zip(&answer.lags) {
        table.row([
            Cell::new(&cursor.name),
            Cell::new(cursor.sent),
            Cell::new(lag.records),
            Cell::new(if lag.records == 0 { "-".into() } else { humanize::duration(lag.age_ms) }),
            Cell::new(humanize::dash(&cursor.problem)),
        ]);
    }
    match table.is_empty() {
        true => Page::line(json::of(answer), "no streams").rows(table),
        false => Page::new(json::of(answer)).table(table),
    }
}

async fn set(args: SetArgs, session: &Session) -> Result<Page, Failure> {
    let classes: Vec<RetentionClass> = args.rules.iter().map(|rule| rule.class).collect();
    if let Some(twice) =
        classes.iter().find(|one| classes.iter().filter(|it| it == one).count() > 1)
    {
        return Err(Failure::usage(format!("class {twice} is given two retention periods"))
            .next("specify only one"));
    }
    let rules: Vec<pb::KeepRule> = args.rules.iter().map(|rule| rule.to_proto()).collect();
    let is_short =
        args.rules.iter().any(|rule| rule.keep.is_some_and(|keep| keep < Retention::FLOOR));
    if args.dry_run {
        let floor =
            format!("a retention period below {} requires --below-floor", Period(Retention::FLOOR));
        let page = preview(&session.client()?, rules).await?;
        return Ok(page.warnings((is_short && !args.below_floor).then_some(floor)));
    }
    if args.rules.iter().any(|rule| rule.keep.is_some()) {
        session.confirm("permanently prune older audit records")?;
    }
    let client = session.client()?;
    let needs_archive = args.archive.map(|need| need == "required");
    let message = pb::SetRetentionRequest {
        request_id: client.request_id(),
        keep: Some(pb::KeepRules { rules, needs_archive, below_floor: args.below_floor }),
        reason: args.reason.unwrap_or_default(),
        ..Default::default()
    };
    let answer =
        rpc!(client.settle("set the retention policy"), retention.set_retention(message)).await?;
    let text = if answer.changed { "retention set" } else { "retention unchanged" };
    Ok(Page::line(json::of(&answer), text))
}

async fn preview(client: &Client, rules: Vec<pb::KeepRule>) -> Result<Page, Failure> {
    let message = pb::PreviewRetentionRequest { rules, ..Default::default() };
    let what = "count the records to prune";
    let answer = rpc!(client.call(what), retention.preview_retention(message)).await?;
    let mut table =
        Table::new(["CLASS", "KEPT", "TO PRUNE", "HELD", "UNSENT", "IN EFFECT=standing"]);
    for due in &answer.classes {
        let rule = due.rule.unwrap_or_default();
        let counts = [due.pruned, due.held, due.unsent, due.standing].map(Cell::new);
        table.row(
            [Cell::new(class(rule.class)), Cell::new(kept_for(&rule))].into_iter().chain(counts),
        );
    }
    Ok(Page::new(json::of(&answer)).table(table).text("dry run: nothing was changed"))
}

async fn forget(
    ForgetArgs { name, reason }: ForgetArgs,
    session: &Session,
) -> Result<Page, Failure> {
    let what = format!("delete the saved position of audit stream {name}");
    session.confirm(&what)?;
    let client = session.client()?;
    let message = pb::ForgetStreamRequest {
        request_id: client.request_id(),
        name: name.to_string(),
        reason,
        ..Default::default()
    };
    let answer = rpc!(client.settle(what), retention.forget_stream(message));
    let text = format!(
        "the position of audit stream {name} was deleted; if the stream is still configured, all \
         records are sent again"
    );
    Ok(Page::line(json::of(&answer.await?), text))
}

async fn rewind(
    RewindArgs { name, from, reason }: RewindArgs,
    session: &Session,
) -> Result<Page, Failure> {
    let what = format!("rewind audit stream {name} to record {from}");
    session.confirm(&what)?;
    let client = session.client()?;
    let message = pb::RewindStreamRequest {
        request_id: client.request_id(),
        name: name.to_string(),
        from_sequence: from,
        reason,
        ..Default::default()
    };
    let answer = rpc!(client.settle(what), retention.rewind_stream(message)).await?;
    let text = format!("audit stream {name} continues at record {from}");
    Ok(Page::line(json::of(&answer), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_has_a_class_and_a_time_and_no_year_is_too_short() {
        let days = |text| rule(text).map(|rule| rule.keep.map(|keep| keep.as_secs() / 86_400));
        assert_eq!(days("probe=90d"), Ok(Some(90)));
        assert_eq!(days("audit=7y"), Ok(Some(2562)));
        assert_eq!(days("alert=forever"), Ok(None));
        for (text, why) in [
            ("probe", "like probe=90d"),
            ("probes=1d", "not a retention class"),
            ("audit=7", "not a duration"),
        ] {
            assert!(days(text).expect_err(text).contains(why), "{text}");
        }
    }
}

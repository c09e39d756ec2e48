//! `holdfast freeze …`: planned times in which declared changes are refused, and who waives them.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use holdfast_ops::resource::{
    Freeze, Resource, ResourceKey, ResourceKind, ResourceSpec, Risk, Verb, Waiver,
};
use holdfast_types::time::Moment;
use holdfast_types::{ResourceName, Timestamp};
use serde_json::json;

use super::time_windows::{self, Times};
use crate::clock;
use crate::command::access;
use crate::command::monitoring::label_values::{doubts, read};
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, shown};
use crate::session::{Outcome, Session};

/// Commands of `freeze`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Schedule a change freeze, and show what it covers.
    Add(AddArgs),
    /// List all freezes and their next occurrences.
    List(StaleArgs),
    /// End the active freeze; a one-off freeze is deleted.
    End(NameArgs),
    /// Approve other users' changes during a freeze.
    Waive(WaiveArgs),
}

/// Arguments of `freeze add`.
#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// Name of the new freeze.
    name: ResourceName,
    /// Matcher for the frozen services and zones, such as namespace=shop; repeatable.
    #[arg(long = "match", value_name = "MATCHER", value_parser = time_windows::matcher)]
    matchers: Vec<String>,
    /// Lowest risk level to block: low (something new), medium (a change) or high (a deletion).
    #[arg(long, value_enum, default_value_t = LeastRisk::Low)]
    risk: LeastRisk,
    /// Also block planned failovers, drains and plan runs, unless their source is down.
    #[arg(long)]
    traffic: bool,
    #[command(flatten)]
    times: Times,
    /// Reason for the freeze.
    #[arg(
        long,
        alias = "comment",
        value_parser = NonEmptyStringValueParser::new(),
        value_name = "TEXT"
    )]
    reason: String,
    /// Users who can waive the freeze.
    #[arg(long, value_parser = NonEmptyStringValueParser::new(), value_name = "TEXT")]
    ask: String,
    /// Only show when the freeze takes place, and what it covers.
    #[arg(long)]
    dry_run: bool,
}

/// The least risk of refused changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LeastRisk {
    /// Block every change.
    Low,
    /// Allow new services and zones.
    Medium,
    /// Block only deletions.
    High,
}

impl From<LeastRisk> for Risk {
    fn from(risk: LeastRisk) -> Self {
        match risk {
            LeastRisk::Low => Self::Low,
            LeastRisk::Medium => Self::Medium,
            LeastRisk::High => Self::High,
        }
    }
}

/// Arguments of `freeze end`.
#[derive(Debug, clap::Args)]
pub(crate) struct NameArgs {
    /// Name of the freeze.
    name: ResourceName,
}

/// Arguments of `freeze waive`.
#[derive(Debug, clap::Args)]
pub(crate) struct WaiveArgs {
    /// Name of the freeze.
    name: ResourceName,
    /// Name of the person who approves the exception [default: you].
    #[arg(long, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME")]
    approved_by: Option<String>,
    /// Duration of the exception, such as 2h.
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Matcher for what may change, such as service=shop; repeatable. Everything if omitted.
    #[arg(long = "match", value_name = "MATCHER", value_parser = time_windows::matcher)]
    matchers: Vec<String>,
}

fn key(name: ResourceName) -> ResourceKey {
    ResourceKey { kind: ResourceKind::Freeze, name }
}

/// Runs a command about freezes.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Add(args) => {
            let (dry_run, resource) = (args.dry_run, declared(args, clock::now()));
            time_windows::add(&resource, dry_run, session).await
        }
        Args::List(args) => {
            time_windows::list(ResourceKind::Freeze, args.stale, session, page).await
        }
        Args::End(args) => time_windows::end(&key(args.name), session).await,
        Args::Waive(args) => waive(args, session).await,
    }
}

fn declared(args: AddArgs, now: Timestamp) -> Resource {
    let spec = ResourceSpec::Freeze(Freeze {
        matchers: args.matchers.into(),
        risk: args.risk.into(),
        traffic: args.traffic,
        reason: args.reason,
        ask: args.ask,
        start: args.times.start(now),
        duration: args.times.duration(),
        repeat: args.times.repeat(),
        except: Vec::new(),
        waivers: Vec::new(),
    });
    Resource { name: args.name, spec }
}

fn page(freezes: &[(Resource, u64)], now: Timestamp) -> Page {
    let mut table =
        Table::new(["NAME", "STATE", "RISK", "COVERS", "REASON", "ASK", "WAIVERS"]).wide(["WHEN"]);
    let mut entries = Vec::new();
    for (resource, revision) in freezes {
        let ResourceSpec::Freeze(freeze) = &resource.spec else { continue };
        let (standing, when) = time_windows::told(resource, now);
        let in_force = freeze.waivers.iter().filter(|waiver| waiver.until.0 > now);
        let waivers = in_force.map(|one| {
            format!("{} until {} for {}", one.approved_by, one.until.0, scope(&one.matchers))
        });
        let traffic = if freeze.traffic { ", traffic" } else { "" };
        table.row([
            resource.name.as_str().into(),
            Cell::new(time_windows::state(resource, now)).with_csv_value(&standing),
            format!("{}{traffic}", freeze.risk.label()).into(),
            time_windows::listed(&freeze.matchers).into(),
            freeze.reason.as_str().into(),
            freeze.ask.as_str().into(),
            time_windows::listed(&waivers.collect::<Vec<_>>()).into(),
            when.as_str().into(),
        ]);
        entries.push(time_windows::data(resource, *revision, &standing));
    }
    let nothing = "no freeze is scheduled; `holdfast freeze add` schedules one";
    time_windows::page(ResourceKind::Freeze, table, entries, nothing)
}

/// What a waiver covers, in a few words.
fn scope(matchers: &[String]) -> String {
    match matchers {
        [] => "all services and zones".to_owned(),
        matchers => matchers.join(" and "),
    }
}

/// Adds an exception in the caller's name to a freeze, and drops those that are over.
async fn waive(args: WaiveArgs, session: &Session) -> Outcome {
    let (key, now) = (key(args.name), clock::now());
    let until = now + args.lasting;
    let client = session.client()?;
    let entry = super::stored(&client, &key, false).await?;
    let mut resource = super::resource(&entry)?;
    let ResourceSpec::Freeze(freeze) = &mut resource.spec else {
        return Err(Failure::error(format!("{key} is not a freeze")));
    };
    let right = access::to(&client, Verb::Approve, format!("freeze/{}", key.name)).await?;
    let approved_by = args.approved_by.unwrap_or(right.name);
    let text = format!(
        "{key} is waived for {} until {until}, for everyone except {approved_by}",
        scope(&args.matchers)
    );
    let doubts = doubts(&client, &read(&args.matchers)).await;
    let mut data = json!({
        "name": key.name.as_str(),
        "until_ms": until.0,
        "matchers": args.matchers,
    });
    let waiver = Waiver { approved_by, until: Moment(until), matchers: args.matchers.into() };
    freeze.waivers.retain(|waiver| waiver.until.0 > now);
    freeze.waivers.push(waiver);
    let declared = time_windows::declare(&client, &resource, entry.revision, client.request_id());
    data["index"] = declared.await?.index.into();
    session.finish(&Page::line(data, shown(&text)).warnings(doubts))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::manifest::sample;
    use crate::output::Format;

    #[test]
    fn a_list_names_the_waivers_in_force() {
        let waiver = |by: &str, until: &str, matchers: Value| json!({ "approved_by": by, "until": until, "matchers": matchers });
        let spec = json!({
            "risk": "high",
            "reason": "christmas",
            "ask": "releases",
            "start": "2027-12-15T00:00 UTC",
            "duration": "14d",
            "waivers": [
                waiver("ann", "2027-12-16T12:00:00Z", json!([])),
                waiver("ben", "2027-12-17T12:00:00Z", json!([])),
                waiver("cat", "2027-12-17T12:00:00Z", json!(["service=cart", "tier=1"])),
            ],
        });
        let entry = sample::entry(ResourceKind::Freeze, "peak", spec);
        let freeze = (super::super::resource(&entry).expect("readable"), 7);
        let now = "2027-12-16T12:00:00Z".parse().expect("a moment");
        let text = page(&[freeze], now).render(Format::Csv, false).expect("printable");
        let row = text.lines().nth(1).expect("one freeze");
        let expected = "peak,\"now, until 2027-12-29T00:00:00.000Z\",high,-,christmas,releases,\
            \"ben until 2027-12-17T12:00:00.000Z for all services and zones, \
            cat until 2027-12-17T12:00:00.000Z for service=cart and tier=1\"";
        assert!(row.starts_with(expected), "{row}");
    }
}

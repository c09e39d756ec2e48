//! `holdfast maintenance …`: planned times in which alerts, returns or clients are held back.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use holdfast_calendar::{maintenance_feed, window_of};
use holdfast_ops::resource::{
    Announcement, Effect, Maintenance, Resource, ResourceKey, ResourceKind, ResourceSpec,
};
use holdfast_types::{ResourceName, Timestamp};
use holdfast_wire::pb::v1 as pb;

use super::time_windows::{self, Times};
use crate::client::{Client, rpc};
use crate::clock;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table, shown};
use crate::session::{Outcome, Session};

/// Time from now in which `show` looks for the next times.
const AHEAD: Duration = Duration::from_secs(366 * 86_400);
/// Next times that `show` names.
const NEXT_TIMES: usize = 5;

/// Commands of `maintenance`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Schedule a maintenance window, and show what it covers.
    Add(AddArgs),
    /// List all maintenance windows and their next occurrences.
    List(StaleArgs),
    /// Show one maintenance window with its next occurrences.
    Show(NameArgs),
    /// End the active window; a one-off window is deleted.
    End(NameArgs),
    /// Print all windows as an iCalendar (.ics) file.
    Calendar,
}

/// Arguments of `maintenance add`.
#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// Name of the new window.
    name: ResourceName,
    /// Matcher for what the window covers, such as service=shop, region=eu or env=prod; all must match.
    #[arg(long = "match", short_alias = 'l', aliases = ["label", "selector"], value_name = "MATCHER", value_parser = time_windows::matcher)]
    matchers: Vec<String>,
    /// Effect: mute, hold_failback, exclude_from_objectives, drain or pause; repeatable [default: mute].
    #[arg(long = "effect", value_delimiter = ',', value_name = "EFFECT")]
    effects: Vec<Effect>,
    #[command(flatten)]
    times: Times,
    /// Reason for the window.
    #[arg(
        long,
        alias = "comment",
        default_value = "planned maintenance",
        value_parser = NonEmptyStringValueParser::new(),
        value_name = "TEXT"
    )]
    reason: String,
    /// Title under which status pages announce the window.
    #[arg(long, value_parser = NonEmptyStringValueParser::new(), value_name = "TEXT")]
    public_title: Option<String>,
    /// Text that status pages show below the title.
    #[arg(long, requires = "public_title", value_name = "TEXT")]
    public_text: Option<String>,
    /// Show the schedule and what the window matches, and create nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Arguments of commands about one window.
#[derive(Debug, clap::Args)]
pub(crate) struct NameArgs {
    /// Name of the window.
    name: ResourceName,
}

impl NameArgs {
    fn key(self) -> ResourceKey {
        ResourceKey { kind: ResourceKind::Maintenance, name: self.name }
    }
}

/// Runs a command about maintenance windows.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Add(args) => {
            let dry_run = args.dry_run;
            let resource = declared(args, clock::now());
            time_windows::add(&resource, dry_run, session).await
        }
        Args::List(args) => {
            time_windows::list(ResourceKind::Maintenance, args.stale, session, page).await
        }
        Args::Show(args) => show(&args.key(), session).await,
        Args::End(args) => time_windows::end(&args.key(), session).await,
        Args::Calendar => calendar(session).await,
    }
}

fn declared(args: AddArgs, now: Timestamp) -> Resource {
    let text = args.public_text.unwrap_or_default();
    let public = args.public_title.map(|title| Announcement { title, text });
    let mut effects = args.effects;
    // Muting moves no traffic. A window without matchers is a quiet time, which has no effects.
    if effects.is_empty() && !args.matchers.is_empty() {
        effects.push(Effect::Mute);
    }
    let spec = ResourceSpec::Maintenance(Maintenance {
        matchers: args.matchers.into(),
        effects,
        reason: args.reason,
        start: args.times.start(now),
        duration: args.times.duration(),
        repeat: args.times.repeat(),
        except: Vec::new(),
        public,
    });
    Resource { name: args.name, spec }
}

fn page(windows: &[(Resource, u64)], now: Timestamp) -> Page {
    let mut table = Table::new(["NAME", "STATE", "EFFECTS", "COVERS", "REASON"]).wide(["WHEN"]);
    let mut entries = Vec::new();
    for (resource, revision) in windows {
        let ResourceSpec::Maintenance(window) = &resource.spec else { continue };
        let (standing, when) = time_windows::told(resource, now);
        let effects: Vec<String> =
            window.effects.iter().map(|effect| effect.label().to_owned()).collect();
        table.row([
            resource.name.as_str().into(),
            Cell::new(time_windows::state(resource, now)).with_csv_value(&standing),
            time_windows::listed(&effects).into(),
            time_windows::listed(&window.matchers).into(),
            window.reason.as_str().into(),
            when.as_str().into(),
        ]);
        entries.push(time_windows::data(resource, *revision, &standing));
    }
    let nothing = "no maintenance is scheduled; `holdfast maintenance add` schedules a window";
    time_windows::page(ResourceKind::Maintenance, table, entries, nothing)
}

/// Shows one window with its next times.
async fn show(key: &ResourceKey, session: &Session) -> Outcome {
    let entry = super::stored(&session.client()?, key, false).await?;
    let (resource, now) = (super::resource(&entry)?, clock::now());
    let list = [(resource.clone(), entry.revision)];
    let (standing, when) = time_windows::told(&resource, now);
    let mut lines = vec![when];
    if let Some(Ok(window)) = window_of(&resource.spec) {
        let times = window.intervals(now, now + AHEAD);
        let times = times.iter().take(NEXT_TIMES);
        lines.extend(times.map(|one| format!("{} to {}", one.from, one.until)));
    }
    let lines: Vec<_> = lines.iter().map(|line| shown(line)).collect();
    let shown = match session.out.format.is_text() {
        true => page(&list, now).text(lines.join("\n")),
        false => Page::new(time_windows::data(&resource, entry.revision, &standing)),
    };
    session.finish(&shown)
}

/// Prints the calendar feed, whatever the form of the output is.
async fn calendar(session: &Session) -> Outcome {
    let mut client = session.client()?;
    let windows = time_windows::all(&mut client, ResourceKind::Maintenance, false).await?;
    client.renew();
    let cluster = cluster(&client).await?;
    let declared = windows.iter().map(|(one, revision)| (&one.name, &one.spec, *revision));
    session.out.raw(&maintenance_feed(&cluster, declared, clock::now()))?;
    Ok(Exit::Success)
}

/// Returns the name of the cluster, by which calendars tell its windows from others.
async fn cluster(client: &Client) -> Result<String, Failure> {
    let message = pb::GetStatusRequest::default();
    let answer = rpc!(read(client, "show the status", false), status.get_status(message));
    Ok(answer.await?.cluster)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::manifest::sample;
    use crate::output::Format;

    fn racks() -> Vec<(Resource, u64)> {
        let spec = json!({
            "matchers": ["pool=\"eu\""],
            "effects": ["mute", "drain"],
            "reason": "new racks",
            "start": "2027-01-03T02:30 Europe/Paris",
            "duration": "2h",
            "repeat": "FREQ=WEEKLY;COUNT=2",
        });
        let entry = sample::entry(ResourceKind::Maintenance, "racks", spec);
        vec![(super::super::resource(&entry).expect("readable"), 7)]
    }

    #[test]
    fn a_list_says_what_is_next_and_what_it_covers() {
        let now = "2027-01-01T00:00:00Z".parse().expect("a moment");
        let text = page(&racks(), now).render(Format::Csv, false).expect("printable");
        let row = text.lines().nth(1).expect("one window");
        let expected = r#"racks,from 2027-01-03T01:30:00.000Z,"mute, drain","pool=""eu""","#;
        assert!(row.starts_with(expected), "{row}");
    }
}

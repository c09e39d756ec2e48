//! `holdfast silence …`: mutes alerts for some time, and shows before which ones.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use holdfast_calendar::Window;
use holdfast_ops::resource::{Period, Resource, ResourceKey, ResourceKind, ResourceSpec, Silence};
use holdfast_types::time::Moment;
use holdfast_types::{ResourceName, Timestamp};
use serde_json::json;

use crate::clock;
use crate::command::resources::time_windows;
use crate::humanize::parse_duration;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table};
use crate::session::{Outcome, Session};

/// Commands of `silence`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Silence alerts, and show which ones match.
    Add(AddArgs),
    /// List all silences with their start and expiry times.
    List(StaleArgs),
    /// End a silence; notifications resume for alerts that are still firing.
    End(EndArgs),
}

/// Arguments of `silence add`.
#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// Name of the new silence.
    name: ResourceName,
    /// Matcher for the alerts to silence, such as service=shop (repeatable).
    #[arg(long = "match", required = true, value_name = "MATCHER", value_parser = time_windows::matcher)]
    matchers: Vec<String>,
    /// Start time, such as "2027-03-28T02:30 Europe/Paris" [default: now].
    #[arg(long, value_parser = moment, value_name = "TIME")]
    start: Option<Timestamp>,
    /// Duration of the silence, at most 7d.
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Comment for other responders, such as the reason.
    #[arg(
        long,
        alias = "reason",
        value_parser = NonEmptyStringValueParser::new(),
        value_name = "TEXT"
    )]
    comment: String,
    /// Only show which alerts the silence would match.
    #[arg(long)]
    dry_run: bool,
}

/// Arguments of `silence end`.
#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    /// Name of the silence.
    name: ResourceName,
}

/// Runs a command about silences.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let kind = ResourceKind::Silence;
    match args {
        Args::Add(args) => add(args, session).await,
        Args::List(args) => time_windows::list(kind, args.stale, session, page).await,
        Args::End(args) => time_windows::end(&ResourceKey { kind, name: args.name }, session).await,
    }
}

async fn add(args: AddArgs, session: &Session) -> Outcome {
    let now = clock::now();
    let silence = Silence {
        matchers: args.matchers.into(),
        comment: args.comment,
        until: Moment(args.start.unwrap_or(now) + args.lasting),
        from: args.start.map(Moment),
    };
    let when = Period(args.lasting).to_string();
    let standing = standing(&silence, now);
    let resource = Resource { name: args.name, spec: ResourceSpec::Silence(silence) };
    let valid = resource.validate().and_then(|()| resource.spec.validate_at(now));
    valid.map_err(|error| time_windows::refused(&resource, error))?;
    time_windows::create(&resource, when, standing, args.dry_run, session).await
}

/// Reads a start, as maintenance windows or manifests have it. Errors: what is wrong with it.
fn moment(text: &str) -> Result<Timestamp, String> {
    if let Ok(moment) = text.parse() {
        return Ok(moment);
    }
    let window = Window::new(text, Duration::from_secs(1), None, &[]);
    let window = window.and_then(|window| window.validate().map(|()| window));
    let first = window.map_err(|error| error.problem)?.next_after(Timestamp(0));
    first.map(|first| first.from).ok_or_else(|| format!("{text:?} never occurs"))
}

/// From when and until when a silence mutes alerts.
fn standing(silence: &Silence, now: Timestamp) -> String {
    let until = silence.until.0;
    match silence.from.filter(|from| from.0 > now) {
        Some(from) => format!("from {}, until {until}", from.0),
        None => format!("now, until {until}"),
    }
}

fn page(silences: &[(Resource, u64)], now: Timestamp) -> Page {
    let mut table = Table::new(["NAME", "STATE", "COVERS", "COMMENT"]);
    let mut entries = Vec::new();
    for (resource, revision) in silences {
        let ResourceSpec::Silence(silence) = &resource.spec else { continue };
        let standing = standing(silence, now);
        table.row([
            resource.name.as_str().into(),
            Cell::new(time_windows::state(resource, now)).with_csv_value(&standing),
            time_windows::listed(&silence.matchers).into(),
            silence.comment.as_str().into(),
        ]);
        entries.push(time_windows::data(resource, *revision, &standing));
    }
    let page = Page::new(json!({ "kind": ResourceKind::Silence.label(), "entries": entries }));
    page.table_or_placeholder(table, "nothing is silenced; `holdfast silence add` mutes alerts")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample;
    use crate::output::Format;

    #[test]
    fn a_list_says_what_is_muted_from_when_until_when() {
        let spec = json!({
            "matchers": ["region=\"eu\""],
            "comment": "a new switch",
            "from": "2027-01-05T12:00:00Z",
            "until": "2027-01-05T18:00:00Z",
        });
        let entry = sample::entry(ResourceKind::Silence, "switch", spec);
        let silence = [(crate::command::resources::resource(&entry).expect("readable"), 7)];
        for (now, state, begins) in [
            ("2027-01-05T11:59:59Z", "scheduled from 12:00 UTC", "from 2027-01-05T12:00:00.000Z"),
            ("2027-01-05T12:00:00Z", "active", "now"),
        ] {
            let page = page(&silence, now.parse().expect("a moment"));
            let text = page.render(Format::Csv, false).expect("printable");
            let table = page.render(Format::Table, false).expect("printable");
            assert!(table.contains(&format!("{state} until 18:00 UTC")), "{table}");
            let times = format!("\"{begins}, until 2027-01-05T18:00:00.000Z\"");
            let expected = format!("switch,{times},\"region=\"\"eu\"\"\",a new switch");
            assert_eq!(text.lines().nth(1), Some(expected.as_str()));
        }
    }

    #[test]
    fn a_start_has_a_time_zone_or_is_a_moment() {
        let expected = "2027-03-28T12:30:00Z".parse().expect("a moment");
        for text in ["2027-03-28T14:30 Europe/Paris", "2027-03-28T12:30:00Z"] {
            assert_eq!(moment(text), Ok(expected), "{text}");
        }
        for wrong in ["2027-03-28T14:30", "tomorrow", ""] {
            assert!(moment(wrong).is_err(), "{wrong}");
        }
    }
}

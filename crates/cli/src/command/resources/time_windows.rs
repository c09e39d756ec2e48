//! What `maintenance`, `freeze` and `silence` have in common: a preview, times, and an end.

mod preview;

use std::fmt::Display;
use std::time::Duration;

use holdfast_calendar::{Window, check_declared, window_of};
pub(crate) use holdfast_client::reads::list_resources_without_inherited as all;
use holdfast_ops::resource::{
    Effect, Period, Resource, ResourceKey, ResourceKind, ResourceSpec, Timetable,
};
use holdfast_present::notices::{
    describe_active_or_scheduled_period, describe_window_state, standing,
};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::spec_to_json;
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use self::preview::covered;
use crate::client::{Client, rpc};
use crate::clock;
use crate::command::monitoring::label_values::{doubts, matchers_of};
use crate::command::resources as declared;
use crate::failure::Failure;
use crate::humanize::{self, parse_duration};
use crate::output::{Page, Table, shown};
use crate::session::{Outcome, Session};

/// Options that say when something takes place.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Times {
    /// First start time, such as "2027-03-28T02:30 Europe/Paris"; now if omitted.
    #[arg(long, value_name = "TIME")]
    start: Option<String>,
    /// Duration, such as 2h.
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Recurrence rule, such as "FREQ=WEEKLY;BYDAY=SU".
    #[arg(long, value_name = "RRULE")]
    repeat: Option<String>,
}

impl Times {
    /// The start as manifests have it. Without one it is this second, in UTC.
    pub(crate) fn start(&self, now: Timestamp) -> String {
        let second = || now.to_string().split('.').next().unwrap_or_default().to_owned();
        self.start.clone().unwrap_or_else(|| format!("{} UTC", second()))
    }

    pub(crate) fn duration(&self) -> Period {
        Period(Duration::from_millis(millis(self.lasting)))
    }

    pub(crate) fn repeat(&self) -> Option<String> {
        self.repeat.clone()
    }
}

/// Checks a declaration before it is shown or sent. Errors: the field that is wrong.
pub(crate) fn checked(resource: &Resource, now: Timestamp) -> Result<Window, Failure> {
    let checked = resource.validate().and_then(|()| check_declared(&resource.spec, now));
    let window = checked.and_then(|()| window_of(&resource.spec).transpose());
    let window = window.map_err(|error| refused(resource, error))?;
    window.ok_or_else(|| refused(resource, "it has no scheduled time"))
}

/// The failure of a declaration that is not sent, because of this.
pub(crate) fn refused(resource: &Resource, why: impl Display) -> Failure {
    Failure::usage(format!("cannot create {}: {why}", resource.key()))
}

/// Creates a declaration with its preview, or only shows the preview.
pub(crate) async fn add(resource: &Resource, dry_run: bool, session: &Session) -> Outcome {
    let now = clock::now();
    let window = checked(resource, now)?;
    create(resource, window.to_string(), standing(&window, now), dry_run, session).await
}

/// As [`add`], of a valid declaration with these times and this standing.
pub(crate) async fn create(
    resource: &Resource,
    when: String,
    standing: String,
    dry_run: bool,
    session: &Session,
) -> Outcome {
    let mut client = session.client()?;
    let covered = covered(&client, &resource.spec).await?;
    if let Some(label) = covered.unknown_labels.first() {
        return Err(refused(resource, format!("no service has the label {label}"))
            .next("list the labels: holdfast get services -o wide"));
    }
    client.renew();
    let mut warnings = doubts(&client, &matchers_of(&resource.spec)).await;
    if warnings.is_empty() {
        warnings.extend(covered.warning());
    }
    warnings.extend_from_slice(&covered.gaps);
    client.renew();
    let key = resource.key();
    let mut data = json!({
        "kind": key.kind.label(),
        "name": key.name.as_str(),
        "when": when,
        "standing": standing,
        "covers": covered.data(),
    });
    let mut lines =
        vec![format!("state: {}", state(resource, clock::now())), format!("schedule: {when}")];
    lines.extend(describe_effects(&resource.spec));
    lines.push(covered.text());
    if dry_run {
        lines.push(format!("{key} would be added"));
    } else {
        let index = declare(&client, resource, 0, client.request_id()).await?.index;
        data["index"] = index.into();
        lines.push(format!("{key} added (index {index})"));
        lines.push(format!("undo: {}", undo(&key)));
    }
    let lines: Vec<_> = lines.iter().map(|line| shown(line)).collect();
    session.finish(&Page::new(data).warnings(warnings).text(lines.join("\n")))
}

/// What a maintenance window does.
fn describe_effects(spec: &ResourceSpec) -> Option<String> {
    let ResourceSpec::Maintenance(window) = spec else { return None };
    let labels: Vec<&str> = window.effects.iter().map(|effect| effect.label()).collect();
    let remark = match window.effects[..] {
        [] => {
            "none, unless an alert route names it under `quiet`; to mute a service, use --match service=NAME"
        }
        [Effect::Mute] => "; traffic does not move without --effect drain",
        _ => "",
    };
    Some(format!("effects: {}{remark}", labels.join(", ")))
}

/// The command that takes back a new declaration, whether it is under way or not.
fn undo(key: &ResourceKey) -> String {
    match key.kind {
        // It deletes a silence, whether that has begun or not.
        ResourceKind::Silence => format!("holdfast silence end {}", key.name),
        _ => format!("holdfast delete {key}"),
    }
}

/// Stores a declaration where it has this revision; 0 stands for a new one.
pub(crate) async fn declare(
    client: &Client,
    resource: &Resource,
    revision: u64,
    request_id: String,
) -> Result<pb::ApplyResourceResponse, Failure> {
    let message = pb::ApplyResourceRequest {
        request_id,
        resource: Some(resource.to_proto()),
        if_revision: Some(revision),
        ..Default::default()
    };
    let key = resource.key();
    let answer = rpc!(client.settle(format!("create {key}")), resources.apply_resource(message));
    let instead = |failure: Failure| match revision {
        0 if failure.reason() == Some("STALE_REVISION") => {
            failure.instead(format!("choose another name, or first holdfast delete {key}"))
        }
        _ => failure,
    };
    answer.await.map_err(instead)
}

/// Prints the declarations of a kind that region groups inherit.
pub(crate) async fn list(
    kind: ResourceKind,
    stale: bool,
    session: &Session,
    page_of: fn(&[(Resource, u64)], Timestamp) -> Page,
) -> Outcome {
    let mut client = session.client()?;
    let found = all(&mut client, kind, stale).await?;
    let page = match found.is_empty() && client.is_beside_global() {
        true => Page::new(json!({ "kind": kind.label(), "entries": [] }))
            .text("none of its own; it inherits those of the global group"),
        false => page_of(&found, clock::now()),
    };
    session.finish(&page)
}

/// A declaration for programs.
pub(crate) fn data(resource: &Resource, revision: u64, standing: &str) -> Value {
    json!({
        "name": resource.name.as_str(),
        "revision": revision,
        "standing": standing,
        "spec": spec_to_json(&resource.spec),
    })
}

/// A page with a table of declarations; with other words if there are none.
pub(crate) fn page(kind: ResourceKind, table: Table, entries: Vec<Value>, nothing: &str) -> Page {
    let page = Page::new(json!({ "kind": kind.label(), "entries": entries }));
    page.table_or_placeholder(table, nothing)
}

/// Describes whether a window, freeze or silence is active or scheduled.
pub(crate) fn state(resource: &Resource, now: Timestamp) -> String {
    if let ResourceSpec::Silence(silence) = &resource.spec {
        return describe_active_or_scheduled_period(
            silence.from.map(|from| from.0),
            silence.until.0,
            now,
        );
    }
    let window = window_of(&resource.spec).and_then(Result::ok);
    window.map_or_else(|| "unknown".to_owned(), |window| describe_window_state(&window, now))
}

/// What JSON says of a declaration: its standing, and when it takes place.
pub(crate) fn told(resource: &Resource, now: Timestamp) -> (String, String) {
    match window_of(&resource.spec) {
        Some(Ok(window)) => (standing(&window, now), window.to_string()),
        Some(Err(error)) => ("unknown".to_owned(), error.to_string()),
        None => ("-".to_owned(), "-".to_owned()),
    }
}

/// Ends what is under way. What repeats comes again; all else is deleted.
pub(crate) async fn end(key: &ResourceKey, session: &Session) -> Outcome {
    let client = session.client()?;
    let entry = declared::stored(&client, key, false).await?;
    let mut resource = declared::resource(&entry)?;
    let window = window_of(&resource.spec).and_then(Result::ok);
    let repeating = window.filter(Window::repeats);
    let now = clock::now();
    let date = repeating.as_ref().map(|window| window.date_at(now));
    if let Some(None) = date {
        let problem = format!("cannot end {key}: it is not active");
        let next = format!("holdfast delete {key} deletes it with all later occurrences");
        return Err(Failure::error(problem).next(next));
    }
    let is_left = date.flatten().is_some_and(|date| leave_out(&mut resource.spec, date));
    let (index, text) = if is_left && check_declared(&resource.spec, now).is_ok() {
        let declared = declare(&client, &resource, entry.revision, client.request_id()).await?;
        let next = state(&resource, now);
        (declared.index, format!("{key} ended; the next one is {next}"))
    } else {
        let revision = Some(entry.revision);
        let deleted = declared::delete(&client, key, revision, client.request_id()).await?;
        (deleted.index, format!("{key} ended"))
    };
    let data: Value =
        json!({ "kind": key.kind.label(), "name": key.name.as_str(), "index": index });
    session.finish(&Page::line(data, text))
}

/// Adds a date on which it does not take place; the oldest one gives way where there is no room.
fn leave_out(spec: &mut ResourceSpec, date: String) -> bool {
    let except = match spec {
        ResourceSpec::Maintenance(window) => &mut window.except,
        ResourceSpec::Freeze(freeze) => &mut freeze.except,
        _ => return false,
    };
    except.push(date);
    except.sort_unstable();
    if except.len() > Timetable::MOST_EXCEPTIONS {
        except.remove(0);
    }
    true
}

/// Reads a matcher. Errors: why it is none.
pub(crate) fn matcher(text: &str) -> Result<String, String> {
    let read = text.parse::<holdfast_ops::alert::Matcher>();
    read.map(|it| it.to_string()).map_err(|error| holdfast_wire::wording::reworded(&error))
}

/// A list in a cell; `-` for an empty one.
pub(crate) fn listed(texts: &[String]) -> String {
    if texts.is_empty() { "-".to_owned() } else { humanize::first(texts, texts.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample;

    fn nightly(except: Value) -> Resource {
        let spec = json!({
            "reason": "a quiet time",
            "start": "2027-01-01T22:00 UTC",
            "duration": "8h",
            "repeat": "FREQ=DAILY;COUNT=2",
            "except": except,
        });
        let entry = sample::entry(ResourceKind::Maintenance, "night", spec);
        declared::resource(&entry).expect("readable")
    }

    #[test]
    fn what_is_added_can_be_taken_back_before_it_begins() {
        for (kind, expected) in [
            (ResourceKind::Maintenance, "holdfast delete maintenance sunday"),
            (ResourceKind::Freeze, "holdfast delete freeze sunday"),
            (ResourceKind::Silence, "holdfast silence end sunday"),
        ] {
            let name = "sunday".parse().expect("valid");
            assert_eq!(undo(&ResourceKey { kind, name }), expected);
        }
    }

    #[test]
    fn a_window_says_when_it_is_or_comes_next() {
        for (now, expected) in [
            ("2027-01-01T21:59:59Z", "from 2027-01-01T22:00:00.000Z"),
            ("2027-01-01T22:00:00Z", "now, until 2027-01-02T06:00:00.000Z"),
            ("2027-01-02T06:00:00Z", "from 2027-01-02T22:00:00.000Z"),
            ("2027-01-03T06:00:00Z", "over"),
        ] {
            let now = now.parse().expect("a moment");
            assert_eq!(told(&nightly(json!([])), now).0, expected, "{now}");
        }
    }

    #[test]
    fn an_ended_night_is_left_out_and_the_last_one_leaves_nothing() {
        let now: Timestamp = "2027-01-02T01:00:00Z".parse().expect("a moment");
        for (except, is_left) in [(json!([]), true), (json!(["2027-01-02"]), false)] {
            let mut night = nightly(except);
            let window = checked(&night, now).expect("valid");
            let date = window.date_at(now).expect("it is under way");
            assert_eq!(date, "2027-01-01");
            assert!(leave_out(&mut night.spec, date));
            assert_eq!(check_declared(&night.spec, now).is_ok(), is_left);
        }
    }

    #[test]
    fn without_a_start_it_begins_at_once() {
        let lasting = Duration::from_secs(60);
        let times = Times { start: None, lasting, repeat: None };
        let now: Timestamp = "2027-01-02T01:00:07.250Z".parse().expect("a moment");
        assert_eq!(times.start(now), "2027-01-02T01:00:07 UTC");
    }
}

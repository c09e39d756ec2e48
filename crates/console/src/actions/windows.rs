//! Scheduling and removing maintenance windows.

use holdfast_calendar::{check_declared, window_of};
use holdfast_ops::alert::Matcher;
use holdfast_ops::resource::{Effect, Maintenance, Period, Resource, ResourceKind, ResourceSpec};
use holdfast_types::Timestamp;
use holdfast_wire::convert::spec_to_json;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use serde_json::json;
use tonic::Code;

use super::alerts::labels;
use super::{Action, Plan, create, duration, lasting, reason, request_id};
use crate::api::{Problem, rpc};
use crate::command::CommandLine;
use crate::pages::{describe_effects, render_maintenance_coverage};
use crate::query::{Query, split_matchers};
use crate::view::{Cell, Field, Part, time};
use crate::visit::Visit;

const DEFAULT_DURATION: &str = "1h";
const DEFAULT_EFFECT: &str = "mute";
const EFFECTS: &[(&str, &str)] = &[
    ("mute", "Mute alerts"),
    ("drain,mute", "Drain endpoints and mute alerts"),
    ("drain", "Drain endpoints"),
    ("hold_failback,mute", "Delay failback and mute alerts"),
    ("pause,mute", "Pause automatic failover and mute alerts"),
    ("exclude_from_objectives,mute", "Exclude from SLOs and mute alerts"),
];

pub(super) async fn add(visit: &Visit<'_>) -> Action {
    let form = &visit.query;
    let labels = labels(form);
    let default_name = format!("window-{}", time::of_day(visit.now_ms).replace(':', ""));
    let name = form.or("name", &default_name);
    let fields = vec![
        Field::new("match", "Applies to, such as service=shop; pool=eu", &labels).required(),
        Field::new("effect", "Effect", form.or("effect", DEFAULT_EFFECT)).choices(EFFECTS),
        Field::new("start", "Start, in UTC unless you add a time zone", form.get("start"))
            .hint("now, 23:30, or 2027-03-28 02:30 Europe/Paris"),
        lasting(form, DEFAULT_DURATION),
        Field::new("name", "Window name", name).required(),
        reason(form).required(),
    ];
    let (command, plan) = match parse_form(form, visit.now_ms) {
        _ if labels.is_empty() => (CommandLine::default(), Ok(Plan::empty_form())),
        Ok(window) => (command(form, name, &window, visit.now_ms), plan(visit, name, window).await),
        Err(problem) => (CommandLine::default(), Err(problem)),
    };
    let effect =
        "The window applies to everything that has all of these labels, and ends automatically.";
    Action {
        fields,
        command,
        is_draft: true,
        ..Action::new("Schedule maintenance".to_owned(), effect, "maintenance".to_owned(), plan)
    }
}

/// Returns the start as manifests write it; `None` for now.
fn start(form: &Query, now_ms: u64) -> Option<String> {
    let words: Vec<&str> = form.get("start").split_whitespace().collect();
    if let Some(at_ms) = parse_time_with_offset(&words).or_else(|| next_time_of_day(&words, now_ms))
    {
        return Some(format_utc(at_ms));
    }
    Some(match words[..] {
        [] | ["now"] => return None,
        [moment] => format!("{} UTC", moment.trim_end_matches('Z')),
        [date, time] if !date.contains('T') => format!("{date}T{time} UTC"),
        [date, time, zone] => format!("{date}T{time} {zone}"),
        _ => words.join(" "),
    })
}

fn format_utc(at_ms: u64) -> String {
    format!("{}T{} UTC", time::date(at_ms), time::of_day(at_ms))
}

/// Parses a date and time with a numeric offset, such as `2027-03-28 02:30 +01:00`.
fn parse_time_with_offset(words: &[&str]) -> Option<u64> {
    let text = words.join(" ").replace(" +", "+").replace(" -", "-").replace(' ', "T");
    let moment = text.parse::<Timestamp>().ok()?;
    (!text.ends_with('Z')).then_some(moment.0)
}

/// Returns the next occurrence of a time such as `23:30` or `23:30 +01:00`, from the current minute on.
fn next_time_of_day(words: &[&str], now_ms: u64) -> Option<u64> {
    let typed = words.concat();
    let clock = typed.trim_end_matches("UTC").trim_end_matches('Z');
    let offset = if clock.contains(['+', '-']) { "" } else { "Z" };
    let moment = format!("2000-01-01T{clock}{offset}").parse::<Timestamp>().ok()?;
    let today = now_ms - now_ms % time::DAY_MS + moment.0 % time::DAY_MS;
    let has_passed = today + time::MINUTE_MS <= now_ms;
    clock.contains(':').then_some(if has_passed { today + time::DAY_MS } else { today })
}

fn parse_form(form: &Query, now_ms: u64) -> Result<Maintenance, Problem> {
    let mut matchers: Vec<String> = Vec::new();
    for text in split_matchers(&labels(form)) {
        let matcher = text.parse::<Matcher>().map_err(|error| {
            let next = "enter labels such as service=shop; pool=eu";
            Problem::new(Code::InvalidArgument, reworded(&error), next)
        })?;
        matchers.push(matcher.to_string());
    }
    let effects = form.or("effect", DEFAULT_EFFECT).split(',').map(str::parse::<Effect>);
    Ok(Maintenance {
        matchers: matchers.into(),
        effects: effects.collect::<Result<Vec<_>, _>>().map_err(Problem::invalid)?,
        // The preview works without a reason, but the confirmation requires one.
        reason: form.or("reason", "preview").to_owned(),
        start: start(form, now_ms).unwrap_or_else(|| format_utc(now_ms)),
        duration: Period(duration(&lasting(form, DEFAULT_DURATION))?),
        repeat: None,
        except: Vec::new(),
        public: None,
    })
}

fn command(form: &Query, name: &str, window: &Maintenance, now_ms: u64) -> CommandLine {
    let line = CommandLine::of("maintenance add").name(name);
    let line = window.matchers.iter().fold(line, |line, matcher| line.option("match", matcher));
    let line =
        window.effects.iter().fold(line, |line, effect| line.option("effect", effect.label()));
    line.option("start", &start(form, now_ms).unwrap_or_default())
        .option("for", &window.duration.to_string())
        .option("reason", form.get("reason"))
}

async fn plan(visit: &Visit<'_>, name: &str, window: Maintenance) -> Result<Plan, Problem> {
    let resource = Resource {
        name: name.parse().map_err(Problem::invalid)?,
        spec: ResourceSpec::Maintenance(window.clone()),
    };
    let schedule = resource
        .validate()
        .and_then(|()| check_declared(&resource.spec, Timestamp(visit.now_ms)))
        .and_then(|()| window_of(&resource.spec).transpose())
        .map_err(|error| Problem::invalid(reworded(&error.to_string())))?;
    let start = start(&visit.query, visit.now_ms);
    let when = match start {
        Some(_) => Cell::maybe(schedule),
        None => Cell::new(format!("now, for {}", window.duration)),
    };
    let effects = describe_effects(&window.effects);
    let basis = format!("{} {effects} {start:?} {}", window.matchers.join("; "), window.duration);
    let mut preview = vec![Part::facts([("When", when), ("Effect", Cell::new(effects))])];
    preview.extend(render_maintenance_coverage(visit, &window).await?);
    let manifest = json!({
        "apiVersion": "holdfast/v1",
        "kind": ResourceKind::Maintenance.label(),
        "metadata": { "name": name },
        "spec": spec_to_json(&resource.spec),
    });
    create::plan(visit, manifest.to_string(), preview, basis).await
}

pub(super) fn delete(visit: &Visit<'_>) -> Action {
    let name = visit.query.get("name");
    let kind = ResourceKind::Maintenance.label().to_owned();
    let request = pb::DeleteResourceRequest {
        request_id: request_id(&visit.query, "delete-window"),
        key: Some(pb::ResourceKey { kind, name: name.to_owned() }),
        ..<_>::default()
    };
    let plan = Plan::of(Vec::new(), rpc!(visit.named(), resources.delete_resource(request)));
    let effect = "The window ends now, and any future occurrences are cancelled. Drained endpoints \
                  can get traffic again, and muted alerts are sent.";
    let command = CommandLine::of("delete").name(&format!("maintenance/{name}"));
    Action::new(format!("Remove window {name}"), effect, "maintenance".to_owned(), Ok(plan))
        .asking(command.in_group(visit.group()), Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_that_has_passed_means_tomorrow() {
        assert_eq!(next_time_of_day(&["00:00"], 5000), Some(0));
        assert_eq!(next_time_of_day(&["00:00"], time::MINUTE_MS), Some(time::DAY_MS));
    }

    #[test]
    fn a_start_is_now_or_in_utc_unless_it_names_a_time_zone() {
        for (typed, expected) in [
            ("", "1970-01-01T00:00:05 UTC"),
            ("now", "1970-01-01T00:00:05 UTC"),
            ("23:30", "1970-01-01T23:30:00 UTC"),
            ("23:30 %2B01:00", "1970-01-01T22:30:00 UTC"),
            ("2027-03-28 02:30 %2B01:00", "2027-03-28T01:30:00 UTC"),
            ("2027-03-28T02:30-01:00", "2027-03-28T03:30:00 UTC"),
            ("2027-03-28 02:30", "2027-03-28T02:30 UTC"),
            ("2027-03-28T02:30Z", "2027-03-28T02:30 UTC"),
            ("2027-03-28 02:30 Europe/Paris", "2027-03-28T02:30 Europe/Paris"),
            ("2027-03-28T02:30 Europe/Paris", "2027-03-28T02:30 Europe/Paris"),
        ] {
            let form = Query::parse(format!("service=shop&start={typed}").as_bytes());
            assert_eq!(parse_form(&form, 5000).expect(typed).start, expected);
        }
    }
}

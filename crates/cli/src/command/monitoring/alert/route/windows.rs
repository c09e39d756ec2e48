//! Maintenance windows that keep an alert from people: those that mute it, and routes' quiet times.

use std::sync::Arc;

use holdfast_calendar::window_of;
use holdfast_ops::alert::Labels;
use holdfast_ops::resource::{
    Effect, Maintenance, ResourceKey, ResourceKind, ResourceSpec, ResourceState, Resources,
    alert_routes,
};
use holdfast_types::{ResourceName, Timestamp};
use serde_json::{Value, json};

use super::{is_never_muted, steps};
use crate::output::shown;

/// Where the declarations come from, and so what is told of their windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The group. Its windows mute an alert now, or not.
    Group,
    /// Manifests, which people may declare later. All their windows may mute an alert.
    Files,
}

/// A window that keeps an alert from people.
#[derive(Debug)]
pub(super) struct Muting {
    window: ResourceName,
    /// The route whose quiet time it is; `None` if it mutes the alert on all routes.
    route: Option<String>,
    /// Its end, if it is under way.
    until: Option<Timestamp>,
    /// What people must know of it.
    pub(super) warning: String,
}

/// A route with a quiet time.
#[derive(Debug, Clone)]
struct Quiet {
    route: String,
    /// The receivers that hear nothing then.
    receivers: String,
}

/// Returns the windows that keep an alert with these labels from people.
pub(super) fn muting(
    resources: &Resources,
    labels: &Labels,
    source: Source,
    now: Timestamp,
) -> Vec<Muting> {
    if is_never_muted(labels) {
        return Vec::new();
    }
    let mut all = Vec::new();
    for (key, state) in resources {
        match &state.spec {
            ResourceSpec::Maintenance(window) if mutes(window, labels) => {
                all.push((key.name.clone(), None));
            }
            ResourceSpec::AlertRoute(_) => all.extend(quiet_times(key, state, labels)),
            _ => {}
        }
    }
    let muting = all.into_iter().filter_map(|(window, quiet)| match source {
        Source::Group => Muting::now(resources, window, quiet, now),
        Source::Files => Muting::planned(resources, window, quiet, now),
    });
    muting.collect()
}

fn mutes(window: &Maintenance, labels: &Labels) -> bool {
    window.effects.contains(&Effect::Mute)
        && window.covers().is_ok_and(|matchers| matchers.matches(labels))
}

/// Returns the quiet times on the ways of an alert through a declared route.
fn quiet_times(
    key: &ResourceKey,
    state: &Arc<ResourceState>,
    labels: &Labels,
) -> Vec<(ResourceName, Option<Quiet>)> {
    let tree = alert_routes(&Resources::from([(key.clone(), Arc::clone(state))]));
    let mut all = Vec::new();
    for way in tree.path(labels).ways.iter().filter(|way| way.receiver.is_some()) {
        let receivers: Vec<String> =
            steps(way, labels).into_iter().map(|step| step.receiver).collect();
        let quiet = Quiet { route: key.name.to_string(), receivers: receivers.join(", ") };
        all.extend(way.quiet.iter().map(|window| (window.clone(), Some(quiet.clone()))));
    }
    all
}

impl Muting {
    /// Describes a window of the group, if it is under way.
    fn now(
        resources: &Resources,
        window: ResourceName,
        quiet: Option<Quiet>,
        now: Timestamp,
    ) -> Option<Self> {
        let key = ResourceKey { kind: ResourceKind::Maintenance, name: window };
        let (reason, until) = declared(resources, &key, now)?;
        let (until, whom) = (until?, whom(quiet.as_ref()));
        let warning = format!("{key} mutes it{whom} until {until}: {reason}");
        let route = quiet.map(|quiet| quiet.route);
        Some(Self { window: key.name, route, until: Some(until), warning })
    }

    /// Describes a window that manifests declare or name, unless it is over.
    fn planned(
        resources: &Resources,
        window: ResourceName,
        quiet: Option<Quiet>,
        now: Timestamp,
    ) -> Option<Self> {
        let key = ResourceKey { kind: ResourceKind::Maintenance, name: window };
        let whom = whom(quiet.as_ref());
        let route = quiet.map(|quiet| quiet.route);
        let Some(state) = resources.get(&key) else {
            let warning = format!("{key} could mute it{whom}; these files do not define it");
            return Some(Self { window: key.name, route, until: None, warning });
        };
        let times = window_of(&state.spec)?.ok().filter(|window| !window.is_over(now))?;
        let (reason, until) = declared(resources, &key, now)?;
        let when = holdfast_present::notices::describe_window_state(&times, now);
        let warning = format!("{key} could mute it{whom}, {when}: {reason}");
        Some(Self { window: key.name, route, until, warning })
    }

    pub(super) fn data(&self) -> Value {
        json!({
            "name": self.window.as_str(),
            "route": self.route,
            "until": self.until.map(|until| until.to_string()),
        })
    }
}

/// Returns the reason of a declared window, and its end if it is under way.
fn declared(
    resources: &Resources,
    key: &ResourceKey,
    now: Timestamp,
) -> Option<(String, Option<Timestamp>)> {
    let spec = &resources.get(key)?.spec;
    let ResourceSpec::Maintenance(declared) = spec else { return None };
    let present = window_of(spec)?.ok()?.intervals(now, Timestamp(now.0.saturating_add(1)));
    Some((shown(&declared.reason).into_owned(), present.first().map(|present| present.until)))
}

/// Returns for whom a window mutes an alert; empty if it does for everybody.
fn whom(quiet: Option<&Quiet>) -> String {
    let told = |Quiet { route, receivers }: &Quiet| format!(" for {receivers} (route {route})");
    quiet.map(told).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::Resource;

    use super::*;
    use crate::command::monitoring::alert::route::collected;

    fn warnings(kinds: &[ResourceKind], label: (&str, &str), asked: (Source, &str)) -> Vec<String> {
        let window = |effects: Value, matchers: Value| {
            json!({
                "reason": "a new\nswitch",
                "start": "2027-01-01T22:00 UTC",
                "duration": "8h",
                "effects": effects,
                "matchers": matchers,
            })
        };
        let night = window(json!([]), json!([]));
        let racks = window(json!(["mute"]), json!(["region=\"eu\""]));
        let pages = json!({ "matchers": ["severity=\"critical\""], "receiver": "pager" });
        let route = json!({ "receiver": "chat", "quiet": ["night"], "routes": [pages] });
        let all = [
            (ResourceKind::Maintenance, "night", night),
            (ResourceKind::Maintenance, "racks", racks),
            (ResourceKind::AlertRoute, "main", route),
        ];
        let all = all.into_iter().filter(|(kind, ..)| kinds.contains(kind));
        let resources = collected(all.map(|(kind, name, spec)| Resource {
            name: name.parse().expect("a name"),
            spec: ResourceSpec::read(kind, spec).expect("it is right"),
        }));
        let (source, now) = asked;
        let labels = Labels::new([label]).expect("valid");
        let muting = muting(&resources, &labels, source, now.parse().expect("a moment"));
        muting.into_iter().map(|one| one.warning).collect()
    }

    const ALL: [ResourceKind; 2] = [ResourceKind::Maintenance, ResourceKind::AlertRoute];
    const BEFORE: &str = "2027-01-01T21:59:59Z";
    const DURING: &str = "2027-01-01T22:00:00Z";
    const AFTER: &str = "2027-01-02T06:00:00Z";

    #[test]
    fn a_window_of_the_group_is_named_while_it_lasts() {
        let eu = ("region", "eu");
        let expected = [
            "maintenance night mutes it for chat (route main) until 2027-01-02T06:00:00.000Z: \
             a new\\nswitch",
            "maintenance racks mutes it until 2027-01-02T06:00:00.000Z: a new\\nswitch",
        ];
        let mut told = warnings(&ALL, eu, (Source::Group, DURING));
        told.sort_unstable();
        assert_eq!(told, expected);
        for now in [BEFORE, AFTER] {
            assert!(warnings(&ALL, eu, (Source::Group, now)).is_empty(), "{now}");
        }
        // The route below has no quiet time, and the window covers another region.
        let critical = ("severity", "critical");
        assert!(warnings(&ALL, critical, (Source::Group, DURING)).is_empty());
        let unmuted = ("alertname", "BreakglassUsed");
        assert!(warnings(&ALL, unmuted, (Source::Group, DURING)).is_empty());
    }

    #[test]
    fn windows_in_files_are_named_before_they_begin() {
        let us = ("region", "us");
        let expected = "maintenance night could mute it for chat (route main), scheduled from \
                        22:00 UTC until 2027-01-02 06:00 UTC: a new\\nswitch";
        assert_eq!(warnings(&ALL, us, (Source::Files, BEFORE)), [expected]);
        assert!(warnings(&ALL, us, (Source::Files, AFTER)).is_empty());
        let expected =
            "maintenance night could mute it for chat (route main); these files do not define it";
        let routes = [ResourceKind::AlertRoute];
        assert_eq!(warnings(&routes, us, (Source::Files, BEFORE)), [expected]);
    }
}

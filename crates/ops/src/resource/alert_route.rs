//! Routes (`kind: AlertRoute`), which say who is told of which alerts, and when.
//!
//! Each alert tries every `AlertRoute`, whatever the others do with it. So a team declares its own.
//! The rules of routes are those of [`AlertRoute`].

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::id::ResourceName;
use holdfast_types::spec::{SpecError, spec_error};
use serde::{Deserialize, Serialize};

use super::brief::serialize_briefly;
use super::{
    DeclarationKey, DeclaredMatchers, Period, Plain, ResourceKey, ResourceKind, ResourceSpec,
    Resources, matchers,
};
use crate::alert::{AlertRoute, Escalation, Matchers};

/// A route with those below it, as people declare it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeclaredRoute {
    /// The alerts that match the route; all matchers must match. Value: list of matchers, such as
    /// `severity="critical"`. Default: `[]`: every alert.
    #[serde(deserialize_with = "matchers::of_route")]
    pub matchers: DeclaredMatchers,
    /// Only below `routes`: such an alert also tries the next routes in the list.
    #[serde(rename = "continue")]
    pub continues: bool,
    /// Who is notified. Value: name of a receiver. Default: that of the route above.
    pub receiver: Option<ResourceName>,
    /// One notification has all alerts with the same values. Value: list of labels; `...` is all of them. Default: that
    /// of the route above, else `[]`.
    pub group_by: Option<Vec<String>>,
    /// How long the first notification waits for further alerts. Value: time, up to `1h`. Default: that of the route
    /// above, else `30s`.
    pub group_wait: Option<Period>,
    /// How soon the next notification reports changes. Value: time, `1s` to `1d`. Default: that of the route above,
    /// else `5m`.
    pub group_interval: Option<Period>,
    /// How soon a notification is repeated, unless the alert is acknowledged. Value: time, `1m` to `7d`, and no less
    /// than `group_interval`. Default: that of the route above, else `4h`.
    pub repeat_interval: Option<Period>,
    /// The times in which the route does not notify of new alerts. Value: list of names of [maintenance
    /// windows](#maintenance). Default: `[]`.
    pub quiet: Vec<ResourceName>,
    /// Further receivers, while an alert is unacknowledged.
    pub escalation: Option<Vec<DeclaredEscalation>>,
    /// The routes below this one, with the same keys; alerts try them in order. Value: list of routes. Default: `[]`.
    pub routes: Vec<DeclaredRoute>,
}

serialize_briefly! { DeclaredRoute {
    "matchers": matchers;
    "continue": continues,
    "receiver": receiver,
    "group_by": group_by,
    "group_wait": group_wait,
    "group_interval": group_interval,
    "repeat_interval": repeat_interval,
    "quiet": quiet,
    "escalation": escalation,
    "routes": routes
} }

/// A further receiver, as people declare it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredEscalation {
    /// How long after the first notification. Value: time, up to `1d`.
    pub after: Period,
    /// Who is also notified then, unless the alert is acknowledged. Value: name of a receiver.
    pub receiver: ResourceName,
}

impl DeclaredRoute {
    /// Returns the route with its matchers parsed. Errors: a text is no matcher.
    fn parsed(&self) -> Result<AlertRoute, SpecError> {
        let mut routes = Vec::new();
        for (place, route) in self.routes.iter().enumerate() {
            let inside = |SpecError { field, problem }| {
                spec_error(format!("routes[{place}].{field}"), problem)
            };
            routes.push(route.parsed().map_err(inside)?);
        }
        let step = |step: &DeclaredEscalation| Escalation {
            after: step.after.0,
            receiver: step.receiver.clone(),
        };
        Ok(AlertRoute {
            matchers: self.matchers.compiled()?,
            continues: self.continues,
            receiver: self.receiver.clone(),
            group_by: self.group_by.clone(),
            group_wait: self.group_wait.map(|wait| wait.0),
            group_interval: self.group_interval.map(|interval| interval.0),
            repeat_interval: self.repeat_interval.map(|interval| interval.0),
            quiet: self.quiet.clone(),
            escalation: self.escalation.as_ref().map(|steps| steps.iter().map(step).collect()),
            routes,
        })
    }

    /// Adds the receivers of the routes below this one.
    fn add_receivers_below<'a>(&'a self, found: &mut Vec<&'a ResourceName>) {
        for route in &self.routes {
            found.extend(&route.receiver);
            found.extend(route.escalation.iter().flatten().map(|step| &step.receiver));
            route.add_receivers_below(found);
        }
    }

    /// Adds the maintenance windows in which this route, or one below it, is quiet.
    fn add_quiet_times<'a>(&'a self, found: &mut Vec<&'a ResourceName>) {
        found.extend(&self.quiet);
        self.routes.iter().for_each(|route| route.add_quiet_times(found));
    }
}

/// Returns the tree of all declared routes. Its first route tells nobody.
pub fn alert_routes(resources: &Resources) -> AlertRoute {
    let declared = ResourceKind::AlertRoute.among(resources);
    let routes = declared.filter_map(|(_, state)| route_of(&state.spec)).collect();
    AlertRoute { routes, ..AlertRoute::default() }
}

/// Returns the branch of that tree which a resource declares, if it is a route.
pub fn route_of(spec: &ResourceSpec) -> Option<AlertRoute> {
    let ResourceSpec::AlertRoute(route) = spec else { return None };
    Some(AlertRoute { continues: true, ..route.parsed().ok()? })
}

impl Plain for DeclaredRoute {
    fn validate(&self) -> Result<(), SpecError> {
        if self.continues {
            let problem = "each alert tries every AlertRoute anyway; leave the key out";
            return Err(spec_error("continue", problem));
        }
        // The rules are those of a first route, which has no matchers.
        AlertRoute { matchers: Matchers::default(), ..self.parsed()? }.validate()
    }

    fn references(&self) -> Vec<(&'static str, DeclarationKey)> {
        let mut below = Vec::new();
        self.add_receivers_below(&mut below);
        let steps = self.escalation.iter().flatten();
        let named = self.receiver.iter().map(|receiver| ("receiver", receiver));
        let named = named.chain(steps.map(|step| ("escalation", &step.receiver)));
        let named = named.chain(below.into_iter().map(|receiver| ("routes", receiver)));
        let named = named.map(|(field, name)| (field, ResourceKind::Receiver, name));
        let mut quiet = Vec::new();
        self.add_quiet_times(&mut quiet);
        let quiet = quiet.into_iter().map(|name| ("quiet", ResourceKind::Maintenance, name));
        let key = |kind, name: &ResourceName| {
            DeclarationKey::Resource(ResourceKey { kind, name: name.clone() })
        };
        named.chain(quiet).map(|(field, kind, name)| (field, key(kind, name))).collect()
    }

    fn matchers(&self) -> Vec<(String, &DeclaredMatchers)> {
        let mut all = Vec::from([("matchers".into(), &self.matchers)]);
        for (place, route) in self.routes.iter().enumerate() {
            let below = route.matchers().into_iter();
            all.extend(below.map(|(field, list)| (format!("routes[{place}].{field}"), list)));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::sync::Arc;
    use core::time::Duration;

    use serde_json::{Value, json};

    use super::*;
    use crate::alert::{Labels, ResolvedRoute};
    use crate::resource::ResourceState;
    use crate::resource::tests::spec;

    fn route(written: Value) -> DeclaredRoute {
        match spec(ResourceKind::AlertRoute, written) {
            Ok(ResourceSpec::AlertRoute(route)) => route,
            other => panic!("{other:?}"),
        }
    }

    /// What a team would write.
    fn team() -> Value {
        json!({
            "receiver": "chat",
            "group_by": ["service"],
            "routes": [{
                "matchers": ["severity=\"critical\""],
                "receiver": "pager",
                "repeat_interval": "1h",
                "escalation": [{ "after": "15m", "receiver": "boss" }],
            }],
        })
    }

    #[test]
    fn a_route_means_what_is_written_and_the_rest_is_as_in_alertmanager() {
        let tree = route(team()).parsed().expect("it is right");
        let labels = Labels::new([("severity", "critical")]).expect("valid");
        let name = |text: &str| ResourceName::new(text).expect("valid");
        let hour = Duration::from_secs(3600);
        let expected = ResolvedRoute {
            route: r#"{}/{severity="critical"}"#.into(),
            receiver: Some(name("pager")),
            group_by: [String::from("service")].into(),
            repeat_interval: hour,
            escalation: [Escalation { after: hour / 4, receiver: name("boss") }].into(),
            ..ResolvedRoute::default()
        };
        assert_eq!(tree.path(&labels).ways, [expected]);
    }

    #[test]
    fn people_read_only_what_they_wrote_and_stored_bytes_have_it_all() {
        let route = route(team());
        let mut shown = serde_json::to_value(&route).expect("plain data");
        assert_eq!(shown["matchers"].take(), json!([]));
        let mut written = team();
        written["matchers"] = Value::Null;
        assert_eq!(shown, written);
        let bytes = postcard::to_vec(&route).expect("plain data");
        assert_eq!(postcard::from_bytes(&bytes), Ok(route));
    }

    #[test]
    fn a_wrong_route_is_refused_with_its_field() {
        for (written, expected) in [
            (json!({}), "receiver: name who is told"),
            (json!({ "receiver": "a", "continue": true }), "continue: "),
            (json!({ "receiver": "a", "matchers": ["critical"] }), "matchers: "),
            (
                json!({ "receiver": "a", "routes": [{}, { "matchers": ["a=~\"(\""] }] }),
                "routes[1].matchers: the pattern of label \"a\"",
            ),
            (json!({ "receiver": "a", "group_wait": "2h" }), "group_wait: must be "),
            (
                json!({ "receiver": "a", "escalation": [{ "after": "5m", "receiver": "a" }] }),
                "escalation: a is named twice",
            ),
        ] {
            let refused = route(written).validate().expect_err(expected).to_string();
            assert!(refused.starts_with(expected), "{refused}");
        }
    }

    #[test]
    fn an_empty_value_does_not_send_every_alert_on_a_route() {
        let refused = spec(ResourceKind::AlertRoute, json!({ "matchers": null }));
        let refused = refused.expect_err("it has no value").to_string();
        assert!(refused.contains("write which alerts take the route"), "{refused}");
    }

    #[test]
    fn each_alert_tries_every_declared_route() {
        let state = |name: &str, matchers: &str| {
            let written = json!({ "receiver": name, "matchers": [matchers] });
            let spec = ResourceSpec::AlertRoute(route(written));
            let name = ResourceName::new(name).expect("valid");
            let key = ResourceKey { kind: ResourceKind::AlertRoute, name };
            (key, Arc::new(ResourceState { spec, revision: 1 }))
        };
        let resources =
            [state("db", "team=db"), state("pager", "severity=critical"), state("web", "team=web")];
        let tree = alert_routes(&Resources::from(resources));
        for (labels, expected) in [
            (&[("team", "db"), ("severity", "critical")][..], &["db", "pager"][..]),
            (&[("team", "web")][..], &["web"][..]),
        ] {
            let labels = Labels::new(labels.iter().copied()).expect("valid");
            let ways = tree.path(&labels).ways;
            let told = ways.iter().filter_map(|way| way.receiver.as_ref());
            assert_eq!(told.map(ToString::to_string).collect::<Vec<_>>(), expected);
        }
    }
}

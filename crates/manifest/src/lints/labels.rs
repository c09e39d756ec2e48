//! Matchers that can only be meant for alerts from outside, or that somebody mistyped.

use std::collections::BTreeSet;

use holdfast_ops::alert::{ALERT_LABELS, Matcher};
use holdfast_ops::resource::{DeclaredRoute, Resource, ResourceSpec};
use holdfast_present::humanize;

use super::{KnownLabelValues, MAX_NAMED, matchers_of};
use crate::Manifest;

/// Warns of matcher values that are wrong in every cluster.
pub fn matcher_value_warnings(resource: &Resource) -> Vec<String> {
    about(resource, KnownLabelValues::everywhere().doubts(&matchers_of(&resource.spec)))
}

/// Warns of label names that are neither built in nor set by a service among the documents.
pub fn label_name_warnings(documents: &[Manifest]) -> Vec<String> {
    let known = declared_by(documents);
    let resources = documents.iter().filter_map(|document| match document {
        Manifest::Resource(resource) => Some(resource),
        _ => None,
    });
    resources.flat_map(|resource| about(resource, unknown_names(resource, &known))).collect()
}

fn about(resource: &Resource, doubts: impl IntoIterator<Item = String>) -> Vec<String> {
    let (kind, name) = (resource.spec.kind().noun(), &resource.name);
    doubts.into_iter().map(|doubt| format!("{kind} {name}: {doubt}")).collect()
}

fn unknown_names(resource: &Resource, known: &KnownLabelValues) -> Option<String> {
    let matchers = matchers_of(&resource.spec);
    let mut names: BTreeSet<&str> = matchers.iter().map(Matcher::name).collect();
    if let ResourceSpec::AlertRoute(route) = &resource.spec {
        add_groups(route, &mut names);
    }
    names.retain(|name| !ALERT_LABELS.contains(name) && !known.has_label(name));
    let names: Vec<&str> = names.into_iter().collect();
    (!names.is_empty()).then(|| {
        format!(
            "only external alerts can have the label {}; no service sets it, and the built-in \
             labels are {}",
            humanize::first(&names, MAX_NAMED),
            ALERT_LABELS.join(", ")
        )
    })
}

/// Adds the names of the labels by which a route and those below it group alerts.
fn add_groups<'a>(route: &'a DeclaredRoute, names: &mut BTreeSet<&'a str>) {
    let grouped = route.group_by.iter().flatten().map(String::as_str);
    names.extend(grouped.filter(|name| *name != "..."));
    route.routes.iter().for_each(|below| add_groups(below, names));
}

/// Warns of label names and values in the matchers of a resource that are not `known`.
pub fn unknown_label_warnings(resource: &Resource, known: &KnownLabelValues) -> Vec<String> {
    let values = known.doubts(&matchers_of(&resource.spec));
    about(resource, unknown_names(resource, known).into_iter().chain(values))
}

/// What the documents declare; a dry run stores none of it.
pub fn declared_by(documents: &[Manifest]) -> KnownLabelValues {
    let mut known = KnownLabelValues::declared();
    for document in documents {
        match document {
            Manifest::Service(service) => known.add_service(service),
            Manifest::Zone(zone) => known.add("zone", [zone.name.to_string()]),
            Manifest::Resource(_) => {}
        }
    }
    known
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{ENDPOINT_LABELS, labels_of_endpoint};
    use holdfast_ops::resource::ResourceKind;
    use serde_json::{Value, json};

    use super::*;
    use crate::sample;

    fn told(kind: ResourceKind, spec: Value) -> Vec<String> {
        let spec = ResourceSpec::read(kind, spec).expect("it is right");
        let resource = Resource { name: "one".parse().expect("a name"), spec };
        let mut service = sample::service(sample::SERVICE);
        service.context.metadata.labels.insert("env".into(), "prod".into());
        let documents = [Manifest::Service(service), Manifest::Resource(resource.clone())];
        [label_name_warnings(&documents), matcher_value_warnings(&resource)].concat()
    }

    #[test]
    fn a_label_that_no_alert_of_holdfast_has_is_told() {
        let below = json!([{ "matchers": ["servce=shop"], "group_by": ["...", "regon"] }]);
        let route = json!({ "matchers": ["severity=critical"], "receiver": "a", "routes": below });
        let doubt = told(ResourceKind::AlertRoute, route).join("\n");
        assert!(doubt.contains("can have the label regon, servce; no service sets"), "{doubt}");
        for (matcher, is_known) in
            [("service=shop", true), ("env=prod", true), ("servce=shop", false)]
        {
            let until = "2027-01-05T18:00:00Z";
            let silence = json!({ "matchers": [matcher], "comment": "a", "until": until });
            assert_eq!(told(ResourceKind::Silence, silence).is_empty(), is_known, "{matcher}");
            let rule = json!({ "matchers": [matcher] });
            assert_eq!(told(ResourceKind::IncidentRule, rule).is_empty(), is_known, "{matcher}");
        }
    }

    #[test]
    fn a_mistyped_value_below_a_route_is_told() {
        let below = json!([{ "matchers": ["severity=crit"] }]);
        let doubts = told(ResourceKind::AlertRoute, json!({ "receiver": "a", "routes": below }));
        let expected = "alertroute one: no severity of Holdfast is called \"crit\"; \
            there are critical, error, info, warning";
        assert_eq!(doubts, [expected]);
    }

    #[test]
    fn a_mistyped_value_in_a_safety_rule_is_told() {
        let rule = json!({ "matchers": ["tier=tier-0"], "min_regions": 1 });
        let expected = "safetyrule one: no tier is called \"tier-0\"; there are 0, 1, 2, 3, 4";
        assert_eq!(told(ResourceKind::SafetyRule, rule), [expected]);
    }

    #[test]
    fn a_mistyped_signal_of_a_drill_is_told() {
        let drill = json!({ "plan": "away", "abort_on": ["alertname=ServceDown"] });
        assert!(told(ResourceKind::Drill, drill).concat().contains("is called \"ServceDown\""));
    }

    #[test]
    fn a_service_that_the_same_run_declares_is_known() {
        let service = sample::service(sample::SERVICE);
        let known = declared_by(&[Manifest::Service(service)]);
        for (matcher, is_known) in [("service=shop", true), ("service=shpo", false)] {
            let matcher = matcher.parse().expect("valid");
            assert_eq!(known.doubts(&[matcher]).is_empty(), is_known);
        }
    }

    #[test]
    fn the_labels_of_endpoints_are_known() {
        let service = sample::service(sample::SERVICE);
        for endpoint in service.endpoints() {
            let labels = labels_of_endpoint(&service, Some(&"team-a".to_owned()), endpoint);
            for (name, _) in labels.iter() {
                assert!(ENDPOINT_LABELS.contains(&name), "{name}");
                assert!(ALERT_LABELS.contains(&name), "{name}");
            }
        }
    }
}

//! Bindings that do not limit their subjects: rights add up, so whoever has more by another binding keeps it.

use std::collections::BTreeMap;

use holdfast_client::Client;
use holdfast_manifest::Manifest;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec, Role, RoleBinding, Verb};
use holdfast_present::humanize;
use holdfast_state::Actor;
use holdfast_types::ResourceName;

use crate::Applied;
use crate::cluster;

/// Subjects that a warning names.
const MAX_NAMED: usize = 8;

/// A binding with subjects that may do all that it allows, and more, by another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedundantBinding {
    /// The binding.
    pub binding: String,
    /// The subjects that it does not limit.
    pub subjects: Vec<String>,
    /// The binding that allows more.
    pub by: String,
}

/// A binding with what its role allows.
struct Grant<'a> {
    name: &'a str,
    binding: &'a RoleBinding,
    allow: &'a [Verb],
}

impl Grant<'_> {
    /// Whether the other binding allows nothing that this one does not.
    fn includes(&self, other: &Grant<'_>) -> bool {
        let (own, others) = (self.binding, other.binding);
        // No place means everywhere.
        let covers = own.on.is_empty()
            || !others.on.is_empty() && others.on.iter().all(|place| own.covers(place));
        let lasts = own.until.is_none_or(|end| others.until.is_some_and(|until| until <= end));
        let reads = !own.limit_reads || others.limit_reads;
        covers && lasts && reads && other.allow.iter().all(|verb| self.allow.contains(verb))
    }

    fn is_wider_than(&self, other: &Grant<'_>) -> bool {
        self.includes(other) && !other.includes(self)
    }
}

fn grants(resources: &[Resource]) -> Vec<Grant<'_>> {
    let declared = |name: &ResourceName| {
        resources.iter().find_map(|one| match &one.spec {
            ResourceSpec::Role(role) if one.name == *name => Some(role.allow.as_slice()),
            _ => None,
        })
    };
    let grants = resources.iter().filter_map(|one| {
        let ResourceSpec::Binding(binding) = &one.spec else { return None };
        let name = &binding.role;
        let allow = Role::built_in(name).or_else(|| declared(name));
        let allow = allow.or_else(|| Role::unless_declared(name))?;
        Some(Grant { name: one.name.as_str(), binding, allow })
    });
    grants.collect()
}

/// A subject, and those that stand for it as well; people are in groups too.
fn names_of(subject: &str) -> Vec<&str> {
    let all: &[&str] = match subject.split_once(':') {
        Some((_, name)) if Actor::issuer_prefix(name).is_some() => &[],
        Some(("user", _)) => &["user:*"],
        Some(("workload", _)) => &["workload:*"],
        _ => &["group:*", "user:*"],
    };
    [subject].into_iter().chain(all.iter().copied()).collect()
}

/// The bindings that do not limit some of their subjects, among these roles and bindings.
pub fn find_redundant_bindings(resources: &[Resource]) -> Vec<RedundantBinding> {
    let grants = grants(resources);
    let mut by_subject: BTreeMap<&str, Vec<&Grant<'_>>> = BTreeMap::new();
    for grant in &grants {
        for subject in &grant.binding.subjects {
            by_subject.entry(subject).or_default().push(grant);
        }
    }
    let mut found = Vec::new();
    for grant in &grants {
        let mut wider: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for subject in &grant.binding.subjects {
            let names = names_of(subject);
            let mut others = names.iter().filter_map(|name| by_subject.get(name)).flatten();
            if let Some(other) = others.find(|other| other.is_wider_than(grant)) {
                wider.entry(other.name).or_default().push(subject.clone());
            }
        }
        found.extend(wider.into_iter().map(|(by, subjects)| RedundantBinding {
            binding: grant.name.to_owned(),
            subjects,
            by: by.to_owned(),
        }));
    }
    found
}

/// Warns of the bindings among what was applied that do not limit their subjects.
pub(crate) async fn judge(client: &Client, documents: &[Manifest], applied: &mut [Applied]) {
    let binding = ResourceKind::Binding.noun();
    if !applied.iter().any(|one| one.kind == binding) {
        return;
    }
    // Whoever may not read them is told nothing.
    let Ok(stored) = cluster::list_resources(client, None).await else { return };
    let stored = stored.iter().filter_map(|entry| cluster::resource(entry).ok());
    // A dry run stores none of the documents.
    let documents = documents.iter().filter_map(|document| match document {
        Manifest::Resource(one) => Some(one.clone()),
        Manifest::Service(_) | Manifest::Zone(_) => None,
    });
    let all: BTreeMap<_, Resource> = stored.chain(documents).map(|one| (one.key(), one)).collect();
    let all: Vec<Resource> = all.into_values().collect();
    for RedundantBinding { binding: name, subjects, by } in find_redundant_bindings(&all) {
        let mut bindings = applied.iter_mut().filter(|one| one.kind == binding);
        if let Some(one) = bindings.find(|one| one.name == name) {
            let subjects = humanize::first(&subjects, MAX_NAMED);
            one.warnings.push(unlimited(&name, &subjects, &by));
        }
    }
}

fn unlimited(binding: &str, subjects: &str, by: &str) -> String {
    format!(
        "binding {binding} does not limit {subjects}: permissions are additive, and binding {by} \
         allows more; once others have the permissions that they need, run `holdfast delete binding \
         {by}`"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use holdfast_manifest::sample;

    fn resource(kind: ResourceKind, name: &str, spec: Value) -> Resource {
        cluster::resource(&sample::entry(kind, name, spec)).expect("readable")
    }

    fn binding(name: &str, spec: Value) -> Resource {
        resource(ResourceKind::Binding, name, spec)
    }

    #[test]
    fn a_binding_does_not_limit_whoever_has_more_by_another_one() {
        let people = binding("people", json!({ "role": "admin", "subjects": ["user:*"] }));
        let role = resource(ResourceKind::Role, "painter", json!({ "allow": ["read", "order"] }));
        let on = json!(["service/img"]);
        let carla = json!({ "role": "painter", "subjects": ["user:carla"], "on": on });
        let all = [people, role, binding("carla", carla)];
        let expected = RedundantBinding {
            binding: "carla".into(),
            subjects: vec!["user:carla".into()],
            by: "people".into(),
        };
        assert_eq!(find_redundant_bindings(&all), [expected]);
        assert_eq!(find_redundant_bindings(&all[1..]), [], "nothing else allows it");
    }

    #[test]
    fn a_binding_that_limits_nobody_is_told_with_the_command_that_helps() {
        let told = unlimited("store-team", "group:store", "people");
        assert!(told.ends_with("run `holdfast delete binding people`"), "{told}");
    }

    #[test]
    fn only_rights_that_hold_for_a_subject_and_are_wider_count() {
        let is_outdone = |narrow: Value, wide: Value| {
            let found =
                find_redundant_bindings(&[binding("narrow", narrow), binding("wide", wide)]);
            found.iter().any(|one| one.binding == "narrow")
        };
        let to = |role: &str, subject: &str| json!({ "role": role, "subjects": [subject] });
        let at = |role: &str, subject: &str, place: &str| json!({ "role": role, "subjects": [subject], "on": [place] });
        let operator = || at("operator", "user:ada", "service/eu/shop");
        for (narrow, wide, expected) in [
            (operator(), to("operator", "user:ada"), true),
            (operator(), at("maintainer", "user:*", "service/eu/*"), true),
            (operator(), at("maintainer", "user:*", "service/us/*"), false),
            (operator(), to("deployer", "user:ada"), false),
            (operator(), to("admin", "workload:*"), false),
            (to("admin", "user:ada"), to("admin", "user:*"), false),
            (to("viewer", "group:shop"), to("admin", "user:*"), true),
            (to("viewer", "user:*"), at("operator", "user:*", "service/shop"), false),
        ] {
            assert_eq!(is_outdone(narrow.clone(), wide.clone()), expected, "{narrow} {wide}");
        }
    }
}

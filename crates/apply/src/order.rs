//! The order in which documents are applied.

use std::collections::BTreeMap;

use holdfast_manifest::Manifest;
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceSpec, ResourceState};
use holdfast_state::resources::revision::DeclarationKey;

/// The documents in the order in which `apply` sends them.
pub fn sorted(documents: Vec<Manifest>) -> Vec<Manifest> {
    sort_by_dependency(documents, |document| document)
}

/// The kind and name of a document, for people.
pub fn name_of(document: &Manifest) -> (&'static str, String) {
    match document {
        Manifest::Zone(zone) => ("zone", zone.name.to_string()),
        Manifest::Service(service) => ("service", service.id.to_string()),
        Manifest::Resource(one) => (one.spec.kind().noun(), one.name.to_string()),
    }
}

/// What is sent together has one rank: zones and hooks, then services, which need them, then each plain kind.
///
/// A document that refers to its own kind, as a plan that runs plans does, follows the others of that kind.
/// Admins are bound first, because another binding may take that role from the present ones.
/// A validating hook follows all kinds that it can validate, so it cannot stop its own batch half written.
pub(crate) fn rank(document: &Manifest) -> usize {
    let kind_rank = |kind: ResourceKind| {
        3 + 2 * ResourceKind::ALL.iter().take_while(|known| **known != kind).count()
    };
    match document {
        Manifest::Zone(_) => 0,
        Manifest::Service(_) => 2,
        Manifest::Resource(one) => {
            let kind = one.spec.kind();
            let follows = match &one.spec {
                ResourceSpec::Hook(hook) if hook.validates.is_empty() => return 1,
                ResourceSpec::Hook(_) => return kind_rank(ResourceKind::DnsProvider) + 1,
                ResourceSpec::Binding(binding) => !binding.is_lasting_admin(),
                _ => references(document).iter().any(|key| key.kind == kind),
            };
            kind_rank(kind) + usize::from(follows)
        }
    }
}

/// Kind by kind, else as written. Only what a document refers to stands before it in any case.
pub fn sort_by_dependency<T>(mut all: Vec<T>, document: impl Fn(&T) -> &Manifest) -> Vec<T> {
    all.sort_by_key(|one| rank(document(one)));
    let order = Arrangement::of(all.iter().map(document).collect());
    let mut all: Vec<Option<T>> = all.into_iter().map(Some).collect();
    order.into_iter().filter_map(|place| all[place].take()).collect()
}

/// Places of documents, each behind those of the documents that it refers to.
struct Arrangement<'a> {
    documents: Vec<&'a Manifest>,
    places: BTreeMap<ResourceKey, usize>,
    is_taken: Vec<bool>,
    order: Vec<usize>,
}

impl<'a> Arrangement<'a> {
    fn of(documents: Vec<&'a Manifest>) -> Vec<usize> {
        let key = |(place, document): (usize, &&Manifest)| match document {
            Manifest::Resource(one) => Some((one.key(), place)),
            Manifest::Service(_) | Manifest::Zone(_) => None,
        };
        let places = documents.iter().enumerate().filter_map(key).collect();
        let count = documents.len();
        let order = Vec::with_capacity(count);
        let mut all = Self { documents, places, is_taken: vec![false; count], order };
        (0..count).for_each(|place| all.take(place));
        all.order
    }

    /// Takes a document, after those that it refers to.
    fn take(&mut self, place: usize) {
        if std::mem::replace(&mut self.is_taken[place], true) {
            return;
        }
        for key in references(self.documents[place]) {
            if let Some(needed) = self.places.get(&key).copied() {
                self.take(needed);
            }
        }
        self.order.push(place);
    }
}

/// The resources that a document refers to. Services and zones stand before those that refer to them.
pub(crate) fn references(document: &Manifest) -> Vec<ResourceKey> {
    let Manifest::Resource(one) = document else { return Vec::new() };
    let state = ResourceState { spec: one.spec.clone(), revision: 0 };
    let resource = |(_, key)| match key {
        DeclarationKey::Resource(key) => Some(key),
        DeclarationKey::Service(_) | DeclarationKey::Zone(_) => None,
    };
    state.references().into_iter().filter_map(resource).collect()
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample::{SERVICE, ZONE};
    use holdfast_manifest::{Format, NoFiles, parse};

    use super::*;

    #[test]
    fn nothing_is_sent_before_what_it_refers_to() {
        let resource = |kind: &str, name: &str, spec: &str| {
            let head = format!("kind: {kind}\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}\n");
            format!("apiVersion: holdfast/v1\n{head}")
        };
        let subjects = "subjects: [\"user:ada\"]";
        let text = [
            resource("Binding", "first", &format!("role: night, {subjects}")),
            resource("Binding", "second", &format!("role: viewer, {subjects}")),
            resource("Role", "day", "allow: [read]"),
            resource("Role", "night", "allow: [order]"),
            SERVICE.to_owned(),
            ZONE.to_owned(),
        ];
        let documents = parse(&text.join("---\n"), Format::Yaml, &NoFiles);
        let documents = documents.expect("right");
        assert_eq!(Arrangement::of(documents.iter().collect()), [3, 0, 1, 2, 4, 5]);
        let names: Vec<String> = sorted(documents).iter().map(|one| name_of(one).1).collect();
        assert_eq!(names, ["example.test", "shop", "day", "night", "first", "second"]);
    }

    #[test]
    fn a_plan_is_sent_after_the_plans_that_it_runs_and_not_beside_them() {
        let plan = |name: &str, step: &str| {
            let head = format!("kind: Plan\nmetadata: {{ name: {name} }}\n");
            format!("apiVersion: holdfast/v1\n{head}spec: {{ steps: [{{ {step} }}] }}\n")
        };
        let text = [plan("all", "type: plan, plan: child"), plan("child", "type: approval")];
        let documents = parse(&text.join("---\n"), Format::Yaml, &NoFiles);
        let documents = sorted(documents.expect("right"));
        assert_eq!(name_of(&documents[0]).1, "child");
        assert!(rank(&documents[0]) < rank(&documents[1]));
    }
}

//! Which group takes a document: the owner of its zone, or of the service that it is about.
//!
//! Kinds that hold in every group go to the global one.

use holdfast_core::heritage::Descent;
use holdfast_core::resource::{Resource, ResourceState};
use holdfast_core::revision::DeclarationKey;

use super::prune::key_of;
use crate::client::Client;
use crate::manifest::Manifest;

/// Longest chain of documents that is followed to a service, such as drill, plan, plan, service.
const MOST_STEPS: usize = 8;

/// A client, with time of its own, of the group that takes one of these documents.
pub(crate) fn client_for(client: &Client, document: &Manifest, all: &[Manifest]) -> Client {
    let aimed = client.apart().about(object_of(document, all));
    match document {
        Manifest::Service(service) => aimed.declaring(&service.id),
        Manifest::Zone(_) | Manifest::Resource(_) => aimed,
    }
}

/// The object whose owner takes a document. What it refers to may be new, and among `all`.
fn object_of<'a>(mut document: &'a Manifest, all: &'a [Manifest]) -> Option<String> {
    for _ in 0..MOST_STEPS {
        let resource = match document {
            Manifest::Zone(zone) => return Some(format!("name/{}", zone.name)),
            Manifest::Service(service) => return Some(format!("name/{}", service.dns.name)),
            Manifest::Resource(one) if Descent::of(one.spec.kind()) == Descent::Own => one,
            Manifest::Resource(_) => return None,
        };
        let Some(needed) = anchor_of(resource) else { return Some(key_of(document).to_string()) };
        match all.iter().find(|other| key_of(other) == needed) {
            Some(other) => document = other,
            None => return Some(needed.to_string()),
        }
    }
    None
}

/// The first declaration that a resource needs in its own group.
fn anchor_of(resource: &Resource) -> Option<DeclarationKey> {
    let needed = ResourceState { spec: resource.spec.clone(), revision: 0 }.references();
    needed.into_iter().map(|(_, key)| key).find(|key| match key {
        DeclarationKey::Resource(key) => Descent::of(key.kind) == Descent::Own,
        DeclarationKey::Service(_) | DeclarationKey::Zone(_) => true,
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::manifest::sample::SERVICE;
    use crate::manifest::{self, Format};

    #[test]
    fn a_document_follows_its_service_and_rights_stay_global() {
        let head = SERVICE.lines().find(|line| line.starts_with("apiVersion")).expect("it has one");
        let plain = |kind: &str, spec: &str| {
            format!("---\n{head}\nkind: {kind}\nmetadata: {{ name: x }}\nspec: {spec}\n")
        };
        let text = [
            SERVICE.to_owned(),
            plain("Slo", "{ service: shop, target: 99.9 }"),
            plain("Journey", "{ services: [cart] }"),
            plain("Role", "{ allow: [read] }"),
        ];
        let all = manifest::parse(&text.concat(), Format::Yaml, Path::new(".")).expect("right");
        let objects: Vec<_> = all.iter().map(|one| object_of(one, &all)).collect();
        let name = Some("name/shop.example.test".to_owned());
        assert_eq!(objects, [name.clone(), name, Some("service/cart".to_owned()), None]);
    }
}

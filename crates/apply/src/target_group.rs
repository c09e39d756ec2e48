//! Selects a document's target group: the owner of its zone or service.
//!
//! Kinds that hold in every group go to the global one, unless a document repeats a region's own.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_client::Client;
use holdfast_manifest::Manifest;
use holdfast_ops::resource::{Resource, ResourceState};
use holdfast_state::regions::inherited_config::Descent;
use holdfast_state::resources::revision::DeclarationKey;

use crate::cluster;
use crate::prune::key_of;

/// How long a group may take to show its version of a document.
const LOOKUP: Duration = Duration::from_secs(3);
/// Longest chain of documents that is followed to a service, such as drill, plan, plan, service.
const MOST_STEPS: usize = 8;

/// A client, with time of its own, of the group that takes one of these documents.
pub fn client_for(client: &Client, document: &Manifest, all: &[Manifest]) -> Client {
    let find = |key: &DeclarationKey| all.iter().find(|other| key_of(other) == *key);
    client_routed_to_object(client, document, object_of(document, &find))
}

/// The documents of a run, indexed when the first reference among them is followed.
#[derive(Debug)]
pub struct DocumentIndex<'a> {
    pub(crate) all: &'a [Manifest],
    by_key: OnceCell<BTreeMap<String, &'a Manifest>>,
}

impl<'a> DocumentIndex<'a> {
    /// Creates the index without reading the documents.
    pub fn new(all: &'a [Manifest]) -> Self {
        Self { all, by_key: OnceCell::new() }
    }

    /// As [`client_for`], without searching all documents.
    pub fn client_for(&self, client: &Client, document: &Manifest) -> Client {
        client_routed_to_object(client, document, object_of(document, &|key| self.get(key)))
    }

    fn get(&self, key: &DeclarationKey) -> Option<&'a Manifest> {
        let index = || self.all.iter().map(|one| (key_of(one).to_string(), one)).collect();
        self.by_key.get_or_init(index).get(&key.to_string()).copied()
    }
}

fn client_routed_to_object(client: &Client, document: &Manifest, object: Option<String>) -> Client {
    let aimed = client.apart().about(object);
    match document {
        Manifest::Service(service) => aimed.declaring(&service.id),
        Manifest::Zone(_) | Manifest::Resource(_) => aimed,
    }
}

/// A client of the region group that stores exactly this silence, freeze or the like.
///
/// An export has such documents, and the global group would extend them to all services.
pub async fn region_with(client: &Client, document: &Manifest) -> Option<Client> {
    let Manifest::Resource(resource) = document else { return None };
    let key = resource.key();
    if Descent::of(key.kind) != Descent::Shared || client.group().is_some() {
        return None;
    }
    let stored = async |group: Client| {
        let entry = Box::pin(cluster::get_resource(&group, &key));
        let entry = tokio::time::timeout(LOOKUP + group.leeway(), entry).await;
        entry.ok()
    };
    // The answer also names the region groups.
    if !stored(client.apart().about(None)).await?.is_err_and(|why| why.is_about_absence()) {
        return None;
    }
    let holders = join_all(client.other_groups().into_iter().map(async |name: String| {
        let entry = stored(client.in_group(&name)).await?.ok()?;
        (cluster::resource(&entry).ok()? == *resource).then_some(name)
    }));
    let name = holders.await.into_iter().flatten().next()?;
    Some(client.in_group(&name))
}

/// The object whose owner takes a document. `find` looks up the other documents of its run.
fn object_of<'a>(
    mut document: &'a Manifest,
    find: &dyn Fn(&DeclarationKey) -> Option<&'a Manifest>,
) -> Option<String> {
    for _ in 0..MOST_STEPS {
        let resource = match document {
            Manifest::Zone(zone) => return Some(format!("name/{}", zone.name)),
            Manifest::Service(service) => return Some(format!("name/{}", service.dns.name)),
            Manifest::Resource(one) if Descent::of(one.spec.kind()) == Descent::Own => one,
            Manifest::Resource(_) => return None,
        };
        let Some(needed) = anchor_of(resource) else { return Some(key_of(document).to_string()) };
        match find(&needed) {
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
    use super::*;
    use holdfast_manifest::sample::SERVICE;
    use holdfast_manifest::{Format, NoFiles, parse};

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
        let all = parse(&text.concat(), Format::Yaml, &NoFiles).expect("right");
        let index = DocumentIndex::new(&all);
        let objects: Vec<_> = all.iter().map(|one| object_of(one, &|key| index.get(key))).collect();
        let name = Some("name/shop.example.test".to_owned());
        assert_eq!(objects, [name.clone(), name, Some("service/cart".to_owned()), None]);
    }
}

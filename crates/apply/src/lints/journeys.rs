//! Compares the journeys among the documents with the alert routes in the cluster.

use holdfast_client::Client;
use holdfast_manifest::Manifest;
use holdfast_manifest::lints::unheard;
use holdfast_ops::resource::{AlertLevel, Resource, ResourceKind, ResourceSpec};

use crate::Applied;
use crate::cluster;

/// Warns of changed journeys whose alert no route takes.
pub(crate) async fn lint_journeys(
    client: &Client,
    documents: &[Manifest],
    applied: &mut [Applied],
) {
    let changed = documents.iter().zip(applied).filter_map(|(document, one)| match document {
        Manifest::Resource(Resource { spec: ResourceSpec::Journey(journey), .. }) => {
            (one.changed && journey.alerts == AlertLevel::Journey).then_some(one)
        }
        _ => None,
    });
    let changed: Vec<&mut Applied> = changed.collect();
    if changed.is_empty() {
        return;
    }
    // Whoever may not read the routes is told nothing of them.
    let kind = Some(ResourceKind::AlertRoute);
    let Ok(stored) = cluster::list_resources(client, kind).await else { return };
    let stored = stored.iter().filter_map(|entry| cluster::resource(entry).ok());
    // A dry run stores none of the documents.
    let sent = documents.iter().filter_map(|document| match document {
        Manifest::Resource(resource) => Some(resource.clone()),
        _ => None,
    });
    let known: Vec<Resource> = stored.chain(sent).collect();
    for one in changed {
        let doubt = unheard(&one.name, &known);
        one.warnings.extend(doubt);
    }
}

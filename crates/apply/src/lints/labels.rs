//! Compares the matchers of documents with the labels in the cluster.

use std::time::Duration;

use holdfast_client::failure::Failure;
use holdfast_client::{Client, rpc};
use holdfast_manifest::Manifest;
use holdfast_manifest::lints::{KnownLabelValues, declared_by, unknown_label_warnings};
use holdfast_ops::resource::Resource;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::pb::v1 as pb;

use crate::Applied;
use crate::cluster;

/// The longest that a region group may delay the warnings.
const TIME_LIMIT: Duration = Duration::from_secs(3);

/// Warns of changed matchers that name a label, service, zone or region which does not exist.
///
/// The cluster is asked only if the documents of the run lack one.
pub(crate) async fn lint_matchers(
    client: &Client,
    documents: &[Manifest],
    applied: &mut [Applied],
) {
    let changed = documents.iter().zip(applied).filter_map(|(document, one)| match document {
        Manifest::Resource(resource) if one.changed => Some((resource, one)),
        _ => None,
    });
    let changed: Vec<(&Resource, &mut Applied)> = changed.collect();
    let mut known = declared_by(documents);
    if changed.iter().all(|(resource, _)| unknown_label_warnings(resource, &known).is_empty()) {
        return;
    }
    // A caller who may not read the resources learns nothing about them.
    if add_cluster_labels(&mut known, client).await.is_err() {
        return;
    }
    for (resource, one) in changed {
        one.warnings.extend(unknown_label_warnings(resource, &known));
    }
}

/// Adds the label values of the cluster. Errors: the client's own group cannot be read.
pub async fn add_cluster_labels(
    known: &mut KnownLabelValues,
    client: &Client,
) -> Result<(), Failure> {
    add_labels_from_region_group(known, client).await?;
    // Region groups inherit the matchers of the global group, also when that is named.
    let regions = match client.group() {
        Some(GLOBAL_NAME) => client.apart().of_all_groups().other_groups(),
        _ => client.other_groups(),
    };
    for name in regions {
        let group = client.in_group(&name);
        // A group without an answer costs a needless warning at most.
        let _ = tokio::time::timeout(
            TIME_LIMIT + client.leeway(),
            add_labels_from_region_group(known, &group),
        )
        .await;
    }
    Ok(())
}

async fn add_labels_from_region_group(
    known: &mut KnownLabelValues,
    client: &Client,
) -> Result<(), Failure> {
    cluster::for_each_service(client, |service| known.add_service(&service)).await?;
    let client = client.apart();
    let listed =
        rpc!(client.call("list zones"), registry.list_zones(pb::ListZonesRequest::default()))
            .await?;
    known.add("zone", listed.zones.into_iter().map(|zone| zone.name));
    // An agent may be in a region without a pool.
    let seen =
        rpc!(client.call("list members"), cluster.get_cluster(pb::GetClusterRequest::default()))
            .await?;
    let regions = seen.members.into_iter().map(|member| member.region);
    known.add("region", regions.filter(|region| !region.is_empty()));
    Ok(())
}

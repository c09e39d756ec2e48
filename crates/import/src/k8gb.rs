//! Converts the Gslb resources of k8gb: one service per host, with one pool for each cluster.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::DnsName;
use serde_json::json;

use super::draft::{Draft, address};
use super::tree::{Kind, Node};

/// Returns the objects of a document, which is one object or a list of them.
pub(super) fn objects(document: &Node) -> &[Node] {
    match kind(document) {
        Some("List" | "GslbList") => {
            document.ignore(&["apiVersion", "kind", "metadata"]);
            document.items("items")
        }
        _ => std::slice::from_ref(document),
    }
}

pub(super) fn kind(object: &Node) -> Option<&str> {
    object.at("kind")?.peek()
}

pub(super) fn convert<'a>(documents: &[&'a Node]) -> Vec<Draft<'a>> {
    let all: Vec<&Node> = documents.iter().flat_map(|document| objects(document)).collect();
    let mut by_host = BTreeMap::<DnsName, Vec<&Node>>::new();
    for gslb in all.iter().copied().filter(|object| kind(object) == Some("Gslb")) {
        let hosts = hosts(gslb, &all);
        if hosts.is_empty() {
            gslb.skip("the Gslb has no host; add its Ingress, or use `kubectl get gslb -o yaml`");
        }
        for host in hosts {
            match DnsName::host(host) {
                Ok(host) => by_host.entry(host).or_default().push(gslb),
                Err(_) => gslb.skip("one of its hosts is not a valid name"),
            }
        }
    }
    let services = by_host.into_iter().filter_map(|(host, clusters)| {
        let skip = |why: &str| clusters.iter().for_each(|gslb| gslb.skip(why));
        service(host, clusters.clone()).map_err(skip).ok()
    });
    services.collect()
}

/// Returns the hosts in the status, in the embedded Ingress, and in the one that it refers to.
fn hosts<'a>(gslb: &'a Node, all: &[&'a Node]) -> BTreeSet<&'a str> {
    let peek = |node: &'a Node, path| node.at(path).and_then(Node::peek);
    let referred = all.iter().filter(|object| {
        kind(object) == Some("Ingress")
            && peek(gslb, "spec.resourceRef.kind") == Some("Ingress")
            && peek(object, "metadata.name") == peek(gslb, "spec.resourceRef.name")
            && peek(object, "metadata.namespace") == peek(gslb, "metadata.namespace")
    });
    let referred =
        referred.inspect(|ingress| ingress.omit("only the host names of an Ingress are imported"));
    let rules = referred.flat_map(|ingress| ingress.items("spec.rules"));
    let rules = rules.chain(gslb.items("spec.ingress.rules")).chain(gslb.items("status.servers"));
    let reported = gslb.entries("status.serviceHealth").iter().map(|host| host.key.as_str());
    rules.filter_map(|rule| rule.text("host")).chain(reported).collect()
}

/// Converts the resources of one host, each from another cluster.
fn service(host: DnsName, clusters: Vec<&Node>) -> Result<Draft<'_>, &'static str> {
    let first = clusters[0];
    let mut draft = Draft::new(first, host.as_str());
    let strategy = first.at("spec.strategy").ok_or("the Gslb has no spec.strategy")?;
    draft.metadata["namespace"] = first.text("metadata.namespace").into();
    let ttl = strategy.number("dnsTtlSeconds").filter(|ttl: &u32| *ttl > 0).unwrap_or(30);
    draft.spec["dns"]["ttl"] = format!("{ttl}s").into();
    let policy = strategy.text("type");
    let weights = if policy == Some("roundRobin") { strategy.entries("weight") } else { &[] };
    match policy {
        Some("failover") => {
            draft.pool(strategy.text("primaryGeoTag").ok_or("the Gslb has no primaryGeoTag")?);
        }
        Some("roundRobin" | "geoip") => draft.spec["policy"] = json!({"multivalue": {"max": 32}}),
        _ => return Err("spec.strategy.type must be failover, roundRobin or geoip"),
    }
    if policy == Some("geoip") {
        strategy
            .omit_key("type", "DNS answers include all clusters until you add rules to policy.geo");
    }
    for weight in weights {
        draft.pool(&weight.key)["weight"] = weight.as_number::<u16>().into();
    }
    let port = if first.at("spec.ingress.tls").is_some() { 443 } else { 80 };
    for gslb in &clusters {
        add_cluster(&mut draft, gslb, port);
        consume_equal(gslb, first, "metadata.namespace");
        consume_equal(gslb, first, "spec.strategy");
    }
    if !weights.is_empty() {
        draft.weigh_pools();
    }
    if draft.spec["pools"].get(0).is_none() {
        draft.pool("main");
    }
    draft.spec["checks"] = json!([{"name": "tcp", "type": "tcp"}]);
    first.change(format!("k8gb follows pod readiness; the check connects to TCP port {port}"));
    let pools = draft.spec["pools"].as_array().map_or(&[][..], Vec::as_slice);
    if pools.len() < 2 || pools.iter().any(|pool| pool.get("endpoints").is_none()) {
        let reason = "addresses are missing; pass `kubectl get gslb -o yaml` of every cluster";
        first.remark(Kind::Note, reason);
    }
    (draft.origins, draft.host) = (clusters, Some(host));
    Ok(draft)
}

fn add_cluster(draft: &mut Draft<'_>, gslb: &Node, port: u16) {
    if let Some(tag) = gslb.text("status.geoTag") {
        draft.pool(tag);
        for ip in gslb.texts("status.loadBalancer.exposedIps") {
            draft.endpoint(tag, json!({"address": address(ip, port)}));
        }
    }
    gslb.entries("metadata.labels").iter().for_each(|label| draft.label(label));
    gslb.ignore(&["apiVersion", "kind", "spec.resourceRef"]);
    for key in ["serviceHealth", "healthyRecords", "hosts", "servers"] {
        gslb.ignore(&[&format!("status.{key}")]);
    }
    let Some(metadata) = gslb.at("metadata") else { return };
    metadata.ignore(&["name", "uid", "resourceVersion", "generation", "creationTimestamp"]);
    metadata.ignore(&["managedFields", "finalizers", "ownerReferences"]);
    let annotations = metadata.entries("annotations").iter();
    annotations
        .filter(|it| it.key.ends_with("/last-applied-configuration"))
        .for_each(Node::consume);
}

/// Consumes the values below a key of another cluster's resource that equal those of the first.
fn consume_equal(other: &Node, first: &Node, path: &str) {
    fn compare(other: &Node, first: &Node) {
        if other.peek().is_some() && other.peek() == first.peek() {
            other.consume();
        }
        for child in other.children() {
            first.at(&child.key).into_iter().for_each(|first| compare(child, first));
        }
    }
    if let Some((other, first)) = other.at(path).zip(first.at(path))
        && !std::ptr::eq(other, first)
    {
        compare(other, first);
    }
}

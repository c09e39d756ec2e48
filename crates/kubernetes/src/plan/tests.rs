//! From objects to the endpoints of a service.

use clap::Parser as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::*;
use crate::inventory::Object;

fn options(grant: &str) -> Options {
    let line = "k --cluster eu --endpoint 127.0.0.1:1 --ca a --cert b --key c --allow";
    Options::parse_from(line.split(' ').chain([grant]))
}

/// Returns an inventory in which all kinds are listed. Objects are `web/front` unless they are named.
fn inventory(objects: &[(Kind, Value)]) -> Inventory {
    let mut all: Inventory = Kind::ALL.into_iter().map(|kind| (kind, BTreeMap::new())).collect();
    for (kind, value) in objects {
        let mut object: DynamicObject = serde_json::from_value(value.clone()).unwrap();
        object.metadata.namespace = Some("web".into());
        object.metadata.name.get_or_insert("front".into());
        let reduced = Object::of(*kind, &object).map(|it| (Key::of(*kind, &object), it));
        all.entry(*kind).or_default().extend(reduced);
    }
    all
}

fn service(annotations: &[(&str, &str)]) -> (Kind, Value) {
    let annotations: BTreeMap<_, _> = annotations
        .iter()
        .map(|(key, value)| (format!("holdfast.internal/{key}"), value))
        .collect();
    let object = json!({
        "metadata": { "annotations": annotations },
        "spec": { "type": "LoadBalancer", "ports": [{ "name": "web", "port": 8080 }] },
        "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } },
    });
    (Kind::Service, object)
}

fn with((kind, mut object): (Kind, Value), part: &str, field: &str, value: Value) -> (Kind, Value) {
    object[part][field] = value;
    (kind, object)
}

fn shop() -> (Kind, Value) {
    service(&[("service", "shop")])
}

fn resource(kind: &str) -> (Kind, Value) {
    let target = json!({ "kind": kind, "name": "front" });
    (
        Kind::HoldfastService,
        json!({ "spec": { "service": "shop", "targetRef": target, "port": 81 } }),
    )
}

fn wanted(grant: &str, inventory: &Inventory, held: &[PoolEndpoint]) -> Vec<PoolEndpoint> {
    Plan::new(&options(grant), inventory).wanted(&"shop".parse().unwrap(), held)
}

fn shown(objects: &[(Kind, Value)]) -> String {
    let line = |PoolEndpoint { pool, endpoint: it }| {
        format!("{pool} {}:{}*{};", it.address, it.port, it.weight)
    };
    wanted("web=shop", &inventory(objects), &[]).into_iter().map(line).collect()
}

#[test]
fn each_kind_gives_its_addresses_and_its_port() {
    assert_eq!(shown(&[shop()]), "eu 192.0.2.1:8080*1;");
    let all = service(&[("service", "shop"), ("pool", "blue"), ("port", "web"), ("weight", "3")]);
    assert_eq!(shown(&[all]), "blue 192.0.2.1:8080*3;");
    assert_eq!(shown(&[service(&[]), resource("Service")]), "eu 192.0.2.1:81*1;");

    let host = json!({ "ingress": [{ "hostname": "lb.example.net" }] });
    let ingress = with((Kind::Ingress, shop().1), "status", "loadBalancer", host);
    let secure = with(ingress.clone(), "spec", "tls", json!([{}]));
    assert_eq!(shown(&[ingress]), "eu lb.example.net:80*1;");
    assert_eq!(shown(&[secure]), "eu lb.example.net:443*1;");

    let gateway = with((Kind::Gateway, shop().1), "spec", "listeners", json!([{ "port": 8443 }]));
    let twice = json!([{ "value": "192.0.2.7" }, { "value": "192.0.2.7" }]);
    assert_eq!(shown(&[with(gateway, "status", "addresses", twice)]), "eu 192.0.2.7:8443*1;");
}

#[test]
fn the_longest_names_fit_an_endpoint() {
    let (mut options, name) = (options("web=shop"), "a.b-c".repeat(50));
    options.cluster = "c".repeat(20).parse().unwrap();
    let inventory = inventory(&[with(shop(), "metadata", "name", name.into())]);
    let plan = Plan::new(&options, &inventory);
    assert_eq!(plan.wanted(&"shop".parse().unwrap(), &[]).len(), 1, "{:?}", plan.problems);
}

#[test]
fn a_mistake_is_explained_and_removes_nothing() {
    let held = wanted("web=shop", &inventory(&[shop()]), &[]);
    let two = json!([{ "name": "a", "port": 1 }, { "name": "b", "port": 2 }]);
    for (object, expected) in [
        (service(&[("servce", "shop")]), "holdfast.internal/servce: there is no such annotation"),
        (service(&[("pool", "eu")]), "holdfast.internal/service: it is required"),
        (service(&[("service", "Shop!")]), "holdfast.internal/service: \"Shop!\" is invalid"),
        (service(&[("service", "cart")]), "namespace web may not register into service cart"),
        (service(&[("service", "shop"), ("weight", "-1")]), "holdfast.internal/weight: \"-1\""),
        (service(&[("service", "shop"), ("weight", "70000")]), "from 0 to 65535"),
        (service(&[("service", "shop"), ("port", "0")]), "web (8080)"),
        (with(shop(), "spec", "ports", two), "a (1), b (2)"),
        (with(shop(), "spec", "type", "ClusterIP".into()), "must have the type LoadBalancer"),
        (with(shop(), "status", "loadBalancer", json!({})), "has no address"),
    ] {
        let (options, inventory) = (options("web=shop"), inventory(&[object]));
        let problems = Plan::new(&options, &inventory).problems;
        let (_, Problem(_, message)) = problems.values().next().expect(expected);
        assert!(message.contains(expected), "{message}");
        assert_eq!(wanted("web=shop", &inventory, &held), held, "{expected}");
    }
}

#[test]
fn an_endpoint_goes_with_its_object_its_annotation_or_its_grant() {
    let held = wanted("web=shop", &inventory(&[shop()]), &[]);
    let deleting = with(shop(), "metadata", "deletionTimestamp", "2026-01-01T00:00:00Z".into());
    for objects in
        [vec![], vec![service(&[])], vec![deleting], vec![service(&[("service", "cart")])]]
    {
        assert_eq!(wanted("web=*", &inventory(&objects), &held), [], "{objects:?}");
    }
    assert_eq!(wanted("other=shop", &inventory(&[shop()]), &held), []);
}

#[test]
fn a_kind_that_is_not_listed_keeps_its_endpoints() {
    let all = [shop(), resource("Service")];
    let held = wanted("web=shop", &inventory(&all), &[]);
    assert_eq!(held.len(), 2);
    for kind in [Kind::Service, Kind::HoldfastService] {
        let mut partial = inventory(&all);
        partial.remove(&kind);
        assert_eq!(wanted("web=shop", &partial, &held), held, "{kind:?}");
    }
    assert_eq!(wanted("web=shop", &Inventory::new(), &held), held);
    assert_eq!(wanted("web=shop", &inventory(&[resource("Service")]), &held), []);
}

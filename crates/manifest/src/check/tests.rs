//! The key groups behave as one flat map.

use std::collections::BTreeSet;

use holdfast_types::spec::Check;
use holdfast_types::stored::needed_for;
use holdfast_wire::Convert as _;

use super::CheckManifestKeys;
use super::keys::ManifestKeyGroup as _;
use crate::sample::{SERVICE, service};
use crate::{Format, Manifest, NoFiles, parse, to_json};

fn with_check(keys: &str) -> String {
    SERVICE.replace("type: tcp", keys)
}

fn refusal(keys: &str) -> String {
    parse(&with_check(keys), Format::Yaml, &NoFiles).expect_err(keys).to_string()
}

#[test]
fn no_key_is_declared_twice() {
    let names = CheckManifestKeys::names();
    assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
}

#[test]
fn an_error_before_the_type_has_its_line() {
    for wrong in ["max_latency: soon", "pathh: /"] {
        let error = refusal(&format!("port: 80,\n    {wrong},\n    type: http"));
        assert!(error.starts_with("line 8, "), "{error}");
    }
}

#[test]
fn a_key_of_another_type_is_accepted_only_without_a_value() {
    assert_eq!(service(&with_check("path: null, steps: [], type: tcp")), service(SERVICE));
    assert!(refusal("ttl: 5s, type: tcp").contains("has no such key (only heartbeat)"));
}

#[test]
fn shared_keys_are_exported_in_the_released_order() {
    let text = with_check("tls: {}, send: a, watch_connection: true, port: 25, type: tcp");
    let document = to_json(&Manifest::Service(service(&text))).expect("writable");
    let check = document["spec"]["checks"][0].as_object().expect("a map");
    let keys: Vec<&str> = check.keys().map(String::as_str).collect();
    let expected = "name type interval timeout rise fall confirm port watch_connection send tls";
    assert_eq!(keys.join(" "), expected);
}

#[test]
fn newer_keys_need_version_19_and_survive_protobuf() {
    for keys in [
        "address_family: ipv4",
        "address_family: ipv6",
        "address_family: prefer_ipv4",
        "address_family: prefer_ipv6",
        "max_body_bytes: 1024",
        "reject_http10: true",
        "max_header_latency: 1s",
        "require_tls: true",
        "reject_tls: true",
        "tls: { min_days_left: 7, leaf_only: true }",
        "tls: { verify: false, allow_expired: true }",
    ] {
        let check = service(&with_check(&format!("type: https, {keys}"))).checks.remove(0);
        assert_eq!(needed_for(&check), 19, "{keys}");
        assert_eq!(Check::from_proto(check.to_proto()).expect(keys), check);
    }
    let defaults = service(&with_check("type: https, address_family: any, reject_http10: false"));
    assert!(needed_for(&defaults.checks[0]) < 19);
}

#[test]
fn values_that_cannot_work_are_refused() {
    for (keys, expected) in [
        ("type: heartbeat, ttl: 5s, address_family: ipv4", "no effect in a heartbeat check"),
        (
            "type: transaction, steps: [{ name: a, type: http, address_family: ipv4 }]",
            "belongs to the transaction",
        ),
        ("type: http, max_body_bytes: 1023", "must be 1024 to 67108864"),
        ("type: http, max_body_bytes: 67108865", "must be 1024 to 67108864"),
        ("type: http, max_header_latency: 0s", "at least 1ms"),
        ("type: https, tls: { allow_expired: true }", "add verify: false"),
        ("type: https, tls: { leaf_only: true }", "add min_days_left"),
        ("type: http, require_tls: true, reject_tls: true", "contradicts require_tls"),
        (
            "type: https, follow_redirects: 1, reuse_connection: true, \
             tls: { min_days_left: 7, leaf_only: true }",
            "a handshake in every probe",
        ),
    ] {
        let error = refusal(keys);
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

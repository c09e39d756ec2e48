//! Which declarations of objectives are refused, and with which arithmetic.

use alloc::string::ToString;

use holdfast_types::spec::fixtures::service;
use serde_json::{Value, json};

use super::*;

fn slo(mut written: Value) -> Slo {
    written["service"] = json!("shop");
    serde_json::from_value(written).expect("it can be read")
}

fn asking(mut source: Value) -> Value {
    (source["url"], source["total"]) = (json!("http://prometheus.test:9090"), json!("sum(all)"));
    json!({ "indicator": "prometheus", "prometheus": source })
}

#[test]
fn a_wrong_objective_is_refused_with_its_field() {
    for (written, field) in [
        (json!({ "target": 100 }), "target"),
        (json!({ "target": 0, "alerts": false }), "target"),
        (json!({ "windows": ["28d", "28d"] }), "windows"),
        (json!({ "weights": { "eu": 0 } }), "weights"),
        (json!({ "owner": " " }), "owner"),
        (json!({ "labels": { "": "x" } }), "labels"),
        (json!({ "threshold": "200ms" }), "threshold"),
        (json!({ "indicator": "latency" }), "threshold"),
        (json!({ "method": "timeslices" }), "method"),
        (json!({ "indicator": "events", "method": "timeslices" }), "slice_target"),
        (json!({ "indicator": "events", "unknown": "up" }), "unknown"),
        (json!({ "indicator": "prometheus" }), "prometheus"),
        (json!({ "slice": "0s" }), "slice"),
        (json!({ "slice": "1500ms" }), "slice"),
        (json!({ "min_bad": 0 }), "min_bad"),
        (json!({ "gate": { "block_below": 30 } }), "gate.block_below"),
        (asking(json!({})), "prometheus"),
        (asking(json!({ "good": "a", "bad": "b" })), "prometheus"),
        (asking(json!({ "bad": "b", "tenant": "a\nb" })), "prometheus.tenant"),
        (asking(json!({ "bad": "b", "token": "sealed:cut" })), "prometheus.token"),
        (asking(json!({ "bad": "b", "password": "p" })), "prometheus.user"),
        (asking(json!({ "bad": "b", "user": "u:p", "password": "p" })), "prometheus.user"),
        (asking(json!({ "bad": "b", "user": "u", "password": "p\n" })), "prometheus.password"),
        (
            asking(json!({ "bad": "b", "user": "u", "password": "p", "token": "t" })),
            "prometheus.token",
        ),
        (asking(json!({ "bad": "b", "ca_pem": "/etc/ca.pem" })), "prometheus.ca_pem"),
        (asking(json!({ "bad": "b", "scrape": "30s" })), "slice"),
    ] {
        let refused = slo(written.clone()).validate().expect_err(field);
        assert_eq!(refused.field, field, "{written}: {refused}");
    }
    assert_eq!(slo(asking(json!({ "bad": "sum(\n  failed)" }))).validate(), Ok(()));
}

#[test]
fn alerts_that_cannot_work_are_refused_with_the_arithmetic() {
    let month = |target: f64| json!({ "target": target, "windows": ["30d"] });
    let coarse =
        |slice| json!({ "target": 99.9, "windows": ["30d"], "slice": slice, "min_bad": 1 });
    for (mut written, problem) in [
        (month(93.0), "it needs 14.4 × 7 % of failures, which is 100 % or more"),
        (month(93.05), "write a target above 93.06"),
        (coarse("60s"), "51.8s of downtime page somebody, which is within 1 × 1m"),
        (json!({ "target": 99.9, "windows": ["3d"] }), "need a budget of 7d at least"),
    ] {
        let refused = slo(written.clone()).validate().expect_err(problem).to_string();
        assert!(refused.contains(problem), "{refused}");
        written["alerts"] = json!(false);
        assert_eq!(slo(written).validate(), Ok(()));
    }
    for right in [month(93.06), coarse("10s")] {
        assert_eq!(slo(right).validate(), Ok(()));
    }
}

#[test]
fn the_tier_gives_the_target_and_the_service_the_names_of_weights() {
    let mut service = service();
    let refused = |written, service: &Service| slo(written).validate_for(service).err();
    assert_eq!(refused(json!({}), &service).expect("it has no tier").field, "target");
    service.dns.tier = Tier::new(2);
    assert_eq!(refused(json!({ "weights": { "eu": 4 } }), &service), None);
    let unknown = refused(json!({ "weights": { "asia": 4 } }), &service);
    assert_eq!(unknown.expect("there is no such pool").field, "weights");
    let target = |tier| Some(SloTerms::of(&slo(json!({})), Tier::new(tier))?.target.0);
    let usual = [Some(999_900), Some(999_000), Some(995_000), Some(990_000), None];
    assert_eq!([0, 1, 2, 3, 4].map(target), usual);
}

#[test]
fn the_factors_of_the_rules_follow_from_the_period() {
    for (window, factors) in [
        ("30d", [14.4, 6.0, 3.0, 1.0]),
        ("28d", [13.44, 5.6, 2.8, 28.0 / 30.0]),
        ("90d", [43.2, 18.0, 9.0, 3.0]),
        ("7d", [13.44, 3.5, 1.4, 0.98]),
    ] {
        let written = json!({ "target": 99.9, "windows": ["month", window] });
        let terms = SloTerms::of(&slo(written), None).expect("it has a target");
        for (rule, factor) in terms.rules().iter().zip(factors) {
            assert!((rule.factor(terms.period) - factor).abs() < 1e-9, "{window} {rule:?}");
        }
    }
}

#[test]
fn the_password_of_prometheus_is_a_secret() {
    let mut slo = slo(asking(json!({ "bad": "b", "user": "u", "password": "p" })));
    assert_eq!(slo.validate(), Ok(()));
    assert_eq!(slo.secrets(), [("prometheus.password", &mut "p".to_string())]);
}

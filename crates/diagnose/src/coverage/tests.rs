//! Seeded gaps are all found, and the scores follow from them.

use std::time::Duration;

use holdfast_failover::decision::{Basis, Cause, Selection, Served};
use holdfast_manifest::sample::service;
use holdfast_ops::resource::RecoveryPlan;
use holdfast_state::log::event::Event;
use holdfast_types::spec::Address;
use holdfast_types::{Epoch, Timestamp};
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use super::*;
use crate::testing::not_ready;

const DAY: Duration = Duration::from_secs(86_400);

/// A service that meets every criterion.
const WHOLE: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  tier: 0
  dns: { name: shop.example.test }
  pools:
    - { name: eu, region: eu, endpoints: [{ name: e1, address: "192.0.2.1:80" }] }
    - { name: us, region: us, endpoints: [{ name: e2, address: "192.0.2.2:80" }] }
  checks: [{ name: tcp, type: tcp }]
  objectives: { rto: 60s }
  redundancy: { policy: N+1, anti_affinity: { host: { e1: h1, e2: h2 } } }
  owner: { team: pay, runbook: "https://wiki.example/shop", runbook_reviewed: 2026-06-01 }
"#;

/// A cluster with that service, after these replacements in its manifest.
pub(crate) fn inventory(replacements: &[(&str, &str)]) -> Inventory {
    let replace = |text: String, (old, new): &(&str, &str)| text.replace(old, new);
    let shop = service(&replacements.iter().fold(WHOLE.to_owned(), replace));
    let now: Timestamp = "2026-06-30T00:00:00Z".parse().expect("a moment");
    Inventory {
        now,
        is_complete: true,
        with_slo: Some([shop.id.clone()].into()),
        failovers: [(shop.id.clone(), now.before(30 * DAY))].into(),
        known_since: Some(Timestamp(0)),
        unchecked: Vec::new(),
        preparation: plans::PlanCoverage::default(),
        services: vec![(shop, String::new())],
        ..Inventory::default()
    }
}

fn found(inventory: &Inventory) -> Vec<String> {
    let gaps = assess(inventory).into_iter().flat_map(|one| one.gaps);
    gaps.map(|gap| format!("{}: {}", gap.criterion.label(), gap.finding.text)).collect()
}

#[test]
fn each_gap_of_a_declaration_is_found_alone() {
    assert_eq!(found(&inventory(&[])), [""; 0]);
    for (old, new, gap) in [
        ("region: us", "region: eu", "second_region: no endpoint in a second region"),
        ("team: pay, ", "", "owner: no owning team"),
        ("runbook: \"https://wiki.example/shop\", ", "", "runbook: no runbook"),
        ("2026-06-01", "2026-01-01", "runbook: the runbook was last reviewed on 2026-01-01"),
        (
            "N+1",
            "2N, needs: 2",
            "redundancy: redundancy policy 2N requires 4 endpoints, but the service has 2",
        ),
        ("e2: h2", "e2: h1", "anti_affinity: e1, e2 share host h1"),
        ("e2: h2", "e3: h2", "anti_affinity: no host is defined for e2"),
        (
            "  owner:",
            "  depends_on: [{ service: db }, { service: news, type: soft }]\n  owner:",
            "dependencies: unmonitored dependencies: db",
        ),
    ] {
        assert_eq!(found(&inventory(&[(old, new)])), [gap]);
    }
}

#[test]
fn what_the_cluster_says_makes_gaps_and_what_it_does_not_say_makes_none() {
    let mut cluster = inventory(&[]);
    cluster.services[0].1 = "60s cannot be reached".to_owned();
    cluster.with_slo = Some([].into());
    cluster.now = cluster.now + DAY;
    let expected = [
        "recovery_time: the RTO of 60s cannot be reached",
        "objective: no SLO",
        "drill: no failover or drill in 30 days; the last was 31d ago",
    ];
    assert_eq!(found(&cluster), expected);
    assert_eq!(assess(&cluster)[0].criteria, 8);
    cluster.with_slo = None;
    for known_since in [None, Some(cluster.now.before(DAY))] {
        cluster.known_since = known_since;
        assert_eq!((found(&cluster).len(), assess(&cluster)[0].criteria), (1, 6));
    }
}

#[test]
fn the_tier_says_how_recent_a_drill_has_to_be() {
    for (tier, days) in [("tier: 0", 30), ("tier: 1", 90), ("tier: 2", 180), ("tier: 3", 365)] {
        let mut cluster = inventory(&[("tier: 0", tier)]);
        for (ago, gaps) in [(days, 0), (days + 1, 1)] {
            let last = cluster.now.before(ago * DAY);
            cluster.failovers.values_mut().for_each(|at| *at = last);
            assert_eq!(found(&cluster).len(), gaps, "{tier}, {ago} days");
        }
    }
    let mut best_effort = inventory(&[("tier: 0", "tier: 4"), ("region: us", "region: eu")]);
    best_effort.failovers = [].into();
    best_effort.with_slo = Some([].into());
    assert_eq!(found(&best_effort), [""; 0]);
}

#[test]
fn plans_count_only_in_a_cluster_that_has_one() {
    let with = |service: &str, step: Value, check: pb::PlanCheck| {
        let mut cluster = inventory(&[("rto: 60s", "rto: 60s, rpo: 5s")]);
        assert_eq!((found(&cluster).len(), assess(&cluster)[0].criteria), (0, 8));
        let plan = json!({ "services": [service], "steps": [step] });
        let plan: RecoveryPlan = serde_json::from_value(plan).expect("a plan");
        cluster.preparation.add(plan, check);
        found(&cluster)
    };
    let lagging = |seconds: i64| {
        let result = pb::CallResult { millionths: Some(seconds * 1_000_000), ..Default::default() };
        let action = "lag".into();
        let service = Some("shop".into());
        let result = Some(result);
        let inquiries = vec![pb::HookInquiry { action, service, result, ..Default::default() }];
        pb::PlanCheck { inquiries, ..Default::default() }
    };
    let lag = || json!({ "type": "lag", "hook": "pg" });
    assert_eq!(with("shop", lag(), lagging(5)), [""; 0]);
    assert!(with("shop", lag(), lagging(6))[0].starts_with("recovery_point: replication lag is 6"));
    assert_eq!(
        with("other", lag(), lagging(5)),
        ["plan: no recovery plan covers this stateful service"]
    );
    let expected = [
        "plan: plan away is not ready",
        "recovery_point: the RPO is not measured: its plan has no lag step",
    ];
    assert_eq!(with("shop", json!({ "type": "switch" }), not_ready("away")), expected);
}

#[test]
fn a_service_with_a_declared_drill_has_to_pass_it_whatever_failed_over() {
    let mut cluster = inventory(&[]);
    let shop = cluster.services[0].0.id.clone();
    let drill = "weekly".parse().expect("a name");
    cluster.preparation.drills.insert(shop, drill);
    assert_eq!(found(&cluster), [""; 0]);
    cluster.preparation.overdue.insert("shop".into());
    assert_eq!(found(&cluster), ["drill: no successful drill in 30 days"]);
}

#[test]
fn only_a_pool_that_is_left_for_another_makes_a_failover() {
    let answer = |pools: &[&str], basis| {
        let served = pools.iter().map(|pool| Served {
            pool: pool.parse().expect("a name"),
            endpoint: "e1".parse().expect("a name"),
            address: Address::Ip([192, 0, 2, 1].into()),
            port: 80,
            weight: 1,
        });
        Selection { served: served.collect(), basis, ..Selection::default() }
    };
    let counts = |from: &[&str], to: &[&str], basis, cause| {
        let from = answer(from, Basis::Healthy);
        let to = answer(to, basis);
        let epoch = Epoch(1);
        let trouble_since = None;
        let all_down = None;
        Event::SelectionChanged { epoch, from, to, cause, trouble_since, all_down }
            .is_pool_failover()
    };
    assert!(counts(&["eu"], &["us"], Basis::Healthy, Cause::Failed));
    assert!(counts(&["eu", "us"], &["us"], Basis::Ordered, Cause::Ordered));
    assert!(!counts(&["eu", "eu"], &["eu"], Basis::Healthy, Cause::Failed));
    assert!(!counts(&["eu"], &["us"], Basis::Healthy, Cause::Declared));
    assert!(!counts(&["eu"], &[], Basis::AllDown, Cause::Failed));
}

#[test]
fn each_tier_has_a_score_that_fail_under_holds() {
    let mut cluster = inventory(&[("tier: 0", "tier: 2"), ("team: pay, ", "")]);
    cluster.services.extend(inventory(&[]).services);
    let all = assess(&cluster);
    assert_eq!(check(&all, &[], 87), Ok(()));
    let failure = check(&all, &[], 88).expect_err("tier 2 is under it");
    assert_eq!(failure.message(), "the coverage is under 88 %: tier 2 has 87 %");
    assert!(check(&all, &["drills are not checked".to_owned()], 0).is_err());
    assert!(check(&[], &[], 0).is_err(), "a mistyped namespace does not pass");
}

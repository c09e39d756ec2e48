//! The worked examples of the availability arithmetic, and where its terms come from.

use alloc::vec::Vec;

use holdfast_types::spec::{
    FailoverRules, HeartbeatCheck, Policy, Quorum, ServiceContext, ServiceDns, TcpCheck,
};

use super::*;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn check(name: &str, interval: u64, timeout: u64, fall: u16, confirm: u64) -> Check {
    Check {
        interval: seconds(interval),
        timeout: seconds(timeout),
        rise: 2,
        fall,
        confirm: seconds(confirm),
        ..Check::new(name.parse().expect("a label"), CheckKind::Tcp(TcpCheck::default()))
    }
}

fn service(checks: Vec<Check>) -> Service {
    let name = holdfast_types::DnsName::new("shop.example.test").expect("a name");
    Service {
        id: "shop".parse().expect("an id"),
        dns: ServiceDns::new(name, seconds(30)),
        policy: Policy::Failover,
        pools: Vec::new(),
        checks,
        quorum: Quorum::default(),
        failover: FailoverRules {
            hold_down: Duration::ZERO,
            cooldown: Duration::ZERO,
            max_moves: 6,
            window: seconds(60),
            ..FailoverRules::default()
        },
        context: ServiceContext::default().into(),
    }
}

/// A commit of 2 s at the worst and a publication of 1 s, as in the examples.
const GROUP: GroupTimes = GroupTimes {
    election: Duration::from_secs(1),
    round_trip: Duration::from_millis(10),
    publish: Duration::from_secs(1),
    doubt: Duration::ZERO,
};

#[test]
fn the_worked_examples_come_out() {
    for (what, confirm, detection, total) in
        [("without confirm", 10, 34, 67), ("with confirm", 1, 20, 53)]
    {
        let declared = service(Vec::from([check("http", 10, 4, 3, confirm)]));
        let recovery = predict(&declared, seconds(30), GROUP);
        let worst = recovery.terms.map(|term| term.worst);
        assert_eq!(worst, [seconds(detection), seconds(2), seconds(1), seconds(30)], "{what}");
        assert_eq!(recovery.total().worst, seconds(total), "{what}");
    }
}

#[test]
fn the_timeouts_of_a_transaction_follow_each_other() {
    let kind = CheckKind::Transaction(holdfast_types::spec::TransactionCheck::default());
    assert_eq!(detection(&Check { kind, ..check("buy", 10, 4, 3, 1) }).worst, seconds(22));
}

#[test]
fn an_exclusive_service_waits_for_its_lease_and_for_no_cache() {
    let mut declared = service(Vec::from([check("http", 2, 1, 1, 1)]));
    declared.failover.exclusive = Some(holdfast_types::spec::Exclusive::default());
    let recovery = predict(&declared, seconds(30), GROUP);
    assert_eq!(recovery.terms.map(|term| term.worst.as_millis()), [3000, 2000, 11_200, 0]);
    let [detection, _, publish, _] = recovery.terms;
    assert_eq!((detection.median + publish.median).as_millis(), 11_200 - 1250, "they overlap");
    assert_eq!(recovery.remedy(), "a shorter failover.exclusive.lease");
}

#[test]
fn the_tiers_come_out() {
    for (interval, timeout, fall, confirm, ttl, worst) in [
        (5, 2, 3, 1, 20, 34),
        (10, 4, 3, 1, 30, 53),
        (30, 5, 3, 30, 60, 158),
        (60, 10, 3, 60, 300, 493),
    ] {
        let declared = service(Vec::from([check("up", interval, timeout, fall, confirm)]));
        let recovery = predict(&declared, seconds(ttl), GROUP);
        assert_eq!(recovery.total().worst, seconds(worst), "ttl {ttl}");
    }
}

#[test]
fn the_median_is_half_an_interval_and_half_a_ttl_less() {
    let declared = service(Vec::from([check("http", 10, 4, 3, 10)]));
    let recovery = predict(&declared, seconds(30), GROUP);
    let median = recovery.terms.map(|term| term.median);
    assert_eq!(median, [seconds(29), Duration::from_millis(10), seconds(1), seconds(15)]);
}

#[test]
fn the_slowest_check_counts_and_the_longest_part_is_named() {
    let quick = check("quick", 1, 0, 1, 1);
    let slow = check("slow", 60, 10, 3, 60);
    let recovery = predict(&service(Vec::from([quick.clone(), slow])), seconds(30), GROUP);
    assert_eq!(recovery.check.as_ref().map(CheckName::as_str), Some("slow"));
    assert_eq!(recovery.dominant(), Part::Detection);
    let recovery = predict(&service(Vec::from([quick])), seconds(30), GROUP);
    assert_eq!(recovery.dominant(), Part::Ttl);
}

#[test]
fn a_heartbeat_is_missed_after_its_ttl() {
    let kind = CheckKind::Heartbeat(HeartbeatCheck { ttl: seconds(15) });
    let beat = Check { kind, ..check("beat", 10, 4, 3, 1) };
    let recovery = predict(&service(Vec::from([beat])), seconds(30), GROUP);
    assert_eq!(recovery.terms[0].worst, seconds(15));
}

#[test]
fn a_slow_detection_is_mended_by_the_settings_that_count_for_its_check() {
    let probed = check("up", 60, 10, 3, 60);
    let kind = CheckKind::Heartbeat(HeartbeatCheck { ttl: seconds(60) });
    let beat = Check { kind, ..check("beat", 10, 4, 3, 1) };
    for (check, remedy) in [
        (probed, "a shorter interval, timeout or confirm, or a smaller fall"),
        (beat, "a shorter ttl of the check"),
    ] {
        let recovery = predict(&service(Vec::from([check])), seconds(30), GROUP);
        assert_eq!((recovery.dominant(), recovery.remedy()), (Part::Detection, remedy));
    }
}

#[test]
fn a_site_outage_adds_the_wait_for_slots_and_names_the_limit() {
    let mut declared = service(Vec::from([check("http", 10, 4, 3, 1)]));
    declared.context.objectives.rto = Some(seconds(60));
    assert_eq!(SiteOutage::default().rto_shortfall(&declared, seconds(5), GROUP), None);
    let probes = ProbeDelay { per_round: seconds(20), limit: Some(ProbeLimit::PerHost) };
    let outage = SiteOutage { probes, takeover: seconds(3) };
    let missed = outage.rto_shortfall(&declared, seconds(5), GROUP).expect("probes wait too long");
    let expected = "60s cannot be reached: detection 82.5s + commit 2s + publish 1s + ttl 30s = \
        115.5s if all endpoints hang at once; raise probe.per_host";
    assert_eq!(alloc::format!("{missed}"), expected);
}

#[test]
fn a_fast_check_waits_for_the_new_leader_to_take_over() {
    let declared = service(Vec::from([check("http", 2, 1, 1, 1)]));
    let outage = SiteOutage { takeover: seconds(10), ..SiteOutage::default() };
    assert_eq!(
        outage.predict_recovery(&declared, Duration::ZERO, GROUP).total().worst,
        seconds(13)
    );
}

#[test]
fn an_objective_that_cannot_be_reached_comes_with_its_arithmetic() {
    let missed = |rto, floor| {
        let mut declared = service(Vec::from([check("http", 10, 4, 3, 1)]));
        declared.context.objectives.rto = Some(seconds(rto));
        shortfall(&declared, seconds(floor), GROUP).map(|missed| alloc::format!("{missed}"))
    };
    assert_eq!(missed(53, 5), None);
    let expected = "52s cannot be reached: detection 20s + commit 2s + publish 1s + ttl 30s = 53s \
        at the worst; it needs a shorter dns.ttl, or a longer rto";
    assert_eq!(missed(52, 5).as_deref(), Some(expected));
    assert!(missed(53, 31).is_some(), "the floor outranks the declared TTL");
}

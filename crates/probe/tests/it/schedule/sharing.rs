//! Services that check the same address in the same way share their probes.

use holdfast_failover::placement::ProbeFault;
use holdfast_types::spec::{CheckEffect, ProbeAddress};

use super::*;
use crate::fixture::{spec, trusting};

fn on_one_address(count: usize) -> Vec<Service> {
    (0..count).map(|n| service(&format!("s{n}"), vec![place("a", 1)], vec![tcp_check()])).collect()
}

/// Starts a scheduler that shares probes, and waits until every target is up.
async fn sharing(services: &[Service]) -> Stage {
    let stage = Stage::of(services);
    stage.script.shares.store(true, Ordering::Relaxed);
    sleep(5 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), services.len());
    stage.script.forget();
    stage
}

#[tokio::test(start_paused = true)]
async fn one_probe_in_each_interval_serves_all_services() {
    let stage = sharing(&on_one_address(50)).await;
    sleep(20 * SECOND).await;
    assert!((19..=21).contains(&stage.script.count()), "{}", stage.script.count());
}

fn with_long_interval(count: usize) -> Vec<Service> {
    let mut services = on_one_address(count);
    for service in &mut services {
        service.checks[0].interval = 3600 * SECOND;
    }
    services
}

#[tokio::test(start_paused = true)]
async fn services_that_are_added_within_a_second_share_their_first_probes() {
    let services = with_long_interval(60);
    for (does, state, threshold) in
        [(Does::Pass, ObserverState::Up, 2), (Does::Refuse, ObserverState::Down, 3)]
    {
        let stage = sharing(&[]).await;
        stage.script.set_all(does);
        for count in 1..=services.len() {
            stage.view.send_replace(Arc::new(view(&services[..count])));
            sleep(ms(50)).await;
        }
        sleep(SECOND + ms(210)).await;
        assert_eq!(stage.count(state), services.len());
        // Three seconds touch four periods, and one regular probe may fall into them.
        assert!(stage.script.count() <= 4 * threshold + 1, "{does:?}: {}", stage.script.count());
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_service_is_probed_within_a_second_and_inherits_no_result() {
    let services = with_long_interval(2);
    for delay in [0, 250, 500, 750] {
        let stage = sharing(&services[..1]).await;
        sleep(ms(delay)).await;
        stage.digest.take_changes();
        stage.script.set_all(Does::Refuse);
        let added = Instant::now();
        stage.view.send_replace(Arc::new(view(&services)));
        let changes = stage.changes().await;
        assert_eq!(changes[0].target, target("s1", "a"));
        assert_eq!(changes[0].state, ObserverState::Down);
        let probes = stage.script.probes_of("a");
        assert_eq!(probes, [probes[0], probes[0] + ms(100), probes[0] + ms(200)]);
        assert!(probes[0] <= added + SECOND, "{:?}", probes[0] - added);
    }
}

#[tokio::test(start_paused = true)]
async fn every_service_suspects_a_failure_and_goes_down() {
    for does in [Does::Refuse, Does::Hang] {
        let stage = sharing(&on_one_address(50)).await;
        stage.script.set("a", does);
        stage.digest.suspected().await;
        assert_eq!(stage.digest.take_suspects().len(), 50, "{does:?}");
        assert_eq!(stage.count(ObserverState::Down), 0, "{does:?}");
        sleep(SECOND).await;
        assert_eq!(stage.count(ObserverState::Down), 50, "{does:?}");
        assert!(stage.script.count() < 10, "{does:?}: {}", stage.script.count());
    }
}

#[tokio::test(start_paused = true)]
async fn each_service_keeps_its_own_rise() {
    let mut services = on_one_address(2);
    services[1].checks[0].rise = 10;
    let stage = sharing(&services).await;
    stage.script.set("a", Does::Refuse);
    sleep(3 * SECOND).await;
    stage.digest.take_changes();
    stage.script.set("a", Does::Pass);
    stage.changes().await;
    let states = ["s0", "s1"].map(|name| stage.state(&target(name, "a")));
    assert_eq!(states, [Some(ObserverState::Up), Some(ObserverState::Down)]);
}

#[tokio::test(start_paused = true)]
async fn the_others_go_on_when_a_service_is_removed_during_its_round() {
    let services = on_one_address(3);
    let stage = sharing(&services).await;
    stage.script.set("a", Does::Hang);
    while stage.script.count() == 0 {
        sleep(ms(1)).await;
    }
    stage.view.send_replace(Arc::new(view(&services[1..])));
    sleep(5 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Down), 2);
    stage.script.set("a", Does::Pass);
    sleep(3 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 2);
}

#[tokio::test(start_paused = true)]
async fn a_drill_reaches_only_its_own_service() {
    let services = on_one_address(3);
    for drilled in &services {
        let (stage, mut faulty) = (sharing(&services).await, view(&services));
        let status = faulty.services.get_mut(&drilled.id).expect("declared");
        Arc::make_mut(&mut Arc::make_mut(status).guidance).probe_fault =
            Some(Box::new(ProbeFault {
                drill: "weekly".parse().expect("valid"),
                endpoints: [a().endpoint].into(),
                since: Timestamp(5000),
                until: Timestamp(65_000),
                refuse: true,
            }));
        stage.view.send_replace(Arc::new(faulty));
        sleep(3 * SECOND).await;
        let mut detected = stage.digest.full();
        detected.retain(|opinion| opinion.drill_fault.is_some());
        let detected: Vec<_> = detected.iter().map(|opinion| &opinion.target.service).collect();
        assert_eq!(detected, [&drilled.id]);
        assert_eq!(stage.digest.take_suspects(), [target(drilled.id.name(), "a")]);
    }
}

#[test]
fn probes_are_identical_only_if_nothing_that_they_send_or_judge_differs() {
    let is_shared = |check: HttpCheck, change: fn(&mut ProbeSpec)| {
        let one = spec(place("a", 1), CheckKind::Http(check), ms(500));
        let mut other = one.clone();
        change(&mut other);
        ProbeIdentity::of(&one).is_some_and(|identity| ProbeIdentity::of(&other) == Some(identity))
    };
    let rename = |other: &mut ProbeSpec| {
        other.target = target("cart", "b");
        other.service = DnsName::new("cart.test").expect("valid");
        other.endpoint.name = other.target.endpoint.clone();
        (other.check.rise, other.check.effect) = (7, CheckEffect::Advisory);
    };
    assert!(is_shared(http(), rename));
    assert!(!is_shared(HttpCheck { tls: Some(trusting("")), ..http() }, rename));
    assert!(!is_shared(HttpCheck { follow_redirects: 1, ..http() }, rename));
    assert!(!is_shared(HttpCheck { body: b"order".to_vec(), ..http() }, |_| {}));
    let shares = |method: &str| is_shared(HttpCheck { method: method.into(), ..http() }, |_| {});
    assert_eq!(["GET", "HEAD", "OPTIONS"].map(shares), [true; 3]);
    assert_eq!(["POST", "PUT", "PATCH", "DELETE", "PURGE", "get"].map(shares), [false; 6]);
    let changes: [fn(&mut ProbeSpec); 13] = [
        |other| other.check.kind = CheckKind::Http(HttpCheck { require_tls: true, ..http() }),
        |other| other.check.kind = CheckKind::Http(HttpCheck { reject_tls: true, ..http() }),
        |other| {
            let probe = ProbeAddress { address: place("a", 2).address, port: 80 };
            other.endpoint.probe = Some(probe.into());
        },
        |other| other.needs_ipv4 ^= true,
        |other| other.check.timeout *= 2,
        |other| other.check.fall += 1,
        |other| other.check.confirm += ms(1),
        |other| other.target = target("pay/shop", "a"),
        |other| other.endpoint = place("a", 2),
        |other| other.endpoint.port += 1,
        |other| other.check.interval *= 2,
        |other| other.check.latency_factor = Some(2),
        |other| other.check.kind = CheckKind::Http(HttpCheck { host: Some("x".into()), ..http() }),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        assert!(!is_shared(http(), change), "change {number}");
    }
}

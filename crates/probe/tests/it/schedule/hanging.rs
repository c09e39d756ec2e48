//! More endpoints hang than a configured limit has slots for.

use super::*;

/// 200 endpoints want 100 places of 16, beside the service of [`one`]. All work at first.
async fn crowded(on_its_host: bool) -> Stage {
    crowded_by("default", on_its_host).await
}

async fn crowded_by(namespace: &str, on_its_host: bool) -> Stage {
    crowded_into(16, namespace, on_its_host).await
}

async fn crowded_into(slots: usize, namespace: &str, on_its_host: bool) -> Stage {
    let other = |n: u8| {
        let host = if on_its_host { 1 } else { n + 2 };
        endpoint(&format!("e{n}"), ([192, 0, 2, host], 1000 + u16::from(n)).into())
    };
    let rare = Check { interval: 10 * SECOND, timeout: 5 * SECOND, ..tcp_check() };
    let many = service("many", (0..200).map(other).collect(), vec![rare]);
    let many = Service { id: ServiceId::new(&format!("{namespace}/many")).expect("valid"), ..many };
    let max_concurrency = if on_its_host { 512 } else { slots };
    let config = SchedulerConfig { max_concurrency, per_host: slots, ..SchedulerConfig::default() };
    let stage = Stage::new(view(&[one(), many]), config);
    stage.script.set("a", Does::Pass);
    sleep(30 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 201);
    stage.script.set_all(Does::Hang);
    stage
}

async fn becomes(stage: &Stage, state: ObserverState, within: Duration) -> bool {
    let reached = async {
        while stage.state(&a()) != Some(state) {
            stage.changes().await;
        }
    };
    timeout(within, reached).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn endpoints_that_hang_delay_no_verdict_on_another() {
    for on_its_host in [false, true] {
        let stage = crowded(on_its_host).await;
        sleep(400 * SECOND).await;
        for fault in [Does::Refuse, Does::Hang] {
            assert!(becomes(&stage, ObserverState::Up, 2 * SECOND).await);
            stage.script.set("a", fault);
            assert!(becomes(&stage, ObserverState::Down, 3 * SECOND).await, "{fault:?}");
            stage.script.set("a", Does::Pass);
        }
        assert!(stage.script.most_active.load(Ordering::Relaxed) <= 16);
    }
}

#[tokio::test(start_paused = true)]
async fn each_endpoint_that_hangs_is_found_down_in_its_turn() {
    let (stage, mut down) = (crowded(false).await, std::collections::BTreeSet::new());
    let all = async {
        while down.len() < 200 {
            let changes = stage.changes().await.into_iter();
            down.extend(
                changes.filter(|one| one.state == ObserverState::Down).map(|one| one.target),
            );
        }
    };
    assert!(timeout(400 * SECOND, all).await.is_ok(), "{} are down", down.len());
    stage.script.set_all(Does::Pass);
    sleep(20 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 201);
}

#[tokio::test(start_paused = true)]
async fn a_probe_without_a_place_names_the_limit() {
    for (on_its_host, limit) in [(false, "probe.max_concurrency"), (true, "probe.per_host")] {
        let stage = crowded_into(8, "default", on_its_host).await;
        sleep(400 * SECOND).await;
        let reasons =
            Vec::from_iter(stage.digest.full().into_iter().filter_map(|one| one.abstention));
        assert!(!reasons.is_empty());
        assert!(reasons.iter().all(|why| why.detail.contains(limit)), "{reasons:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_found_while_the_others_begin_to_hang() {
    for after in [0, 3, 8, 20, 45, 90] {
        let stage = crowded(false).await;
        sleep(after * SECOND).await;
        stage.script.set("a", Does::Refuse);
        assert!(becomes(&stage, ObserverState::Down, 15 * SECOND).await, "after {after} s");
    }
}

#[tokio::test(start_paused = true)]
async fn one_more_that_hangs_is_found_down_and_stays_so() {
    for after in [0, 3, 8, 20, 45, 90] {
        let stage = crowded(true).await;
        sleep(after * SECOND).await;
        stage.script.set("a", Does::Hang);
        assert!(becomes(&stage, ObserverState::Down, 20 * SECOND).await, "after {after} s");
        assert!(!becomes(&stage, ObserverState::Unknown, 60 * SECOND).await, "after {after} s");
    }
}

#[tokio::test(start_paused = true)]
async fn another_namespace_that_begins_to_hang_delays_no_verdict() {
    for (on_its_host, after) in [(false, 1), (false, 8), (true, 3), (true, 20)] {
        let stage = crowded_by("noisy", on_its_host).await;
        assert!(!becomes(&stage, ObserverState::Unknown, after * SECOND).await);
        stage.script.set("a", Does::Refuse);
        assert!(becomes(&stage, ObserverState::Down, 3 * SECOND).await, "after {after} s");
    }
}

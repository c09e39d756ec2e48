//! Endpoints that fall silent or become slow, with the defaults of an interval of 5 s.

use super::*;

const TIMEOUT: Duration = Duration::from_millis(2500);

/// A scheduler whose endpoint has long answered at once.
async fn settled(fall: u16, config: SchedulerConfig) -> Stage {
    let usual =
        Check { interval: 5 * SECOND, timeout: TIMEOUT, confirm: ms(500), fall, ..tcp_check() };
    let stage = Stage::new(view(&[service("shop", vec![place("a", 1)], vec![usual])]), config);
    sleep(60 * SECOND).await;
    stage.digest.take_changes();
    stage.script.forget();
    stage
}

/// The starts of all probes, in milliseconds since the first.
fn starts(stage: &Stage) -> Vec<u128> {
    let probes = stage.script.probes_of("a");
    probes.iter().map(|at| (*at - probes[0]).as_millis()).collect()
}

#[tokio::test(start_paused = true)]
async fn silence_is_hinted_early_and_is_down_after_one_timeout() {
    for anchored in [false, true] {
        let stage = settled(3, SchedulerConfig::default()).await;
        stage.reach.anchored.store(anchored, Ordering::Relaxed);
        stage.script.set("a", Does::Hang);
        stage.digest.suspected().await;
        let first = stage.script.probes_of("a")[0];
        assert!((ms(312)..ms(320)).contains(&first.elapsed()), "{:?}", first.elapsed());
        assert_eq!(stage.digest.take_suspects(), vec![a()]);
        assert_eq!(stage.changes().await[0].state, ObserverState::Down);
        assert_eq!((first.elapsed(), starts(&stage)), (TIMEOUT, vec![0, 625, 1250, 1875]));
        assert_eq!(stage.digest.take_suspects(), vec![], "the others are asked once");
    }
}

#[tokio::test(start_paused = true)]
async fn what_suddenly_takes_almost_its_timeout_is_never_down() {
    for fall in 1..=5 {
        let stage = settled(fall, SchedulerConfig::default()).await;
        *stage.script.latency.lock().expect("nobody panics with it") = TIMEOUT - ms(10);
        sleep(100 * SECOND).await;
        assert_eq!(stage.digest.take_changes(), vec![], "fall {fall}");
        assert!(stage.script.count() <= 24, "fall {fall}: {:?}", starts(&stage));
    }
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_passes_ends_the_wait_for_a_lost_one() {
    let stage = settled(3, SchedulerConfig::default()).await;
    stage.script.set("a", Does::Hang);
    stage.digest.suspected().await;
    stage.script.set("a", Does::Pass);
    sleep(ms(400)).await;
    assert_eq!(stage.script.active.load(Ordering::Relaxed), 0, "the lost one is given up");
    sleep(4 * SECOND).await;
    assert_eq!((stage.digest.take_changes(), starts(&stage)), (vec![], vec![0, 625]));
}

#[tokio::test(start_paused = true)]
async fn probes_follow_one_another_where_the_host_has_no_room() {
    let stage = settled(3, SchedulerConfig { per_host: 1, ..SchedulerConfig::default() }).await;
    stage.script.set("a", Does::Hang);
    assert_eq!(stage.changes().await[0].state, ObserverState::Down);
    assert_eq!(starts(&stage), [0, 2500, 5000]);
}

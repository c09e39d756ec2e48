//! The hints of watched connections: they move a probe forward, and decide nothing.

use super::*;

const INTERVAL: Duration = Duration::from_secs(10);

/// Starts services on one address, and returns a second after a regular probe.
async fn watching(services: usize, watch_connection: bool) -> Stage {
    let kind = CheckKind::Http(HttpCheck { watch_connection, ..http() });
    let web = Check { interval: INTERVAL, confirm: ms(300), ..check(kind) };
    let named = |n: usize| service(&format!("s{n}"), vec![place("a", 1)], vec![web.clone()]);
    let stage = Stage::of(&(0..services).map(named).collect::<Vec<_>>());
    stage.script.shares.store(true, Ordering::Relaxed);
    sleep(2 * INTERVAL).await;
    after_a_probe(&stage).await;
    stage
}

async fn after_a_probe(stage: &Stage) {
    stage.script.forget();
    while stage.script.count() == 0 {
        sleep(ms(10)).await;
    }
    sleep(SECOND).await;
    stage.script.forget();
    stage.digest.take_changes();
}

fn crash(stage: &Stage) {
    stage.script.set("a", Does::Refuse);
    stage.script.crash.notify_waiters();
}

#[tokio::test(start_paused = true)]
async fn a_crash_is_down_after_fall_probes_at_the_confirm_gap() {
    let stage = watching(3, true).await;
    crash(&stage);
    stage.digest.suspected().await;
    // The other observers had the same hint.
    stage.confirm.confirm(&stage.digest.take_suspects());
    sleep(ms(550)).await;
    assert_eq!((stage.count(ObserverState::Up), stage.script.count()), (3, 2));
    sleep(ms(100)).await;
    assert_eq!((stage.count(ObserverState::Down), stage.script.count()), (3, 3));
}

#[tokio::test(start_paused = true)]
async fn false_hints_change_nothing_and_add_one_probe_in_an_interval() {
    let stage = watching(1, true).await;
    for _ in 0..10_000 {
        stage.script.crash.notify_waiters();
        sleep(ms(10)).await;
    }
    assert!((11..=21).contains(&stage.script.count()), "{} in 100 s", stage.script.count());
    assert!(stage.digest.take_changes().is_empty() && stage.digest.take_suspects().is_empty());
}

#[tokio::test(start_paused = true)]
async fn one_connection_is_watched_while_a_check_asks_for_it_and_passes() {
    let watches = |stage: &Stage| stage.script.watching.load(Ordering::Relaxed);
    assert_eq!(watches(&watching(3, false).await), 0);
    let stage = watching(3, true).await;
    sleep(10 * INTERVAL).await;
    assert_eq!((stage.script.count(), watches(&stage)), (10, 1));
    for (does, want) in [(Does::Refuse, 0), (Does::Pass, 1)] {
        stage.script.set("a", does);
        after_a_probe(&stage).await;
        assert_eq!(watches(&stage), want, "{does:?}");
    }
    stage.view.send_replace(Arc::new(View::default()));
    sleep(ms(1)).await;
    assert_eq!(watches(&stage), 0);
}

#[tokio::test(start_paused = true)]
async fn a_burst_corrects_a_down_although_its_first_probe_fails() {
    let stage = watching(1, false).await;
    stage.script.set("a", Does::Refuse);
    sleep(2 * INTERVAL).await;
    after_a_probe(&stage).await;
    stage.confirm.confirm(&[target("s0", "a")]);
    sleep(ms(100)).await;
    assert_eq!((stage.count(ObserverState::Down), stage.script.count()), (1, 1));
    stage.script.set("a", Does::Pass);
    sleep(SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 1);
}

#[tokio::test(start_paused = true)]
async fn a_watch_outlasts_any_one_of_the_services_that_share_it() {
    for deleted in ["s0", "s1"] {
        let stage = watching(2, true).await;
        let id = target(deleted, "a").service;
        stage.view.send_modify(|view| drop(Arc::make_mut(view).services.remove(&id)));
        sleep(ms(1)).await;
        crash(&stage);
        sleep(SECOND).await;
        assert_eq!(stage.count(ObserverState::Down), 1, "without {deleted}");
    }
}

//! Many targets that are due together, so that their rounds run in batches.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_silent_endpoint_delays_no_other_and_changes_no_latency() {
    let endpoints: Vec<_> = (0..100).map(|n| place(&format!("e{n}"), n)).collect();
    let targets: Vec<_> = endpoints.iter().map(|one| target("shop", one.name.as_str())).collect();
    let rare = Check { interval: 1000 * SECOND, rise: 1, fall: 1, ..tcp_check() };
    let stage = Stage::of(&[service("shop", endpoints, vec![rare])]);
    stage.script.set_all(Does::Refuse);
    sleep(2 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Down), 100);
    stage.script.set_all(Does::Pass);
    for silent in ["e0", "e50", "e99"] {
        stage.script.set(silent, Does::Hang);
    }
    stage.confirm.confirm(&targets);
    sleep(ms(10)).await;
    let mut up = stage.digest.full();
    up.retain(|opinion| opinion.state == ObserverState::Up);
    assert_eq!(up.len(), 97);
    assert!(up.iter().all(|opinion| opinion.latency == ms(1)), "{up:?}");
}

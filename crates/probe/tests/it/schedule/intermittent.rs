//! Endpoints that fail only some of their probes.

use super::*;

/// Lets the next probe do this, and waits until that probe has begun.
async fn next_probe(stage: &Stage, does: Does) {
    stage.script.set("a", does);
    let before = stage.script.count();
    while stage.script.count() == before {
        sleep(ms(5)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn errors_and_lost_requests_raise_the_failure_ratio_of_an_endpoint_that_is_up() {
    for fault in [Does::Refuse, Does::Hang] {
        let stage = Stage::of(&[one()]);
        let result = || stage.opinion(&a()).map(|it| (it.state, it.failure_percent));
        sleep(5 * SECOND).await;
        for _ in 0..3 {
            next_probe(&stage, fault).await;
            next_probe(&stage, Does::Pass).await;
            sleep(2 * SECOND).await;
        }
        assert_eq!(result(), Some((ObserverState::Up, 15)), "{fault:?}");
        stage.digest.forget_changes();
        sleep(25 * SECOND).await;
        assert_eq!(result(), Some((ObserverState::Up, 0)), "{fault:?}");
        assert_eq!(stage.digest.take_changes().len(), 1, "the recovery is reported");
    }
}

#[tokio::test(start_paused = true)]
async fn outages_leave_the_failure_ratio_at_zero() {
    let stage = Stage::of(&[one()]);
    for does in [Does::Pass, Does::Refuse].into_iter().cycle().take(11) {
        stage.script.set("a", does);
        sleep(3 * SECOND).await;
        assert_eq!(stage.opinion(&a()).map(|it| it.failure_percent), Some(0));
    }
}

//! A drill's fault: it is detected like a real failure, and changes nothing else.

use holdfast_failover::placement::ProbeFault;

use super::*;

const SINCE: Timestamp = Timestamp(5000);

/// Returns a view in which a drill makes the probes of endpoint `a` of `shop` fail.
fn drilled(services: &[Service], lease: Duration, refuse: bool) -> Arc<View> {
    let mut view = view(services);
    let shop = view.services.get_mut(&a().service).expect("declared");
    Arc::make_mut(&mut Arc::make_mut(shop).guidance).probe_fault = Some(Box::new(ProbeFault {
        drill: "weekly".parse().expect("valid"),
        endpoints: [a().endpoint].into(),
        since: SINCE,
        until: SINCE + lease,
        refuse,
    }));
    Arc::new(view)
}

/// Returns a stage whose targets are up, with no change left to report.
async fn settled(services: &[Service], config: SchedulerConfig) -> Stage {
    let stage = Stage::new(view(services), config);
    sleep(10 * SECOND).await;
    stage.digest.take_changes();
    stage
}

fn drill_fault(stage: &Stage) -> Option<Timestamp> {
    stage.opinion(&a()).expect("probed").drill_fault
}

#[tokio::test(start_paused = true)]
async fn a_fault_takes_as_long_to_detect_as_the_real_failure() {
    for (does, refuse) in [(Does::Hang, false), (Does::Refuse, true)] {
        let real = settled(&[one()], SchedulerConfig::default()).await;
        let start = Instant::now();
        real.script.set("a", does);
        assert_eq!(real.changes().await[0].state, ObserverState::Down);
        let expected = start.elapsed();

        let stage = settled(&[one()], SchedulerConfig::default()).await;
        let start = Instant::now();
        stage.view.send_replace(drilled(&[one()], 60 * SECOND, refuse));
        let found = stage.changes().await.remove(0);
        assert_eq!(start.elapsed(), expected, "{does:?}");
        assert_eq!((found.state, found.failure), (ObserverState::Up, None));
        assert_eq!(found.drill_fault, Some(SINCE));
        assert_eq!(stage.digest.take_suspects(), vec![a()], "other observers are asked to probe");

        stage.view.send_replace(Arc::new(view(&[one()])));
        assert_eq!(stage.changes().await[0].drill_fault, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_ends_with_its_lease_without_a_new_view() {
    let stage = settled(&[one()], SchedulerConfig::default()).await;
    stage.view.send_replace(drilled(&[one()], 10 * SECOND, false));
    sleep(9 * SECOND).await;
    assert_eq!(drill_fault(&stage), Some(SINCE));
    sleep(3 * SECOND).await;
    assert_eq!(drill_fault(&stage), None);

    let stage = settled(&[one()], SchedulerConfig::default()).await;
    stage.view.send_replace(drilled(&[one()], ms(400), false));
    sleep(10 * SECOND).await;
    assert_eq!(stage.digest.take_changes(), vec![], "the lease is shorter than the timeout");
}

#[tokio::test(start_paused = true)]
async fn a_real_failure_is_found_during_a_fault() {
    for delay in [Duration::ZERO, 5 * SECOND] {
        let stage = settled(&[one()], SchedulerConfig::default()).await;
        stage.view.send_replace(drilled(&[one()], 60 * SECOND, false));
        sleep(delay).await;
        stage.script.set("a", Does::Refuse);
        sleep(ms(1300)).await;
        let failure = stage.opinion(&a()).and_then(|opinion| opinion.failure);
        assert_eq!(failure.map(|failure| failure.kind), Some(FailureKind::Refused));
    }
}

#[tokio::test(start_paused = true)]
async fn an_observer_that_cannot_probe_does_not_detect_the_fault() {
    let stage = settled(&[one()], SchedulerConfig::default()).await;
    stage.script.set("a", Does::Panic);
    stage.view.send_replace(drilled(&[one()], 60 * SECOND, false));
    sleep(10 * SECOND).await;
    assert_eq!((stage.state(&a()), drill_fault(&stage)), (Some(ObserverState::Unknown), None));
}

#[tokio::test(start_paused = true)]
async fn a_fault_causes_no_doubt_and_delays_no_other_service_at_its_address() {
    let patient = Check { timeout: 5 * SECOND, interval: 5 * SECOND, ..tcp_check() };
    let services = [
        service("shop", vec![place("a", 1)], vec![patient]),
        service("cart", vec![place("b", 1)], vec![tcp_check()]),
    ];
    let stage = settled(&services, SchedulerConfig::default()).await;
    stage.reach.anchored.store(true, Ordering::Relaxed);
    stage.reach.answers.store(false, Ordering::Relaxed);
    stage.script.forget();
    stage.view.send_replace(drilled(&services, 60 * SECOND, false));
    sleep(30 * SECOND).await;
    let changes = stage.digest.take_changes();
    let changes: Vec<_> = changes.into_iter().map(|it| (it.target, it.drill_fault)).collect();
    assert_eq!((changes, stage.count(ObserverState::Up)), (vec![(a(), Some(SINCE))], 2));
    let probes = stage.script.probes_of("b");
    assert!(probes.len() >= 29 && probes.windows(2).all(|pair| pair[1] - pair[0] < ms(1100)));
}

#[tokio::test(start_paused = true)]
async fn cpu_starvation_extends_an_injected_timeout() {
    let time_to_detect = async |stall: Duration| {
        let stage = settled(&[one()], SchedulerConfig::default()).await;
        stage.view.send_replace(drilled(&[one()], 60 * SECOND, false));
        stage.digest.suspected().await;
        let start = Instant::now();
        sleep(ms(100)).await;
        tokio::time::advance(stall).await;
        assert_eq!(stage.changes().await[0].drill_fault, Some(SINCE));
        start.elapsed()
    };
    let usual = time_to_detect(Duration::ZERO).await;
    let starved = time_to_detect(ms(200)).await;
    assert!(starved >= usual + ms(150), "{starved:?}, usually {usual:?}");
}

#[tokio::test(start_paused = true)]
async fn a_fault_sends_no_retries_or_overlapping_probes() {
    let check = Check { interval: 10 * SECOND, timeout: 4 * SECOND, fall: 5, ..tcp_check() };
    let services = [service("shop", vec![place("a", 1)], vec![check])];
    for refuse in [false, true] {
        let stage = settled(&services, SchedulerConfig::default()).await;
        stage.script.forget();
        stage.view.send_replace(drilled(&services, 60 * SECOND, refuse));
        stage.digest.suspected().await;
        stage.confirm.confirm(&[a()]);
        sleep(ms(8500)).await;
        assert_eq!(drill_fault(&stage), Some(SINCE), "refuse: {refuse}");
        assert_eq!(stage.script.count(), 1, "refuse: {refuse}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_real_failure_is_found_after_probes_were_left_out() {
    let slow_to_detect = Check { fall: 10, confirm: ms(500), ..tcp_check() };
    let services = [service("shop", vec![place("a", 1)], vec![slow_to_detect])];
    let stage = settled(&services, SchedulerConfig::default()).await;
    stage.view.send_replace(drilled(&services, 60 * SECOND, true));
    stage.digest.suspected().await;
    stage.script.set("a", Does::Refuse);
    // One interval until the next real probe, and nine retries.
    sleep(ms(5600)).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Down));
}

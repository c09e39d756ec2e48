//! A whole site fails, as seen by observers that exchange hints and use the check of `service create`.

use std::net::Ipv4Addr;

use holdfast_failover::placement::ProbeFault;
use holdfast_failover::recovery_time::{GroupTimes, ProbeLimit, SiteOutage};
use holdfast_probe::ProbeDemand;

use super::*;

/// A third of the interval, jitter, the time until a probe is overdue, the timeout, and a poll.
const ONE_SERVICE: Duration = Duration::from_millis(3334 + 500 + 500 + 4000 + 100);

/// Services with one endpoint each, and the limits of their observers.
struct Site {
    services: Vec<Service>,
    config: SchedulerConfig,
    open_files: usize,
    /// How many of the three observers run.
    observers: u64,
}

impl Site {
    fn new(count: u32, addresses: u32) -> Self {
        let check = Check {
            interval: 10 * SECOND,
            timeout: 4 * SECOND,
            confirm: SECOND,
            fall: 4,
            ..tcp_check()
        };
        let numbered = |number: u32| {
            let address = Ipv4Addr::from(0xc612_0001 + number % addresses);
            let server = endpoint(&format!("e{number}"), (address, 80).into());
            service(&format!("s{number}"), vec![server], vec![check.clone()])
        };
        let services = (0..count).map(numbered).collect();
        Self { services, config: SchedulerConfig::default(), open_files: OPEN_FILES, observers: 3 }
    }

    /// Starts the observers, and waits until all endpoints are up.
    async fn observe(&self) -> Observers {
        let declared = view(&self.services);
        let start = |own_id| {
            let view = View { agents: Arc::new(agents(own_id)), ..declared.clone() };
            Stage::with_open_file_limit(view, self.config, self.open_files)
        };
        let stages: Vec<Stage> = (1..=self.observers).map(start).collect();
        for stage in &stages {
            let all = stages.iter().map(|stage| stage.confirm.clone()).collect();
            tokio::spawn(forward_hints(stage.digest.clone(), all));
        }
        let observers = Observers(stages);
        observers.time_until(self.services.len(), |it| it.state == ObserverState::Up).await;
        observers
    }

    async fn time_to_detect(&self, fault: Does) -> Duration {
        let observers = self.observe().await;
        observers.script(|script| script.set_all(fault));
        observers.time_until(self.services.len(), is_down).await
    }

    async fn time_to_detect_a_drill(&self) -> Duration {
        let observers = self.observe().await;
        for stage in &observers.0 {
            stage.view.send_modify(|view| self.inject_timeouts(Arc::make_mut(view)));
        }
        observers.time_until(self.services.len(), |it| it.drill_fault.is_some()).await
    }

    fn inject_timeouts(&self, view: &mut View) {
        for service in &self.services {
            let status = Arc::make_mut(view.services.get_mut(&service.id).expect("declared"));
            Arc::make_mut(&mut status.guidance).probe_fault = Some(Box::new(ProbeFault {
                drill: "weekly".parse().expect("valid"),
                endpoints: service.endpoints().map(|(_, it)| it.name.clone()).collect(),
                since: Timestamp(0),
                until: Timestamp(600_000),
                refuse: false,
            }));
        }
    }

    /// Returns the predicted worst case of detection, and the limit that it names.
    fn prediction(&self) -> (Duration, Option<ProbeLimit>) {
        let demand = ProbeDemand::of(self.config, self.services.iter());
        let probes = demand.with_open_file_limit(self.open_files).delay(&self.services[0]);
        let outage = SiteOutage { probes, takeover: Duration::ZERO };
        let recovery =
            outage.predict_recovery(&self.services[0], Duration::ZERO, GroupTimes::default());
        (recovery.total().worst, probes.limit)
    }
}

/// Returns three observers, of which the one with `own_id` has the name of a [`Stage`].
fn agents(own_id: u64) -> BTreeMap<AgentId, Agent> {
    let numbered = |id| Agent {
        id: AgentId(id),
        name: agent(if id == own_id { "n1" } else { "other" }),
        region: RegionName::new("eu").expect("valid"),
        observer: true,
        heard: None,
    };
    (1..=3).map(|id| (AgentId(id), numbered(id))).collect()
}

async fn forward_hints(from: Arc<Digest>, to: Vec<ConfirmHandle>) {
    loop {
        from.suspected().await;
        let suspects = from.take_suspects();
        for observer in &to {
            observer.confirm(&suspects);
        }
    }
}

fn is_down(result: &Observation) -> bool {
    result.state == ObserverState::Down
}

struct Observers(Vec<Stage>);

impl Observers {
    fn script(&self, change: impl Fn(&Script)) {
        self.0.iter().for_each(|stage| change(&stage.script));
    }

    fn set_latency(&self, latency: Duration) {
        self.script(|script| *script.latency.lock().expect("nobody panics with it") = latency);
    }

    fn most_open_probes(&self) -> usize {
        let most = self.0.iter().map(|stage| stage.script.most_active.load(Ordering::Relaxed));
        most.max().expect("there are observers")
    }

    /// Returns the time until every observer has reported such a result for `count` targets.
    async fn time_until(&self, count: usize, wanted: fn(&Observation) -> bool) -> Duration {
        let start = Instant::now();
        let mut found = vec![std::collections::BTreeSet::new(); self.0.len()];
        while found.iter().any(|targets| targets.len() < count) {
            assert!(start.elapsed() < 600 * SECOND, "{} of {count}", found[0].len());
            sleep(ms(50)).await;
            for (stage, targets) in self.0.iter().zip(&mut found) {
                let changes = stage.digest.take_changes().into_iter();
                targets.extend(changes.filter(wanted).map(|result| result.target));
            }
        }
        start.elapsed()
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_thousand_services_are_found_down_as_fast_as_one() {
    for addresses in [1, 1000] {
        let site = Site::new(1000, addresses);
        assert_eq!(site.prediction().1, None);
        for fault in [Does::Refuse, Does::Hang] {
            let took = site.time_to_detect(fault).await;
            assert!(took <= ONE_SERVICE, "{fault:?} at {addresses} addresses: {took:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn ten_thousand_services_are_found_down_without_the_observer_of_their_site() {
    for (addresses, open_files) in [(10_000, OPEN_FILES), (1, OPEN_FILES), (10_000, 20_000)] {
        let site = Site { observers: 2, open_files, ..Site::new(10_000, addresses) };
        let took = site.time_to_detect(Does::Hang).await;
        assert!(took <= 18 * SECOND, "{addresses} addresses, {open_files} files: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_healthy_virtual_host_among_hanging_ones_is_probed_on_time() {
    let observers = Site::new(1000, 1).observe().await;
    observers.script(|script| script.set("e0", Does::Pass));
    observers.script(|script| script.set_all(Does::Hang));
    sleep(25 * SECOND).await;
    for stage in &observers.0 {
        let changes = stage.digest.take_changes();
        assert_eq!(changes.len(), 999);
        assert!(changes.iter().all(|result| result.target != target("s0", "e0")));
        let probes = stage.script.probes_of("e0");
        assert!(probes.len() >= 4 && probes.windows(2).all(|it| it[1] - it[0] <= ms(10_600)));
    }
    observers.script(|script| script.set("e0", Does::Hang));
    assert!(observers.time_until(1, is_down).await <= ONE_SERVICE);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_answers_gets_a_burst_sixteen_probes_at_a_time() {
    let stage = Stage::of(&Site::new(1000, 1).services);
    *stage.script.latency.lock().expect("nobody panics with it") = ms(50);
    sleep(12 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 1000);
    let at_startup = stage.script.most_active.load(Ordering::Relaxed);
    assert!(at_startup <= 32, "new and known targets have 16 each: {at_startup}");

    *stage.script.latency.lock().expect("nobody panics with it") = ms(10);
    sleep(SECOND).await;
    stage.script.most_active.store(0, Ordering::Relaxed);
    stage.script.forget();
    let all: Vec<_> = stage.digest.full().into_iter().map(|result| result.target).collect();
    stage.confirm.confirm(&all);
    sleep(2 * SECOND).await;
    assert!(stage.script.count() >= 1990, "{}", stage.script.count());
    assert_eq!(stage.script.most_active.load(Ordering::Relaxed), 16);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn prediction_drill_and_outage_agree_under_any_limit() {
    let defaults = SchedulerConfig::default();
    let per_host = SchedulerConfig { per_host: 16, ..defaults };
    let overall = SchedulerConfig { max_concurrency: 32, ..defaults };
    for (config, open_files, addresses, limit) in [
        (defaults, OPEN_FILES, 1, None),
        (per_host, OPEN_FILES, 1, Some(ProbeLimit::PerHost)),
        (overall, OPEN_FILES, 100, Some(ProbeLimit::MaxConcurrency)),
        (
            SchedulerConfig { per_host: 16, ..overall },
            OPEN_FILES,
            4,
            Some(ProbeLimit::MaxConcurrency),
        ),
        (defaults, 64, 100, Some(ProbeLimit::OpenFiles)),
        (defaults, 256, 100, Some(ProbeLimit::OpenFiles)),
    ] {
        let site = Site { config, open_files, ..Site::new(100, addresses) };
        let outage = site.time_to_detect(Does::Hang).await;
        let drill = site.time_to_detect_a_drill().await;
        let (predicted, named) = site.prediction();
        assert_eq!(named, limit);
        assert!(outage <= predicted, "{limit:?}: {outage:?}, predicted {predicted:?}");
        assert!(drill.abs_diff(outage) <= outage / 4, "{limit:?}: {outage:?}, drill {drill:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn probes_stay_within_their_share_of_open_files() {
    let observers = Site { open_files: 256, ..Site::new(300, 300) }.observe().await;
    observers.script(|script| script.set_all(Does::Hang));
    observers.time_until(300, is_down).await;
    assert_eq!(observers.most_open_probes(), 160);
}

#[tokio::test(start_paused = true)]
async fn errors_that_arrive_just_before_the_timeout_are_within_the_prediction() {
    let site = Site { observers: 1, ..Site::new(100, 100) };
    let observers = site.observe().await;
    observers.set_latency(ms(3990));
    observers.script(|script| script.set_all(Does::Refuse));
    let took = observers.time_until(100, is_down).await;
    assert!((25 * SECOND..=site.prediction().0).contains(&took), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn slow_replies_do_not_multiply_the_time_to_find_a_black_hole() {
    for (recovered_for, bound) in [(11 * SECOND, ONE_SERVICE), (Duration::ZERO, 18 * SECOND)] {
        let observers = Site::new(20, 20).observe().await;
        observers.set_latency(2 * SECOND);
        sleep(60 * SECOND).await;
        observers.set_latency(ms(1));
        sleep(recovered_for).await;
        assert!(observers.0.iter().all(|stage| stage.digest.take_changes().is_empty()));
        observers.script(|script| script.set_all(Does::Hang));
        let took = observers.time_until(20, is_down).await;
        assert!(took <= bound, "{recovered_for:?} after the slow replies: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_lost_probe_does_not_make_a_slow_endpoint_down() {
    let observers = Site::new(50, 50).observe().await;
    observers.set_latency(ms(3500));
    sleep(100 * SECOND).await;
    observers.script(|script| script.set_all(Does::Hang));
    sleep(2 * SECOND).await;
    observers.script(|script| script.set_all(Does::Pass));
    assert!(timeout(30 * SECOND, observers.0[0].changes()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn no_observer_reports_a_restart_of_two_seconds() {
    for fault in [Does::Refuse, Does::Hang] {
        let observers = Site::new(200, 1).observe().await;
        observers.script(|script| script.set_all(fault));
        sleep(2 * SECOND).await;
        observers.script(|script| script.set_all(Does::Pass));
        sleep(10 * SECOND).await;
        for stage in &observers.0 {
            assert_eq!(stage.digest.take_changes(), vec![], "{fault:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_slows_down_gets_few_extra_probes_and_its_failures_are_still_found() {
    let site = Site::new(1000, 1);
    let observers = site.observe().await;
    observers.script(Script::forget);
    observers.set_latency(ms(1200));
    sleep(2 * SECOND).await;
    observers.script(|script| script.set("e0", Does::Hang));
    let (took, probes) = tokio::join!(observers.time_until(1, is_down), async {
        sleep(8 * SECOND).await;
        observers.0[0].script.count()
    });
    assert!(probes < 2000, "{probes} probes in one interval");
    assert!(took <= site.prediction().0, "{took:?}");
}

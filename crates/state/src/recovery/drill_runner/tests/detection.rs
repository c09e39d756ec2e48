//! Drills whose faults have to be detected, by three observers in three regions or by heartbeats.

use holdfast_failover::observation::{Observation, ObserverState};
use holdfast_failover::placement::ProbeFault;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::{Abstention, AbstentionKind};
use holdfast_types::logic_version::DRILL_DETECTION;
use holdfast_types::spec::{RegionRule, WithoutHeadroom};

use super::*;
use crate::analysis::explain::predicted_outage_recovery;

impl World {
    /// A group whose observers probe `shop` and `cart`, and find all endpoints up.
    fn with_observers(drill: Value) -> Self {
        let mut world = Self::with_agents(json!({ "leader": true }));
        for (id, region) in [(2, "us"), (3, "ap")] {
            let (name, region) = (parsed(&alloc::format!("a{id}")), parsed(region));
            world.must(Command::AdmitAgent { id: AgentId(id), name, region, observer: true });
        }
        for name in ["shop", "cart"] {
            world.apply_probed(name, RegionRule::Majority);
            for (agent, endpoint) in (1..=3).flat_map(|agent| [(agent, "e1"), (agent, "e2")]) {
                world.report(agent, (name, endpoint), |_| {});
            }
        }
        world.wait(3600 * SECOND);
        world.declare(ResourceKind::Drill, "lose-eu", drill);
        world
    }

    fn apply_probed(&mut self, name: &str, regions: RegionRule) {
        let mut service = Service { id: parsed(name), ..service() };
        service.dns.name = parsed(&alloc::format!("{name}.example.test"));
        (service.pools[1].priority, service.quorum.regions) = (20, regions);
        self.must(Command::ApplyService { service, if_revision: None });
    }

    /// Reports an endpoint as up, unless `change` says otherwise.
    fn report(&mut self, agent: u64, of: (&str, &str), change: impl FnOnce(&mut Observation)) {
        let target = Target { service: parsed(of.0), endpoint: parsed(of.1), check: parsed("web") };
        let service = self.state.data.services.get(&target.service).expect("declared");
        let mut observation = Observation {
            fingerprint: service.endpoints[&target.endpoint].checks[&target.check].fingerprint,
            target,
            state: ObserverState::Up,
            failure: None,
            latency: Duration::ZERO,
            since: Timestamp(1),
            abstention: None,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        change(&mut observation);
        self.must(Command::RecordObservations(Report {
            agent: AgentId(agent),
            boot: BootId(1),
            sequence: self.state.index(),
            extent: Extent::Changes,
            observations: vec![observation],
            ballot: None,
        }));
    }

    /// These observers report that the last drill's fault makes `e1` of a service fail.
    fn detect(&mut self, agents: &[u64], service: &str) {
        let since = self.run().times.started_at;
        for agent in agents {
            self.report(*agent, (service, "e1"), |it| it.drill_fault = Some(since));
        }
    }

    /// Returns the fault as observers see it.
    fn probe_fault(&mut self, service: &str) -> Option<ProbeFault> {
        let view = self.state.view();
        view.services
            .get(&parsed(service))
            .expect("declared")
            .guidance
            .probe_fault
            .as_deref()
            .cloned()
    }
}

fn lose_eu() -> Value {
    json!({ "services": ["shop"], "fault": { "pool": "eu" }, "duration": "1m" })
}

#[test]
fn clients_move_when_a_quorum_has_detected_the_fault_and_health_is_unchanged() {
    let mut world = World::with_observers(lose_eu());
    world.events.clear();
    world.start().expect("all is calm");
    let fault = world.probe_fault("shop").expect("probes fail");
    assert_eq!((fault.endpoints, fault.until), ([parsed("e1")].into(), world.at + 60 * SECOND));
    assert_eq!(world.probe_fault("cart"), None);
    world.wait(2 * SECOND);
    world.detect(&[1], "shop");
    world.wait(SECOND);
    assert_eq!((world.served(), world.run().times.detected_at), ("e1", None));
    world.detect(&[2], "shop");
    assert_eq!(world.probe_fault("shop"), None);
    assert_eq!((world.served(), world.run().stage), ("e2", DrillStage::Propagating));
    world.must(Command::RecordDrillSight { run: 1, sight: DrillSight::default() });
    world.ends(DrillOutcome::Succeeded, "", "e1");
    let run = world.run();
    assert_eq!(run.times.phases()[0], ("detect", Some(3 * SECOND)));
    assert!(run.measures_detection && run.detection.is_zero());
    assert_eq!(run.worst_recovery(), Some(3 * SECOND + run.ttl));
    for event in &world.events {
        assert!(!matches!(event, Event::VerdictChanged { .. }), "{event:?}");
        if let Event::AlertBegan { key, .. } = event {
            assert_eq!(*key, AlertKey::new("DrillRunning", "lose-eu"));
        }
    }
}

#[test]
fn drill_and_prediction_include_the_wait_for_a_budget_that_does_not_exempt_outages() {
    for (is_exempt, outcome) in [(false, DrillOutcome::Failed), (true, DrillOutcome::Succeeded)] {
        let mut drill = lose_eu();
        drill["services"] = json!(["shop", "cart"]);
        drill["rto"] = json!("5m");
        let mut world = World::with_observers(drill);
        world.must(Command::ChangeSettings(holdfast_types::spec::SettingsChange {
            max_moves: Some(Some(1)),
            window: Some(600 * SECOND),
            exempt_outages: Some(is_exempt),
            ..Default::default()
        }));
        let view = world.state.view();
        let shop = view.services.get(&parsed("shop")).expect("declared");
        let prediction = predicted_outage_recovery(
            &view,
            shop,
            Default::default(),
            Default::default(),
            world.at,
        );
        assert_eq!(prediction.text.contains("by up to 10m00s"), !is_exempt, "{}", prediction.text);

        world.start().expect("all is calm");
        world.detect(&[1, 2], "shop");
        world.detect(&[1, 2], "cart");
        world.must(Command::RecordDrillSight { run: 1, sight: DrillSight::default() });
        world.ends(outcome, if is_exempt { "" } else { "a real outage would take 10m" }, "e1");
    }
}

#[test]
fn a_fault_moves_no_client_where_a_real_failure_would_wait_for_approval() {
    let limit = |world: &mut World, capacity: u16| {
        let stored = world.state.data.services.get(&parsed("shop")).expect("declared");
        let mut service = Service::clone(&stored.spec);
        service.pools[1].capacity = Some(capacity);
        service.failover.without_headroom = WithoutHeadroom::Approve;
        world.must(Command::ApplyService { service, if_revision: None });
    };
    for (at_start, at_detection) in [(60, 60), (100, 60), (100, 100)] {
        let mut world = World::with_observers(lose_eu());
        limit(&mut world, at_start);
        world.start().expect("all is calm");
        assert_eq!(world.probe_fault("shop").is_some(), at_start == 100);
        limit(&mut world, at_detection);
        world.detect(&[1, 2], "shop");
        if at_detection == 100 {
            assert_eq!(world.served(), "e2");
        } else {
            let note = "shop has no other pool with headroom, so its failover needs an approval";
            world.ends(DrillOutcome::CapacityCheckFailed, note, "e1");
        }
    }
}

#[test]
fn the_quorum_rule_of_the_service_decides() {
    let mut world = World::with_observers(lose_eu());
    world.apply_probed("shop", RegionRule::All);
    world.start().expect("all is calm");
    world.detect(&[1, 2], "shop");
    assert_eq!(world.served(), "e1");
    world.detect(&[3], "shop");
    assert_eq!(world.served(), "e2");
}

#[test]
fn a_fault_that_is_not_detected_moves_nothing_and_fails_with_the_reason() {
    let few = |world: &mut World| {
        world.detect(&[1], "shop");
        world.report(2, ("shop", "e1"), |it| {
            it.state = ObserverState::Unknown;
            it.abstention = Some(Abstention::new(AbstentionKind::NoRoute, ""));
        });
    };
    let none = |world: &mut World| (1..=3).for_each(|agent| world.hear(agent));
    type Observers = fn(&mut World);
    let cases: [(Observers, &str); 2] = [
        (few, "1 of 3 observers reported it; a2 abstains (no_route)"),
        (none, "no observer probes it"),
    ];
    for (observe, why) in cases {
        let mut world = World::with_observers(lose_eu());
        world.start().expect("all is calm");
        observe(&mut world);
        world.wait(60 * SECOND);
        let note = alloc::format!("after 1m, the failure of e1 of shop was not detected: {why}");
        world.ends(DrillOutcome::Failed, &note, "e1");
        assert!(world.fires("DrillFailed") && world.probe_fault("shop").is_none());
        assert_eq!(world.run().recovery(), None);
    }
}

#[test]
fn reports_on_an_earlier_fault_do_not_count_for_the_next() {
    let mut world = World::with_observers(lose_eu());
    world.start().expect("all is calm");
    world.change(DrillChange::Abort { run: 1, reason: String::new() }).expect("it runs");
    assert_eq!(world.probe_fault("shop"), None);
    world.detect(&[1, 2, 3], "shop");
    world.ends(DrillOutcome::Interrupted, "aborted", "e1");
    world.start().expect("all is calm");
    world.detect(&[1], "shop");
    assert_eq!(world.served(), "e1");
}

#[test]
fn the_plan_starts_in_the_name_of_the_starter_once_all_services_have_detected_the_fault() {
    let drill = json!({ "plan": "away", "fault": { "pool": "eu", "refuse": true } });
    let mut world = World::with_observers(drill);
    let plan = json!({ "services": ["cart", "shop"], "steps": [{ "type": "switch" }] });
    world.declare(ResourceKind::Plan, "away", plan);
    world.start().expect("all is calm");
    assert!(world.probe_fault("cart").expect("probes fail").refuse);
    world.detect(&[1, 2], "shop");
    world.wait(5 * SECOND);
    assert_eq!((world.served(), world.run().runs.len()), ("e1", 0));
    world.detect(&[2, 3], "cart");
    world.wait(SECOND);
    let plan = world.state.data.runs.values().next().expect("it has started");
    assert_eq!((plan.by.name.as_str(), plan.state), ("ann", RunState::Succeeded));
    assert_eq!((world.served(), world.run().times.phases()[0].1), ("e2", Some(5 * SECOND)));
}

#[test]
fn a_real_failure_before_the_detection_interrupts_the_drill_and_fails_over() {
    let mut world = World::with_observers(lose_eu());
    world.start().expect("all is calm");
    let since = world.at;
    for agent in [1, 2] {
        world.report(agent, ("shop", "e1"), |it| {
            (it.state, it.drill_fault) = (ObserverState::Down, Some(since));
        });
    }
    world.ends(DrillOutcome::Interrupted, "e1 of shop has really failed", "e2");
    let shop = world.state.data.services.get(&parsed("shop")).expect("declared");
    assert_eq!(shop.endpoints[&parsed("e1")].verdict, Verdict::Down);
}

#[test]
fn detection_ends_when_both_the_endpoints_and_the_agent_are_missed() {
    let drill = json!({ "services": ["shop"], "fault": { "pool": "eu", "agent": "a3" } });
    let mut world = World::with_observers(drill);
    world.start().expect("all is calm");
    world.wait(SECOND);
    world.silence(3);
    assert_eq!(world.run().times.detected_at, None);
    world.wait(SECOND);
    world.detect(&[1, 2], "shop");
    assert_eq!((world.served(), world.run().times.phases()[0].1), ("e2", Some(2 * SECOND)));
}

#[test]
fn a_heartbeat_check_fails_after_its_ttl() {
    let mut world = World::with_drill(json!({}));
    world.start().expect("all is calm");
    world.wait(5 * SECOND);
    world.beat("e1", true);
    assert_eq!(world.served(), "e1");
    world.wait(SECOND);
    assert_eq!(world.served(), "e2");

    let mut world = World::with_drill(json!({ "duration": "5s" }));
    world.start().expect("all is calm");
    world.wait(5 * SECOND);
    world.ends(DrillOutcome::Failed, "heartbeat check web is longer than the drill", "e1");
}

#[test]
fn a_restore_ends_a_fault_that_is_not_yet_detected() {
    let mut world = World::with_observers(lose_eu());
    world.start().expect("all is calm");
    world.state = crate::testing::restored(&world.state, SECOND);
    assert_eq!((world.probe_fault("shop"), world.run().stage), (None, DrillStage::Ended));
    assert_eq!(world.state.data.drills.starter, None);
}

#[test]
fn an_older_cluster_version_moves_clients_at_once_and_computes_the_detection() {
    let mut world = World::at_version(DRILL_DETECTION - 1);
    world.declare(ResourceKind::Drill, "lose-eu", lose_eu());
    world.start().expect("all is calm");
    assert_eq!((world.probe_fault("shop"), world.served()), (None, "e2"));
    let run = world.run();
    assert_eq!((run.detection, run.times.detected_at), (6 * SECOND, None));
    assert!(!run.measures_detection);

    let written = json!({ "services": ["shop"], "fault": { "pool": "eu", "refuse": true } });
    let spec = ResourceSpec::read(ResourceKind::Drill, written).expect("it can be read");
    let resource = Resource { name: parsed("refused"), spec };
    let command = Command::ApplyResource { resource, if_revision: None };
    assert_eq!(holdfast_types::stored::needed_for(&command), DRILL_DETECTION);
}

//! Maintenance windows over some endpoints of a service.

use ObserverState::{Down, Up};
use holdfast_ops::alert::Span;
use holdfast_ops::resource::ResourceKey;
use holdfast_ops::slo::replay;

use super::*;
use crate::resources::window_schedule::Plan;

const HOUR: Duration = Duration::from_secs(3600);

impl Group {
    /// Creates a group with the objective `up`, whose warm-up is over.
    fn led(version: u32, service: Service, written: Value) -> Self {
        let mut group = Self::under(version);
        group.must(Command::BeginTerm { term: 1, leader: AgentId(1) });
        group.serve(service);
        group.slo("up", "shop", written);
        group.pass(300_000);
        group
    }

    /// Begins a window of an hour over one endpoint, which has its name.
    fn maintain(&mut self, endpoint: &str) -> ResourceKey {
        let written = json!({
            "matchers": [format!("endpoint={endpoint}")], "effects": ["exclude_from_objectives"],
            "reason": "a new disk", "start": "2028-01-01T00:05 UTC", "duration": "1h",
        });
        let key = ResourceKey { kind: ResourceKind::Maintenance, name: name(endpoint) };
        let spec = ResourceSpec::read(key.kind, written).expect("it can be read");
        let resource = Resource { name: name(endpoint), spec };
        self.must(Command::ApplyResource { resource, if_revision: None });
        let spans = vec![Span { from: self.now, until: self.now + HOUR }];
        let (declared, until) = (self.state.index(), self.now + HOUR * 24);
        let plan = Plan { declared, rules: "2026c".into(), until, spans };
        self.must(Command::RecordPlan { term: 1, key: key.clone(), plan });
        key
    }

    /// Returns the raw and the adjusted milliseconds of downtime, which a replay must give too.
    fn downtimes(&self) -> [u64; 2] {
        let entries = self.records.iter().filter_map(|record| match &record.content.event {
            Event::ObjectiveRecorded { entry, .. } => Some((record.content.at, entry)),
            _ => None,
        });
        let (again, live) = (replay(entries, |_| {}, self.now).expect("it began"), self.current());
        assert_eq!(again.objective.current(self.now), live);
        [live.raw, live.adjusted].map(|figures| (figures.bad * 1000.0 + 0.5) as u64)
    }

    fn has_paged(&self) -> bool {
        self.records.iter().any(|record| {
            matches!(&record.content.event, Event::AlertBegan { key, .. }
                if key.family() == Some(AlertFamily::BudgetBurnsFast))
        })
    }
}

#[test]
fn a_window_over_one_endpoint_excludes_its_failover_and_no_outage_of_the_other() {
    for (version, adjusted) in [(11, 0), (State::LOGIC_VERSION, 602_000)] {
        let mut group = Group::led(version, service(), json!({}));
        group.maintain("e1");
        group.pass(60_000);
        group.see("shop/e1", Down, 3000);
        group.pass(60_000);
        assert_eq!(group.downtimes(), [3000, 0]);
        group.see("shop/e2", Down, 2000);
        group.pass(600_000);
        assert_eq!(group.downtimes(), [605_000, adjusted], "{version}");
        assert_eq!(group.has_paged(), adjusted > 0);
    }
}

#[test]
fn an_outage_counts_if_the_spare_of_the_covered_endpoint_was_dead() {
    for all_down in [AllDown::LastKnownGood, AllDown::FailOpen, AllDown::FailClosed] {
        let mut service = service();
        service.failover.all_down = all_down;
        let mut group = Group::led(State::LOGIC_VERSION, service, json!({}));
        group.see("shop/e2", Down, 0);
        group.maintain("e1");
        group.pass(60_000);
        group.see("shop/e1", Down, 3000);
        group.pass(60_000);
        group.see("shop/e1", Up, 0);
        group.pass(60_000);
        assert_eq!(group.downtimes(), [63_000, 63_000]);
    }
}

#[test]
fn a_later_verdict_on_another_endpoint_takes_the_excluded_time_back() {
    let weighted = Service { policy: Policy::Weighted, ..larger() };
    let mut group = Group::led(State::LOGIC_VERSION, weighted, json!({}));
    group.maintain("e1");
    group.pass(60_000);
    group.see("shop/e1", Down, 4000);
    assert_eq!(group.downtimes(), [1000, 0], "a quarter for 4 s");
    group.see("shop/e3", Down, 1000);
    assert_eq!(group.downtimes(), [1250, 500], "two quarters failed in the last second");
}

#[test]
fn a_lasting_failure_is_excluded_from_the_begin_of_the_window_until_its_end_or_deletion() {
    for is_deleted in [false, true] {
        let latency = json!({ "indicator": "latency", "threshold": "100ms" });
        let mut group = Group::led(State::LOGIC_VERSION, service(), latency);
        (1..=3).for_each(|agent| group.emit(agent, "shop/e1", Up, FAST * 10, 0));
        group.pass(10_000);
        let key = group.maintain("e1");
        group.pass(if is_deleted { 600_000 } else { 3_600_000 });
        assert!(!group.has_paged());
        if is_deleted {
            group.must(Command::DeleteResource { key, if_revision: None });
        }
        group.pass(120_000);
        assert_eq!(group.downtimes()[1], 130_000);
        assert!(group.has_paged());
    }
}

#[test]
fn a_verdict_is_dated_back_into_a_window_that_is_over_and_not_before_it() {
    for (passed, expected) in [(1000, [3000, 2000]), (3_601_000, [3000, 1000])] {
        let mut group = Group::led(State::LOGIC_VERSION, service(), json!({}));
        group.maintain("e1");
        group.pass(passed);
        group.see("shop/e1", Down, 3000);
        assert_eq!(group.downtimes(), expected);
    }
}

#[test]
fn windows_exclude_all_their_time_only_while_they_cover_every_endpoint() {
    let mut group = Group::led(State::LOGIC_VERSION, service(), json!({}));
    group.see("shop/e1", Down, 0);
    group.see("shop/e2", Down, 0);
    group.maintain("e1");
    group.pass(10_000);
    let second = group.maintain("e2");
    group.pass(20_000);
    group.must(Command::DeleteResource { key: second, if_revision: None });
    group.pass(40_000);
    assert_eq!(group.downtimes(), [70_000, 50_000]);
}

#[test]
fn a_window_over_some_endpoints_excludes_no_events_from_the_raise_of_the_rules_on() {
    let mut group = Group::led(11, service(), json!({ "indicator": "events" }));
    group.maintain("e1");
    assert_eq!(group.count(None, (0, 1000, 9000), None), Ok(()));
    group.pass(60_000);
    group.must(Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    assert_eq!(group.count(None, (0, 2000, 9000), None), Ok(()));
    assert_eq!(group.downtimes(), [3000, 2000]);
}

//! Objectives in the state: from probes, reports and declarations to figures.

mod reach;
mod recount;
mod watch;
mod windows;

use alloc::string::{String, ToString};
use alloc::vec;
use core::time::Duration;

use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_ops::slo::{Attainment, EventCount, SliceCount};
use holdfast_types::id::{AgentId, BootId, GroupId, RequestId};
use holdfast_types::spec::fixtures::{service, zone};
use holdfast_types::spec::{Address, AllDown, Endpoint, Policy, Service};
use holdfast_types::time::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::State;
use crate::analysis::advice::advice;
use crate::audit::chain::Record;
use crate::log::command::{Actor, ActorKind, Command, Entry};

/// Begin of 2028.
const START: Timestamp = Timestamp(1_830_297_600_000);
const FAST: Duration = Duration::from_millis(20);

fn name(text: &str) -> ResourceName {
    text.parse().expect("a name")
}

/// A group of three observers, with all that it recorded.
struct Group {
    state: State,
    now: Timestamp,
    records: Vec<Record>,
}

impl Group {
    fn new() -> Self {
        Self::under(State::LOGIC_VERSION)
    }

    fn under(version: u32) -> Self {
        let mut group = Self { state: State::new(GroupId(1)), now: START, records: Vec::new() };
        group.must(Command::RaiseLogicVersion { version });
        group.must(Command::ApplyZone { zone: zone(), if_revision: None });
        for id in 1..=3 {
            let name = format!("a{id}").parse().expect("a name");
            let region = "eu".parse().expect("a name");
            group.must(Command::AdmitAgent { id: AgentId(id), name, region, observer: true });
        }
        group
    }

    /// Creates a group whose service has been up for a minute, with the objective `up`.
    fn with(service: Service, written: Value) -> Self {
        let mut group = Self::new();
        group.serve(service);
        group.slo("up", "shop", written);
        group.pass(60_000);
        group
    }

    fn apply(&mut self, actor: Actor, command: Command, id: Option<u128>) -> Result<(), String> {
        let entry =
            Entry { at: self.now, actor, request_id: id.map(RequestId), command, digest: None };
        let applied = self.state.apply(self.state.index() + 1, &entry);
        self.records.extend(applied.records);
        applied.outcome.result.map(drop).map_err(|refused| refused.to_string())
    }

    fn must(&mut self, command: Command) {
        self.apply(Actor::system(), command, None).expect("possible");
    }

    /// Lets milliseconds pass, with an entry at each deadline.
    fn pass(&mut self, ms: u64) {
        let until = Timestamp(self.now.0 + ms);
        while let Some(due) = self.state.next_deadline().filter(|due| due.at <= until) {
            self.now = self.now.max(due.at);
            self.must(Command::AdvanceTime);
        }
        self.now = until;
    }

    fn serve(&mut self, service: Service) {
        self.must(Command::ApplyService { service: service.clone(), if_revision: None });
        for (_, endpoint) in service.endpoints() {
            self.see(&format!("{}/{}", service.id, endpoint.name), ObserverState::Up, 0);
        }
    }

    fn slo(&mut self, name: &str, service: &str, mut written: Value) {
        (written["service"], written["target"]) = (json!(service), json!(99.9));
        let spec = ResourceSpec::read(ResourceKind::Slo, written).expect("it can be read");
        let resource = Resource { name: self::name(name), spec };
        self.must(Command::ApplyResource { resource, if_revision: None });
    }

    /// Reports one observer's opinion on `SERVICE/ENDPOINT`, whose first probe was so long ago.
    fn emit(&mut self, agent: u64, what: &str, state: ObserverState, latency: Duration, ago: i64) {
        let (service, endpoint) = what.split_once('/').expect("it has both");
        let target = Target {
            service: service.parse().expect("an id"),
            endpoint: endpoint.parse().expect("a name"),
            check: "web".parse().expect("a name"),
        };
        let stored = self.state.data.services.get(&target.service).expect("it is declared");
        let fingerprint = stored.endpoints[&target.endpoint].checks[&target.check].fingerprint;
        let (since, failure, abstention) =
            (Timestamp(self.now.0.saturating_add_signed(-ago)), None, None);
        let seen = Observation {
            target,
            fingerprint,
            state,
            failure,
            latency,
            since,
            abstention,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        self.must(Command::RecordObservations(Report {
            agent: AgentId(agent),
            boot: BootId(1),
            sequence: self.state.index(),
            extent: Extent::Changes,
            observations: vec![seen],
            ballot: None,
        }));
    }

    fn see(&mut self, what: &str, state: ObserverState, ago: u64) {
        let ago = ago.cast_signed();
        (1..=3).for_each(|agent| self.emit(agent, what, state, FAST, ago));
    }

    fn current(&self) -> Attainment {
        self.state.data.objectives.get(&name("up")).expect("it is declared").current(self.now)
    }

    /// Returns the milliseconds of downtime, or the thousandths of bad events.
    fn bad(&self) -> u64 {
        (self.current().raw.bad * 1000.0 + 0.5) as u64
    }

    fn count(
        &mut self,
        term: Option<u64>,
        slice: (u64, u64, u64),
        id: Option<u128>,
    ) -> Result<(), String> {
        let (at, bad, total) = slice;
        let slices = vec![SliceCount { at: Timestamp(at), count: Some(EventCount { bad, total }) }];
        let actor =
            if term.is_some() { Actor::system() } else { Actor::new(ActorKind::Workload, "ci") };
        self.apply(actor, Command::RecordEvents { slo: name("up"), term, slices }, id)
    }
}

/// Returns the service `shop` with the endpoints e1, e3 and e4 in eu, and e2 in us.
fn larger() -> Service {
    let mut service = service();
    let first = service.pools[0].endpoints[0].clone();
    service.pools[0].endpoints.extend([3, 4].map(|number: u8| Endpoint {
        name: format!("e{number}").parse().expect("a name"),
        address: Address::Ip([10, 0, 0, number].into()),
        ..first.clone()
    }));
    service
}

#[test]
fn a_failover_is_downtime_from_the_first_failed_probe() {
    let mut group = Group::with(service(), json!({}));
    group.emit(1, "shop/e1", ObserverState::Down, FAST, 2600);
    group.pass(400);
    group.emit(2, "shop/e1", ObserverState::Down, FAST, 2100);
    group.pass(600_000);
    assert_eq!(group.bad(), 3000);
    assert_eq!(group.current().raw.coverage, 1.0);
    assert_eq!(group.state.index.objectives.next_due(), None, "a quiet objective needs no ticks");
}

#[test]
fn the_wait_for_a_former_writer_is_downtime() {
    let mut writer = service();
    writer.failover.failback = holdfast_types::spec::Failback::Manual;
    writer.failover.exclusive = Some(holdfast_types::spec::Exclusive::default());
    let mut group = Group::with(writer, json!({}));
    group.see("shop/e1", ObserverState::Down, 2000);
    group.pass(10_000);
    let epoch = group.state.data.authorizations.get(&service().id).expect("granted").epoch;
    group.must(Command::ExpireLeases { grants: vec![(service().id, epoch)] });
    group.pass(60_000);
    assert_eq!(group.bad(), 12_000);
}

#[test]
fn an_observer_that_failed_alone_for_long_adds_no_downtime() {
    let mut group = Group::with(service(), json!({}));
    group.emit(1, "shop/e1", ObserverState::Down, FAST, 2000);
    group.pass(600_000);
    group.emit(2, "shop/e1", ObserverState::Down, FAST, 2000);
    assert_eq!(group.bad(), 2000);
}

#[test]
fn an_observer_whose_clock_is_ahead_hides_no_downtime() {
    let mut group = Group::with(service(), json!({}));
    group.emit(1, "shop/e1", ObserverState::Down, FAST, -20_000);
    group.emit(2, "shop/e1", ObserverState::Down, FAST, 2000);
    assert_eq!(group.bad(), 2000);
}

#[test]
fn an_objective_does_not_move_to_another_service() {
    let (mut group, mut other) = (Group::with(service(), json!({})), service());
    other.id = "pay".parse().expect("an id");
    other.dns.name = "pay.example.test".parse().expect("a name");
    group.serve(other);
    let spec = ResourceSpec::read(ResourceKind::Slo, json!({ "service": "pay", "target": 99.9 }));
    let resource = Resource { name: name("up"), spec: spec.expect("it can be read") };
    let command = Command::ApplyResource { resource, if_revision: None };
    let refused = group.apply(Actor::system(), command, None).expect_err("shop has it");
    assert!(refused.contains("objective up measures shop; choose another name"), "{refused}");
}

#[test]
fn a_dead_spare_is_no_downtime_and_an_outage_ends_with_the_first_passing_probe() {
    for (all_down, expected) in [(AllDown::LastKnownGood, 19_000), (AllDown::FailClosed, 22_000)] {
        let mut service = service();
        service.failover.all_down = all_down;
        let mut group = Group::with(service, json!({}));
        group.see("shop/e2", ObserverState::Down, 2000);
        group.pass(60_000);
        assert_eq!(group.bad(), 0);
        group.see("shop/e1", ObserverState::Down, 2000);
        group.pass(20_000);
        // Refused clients get the endpoint only with its verdict.
        group.see("shop/e1", ObserverState::Up, 3000);
        group.pass(60_000);
        assert_eq!(group.bad(), expected);
    }
}

#[test]
fn endpoints_that_fail_together_count_together_though_their_verdicts_come_apart() {
    for partial in ["binary", "proportional", "statuspage"] {
        let mut group = Group::with(larger(), json!({ "partial": partial }));
        for (endpoint, ago) in [("shop/e1", 3000), ("shop/e3", 3100), ("shop/e4", 3200)] {
            group.see(endpoint, ObserverState::Down, ago);
            group.pass(100);
        }
        assert_eq!(group.bad(), 3200, "{partial}");
    }
}

#[test]
fn a_partial_outage_counts_by_preset_and_weights() {
    for (written, expected) in [
        (json!({}), 2500),
        (json!({ "partial": "binary" }), 0),
        (json!({ "partial": "statuspage" }), 3000),
        (json!({ "weights": { "eu": 80, "us": 20 } }), 2000),
    ] {
        let mut group = Group::with(Service { policy: Policy::Weighted, ..larger() }, written);
        group.see("shop/e2", ObserverState::Down, 10_000);
        group.pass(60_000);
        assert_eq!(group.bad(), expected);
    }
}

#[test]
fn an_endpoint_is_bad_while_most_observers_find_it_slow() {
    let mut group = Group::with(service(), json!({ "indicator": "latency", "threshold": "250ms" }));
    for (agent, ms) in [(1, 400), (2, 250), (3, 300), (1, 20)] {
        group.emit(agent, "shop/e1", ObserverState::Up, Duration::from_millis(ms), 60_000);
        group.pass(7000);
    }
    assert_eq!(group.bad(), 7000);
}

#[test]
fn a_threshold_acts_exactly_and_under_older_rules_at_the_end_of_its_band() {
    for (version, expected) in [(11, 7000), (State::LOGIC_VERSION, 14_000)] {
        let mut group = Group::under(version);
        group.serve(service());
        group.slo("up", "shop", json!({ "indicator": "latency", "threshold": "300ms" }));
        for micros in [300_000, 300_001, 300_000, 363_000, 299_000] {
            let latency = Duration::from_micros(micros);
            let ago = (group.now.0 - START.0).cast_signed();
            (1..=2).for_each(|agent| group.emit(agent, "shop/e1", ObserverState::Up, latency, ago));
            group.pass(7000);
        }
        assert_eq!(group.bad(), expected, "{version}");
    }
}

#[test]
fn the_verdict_and_the_failover_have_the_first_probe_that_the_ledger_counts_from() {
    // The first observer failed alone for less than a minute, and for more than a round of probes.
    let mut group = Group::with(service(), json!({}));
    group.emit(1, "shop/e1", ObserverState::Down, FAST, 0);
    group.pass(50_000);
    group.records.clear();
    group.emit(2, "shop/e1", ObserverState::Down, FAST, 2000);
    let times = group.records.iter().filter_map(|record| match record.content.event {
        Event::SelectionChanged { trouble_since, .. } => trouble_since,
        _ => record.content.first_probe(Timestamp(0)),
    });
    assert_eq!(times.map(|at| group.now.0 - at.0).collect::<Vec<_>>(), [2000, 2000]);
    assert_eq!(group.bad(), 2000);
}

#[test]
fn time_without_fresh_opinions_or_without_a_cluster_is_unknown() {
    let mut group = Group::with(service(), json!({}));
    group.see("shop/e1", ObserverState::Unknown, 0);
    group.pass(30_000);
    group.see("shop/e1", ObserverState::Up, 0);
    group.must(Command::BeginTerm { term: 1, leader: AgentId(1) });
    assert_eq!(group.current().raw.unknown, 30.0);
    group.now = Timestamp(group.now.0 + 3_600_000);
    group.must(Command::BeginTerm { term: 2, leader: AgentId(1) });
    group.pass(5000);
    assert_eq!(group.current().raw.unknown, 3630.0);
}

#[test]
fn a_new_target_keeps_the_ledger_and_another_indicator_begins_anew() {
    let mut group = Group::with(service(), json!({}));
    group.see("shop/e1", ObserverState::Down, 3000);
    group.slo("up", "shop", json!({ "windows": ["7d"] }));
    assert_eq!((group.bad(), group.current().raw.budget), (3000, 604.8));
    group.slo("up", "shop", json!({ "indicator": "events" }));
    assert_eq!(group.current().raw.availability, None);
}

#[test]
fn reported_events_add_up_once_and_wrong_ones_are_refused() {
    let mut group = Group::with(service(), json!({ "indicator": "events" }));
    group.pass(2 * 3_600_000);
    let now = group.now.0;
    for (at, id) in [(0, 1), (0, 1), (now, 2), (now - 3_600_000, 3)] {
        assert_eq!(group.count(None, (at, 1000, 9000), Some(id)), Ok(()));
    }
    for (slice, problem) in [
        ((0, 2, 1), "bad: "),
        ((0, 0, u64::MAX), "total: "),
        ((now - 3_600_001, 1, 1), "is closed"),
        ((now + 60_001, 1, 1), "in the future"),
    ] {
        let refused = group.count(None, slice, None).expect_err(problem);
        assert!(refused.contains(problem), "{refused}");
    }
    assert!(group.count(Some(1), (now, 1, 1), None).is_err(), "it asks no Prometheus");
    assert_eq!((group.bad(), group.current().raw.total), (3000, 27.0));
}

#[test]
fn the_first_answer_of_prometheus_for_a_slice_counts() {
    let source = json!({ "url": "http://prometheus.test", "total": "all", "bad": "failed" });
    let mut group =
        Group::with(service(), json!({ "indicator": "prometheus", "prometheus": source }));
    group.must(Command::BeginTerm { term: 2, leader: AgentId(1) });
    assert!(group.count(Some(1), (START.0, 9, 9), None).is_err(), "the term is over");
    assert!(group.count(None, (START.0, 9, 9), None).is_err(), "programs cannot report");
    for bad in [1000, 2000] {
        assert_eq!(group.count(Some(2), (START.0, bad, 9000), None), Ok(()));
    }
    group.pass(120_000);
    let slices = vec![SliceCount { at: Timestamp(START.0 + 60_000), count: None }];
    group.must(Command::RecordEvents { slo: name("up"), term: Some(2), slices });
    assert_eq!(group.count(Some(2), (START.0 + 120_000, 0, 0), None), Ok(()));
    assert_eq!((group.bad(), group.current().raw.unknown), (1000, 60.0));
    let objective = group.state.data.objectives.get(&name("up")).expect("it is declared");
    assert_eq!(objective.unasked(), group.now);
}

#[test]
fn reports_and_waivers_need_their_rights_and_their_own_name() {
    let mut group = Group::with(service(), json!({ "indicator": "events" }));
    let declare = |kind, name: &str, written| {
        let spec = ResourceSpec::read(kind, written).expect("it can be read");
        Command::ApplyResource {
            resource: Resource { name: self::name(name), spec },
            if_revision: None,
        }
    };
    let admins = json!({ "role": "admin", "subjects": ["user:root"] });
    group.must(declare(ResourceKind::Binding, "people", admins));
    for (on, is_allowed) in [("service/other", false), ("service/shop", true)] {
        let programs = json!({ "role": "deployer", "subjects": ["workload:ci"], "on": [on] });
        group.must(declare(ResourceKind::Binding, "programs", programs));
        assert_eq!(group.count(None, (0, 0, 1000), None).is_ok(), is_allowed, "{on}");
    }
    for (role, subject) in [("approver", "user:ann"), ("deployer", "user:bob")] {
        group.must(declare(
            ResourceKind::Binding,
            role,
            json!({ "role": role, "subjects": [subject] }),
        ));
    }
    for (actor, approved_by, target, problem) in [
        ("bob", "bob", 99.9, Some("no role that allows `approve`")),
        ("bob", "bob", 99.5, Some("no role that allows `approve`")),
        ("root", "ann", 99.9, Some("root cannot approve in the name of ann")),
        ("ann", "ann", 99.5, Some("no role that allows `declare`")),
        ("ann", "ann", 99.9, None),
        ("bob", "ann", 99.5, None),
    ] {
        let waiver = json!({ "approved_by": approved_by, "reason": "a fix", "until": "2029-01-01T00:00:00Z" });
        let written = json!({ "service": "shop", "indicator": "events", "target": target, "waivers": [waiver] });
        let command = declare(ResourceKind::Slo, "up", written);
        let refused = group.apply(Actor::new(ActorKind::Person, actor), command, None).err();
        assert_eq!(refused.is_some(), problem.is_some(), "{actor} {target}: {refused:?}");
        assert!(refused.unwrap_or_default().contains(problem.unwrap_or_default()), "{problem:?}");
    }
}

#[test]
fn a_journey_spends_its_budget_while_too_few_of_its_services_work() {
    // The cart is down from 0 s to 32 s, and the shop from 22 s to 62 s.
    for (at_least, downtime) in [(2, 62_000), (1, 10_000)] {
        let mut group = Group::new();
        for id in ["shop", "cart"] {
            let mut member = service();
            member.id = id.parse().expect("an id");
            member.dns.name = format!("{id}.example.test").parse().expect("a name");
            member.pools.truncate(1);
            group.serve(member);
        }
        let written = json!({ "services": ["shop", "cart"], "at_least": at_least });
        let spec = ResourceSpec::read(ResourceKind::Journey, written).expect("it can be read");
        let resource = Resource { name: name("buy"), spec };
        group.must(Command::ApplyResource { resource, if_revision: None });
        group.slo("up", "shop", json!({ "journey": "buy" }));
        for (wait, endpoint, state, ago) in [
            (60_000, "cart/e1", ObserverState::Down, 2000),
            (20_000, "shop/e1", ObserverState::Down, 0),
            (10_000, "cart/e1", ObserverState::Up, 0),
            (30_000, "shop/e1", ObserverState::Up, 0),
        ] {
            group.pass(wait);
            group.see(endpoint, state, ago);
        }
        group.pass(600_000);
        assert_eq!(group.bad(), downtime, "at least {at_least}");

        let view = group.state.view();
        for family in [AlertFamily::BudgetBurnsFast, AlertFamily::BudgetBurnsSlowly] {
            let summary = advice(&view, &AlertKey::new(family.label(), "shop:up")).summary;
            assert!(summary.starts_with("journey buy is"), "{summary}");
        }
    }
}

#[test]
fn an_incident_is_charged_only_the_budget_spent_during_it() {
    let mut group = Group::with(service(), json!({}));
    group.see("shop/e1", ObserverState::Down, 3000);
    let span = holdfast_ops::alert::Span { from: START, until: group.now };
    group.pass(60_000);
    group.see("shop/e2", ObserverState::Down, 0);
    group.pass(60_000);
    let objective = group.state.data.objectives.get(&name("up")).expect("it is declared");
    let spent = objective.budget_spent_during(span, group.now).expect("there is data");
    assert!((spent - 3.0 / 2419.2).abs() < 1e-9, "{spent}");
}

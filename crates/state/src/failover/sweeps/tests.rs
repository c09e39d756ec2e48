//! A group of more services than one step takes: entries stay small, and decisions stay safe.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::observation::ObserverState::{self, Down, Up};
use holdfast_failover::observation::{Extent, Observation, Report, Target};
use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::AlertKey;
use holdfast_types::hash::Hash;
use holdfast_types::id::{AgentId, BootId, EndpointName, GroupId, ServiceId};
use holdfast_types::logic_version::SWEEPS;
use holdfast_types::spec::Exclusive;
use holdfast_types::spec::fixtures::{service, zone};
use holdfast_types::time::Timestamp;

use super::{STEP_SERVICES, Sweep, SweepScope};
use crate::failover::observers::Observers;
use crate::log::command::Command;
use crate::regions::registry::{Parcel, ReleaseProof, ZoneRelease};
use crate::testing::apply;
use crate::{ServiceState, State};

const SERVICES: usize = STEP_SERVICES + 4;
const LAST: usize = SERVICES - 1;
const HOUR: Duration = Duration::from_secs(3600);

fn id(number: usize) -> ServiceId {
    format!("s{number:03}").parse().expect("a name")
}

/// Three observers that see all endpoints up.
struct Group {
    state: State,
    at: Timestamp,
}

impl Group {
    fn new(version: u32) -> Self {
        let mut group = Self { state: State::new(GroupId(1)), at: Timestamp(1_798_761_600_000) };
        group.send(Command::RaiseLogicVersion { version });
        group.send(Command::ApplyZone { zone: zone(), if_revision: None });
        (1..=3).for_each(|agent| group.admit(agent));
        for number in 0..SERVICES {
            let mut service = service();
            service.id = id(number);
            service.dns.name = format!("s{number}.example.test").parse().expect("a name");
            apply(&mut group.state, group.at, Command::ApplyService { service, if_revision: None });
        }
        for agent in 1..=3 {
            group.report((agent, 1), Extent::WHOLE, 0..SERVICES, Up);
        }
        group
    }

    /// Applies a command, and returns the number of services that it changed or copied.
    fn send(&mut self, command: Command) -> usize {
        let before = self.state.data.services.clone();
        self.at = self.at + Duration::from_millis(1);
        apply(&mut self.state, self.at, command);
        let pairs = before.values().zip(self.state.data.services.values());
        pairs.filter(|(old, new)| !Arc::ptr_eq(old, new)).count()
    }

    fn admit(&mut self, agent: u64) {
        let name = format!("a{agent}").parse().expect("a name");
        let region = format!("r{agent}").parse().expect("a name");
        self.send(Command::AdmitAgent { id: AgentId(agent), name, region, observer: true });
    }

    fn silence(&mut self, agent: u64) -> usize {
        self.send(Command::SilenceObserver { term: 1, agent: AgentId(agent), boot: BootId(1) })
    }

    /// Reports `first` for the preferred endpoint of these services, and up for the other.
    fn report(
        &mut self,
        (agent, boot): (u64, u64),
        extent: Extent,
        services: impl IntoIterator<Item = usize>,
        first: ObserverState,
    ) -> usize {
        let mut observations = Vec::new();
        for number in services {
            for ((endpoint, known), state) in self.service(number).endpoints.iter().zip([first, Up])
            {
                let (check, known) = known.checks.iter().next().expect("it has a check");
                let (endpoint, check) = (endpoint.clone(), check.clone());
                observations.push(Observation {
                    target: Target { service: id(number), endpoint, check },
                    fingerprint: known.fingerprint,
                    state,
                    failure: None,
                    latency: Duration::ZERO,
                    since: Timestamp(1),
                    abstention: None,
                    role: None,
                    drill_fault: None,
                    failure_percent: 0,
                });
            }
        }
        let (agent, boot, sequence) = (AgentId(agent), BootId(boot), self.state.index());
        let report = Report { agent, boot, sequence, extent, observations, ballot: None };
        self.send(Command::RecordObservations(report))
    }

    /// Ticks as a leader does while something is due, and returns the services of each entry.
    fn settle(&mut self) -> Vec<usize> {
        let mut steps = Vec::new();
        while self.state.next_deadline().is_some_and(|deadline| deadline.at <= self.at) {
            steps.push(self.send(Command::AdvanceTime));
            assert!(steps.len() < 10, "the sweeps do not end");
        }
        steps.retain(|services| *services > 0);
        steps
    }

    fn service(&self, number: usize) -> &ServiceState {
        self.state.data.services.get(&id(number)).expect("it is declared")
    }

    fn expire_all_timers(&mut self) {
        for number in 0..SERVICES {
            self.state
                .change_service(&id(number), |service, data| service.recheck = Some(*data.at));
        }
    }

    /// Sets the verdict on an endpoint to down, without a decision.
    fn fail(&mut self, number: usize, endpoint: &str) {
        let name: EndpointName = endpoint.parse().expect("a name");
        self.state.change_service(&id(number), |service, _| {
            service.endpoints.get_mut(&name).expect("it is declared").verdict = Verdict::Down;
        });
    }

    fn is_firing(&self, family: &str, subject: &str) -> bool {
        self.state.data.alerts.get(&AlertKey::new(family, subject)).is_some_and(|it| it.is_firing())
    }

    fn has_moved(&self, number: usize) -> bool {
        self.service(number).selection.active.as_ref().is_some_and(|pool| pool.as_str() == "us")
    }

    /// Returns the number of services that store an opinion of an agent.
    fn with_opinion_of(&self, agent: u64) -> usize {
        let has_opinion = |number: &usize| {
            let mut checks = self.service(*number).endpoints.values().flat_map(|it| &it.checks);
            checks.any(|(_, check)| check.opinions.get(&AgentId(agent)).is_some())
        };
        (0..SERVICES).filter(has_opinion).count()
    }
}

#[test]
fn a_silent_observer_is_removed_in_steps_that_a_new_leader_continues_from_a_snapshot() {
    let mut group = Group::new(SWEEPS);
    assert_eq!(group.silence(3), 0);
    assert_eq!(group.send(Command::AdvanceTime), STEP_SERVICES);

    let mut restored = Group { state: State::restore(group.state.snapshot().clone()), ..group };
    for replica in [&mut group, &mut restored] {
        replica.send(Command::BeginTerm { term: 2, leader: AgentId(2) });
        assert_eq!(replica.settle(), [SERVICES - STEP_SERVICES]);
        assert_eq!((replica.with_opinion_of(2), replica.with_opinion_of(3)), (SERVICES, 0));
    }
    assert!(restored.state.snapshot() == group.state.snapshot());
    assert!(group.state.data.agents.values().all(|agent| agent.void_through.is_none()));
}

#[test]
fn earlier_logic_versions_remove_a_silent_observer_in_one_entry() {
    let mut group = Group::new(SWEEPS - 1);
    assert_eq!(group.silence(3), SERVICES);
    assert!(group.state.data.sweeps.is_empty());
}

#[test]
fn a_vote_of_a_silent_restarted_or_removed_observer_does_not_count_ahead_of_the_sweep() {
    let Group { state, at } = Group::new(SWEEPS);
    let causes: [fn(&mut Group) -> usize; 3] = [
        |group| group.silence(3),
        |group| group.report((3, 2), Extent::WHOLE, [], Up),
        |group| group.send(Command::RemoveAgent { id: AgentId(3) }),
    ];
    for cause in causes {
        let mut group = Group { state: state.clone(), at };
        group.report((3, 1), Extent::Changes, [LAST], Down);
        assert!(cause(&mut group) <= STEP_SERVICES);
        group.report((1, 1), Extent::Changes, [LAST], Down);
        assert!(!group.has_moved(LAST), "one observer decided alone");
        group.report((2, 1), Extent::Changes, [LAST], Down);
        assert!(group.has_moved(LAST), "the failover waited for the sweep");
    }
}

#[test]
fn a_sweep_changes_no_verdict_ahead_of_the_results_of_a_restarted_observer() {
    let mut group = Group::new(State::LOGIC_VERSION);
    group.admit(4);
    group.report((4, 1), Extent::WHOLE, 0..SERVICES, Up);
    group.admit(5);
    // Three of five observers see the endpoints down, and the other two veto the failover.
    group.report((5, 1), Extent::WHOLE, 0..SERVICES, Down);
    for agent in 3..=4 {
        group.report((agent, 1), Extent::Changes, 0..SERVICES, Down);
    }
    group.report((1, 2), Extent::WHOLE, [], Up);
    group.settle();
    assert!(!(0..SERVICES).any(|number| group.has_moved(number)));

    group.send(Command::SilenceObserver { term: 1, agent: AgentId(1), boot: BootId(2) });
    group.settle();
    assert!((0..SERVICES).all(|number| group.has_moved(number)));
}

#[test]
fn votes_stay_void_when_another_sweep_ends_first() {
    let mut group = Group::new(SWEEPS);
    group.silence(3);
    group.state.queue_sweep(Sweep { scope: SweepScope::Paused, after: None });
    group.settle();
    assert_eq!(group.with_opinion_of(3), 0);
}

#[test]
fn a_verdict_is_stale_as_soon_as_most_observers_are_silent() {
    let mut group = Group::new(SWEEPS);
    for (agent, expected) in [(3, Verdict::Up), (2, Verdict::Unknown)] {
        group.silence(agent);
        let service = group.service(LAST);
        let (name, endpoint) = service.endpoints.iter().next().expect("it has endpoints");
        let observers = Observers::of(&group.state.data, &service.spec, name);
        assert_eq!(observers.fresh_verdict(&service.spec, endpoint), expected);
    }
}

#[test]
fn an_opinion_that_a_returning_observer_repeats_outlasts_the_sweep() {
    let mut group = Group::new(SWEEPS);
    group.silence(3);
    assert_eq!(group.report((3, 1), Extent::WHOLE, [LAST], Up), 1);
    group.settle();
    assert_eq!(group.with_opinion_of(3), 1);
}

#[test]
fn repeated_causes_neither_pile_up_nor_restart_a_sweep() {
    let mut group = Group::new(SWEEPS);
    (4..=7).for_each(|agent| group.admit(agent));
    assert_eq!(group.settle(), [SERVICES - STEP_SERVICES; 2]);
}

#[test]
fn services_that_a_pause_held_move_in_steps_when_it_is_lifted_or_expires() {
    let mut paused = Group::new(SWEEPS);
    paused.send(Command::Pause { reason: "work".into(), lasting: HOUR });
    for agent in 1..=2 {
        paused.report((agent, 1), Extent::Changes, 0..SERVICES, Down);
    }
    assert!(!paused.has_moved(0));
    let resume = Command::Resume { reason: "done".into() };
    for (at, command) in [(paused.at, resume), (paused.at + HOUR, Command::AdvanceTime)] {
        let mut group = Group { state: paused.state.clone(), at };
        assert_eq!(group.send(command), STEP_SERVICES);
        group.settle();
        assert!((0..SERVICES).all(|number| group.has_moved(number)));
    }
}

#[test]
fn an_agent_that_is_admitted_again_ahead_of_the_sweep_has_no_earlier_vote() {
    let mut group = Group::new(SWEEPS);
    group.report((3, 1), Extent::Changes, [LAST], Down);
    group.send(Command::RemoveAgent { id: AgentId(3) });
    group.admit(3);
    group.report((1, 1), Extent::Changes, [LAST], Down);
    assert!(!group.has_moved(LAST), "one observer decided alone");
    assert_eq!(group.with_opinion_of(3), 0);
}

#[test]
fn the_timer_of_an_exclusive_service_does_not_wait_behind_others() {
    let mut group = Group::new(SWEEPS);
    group.expire_all_timers();
    group.state.change_service(&id(LAST), |service, _| {
        Arc::make_mut(&mut service.spec).failover.exclusive = Some(Exclusive::default());
    });
    let due: Vec<ServiceId> = group.state.due_services().cloned().collect();
    assert_eq!((due.len(), due.last()), (STEP_SERVICES + 1, Some(&id(LAST))));
}

#[test]
fn frozen_services_that_stay_due_do_not_stop_a_sweep() {
    let mut group = Group::new(SWEEPS);
    group.silence(3);
    group.expire_all_timers();
    let proof = ReleaseProof {
        from: GroupId(1),
        generation: 0,
        index: group.state.index(),
        apex: zone().name,
        to: GroupId(2),
        epoch: 1,
        parcel: Hash([0; 32]),
    };
    let parcel = Parcel { version: SWEEPS, bytes: Arc::default() };
    let release = ZoneRelease { proof, parcel, since: group.at };
    Arc::make_mut(group.state.data.unindexed().ownership).releases.insert(zone().name, release);
    group.send(Command::AdvanceTime);
    group.send(Command::AdvanceTime);
    assert!(group.state.data.sweeps.is_empty());
}

#[test]
fn a_region_that_fails_compares_only_the_alerts_that_can_change() {
    for (version, compared) in [(SWEEPS, 11), (SWEEPS - 1, SERVICES)] {
        let mut group = Group::new(version);
        for number in 0..SERVICES {
            group.state.change_service(&id(number), |service, _| {
                let pools = Arc::make_mut(&mut service.spec).pools.iter_mut();
                pools.for_each(|pool| pool.region = pool.name.as_str().parse().ok());
            });
        }
        (0..230).chain([LAST]).for_each(|number| group.fail(number, "e1"));
        group.fail(LAST, "e2");
        group.send(Command::AdvanceTime);
        assert!(!group.is_firing("RegionDown", "eu"));

        (230..240).for_each(|number| group.fail(number, "e1"));
        group.state.update_region_health();
        assert_eq!(group.state.unchecked.services.len(), compared);
        group.send(Command::AdvanceTime);
        assert!(group.is_firing("RegionDown", "eu"));
        for (key, condition) in crate::conditions(group.state.snapshot()) {
            let causes = group.state.data.alerts.get(&key).map(|alert| &alert.causes);
            assert_eq!(causes, Some(&condition.causes), "{key}");
        }
    }
}

#[test]
fn dropped_alerts_return_in_steps_and_are_reported_as_dropped_until_the_last() {
    let (mut group, check) = (Group::new(SWEEPS), service().checks[0].name.clone());
    let subject = format!("{}:{check}", id(LAST));
    group.state.change_service(&id(LAST), |service, _| service.unjudged.insert(check));
    group.send(Command::AdvanceTime);
    group.state.remove_alert(&AlertKey::new("CheckUnjudged", &subject));
    *group.state.data.unindexed().alerts_dropped = 1;
    for is_back in [false, false, true] {
        assert_eq!(group.send(Command::AdvanceTime), 0);
        assert_eq!(group.is_firing("CheckUnjudged", &subject), is_back);
        assert_eq!(group.is_firing("AlertsDropped", "cluster"), !is_back);
    }
    assert!(group.state.data.sweeps.is_empty());
}

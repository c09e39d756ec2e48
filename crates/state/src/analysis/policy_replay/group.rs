//! The group of a replay: a real [`State`] with one service.
//!
//! At first it has one check and one observer, whose opinion is the recorded verdict. Without an
//! opinion, the verdict is stale. From the first recorded opinions on, it has the real observers,
//! checks and quorum.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::BlockReason;
use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_failover::placement::{EVACUATE, GuidanceChange};
use holdfast_ops::resource::Resource;
use holdfast_types::id::{AgentId, BootId, EndpointName, GroupId, RunId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Check, CheckKind, NameServer, Quorum, Service, Soa, TcpCheck, Zone};
use holdfast_types::time::Timestamp;

use super::moves::AnswerMoves;
use super::{MaintenanceScheduler, recount};
use crate::log::command::{Actor, Command, Entry, Reply};
use crate::recovery::evacuation::{Evacuation, Evacuations};
use crate::{OpinionStep, ServiceState, Snapshot, State};

/// Most deadlines between two records; more would be a clock that runs in place.
const MOST_TICKS: usize = 10_000;
/// Time between renewals of the windows' schedules, which reach at least 60 days ahead.
const RESCHEDULE_AFTER: Duration = Duration::from_secs(30 * 86_400);
const OBSERVER: AgentId = AgentId(1);
/// Name of the observer, its region, and the check.
pub(super) const LABEL: &str = "replay";

#[derive(Debug)]
pub(super) struct SimulatedCluster {
    state: State,
    service: Service,
    now: Timestamp,
    moves: AnswerMoves,
    /// `true` from the first recorded opinions on.
    is_recounting: bool,
    pub(super) calendar: Option<MaintenanceScheduler>,
    reschedule_at: Option<Timestamp>,
}

fn name(text: &str) -> DnsName {
    DnsName::new(text).expect("a short name of letters")
}

/// Returns the service with a name in the replay's zone, and with the replay's check.
fn judged_by_one(service: &Service) -> Service {
    let second = Duration::from_secs(1);
    let check = Check {
        interval: 2 * second,
        timeout: second,
        rise: 1,
        fall: 1,
        confirm: second,
        ..Check::new(LABEL.parse().expect("a label"), CheckKind::Tcp(TcpCheck::default()))
    };
    let mut service =
        Service { checks: [check].into(), quorum: Quorum::default(), ..service.clone() };
    service.dns.name = name("service.replay.invalid");
    service
}

impl SimulatedCluster {
    pub(super) fn new(service: &Service, since: Timestamp) -> Self {
        let empty = Snapshot { logic_version: State::LOGIC_VERSION, ..Snapshot::empty(GroupId(1)) };
        let mut group = Self {
            state: State::restore(empty),
            service: judged_by_one(service),
            now: Timestamp(0),
            moves: AnswerMoves::new(since),
            is_recounting: false,
            calendar: None,
            reschedule_at: None,
        };
        let servers = [NameServer { name: name("ns.invalid"), addresses: Vec::new() }].into();
        let (soa, ttl) = (Soa::new(name("hostmaster.invalid")), Duration::from_secs(300));
        let zone = Zone::new(name("replay.invalid"), soa, servers, ttl);
        group.apply(Command::ApplyZone { zone, if_revision: None });
        group.apply(Command::AdmitAgent {
            id: OBSERVER,
            name: LABEL.parse().expect("a label"),
            region: LABEL.parse().expect("a label"),
            observer: true,
        });
        group
    }

    /// Applies a command at the present time; `None` if it is refused.
    pub(super) fn apply(&mut self, command: Command) -> Option<Reply> {
        let entry =
            Entry { at: self.now, request_id: None, actor: Actor::system(), command, digest: None };
        let applied = self.state.apply(self.state.index() + 1, &entry);
        for record in &applied.records {
            self.moves.note(&record.content, None);
        }
        applied.outcome.result.ok()
    }

    /// Declares the service unless it is there. Returns `true` if it was.
    pub(super) fn declare(&mut self) -> bool {
        let is_there = self.stored().is_some();
        if !is_there {
            self.apply(Command::ApplyService { service: self.service.clone(), if_revision: None });
        }
        is_there
    }

    /// Declares and schedules a maintenance window. Returns `false` if that is not possible.
    pub(super) fn declare_maintenance_window(&mut self, resource: &Resource) -> bool {
        let command = Command::ApplyResource { resource: resource.clone(), if_revision: None };
        let is_declared = self.calendar.is_some() && self.apply(command).is_some();
        self.schedule_maintenance_windows();
        is_declared
    }

    /// Records the times of the windows, as the leader does.
    fn schedule_maintenance_windows(&mut self) {
        let Some(calendar) = self.calendar else { return };
        let data = self.state.snapshot().clone();
        for (key, window) in &data.resources {
            let current = data.plans.get(key).map(|plan| &**plan);
            if let Some(plan) = calendar(window, current, self.now) {
                self.apply(Command::RecordPlan { term: self.next_term(), key: key.clone(), plan });
            }
        }
        self.reschedule_at = Some(self.now + RESCHEDULE_AFTER);
    }

    /// Has the opinions of a step counted by the checks and the quorum of `declared`.
    pub(super) fn recount(&mut self, declared: &Service, step: &OpinionStep) {
        self.declare();
        let mut data = self.state.snapshot().clone();
        let is_reseated = step.panel.as_ref().is_some_and(|panel| recount::seat(&mut data, panel));
        let Some(service) = data.services.get_mut(&declared.id).map(Arc::make_mut) else { return };
        if !core::mem::replace(&mut self.is_recounting, true) {
            recount::begin(service, declared, &step.opinions);
        }
        recount::write(service, &step.opinions, self.now);
        // A change of voters alone makes the group decide nothing.
        if is_reseated || !step.opinions.is_empty() {
            service.recheck = Some(self.now);
        }
        self.state = State::restore(data);
        self.pass_through(self.now);
    }

    /// Repeats what a plan or a drill did to the service.
    pub(super) fn guide(&mut self, change: &GuidanceChange) {
        let mut data = self.state.snapshot().clone();
        let Some(service) = data.services.get_mut(&self.service.id) else { return };
        let service = Arc::make_mut(service);
        let evacuations = evacuations_after_change(change, &service.spec)
            .filter(|_| data.logic_version >= OVERRIDE_RECORDS);
        let is_migrated = service.guidance.placement.iter().any(|it| it.plan.as_str() == EVACUATE);
        if evacuations.is_none() || is_migrated && matches!(change, GuidanceChange::Unplaced { .. })
        {
            service.follow(change, self.now);
        }
        if let Some(mut evacuations) = evacuations {
            // The record shows that no safety rule held it.
            for evacuation in evacuations.values_mut().map(Arc::make_mut) {
                evacuation.override_rules.extend(
                    self.state.rules_of(&self.service.id).into_iter().map(|rule| rule.name),
                );
            }
            data.evacuations = evacuations;
            service.recheck = Some(self.now);
        }
        // The end of a fault has a record, and a renewal of its lease has none.
        if let Some(fault) = &mut service.guidance.fault {
            fault.until = Timestamp(u64::MAX);
        }
        self.state = State::restore(data);
        self.pass_through(self.now);
    }

    pub(super) fn is_recounting(&self) -> bool {
        self.is_recounting
    }

    /// Makes these the one observer's opinions, unless they are or real opinions have taken over.
    pub(super) fn observe(&mut self, opinion: impl Fn(&EndpointName) -> ObserverState) {
        let Some(stored) = self.stored().filter(|_| !self.is_recounting) else { return };
        let mut observations = Vec::new();
        for (endpoint, state) in &stored.endpoints {
            let Some((check, known)) = state.checks.iter().next() else { continue };
            let state = opinion(endpoint);
            if state == known.opinions.get(&OBSERVER).map(|one| one.state).unwrap_or_default() {
                continue;
            }
            let (endpoint, check) = (endpoint.clone(), check.clone());
            observations.push(Observation {
                target: Target { service: self.service.id.clone(), endpoint, check },
                fingerprint: known.fingerprint,
                state,
                failure: None,
                latency: Duration::ZERO,
                since: self.now,
                abstention: None,
                role: None,
                drill_fault: None,
                failure_percent: 0,
            });
        }
        if !observations.is_empty() {
            let (sequence, extent) = (self.state.index(), Extent::Changes);
            let report = Report {
                agent: OBSERVER,
                boot: BootId(1),
                sequence,
                extent,
                observations,
                ballot: None,
            };
            self.apply(Command::RecordObservations(report));
        }
    }

    /// Lets time pass as the leader's ticker does, without what is due at `at` itself.
    pub(super) fn pass_until(&mut self, at: Timestamp) {
        self.pass_through(at.before(Duration::from_millis(1)));
        self.now = self.now.max(at);
    }

    /// Lets time pass as the leader's ticker does.
    pub(super) fn pass_through(&mut self, at: Timestamp) {
        while let Some(due) = self.reschedule_at.filter(|due| *due < at) {
            self.process_due_deadlines(due);
            self.schedule_maintenance_windows();
        }
        self.process_due_deadlines(at);
    }

    fn process_due_deadlines(&mut self, at: Timestamp) {
        for _ in 0..MOST_TICKS {
            let Some(due) = self.state.next_deadline().filter(|due| due.at <= at) else { break };
            self.now = self.now.max(due.at);
            self.apply(Command::AdvanceTime);
        }
        self.now = self.now.max(at);
    }

    pub(super) fn settings(&self) -> &holdfast_types::spec::Settings {
        &self.state.snapshot().settings
    }

    /// Counts present moves of other services against the group's budget, if it has one.
    pub(super) fn count_foreign_moves(&mut self, count: usize) {
        if count > 0 && self.state.snapshot().settings.max_moves.is_some() {
            let mut data = self.state.snapshot().clone();
            data.moves.retain(|moved| *moved + data.settings.window > self.now);
            data.moves.extend(core::iter::repeat_n(self.now, count));
            self.state = State::restore(data);
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.now
    }

    pub(super) fn next_term(&self) -> u64 {
        self.state.snapshot().term.map_or(1, |(term, _)| term + 1)
    }

    /// Returns the brake that blocks a move at present.
    pub(super) fn brake(&self) -> Option<BlockReason> {
        Some(self.stored()?.blocked.as_ref()?.reason)
    }

    pub(super) fn served(&self) -> Vec<EndpointName> {
        let served = self.stored().into_iter().flat_map(|stored| &stored.selection.served);
        served.map(|one| one.endpoint.clone()).collect()
    }

    /// Returns the moves so far, and keeps all that follow.
    pub(super) fn take_moves(&mut self) -> AnswerMoves {
        core::mem::take(&mut self.moves)
    }

    pub(super) fn stored(&self) -> Option<&ServiceState> {
        self.state.snapshot().services.get(&self.service.id).map(|stored| &**stored)
    }
}

/// Returns the evacuations of a service after an audited change of them; `None` for other changes.
fn evacuations_after_change(change: &GuidanceChange, spec: &Service) -> Option<Evacuations> {
    let layout = match change {
        GuidanceChange::Placed { plan, layout, .. } if plan.as_str() == EVACUATE => layout,
        GuidanceChange::Unplaced { plan, .. } if plan.as_str() == EVACUATE => {
            return Some(Evacuations::new());
        }
        _ => return None,
    };
    let evacuation = Arc::new(Evacuation {
        run: RunId(0),
        to: layout.pool.as_ref().and_then(|pool| pool.as_str().parse().ok()),
        actor: String::new(),
        reason: String::new(),
        started_at: Timestamp(0),
        override_rules: Vec::new(),
        is_returning: false,
        pending: [].into(),
        earlier: Vec::new(),
    });
    let drained = spec.pools.iter().filter(|pool| layout.drained.contains(&pool.name));
    let evacuations: Evacuations =
        drained.filter_map(|pool| Some((pool.region.clone()?, evacuation.clone()))).collect();
    (!evacuations.is_empty()).then_some(evacuations)
}

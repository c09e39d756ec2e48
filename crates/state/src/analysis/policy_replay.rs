//! Replays what happened against a declaration of a service: which moves would it have made?
//!
//! ```text
//! audit records ─▶ verdicts, silences, orders, pauses, terms, settings ─▶ a State of its own ─▶ moves
//!               └▶ the moves that happened                                  ▲
//! opinions of all observers, as far back as an agent has them ──────────────┘
//! ```
//!
//! The real [`State`] decides, by the newest rules, as if the declaration had been in force all
//! along. Before the first recorded opinions, the replay takes the verdicts as they were. From then
//! on it counts the opinions by the declared quorum, without the checks that the declaration lacks.
//!
//! Nothing records single probes, and other thresholds would have sent other probes. So the replay
//! cannot judge new or changed checks. It also lacks safety rules and the triggers of plans. It
//! repeats placements, faults, approvals and, with a calendar, maintenance windows.
//!
//! Records come one by one, so a long log needs no memory. Nothing outside the replay changes.

mod group;
mod moves;
mod recount;
mod verdicts;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::Cause;
use holdfast_failover::overrides::Pause;
use holdfast_failover::overrides::TrafficGoal;
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::placement::{GuidanceChange, SteerRequest};
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{Effect, ResourceKind, ResourceSpec, ResourceState};
use holdfast_types::id::{EndpointName, OverrideId, RegionName, ResourceName};
use holdfast_types::spec::{Service, Settings, SettingsChange};
use holdfast_types::time::Timestamp;

use crate::audit::chain::Content;
use crate::log::command::{Command, Rejection, Reply};
use crate::log::event::Event;
use crate::resources::window_schedule::Plan;
use crate::{OpinionHistory, OpinionStep};
use group::SimulatedCluster;
pub use moves::{AnswerMove, AnswerMoves, MovePair, paired};
use verdicts::Verdicts;

/// Time for which a replay goes on after the loss of a region.
const AFTER_LOSS: Duration = Duration::from_secs(3600);
/// Most endpoints, and most maintenance windows, that the result names.
const MOST_NAMED: usize = 100;
/// Reason of every order in the replay.
const REASON: &str = "a replay";

/// Returns a new schedule for a window, if the given one is missing or outdated at this time.
pub type MaintenanceScheduler = fn(&ResourceState, Option<&Plan>, Timestamp) -> Option<Plan>;

/// A replay in progress.
#[derive(Debug)]
pub struct PolicyReplay {
    service: Service,
    group: SimulatedCluster,
    verdicts: Verdicts,
    /// The service with those checks that have recorded opinions.
    recorded_part: Option<Service>,
    /// Recorded opinions that are still to come.
    steps: VecDeque<OpinionStep>,
    /// Index of the last entry that is replayed.
    through: u64,
    /// Index of the service's first record.
    first_index: Option<u64>,
    /// Records of the entry that is being read.
    entry: Vec<Content>,
    /// Id in the replay of each recorded order.
    orders: BTreeMap<OverrideId, OverrideId>,
    found: ReplayedPolicy,
}

/// Result of a replay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplayedPolicy {
    /// Moves that happened.
    pub recorded: AnswerMoves,
    /// Moves that the declaration would have made.
    pub replayed: AnswerMoves,
    /// Number of recorded verdicts on declared endpoints.
    pub verdicts: u64,
    /// Time from which recorded opinions were counted, if there are any.
    pub recounted_from: Option<Timestamp>,
    /// `true` if opinions were counted for the whole life of the service.
    pub is_all_recounted: bool,
    /// Regions of the pools and of the observers.
    pub regions: BTreeSet<RegionName>,
    /// Time at which the declaration or the endpoints last changed, if they did after the creation.
    pub changed_at: Option<Timestamp>,
    /// Declared endpoints without a recorded verdict; the replay never finds them up.
    pub unobserved: Vec<EndpointName>,
    /// Endpoints with recorded verdicts that the declaration lacks.
    pub undeclared: BTreeSet<EndpointName>,
    /// Maintenance windows that drain or hold traffic, and that the replay could not schedule.
    pub windows: BTreeSet<ResourceName>,
    /// `true` if the records begin later than the service, so endpoints were taken for up.
    pub begins_late: bool,
    /// Effect of the loss of a region, if one was asked for.
    pub loss: Option<RegionLoss>,
}

/// Effect of losing a region's endpoints and observers at the end of the records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionLoss {
    /// Number of the service's endpoints in the region.
    pub endpoints: usize,
    /// Number of observers in the region.
    pub observers: usize,
    /// `true` if the other observers are enough for a verdict.
    pub decidable: bool,
    /// Moves within the next hour.
    pub moves: AnswerMoves,
    /// Endpoints in the region with which the service is answered after that hour.
    pub still_served: Vec<EndpointName>,
}

impl PolicyReplay {
    /// Begins a replay that keeps the moves from `since` on. Errors: the service is invalid.
    pub fn new(service: &Service, since: Timestamp) -> Result<Self, Rejection> {
        service.validate().map_err(Rejection::InvalidSpec)?;
        Ok(Self {
            service: service.clone(),
            group: SimulatedCluster::new(service, since),
            verdicts: Verdicts::new(service),
            recorded_part: None,
            steps: VecDeque::new(),
            through: u64::MAX,
            first_index: None,
            entry: Vec::new(),
            orders: BTreeMap::new(),
            found: ReplayedPolicy { recorded: AnswerMoves::new(since), ..Default::default() },
        })
    }

    /// Takes the recorded opinions on the service, before any record. The replay ends with them.
    #[must_use]
    pub fn with_opinions(mut self, history: Option<&OpinionHistory>) -> Self {
        let Some(history) = history else { return self };
        self.recorded_part = recount::recorded_part(&self.service, history);
        self.steps = history.steps.iter().cloned().collect();
        self.through = history.through;
        self
    }

    /// Also replays maintenance windows, at the times that the calendar computes.
    #[must_use]
    pub fn with_maintenance_scheduler(mut self, calendar: MaintenanceScheduler) -> Self {
        self.group.calendar = Some(calendar);
        self
    }

    /// Takes the next record of the audit log, of any service.
    pub fn record(&mut self, record: &Content) {
        if record.index > self.through {
            return;
        }
        if self.entry.first().is_some_and(|first| first.index != record.index) {
            self.replay_entry();
        }
        let is_foreign = record.service.as_ref().is_some_and(|id| *id != self.service.id);
        if !is_foreign || uses_budget(&record.event, self.group.settings()) {
            self.entry.push(record.clone());
        }
    }

    /// Lets time pass up to `until`, then loses a region if one is named.
    pub fn finish(mut self, until: Timestamp, lost: Option<&RegionName>) -> ReplayedPolicy {
        self.replay_entry();
        self.recount_before(u64::MAX);
        self.group.pass_through(until);
        self.found.replayed = self.group.take_moves();
        self.found.unobserved = self.verdicts.unobserved(&self.service);
        if let Some(stored) = self.group.stored().filter(|_| self.group.is_recounting()) {
            let verdict = |name: &EndpointName| stored.endpoints.get(name).map(|one| one.verdict);
            self.found
                .unobserved
                .retain(|name| verdict(name).is_none_or(|it| it == Verdict::Unknown));
        }
        let of_pools = self.service.pools.iter().filter_map(|pool| pool.region.as_ref());
        self.found.regions = of_pools.chain(self.verdicts.regions()).cloned().collect();
        self.found.loss = lost.map(|region| self.lose(region));
        self.found
    }

    /// Has the recorded opinions of all entries before this one counted.
    fn recount_before(&mut self, index: u64) {
        while self.steps.front().is_some_and(|step| step.index < index) {
            let Some(step) = self.steps.pop_front() else { return };
            self.group.pass_through(step.at);
            self.recount(&step);
        }
    }

    fn recount(&mut self, step: &OpinionStep) {
        let Some(declared) = &self.recorded_part else { return };
        if !self.group.is_recounting() {
            self.found.recounted_from = Some(self.group.now());
            self.found.is_all_recounted = self.first_index == Some(step.index);
        }
        if let Some(panel) = &step.panel {
            self.verdicts.seat(panel);
        }
        self.group.recount(declared, step);
    }

    /// Replays the records of one entry; the real group decided once for all of them.
    fn replay_entry(&mut self) {
        let records = core::mem::take(&mut self.entry);
        let Some((index, at)) = records.first().map(|it| (it.index, it.at)) else { return };
        self.recount_before(index);
        let id = self.service.id.clone();
        let (foreign, own): (Vec<&Content>, Vec<&Content>) = records
            .iter()
            .partition(|record| record.service.as_ref().is_some_and(|other| *other != id));
        // Within a tier, the group decides for services in the order of their ids.
        let earlier = foreign.iter().filter(|one| one.service.as_ref() < Some(&id)).count();
        self.group.pass_until(at);
        self.group.count_foreign_moves(earlier);
        self.group.pass_through(at);
        for record in &own {
            self.follow(record);
        }
        self.recount_before(index.saturating_add(1));
        self.group.observe(self.verdicts.opinions());
        self.group.count_foreign_moves(foreign.len() - earlier);
        for record in own {
            self.found.recorded.note(record, self.group.brake());
        }
    }

    fn follow(&mut self, record: &Content) {
        let event = &record.event;
        if record.service.is_some() {
            self.first_index.get_or_insert(record.index);
            self.follow_declaration(record);
        }
        if let Event::VerdictChanged { endpoint, from, .. } = event {
            if self.service.endpoint(endpoint).is_none() {
                return named(&mut self.found.undeclared, endpoint);
            }
            self.found.verdicts += 1;
            if self.verdicts.assume_earlier(&self.service, endpoint, *from) {
                self.found.begins_late = true;
                self.group.observe(self.verdicts.opinions());
            }
        }
        self.verdicts.follow(event);
        self.follow_order(event);
    }

    fn follow_declaration(&mut self, record: &Content) {
        let service = self.service.id.clone();
        let is_change = matches!(
            record.event,
            Event::ServiceApplied { .. }
                | Event::EndpointRegistered { .. }
                | Event::EndpointDeregistered { .. }
        );
        if self.group.declare() && is_change {
            self.found.changed_at = Some(record.at);
        }
        let command = match &record.event {
            Event::ServiceDeleted => Command::DeleteService { id: service, if_revision: None },
            Event::EndpointDeregistered { endpoint } => {
                Command::DeregisterEndpoint { service, endpoint: endpoint.clone() }
            }
            Event::EndpointRegistered { endpoint, .. } => {
                let Some((pool, endpoint)) = self.service.endpoint(endpoint) else { return };
                let (pool, endpoint) = (pool.name.clone(), endpoint.clone());
                Command::RegisterEndpoint { service, pool, endpoint }
            }
            _ => return,
        };
        self.group.apply(command);
    }

    /// Repeats what people and leaders did. An order for a pool that the declaration lacks is refused.
    fn follow_order(&mut self, event: &Event) {
        let reason = String::from(REASON);
        let command = match event {
            Event::OverrideSet(order) if order.target.is_some() => Command::Steer {
                service: order.service.clone(),
                request: SteerRequest::Move {
                    goal: TrafficGoal::Failover(order.target.clone()),
                    lasting: Some(order.expires_at.since(order.set_at)),
                    ticket: String::new(),
                },
                reason,
                overriding: Vec::new(),
            },
            Event::OverrideSet(order) if order.failover => Command::Steer {
                service: order.service.clone(),
                request: SteerRequest::Order {
                    order: order.order.clone(),
                    lasting: order.expires_at.since(order.set_at),
                    ticket: String::new(),
                    failover: true,
                },
                reason,
                overriding: Vec::new(),
            },
            Event::OverrideSet(order) => Command::SetOverride {
                service: order.service.clone(),
                order: order.order.clone(),
                reason,
                lasting: order.expires_at.since(order.set_at),
                ticket: String::new(),
            },
            Event::OverrideEnded { order, .. } => {
                let Some(id) = self.orders.remove(&order.id) else { return };
                Command::ClearOverride { id, reason }
            }
            Event::AutomationPaused(pause) => paused(None, pause),
            Event::PartPaused { part, pause } => paused(Some(part.clone()), pause),
            Event::AutomationResumed { .. } => Command::Resume { reason },
            Event::PartResumed { part, .. } => Command::EndPause { part: part.clone(), reason },
            Event::TermBegan { leader, .. } => {
                Command::BeginTerm { term: self.group.next_term(), leader: *leader }
            }
            Event::SettingsChanged { to, .. } => set(to),
            Event::Guided(GuidanceChange::MoveApproved { pool, .. }) => {
                let request = SteerRequest::Approve(pool.clone());
                let service = self.service.id.clone();
                Command::Steer { service, request, reason, overriding: Vec::new() }
            }
            Event::Guided(change) => return self.group.guide(change),
            Event::ResourceApplied { resource }
                if resource.spec.kind() == ResourceKind::Maintenance =>
            {
                if !self.group.declare_maintenance_window(resource) && steers(&resource.spec) {
                    named(&mut self.found.windows, &resource.name);
                }
                return;
            }
            Event::ResourceDeleted { key } if key.kind == ResourceKind::Maintenance => {
                Command::DeleteResource { key: key.clone(), if_revision: None }
            }
            _ => return,
        };
        let reply = self.group.apply(command);
        if let (Event::OverrideSet(order), Some(Reply::Ordered { id, .. })) = (event, reply) {
            self.orders.insert(order.id, id);
        }
    }

    fn lose(&mut self, region: &RegionName) -> RegionLoss {
        let there =
            self.service.endpoints().filter(|(pool, _)| pool.region.as_ref() == Some(region));
        let there: Vec<&EndpointName> = there.map(|(_, endpoint)| &endpoint.name).collect();
        let (observers, decidable) = self.verdicts.lose(region, &there);
        self.group.observe(self.verdicts.opinions());
        let recounted = self.recorded_part.as_ref().filter(|_| self.group.is_recounting());
        if let (Some(declared), Some(stored)) = (recounted, self.group.stored()) {
            let [lost, others] = [false, true].map(|are_heard| self.verdicts.observers(are_heard));
            let opinions = recount::after_loss(stored, &lost[..], &others[..], &there, decidable);
            self.group.recount(declared, &OpinionStep { opinions, ..OpinionStep::default() });
        }
        self.group.pass_through(self.group.now() + AFTER_LOSS);
        let mut still_served = self.group.served();
        still_served.retain(|name| there.contains(&name));
        let moves = self.group.take_moves();
        RegionLoss { endpoints: there.len(), observers, decidable, moves, still_served }
    }
}

/// Returns `true` if the event is a move that counts against the group's budget.
fn uses_budget(event: &Event, settings: &Settings) -> bool {
    matches!(event, Event::SelectionChanged { from, to, cause, .. }
        if cause.is_automatic() && from.changes_pool(to)
            && !(settings.exempt_outages && *cause == Cause::Failed))
}

/// Returns `true` if the resource is a window that changes answers.
fn steers(spec: &ResourceSpec) -> bool {
    matches!(spec, ResourceSpec::Maintenance(window) if window.effects.iter().copied().any(Effect::affects_dns_answers))
}

fn named<T: Ord + Clone>(names: &mut BTreeSet<T>, name: &T) {
    if names.len() < MOST_NAMED {
        names.insert(name.clone());
    }
}

fn paused(part: Option<PausedPart>, pause: &Pause) -> Command {
    let lasting = pause.expires_at.since(pause.set_at);
    Command::SetPause { part, reason: REASON.into(), ticket: String::new(), lasting }
}

fn set(settings: &Settings) -> Command {
    Command::ChangeSettings(SettingsChange {
        warm_up: Some(settings.warm_up),
        max_moves: Some(settings.max_moves),
        window: Some(settings.window),
        ttl_floor: Some(settings.ttl_floor),
        exempt_outages: Some(settings.exempt_outages),
        open_registration: Some(settings.open_registration),
        strict_admission: Some(settings.strict_admission),
        // The brakes on removals count the endpoints of all services, and a replay has one.
        ..SettingsChange::default()
    })
}

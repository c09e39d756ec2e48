//! The operator: issues random commands during the faults, whether or not they make sense.
//!
//! The actor's name holds the command and its server, so that an outcome can be attributed.

use std::time::Duration;

use holdfast_failover::overrides::{Order, Scope, TrafficGoal};
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::alert::Span;
use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind};
use holdfast_state::recovery::drill::DrillChange;
use holdfast_state::recovery::run::{RunChange, RunOf, RunRequest};
use holdfast_state::regions::registry::ZoneMove;
use holdfast_state::resources::revision::{Note, Provisional};
use holdfast_state::resources::window_schedule::Plan;
use holdfast_state::{Actor, ActorKind, Command, View};
use holdfast_types::spec::{Pool, Service};
use holdfast_types::{GroupId, RequestId};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::Database;
use super::manifests::{dependents, hook, resource};
use crate::catalogue::named;

pub(super) const FORCE: &str = "forced-switchover";
const REASON: &str = "simulation";
/// Time after which a command has been committed or lost.
const IN_FLIGHT: Duration = Duration::from_secs(15);

/// Makes a command; `None` if there is nothing to apply it to.
type Make = fn(&mut CommandInputs<'_>) -> Option<Command>;

pub(super) const COMMANDS: &[(&str, Make)] = &[
    ("pin", |it| it.set(Order::Pin(it.pool.name.clone()))),
    ("drain", |it| it.set(Order::Drain(it.scope()))),
    ("force-down", |it| it.set(Order::ForceDown(it.scope()))),
    ("force-up", |it| it.set(Order::ForceUp(it.scope()))),
    ("clear", |it| {
        Some(Command::ClearOverride {
            id: *it.view.overrides.keys().next()?,
            reason: REASON.into(),
        })
    }),
    ("failover", |it| {
        it.move_traffic(TrafficGoal::Failover((!it.flag).then(|| it.pool.name.clone())))
    }),
    ("failback", |it| it.move_traffic(TrafficGoal::Failback)),
    ("checked-drain", |it| it.move_traffic(TrafficGoal::Drain(it.scope()))),
    ("undrain", |it| it.move_traffic(TrafficGoal::Undrain(it.flag.then(|| it.scope())))),
    ("switchover", |it| it.switchover(false)),
    (FORCE, |it| it.switchover(true)),
    ("approve", |it| {
        it.steer(SteerRequest::Approve(it.status.blocked.as_ref()?.wanted.active.clone()?))
    }),
    ("unplace", |it| it.status.guidance.placement.as_ref().and(it.steer(SteerRequest::Unplace))),
    ("release", |it| it.release()),
    ("pause", |it| {
        let (part, lasting) = (it.flag.then(|| it.part()), it.lasting);
        Some(Command::SetPause { part, reason: REASON.into(), ticket: String::new(), lasting })
    }),
    ("resume", |it| match it.view.pause {
        Some(_) => Some(Command::Resume { reason: REASON.into() }),
        None => Some(Command::EndPause { part: it.part(), reason: REASON.into() }),
    }),
    ("window", |it| Some(it.window())),
    ("plan-away", |it| it.start(RunOf::Plan(named("away")))),
    ("plan-back", |it| it.start(RunOf::Plan(named("back")))),
    ("plan-pause", |it| it.change_run(RunChange::Pause)),
    ("plan-resume", |it| it.change_run(RunChange::Resume)),
    ("plan-abort", |it| it.change_run(RunChange::Abort)),
    ("plan-rollback", |it| it.change_run(RunChange::Rollback)),
    // Where plans promote, an override asserts that the operator has done the step.
    ("plan-override", |it| it.status.spec.switchover().and(it.change_run(RunChange::Override))),
    ("evacuate", |it| it.evacuate(false)),
    ("return", |it| it.evacuate(true)),
    ("drill", |it| {
        Some(Command::ChangeDrill(match it.view.drills.running() {
            Some(run) => DrillChange::Abort { run: run.id, reason: REASON.into() },
            None => DrillChange::Start { drill: named("rehearsal"), reason: REASON.into() },
        }))
    }),
    ("edit", |it| Some(it.database.edit(&it.status.spec))),
    ("unconfirmed-edit", |it| {
        let (id, within) = (RequestId(it.database.dice.random()), Note::CONFIRMED_WITHIN[0]);
        it.database.operator.unconfirmed = Some(id);
        let note = Note { provisional: Some(Provisional { id, within }), ..Note::default() };
        Some(Command::Noted { note, change: Box::new(it.database.edit(&it.status.spec)) })
    }),
    ("confirm", |it| {
        Some(Command::SettleChange { id: it.database.operator.unconfirmed.take()?, keep: it.flag })
    }),
    ("rollback", |it| {
        let service = it.database.operator.revisions.pop()?;
        Some(Command::ApplyService { service, if_revision: None })
    }),
    ("edit-hook", |it| {
        let resource = hook(it.database.dice.random_range(1..=4));
        Some(Command::ApplyResource { resource, if_revision: None })
    }),
    ("delete", |it| it.begin_removal(it.view.answers.group)),
    ("move-zone", |it| {
        let mut groups = it.database.operator.groups.iter().copied();
        let other = groups.find(|group| *group != it.view.answers.group)?;
        it.begin_removal(other)
    }),
];

#[derive(Debug)]
pub(super) struct Operator {
    /// The hook, and then the resources that name the service.
    pub(super) resources: Vec<Resource>,
    /// The declarations that edits have replaced.
    pub(super) revisions: Vec<Service>,
    unconfirmed: Option<RequestId>,
    groups: Vec<GroupId>,
    /// The commands of this seed: about half of all, so that they meet one another often.
    commands: Vec<usize>,
    longest_pause_ms: u64,
    acts_at: Duration,
    /// While the service is being deleted: its next group, and the time of giving up.
    removal: Option<(GroupId, Duration)>,
}

impl Operator {
    pub(super) fn new(dice: &mut ChaCha8Rng, service: &Service, groups: Vec<GroupId>) -> Self {
        let always = dice.random_range(0..COMMANDS.len());
        Self {
            resources: [vec![hook(3)], dependents(service)].concat(),
            revisions: Vec::new(),
            unconfirmed: None,
            commands: (0..COMMANDS.len()).filter(|it| dice.random() || *it == always).collect(),
            longest_pause_ms: [1500, 4000, 10_000][dice.random_range(0..3)],
            acts_at: Duration::ZERO,
            removal: Some((groups[dice.random_range(0..groups.len())], IN_FLIGHT)),
            groups,
        }
    }
}

fn window_key() -> ResourceKey {
    ResourceKey { kind: ResourceKind::Maintenance, name: named("work") }
}

/// Begins a declared window, as the leader's calendar does.
fn begin_window(view: &View, status: &ServiceStatus) -> Option<Command> {
    let key = window_key();
    let declared = view.resources.get(&key).filter(|_| !view.plans.contains_key(&key))?.revision;
    let (from, until) = (status.decided_at, status.decided_at + Duration::from_secs(600));
    let plan = Plan { declared, rules: "model".into(), until, spans: vec![Span { from, until }] };
    Some(Command::RecordPlan { term: view.term?.0, key, plan })
}

impl Database {
    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.dice.random_range(0..choices.len())]
    }

    /// Issues the next command, if one is due.
    pub(super) fn operate(&mut self, view: &View) {
        let status = view.services.get(&self.manifest.id);
        status.into_iter().for_each(|status| self.administer(status));
        if self.now < self.operator.acts_at {
            return;
        }
        self.operator.acts_at = self.now + Duration::from_millis(400);
        if let Some((name, command)) = self.next_removal(view) {
            return self.issue(name, command);
        }
        if let Some(command) = self.missing_declaration(view) {
            return self.issue("apply", command);
        }
        let Some(status) = status.filter(|_| self.has_faults()) else { return };
        self.proposals.extend(begin_window(view, status).map(|it| (Actor::system(), it)));
        let choice = self.dice.random_range(0..self.operator.commands.len());
        let (name, make) = COMMANDS[self.operator.commands[choice]];
        let pool = &status.spec.pools[self.dice.random_range(0..status.spec.pools.len())];
        let lasting = Duration::from_secs(self.dice.random_range(1..=30));
        let flag = self.dice.random_ratio(1, 3);
        self.operator.acts_at = self.now;
        if let Some(command) =
            make(&mut CommandInputs { database: self, view, status, pool, lasting, flag })
        {
            self.log.push(format!("operator: {name}, pool {}, {lasting:?}, {flag}", pool.name));
            self.issue(&format!("{name} {}", pool.endpoints[0].address), command);
            self.operator.acts_at = self.within(self.operator.longest_pause_ms);
        }
    }

    fn issue(&mut self, name: &str, command: Command) {
        self.proposals.push((Actor::new(ActorKind::Person, name), command));
    }

    /// Returns the next step of deleting the service and moving its zone.
    fn next_removal(&mut self, view: &View) -> Option<(&'static str, Command)> {
        let (to, until) = self.operator.removal.take().filter(|(_, until)| self.now < *until)?;
        let mut keys = self.operator.resources[1..].iter().map(Resource::key);
        let step = if let Some(key) = keys.rfind(|key| view.resources.contains_key(key)) {
            ("delete-resource", Command::DeleteResource { key, if_revision: None })
        } else if view.services.contains_key(&self.manifest.id) {
            ("delete", Command::DeleteService { id: self.manifest.id.clone(), if_revision: None })
        } else if to != view.answers.group {
            ("move-zone", Command::MoveZone(ZoneMove::Release { apex: self.apex(), to }))
        } else {
            return None;
        };
        self.operator.removal = Some((to, until));
        Some(step)
    }

    /// Does the work on standbys that Holdfast leaves to people, and forgets finished forces.
    fn administer(&mut self, status: &ServiceStatus) {
        let committed = self.acknowledged.1;
        let primary =
            (0..self.servers.len()).find(|it| self.accepts_writes(*it)).unwrap_or(committed);
        let is_steady = self.unwritable_at < self.now
            && status.writer.iter().all(|writer| writer.switchover.is_none());
        for place in 0..self.servers.len() {
            let server = &mut self.servers[place];
            server
                .forced_at
                .retain(|at| !is_steady || primary != committed || self.now <= *at + IN_FLIGHT);
            let can_rejoin = server.is_reachable() && place != primary && is_steady;
            if status.spec.endpoints().all(|(_, endpoint)| endpoint.address != server.address) {
                self.servers[primary].synchronous.remove(&place);
            } else if self.setup.has_plans && can_rejoin && self.dice.random_ratio(1, 30) {
                self.rejoin(place, primary);
            }
        }
    }
}

/// What one command is made from.
pub(super) struct CommandInputs<'a> {
    database: &'a mut Database,
    view: &'a View,
    status: &'a ServiceStatus,
    pool: &'a Pool,
    lasting: Duration,
    /// Chooses the less common variant of a command.
    flag: bool,
}

impl CommandInputs<'_> {
    fn scope(&self) -> Scope {
        match self.flag {
            true => Scope::Endpoint(self.pool.endpoints[0].name.clone()),
            false => Scope::Pool(self.pool.name.clone()),
        }
    }

    fn part(&self) -> PausedPart {
        PausedPart::Service(self.status.spec.id.clone())
    }

    fn steer(&self, request: SteerRequest) -> Option<Command> {
        let service = self.status.spec.id.clone();
        Some(Command::Steer { service, request, reason: REASON.into(), overriding: Vec::new() })
    }

    fn set(&self, order: Order) -> Option<Command> {
        self.steer(SteerRequest::Order {
            order,
            lasting: self.lasting,
            ticket: String::new(),
            failover: false,
        })
    }

    fn move_traffic(&self, goal: TrafficGoal) -> Option<Command> {
        let lasting = matches!(goal, TrafficGoal::Drain(_)).then_some(self.lasting);
        self.steer(SteerRequest::Move { goal, lasting, ticket: String::new() })
    }

    fn switchover(&mut self, force: bool) -> Option<Command> {
        if force {
            let place = self.database.server_at(&self.pool.endpoints[0].address.to_string())?;
            self.database.servers[place].forced_at.push(self.database.now);
        }
        self.steer(SteerRequest::Switchover { pool: self.pool.name.clone(), force })
    }

    /// Stops a former writer whose fence is overdue, and confirms that.
    fn release(&mut self) -> Option<Command> {
        let grant = self.status.authorization.as_ref()?;
        grant.withdrawal.as_ref().filter(|open| open.overdue)?;
        let place = self.database.server_at(&grant.holder.address.to_string())?;
        self.database.servers[place].is_primary = false;
        let (service, endpoint) = (self.status.spec.id.clone(), grant.holder.endpoint.clone());
        Some(Command::ReleaseAuthorization { service, endpoint, epoch: grant.epoch })
    }

    /// Declares a window that drains a pool from now on, or deletes the present one.
    fn window(&self) -> Command {
        let key = window_key();
        if self.view.resources.contains_key(&key) {
            return Command::DeleteResource { key, if_revision: None };
        }
        let spec = json!({
            "matchers": [format!("service=\"{}\"", self.status.spec.id), format!("pool=\"{}\"", self.pool.name)],
            "effects": ["drain"],
            "reason": REASON,
            "start": format!("{:.16} UTC", self.status.decided_at.to_string()),
            "duration": "10m",
        });
        let resource = resource(key.kind, key.name.as_str(), spec);
        Command::ApplyResource { resource, if_revision: None }
    }

    fn start(&self, of: RunOf) -> Option<Command> {
        let (reason, ungraceful) = (REASON.into(), self.flag);
        Some(Command::StartRun(RunRequest { of, reason, ungraceful, override_rules: Vec::new() }))
    }

    fn evacuate(&self, back: bool) -> Option<Command> {
        self.start(RunOf::Region {
            region: self.pool.region.clone()?,
            to: None,
            back,
            wave_size: None,
        })
    }

    fn change_run(&self, change: RunChange) -> Option<Command> {
        let last = self.view.runs.values().max_by_key(|run| (run.is_open(), run.id));
        let id = last.filter(|run| run.is_open() || change == RunChange::Rollback)?.id;
        Some(Command::ChangeRun { id, change, reason: REASON.into(), override_rules: Vec::new() })
    }

    /// Now and then begins to delete the service, in order to apply it again in this group.
    fn begin_removal(&mut self, to: GroupId) -> Option<Command> {
        self.database.operator.removal = self.flag.then_some((to, self.database.now + IN_FLIGHT));
        None
    }
}

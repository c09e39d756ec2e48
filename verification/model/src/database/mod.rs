//! A database with its guards, hook and operator, for this model and for `holdfast-sim`.
//!
//! The host passes in the views that a quorum has confirmed, proposes the commands that come back,
//! and lets its probes see the condition of each server. The checks judge the servers and their
//! commits, so they do not depend on what the group believes about its writer.

mod hook;
mod impairments;
mod manifests;
mod operator;
mod servers;
mod world;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use holdfast_ops::alert::{AlertKey, Severity};
use holdfast_state::{Actor, ActorKind, Command, Outcome, View};
use holdfast_types::GroupId;
use holdfast_types::spec::{Address, Service};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use self::hook::Attempts;
use self::manifests::Setup;
pub(crate) use self::manifests::resource;
use self::operator::Operator;
use self::servers::Server;
pub use self::servers::ServerCondition;
use crate::ModelSabotage;

/// L6: the longest lease, the 20 s that a switchover may take without an alert, and detection.
const ALERT_WITHIN: Duration = Duration::from_secs(40);
/// L7: time after the last fault in which overrides expire and the procedure finishes.
const RECOVERY: Duration = Duration::from_secs(120);
/// Time for which a recovered database must stay writable before the run ends.
const STABLE_FOR: Duration = Duration::from_secs(10);

/// How often each command, hook action and outcome occurred.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DatabaseCounts(pub BTreeMap<String, u64>);

impl DatabaseCounts {
    /// Adds to a count.
    pub fn add(&mut self, name: &str, count: u64) {
        *self.0.entry(name.into()).or_default() += count;
    }

    /// Returns the operator's commands that no group has accepted.
    pub fn never_accepted(&self) -> Vec<&'static str> {
        let names = operator::COMMANDS.iter().map(|(name, _)| *name);
        names.filter(|name| !self.0.contains_key(&format!("accepted {name}"))).collect()
    }
}

impl fmt::Display for DatabaseCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<_> = self.0.iter().map(|(name, count)| format!("{name} {count}")).collect();
        f.write_str(&counts.join(", "))
    }
}

/// A group's state, read through a quorum.
#[derive(Debug, Clone, Copy)]
pub struct QuorumRead<'a> {
    /// When the read was sent.
    pub sent: Duration,
    /// The state.
    pub view: &'a View,
    /// Whether the host's network lets the leader reach each server.
    pub reached: [bool; 3],
    /// `false` while faults keep the observers from agreeing on a verdict.
    pub can_judge: bool,
}

/// The database of one run.
#[derive(Debug)]
pub struct Database {
    /// What the run has exercised.
    pub counts: DatabaseCounts,
    /// Lines for the trace, which the host takes.
    pub log: Vec<String>,
    setup: Setup,
    /// The first declaration; its pools are in the order of the servers.
    manifest: Service,
    servers: Vec<Server>,
    attempts: Attempts,
    operator: Operator,
    dice: ChaCha8Rng,
    sabotage: Option<ModelSabotage>,
    proposals: Vec<(Actor, Command)>,
    now: Duration,
    /// When faults and commands end. They begin once the first writer is published.
    heals_at: Duration,
    has_begun: bool,
    /// Number of the last acknowledged commit, and its server.
    acknowledged: (u64, usize),
    /// Time of the last read of the group that has the service.
    read_at: Duration,
    /// When the service was last writable, alerting, or beyond the group's judgement.
    excused_at: Duration,
    unwritable_at: Duration,
    is_paging: bool,
    /// The group's record of the writer, for traces and failures.
    belief: String,
}

impl Database {
    /// Creates the database of a seed from a service with three pools, each in its own region.
    ///
    /// The service's zone must exist in the global group; the operator moves it among `groups`.
    pub fn new(
        seed: u64,
        seconds: u64,
        service: &Service,
        groups: Vec<GroupId>,
        sabotage: Option<ModelSabotage>,
    ) -> Self {
        let (setup, mut dice) = (Setup::of(seed), ChaCha8Rng::seed_from_u64(seed.rotate_left(32)));
        let manifest = setup.service(service);
        Self {
            counts: DatabaseCounts::default(),
            log: vec![format!("{setup:?}")],
            servers: Server::all(&manifest),
            attempts: Attempts::new(&mut dice),
            operator: Operator::new(&mut dice, &manifest, groups),
            setup,
            manifest,
            dice,
            sabotage,
            proposals: Vec::new(),
            now: Duration::ZERO,
            heals_at: Duration::from_secs(seconds),
            has_begun: false,
            acknowledged: (0, 0),
            read_at: Duration::ZERO,
            excused_at: Duration::ZERO,
            unwritable_at: Duration::ZERO,
            is_paging: false,
            belief: String::new(),
        }
    }

    /// Returns the command that declares the hook.
    pub fn hook_declaration(&self) -> Command {
        Command::ApplyResource { resource: self.operator.resources[0].clone(), if_revision: None }
    }

    /// Returns the address and the condition of each server.
    pub fn conditions(&self) -> impl Iterator<Item = (&Address, ServerCondition)> {
        self.servers.iter().map(|server| (&server.address, server.condition))
    }

    /// Lets servers fail, hooks act and clients commit. Errors: S6 or S15 does not hold.
    pub fn advance(&mut self, now: Duration) -> Result<(), String> {
        self.now = now;
        self.change_conditions();
        self.change_impairments();
        self.run_hooks()?;
        self.commit()
    }

    /// Takes a read, and returns the commands for its group. Errors: S6, S15 or L6 does not hold.
    pub fn observe(&mut self, read: QuorumRead<'_>) -> Result<Vec<(Actor, Command)>, String> {
        if self.is_owner(read.view) {
            self.run_guards(read);
            self.commit()?;
            self.check_alert(read)?;
            self.operate(read.view);
        }
        self.follow_calls(read.view);
        Ok(std::mem::take(&mut self.proposals))
    }

    /// Counts the outcome of a command, if it was the operator's.
    pub fn note_outcome(&mut self, actor: &Actor, outcome: &Outcome) {
        if actor.kind != ActorKind::Person {
            return;
        }
        let (name, address) = actor.name.split_once(' ').unwrap_or((&actor.name, ""));
        if name == operator::FORCE
            && outcome.result.is_err()
            && let Some(place) = self.server_at(address)
        {
            self.servers[place].forced_at.pop();
        }
        match &outcome.result {
            Ok(_) => self.note(&format!("accepted {name}"), ""),
            Err(why) => self.note("refused commands", format!("{name}: {why}")),
        }
    }

    /// Returns `true` once the run is over, given when the host's faults ended. Errors: L7.
    pub fn has_settled(&mut self, host_healed_at: Duration) -> Result<bool, String> {
        let healed_at = self.heals_at.max(host_healed_at);
        if self.has_begun && self.now > healed_at.max(self.unwritable_at) + STABLE_FOR {
            self.note("ended writable", "");
        } else if self.now < healed_at + RECOVERY {
            return Ok(false);
        } else if self.has_begun && self.is_paging && self.setup.has_plans {
            self.note("ended with an alert", "");
        } else {
            return Err(format!(
                "L7: no writer {RECOVERY:?} after the last fault; {}",
                self.belief
            ));
        }
        self.counts.add("commits", self.acknowledged.0);
        Ok(true)
    }

    /// L6: clients can commit on the published server, or a critical alert fires.
    fn check_alert(&mut self, read: QuorumRead<'_>) -> Result<(), String> {
        let (view, id) = (read.view, &self.manifest.id);
        let status = view.services.get(id);
        let published = status.filter(|status| !status.is_between_writers());
        let holder = published.and_then(|status| status.authorization.as_ref());
        let holder = holder.and_then(|grant| self.server_at(&grant.holder.address.to_string()));
        let is_writable = holder.is_some_and(|server| self.is_available(server));
        let is_paging = ["ServiceDown", "AllDown", "FailoverBlocked"].into_iter().any(|family| {
            let alert = view.alerts.get(&AlertKey::new(family, &id.to_string()));
            alert.is_some_and(|alert| alert.is_firing() && alert.severity == Severity::Critical)
        });
        if !std::mem::replace(&mut self.is_paging, is_paging) && is_paging {
            self.note("critical alerts", "");
        }
        let belief = describe(view, &self.manifest);
        if belief != self.belief {
            self.log.push(belief.clone());
            self.belief = belief;
        }
        let lacked_quorum = self.now > self.read_at + Duration::from_secs(2);
        self.read_at = self.now;
        self.has_begun |= is_writable && self.missing_declaration(view).is_none();
        if !is_writable {
            self.unwritable_at = self.now;
        }
        if is_writable || is_paging || lacked_quorum || !read.can_judge || status.is_none() {
            self.excused_at = self.now;
        }
        if self.now > self.excused_at + ALERT_WITHIN {
            return Err(format!(
                "L6: no writer and no alert for {ALERT_WITHIN:?}; {}",
                self.belief
            ));
        }
        Ok(())
    }

    fn is_owner(&self, view: &View) -> bool {
        let apex = self.apex();
        view.zones.contains_key(&apex) && view.ownership.release_of(&apex).is_none()
    }

    fn has_faults(&self) -> bool {
        self.has_begun && self.now < self.heals_at
    }

    /// Returns a random time up to so many milliseconds from now.
    fn within(&mut self, millis: u64) -> Duration {
        self.now + Duration::from_millis(self.dice.random_range(0..=millis))
    }

    fn note(&mut self, what: &str, detail: impl fmt::Display) {
        self.counts.add(what, 1);
        self.log.push(format!("{what} {detail}"));
    }
}

/// Describes the grant and the writer as the group has them.
fn describe(view: &View, service: &Service) -> String {
    let grant = view.authorizations.get(&service.id).map(|grant| {
        let state = if grant.active().is_some() { "granted to" } else { "withdrawn from" };
        format!("epoch {} is {state} {}", grant.epoch, grant.holder.endpoint)
    });
    let writer = view.services.get(&service.id).and_then(|status| status.writer.as_ref());
    let writer = writer.map(|it| {
        let marked = it.standbys.keys().filter(|name| it.is_behind(name));
        let marked: Vec<_> = marked.map(|name| name.as_str()).collect();
        let next = it.switchover.as_ref().map(|next| (next.to.as_str(), next.phase, next.origin));
        format!(", {} is {:?}, next {next:?}, marked {marked:?}", it.endpoint.endpoint, it.state)
    });
    grant.unwrap_or_else(|| "no grant".into()) + &writer.unwrap_or_default()
}

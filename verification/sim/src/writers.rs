//! S6: at no moment do agents answer, or guards let write, two endpoints of the exclusive service.
//!
//! Each endpoint has a guard, which reads through a random agent and is sometimes late to look at
//! the reply. Orders move the service all the time, beside the failures of its endpoints.

mod trials;

use std::sync::Arc;
use std::time::Duration;

use holdfast_agent::world::AnswersSource;
use holdfast_failover::overrides::Order;
use holdfast_failover::writer_lease::{Authorization, LeaseHolder, held_for, renew_every};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::AgentId;
use holdfast_types::spec::{Address, RecordData, Service};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::clock::PACES;
use crate::dice::Dice;
use crate::plan::Plan;
use crate::sabotage::Sabotage;
use crate::stage::{Live, Stage};
use crate::trace::note;
pub(crate) use trials::play_trial;

/// How often all agents and guards are looked at.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Time within which a quorum moves the service, although an agent is cut off.
const MOVE: Duration = Duration::from_secs(10);
/// Replies that a guard looks at late, in a thousand.
const LATE_PERMILLE: u64 = 50;
/// Withdrawals that a guard notices and does not acknowledge, in a thousand.
const SILENT_PERMILLE: u64 = 300;
/// Moves that follow a change of the lease's length, in a thousand.
const NEW_LEASE_PERMILLE: u64 = 200;

/// The exclusive service, with the true time until which each guard lets its endpoint write.
struct Writers {
    stage: Arc<Stage>,
    vault: Service,
    until: Mutex<[Instant; 2]>,
}

/// Tells whether a run has the exclusive service.
pub(crate) fn take_part(plan: &Plan) -> bool {
    plan.has_vault || plan.sabotage == Some(Sabotage::StoppedClocks)
}

/// Runs the guards and checks S6, until the returned set is dropped.
pub(crate) fn begin(stage: &Arc<Stage>) -> JoinSet<()> {
    let writers = Writers::new(stage);
    let mut tasks = writers.keep_checking();
    for place in 0..2 {
        tasks.spawn(writers.clone().guard(place));
    }
    tasks
}

/// Orders a move every few seconds, until the returned set is dropped.
pub(crate) fn keep_moving(stage: &Arc<Stage>) -> JoinSet<()> {
    let (stage, mut tasks) = (stage.clone(), JoinSet::new());
    tasks.spawn(async move {
        let dice = Dice::new(stage.plan.seed, "moves of the vault");
        loop {
            sleep(dice.millis(1000, 5000)).await;
            if let Some(leader) = stage.leader().and_then(|leader| stage.agent(leader)) {
                if dice.permille(NEW_LEASE_PERMILLE) {
                    set_lease(&leader, &stage.vault, dice.millis(1500, 3000)).await;
                }
                order_move(&leader, &stage.vault, dice.millis(1000, 3000)).await;
            }
        }
    });
    tasks
}

/// Moves the service, and waits until these agents answer its next writer.
pub(crate) async fn move_among(stage: &Stage, agents: &[AgentId]) -> Result<(), String> {
    let leader = stage.leader().and_then(|leader| stage.agent(leader)).ok_or("nobody leads")?;
    let (next, vault) = (order_move(&leader, &stage.vault, 2 * MOVE).await, &stage.vault);
    let next = next.ok_or("a quorum takes no order about the exclusive service")?;
    let moved = |agent: &AgentId| {
        stage.agent(*agent).is_some_and(|live| answered(&live.answers, vault) == Some(next))
    };
    let what = "a quorum moves the exclusive service";
    let took = stage.until(what, MOVE, || agents.iter().all(moved)).await?;
    note!(stage.trace, "the vault moved after {took:?}");
    // The check has to see this moment too.
    sleep(2 * LOOK_EVERY).await;
    Ok(())
}

/// Declares the service with another lease. The proposal may be lost.
async fn set_lease(leader: &Live, vault: &Service, lease: Duration) {
    let mut service = vault.clone();
    service.failover.exclusive.iter_mut().for_each(|rules| rules.lease = lease);
    let command = Command::ApplyService { service, if_revision: None };
    leader.gone.run_until_cancelled(leader.group.propose(None, Actor::system(), command)).await;
}

/// Pins the pool that does not have the grant, and returns its place.
async fn order_move(leader: &Live, vault: &Service, lasting: Duration) -> Option<usize> {
    let grant = leader.view().authorizations.get(&vault.id).cloned();
    let next = usize::from(grant.is_some_and(|grant| grant.holder.pool == vault.pools[0].name));
    let command = Command::SetOverride {
        service: vault.id.clone(),
        order: Order::Pin(vault.pools[next].name.clone()),
        reason: "the simulation orders it".to_owned(),
        lasting,
        ticket: String::new(),
    };
    let proposed = leader.group.propose(None, Actor::system(), command);
    let outcome = leader.gone.run_until_cancelled(proposed).await?.ok()?;
    outcome.result.ok().map(|_| next)
}

/// Returns the place of the pool that a server would answer now.
pub(crate) fn answered(server: &AnswersSource, vault: &Service) -> Option<usize> {
    let published = server.current()?;
    let here = published.answers().names.get(&vault.dns.name)?;
    let is_given = !here.refused && published.holds(here.lease);
    let sets = here.sets.all();
    let (RecordData::A(ip), _) = sets.first().filter(|_| is_given)?.records.first()? else {
        return None;
    };
    vault.endpoints().position(|(_, endpoint)| endpoint.address == Address::Ip((*ip).into()))
}

impl Writers {
    fn new(stage: &Arc<Stage>) -> Arc<Self> {
        let until = Mutex::new([Instant::now(); 2]);
        Arc::new(Self { stage: stage.clone(), vault: stage.vault.clone(), until })
    }

    /// The lease of the first declaration.
    fn lease(&self) -> Duration {
        self.vault.failover.exclusive.as_ref().map(|rules| rules.lease).unwrap_or_default()
    }

    fn holder(&self, place: usize) -> LeaseHolder {
        let is_misnamed = self.stage.plan.sabotage == Some(Sabotage::MisnamedGuards);
        let place = if is_misnamed { 1 - place } else { place };
        LeaseHolder::Guard(self.vault.id.clone(), self.vault.pools[place].endpoints[0].name.clone())
    }

    /// Checks S6 until the returned set is dropped.
    fn keep_checking(self: &Arc<Self>) -> JoinSet<()> {
        let writers = self.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            loop {
                writers.check();
                sleep(LOOK_EVERY).await;
            }
        });
        tasks
    }

    fn check(&self) {
        let (now, until) = (Instant::now(), *self.until.lock());
        let writes = until.map(|until| now < until);
        let mut answering: [Vec<AgentId>; 2] = Default::default();
        for (agent, server) in self.stage.servers() {
            answered(&server, &self.vault)
                .into_iter()
                .for_each(|place| answering[place].push(agent));
        }
        if (0..2).all(|place| writes[place] || !answering[place].is_empty()) {
            let why = format!(
                "S6: two writers; guards let write {writes:?}, agents answer {answering:?}"
            );
            self.stage.oracle.fail(why);
        }
    }

    fn lets_write(&self, place: usize, until: Instant) {
        self.until.lock()[place] = until;
        self.check();
    }

    async fn guard(self: Arc<Self>, place: usize) {
        let dice = Dice::new(self.stage.plan.seed, &format!("guard {place}"));
        let (pace, me) = (*dice.pick(&PACES), &self.vault.pools[place].endpoints[0].name);
        let lease = self.lease();
        // An agent of an older release does not name the guard to the leader.
        let older_agent = self.stage.plan.seed.is_multiple_of(3).then_some(AgentId(2));
        loop {
            sleep(renew_every(lease)).await;
            let agent = *dice.pick(&self.stage.agents());
            let Some(live) = self.stage.agent(agent) else { continue };
            let holder =
                if Some(agent) == older_agent { LeaseHolder::Unknown } else { self.holder(place) };
            let sent = Instant::now();
            let grant = self.read(&live, holder).await;
            if dice.permille(LATE_PERMILLE) {
                sleep(dice.millis(500, 3000)).await;
            }
            let Some(grant) = grant.filter(|grant| grant.holder.endpoint == *me) else { continue };
            if grant.active().is_some() {
                self.lets_write(place, sent + held_for(grant.lease) * 100 / pace);
            } else if !dice.permille(SILENT_PERMILLE) {
                self.lets_write(place, Instant::now());
                let (service, endpoint) = (self.vault.id.clone(), me.clone());
                let command =
                    Command::ReleaseAuthorization { service, endpoint, epoch: grant.epoch };
                let guard = Actor::new(ActorKind::Workload, me.as_str());
                let told = live.group.propose(None, guard, command);
                // If it is lost, the lease runs out.
                let _ = timeout(lease, live.gone.run_until_cancelled(told)).await;
            }
        }
    }

    /// Reads the authorization through a quorum; `None` if there is none, or no reply in time.
    async fn read(&self, live: &Live, holder: LeaseHolder) -> Option<Arc<Authorization>> {
        let read = live.gone.run_until_cancelled(live.group.read_index_for_writer_lease(holder));
        timeout(self.lease(), read).await.ok()??.ok()?;
        live.view().authorizations.get(&self.vault.id).cloned()
    }
}

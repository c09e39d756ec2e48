//! One machine: a disk, and the real agent that runs on it until the machine stops.
//!
//! A crash is abrupt. The incarnation is cut off the network for good, the disk loses what was not synced and takes
//! nothing more from it, and only then is it told to end, because tasks in this process have to be. An agent whose group
//! has ended is started again in the same process, whose DNS goes on.

use std::path::Path;
use std::sync::Arc;

use futures_util::FutureExt as _;
use holdfast_agent::world::{AnswersSource, Publisher, channel};
use holdfast_agent::{AgentConfig, AgentSeams, AuditStorage, RunningAgent};
use holdfast_consensus::{Damage, Fatal, Group, Storage};
use holdfast_failover::answers::Answers;
use holdfast_types::{AgentId, GroupId};
use holdfast_watch::WatchExt as _;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::dice::Dice;
use crate::disk::{Disk, DiskFailure};
use crate::plan::Plan;
use crate::regions::host::Host;
use crate::sabotage::Sabotage;
use crate::stage::{Live, Stage};
use crate::trace::note;
use crate::watchers::{Watched, watch};

/// One machine.
pub(crate) struct Machine {
    id: AgentId,
    config: AgentConfig,
    disk: Arc<Disk>,
    /// The folder of its region tier.
    region_disk: Arc<Disk>,
    /// What DNS last had of the regions' groups.
    lanes: Vec<Arc<Answers>>,
    /// Whether its disk was exchanged, so that it is to be refused, and not watched.
    is_spoilt: bool,
    incarnation: u32,
    /// The part of the process that answers DNS; it outlives a group that ends.
    dns: Option<(Publisher, AnswersSource)>,
    running: Option<Running>,
    /// The faults that this machine is down for.
    struck: Vec<&'static str>,
    /// What changed on its disk and has not been found yet.
    rotten: Option<Damage>,
    /// The kind of fault that its disk has, and how often something had failed before.
    troubled: Option<(&'static str, u64)>,
}

struct Running {
    agent: RunningAgent,
    /// Ends with this.
    _watchers: JoinSet<()>,
    /// The supervisor of its region tier, and what stops that.
    region: Option<(JoinHandle<()>, CancellationToken)>,
}

impl Machine {
    /// A machine with an empty disk. Errors: the configuration is not possible.
    pub(crate) fn new(id: AgentId, plan: &Plan) -> Result<Self, String> {
        let disk = Arc::new(Disk::new(id, plan));
        Ok(Self {
            id,
            config: config(id, plan)?,
            disk,
            region_disk: Arc::new(Disk::new(id, plan)),
            lanes: Vec::new(),
            is_spoilt: false,
            incarnation: 0,
            dns: None,
            running: None,
            struck: Vec::new(),
            rotten: None,
            troubled: None,
        })
    }

    /// Starts the agent where it does not run and could, or has ended by itself. Errors: it does not start.
    pub(crate) async fn tend(&mut self, stage: &Stage) -> Result<(), String> {
        if !self.struck.is_empty() {
            return Ok(());
        }
        if let Some(running) = self.running.take_if(|running| running.has_ended()) {
            note!(stage.trace, "end {} incarnation {}", self.id, self.incarnation);
            stage.net.stop(self.id);
            running.stop(stage, self.id).await;
        }
        if self.running.is_some() { Ok(()) } else { self.start(stage).await }
    }

    /// Starts an agent from what the disk holds. Errors: it does not start.
    async fn start(&mut self, stage: &Stage) -> Result<(), String> {
        self.incarnation += 1;
        let (id, incarnation, seed) = (self.id, self.incarnation, stage.plan.seed);
        note!(stage.trace, "start {id} incarnation {incarnation}");
        let (publisher, answers) = self.dns(&stage.plan);
        let (oracle, disk, trace) = (stage.oracle.clone(), self.disk.clone(), stage.trace.clone());
        let wire = stage.net.boot(id, incarnation);
        let seams = AgentSeams {
            certificate: None,
            wire: Arc::new(wire.clone()),
            clock: stage.clocks.of(id),
            entropy: Arc::new(Dice::new(seed, &format!("agent {id} {incarnation}"))),
            prober: Arc::new(stage.world.prober(id, &stage.plan)),
            storage: Storage::Memory(self.disk.log()),
            audit: AuditStorage::Store(self.disk.audit()),
            fatal: Fatal::hook(move |why| {
                note!(trace, "storage of {id} failed: {why}");
                if disk.failures() == 0 {
                    oracle.fail(format!("agent {id}: storage failed on a good disk: {why}"));
                }
            }),
            publisher: publisher.clone(),
            answers,
        };
        let started = RunningAgent::start(&self.config, seams).await;
        let agent = started.map_err(|error| {
            stage.net.stop(id);
            format!("agent {id} does not start: {error}")
        })?;
        stage.net.attach(id, agent.handler());
        let (is_spoilt, purpose) = (self.is_spoilt, format!("resolver {id} {incarnation}"));
        let watchers = match is_spoilt {
            true => JoinSet::new(),
            false => watch_on(stage, id, &agent, &self.disk, &purpose),
        };
        let region = stage.region_of(id).cloned().map(|stage| {
            let (disk, stop) = (self.region_disk.clone(), CancellationToken::new());
            let gone = stop.clone();
            let host = Host { stage, incarnation, wire, disk, publisher, is_spoilt, gone };
            (host.begin(&self.config, &agent), stop)
        });
        self.running = Some(Running { agent, _watchers: watchers, region });
        self.check_damage(stage);
        Ok(())
    }

    /// What answers DNS: as before, or from the disk where the process is new.
    fn dns(&mut self, plan: &Plan) -> (Publisher, AnswersSource) {
        let (disk, id, lanes) = (&self.disk, self.id, &self.lanes);
        let begin = || {
            let (publisher, answers) = channel();
            let forgets = plan.is_sabotaged(id, Sabotage::ForgottenAnswers);
            if let Some(kept) = disk.kept().filter(|_| !forgets) {
                answers.restore(kept);
                for lane in lanes {
                    publisher.lane(lane.group).1.restore(lane.clone());
                }
            }
            (publisher, answers)
        };
        let (publisher, answers) = self.dns.get_or_insert_with(begin).clone();
        let deaf = self.incarnation > 1 && plan.is_sabotaged(id, Sabotage::DeafServer);
        (if deaf { channel().0 } else { publisher }, answers)
    }

    /// What changed on the disk must have been found and replaced before the agent takes part.
    fn check_damage(&mut self, stage: &Stage) {
        let Some(damage) = self.rotten.take() else { return };
        if self.disk.log().holds(&damage) {
            stage.oracle.fail(format!("agent {} runs on damaged storage: {damage:?}", self.id));
        }
        stage.coverage.felt("bit_rot");
    }

    /// The machine stops, at once, if it has not already: for a fault of this kind.
    pub(crate) fn crash(&mut self, stage: &Stage, kind: &'static str) {
        self.struck.push(kind);
        if let Some((_, answers)) = self.dns.take() {
            let kept = |group: GroupId| {
                let lane = answers.of_group(group)?;
                lane.current().map(|view| lane.for_file(&view))
            };
            if let Some(global) = kept(GroupId::GLOBAL).filter(|_| !stage.regions.is_empty()) {
                self.disk.keep(global);
            }
            self.lanes = stage.regions.iter().filter_map(|region| kept(region.group)).collect();
        }
        let Some(running) = self.running.take() else { return };
        note!(stage.trace, "crash {} incarnation {}", self.id, self.incarnation);
        stage.net.stop(self.id);
        self.disk.crash();
        self.region_disk.crash();
        if stage.plan.is_sabotaged(self.id, Sabotage::WipedDisk) {
            self.disk = Arc::new(Disk::new(self.id, &stage.plan));
        }
        tokio::spawn(running.stop(stage, self.id));
    }

    /// Disks for both tiers of a machine that has stopped: copies of its own, or empty ones.
    pub(crate) fn other_disks(&self, plan: &Plan, copies: bool) -> [Disk; 2] {
        let other =
            |own: &Disk| if copies { own.copy(self.id, plan) } else { Disk::new(self.id, plan) };
        [other(&self.disk), other(&self.region_disk)]
    }

    /// Exchanges the region's folder of a machine that has stopped, or `both` disks.
    pub(crate) fn spoil(&mut self, [global, region]: [Disk; 2], both: bool) {
        (self.region_disk, self.is_spoilt) = (Arc::new(region), true);
        if both {
            self.disk = Arc::new(global);
        }
    }

    /// Whether its region's group has stopped on it, and the global one exactly if `both`.
    pub(crate) fn is_refused(&self, both: bool) -> bool {
        let Some(Running { agent, .. }) = &self.running else { return false };
        let has_stopped = |group: &Group| group.status().read(|status| status.halted.is_some());
        let region = agent.region().current().map(|tier| has_stopped(&tier.group));
        region == Some(true) && has_stopped(&agent.group) == both
    }

    /// One bit changes on the disk of a machine that has stopped.
    pub(crate) fn rot(&mut self, draw: u64) {
        self.rotten = self.disk.rot(draw);
    }

    /// The disk is full.
    pub(crate) fn fill_up(&mut self) {
        self.troubled = Some(("disk_full", self.disk.failures()));
        self.disk.fill_up(true);
    }

    /// Something fails on the disk.
    pub(crate) fn fail(&mut self, how: DiskFailure) {
        self.troubled = Some(("io_error", self.disk.failures()));
        self.disk.fail(how);
    }

    /// The machine may run, and its disk is well.
    pub(crate) fn mend(&mut self, stage: &Stage) {
        self.disk.mend();
        let troubled = self.troubled.take();
        let felt = troubled.filter(|(_, before)| self.disk.failures() > *before);
        let kinds = self.struck.drain(..).chain(felt.map(|(kind, _)| kind));
        kinds.for_each(|kind| stage.coverage.felt(kind));
    }
}

/// Puts a tier of an agent on the stage of its group, and watches it until the set is dropped.
pub(crate) fn watch_on(
    stage: &Stage,
    id: AgentId,
    agent: &RunningAgent,
    disk: &Arc<Disk>,
    purpose: &str,
) -> JoinSet<()> {
    let (group, audit, answers) = (agent.group.clone(), agent.audit.clone(), agent.answers.clone());
    let watchers = watch(&Watched {
        agent: id,
        group: group.clone(),
        audit: audit.clone(),
        answers: answers.clone(),
        disk: disk.clone(),
        net: stage.net.clone(),
        services: stage.services.clone(),
        oracle: stage.oracle.clone(),
        trace: stage.trace.clone(),
        dice: Arc::new(Dice::new(stage.plan.seed, purpose)),
    });
    stage.enter(id, Live { group, audit, answers, gone: CancellationToken::new() });
    watchers
}

impl Running {
    /// Leaves the stages at once. The returned future ends both tiers.
    fn stop(self, stage: &Stage, id: AgentId) -> impl Future<Output = ()> + use<> {
        let Self { agent, region, .. } = self;
        stage.leave(id);
        stage.region_of(id).into_iter().for_each(|region| region.leave(id));
        region.iter().for_each(|(_, stop)| stop.cancel());
        async move {
            if let Some((supervisor, _)) = region {
                // A panic in it ends the run elsewhere.
                let _ = supervisor.await;
            }
            agent.stop().await;
        }
    }

    /// Whether the group has ended, or the audit store for good, so that the agent has to be started again.
    fn has_ended(&self) -> bool {
        let halted = self.agent.audit.halted();
        halted.is_some_and(|halted| !halted.mendable)
            || self.agent.group.renewal().is_cancelled()
            || self.agent.group.lost().now_or_never().is_some()
    }
}

/// The name of an agent, in its configuration and as its certificate would say it.
pub(crate) fn name_of(id: AgentId) -> String {
    format!("agent-{id}")
}

/// Where other agents reach an agent.
pub(crate) fn peer_of(id: AgentId) -> String {
    format!("127.0.0.{id}:7443")
}

/// Where clients reach an agent.
pub(crate) fn api_of(id: AgentId) -> String {
    format!("127.0.0.{id}:7444")
}

fn config(id: AgentId, plan: &Plan) -> Result<AgentConfig, String> {
    // One that joins later has none.
    let founds = plan.placement.founders().any(|founder| founder == id);
    let members = plan.placement.founders().filter(|_| founds).map(|founder| {
        format!(
            "[[cluster.members]]\nname = \"{}\"\nregion = \"{}\"\npeer = \"{}\"\napi = \"{}\"\nvotes = {}\n",
            name_of(founder),
            plan.placement.region(founder),
            peer_of(founder),
            api_of(founder),
            plan.placement.votes(founder),
        )
    });
    // Regions with groups have the agent's own timers.
    let raft = match plan.placement.group_of(id) {
        Some(_) => String::new(),
        None => format!("[raft]\nheartbeat = \"{}ms\"\n", plan.heartbeat_ms),
    };
    let text = format!(
        "[node]\nname = \"{}\"\nid = {id}\nregion = \"{}\"\ndata_dir = \"data\"\n\
         [listen]\npeer = \"{}\"\napi = \"{}\"\n\
         {raft}[tls]\ninsecure_plaintext = true\n[cluster]\nid = \"sim\"\n{}",
        name_of(id),
        plan.placement.region(id),
        peer_of(id),
        api_of(id),
        members.collect::<String>()
    );
    let parsed = AgentConfig::parse(&text, Path::new("sim/agent.toml"));
    let mut config = parsed.map_err(|error| error.to_string())?;
    // Fewer than a file may ask for, so that a short run meets snapshots.
    config.raft.snapshot_every = plan.snapshot_every;
    Ok(config)
}

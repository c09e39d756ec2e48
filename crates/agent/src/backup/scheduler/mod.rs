//! Runs this agent's share of the scheduled backups and restore rehearsals.
//!
//! ```text
//! [backup] ══Plan══▶ ledger ─▶ claim_order ══Claim══▶ upload | rehearse ══report══▶
//! ```
//!
//! The replicated ledger determines what is due, so each period has one backup regardless of agent
//! count or restarts. The first live agent in claim order (leader last) claims the job. If it
//! fails, it backs off and the next agent tries with its own store.
//!
//! This single task shares nothing with failover or DNS, and is cancelled at once on shutdown.

mod claim_order;
mod rehearse;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use holdfast_audit::AuditLog;
use holdfast_backup::BackupCatalog;
use holdfast_backup::store::Store;
use holdfast_consensus::Group;
use holdfast_seal::Sealer;
use holdfast_state::backup::ledger::{
    BackupClaim, BackupLedger, BackupReport, BackupSchedule, BackupWork,
};
use holdfast_state::{Actor, ActorKind, Command, Outcome, View};
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::backup::create::BackupCreator;
use crate::config::{AgentConfig, BackupConfig};
use crate::context::AgentContext;

/// Pause between two tries to tell the group something, and the longest between two looks.
const PAUSE: Duration = Duration::from_secs(1);
/// Tries to report the end of a turn.
const MOST_REPORTS: usize = 60;
/// Longest wait until this agent has applied what it proposed.
const PATIENCE: Duration = Duration::from_secs(10);
/// Longest rest after a failure that came at once.
const LONGEST_REST: Duration = Duration::from_secs(300);
/// After a slow failure an agent rests so many times as long, so that it seldom holds up others.
const REST_FACTOR: u32 = 4;

/// Writes this agent's reports to the backup ledger.
#[derive(Clone)]
struct BackupRecorder {
    id: AgentId,
    name: String,
    group: Group,
}

/// An agent with a schedule.
struct BackupScheduler {
    voice: BackupRecorder,
    cluster: String,
    config: BackupConfig,
    store: Store,
    taker: BackupCreator,
    sealer: Sealer,
    audit: AuditLog,
}

/// What the task remembers between two looks.
#[derive(Default)]
struct SchedulerState {
    /// Work that is due and unclaimed, and since when this agent sees that.
    waiting: Option<(BackupWork, Instant)>,
    /// End of the rest after a failed backup.
    rests_until: Option<Instant>,
    /// The newest backup, if this agent's store does not have it.
    unseen: String,
}

/// Checks what a schedule needs of this machine. Errors: the key, and what to mend.
pub fn check_backups(config: &AgentConfig) -> Result<(), String> {
    let Some(backup) = &config.backup else { return Ok(()) };
    let has_key = !config.secrets.keys.is_empty() || config.secrets.command.is_some();
    if backup.encrypt_to.is_empty() && !has_key {
        return Err("backup: no key could decrypt a backup; give the agent a sealing key in secrets.keys, or \
         name a recipient in backup.encrypt_to"
            .into());
    }
    backup.to.check().map_err(|why| format!("backup.to: {why}"))
}

/// Begins to take this agent's turns, or to withdraw a schedule that it had before.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig, sealer: &Sealer) {
    let (name, cluster) = (config.node.name.to_string(), config.cluster.id.clone());
    let (group, audit) = (agent.group.clone(), agent.audit.clone());
    let voice = BackupRecorder { id: config.node.id, name: name.clone(), group: group.clone() };
    let keeper = config.backup.as_ref().map(|backup| {
        Arc::new(BackupScheduler {
            voice: voice.clone(),
            store: crate::context::object_stores::open(&backup.to, config),
            taker: BackupCreator::new(group, audit.clone(), sealer.clone(), cluster.clone(), name),
            config: backup.clone(),
            sealer: sealer.clone(),
            cluster,
            audit,
        })
    });
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("backups", move || run(voice.clone(), keeper.clone(), token.clone()));
}

async fn run(
    voice: BackupRecorder,
    keeper: Option<Arc<BackupScheduler>>,
    cancel: CancellationToken,
) {
    match keeper {
        Some(keeper) => cancel.run_until_cancelled(Box::pin(keeper.keep())).await,
        None => cancel.run_until_cancelled(voice.withdraw()).await,
    };
}

impl BackupRecorder {
    fn view(&self) -> Arc<View> {
        self.group.view().current()
    }

    fn schedule_in<'a>(&self, view: &'a View) -> Option<&'a BackupSchedule> {
        view.backups.schedules.iter().find(|schedule| schedule.agent == self.name)
    }

    /// Proposes a report, and waits until this agent has applied it. `None`: it may be lost.
    async fn say(&self, report: BackupReport) -> Option<Outcome> {
        let command = Command::ReportBackup { agent: self.id, report };
        if command.needed_version() > self.group.logic_version() {
            return None;
        }
        let actor = Actor::new(ActorKind::Agent, self.name.clone());
        let outcome = self.group.propose(None, actor, command).await;
        let outcome = outcome.inspect_err(
            |error| tracing::debug!(%error, "the backup status could not be reported"),
        );
        let (outcome, mut views) = (outcome.ok()?, self.group.view());
        let applied = views.wait_for(|view| view.answers.index >= outcome.index);
        let is_applied = matches!(timeout(PATIENCE, applied).await, Ok(Ok(_)));
        is_applied.then_some(outcome)
    }

    /// Takes back the schedule that the record has of this agent, whenever it has one.
    async fn withdraw(&self) {
        let mut views = self.group.steady_view();
        while views.wait_for(|view| self.schedule_in(view).is_some()).await.is_ok() {
            self.say(BackupReport::Plan(None)).await;
            sleep(PAUSE).await;
        }
        std::future::pending().await
    }

    /// Renews a claim until the group refuses that.
    async fn renew(&self, claim: &BackupClaim) {
        loop {
            sleep(self.view().backups.lease() / 3).await;
            let outcome = self.say(BackupReport::Renew(claim.number)).await;
            if outcome.is_some_and(|outcome| outcome.result.is_err()) {
                return;
            }
        }
    }
}

impl BackupScheduler {
    async fn keep(&self) {
        let mut memory = SchedulerState::default();
        loop {
            let view = self.voice.view();
            let wanted = self.schedule(&view);
            if self.voice.schedule_in(&view) != wanted.as_ref() {
                let is_admitted = view.agents.contains_key(&self.voice.id);
                if !is_admitted || self.voice.say(BackupReport::Plan(wanted)).await.is_none() {
                    sleep(PAUSE).await;
                }
            } else if wanted.is_some()
                && let Some(work) = self.due(&view, &mut memory)
            {
                self.try_turn(work, &view, &mut memory).await;
            }
            let step = claim_order::step(&view.backups);
            drop(view);
            sleep((step / 4).min(PAUSE)).await;
        }
    }

    /// A cluster without zones has no schedule: it may be waiting for its restore.
    fn schedule(&self, view: &View) -> Option<BackupSchedule> {
        let keyless = "the agent has no sealing key, so it cannot decrypt a backup";
        let has_key = !self.sealer.keys().is_empty();
        let rehearse = self.config.rehearse.and_then(|it| has_key.then_some(it).ok_or(keyless));
        let mut store = self.store.to_string();
        store.truncate(store.floor_char_boundary(BackupLedger::LONGEST_TEXT));
        (!view.zones.is_empty() || !view.services.is_empty()).then(|| BackupSchedule {
            agent: self.voice.name.clone(),
            store,
            every: self.config.every,
            rehearse: rehearse.unwrap_or_default(),
            unrehearsed: rehearse.err().unwrap_or_default().to_owned(),
        })
    }

    fn shelf(&self, view: &View) -> BackupCatalog {
        BackupCatalog::new(&self.cluster, view.backups.origin, view.answers.generation)
    }

    /// Returns the work for which this agent has waited long enough.
    fn due(&self, view: &View, memory: &mut SchedulerState) -> Option<BackupWork> {
        let (ledger, me, now) = (&view.backups, self.voice.name.as_str(), self.voice.group.time());
        let status = self.voice.group.status().current();
        let is_taken = ledger.claim.as_ref().is_some_and(|it| it.agent != me && it.until > now);
        let is_open = |work: &BackupWork| {
            let is_able = match work {
                BackupWork::Take => memory.rests_until.is_none_or(|end| end <= Instant::now()),
                BackupWork::Rehearse => ledger.newest().is_some_and(|newest| {
                    newest.name != memory.unseen && self.shelf(view).has(&newest.name)
                }),
            };
            ledger.due(*work).is_some_and(|due| due <= now) && is_able
        };
        let work = [BackupWork::Take, BackupWork::Rehearse].into_iter().find(is_open);
        let work = work.filter(|_| status.quorum_ok && !is_taken);
        if memory.waiting.map(|(work, _)| work) != work {
            memory.waiting = work.map(|work| (work, Instant::now()));
        }
        let (work, since) = memory.waiting?;
        let leader = status.leader.and_then(|id| view.agents.get(&id)).map(|it| it.name.as_str());
        (since.elapsed() >= claim_order::wait(ledger, work, me, leader)?).then_some(work)
    }

    async fn try_turn(&self, work: BackupWork, view: &View, memory: &mut SchedulerState) {
        if work == BackupWork::Rehearse
            && let Some(newest) = view.backups.newest()
            && !self.may_see(newest).await
        {
            memory.unseen.clone_from(&newest.name);
            return;
        }
        let claimed = self.voice.say(BackupReport::Claim(work)).await.map(|it| it.index);
        let view = self.voice.view();
        let claim = view.backups.claim.as_ref();
        let Some(claim) = claim.filter(|it| Some(it.number) == claimed) else {
            return;
        };
        let (began, stop) = (Instant::now(), CancellationToken::new());
        // What runs on other threads ends with this turn.
        let _ends = stop.clone().drop_guard();
        let done = async {
            match work {
                BackupWork::Take => Some(self.take(&view, claim, &stop).await),
                BackupWork::Rehearse => self.rehearse(&view, &stop).await,
            }
        };
        let report = tokio::select! {
            report = done => report,
            () = self.voice.renew(claim) => None,
        };
        memory.waiting = None;
        let Some(report) = report else { return };
        if matches!(report, BackupReport::Ended { taken: None, .. }) {
            let rest = (self.config.every / 2).min(LONGEST_REST);
            memory.rests_until = Some(Instant::now() + rest.max(began.elapsed() * REST_FACTOR));
        }
        note(&report);
        for _ in 0..MOST_REPORTS {
            if self.voice.say(report.clone()).await.is_some() {
                break;
            }
            sleep(PAUSE).await;
        }
    }
}

/// Logs and counts the end of a turn.
fn note(report: &BackupReport) {
    let (work, failure) = match report {
        BackupReport::Ended { taken, deleted, problem } => {
            if let Some(entry) = taken {
                let (file, bytes, deleted) = (&entry.name, entry.bytes, deleted.len());
                tracing::info!(file, bytes, deleted, "scheduled backup completed");
            }
            ("take", Some(problem).filter(|problem| !problem.is_empty()))
        }
        BackupReport::Rehearsed(rehearsal) => ("rehearse", rehearsal.failure.as_ref()),
        BackupReport::Plan(_) | BackupReport::Claim(_) | BackupReport::Renew(_) => return,
    };
    if let Some(why) = failure {
        tracing::warn!(work, why, "a scheduled backup run failed");
    }
    let result = if failure.is_some() { "failed" } else { "ok" };
    metrics::counter!("holdfast_backup_turns_total", "work" => work, "result" => result)
        .increment(1);
}

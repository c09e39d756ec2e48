//! Runs the schedule: one task with a timer, and one spawned task per round of probes under way.
//!
//! ```text
//!  view ─▶ ProbeQueue ─ due ─▶ pacing and limits ─▶ Prober ─▶ Sampler ─▶ Digest
//!               ▲                                               │
//!               └─────────────────── next due ◀─────────────────┘
//! ```
//!
//! A target has at most one round under way, so the number of tasks is bounded by the number of targets, and the
//! number of open connections by `admission`. Time is tokio's; nothing here reads a clock of its own, so a
//! paused runtime drives it deterministically.
//!
//! Waking up costs more than a probe does. So while many rounds are due together, they begin [`GATHER`] apart, and
//! the light ones share a task (`batch`). Targets with identical probes share a round (`shared_rounds`).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use holdfast_failover::input::FailoverView;
use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::recovery_time::ProbeLimit;
use holdfast_failover::sample::{Abstention, AbstentionKind, Finding};
use holdfast_failover::stagger::Stagger;
use holdfast_types::seam::Clock;
use holdfast_types::spec::Address;
use holdfast_types::{AgentName, Timestamp};
use holdfast_watch::ReceiverExt as _;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::admission::{AGENT_BURST, AdmissionScope, HOST_BURST, HostTargetCountGuard};
use crate::attempt::{Attempt, AttemptContext, Done};
use crate::batch::Batches;
use crate::concurrency_limit::ConcurrencyLimit;
use crate::connection_watch::WatchGuard;
use crate::descriptors::{Descriptors, SOCKETS};
use crate::digest::Digest;
use crate::drill_fault::FaultTracker;
use crate::metrics;
use crate::probe_queue::{Change, ProbeQueue, Services, SlotId, Vantage};
use crate::prober::Prober;
use crate::sentinels::{NoSentinels, SentinelSilence, Sentinels};
use crate::shared_rounds::StartingRounds;
use crate::slot::Slot;

/// The bounds of a scheduler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SchedulerConfig {
    /// The most probes under way at once; 100,000 by default. A low limit of open files lowers it.
    pub max_concurrency: usize,
    /// The most probes under way to one address; 16,000 by default, which leaves local ports free.
    pub per_host: usize,
    /// The most targets; 1,000,000 by default. Those beyond are not probed, and a warning says so.
    pub max_targets: usize,
}

impl Default for SchedulerConfig {
    fn default() -> Self {
        Self { max_concurrency: 100_000, per_host: 16_000, max_targets: 1_000_000 }
    }
}

/// Failures are in doubt for so long at most while other endpoints answer.
pub const LONGEST_DOUBT: Duration = Duration::from_secs(20);
/// Below so many hosts nobody looks for those that are not probed any more.
const MANY_HOSTS: usize = 1024;
/// How often an observer whose failures are in doubt looks for its sentinels.
const SENTINEL_PERIOD: Duration = Duration::from_millis(100);
/// So many rounds that begin together put the next ones off.
const CROWD: usize = 8;
/// By how much they do.
const GATHER: Duration = Duration::from_millis(4);
/// How long a scheduler that stops waits for the cleanup of transactions.
const LAST_CLEANUPS: Duration = Duration::from_secs(1);
/// How often the log says that a limit is full.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Asks a scheduler for immediate bursts.
#[derive(Debug, Clone)]
pub struct ConfirmHandle(Arc<Wanted>);

#[derive(Debug)]
struct Wanted {
    targets: Mutex<BTreeSet<Target>>,
    limit: usize,
    news: Notify,
}

impl ConfirmHandle {
    fn new(limit: usize) -> Self {
        Self(Arc::new(Wanted { targets: Mutex::default(), limit, news: Notify::new() }))
    }

    /// Asks for a burst on each of `targets`: probes at the confirm gap until a run decides, at most the larger of
    /// `rise` and `fall`. Unknown targets are ignored, and so is asking again while a burst is under way.
    pub fn confirm(&self, targets: &[Target]) {
        let mut wanted = self.0.targets.lock();
        for target in targets {
            if wanted.len() >= self.0.limit {
                break;
            }
            wanted.insert(target.clone());
        }
        drop(wanted);
        self.0.news.notify_one();
    }

    fn take(&self) -> BTreeSet<Target> {
        std::mem::take(&mut *self.0.targets.lock())
    }
}

/// Probes what a view declares.
pub struct Scheduler {
    agent: AgentName,
    config: SchedulerConfig,
    prober: Arc<dyn Prober>,
    clock: Arc<dyn Clock>,
    digest: Arc<Digest>,
    sentinels: Arc<dyn Sentinels>,
    confirms: ConfirmHandle,
    /// The targets whose probes are overdue, until all observers are asked to look.
    overdue: ConfirmHandle,
    board: ProbeQueue,
    faults: FaultTracker,
    /// Whether downs in doubt are shown as unknown.
    masking: bool,
    /// When the sentinels had answered, and whether other endpoints did without them, at the last look for them.
    seen: (Option<Instant>, bool),
    /// When the first probe began that passed after the sentinels had been silent for [`LONGEST_DOUBT`], of any target.
    passed_in_silence: Option<Instant>,
    /// When to look for the sentinels again, while something is in doubt.
    next_look: Option<Instant>,
    running: JoinSet<Done>,
    batches: Batches<Done>,
    /// The other targets that a round under way serves, by the target that runs it.
    sharers: HashMap<SlotId, Vec<SlotId>, RandomState>,
    /// At most one watch for each target. Each ends with the targets that have a hint.
    watches: JoinSet<Vec<SlotId>>,
    /// No round begins before this.
    gathers_until: Instant,
    sockets: Arc<ConcurrencyLimit>,
    hosts: BTreeMap<Address, Arc<AdmissionScope>>,
    /// So many hosts are worth a look for those that are not probed any more.
    many_hosts: usize,
    /// When the log last said that a limit is full.
    warned_at: Option<Instant>,
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scheduler")
            .field("agent", &self.agent)
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl Scheduler {
    /// A scheduler of the agent `agent`, without targets as yet.
    pub fn new(
        config: SchedulerConfig,
        agent: AgentName,
        prober: Arc<dyn Prober>,
        clock: Arc<dyn Clock>,
        digest: Arc<Digest>,
    ) -> Self {
        Self {
            board: ProbeQueue::new(agent.clone(), config.max_targets),
            agent,
            prober,
            clock,
            digest,
            sentinels: Arc::new(NoSentinels),
            confirms: ConfirmHandle::new(config.max_targets),
            overdue: ConfirmHandle::new(config.max_targets),
            faults: FaultTracker::default(),
            masking: false,
            seen: (None, false),
            passed_in_silence: None,
            next_look: None,
            running: JoinSet::new(),
            batches: Batches::new(),
            sharers: HashMap::default(),
            watches: JoinSet::new(),
            gathers_until: Instant::now(),
            sockets: SOCKETS.clone(),
            hosts: BTreeMap::new(),
            many_hosts: MANY_HOSTS,
            warned_at: None,
            config,
        }
    }

    /// Doubts failures while `sentinels` are out of reach: see the module `sentinels`. Without sentinels nothing is doubted.
    #[must_use]
    pub fn with_sentinels(mut self, sentinels: Arc<dyn Sentinels>) -> Self {
        self.sentinels = sentinels;
        self
    }

    /// Gives the scheduler its own limit of open files, instead of sharing that of the process.
    #[must_use]
    pub fn with_open_file_limit(mut self, limit: usize) -> Self {
        self.sockets = Arc::new(ConcurrencyLimit::new(Descriptors(limit).max_sockets()));
        self
    }

    /// The handle by which bursts are asked for.
    pub fn confirm_handle(&self) -> ConfirmHandle {
        self.confirms.clone()
    }

    /// Asks for a burst, as [`ConfirmHandle::confirm`].
    pub fn confirm(&self, targets: &[Target]) {
        self.confirms.confirm(targets);
    }

    /// Probes what the view declares until `cancel`. Goes on with the last view when its sender is gone.
    pub fn run<V: FailoverView>(
        self,
        mut views: watch::Receiver<Arc<V>>,
        cancel: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        views.mark_changed();
        let views = stream::unfold(views, |mut views| async move {
            views.changed().await.ok()?;
            let latest: Arc<V> = views.current_and_update();
            Some((latest as Arc<dyn FailoverView>, views))
        });
        self.run_loop(views.fuse().boxed(), cancel)
    }

    /// Not generic, so that the loop is compiled in this crate, at its optimisation level.
    #[inline(never)]
    fn run_loop(
        mut self,
        mut views: BoxStream<'static, Arc<dyn FailoverView>>,
        cancel: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (confirms, overdue) = (self.confirms.clone(), self.overdue.clone());
            let (expired, mut expiries) = mpsc::unbounded_channel();
            let means = Arc::new(AttemptContext {
                prober: self.prober.clone(),
                clock: self.clock.clone(),
                sentinels: self.sentinels.clone(),
                agent: self.agent_admission_scope(),
                sockets: self.sockets.clone(),
                expired,
                meters: metrics::Meters::default(),
                pace: Arc::default(),
                overdue: overdue.clone(),
            });
            if let Some(first) = views.next().await {
                self.reconcile(&*first);
            }
            loop {
                let due = self.board.next_due().map(|due| due.max(self.gathers_until));
                let look = self.next_look;
                tokio::select! {
                    biased;
                    () = cancel.cancelled() => break,
                    // Before the end of the same round.
                    Some((id, limit)) = expiries.recv() => self.expire_probe_results(id, limit),
                    // Panics are caught inside; a task is cancelled only when the scheduler ends.
                    Some(done) = self.running.join_next() => done.iter().for_each(|done| self.finish(done)),
                    ended = self.batches.ended() => ended.iter().for_each(|done| self.finish(done)),
                    Some(hinted) = self.watches.join_next() => self.take_hints(hinted.unwrap_or_default()),
                    Some(latest) = views.next() => self.reconcile(&*latest),
                    () = confirms.0.news.notified() => self.burst(),
                    () = overdue.0.news.notified() => self.hint_overdue(),
                    () = at(due) => self.start_due(&means),
                    () = at(look) => self.look_for_sentinels(),
                }
            }
            self.running.shutdown().await;
            self.batches.shutdown().await;
            self.watches.shutdown().await;
            let _ = tokio::time::timeout(LAST_CLEANUPS, self.prober.finish()).await;
        })
    }

    /// Namespaces get their shares of whichever limit is lower.
    fn agent_admission_scope(&self) -> AdmissionScope {
        if self.sockets.size() < self.config.max_concurrency {
            AdmissionScope::new(ProbeLimit::OpenFiles, self.sockets.size(), AGENT_BURST)
        } else {
            AdmissionScope::new(
                ProbeLimit::MaxConcurrency,
                self.config.max_concurrency,
                AGENT_BURST,
            )
        }
    }

    fn add_target_to_host(&mut self, id: SlotId) {
        let Some(slot) = self.board.slot_mut(id) else { return };
        let new =
            || Arc::new(AdmissionScope::new(ProbeLimit::PerHost, self.config.per_host, HOST_BURST));
        let host = self.hosts.entry(slot.spec.endpoint.probed().0.clone()).or_insert_with(new);
        slot.host = Some(HostTargetCountGuard::new(host.clone()));
    }

    fn reconcile(&mut self, view: &dyn FailoverView) {
        let nothing = Services::new();
        let me = view.agents().values().find(|agent| agent.name == self.agent);
        let services = if me.is_some_and(|me| !me.observer) { &nothing } else { view.services() };
        let stagger = me.and_then(|me| Stagger::of(view.agents().values(), me.id));
        self.board.take_turn(stagger, self.clock.now());
        self.board.follow_objectives(view.latency_thresholds());
        let changes = self.board.reconcile(services, me.map(|me| Vantage::of(me, view.agents())));
        for id in self.faults.follow(services, &mut self.board) {
            self.publish(id);
        }
        if changes.is_empty() {
            return;
        }
        let base = self.board.grid_base();
        for change in changes {
            match change {
                Change::Added(id) => {
                    self.add_target_to_host(id);
                    self.board.requeue(id, |slot| slot.align_first_probe_time(&*self.prober, base));
                }
                Change::Retuned(id) => self.publish(id),
                Change::Removed(target) => self.digest.remove(&target),
            }
        }
        // A host that only the map holds has no target. They are looked through when they have doubled.
        if self.hosts.len() >= self.many_hosts {
            self.hosts.retain(|_, host| Arc::strong_count(host) > 1);
            self.many_hosts = MANY_HOSTS.max(2 * self.hosts.len());
        }
        let (probed, refused) = self.board.counts();
        metrics::targets(probed, refused);
        self.look_for_sentinels();
    }

    fn start_due(&mut self, means: &Arc<AttemptContext>) {
        let (now, mut begun, mut light) = (Instant::now(), 0, Vec::new());
        let (targets, _) = self.board.counts();
        means.agent.set_target_count(targets);
        let mut starting = StartingRounds::default();
        while let Some((id, slot)) = self.board.take_due(now) {
            drop(slot.watch.take());
            slot.identify(&*self.prober);
            if let Some(runner) = starting.join(id, slot) {
                self.sharers.entry(runner).or_default().push(id);
                continue;
            }
            let attempt = Attempt {
                id,
                spec: slot.spec.clone(),
                plan: slot.plan(),
                due: slot.due,
                expires: slot.result_expiry_time(),
                pacing: slot.pacing(),
                tenant: slot.tenant,
                lane: slot.lane,
                is_failing: slot.failed_at().is_some(),
                host: slot.host.as_ref().expect("set when the target was added").scope(),
                declared: Arc::downgrade(&slot.declared),
                means: means.clone(),
                fault: slot.round_fault(),
            };
            if slot.is_light() {
                light.push(attempt);
            } else {
                self.running.spawn(attempt.run());
            }
            begun += 1;
        }
        if light.len() >= CROWD {
            self.batches.begin(light.into_iter().map(Attempt::run));
        } else {
            for attempt in light {
                self.running.spawn(attempt.run());
            }
        }
        if begun >= CROWD {
            self.gathers_until = now + GATHER;
        }
    }

    fn hint_overdue(&self) {
        for target in self.overdue.take() {
            let Some(runner) = self.board.id_of(&target).filter(|_| !self.masking) else {
                continue;
            };
            let sharers = self.sharers.get(&runner).into_iter().flatten().copied();
            let slots = std::iter::once(runner).chain(sharers).filter_map(|id| self.board.slot(id));
            for slot in slots.filter(|slot| slot.spec.check.is_required()) {
                self.digest.suspect(slot.spec.target.clone());
            }
        }
    }

    fn warn_of_limit(&mut self, limit: ProbeLimit) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(%limit, "probes are queuing at a concurrency limit, which delays \
                failovers; raise this limit");
        }
    }

    /// Withdraws the results of the targets whose round has waited too long at a limit.
    fn expire_probe_results(&mut self, runner: SlotId, limit: ProbeLimit) {
        self.warn_of_limit(limit);
        let sharers = self.sharers.get(&runner).into_iter().flatten().copied();
        for id in std::iter::once(runner).chain(sharers) {
            if let Some(slot) = self.board.slot_mut(id) {
                slot.expired_at_limit = Some(limit);
            }
            self.publish(id);
        }
    }

    fn finish(&mut self, done: &Done) {
        if let Some(limit) = done.delayed_by {
            self.warn_of_limit(limit);
        }
        let (sharers, now) = (self.sharers.remove(&done.id).unwrap_or_default(), Instant::now());
        let pass = done.real_samples().iter().find(|(sample, _)| sample.finding == Finding::Pass);
        if let Some((_, start)) = pass {
            self.note_pass(start.at);
        }
        let pass = pass.map(|(sample, start)| (start.wall, sample.latency));
        for id in std::iter::once(&done.id).chain(&sharers) {
            self.record(*id, done, pass, now);
        }
        self.watch_connection(done, sharers);
    }

    /// Watches the connection of a round that passed, for all targets that the round served.
    fn watch_connection(&mut self, done: &Done, mut served: Vec<SlotId>) {
        let passed = done.real_samples().iter().any(|(sample, _)| sample.finding == Finding::Pass);
        let slot = self.board.slot(done.id);
        let Some(slot) = slot.filter(|slot| passed && slot.spec.watches_connection()) else {
            return;
        };
        served.push(done.id);
        let (prober, target) = (self.prober.clone(), slot.spec.target.clone());
        let hinted = served.clone();
        let watch = async move { if prober.watch(&target).await { hinted } else { Vec::new() } };
        let guard = Arc::new(WatchGuard(self.watches.spawn(watch)));
        for id in served {
            if let Some(slot) = self.board.slot_mut(id) {
                slot.watch = Some(Arc::clone(&guard));
            }
        }
    }

    fn take_hints(&mut self, hinted: Vec<SlotId>) {
        let now = Instant::now();
        for id in hinted {
            self.board.requeue(id, |slot| slot.take_hint(now));
        }
    }

    /// Gives the samples of a round to one of the targets that it served.
    fn record(
        &mut self,
        id: SlotId,
        done: &Done,
        pass: Option<(Timestamp, Duration)>,
        now: Instant,
    ) {
        let base = self.board.grid_base();
        let Some(slot) = self.board.slot_mut(id) else { return };
        let had_expired = slot.expired_at_limit.is_some();
        let was_proven = slot.is_proven();
        let before = std::mem::replace(&mut slot.is_shown, true).then(|| slot.state());
        let recorded = slot.record(done, now, base);
        let (after, is_proven) = (slot.state(), slot.is_proven());
        // A down can come into doubt until it is proven, and a drill's fault is detected at its start.
        let is_settled = !slot.down || was_proven && is_proven && after.drill_fault.is_none();
        let is_known = is_settled && !had_expired && before == Some(after);
        if let Some(state) = recorded.changed {
            tracing::debug!(target = %slot.spec.target, state = state.label(), "check result changed");
            self.next_look = Some(now);
        }
        let is_hint = recorded.suspect && !done.was_overdue && !self.masking;
        let hint = (is_hint && slot.spec.check.is_required()).then(|| slot.spec.target.clone());
        self.board.put_back(id);
        if recorded.suspect {
            self.sentinels.look();
        }
        if was_proven != is_proven && self.masking {
            self.next_look = Some(now);
        }
        if !is_known {
            self.publish(id);
        }
        self.record_probe_history(id, done, pass);
        if let Some(target) = hint {
            self.digest.suspect(target);
        }
    }

    fn record_probe_history(
        &mut self,
        id: SlotId,
        done: &Done,
        pass: Option<(Timestamp, Duration)>,
    ) {
        let Some(slot) = self.board.slot_mut(id) else { return };
        if slot.latencies.is_none() {
            slot.latencies = self.digest.history_of(&slot.spec.target);
        }
        let Some(history) = &slot.latencies else { return };
        if let Some((at, latency)) = pass {
            history.record(at, latency);
        }
        for (sample, _) in done.real_samples() {
            if !matches!(sample.finding, Finding::Abstain(_)) {
                history.record_result(sample.finding == Finding::Pass);
            }
        }
    }

    fn burst(&mut self) {
        let now = Instant::now();
        for target in self.confirms.take() {
            let Some(id) = self.board.id_of(&target) else { continue };
            if self.board.slot(id).is_some_and(Slot::is_bursting) {
                continue;
            }
            self.board.requeue(id, |slot| {
                slot.confirm();
                slot.due = slot.due.min(now);
            });
        }
    }

    /// Looks what the sentinels' answers make of the downs, and asks for another one while some are in doubt.
    fn look_for_sentinels(&mut self) {
        let answered = self.sentinels.answered();
        let seen = (answered, self.is_network_well());
        if seen != self.seen {
            self.board.unproven().for_each(|slot| self.show(slot));
            // With a sentinel that answers, what is in doubt is looked at again at once.
            let again = self
                .board
                .unproven()
                .filter(|slot| self.is_in_doubt(slot))
                .map(|s| s.spec.target.clone());
            self.confirms.confirm(&again.collect::<Vec<_>>());
        }
        let doubted: Vec<&Slot> =
            self.board.unproven().filter(|slot| self.is_in_doubt(slot)).collect();
        let masking = doubted.iter().any(|slot| answered < slot.failing_since());
        self.seen = seen;
        self.next_look = (!doubted.is_empty()).then(|| Instant::now() + SENTINEL_PERIOD);
        if self.next_look.is_some() {
            self.sentinels.look();
        }
        if masking == self.masking {
            return;
        }
        self.masking = masking;
        metrics::self_suspect(masking);
        if masking {
            tracing::warn!(
                "endpoints are failing and no other agent or probe.anchors address responds: this \
                 node is likely cut off, so it reports its new failures as unknown; check its \
                 network, and probe.anchors"
            );
        } else {
            tracing::info!("this node no longer appears cut off, and reports failures again");
        }
    }

    /// Whether a down may be this node's own fault: nothing shows that the network carried the probes.
    fn is_in_doubt(&self, slot: &Slot) -> bool {
        slot.down
            && !slot.is_proven()
            && self.sentinels.anchored()
            && !slot.outlived(self.sentinels.silence())
            && !self.is_network_well()
    }

    /// Whether other endpoints have answered for long while the sentinels were silent: those have died, and with them perhaps
    /// what is down.
    fn is_network_well(&self) -> bool {
        let told = self.sentinels.silence().zip(self.passed_in_silence);
        told.is_some_and(|(silence, passed)| {
            passed > silence.since + LONGEST_DOUBT && passed <= silence.until
        })
    }

    fn note_pass(&mut self, began: Instant) {
        let Some(SentinelSilence { since, .. }) = self.sentinels.silence() else { return };
        let late = since + LONGEST_DOUBT;
        if began > late && self.passed_in_silence.is_none_or(|known| known <= late) {
            self.passed_in_silence = Some(began);
        }
    }

    fn publish(&self, id: SlotId) {
        if let Some(slot) = self.board.slot(id) {
            self.show(slot);
        }
    }

    /// Returns why the result of a target's sampler does not count at present.
    fn abstention_reason(&self, slot: &Slot) -> Option<Abstention> {
        if let Some(limit) = slot.expired_at_limit {
            let why = format!("the probe could not start in time: the limit {limit} is reached");
            return Some(Abstention::new(AbstentionKind::Late, why));
        }
        let why = "this agent may be cut off: no remote agent or probe.anchors address has \
            responded since the probe failed";
        self.is_in_doubt(slot).then(|| Abstention::new(AbstentionKind::CutOff, why))
    }

    fn show(&self, slot: &Slot) {
        let mut state = slot.state();
        if let Some(abstention) = self.abstention_reason(slot) {
            state.opinion.state = ObserverState::Unknown;
            state.opinion.failure = None;
            state.opinion.role = None;
            state.opinion.abstention = Some(Arc::new(abstention));
        }
        self.digest.put(&slot.spec.target, state);
    }
}

/// Waits for a moment, or for ever.
pub(crate) async fn at(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

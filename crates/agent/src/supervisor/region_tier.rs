//! Keeps the region tier running while the register names a group for this agent's region.
//!
//! ```text
//!            a quorum confirms the entry             fails: pause, and again
//! no note ─────────────────────────────▶ note ─▶ runs ◀─────────────────────┐
//!    ▲                                            ├─────────────────────────┘
//!    └── data set aside ◀── note: ended ◀─────────┘ a later global view lacks the entry
//! ```
//!
//! The [note](crate::regions::registration::Note) is durable, so a restart needs no global quorum. The world comes in
//! through a [`RegionHost`], and the simulation runs this same code.
//!
//! Invariants: a global view that is empty, or older than the note, ends nothing. Data is never
//! deleted. An agent that has lost the group's log takes part in nothing.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_consensus::{GroupScope, StartError};
use holdfast_state::View;
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::regions::registration::{Note, Stage};
use crate::supervisor::error::AgentError;
use crate::supervisor::restart::{CLOSING, FIRST_PAUSE, LONGEST_PAUSE, LONGEST_UNREADABLE, lost};
use crate::supervisor::running_agent::{AgentSeams, RunningAgent};
use crate::supervisor::tiers::GlobalTier;

/// Pause between two questions whether the global view is current.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// Pause between two looks at whether the cluster has removed this agent.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Time for which a removed agent still votes in its region, whose group needs that to remove it.
const LAST_VOTES: Duration = Duration::from_secs(60);
/// Longest wait for the stores to be closed.
const RELEASE: Duration = Duration::from_secs(10);

/// The world of a region tier. Each method gets the tier's own configuration.
pub trait RegionHost: Send + Sync {
    /// Prepares the tier's storage, and returns its seams. Errors: the storage cannot be used.
    fn seams<'a>(
        &'a self,
        config: &'a AgentConfig,
    ) -> BoxFuture<'a, Result<AgentSeams, AgentError>>;

    /// Serves clients of a started tier until `stop`. Errors: that ended by itself.
    fn serve<'a>(
        &'a self,
        config: &'a AgentConfig,
        agent: &'a RunningAgent,
        stop: CancellationToken,
    ) -> BoxFuture<'a, Result<(), AgentError>>;

    /// Learns that the tier does not run, and why.
    fn rests<'a>(&'a self, config: &'a AgentConfig, why: &'a str) -> BoxFuture<'a, ()>;

    /// Waits until the stores of a stopped tier can be opened again.
    fn released<'a>(&'a self, config: &'a AgentConfig) -> BoxFuture<'a, ()>;

    /// Moves the data of a group that has ended out of the way, if it is still there.
    fn set_aside<'a>(&'a self, config: &'a AgentConfig) -> BoxFuture<'a, io::Result<()>>;
}

/// Runs the region tier under a global one until `stop`, and returns when it has stopped.
pub async fn keep_region(
    config: &AgentConfig,
    global: GlobalTier,
    host: &dyn RegionHost,
    stop: CancellationToken,
) {
    let mut keeper =
        RegionSupervisor { config, global, host, stop, pause: FIRST_PAUSE, killed_by: 0 };
    while !keeper.stop.is_cancelled() {
        let Some(note) = keeper.stop.run_until_cancelled(keeper.await_note()).await else { return };
        let scope = GroupScope::of_region(note.entry.id, note.entry.region.as_str());
        scope.around(keeper.take_turn(note)).await;
    }
}

struct RegionSupervisor<'a> {
    /// The configuration of the global tier.
    pub(crate) config: &'a AgentConfig,
    pub(crate) global: GlobalTier,
    host: &'a dyn RegionHost,
    stop: CancellationToken,
    /// The pause after the next failure.
    pub(crate) pause: Duration,
    /// The last run of a drill that has killed the tier, or tried to.
    killed_by: u64,
}

impl RegionSupervisor<'_> {
    /// Returns the stored note, or waits for an entry to make one of.
    async fn await_note(&self) -> Note {
        loop {
            match Note::read(&self.global.storage) {
                Ok(Some(note)) => return note,
                Ok(None) => return self.await_entry().await,
                Err(error) => tracing::error!(%error, "this region's Raft group was not started"),
            }
            sleep(LONGEST_PAUSE).await;
        }
    }

    async fn await_entry(&self) -> Note {
        let (group, node) = (&self.global.group, &self.config.node);
        let mut views = group.steady_view();
        loop {
            if views.wait_for(|view| Note::of(view, node).is_some()).await.is_err() {
                return std::future::pending().await;
            }
            // An agent that catches up passes entries that have ended since.
            if group.read_index().await.is_ok()
                && let Some(note) = Note::of(&self.view(), node)
            {
                return note;
            }
            sleep(ASK_EVERY).await;
        }
    }

    pub(crate) fn view(&self) -> std::sync::Arc<View> {
        self.global.group.view().current()
    }

    /// Runs the tier once, or ends its group. Pauses after a failure.
    async fn take_turn(&mut self, note: Note) {
        let (config, began) = (self.config.of_region(&note.entry), Instant::now());
        let ended = match note.stage == Stage::Ended || note.is_outdated_by(&self.view()) {
            true => self.end(&config, note).await,
            false => self.run(&config, note).await,
        };
        let error = match ended {
            Ok(()) | Err(AgentError::Renewed) => return,
            Err(error) => error,
        };
        let is_unreadable = matches!(error, AgentError::Unreadable(_));
        if began.elapsed() > 6 * LONGEST_PAUSE && !is_unreadable {
            self.pause = FIRST_PAUSE;
        }
        // Who lost its group has said so and paused already, with its API.
        if !matches!(error, AgentError::Lost(_) | AgentError::Unreadable(_)) {
            let again_in = self.pause;
            tracing::error!(%error, ?again_in, "the region's group is not running here; retrying");
            self.host.rests(&config, &error.to_string()).await;
            self.stop.run_until_cancelled(sleep(self.pause)).await;
        }
        let longest = if is_unreadable { LONGEST_UNREADABLE } else { LONGEST_PAUSE };
        self.pause = longest.min(2 * self.pause);
    }

    fn keep(&self, note: &Note, stage: Stage) -> Result<(), AgentError> {
        let kept = Note { stage, ..note.clone() }.write(&self.global.storage);
        kept.map_err(|source| self.unwritable(source))
    }

    fn unwritable(&self, source: io::Error) -> AgentError {
        AgentError::DataDir { path: self.config.node.data_dir.clone(), source }
    }

    /// Sets the data aside and forgets the group. A crash may interrupt any step.
    pub(crate) async fn end(&self, config: &AgentConfig, note: Note) -> Result<(), AgentError> {
        self.keep(&note, Stage::Ended)?;
        self.host.set_aside(config).await.map_err(|source| self.unwritable(source))?;
        Note::remove(&self.global.storage).map_err(|source| self.unwritable(source))?;
        tracing::warn!("the region's group was removed or recreated; its data is set aside");
        Ok(())
    }

    /// Prepares the tier's storage. A stop ends the turn without waiting for that.
    async fn seams(&self, config: &AgentConfig) -> Result<AgentSeams, AgentError> {
        self.stop.run_until_cancelled(self.host.seams(config)).await.ok_or(AgentError::Renewed)?
    }

    /// Starts the tier. If its group cannot start, it follows what the other members decide.
    async fn start(&self, config: &AgentConfig, note: &Note) -> Result<RunningAgent, AgentError> {
        let global = || Some(self.global.clone());
        if note.stage == Stage::New {
            self.keep(note, Stage::New)?;
        }
        let seams = self.seams(config).await?;
        let why = if note.stage == Stage::HasRun && seams.storage.is_unused() {
            let place = config.node.data_dir.display().to_string();
            StartError::LogLost { place, agent: config.node.id }
        } else {
            match Box::pin(RunningAgent::begin(config, seams, None, global())).await {
                Ok(agent) => {
                    if note.stage == Stage::New
                        && let Err(error) = self.keep(note, Stage::HasRun)
                    {
                        tracing::warn!(%error, "cannot record that the region group has started; retrying at the \
                         next start");
                    }
                    return Ok(agent);
                }
                Err(AgentError::Group(why)) => why,
                Err(error) => return Err(error),
            }
        };
        self.await_release(config).await;
        let seams = self.seams(config).await?;
        let looks_on = Box::pin(RunningAgent::begin(config, seams, Some(&why), global())).await;
        looks_on.map_err(|_| AgentError::Group(why))
    }

    async fn run(&mut self, config: &AgentConfig, note: Note) -> Result<(), AgentError> {
        let agent = self.start(config, &note).await?;
        tracing::info!(group = note.entry.id.0, "region group started");
        let (serving, renewal) = (CancellationToken::new(), agent.group.renewal());
        let (mut kill, mut is_removed, mut killed_by) = (None, false, self.killed_by);
        let ended = {
            let served = self.host.serve(config, &agent, serving.clone());
            let mut served = pin!(futures_util::FutureExt::fuse(served));
            let ended = tokio::select! {
                biased;
                () = self.stop.cancelled() => Ok(()),
                () = self.outdated(&note) => Ok(()),
                () = renewal.cancelled() => Err(AgentError::Renewed),
                ended = &mut served => ended,
                error = lost(&agent.group, self.pause) => Err(error),
                () = self.removed() => {
                    is_removed = true;
                    Ok(())
                }
                killed = agent.drilling.killed(&mut killed_by) => {
                    kill = Some(killed);
                    Ok(())
                }
            };
            serving.cancel();
            let _ = timeout(CLOSING, served).await;
            ended
        };
        self.killed_by = killed_by;
        agent.stop().await;
        if let Some(kill) = kill {
            self.host.rests(config, "it was stopped by a drill").await;
            self.stop.run_until_cancelled(kill.lasts()).await;
        }
        if is_removed {
            self.host.rests(config, "this agent was removed from the cluster").await;
            self.stop.cancelled().await;
        }
        self.await_release(config).await;
        ended
    }

    async fn await_release(&self, config: &AgentConfig) {
        let released = timeout(RELEASE, self.host.released(config));
        if let Some(Err(_)) = self.stop.run_until_cancelled(released).await {
            tracing::warn!("the region group's databases are still in use");
        }
    }

    /// Waits until the register has dropped the group, or founded it anew.
    async fn outdated(&self, note: &Note) {
        let mut views = self.global.group.steady_view();
        if views.wait_for(|view| note.is_outdated_by(view)).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until this agent has been no member of the cluster for a while.
    async fn removed(&self) {
        while !self.global.group.is_dismissed() {
            sleep(LOOK_EVERY).await;
        }
        sleep(LAST_VOTES).await;
    }
}

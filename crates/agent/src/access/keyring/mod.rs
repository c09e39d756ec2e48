//! Keeps this agent's sealing keys in step with their sources, and with the group.
//!
//! ```text
//! key files ───────────────────┬─▶ SealingKeys, which all parts share ─▶ Hold ─▶ the group
//! command ─▶ cache, wrapped ───┘          ▲ the key that seals ◀────────────────────┘
//! ```
//!
//! Invariant: a running agent never loses a key that is in use. If its source does, the agent keeps
//! the key and raises an alert. It tells the group only of keys that it would have after a restart.

mod source;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_consensus::Group;
use holdfast_seal::SealingKeys;
use holdfast_state::access::sealing::SealingChange;
use holdfast_state::{Actor, ActorKind, Command, View};
use holdfast_types::logic_version::SEALING_KEY_ROTATION;
use holdfast_types::sealed::SealingKeyId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

pub(crate) use self::source::first_keys;
pub use self::source::{KeySourceError, check_keys};
use crate::config::AgentConfig;
use crate::context::tasks::Tasks;

/// Pause between two looks at the files.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time for which a file may be unusable without an alert, as while somebody saves it.
const SAVING: Duration = Duration::from_secs(3);
/// Pause between two runs of the command.
const FETCH_EVERY: Duration = Duration::from_secs(60);
/// Pause after a run that failed.
const FETCH_AGAIN: Duration = Duration::from_secs(10);
/// Runs that may fail in a row without an alert, once one has succeeded.
const FORGIVEN: u32 = 2;
/// Longest wait for the group.
const PATIENCE: Duration = Duration::from_secs(2);

/// What is wrong with the files, and with the command. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeySourceStatus(Arc<Mutex<[Option<String>; 2]>>);

/// A source of keys.
#[derive(Clone, Copy)]
enum Source {
    Files,
    Command,
}

impl KeySourceStatus {
    /// Whether anything is wrong.
    pub(crate) fn holds(&self) -> bool {
        self.0.lock().iter().any(Option::is_some)
    }

    fn note(&self, source: Source, problem: Option<String>) {
        let known = &mut self.0.lock()[source as usize];
        match &problem {
            _ if *known == problem => {}
            Some(problem) => {
                tracing::error!(problem, "cannot reload the sealing keys; keeping the current ones")
            }
            None => tracing::info!("sealing keys: the problem is resolved"),
        }
        *known = problem;
    }
}

/// Reads the state of the region tier.
#[async_trait]
pub(crate) trait RegionView: Send + Sync {
    /// Returns the region group's view after a quorum has confirmed it, or `None` if that fails.
    /// The view is empty if the region has no group.
    async fn current_view(&self) -> Option<Arc<View>>;
}

/// The task that keeps the keys.
#[derive(Clone)]
struct Keyring {
    config: Arc<AgentConfig>,
    keys: SealingKeys,
    group: Group,
    /// The region tier, whose secrets need keys too.
    region: Arc<dyn RegionView>,
    trouble: KeySourceStatus,
}

/// Begins to keep the keys of this agent.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    region: Arc<dyn RegionView>,
    keys: &SealingKeys,
    config: &AgentConfig,
) -> KeySourceStatus {
    let (config, trouble) = (Arc::new(config.clone()), KeySourceStatus::default());
    let keyring = Keyring {
        config,
        keys: keys.clone(),
        group: group.clone(),
        region,
        trouble: trouble.clone(),
    };
    tasks.run("keys", keyring, Keyring::run);
    trouble
}

impl Keyring {
    async fn run(self) {
        tokio::join!(self.follow_choice(), self.keep_reading(), self.keep_fetching());
    }

    /// Seals with the key that the group has chosen.
    async fn follow_choice(&self) {
        let mut views = self.group.view();
        loop {
            let chosen = views.current_and_update().sealing.key;
            self.keys.choose(chosen);
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    async fn keep_reading(&self) {
        // Root may have read the files before the agent let go of its rights.
        let as_started = source::stamps(&self.config);
        let mut usable_at = Instant::now();
        loop {
            let config = Arc::clone(&self.config);
            let read = move || (config.sealing_keys(), source::stamps(&config));
            let Ok((read, stamps)) = tokio::task::spawn_blocking(read).await else { return };
            let read = match read {
                Err(error) if error.is_denied() && stamps == as_started => Ok(self.keys.clone()),
                read => read,
            };
            match read {
                Ok(read) => {
                    usable_at = Instant::now();
                    self.take(&read).await;
                }
                Err(_) if usable_at.elapsed() < SAVING => {}
                Err(error) => self.trouble.note(Source::Files, Some(error.to_string())),
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Takes the keys that were read, and reports them.
    async fn take(&self, read: &SealingKeys) {
        let (all, missed) = self.keeping_needed(read, &self.keys).await;
        if self.keys.replace(&all) {
            tracing::info!(keys = ?self.keys, "the sealing keys have changed");
        }
        let lacks = self.keys.chosen().filter(|chosen| !read.ids().any(|id| id == *chosen));
        let problem = missed.or(lacks).map(|key| {
            format!("key {key} is in use but missing from every key source; restore it before restarting")
        });
        self.trouble.note(Source::Files, problem);
        self.report(read.ids().collect::<BTreeSet<_>>().into_iter().collect()).await;
    }

    /// Adds the earlier keys that may still be needed, and returns one that is for certain.
    async fn keeping_needed(
        &self,
        new: &SealingKeys,
        before: &SealingKeys,
    ) -> (SealingKeys, Option<SealingKeyId>) {
        let mut gone: Vec<_> = before.ids().filter(|id| new.ids().all(|new| new != *id)).collect();
        // A view that lags behind does not know what is needed.
        if gone.is_empty() || !matches!(timeout(PATIENCE, self.group.read_index()).await, Ok(Ok(_)))
        {
            return (new.and(before, &gone), None);
        }
        let Ok(Some(region)) = timeout(PATIENCE, self.region.current_view()).await else {
            return (new.and(before, &gone), None);
        };
        let view = self.group.view().current();
        let under = [view.sealed_under(), region.sealed_under()];
        gone.retain(|id| {
            under.iter().any(|it| it.contains_key(id)) || view.sealing.key == Some(*id)
        });
        (new.and(before, &gone), gone.first().copied())
    }

    async fn report(&self, keys: Vec<SealingKeyId>) {
        let agent = self.config.node.id;
        let view = self.group.view().current();
        let is_heard =
            view.answers.logic_version >= SEALING_KEY_ROTATION && view.agents.contains_key(&agent);
        if !is_heard || view.sealing.held_by(agent) == keys {
            return;
        }
        let actor = Actor::new(ActorKind::Agent, self.config.node.name.to_string());
        let command = Command::ChangeSealing(SealingChange::Hold { agent, keys });
        // The next look finds that the group does not know them yet.
        if let Ok(Err(error)) = timeout(PATIENCE, self.group.propose(None, actor, command)).await {
            tracing::debug!(%error, "cannot report this agent's sealing keys to the cluster yet");
        }
    }

    async fn keep_fetching(&self) {
        let Some(command) = &self.config.secrets.command else { return };
        let mut failures = FORGIVEN;
        loop {
            let fetched = match source::fetch(command).await {
                Ok(printed) => self.cache(&printed).await,
                Err(error) => Err(error),
            };
            failures = if fetched.is_ok() { 0 } else { failures.saturating_add(1) };
            if failures == 0 || failures > FORGIVEN {
                self.trouble.note(Source::Command, fetched.err().map(|error| error.to_string()));
            }
            sleep(if failures == 0 { FETCH_EVERY } else { FETCH_AGAIN }).await;
        }
    }

    /// Keeps what the command printed on the disk, from where the next look takes it.
    async fn cache(&self, printed: &SealingKeys) -> Result<(), KeySourceError> {
        let before = source::cached(&self.config).unwrap_or_default();
        let (all, missed) = self.keeping_needed(printed, &before).await;
        if !all.ids().eq(before.ids()) {
            source::write_cache(&self.config, all).await?;
        }
        missed.map_or(Ok(()), |key| Err(KeySourceError::Dropped(key)))
    }
}

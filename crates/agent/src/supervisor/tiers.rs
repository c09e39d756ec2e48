//! The two tiers of an agent, as each sees the other.
//!
//! An agent is a member of the global group, and of its region's group if the register names one.
//! Each tier is a whole [`RunningAgent`]. The region tier runs inside one run of the global tier,
//! behind the same ports.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use holdfast_consensus::{Group, Storage};
use holdfast_dns::{AnswersSource, Publisher};
use holdfast_types::RegionName;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, PeerHandler, PeerRefusal, Sender, WireError};
use tokio::sync::watch;

use crate::config::AgentConfig;
use crate::regions::answer_feed::{AppliedWaiter, Feed};
use crate::regions::tier_handle::RegionTier;
use crate::supervisor::running_agent::{AgentSeams, RunningAgent};

/// The global tier, for tasks of the region's.
#[derive(Debug, Clone)]
pub struct GlobalTier {
    /// The global group.
    pub group: Group,
    /// What DNS answers from.
    pub answers: AnswersSource,
    /// Where its views go.
    pub publisher: Publisher,
    /// Where the global group stores.
    pub(crate) storage: Storage,
    /// The region tier, while it runs.
    region: watch::Sender<Option<RegionTier>>,
    feed: Option<Arc<Feed>>,
}

/// What one tier knows of the other.
#[derive(Debug)]
pub(crate) struct Tiers {
    /// The tier above, if this is the region's.
    above: Option<GlobalTier>,
    /// The tier below, while it runs.
    below: watch::Sender<Option<RegionTier>>,
    /// Where this tier's views go.
    publisher: Publisher,
    /// Where this tier's group stores.
    storage: Storage,
}

impl Tiers {
    pub(crate) fn new(above: Option<GlobalTier>, seams: &AgentSeams) -> Self {
        let (publisher, storage) = (seams.publisher.clone(), seams.storage.clone());
        Self { above, below: watch::Sender::new(None), publisher, storage }
    }
}

impl RunningAgent {
    /// The region tier of this global one, while it runs.
    pub fn region(&self) -> watch::Receiver<Option<RegionTier>> {
        self.tiers.below.subscribe()
    }

    /// The global tier, if this is the region's.
    pub fn global(&self) -> Option<&GlobalTier> {
        self.tiers.above.as_ref()
    }

    /// This tier, for a region tier to start under.
    pub fn as_global(&self) -> GlobalTier {
        GlobalTier {
            group: self.group.clone(),
            answers: self.answers.clone(),
            publisher: self.tiers.publisher.clone(),
            storage: self.tiers.storage.clone(),
            region: self.tiers.below.clone(),
            feed: self.switchboard.feed.get().cloned(),
        }
    }

    /// Starts the feed and routes its peer messages to it, if this is the global tier.
    pub(crate) fn begin_feed(&self, config: &AgentConfig) {
        if self.global().is_none() {
            let feed = crate::regions::answer_feed::start(
                &self.tasks,
                config,
                &self.group,
                self.peers.clone(),
                &self.tiers.publisher,
                self.region(),
            );
            self.switchboard.feed.get_or_init(|| feed);
        }
    }

    /// What this tier's API asks the feed, which the global tier runs.
    pub(crate) fn waits(&self) -> Option<AppliedWaiter> {
        let feed = self.global().map_or(self.switchboard.feed.get(), |it| it.feed.as_ref());
        Some(AppliedWaiter { feed: feed?.clone(), group: self.group.id() })
    }

    /// What takes messages of other agents, for both tiers.
    pub fn handler(&self) -> Arc<dyn PeerHandler> {
        Arc::new(ByGroup { own: self.switchboard.clone(), region: self.region() })
    }

    /// Lets messages and tasks of the global tier reach this one, if it is the region's.
    pub(crate) fn enter(&self, region: &RegionName) {
        let Some(global) = self.global() else { return };
        global.region.send_replace(Some(RegionTier {
            region: region.clone(),
            group: self.group.clone(),
            answers: self.answers.clone(),
            publisher: self.tiers.publisher.clone(),
            audit: self.audit.clone(),
            tasks: self.tasks.clone(),
            handler: self.switchboard.clone(),
        }));
    }

    /// Undoes [`RunningAgent::enter`].
    pub(crate) fn leave(&self) {
        if let Some(global) = self.global() {
            global.region.send_replace(None);
        }
    }
}

/// Passes each message to the tier of its group. The global tier refuses those of unknown groups.
struct ByGroup {
    own: Arc<dyn PeerHandler>,
    region: watch::Receiver<Option<RegionTier>>,
}

impl ByGroup {
    fn of(&self, message: &Message) -> Arc<dyn PeerHandler> {
        self.region.read(|region| {
            let region = region.as_ref().filter(|tier| tier.group.id() == message.group);
            region.map_or(&self.own, |tier| &tier.handler).clone()
        })
    }
}

impl PeerHandler for ByGroup {
    fn handle<'a>(
        &'a self,
        sender: &'a Sender,
        message: Message,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move { self.of(&message).handle(sender, message).await })
    }

    fn handle_snapshot<'a>(
        &'a self,
        sender: &'a Sender,
        head: Message,
        chunks: BoxStream<'static, Result<Bytes, WireError>>,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move { self.of(&head).handle_snapshot(sender, head, chunks).await })
    }
}

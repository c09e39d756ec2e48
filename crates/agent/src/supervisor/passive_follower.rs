//! Keeps DNS following the peers while the agent cannot run (address in use, missing file, full
//! disk). Otherwise DNS would serve dead endpoints until the fault is fixed.
//!
//! It does not participate in the group, and writes only revocations and the removal marker. An
//! agent with an expired certificate cannot follow, because peers reject it.

use std::sync::Arc;

use holdfast_consensus::{Fatal, Group, GroupDeps, NoAudit, Storage};
use holdfast_dns::Publisher;
use holdfast_types::seam::Clock;
use holdfast_wire::peer::Wire;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::access::certificate_reload::CertificateReloader;
use crate::config::AgentConfig;
use crate::context::clock::SystemEntropy;
use crate::context::peers::Peers;
use crate::context::raft_config::group_config;
use crate::context::tasks::Tasks;
use crate::failover::dns_publisher;
use crate::regions::answer_feed;

/// Follows the others until it is ended.
pub(crate) struct PassiveFollower {
    group: Group,
    tasks: Tasks,
    /// The same for the region's group.
    pub(crate) region: Option<Box<PassiveFollower>>,
}

impl PassiveFollower {
    /// Begins to follow; `why` the agent does not run. `None` where the data directory is another agent's.
    pub(crate) fn begin(
        config: &AgentConfig,
        wire: Arc<dyn Wire>,
        clock: Arc<dyn Clock>,
        publisher: &Publisher,
        why: &str,
    ) -> Option<Self> {
        let data_dir = &config.node.data_dir;
        let (entropy, audit) = (Arc::new(SystemEntropy), Arc::new(NoAudit));
        let seams =
            GroupDeps { wire: wire.clone(), clock, entropy, audit, fatal: Fatal::ends_group() };
        let storage = Storage::Directory(data_dir.join("raft"));
        let group = Group::follow(group_config(config, storage), &seams, why.to_owned());
        let group = group.ok()?;
        let tasks = Tasks::new(CancellationToken::new());
        dns_publisher::begin(&tasks, config.node.id, &group, publisher, data_dir);
        if !group.id().is_regional() {
            let peers = Peers::new(config.cluster.id.clone(), config.node.id, group.clone(), wire);
            answer_feed::start(&tasks, config, &group, peers, publisher, watch::channel(None).1);
        }
        Some(Self { group, tasks, region: None })
    }

    /// Takes new certificates when their files change.
    pub(crate) fn renew(&self, tls: Arc<CertificateReloader>) {
        tls.begin(&self.tasks, &self.group);
    }

    /// Ends it: the agent runs, or is to end.
    pub(crate) async fn end(mut self) {
        for one in self.region.take().map(|region| *region).into_iter().chain([self]) {
            one.tasks.cancel_token().cancel();
            one.tasks.ended().await;
            one.group.shutdown().await;
        }
    }
}

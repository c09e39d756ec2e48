//! The leader prunes audit records, and streams them to SIEMs.
//!
//! ```text
//! audit store ─▶ streams ─▶ SIEM, and then the cursor into the log
//!      └───────▶ pruning: behind every cursor ─▶ archive ─▶ the pruning into the log
//! ```
//!
//! All progress is in the replicated state, so the next leader goes on from there.

mod pruning;
mod siem_client;
mod siem_streams;
mod stream_lag;

use std::sync::Arc;

use holdfast_audit::AuditLog;
use holdfast_consensus::Group;
use holdfast_state::audit::retention::{Retention, RetentionReport};
use holdfast_state::{Actor, Command};
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;

use self::pruning::Pruner;
use self::siem_client::SiemClient;
use crate::config::AgentConfig;
use crate::context::{AgentContext, is_leader};

/// The group and the audit log of this agent.
#[derive(Clone)]
struct Chain {
    group: Group,
    audit: AuditLog,
}

impl Chain {
    /// Returns the retention, if this agent leads a group that knows of it.
    fn led(&self) -> Option<Arc<Retention>> {
        let leads = is_leader(&self.group);
        let view = self.group.view().current();
        let report = Command::ReportRetention(RetentionReport::Problem(String::new()));
        (leads && report.needed_version() <= view.answers.logic_version)
            .then(|| view.retention.clone())
    }

    /// Has the group decide on a report. Errors: why it did not, or refused it.
    async fn report(&self, report: RetentionReport) -> Result<(), String> {
        let command = Command::ReportRetention(report);
        let outcome = self.group.propose(None, Actor::system(), command).await;
        let outcome = outcome.map_err(|error| error.to_string())?;
        outcome.result.map(drop).map_err(|refusal| refusal.to_string())
    }

    /// Reads the audit log on a thread that may wait for the disk.
    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AuditLog) -> Result<T, holdfast_audit::StoreError> + Send + 'static,
    ) -> Result<T, String> {
        let audit = self.audit.clone();
        let read = tokio::task::spawn_blocking(move || work(&audit)).await;
        let read = read.map_err(|error| error.to_string())?;
        read.map_err(|error| format!("the audit store cannot be read: {error}"))
    }
}

/// Begins the tasks.
pub(crate) fn begin(agent: &AgentContext, config: &AgentConfig, clock: Arc<dyn Clock>) {
    let chain = Chain { group: agent.group.clone(), audit: agent.audit.clone() };
    let pruner = Arc::new(Pruner {
        chain: chain.clone(),
        global: agent.global.clone(),
        archive: config
            .audit
            .archive_to
            .as_ref()
            .map(|to| crate::context::object_stores::open(to, config)),
        streams: config.audit.streams.iter().map(|stream| stream.name.clone()).collect(),
        agent: config.node.name.to_string(),
    });
    agent.tasks.run("prune", pruner, |pruner| async move { pruner.run().await });
    let courier = Arc::new(config.courier());
    let senders = config.audit.streams.iter().map(|stream| SiemClient {
        stream: stream.clone(),
        cluster: config.group_label(),
        courier: courier.clone(),
        clock: clock.clone(),
    });
    let senders: Arc<[SiemClient]> = senders.collect();
    agent.tasks.run("audit-streams", (chain, senders), |(chain, senders)| async move {
        siem_streams::run(&chain, &senders).await;
    });
}

/// Checks the files that streams and the archive need. Errors: the key, and what is wrong.
pub fn check_retention(config: &AgentConfig) -> Result<(), String> {
    if let Some(store) = &config.audit.archive_to {
        store.check().map_err(|why| format!("audit.archive_to: {why}"))?;
    }
    config.audit.streams.iter().enumerate().try_for_each(|(place, stream)| {
        siem_client::check(stream).map_err(|why| format!("audit.streams[{place}].{why}"))
    })
}

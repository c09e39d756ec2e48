//! Writes signed checkpoints of the audit chain to the stores of `audit.export`, while this agent leads.
//!
//! Each store has a loop of its own, so a slow one holds up no other. A store gets a checkpoint
//! only if the chain has grown since its last one. Nothing of this enters the log, so an idle
//! cluster writes nothing. After a failure, the newest checkpoint is tried soon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_audit::{AuditCheckpoint, AuditLog};
use holdfast_backup::store::Store;
use holdfast_consensus::Group;
use holdfast_state::audit::chain::Head;
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;
use holdfast_wire::tls::DocumentSignature;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use crate::access::certificate_reload::CertificateReloader;
use crate::config::AgentConfig;
use crate::context::{AgentContext, is_leader};

/// Time of the last checkpoint that a store has taken from this agent.
pub(crate) const LAST_WRITTEN: &str = "holdfast_audit_last_checkpoint_timestamp_seconds";
/// Number of stores that did not take the last checkpoint.
pub(crate) const FAILING: &str = "holdfast_audit_checkpoint_targets_failing";

/// Pause between two looks at the chain and the role.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Longest pause after a failure.
const RETRY_WITHIN: Duration = Duration::from_secs(30);
/// How long applied records may be on their way to the audit store.
const ON_THE_WAY: Duration = Duration::from_secs(5);

/// Why stores did not take the last checkpoint, by their place in the configuration.
#[derive(Debug, Default)]
pub(crate) struct CheckpointProblems(Mutex<BTreeMap<usize, String>>);

impl CheckpointProblems {
    /// Returns all problems in one text; `None` if there is none.
    pub(crate) fn text(&self) -> Option<String> {
        let problems: Vec<String> = self.lock().values().cloned().collect();
        (!problems.is_empty()).then(|| problems.join("; "))
    }

    fn set(&self, place: usize, problem: Option<String>) {
        let mut problems = self.lock();
        match problem {
            Some(problem) => problems.insert(place, problem),
            None => problems.remove(&place),
        };
        metrics::gauge!(FAILING).set(problems.len() as f64);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, String>> {
        self.0.lock()
    }
}

/// Signs a checkpoint at its own time; without TLS it stays unsigned.
///
/// Errors: the key cannot sign, or the certificate has ended.
pub(crate) fn signed(
    checkpoint: AuditCheckpoint,
    certificate: Option<&CertificateReloader>,
) -> Result<AuditCheckpoint, String> {
    let Some(certificate) = certificate else { return Ok(checkpoint) };
    let by = certificate.material();
    if by.expires() <= checkpoint.at {
        return Err(
            "the agent's certificate has expired, so the signature would be rejected".to_owned()
        );
    }
    let signature = DocumentSignature::of(&checkpoint.statement(), &by, checkpoint.at);
    let DocumentSignature { chain, bytes, .. } = signature.map_err(|error| error.to_string())?;
    Ok(AuditCheckpoint { certificates: chain, signature: bytes, ..checkpoint })
}

/// Checks what the stores of checkpoints need on this machine. Errors: what is wrong with one.
pub fn check_checkpoints(config: &AgentConfig) -> Result<(), String> {
    let mut stores = config.audit.export.iter();
    stores.try_for_each(|store| store.check().map_err(|why| format!("audit.export: {why}")))
}

/// Begins to write checkpoints, if the configuration names a store for them.
pub(crate) fn begin(
    agent: &AgentContext,
    config: &AgentConfig,
    certificate: Option<Arc<CertificateReloader>>,
    problems: &Arc<CheckpointProblems>,
    clock: Arc<dyn Clock>,
) {
    if config.audit.export.is_empty() {
        return;
    }
    let target = |(place, store)| Target {
        place,
        store: crate::context::object_stores::open(store, config),
        cluster: config.cluster.id.clone(),
        every: config.audit.checkpoint_every,
        group: agent.group.clone(),
        audit: agent.audit.clone(),
        certificate: certificate.clone(),
        problems: problems.clone(),
        clock: clock.clone(),
    };
    let targets: Arc<[Target]> = config.audit.export.iter().enumerate().map(target).collect();
    agent.tasks.run("checkpoints", targets, |targets| async move {
        futures_util::future::join_all(targets.iter().map(Target::keep_writing)).await;
    });
}

/// One store of checkpoints.
struct Target {
    place: usize,
    store: Store,
    cluster: String,
    every: Duration,
    group: Group,
    audit: AuditLog,
    certificate: Option<Arc<CertificateReloader>>,
    problems: Arc<CheckpointProblems>,
    clock: Arc<dyn Clock>,
}

impl Target {
    async fn keep_writing(&self) {
        let (every, group, problems) = (self.every, &self.group, &self.problems);
        let (mut written, mut due) = (Head::EMPTY, Instant::now());
        loop {
            sleep(LOOK_EVERY).await;
            let head = group.view().current().audit.unwrap_or(Head::EMPTY);
            if !is_leader(group) {
                problems.set(self.place, None);
                continue;
            }
            if head.length == 0 || head == written || Instant::now() < due {
                continue;
            }
            let problem = self.write(head).await.err();
            match &problem {
                None => (written, due) = (head, Instant::now() + every),
                Some(problem) => {
                    tracing::warn!(problem, "a checkpoint of the audit log was not written");
                    due = Instant::now() + every.min(RETRY_WITHIN);
                }
            }
            problems.set(self.place, problem);
        }
    }

    /// Errors: why the store has no checkpoint of this head.
    async fn write(&self, head: Head) -> Result<(), String> {
        let failed =
            |why: String| format!("{} did not receive an audit checkpoint: {why}", self.store);
        let (audit, now) = (self.audit.clone(), self.clock.now());
        let mut durable = audit.durable();
        // What has not arrived by then is the reason of the failure.
        drop(timeout(ON_THE_WAY, durable.wait_for(|it| it.sequence >= head.length)).await);
        let cluster = self.cluster.clone();
        let made = tokio::task::spawn_blocking(move || audit.checkpoint(cluster, head, now)).await;
        let made = made.map_err(|error| failed(error.to_string()))?;
        let unsigned = made.map_err(|error| failed(error.to_string()))?;
        let checkpoint = signed(unsigned, self.certificate.as_deref()).map_err(failed)?;
        let (name, bytes) = (checkpoint.file_name(), checkpoint.to_json().into_bytes());
        self.store.put(&name, bytes).await.map_err(|error| failed(error.to_string()))?;
        let seconds = Duration::from_millis(now.0).as_secs_f64();
        metrics::gauge!(LAST_WRITTEN, "target" => self.store.to_string()).set(seconds);
        Ok(())
    }
}

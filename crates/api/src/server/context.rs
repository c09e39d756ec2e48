//! What every service holds, and the two ways through it: a change, and a read.

use std::sync::Arc;
use std::time::Duration;

use holdfast_audit::AuditLog;
use holdfast_failover::answers::Answers;
use holdfast_seal::Sealer;
use holdfast_state::audit::spool::Deed;
use holdfast_state::{Actor, Command, Declared, Reply, View};
use holdfast_types::hash::Hash;
use holdfast_types::logic_version::BOUND_REQUEST_IDS;
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Check, Endpoint, SpecError};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::Payload;
use holdfast_wire::pb::metadata::{INDEX_METADATA, WARNING_METADATA};
use holdfast_wire::pb::v1::Consistency;
use tokio_util::sync::CancellationToken;
use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue};
use tonic::{Code, Response, Status};

use crate::access::AccessLayer;
use crate::access::approvals::with_note;
use crate::audit::attester::Attester;
use crate::audit::reader_pool::Readers;
use crate::consensus::{AgreementError, AgreementErrorKind, Consensus};
use crate::failover::offline_backend::OfflineDesk;
use crate::failover::registry::COMPILATION_LIMITS;
use crate::failover::run_check::REQUESTED_PROBES;
use crate::failover::watch_history::Feed;
use crate::node::{
    ChangeValidator, CheckRunner, HeartbeatSink, NodeFacts, Propagation, VersionGate,
};
use crate::regions::rbac_sync::RbacSync;
use crate::resources::dry_run::Sessions;
use crate::resources::manifests::CONCURRENT_BATCH_LIMITS;
use crate::server::caller::Call;
use crate::server::fair_semaphore::FairSemaphore;
use crate::server::local::LocalApi;
use crate::server::rate_limit::{Buckets, Limiter};
use crate::server::refusal::Refusal;
use crate::server::request_digest::digest;
use crate::server::staleness;

/// Zones that come in parts and are put together at once, of all clients and of one: each may take many megabytes.
pub(crate) const LARGE_ZONES: (usize, usize) = (4, 2);

/// Longest wait until this agent has applied a change that the group has decided.
const APPLIED_WITHIN: Duration = Duration::from_secs(1);

/// What the API serves from.
#[derive(Clone)]
pub struct Deps {
    /// The group.
    pub agreement: Arc<dyn Consensus>,
    /// The node's audit log.
    pub audit: AuditLog,
    /// Facts about the node.
    pub facts: Arc<dyn NodeFacts>,
    /// Where heartbeats go.
    pub heartbeats: Arc<dyn HeartbeatSink>,
    /// What looks at the answers from outside.
    pub propagation: Arc<dyn Propagation>,
    /// What runs requested probes; `None` on an agent that does not probe.
    pub prober: Option<Arc<dyn CheckRunner>>,
    /// What collects probe latencies; `None` without agents that probe.
    pub latency: Option<Arc<dyn crate::LatencySource>>,
    /// Calls the hooks that validate changes.
    pub validator: Arc<dyn ChangeValidator>,
    /// Which rules the members know.
    pub gate: Arc<dyn VersionGate>,
    /// What takes backups.
    pub backups: Arc<dyn crate::backup::BackupSource>,
    /// The node's offline orders, and its spool of audit events.
    pub offline: Arc<dyn OfflineDesk>,
    /// What restores backups.
    pub restorer: Arc<dyn crate::backup::restore_backend::Restorer>,
    /// Wall time, for explanations.
    pub clock: Arc<dyn Clock>,
    /// What secrets are sealed with before they are proposed.
    pub sealer: Sealer,
    /// The node's longest election timeout, which leases must outlast.
    pub election_timeout: Duration,
    /// Says whether an endpoint, and each of these, could pass a check. Errors: why none could, or why not one of these.
    pub possible: fn(&Check, &[&Endpoint]) -> Result<(), SpecError>,
}

impl std::fmt::Debug for Deps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Deps").field("audit", &self.audit).finish_non_exhaustive()
    }
}

/// What every service holds.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    pub(crate) deps: Deps,
    pub(crate) feed: Arc<Feed>,
    pub(crate) closing: CancellationToken,
    pub(crate) readers: Arc<Readers>,
    pub(crate) attester: Attester,
    pub(crate) large: Arc<FairSemaphore>,
    /// Turns of requested probes.
    pub(crate) probes: Arc<FairSemaphore>,
    /// Turns to compile the patterns of a service.
    pub(crate) compilations: Arc<FairSemaphore>,
    /// Rate of each caller's requests; `None` in a region group.
    pub(crate) limiter: Option<Arc<Limiter>>,
    /// Authorizes direct calls of a handler; `None` in a region group.
    pub(crate) access: Option<AccessLayer>,
    /// Rate of changes in each namespace.
    pub(crate) changes: Arc<Buckets>,
    /// What the API shows and trusts; `None` in clear text.
    pub(crate) tls: Option<holdfast_wire::tls::ServerTls>,
    /// The link to the global group, if this is a region's.
    pub(crate) heir: Option<Arc<RbacSync>>,
    /// Turns of `ApplyManifests`.
    pub(crate) batches: Arc<FairSemaphore>,
    pub(crate) dry_runs: Arc<tokio::sync::Mutex<Sessions>>,
    /// The way to the other groups.
    pub(crate) local: LocalApi,
}

/// What a change came to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Changed {
    pub(crate) index: u64,
    pub(crate) reply: Reply,
}

impl Changed {
    /// The revision that is stored, and whether it is new.
    pub(crate) fn stored(&self) -> (u64, bool) {
        match self.reply {
            Reply::Stored { revision, changed } => (revision, changed),
            Reply::Done | Reply::Ordered { .. } => (self.index, true),
        }
    }
}

impl Context {
    pub(crate) fn new(deps: Deps, feed: Arc<Feed>, closing: CancellationToken) -> Self {
        let readers = Arc::new(Readers::new(deps.audit.clone()));
        let (agent, spool) = (deps.facts.identity().name, Some(deps.offline.clone()));
        let attester = Attester::new(deps.agreement.clone(), agent, spool);
        Self {
            deps,
            feed,
            closing,
            readers,
            attester,
            limiter: None,
            access: None,
            tls: None,
            heir: None,
            local: LocalApi::default(),
            large: Arc::new(FairSemaphore::new(LARGE_ZONES)),
            probes: Arc::new(FairSemaphore::new(REQUESTED_PROBES)),
            compilations: Arc::new(FairSemaphore::new(COMPILATION_LIMITS)),
            changes: Arc::default(),
            batches: Arc::new(FairSemaphore::new(CONCURRENT_BATCH_LIMITS)),
            dry_runs: Arc::default(),
        }
    }

    /// Has a command agreed on. Errors: each with the request's id.
    pub(crate) async fn change<T: Payload>(
        &self,
        call: &Call<T>,
        id: &str,
        command: Result<Command, Refusal>,
    ) -> Result<Changed, Status> {
        self.try_change(call, id, command)
            .await
            .map_err(|refusal| refusal.with("request_id", id).into())
    }

    /// As [`change`](Self::change), for callers that look at the refusal.
    pub(crate) async fn try_change<T: Payload>(
        &self,
        call: &Call<T>,
        id: &str,
        command: Result<Command, Refusal>,
    ) -> Result<Changed, Refusal> {
        self.try_hashed(call, id, message_hash(&call.body), command).await
    }

    /// As [`try_change`](Self::try_change), for a request whose content has the hash `message`.
    pub(crate) async fn try_hashed<T>(
        &self,
        call: &Call<T>,
        id: &str,
        message: Hash,
        command: Result<Command, Refusal>,
    ) -> Result<Changed, Refusal> {
        if call.session.is_some() {
            let index = self.read(call.within).await?.answers.index;
            let Declared { revision, changed } =
                Box::pin(self.dry_run(call, id, message, command?)).await?;
            return Ok(Changed { index, reply: Reply::Stored { revision, changed } });
        }
        let command = with_note(command?, &call.note, self.latest().answers.logic_version);
        self.admit(&call.caller.actor, &command)?;
        self.await_freezes(&command, call.within).await?;
        let id = request_id(id)?;
        self.end_dry_run(&call.caller.actor, id);
        let proposal = Proposal {
            digest: self.request_digest(call, message, &command),
            request_id: Some(id),
            actor: call.caller.actor.clone(),
            command,
        };
        let outcome = self.deps.agreement.propose(proposal, call.within).await;
        let outcome = outcome.map_err(|error| self.unavailable(error))?;
        let reply = outcome.result?;
        if !call.note.emergency.is_empty() {
            call.receipt.note(self, outcome.index).await;
        }
        Ok(Changed { index: outcome.index, reply })
    }

    /// Returns what binds a request id to the content with the hash `message`.
    pub(crate) fn request_digest<T>(
        &self,
        call: &Call<T>,
        message: Hash,
        command: &Command,
    ) -> Option<u64> {
        let content = || {
            call.intent.unwrap_or_else(|| {
                holdfast_types::stored::hash(&(message, &call.note), BOUND_REQUEST_IDS)
            })
        };
        let binds = self.latest().answers.logic_version >= BOUND_REQUEST_IDS;
        binds.then(|| digest(content(), command, &self.deps.sealer))
    }

    /// Has an event recorded exactly once, with or without a quorum; it is durable on return. Errors: the spool is full or
    /// cannot be written, so the request must be refused.
    pub(crate) async fn spool(&self, actor: &Actor, deed: Deed) -> Result<(), Refusal> {
        Ok(self.deps.offline.record(actor.clone(), deed).await?)
    }

    /// A refusal that says who leads, and who holds newer rules back where they are needed.
    pub(crate) fn unavailable(&self, mut error: AgreementError) -> Refusal {
        let upgrade = self.deps.gate.upgrade().filter(|_| error.kind == AgreementErrorKind::Gated);
        if let Some(upgrade) = upgrade.filter(|upgrade| !upgrade.held_back_by.is_empty()) {
            error.message += &format!("; {}", upgrade.holding_back());
        }
        let overview = self.deps.agreement.overview();
        Refusal::from(error).with("leader", overview.leader_address().unwrap_or_default())
    }

    /// The view to answer a read from. Errors: linearizable was asked, and there is no quorum.
    pub(crate) async fn view(
        &self,
        consistency: i32,
        within: Duration,
    ) -> Result<Arc<View>, Status> {
        match Consistency::try_from(consistency) {
            Ok(Consistency::Stale) if self.deps.agreement.is_empty() => {
                return Err(super::empty_agent::no_data_refusal().into());
            }
            Ok(Consistency::Stale) => {}
            Ok(Consistency::Linearizable | Consistency::Unspecified) => {
                let stale = "use consistency STALE to read without a quorum";
                return Ok(self
                    .linearizable_view(within)
                    .await
                    .map_err(|it| it.with("alternative", stale))?);
            }
            Err(_) => {
                let problem = format!("unknown consistency level {consistency}");
                return Err(Refusal::field("consistency", problem).into());
            }
        }
        Ok(self.latest())
    }

    /// The view for a read that must not be stale. Errors: at once if this agent has no quorum.
    pub(crate) async fn linearizable_view(&self, within: Duration) -> Result<Arc<View>, Refusal> {
        let read = staleness::confirm(&*self.deps.agreement, within).await;
        read.map_err(|error| self.unavailable(error))?;
        Ok(self.latest())
    }

    /// As [`Self::linearizable_view`], for a change, which waits for a quorum until its deadline.
    pub(crate) async fn agreed(&self, within: Duration) -> Result<Arc<View>, Status> {
        Ok(self.read(within).await?)
    }

    /// Waits until the view here includes everything that was acknowledged before. Errors: there is no quorum.
    pub(crate) async fn read(&self, within: Duration) -> Result<Arc<View>, Refusal> {
        let read = self.deps.agreement.read_index(within).await;
        read.map_err(|error| self.unavailable(error))?;
        Ok(self.latest())
    }

    /// Returns a view that includes a log index, if this agent applies it soon.
    pub(crate) async fn including(&self, index: u64) -> Option<Arc<View>> {
        let mut views = self.deps.agreement.view();
        let applied = views.wait_for(|view| view.answers.index >= index);
        let applied = tokio::time::timeout(APPLIED_WITHIN + self.deps.agreement.leeway(), applied);
        applied.await.ok().and_then(Result::ok).map(|view| Arc::clone(&view))
    }

    /// The view as this node knows it.
    pub(crate) fn latest(&self) -> Arc<View> {
        self.deps.agreement.view().current()
    }

    /// The view that DNS answers from, and why it answers SERVFAIL to every question, where it does.
    pub(crate) fn served(&self) -> (Arc<View>, Option<String>) {
        let view = self.deps.agreement.served();
        let place = |answers: &Answers| (answers.generation, answers.index);
        match self.deps.facts.served() {
            // An agent without its log answers from a file.
            Ok(answers) if place(&answers) > place(&view.answers) => {
                (Arc::new(View { answers, ..View::default() }), None)
            }
            // They may have offline orders laid over them.
            Ok(answers) if place(&answers) == place(&view.answers) => {
                (Arc::new(View { answers, ..View::clone(&view) }), None)
            }
            Ok(_) => (view, None),
            Err(why) => (view, Some(why)),
        }
    }
}

pub(crate) fn message_hash(message: &impl Payload) -> Hash {
    Hash::of(&message.to_bytes())
}

/// A response that says which log index it includes.
pub(crate) fn at<T>(index: u64, body: T) -> Response<T> {
    let mut value = AsciiMetadataValue::from(index);
    // This keeps it out of the connection's HPACK table. Each index would add an entry there, and
    // h2 compares a header with every entry of the same name.
    value.set_sensitive(true);
    let mut response = Response::new(body);
    response.metadata_mut().insert(INDEX_METADATA, value);
    response
}

/// Adds warnings to a response whose released message has no field for them.
pub(crate) fn with_warnings<T>(mut response: Response<T>, warnings: &[String]) -> Response<T> {
    // Some clients accept only 8 KiB of metadata, and base64 adds a third.
    let mut room: usize = 4096;
    for warning in warnings {
        let Some(left) = room.checked_sub(warning.len()) else { break };
        room = left;
        response
            .metadata_mut()
            .append_bin(WARNING_METADATA, BinaryMetadataValue::from_bytes(warning.as_bytes()));
    }
    response
}

/// The status of a stream that ends because the node stops.
pub(crate) fn closing() -> Status {
    Refusal::new(
        Code::Unavailable,
        "SHUTTING_DOWN",
        "this node is shutting down",
        "resume on another node",
    )
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_stays_out_of_the_header_compression_table() {
        let response = at(7, ());
        let index = response.metadata().get(INDEX_METADATA).expect("every response has one");
        assert_eq!((index.as_encoded_bytes(), index.is_sensitive()), (&b"7"[..], true));
    }
}

//! RestoreService: takes a backup in parts, and has the node stage and order its restore.
//!
//! The node checks the backup itself, whatever the client has checked. Its answer says what the
//! restored cluster will wait for, so a dry run can tell that too.

use std::time::Duration;

use futures_util::StreamExt as _;
use holdfast_consensus::{RestoreError, RestorePlace, at_length};
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;
use holdfast_state::audit::chain::{Head, Link, Record};
use holdfast_state::backup::restoration::check_pause_duration;
use holdfast_state::{Actor, Snapshot, State, View};
use holdfast_types::Timestamp;
use holdfast_types::logic_version::BACKUP_RESTORE;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::restore_service_server::RestoreService;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::backup::restore_backend::{BackupRecords, NoRestore, OfferedBackup, Staged};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::check_reason;

/// The largest message: one audit record may be larger than the request that caused it.
pub(crate) const LARGEST_PART: usize = 16 << 20;
/// The largest state, as of a snapshot that members send each other.
const LARGEST_STATE: u64 = 1 << 30;
/// Longest name of an agent.
const LONGEST_NAME: usize = 63;

type Parts = Streaming<pb::StageRestoreRequest>;

/// RestoreService.
#[derive(Debug)]
pub(crate) struct Restores(pub(crate) Context);

fn unfit(reason: &'static str, problem: String, next_step: &str) -> Refusal {
    Refusal::new(Code::FailedPrecondition, reason, problem, next_step)
}

impl Restores {
    /// Confirms with a quorum that the state is current, unless there is no group yet.
    async fn confirmed_log_index(&self, within: Duration) -> Result<u64, Refusal> {
        if self.0.deps.agreement.can_restore_without_quorum() {
            return Ok(0);
        }
        Ok(self.0.read(within).await?.answers.index)
    }

    /// Checks that this cluster can take a backup with this head.
    fn check_head(&self, head: &pb::RestoreHead) -> Result<(), Refusal> {
        let cluster = self.0.deps.facts.identity().cluster;
        if head.cluster != cluster {
            let problem = format!(
                "the backup is from cluster {:.64?}, but this is {cluster:?}",
                head.cluster
            );
            let next = "start the agents with the cluster.id of the backup";
            return Err(unfit("FOREIGN_BACKUP", problem, next));
        }
        check_reason(&head.reason)?;
        if head.agent.len() > LONGEST_NAME {
            return Err(Refusal::field("head.agent", "it is too long for an agent name"));
        }
        let pause = Duration::from_millis(head.pause_ms);
        check_pause_duration(pause).map_err(|why| Refusal::field("head.pause_ms", why))?;
        if head.state_bytes > LARGEST_STATE {
            return Err(Refusal::field(
                "head.state_bytes",
                "the backup's state exceeds the limit of 1 GiB",
            ));
        }
        Ok(())
    }

    /// Reads the state of a backup. Errors: it is not whole, or not for this group and program.
    async fn read_state(
        &self,
        mut bytes: Vec<u8>,
        length: u64,
        parts: &mut Parts,
    ) -> Result<Snapshot, Status> {
        while (bytes.len() as u64) < length {
            let part = parts.message().await?.filter(|part| !part.state.is_empty());
            bytes.extend(part.ok_or_else(|| Refusal::field("state", "it is truncated"))?.state);
        }
        let newer =
            |problem| unfit("NEWER_BACKUP", problem, "upgrade the agents, and repeat the restore");
        let state = at_length(|| holdfast_wire::snapshot::decode(&bytes));
        let state =
            state.map_err(|error| newer(format!("the backup's state cannot be read: {error}")))?;
        let (view, needed) = (self.0.latest(), state.logic_version.max(BACKUP_RESTORE));
        let in_force = match self.0.deps.agreement.can_restore_without_quorum() {
            true => State::LOGIC_VERSION,
            false => view.answers.logic_version,
        };
        if needed > in_force {
            let problem = format!(
                "the backup needs cluster version {needed}, but the cluster is at version \
                 {in_force}"
            );
            return Err(newer(problem).into());
        }
        // A region that is added again gets another id, so its name decides.
        let (own, name) = (view.answers.group, state.group_name());
        let fits = match own.is_regional() {
            true => name == self.0.deps.facts.identity().region,
            false => state.group == own,
        };
        if !fits {
            let problem = format!("the backup is from group {name:.64}");
            let next =
                format!("restore it with --in {name:.64}; `holdfast region list` shows the groups");
            return Err(unfit("FOREIGN_BACKUP", problem, &next).into());
        }
        Ok(state)
    }
}

impl RestoreService for Restores {
    async fn stage_restore(
        &self,
        request: Request<Parts>,
    ) -> Result<Response<pb::StageRestoreResponse>, Status> {
        let Call { caller, within, mut body, .. } = Call::of(request)?;
        let first = body.message().await?.unwrap_or_default();
        let head = first.head.ok_or_else(|| Refusal::field("head", "it is missing"))?;
        self.check_head(&head)?;
        let index = self.confirmed_log_index(within).await?;
        let after = head.audit_after.map(Head::from_proto).transpose().map_err(Refusal::from)?;
        let place = |pb::RestorePlace { generation, at_ms, index, term }| RestorePlace {
            generation,
            at: Timestamp(at_ms),
            index,
            term,
        };
        let backup = OfferedBackup {
            actor: caller.actor.clone(),
            state: self.read_state(first.state, head.state_bytes, &mut body).await?,
            agent: head.agent,
            known_until: Timestamp(head.known_until_ms),
            audit_after: after.unwrap_or(Head::EMPTY),
            reason: head.reason,
            pause: Some(Duration::from_millis(head.pause_ms)).filter(|pause| !pause.is_zero()),
            place: head.place.map(place),
        };
        let before = backup.state.clone();
        let records = (!head.validate_only).then(|| records_in(body));
        let staged = self.0.deps.restorer.stage(backup, records).await.map_err(Refusal::from)?;
        Ok(at(index, at_length(|| answer(staged, &before, &caller.actor, &self.0.latest()))))
    }

    async fn commit_restore(
        &self,
        request: Request<pb::CommitRestoreRequest>,
    ) -> Result<Response<pb::CommitRestoreResponse>, Status> {
        let call = Call::of(request)?;
        let index = self.confirmed_log_index(call.within).await?;
        self.0.deps.restorer.commit(call.body.generation).map_err(Refusal::from)?;
        Ok(at(index, pb::CommitRestoreResponse {}))
    }
}

fn records_in(parts: Parts) -> BackupRecords {
    let record = |bytes: &[u8]| {
        let intact = Link::read(bytes).filter(|link| link.is_intact);
        intact
            .and_then(|_| Record::from_bytes(bytes))
            .ok_or("an audit record is damaged".to_owned())
    };
    let records = parts.map(move |part| match part {
        Ok(part) => part.records.iter().map(Vec::as_slice).map(record).collect(),
        Err(status) => Err(status.message().to_owned()),
    });
    records.boxed()
}

fn answer(
    staged: Staged,
    before: &Snapshot,
    actor: &Actor,
    current: &View,
) -> pb::StageRestoreResponse {
    let open_runs = before.runs.values().filter(|run| run.is_open());
    let places = before.outbox.places.values();
    let common = pb::StageRestoreResponse {
        aborted_runs: open_runs.map(|run| run.id.0).collect(),
        held_notifications: places.filter(|place| place.letter.is_some()).count() as u64,
        ..Default::default()
    };
    let (RestorePlace { generation, at, index, term }, mut state) = match staged {
        Staged::Ready(place, state) => (place, state),
        Staged::Already(generation) => {
            let place = Some(pb::RestorePlace { generation, ..Default::default() });
            let writers = writers(current);
            return pb::StageRestoreResponse { place, restored_already: true, writers, ..common };
        }
    };
    let ask = Ask::new(Verb::Administer, "cluster", "members");
    let view = state.view();
    let denial = view.rights.check(actor, &ask).err().map(|why| why.to_string());
    pb::StageRestoreResponse {
        place: Some(pb::RestorePlace { generation, at_ms: at.0, index, term }),
        state_hash: state.hash().to_string(),
        denial: denial.unwrap_or_default(),
        writers: writers(&view),
        ..common
    }
}

/// The exclusive services that wait for an operator to name their writer.
fn writers(view: &View) -> Vec<pb::DoubtedWriter> {
    let waiting = view.authorizations.iter().filter(|(id, grant)| {
        view.services.contains_key(id) && grant.withdrawal.as_ref().is_some_and(|it| it.restored)
    });
    let writers = waiting.map(|(id, grant)| pb::DoubtedWriter {
        service: id.to_string(),
        endpoint: grant.holder.endpoint.to_string(),
    });
    writers.collect()
}

impl From<NoRestore> for Refusal {
    fn from(error: NoRestore) -> Self {
        let (reason, next_step) = match &error {
            NoRestore::Group(RestoreError::NotEmpty(_)) => (
                "NOT_EMPTY",
                "start agents with empty data directories, or restore one resource with --only KIND/NAME",
            ),
            NoRestore::Group(RestoreError::Changed | RestoreError::NotStaged) => {
                ("RESTORE_SUPERSEDED", "look at `holdfast cluster status`, and repeat the restore")
            }
            NoRestore::Group(RestoreError::Stopped(_)) => {
                ("STOPPED", "fix the cause, and repeat the restore")
            }
            NoRestore::Group(RestoreError::Storage(_)) => {
                ("NOT_STORED", "free up space in its data directory, and repeat the restore")
            }
            NoRestore::LacksKey(_) => (
                "SEALING_KEY_MISSING",
                "add the lost cluster's key to secrets.keys of every agent, restart them, and repeat the restore",
            ),
            NoRestore::Records(_) => (
                "BACKUP_DAMAGED",
                "check the files with `holdfast backup verify`, and repeat the restore",
            ),
        };
        unfit(reason, error.to_string(), next_step)
    }
}

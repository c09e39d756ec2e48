//! `BackupService`: the node that answers streams a backup of its own state.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_state::audit::chain::Head;
use holdfast_state::audit::spool::Deed;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::backup_service_server::BackupService;
use tonic::{Code, Request, Response, Status};

use crate::backup::{BackupOrder, BackupPiece, NoBackup, Since};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;

/// How long a quorum may take to confirm the state.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(2);
/// The same, for a client that takes a backup without one.
const BRIEFLY: Duration = Duration::from_millis(250);

/// BackupService.
#[derive(Debug)]
pub(crate) struct Backups(pub(crate) Context);

impl BackupService for Backups {
    type CreateBackupStream = BoxStream<'static, Result<pb::CreateBackupResponse, Status>>;

    async fn get_backups(
        &self,
        request: Request<pb::GetBackupsRequest>,
    ) -> Result<Response<pb::GetBackupsResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let (ledger, index) = (Some(view.backups.to_proto()), view.answers.index);
        let now_ms = self.0.deps.agreement.time().0;
        Ok(at(index, pb::GetBackupsResponse { ledger, now_ms, index }))
    }

    async fn create_backup(
        &self,
        request: Request<pb::CreateBackupRequest>,
    ) -> Result<Response<Self::CreateBackupStream>, Status> {
        let call = Call::of(request)?;
        let mut order = order(&call.body)?;
        let patience = if call.body.without_quorum { BRIEFLY } else { CONFIRMED_WITHIN };
        let patience = patience + self.0.deps.agreement.leeway();
        match self.0.linearizable_view(call.within.min(patience)).await {
            Ok(_) => order.confirmed = true,
            Err(_) if call.body.without_quorum => {}
            Err(refusal) => return Err(refusal.into()),
        }
        let readers = readers(&order);
        let (index, pieces) = self.0.deps.backups.begin(order).await.map_err(refusal)?;
        // No byte leaves before its record is durable.
        let what = format!("index {index}, to a client, for {readers}");
        self.0.spool(&call.caller.actor, Deed::BackupTaken { what }).await?;
        let messages = pieces.map(|piece| piece.map(message).map_err(|why| refusal(why).into()));
        let closing = self.0.closing.clone().cancelled_owned();
        Ok(at(index, messages.take_until(closing).boxed()))
    }
}

fn order(request: &pb::CreateBackupRequest) -> Result<BackupOrder, Refusal> {
    let since = match (request.since.clone(), request.without_audit) {
        (None, false) => Since::Base,
        (None, true) => Since::Now,
        (Some(_), true) => {
            return Err(Refusal::field("since", "it cannot be combined with without_audit"));
        }
        (Some(head), false) => Since::Head(
            Head::from_proto(head).map_err(|error| Refusal::field("since", error.to_string()))?,
        ),
    };
    let sealed = request.sealed || request.recipients.is_empty();
    Ok(BackupOrder { recipients: request.recipients.clone(), sealed, since, confirmed: false })
}

/// Who can open the backup.
fn readers(order: &BackupOrder) -> String {
    let sealed = order.sealed.then_some("the sealing key");
    let all: Vec<&str> =
        sealed.into_iter().chain(order.recipients.iter().map(|one| one.trim())).collect();
    all.join(", ")
}

fn message(piece: BackupPiece) -> pb::CreateBackupResponse {
    match piece {
        BackupPiece::Chunk(chunk) => pb::CreateBackupResponse { chunk, end: None },
        BackupPiece::End { header_json, bytes, sha256 } => {
            let end = pb::BackupEnd { header_json, size_bytes: bytes, sha256: sha256.0.to_vec() };
            pb::CreateBackupResponse { chunk: Vec::new(), end: Some(end) }
        }
    }
}

fn refusal(why: NoBackup) -> Refusal {
    match why {
        NoBackup::Recipients(why) => Refusal::field("recipients", why),
        NoBackup::NoKey => Refusal::new(
            Code::FailedPrecondition,
            "NO_SEALING_KEY",
            "a backup is always encrypted, and this agent has no sealing key",
            "encrypt it to a public key from `age-keygen`: --to age1…; or name a key in [secrets] \
             keys",
        ),
        NoBackup::NotInChain(why) => Refusal::new(
            Code::FailedPrecondition,
            "NOT_IN_CHAIN",
            why,
            "take a full backup, without --since",
        ),
        NoBackup::Audit(why) => Refusal::new(
            Code::Unavailable,
            "AUDIT_INCOMPLETE",
            why,
            "ask another agent, or back up only the cluster state: --without-audit",
        ),
        NoBackup::Unable(why) => {
            Refusal::new(Code::Unavailable, "NO_BACKUP", why, "ask another agent, or try again")
        }
    }
}

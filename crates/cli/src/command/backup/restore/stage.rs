//! Sends a backup to one member: the head, the state in parts, and the audit records.
//!
//! The records are read from the files again for each member, so a long chain takes no memory.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_backup::{BackupHeader, Series};
use holdfast_state::State;
use holdfast_types::time::millis;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::Args;
use crate::client::{Client, restores};
use crate::failure::Failure;

/// Bytes after which a message is sent.
const PART: usize = 256 << 10;
/// Messages that wait for the network.
const WAITING: usize = 4;
/// The time in which one member has to take a backup, unless the user says otherwise.
const LONG: Duration = Duration::from_secs(3600);

/// A backup as members get it.
#[derive(Clone)]
pub(super) struct Offer {
    series: Arc<Series>,
    state: Arc<[u8]>,
    head: pb::RestoreHead,
}

impl Offer {
    pub(super) fn new(series: Arc<Series>, state: &State, args: &Args) -> Self {
        let (header, state) = (series.newest(), holdfast_wire::snapshot::encode(state.snapshot()));
        let head = pb::RestoreHead {
            cluster: header.cluster.clone(),
            agent: header.agent.clone(),
            known_until_ms: header.known_until.0,
            audit_after: Some(series.audit_after().to_proto()),
            state_bytes: state.len() as u64,
            reason: args.reason.clone(),
            pause_ms: args.pause.map_or(0, millis),
            validate_only: false,
            place: None,
        };
        Self { series, state: state.into(), head }
    }

    /// The header of the backup whose state is restored.
    pub(super) fn header(&self) -> &BackupHeader {
        self.series.newest()
    }

    /// Number of records at the begin of the audit chain that the files lack.
    pub(super) fn missing_records(&self) -> u64 {
        self.series.audit_after().length
    }

    /// Has a member check the backup, and store nothing.
    pub(super) async fn check(
        &self,
        client: &Client,
        member: &pb::Member,
    ) -> Result<pb::StageRestoreResponse, Failure> {
        let head = pb::RestoreHead { validate_only: true, ..self.head.clone() };
        self.send(client, member, head).await
    }

    /// Has a member stage the backup at this place, or at one that it chooses.
    pub(super) async fn stage(
        &self,
        client: &Client,
        member: &pb::Member,
        place: Option<pb::RestorePlace>,
    ) -> Result<pb::StageRestoreResponse, Failure> {
        let staged = self.send(client, member, pb::RestoreHead { place, ..self.head.clone() });
        staged.await.map_err(|failure| match failure.is_open() {
            true => failure.instead("nothing was restored; repeat the command"),
            false => failure,
        })
    }

    async fn send(
        &self,
        client: &Client,
        member: &pb::Member,
        head: pb::RestoreHead,
    ) -> Result<pb::StageRestoreResponse, Failure> {
        let mut patient = client.apart();
        patient.allow(LONG);
        let asked = patient.only(&member.api_address, LONG)?;
        let answer = asked.call(format!("restore on {}", member.name), async |channel| {
            let (sender, parts) = mpsc::channel(WAITING);
            let (offer, head) = (self.clone(), head.clone());
            // If the parts end early, the member says why it did not take them.
            drop(tokio::task::spawn_blocking(move || offer.write(head, &sender)));
            restores(channel).stage_restore(asked.request(ReceiverStream::new(parts))).await
        });
        Ok(answer.await?.value)
    }

    /// Writes all messages; `None` if nobody takes them any more, or a file has changed.
    fn write(
        &self,
        head: pb::RestoreHead,
        to: &mpsc::Sender<pb::StageRestoreRequest>,
    ) -> Option<()> {
        let (validate_only, empty) = (head.validate_only, pb::StageRestoreRequest::default);
        to.blocking_send(pb::StageRestoreRequest { head: Some(head), ..empty() }).ok()?;
        for part in self.state.chunks(PART) {
            to.blocking_send(pb::StageRestoreRequest { state: part.to_vec(), ..empty() }).ok()?;
        }
        if validate_only {
            return Some(());
        }
        let (mut part, mut bytes) = (empty(), 0);
        let read = self.series.read(&mut |record| {
            bytes += record.as_bytes().len();
            part.records.push(record.as_bytes().to_vec());
            if bytes < PART {
                return Ok(());
            }
            bytes = 0;
            to.blocking_send(std::mem::take(&mut part))
                .map_err(|_| io::ErrorKind::BrokenPipe.into())
        });
        read.ok()?;
        to.blocking_send(part).ok()
    }
}

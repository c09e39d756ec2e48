//! Backups over the API, from a node that sends the order back as its backup.

use futures_util::StreamExt as _;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::backup_service_client::BackupServiceClient;
use tonic::Code;

use super::alerts::started;
use crate::backup::{BackupOrder, BackupPiece, BackupPieces, BackupSource, NoBackup};

pub(super) struct Orders;

#[async_trait::async_trait]
impl BackupSource for Orders {
    async fn begin(&self, order: BackupOrder) -> Result<(u64, BackupPieces), NoBackup> {
        let chunk = format!("{} {:?}", order.sealed, order.since).into_bytes();
        let end = BackupPiece::End { header_json: "{}".into(), bytes: 0, sha256: Hash::of(&chunk) };
        Ok((1, futures_util::stream::iter([Ok(BackupPiece::Chunk(chunk)), Ok(end)]).boxed()))
    }
}

#[tokio::test]
async fn a_backup_without_recipients_is_sealed_and_ends_with_its_checksum() {
    let (node, _) = started().await;
    let mut client = BackupServiceClient::new(node.channel().await);
    let plain = pb::CreateBackupRequest::default();
    let to = pb::CreateBackupRequest { recipients: vec!["age1".into()], ..plain.clone() };
    let bare = pb::CreateBackupRequest { without_audit: true, ..plain.clone() };
    for (request, order) in [(plain, "true Base"), (to, "false Base"), (bare.clone(), "true Now")] {
        let stream = client.create_backup(request).await.expect("it is valid").into_inner();
        let sent: Vec<_> = stream.map(|message| message.expect("it is sent")).collect().await;
        assert_eq!(sent[0].chunk, order.as_bytes());
        assert_eq!(sent[1].end.as_ref().expect("the end").sha256, Hash::of(order.as_bytes()).0);
    }
    let both = pb::CreateBackupRequest { since: Some(Head::EMPTY.to_proto()), ..bare };
    let refused = client.create_backup(both).await.expect_err("they exclude each other");
    assert_eq!(refused.code(), Code::InvalidArgument);
}

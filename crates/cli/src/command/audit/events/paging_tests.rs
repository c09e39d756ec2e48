//! Searches of the audit log that span several pages.

use futures_util::stream::BoxStream;
use holdfast_client::reads::list_records;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_server::{AuditService, AuditServiceServer};
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::testing::{answer_some, command, serve};

/// An agent with two pages of records and an empty one between them. It ignores the page size.
#[derive(Debug, Clone)]
struct PagedLog;

answer_some! {
    AuditService for PagedLog;
    verify_log: VerifyLogRequest => VerifyLogResponse,
    get_checkpoint: GetCheckpointRequest => GetCheckpointResponse,
    get_inclusion_proof: GetInclusionProofRequest => GetInclusionProofResponse,
    get_consistency_proof: GetConsistencyProofRequest => GetConsistencyProofResponse,
    get_opinion_history: GetOpinionHistoryRequest => GetOpinionHistoryResponse,
    {
        type TailRecordsStream = BoxStream<'static, Result<pb::TailRecordsResponse, Status>>;
        type ExportLogStream = BoxStream<'static, Result<pb::ExportLogResponse, Status>>;

        async fn list_records(
            &self,
            request: Request<pb::ListRecordsRequest>,
        ) -> Result<Response<pb::ListRecordsResponse>, Status> {
            Ok(Response::new(page_at(&request.get_ref().page_token)))
        }

        async fn tail_records(
            &self,
            _: Request<pb::TailRecordsRequest>,
        ) -> Result<Response<Self::TailRecordsStream>, Status> {
            Err(Status::unimplemented("tail_records"))
        }

        async fn export_log(
            &self,
            _: Request<pb::ExportLogRequest>,
        ) -> Result<Response<Self::ExportLogStream>, Status> {
            Err(Status::unimplemented("export_log"))
        }
    }
}

fn page_at(token: &str) -> pb::ListRecordsResponse {
    let (sequences, next) = match token {
        "" => (vec![1, 2], "second"),
        "second" => (vec![], "third"),
        _ => (vec![3, 4], ""),
    };
    let record = |sequence: u64| pb::AuditRecord { sequence, ..Default::default() };
    let records = sequences.into_iter().map(record).collect();
    pb::ListRecordsResponse { records, next_page_token: next.to_owned(), ..Default::default() }
}

#[tokio::test]
async fn a_search_follows_pages_until_its_limit() {
    let agent = serve(Server::builder().add_service(AuditServiceServer::new(PagedLog))).await;
    let (session, _) = command(&[agent], "events");
    let mut client = session.client().expect("a client");
    for (limit, last, token) in [(2, 2_u64, "second"), (3, 3, ""), (10, 4, "")] {
        let found = list_records(&mut client, pb::AuditFilter::default(), false, limit).await;
        let found = found.expect("the agent responds");
        assert!(found.records.iter().map(|record| record.sequence).eq(1..=last), "{limit}");
        assert_eq!(found.next_page_token, token, "{limit}");
    }
}

//! The review of alerts from an audit log that arrives in pages, the newest record first.

use futures_util::stream::BoxStream;
use holdfast_client::Client;
use holdfast_client::connection::{Connection, Security};
use holdfast_ops::alert::Severity;
use holdfast_types::RequestId;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1::audit_service_server::{AuditService, AuditServiceServer};
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

use super::*;

/// An agent that returns one record per page.
#[derive(Debug, Clone)]
struct PagedLog {
    oldest_first: Vec<pb::AuditRecord>,
    /// If `false`, the search ends with a page token, as it does at the limit.
    is_complete: bool,
}

macro_rules! refuse {
    ($($method:ident: $request:ty => $response:ty,)*) => {$(
        async fn $method(&self, _: Request<$request>) -> Result<Response<$response>, Status> {
            Err(Status::unimplemented(stringify!($method)))
        }
    )*};
}

impl AuditService for PagedLog {
    type TailRecordsStream = BoxStream<'static, Result<pb::TailRecordsResponse, Status>>;
    type ExportLogStream = BoxStream<'static, Result<pb::ExportLogResponse, Status>>;

    refuse! {
        verify_log: pb::VerifyLogRequest => pb::VerifyLogResponse,
        get_checkpoint: pb::GetCheckpointRequest => pb::GetCheckpointResponse,
        get_inclusion_proof: pb::GetInclusionProofRequest => pb::GetInclusionProofResponse,
        get_consistency_proof: pb::GetConsistencyProofRequest => pb::GetConsistencyProofResponse,
        get_opinion_history: pb::GetOpinionHistoryRequest => pb::GetOpinionHistoryResponse,
        tail_records: pb::TailRecordsRequest => Self::TailRecordsStream,
        export_log: pb::ExportLogRequest => Self::ExportLogStream,
    }

    async fn list_records(
        &self,
        request: Request<pb::ListRecordsRequest>,
    ) -> Result<Response<pb::ListRecordsResponse>, Status> {
        assert!(request.get_ref().newest_first);
        let sent: usize = request.get_ref().page_token.parse().unwrap_or(0);
        let mut page = pb::ListRecordsResponse::default();
        page.records.extend(self.oldest_first.iter().rev().nth(sent).cloned());
        if !page.records.is_empty() || !self.is_complete {
            page.next_page_token = (sent + page.records.len()).to_string();
        }
        Ok(Response::new(page))
    }
}

/// A transient alert, an acknowledged one, and one that lasts an hour.
fn three_alerts() -> Vec<pb::AuditRecord> {
    let key = AlertKey::new(AlertFamily::ServiceDown.label(), "shop");
    let began = Event::AlertBegan { key: key.clone(), severity: Severity::Critical, muted: false };
    let acknowledged =
        Event::AlertAcknowledged { key: key.clone(), comment: String::new(), withdrawn: false };
    let ended = Event::AlertEnded { key };
    let record = |minute: u64, event: &Event| pb::AuditRecord {
        at_ms: minute * 60_000,
        event: Some(event.to_proto()),
        ..Default::default()
    };
    vec![
        record(1, &began),
        record(2, &ended),
        record(10, &began),
        record(11, &acknowledged),
        record(12, &ended),
        record(20, &began),
        record(80, &ended),
    ]
}

async fn read_from(log: PagedLog) -> Signals {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let members = vec![listener.local_addr().expect("it is bound").to_string()];
    let router = Server::builder().add_service(AuditServiceServer::new(log));
    tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener)));
    let connection = Connection { members, security: Security::Plaintext, group: None };
    let client = Client::new(connection, RequestId(1), Duration::from_secs(60)).expect("a client");
    let facts = Facts::new(client, true);
    let mut signals = Signals::default();
    let now = Timestamp(REVIEWED_DAYS * 86_400_000);
    signals.read_alerts(&facts, now).await.expect("the agent responds");
    signals
}

#[tokio::test]
async fn alerts_are_counted_in_order_across_pages() {
    let signals = read_from(PagedLog { oldest_first: three_alerts(), is_complete: true }).await;
    let shop: ServiceId = "shop".parse().expect("a service id");
    let counts = AlertCounts { fired: 3, acknowledged: 1, transient: 1 };
    assert_eq!(signals.alerts, [("ServiceDown".to_owned(), Some(shop), counts)]);
    assert!(signals.unchecked.is_empty(), "{:?}", signals.unchecked);
}

#[tokio::test]
async fn an_incomplete_search_names_the_time_of_its_oldest_record() {
    let signals = read_from(PagedLog { oldest_first: three_alerts(), is_complete: false }).await;
    let warning = format!("alerts before {} are not checked: too many fired", Timestamp(60_000));
    assert_eq!(signals.unchecked, [warning]);
}

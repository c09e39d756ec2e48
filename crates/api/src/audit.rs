//! `AuditService`: serves the local audit chain. Blocking reads run on [`reader_pool`] threads.
//!
//! Streams read one page at a time on demand, so an idle stream holds a page but no thread.

pub(crate) mod attester;
mod proofs;
pub(crate) mod reader_pool;
pub(crate) mod retention;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_audit::{
    AuditLog, Durable, ExportError, Exported, Filter, Query, ScanOrder, Tampering, TamperingKind,
    Verification,
};
use holdfast_state::Actor;
use holdfast_state::audit::chain::{Head, Record};
use holdfast_types::Timestamp;
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_server::AuditService;
use tokio::sync::watch;
use tonic::{Code, Request, Response, Status};

use crate::audit::attester::record_has_secret;
use crate::audit::reader_pool::unreadable;
use crate::consensus::freshen;
use crate::failover::heartbeat::Counted;
use crate::server::caller::{Call, Client};
use crate::server::context::{Context, at, closing};
use crate::server::refusal::Refusal;
use crate::server::services::{page_size, service_id};

/// Records that a stream reads at once.
const READ_AHEAD: usize = 100;
/// Records that a binary export reads at once, unless they exceed the size of a page.
const BINARY_READ_AHEAD: usize = 1000;
/// How long records that the view tells of may be on their way to the store.
const ON_THE_WAY: Duration = Duration::from_secs(5);
/// The most records that a tail begins with.
const MAX_LAST: u32 = 1000;

/// AuditService.
#[derive(Debug)]
pub(crate) struct Audit(pub(crate) Context);

impl AuditService for Audit {
    async fn list_records(
        &self,
        request: Request<pb::ListRecordsRequest>,
    ) -> Result<Response<pb::ListRecordsResponse>, Status> {
        let call = Call::of(request)?;
        let after = match call.body.page_token.as_str() {
            "" => None,
            token => Some(token.parse().map_err(|_| {
                Refusal::field("page_token", "the value was not issued by this API")
            })?),
        };
        let order =
            if call.body.newest_first { ScanOrder::Descending } else { ScanOrder::Ascending };
        let filter = Filter { scope: call.caller.scope, ..filter(call.body.filter.as_ref())? };
        let query = Query {
            filter: Filter { whole_only: filter.kind.is_none(), ..filter },
            order,
            limit: page_size(call.body.page_size),
            after,
        };
        let reading = self.0.readers.read(&call.caller.client, move |audit| audit.query(&query));
        let page = reading.await?;
        if page.records.iter().any(record_has_secret) {
            self.0.note_secret_read(&call.caller.actor, "audit log");
        }
        let head = self.0.deps.audit.head();
        let response = pb::ListRecordsResponse {
            records: page.records.iter().map(holdfast_wire::Convert::to_proto).collect(),
            next_page_token: page.next.map(|next| next.to_string()).unwrap_or_default(),
            head: Some(head.to_proto()),
            pruned: page.pruned.iter().map(holdfast_wire::Convert::to_proto).collect(),
        };
        Ok(Response::new(response))
    }

    type TailRecordsStream = BoxStream<'static, Result<pb::TailRecordsResponse, Status>>;

    async fn tail_records(
        &self,
        request: Request<pb::TailRecordsRequest>,
    ) -> Result<Response<Self::TailRecordsStream>, Status> {
        let call = Call::of(request)?;
        let filter = Filter { scope: call.caller.scope, ..filter(call.body.filter.as_ref())? };
        let client = call.caller.client;
        let told = match call.body.after_sequence {
            Some(after) => after,
            None => {
                let last = usize::try_from(call.body.last.min(MAX_LAST)).unwrap_or(usize::MAX);
                let wanted = filter.clone();
                let begin = move |audit: &AuditLog| audit.begin_of_last(&wanted, last);
                self.0.readers.read(&client, begin).await?.saturating_sub(1)
            }
        };
        let tail = Tail {
            _counted: Counted::new("tail"),
            context: self.0.clone(),
            durable: self.0.deps.audit.durable(),
            actor: call.caller.actor,
            client,
            filter,
            told,
            ready: VecDeque::new(),
            ended: false,
        };
        Ok(Response::new(futures_util::stream::unfold(tail, next).boxed()))
    }

    async fn verify_log(
        &self,
        request: Request<pb::VerifyLogRequest>,
    ) -> Result<Response<pb::VerifyLogResponse>, Status> {
        let call = Call::of(request)?;
        let agreement = &*self.0.deps.agreement;
        let may_be_behind =
            call.body.last_sequence.is_none() && !freshen(agreement, call.within).await;
        let applied = agreement.overview().applied_index;
        let (replicated, verification) = self.verify(&call).await?;
        let response = verified(&verification, replicated);
        Ok(at(applied, pb::VerifyLogResponse { may_be_behind, ..response }))
    }

    async fn get_checkpoint(
        &self,
        request: Request<pb::GetCheckpointRequest>,
    ) -> Result<Response<pb::GetCheckpointResponse>, Status> {
        Ok(Response::new(self.checkpoint(Call::of(request)?).await?))
    }

    async fn get_inclusion_proof(
        &self,
        request: Request<pb::GetInclusionProofRequest>,
    ) -> Result<Response<pb::GetInclusionProofResponse>, Status> {
        Ok(Response::new(self.inclusion(Call::of(request)?).await?))
    }

    async fn get_consistency_proof(
        &self,
        request: Request<pb::GetConsistencyProofRequest>,
    ) -> Result<Response<pb::GetConsistencyProofResponse>, Status> {
        Ok(Response::new(self.consistency(Call::of(request)?).await?))
    }

    type ExportLogStream = BoxStream<'static, Result<pb::ExportLogResponse, Status>>;

    async fn export_log(
        &self,
        request: Request<pb::ExportLogRequest>,
    ) -> Result<Response<Self::ExportLogStream>, Status> {
        let call = Call::of(request)?;
        let filter = filter(call.body.filter.as_ref())?;
        let limit = if call.body.binary { BINARY_READ_AHEAD } else { READ_AHEAD };
        let export = Export {
            context: self.0.clone(),
            actor: call.caller.actor,
            client: call.caller.client,
            query: Query { filter, limit, ..Query::default() },
            is_binary: call.body.binary,
        };
        let pages = futures_util::stream::try_unfold(Some(export), |export| async {
            let Some(mut export) = export else { return Ok(None) };
            let ExportPage { response, has_secret, next } = export.page().await?;
            export.query.after = next;
            if has_secret {
                export.context.note_secret_read(&export.actor, "audit log");
            }
            Ok(Some((response, next.map(|_| export))))
        });
        let has_records = |page: &pb::ExportLogResponse| {
            std::future::ready(!page.lines.is_empty() || !page.records.is_empty())
        };
        Ok(Response::new(pages.try_filter(has_records).boxed()))
    }

    async fn get_opinion_history(
        &self,
        request: Request<pb::GetOpinionHistoryRequest>,
    ) -> Result<Response<pb::GetOpinionHistoryResponse>, Status> {
        let call = Call::of(request)?;
        let id = service_id(&call.body.service)?;
        let agreement = self.0.deps.agreement.clone();
        let read = move |_: &AuditLog| Ok::<_, Infallible>(agreement.opinion_history(&id));
        let history = self.0.readers.read(&call.caller.client, read).await?;
        let history = history.ok_or_else(|| Refusal::not_found("service", &call.body.service))?;
        // The client reads the records of the same entries next.
        self.await_records(self.0.deps.agreement.overview().audit_head).await;
        let response = pb::GetOpinionHistoryResponse { history: Some(history.to_proto()) };
        Ok(at(history.through, response))
    }
}

impl Audit {
    /// Waits a while for the store to have the records up to this head.
    pub(crate) async fn await_records(&self, head: Head) {
        if self.0.deps.audit.halted().is_none() {
            let mut durable = self.0.deps.audit.durable();
            let arrived = durable.wait_for(|durable| durable.sequence >= head.length);
            let _ = tokio::time::timeout(ON_THE_WAY, arrived).await;
        }
    }

    async fn verify(
        &self,
        call: &Call<pb::VerifyLogRequest>,
    ) -> Result<(Option<Head>, Verification), Refusal> {
        let (audit, request) = (&self.0.deps.audit, &call.body);
        // What the view says at this moment must be in the store once it has arrived and settled. What has not arrived
        // in time is found missing.
        let known = self.0.latest().audit.filter(|head| head.length > 0);
        if known.is_none() && request.last_sequence.is_none() {
            return Err(no_head());
        }
        let head = known.unwrap_or(Head::EMPTY);
        self.await_records(head).await;
        let halted = audit.settle().await.err();
        if let Some(halted) = halted {
            tracing::warn!(reason = %halted.reason, "the audit log has stopped storing records; verifying those already stored");
        }
        let first = request.first_sequence.unwrap_or_else(|| audit.first_sequence());
        let replicated = request.last_sequence.is_none().then_some(head);
        let last = request.last_sequence.unwrap_or(head.length);
        let verify = move |audit: &AuditLog| audit.verify(first..=last, replicated);
        let verification = self.0.readers.read(&call.caller.client, verify).await?;
        Ok((replicated, verification))
    }
}

/// A node that has lost its log, or waits to be added, knows of no record.
pub(crate) fn no_head() -> Refusal {
    Refusal::new(
        Code::Unavailable,
        "NO_REPLICATED_HEAD",
        "this agent has no copy of the group's state, so its audit log cannot be compared with \
         the cluster's",
        "ask another agent, or verify records of this one alone: holdfast audit verify --last SEQUENCE",
    )
}

fn verified(verification: &Verification, replicated: Option<Head>) -> pb::VerifyLogResponse {
    pb::VerifyLogResponse {
        intact: verification.is_ok(),
        checked: verification.checked,
        pruned: verification.pruned,
        first_sequence: verification.first,
        head: Some(verification.head.to_proto()),
        replicated_head: replicated.map(|head| head.to_proto()),
        finding: verification.finding.as_ref().map(finding),
        missing_first: verification.missing.as_ref().map(|range| *range.start()),
        missing_last: verification.missing.as_ref().map(|range| *range.end()),
        may_be_behind: false,
    }
}

fn finding(tampering: &Tampering) -> pb::Tampering {
    let kind = match tampering.kind {
        TamperingKind::Flip => pb::TamperingKind::Flip,
        TamperingKind::Delete => pb::TamperingKind::Delete,
        TamperingKind::Reorder => pb::TamperingKind::Reorder,
        TamperingKind::TruncatedTail => pb::TamperingKind::TruncatedTail,
        TamperingKind::Divergence => pb::TamperingKind::Divergence,
    };
    pb::Tampering {
        sequence: tampering.sequence,
        kind: kind as i32,
        detail: tampering.detail.clone(),
    }
}

fn filter(proto: Option<&pb::AuditFilter>) -> Result<Filter, Refusal> {
    let Some(proto) = proto else { return Ok(Filter::default()) };
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let service = match proto.service.as_str() {
        "" => None,
        service => Some(service_id(service)?),
    };
    let request = match proto.request_id.as_str() {
        "" => None,
        id => Some(request_id(id)?),
    };
    let sequences = match (proto.first_sequence, proto.last_sequence) {
        (None, None) => None,
        (first, last) => Some(first.unwrap_or(1)..=last.unwrap_or(u64::MAX)),
    };
    Ok(Filter {
        from: proto.from_ms.map(Timestamp),
        until: proto.until_ms.map(Timestamp),
        service,
        actor: given(&proto.actor),
        kind: given(&proto.kind),
        request_id: request,
        sequences,
        pool_failovers: proto.pool_failovers,
        whole_only: false,
        scope: None,
    })
}

/// An export at work.
struct Export {
    context: Context,
    actor: Actor,
    client: Client,
    query: Query,
    is_binary: bool,
}

impl Export {
    async fn page(&self) -> Result<ExportPage, Status> {
        let query = self.query.clone();
        let read_page =
            if self.is_binary { ExportPage::read_binary } else { ExportPage::read_json };
        let read = self.context.readers.read(&self.client, move |audit| read_page(audit, &query));
        let closed = self.context.closing.cancelled();
        tokio::select! {
            biased;
            () = closed => Err(closing()),
            page = read => Ok(page?),
        }
    }
}

/// One message of an export.
struct ExportPage {
    response: pb::ExportLogResponse,
    has_secret: bool,
    /// The token of the next page.
    next: Option<u64>,
}

impl ExportPage {
    fn read_json(audit: &AuditLog, query: &Query) -> Result<Self, ExportError> {
        let Exported { lines, next } = audit.export(query)?;
        let has_secret = lines.contains("\"sealed:");
        let response = pb::ExportLogResponse { lines, records: Vec::new() };
        Ok(Self { response, has_secret, next })
    }

    fn read_binary(audit: &AuditLog, query: &Query) -> Result<Self, ExportError> {
        let page = audit.export_records(query)?;
        let has_secret = page.records.iter().any(record_has_secret);
        let records = page.records.iter().map(|record| record.as_bytes().to_vec()).collect();
        let response = pb::ExportLogResponse { lines: String::new(), records };
        Ok(Self { response, has_secret, next: page.next })
    }
}

/// A tail at work.
struct Tail {
    context: Context,
    client: Client,
    durable: watch::Receiver<Durable>,
    actor: Actor,
    filter: Filter,
    /// Everything up to this sequence was looked at.
    told: u64,
    ready: VecDeque<Record>,
    ended: bool,
    _counted: Counted,
}

async fn next(mut tail: Tail) -> Option<(Result<pb::TailRecordsResponse, Status>, Tail)> {
    loop {
        if let Some(record) = tail.ready.pop_front() {
            let record = Some(record.to_proto());
            return Some((Ok(pb::TailRecordsResponse { record }), tail));
        }
        if tail.ended {
            return None;
        }
        let closed = tail.context.closing.clone();
        let read = tokio::select! {
            biased;
            () = closed.cancelled() => Err(closing()),
            read = tail.read_on() => read.map_err(Status::from),
        };
        if let Err(status) = read {
            tail.ended = true;
            return Some((Err(status), tail));
        }
    }
}

impl Tail {
    /// Reads the next few records, or waits for one. Records that wait for back-fill are passed over.
    async fn read_on(&mut self) -> Result<(), Refusal> {
        let end = self.durable.current_and_update().sequence;
        if self.told >= end {
            let changed = self.durable.changed().await;
            return changed.map_err(|_| unreadable("it was closed"));
        }
        let wanted = self.filter.sequences.clone().unwrap_or(1..=u64::MAX);
        let sequences = Some(*wanted.start()..=end.min(*wanted.end()));
        let query = Query {
            filter: Filter { sequences, ..self.filter.clone() },
            order: ScanOrder::Ascending,
            limit: READ_AHEAD,
            after: Some(self.told),
        };
        let reading = self.context.readers.read(&self.client, move |audit| audit.query(&query));
        let page = reading.await?;
        if page.undecodable > 0 {
            return Err(unreadable(&format!("an audit record after {} is damaged", self.told)));
        }
        if page.records.iter().any(record_has_secret) {
            self.context.note_secret_read(&self.actor, "audit log");
        }
        self.told = page.next.unwrap_or(end);
        self.ready = page.records.into();
        Ok(())
    }
}

//! `ApplyManifests`: runs `holdfast_apply` against this agent's own API, as the caller.
//!
//! Permissions, approvals, routing and history therefore work as for single requests. Each batch
//! has a thread of its own, so parsing and comparing never occupy an async worker.

pub(super) mod batches;
mod direct;
mod errors;
mod parse;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_apply::{LocalRegistry, Options, Phase, encode_failure};
use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_manifest::diff::Change;
use holdfast_types::RequestId;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::metadata::{
    ACTOR_METADATA, DRY_RUN_METADATA, GROUP_METADATA, INTENT_METADATA,
};
use holdfast_wire::pb::v1 as pb;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Request, Response, Status};
use uuid::Uuid;

use self::batches::{Progress, Upload};
use self::direct::InProcessRegistry;
use crate::resources::validating_hooks;
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::local::LocalApi;
use crate::server::refusal::Refusal;

/// Batches that run at once, of all clients and of one.
pub(crate) const CONCURRENT_BATCH_LIMITS: (usize, usize) = (4, 2);
/// The longest that a batch may run.
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// The stack of a batch's thread, which equals that of the CLI's main thread.
const STACK_BYTES: usize = 8 << 20;
/// The most that `reason` and `owner` may add to the metadata. The group applies their exact limits.
const MAX_NOTE_BYTES: usize = 8192;
/// Documents that are compared at once.
const MAX_CONCURRENT_COMPARISONS: usize = 16;

/// A batch whose thread has started. Dropping `response` stops it.
struct RunningBatch {
    request_id: String,
    progress: Arc<Progress>,
    response: BoxFuture<'static, Result<pb::ApplyManifestsResponse, Status>>,
}

/// What the thread of a batch works with.
struct Batch {
    client: Client,
    request: pb::ApplyManifestsRequest,
    registry: Option<InProcessRegistry>,
    validated_mark: AsciiMetadataValue,
    progress: Arc<Progress>,
}

pub(super) async fn apply(
    context: &Context,
    request: Request<pb::ApplyManifestsRequest>,
) -> Result<Response<pb::ApplyManifestsResponse>, Status> {
    let errors_in_response = request.get_ref().errors_in_response;
    let running = start(context, request, None).await?;
    let response = running.response.await?;
    match errors::status(&response.errors, &running.request_id) {
        Some(status) if !errors_in_response => Err(status),
        _ => Ok(at(context.latest().answers.index, response)),
    }
}

async fn start(
    context: &Context,
    request: Request<pb::ApplyManifestsRequest>,
    mut upload: Option<Upload>,
) -> Result<RunningBatch, Status> {
    let received = request.metadata().clone();
    let mut call = Call::of(request)?;
    if call.body.owner.is_empty() {
        call.body.owner.clone_from(&call.note.owner);
    }
    check_options(&call)?;
    if let Some(upload) = &mut upload {
        upload.admit(context, &call.caller.actor).await?;
    }
    let turn = timeout(call.within / 2, context.batches.take(&call.caller.client)).await;
    let turn =
        turn.map_err(|_| busy_refusal("this agent is busy applying other manifests".to_owned()))?;
    let client = client_for_call(context, &call, &received)?;
    let id = client.request_id();
    let registry = InProcessRegistry::new(context, &call, &received);
    let progress = Arc::new(Progress::default());
    let validated_mark = validating_hooks::validated_mark(&context.latest());
    let batch = Batch {
        client,
        request: call.body,
        registry,
        validated_mark,
        progress: Arc::clone(&progress),
    };

    let stop = context.closing.child_token();
    let stop_with_caller = stop.clone().drop_guard();
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::current();
    let work = move || {
        // The thread keeps the time, because a response that nobody reads is not polled.
        let limited = async { timeout(TIME_LIMIT, Box::pin(run(&batch, upload))).await };
        let response = runtime.block_on(stop.run_until_cancelled(limited));
        drop(turn);
        // The caller may have left.
        let _ = sender.send(response);
    };
    let thread = std::thread::Builder::new().name("apply".to_owned()).stack_size(STACK_BYTES);
    thread
        .spawn(work)
        .map_err(|error| busy_refusal(format!("this agent cannot start a thread: {error}")))?;
    let request_id = id.clone();
    let response = Box::pin(async move {
        let _stop_with_caller = stop_with_caller;
        match receiver.await {
            Ok(Some(Ok(response))) => Ok(response),
            _ => Err(Status::from(batch_interrupted_error().with("request_id", id))),
        }
    });
    Ok(RunningBatch { request_id, progress, response })
}

fn batch_interrupted_error() -> Refusal {
    let next_step = "retry with the same request id: nothing is applied twice";
    Refusal::new(
        Code::Unavailable,
        "OUTCOME_UNKNOWN",
        "the manifest batch was interrupted",
        next_step,
    )
}

fn busy_refusal(message: String) -> Refusal {
    Refusal::new(
        Code::ResourceExhausted,
        "TOO_MANY_REQUESTS",
        message,
        "retry, or ask another agent",
    )
    .after(Duration::from_secs(1))
}

fn check_options(call: &Call<pb::ApplyManifestsRequest>) -> Result<(), Refusal> {
    let body = &call.body;
    let has_text = !body.manifests.is_empty();
    let has_objects = !body.declarations.is_empty();
    let mistakes = [
        (!has_text && !has_objects, "manifests", "it is missing"),
        (has_text && has_objects, "declarations", "this field cannot be combined with manifests"),
        (body.diff && has_objects, "diff", "this field requires manifests instead of declarations"),
        (body.prune && body.owner.is_empty(), "prune", "this field requires the field owner"),
        (
            body.take_over && body.owner.is_empty(),
            "take_over",
            "this field requires the field owner",
        ),
        (body.prune_any && !body.prune, "prune_any", "this field requires the field prune"),
        (
            body.reason.len() + body.owner.len() > MAX_NOTE_BYTES,
            "reason",
            "the fields reason and owner are too long together",
        ),
        (call.session.is_some(), DRY_RUN_METADATA, "use the field dry_run"),
    ];
    match mistakes.into_iter().find(|(is_made, ..)| *is_made) {
        Some((_, field, problem)) => Err(Refusal::field(field, problem)),
        None => Ok(()),
    }
}

/// Returns a client with the identity, the change note and the group of a call.
fn client_for_call(
    context: &Context,
    call: &Call<pb::ApplyManifestsRequest>,
    received: &MetadataMap,
) -> Result<Client, Status> {
    let body = &call.body;
    let id = match body.request_id.as_str() {
        "" => RequestId(Uuid::new_v4().as_u128()),
        text => request_id(text).map_err(Refusal::from)?,
    };
    let mut metadata = LocalApi::acting_as(&call.caller.actor);
    if let Some(intent) = received.get_bin(INTENT_METADATA) {
        metadata.insert_bin(INTENT_METADATA, intent.clone());
    }
    // Without TLS, this names the caller to another region's agent.
    if let Some(name) = received.get(ACTOR_METADATA) {
        metadata.insert(ACTOR_METADATA, name.clone());
    }
    let mut note = call.note.to_proto();
    note.owner.clone_from(&body.owner);
    note.take_over |= body.take_over;
    if !body.reason.is_empty() {
        note.reason.clone_from(&body.reason);
    }
    let client =
        Client::in_process(context.local.channel(), metadata, id, call.within.min(TIME_LIMIT));
    let client = client.map_err(|failure| Status::internal(failure.message()))?;
    let client = client.in_emergency(Some(note.emergency.clone())).noting(note);
    Ok(match received.get(GROUP_METADATA).and_then(|name| name.to_str().ok()) {
        Some(group) => client.in_group(group),
        None => client,
    })
}

async fn run(batch: &Batch, upload: Option<Upload>) -> pb::ApplyManifestsResponse {
    let failed = |errors| pb::ApplyManifestsResponse { errors, ..Default::default() };
    let parsed = match parse::parse(&batch.request, upload).await {
        Ok(parsed) => parsed,
        Err(errors) => return failed(errors),
    };
    let response = apply_parsed_manifests(batch, &parsed.documents).await;
    let mut response = response.unwrap_or_else(|failure| failed(vec![encode_failure(&failure)]));
    response.notices = [parsed.notices, batch.client.notices()].concat();
    response
}

async fn apply_parsed_manifests(
    batch: &Batch,
    documents: &[Manifest],
) -> Result<pb::ApplyManifestsResponse, Failure> {
    let Batch { client, request, registry, validated_mark, progress } = batch;
    let compared = documents.iter().filter(|_| request.diff);
    let comparing =
        compared.map(|document| holdfast_apply::diff::changes(client, document, documents));
    let diffs: Vec<Option<Vec<Change>>> =
        stream::iter(comparing).buffered(MAX_CONCURRENT_COMPARISONS).try_collect().await?;
    let options = Options {
        if_revision: request.if_revision,
        dry_run: request.dry_run,
        strict: request.strict,
        prune: request.prune.then_some(request.owner.as_str()),
        prune_any: request.prune_any,
        has_sessions: true,
        registry: registry.as_ref().map(|local| local as &dyn LocalRegistry),
        validated_mark: Some(validated_mark),
    };
    let record = |phase: Phase, done: usize| progress.record(phase, done);
    let report = holdfast_apply::apply(client, documents, options, &record).await?;
    let mut response = report.to_response(documents);
    for (result, changes) in response.results.iter_mut().zip(diffs) {
        result.changes = changes.into_iter().flatten().map(encode_change).collect();
    }
    Ok(response)
}

fn encode_change(change: Change) -> pb::ManifestChange {
    pb::ManifestChange {
        field: change.field,
        before: change.before.map(|value| value.to_string()),
        after: change.after.map(|value| value.to_string()),
    }
}

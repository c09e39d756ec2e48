//! Has an agent apply a run, with `ApplyManifestBatches`.

use futures_util::stream;
use holdfast_client::exit::Exit;
use holdfast_client::failure::Failure;
use holdfast_client::stubs::resources;
use holdfast_client::{Client, note};
use holdfast_manifest::{MAX_REQUEST_DOCUMENTS, Manifest};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::declaration::Declaration;
use prost::Message as _;
use tokio::time::timeout;

use crate::send::MAX_MESSAGE;
use crate::validation::LARGE_ZONE;
use crate::{Options, Phase, Report};

/// The number of messages in one call, which bounds the memory of a run in the agent.
pub const MAX_BATCHES: usize = 32;
/// The bytes that the tag and the length add to a declaration, at most.
const FRAMING_BYTES: usize = 8;

/// Applies [sorted](crate::sorted) documents at the agent that responded last. `what` completes "cannot …".
///
/// Returns `None` if the agent has not begun the run.
pub async fn apply_in_agent(
    client: &Client,
    what: &str,
    documents: &[Manifest],
    options: Options<'_>,
    progress: &dyn Fn(Phase, usize),
) -> Option<Report> {
    let messages = request_messages(client.request_id(), documents, options)?;
    let unknown = |failure: Failure| Report {
        documents: vec![Some(Err(failure)); documents.len()],
        ..Report::default()
    };
    let mut agent = client.pinned_to_last_agent().about(None);
    agent.hurry(client.timeout() / 2);
    let opening = agent.call(what, async |channel| {
        resources(channel)
            .apply_manifest_batches(agent.request(stream::iter(messages.clone())))
            .await
    });
    let mut reports = match opening.await {
        Ok(answer) => answer.value,
        Err(failure) => return failure.is_open().then(|| unknown(failure)),
    };
    while let Ok(Ok(Some(report))) = timeout(agent.patience(), reports.message()).await {
        if let Some(response) = report.result {
            response.notices.iter().for_each(|notice| note(notice));
            return Report::from_response(&response, documents);
        }
        match report.written {
            0 => progress(Phase::Validating, report.validated as usize),
            written => progress(Phase::Sending, written as usize),
        }
    }
    let lost = Failure::new(
        Exit::Unavailable,
        format!("cannot {what}: the agent did not report the result"),
    );
    Some(unknown(lost.next(client.unknown_outcome_advice()).open(true)))
}

fn request_messages(
    request_id: String,
    documents: &[Manifest],
    options: Options<'_>,
) -> Option<Vec<pb::ApplyManifestBatchesRequest>> {
    let mut batches = split_into_batches(documents)?.into_iter();
    let request = pb::ApplyManifestsRequest {
        request_id,
        declarations: batches.next()?,
        dry_run: options.dry_run,
        strict: options.strict,
        if_revision: options.if_revision,
        owner: options.prune.unwrap_or_default().to_owned(),
        prune: options.prune.is_some(),
        prune_any: options.prune_any,
        ..Default::default()
    };
    let mut messages = vec![pb::ApplyManifestBatchesRequest {
        request: Some(request),
        further_batches: u32::try_from(batches.len()).ok()?,
        report_progress: true,
        declarations: Vec::new(),
    }];
    for declarations in batches {
        messages.push(pb::ApplyManifestBatchesRequest { declarations, ..Default::default() });
    }
    Some(messages)
}

/// Splits documents by the limits of a request; `None` if one call cannot take them.
fn split_into_batches(documents: &[Manifest]) -> Option<Vec<Vec<pb::Declaration>>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for document in documents {
        if matches!(document, Manifest::Zone(zone) if zone.records.len() >= LARGE_ZONE) {
            return None;
        }
        let declaration = encode_document(document);
        let size = declaration.encoded_len() + FRAMING_BYTES;
        if bytes + size > MAX_MESSAGE || batch.len() == MAX_REQUEST_DOCUMENTS {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
        if size > MAX_MESSAGE || batches.len() == MAX_BATCHES {
            return None;
        }
        bytes += size;
        batch.push(declaration);
    }
    batches.push(batch);
    Some(batches)
}

fn encode_document(document: &Manifest) -> pb::Declaration {
    let declaration = match document {
        Manifest::Zone(zone) => Declaration::Zone(zone.to_proto()),
        Manifest::Service(service) => Declaration::Service(service.to_proto()),
        Manifest::Resource(resource) => Declaration::Resource(resource.to_proto()),
    };
    pb::Declaration { declaration: Some(declaration) }
}

#[cfg(test)]
mod tests {
    use holdfast_manifest::sample::{SERVICE, service};

    use super::*;

    #[test]
    fn the_first_message_announces_the_batches_that_follow() {
        let documents = vec![Manifest::Service(service(SERVICE)); 2 * MAX_REQUEST_DOCUMENTS + 1];
        let messages =
            request_messages(String::new(), &documents, Options::default()).expect("they fit");
        assert_eq!(messages[0].further_batches, 2);
        let sizes: Vec<_> = messages[1..].iter().map(|it| it.declarations.len()).collect();
        assert_eq!(sizes, [MAX_REQUEST_DOCUMENTS, 1]);
    }
}

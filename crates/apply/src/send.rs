//! Sends documents: each as a request of its own, and a large zone in parts.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_client::stubs::{registry, resources};
use holdfast_manifest::Manifest;
use holdfast_manifest::key_names::manifest_field_path;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_state::log::command::RefusalCause;
use holdfast_types::spec::{Service, Zone};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use prost::Message as _;
use tonic::{Request, Response, Status};

use crate::batch::{self, Sent};
use crate::lints::{self, Floor, matchers_of};
use crate::order::rank;
use crate::validation::{Session, interrupts_session};
use crate::{Applied, Condition, DocumentIndex, client_for, exported, region_with, warnings};

/// The most bytes of a message; members take 1 MiB.
pub(crate) const MAX_MESSAGE: usize = 900 * 1024;
/// The least time for a zone that is larger than that.
const LARGE_ZONE_TIME: Duration = Duration::from_secs(60);
/// The number of refusals at which a validation stops.
pub(crate) const MAX_ERRORS: usize = 100;
/// The pause after the client has exceeded its request rate.
const RATE_PAUSE: Duration = Duration::from_millis(100);

/// The `ApplyService` handler of the agent that runs a batch, which saves the cost of gRPC.
pub trait LocalRegistry: std::fmt::Debug {
    /// Admits one call, and attaches its caller. Returns `false` if it must be sent as a request.
    fn admit(&self, request: &mut Request<pb::ApplyServiceRequest>) -> bool;

    /// Handles a call that was just admitted.
    fn apply_service(
        &self,
        request: Request<pb::ApplyServiceRequest>,
    ) -> LocalBoxFuture<'_, Result<Response<pb::ApplyServiceResponse>, Status>>;
}

/// One pass over the documents.
#[derive(Clone, Copy)]
pub(crate) struct SendOptions<'a> {
    pub(crate) condition: Condition,
    /// Set if the pass is a validation, which continues after a refusal.
    pub(crate) session: Option<Session>,
    pub(crate) registry: Option<&'a dyn LocalRegistry>,
    /// Receives the number of accepted documents.
    pub(crate) progress: &'a dyn Fn(usize),
}

/// Sends documents kind by kind.
pub(crate) async fn all(
    client: &Client,
    documents: &[Manifest],
    pass: SendOptions<'_>,
) -> Vec<Sent<Applied>> {
    let mut skipped_windows: Vec<String> = Vec::new();
    let mut sent: Vec<Sent<Applied>> = Vec::with_capacity(documents.len());
    let index = DocumentIndex::new(documents);
    let accepted = Cell::new(0);
    let refused = Cell::new(0);
    let stops = |failure: &Failure| match pass.session {
        Some(_) => refused.get() >= MAX_ERRORS || interrupts_session(failure),
        None => !failure.awaits_approval(),
    };
    for kind in documents.chunk_by(|one, next| rank(one) == rank(next)) {
        let send = async |document: &Manifest, part| {
            let (adapted, warning) = exported::without_windows(document, &skipped_windows).unzip();
            let document = adapted.as_ref().unwrap_or(document);
            let outcome =
                Box::pin(send_to_owning_group(client, document, &index, part, pass)).await;
            // A name in use counts only at the second attempt, whose number is beyond the documents.
            let is_final =
                |it: &Failure| it.reason() != Some(batch::NAME_IN_USE) || part >= documents.len();
            let mut applied =
                outcome.inspect_err(|it| refused.set(refused.get() + usize::from(is_final(it))))?;
            applied.warnings.extend(warning);
            accepted.set(accepted.get() + 1);
            (pass.progress)(accepted.get());
            Ok::<_, Failure>(applied)
        };
        let of_kind = batch::send(kind, sent.len(), documents.len(), &stops, send).await;
        let skipped = of_kind.iter().flatten().flatten().filter(|it| it.is_skipped());
        let windows = skipped.filter(|it| it.kind == ResourceKind::Maintenance.noun());
        skipped_windows.extend(windows.map(|it| it.name.clone()));
        sent.extend(of_kind);
        let mut failures = sent.iter().flatten().filter_map(|it| it.as_ref().err());
        if failures.any(|failure| failure.awaits_approval() || stops(failure)) {
            break;
        }
    }
    sent.resize_with(documents.len(), || None);
    sent
}

/// Sends a document to the group that owns it.
async fn send_to_owning_group(
    client: &Client,
    document: &Manifest,
    index: &DocumentIndex<'_>,
    part: usize,
    pass: SendOptions<'_>,
) -> Result<Applied, Failure> {
    let SendOptions { condition, mut session, .. } = pass;
    if matches!(document, Manifest::Resource(_))
        && let Some(kept) = Box::pin(keep_regional(client, document, part, condition)).await?
    {
        return Ok(kept);
    }
    // Each has the whole time for itself.
    let client = index.client_for(client, document);
    loop {
        let failure = match send_document(&client, document, part, condition, pass.registry).await {
            Ok(applied) => return Ok(applied),
            Err(failure) => failure,
        };
        if failure.reason() == Some("RATE_LIMITED") && client.remaining() > RATE_PAUSE {
            tokio::time::sleep(RATE_PAUSE).await;
            continue;
        }
        if !interrupts_session(&failure)
            && let Some(session) = session.take()
            && Box::pin(session.copy_global_dependencies(&client, document, index.all)).await
        {
            continue;
        }
        if pass.session.is_some() {
            return Err(failure);
        }
        return in_new_zone(failure, document, index.all, condition);
    }
}

/// Outside a session, a dry run stores no zone, so the cluster refuses a service whose zone is in the same run.
fn in_new_zone(
    failure: Failure,
    document: &Manifest,
    run: &[Manifest],
    (_, validate_only): Condition,
) -> Result<Applied, Failure> {
    let Manifest::Service(service) = document else { return Err(failure) };
    let holds_it = |one: &Manifest| matches!(one, Manifest::Zone(zone) if service.dns.name.is_within(&zone.name));
    if !validate_only || failure.reason() != Some("OUTSIDE_ZONES") || !run.iter().any(holds_it) {
        return Err(failure);
    }
    let name = service.id.to_string();
    let warning =
        format!("service {name}: the cluster can validate it fully only after its zone is applied");
    let warnings = vec![warning];
    let answers = Some(service.dns.name.to_string());
    Ok(Applied { kind: "service", name, changed: true, warnings, answers, ..Applied::default() })
}

/// Sends a document to the region group that has it unchanged as its own; `None` if none has.
async fn keep_regional(
    client: &Client,
    document: &Manifest,
    part: usize,
    condition: Condition,
) -> Result<Option<Applied>, Failure> {
    let Some(region) = region_with(client, document).await else { return Ok(None) };
    // It may be the copy of a deleted global one. A region drops that before it judges a dry run.
    match one(&region, document, part, (None, true)).await {
        Ok(tried) if !tried.changed => {}
        Err(failure) if !failure.is_denied() => return Err(failure),
        _ => return Ok(None),
    }
    let mut kept = one(&region, document, part, condition).await?;
    let warning = format!(
        "{} {} stays in group {}; to extend it to all groups, apply it with --in global",
        kept.kind,
        kept.name,
        region.group().unwrap_or_default()
    );
    kept.warnings.push(warning);
    Ok(Some(kept))
}

/// Warns of records without a target in the zones that changed, once the services of the run are there too.
pub(crate) async fn judge_targets(
    client: &Client,
    documents: &[Manifest],
    applied: &mut [Applied],
) {
    let services = lints::names_of_services(documents);
    let mut left = lints::MAX_NAME_LOOKUPS;
    for (document, applied) in documents.iter().zip(applied) {
        if let Manifest::Zone(zone) = document
            && applied.changed
        {
            let owner = client_for(client, document, &[]);
            let told = lints::without_target(&owner, zone, &services, &mut left).await;
            applied.warnings.extend(told);
        }
    }
}

/// Sends one document, as this part of the command.
pub(crate) async fn one(
    client: &Client,
    document: &Manifest,
    part: usize,
    condition: Condition,
) -> Result<Applied, Failure> {
    send_document(client, document, part, condition, None).await
}

async fn send_document(
    client: &Client,
    document: &Manifest,
    part: usize,
    condition: Condition,
    local: Option<&dyn LocalRegistry>,
) -> Result<Applied, Failure> {
    match document {
        Manifest::Zone(one) => Box::pin(zone_alone(client, one, part, condition)).await,
        Manifest::Service(one) => service(client, one, part, condition, local).await,
        Manifest::Resource(one) => Box::pin(resource(client, one, part, condition)).await,
    }
}

async fn resource(
    client: &Client,
    resource: &Resource,
    part: usize,
    (if_revision, validate_only): Condition,
) -> Result<Applied, Failure> {
    let mut resource = resource.clone();
    // Boxed, because few documents need it and many are under way at once.
    let adapted = Box::pin(exported::adapt(client, &mut resource)).await;
    let message = pb::ApplyResourceRequest {
        request_id: client.request_id_of_part(part),
        resource: Some(resource.to_proto()),
        if_revision,
        validate_only,
        ..Default::default()
    };
    let kind = resource.spec.kind().noun();
    let name = resource.name.to_string();
    let what = format!("apply {kind} {name}");
    let answer = client.settle(what, async |channel| {
        let request = client.request(message.clone());
        resources(channel).apply_resource(request).await.map(warnings::pair_with_warnings)
    });
    let (pb::ApplyResourceResponse { index, revision, changed }, provider_warnings) =
        match answer.await {
            Ok(answer) => answer.value,
            Err(refusal) if refusal.refusal_cause() == Some(RefusalCause::UnknownService) => {
                return Err(match client.sole_group() {
                    Some(group) => refusal.also(format!(
                        "it can refer to only services of group {group}, so define one {kind} for \
                     each group"
                    )),
                    None => refusal,
                });
            }
            Err(refusal) => return Box::pin(exported::skip(client, &resource, refusal)).await,
        };
    let mut warnings = if changed { lints::matcher_value_warnings(&resource) } else { Vec::new() };
    warnings.extend(adapted);
    warnings.extend(provider_warnings);
    warnings.extend(warnings::drift_warning(client, index));
    if changed
        && resource.spec.kind() == ResourceKind::StatusPage
        && !matchers_of(&resource.spec).is_empty()
        && let Some(group) = client.sole_group()
    {
        warnings.push(format!("{kind} {name}: its matchers select only services of group {group}"));
    }
    let group = client.told().group.get().cloned();
    let provider_zone = match resource.spec {
        ResourceSpec::DnsProvider(provider) => Some(provider.zone),
        _ => None,
    };
    Ok(Applied {
        kind,
        name,
        changed,
        revision,
        index,
        group,
        warnings,
        provider_zone,
        ..Applied::default()
    })
}

/// Sends one zone, as this part of the command, and warns of its records without a target.
pub async fn zone(
    client: &Client,
    zone: &Zone,
    part: usize,
    condition: Condition,
) -> Result<Applied, Failure> {
    let mut applied = zone_alone(client, zone, part, condition).await?;
    if applied.changed {
        let services = BTreeSet::new();
        let mut left = lints::MAX_NAME_LOOKUPS;
        let told = lints::without_target(client, zone, &services, &mut left).await;
        applied.warnings.extend(told);
    }
    Ok(applied)
}

async fn zone_alone(
    client: &Client,
    zone: &Zone,
    part: usize,
    (if_revision, validate_only): Condition,
) -> Result<Applied, Failure> {
    let message = pb::ApplyZoneRequest {
        request_id: client.request_id_of_part(part),
        zone: Some(zone.to_proto()),
        if_revision,
        validate_only,
    };
    let what = format!("apply zone {}", zone.name);
    let answer = if message.encoded_len() <= MAX_MESSAGE {
        client
            .settle(what, async |channel| {
                registry(channel).apply_zone(client.request(message.clone())).await
            })
            .await?
    } else {
        let mut client = client.apart();
        client.allow(LARGE_ZONE_TIME);
        let parts = Arc::new(in_parts(message));
        client
            .settle(what, async |channel| {
                // Each part is copied when it leaves, while the agent reads those before it.
                let parts = Arc::clone(&parts);
                let copies = (0..parts.len()).map(move |place| parts[place].clone());
                let copies = futures_util::stream::iter(copies);
                registry(channel).apply_large_zone(client.request(copies)).await
            })
            .await?
    };
    let answer = answer.value;
    Ok(Applied {
        kind: "zone",
        name: zone.name.to_string(),
        changed: answer.changed,
        revision: answer.revision,
        index: answer.index,
        group: client.told().group.get().cloned(),
        warnings: answer
            .missing_keys
            .iter()
            .map(|one| warnings::missing_key(client, zone, one))
            .chain(lints::removed_records_warning(zone, answer.records_before as usize))
            .chain(warnings::removed_name_servers_warning(zone, &answer.removed_name_servers))
            .chain(lints::zone_warnings(zone))
            .chain(warnings::drift_warning(client, answer.index))
            .collect(),
        dead: answer.dead_aliases,
        ..Applied::default()
    })
}

/// A request whose records go in messages of their own.
fn in_parts(mut request: pb::ApplyZoneRequest) -> Vec<pb::ApplyLargeZoneRequest> {
    let zone = request.zone.get_or_insert_default();
    let records = std::mem::take(&mut zone.records);
    let mut parts = vec![pb::ApplyLargeZoneRequest { request: Some(request), records: vec![] }];
    let mut bytes = MAX_MESSAGE;
    for record in records {
        // Each is told with its tag and length.
        let more = record.encoded_len() + 8;
        if bytes + more > MAX_MESSAGE {
            parts.push(pb::ApplyLargeZoneRequest::default());
            bytes = 0;
        }
        bytes += more;
        parts.last_mut().expect("there is one").records.push(record);
    }
    parts
}

async fn service(
    client: &Client,
    service: &Service,
    part: usize,
    (if_revision, validate_only): Condition,
    local: Option<&dyn LocalRegistry>,
) -> Result<Applied, Failure> {
    let request_id = client.request_id_of_part(part);
    let what = format!("apply service {}", service.id);
    let answer = client.settle(what, async |channel| {
        let mut request = client.request(pb::ApplyServiceRequest {
            request_id: request_id.clone(),
            service: Some(service.to_proto()),
            if_revision,
            validate_only,
        });
        let fits = request.get_ref().encoded_len() <= MAX_MESSAGE;
        match local {
            Some(local) if fits && local.admit(&mut request) => local.apply_service(request).await,
            _ => registry(channel).apply_service(request).await,
        }
    });
    let with_manifest_key =
        |failure: Failure| failure.rename_field(|field| manifest_field_path(service, field));
    let response = answer.await.map_err(with_manifest_key)?.value;
    Ok(applied_service_result(client, service, response))
}

fn applied_service_result(
    client: &Client,
    service: &Service,
    answer: pb::ApplyServiceResponse,
) -> Applied {
    let floor = Floor::Set(Duration::from_millis(answer.ttl_floor_ms));
    let mut warnings = lints::of_service(service, floor, crate::now());
    warnings.extend(lints::gone(&service.id, &answer.endpoints_gone));
    warnings.extend(lints::plaintext_secrets_warning(&service.id, &answer.secrets_in_clear));
    warnings.extend(lints::missed_rto_warning(&service.id, &answer.recovery_shortfall));
    warnings.extend(warnings::drift_warning(client, answer.index));
    warnings.extend(answer.provider_warnings);
    if !answer.loops_through.is_empty() {
        warnings.push(format!(
            "service {}: its endpoints lead back to it through service {}, so DNS loops when both fail over; \
             use the other service's endpoints instead of its name",
            service.id, answer.loops_through
        ));
    }
    if !answer.blind_after.is_empty() {
        let losses = answer.blind_after.join(", or of ");
        let key = if service.quorum.observers.is_some() { "observers" } else { "regions" };
        warnings.push(format!(
            "{}: automatic failover would stop after the loss of {losses}, because of quorum.{key}",
            service.id
        ));
    }
    Applied {
        kind: "service",
        name: service.id.to_string(),
        changed: answer.changed,
        revision: answer.revision,
        index: answer.index,
        group: client.told().group.get().cloned(),
        warnings,
        answers: (!service.dns.external).then(|| service.dns.name.to_string()),
        uncovered_name: answer.lacks_provider.then(|| service.dns.name.clone()),
        ..Applied::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_zone_goes_in_messages_that_members_take() {
        let record = |number: u32| pb::Record {
            name: format!("h{number}.example.test"),
            ..Default::default()
        };
        let records: Vec<pb::Record> = (0..100_000).map(record).collect();
        let zone = Some(pb::Zone { records: records.clone(), ..Default::default() });
        let parts =
            in_parts(pb::ApplyZoneRequest { zone, if_revision: Some(3), ..Default::default() });
        assert!(parts.iter().all(|part| part.encoded_len() < 1 << 20), "{}", parts.len());
        assert_eq!(parts[0].request.as_ref().and_then(|first| first.if_revision), Some(3));
        let sent: Vec<pb::Record> = parts.into_iter().flat_map(|part| part.records).collect();
        assert_eq!(sent, records);
    }
}

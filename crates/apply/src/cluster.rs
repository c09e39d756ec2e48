//! Reads from the cluster. A change depends on them, so none falls back to stale data.

use holdfast_client::exit::Exit;
use holdfast_client::failure::Failure;
pub use holdfast_client::reads::decode;
pub(crate) use holdfast_client::reads::resource;
use holdfast_client::{Client, rpc};
use holdfast_manifest::Manifest;
use holdfast_ops::resource::{ResourceKey, ResourceKind, Verb};
use holdfast_types::spec::Service;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

const PAGE_SIZE: u32 = 200;

/// The manifest of a stored service, which lacks the endpoints that are registered under leases.
pub fn service_manifest(entry: pb::ServiceEntry) -> Result<Manifest, Failure> {
    let mut service: Service = decode("service", entry.spec)?;
    let statuses = entry.status.into_iter().flat_map(|status| status.endpoints);
    let leased: Vec<_> = statuses.filter_map(|one| one.lease.and(Some(one.endpoint))).collect();
    for pool in &mut service.pools {
        pool.endpoints.retain(|one| leased.iter().all(|name| name != one.name.as_str()));
    }
    Ok(Manifest::Service(service))
}

/// What is stored, or nothing where there is nothing yet.
pub fn existing<T>(stored: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match stored {
        Ok(stored) => Ok(Some(stored)),
        Err(failure) if failure.is_about_absence() => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// The line that names a group without an answer.
pub fn unanswered(name: &str, failure: &Failure) -> String {
    match failure.exit() {
        Exit::Unavailable => format!(
            "group {name} is not responding ({}); query one of its agents: --endpoint HOST:PORT \
             --in {name}",
            failure.message()
        ),
        _ => format!("group {name}: {}", failure.message()),
    }
}

pub(crate) async fn get_resource(
    client: &Client,
    key: &ResourceKey,
) -> Result<pb::ResourceEntry, Failure> {
    let message = pb::GetResourceRequest { key: Some(key.to_proto()), ..Default::default() };
    let response =
        rpc!(client.call(format!("show {key}")), resources.get_resource(message)).await?;
    Ok(response.entry.unwrap_or_default())
}

/// Returns the stored version of a document.
pub(crate) async fn manifest(client: &Client, document: &Manifest) -> Result<Manifest, Failure> {
    let (kind, name) = crate::name_of(document);
    let what = format!("show {kind} {name}");
    match document {
        Manifest::Service(_) => {
            let message = pb::GetServiceRequest { service: name, ..Default::default() };
            let response = rpc!(client.call(what), registry.get_service(message)).await?;
            service_manifest(response.service.unwrap_or_default())
        }
        Manifest::Zone(_) => {
            let message = pb::GetZoneRequest { zone: name, ..Default::default() };
            let response = rpc!(client.call(what), registry.get_zone(message)).await?;
            decode("zone", response.zone).map(Manifest::Zone)
        }
        Manifest::Resource(one) => {
            resource(&get_resource(client, &one.key()).await?).map(Manifest::Resource)
        }
    }
}

pub(crate) async fn list_resources(
    client: &Client,
    kind: Option<ResourceKind>,
) -> Result<Vec<pb::ResourceEntry>, Failure> {
    let kind = kind.map(|kind| kind.to_string()).unwrap_or_default();
    let mut message = pb::ListResourcesRequest { kind, page_size: PAGE_SIZE, ..Default::default() };
    let mut entries = Vec::new();
    loop {
        let client = client.apart();
        let page = rpc!(client.call("list resources"), resources.list_resources(message)).await?;
        entries.extend(page.entries);
        if page.next_page_token.is_empty() || page.next_page_token == message.page_token {
            return Ok(entries);
        }
        message.page_token = page.next_page_token;
    }
}

pub(crate) async fn for_each_service(
    client: &Client,
    mut visit: impl FnMut(Service),
) -> Result<(), Failure> {
    let mut message = pb::ListServicesRequest { page_size: PAGE_SIZE, ..Default::default() };
    loop {
        let client = client.apart();
        let page = rpc!(client.call("list services"), registry.list_services(message)).await?;
        for entry in page.services {
            visit(decode("service", entry.spec)?);
        }
        if page.next_page_token.is_empty() || page.next_page_token == message.page_token {
            return Ok(());
        }
        message.page_token = page.next_page_token;
    }
}

pub(crate) async fn query_permission(
    client: &Client,
    verb: Verb,
    on: String,
) -> Result<pb::CheckAccessResponse, Failure> {
    let message = pb::CheckAccessRequest { verb: verb.to_string(), on, ..Default::default() };
    rpc!(client.call("check permissions"), resources.check_access(message)).await
}

pub(crate) async fn preview(
    client: &Client,
    name: &str,
) -> Result<pb::PreviewAnswerResponse, Failure> {
    let message = pb::PreviewAnswerRequest {
        name: name.to_owned(),
        r#type: "A".to_owned(),
        ..Default::default()
    };
    rpc!(client.call(format!("answer {name} A")), dns.preview_answer(message)).await
}

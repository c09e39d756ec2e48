//! Reads that the CLI and the diagnostics share. Lists follow their page tokens to the end.

use std::collections::BTreeSet;

use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_state::regions::inherited_config::Descent;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::ServiceId;
use holdfast_wire::Convert;
use holdfast_wire::pb::v1 as pb;

use crate::exit::Exit;
use crate::failure::Failure;
use crate::stale_reads::read_without_stale_warning;
use crate::stubs::plans;
use crate::{AsOf, Client, note, rpc};

const PAGE_SIZE: u32 = 200;
const AUDIT_PAGE_SIZE: u32 = 500;
const ANSWER_PAGE_SIZE: u32 = 1000;

/// Decodes a part of a response. Errors: this version does not understand it.
pub fn decode<T: Convert>(what: &str, message: Option<T::Proto>) -> Result<T, Failure> {
    let next = "compare the versions: holdfast version, holdfast cluster status";
    let message = message
        .ok_or_else(|| Failure::error(format!("the response contains no {what}")).next(next))?;
    T::from_proto(message).map_err(|error| {
        Failure::error(format!("cannot read the {what} in the response: {error}")).next(next)
    })
}

/// All services, page by page.
pub async fn list_services(
    client: &mut Client,
    namespace: &str,
    stale: bool,
) -> Result<pb::ListServicesResponse, Failure> {
    let mut all = pb::ListServicesResponse::default();
    loop {
        client.renew();
        let asking = &*client;
        let message = pb::ListServicesRequest {
            namespace: namespace.to_owned(),
            page_size: PAGE_SIZE,
            page_token: all.next_page_token.clone(),
            ..Default::default()
        };
        let page =
            rpc!(read(asking, "list services", stale), registry.list_services(message)).await?;
        all.services.extend(page.services);
        all.index = page.index;
        if page.next_page_token.is_empty() || page.next_page_token == all.next_page_token {
            all.next_page_token.clear();
            return Ok(all);
        }
        all.next_page_token = page.next_page_token;
    }
}

/// One service.
pub async fn get_service(
    client: &Client,
    service: &ServiceId,
    stale: bool,
) -> Result<pb::GetServiceResponse, Failure> {
    let message = pb::GetServiceRequest { service: service.to_string(), ..Default::default() };
    rpc!(read(client, format!("show service {service}"), stale), registry.get_service(message))
        .await
}

/// All declarations of a kind, or of all plain kinds.
pub async fn list_resources(
    client: &mut Client,
    kind: Option<ResourceKind>,
    stale: bool,
) -> Result<Vec<pb::ResourceEntry>, Failure> {
    let mut entries = Vec::new();
    let mut page_token = String::new();
    loop {
        client.renew();
        let asking = &*client;
        let message = pb::ListResourcesRequest {
            kind: kind.map(|kind| kind.to_string()).unwrap_or_default(),
            page_size: PAGE_SIZE,
            page_token: page_token.clone(),
            ..Default::default()
        };
        let page =
            rpc!(read(asking, "list resources", stale), resources.list_resources(message)).await?;
        entries.extend(page.entries);
        if page.next_page_token.is_empty() || page.next_page_token == page_token {
            return Ok(entries);
        }
        page_token = page.next_page_token;
    }
}

/// The declaration that an entry holds.
pub fn resource(entry: &pb::ResourceEntry) -> Result<Resource, Failure> {
    decode("resource", entry.resource.clone())
}

/// All declarations of a kind, each with its revision.
///
/// In a list of all groups, a region leaves out what it has inherited.
pub async fn list_resources_without_inherited(
    client: &mut Client,
    kind: ResourceKind,
    stale: bool,
) -> Result<Vec<(Resource, u64)>, Failure> {
    let entries = list_resources(client, Some(kind), stale).await?;
    let all = entries.iter().map(|entry| Ok((resource(entry)?, entry.revision)));
    let mut all = all.collect::<Result<Vec<_>, Failure>>()?;
    if client.is_beside_global() && Descent::of(kind) == Descent::Shared && !all.is_empty() {
        let mut global = client.in_group(GLOBAL_NAME).with_as_of(AsOf::default());
        // If the global group does not answer, the copies are all that can be shown.
        let inherited = list_resources(&mut global, Some(kind), stale).await.unwrap_or_default();
        let inherited: BTreeSet<_> =
            inherited.iter().flat_map(resource).map(|one| one.name).collect();
        all.retain(|(one, _)| !inherited.contains(&one.name));
    }
    Ok(all)
}

/// All zones.
pub async fn list_zones(client: &Client, stale: bool) -> Result<pb::ListZonesResponse, Failure> {
    let message = pb::ListZonesRequest::default();
    rpc!(read(client, "list zones", stale), registry.list_zones(message)).await
}

/// One zone.
pub async fn get_zone(
    client: &Client,
    zone: &str,
    stale: bool,
) -> Result<pb::GetZoneResponse, Failure> {
    let message = pb::GetZoneRequest { zone: zone.to_owned(), ..Default::default() };
    rpc!(read(client, format!("show zone {zone}"), stale), registry.get_zone(message)).await
}

/// Every name with data, page by page.
pub async fn dump_answers(
    client: &mut Client,
    zone: &str,
) -> Result<pb::DumpAnswersResponse, Failure> {
    let mut all = pb::DumpAnswersResponse::default();
    loop {
        client.renew();
        let message = pb::DumpAnswersRequest {
            zone: zone.to_owned(),
            page_size: ANSWER_PAGE_SIZE,
            page_token: all.next_page_token.clone(),
        };
        let asking = &*client;
        let page = rpc!(asking.call("dump the DNS answers"), dns.dump_answers(message)).await?;
        let stuck = page.next_page_token == all.next_page_token;
        all.names.extend(page.names);
        all.index = page.index;
        all.at_ms = page.at_ms;
        if page.next_page_token.is_empty() || stuck {
            all.next_page_token.clear();
            return Ok(all);
        }
        all.next_page_token = page.next_page_token;
    }
}

/// Returns the DNS answer that an agent would give.
pub async fn preview_answer(
    client: &Client,
    message: pb::PreviewAnswerRequest,
) -> Result<pb::PreviewAnswerResponse, Failure> {
    let what = format!("answer {} {}", message.name, message.r#type);
    rpc!(client.call(what), dns.preview_answer(message)).await
}

/// Up to `limit` records that fit.
pub async fn list_records(
    client: &mut Client,
    filter: pb::AuditFilter,
    newest_first: bool,
    limit: u32,
) -> Result<pb::ListRecordsResponse, Failure> {
    let mut records = Vec::new();
    let collect = |page: Vec<pb::AuditRecord>| {
        records.extend(page);
        Ok(())
    };
    let summary = visit_record_pages(client, filter, newest_first, limit, collect).await?;
    Ok(pb::ListRecordsResponse { records, ..summary })
}

/// As [`list_records`], but passes the records of each page to `visit` instead of returning them.
pub async fn visit_record_pages(
    client: &mut Client,
    filter: pb::AuditFilter,
    newest_first: bool,
    limit: u32,
    mut visit: impl FnMut(Vec<pb::AuditRecord>) -> Result<(), Failure>,
) -> Result<pb::ListRecordsResponse, Failure> {
    let mut remaining = limit;
    let mut all = pb::ListRecordsResponse::default();
    loop {
        client.renew();
        let message = pb::ListRecordsRequest {
            filter: Some(filter.clone()),
            newest_first,
            page_size: AUDIT_PAGE_SIZE.min(remaining),
            page_token: all.next_page_token.clone(),
        };
        let asking = &*client;
        let page = rpc!(asking.call("search the audit chain"), audit.list_records(message)).await?;
        let stuck = page.next_page_token == all.next_page_token;
        let mut records = page.records;
        records.truncate(remaining as usize);
        remaining -= u32::try_from(records.len()).unwrap_or(remaining);
        visit(records)?;
        all.pruned.extend(page.pruned);
        all.next_page_token = page.next_page_token;
        all.head = page.head;
        if all.next_page_token.is_empty() || stuck || remaining == 0 {
            break;
        }
    }
    if let Some(missing) = holdfast_present::events::retention::left_out(&all.pruned) {
        note(&format!("warning: {missing}"));
    }
    Ok(all)
}

/// Verifies the chain of a member. Errors: it is not reached, or it knows no replicated head to compare the end with.
pub async fn verify_audit_log(
    client: &Client,
    first: Option<u64>,
    last: Option<u64>,
) -> Result<pb::VerifyLogResponse, Failure> {
    let message = pb::VerifyLogRequest { first_sequence: first, last_sequence: last };
    let answer = rpc!(client.call("verify the audit chain"), audit.verify_log(message)).await?;
    // An agent of an earlier release compares with nothing where it has nothing of the group's state.
    if answer.replicated_head.as_ref().is_some_and(|head| head.length == 0) {
        let message = format!(
            "{} does not have the cluster's latest audit hash to verify against",
            client.last_asked()
        );
        return Err(Failure::new(Exit::Unavailable, message).next("try another agent"));
    }
    Ok(answer)
}

/// Reads the open incidents, and with `closed` also the others.
pub async fn list_incidents(
    client: &Client,
    closed: bool,
    stale: bool,
) -> Result<pb::ListIncidentsResponse, Failure> {
    let message = pb::ListIncidentsRequest { closed, ..Default::default() };
    rpc!(read(client, "list incidents", stale), incidents.list_incidents(message)).await
}

/// Asks one agent what it holds.
pub async fn get_offline_overrides(
    client: &Client,
) -> Result<pb::GetOfflineStateResponse, Failure> {
    let message = pb::GetOfflineStateRequest {};
    rpc!(client.call("list offline overrides"), offline.get_offline_state(message)).await
}

/// Returns the last checks of all plans; none from an agent of a release without plans.
pub async fn list_plan_checks(client: &Client, stale: bool) -> Result<Vec<pb::PlanCheck>, Failure> {
    let answer =
        read_without_stale_warning(client, "check plans", stale, async |channel, consistency| {
            let message = pb::CheckPlansRequest { plan: String::new(), consistency, group: 0 };
            match plans(channel).check_plans(client.request(message)).await {
                Err(status) if status.code() == tonic::Code::Unimplemented => {
                    Ok(tonic::Response::new(pb::CheckPlansResponse::default()))
                }
                answer => answer,
            }
        });
    Ok(answer.await?.0.checks)
}

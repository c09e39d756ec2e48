//! The waivers of freezes and deploy gates, and the authors of the waivers of services.

use std::collections::BTreeMap;

use holdfast_client::failure::Failure;
use holdfast_client::{reads, rpc};
use holdfast_ops::resource::{Resource, ResourceKey, ResourceSpec};
use holdfast_types::spec::Service;
use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;

use super::backlog::WaiverState;
use super::waivers::{self, Waiver};
use crate::Facts;

/// A waiver of a freeze, or of an SLO's deploy gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyException {
    pub resource: ResourceKey,
    /// The service of the SLO.
    pub service: Option<ServiceId>,
    pub state: WaiverState,
    pub until: Timestamp,
    pub approved_by: String,
    /// Empty for a freeze, whose waivers have none.
    pub reason: String,
}

/// Returns the waivers that a resource declares.
pub(super) fn declared_exceptions(resource: &Resource, now: Timestamp) -> Vec<PolicyException> {
    let exception = |until: Timestamp, approved_by: &str| PolicyException {
        resource: resource.key(),
        service: None,
        state: if now < until { WaiverState::Active } else { WaiverState::Expired },
        until,
        approved_by: approved_by.to_owned(),
        reason: String::new(),
    };
    match &resource.spec {
        ResourceSpec::Freeze(freeze) => freeze
            .waivers
            .iter()
            .map(|waiver| exception(waiver.until.0, &waiver.approved_by))
            .collect(),
        ResourceSpec::Slo(slo) => {
            let all = slo.waivers.iter().map(|waiver| PolicyException {
                service: Some(slo.service.clone()),
                reason: waiver.reason.clone(),
                ..exception(waiver.until.0, &waiver.approved_by)
            });
            all.collect()
        }
        _ => Vec::new(),
    }
}

/// Who applied each waiver, by service and kind of finding.
pub(super) type WaiverAuthors = BTreeMap<(ServiceId, String), String>;

/// Finds the authors of the services' waivers, as far as the stored revisions show them.
pub(super) async fn read_waiver_authors(
    facts: &Facts,
    services: &[(Service, String)],
) -> Result<WaiverAuthors, Failure> {
    let mut authors = WaiverAuthors::new();
    for (service, _) in services {
        if waivers::declared_waivers(service).next().is_none() {
            continue;
        }
        let revisions = read_revisions(facts, &service.id).await?;
        for (kind, waiver) in waivers::declared_waivers(service) {
            if let Some(name) = waiver.and_then(|waiver| waiver_author(&revisions, kind, waiver)) {
                authors.insert((service.id.clone(), kind.to_owned()), name);
            }
        }
    }
    Ok(authors)
}

/// Returns the revisions of a service, the oldest first.
async fn read_revisions(facts: &Facts, id: &ServiceId) -> Result<Vec<pb::Revision>, Failure> {
    const READ_HISTORY_ACTION: &str = "read the history";
    let client = facts.client();
    let message = pb::ListRevisionsRequest {
        kind: "service".to_owned(),
        name: id.to_string(),
        consistency: pb::Consistency::Stale as i32,
        ..Default::default()
    };
    let mut stream =
        rpc!(client.call(READ_HISTORY_ACTION), resources.list_revisions(message)).await?;
    let mut all: Vec<pb::Revision> = Vec::new();
    while let Some(response) =
        stream.message().await.map_err(|status| Failure::refused(READ_HISTORY_ACTION, &status))?
    {
        all.extend(response.revision);
    }
    all.sort_by_key(|revision| revision.revision);
    Ok(all)
}

/// Returns the actor of the revision that introduced a waiver; `None` if it is no longer stored.
fn waiver_author(revisions: &[pb::Revision], kind: &str, waiver: Waiver<'_>) -> Option<String> {
    let mut author = None;
    for revision in revisions.iter().rev() {
        let pb::declaration::Declaration::Service(spec) = revision.declared.clone()?.declaration?
        else {
            return None;
        };
        let service: Service = reads::decode("service", Some(spec)).ok()?;
        if Waiver::find(&service, kind) != Some(waiver) {
            return author;
        }
        author = revision.actor.as_ref().map(|actor| actor.name.clone());
        if revision.created {
            return author;
        }
    }
    None
}

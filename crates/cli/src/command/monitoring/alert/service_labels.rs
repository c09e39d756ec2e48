//! Adds a service's own labels to those that a user gives for an imagined alert about it.

use holdfast_ops::alert::{Labels, labels_of_service};
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::command::failover::status::details;
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::output::note;
use crate::session::Session;

type Given = [(String, String)];

/// Completes the labels from the cluster, and warns if the service's own cannot be read.
pub(super) async fn from_cluster(
    given: &Given,
    session: &Session,
    stale: bool,
) -> Result<Labels, Failure> {
    let Some(id) = named(given) else { return merged(given, &Labels::default()) };
    let own = stored(&id, session, stale).await.unwrap_or_else(|why| {
        note(&format!("warning: the labels of service {id} are not included: {}", why.message()));
        Labels::default()
    });
    merged(given, &own)
}

/// Completes the labels from the manifests, if they define the service.
pub(super) fn from_manifests(given: &Given, documents: &[Manifest]) -> Result<Labels, Failure> {
    let id = named(given);
    let own = documents.iter().find_map(|document| match document {
        Manifest::Service(one) if Some(&one.id) == id.as_ref() => {
            Some(labels_of_service(one, None))
        }
        _ => None,
    });
    merged(given, &own.unwrap_or_default())
}

fn named(given: &Given) -> Option<ServiceId> {
    let value = |label: &str| given.iter().rfind(|one| one.0 == label).map(|one| one.1.as_str());
    let namespace = value("namespace").unwrap_or(ServiceId::DEFAULT_NAMESPACE);
    format!("{namespace}/{}", value("service")?).parse().ok()
}

async fn stored(id: &ServiceId, session: &Session, stale: bool) -> Result<Labels, Failure> {
    let client = session.client()?;
    let namespace = id.namespace().to_owned();
    let message = pb::GetStatusRequest { namespace, details: true, ..Default::default() };
    let all = rpc!(
        read_without_stale_warning(client, "read the status", stale),
        status.get_status(message)
    );
    let (all, name) = (all.await?.0, id.to_string());
    let line = all.services.iter().find(|line| line.id == name);
    let details = details(line.ok_or_else(|| Failure::error("it was not found"))?)?;
    let tier = details.tier.map(|tier| tier.to_string()).unwrap_or_default();
    let custom = details.labels.iter().map(|one| (one.name.as_str(), one.value.as_str()));
    Ok(Labels::fitting(custom.chain([
        ("namespace", id.namespace()),
        ("tier", tier.as_str()),
        ("owner", details.owner.as_str()),
    ])))
}

/// A given label replaces the service's own, and removes it if its value is empty.
fn merged(given: &Given, own: &Labels) -> Result<Labels, Failure> {
    let own = own.iter().filter(|(name, _)| given.iter().all(|one| one.0 != *name));
    let given = given.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    Labels::new(own.chain(given)).map_err(Failure::usage)
}

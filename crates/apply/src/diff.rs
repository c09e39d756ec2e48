//! Compares documents with their stored versions. A dry run shows whether sealed secrets differ.
//!
//! Agents record every denied dry run, so none is sent without the right to declare the resource.

use holdfast_client::Client;
use holdfast_client::exit::Exit;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_manifest::diff::{Change, between, of_resources};
use holdfast_ops::resource::{Resource, Verb};
use holdfast_types::spec::Service;
use tokio::sync::OnceCell;

use crate::{client_for, cluster, region_with};

/// Returns the fields that one of `all` would change; `None` if the caller can read no stored version.
pub async fn changes(
    client: &Client,
    document: &Manifest,
    all: &[Manifest],
) -> Result<Option<Vec<Change>>, Failure> {
    let region = region_with(client, document).await;
    let owner = region.unwrap_or_else(|| client_for(client, document, all));
    match cluster::manifest(&owner, document).await {
        Ok(stored) => against_stored(&owner, Some(stored), document).await,
        Err(failure) if failure.is_about_absence() || failure.is_denied() => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// What a manifest would change; `None` where nothing is stored under its name.
pub async fn against_stored(
    client: &Client,
    stored: Option<Manifest>,
    document: &Manifest,
) -> Result<Option<Vec<Change>>, Failure> {
    let Some(stored) = stored else { return Ok(None) };
    let may_declare = OnceCell::new();
    if let (Manifest::Resource(before), Manifest::Resource(after)) = (&stored, document) {
        let on = format!("{}/{}", after.spec.kind().noun(), after.name);
        let ask = async |resource: Resource| {
            let declared = Manifest::Resource(resource);
            would_be_changed(client, &declared, on.clone(), &may_declare).await
        };
        return of_resources(before, after, ask).await.map(Some);
    }
    let ask = async |service: Service| would_change(client, service, &may_declare).await;
    between(&stored, document, ask).await.map(Some)
}

/// Whether a dry run of this service would change what is stored; `None` where the cluster does not say. `may_declare` keeps
/// whether the caller may ask. Errors: no member answers.
pub async fn would_change(
    client: &Client,
    service: Service,
    may_declare: &OnceCell<bool>,
) -> Result<Option<bool>, Failure> {
    let on = format!("service/{}", service.id);
    would_be_changed(client, &Manifest::Service(service), on, may_declare).await
}

/// As [`would_change`], for any declaration: `on` names it, such as `receiver/chat`.
async fn would_be_changed(
    client: &Client,
    declared: &Manifest,
    on: String,
    may_declare: &OnceCell<bool>,
) -> Result<Option<bool>, Failure> {
    if !*may_declare.get_or_try_init(|| may_be_declared(client, on)).await? {
        return Ok(None);
    }
    match crate::would_change(client, declared).await {
        Ok(changed) => Ok(Some(changed)),
        Err(failure) if failure.exit() == Exit::Unavailable => Err(failure),
        // What the cluster refuses is not compared.
        Err(_) => Ok(None),
    }
}

/// Whether the caller may declare this. Errors: no member answers.
async fn may_be_declared(client: &Client, on: String) -> Result<bool, Failure> {
    match cluster::query_permission(&client.apart(), Verb::Declare, on).await {
        Ok(answer) => Ok(answer.allowed),
        Err(failure) if failure.exit() == Exit::Unavailable => Err(failure),
        // Agents of earlier releases do not know the question.
        Err(failure) => Ok(failure.exit() != Exit::Denied),
    }
}

//! `holdfast endpoint release`: a person says that the old writer of an exclusive service has stopped.

use holdfast_types::{EndpointName, ServiceId};
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, authorizations, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Page, json};
use crate::session::{Outcome, Session};

/// Arguments of `endpoint release`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Exclusive service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Name of the endpoint that has stopped.
    name: EndpointName,
}

/// Acknowledges the withdrawal that waits for the endpoint. Errors: there is none.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let Args { service, name } = args;
    let client = session.client()?;
    let what = format!("release endpoint {name} of {service}");
    let message =
        pb::WatchAuthorizationRequest { service: service.to_string(), endpoint: name.to_string() };
    let answer = client.call_idempotent(&what, async |channel| {
        let request = client.request(message.clone());
        let mut watch = authorizations(channel).watch_authorization(request).await?;
        let first = watch.get_mut().message().await?;
        Ok(watch.map(|_| first.unwrap_or_default()))
    });
    let grant = match answer.await {
        Err(failure) if failure.reason() == Some("NOT_GUARDED") => pb::EndpointGrant::default(),
        answer => answer?.value.grant.unwrap_or_default(),
    };
    if grant.state() != pb::GrantState::Withdrawn {
        let message = format!("cannot {what}: the cluster is not waiting for it to stop writing");
        return Err(
            Failure::new(Exit::Blocked, message).next(format!("holdfast explain {service}"))
        );
    }
    session.confirm(&format!("{what}, which results in two writers unless it has stopped"))?;
    client.begin_again();
    let answer = send(&client, service, name, grant.epoch).await?;
    let text = format!("endpoint {name} of {service} released (epoch {})", grant.epoch);
    session.finish(&Page::line(json::of(&answer), text))
}

/// Tells the cluster that the endpoint no longer writes under this epoch.
pub(crate) async fn send(
    client: &Client,
    service: &ServiceId,
    name: &EndpointName,
    epoch: u64,
) -> Result<pb::ReleaseAuthorizationResponse, Failure> {
    let message = pb::ReleaseAuthorizationRequest {
        request_id: client.request_id(),
        service: service.to_string(),
        endpoint: name.to_string(),
        epoch,
    };
    let what = format!("release endpoint {name} of {service}");
    rpc!(client.call_idempotent(&what), authorizations.release_authorization(message)).await
}

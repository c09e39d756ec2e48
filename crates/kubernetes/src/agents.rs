//! The connection to Holdfast.

use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_client::certificate_reload::ReloadingCertificate;
use holdfast_client::connection::{Connection, Security};
use holdfast_client::failure::Failure;
use holdfast_client::refresher::{Refresher, Settings};
use holdfast_client::store::Store;
use holdfast_client::{Client, should_try_next_member};
use holdfast_host::SystemClock;
use holdfast_types::seam::Clock as _;
use holdfast_types::{RequestId, ServiceId};
use holdfast_wire::tls::{TlsError, TlsFiles, TlsMaterial};
use tonic::transport::Channel;
use tonic::{Code, Extensions, Request, Response, Status};

use crate::options::Options;

/// Time that an agent has for one request.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time that all agents together have for it.
const TIMEOUT: Duration = Duration::from_secs(60);
const CERTIFICATE_LOAD_ERROR: &str = "cannot load the certificate for Holdfast";

/// The Raft group that is to respond.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Group<'a> {
    Global,
    Named(&'a str),
    Of(&'a ServiceId),
}

#[derive(Debug)]
pub(crate) struct Agents {
    client: Client,
    _refresher: Refresher,
}

impl Agents {
    /// Errors: the certificate files are not usable, even if a renewal has been saved.
    pub(crate) fn check_files(options: &Options) -> Result<()> {
        use TlsError::{AuthorityEnded, Expired, WrongAuthority};
        match TlsMaterial::load(&tls_files(options), SystemClock.now()) {
            Ok(_) | Err(Expired { .. } | AuthorityEnded { .. } | WrongAuthority { .. }) => Ok(()),
            Err(error) => Err(error).context(CERTIFICATE_LOAD_ERROR),
        }
    }

    /// Errors: there is no usable certificate.
    pub(crate) fn new(options: &Options, store: Store) -> Result<Self> {
        let certificate =
            ReloadingCertificate::begin(tls_files(options), store.clone(), SystemClock.now());
        let security = Security::Mutual(certificate.context(CERTIFICATE_LOAD_ERROR)?);
        let connection = Connection { members: options.agents.clone(), security, group: None };
        let settings = Settings { discovers: true, local_members: Vec::new(), store, report: log };
        let refresher = Refresher::start(&connection, settings);
        let mut client = Client::new(connection, RequestId(0), TIMEOUT)?.following(&refresher);
        client.hurry(PATIENCE);
        Ok(Self { client, _refresher: refresher })
    }

    /// Sends a request until an agent gives a final response, or each was tried.
    pub(crate) async fn call<T: Clone, R>(
        &self,
        group: Group<'_>,
        message: T,
        send: impl AsyncFn(Channel, Request<T>) -> Result<Response<R>, Status>,
    ) -> Result<Response<R>, Status> {
        let client = match group {
            Group::Global => self.client.in_group("global"),
            Group::Named(name) => self.client.in_group(name),
            Group::Of(service) => self.client.apart().about(Some(format!("service/{service}"))),
        };
        let client = client.numbered(RequestId(uuid::Uuid::new_v4().as_u128()));
        let asked = client.call("reach Holdfast", async |channel| {
            separate_retryable_errors(send(channel, client.request(message.clone())).await)
        });
        let answer = asked.await.map_err(|failure| unavailable(&failure))?;
        self.client.prefer(&client.last_asked());
        answer.value
    }
}

fn tls_files(options: &Options) -> TlsFiles {
    let Options { ca, cert, key, .. } = options;
    TlsFiles { cert: cert.clone(), key: key.clone(), ca: vec![ca.clone()] }
}

fn log(text: &str) {
    tracing::info!("{text}");
}

/// Wraps a final outcome for the registrar. Errors: another agent may succeed.
fn separate_retryable_errors<R>(
    outcome: Result<Response<R>, Status>,
) -> Result<Response<Result<Response<R>, Status>>, Status> {
    match outcome {
        Ok(response) => {
            Ok(Response::from_parts(response.metadata().clone(), Ok(response), Extensions::new()))
        }
        Err(status) if should_try_next_member(&status) => Err(status),
        Err(status) => match status.code() {
            Code::Unimplemented => {
                Err(Status::unavailable("the agent has no registration leases; upgrade it"))
            }
            Code::Internal | Code::Unknown => Err(Status::unavailable(status.message())),
            _ => Ok(Response::new(Err(status))),
        },
    }
}

/// Describes the failure of the last agent that was tried.
fn unavailable(failure: &Failure) -> Status {
    let message = failure.message();
    // A refusal without a reason code has only its text, which is already in the message.
    let is_described = failure.status_code().is_some() && failure.reason().is_none();
    Status::unavailable(match failure.problems().last().filter(|_| !is_described) {
        Some(problem) => format!("{message} ({problem})"),
        None => message.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use holdfast_client::failure::Tried;

    use super::*;

    #[test]
    fn the_last_problem_is_stated_once() {
        for (failure, expected) in [
            (Failure::refused("renew", &Status::unavailable("busy")), "cannot renew: busy"),
            (Failure::error("no member responded"), "no member responded (busy)"),
        ] {
            let tried = Tried { member: "a1".to_owned(), problem: "busy".to_owned() };
            assert_eq!(unavailable(&failure.tried(vec![tried])).message(), expected);
        }
    }
}

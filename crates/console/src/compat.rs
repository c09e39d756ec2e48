//! The released constructor of the shared console: one issuer, and sessions of one process.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_host::SystemClock;
use holdfast_oidc::{Challenge, ClaimNames, Client, Issuer, IssuerConfig, Provider};
use holdfast_state::Actor;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock as _;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::{
    ConsoleIssuer, ConsoleUrl, Pages, Session, SessionBackend, SharedConsole, SharedConsoleConfig,
};

/// How users sign in to a shared console with one issuer.
#[derive(Debug, Clone)]
pub struct SignInConfig {
    /// The URL at which browsers reach the console.
    pub url: ConsoleUrl,
    /// The identity provider.
    pub provider: Arc<Provider>,
    /// The console's client at the provider.
    pub client: Client,
    /// The claims that identify a user.
    pub claims: ClaimNames,
    /// The time after which a user must sign in again.
    pub session_lifetime: Duration,
}

/// A host that shares nothing with others, so the console's own record of sign-outs is complete.
struct StandaloneSessionBackend<F>(F);

impl<F: Fn(&Actor) -> Result<MetadataMap, String> + Send + Sync> SessionBackend
    for StandaloneSessionBackend<F>
{
    fn now(&self) -> Timestamp {
        SystemClock.now()
    }

    fn impersonation_metadata(&self, user: &Actor) -> Result<MetadataMap, String> {
        (self.0)(user)
    }

    fn groups_with_role_bindings(&self, user: &Actor) -> Vec<String> {
        user.groups.clone()
    }

    fn has_ended(&self, _: &Session) -> bool {
        false
    }

    fn end<'a>(&'a self, _: &'a Session) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async { Ok(()) })
    }
}

impl SharedConsole {
    /// Creates a console for one issuer and one process. See [`Self::with_session_backend`] for a cluster.
    ///
    /// `act_as` returns the metadata with which API requests act as a user, or why they cannot.
    pub fn new(
        config: SignInConfig,
        pages: Pages,
        act_as: impl Fn(&Actor) -> Result<MetadataMap, String> + Send + Sync + 'static,
    ) -> Self {
        let SignInConfig { url, provider, client, claims, session_lifetime } = config;
        let challenge = Challenge { client_id: client.id.clone(), ..Challenge::default() };
        let issuer = IssuerConfig { provider: challenge, claims, ..IssuerConfig::default() };
        let issuers = vec![ConsoleIssuer { issuer: Issuer::new(issuer, provider), client }];
        let config = SharedConsoleConfig { url, issuers, session_lifetime };
        Self::with_session_backend(config, pages, Arc::new(StandaloneSessionBackend(act_as)))
    }
}

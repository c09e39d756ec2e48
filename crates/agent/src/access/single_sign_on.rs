//! Turns the users and workloads of the issuers into actors, for the API and the shared console.
//!
//! A task fetches each issuer's keys in the background, so nothing waits for an issuer.

use std::fmt;
use std::sync::Arc;

use futures_util::future::join_all;
use holdfast_api::{IdentityProvider, InvalidToken, VerifiedIdentity};
use holdfast_consensus::Group;
use holdfast_oidc::{Issuer, IssuerKind, Issuers, OidcError, Provider};
use holdfast_state::{Actor, ActorKind};
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;

use crate::config::AgentConfig;
use crate::context::AgentContext;

/// Why users of the provider are refused in a cluster that is being upgraded.
const UPGRADE_PENDING_MESSAGE: &str =
    "this identity provider cannot be used until the cluster upgrade is finished";

/// The configured issuers.
pub(crate) struct SingleSignOn {
    pub(crate) issuers: Issuers,
    challenge: String,
    pub(super) group: Group,
}

impl fmt::Debug for SingleSignOn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SingleSignOn").field("issuers", &self.issuers).finish_non_exhaustive()
    }
}

impl SingleSignOn {
    /// Starts to follow the issuers' keys; `None` if no issuer is configured.
    pub(crate) fn begin(
        context: &AgentContext,
        agent: &AgentConfig,
        clock: Arc<dyn Clock>,
    ) -> Option<Arc<Self>> {
        let configs = agent.oidc.iter().chain(agent.issuers.iter().map(|named| &named.config));
        let issuers = configs.map(|config| {
            let provider =
                Provider::new(config.provider.issuer.clone(), agent.courier(), clock.clone());
            Issuer::new(config.clone(), Arc::new(provider))
        });
        let issuers = Issuers(issuers.collect());
        if issuers.0.is_empty() {
            return None;
        }
        context.tasks.run("oidc-keys", issuers.clone(), |issuers| async move {
            let tasks: Vec<_> = issuers.0.iter().map(|it| it.provider.maintain_keys()).collect();
            join_all(tasks).await;
        });
        let challenge = issuers.www_authenticate_header();
        Some(Arc::new(Self { issuers, challenge, group: context.group.clone() }))
    }

    /// Returns the actor of a user's request. Errors: older agents would apply wildcards to it.
    pub(crate) fn actor(&self, user: &Actor) -> Result<Actor, &'static str> {
        let view = self.group.view().current();
        if !view.rights.is_single_sign_on(user) {
            return Err(UPGRADE_PENDING_MESSAGE);
        }
        Ok(view.rights.with_bound_groups(user))
    }
}

impl IdentityProvider for SingleSignOn {
    fn verify(&self, token: &str) -> Result<VerifiedIdentity, InvalidToken> {
        let (issuer, identity) =
            self.issuers.verify(token).map_err(|OidcError { problem, next_step, temporary }| {
                InvalidToken { problem, next_step, temporary }
            })?;
        let kind = match issuer.config.kind {
            IssuerKind::People => ActorKind::Person,
            IssuerKind::Workloads => ActorKind::Workload,
        };
        let actor = Actor::from_issuer(kind, issuer.name(), &identity.name, &identity.groups);
        let actor = self.actor(&actor).map_err(|problem| InvalidToken {
            problem: problem.to_owned(),
            next_step: "use a client certificate until then".to_owned(),
            temporary: false,
        })?;
        Ok(VerifiedIdentity {
            actor,
            groups_note: identity.groups_note,
            expires_at: identity.expires_at,
            issued_at: identity.issued_at,
        })
    }

    fn challenge(&self) -> &str {
        &self.challenge
    }
}

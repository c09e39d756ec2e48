//! Turns the users of the identity provider into actors, for the API and the shared console.
//!
//! A task fetches the provider's keys in the background, so nothing waits for the provider.

use std::fmt;
use std::sync::Arc;

use holdfast_api::{IdentityProvider, InvalidToken, VerifiedIdentity};
use holdfast_consensus::Group;
use holdfast_oidc::{OidcError, Provider};
use holdfast_state::Actor;
use holdfast_types::logic_version::SINGLE_SIGN_ON;
use holdfast_types::seam::Clock;

use crate::config::{AgentConfig, OidcConfig};
use crate::context::AgentContext;

/// Why users of the provider are refused in a cluster that is being upgraded.
const TOO_EARLY: &str = "the cluster's upgrade to a version with single sign-on is not finished";

/// The configured identity provider.
pub(crate) struct SingleSignOn {
    pub(crate) config: OidcConfig,
    pub(crate) provider: Arc<Provider>,
    challenge: String,
    group: Group,
}

impl fmt::Debug for SingleSignOn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SingleSignOn").field("config", &self.config).finish_non_exhaustive()
    }
}

impl SingleSignOn {
    /// Starts to follow the provider's keys; `None` if no provider is configured.
    pub(crate) fn begin(
        context: &AgentContext,
        agent: &AgentConfig,
        clock: Arc<dyn Clock>,
    ) -> Option<Arc<Self>> {
        let config = agent.oidc.clone()?;
        let provider = Provider::new(config.provider.issuer.clone(), agent.courier(), clock);
        let provider = Arc::new(provider);
        context.tasks.run("oidc-keys", provider.clone(), |provider| async move {
            provider.maintain_keys().await;
        });
        let (challenge, group) = (config.provider.to_string(), context.group.clone());
        Some(Arc::new(Self { config, provider, challenge, group }))
    }

    /// Returns the actor of a user's request. Errors: older agents would apply wildcards to it.
    pub(crate) fn actor(&self, user: &Actor) -> Result<Actor, &'static str> {
        let view = self.group.view().borrow().clone();
        if view.answers.logic_version < SINGLE_SIGN_ON {
            return Err(TOO_EARLY);
        }
        Ok(view.rights.with_bound_groups(user))
    }
}

impl IdentityProvider for SingleSignOn {
    fn verify(&self, token: &str) -> Result<VerifiedIdentity, InvalidToken> {
        let OidcConfig { provider, claims } = &self.config;
        let identity = self.provider.verify(token, &provider.client_id, claims).map_err(
            |OidcError { problem, next_step, temporary }| InvalidToken {
                problem,
                next_step,
                temporary,
            },
        )?;
        let actor = self.actor(&Actor::single_sign_on(&identity.name, &identity.groups));
        let actor = actor.map_err(|problem| InvalidToken {
            problem: problem.to_owned(),
            next_step: "use a client certificate until it is".to_owned(),
            temporary: false,
        })?;
        Ok(VerifiedIdentity {
            actor,
            groups_note: identity.groups_note,
            expires_at: identity.expires_at,
        })
    }

    fn challenge(&self) -> &str {
        &self.challenge
    }
}

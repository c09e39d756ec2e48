//! The permissions that changes of credentials need, and how an API token narrows those of its holder.

use holdfast_ops::resource::Verb;
use holdfast_types::logic_version::DELEGATED_TOKENS;

use super::{Ask, Rights, allows};
use crate::access::api_tokens::ApiToken;
use crate::access::credentials::CredentialChange;
use crate::log::command::{Actor, ActorKind, Rejection};

impl Ask {
    /// Returns `true` unless the actor uses a token whose scope does not include this.
    pub(crate) fn is_in_scope(&self, actor: &Actor) -> bool {
        check_scope(actor, self).is_ok()
    }

    /// Returns the permission that a change needs; `None` if other rules decide.
    pub(super) fn of_credentials(change: &CredentialChange) -> Option<Self> {
        use CredentialChange as C;
        let administer = |what| Some(Self::new(Verb::Administer, "cluster", what));
        match change {
            // The join token is the permission.
            C::Claim { .. } | C::Enroll { .. } => None,
            C::Revoke { .. } | C::Observe { .. } => administer("certificates"),
            C::CreateApiToken(new) if !new.workload.is_empty() => Some(ApiToken::to_manage()),
            // Everyone manages their own tokens.
            C::CreateApiToken(_)
            | C::RevokeApiToken { .. }
            | C::RevokeSubject { .. }
            | C::EndSession(_) => None,
            C::Invite(_) | C::Cancel { .. } | C::Finish { .. } | C::OpenReusable { .. } => {
                administer("members")
            }
        }
    }
}

impl Rights {
    /// Returns the permission with which an actor manages the API tokens of a workload.
    ///
    /// A binding delegates them only by naming `cluster/tokens/WORKLOAD` exactly. Otherwise every
    /// unrestricted deployer could act as any workload.
    pub(crate) fn token_management_permission(&self, actor: &Actor, workload: &str) -> Ask {
        let delegated = Ask::new(Verb::Declare, "cluster/tokens", workload);
        let is_delegated = self.logic_version >= DELEGATED_TOKENS
            && actor.is_human_user()
            && self.grants_of(actor).any(|grant| {
                allows(&grant.allow, &delegated) && grant.given.on.contains(&delegated.on)
            });
        if is_delegated { delegated } else { ApiToken::to_manage() }
    }

    /// Returns `true` if an actor owns a token, or a binding delegates its workload to the actor.
    pub fn is_token_owner(&self, actor: &Actor, token: &ApiToken) -> bool {
        token.is_owned_by(actor)
            || token.holder.kind == ActorKind::Workload
                && self.token_management_permission(actor, &token.holder.name)
                    != ApiToken::to_manage()
    }
}

/// Errors: the actor uses a token whose scope does not include the request.
pub(super) fn check_scope(actor: &Actor, ask: &Ask) -> Result<(), Rejection> {
    let Some(token) = &actor.token else { return Ok(()) };
    match allows(&token.scope.allow, ask) && (ask.on.is_empty() || token.scope.covers(&ask.on)) {
        true => Ok(()),
        false => Err(token.denial(ask)),
    }
}

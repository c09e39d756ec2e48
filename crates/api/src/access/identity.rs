//! Checks of a caller's identity that apply to every method, whatever permission it needs.

use holdfast_state::{Actor, Rejection};
use holdfast_types::logic_version::{API_TOKENS, SINGLE_SIGN_ON};
use holdfast_watch::WatchExt as _;
use tonic::Code;

use super::{Access, Need, PACKAGE};
use crate::server::bearer::recheck_api_token;
use crate::server::caller::Caller;
use crate::server::refusal::Refusal;

/// The one method that a signed-in user may call without any binding.
const CHECK_ACCESS: &str = "ResourceService/CheckAccess";

impl Access {
    /// Errors: the caller's API token is gone, no binding names a user of single sign-on, or the
    /// region group cannot judge such callers yet.
    pub(super) fn check_identity(
        &self,
        caller: &Caller,
        need: Need,
        path: &str,
    ) -> Result<(), Refusal> {
        let actor = &caller.actor;
        // A region's `apply` does not know the tokens, and the global view may just have advanced.
        if self.heir.is_some() {
            recheck_api_token(self.judge(), actor)?;
            self.check_region_version(actor)?;
        }
        let needs_binding = path.strip_prefix(PACKAGE).is_some_and(|name| name != CHECK_ACCESS);
        if need == Need::Judged && needs_binding && actor.is_single_sign_on() {
            self.rights_of(actor).check_bound(actor).map_err(|denial| match denial {
                Rejection::Denied { problem, next_step } => {
                    Rejection::Denied { problem: caller.with_groups_note(problem), next_step }
                }
                other => other,
            })?;
        }
        Ok(())
    }

    /// Each group raises its own logic version. By older rules, a region group would apply wildcard
    /// bindings to a user of single sign-on, and its older members would ignore a token's scope.
    fn check_region_version(&self, actor: &Actor) -> Result<(), Refusal> {
        let needed = match &actor.token {
            Some(_) => API_TOKENS,
            None if self.judge().view().current().rights.is_single_sign_on(actor) => {
                actor.min_logic_version_for_sso().unwrap_or(SINGLE_SIGN_ON)
            }
            None => return Ok(()),
        };
        if self.agreement.view().current().answers.logic_version >= needed {
            return Ok(());
        }
        Err(Refusal::new(
            Code::Unavailable,
            "GROUP_NOT_UPGRADED",
            format!("this region group accepts tokens and logins only from version {needed}"),
            "finish the upgrade of its agents, and use a client certificate until then",
        ))
    }
}

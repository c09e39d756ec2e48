//! Decides whether a caller may use a method, for requests and for direct calls of a handler.

use std::sync::Arc;

use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;

use super::{Access, AccessLayer, Need};
use crate::server::caller::Caller;
use crate::server::refusal::Refusal;

pub(super) enum Decision {
    Allowed,
    /// The response must end when the caller loses this permission.
    AllowedToRead(Ask),
    InvalidIdentity(Refusal),
    /// The caller lacks this permission. The denial is not audited yet.
    Denied(Ask, Refusal),
}

impl Access {
    /// Also sets the caller's read scope, and records the use of its binding.
    pub(super) fn decide(
        self: &Arc<Self>,
        caller: &mut Caller,
        need: Need,
        path: &str,
    ) -> Decision {
        if let Err(refusal) = self.check_identity(caller, need, path) {
            return Decision::InvalidIdentity(refusal);
        }
        let Some(ask) = need.ask() else { return Decision::Allowed };
        let rights = self.rights_of(&caller.actor);
        caller.scope = rights.read_scope(&caller.actor);
        let Caller { actor, scope, .. } = &*caller;
        let reads_all = need == Need::May(Verb::Read) || need == Need::Filtered && scope.is_none();
        let ask = if reads_all { rights.to_read_all(actor) } else { ask };
        if let Err(mut refusal) = self.check(&rights, actor, need, &ask) {
            if rights.check_bound(actor).is_err() {
                refusal = refusal.map_message(|problem| caller.with_groups_note(problem));
            }
            return Decision::Denied(ask, refusal);
        }
        match ask.verb {
            Verb::Read | Verb::Audit => Decision::AllowedToRead(ask),
            _ => Decision::Allowed,
        }
    }
}

impl AccessLayer {
    /// Returns `true` if the global group's layer would pass a change to the handler of `path`.
    pub(crate) fn allows_write_request(&self, caller: &mut Caller, path: &str) -> bool {
        let need = Need::of(path);
        self.0.check_agent(&caller.actor, need, path).is_ok()
            && matches!(self.0.decide(caller, need, path), Decision::Allowed)
    }
}

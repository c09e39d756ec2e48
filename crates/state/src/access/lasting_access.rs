//! Changes that confer access, which a temporary grant must not make.
//!
//! A user's own API token is not among them, because it has only its holder's current permissions.
//! Nor is a restore: a global group with a grant is not empty, and a region inherits its bindings.

use alloc::format;

use holdfast_ops::resource::{DeclarationKey, Verb};
use holdfast_types::id::{PoolName, RequestId, ServiceId};
use holdfast_types::logic_version::CONTAINED_GRANTS;
use holdfast_types::spec::{Pool, PoolAdmission, Zone};

use crate::State;
use crate::access::api_tokens::NewApiToken;
use crate::access::credentials::CredentialChange;
use crate::access::elevation::is_temporary_grant;
use crate::access::rbac::{Ask, Rights};
use crate::log::command::{Actor, Command, Rejection};
use crate::resources::revision::Declaration;

const WIDEN_ADMISSION_ACTION: &str = "widen or remove the `admit` of a pool";
const OPEN_ZONE_ACTION: &str = "allow updates or transfers of a zone";

impl Rights {
    /// Checks that a permission of the actor does not come from temporary grants alone.
    fn check_permanent_permission(
        &self,
        actor: &Actor,
        ask: &Ask,
        action: &str,
    ) -> Result<(), Rejection> {
        if self.first_end(actor).is_none()
            || self.without(is_temporary_grant).check(actor, ask).is_ok()
        {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: format!("a temporary grant cannot {action}: that access would outlast it"),
            next_step: format!("ask a user whose own binding allows `{ask}`"),
        })
    }
}

impl State {
    /// Checks that an authorized command confers no access that outlasts the sender's own.
    pub(super) fn check_grant_does_not_outlast_actor(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<(), Rejection> {
        let rights = &self.index.rights;
        if self.data.logic_version < CONTAINED_GRANTS || rights.first_end(actor).is_none() {
            return Ok(());
        }
        let action = match command.change() {
            Command::ChangeCredentials(CredentialChange::CreateApiToken(new)) => {
                return self.check_workload_token_lifetime(actor, new);
            }
            Command::SettleChange { id, keep } => {
                return self.check_access_granted_by_confirm_or_undo(actor, id, *keep);
            }
            Command::ChangeCredentials(
                CredentialChange::Invite(_) | CredentialChange::OpenReusable { .. },
            ) => "create a join token",
            Command::ApplyService { service, .. }
                if self.widens_pool_admission(&service.id, &service.pools) =>
            {
                WIDEN_ADMISSION_ACTION
            }
            Command::DeleteService { id, .. } if self.widens_pool_admission(id, &[]) => {
                WIDEN_ADMISSION_ACTION
            }
            Command::ChangeSettings(change) if change.open_registration == Some(true) => {
                "open registration"
            }
            Command::ApplyTsigKey { .. } => "create or replace a TSIG key",
            Command::ApplyZone { zone, .. } if self.widens_zone_access(zone) => OPEN_ZONE_ACTION,
            Command::PatchZone { patch, .. } if self.widens_zone_access(&patch.head) => {
                OPEN_ZONE_ACTION
            }
            _ => return Ok(()),
        };
        let Some(ask) = Ask::of(command, |_| None) else { return Ok(()) };
        rights.check_permanent_permission(actor, &ask, action)
    }

    /// Errors: the sender's permission to create the token can end before the token does.
    fn check_workload_token_lifetime(
        &self,
        actor: &Actor,
        new: &NewApiToken,
    ) -> Result<(), Rejection> {
        if new.workload.is_empty() {
            return Ok(());
        }
        let lasting = self.index.rights.without(|name, binding| {
            let ends_first =
                binding.until.is_some_and(|end| end.0.since(self.data.at) < new.lasting);
            ends_first || is_temporary_grant(name, binding)
        });
        let ask = lasting.token_management_permission(actor, &new.workload);
        lasting.check(actor, &ask).map(drop).map_err(|_| Rejection::Denied {
            problem: "the workload's token could outlast your temporary permission".into(),
            next_step: "ask a permanent admin, or create a token without --workload".into(),
        })
    }

    /// Errors: confirming or undoing these provisional changes confers access.
    fn check_access_granted_by_confirm_or_undo(
        &self,
        actor: &Actor,
        id: &RequestId,
        keep: bool,
    ) -> Result<(), Rejection> {
        for undo in self.data.pending.get(id).into_iter().flat_map(|run| &run.changes) {
            let Ok(key) = undo.name.parse::<DeclarationKey>() else { continue };
            let ask = Ask::of_declaration(&key);
            let restored: &[Pool] = match &undo.before {
                Some(Declaration::Service(before)) => &before.pools,
                _ => &[],
            };
            let action = match key.service() {
                Some(service) if !keep && self.widens_pool_admission(service, restored) => {
                    WIDEN_ADMISSION_ACTION
                }
                _ if ask.verb == Verb::Administer => "confirm or undo an administrative change",
                _ => continue,
            };
            self.index.rights.check_permanent_permission(actor, &ask, action)?;
        }
        Ok(())
    }

    /// Returns `true` if these pools could admit a registration that the stored ones refuse.
    ///
    /// A removed pool counts as one without `admit`, because a second change could add it so.
    fn widens_pool_admission(&self, id: &ServiceId, pools: &[Pool]) -> bool {
        let stored = self.data.services.get(id).map(|state| state.spec.pools.as_slice());
        let stored = stored.unwrap_or_default();
        let unset = PoolAdmission::default();
        stored.iter().chain(pools).any(|pool| {
            let old = pool_admission(stored, &pool.name).unwrap_or(&unset);
            !pool_admission(pools, &pool.name).unwrap_or(&unset).is_at_least_as_strict_as(old)
        })
    }

    /// Returns `true` if a zone could allow an update or a transfer that the stored one does not.
    fn widens_zone_access(&self, new: &Zone) -> bool {
        let Some(stored) = self.data.zones.get(&new.name) else {
            return allows_transfers(new) || !new.updates.is_empty();
        };
        let old = &stored.zone;
        let keeps_transfers = allows_transfers(old)
            && is_allowlist_same_or_stricter(&new.transfer.allow, &old.transfer.allow)
            && is_allowlist_same_or_stricter(&new.transfer.keys, &old.transfer.keys);
        allows_transfers(new) && !keeps_transfers
            || new.updates.iter().any(|rule| !old.updates.contains(rule))
    }
}

fn pool_admission<'a>(pools: &'a [Pool], name: &PoolName) -> Option<&'a PoolAdmission> {
    pools.iter().find(|pool| pool.name == *name)?.admit.as_deref()
}

fn allows_transfers(zone: &Zone) -> bool {
    !zone.transfer.allow.is_empty() || !zone.transfer.keys.is_empty()
}

/// Compares two conditions of a transfer. An empty list accepts every client.
fn is_allowlist_same_or_stricter<T: PartialEq>(new: &[T], old: &[T]) -> bool {
    old.is_empty() || !new.is_empty() && new.iter().all(|entry| old.contains(entry))
}

//! Rights of users who sign in through an identity provider.
//!
//! Anyone with an account at the provider can sign in, so signing in grants nothing. Such a user
//! matches only `user:oidc:NAME` and `group:oidc:NAME`: no wildcard, and no default that applies to
//! certificates.
//!
//! Before logic version `SINGLE_SIGN_ON`, a name with that prefix is like any other. Another CA can
//! have issued one, and a client without TLS can choose one.

use alloc::format;
use alloc::string::String;

use super::Rights;
use crate::log::command::{Actor, Rejection};

impl Rights {
    /// Returns `true` if the rules for users of the identity provider apply to an actor.
    pub fn is_single_sign_on(&self, actor: &Actor) -> bool {
        self.has_single_sign_on && actor.is_single_sign_on()
    }

    /// Checks that a binding names a signed-in user or one of their groups; other actors pass.
    pub fn check_bound(&self, actor: &Actor) -> Result<(), Rejection> {
        if !self.is_single_sign_on(actor) || self.grants_of(actor).next().is_some() {
            return Ok(());
        }
        let admins = self.admins().join(", ");
        let admins = if admins.is_empty() { String::new() } else { format!(" ({admins})") };
        Err(Rejection::Denied {
            problem: format!("no binding names user:{} or one of their groups", actor.name),
            next_step: format!(
                "ask an admin{admins} to bind user:{} or group:oidc:GROUP to a role, such as viewer",
                actor.name
            ),
        })
    }

    /// Returns the actor with only the groups that a binding names.
    ///
    /// A provider can list hundreds of groups, and every log entry stores those of its actor.
    pub fn with_bound_groups(&self, actor: &Actor) -> Actor {
        let is_bound = |group: &&String| self.by_subject.contains_key(&format!("group:{group}"));
        let groups = actor.groups.iter().filter(is_bound).cloned().collect();
        Actor { groups, ..Actor::new(actor.kind, actor.name.clone()) }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::GroupId;
    use holdfast_types::logic_version::SINGLE_SIGN_ON;
    use holdfast_types::spec::fixtures::zone;
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::State;
    use crate::log::command::{ActorKind, Command, Entry};
    use crate::testing::apply;

    #[test]
    fn a_name_with_the_prefix_keeps_its_rights_until_the_upgrade() {
        let mut state = State::new(GroupId::GLOBAL);
        let at = Timestamp(1_800_000_000_000);
        for (version, is_allowed) in [(SINGLE_SIGN_ON - 1, true), (SINGLE_SIGN_ON, false)] {
            apply(&mut state, at, Command::RaiseLogicVersion { version });
            let actor = Actor::new(ActorKind::Person, "oidc:ann");
            let command = Command::ApplyZone { zone: zone(), if_revision: None };
            let entry = Entry { at, actor, request_id: None, command, digest: None };
            for state in [&mut State::restore(state.snapshot().clone()), &mut state] {
                let result = state.apply(state.index() + 1, &entry).outcome.result;
                assert_eq!(result.is_ok(), is_allowed, "version {version}: {result:?}");
            }
        }
    }
}

//! Rights of users who sign in through an identity provider.
//!
//! Anyone with an account at the provider can sign in, so signing in grants nothing. Such a user
//! matches only `user:oidc:NAME` and `group:oidc:NAME`: no wildcard, and no default that applies to
//! certificates. From `SEVERAL_ISSUERS` on, so do users and workloads named `oidc-ISSUER:NAME`.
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
        actor.min_logic_version_for_sso().is_some_and(|version| version <= self.logic_version)
    }

    /// Checks that a binding names a signed-in user or one of their groups; other actors pass.
    pub fn check_bound(&self, actor: &Actor) -> Result<(), Rejection> {
        if !self.is_single_sign_on(actor) || self.grants_of(actor).next().is_some() {
            return Ok(());
        }
        let admins = self.admins().join(", ");
        let admins = if admins.is_empty() { String::new() } else { format!(" ({admins})") };
        let subject = actor.subject();
        let prefix = Actor::issuer_prefix(&actor.name).unwrap_or_default();
        Err(Rejection::Denied {
            problem: format!("no binding names {subject} or one of their groups"),
            next_step: format!(
                "ask an admin{admins} to bind {subject} or group:{prefix}GROUP to a role, such as viewer"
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
    use holdfast_types::logic_version::{SEVERAL_ISSUERS, SINGLE_SIGN_ON};
    use holdfast_types::spec::fixtures::zone;
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::State;
    use crate::log::command::{ActorKind, Command, Entry};
    use crate::testing::apply;

    #[test]
    fn no_claim_yields_a_name_or_group_of_another_issuer() {
        let mut seen = alloc::collections::BTreeSet::new();
        for issuer in [None, Some("a"), Some("a-b")] {
            for claim in ["x", "a:x", "-a:x", "-b:x", "oidc:x", "oidc-a:x"] {
                let actor = Actor::from_issuer(ActorKind::Person, issuer, claim, &[claim.into()]);
                assert_eq!(actor.groups, [actor.name.as_str()]);
                assert!(seen.insert(actor.name), "{issuer:?} {claim}");
            }
        }
    }

    #[test]
    fn a_name_with_the_prefix_keeps_its_rights_until_the_upgrade() {
        assert_needs_binding_from(SINGLE_SIGN_ON, ActorKind::Person, "oidc:ann");
        assert_needs_binding_from(SEVERAL_ISSUERS, ActorKind::Person, "oidc-partner:ann");
        assert_needs_binding_from(SEVERAL_ISSUERS, ActorKind::Workload, "oidc-github:repo:a/b");
    }

    fn assert_needs_binding_from(first: u32, kind: ActorKind, name: &str) {
        let mut state = State::new(GroupId::GLOBAL);
        let at = Timestamp(1_800_000_000_000);
        for (version, is_allowed) in [(first - 1, true), (first, false)] {
            apply(&mut state, at, Command::RaiseLogicVersion { version });
            let actor = Actor::new(kind, name);
            let command = Command::ApplyZone { zone: zone(), if_revision: None };
            let entry = Entry { at, actor, request_id: None, command, digest: None };
            for state in [&mut State::restore(state.snapshot().clone()), &mut state] {
                let result = state.apply(state.index() + 1, &entry).outcome.result;
                assert_eq!(result.is_ok(), is_allowed, "version {version}: {result:?}");
            }
        }
    }
}

//! The definition of "another person", which every two-person feature uses.
//!
//! Another person is a user with a certificate or a login who cannot be the first party, nor the
//! creator of its API token. Names that might belong to one person count as one.

use alloc::format;
use alloc::string::String;

use holdfast_types::logic_version::ANOTHER_PERSON;

use crate::log::command::{Actor, ActorKind, Rejection};

/// Explains why a waiver in another name does not apply to the caller.
pub const OWN_WAIVER_EXPLANATION: &str =
    "the waiver does not apply, because its approver has a name like yours or created your token";

/// How a logic version tells persons apart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UserIdentityMatcher {
    /// `false` below [`ANOTHER_PERSON`], where only approval policies look beyond equal names.
    is_shared: bool,
}

impl UserIdentityMatcher {
    /// Returns the rule of a logic version.
    pub fn at(logic_version: u32) -> Self {
        Self { is_shared: logic_version >= ANOTHER_PERSON }
    }

    /// Returns `true` if the person with this name may be the actor, or created its API token.
    pub fn may_be_actor_or_token_issuer(self, name: &str, actor: &Actor) -> bool {
        if self.is_shared { self.resembles_actor_name(name, actor) } else { actor.name == name }
    }

    /// Like [`Self::may_be_actor_or_token_issuer`], but recognizes similar names in every logic version.
    pub(super) fn resembles_actor_name(self, name: &str, actor: &Actor) -> bool {
        let issuer = actor.token.as_ref().and_then(|token| token.issuer.split_once(':'));
        self.may_be_same_person(name, &actor.name)
            || issuer.is_some_and(|(_, issuer)| self.may_be_same_person(name, issuer))
    }

    /// Checks that an actor can be a second person at all. Errors: it is a workload or a token.
    pub(crate) fn require_human_user(self, actor: &Actor, action: &str) -> Result<(), Rejection> {
        if !self.is_shared || actor.is_human_user() {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: format!("only a person can {action}, not a service account or a token"),
            next_step: String::from("use your certificate or `holdfast login`"),
        })
    }

    fn may_be_same_person(self, one: &str, other: &str) -> bool {
        let (user, domain) = self.user_and_domain(one);
        let (other_user, other_domain) = self.user_and_domain(other);
        let same_domain = domain.is_empty()
            || other_domain.is_empty()
            || domain.eq_ignore_ascii_case(other_domain);
        same_domain && user.eq_ignore_ascii_case(other_user)
    }

    /// Splits a name, without its `oidc:` or `oidc-ISSUER:`, at the `@`.
    fn user_and_domain(self, name: &str) -> (&str, &str) {
        let prefix = Actor::issuer_prefix(name).filter(|_| self.is_shared);
        let name = name.strip_prefix(prefix.unwrap_or(Actor::SINGLE_SIGN_ON)).unwrap_or(name);
        name.split_once('@').unwrap_or((name, ""))
    }
}

impl Actor {
    /// Returns `true` for a user with a certificate or a login, as opposed to an API token.
    pub fn is_human_user(&self) -> bool {
        self.kind == ActorKind::Person && self.token.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_recognized_under_each_of_their_names() {
        for (one, other, at_18, at_19) in [
            ("ann", "ann", true, true),
            ("ann", "oidc:Ann", true, true),
            ("ann", "oidc:ann@example.com", true, true),
            ("ann@example.com", "oidc:ann@EXAMPLE.com", true, true),
            ("oidc-okta:ann@example.com", "oidc:ann@example.com", false, true),
            ("operator@ns1", "operator@ns2", false, false),
            ("oidc:ann@example.com", "oidc:ann@example.org", false, false),
            ("ann", "anna", false, false),
        ] {
            for (version, expected) in [(18, at_18), (19, at_19)] {
                let rule = UserIdentityMatcher::at(version);
                assert_eq!(
                    rule.may_be_same_person(one, other),
                    expected,
                    "{one}, {other} at {version}"
                );
                assert_eq!(
                    rule.may_be_same_person(other, one),
                    expected,
                    "{other}, {one} at {version}"
                );
            }
        }
    }
}

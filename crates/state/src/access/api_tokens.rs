//! API tokens: bearer credentials that expire, and that narrow the permissions of one identity.
//!
//! A token grants nothing. A request needs both a binding of the token's holder, at the time of
//! use, and the token's scope. The scope travels in the [`Actor`], so a region group applies it
//! without knowing the token. The state has only the digest of a token's secret.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::{RoleBinding, Verb};
use holdfast_types::hash::Hash;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::access::rbac::{Ask, Rights};
use crate::log::command::{Actor, Rejection};

/// The most that a token may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenScope {
    /// Permissions that the token may use.
    pub allow: Vec<Verb>,
    /// Resources that it may read and change, written as in a binding; empty for all.
    pub on: Vec<String>,
}

impl TokenScope {
    /// Most entries of `on`. Every audit record of the token repeats them.
    pub const MOST_RESOURCES: usize = 16;

    /// Returns `true` if the scope includes this object, such as `service/eu/shop`.
    pub fn covers(&self, object: &str) -> bool {
        RoleBinding::any_covers(&self.on, object)
    }

    /// Returns `true` if this scope allows nothing that `outer` does not.
    pub fn is_within(&self, outer: &Self) -> bool {
        let is_covered = |pattern: &String| match pattern.ends_with("/*") {
            // `covers` would take `service/*` for one service of the default namespace.
            true => outer.on.iter().any(|wider| {
                wider.ends_with("/*") && pattern.starts_with(wider.trim_end_matches('*'))
            }),
            false => outer.covers(pattern),
        };
        self.allow.iter().all(|verb| outer.allow.contains(verb))
            && (outer.on.is_empty() || !self.on.is_empty() && self.on.iter().all(is_covered))
    }
}

/// The token with which an actor sends a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActingToken {
    /// Id of the token.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Subject that created it, such as `user:ada`.
    pub issuer: String,
    /// Its scope.
    pub scope: TokenScope,
}

impl ActingToken {
    /// Returns the denial of a request that the scope does not allow.
    pub(crate) fn denial(&self, ask: &Ask) -> Rejection {
        let object = if ask.on.is_empty() { String::new() } else { format!(" on {}", ask.on) };
        Rejection::Denied {
            problem: format!(
                "the scope of API token {} does not allow `{}`{object}",
                self.id, ask.verb
            ),
            next_step: "create a token with a wider --allow or --on; `holdfast token list` shows \
                        the scope of this one"
                .into(),
        }
    }
}

/// An API token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiToken {
    /// Log index of its creation.
    pub id: u64,
    /// What it is for; need not be unique.
    pub name: String,
    /// Identity as which it acts.
    pub holder: Actor,
    /// Subject that created it, such as `user:ada`.
    pub issuer: String,
    /// The most that it may do.
    pub scope: TokenScope,
    /// The token that created it. Revoking that one revokes this one.
    pub parent: Option<u64>,
    /// Serial of the holder's certificate that created it, or empty. Revoking that revokes the token.
    pub certificate: String,
    /// Time of its creation.
    pub created_at: Timestamp,
    /// Time at which it expires.
    pub expires_at: Timestamp,
}

impl ApiToken {
    /// Longest lifetime.
    pub const LONGEST: Duration = Duration::from_secs(366 * 86_400);
    /// Most tokens of a cluster.
    pub const MOST: usize = 2000;
    /// Most tokens of one holder.
    pub const MOST_OF_HOLDER: usize = 50;

    /// Returns the actor of a request that is sent with this token.
    pub fn actor(&self) -> Actor {
        let token = ActingToken {
            id: self.id,
            name: self.name.clone(),
            issuer: self.issuer.clone(),
            scope: self.scope.clone(),
        };
        Actor { token: Some(Box::new(token)), ..self.holder.clone() }
    }

    /// Returns `true` if an actor may list and revoke this token without [`Self::to_manage`].
    ///
    /// A token owns only itself and those that it created.
    pub fn is_owned_by(&self, actor: &Actor) -> bool {
        match &actor.token {
            Some(token) => self.id == token.id || self.parent == Some(token.id),
            None => self.is_held_by(actor) || self.issuer == actor.subject(),
        }
    }

    pub(crate) fn is_held_by(&self, actor: &Actor) -> bool {
        (self.holder.kind, &self.holder.name) == (actor.kind, &actor.name)
    }

    /// Returns the permission to create tokens for workloads, and to list and revoke all tokens.
    pub fn to_manage() -> Ask {
        Ask::new(Verb::Administer, "cluster", "tokens")
    }

    /// Returns `true` if an actor may list the tokens of everyone.
    pub fn may_list_all(rights: &Rights, actor: &Actor) -> bool {
        let audit = Ask { verb: Verb::Audit, on: String::new() };
        [Self::to_manage(), audit].iter().any(|ask| rights.check(actor, ask).is_ok())
    }
}

/// A token that is in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredApiToken {
    /// The token.
    pub token: ApiToken,
    /// Hash of its secret.
    pub digest: Hash,
}

/// A request for a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewApiToken {
    /// What it is for.
    pub name: String,
    /// Workload as which it acts; empty for the sender.
    pub workload: String,
    /// The most that it may do.
    pub scope: TokenScope,
    /// Time until it expires.
    pub lasting: Duration,
    /// Hash of its secret.
    pub digest: Hash,
    /// See [`ApiToken::certificate`].
    pub certificate: String,
}

/// What happened to an API token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApiTokenStep {
    /// It was created.
    Created,
    /// It was revoked, or its parent or certificate was.
    Revoked,
    /// It expired.
    Expired,
}

/// The audit event of an API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTokenChange {
    /// The token.
    pub token: ApiToken,
    /// What happened.
    pub step: ApiTokenStep,
    /// Reason for a revocation.
    pub reason: String,
}

impl ApiTokenChange {
    /// Name of the event.
    pub fn kind(&self) -> &'static str {
        match self.step {
            ApiTokenStep::Created => "token.created",
            ApiTokenStep::Revoked => "token.revoked",
            ApiTokenStep::Expired => "token.expired",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_is_within_another_only_if_it_covers_nothing_more() {
        let scope = |on: &str| TokenScope {
            allow: Vec::from([Verb::Read]),
            on: on.split_whitespace().map(String::from).collect(),
        };
        for (inner, outer, within) in [
            ("", "", true),
            ("service/shop", "", true),
            ("", "service/*", false),
            ("service/shop", "service/default/*", true),
            ("service/eu/*", "service/*", true),
            ("service/eu/a*", "service/eu/*", true),
            ("service/*", "service/default/*", false),
            ("service/a/*", "service/a*", false),
            ("service/a*", "service/ab*", false),
            ("service/shop zone/a.test", "service/shop", false),
        ] {
            assert_eq!(scope(inner).is_within(&scope(outer)), within, "{inner:?} in {outer:?}");
        }
    }
}

//! Who sends a command.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::logic_version::{SEVERAL_ISSUERS, SINGLE_SIGN_ON};
use serde::{Deserialize, Serialize};

use crate::access::api_tokens::ActingToken;

/// Kind of the actor that sends a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ActorKind {
    /// A person, identified by a certificate or by single sign-on.
    Person,
    /// A program, identified by a certificate, a token or a TSIG key.
    Workload,
    /// An agent of the cluster.
    Agent,
    /// The group itself, which acts on deadlines and on changes of leadership.
    System,
}

/// The person, program or agent that sends a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// Kind of this actor.
    pub kind: ActorKind,
    /// Name in the certificate, name of the agent, or `tsig:` and the name of a key.
    pub name: String,
    /// Groups that the actor's certificate names.
    pub groups: Vec<String>,
    /// The API token with which it acts, whose scope narrows its permissions.
    pub token: Option<Box<ActingToken>>,
}

impl Actor {
    /// Prefix of the names and groups that come from the identity provider.
    ///
    /// The cluster's CA issues no name with a colon, so these never equal those of its certificates.
    pub const SINGLE_SIGN_ON: &'static str = "oidc:";

    /// Start of the prefix `oidc-ISSUER:`, which the names and groups of a named issuer have.
    const NAMED_ISSUER: &'static str = "oidc-";

    /// Creates an actor that is in no group.
    pub fn new(kind: ActorKind, name: impl Into<String>) -> Self {
        Self { kind, name: name.into(), groups: Vec::new(), token: None }
    }

    /// Returns the name of a user or workload as bindings write it, such as `user:ada`.
    pub(crate) fn subject(&self) -> String {
        let kind = if self.kind == ActorKind::Workload { "workload" } else { "user" };
        format!("{kind}:{}", self.name)
    }

    /// Returns the same identity, without the limits of an API token.
    #[must_use]
    pub fn without_token(&self) -> Self {
        Self { groups: self.groups.clone(), ..Self::new(self.kind, self.name.clone()) }
    }

    /// Creates the actor of a user whom the identity provider has authenticated.
    pub fn single_sign_on(name: &str, groups: &[String]) -> Self {
        Self::from_issuer(ActorKind::Person, None, name, groups)
    }

    /// Creates the actor of an ID token. The issuer of `[oidc]` has no name.
    ///
    /// An issuer's name contains no colon, so no claim yields a name or group of another issuer.
    pub fn from_issuer(
        kind: ActorKind,
        issuer: Option<&str>,
        name: &str,
        groups: &[String],
    ) -> Self {
        let prefixed = |name: &str| match issuer {
            Some(issuer) => format!("{}{issuer}:{name}", Self::NAMED_ISSUER),
            None => format!("{}{name}", Self::SINGLE_SIGN_ON),
        };
        let groups = groups.iter().map(|group| prefixed(group)).collect();
        Self { groups, ..Self::new(kind, prefixed(name)) }
    }

    /// Returns the prefix of a name or group of single sign-on, such as `oidc:` or `oidc-github:`.
    pub fn issuer_prefix(name: &str) -> Option<&str> {
        let prefix = &name[..=name.find(':')?];
        (prefix == Self::SINGLE_SIGN_ON || prefix.starts_with(Self::NAMED_ISSUER)).then_some(prefix)
    }

    /// Returns the logic version from which the actor counts as one of single sign-on, if it does.
    pub fn min_logic_version_for_sso(&self) -> Option<u32> {
        let is_named = Self::issuer_prefix(&self.name)? != Self::SINGLE_SIGN_ON;
        match self.kind {
            ActorKind::Person | ActorKind::Workload if is_named => Some(SEVERAL_ISSUERS),
            ActorKind::Person => Some(SINGLE_SIGN_ON),
            _ => None,
        }
    }

    /// Returns `true` if the actor's identity comes from an identity provider.
    pub fn is_single_sign_on(&self) -> bool {
        self.min_logic_version_for_sso().is_some()
    }

    /// Returns the actor for commands that the group itself proposes.
    pub fn system() -> Self {
        Self::new(ActorKind::System, "holdfast")
    }
}

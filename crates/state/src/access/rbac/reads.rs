//! What an actor may read whose bindings have `limit_reads`, or whose API token has `on`.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::Labels;
use holdfast_ops::resource::{ResourceSpec, Resources, Verb};
use holdfast_types::id::{ResourceName, ServiceId};

use super::teams::asks_of;
use super::{Ask, Grant, Rights};
use crate::access::api_tokens::TokenScope;
use crate::audit::chain::Content;
use crate::log::command::Actor;
use crate::log::event::Event;

/// The places to which the reads of an actor are limited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadScope {
    /// `None` if the bindings allow all reads.
    grants: Option<Vec<Arc<Grant>>>,
    token: Option<TokenScope>,
}

/// Returns the scope of an actor's token if it names resources.
fn token_limit(actor: &Actor) -> Option<&TokenScope> {
    actor.token.as_ref().map(|token| &token.scope).filter(|scope| !scope.on.is_empty())
}

impl Rights {
    /// Returns the limit on an actor's reads; `None` if it may read everything, or nothing.
    pub fn read_scope(&self, actor: &Actor) -> Option<ReadScope> {
        let limited: Vec<_> = self.limited_readers(actor).cloned().collect();
        let is_limited = !limited.is_empty()
            && self.check(&actor.without_token(), &self.to_read_all(actor)).is_err();
        let (grants, token) = (is_limited.then_some(limited), token_limit(actor).cloned());
        (grants.is_some() || token.is_some()).then_some(ReadScope { grants, token })
    }

    /// Returns the right that an actor needs for an answer that is not filtered.
    pub fn to_read_all(&self, actor: &Actor) -> Ask {
        // No place covers `*`.
        let is_limited =
            token_limit(actor).is_some() || self.limited_readers(actor).next().is_some();
        let on = if is_limited { "*" } else { "" };
        Ask { verb: Verb::Read, on: String::from(on) }
    }

    fn limited_readers(&self, actor: &Actor) -> impl Iterator<Item = &Arc<Grant>> {
        let grants = self.grants_of(actor);
        grants.filter(|grant| grant.given.limit_reads && grant.allow.contains(&Verb::Read))
    }
}

impl ReadScope {
    /// Returns `true` if the scope has this object, such as `zone/example.test`.
    pub fn has(&self, object: &str) -> bool {
        let covers = |grants: &Vec<Arc<Grant>>| grants.iter().any(|it| it.given.covers(object));
        self.grants.as_ref().is_none_or(covers)
            && self.token.as_ref().is_none_or(|scope| scope.covers(object))
    }

    /// Returns the limit that the bindings alone set.
    #[must_use]
    pub fn without_token(&self) -> Self {
        Self { grants: self.grants.clone(), token: None }
    }

    /// Returns `true` if the scope has this service.
    pub fn has_service(&self, id: &ServiceId) -> bool {
        self.has(&format!("service/{id}"))
    }

    /// Returns `true` if the scope has an alert with these labels.
    pub fn has_alert(&self, labels: &Labels) -> bool {
        let ask = Ask::of_labels(Verb::Read, labels.get("namespace"), labels.get("service"));
        ask.is_some_and(|ask| self.has(&ask.on))
    }

    /// Returns `true` if the scope has a resource, by its name or by all services that it affects.
    pub fn has_resource(&self, name: &ResourceName, spec: &ResourceSpec, all: &Resources) -> bool {
        self.has(&format!("{}/{name}", spec.kind().noun()))
            || matches!(spec, ResourceSpec::Quota(_)) && self.has(&format!("service/{name}/*"))
            || asks_of(Verb::Read, spec, all)
                .is_some_and(|asks| asks.iter().all(|it| self.has(&it.on)))
    }

    /// Returns `true` if an audit record is about a service or a resource of the scope.
    pub fn has_record(&self, content: &Content) -> bool {
        match &content.event {
            Event::ResourceApplied { resource } => {
                self.has_resource(&resource.name, &resource.spec, &Resources::new())
            }
            _ => content.service.as_ref().is_some_and(|id| self.has_service(id)),
        }
    }
}

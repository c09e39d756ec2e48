//! `ChangeAccess`: requests for a role, and the decisions about them.
//!
//! Nobody approves their own request. An approver gives only what they could bind anyway, or what
//! they hold themselves for the whole time. Neither a grant nor the role breakglass counts for that.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_ops::resource::{Resource, ResourceSpec, Role, RoleBinding, Verb};
use holdfast_types::time::{Moment, Timestamp};

use crate::State;
use crate::access::elevation::{
    AccessChange, AccessDecision, AccessRequest, AccessWish, Elevations,
};
use crate::access::rbac::{Ask, Rights};
use crate::log::command::{Actor, ActorKind, Command, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::{check_order, not_found};

impl State {
    pub(crate) fn change_access(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &AccessChange,
    ) -> Result<Reply, Rejection> {
        if work.entry.actor.kind != ActorKind::Person {
            return Err(Rejection::Denied {
                problem: "only people ask for access, review that, and lock down".into(),
                next_step: "use a person's certificate (`holdfast ca issue user NAME`)".into(),
            });
        }
        match change {
            AccessChange::Request(wish) => self.request_access(work, wish),
            AccessChange::Review { id, decision, comment } => {
                check_comment(comment)?;
                self.review_access(work, *id, *decision, comment)
            }
            AccessChange::Lock { incident, lasting, reason } => {
                check_time_box(reason, *lasting)?;
                self.lock(work, *incident, *lasting, reason)
            }
            AccessChange::Unlock { reason } => {
                check_comment(reason)?;
                self.unlock(work, reason)
            }
        }
    }

    fn request_access(
        &mut self,
        work: &mut ApplyContext<'_>,
        wish: &AccessWish,
    ) -> Result<Reply, Rejection> {
        check_time_box(&wish.reason, wish.lasting)?;
        let at = self.data.at;
        let request = AccessRequest {
            id: work.index,
            by: work.entry.actor.name.clone(),
            wish: wish.clone(),
            requested_at: at,
            decision: None,
            reviewer: String::new(),
            comment: String::new(),
            until: None,
        };
        self.check_resource(&binding_of(&request, at + wish.lasting), Some(0))?;
        let is_live =
            |one: &&AccessRequest| one.is_open(at) || one.is_in_force(&self.data.resources, at);
        let all = &self.data.elevations.requests;
        let own = all.values().filter(is_live).filter(|one| one.by == request.by).count();
        let full = |what: &str, limit: usize| Rejection::LimitReached {
            what: format!("requests {what}that are open or in force"),
            limit: limit as u64,
        };
        if own >= Elevations::MOST_OF_ONE {
            return Err(full("of one person ", Elevations::MOST_OF_ONE));
        }
        if all.len() >= Elevations::MOST {
            let oldest = all.values().find(|one| !is_live(one)).map(|one| one.id);
            let oldest = oldest.ok_or_else(|| full("", Elevations::MOST))?;
            Arc::make_mut(self.data.unindexed().elevations).requests.remove(&oldest);
        }
        self.keep_request(work, request);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    fn review_access(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: u64,
        decision: AccessDecision,
        comment: &str,
    ) -> Result<Reply, Rejection> {
        let (actor, at) = (&work.entry.actor, self.data.at);
        let stored = self.data.elevations.requests.get(&id);
        let mut request = stored.ok_or_else(|| not_found("access request", id))?.clone();
        let is_in_force = request.is_in_force(&self.data.resources, at);
        let ends_grant = is_in_force && decision == AccessDecision::Revoke;
        if !ends_grant && !request.is_open(at) {
            let standing = request.standing(&self.data.resources, at);
            return Err(Rejection::Denied {
                problem: format!("request {id} is {standing}, so it cannot be decided so"),
                next_step: "`holdfast access list` shows all requests".into(),
            });
        }
        if decision != AccessDecision::Revoke {
            request.reviewer.clone_from(&actor.name);
        }
        if decision == AccessDecision::Approve {
            let until = at + request.wish.lasting;
            let binding = binding_of(&request, until);
            self.may_give(actor, &request, until)?;
            self.check_resource(&binding, Some(0))?;
            self.store_resource(work, binding);
            request.until = Some(until);
        } else {
            if actor.name != request.by {
                may_review(&self.index.rights, actor, &request)?;
            }
            if ends_grant {
                self.delete_resource(work, &request.binding(), None)?;
                request.until = Some(at);
            }
        }
        (request.decision, request.comment) = (Some(decision), comment.into());
        self.keep_request(work, request);
        Ok(Reply::Done)
    }

    fn keep_request(&mut self, work: &mut ApplyContext<'_>, request: AccessRequest) {
        work.emit(None, Event::AccessChanged(request.clone().into()));
        Arc::make_mut(self.data.unindexed().elevations).requests.insert(request.id, request);
    }

    /// Checks that an actor may grant a request until a time. Errors: it is their own, or asks for
    /// more than they may give.
    fn may_give(
        &self,
        actor: &Actor,
        request: &AccessRequest,
        until: Timestamp,
    ) -> Result<(), Rejection> {
        let denied = |problem: String| Rejection::Denied {
            problem,
            next_step: format!(
                "have an admin, or an approver who holds that role, run `holdfast access approve {}`",
                request.id
            ),
        };
        if self
            .index
            .rights
            .user_identity_matcher()
            .may_be_actor_or_token_issuer(&request.by, actor)
        {
            return Err(denied(format!("{} cannot approve their own request", actor.name)));
        }
        let all = &self.index.rights;
        let own = all.without(|name, binding| {
            let ends_before = binding.until.is_some_and(|end| end.0 < until);
            ends_before || all.is_breakglass(name) || self.data.elevations.granted(name)
        });
        if own.check(actor, &to_bind(request)).is_ok() {
            return Ok(());
        }
        let role = &request.wish.role;
        if role.as_str() == Role::BREAKGLASS {
            return Err(denied("only an admin gives the role breakglass".into()));
        }
        let verbs = Rights::verbs_of(&self.data.resources, role);
        // Places limit `audit` only there, so the loop below does not see it.
        let hold = Ask::to_hold();
        let gives_holds =
            verbs.contains(&Verb::Audit) && role_binding(request, until).covers(&hold.on);
        for verb in [Verb::Approve].into_iter().chain(verbs) {
            if let Some(place) = lacks(&own, actor, verb, &request.wish.on) {
                return Err(denied(format!(
                    "{} cannot give the role {role}: no binding of their own allows `{verb}` {place} until {until}",
                    actor.name
                )));
            }
        }
        if gives_holds && own.check(actor, &hold).is_err() {
            let name = &actor.name;
            return Err(denied(format!(
                "{name} cannot give the role {role}: no binding of their own allows `audit` on {} until {until}",
                hold.on
            )));
        }
        Ok(())
    }

    /// Checks that a grant changes no roles, bindings or credentials, by which it could outlast its time.
    pub(super) fn check_grant_ends(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<(), Rejection> {
        self.check_grant_does_not_outlast_actor(actor, command)?;
        let elevations = &self.data.elevations;
        let declared = command.declaration().filter(|_| !elevations.requests.is_empty());
        let ask = declared.map(|key| Ask::of_declaration(&key));
        let Some(ask) = ask.filter(|ask| ask.verb == Verb::Administer) else { return Ok(()) };
        let own = self.index.rights.without(|name, _| elevations.granted(name));
        own.check(actor, &ask).map(drop).map_err(|_| Rejection::Denied {
            problem: format!("a role that is granted for a time does not change {}", ask.on),
            next_step: "have a lasting admin make this change".into(),
        })
    }
}

/// Checks that an actor may deny or revoke the request of somebody else.
fn may_review(rights: &Rights, actor: &Actor, request: &AccessRequest) -> Result<(), Rejection> {
    let is_admin = rights.check(actor, &to_bind(request)).is_ok();
    let lacking = lacks(rights, actor, Verb::Approve, &request.wish.on);
    let Some(place) = lacking.filter(|_| !is_admin) else { return Ok(()) };
    Err(Rejection::Denied {
        problem: format!("user:{} has no role that allows `approve` {place}", actor.name),
        next_step: format!("ask an approver, an admin, or {}", request.by),
    })
}

/// Returns the first of these places in all of which an actor does not have a verb, in words.
fn lacks(rights: &Rights, actor: &Actor, verb: Verb, places: &[String]) -> Option<String> {
    let is_denied = |on: String| rights.check(actor, &Ask { verb, on }).is_err();
    if places.is_empty() {
        // Only a binding without places covers this one.
        return is_denied("*".into()).then(|| "everywhere".to_string());
    }
    // `service/*` has all namespaces, though it reads like a name in the default one.
    let deepest = |place: &String| match place.ends_with("/*") {
        true => format!("{place}/*"),
        false => place.clone(),
    };
    let lacking = places.iter().find(|place| is_denied(deepest(place)));
    // A grant reads everything, whatever its places.
    let reads_less = verb == Verb::Read && is_denied("*".into());
    lacking.map(|place| format!("on {place}")).or_else(|| reads_less.then(|| "everywhere".into()))
}

/// Returns the right to declare the binding of a request.
fn to_bind(request: &AccessRequest) -> Ask {
    Ask::to_declare("binding", request.binding().name)
}

fn role_binding(request: &AccessRequest, until: Timestamp) -> RoleBinding {
    RoleBinding {
        role: request.wish.role.clone(),
        subjects: Vec::from([format!("user:{}", request.by)]),
        on: request.wish.on.clone(),
        until: Some(Moment(until)),
        limit_reads: false,
    }
}

fn binding_of(request: &AccessRequest, until: Timestamp) -> Resource {
    let binding = role_binding(request, until);
    Resource { name: request.binding().name, spec: ResourceSpec::Binding(binding) }
}

/// Checks the reason and the duration of a grant or a lockdown.
fn check_time_box(reason: &str, lasting: Duration) -> Result<(), Rejection> {
    let [least, most] = Elevations::LASTING;
    if !(least..=most).contains(&lasting) {
        return Err(Rejection::InvalidOrder("a grant or a lockdown must last 1s to 24h".into()));
    }
    check_order(reason, "", lasting)
}

fn check_comment(comment: &str) -> Result<(), Rejection> {
    match comment.len() > LONGEST_REASON {
        true => Err(Rejection::InvalidOrder("the reason is longer than 500 bytes".into())),
        false => Ok(()),
    }
}

//! Access control: derives rights from roles and bindings, and checks actors against them.
//!
//! ```text
//! Role ─┐
//!       ├─▶ Rights: by subject, what is allowed and where ─▶ may(actor, ask)? ─▶ the binding that allows it, or a denial
//! Binding ┘
//! ```
//!
//! A request is denied unless a binding allows it. Places limit changes, and with `limit_reads`
//! also reads. Agents and the group itself are not checked, because an agent's key is stored beside
//! the state. Without any binding, people may do everything, and programs everything
//! but [`Verb::Administer`] and [`Verb::Approve`]. The same holds before logic version `RBAC`.
//!
//! `apply` judges changes in the log's order, so a right that was withdrawn is gone everywhere at
//! once.

mod ask;
mod credentials;
mod reads;
mod single_sign_on;
mod teams;

pub use ask::Ask;
pub use reads::ReadScope;
pub(crate) use teams::is_of_other_team;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::{
    ResourceKey, ResourceKind, ResourceSpec, Resources, Role, RoleBinding, Verb,
};
use holdfast_types::id::ResourceName;
use holdfast_types::time::Timestamp;

use crate::access::persons::UserIdentityMatcher;
use crate::log::command::{Actor, ActorKind, Rejection};

/// Prefix of the actor's name for a dynamic update, which the zone's own rules judge.
const SIGNED: &str = "tsig:";
/// Precision with which the last use of a binding is recorded.
const A_DAY: Duration = Duration::from_secs(86_400);
/// Kind that people on call declare with `order`, and programs that send alerts with `declare`.
const SILENCE: &str = "silence";
/// The only object that the verb `audit` changes.
const HOLDS: &str = "cluster/holds";
/// Number of administrators that a denial names.
const MOST_ADMINS: usize = 3;
/// End of a denial's stored next step, with a command that lacks its verb.
const INCOMPLETE_COMMAND: &str = "; `holdfast access can-i` says what is allowed";

/// Returns the part of a denial's next step that clients get.
///
/// `apply` stores the whole text with the result of a request, so every agent must write the same.
pub fn shown_step(stored: &str) -> &str {
    stored.strip_suffix(INCOMPLETE_COMMAND).unwrap_or(stored)
}

/// Verbs that a binding grants, and the places where they hold.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Grant {
    binding: ResourceName,
    allow: Vec<Verb>,
    given: RoleBinding,
    /// `true` if each use has to be reported.
    is_breakglass: bool,
}

/// Rights of every subject, derived from roles and bindings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    by_subject: BTreeMap<String, Vec<Arc<Grant>>>,
    /// The logic version whose rules apply.
    logic_version: u32,
    /// Bindings to the role breakglass.
    breakglass: BTreeSet<ResourceName>,
    /// Bindings that reserve receivers for their subjects.
    of_receivers: Vec<Arc<Grant>>,
}

impl Rights {
    /// Derives the rights from these roles and bindings, by the rules of a logic version.
    pub fn of(resources: &Resources, logic_version: u32) -> Self {
        let mut rights = Self { logic_version, ..Self::default() };
        for (key, state) in ResourceKind::Binding.among(resources) {
            let ResourceSpec::Binding(given) = &state.spec else { continue };
            let own_role = declared_role(resources, &given.role);
            let is_breakglass = given.role.as_str() == Role::BREAKGLASS && own_role.is_none();
            if is_breakglass {
                rights.breakglass.insert(key.name.clone());
            }
            let mut allow = allowed_by(own_role, &given.role);
            // Exports and proofs cover the whole audit log.
            allow.retain(|verb| *verb != Verb::Audit || !given.limit_reads);
            let grant = Arc::new(Grant {
                binding: key.name.clone(),
                allow,
                given: given.clone(),
                is_breakglass,
            });
            if given.on.iter().any(|place| place.starts_with("receiver/")) {
                rights.of_receivers.push(grant.clone());
            }
            for subject in &given.subjects {
                rights.by_subject.entry(subject.clone()).or_default().push(grant.clone());
            }
        }
        rights
    }

    /// Returns the binding that allows an actor's request; `None` if it needs none. Errors: the
    /// denial, with the people who can allow it.
    pub fn check(&self, actor: &Actor, ask: &Ask) -> Result<Option<&ResourceName>, Rejection> {
        let Some(subject) = subject_of(actor) else { return Ok(None) };
        credentials::check_scope(actor, ask)?;
        self.check_bound(actor)?;
        let is_open = self.by_subject.is_empty();
        let is_for_people = matches!(ask.verb, Verb::Administer | Verb::Approve);
        if is_open && (actor.kind == ActorKind::Person || !is_for_people) {
            return Ok(None);
        }
        if let Some(binding) = self.binding_for(actor, ask) {
            return Ok(Some(binding));
        }
        let place = if ask.on.is_empty() { String::new() } else { format!(" on {}", ask.on) };
        let roles: Vec<&str> = Role::suggested(ask.verb).collect();
        let next_step = match is_open {
            true => "use a person's certificate (`holdfast ca issue user NAME`)".into(),
            false => format!(
                "ask an admin ({}) to bind {subject} to a role with `{}`, such as \
                 {}{INCOMPLETE_COMMAND}",
                self.admins().join(", "),
                ask.verb,
                roles.join(" or ")
            ),
        };
        let problem = format!("{subject} has no role that allows `{}`{place}", ask.verb);
        Err(Rejection::Denied { problem, next_step })
    }

    /// Returns the binding that allows an actor to recover the cluster by force; `None` if it needs
    /// none. Errors: see [`Rights::check`].
    ///
    /// The role breakglass allows it, too, and no other change of members.
    pub fn check_recovery(&self, actor: &Actor) -> Result<Option<&ResourceName>, Rejection> {
        let members = Ask::new(Verb::Administer, "cluster", "members");
        credentials::check_scope(actor, &members)?;
        self.check(actor, &members).or_else(|denied| {
            let mut breakglass = self.grants_of(actor).filter(|grant| grant.is_breakglass);
            let grant = breakglass.find(|grant| grant.given.covers(&members.on));
            grant.map(|grant| Some(&grant.binding)).ok_or(denied)
        })
    }

    /// Returns the rule by which two-person features tell persons apart.
    pub fn user_identity_matcher(&self) -> UserIdentityMatcher {
        UserIdentityMatcher::at(self.logic_version)
    }

    /// Returns `true` if a binding gives the role breakglass, so each use has to be reported.
    pub fn is_breakglass(&self, binding: &ResourceName) -> bool {
        self.breakglass.contains(binding)
    }

    /// Returns the binding to the role breakglass that allows a request, whatever others allow.
    pub(crate) fn breakglass_for(&self, actor: &Actor, ask: &Ask) -> Option<&ResourceName> {
        let mut grants = self.grants_of(actor).filter(|grant| grant.is_breakglass);
        let covers = |grant: &Grant| ask.on.is_empty() || grant.given.covers(&ask.on);
        grants.find(|grant| allows(&grant.allow, ask) && covers(grant)).map(|grant| &grant.binding)
    }

    /// Returns the rights that are left without some bindings.
    #[must_use]
    pub fn without(&self, is_gone: impl Fn(&ResourceName, &RoleBinding) -> bool) -> Self {
        let mut left = self.clone();
        // Subjects stay, because everything is allowed where there is none.
        for grants in left.by_subject.values_mut() {
            grants.retain(|grant| !is_gone(&grant.binding, &grant.given));
        }
        left
    }

    /// Returns the time at which the first binding of an actor ends, if one does.
    pub fn first_end(&self, actor: &Actor) -> Option<Timestamp> {
        self.grants_of(actor).filter_map(|grant| grant.given.until).map(|until| until.0).min()
    }

    /// Returns `true` if a workload may report on a service only because every workload may report
    /// on every service, through a role without `declare`.
    pub(crate) fn has_only_wildcard_grant(&self, actor: &Actor, report: &Ask) -> bool {
        let is_blanket = |grant: &Arc<Grant>| {
            grant.given.on.is_empty()
                && grant.given.subjects.iter().any(|subject| subject == "workload:*")
                && !grant.allow.contains(&Verb::Declare)
        };
        let mut grants = self
            .grants_of(actor)
            .filter(|grant| allows(&grant.allow, report) && grant.given.covers(&report.on));
        !self.by_subject.is_empty() && grants.all(is_blanket)
    }

    /// Returns the verbs that a role allows.
    pub(crate) fn verbs_of(resources: &Resources, role: &ResourceName) -> Vec<Verb> {
        allowed_by(declared_role(resources, role), role)
    }

    /// Returns the binding that allows the request.
    ///
    /// One to the role breakglass only counts if no other does.
    fn binding_for(&self, actor: &Actor, ask: &Ask) -> Option<&ResourceName> {
        let anywhere =
            |grant: &Grant| ask.on.is_empty() || !(is_placed(ask) || grant.given.limit_reads);
        let first = |is_breakglass: bool| {
            self.grants_of(actor).find(|grant| {
                grant.is_breakglass == is_breakglass
                    && allows(&grant.allow, ask)
                    && (anywhere(grant) || grant.given.covers(&ask.on))
            })
        };
        first(false).or_else(|| first(true)).map(|grant| &grant.binding)
    }

    /// Returns what the bindings of an actor grant.
    fn grants_of(&self, actor: &Actor) -> impl Iterator<Item = &Arc<Grant>> {
        let has_wildcards = !self.is_single_sign_on(actor);
        let everybody = match actor.kind {
            ActorKind::Workload => "workload:*",
            _ => "user:*",
        };
        let everybody = has_wildcards.then(|| String::from(everybody));
        let groups = actor.groups.iter().map(|group| format!("group:{group}"));
        let any_group = (has_wildcards && !actor.groups.is_empty()).then(|| "group:*".into());
        let subjects = subject_of(actor).into_iter().chain(everybody);
        let subjects = subjects.chain(groups).chain(any_group);
        subjects.filter_map(move |subject| self.by_subject.get(&subject)).flatten()
    }

    /// Returns the first subjects that may administer the cluster.
    fn admins(&self) -> Vec<&str> {
        let is_admin = |(_, grants): &(&String, &Vec<Arc<Grant>>)| {
            grants.iter().any(|grant| grant.given.is_lasting_admin())
        };
        let admins = self.by_subject.iter().filter(is_admin);
        admins.map(|(subject, _)| subject.as_str()).take(MOST_ADMINS).collect()
    }
}

/// Returns the name by which bindings know an actor; `None` if its rights are not checked.
fn subject_of(actor: &Actor) -> Option<String> {
    match actor.kind {
        ActorKind::Agent | ActorKind::System => None,
        ActorKind::Workload if actor.name.starts_with(SIGNED) => None,
        ActorKind::Person | ActorKind::Workload => Some(actor.subject()),
    }
}

/// Returns `true` if the last recorded use of a binding is too old and has to be recorded anew.
pub fn is_use_news(
    used: &BTreeMap<ResourceName, Timestamp>,
    binding: &ResourceName,
    at: Timestamp,
) -> bool {
    used.get(binding).is_none_or(|used| at.since(*used) >= A_DAY)
}

/// Returns `true` if one of these verbs allows a request.
fn allows(verbs: &[Verb], ask: &Ask) -> bool {
    let is_silence = ask.on.split_once('/').is_some_and(|(kind, _)| kind == SILENCE);
    let other = (is_silence && ask.verb == Verb::Order).then_some(Verb::Declare);
    verbs.contains(&ask.verb) || other.is_some_and(|other| verbs.contains(&other))
}

/// Returns `true` if places limit this right in every binding, as they do for changes.
fn is_placed(ask: &Ask) -> bool {
    match ask.verb {
        Verb::Read => false,
        Verb::Audit => ask.on == HOLDS,
        _ => true,
    }
}

/// Returns the verbs that a role of this name allows, which the cluster may have declared.
fn allowed_by(declared: Option<&Role>, name: &ResourceName) -> Vec<Verb> {
    let declared = declared.map(|role| role.allow.as_slice());
    let allow = Role::built_in(name).or(declared).or_else(|| Role::unless_declared(name));
    allow.unwrap_or_default().to_vec()
}

fn declared_role<'a>(resources: &'a Resources, name: &ResourceName) -> Option<&'a Role> {
    let key = ResourceKey { kind: ResourceKind::Role, name: name.clone() };
    match &resources.get(&key)?.spec {
        ResourceSpec::Role(role) => Some(role),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::ResourceState;
    use holdfast_types::stored::LOGIC_VERSION;

    use super::*;
    use crate::audit::retention::RetentionChange;
    use crate::log::command::Command;

    #[test]
    fn people_on_call_and_programs_that_send_alerts_may_silence() {
        for (role, silence, maintenance, receiver) in [
            ("viewer", false, false, false),
            ("operator", true, true, false),
            (Role::DEPLOYER, true, false, true),
        ] {
            let rights = Rights::of(&bound(&[role]), LOGIC_VERSION);
            let actor = Actor::new(ActorKind::Person, role);
            let may = |kind| rights.check(&actor, &Ask::to_declare(kind, "x")).is_ok();
            let allowed = ["silence", "maintenance", "receiver"].map(may);
            assert_eq!(allowed, [silence, maintenance, receiver], "{role}");
        }
    }

    #[test]
    fn places_limit_legal_holds_and_no_reading_of_the_audit_log() {
        for (place, holds) in
            [("service/shop", false), ("cluster/holds", true), ("cluster/*", true)]
        {
            let spec = ResourceSpec::Binding(RoleBinding {
                role: "admin".parse().expect("a name"),
                subjects: Vec::from([String::from("user:ann")]),
                on: Vec::from([String::from(place)]),
                until: None,
                limit_reads: false,
            });
            let mut resources = Resources::new();
            let key = "binding/team".parse().expect("a key");
            resources.insert(key, Arc::new(ResourceState { spec, revision: 0 }));
            let (rights, ann) =
                (Rights::of(&resources, LOGIC_VERSION), Actor::new(ActorKind::Person, "ann"));
            let change = RetentionChange::ReleaseHold(7);
            let release = Command::ChangeRetention { change, reason: "case 7".into() };
            let ask = Ask::of(&release, |_| None).expect("it needs a right");
            assert_eq!(rights.check(&ann, &ask).is_ok(), holds, "{place}");
            let read = Ask::new(Verb::Audit, "service", "other");
            assert!(rights.check(&ann, &read).is_ok(), "{place}");
        }
    }

    /// Resources with a binding of each role to a user of the same name.
    fn bound(roles: &[&str]) -> Resources {
        let mut resources = Resources::new();
        for role in roles {
            let spec = ResourceSpec::Binding(RoleBinding {
                role: role.parse().expect("a name"),
                subjects: Vec::from([format!("user:{role}")]),
                on: Vec::new(),
                until: None,
                limit_reads: false,
            });
            let key = format!("binding/{role}").parse().expect("a key");
            resources.insert(key, Arc::new(ResourceState { spec, revision: 0 }));
        }
        resources
    }

    #[test]
    fn the_role_breakglass_allows_orders_and_a_recovery_and_no_change_of_members() {
        let rights = Rights::of(&bound(&["breakglass", "operator", "admin"]), LOGIC_VERSION);
        let members = Ask::new(Verb::Administer, "cluster", "members");
        let order = Ask::new(Verb::Order, "service", "shop");
        for (name, orders, recovers, changes) in [
            ("breakglass", true, true, false),
            ("operator", true, false, false),
            ("admin", true, true, true),
        ] {
            let actor = Actor::new(ActorKind::Person, name);
            assert_eq!(rights.check(&actor, &order).is_ok(), orders, "{name}");
            assert_eq!(rights.check_recovery(&actor).is_ok(), recovers, "{name}");
            assert_eq!(rights.check(&actor, &members).is_ok(), changes, "{name}");
        }
    }

    #[test]
    fn a_declared_role_keeps_its_meaning_under_the_name_of_a_later_one() {
        let mut resources = bound(&["approver", "breakglass"]);
        let [approve, order, keys] =
            [Verb::Approve, Verb::Order, Verb::Keys].map(|verb| Ask { verb, on: String::new() });
        let may = |resources: &Resources, name, ask| {
            let actor = Actor::new(ActorKind::Person, name);
            Rights::of(resources, LOGIC_VERSION).check(&actor, ask).is_ok()
        };
        assert!(may(&resources, "approver", &approve) && may(&resources, "breakglass", &order));
        for name in ["approver", "breakglass"] {
            let spec = ResourceSpec::Role(Role { allow: Vec::from([Verb::Keys]) });
            let key = format!("role/{name}").parse().expect("a key");
            resources.insert(key, Arc::new(ResourceState { spec, revision: 0 }));
            assert!(may(&resources, name, &keys), "{name}");
            assert!(!may(&resources, name, &approve) && !may(&resources, name, &order), "{name}");
        }
        let binding = ResourceName::new("breakglass").expect("a name");
        assert!(
            !Rights::of(&resources, LOGIC_VERSION).is_breakglass(&binding),
            "it is a role like others"
        );
    }

    #[test]
    fn clients_are_told_who_can_help_and_no_incomplete_command() {
        let name = |name| ResourceName::new(name).expect("a name");
        let spec = ResourceSpec::Binding(RoleBinding {
            role: name(Role::ADMIN),
            subjects: Vec::from([String::from("user:root")]),
            on: Vec::new(),
            until: None,
            limit_reads: false,
        });
        let key = ResourceKey { kind: ResourceKind::Binding, name: name("admins") };
        let mut resources = Resources::new();
        resources.insert(key, Arc::new(ResourceState { spec, revision: 0 }));
        let rights = Rights::of(&resources, LOGIC_VERSION);
        let program = Actor::new(ActorKind::Workload, "batch-one");
        let denied = rights.check(&program, &Ask::new(Verb::Report, "service", "batch"));
        let Rejection::Denied { next_step, .. } = denied.expect_err("nobody bound it") else {
            panic!("another rejection");
        };
        let told = "ask an admin (user:root) to bind workload:batch-one to a role with \
            `report`, such as registrar or deployer or maintainer or admin";
        assert_eq!(shown_step(&next_step), told);
        // The stored text is part of the state that agents compare.
        assert_eq!(next_step, format!("{told}; `holdfast access can-i` says what is allowed"));
    }
}

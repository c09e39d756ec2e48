//! Freezes: refuse declared changes of services and zones at planned times.
//!
//! Only commands of clients are checked. So the group still takes back what nobody confirmed.
//! Whoever approves an exception applies it under their own name, and cannot use it.

mod traffic;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_ops::alert::{Labels, labels_of_service, labels_of_zone};
use holdfast_ops::resource::{
    Freeze, Resource, ResourceKey, ResourceKind, ResourceSpec, Risk, Verb, Waiver,
};
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::logic_version::{ANOTHER_PERSON, EARLY_WARNINGS, FROZEN_MOVES};
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::access::persons::OWN_WAIVER_EXPLANATION;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, ActorKind, Command, Rejection};
use crate::regions::registry::ZoneMove;
use crate::resources::revision::DeclarationKey;
use crate::resources::window_schedule::under_way;

impl State {
    /// Checks that no freeze refuses a command. Errors: the freeze, its end and whom to ask.
    pub(crate) fn check_freezes(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        if let Command::MoveZone(ZoneMove::Release { apex, to }) = command
            && *to != self.data.group
        {
            return self.check_leaving(actor, apex);
        }
        let Some(key) = command.declaration() else {
            return self.check_traffic_freezes(actor, command.change());
        };
        if matches!(key, DeclarationKey::Resource(_)) {
            return Ok(());
        }
        let freezes: Vec<_> = self.freezes().collect();
        if freezes.is_empty() {
            return Ok(());
        }
        let Some((risk, labels)) = self.risk_of(&key, command) else { return Ok(()) };
        self.check_against(&freezes, actor, &key, risk, labels)
    }

    /// Checks a zone's move against the region's own freezes, for which the move is a deletion.
    fn check_leaving(&self, actor: &Actor, apex: &DnsName) -> Result<(), Rejection> {
        if self.data.logic_version < FROZEN_MOVES || !self.data.group.is_regional() {
            return Ok(());
        }
        let is_own = |name: &ResourceName| {
            let key = ResourceKey { kind: ResourceKind::Freeze, name: name.clone() };
            self.data.inheritance.as_ref().is_none_or(|had| !had.keys.contains(&key))
        };
        let own: Vec<_> = self.freezes().filter(|(name, ..)| is_own(name)).collect();
        for key in self.declarations_within(apex) {
            let Some(labels) = self.stored_labels(&key) else { continue };
            self.check_against(&own, actor, &key, Risk::High, labels)?;
        }
        Ok(())
    }

    /// Checks that no freeze refuses taking a service or a zone out of its set.
    pub(super) fn check_leaving_set(
        &self,
        actor: &Actor,
        key: &DeclarationKey,
    ) -> Result<(), Rejection> {
        let Some(labels) = self.stored_labels(key) else { return Ok(()) };
        self.check_against(&self.freezes().collect::<Vec<_>>(), actor, key, Risk::Medium, labels)
    }

    fn check_against(
        &self,
        freezes: &[(&ResourceName, &Freeze, Timestamp)],
        actor: &Actor,
        key: &DeclarationKey,
        risk: Risk,
        labels: Labels,
    ) -> Result<(), Rejection> {
        let version = self.data.logic_version;
        let needs_others = version >= EARLY_WARNINGS;
        let is_usable =
            |waiver: &Waiver| !needs_others || self.is_waived_by_other_person(waiver, actor);
        let refuses = |freeze: &Freeze| {
            freeze.refuses_change_with_waiver_filter(&labels, risk, self.data.at, is_usable)
        };
        let refusing = freezes.iter().copied().find(|(_, freeze, _)| refuses(freeze));
        let Some((name, freeze, until)) = refusing else { return Ok(()) };
        let Freeze { reason, ask, .. } = freeze;
        let mut problem =
            format!("freeze {name} refuses this change of {key} until {until}: {reason}");
        if version >= ANOTHER_PERSON && !freeze.refuses(&labels, risk, self.data.at, &actor.name) {
            problem = format!("{problem}; {OWN_WAIVER_EXPLANATION}");
        }
        let next_step = match needs_others {
            true => {
                format!("wait, or have somebody else ({ask}) run `{}`", waive(name, key, version))
            }
            false => format!("wait, or ask {ask} for a `holdfast freeze waive {name}`"),
        };
        Err(Rejection::Frozen { problem, next_step })
    }

    fn is_waived_by_other_person(&self, waiver: &Waiver, actor: &Actor) -> bool {
        !self
            .index
            .rights
            .user_identity_matcher()
            .may_be_actor_or_token_issuer(&waiver.approved_by, actor)
    }

    /// Returns the right that a command needs which only adds waivers to a stored freeze.
    ///
    /// So people can approve exceptions who may not change the freeze itself.
    pub(crate) fn ask_to_waive(&self, command: &Command) -> Option<Ask> {
        let Command::ApplyResource { resource, .. } = command.change() else { return None };
        if self.data.logic_version < EARLY_WARNINGS {
            return None;
        }
        let without_waivers =
            |freeze: &Freeze| Freeze { waivers: Vec::new(), ..Freeze::clone(freeze) };
        let new = freeze_in(&resource.spec)?;
        let stored = freeze_in(&self.data.resources.get(&resource.key())?.spec)?;
        let adds = self.new_waivers(resource).next().is_some();
        let is_same = adds && without_waivers(new) == without_waivers(stored);
        is_same.then(|| Ask::new(Verb::Approve, ResourceKind::Freeze.noun(), &resource.name))
    }

    /// Checks that an actor may approve the new waivers of a freeze. Errors: it lacks the right, or
    /// a waiver names another person.
    pub(crate) fn may_waive(&self, actor: &Actor, resource: &Resource) -> Result<(), Rejection> {
        let mut waivers = self.new_waivers(resource).peekable();
        let is_free = self.data.logic_version < EARLY_WARNINGS || actor.kind == ActorKind::System;
        if is_free || waivers.peek().is_none() {
            return Ok(());
        }
        let ask = Ask::new(Verb::Approve, ResourceKind::Freeze.noun(), &resource.name);
        self.index.rights.check(actor, &ask)?;
        self.index.rights.user_identity_matcher().require_human_user(actor, "waive a freeze")?;
        let other = waivers.find(|waiver| waiver.approved_by != actor.name);
        let Some(Waiver { approved_by, .. }) = other else { return Ok(()) };
        let problem =
            format!("{} cannot approve a waiver in the name of {approved_by}", actor.name);
        let command = format!("holdfast freeze waive {} --for 1h --match MATCHER", resource.name);
        let next_step = format!("have {approved_by} run `{command}`");
        Err(Rejection::Denied { problem, next_step })
    }

    /// Returns the waivers of a declared freeze that the stored one does not have.
    fn new_waivers<'a>(&'a self, resource: &'a Resource) -> impl Iterator<Item = &'a Waiver> {
        let stored = self.data.resources.get(&resource.key());
        let stored = stored.and_then(|stored| freeze_in(&stored.spec));
        let stored = stored.map(|freeze| freeze.waivers.as_slice()).unwrap_or_default();
        let declared = freeze_in(&resource.spec).into_iter().flat_map(|freeze| &freeze.waivers);
        declared.filter(move |waiver| !stored.contains(waiver))
    }

    /// Returns a freeze that forbids a drill of these services, or of the group if there are none.
    ///
    /// A drill is as risky as a deletion, so every freeze of a service forbids it.
    pub(crate) fn freeze_of_drill<'a>(
        &self,
        services: impl Iterator<Item = &'a ServiceId>,
        by: &Actor,
    ) -> Option<&ResourceName> {
        let keys = services.cloned().map(DeclarationKey::Service);
        let mut all: Vec<Labels> = keys.filter_map(|key| self.stored_labels(&key)).collect();
        if all.is_empty() {
            all.push(Labels::default());
        }
        let is_usable = |waiver: &Waiver| self.is_waived_by_other_person(waiver, by);
        let refuses = |freeze: &Freeze| {
            all.iter().any(|labels| {
                freeze.refuses_change_with_waiver_filter(
                    labels,
                    Risk::High,
                    self.data.at,
                    is_usable,
                )
            })
        };
        self.freezes().find(|(_, freeze, _)| refuses(freeze)).map(|(name, ..)| name)
    }

    /// Returns the freezes that are under way, each with its end.
    fn freezes(&self) -> impl Iterator<Item = (&ResourceName, &Freeze, Timestamp)> {
        ResourceKind::Freeze.among(&self.data.plans).filter_map(move |(key, plan)| {
            let span = under_way(&plan.spans, self.data.at)?;
            let freeze = freeze_in(&self.data.resources.get(key)?.spec)?;
            Some((&key.name, freeze, span.until))
        })
    }

    /// Returns the risk of a declared change, with the labels of what it is about.
    ///
    /// `None` means that the command changes nothing.
    fn risk_of(&self, key: &DeclarationKey, command: &Command) -> Option<(Risk, Labels)> {
        let set = self.new_set(key, command);
        let stays = set.is_none();
        let (risk, new) = match command.change() {
            Command::ApplyService { service, .. } => match self.data.services.get(&service.id) {
                Some(stored) if stays && *stored.declared() == *service => return None,
                Some(_) => (Risk::Medium, None),
                None => (Risk::Low, Some(labels_of_service(service, set))),
            },
            Command::ApplyZone { zone, .. } => match self.data.zones.get(&zone.name) {
                Some(stored) if stays && *stored.zone == *zone => return None,
                Some(_) => (Risk::Medium, None),
                None => (Risk::Low, Some(labels_of_zone(zone, set))),
            },
            Command::PatchZone { patch, .. } => {
                let stored = &self.data.zones.get(&patch.head.name)?.zone;
                if stays && patch.applied_to(stored).is_some_and(|zone| zone == **stored) {
                    return None;
                }
                (Risk::Medium, None)
            }
            Command::DeleteService { .. } | Command::DeleteZone { .. } => (Risk::High, None),
            _ => return None,
        };
        // The stored labels count, so that no change takes itself out of a freeze.
        Some((risk, new.or_else(|| self.stored_labels(key))?))
    }

    /// Returns the manifest set into which a command moves a declaration. Freezes match it as `owner`.
    fn new_set<'a>(&self, key: &DeclarationKey, command: &'a Command) -> Option<&'a String> {
        let Command::Noted { note, .. } = command else { return None };
        let stored = self.data.owners.get(&key.to_string());
        let moves = stored.is_none_or(|set| note.takes_over && *set != note.owner);
        let counts = self.data.logic_version >= FROZEN_MOVES && !note.owner.is_empty();
        (counts && moves).then_some(&note.owner)
    }

    fn stored_labels(&self, key: &DeclarationKey) -> Option<Labels> {
        let owner = self.data.owners.get(&key.to_string());
        match key {
            DeclarationKey::Service(id) => {
                Some(labels_of_service(&self.data.services.get(id)?.spec, owner))
            }
            DeclarationKey::Zone(name) => {
                Some(labels_of_zone(&self.data.zones.get(name)?.zone, owner))
            }
            DeclarationKey::Resource(_) => None,
        }
    }
}

/// Returns the command that lets others change one declaration, and no other.
fn waive(freeze: &ResourceName, key: &DeclarationKey, version: u32) -> String {
    let matcher = match key {
        DeclarationKey::Service(id) if version >= FROZEN_MOVES => {
            format!("namespace={} --match service={}", id.namespace(), id.name())
        }
        DeclarationKey::Service(id) => format!("service={}", id.name()),
        DeclarationKey::Zone(name) => format!("zone={name}"),
        DeclarationKey::Resource(key) => key.to_string(),
    };
    format!("holdfast freeze waive {freeze} --for 1h --match {matcher}")
}

fn freeze_in(spec: &ResourceSpec) -> Option<&Freeze> {
    match spec {
        ResourceSpec::Freeze(freeze) => Some(freeze),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use holdfast_ops::alert::Span;
    use holdfast_ops::resource::{Period, RoleBinding};
    use holdfast_types::id::GroupId;
    use holdfast_types::spec::fixtures::{service, zone};
    use holdfast_types::time::Moment;

    use super::*;
    use crate::log::command::Reply;
    use crate::log::event::Event;
    use crate::resources::revision::Note;
    use crate::resources::window_schedule::Plan;
    use crate::testing::StateDriver;

    /// Applies a command of a person, or of the group itself.
    fn apply(state: &mut State, by: &str, command: Command) -> Result<Reply, Rejection> {
        let person = (!by.is_empty()).then(|| Actor::new(ActorKind::Person, by));
        let index = state.index() + 1;
        let actor = person.unwrap_or_else(Actor::system);
        state.try_apply(Timestamp(index), actor, command)
    }

    fn declare(name: &str, spec: ResourceSpec) -> Command {
        let resource = Resource { name: name.parse().expect("a name"), spec };
        Command::ApplyResource { resource, if_revision: None }
    }

    /// A freeze of everything, with a waiver by each of these people.
    fn freeze(approved_by: &[&str]) -> Command {
        let waiver = |by: &&str| Waiver {
            approved_by: String::from(*by),
            until: Moment(Timestamp(1_000)),
            matchers: Vec::new().into(),
        };
        let freeze = Freeze {
            matchers: Vec::new().into(),
            risk: Risk::Low,
            traffic: false,
            reason: "the best weeks".into(),
            ask: "releases".into(),
            start: "2026-01-01T00:00 UTC".into(),
            duration: Period(Duration::from_secs(1)),
            repeat: None,
            except: Vec::new(),
            waivers: approved_by.iter().map(waiver).collect(),
        };
        declare("peak", ResourceSpec::Freeze(freeze))
    }

    /// A frozen service, with ann as admin, bob as approver and cat as deployer.
    fn frozen() -> State {
        frozen_under(State::LOGIC_VERSION)
    }

    fn frozen_under(version: u32) -> State {
        let mut state = State::new(GroupId(1));
        let mut must = |command| apply(&mut state, "", command).expect("possible");
        must(Command::RaiseLogicVersion { version });
        must(Command::ApplyZone { zone: zone(), if_revision: None });
        must(Command::ApplyService { service: service(), if_revision: None });
        for (name, role) in [("ann", "admin"), ("bob", "approver"), ("cat", "deployer")] {
            let binding = RoleBinding {
                role: role.parse().expect("a name"),
                subjects: Vec::from([format!("user:{name}")]),
                on: Vec::new(),
                until: None,
                limit_reads: false,
            };
            must(declare(name, ResourceSpec::Binding(binding)));
        }
        let key = "binding/people".parse().expect("a key");
        must(Command::DeleteResource { key, if_revision: None });
        let Reply::Stored { revision, .. } = must(freeze(&[])) else { panic!("it is new") };
        let until = Timestamp(1_000);
        let spans = Vec::from([Span { from: Timestamp(0), until }]);
        let plan = Plan { declared: revision, rules: "2026c".into(), until, spans };
        let key = "freeze/peak".parse().expect("a key");
        must(Command::RecordPlan { term: 1, key, plan });
        state
    }

    #[test]
    fn nobody_uses_a_waiver_that_they_approved() {
        let mut state = frozen();
        let delete = || Command::DeleteService { id: service().id, if_revision: None };
        let is_frozen =
            |result: &Result<Reply, Rejection>| matches!(result, Err(Rejection::Frozen { .. }));
        let refused = apply(&mut state, "cat", delete());
        let Err(Rejection::Frozen { next_step, .. }) = &refused else { panic!("{refused:?}") };
        let command =
            "`holdfast freeze waive peak --for 1h --match namespace=default --match service=shop`";
        assert!(next_step.ends_with(command), "{next_step}");
        apply(&mut state, "ann", freeze(&["ann"])).expect("an admin may approve");
        assert!(is_frozen(&apply(&mut state, "ann", delete())), "ann approved it herself");
        assert_eq!(apply(&mut state, "cat", delete()), Ok(Reply::Done));
    }

    #[test]
    fn people_approve_in_their_own_name_and_only_with_the_right_to_it() {
        let mut state = frozen();
        for (by, approved_by, expected) in [
            ("cat", "cat", Some("user:cat has no role that allows `approve` on freeze/peak")),
            ("bob", "ann", Some("bob cannot approve a waiver in the name of ann")),
            ("ann", "bob", Some("ann cannot approve a waiver in the name of bob")),
            ("bob", "bob", None),
        ] {
            let refused = apply(&mut state, by, freeze(&[approved_by])).err();
            let refused = refused.map(|refused| refused.to_string());
            assert_eq!(refused.as_deref(), expected, "{by} as {approved_by}");
        }
        // The right to approve changes nothing else.
        let key = "freeze/peak".parse().expect("a key");
        let end = Command::DeleteResource { key, if_revision: None };
        let refused = apply(&mut state, "bob", end).expect_err("bob gives no orders");
        assert!(refused.to_string().contains("`order` on freeze/peak"), "{refused}");
    }

    /// Replaces the freeze, and keeps its times.
    fn edit(state: &mut State, approved_by: &[&str], change: impl FnOnce(&mut Freeze)) {
        let Command::ApplyResource { resource, .. } = freeze(approved_by) else { unreachable!() };
        let mut freeze = freeze_in(&resource.spec).expect("a freeze").clone();
        change(&mut freeze);
        apply(state, "", declare("peak", ResourceSpec::Freeze(freeze))).expect("possible");
    }

    fn cover(state: &mut State, matcher: &str) {
        edit(state, &[], |freeze| freeze.matchers = Vec::from([String::from(matcher)]).into());
    }

    fn new_service(namespace: &str) -> Command {
        let mut service = service();
        service.id = format!("{namespace}/shop").parse().expect("an id");
        service.dns.name = format!("{namespace}-shop.example.test").parse().expect("a name");
        Command::ApplyService { service, if_revision: None }
    }

    fn in_set(set: &str, command: &Command) -> Command {
        command.clone().noted(Note { owner: set.into(), takes_over: true, ..Note::default() })
    }

    fn refusal(state: &mut State, command: Command) -> Option<&'static str> {
        apply(state, "cat", command).err().map(|refused| refused.reason())
    }

    #[test]
    fn a_move_to_another_set_is_frozen() {
        for (version, expected) in [(17, None), (18, Some("FROZEN"))] {
            let mut state = frozen_under(version);
            cover(&mut state, "owner=pay");
            for same in [
                Command::ApplyService { service: service(), if_revision: None },
                Command::ApplyZone { zone: zone(), if_revision: None },
            ] {
                assert_eq!(refusal(&mut state, in_set("pay", &same)), None, "not yet covered");
                assert_eq!(refusal(&mut state, in_set("pay", &same)), None, "no change");
                assert_eq!(refusal(&mut state, in_set("other", &same)), expected);
            }
            assert_eq!(refusal(&mut state, in_set("pay", &new_service("a"))), expected);
        }
    }

    #[test]
    fn a_move_to_another_set_is_audited() {
        let mut state = frozen();
        cover(&mut state, "namespace=b");
        apply(&mut state, "cat", in_set("pay", &new_service("a"))).expect("it is not covered");
        let command = in_set("other", &new_service("a"));
        let records = state.apply_next(Timestamp(0), Actor::system(), command).records;
        let reason = "service/a/shop moved from the set pay to the set other".into();
        let expected = Event::ChangeExplained { reason, ticket: String::new() };
        assert!(records.iter().any(|record| record.content.event == expected), "{records:?}");
    }

    #[test]
    fn the_suggested_waiver_covers_one_namespace() {
        let mut state = frozen();
        let refused = apply(&mut state, "cat", new_service("a"));
        let Err(Rejection::Frozen { next_step, .. }) = &refused else { panic!("{refused:?}") };
        let matchers = next_step.trim_end_matches('`').split(" --match ").skip(1);
        let matchers: Vec<String> = matchers.map(String::from).collect();
        edit(&mut state, &["bob"], |freeze| freeze.waivers[0].matchers = matchers.into());
        assert_eq!(refusal(&mut state, new_service("a")), None);
        assert_eq!(refusal(&mut state, new_service("b")), Some("FROZEN"));
    }

    #[test]
    fn a_registration_joins_a_frozen_service_but_creates_none() {
        use holdfast_failover::registration::{LeasedRegistration, PoolEndpoint};

        let register = |name: &str| {
            let mut manifest = service();
            manifest.id = name.parse().expect("an id");
            manifest.dns.name = format!("{name}.example.test").parse().expect("a name");
            let pool = manifest.pools[0].name.clone();
            let mut endpoint = manifest.pools[0].endpoints[0].clone();
            endpoint.name = "w1".parse().expect("a name");
            endpoint.address = "10.1.0.1".parse().expect("an address");
            Command::RegisterLeased(LeasedRegistration {
                service: manifest.id.clone(),
                lease: "hosts".parse().expect("a name"),
                ttl: Duration::from_secs(60),
                endpoints: Vec::from([PoolEndpoint { pool, endpoint }]),
                replace: false,
                if_revision: None,
                create: Some(manifest.into()),
            })
        };
        let mut state = frozen();
        let refused = apply(&mut state, "ann", register("cart"));
        assert!(matches!(refused, Err(Rejection::Frozen { .. })), "{refused:?}");
        assert_eq!(state.data.services.len(), 1);
        apply(&mut state, "ann", register("shop")).expect("the service exists");
    }
}

//! `ApplyResource` and `DeleteResource`: store and delete declared resources, which can also
//! expire.
//!
//! A declaration that a resource refers to must exist, and cannot be deleted.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;

use holdfast_ops::resource::{
    Resource, ResourceKey, ResourceKind, ResourceSpec, ResourceState, Role, Slo,
};
use holdfast_types::id::ResourceName;
use holdfast_types::logic_version::{
    BINDING_FIRST_USE, BREAKGLASS_ROLES, FIXED_SLO_SERVICE, MONITORING_LIMITS, UNSIGNED_WEBHOOKS,
    WINDOWS_BY_LABEL,
};
use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::Timestamp;

use crate::State;
use crate::log::command::{Actor, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::validate::{Declared, check_revision, not_found};

impl State {
    pub(crate) fn apply_resource(
        &mut self,
        work: &mut ApplyContext<'_>,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        // The check compiles the matchers of the copy that is stored.
        let resource = resource.clone();
        let declared = match work.is_revert() {
            true => self.check_resource_without_quota(&resource, if_revision)?,
            false => self.check_resource(&resource, if_revision)?,
        };
        if !declared.changed {
            return Ok(declared.into());
        }
        self.store_resource(work, resource);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    /// Checks a declared resource and returns its effect, without changing the state.
    pub fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        let declared = self.check_resource_without_quota(resource, if_revision)?;
        if declared.changed {
            self.check_resource_quota(resource)?;
        }
        Ok(declared)
    }

    fn check_resource_without_quota(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        if self.data.logic_version >= MONITORING_LIMITS {
            self.check_cost(resource)?;
        }
        self.check_place_kinds(resource)?;
        self.check_rules_of_older_versions(&resource.spec).map_err(Rejection::InvalidSpec)?;
        resource.validate_at_any_cost().map_err(Rejection::InvalidSpec)?;
        let key = resource.key();
        let stored = self.data.resources.get(&key);
        let revision = stored.map_or(0, |state| state.revision);
        check_revision(&key, if_revision, revision)?;
        if stored.is_some_and(|stored| stored.spec == resource.spec) {
            return Ok(Declared { revision, changed: false });
        }
        if stored.is_none() && self.is_built_in(&key) && !self.was_declared(&key) {
            return Err(Rejection::InvalidSpec(Role::name_is_taken(&resource.name)));
        }
        let state = ResourceState { spec: resource.spec.clone(), revision };
        for (field, needed) in state.references() {
            if !self.is_declared(&needed) {
                let problem = format!("there is no {}; declare it first", in_words(&needed));
                return Err(Rejection::InvalidSpec(spec_error(field, problem)));
            }
        }
        if let Some(at) = state.ends_at().filter(|at| *at <= self.data.at) {
            return Err(Rejection::InvalidSpec(spec_error("until", format!("{at} is past"))));
        }
        resource.spec.validate_at(self.data.at).map_err(Rejection::InvalidSpec)?;
        if let ResourceSpec::Slo(slo) = &resource.spec
            && let Some(service) = self.data.services.get(&slo.service)
        {
            slo.validate_for(&service.spec).map_err(Rejection::InvalidSpec)?;
            self.check_same_service(&resource.name, slo)?;
        }
        let of_kind = || key.kind.among(&self.data.resources).count();
        if stored.is_none() && of_kind() >= ResourceKind::LIMIT {
            let (what, limit) = (key.kind.plural(), ResourceKind::LIMIT);
            return Err(Rejection::LimitReached { what, limit: limit as u64 });
        }
        self.check_inheritable(resource)?;
        self.check_depth(resource)?;
        self.check_hook_type(resource)?;
        self.check_fault(&resource.spec)?;
        self.check_services_of(&resource.spec)?;
        self.keep_an_admin(&key, Some(&state))?;
        Ok(Declared { revision, changed: true })
    }

    pub(crate) fn delete_resource(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &ResourceKey,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        let missing = || not_found(key.kind.noun(), &key.name);
        let stored = self.data.resources.get(key).ok_or_else(missing)?;
        check_revision(key, if_revision, stored.revision)?;
        self.check_unused(&DeclarationKey::Resource(key.clone()))?;
        self.check_no_fence(key)?;
        self.keep_an_admin(key, None)?;
        self.drop_resource(work, key);
        Ok(Reply::Done)
    }

    /// Applies the rules that a later logic version than the one in force has relaxed.
    fn check_rules_of_older_versions(&self, spec: &ResourceSpec) -> Result<(), SpecError> {
        let version = self.data.logic_version;
        match spec {
            ResourceSpec::Receiver(receiver) if version < UNSIGNED_WEBHOOKS => {
                receiver.check_signing_secrets()
            }
            ResourceSpec::Maintenance(window) if version < WINDOWS_BY_LABEL => {
                window.check_matchers(false)
            }
            _ => Ok(()),
        }
    }

    /// Checks the cost of a resource's matchers before they are compiled.
    ///
    /// A kind that an earlier release left above its budget accepts changes that add no cost.
    fn check_cost(&self, resource: &Resource) -> Result<(), Rejection> {
        resource.spec.check_cost().map_err(Rejection::InvalidSpec)?;
        let key = resource.key();
        let before = self.data.resources.get(&key).map_or(0, |stored| stored.spec.cost());
        let added = resource.spec.cost().saturating_sub(before) as u128;
        let limit = ResourceKind::MOST_KIND_COST as u64;
        if added == 0 || self.index.resources.cost_of(key.kind) + added <= limit.into() {
            return Ok(());
        }
        let what = format!("units of matcher cost in all {}", key.kind.plural());
        Err(Rejection::LimitReached { what, limit })
    }

    /// Checks that an objective takes its name from no other service, whose ledger would be lost.
    fn check_same_service(&self, name: &ResourceName, slo: &Slo) -> Result<(), Rejection> {
        let other = Slo::named(&self.data.resources, name).filter(|one| one.service != slo.service);
        let Some(other) = other.filter(|_| self.data.logic_version >= FIXED_SLO_SERVICE) else {
            return Ok(());
        };
        let problem = format!(
            "objective {name} measures {}; choose another name, or delete that objective first",
            other.service
        );
        Err(Rejection::InvalidSpec(spec_error("service", problem)))
    }

    fn is_declared(&self, key: &DeclarationKey) -> bool {
        match key {
            DeclarationKey::Zone(name) => self.data.zones.contains_key(name),
            DeclarationKey::Service(id) => self.data.services.contains_key(id),
            DeclarationKey::Resource(key) => {
                self.data.resources.contains_key(key) || self.is_built_in(key)
            }
        }
    }

    /// Returns `true` if this is a role that the group has unless it declares its own.
    fn is_built_in(&self, key: &ResourceKey) -> bool {
        self.data.logic_version >= BREAKGLASS_ROLES
            && key.kind == ResourceKind::Role
            && Role::unless_declared(&key.name).is_some()
    }

    /// Returns `true` if the history has the resource, so that a deletion can be reverted.
    fn was_declared(&self, key: &ResourceKey) -> bool {
        let name = DeclarationKey::Resource(key.clone()).to_string();
        self.data.revisions.contains_key(&name)
    }

    /// Checks that a declaration can be deleted. Errors: a resource refers to it.
    pub(crate) fn check_unused(&self, key: &DeclarationKey) -> Result<(), Rejection> {
        let names_it = |state: &ResourceState| {
            state.references().into_iter().find(|(_, needed)| needed == key).map(|(field, _)| field)
        };
        let mut users = self.index.resources.users_of(key);
        let user = users.find_map(|user| Some((user, names_it(self.data.resources.get(user)?)?)));
        let Some((user, field)) = user else { return Ok(()) };
        Err(Rejection::InUse {
            name: in_words(key),
            user: format!("{user}, under {field}"),
            next_step: format!("delete {user}, or change its {field}, first"),
        })
    }

    pub(crate) fn drop_resource(&mut self, work: &mut ApplyContext<'_>, key: &ResourceKey) {
        self.monitor(|monitor| monitor.end_silence(key));
        self.end_window(work, key);
        let before = self.declared_resource(key);
        self.touch_triggered(work, key);
        self.remove_resource(key);
        self.touch_ruled(work, key);
        self.drill_changed(key);
        self.handle_provider_change(key);
        match key.kind {
            ResourceKind::Binding => {
                Arc::make_mut(self.data.unindexed().bindings_used).remove(&key.name);
            }
            ResourceKind::Plan => {
                self.data.unindexed().fired.remove(&key.name);
            }
            ResourceKind::Receiver => {
                Arc::make_mut(self.data.unindexed().outbox).forget(&key.name);
            }
            _ => {}
        }
        work.emit(None, Event::ResourceDeleted { key: key.clone() });
        self.record_revision(work, &DeclarationKey::Resource(key.clone()), before);
    }

    /// Checks that somebody keeps the right to change roles, members and settings. Errors: nobody
    /// would.
    fn keep_an_admin(
        &self,
        key: &ResourceKey,
        new: Option<&ResourceState>,
    ) -> Result<(), Rejection> {
        let is_admin = |state: &ResourceState| {
            let ResourceSpec::Binding(binding) = &state.spec else { return false };
            binding.is_lasting_admin()
        };
        let others = || self.data.resources.iter().filter(|(known, _)| *known != key);
        let stays = key.kind != ResourceKind::Binding
            || new.is_some_and(is_admin)
            || others().any(|(_, state)| is_admin(state));
        if stays {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: "this would leave the cluster without an admin".into(),
            next_step: "bind a person or a group to the role admin first, without `on` and `until`"
                .into(),
        })
    }

    /// Stores a resource that was checked.
    pub(crate) fn store_resource(&mut self, work: &mut ApplyContext<'_>, resource: Resource) {
        let key = resource.key();
        self.monitor(|monitor| monitor.end_silence(&key));
        self.end_window(work, &key);
        let before = self.declared_resource(&key);
        let event = Event::ResourceApplied { resource: resource.clone() };
        let state = ResourceState { spec: resource.spec, revision: work.index };
        self.touch_triggered(work, &key);
        self.mark_hook_services_for_evaluation(work, &key);
        self.put_resource(&key, state);
        self.mark_hook_services_for_evaluation(work, &key);
        self.touch_triggered(work, &key);
        self.begin_window(work, &key);
        self.touch_ruled(work, &key);
        self.drill_changed(&key);
        self.handle_provider_change(&key);
        if key.kind == ResourceKind::Binding && self.data.logic_version < BINDING_FIRST_USE {
            let at = self.data.at;
            Arc::make_mut(self.data.unindexed().bindings_used).insert(key.name.clone(), at);
        }
        let key = DeclarationKey::Resource(key);
        work.emit(None, event);
        self.record_revision(work, &key, before);
    }

    fn declared_resource(&self, key: &ResourceKey) -> Option<(u64, Declaration)> {
        let state = self.data.resources.get(key)?;
        let resource = Resource { name: key.name.clone(), spec: state.spec.clone() };
        Some((state.revision, Declaration::Resource(Box::new(resource))))
    }

    /// Deletes the resources that have expired.
    pub(crate) fn expire_resources(&mut self, work: &mut ApplyContext<'_>, at: Timestamp) {
        while let Some((end, key)) = self.index.ends.first().cloned()
            && end <= at
        {
            let revision = self.data.resources.get(&key).map_or(0, |state| state.revision);
            self.work_as(work, Actor::system(), "", |state, own| state.drop_resource(own, &key));
            let name = DeclarationKey::Resource(key).to_string();
            self.follow_revision(&name, revision, work.index);
        }
    }
}

/// Returns the name of a declaration in a sentence, such as `service shop`.
fn in_words(key: &DeclarationKey) -> String {
    key.to_string().replacen('/', " ", 1)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::time::Duration;

    use holdfast_ops::resource::{RoleBinding, Verb};
    use holdfast_types::id::{GroupId, ResourceName};
    use holdfast_types::spec::fixtures::{service, zone};

    use super::*;
    use crate::log::command::{ActorKind, Command};
    use crate::testing::StateDriver;

    fn apply(state: &mut State, command: Command) -> Result<Reply, Rejection> {
        apply_as(state, Actor::system(), command)
    }

    fn apply_as(state: &mut State, actor: Actor, command: Command) -> Result<Reply, Rejection> {
        let index = state.index() + 1;
        state.try_apply(Timestamp(index), actor, command)
    }

    #[test]
    fn unsigned_webhooks_and_windows_by_label_need_version_19() {
        let webhook = serde_json::json!({ "type": "webhook", "url": "https://hook.example/" });
        let window = serde_json::json!({
            "matchers": ["env=prod"],
            "effects": ["drain"],
            "reason": "new racks",
            "start": "2027-03-28T02:30 UTC",
            "duration": "2h",
        });
        for (kind, written) in
            [(ResourceKind::Receiver, webhook), (ResourceKind::Maintenance, window)]
        {
            let spec = ResourceSpec::read(kind, written).expect("it can be read");
            let mut state = State::new(GroupId(1));
            for version in [18, 19] {
                apply(&mut state, Command::RaiseLogicVersion { version }).expect("possible");
                let result = apply(&mut state, declare("x", spec.clone()));
                assert_eq!(result.is_ok(), version == 19, "{kind} at {version}: {result:?}");
            }
        }
    }

    #[test]
    fn what_a_resource_refers_to_must_exist_and_cannot_be_deleted() {
        let (zone, service) = (zone(), service());
        let delete_service = Command::DeleteService { id: service.id.clone(), if_revision: None };
        let written = serde_json::json!({ "services": ["shop"] });
        let journey = ResourceSpec::read(ResourceKind::Journey, written).expect("it can be read");
        let mut state = State::new(GroupId(1));
        let version = State::LOGIC_VERSION;
        apply(&mut state, Command::RaiseLogicVersion { version }).expect("possible");
        let problem = "there is no service shop; declare it first";
        let refused = Err(Rejection::InvalidSpec(spec_error("services", problem)));
        assert_eq!(apply(&mut state, declare("x", journey.clone())), refused);
        let cause = refused.as_ref().err().and_then(Rejection::refusal_cause);
        assert_eq!(cause, Some(crate::log::command::RefusalCause::UnknownService));
        apply(&mut state, Command::ApplyZone { zone, if_revision: None }).expect("possible");
        apply(&mut state, Command::ApplyService { service, if_revision: None }).expect("possible");
        apply(&mut state, declare("x", journey)).expect("it exists");
        let in_use = Rejection::InUse {
            name: "service shop".into(),
            user: "journey x, under services".into(),
            next_step: "delete journey x, or change its services, first".into(),
        };
        assert_eq!(apply(&mut state, delete_service.clone()), Err(in_use));
        let key = "journey/x".parse().expect("a key");
        apply(&mut state, Command::DeleteResource { key, if_revision: None }).expect("unused");
        assert_eq!(apply(&mut state, delete_service), Ok(Reply::Done));
    }

    #[test]
    fn the_view_follows_the_thresholds_of_latency_slos() {
        let slo = |threshold: &str| {
            let written = serde_json::json!({
                "service": "shop", "target": 99.9, "indicator": "latency", "threshold": threshold,
            });
            declare("fast", ResourceSpec::read(ResourceKind::Slo, written).expect("it can be read"))
        };
        let key = "slo/fast".parse().expect("a key");
        let mut state = State::new(GroupId(1));
        for (command, millis) in [
            (Command::RaiseLogicVersion { version: State::LOGIC_VERSION }, None),
            (Command::ApplyZone { zone: zone(), if_revision: None }, None),
            (Command::ApplyService { service: service(), if_revision: None }, None),
            (slo("200ms"), Some(200)),
            (slo("300ms"), Some(300)),
            (Command::DeleteResource { key, if_revision: None }, None),
        ] {
            apply(&mut state, command).expect("possible");
            let expected = millis.map(|millis| (service().id, Duration::from_millis(millis)));
            for view in [state.view(), State::restore(state.snapshot().clone()).view()] {
                let found: Vec<_> = view.latency_thresholds.values().cloned().collect();
                assert_eq!(found, expected.as_slice());
            }
        }
    }

    fn declare(name: &str, spec: ResourceSpec) -> Command {
        let resource = Resource { name: name.parse().expect("a name"), spec };
        Command::ApplyResource { resource, if_revision: None }
    }

    #[test]
    fn a_declared_role_stays_when_every_cluster_gets_one_of_its_name() {
        let role = |verb| ResourceSpec::Role(Role { allow: Vec::from([verb]) });
        let binding = ResourceSpec::Binding(RoleBinding {
            role: "approver".parse().expect("a name"),
            subjects: Vec::from([String::from("user:bob")]),
            on: Vec::new(),
            until: None,
            limit_reads: false,
        });
        let mut older = State::new(GroupId(1));
        apply(&mut older, Command::RaiseLogicVersion { version: 8 }).expect("possible");
        let mut new = older.clone();
        let problem = "there is no role approver; declare it first";
        let refused = Err(Rejection::InvalidSpec(spec_error("role", problem)));
        assert_eq!(apply(&mut older, declare("bob", binding.clone())), refused);
        apply(&mut older, declare("approver", role(Verb::Keys))).expect("the name is free");
        for state in [&mut older, &mut new] {
            apply(state, Command::RaiseLogicVersion { version: BREAKGLASS_ROLES })
                .expect("possible");
            apply(state, declare("bob", binding.clone())).expect("there is such a role");
        }
        apply(&mut older, declare("approver", role(Verb::Audit))).expect("it is its own");
        let taken = Role::name_is_taken(&"approver".parse().expect("a name"));
        let refused = Err(Rejection::InvalidSpec(taken));
        assert_eq!(apply(&mut new, declare("approver", role(Verb::Audit))), refused);
        let key = "role/approver".parse().expect("a key");
        let forget = Command::DeleteResource { key, if_revision: None };
        let in_use = apply(&mut older, forget).expect_err("bob would get other rights");
        assert!(matches!(in_use, Rejection::InUse { .. }), "{in_use}");
    }

    #[test]
    fn the_first_use_of_a_binding_is_recorded_at_once() {
        let people: ResourceName = "people".parse().expect("a name");
        let used = |state: &State| state.data.bindings_used.get(&people).copied();
        // By older rules, the declaration itself counts as the use of that day.
        for (version, declared, after_use) in
            [(7, Some(Timestamp(1)), Some(Timestamp(1))), (8, None, Some(Timestamp(2)))]
        {
            let mut state = State::new(GroupId(1));
            apply(&mut state, Command::RaiseLogicVersion { version }).expect("possible");
            assert_eq!(used(&state), declared, "under version {version}");
            let ann = Actor::new(ActorKind::Person, "ann");
            let pause = Command::Pause { reason: "x".into(), lasting: Duration::from_secs(60) };
            apply_as(&mut state, ann, pause).expect("people may");
            assert_eq!(used(&state), after_use, "under version {version}");
        }
    }
}

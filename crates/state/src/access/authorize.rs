//! Checks the sender's rights and freezes before anything else, and creates the first bindings when roles come
//! into force.

mod indirect;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use holdfast_ops::resource::{Resource, ResourceSpec, ResourceState, Role, RoleBinding, Verb};
use holdfast_types::id::ResourceName;
use holdfast_types::logic_version::{PROVISIONAL_RIGHTS, RBAC, TEAM_OWNERSHIP};
use holdfast_types::name::DnsName;
use holdfast_types::spec::Service;

use crate::State;
use crate::access::credentials::CredentialChange;
use crate::access::rbac::{Ask, Rights, is_use_news};
use crate::log::command::{Actor, Command, Rejection};
use crate::pipeline::ApplyContext;
use crate::resources::revision::Declaration;
use crate::view::publish::zone_of;

/// The binding that allows a request, if it needs one, or the denial.
type Used<'a> = Result<Option<&'a ResourceName>, Rejection>;

impl State {
    /// Checks that the sender has the right to the command. Errors: the denial.
    pub(crate) fn authorize(&mut self, work: &mut ApplyContext<'_>) -> Result<(), Rejection> {
        let (actor, command) = (&work.entry.actor, &work.entry.command);
        let binding = match command {
            Command::RecoverGroup { .. } => self.binding_to_recover(actor),
            _ => self.may(actor, command)?,
        };
        self.record_use(work, binding.as_ref());
        Ok(())
    }

    /// Records that the sender used a binding, if it needed one.
    pub(crate) fn record_use(
        &mut self,
        work: &mut ApplyContext<'_>,
        binding: Option<&ResourceName>,
    ) {
        let Some(binding) = binding else { return };
        let at = self.data.at;
        if is_use_news(&self.data.bindings_used, binding, at) {
            Arc::make_mut(self.data.unindexed().bindings_used).insert(binding.clone(), at);
        }
        if self.index.rights.is_breakglass(binding) {
            self.report_breakglass(work, binding);
        }
    }

    /// Like [`Self::may`] for whoever approves a command. Lockdowns and freezes judge its requester.
    pub(super) fn may_second(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<Option<ResourceName>, Rejection> {
        let binding = self.has_right(actor, command)?;
        self.check_grant_ends(actor, command)?;
        let overrides = self.may_override(actor, command)?;
        Ok(self.index.rights.to_record(binding.as_ref(), overrides.as_ref()).cloned())
    }

    /// Returns the binding that allows an actor's command; `None` if it needs none. Errors: the
    /// denial, or the freeze or safety rule that refuses the change.
    pub fn may(&self, actor: &Actor, command: &Command) -> Result<Option<ResourceName>, Rejection> {
        if let Command::SetSwitches { on, off, reason } = command {
            return self.authorize_set_switches(actor, on, off, reason);
        }
        let binding = self.has_right(actor, command)?;
        self.check_inherited(actor, command)?;
        self.check_grant_ends(actor, command)?;
        let binding = self.check_lockdown(actor, command)?.or(binding);
        self.check_freezes(actor, command)?;
        let overrides = self.may_override(actor, command)?;
        // A use of the role breakglass is never hidden behind another binding.
        Ok(overrides.filter(|binding| self.index.rights.is_breakglass(binding)).or(binding))
    }

    fn has_right(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<Option<ResourceName>, Rejection> {
        if self.data.logic_version < RBAC {
            return Ok(None);
        }
        self.index.rights.check_bound(actor)?;
        self.check_api_token(actor, command)?;
        let service_of = |id| Some(self.data.overrides.get(&id)?.service.clone());
        let Some(ask) = Ask::of(command, service_of) else { return Ok(None) };
        let ask = self.refine_required_permission(actor, command, ask)?;
        let binding = self.check_command(actor, &ask, command)?.cloned();
        let binding = self.may_run(actor, command)?.or(binding);
        let indirect = self.may_affect(actor, command)?;
        let binding = self.index.rights.to_record(binding.as_ref(), indirect).cloned();
        let after = match command.change() {
            Command::ApplyService { service, .. } => {
                self.may_take_name(actor, service)?;
                return Ok(binding);
            }
            Command::ApplyResource { resource, .. } => {
                self.may_announce(actor, resource)?;
                self.may_waive(actor, resource)?;
                self.may_approve(actor, resource)?;
                let state = ResourceState { spec: resource.spec.clone(), revision: 0 };
                let mut after = self.data.resources.clone();
                after.insert(resource.key(), Arc::new(state));
                after
            }
            Command::DeleteResource { key, .. } => {
                let mut after = self.data.resources.clone();
                after.remove(key);
                after
            }
            Command::SettleChange { id, .. } => {
                // Whoever keeps or restores a declaration needs the right to declare it.
                let run = self.data.pending.get(id);
                for undo in run.iter().flat_map(|run| &run.changes) {
                    if let Ok(key) = undo.name.parse() {
                        self.check_command(actor, &Ask::of_declaration(&key), command)?;
                    }
                }
                return Ok(binding);
            }
            _ => return Ok(binding),
        };
        // Whoever changes rights can take the change back, so that a slip locks nobody out.
        let keeps_right = ask.verb != Verb::Administer
            || Rights::of(&after, self.data.logic_version).check(actor, &ask).is_ok();
        if keeps_right || self.reverts(command) {
            return Ok(binding);
        }
        let mut next_step = String::from(
            "keep a binding to the role admin for yourself, or have another admin make this change",
        );
        if self.data.logic_version >= PROVISIONAL_RIGHTS {
            next_step += ", or apply it with --confirm-within";
        }
        let problem = format!("after this, {} could not take it back", actor.name);
        Err(Rejection::Denied { problem, next_step })
    }

    /// Returns the right that replaces the general one of a command, given its sender and the state.
    fn refine_required_permission(
        &self,
        actor: &Actor,
        command: &Command,
        ask: Ask,
    ) -> Result<Ask, Rejection> {
        let ask =
            self.ask_to_waive(command).or_else(|| self.ask_to_approve(command)).unwrap_or(ask);
        Ok(match command.change() {
            Command::ReleaseAuthorization { service, endpoint, .. } => {
                Ask::to_release(actor, service, endpoint)?
            }
            Command::ChangeGuardCall { service, endpoint, .. } => {
                Ask::for_hook_calls(actor, service, endpoint)?
            }
            Command::ChangeCredentials(CredentialChange::CreateApiToken(new))
                if !new.workload.is_empty() =>
            {
                self.index.rights.token_management_permission(actor, &new.workload)
            }
            // The export of a team has its quota, which it may apply unchanged.
            Command::ApplyResource { resource, .. } if self.repeats_quota(actor, resource) => {
                Ask::to_declare("service", format_args!("{}/*", resource.name))
            }
            _ => self.ask_to_count(command).unwrap_or(ask),
        })
    }

    /// Checks a right, and words a denial as the logic version in force does.
    pub(crate) fn check_right(&self, actor: &Actor, ask: &Ask) -> Used<'_> {
        match self.data.logic_version < TEAM_OWNERSHIP {
            true => self.index.rights.check(actor, ask),
            false => self.index.rights.require(actor, ask),
        }
    }

    /// Checks a right to a declaration, which gets the content `new` if it is a resource.
    pub(crate) fn check_right_to(
        &self,
        actor: &Actor,
        ask: &Ask,
        new: Option<&ResourceSpec>,
    ) -> Used<'_> {
        match self.data.logic_version < TEAM_OWNERSHIP {
            true => self.index.rights.check(actor, ask),
            false => self.index.rights.require_declared(actor, ask, &self.data.resources, new),
        }
    }

    /// Checks one of the rights that a command needs.
    pub(super) fn check_command(&self, actor: &Actor, ask: &Ask, command: &Command) -> Used<'_> {
        let new = match command.change() {
            Command::ApplyResource { resource, .. } => Some(&resource.spec),
            Command::DeleteResource { .. } => None,
            Command::SettleChange { id, .. } => {
                let mut changes =
                    self.data.pending.get(id).into_iter().flat_map(|run| &run.changes);
                match changes.find(|undo| undo.name == ask.on).and_then(|undo| undo.before.as_ref())
                {
                    Some(Declaration::Resource(before)) => Some(&before.spec),
                    _ => None,
                }
            }
            other => {
                return self.check_right(actor, ask).or_else(|denial| {
                    let narrower = self.narrower_ask(actor, other);
                    narrower.and_then(|ask| self.check_right(actor, &ask).ok()).ok_or(denial)
                });
            }
        };
        self.check_right_to(actor, ask, new)
    }

    /// Returns the right of a team that suffices in place of `cluster/alerts` or `cluster/hooks`.
    fn narrower_ask(&self, actor: &Actor, command: &Command) -> Option<Ask> {
        match command {
            _ if self.data.logic_version < TEAM_OWNERSHIP => None,
            Command::AcknowledgeAlert { key, .. } => {
                let labels = &self.data.alerts.get(key)?.labels;
                Ask::of_labels(Verb::Order, labels.get("namespace"), labels.get("service"))
            }
            Command::TestHook(test) => {
                // The call reveals the endpoints of its service to the hook.
                if let Some(id) = &test.service {
                    self.check_right(actor, &Ask::new(Verb::Order, "service", id)).ok()?;
                }
                Some(Ask::new(Verb::Order, "hook", &test.hook))
            }
            Command::ChangeOutbox { to, .. } => {
                Some(Ask::new(Verb::Order, "receiver", &to.receiver))
            }
            _ => None,
        }
    }

    /// Refuses a binding with a kind of place that the logic version in force does not have.
    pub(crate) fn check_place_kinds(&self, resource: &Resource) -> Result<(), Rejection> {
        match &resource.spec {
            ResourceSpec::Binding(binding) if self.data.logic_version < TEAM_OWNERSHIP => {
                binding.validate_among(&RoleBinding::PLACES).map_err(Rejection::InvalidSpec)
            }
            _ => Ok(()),
        }
    }

    fn repeats_quota(&self, actor: &Actor, resource: &Resource) -> bool {
        matches!(resource.spec, ResourceSpec::Quota(_))
            && self.data.resources.get(&resource.key()).is_some_and(|it| it.spec == resource.spec)
            && self.index.rights.read_scope(actor).is_some()
    }

    /// Returns the right that a report of events needs: that of the objective's service.
    fn ask_to_count(&self, command: &Command) -> Option<Ask> {
        let Command::RecordEvents { slo, .. } = command else { return None };
        Some(Ask::new(Verb::Report, "service", &self.data.objectives.get(slo)?.terms.service))
    }

    /// Returns `true` if the group itself reverts this change of rights when nobody confirms it.
    fn reverts(&self, command: &Command) -> bool {
        let is_provisional =
            matches!(command, Command::Noted { note, .. } if note.provisional.is_some());
        is_provisional && self.data.logic_version >= PROVISIONAL_RIGHTS
    }

    /// Checks that the actor may use a zone's name for a service. Errors: it has a right neither to
    /// the name nor to the zone.
    fn may_take_name(&self, actor: &Actor, service: &Service) -> Result<(), Rejection> {
        if service.dns.is_nameless() {
            return Ok(());
        }
        let mut names = core::iter::once(&service.dns.name).chain(&service.dns.read_name);
        names.try_for_each(|name| self.may_take_one_name(actor, service, name))
    }

    fn may_take_one_name(
        &self,
        actor: &Actor,
        service: &Service,
        name: &DnsName,
    ) -> Result<(), Rejection> {
        let stored = self.data.services.get(&service.id).map(|stored| &stored.spec.dns);
        if stored.is_some_and(|dns| dns.name == *name || dns.read_name.as_ref() == Some(name)) {
            return Ok(());
        }
        let may = |kind, name: &DnsName| {
            self.check_right(actor, &Ask::new(Verb::Declare, kind, name)).map(drop)
        };
        match zone_of(&self.data, name).is_some_and(|apex| may("zone", &apex).is_ok()) {
            true => Ok(()),
            false => may("name", name),
        }
    }

    /// Binds all users to the rights that they had before there were roles; programs of a new
    /// cluster get fewer.
    pub(crate) fn bind_everybody(&mut self, work: &mut ApplyContext<'_>, before: u32) {
        let nothing_declared = self.data.services.is_empty() && self.data.zones.is_empty();
        let is_new = before == 1 && nothing_declared && self.data.tsig_keys.is_empty();
        let programs = if is_new { Role::DEPLOYER } else { Role::PROGRAM };
        for (name, role, subject) in
            [("people", Role::ADMIN, "user:*"), ("programs", programs, "workload:*")]
        {
            let named = |name| ResourceName::new(name).expect("the constants above are names");
            let subjects: Vec<String> = vec![subject.into()];
            let binding = RoleBinding {
                role: named(role),
                subjects,
                on: Vec::new(),
                until: None,
                limit_reads: false,
            };
            let spec = ResourceSpec::Binding(binding);
            self.store_resource(work, Resource { name: named(name), spec });
        }
    }
}

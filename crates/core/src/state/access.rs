//! Checks the sender's rights and freezes before anything else, and creates the first bindings when roles come
//! into force.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::publish::zone_of;
use super::{State, Work};
use crate::access::{Ask, ROLES, Rights, is_use_news};
use crate::command::{Actor, Command, Rejection};
use crate::id::ResourceName;
use crate::name::DnsName;
use crate::resource::{Resource, ResourceSpec, ResourceState, Role, RoleBinding, Verb};
use crate::spec::Service;

/// Logic version from which a provisional change may take the author's own rights.
///
/// The group restores them, unless another administrator confirms the change.
const LENDS_RIGHTS: u32 = 8;

impl State {
    /// Checks that the sender has the right to the command. Errors: the denial.
    pub(super) fn authorize(&mut self, work: &mut Work<'_>) -> Result<(), Rejection> {
        let (actor, command) = (&work.entry.actor, &work.entry.command);
        let binding = match command {
            Command::RecoverGroup { .. } => self.binding_to_recover(actor),
            _ => self.may(actor, command)?,
        };
        let Some(binding) = binding else { return Ok(()) };
        let at = self.data.at;
        if is_use_news(&self.data.bindings_used, &binding, at) {
            Arc::make_mut(self.data.unindexed().bindings_used).insert(binding.clone(), at);
        }
        if self.index.rights.is_breakglass(&binding) {
            self.report_breakglass(work, &binding);
        }
        Ok(())
    }

    /// Returns the binding that allows an actor's command; `None` if it needs none. Errors: the
    /// denial, or the freeze or safety rule that refuses the change.
    pub fn may(&self, actor: &Actor, command: &Command) -> Result<Option<ResourceName>, Rejection> {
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
        if self.data.logic_version < ROLES {
            return Ok(None);
        }
        let service_of = |id| Some(self.data.overrides.get(&id)?.service.clone());
        let Some(ask) = Ask::of(command, service_of) else { return Ok(None) };
        let ask =
            self.ask_to_waive(command).or_else(|| self.ask_to_approve(command)).unwrap_or(ask);
        let ask = match command.change() {
            Command::ReleaseAuthorization { service, endpoint, .. } => {
                Ask::to_release(actor, service, endpoint)?
            }
            _ => self.ask_to_count(command).unwrap_or(ask),
        };
        let binding = self.index.rights.check(actor, &ask)?.cloned();
        let binding = self.may_run(actor, command)?.or(binding);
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
                        self.index.rights.check(actor, &Ask::of_declaration(&key))?;
                    }
                }
                return Ok(binding);
            }
            _ => return Ok(binding),
        };
        // Whoever changes rights can take the change back, so that a slip locks nobody out.
        let keeps_right =
            ask.verb != Verb::Administer || Rights::of(&after).check(actor, &ask).is_ok();
        if keeps_right || self.reverts(command) {
            return Ok(binding);
        }
        let mut next_step = String::from(
            "keep a binding to the role admin for yourself, or have another admin make this change",
        );
        if self.data.logic_version >= LENDS_RIGHTS {
            next_step += ", or apply it with --confirm-within";
        }
        let problem = format!("after this, {} could not take it back", actor.name);
        Err(Rejection::Denied { problem, next_step })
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
        is_provisional && self.data.logic_version >= LENDS_RIGHTS
    }

    /// Checks that the actor may use a zone's name for a service. Errors: it has a right neither to
    /// the name nor to the zone.
    fn may_take_name(&self, actor: &Actor, service: &Service) -> Result<(), Rejection> {
        let name = &service.dns.name;
        let stored = self.data.services.get(&service.id);
        if stored.is_some_and(|stored| stored.spec.dns.name == *name) {
            return Ok(());
        }
        let may = |kind, name: &DnsName| {
            self.index.rights.check(actor, &Ask::new(Verb::Declare, kind, name)).map(drop)
        };
        match zone_of(&self.data, name).is_some_and(|apex| may("zone", &apex).is_ok()) {
            true => Ok(()),
            false => may("name", name),
        }
    }

    /// Binds all users to the rights that they had before there were roles; programs of a new
    /// cluster get fewer.
    pub(super) fn bind_everybody(&mut self, work: &mut Work<'_>, before: u32) {
        let nothing_declared = self.data.services.is_empty() && self.data.zones.is_empty();
        let is_new = before == 1 && nothing_declared && self.data.tsig_keys.is_empty();
        let programs = if is_new { Role::DEPLOYER } else { Role::PROGRAM };
        for (name, role, subject) in
            [("people", Role::ADMIN, "user:*"), ("programs", programs, "workload:*")]
        {
            let named = |name| ResourceName::new(name).expect("the constants above are names");
            let subjects: Vec<String> = vec![subject.into()];
            let binding = RoleBinding { role: named(role), subjects, on: Vec::new(), until: None };
            let spec = ResourceSpec::Binding(binding);
            self.store_resource(work, Resource { name: named(name), spec });
        }
    }
}

//! Checks the declarations around an exclusive service: its zone and its fence hook.

use alloc::format;
use alloc::string::ToString;

use holdfast_ops::resource::{Hook, HookType, Resource, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_types::logic_version::GUARD_HOOKS;
use holdfast_types::spec::{Service, Transfer, Zone, spec_error};

use crate::State;
use crate::log::command::Rejection;
use crate::view::publish::zone_of;

/// Returns `true` if a hook of this type can fence or switch over the endpoints of a service.
fn hook_supports_service(hook: &Hook, service: &Service) -> bool {
    match hook.r#type {
        HookType::Prometheus => false,
        HookType::Guard => service.failover.exclusive.as_ref().is_some_and(|rules| rules.guarded),
        _ => true,
    }
}

impl State {
    /// Checks that no secondary would serve an exclusive name, and that its hook can fence.
    pub(crate) fn check_exclusive(&self, service: &Service) -> Result<(), Rejection> {
        if !service.is_exclusive() {
            return Ok(());
        }
        let refuse = |field, problem| Err(Rejection::InvalidSpec(spec_error(field, problem)));
        let apex = zone_of(&self.data, &service.dns.name).filter(|_| !service.dns.external);
        if let Some(state) = apex.and_then(|apex| self.data.zones.get(&apex))
            && state.zone.transfer != Transfer::default()
        {
            let problem = format!(
                "zone {} has secondaries, which hold no lease; choose a name in a zone without \
                 `transfer`, and point a CNAME at it",
                state.zone.name
            );
            return refuse("dns.name", problem);
        }
        for (field, name) in service.hooks() {
            let problem = match Hook::named(&self.data.resources, name) {
                None => format!("there is no hook {name}; declare it first"),
                Some(hook) if hook_supports_service(hook, service) => continue,
                Some(hook) if hook.r#type == HookType::Guard => {
                    format!("hook {name} runs on guards; set guarded: true, or name another hook")
                }
                Some(_) => format!("hook {name} only reads a number; name a hook of another type"),
            };
            return refuse(field, problem);
        }
        Ok(())
    }

    /// Checks that the new type of a hook suits the services that name it.
    pub(crate) fn check_hook_type(&self, resource: &Resource) -> Result<(), Rejection> {
        let ResourceSpec::Hook(hook) = &resource.spec else { return Ok(()) };
        let stored = Hook::named(&self.data.resources, &resource.name);
        if self.data.logic_version < GUARD_HOOKS || stored.is_none_or(|it| it.r#type == hook.r#type)
        {
            return Ok(());
        }
        let specs = self.data.services.values().map(|service| &service.spec);
        let mut users = specs.filter(|spec| spec.hooks().any(|(_, name)| *name == resource.name));
        let Some(user) = users.find(|spec| !hook_supports_service(hook, spec)) else {
            return Ok(());
        };
        let why = match hook.r#type {
            HookType::Guard => {
                "has no guards to run it; apply the service with guarded: true first"
            }
            _ => "needs more than a query; give the service another hook first",
        };
        let problem = format!("service {} uses this hook, and {why}", user.id);
        Err(Rejection::InvalidSpec(spec_error("type", problem)))
    }

    /// Checks that a zone with secondaries has no exclusive name.
    pub(crate) fn check_secondaries(&self, zone: &Zone) -> Result<(), Rejection> {
        let stored = self.data.zones.get(&zone.name).map(|state| &state.zone.transfer);
        if zone.transfer == Transfer::default() || stored.is_none_or(|had| *had == zone.transfer) {
            return Ok(());
        }
        let mut specs = self.data.services.values().map(|service| &service.spec);
        let exclusive = specs.find(|spec| {
            spec.is_exclusive() && !spec.dns.external && spec.dns.name.is_within(&zone.name)
        });
        let Some(spec) = exclusive else { return Ok(()) };
        let problem = format!(
            "service {} is exclusive, and secondaries hold no lease; move it to another zone first",
            spec.id
        );
        Err(Rejection::InvalidSpec(spec_error("transfer", problem)))
    }

    /// Checks that a resource is the fence or switchover hook of no service.
    pub(crate) fn check_no_fence(&self, key: &ResourceKey) -> Result<(), Rejection> {
        if key.kind != ResourceKind::Hook {
            return Ok(());
        }
        let mut specs = self.data.services.values().map(|service| &service.spec);
        let Some((user, (field, _))) =
            specs.find_map(|spec| Some((spec, spec.hooks().find(|(_, hook)| **hook == key.name)?)))
        else {
            return Ok(());
        };
        Err(Rejection::InUse {
            name: key.to_string(),
            user: format!("service/{}, under {field}", user.id),
            next_step: format!(
                "change the {} of service/{} first",
                field.rsplit('.').next().unwrap_or(field),
                user.id
            ),
        })
    }
}

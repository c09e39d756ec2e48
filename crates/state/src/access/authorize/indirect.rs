//! Rights to what a command affects beside the object that it names.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_ops::incident::{ChangeReport, IncidentChange};
use holdfast_ops::resource::{DeclarationKey, Resource, ResourceKind, Verb};
use holdfast_types::id::{EndpointName, IncidentId, ServiceId};
use holdfast_types::logic_version::TEAM_OWNERSHIP;
use holdfast_types::name::DnsName;
use holdfast_types::spec::Service;

use super::Used;
use crate::State;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, Command, Rejection};
use crate::recovery::drill::DrillChange;
use crate::view::publish::zone_of;

/// Members of a set among which an actor must have one to join it.
const MEMBERS_CHECKED: usize = 100;

fn to_order(id: &ServiceId) -> Ask {
    Ask::new(Verb::Order, "service", id)
}

fn to_manage_incidents() -> Ask {
    Ask::new(Verb::Order, "cluster", "incidents")
}

impl State {
    /// Checks the rights to the indirect effects of a command.
    pub(super) fn may_affect(&self, actor: &Actor, command: &Command) -> Used<'_> {
        if self.data.logic_version < TEAM_OWNERSHIP {
            return Ok(None);
        }
        self.may_join_set(actor, command)?;
        match command.change() {
            Command::ApplyService { service, .. } => {
                for name in [&service.dns.name].into_iter().chain(&service.dns.read_name) {
                    self.may_nest(actor, &service.id, name)?;
                }
                let endpoints: Vec<_> = service.endpoints().map(|(_, one)| &one.name).collect();
                self.may_name_endpoints(actor, Verb::Declare, service, &endpoints)
            }
            Command::RegisterEndpoint { service, endpoint, .. } => {
                let Some(stored) = self.data.services.get(service) else { return Ok(None) };
                self.may_name_endpoints(actor, Verb::Report, &stored.spec, &[&endpoint.name])
            }
            Command::RegisterLeased(request) => {
                let Some(stored) = self.data.services.get(&request.service) else {
                    return Ok(None);
                };
                let names: Vec<_> =
                    request.endpoints.iter().map(|one| &one.endpoint.name).collect();
                self.may_name_endpoints(actor, Verb::Report, &stored.spec, &names)
            }
            Command::ReportHeadroom { service, pool, .. } => {
                let Some(stored) = self.data.services.get(service) else { return Ok(None) };
                let registrant = self.registrant(actor, service);
                let mut pools = stored.spec.pools.iter().filter(|known| known.name == *pool);
                pools
                    .try_for_each(|pool| registrant.check_may_report_pool_status(pool))
                    .map(|()| None)
            }
            Command::ApplyResource { resource, .. } => {
                self.may_quiet_routes(actor, resource).map(|()| None)
            }
            Command::ReportChange(
                ChangeReport::End { change } | ChangeReport::RollBack { change },
            ) => {
                let service = self.data.changes.get(change).and_then(|one| one.service.as_ref());
                let ask = service.map(|id| Ask::new(Verb::Report, "service", id));
                self.require_any(actor, ask.as_slice())
            }
            Command::OpenIncident(new) => {
                let asks: Vec<Ask> = new.services.iter().map(to_order).collect();
                self.or_manages_incidents(actor, self.index.rights.require_all(actor, &asks))
            }
            Command::ChangeIncident { id, change } => {
                self.or_manages_incidents(actor, self.may_change_incident(actor, *id, change))
            }
            Command::ChangeDrill(DrillChange::Abort { run, .. }) => {
                let run = self.data.drills.runs.get(run).into_iter();
                let asks: Vec<Ask> =
                    run.flat_map(|run| run.services.keys()).map(to_order).collect();
                self.require_any(actor, &asks)
            }
            _ => Ok(None),
        }
    }

    fn is_allowed(&self, actor: &Actor, ask: &Ask) -> bool {
        self.index.rights.check(actor, ask).is_ok()
    }

    /// Requires one of these rights, if there are any.
    fn require_any(&self, actor: &Actor, asks: &[Ask]) -> Used<'_> {
        let ask = asks.iter().find(|ask| self.is_allowed(actor, ask)).or(asks.first());
        ask.map_or(Ok(None), |ask| self.check_right(actor, ask))
    }

    fn or_manages_incidents<'a>(&'a self, actor: &Actor, used: Used<'a>) -> Used<'a> {
        used.or_else(|denial| self.check_right(actor, &to_manage_incidents()).map_err(|_| denial))
    }

    /// Checks a change of an incident. What status pages show needs all its services.
    fn may_change_incident(
        &self,
        actor: &Actor,
        id: IncidentId,
        change: &IncidentChange,
    ) -> Used<'_> {
        let Some(incident) = self.data.incidents.get(&id) else { return Ok(None) };
        let rights = &self.index.rights;
        let mut asks: Vec<Ask> = incident.services.iter().map(to_order).collect();
        if asks.is_empty() && (incident.by != actor.name || incident.published(id).is_some()) {
            asks.push(to_manage_incidents());
        }
        let IncidentChange::Note(note) = change else { return self.require_any(actor, &asks) };
        if note.status.is_some() || note.severity.is_some() || !note.title.is_empty() {
            return rights.require_all(actor, &asks);
        }
        // Whoever reads all incidents may comment on them.
        if note.cause.is_none() && rights.read_scope(actor).is_none() {
            return Ok(None);
        }
        self.require_any(actor, &asks)
    }

    /// Checks the names `ENDPOINT.NAME` of new endpoints where they are not the service's alone:
    /// below a zone's apex, and beside a wildcard.
    fn may_name_endpoints(
        &self,
        actor: &Actor,
        verb: Verb,
        service: &Service,
        endpoints: &[&EndpointName],
    ) -> Used<'_> {
        let parent = &service.dns.name;
        let Some(apex) = zone_of(&self.data, parent) else { return Ok(None) };
        let is_shared = || apex == *parent || self.has_wildcard(&apex, parent);
        if self.is_allowed(actor, &Ask::new(verb, "zone", &apex)) || !is_shared() {
            return Ok(None);
        }
        let names = endpoints.iter().filter_map(|one| parent.child(one.as_str()).ok());
        let new = names.filter(|name| self.index.names.get(name) != Some(&service.id));
        let asks: Vec<Ask> = new.map(|name| Ask::new(verb, "name", name)).collect();
        self.index.rights.require_all(actor, &asks)
    }

    /// Returns `true` if a wildcard answers for the names below `parent`.
    fn has_wildcard(&self, apex: &DnsName, parent: &DnsName) -> bool {
        let (Ok(name), Some(stored)) = (parent.child("*"), self.data.zones.get(apex)) else {
            return false;
        };
        let is_declared = self.index.records.declared(&stored.zone, &name).next().is_some();
        is_declared || stored.dynamic.contains_key(&name) || self.index.names.contains_key(&name)
    }

    /// Checks a new name below that of another team's service, which a prefix such as `name/a-*`
    /// matches too.
    fn may_nest(&self, actor: &Actor, id: &ServiceId, name: &DnsName) -> Result<(), Rejection> {
        let Some(apex) = zone_of(&self.data, name) else { return Ok(()) };
        let above = core::iter::successors(Some(name.clone()), DnsName::parent);
        let mut above = above.take_while(|one| *one != apex).skip(1);
        let Some(other) = above.find_map(|one| self.index.names.get(&one)) else { return Ok(()) };
        let ask = Ask::to_declare("name", name);
        if self.index.names.get(name) == Some(id)
            || self.is_allowed(actor, &Ask::to_declare("service", other))
            || self.is_allowed(actor, &Ask::to_declare("zone", &apex))
            || self.index.rights.allows_explicitly(actor, &ask)
        {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: format!(
                "{name} is below the name of a service that {} may not declare",
                actor.name
            ),
            next_step: format!(
                "use another name, or ask an admin to add {} to `on` of your binding",
                ask.on
            ),
        })
    }

    /// Checks that a changed window is the quiet time of no route that takes other teams' alerts.
    fn may_quiet_routes(&self, actor: &Actor, resource: &Resource) -> Result<(), Rejection> {
        let (key, resources) = (resource.key(), &self.data.resources);
        let stored = resources.get(&key).map(|state| &state.spec);
        if key.kind != ResourceKind::Maintenance || stored == Some(&resource.spec) {
            return Ok(());
        }
        let window = DeclarationKey::Resource(resource.key());
        if self.is_allowed(actor, &Ask::of_declaration(&window)) {
            return Ok(());
        }
        for user in self.index.resources.users_of(&window) {
            let spec = resources.get(user).map(|state| &state.spec);
            if self.index.rights.owning(actor, Verb::Order, &[spec], resources).is_none() {
                return Err(Rejection::Denied {
                    problem: format!("{user} uses {key}, and is not limited to your services"),
                    next_step: "declare a window with another name, or ask an admin".into(),
                });
            }
        }
        Ok(())
    }

    /// Checks that a declaration joins no set of another team, which could not prune it.
    fn may_join_set(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        let Command::Noted { note, .. } = command else { return Ok(()) };
        let Some(key) = command.declaration() else { return Ok(()) };
        let (set, owners) = (&note.owner, &self.data.owners);
        let everywhere = Ask { on: String::from("*"), ..Ask::of_declaration(&key) };
        if set.is_empty()
            || owners.get(&key.to_string()) == Some(set)
            || self.is_allowed(actor, &everywhere)
        {
            return Ok(());
        }
        let members = owners.iter().filter(|(_, owner)| *owner == set).take(MEMBERS_CHECKED);
        let mut members =
            members.filter_map(|(name, _)| name.parse::<DeclarationKey>().ok()).peekable();
        let is_own = |key: DeclarationKey| {
            self.check_right_to(actor, &Ask::of_declaration(&key), None).is_ok()
        };
        if members.peek().is_none() || members.any(is_own) {
            return Ok(());
        }
        Err(Rejection::Denied {
            problem: format!("the set {set} holds declarations that {} may not change", actor.name),
            next_step: "give --owner a name that only your team uses".into(),
        })
    }
}

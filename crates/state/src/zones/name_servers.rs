//! Name servers that follow the members: `AGENT.ZONE` for each agent of the group that serves DNS.
//!
//! They are stored beside the declaration, so a membership change causes no revision and no drift.
//!
//! Invariants: an agent leaves the list when it is removed, never because it is silent. The list is
//! never empty: while no agent qualifies, as after a restore, the previous one is served.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use holdfast_failover::status::Agent;
use holdfast_types::id::{AgentId, RegionName};
use holdfast_types::logic_version::MEMBER_NAME_SERVERS;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, NameServer, Zone, spec_error};

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;
use crate::view::{Dynamic, View};

/// Most name servers that are derived for a zone; many registries accept no more.
const MAX_SERVERS: usize = 13;

impl State {
    pub(crate) fn declare_dns_addresses(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: AgentId,
        addresses: &[IpAddr],
    ) -> Result<Reply, Rejection> {
        if addresses.len() > NameServer::MAX_AGENT_ADDRESSES {
            let limit = NameServer::MAX_AGENT_ADDRESSES as u64;
            return Err(Rejection::LimitReached { what: "addresses of an agent".into(), limit });
        }
        let Some(state) = self.data.unindexed().agents.get_mut(&id) else {
            return Err(not_found("agent", id));
        };
        state.dns_addresses = addresses.to_vec();
        self.published.mark_agents();
        self.update_all_name_server_records(work);
        Ok(Reply::Done)
    }

    /// Updates every zone after a change of the agents or of a zone's owner.
    pub(crate) fn update_all_name_server_records(&mut self, work: &mut ApplyContext<'_>) {
        for apex in self.data.zones.keys().cloned().collect::<Vec<_>>() {
            self.update_name_server_records(work, &apex);
        }
    }

    /// Updates the records of one zone that follow from the members.
    pub(super) fn update_name_server_records(
        &mut self,
        work: &mut ApplyContext<'_>,
        apex: &DnsName,
    ) {
        if self.data.logic_version < MEMBER_NAME_SERVERS || self.is_frozen_name(apex) {
            return;
        }
        let Some(state) = self.data.zones.get(apex) else { return };
        let servers = self.member_name_servers(&state.zone);
        let delegations = self.delegations(&state.zone);
        if servers == state.member_servers && delegations == state.delegations {
            return;
        }
        if !servers.is_empty() && servers != state.member_servers {
            let shown = servers.iter().map(|one| format!("{} {:?}", one.name, one.addresses));
            let shown = shown.collect::<Vec<_>>().join(", ");
            let reason = format!("the name servers of zone {apex} are now {shown}");
            work.emit_as_group(None, Event::ChangeExplained { reason, ticket: "".into() });
        }
        let mut names: BTreeSet<DnsName> =
            state.glue_and_delegation_records().map(|one| one.name).collect();
        let is_secondary = state.zone.primaries.is_some();
        self.change_zone(apex, |state| {
            state.member_servers = servers;
            state.delegations = delegations;
            state.touched = work.index;
            names.extend(state.glue_and_delegation_records().map(|one| one.name));
        });
        match is_secondary {
            true => self.published.mark_records(apex),
            false => self.published.mark_names(apex, names.into_iter()),
        }
    }

    /// Checks that a zone without name servers of its own gets at least one.
    pub(super) fn check_member_name_servers(&self, zone: &Zone) -> Result<(), Rejection> {
        if !zone.uses_members_as_name_servers() || !self.member_name_servers(zone).is_empty() {
            return Ok(());
        }
        let problem = format!(
            "no agent can be a name server: none has reported a DNS address yet, or every name \
             AGENT.{} is in use; try again once the agents are ready, or list the name servers",
            zone.name
        );
        Err(Rejection::InvalidSpec(spec_error("name_servers", problem)))
    }

    /// Returns the derived name server that a new record would hide or give other addresses.
    pub(super) fn conflicting_name_server(
        &self,
        apex: &DnsName,
        name: &DnsName,
        kind: Kind,
    ) -> Option<&DnsName> {
        let servers = &self.data.zones.get(apex)?.member_servers;
        servers
            .iter()
            .map(|server| &server.name)
            .find(|server| conflicts_with_name_server(name, kind, server))
    }

    fn member_name_servers(&self, zone: &Zone) -> Vec<NameServer> {
        if !zone.uses_members_as_name_servers() {
            return Vec::new();
        }
        let stored = self.data.zones.get(&zone.name);
        let is_free = |name: &DnsName| {
            !self.index.names.contains_key(name)
                && !self.data.ownership.is_region_apex(name)
                && is_server_name_free(zone, stored.map(|state| &state.dynamic), name)
        };
        let agents = self.data.agents.values().map(|one| (&one.agent, &one.dns_addresses));
        let mut servers = choose_name_servers(&zone.name, agents, is_free);
        if servers.is_empty() {
            let previous = stored.into_iter().flat_map(|state| &state.member_servers);
            servers.extend(previous.filter(|server| is_free(&server.name)).cloned());
        }
        servers
    }
}

impl View {
    /// Predicts the name servers that a declaration without primaries would be served with.
    pub fn predict_name_servers(&self, zone: &Zone) -> Vec<NameServer> {
        if !zone.uses_members_as_name_servers() {
            return zone.name_servers.clone();
        }
        let is_free = |name: &DnsName| {
            self.answers.names.get(name).is_none_or(|here| here.service.is_none())
                && !self.ownership.is_region_apex(name)
                && is_server_name_free(zone, self.dynamic.get(&zone.name), name)
        };
        let agents = self.agents.values();
        let agents = agents.filter_map(|agent| Some((agent, self.dns_addresses.get(&agent.id)?)));
        choose_name_servers(&zone.name, agents, is_free)
    }

    /// Returns a zone with the declared or derived name servers that its parent should list.
    pub fn zone_with_effective_name_servers(&self, apex: &DnsName) -> Option<Arc<Zone>> {
        let (declared, _) = self.zones.get(apex)?;
        match declared.uses_members_as_name_servers() {
            true => self.served_zone(apex).cloned().map(Arc::new),
            false => Some(declared.clone()),
        }
    }

    /// Returns a zone without its records, and with the name servers that it is served with.
    pub fn served_zone(&self, apex: &DnsName) -> Option<&Zone> {
        self.answers.zones.get(apex).map(|answers| &answers.zone)
    }
}

/// Names the agents below an apex. Regions take turns, so that the limit leaves none out.
pub(super) fn choose_name_servers<'a>(
    apex: &DnsName,
    agents: impl Iterator<Item = (&'a Agent, &'a Vec<IpAddr>)>,
    is_free: impl Fn(&DnsName) -> bool,
) -> Vec<NameServer> {
    let mut turns: BTreeMap<&RegionName, usize> = BTreeMap::new();
    let mut servers = BTreeMap::new();
    for (agent, addresses) in agents.filter(|(_, addresses)| !addresses.is_empty()) {
        let Some(name) = apex.child(agent.name.as_str()).ok().filter(&is_free) else { continue };
        let turn = turns.entry(&agent.region).or_default();
        *turn += 1;
        servers.insert((*turn, agent.id), NameServer { name, addresses: addresses.clone() });
    }
    servers.into_values().take(MAX_SERVERS).collect()
}

/// Returns `true` if no record of a zone conflicts with a name server of this name.
fn is_server_name_free(zone: &Zone, dynamic: Option<&Dynamic>, server: &DnsName) -> bool {
    let updated = [server, &zone.name].into_iter().filter_map(|name| dynamic?.get(name));
    let mut records = zone.records.iter().chain(updated.flatten());
    !records.any(|record| conflicts_with_name_server(&record.name, record.data.kind(), server))
}

fn conflicts_with_name_server(name: &DnsName, kind: Kind, server: &DnsName) -> bool {
    match kind {
        Kind::A | Kind::AAAA | Kind::CNAME | Kind::ALIAS | Kind::NS => name == server,
        Kind::DNAME => server.is_within(name),
        _ => false,
    }
}

//! S4: each DNS answer equals a committed epoch that its server had applied, and a server's answers
//! never go back.
//!
//! Source: the safety page, "answer divergence". Agents may differ for a moment, but each shows
//! only decided answers, in their order. An answer does not contain its epoch. So the check assumes
//! the oldest matching epoch that is not before the server's last one. If that fails, every choice
//! fails.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::decision::{self, Selection};
use holdfast_failover::host_names::Hosts;
use holdfast_failover::reroute::replaces_separate_family;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{AgentId, Epoch, ServiceId};
use holdfast_types::spec::{Address, AddressFamily};

use super::{Property, Violation, broken};
use crate::view::View;

/// Answer to a query for a service's name, as a client saw it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// Id of the server that answered.
    pub server: AgentId,
    /// Service whose name was queried.
    pub service: ServiceId,
    /// Addresses in the answer.
    ///
    /// They are empty if `refused` is set, and for an address family that the service lacks.
    pub addresses: Vec<Address>,
    /// `true` if the answer was SERVFAIL.
    pub refused: bool,
}

/// Committed selections, and the epoch that each server's answers have reached.
#[derive(Debug, Default)]
pub struct Served {
    /// The selections of each epoch, with and without their host names flattened.
    committed: BTreeMap<ServiceId, BTreeMap<Epoch, Vec<Selection>>>,
    applied: BTreeMap<(AgentId, ServiceId), Epoch>,
    answered: BTreeMap<(AgentId, ServiceId), Epoch>,
}

impl Served {
    /// Records the selections that a node has applied.
    pub fn commit(&mut self, node: AgentId, view: &View) {
        for (id, status) in view.services.iter() {
            let epochs = self.committed.entry(id.clone()).or_default();
            let committed = || service_and_region_selections(status, view.answers.logic_version);
            let selections = epochs.entry(status.epoch).or_insert_with(|| committed().collect());
            // The addresses of host names can change within an epoch.
            let with_names = (!status.hosts.0.is_empty()).then(committed);
            for selection in with_names.into_iter().flatten() {
                let selection = flatten_host_names(selection, &status.hosts);
                if !selections.contains(&selection) {
                    selections.push(selection);
                }
            }
            self.applied.insert((node, id.clone()), status.epoch);
        }
    }

    /// Checks an answer. Errors: it matches no epoch that its server may serve.
    pub fn check(&mut self, observed: &Observed) -> Result<(), Violation> {
        let key = (observed.server, observed.service.clone());
        let from = self.answered.get(&key).copied().unwrap_or(Epoch(0));
        let to = self.applied.get(&key).copied().unwrap_or(Epoch(u64::MAX));
        let epochs = self.committed.get(&observed.service);
        let mut open = epochs.into_iter().flat_map(|epochs| epochs.range(from..=to.max(from)));
        match open.find(|(_, all)| all.iter().any(|selection| stems_from(observed, selection))) {
            Some((epoch, _)) => {
                self.answered.insert(key, *epoch);
                Ok(())
            }
            None => Err(broken(
                Property::S4,
                format!(
                    "the answer {observed:?} was never committed between epochs {from} and {to}"
                ),
            )),
        }
    }
}

/// Returns the selection of a service, and after it the routes of regions.
fn service_and_region_selections(
    status: &ServiceStatus,
    logic_version: u32,
) -> impl Iterator<Item = Selection> {
    let usual = &*status.selection;
    let routes = status.rerouting.routes.values().map(move |route| {
        let is_replaced = replaces_separate_family(route, usual, &status.hosts, logic_version);
        let family = usual.family.clone().filter(|_| !is_replaced);
        Selection { served: route.clone(), family, ..usual.clone() }
    });
    core::iter::once(usual.clone()).chain(routes)
}

/// Replaces the host names of a selection by their committed addresses.
fn flatten_host_names(selection: Selection, hosts: &Hosts) -> Selection {
    let mut served = Vec::new();
    for family in AddressFamily::ALL {
        for one in selection.served_to(family, hosts) {
            let ips = hosts.ips(&one.address).iter().filter(|ip| AddressFamily::of(**ip) == family);
            served.extend(
                ips.map(|ip| decision::Served { address: Address::Ip(*ip), ..one.clone() }),
            );
        }
    }
    Selection { served, ..selection }
}

/// Returns `true` if an answer can come from this selection.
///
/// For failover without a split it has all addresses of one family, otherwise a part of them.
fn stems_from(observed: &Observed, selection: &Selection) -> bool {
    if observed.refused || selection.refused {
        return observed.refused && selection.refused;
    }
    let served = |address: &Address| selection.served.iter().any(|one| one.address == *address);
    if !observed.addresses.iter().all(served) {
        return false;
    }
    let Some(first) = observed.addresses.first() else { return selection.served.is_empty() };
    let of_family = |address: &Address| family(address) == family(first);
    let all = selection.served.iter().map(|one| &one.address).filter(|address| of_family(address));
    let whole = selection.active.is_some()
        && !selection.basis.has_shares()
        && !matches!(first, Address::Name(_));
    !whole || all.into_iter().all(|address| observed.addresses.contains(address))
}

fn family(address: &Address) -> u8 {
    match address {
        Address::Ip(core::net::IpAddr::V4(_)) => 4,
        Address::Ip(core::net::IpAddr::V6(_)) => 6,
        Address::Name(_) => 0,
    }
}

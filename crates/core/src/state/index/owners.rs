//! Finds the owners of DNS names.
//!
//! Only the names of services are listed. A zone may have 100,000 names, and its sorted records
//! tell which they are. A service hides what a copied zone has at its names.

use core::ops::Bound::{Excluded, Unbounded};

use super::Owner;
use crate::name::DnsName;
use crate::spec::Zone;
use crate::state::publish::zone_of;
use crate::state::{State, ZoneState};

impl State {
    /// Returns the owner of a name; `None` if the name has no data.
    pub(in crate::state) fn owner_of_name(&self, name: &DnsName) -> Option<Owner> {
        if let Some(service) = self.index.names.get(name) {
            return Some(Owner::Service(service.clone()));
        }
        let apex = zone_of(&self.data, name)?;
        let state = self.data.zones.get(&apex)?;
        self.has_records_at(state, name).then_some(Owner::Zone(apex))
    }

    fn has_records_at(&self, state: &ZoneState, name: &DnsName) -> bool {
        let Some(served) = state.served() else { return false };
        let is_listed = match state.copied.as_ref().filter(|_| state.zone.primaries.is_some()) {
            Some(copied) => copied.has(name),
            None => self.index.records.declared(served, name).next().is_some(),
        };
        is_listed
            || state.dynamic.contains_key(name)
            || served.name_servers.iter().any(|server| server.name == *name)
    }

    /// Returns the names with data at and below a name of a declared zone, in order and each once.
    ///
    /// Each step costs a search, so a caller that stops early pays for no other name.
    pub(in crate::state) fn owned_names_within<'a>(
        &'a self,
        zone: &'a Zone,
        top: &'a DnsName,
    ) -> impl Iterator<Item = &'a DnsName> {
        let dynamic = self.data.zones.get(&zone.name).map(|state| &state.dynamic);
        let next = move |last: &&'a DnsName| {
            let last: &'a DnsName = last;
            let mut services = self.index.names.range::<DnsName, _>((Excluded(last), Unbounded));
            let updated = dynamic.and_then(|names| names.iter_from(Excluded(last)).next());
            let servers = zone.name_servers.iter().map(|server| &server.name);
            let next = [
                services.next().map(|(name, _)| name),
                updated.map(|(name, _)| name),
                self.index.records.name_after(zone, last),
                servers.filter(|name| *name > last).min(),
            ];
            next.into_iter().flatten().min().filter(|name| name.is_within(top))
        };
        let is_bare = self.owner_of_name(top).is_none();
        core::iter::successors(Some(top), next).skip(usize::from(is_bare))
    }
}

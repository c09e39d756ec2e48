//! Chooses the form in which a target is written, from the provider and the records at the name.
//!
//! A name keeps its form: proxied records stay proxied, and weighted sets stay weighted. A host
//! name becomes an alias if its hosted zone is known, else a CNAME if the name can have one, and
//! else its addresses.

use std::net::IpAddr;

use holdfast_ops::resource::{DnsProvider, DnsProviderType};
use holdfast_types::DnsName;
use holdfast_types::spec::Address;

use super::RecordLayoutInputs;
use super::routes::MAX_WEIGHTED_SETS;
use crate::records::{Destination, Kind, RecordSet, RecordSetsByKind, Zone};

/// One name in its zone.
pub(crate) struct RecordLayout<'a> {
    pub(crate) provider: &'a DnsProvider,
    pub(crate) zone: &'a Zone,
    pub(crate) name: &'a DnsName,
    pub(crate) forms: &'a RecordLayoutInputs,
}

impl RecordLayout<'_> {
    /// Returns the sets to write in place of plain ones; none if addresses are needed but unknown.
    pub(crate) fn build_record_sets(&self, plain: &RecordSetsByKind) -> RecordSetsByKind {
        let cname = plain.get(&Kind::Cname);
        if let Some(aliases) = cname.and_then(|cname| self.aliases_replacing_cname(cname)) {
            return aliases;
        }
        let must_flatten = cname.is_some() && !self.allows_cname();
        let mut sets = if must_flatten { self.forms.flattened.clone() } else { plain.clone() };
        for (kind, set) in &mut sets {
            if self.is_weighted() {
                *set = self.weighted_record_set_from_plain(*kind, set);
            } else if self.is_proxied() {
                set.is_proxied = true;
                set.ttl = 0;
            }
        }
        sets
    }

    /// Says how the arranged sets differ from Holdfast's own answers.
    pub(crate) fn notes(
        &self,
        plain: &RecordSetsByKind,
        arranged: &RecordSetsByKind,
    ) -> Vec<String> {
        let count = |kind: &Kind| self.forms.shares.get(kind).map_or(0, super::TrafficShares::len);
        let is_alias = has_alias(arranged.values());
        let names_host = is_alias || arranged.contains_key(&Kind::Cname);
        let is_partial =
            !names_host && arranged.iter().any(|(kind, set)| set.values.len() < count(kind));
        let mut notes = Vec::new();
        if plain.contains_key(&Kind::Cname) && !names_host {
            notes.push("the name cannot have a CNAME, so the host's addresses are written".into());
        }
        if self.is_weighted() {
            if is_partial || count(&Kind::Cname) > MAX_WEIGHTED_SETS {
                notes.push(format!(
                    "only the {MAX_WEIGHTED_SETS} highest-weighted records are written"
                ));
            }
        } else if names_host && count(&Kind::Cname) > 1 {
            notes.push("only one host name is written, and it gets all traffic".into());
        } else if is_partial {
            notes.push("weights do not apply: pools with a small share get no traffic".into());
        } else if self.forms.has_weights && arranged.values().any(|set| set.values.len() > 1) {
            notes.push("weights do not apply: the records share traffic equally".into());
        }
        if self.forms.is_ttl_raised && !is_alias && !self.is_proxied() {
            notes.push("the TTL is raised to min_ttl".into());
        }
        if is_alias
            && let Some(host) =
                self.endpoint_host_names().find(|host| self.alias_to_host(host).is_none())
        {
            notes.push(format!("a failover to {host} replaces the alias; to keep one, add all hosts to `alias_zones`"));
        }
        notes
    }

    /// Returns why a failover to some endpoint could not be written, with the next step.
    pub(crate) fn failover_unsupported_reason(&self) -> Option<String> {
        self.forms.endpoints.iter().find_map(|(address, ips)| {
            if self.is_cname(address) || self.is_alias(address) {
                return None;
            }
            if let Some(host) = address.host_name().filter(|_| ips.is_empty()) {
                return Some(format!(
                    "a failover to {host} needs its addresses in place of a CNAME, and none is \
                     known; check that the agents can resolve it"
                ));
            }
            let private = ips.iter().find(|ip| self.is_proxied() && is_private(**ip))?;
            Some(format!(
                "Cloudflare's proxy cannot reach the private address {private}; give the endpoint \
                 a public address or the host name of a tunnel"
            ))
        })
    }

    /// Returns the types with which the endpoints would be written.
    pub(super) fn endpoint_record_kinds(&self) -> Vec<Kind> {
        let mut kinds = Vec::new();
        for (address, ips) in &self.forms.endpoints {
            if self.is_cname(address) {
                kinds.push(Kind::Cname);
            } else {
                kinds.extend(ips.iter().copied().map(address_record_kind));
            }
        }
        kinds
    }

    /// Returns the host names of all endpoints.
    pub(super) fn endpoint_host_names(&self) -> impl Iterator<Item = &DnsName> {
        self.forms.endpoints.iter().filter_map(|(address, _)| address.host_name())
    }

    pub(super) fn is_weighted(&self) -> bool {
        self.provider.uses_weighted_records(self.name)
            || self.present().flat_map(|set| &set.routes).any(|route| route.weight.is_some())
    }

    fn present(&self) -> impl Iterator<Item = &RecordSet> {
        Kind::MANAGED.into_iter().filter_map(|kind| self.zone.get(self.name, kind))
    }

    /// Cloudflare proxies a whole name if any of its records asks for that.
    fn is_proxied(&self) -> bool {
        self.forms.restores_proxy || self.present().any(|set| set.is_proxied)
    }

    fn is_alias(&self, address: &Address) -> bool {
        !self.forms.always_flattens
            && address.host_name().and_then(|host| self.alias_to_host(host)).is_some()
    }

    fn is_cname(&self, address: &Address) -> bool {
        address.host_name().is_some()
            && !self.forms.always_flattens
            && !self.is_alias(address)
            && self.allows_cname()
    }

    fn allows_cname(&self) -> bool {
        // At an apex and behind its proxy, Cloudflare answers a CNAME with addresses.
        if *self.name == self.provider.zone || self.is_proxied() {
            return self.provider.r#type == DnsProviderType::Cloudflare;
        }
        let kinds = self.zone.kinds_at(self.name);
        kinds.contains(&Kind::Cname) || kinds.iter().all(|kind| Kind::MANAGED.contains(kind))
    }
}

pub(super) fn address_record_kind(ip: IpAddr) -> Kind {
    if ip.is_ipv4() { Kind::A } else { Kind::Aaaa }
}

/// Returns `true` if an alias gets traffic.
fn has_alias<'a>(sets: impl Iterator<Item = &'a RecordSet>) -> bool {
    let mut used = sets.flat_map(|set| &set.routes).filter(|route| route.effective_weight() > 0);
    used.any(|route| matches!(route.destination, Destination::Alias { .. }))
}

fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private(),
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

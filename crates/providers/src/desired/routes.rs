//! Arranges a target as Route 53 aliases and weighted sets.

use std::cmp::Reverse;

use data_encoding::HEXLOWER;
use holdfast_types::DnsName;
use sha2::{Digest as _, Sha256};

use super::TrafficShares;
use super::layout::{RecordLayout, address_record_kind};
use crate::records::{Destination, Kind, RecordSet, RecordSetsByKind, Route, Weight};

/// Route 53's limit on weighted sets of one name and type.
pub(super) const MAX_WEIGHTED_SETS: usize = 100;
/// Start of the set identifiers that Holdfast chooses.
const IDENTIFIER_PREFIX: &str = "holdfast-";

impl RecordLayout<'_> {
    /// Returns the aliases that replace a CNAME; `None` unless every hosted zone is known.
    pub(super) fn aliases_replacing_cname(&self, cname: &RecordSet) -> Option<RecordSetsByKind> {
        let mut served = Vec::new();
        for (value, share) in self.traffic_shares(Kind::Cname, cname) {
            let host = self.endpoint_host_names().find(|host| host.as_str() == value)?;
            served.push((host, self.alias_to_host(host)?, share));
        }
        let mut sets = RecordSetsByKind::new();
        for kind in [Kind::A, Kind::Aaaa] {
            let aliases =
                served.iter().filter(|(host, ..)| self.host_has_address_family(host, kind));
            let aliases: Vec<_> =
                aliases.map(|(_, alias, share)| (alias.clone(), *share)).collect();
            let Some((first, _)) = aliases.first() else { continue };
            let set = if self.is_weighted() {
                self.weighted_record_set(kind, aliases)
            } else {
                RecordSet::from_routes(
                    kind,
                    vec![Route { weight: None, destination: first.clone() }],
                )
            };
            sets.insert(kind, set);
        }
        Some(sets)
    }

    /// Returns a weighted set for each served value.
    pub(super) fn weighted_record_set_from_plain(
        &self,
        kind: Kind,
        plain: &RecordSet,
    ) -> RecordSet {
        let destination = |value| Destination::Values { ttl: plain.ttl, values: vec![value] };
        let shares = self.traffic_shares(kind, plain).into_iter();
        self.weighted_record_set(
            kind,
            shares.map(|(value, share)| (destination(value), share)).collect(),
        )
    }

    /// Returns the alias to a host that the name already has, or else one from `alias_zones`.
    pub(super) fn alias_to_host(&self, host: &DnsName) -> Option<Destination> {
        let present =
            self.existing_alias(host, Kind::A).or_else(|| self.existing_alias(host, Kind::Aaaa));
        let mut present = present.cloned();
        if let Some(Destination::Alias { evaluates_health, .. }) = &mut present {
            // Route 53 would move traffic on its own, even to a drained pool with weight 0.
            *evaluates_health &= !self.is_weighted();
        }
        present.or_else(|| {
            let zone_id = self.provider.alias_zone(host)?.to_owned();
            Some(Destination::Alias {
                host: host.as_str().to_owned(),
                zone_id,
                evaluates_health: false,
            })
        })
    }

    fn existing_routes(&self, kind: Kind) -> &[Route] {
        self.zone.get(self.name, kind).map(|set| set.routes.as_slice()).unwrap_or_default()
    }

    fn existing_alias(&self, wanted: &DnsName, kind: Kind) -> Option<&Destination> {
        // The AWS console puts this label before the name of a load balancer.
        let is_wanted = |host: &str| {
            host == wanted.as_str() || host.strip_prefix("dualstack.") == Some(wanted.as_str())
        };
        let mut destinations = self.existing_routes(kind).iter().map(|route| &route.destination);
        destinations.find(|it| matches!(it, Destination::Alias { host, .. } if is_wanted(host)))
    }

    /// Returns `true` if a host gets an alias of this type. An unresolved host is taken for IPv4.
    fn host_has_address_family(&self, host: &DnsName, kind: Kind) -> bool {
        let endpoint = self.forms.endpoints.iter().find(|(it, _)| it.host_name() == Some(host));
        let ips = endpoint.map(|(_, ips)| ips.as_slice()).unwrap_or_default();
        ips.iter().any(|ip| address_record_kind(*ip) == kind)
            || ips.is_empty() && kind == Kind::A
            || self.existing_alias(host, kind).is_some()
    }

    fn traffic_shares(&self, kind: Kind, plain: &RecordSet) -> TrafficShares {
        match self.forms.shares.get(&kind) {
            Some(shares) if self.is_weighted() => shares.clone(),
            _ => plain.values.keys().map(|value| (value.clone(), 1)).collect(),
        }
    }

    fn weighted_record_set(&self, kind: Kind, mut shares: Vec<(Destination, u32)>) -> RecordSet {
        shares.sort_by_key(|(_, share)| Reverse(*share));
        let largest = shares.first().map_or(1, |(_, share)| *share);
        let divisor = shares.iter().map(|(_, share)| *share).fold(0, gcd).max(1);
        let served = shares
            .into_iter()
            .map(|(to, share)| (to, share_to_weight(share / divisor, largest / divisor)));
        let mut routes: Vec<Route> = Vec::new();
        for (destination, value) in served.chain(self.standby_aliases(kind).map(|alias| (alias, 0)))
        {
            if routes.len() < MAX_WEIGHTED_SETS
                && routes.iter().all(|it| it.destination != destination)
            {
                let identifier = self.record_set_identifier(kind, &destination);
                routes.push(Route { weight: Some(Weight { identifier, value }), destination });
            }
        }
        // Route 53 may reject a new standby, so that is added only after traffic has moved.
        let present = self.existing_routes(kind);
        if !serving_record_set(kind, present).has_same_targets(&serving_record_set(kind, &routes)) {
            let is_present = |route: &Route| {
                present
                    .iter()
                    .any(|it| it.destination.values(kind) == route.destination.values(kind))
            };
            routes.retain(|route| route.effective_weight() > 0 || is_present(route));
        }
        RecordSet::from_routes(kind, routes)
    }

    /// Returns the aliases that stay in a weighted set while they are not served.
    ///
    /// They preserve their hosted zone ids, which Route 53 checks before a failover needs them.
    /// Targets in the same zone are left out: if one were deleted, every write would be rejected.
    fn standby_aliases(&self, kind: Kind) -> impl Iterator<Item = Destination> {
        self.endpoint_host_names()
            .filter(move |_| kind != Kind::Cname && !self.forms.always_flattens)
            .filter(move |host| {
                !host.is_within(&self.provider.zone) && self.host_has_address_family(host, kind)
            })
            .filter_map(move |host| self.alias_to_host(host))
    }

    /// Returns the identifier that a person gave to this destination, or one derived from it.
    fn record_set_identifier(&self, kind: Kind, destination: &Destination) -> String {
        let values = destination.values(kind);
        let present =
            self.existing_routes(kind).iter().filter(|it| it.destination.values(kind) == values);
        let mut given = present.filter_map(|route| Some(&route.weight.as_ref()?.identifier));
        given.find(|it| !it.starts_with(IDENTIFIER_PREFIX)).cloned().unwrap_or_else(|| {
            let hash = Sha256::digest(values.concat());
            format!("{IDENTIFIER_PREFIX}{}", HEXLOWER.encode(&hash[..6]))
        })
    }
}

/// Returns the set of the routes that have a positive weight.
fn serving_record_set(kind: Kind, routes: &[Route]) -> RecordSet {
    RecordSet::from_routes(
        kind,
        routes.iter().filter(|route| route.effective_weight() > 0).cloned().collect(),
    )
}

/// Scales a share to a weight from 1 to 255. It is exact if the largest share fits.
fn share_to_weight(share: u32, largest: u32) -> u8 {
    let limit = u64::from(u8::MAX);
    let range = u64::from(largest).max(limit);
    let rounded = (u64::from(share) * limit + range / 2) / range;
    u8::try_from(rounded).unwrap_or(u8::MAX).max(1)
}

fn gcd(first: u32, second: u32) -> u32 {
    if second == 0 { first } else { gcd(second, first % second) }
}

//! Traffic shares for the outputs that cannot choose by client: proxies, health checks and providers.
//!
//! [`ServingEndpoint::weight`] is the only source of shares. It is positive if DNS gives the endpoint
//! to at least one client, so a geo standby or a spare with weight 0 gets no traffic from any output.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use holdfast_types::spec::{AddressFamily, Policy, RecordData};

use super::{LazyServing, Serving, ServingEndpoint, ServingPool};
use crate::answers::{NameAnswers, Pick, RecordSet};
use crate::decision::Served;
use crate::family_index::AddressFamilyIndex;
use crate::service_sets::{SetBuilder, WEIGHT_SCALE};

impl LazyServing {
    /// Gives traffic to exactly those endpoints and addresses that some client gets from `builder`.
    #[must_use]
    pub fn align_with_dns_answers(self, builder: &SetBuilder<'_>, answered: &[Served]) -> Self {
        let any_family = builder.reachable_endpoints(answered, None);
        let ipv4 = builder.reachable_endpoints(answered, Some(AddressFamily::Ipv4));
        let ipv6 = builder.reachable_endpoints(answered, Some(AddressFamily::Ipv6));
        let separate = AddressFamilyIndex::new(builder.separate);
        let before = self.get();
        let mut serving = Serving::clone(&before);
        for endpoint in serving.pools.iter_mut().flat_map(|pool| &mut pool.endpoints) {
            let name = &endpoint.name;
            if separate.is_served_while_down(name) {
                continue;
            }
            let is_answered = |ip: &IpAddr| match ip {
                IpAddr::V4(_) => ipv4.contains(name),
                IpAddr::V6(_) => ipv6.contains(name),
            };
            let is_reachable = match endpoint.ips() {
                [] => any_family.contains(name),
                ips => ips.iter().any(is_answered),
            };
            if is_reachable {
                endpoint.resolved.retain(is_answered);
                endpoint.weight = endpoint.weight.max(1);
            } else {
                endpoint.weight = 0;
            }
        }
        if serving == *before || serving.served().next().is_none() { self } else { serving.into() }
    }
}

impl ServingEndpoint {
    /// Returns the A, AAAA and CNAME records that can stand for this endpoint.
    fn records(&self) -> impl Iterator<Item = RecordData> {
        let cname = self.address.host_name().cloned().map(RecordData::Cname);
        self.ips().iter().copied().map(RecordData::from).chain(cname)
    }
}

impl ServingPool {
    fn weight(&self) -> u64 {
        self.endpoints.iter().map(|endpoint| u64::from(endpoint.weight)).sum()
    }
}

impl Serving {
    /// Divides the weight of each endpoint among its records in a set.
    fn weights_by_record(&self, records: &[(RecordData, u32)]) -> Vec<u64> {
        let positions: BTreeMap<&RecordData, usize> =
            records.iter().map(|(data, _)| data).zip(0..).collect();
        let mut weights = alloc::vec![0; records.len()];
        for (_, endpoint) in self.served() {
            let own: Vec<usize> =
                endpoint.records().filter_map(|data| positions.get(&data).copied()).collect();
            let weight = u64::from(endpoint.weight) * u64::from(WEIGHT_SCALE);
            for position in &own {
                weights[*position] += weight / own.len() as u64;
            }
        }
        weights
    }

    /// Returns the records of the pools that get at least half as much traffic as the largest.
    fn records_of_busiest_pools(&self) -> BTreeSet<RecordData> {
        let largest = self.pools.iter().map(ServingPool::weight).max().unwrap_or_default();
        let pools = self.pools.iter().filter(|pool| pool.weight() * 2 >= largest);
        let served = pools.flat_map(|pool| &pool.endpoints).filter(|endpoint| endpoint.weight > 0);
        served.flat_map(ServingEndpoint::records).collect()
    }
}

impl NameAnswers {
    /// Returns the records of an A, AAAA or CNAME set that get traffic, with their relative shares.
    ///
    /// There is at least one record, and every share is positive.
    pub fn traffic_shares_by_record(&self, set: &RecordSet) -> Vec<(RecordData, u32)> {
        let records = set.usual_records();
        let is_equal = matches!(set.pick, Pick::All | Pick::Rotate(_));
        let serving = self.serving.as_ref().filter(|_| !is_equal);
        let weights = serving.map(|serving| serving.get().weights_by_record(records));
        // No endpoint has a share in an address family that is all down, yet DNS answers it.
        let declared = matches!(set.pick, Pick::Weighted(_) | Pick::Sticky(_))
            .then(|| records.iter().map(|(_, weight)| u64::from(*weight)).collect::<Vec<_>>());
        let weights = weights.into_iter().chain(declared).find(|all| all.iter().any(|it| *it > 0));
        let weights = weights.unwrap_or_else(|| alloc::vec![1; records.len()]);
        let divisor = (weights.iter().copied().max().unwrap_or_default() >> u32::BITS) + 1;
        let narrow = |weight: u64| u32::try_from(weight.div_ceil(divisor)).unwrap_or(u32::MAX);
        let shares = records.iter().zip(weights).filter(|(_, weight)| *weight > 0);
        shares.map(|((data, _), weight)| (data.clone(), narrow(weight))).collect()
    }

    /// Returns the records that best approximate [`Self::traffic_shares_by_record`] without weights.
    ///
    /// Plain records share traffic equally, so the minor pool of a ramp or spill is left out: a shift
    /// of 1% would otherwise become one of 50%. A name has only one CNAME.
    pub fn unweighted_records(&self, set: &RecordSet, policy: &Policy) -> Vec<RecordData> {
        let mut shares = self.traffic_shares_by_record(set);
        if let Some(serving) = self.serving.as_ref().filter(|_| *policy == Policy::Failover) {
            let major = serving.get().records_of_busiest_pools();
            // An address family that only a minor pool has keeps its records.
            if set.pick != Pick::All && shares.iter().any(|(data, _)| major.contains(data)) {
                shares.retain(|(data, _)| major.contains(data));
            }
        }
        if matches!(shares.first(), Some((RecordData::Cname(_), _))) {
            shares.sort_by_key(|(_, share)| Reverse(*share));
            shares.truncate(1);
        }
        shares.into_iter().map(|(data, _)| data).collect()
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use holdfast_types::spec::fixtures::service;
    use holdfast_types::spec::{GeoRule, Service, Spread, Steered};

    use super::*;
    use crate::answers::NameTerms;
    use crate::decision::Selection;
    use crate::host_names::Hosts;
    use crate::selection::serve;
    use crate::service_sets::address_data;
    use crate::steer::Latencies;

    /// Returns the data at the name of a service whose endpoints are all up.
    fn answers(spec: &Service) -> NameAnswers {
        let served: Vec<Served> = spec.endpoints().map(serve).collect();
        let hosts = Hosts::default();
        let latencies = Latencies::default();
        let builder = SetBuilder::new(spec, &hosts, Duration::from_secs(30), &latencies);
        let serving = LazyServing::from(Serving::of(spec, &Selection::default(), &served, &hosts));
        let serving = Some(serving.align_with_dns_answers(&builder, &served));
        NameAnswers::new(
            NameTerms { serving, ..NameTerms::default() },
            builder.sets(&served).into(),
        )
    }

    #[test]
    fn a_geo_standby_gets_nothing_whatever_its_address() {
        for addresses in [["10.0.0.1"; 2], ["eu.example.net", "us.example.net"]] {
            let mut spec = service();
            for (pool, address) in spec.pools.iter_mut().zip(addresses) {
                pool.endpoints[0].address = address.parse().expect("valid");
            }
            let rule = GeoRule { matches: Vec::new(), pools: [spec.pools[1].name.clone()].into() };
            let geo = Steered { geo: [rule].into(), nearest: None, then: Spread::All };
            spec.policy = Policy::Steered(geo);
            let answers = answers(&spec);
            let serving = answers.serving.as_ref().expect("a service").get();
            assert!(serving.served().map(|(pool, _)| pool.name.as_str()).eq(["us"]));
            let records = answers.unweighted_records(&answers.sets.all()[0], &spec.policy);
            assert_eq!(records, [address_data(&spec.pools[1].endpoints[0].address)]);
        }
    }
}

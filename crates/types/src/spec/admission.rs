//! Pool admission: which workloads may register endpoints in a pool, and at which addresses.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Address, Endpoint, Pool, Prefix, SpecError, spec_error};
use crate::id::PoolName;
use crate::name::DnsName;

/// Longest workload name or pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 255;

/// The registrations that a pool accepts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolAdmission {
    /// Names of workloads; a trailing `*` matches any suffix. If empty, bindings decide.
    pub workloads: Vec<String>,
    /// Networks in which registered IP addresses must lie.
    pub networks: Vec<Prefix>,
    /// Domains at or below which registered host names must lie.
    pub domains: Vec<DnsName>,
}

impl PoolAdmission {
    /// Maximum length of each list.
    pub const MAX_ENTRIES: usize = 64;

    /// Returns `true` if this admits no workload and no address that `other` refuses.
    ///
    /// Listing a workload admits it, and emptying the list admits all that have a binding.
    pub fn is_at_least_as_strict_as(&self, other: &Self) -> bool {
        let keeps_workloads = self.workloads.is_empty() == other.workloads.is_empty()
            && self.workloads.iter().all(|name| other.workloads.contains(name));
        let keeps_networks = self.networks.iter().all(|inner| {
            other
                .networks
                .iter()
                .any(|outer| outer.length <= inner.length && outer.contains(inner.address))
        });
        let keeps_domains = self
            .domains
            .iter()
            .all(|inner| other.domains.iter().any(|outer| inner.is_within(outer)));
        let keeps_addresses = self.limits_addresses() && keeps_networks && keeps_domains;
        keeps_workloads && (keeps_addresses || !other.limits_addresses())
    }

    fn limits_addresses(&self) -> bool {
        !self.networks.is_empty() || !self.domains.is_empty()
    }

    fn contains(&self, address: &Address) -> bool {
        match address {
            Address::Ip(ip) => self.networks.iter().any(|network| network.contains(*ip)),
            Address::Name(name) => self.domains.iter().any(|domain| name.is_within(domain)),
        }
    }

    pub(super) fn validate(&self, pool: &PoolName) -> Result<(), SpecError> {
        let invalid = |key: &str, problem: &str| {
            Err(spec_error(format!("pools[{pool}].admit.{key}"), problem))
        };
        for (key, length) in [
            ("workloads", self.workloads.len()),
            ("networks", self.networks.len()),
            ("domains", self.domains.len()),
        ] {
            if length > Self::MAX_ENTRIES {
                return invalid(key, &format!("at most {}", Self::MAX_ENTRIES));
            }
        }
        if !self.workloads.iter().all(|pattern| is_valid_workload_pattern(pattern)) {
            return invalid("workloads", "write names such as web or web-*, without `workload:`");
        }
        if !self.networks.iter().all(Prefix::is_possible) {
            return invalid("networks", "a prefix is longer than its address");
        }
        if self.domains.iter().any(DnsName::is_wildcard) {
            return invalid("domains", "a domain includes the names below it; remove the `*.`");
        }
        Ok(())
    }
}

fn is_valid_workload_pattern(pattern: &str) -> bool {
    let stem = pattern.strip_suffix('*').unwrap_or(pattern);
    (1..=MAX_PATTERN_BYTES).contains(&pattern.len())
        && !stem.starts_with("workload:")
        && stem.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'*')
}

impl Pool {
    /// Returns whether the pool admits a workload, or `None` if it lists no workloads.
    pub fn admits_workload(&self, name: &str) -> Option<bool> {
        let admit = self.admit.as_ref().filter(|admit| !admit.workloads.is_empty())?;
        Some(admit.workloads.iter().any(|pattern| match pattern.strip_suffix('*') {
            // A wildcard matches the workloads of an identity provider only if it names the issuer.
            Some(prefix) => name.starts_with(prefix) && prefix.contains(':') == name.contains(':'),
            None => pattern == name,
        }))
    }

    /// Returns whether the pool admits an endpoint's address and probe address, or `None` if it
    /// lists neither networks nor domains.
    pub fn admits_address(&self, endpoint: &Endpoint) -> Option<bool> {
        let admit = self.admit.as_ref()?;
        admit
            .limits_addresses()
            .then(|| admit.contains(&endpoint.address) && admit.contains(endpoint.probed().0))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_wildcard_matches_federated_workloads_only_of_a_named_issuer() {
        for (pattern, name, expected) in [
            ("*", "web", true),
            ("*", "oidc-ci:repo:web", false),
            ("oidc-ci:*", "oidc-ci:repo:web", true),
        ] {
            let admit = PoolAdmission { workloads: vec![pattern.into()], ..Default::default() };
            let pool =
                Pool { admit: Some(admit.into()), ..crate::spec::fixtures::pool("eu", vec![]) };
            assert_eq!(pool.admits_workload(name), Some(expected), "{pattern} for {name}");
        }
    }

    #[test]
    fn malformed_and_oversized_lists_are_refused() {
        let pool = PoolName::new("eu").expect("a label");
        let validate = |pattern: &str, count| {
            let workloads = vec![String::from(pattern); count];
            PoolAdmission { workloads, ..PoolAdmission::default() }.validate(&pool)
        };
        for pattern in ["web", "web-*", "*"] {
            assert_eq!(validate(pattern, PoolAdmission::MAX_ENTRIES), Ok(()));
        }
        for pattern in ["", "*-web", "workload:web", "a b", &"x".repeat(256)] {
            assert!(validate(pattern, 1).is_err(), "{pattern}");
        }
        assert!(validate("web", PoolAdmission::MAX_ENTRIES + 1).is_err());
    }
}

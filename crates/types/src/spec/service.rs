//! Services: a DNS name for clients, with its pools, checks and failover rules.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bounds::{LONGEST_RULE, LONGEST_TTL, within};
use super::{
    Address, AddressFamily, AllDown, Check, Endpoint, FailoverRules, Mode, Policy, Pool, Quorum,
    RegionRule, ServiceBinding, ServiceContext, SpecError, Tier, spec_error,
};
use crate::id::{EndpointName, ServiceId};
use crate::logic_version::CNAME_FLATTENING;
use crate::name::{DnsName, MAX_LENGTH};
use crate::sparse::Sparse;

/// DNS settings of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceDns {
    /// Name that clients resolve, inside a zone of the group unless the service is external.
    pub name: DnsName,
    /// TTL of the answers, 1 s – 1 day; 30 s by default.
    ///
    /// Resolvers do not reliably respect less than 5 s.
    pub ttl: Duration,
    /// TTL while the answer may change soon, 1 s – `ttl`; 5 s by default.
    ///
    /// An operator can order no shorter one.
    pub ttl_min: Option<Duration>,
    /// Importance of the service, from which a missing TTL follows.
    pub tier: Option<Tier>,
    /// Texts of the name's TXT records, one record each.
    pub txt: Vec<String>,
    /// HTTPS record of the name; absent for none.
    ///
    /// Its address hints follow the served endpoints.
    pub https: Option<ServiceBinding>,
    /// `true` if host-name endpoints are always answered with their addresses, never as a CNAME.
    pub flatten: bool,
    /// Second name in the same zone, which answers the standbys.
    pub read_name: Option<DnsName>,
    /// `true` if Holdfast's DNS does not answer the name, so that it needs no zone.
    pub external: bool,
}

impl ServiceDns {
    /// Creates DNS settings for a name that has addresses alone.
    pub fn new(name: DnsName, ttl: Duration) -> Self {
        Self {
            name,
            ttl,
            ttl_min: None,
            tier: None,
            txt: Vec::new(),
            https: None,
            flatten: false,
            read_name: None,
            external: false,
        }
    }
}

/// A DNS name for clients, with its pools, checks and failover rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Id of the service, unique in the group.
    pub id: ServiceId,
    /// DNS settings of the service.
    pub dns: ServiceDns,
    /// Rule by which the answer is chosen.
    pub policy: Policy,
    /// Groups of endpoints; 1–32.
    pub pools: Vec<Pool>,
    /// Checks of every endpoint; 1–16.
    ///
    /// An endpoint is up when all its required checks are, or `quorum.checks` of them.
    pub checks: Vec<Check>,
    /// Rules by which observers agree on a verdict.
    pub quorum: Quorum,
    /// Rules for automatic moves of the answer.
    pub failover: FailoverRules,
    /// Owner and dependencies of the service.
    pub context: Sparse<ServiceContext>,
}

impl Service {
    /// Most pools of a service.
    pub const MAX_POOLS: usize = 32;
    /// Most endpoints of a service, over all pools.
    pub const MAX_ENDPOINTS: usize = 1024;
    /// Most checks of a service.
    pub const MAX_CHECKS: usize = 16;

    /// Returns every endpoint with its pool, in the order of declaration.
    pub fn endpoints(&self) -> impl Iterator<Item = (&Pool, &Endpoint)> {
        self.pools.iter().flat_map(|pool| pool.endpoints.iter().map(move |e| (pool, e)))
    }

    /// Returns the answered host name of each endpoint that has one.
    pub fn host_names(&self) -> impl Iterator<Item = &DnsName> {
        self.endpoints().filter_map(|(_, endpoint)| endpoint.address.host_name())
    }

    /// Returns the endpoint of this name with its pool.
    pub fn endpoint(&self, name: &EndpointName) -> Option<(&Pool, &Endpoint)> {
        self.endpoints().find(|(_, endpoint)| endpoint.name == *name)
    }

    /// Checks that all fields are valid. Errors: the first invalid field, with the allowed values.
    pub fn validate(&self) -> Result<(), SpecError> {
        self.validate_under(crate::stored::LOGIC_VERSION)
    }

    /// Returns `true` if the service has both host-name and IP endpoints.
    pub fn mixes_names_and_ips(&self) -> bool {
        super::mix_names_and_ips(self.endpoints().map(|(_, endpoint)| endpoint))
    }

    /// Returns `true` if one address family can be left without an answer while the other has one.
    pub fn is_dual_stack(&self) -> bool {
        let has_only = |family| {
            let mut addresses = self.endpoints().map(|(_, endpoint)| &endpoint.address);
            addresses.all(|it| matches!(it, Address::Ip(ip) if AddressFamily::of(*ip) == family))
        };
        !self.is_exclusive() && !AddressFamily::ALL.into_iter().any(has_only)
    }

    /// As [`validate`](Self::validate), by the rules of a logic version.
    pub fn validate_under(&self, version: u32) -> Result<(), SpecError> {
        self.validate_dns()?;
        self.validate_external()?;
        self.validate_pools()?;
        self.validate_endpoints()?;
        self.validate_checks(version)?;
        self.validate_combination()?;
        self.validate_read_name()?;
        validate_quorum(&self.quorum)?;
        self.validate_observers()?;
        self.validate_failover(version)?;
        self.context.validate(&self.id)
    }

    fn validate_dns(&self) -> Result<(), SpecError> {
        let second = Duration::from_secs(1);
        within("dns.ttl", self.dns.ttl, (second, LONGEST_TTL))?;
        if let Some(least) = self.dns.ttl_min {
            within("dns.ttl_min", least, (second, self.dns.ttl))?;
        }
        if self.dns.name.is_wildcard() {
            return Err(spec_error("dns.name", "a service has a name of its own, not a wildcard"));
        }
        validate_host("dns.name", &self.dns.name)?;
        if let Some(https) = &self.dns.https {
            https.params.validate().map_err(|problem| spec_error("dns.https", problem))?;
        }
        if self.dns.txt.len() > 16 || self.dns.txt.iter().any(|text| text.len() > 255) {
            return Err(spec_error("dns.txt", "at most 16 texts of at most 255 bytes"));
        }
        Ok(())
    }

    fn validate_pools(&self) -> Result<(), SpecError> {
        if self.pools.is_empty() || self.pools.len() > Self::MAX_POOLS {
            return Err(spec_error("pools", format!("1 to {} are allowed", Self::MAX_POOLS)));
        }
        let mut names = BTreeSet::new();
        for pool in &self.pools {
            if !names.insert(&pool.name) {
                return Err(spec_error(format!("pools[{}]", pool.name), "this name is used twice"));
            }
            if pool.min_up == 0 || usize::from(pool.min_up) > Self::MAX_ENDPOINTS {
                let problem = format!("must be 1 to {}", Self::MAX_ENDPOINTS);
                return Err(spec_error(format!("pools[{}].min_up", pool.name), problem));
            }
            pool.admit.iter().try_for_each(|admit| admit.validate(&pool.name))?;
        }
        Ok(())
    }

    fn validate_endpoints(&self) -> Result<(), SpecError> {
        let name_length = self.dns.name.wire_len();
        let mut names = BTreeSet::new();
        for (_, endpoint) in self.endpoints() {
            let field = || format!("endpoints[{}]", endpoint.name);
            if !names.insert(&endpoint.name) {
                return Err(spec_error(field(), "this name is used twice in the service"));
            }
            if endpoint.port == 0 {
                return Err(spec_error(format!("{}.port", field()), "must be 1 to 65535"));
            }
            if name_length + 1 + endpoint.name.as_str().len() > MAX_LENGTH {
                return Err(spec_error(
                    field(),
                    "endpoint name and dns.name together exceed 253 characters",
                ));
            }
            self.validate_address(&endpoint.address, &field)?;
            if let Some(probe) = &endpoint.probe {
                let field = || format!("{}.probe_address", field());
                if probe.port == 0 {
                    return Err(spec_error(field(), "the port must be 1 to 65535"));
                }
                self.validate_address(&probe.address, &field)?;
            }
        }
        if names.len() > Self::MAX_ENDPOINTS {
            return Err(spec_error("endpoints", format!("at most {}", Self::MAX_ENDPOINTS)));
        }
        Ok(())
    }

    fn validate_address(
        &self,
        address: &Address,
        field: &dyn Fn() -> String,
    ) -> Result<(), SpecError> {
        match address {
            Address::Name(name) if name.is_within(&self.dns.name) => {
                let problem = "the address is the service's own name or below it: it would loop";
                return Err(spec_error(field(), problem));
            }
            Address::Name(name) if name.is_wildcard() => {
                return Err(spec_error(field(), format!("{name} is a wildcard, not a host")));
            }
            Address::Name(name) => validate_host(&format!("{}.address", field()), name)?,
            Address::Ip(ip) if ip.is_unspecified() || ip.is_multicast() => {
                return Err(spec_error(field(), format!("{ip} is not the address of a host")));
            }
            Address::Ip(ip) if ip.to_canonical() != *ip => {
                let problem = format!("{ip} is an IPv4 address; write {}", ip.to_canonical());
                return Err(spec_error(field(), problem));
            }
            Address::Ip(_) => {}
        }
        Ok(())
    }

    fn validate_checks(&self, version: u32) -> Result<(), SpecError> {
        if self.checks.is_empty() || self.checks.len() > Self::MAX_CHECKS {
            return Err(spec_error("checks", format!("1 to {} are allowed", Self::MAX_CHECKS)));
        }
        let mut names = BTreeSet::new();
        for check in &self.checks {
            if !names.insert(&check.name) {
                return Err(spec_error(
                    format!("checks[{}]", check.name),
                    "this name is used twice",
                ));
            }
            check.validate(version)?;
        }
        Ok(())
    }

    fn validate_failover(&self, version: u32) -> Result<(), SpecError> {
        let rules = &self.failover;
        if rules.max_moves == 0 || rules.max_moves > FailoverRules::MOST_MOVES {
            return Err(spec_error(
                "failover.max_moves",
                format!(
                    "must be 1 to {}; to decide without moving, use failover.mode: observe",
                    FailoverRules::MOST_MOVES
                ),
            ));
        }
        within("failover.window", rules.window, (Duration::from_secs(1), LONGEST_RULE))?;
        within("failover.hold_down", rules.hold_down, (Duration::ZERO, LONGEST_RULE))?;
        if let Some(longest) = rules.max_hold_down {
            within("failover.max_hold_down", longest, (rules.hold_down, LONGEST_RULE))?;
        }
        within("failover.cooldown", rules.cooldown, (Duration::ZERO, LONGEST_RULE))?;
        if let AllDown::Fallback(pool) = &rules.all_down
            && !self.pools.iter().any(|p| p.name == *pool)
        {
            return Err(spec_error("failover.all_down", format!("there is no pool {pool}")));
        }
        if matches!(rules.mode, Mode::Approve | Mode::Manual) && self.policy != Policy::Failover {
            let problem = "approve and manual hold moves between pools, which only the policy \
                           failover has; use enforce or observe";
            return Err(spec_error("failover.mode", problem));
        }
        rules.exclusive.iter().try_for_each(|exclusive| exclusive.validate(self))?;
        self.validate_ejection()?;
        self.validate_staying()?;
        self.validate_capacity()?;
        self.validate_reroute(version)?;
        self.validate_policy(version)
    }

    fn validate_ejection(&self) -> Result<(), SpecError> {
        let field = "failover.max_failure_percent";
        let Some(percent) = self.failover.max_failure_percent else { return Ok(()) };
        let lowest = FailoverRules::DEGRADED_PERCENT;
        if !(lowest..=100).contains(&percent) {
            let problem = format!("must be {lowest} to 100; omit it to disable ejection");
            return Err(spec_error(field, problem));
        }
        if self.is_exclusive() || self.follows_primary() {
            let problem = "a single writer or database primary cannot be ejected; remove this key";
            return Err(spec_error(field, problem));
        }
        Ok(())
    }

    fn validate_policy(&self, version: u32) -> Result<(), SpecError> {
        match &self.policy {
            Policy::Failover | Policy::Weighted | Policy::Multivalue { .. } => {
                return self.policy.spread().validate();
            }
            Policy::Sticky => {}
            Policy::Steered(steered) => steered.validate(&self.pools)?,
        }
        if version < CNAME_FLATTENING && self.mixes_names_and_ips() {
            let problem = "a service that chooses by client has endpoints with addresses, or with names, not both: \
                           an answer cannot hold a CNAME beside addresses (RFC 1034, 3.6.2)";
            return Err(spec_error("endpoints", problem));
        }
        Ok(())
    }
}

/// Checks that a name is valid for a host, because clients of a service may accept no other names.
fn validate_host(field: &str, name: &DnsName) -> Result<(), SpecError> {
    let problem = || spec_error(field, "labels of a host may hold a-z, 0-9, '-' and '_'");
    if name.is_unusual() { Err(problem()) } else { Ok(()) }
}

fn validate_quorum(quorum: &Quorum) -> Result<(), SpecError> {
    if quorum.veto_percent > 100 {
        return Err(spec_error("quorum.veto_percent", "must be 0 to 100"));
    }
    match quorum.regions {
        RegionRule::AtLeast(0) => Err(spec_error("quorum.regions", "at least 1 region must agree")),
        RegionRule::Percent(p) if !(1..=100).contains(&p) => {
            Err(spec_error("quorum.regions", "a share must be 1 to 100 percent"))
        }
        _ => Ok(()),
    }
}

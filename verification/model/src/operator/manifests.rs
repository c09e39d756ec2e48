//! Random services, and their edits. An address encodes its pool, so it survives every rename.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use holdfast_failover::overrides::Scope;
use holdfast_types::spec::{
    Address, AllDown, Check, CheckKind, Endpoint, Failback, FailoverRules, Mode, Policy, Pool,
    Quorum, Service, ServiceContext, ServiceDns, TcpCheck,
};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::script::pick;
use crate::catalogue::{ROAMING, TTL, apex, named, region_name};

pub(super) const REGIONS: usize = 3;
/// The host number of a pool's IPv6 server.
const IPV6_HOST: u8 = 6;
const MAX_POOLS: usize = 4;

/// The address of an endpoint within its service; printed as `POOL.HOST`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Server {
    pub(super) pool: usize,
    pub(super) host: u8,
}

pub(super) type Servers = BTreeSet<Server>;

impl Server {
    pub(super) fn at(address: &Address) -> Self {
        let octets = match address {
            Address::Ip(IpAddr::V4(ip)) => ip.to_ipv6_mapped().octets(),
            Address::Ip(IpAddr::V6(ip)) => ip.octets(),
            _ => unreachable!("the operator declares no host names"),
        };
        Self { pool: octets[14].into(), host: octets[15] }
    }

    pub(super) fn is_ipv6(self) -> bool {
        self.host == IPV6_HOST
    }

    fn endpoint(self) -> Endpoint {
        let Self { pool, host } = self;
        let address = match self.is_ipv6() {
            true => format!("2001:db8::{pool}0{host}"),
            false => format!("198.18.{pool}.{host}"),
        };
        let address = Address::Ip(named(&address));
        Endpoint {
            name: named(&format!("e{pool}{host}")),
            address,
            port: 80,
            weight: 1,
            probe: None,
        }
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.pool, self.host)
    }
}

/// Returns all servers of a service.
pub(super) fn servers(spec: &Service) -> impl Iterator<Item = Server> {
    spec.endpoints().map(|(_, endpoint)| Server::at(&endpoint.address))
}

/// Returns the pool with the best priority.
pub(super) fn first_pool(spec: &Service) -> usize {
    (0..spec.pools.len()).min_by_key(|pool| spec.pools[*pool].priority).unwrap_or_default()
}

/// A part of a service, whatever its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Server(Server),
    Pool(usize),
    Region(usize),
}

impl Part {
    pub(super) fn servers(self, spec: &Service) -> Servers {
        let is_inside = |server: &Server| match self {
            Self::Server(only) => *server == only,
            Self::Pool(pool) => server.pool == pool,
            Self::Region(region) => spec.pools[server.pool].region == Some(region_name(region)),
        };
        servers(spec).filter(is_inside).collect()
    }

    /// Returns its present name, if it has one.
    pub(super) fn scope(self, spec: &Service) -> Option<Scope> {
        match self {
            Self::Server(server) => {
                let found = spec.endpoints().find(|(_, it)| Server::at(&it.address) == server);
                found.map(|(_, endpoint)| Scope::Endpoint(endpoint.name.clone()))
            }
            Self::Pool(pool) => Some(Scope::Pool(spec.pools[pool].name.clone())),
            Self::Region(_) => None,
        }
    }
}

/// A change of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edit {
    Ttl,
    Priority(usize),
    AddServer(usize),
    RemoveServer(Server),
    AddPool { region: usize },
}

impl Edit {
    /// Returns the edited service; `None` if the edit does not apply to it.
    pub(super) fn applied_to(self, spec: &Service) -> Option<Service> {
        let mut spec = spec.clone();
        match self {
            Self::Ttl => spec.dns.ttl += Duration::from_secs(1),
            Self::Priority(pool) => spec.pools[pool].priority ^= 8,
            Self::AddServer(pool) => {
                spec.pools[pool].endpoints.push(Server { pool, host: 4 }.endpoint());
            }
            Self::RemoveServer(server) => {
                let pool = spec.pools.get_mut(server.pool).filter(|it| it.endpoints.len() > 1)?;
                pool.endpoints.retain(|it| Server::at(&it.address) != server);
            }
            Self::AddPool { .. } if spec.pools.len() == MAX_POOLS => return None,
            Self::AddPool { region } => spec.pools.push(pool(spec.pools.len(), region, &[1])),
        }
        Some(spec)
    }
}

/// A change of names alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rename {
    Pool(usize),
    Server(Server),
    /// The first two pools exchange their names.
    Swap,
}

impl Rename {
    pub(super) fn applied_to(self, old: &Service) -> Option<Service> {
        let mut new = old.clone();
        match self {
            Self::Pool(pool) => new.pools[pool].name = named(&format!("x{}", old.pools[pool].name)),
            Self::Server(server) => {
                let mut endpoints = new.pools[server.pool].endpoints.iter_mut();
                let endpoint = endpoints.find(|it| Server::at(&it.address) == server)?;
                endpoint.name = named(&format!("x{}", endpoint.name));
            }
            Self::Swap => {
                new.pools[0].name = old.pools[1].name.clone();
                new.pools[1].name = old.pools[0].name.clone();
            }
        }
        if let AllDown::Fallback(name) = &mut new.failover.all_down {
            *name = new.pools[1].name.clone();
        }
        Some(new)
    }
}

fn pool(pool: usize, region: usize, hosts: &[u8]) -> Pool {
    Pool {
        name: named(&format!("p{pool}")),
        region: Some(region_name(region)),
        priority: u16::try_from(pool).expect("a service has few pools"),
        weight: 1,
        min_up: 1,
        endpoints: hosts.iter().map(|&host| Server { pool, host }.endpoint()).collect(),
        capacity: None,
        admit: None,
    }
}

/// Draws a service. The first is in the zone that moves between groups.
pub(super) fn draw_service(dice: &mut ChaCha8Rng, index: usize) -> Service {
    let layouts: [&[usize]; 5] = [&[0, 1], &[0, 1, 2], &[1, 2, 0], &[0, 0, 1], &[0, 1, 1]];
    let sizes: [&[u8]; 4] = match dice.random_ratio(1, 5) {
        true => [&[1, IPV6_HOST], &[1, IPV6_HOST], &[1, 2, IPV6_HOST], &[1]],
        false => [&[1], &[1], &[1, 2], &[1, 2, 3]],
    };
    let mut pools = Vec::new();
    for region in pick(dice, &layouts) {
        let hosts = pick(dice, &sizes);
        let min_up = if hosts.len() > 1 && dice.random_ratio(1, 4) { 2 } else { 1 };
        pools.push(Pool { min_up, ..pool(pools.len(), *region, hosts) });
    }
    let name = format!("s{index}");
    let zone = apex(if index == 0 { ROAMING } else { 0 });
    let policy =
        usually(dice, Policy::Failover, &[Policy::Weighted, Policy::Multivalue { max: 8 }]);
    Service {
        id: named(&name),
        dns: ServiceDns::new(zone.child(&name).expect("a short name"), TTL),
        failover: draw_rules(dice, &policy),
        policy,
        pools,
        checks: vec![Check::new(named("tcp"), CheckKind::Tcp(TcpCheck::default()))],
        quorum: Quorum::default(),
        context: ServiceContext::default().into(),
    }
}

fn draw_rules(dice: &mut ChaCha8Rng, policy: &Policy) -> FailoverRules {
    let delay = Duration::from_secs(pick(dice, &[5, 300]));
    let modes: &[Mode] = match policy {
        Policy::Failover => &[Mode::Observe, Mode::Approve, Mode::Manual],
        _ => &[Mode::Observe],
    };
    let all_down = [AllDown::LastKnownGood, AllDown::FailClosed, AllDown::Fallback(named("p1"))];
    FailoverRules {
        mode: usually(dice, Mode::Enforce, modes),
        failback: usually(dice, Failback::Auto, &[Failback::Manual]),
        all_down: usually(dice, AllDown::FailOpen, &all_down),
        hold_down: delay,
        cooldown: delay,
        ..FailoverRules::default()
    }
}

fn usually<T: Clone>(dice: &mut ChaCha8Rng, usual: T, others: &[T]) -> T {
    if dice.random_ratio(3, 4) { usual } else { pick(dice, others) }
}

/// Describes a service in one line.
pub(super) fn describe(spec: &Service) -> String {
    let pools = spec.pools.iter().enumerate().map(|(index, pool)| {
        let region = (0..REGIONS).find(|it| pool.region == Some(region_name(*it)));
        let servers = Part::Pool(index).servers(spec);
        format!("{} of {servers:?} in {}", pool.min_up, region.unwrap_or_default())
    });
    let pools = pools.collect::<Vec<_>>().join(", ");
    let FailoverRules { mode, failback, all_down, hold_down, .. } = &spec.failover;
    let Service { id, policy, .. } = spec;
    format!(
        "{id}: {policy:?}, {mode:?}, failback {failback:?} {hold_down:?}, {all_down:?}; {pools}"
    )
}

//! The DNS answer before and after a change.

use holdfast_types::spec::{Address, Endpoint, Policy, Pool};
use holdfast_wire::pb::v1 as pb;

use super::{Change, Goal, Situation};

/// The records of one name, such as `A 203.0.113.1`; none for SERVFAIL.
#[derive(Debug, serde::Serialize)]
pub struct DnsChange {
    pub name: String,
    pub before: Vec<String>,
    pub after: Vec<String>,
}

impl DnsChange {
    /// Returns `true` if the name had AAAA records, and has only A records afterwards.
    pub(super) fn removes_ipv6(&self) -> bool {
        self.before.iter().any(|record| record.starts_with("AAAA "))
            && !self.after.is_empty()
            && self.after.iter().all(|record| record.starts_with("A "))
    }
}

impl From<pb::AnswerChange> for DnsChange {
    fn from(change: pb::AnswerChange) -> Self {
        Self {
            name: change.name,
            before: change.now.unwrap_or_default().records,
            after: change.then.unwrap_or_default().records,
        }
    }
}

/// Derives the records from the endpoints that will serve.
pub fn derived(now: &Situation, change: &Change) -> DnsChange {
    let cleared = change.cleared();
    let endpoints = || now.spec.endpoints().map(|(_, endpoint)| endpoint);
    let pool = match &change.goal {
        Goal::Failover(pool) | Goal::Failback(pool) => now.pool(pool.as_str()),
        Goal::Drain(_) | Goal::Undrain(_) => pool_after_undrain(now, &cleared),
    };
    let healthy: Vec<&Endpoint> = match pool {
        Some(pool) => now.healthy(pool, &cleared),
        None => endpoints().filter(|one| now.problem(one, &cleared).is_none()).collect(),
    };
    let before = records(endpoints().filter(|one| now.is_served(one)));
    let after = if healthy.is_empty() { before.clone() } else { records(healthy.into_iter()) };
    DnsChange { name: now.spec.dns.name.to_string(), before, after }
}

/// Traffic that only a drain keeps away returns at once. Any other return follows the failback policy.
fn pool_after_undrain<'a>(now: &'a Situation, cleared: &[u64]) -> Option<&'a Pool> {
    let is_diverted = now.line.basis() == pb::Basis::Ordered
        && now.pins().next().is_none()
        && !now.spec.is_exclusive();
    let suffices = |pool: &&Pool| now.healthy(pool, cleared).len() >= usize::from(pool.min_up);
    let first = now.ranked().into_iter().find(suffices).filter(|_| is_diverted);
    first.or(now.current()).filter(|_| now.spec.policy == Policy::Failover)
}

fn records<'a>(endpoints: impl Iterator<Item = &'a Endpoint>) -> Vec<String> {
    let record = |endpoint: &Endpoint| match &endpoint.address {
        Address::Ip(ip) if ip.is_ipv4() => format!("A {ip}"),
        Address::Ip(ip) => format!("AAAA {ip}"),
        Address::Name(name) => name.to_string(),
    };
    let mut records: Vec<String> = endpoints.map(record).collect();
    records.sort();
    records.dedup();
    records
}

//! The records that a provider should have, derived from what Holdfast's DNS would answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers, Pick};
use holdfast_failover::serving::{Serving, ServingPool};
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Policy, RecordData, Service};
use holdfast_types::{DnsName, ServiceId, Timestamp};

use crate::hold::Hold;
use crate::records::{Kind, RecordSet};

/// Position in a group's log. A restore or forced recovery raises the generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Generation of the group.
    pub generation: u64,
    /// Index of the log entry.
    pub index: u64,
}

/// What should be at one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// These sets, at least one. The note says how they differ from Holdfast's own answers.
    ///
    /// A `hold` limits which addresses or host name they replace.
    Records { sets: BTreeMap<Kind, RecordSet>, note: String, hold: Option<Hold> },
    /// Whatever is there now, for this reason.
    Held(&'static str),
    /// Nothing can be written until a resource is changed, for this reason.
    Refused(String),
}

/// The names that one provider should have, as of one position in the log.
#[derive(Debug, Clone, Default)]
pub struct Desired {
    pub(crate) position: Position,
    pub(crate) names: SharedMap<DnsName, Arc<Target>>,
    /// The answers from which `names` were derived.
    pub(crate) source: SharedMap<DnsName, Arc<NameAnswers>>,
    /// The services from which `names` were derived.
    pub(crate) services: SharedMap<ServiceId, Arc<ServiceStatus>>,
    /// The start of the restore's pause under which `names` were derived.
    pub(crate) restored_at: Option<Timestamp>,
}

impl Desired {
    /// Advances to newer answers, with work in proportion to the change. Returns `true` if any
    /// name should have other records now. `restored_at` is the start of a restore's pause, while that lasts.
    pub fn follow(
        &mut self,
        provider: &DnsProvider,
        subzones: &[DnsName],
        answers: &Answers,
        services: &SharedMap<ServiceId, Arc<ServiceStatus>>,
        restored_at: Option<Timestamp>,
    ) -> bool {
        let hold = |service: &ServiceStatus| Hold::of(service, restored_at);
        self.position = Position { generation: answers.generation, index: answers.index };
        let before = std::mem::replace(&mut self.source, answers.external.clone());
        let names = before.differences(&answers.external).map(|(name, ..)| name);
        // A new health status need not change the answers.
        let former = std::mem::replace(&mut self.services, services.clone());
        let checked = former.differences(services).filter_map(|(_, old, new)| {
            let (old, new) = (old?, new?);
            let dns = &new.spec.dns;
            (dns.external && hold(old) != hold(new)).then_some(&dns.name)
        });
        let affects_all = std::mem::replace(&mut self.restored_at, restored_at) != restored_at;
        let all = affects_all.then(|| answers.external.keys()).into_iter().flatten();
        let mut is_changed = false;
        for name in names.chain(checked).chain(all).filter(|name| provider.covers(name, subzones)) {
            let target = answers.external.get(name).and_then(|data| {
                let service = services.get(data.service.as_ref()?)?;
                Some(Arc::new(Target::of(provider, &service.spec, data, hold(service))))
            });
            is_changed |= self.names.get(name) != target.as_ref();
            match target {
                Some(target) => self.names.insert(name.clone(), target),
                None => self.names.remove(name),
            };
        }
        is_changed
    }
}

impl Target {
    pub(crate) fn of(
        provider: &DnsProvider,
        service: &Service,
        answers: &NameAnswers,
        hold: Option<Hold>,
    ) -> Self {
        if let Some(why) = provider.refusal(service) {
            return Self::Refused(why);
        }
        if answers.refused {
            return Self::Held("the service fails closed, which a provider cannot do");
        }
        let is_shifting = service.policy == Policy::Failover;
        let minor = answers.serving.as_ref().filter(|_| is_shifting);
        let minor = minor.map(|serving| in_minor_pools(&serving.get())).unwrap_or_default();
        let least = provider.min_ttl().as_secs();
        let (mut sets, mut notes) = (BTreeMap::new(), BTreeSet::new());
        for set in answers.sets.all().iter() {
            let Some((kind, values)) = values_of(set.usual_records(), &minor) else { continue };
            if kind == Kind::Cname && service.dns.name == provider.zone {
                let why = "a zone apex cannot be a CNAME; set `dns.flatten: true` in the service";
                return Self::Refused(why.into());
            }
            notes.extend(approximation(&set.pick, kind).filter(|_| set.records.len() > 1));
            if set.ttl.as_secs() < least {
                notes.insert("the TTL is raised to min_ttl");
            }
            let ttl = u32::try_from(set.ttl.as_secs().max(least)).unwrap_or(u32::MAX);
            sets.insert(kind, RecordSet::new(ttl, values));
        }
        if sets.is_empty() {
            return Self::Held("no served endpoint has an address");
        }
        Self::Records { sets, note: Vec::from_iter(notes).join("; "), hold }
    }
}

/// Returns the values of pools that get less than half as much traffic as the largest pool.
///
/// Plain records share traffic equally, so a shift of 1% would otherwise become one of 50%.
fn in_minor_pools(serving: &Serving) -> BTreeSet<String> {
    let share = |pool: &ServingPool| pool.endpoints.iter().map(|it| u64::from(it.weight)).sum();
    let largest: u64 = serving.pools.iter().map(share).max().unwrap_or_default();
    let (mut minor, mut major) = (BTreeSet::new(), BTreeSet::new());
    for (pool, endpoint) in serving.served() {
        let values = if share(pool) * 2 < largest { &mut minor } else { &mut major };
        values.extend(endpoint.ips().iter().map(ToString::to_string));
        values.extend(endpoint.address.host_name().map(|name| name.as_str().to_owned()));
    }
    &minor - &major
}

/// Returns the type and values of a set that is written; `None` for other types.
fn values_of(
    records: &[(RecordData, u32)],
    minor: &BTreeSet<String>,
) -> Option<(Kind, Vec<String>)> {
    let read = |(data, weight): &(RecordData, u32)| match data {
        RecordData::A(ip) => Some((Kind::A, ip.to_string(), *weight)),
        RecordData::Aaaa(ip) => Some((Kind::Aaaa, ip.to_string(), *weight)),
        RecordData::Cname(name) => Some((Kind::Cname, name.as_str().to_owned(), *weight)),
        _ => None,
    };
    let mut all: Vec<_> = records.iter().filter_map(read).collect();
    // An address family that only a minor pool has keeps its records.
    if all.iter().any(|(_, value, _)| !minor.contains(value)) {
        all.retain(|(_, value, _)| !minor.contains(value));
    }
    let kind = all.first()?.0;
    if kind == Kind::Cname {
        all.sort_by_key(|(_, _, weight)| std::cmp::Reverse(*weight));
        all.truncate(1);
    }
    Some((kind, all.into_iter().map(|(_, value, _)| value).collect()))
}

/// Says what is lost when a choice among several records is written as a plain set.
fn approximation(pick: &Pick, kind: Kind) -> Option<&'static str> {
    match pick {
        Pick::All => None,
        Pick::Rerouted(_) => Some("rerouted regions get the same records as other clients"),
        _ if kind == Kind::Cname => Some("a name has one CNAME, so only one host name is written"),
        Pick::Rotate(_) => Some("every answer has all served endpoints"),
        Pick::Weighted(_) | Pick::Sticky(_) | Pick::Steered(_) => {
            Some("weights and steering do not apply: the records share traffic equally")
        }
    }
}

#[cfg(test)]
mod tests;

//! The records that a provider should have, derived from what Holdfast's DNS would answer.

mod layout;
mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers, Pick};
use holdfast_failover::serving::LazyServing;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::DnsProvider;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Address, Policy, RecordData, Service};
use holdfast_types::{DnsName, ServiceId, Timestamp};

pub(crate) use self::layout::RecordLayout;
use crate::delivery::Decisions;
use crate::hold::Hold;
use crate::records::{Kind, RecordSet, RecordSetsByKind, Zone};

/// Position in a group's log. A restore or forced recovery raises the generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Generation of the group.
    pub generation: u64,
    /// Index of the log entry.
    pub index: u64,
}

/// Relative shares of traffic by address or host name.
type TrafficShares = BTreeMap<String, u32>;

/// What a [`RecordLayout`] needs to write a target in another form than its plain sets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RecordLayoutInputs {
    /// The addresses that replace a CNAME where there can be none.
    flattened: RecordSetsByKind,
    /// The shares for each type, including those of `flattened`.
    shares: BTreeMap<Kind, TrafficShares>,
    /// Every endpoint, served or not, with its IP addresses.
    endpoints: Vec<(Address, Vec<IpAddr>)>,
    /// `true` if the service never answers with a CNAME.
    always_flattens: bool,
    /// `true` if Holdfast's own answers follow weights.
    has_weights: bool,
    is_ttl_raised: bool,
    /// `true` if the name has lost its records, and those were proxied.
    pub(crate) restores_proxy: bool,
}

/// What should be at one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// These plain sets, at least one. The note says how they differ from Holdfast's own answers.
    ///
    /// A `hold` limits which addresses or host name they replace.
    Records { sets: RecordSetsByKind, note: String, hold: Option<Hold>, forms: RecordLayoutInputs },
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
    pub(crate) decisions: Decisions,
}

impl Desired {
    /// Returns the relative weight with which each address or host name would be written at a
    /// name that has no records yet. It is empty if nothing would be written.
    pub fn traffic_shares_for_name(
        &self,
        provider: &DnsProvider,
        name: &DnsName,
    ) -> BTreeMap<String, u32> {
        let mut shares = TrafficShares::new();
        let Some(Target::Records { sets, forms, .. }) = self.names.get(name).map(|it| &**it) else {
            return shares;
        };
        let zone = Zone::default();
        for (kind, set) in
            (RecordLayout { provider, zone: &zone, name, forms }).build_record_sets(sets)
        {
            shares.extend(set.values.into_keys().map(|value| (value, 1)));
            for route in set.routes.iter().filter(|route| route.effective_weight() > 0) {
                let values = route.destination.values(kind).into_iter();
                shares.extend(values.map(|value| (value, u32::from(route.effective_weight()))));
            }
        }
        shares
    }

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
            return Self::Held("the service fails closed, which a DNS provider does not support");
        }
        let mut forms = RecordLayoutInputs::new(service, answers);
        let mut sets = RecordSetsByKind::new();
        let mut note = "";
        for set in answers.sets.all().iter().chain(&answers.flattened) {
            let Some((kind, _)) =
                set.records.first().and_then(|(data, _)| record_kind_and_value(data))
            else {
                continue;
            };
            let shares = answers.traffic_shares_by_record(set).into_iter();
            let shares =
                shares.filter_map(|(data, share)| Some((record_kind_and_value(&data)?.1, share)));
            forms.shares.insert(kind, shares.collect());
            forms.is_ttl_raised |= set.ttl < provider.min_ttl();
            if set.records.len() > 1 {
                forms.has_weights |=
                    matches!(set.pick, Pick::Weighted(_) | Pick::Sticky(_) | Pick::Steered(_));
                note = unsupported_steering(&set.pick, &service.policy).unwrap_or(note);
            }
            let ttl = u32::try_from(set.ttl.max(provider.min_ttl()).as_secs()).unwrap_or(u32::MAX);
            let plain = answers.unweighted_records(set, &service.policy);
            let values = plain.iter().filter_map(record_kind_and_value).map(|(_, value)| value);
            let form =
                if sets.contains_key(&Kind::Cname) { &mut forms.flattened } else { &mut sets };
            form.insert(kind, RecordSet::new(ttl, values));
        }
        if sets.is_empty() {
            return Self::Held("no served endpoint has an address");
        }
        Self::Records { sets, note: note.into(), hold, forms }
    }

    /// Returns the types that are written at the name now, or after a failover to any pool.
    pub(crate) fn record_kinds(
        &self,
        provider: &DnsProvider,
        zone: &Zone,
        name: &DnsName,
    ) -> BTreeSet<Kind> {
        let Self::Records { sets, forms, .. } = self else { return BTreeSet::new() };
        let layout = RecordLayout { provider, zone, name, forms };
        layout.build_record_sets(sets).into_keys().chain(layout.endpoint_record_kinds()).collect()
    }
}

impl RecordLayoutInputs {
    fn new(service: &Service, answers: &NameAnswers) -> Self {
        let serving = answers.serving.as_ref().map(LazyServing::get).unwrap_or_default();
        let endpoints = serving.endpoints().map(|(_, it)| (it.address.clone(), it.ips().to_vec()));
        Self {
            endpoints: endpoints.collect(),
            always_flattens: service.dns.flatten,
            ..Self::default()
        }
    }
}

/// Returns the type and canonical value of a record; `None` for a type that is not written.
fn record_kind_and_value(data: &RecordData) -> Option<(Kind, String)> {
    match data {
        RecordData::A(ip) => Some((Kind::A, ip.to_string())),
        RecordData::Aaaa(ip) => Some((Kind::Aaaa, ip.to_string())),
        RecordData::Cname(name) => Some((Kind::Cname, name.as_str().to_owned())),
        _ => None,
    }
}

/// Says what no form of records preserves of a choice among several.
fn unsupported_steering(pick: &Pick, policy: &Policy) -> Option<&'static str> {
    match (pick, policy) {
        (Pick::Rerouted(_), _) => {
            Some("clients in rerouted regions get the same records as other clients")
        }
        (Pick::Rotate(_), _) => Some("the limit on records per answer does not apply"),
        (_, Policy::Failover | Policy::Weighted | Policy::Multivalue { .. }) => None,
        _ => Some("all clients get the same answer"),
    }
}

#[cfg(test)]
mod tests;

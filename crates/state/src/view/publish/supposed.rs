//! Predicts the answers after a new declaration of a zone, so that people can be warned.
//!
//! It works on a view, so any agent can do it, before and after the change. Invariant: the
//! predicted data at the zone's names is what a publication would produce. Changes of services are
//! not predicted.

use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::answer;
use holdfast_failover::answers::{Answers, ZoneAnswers};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{RecordData, Zone};

use super::zone_names::static_names;
use super::{Renaming, names_of_zone};
use crate::view::View;

/// Returns a zone's ALIASes that would lead to no address, so that clients get SERVFAIL.
///
/// Each is given with its name and its target.
pub fn dead_aliases<'a>(view: &View, zone: &'a Zone) -> Vec<(&'a DnsName, &'a DnsName)> {
    let alias = |data: &'a RecordData| match data {
        RecordData::Alias(target) => Some(target),
        _ => None,
    };
    let aliases = zone.records.iter().filter_map(|r| Some((&r.name, alias(&r.data)?)));
    let mut aliases: Vec<_> = aliases.collect();
    if !aliases.is_empty() {
        let answers = with_zone(view, zone);
        aliases.retain(|(name, _)| answer::flattened(&answers, name).is_empty());
    }
    aliases
}

fn with_zone(view: &View, zone: &Zone) -> Answers {
    let mut answers = view.answers.as_ref().clone();
    let Zone { name: apex, soa, ttl, .. } = zone;
    let name_servers = view.predict_name_servers(zone);
    let members = name_servers.iter().filter(|_| zone.uses_members_as_name_servers());
    let glue = members.flat_map(|server| server.glue(*ttl));
    let old = names_of_zone(&answers, apex);
    let of_service =
        |name: &DnsName| view.answers.names.get(name).is_some_and(|here| here.service.is_some());
    let dynamic = view.dynamic.get(apex).cloned().unwrap_or_default();
    let mut renaming = Renaming::default();
    renaming.replace(&view.answers, old, static_names(zone, &dynamic, glue, of_service));
    renaming.carry_out(&mut answers);
    let zone = Zone::new(apex.clone(), soa.clone(), name_servers, *ttl);
    answers.zones.insert(apex.clone(), Arc::new(ZoneAnswers::new(zone, 0)));
    answers
}

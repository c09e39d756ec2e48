//! Finds the place of a name: its zone, its closest existing ancestor, and a cut above it.

use alloc::string::ToString;
use alloc::sync::Arc;
use core::ops::Bound;

use holdfast_types::name::DnsName;

use super::Kind;
use crate::answers::{Answers, RecordSet, ZoneAnswers};

/// Returns the zone of a name, which has the deepest apex at or above it.
///
/// The last apex at or before the name in canonical order is either above the name, or shares with
/// it what every apex above the name must lie at or above; so each look shortens the name.
pub fn zone_of<'a>(view: &'a Answers, name: &DnsName) -> Option<&'a Arc<ZoneAnswers>> {
    let mut shared: Option<DnsName> = None;
    loop {
        let at = shared.as_ref().unwrap_or(name);
        let (apex, zone) = view.zones.last_up_to(at)?;
        if at.is_within(apex) {
            return Some(zone);
        }
        shared = Some(shared_suffix(at, apex));
    }
}

/// Returns `true` if a name, or one below it, has data or is an apex.
///
/// A name that only has data below it is an empty non-terminal (RFC 8020).
pub fn exists_within(view: &Answers, name: &DnsName) -> bool {
    let from = Bound::Included(name);
    view.names.iter_from(from).next().is_some_and(|(next, _)| next.is_within(name))
        || view.zones.iter_from(from).next().is_some_and(|(next, _)| next.is_within(name))
}

/// Returns the deepest existing name at or above this one, its closest encloser (RFC 4592, 3.3.1).
///
/// Of all names, the neighbours in canonical order share the most labels with it.
pub(super) fn closest(view: &Answers, zone: &ZoneAnswers, name: &DnsName) -> DnsName {
    let from = Bound::Included(name);
    let names = [view.names.last_before(name), view.names.iter_from(from).next()];
    let zones = [view.zones.last_before(name), view.zones.iter_from(from).next()];
    let names = names.into_iter().flatten().map(|(beside, _)| beside);
    let zones = zones.into_iter().flatten().map(|(beside, _)| beside);
    names
        .chain(zones)
        .map(|beside| shared_suffix(name, beside))
        .max_by_key(|shared| shared.as_str().len())
        .filter(|shared| shared.as_str().len() > zone.zone.name.as_str().len())
        .unwrap_or_else(|| zone.zone.name.clone())
}

/// A cut that separates a name from its zone.
#[derive(Debug)]
pub enum Cut<'a> {
    /// A delegation: name servers of another zone, which begins here.
    Delegation(&'a RecordSet),
    /// A DNAME: all names below are redirected.
    Dname(&'a RecordSet),
}

/// Returns the highest cut at or above a name within its zone, with the owner of the cut.
///
/// `name` exists, or is the closest encloser of `asked`. A DNAME does not apply to its own name.
pub fn cut_above<'a>(
    view: &'a Answers,
    zone: &ZoneAnswers,
    (name, asked): (&DnsName, &DnsName),
) -> Option<(DnsName, Cut<'a>)> {
    let mut found = None;
    let mut at = Some(name.clone());
    while let Some(here) = at.filter(|here| here.is_within(&zone.zone.name)) {
        let apex = here == zone.zone.name;
        if let Some(data) = view.names.get(&here) {
            let delegation = data.sets.listed_of(Kind::NS).filter(|_| !apex);
            let dname = data.sets.listed_of(Kind::DNAME).filter(|_| here != *asked);
            let cut = delegation.map(Cut::Delegation).or(dname.map(Cut::Dname));
            found = cut.map(|cut| (here.clone(), cut)).or(found);
        }
        at = here.parent().filter(|_| !apex);
    }
    found
}

/// Returns the labels that two names have in common, from the right.
fn shared_suffix(name: &DnsName, other: &DnsName) -> DnsName {
    let labels = || name.as_str().rsplit('.').zip(other.as_str().rsplit('.'));
    let length: usize =
        labels().take_while(|(a, b)| a == b).map(|(label, _)| label.len() + 1).sum();
    let start = name.as_str().len().saturating_sub(length.saturating_sub(1));
    DnsName::from_query(name.as_str()[start..].to_string())
}

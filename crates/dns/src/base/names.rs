//! Names: the labels of one, those of a view within another, and the one at which a server tells which view it serves.

use std::ops::Bound;

use holdfast_failover::answers::Answers;
use holdfast_types::DnsName;

/// The labels of a name in wire form, each with the place at which it begins.
pub(crate) fn labels(wire: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let length = usize::from(*wire.get(at)?);
        let label = wire.get(at + 1..at + 1 + length).filter(|label| !label.is_empty())?;
        let begin = at;
        at += 1 + length;
        Some((begin, label))
    })
}

/// The names with data and the apexes at a name or below it.
pub(crate) fn names_within(answers: &Answers, top: &DnsName) -> Vec<DnsName> {
    let from = Bound::Included(top);
    let names = answers.names.iter_from(from).map(|(name, _)| name);
    let zones = answers.zones.iter_from(from).map(|(apex, _)| apex);
    let within = |name: &&DnsName| name.is_within(top);
    names.take_while(within).chain(zones.take_while(within)).cloned().collect()
}

/// The label below an apex at which the state of the server itself is answered.
pub(crate) const STATUS: &str = "_holdfast";

/// Whether a name is the one below this apex.
pub(crate) fn is_status(name: &DnsName, apex: &DnsName) -> bool {
    let below = name.as_str().strip_prefix(STATUS).and_then(|rest| rest.strip_prefix('.'));
    below == Some(apex.as_str())
}

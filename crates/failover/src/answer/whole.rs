//! Answers for all clients together, as a secondary gives them: no record is chosen by client or
//! turn.
//!
//! A set that rotates, weighs or steers gives all its records. Of several CNAMEs the heaviest
//! remains, because a name can have only one. An ALIAS gives the addresses with which it is
//! answered, and their TTL. A name that is answered with a failure gives nothing, and neither does
//! one that needs a lease. Records that only rerouted regions get are left out.

use alloc::vec::Vec;

use holdfast_types::name::DnsName;
use holdfast_types::spec::RecordData;

use super::{AnswerData, AnswerRecord, Kind, walk};
use crate::answers::{Answers, NameAnswers, RecordSet};

/// Returns all records of a name, as a secondary gives them.
pub fn all_records(view: &Answers, name: &DnsName, here: &NameAnswers) -> Vec<AnswerRecord> {
    let mut records = Vec::new();
    if here.refused || here.lease.is_some() {
        return records;
    }
    for set in here.sets.all().iter() {
        if set.records.iter().any(|(data, _)| data.kind() == Kind::ALIAS) {
            records.extend(flattened(view, name));
            continue;
        }
        records.extend(all_of(set).into_iter().map(|data| AnswerRecord {
            name: name.clone(),
            ttl: set.ttl,
            data: AnswerData::Record(data.clone()),
        }));
    }
    records
}

/// Returns the addresses of an ALIAS as records of its owner; none if the answer is a failure.
pub fn flattened(view: &Answers, owner: &DnsName) -> Vec<AnswerRecord> {
    let addresses = [Kind::A, Kind::AAAA].map(|kind| walk::answer_to_all(view, owner, kind));
    addresses
        .into_iter()
        .filter(|answer| answer.lease.is_none())
        .flat_map(|answer| answer.answers)
        .collect()
}

/// Returns the records of a set that a secondary gives.
pub(super) fn all_of(set: &RecordSet) -> Vec<&RecordData> {
    let aliases = set.usual_records().iter().filter(|(data, _)| data.kind() == Kind::CNAME);
    match aliases.max_by_key(|(_, weight)| *weight) {
        Some((alias, _)) => [alias].into(),
        None => set.usual_records().iter().map(|(data, _)| data).collect(),
    }
}

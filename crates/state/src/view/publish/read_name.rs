//! Data at the read name of a service.

use alloc::vec::Vec;

use holdfast_failover::answers::{NameAnswers, NameTerms};
use holdfast_failover::selection::serve;
use holdfast_failover::service_sets::SetBuilder;
use holdfast_failover::steer::Latencies;
use holdfast_types::spec::{Kind, Policy};

use crate::{ServiceState, Snapshot};

/// Returns the answers for the chosen readers; those for the selection if there is no reader.
pub(super) fn read_answers(data: &Snapshot, state: &ServiceState) -> NameAnswers {
    let spec = &state.spec;
    let readers = spec
        .endpoints()
        .filter(|(_, one)| state.endpoints.get(&one.name).is_some_and(|it| it.serves_reads));
    let readers: Vec<_> = readers.map(serve).collect();
    let served = if readers.is_empty() { &state.selection.served } else { &readers };
    let latencies = Latencies::default();
    let builder = SetBuilder {
        logic_version: data.logic_version,
        policy: &Policy::Multivalue { max: 8 },
        steering: None,
        ..SetBuilder::new(spec, &state.hosts, state.ttl.served, &latencies)
    };
    let sets = builder.sets(served);
    let flattened = match sets.first().map(|set| set.records[0].0.kind()) {
        Some(Kind::CNAME) => builder.address_sets(served),
        _ => Vec::new(),
    };
    let terms = NameTerms {
        service: Some(spec.id.clone()),
        epoch: state.epoch,
        refused: readers.is_empty() && state.selection.refused,
        flattened,
        ..NameTerms::default()
    };
    NameAnswers::new(terms, sets.into())
}

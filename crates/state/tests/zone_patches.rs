//! Zone patches applied to the state: revisions and repeated requests.

use std::ops::Range;

use holdfast_state::{Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply, State};
use holdfast_types::spec::{Record, RecordData, Zone, fixtures};
use holdfast_types::zone::patch::ZonePatch;
use holdfast_types::{GroupId, RequestId, Timestamp};

/// Returns a zone with one address record for each number.
fn zone(numbers: Range<u8>) -> Zone {
    let zone = fixtures::zone();
    let record = |number: u8| Record {
        data: RecordData::A([192, 0, 2, number].into()),
        ..zone.records[0].clone()
    };
    let records = numbers.map(record).collect();
    Zone { records, ..zone }
}

fn apply(state: &mut State, request: u128, command: Command) -> Outcome {
    let actor = Actor::new(ActorKind::Person, "ada");
    let entry = Entry {
        at: Timestamp(1),
        request_id: Some(RequestId(request)),
        actor,
        command,
        digest: None,
    };
    state.apply(state.index() + 1, &entry).outcome
}

#[test]
fn a_patch_of_another_revision_leaves_its_request_open() {
    let mut state = State::new(GroupId(1));
    let declare = |zone| Command::ApplyZone { zone, if_revision: None };
    assert!(apply(&mut state, 1, declare(zone(0..5))).result.is_ok());
    let change = |state: &State, zone: &Zone, if_revision| {
        let stored = &state.snapshot().zones[&zone.name];
        let patch = ZonePatch::between((&stored.zone, stored.revision), zone);
        Command::PatchZone { patch, if_revision }
    };
    let late = change(&state, &zone(0..6), None);
    // As many records as before, so only the revision tells that the patch does not fit.
    assert!(apply(&mut state, 2, declare(zone(1..6))).result.is_ok());
    let head = state.audit_head();
    let refused = apply(&mut state, 3, late).result;
    assert!(matches!(refused, Err(Rejection::Superseded(_))), "{refused:?}");
    assert_eq!(state.audit_head(), head, "nothing was decided");

    let again = change(&state, &zone(0..6), None);
    let first = apply(&mut state, 3, again);
    assert_eq!(first.result, Ok(Reply::Stored { revision: 4, changed: true }));
    let repeated = change(&state, &zone(0..6), None);
    assert_eq!(apply(&mut state, 3, repeated), first, "the request was answered");

    let stale = change(&state, &zone(0..7), Some(2));
    let refused = apply(&mut state, 5, stale.clone());
    let expected = Rejection::StaleRevision { name: "example.test".into(), expected: 2, stored: 4 };
    assert_eq!(refused.result, Err(expected));
    assert_ne!(state.audit_head(), head, "what a client expected in vain is recorded");
    assert_eq!(apply(&mut state, 5, stale), refused);
}

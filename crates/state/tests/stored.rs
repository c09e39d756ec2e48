//! The stored encoding of a whole snapshot.

use holdfast_state::{Actor, State};
use holdfast_types::GroupId;
use holdfast_types::spec::fixtures::{service, zone};
use holdfast_types::stored::{LOGIC_VERSION, encode, encode_whole};

/// Whether in one pass or several: the bytes of a released version never change.
#[test]
fn a_pass_without_empty_parts_gives_the_same_bytes() {
    let specs = (service(), zone());
    let state = State::new(GroupId(1));
    // Someone in a group needs version 5, and so all parts of the others up to that.
    for groups in [Vec::new(), Vec::from(["ops".into()])] {
        let actor = Actor { groups, ..Actor::system() };
        let first = (&actor, &specs, state.snapshot());
        let last = (&specs, state.snapshot(), &actor);
        for version in (1..=LOGIC_VERSION).chain([u32::MAX]) {
            assert_eq!(encode(&first, version), encode_whole(&first, version), "{version}");
            assert_eq!(encode(&last, version), encode_whole(&last, version), "{version}");
        }
    }
}

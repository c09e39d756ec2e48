//! What becomes of bytes when types get new parts: a type of today and what a later program may make of it.

use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::spec::fixtures::service;

/// Under the names that the table has, as a later program would declare them. `note` is not listed; `upgrade_after` came
/// with version 2.
mod later {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Failure {
        pub(super) note: Vec<String>,
        pub(super) phase: Phase,
        pub(super) kind: u8,
        pub(super) detail: String,
        pub(super) more: Option<u32>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Phase {
        /// Put before the others.
        Planning {
            why: String,
        },
        Resolve,
        Connect,
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Failure {
    phase: Phase,
    kind: u8,
    detail: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Phase {
    Resolve,
    Connect,
}

fn today() -> Failure {
    Failure { phase: Phase::Connect, kind: 7, detail: "refused".into() }
}

fn tomorrow() -> later::Failure {
    let (phase, detail) = (later::Phase::Connect, "refused".into());
    later::Failure { note: Vec::new(), phase, kind: 7, detail, more: None }
}

#[test]
fn new_parts_and_variants_change_no_bytes() {
    let before = postcard::to_vec(&today()).expect("plain data");
    assert_eq!(encode(&today(), 1).bytes, before);
    let now = encode(&tomorrow(), 1);
    assert_eq!((now.bytes.as_slice(), now.lost), (before.as_slice(), false));
    assert_eq!(now.unlisted, Some(("Failure", "more")));
    assert_eq!(decode::<later::Failure>(&before, 1), Some(tomorrow()));
    let noted = encode(&later::Failure { more: Some(1), ..tomorrow() }, 1);
    assert_eq!((noted.bytes, noted.lost), (before, true));
}

#[test]
fn what_lacks_a_part_in_json_is_read_and_told_as_it_was() {
    let before = serde_json::to_string(&today()).expect("plain data");
    let now: later::Failure =
        read_named(&mut serde_json::Deserializer::from_str(&before)).expect("it is read");
    assert_eq!(now, tomorrow());
    let told = serde_json::to_string(&At { value: &now, version: 1 }).expect("plain data");
    assert_eq!(told, before);
}

#[test]
fn a_missing_field_without_an_empty_value_is_named() {
    let mut written = serde_json::to_value(&service().pools[0]).expect("plain data");
    written.as_object_mut().expect("a struct").remove("name");
    let error = read_named::<crate::spec::Pool, _>(written).expect_err("a pool needs a name");
    assert_eq!(alloc::format!("{error}"), "missing field `name`");
}

#[test]
fn a_variant_that_no_version_knows_is_told_as_such() {
    let planning = later::Phase::Planning { why: "drill".into() };
    let encoded = encode(&planning, 1);
    assert!(encoded.beyond);
    assert_eq!(decode(&encoded.bytes, 1), Some(planning), "by the program that wrote it");
    assert_eq!(decode::<Phase>(&encoded.bytes, 1), None, "by no other");
    assert_eq!(needed_for(&tomorrow()), 1);
    let noted = later::Failure { more: Some(1), ..tomorrow() };
    assert_eq!(needed_for(&noted), LOGIC_VERSION);
}

#[test]
fn the_table_is_in_order_and_lists_nothing_twice() {
    let names: Vec<&str> = shapes::SHAPES.iter().map(|shape| shape.name).collect();
    assert!(names.is_sorted_by(|a, b| a < b), "{names:?}");
    for shape in shapes::SHAPES {
        let mut parts: Vec<&str> = shape.parts.iter().map(|part| part.name).collect();
        let count = parts.len();
        parts.sort_unstable();
        parts.dedup();
        assert_eq!(parts.len(), count, "{}", shape.name);
        let known = |part: &Part| part.since <= LOGIC_VERSION;
        assert!(shape.parts.iter().all(known), "{}: raise LOGIC_VERSION", shape.name);
    }
}

#[test]
fn names_that_differ_in_any_byte_are_not_the_same() {
    for length in 0..20 {
        let name = "a".repeat(length);
        assert!(same_name(&name, &name));
        assert!(!same_name(&name, &"a".repeat(length + 1)));
        for at in 0..length {
            let mut other = name.clone();
            other.replace_range(at..=at, "b");
            assert!(!same_name(&name, &other), "{other}");
        }
    }
}

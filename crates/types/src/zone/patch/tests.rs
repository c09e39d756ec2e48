use alloc::format;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::name::DnsName;
use crate::spec::{NameServer, RecordData, Soa};

fn dns(text: &str) -> DnsName {
    DnsName::new(text).expect("a name")
}

/// A zone whose records are told apart by numbers.
fn zone(numbers: impl IntoIterator<Item = u8>) -> Zone {
    let ttl = Duration::from_secs(60);
    let record = |number| Record {
        name: dns(&format!("h{number}.z.test")),
        ttl,
        data: RecordData::A([192, 0, 2, number].into()),
    };
    let server = NameServer { name: dns("ns.elsewhere.test"), addresses: Vec::new() };
    let soa = Soa::new(dns("hostmaster.z.test"));
    let head = Zone::new(dns("z.test"), soa, Vec::from([server]), ttl);
    Zone { records: numbers.into_iter().map(record).collect(), ..head }
}

fn patch(stored: &Zone, declared: &Zone) -> ZonePatch {
    ZonePatch::between((stored, 7), declared)
}

/// How many records go and come.
fn size(patch: &ZonePatch) -> (usize, usize) {
    let (gone, come) = (|s: &Splice| s.gone as usize, |s: &Splice| s.come.len());
    (patch.splices.iter().map(gone).sum(), patch.splices.iter().map(come).sum())
}

#[test]
fn only_what_differs_is_told_wherever_it_is() {
    let stored = zone(0..200);
    for (declared, expected) in [
        (zone(0..200), (0, 0)),
        (zone((0..200).map(|n| if n == 100 { 250 } else { n })), (1, 1)),
        (zone((1..200).chain([0])), (1, 1)),
        (zone((0..90).chain(201..211).chain(100..200).chain([220])), (10, 11)),
        (zone([]), (200, 0)),
    ] {
        let patch = patch(&stored, &declared);
        assert_eq!(size(&patch), expected);
        assert_eq!(patch.applied_to(&stored), Some(declared));
    }
    let head = Zone { client_subnet: true, ..stored.clone() };
    assert_eq!(patch(&stored, &head).applied_to(&stored), Some(head));
}

#[test]
fn zones_that_differ_in_very_much_are_told_as_well() {
    let many = |from: usize| zone((0..4 * MAX_EDITS).map(|n| ((n * from) % 251) as u8));
    let (stored, declared) = (many(1), many(7));
    assert_eq!(patch(&stored, &declared).applied_to(&stored), Some(declared));
}

#[test]
fn a_patch_that_does_not_fit_gives_nothing() {
    let stored = zone(0..5);
    let with = |places: &[(u32, u32)]| {
        let splice = |(at, gone): &(u32, u32)| Splice { at: *at, gone: *gone, come: Vec::new() };
        let splices = places.iter().map(splice).collect();
        ZonePatch { since: 7, head: stored.head(), splices }.applied_to(&stored)
    };
    assert_eq!(with(&[(0, 1), (4, 1)]), Some(zone(1..4)));
    for wrong in [&[(6, 0)][..], &[(5, 1)], &[(3, 1), (1, 1)], &[(0, 2), (1, 1)], &[(1, u32::MAX)]]
    {
        assert_eq!(with(wrong), None, "{wrong:?}");
    }
}

proptest! {
    #[test]
    fn a_patch_gives_the_declared_zone(
        stored in prop::collection::vec(0_u8..30, 0..40),
        declared in prop::collection::vec(0_u8..30, 0..40),
    ) {
        let (stored, declared) = (zone(stored), zone(declared));
        prop_assert_eq!(patch(&stored, &declared).applied_to(&stored), Some(declared));
    }
}

//! A serial grows with the zones that an ALIAS leads into, whatever leads there, and goes on after a deletion and after
//! a recovery by force.

use holdfast_state::resources::revision::{Note, Provisional};
use holdfast_types::AgentId;
use holdfast_types::zone::copied::is_newer;

use super::*;

/// What happens to the serial when an address in other.test changes: whether it is the index of that change.
fn follows_other(group: &mut Group, last: u8) -> bool {
    let second = Duration::from_secs(1);
    let soa = Soa::new(name("hostmaster.other.test."));
    let servers = vec![NameServer { name: name("ns1"), addresses: vec![] }];
    let mut other = Zone::new(name("other.test."), soa, servers, 300 * second);
    let data = RecordData::A(Ipv4Addr::new(198, 51, 100, last));
    other.records = vec![Record { name: name("host.other.test."), ttl: 60 * second, data }];
    let before = group.serial();
    group.done(Command::ApplyZone { zone: other, if_revision: None });
    let mut restored = State::restore(group.state.snapshot().clone());
    assert_eq!(restored.view().answers, group.state.view().answers);
    let after = group.serial();
    assert!(after == before || u64::from(after) == group.index);
    after > before
}

#[test]
fn a_serial_grows_with_the_zones_that_an_alias_leads_into_by_way_of_updates() {
    let mut group = Group::new(zone(&[("@", "ALIAS", "www")], &[("k.test", &[], &[])]));
    assert!(!follows_other(&mut group, 1));
    assert_eq!(group.update("+ www 60 CNAME host.other.test.; + x 60 A 192.0.2.1"), Ok(true));
    assert!(follows_other(&mut group, 2));
    group.state = State::restore(group.state.snapshot().clone());
    assert!(follows_other(&mut group, 3));
    assert_eq!(group.update("+ www 60 CNAME x"), Ok(true));
    assert!(!follows_other(&mut group, 4));
    assert_eq!(group.update("+ www 60 CNAME host.other.test."), Ok(true));
    let anew = zone(&[("@", "ALIAS", "www"), ("y", "A", "192.0.2.1")], &[("k.test", &[], &[])]);
    assert!(group.declare(anew).is_ok());
    assert!(follows_other(&mut group, 5), "what updates made is still there");
}

#[test]
fn a_serial_grows_with_the_zones_that_an_alias_leads_into_by_way_of_services() {
    let mut group = Group::new(zone(&[("@", "ALIAS", "shop")], &[]));
    assert!(!follows_other(&mut group, 1));
    let mut leading = service("shop");
    leading.pools[0].endpoints[0].address = Address::Name(name("host.other.test."));
    group.done(Command::ApplyService { service: leading, if_revision: None });
    assert!(follows_other(&mut group, 2));
    group.state = State::restore(group.state.snapshot().clone());
    assert!(follows_other(&mut group, 3));
    assert!(group.declare(zone(&[("@", "ALIAS", "shop"), ("y", "A", "192.0.2.1")], &[])).is_ok());
    assert!(follows_other(&mut group, 4), "the service is still there");
    group.done(Command::ApplyService { service: service("shop"), if_revision: None });
    assert!(!follows_other(&mut group, 5));
}

/// A zone that secondaries know with this serial.
fn known_as(serial: u32) -> Zone {
    let zone = zone(&[], &[]);
    Zone { soa: Soa { serial, ..zone.soa.clone() }, ..zone }
}

#[test]
fn serials_go_on_when_a_deleted_zone_is_declared_again() {
    for (version, expected) in [(6, 5), (7, 2_026_122_402)] {
        let mut group = Group::new(open());
        group.done(Command::RaiseLogicVersion { version });
        assert!(group.declare(known_as(2_026_122_400)).is_ok());
        assert_eq!(group.serial(), 2_026_122_401);
        group.done(Command::DeleteZone { name: name("@") });
        group.state = State::restore(group.state.snapshot().clone());
        assert!(group.declare(known_as(0)).is_ok());
        assert_eq!(group.serial(), expected, "under version {version}");
        let kept = &group.state.snapshot().deleted_serials;
        assert!(kept.is_empty(), "what is declared again knows it: {kept:?}");
    }
}

#[test]
fn a_deletion_that_nobody_confirms_is_taken_back_with_the_serials() {
    for (version, expected) in [(6, 2_026_122_401), (7, 2_026_122_402)] {
        let mut group = Group::new(open());
        group.done(Command::RaiseLogicVersion { version });
        assert!(group.declare(known_as(2_026_122_400)).is_ok());
        let waits = Provisional { id: RequestId(7), within: Duration::from_secs(10) };
        let note = Note { provisional: Some(waits), ..Note::default() };
        let deleted = group.apply(Command::DeleteZone { name: name("@") }.noted(note));
        assert_eq!(deleted.outcome.result.is_ok(), version == 7, "under version {version}");
        group.index += 10;
        group.done(Command::AdvanceTime);
        assert_eq!(group.serial(), expected, "under version {version}");
    }
}

/// Agent 1 continues alone.
fn recovery(generation: u64) -> Command {
    let (survivor, left_out, reason) = (AgentId(1), vec![AgentId(2)], "flood".into());
    Command::RecoverGroup { generation, survivor, left_out, reason }
}

#[test]
fn serials_go_on_above_those_that_lost_agents_served() {
    const MISSED: u64 = 1_000_000;
    let known = 2_026_122_400;
    // The serial of the first declaration, whether it is deleted, and the serial of the next one.
    for (first, deleted, next) in
        [(0, false, 0), (known, false, known), (0, true, 0), (known, true, 0), (0, true, known)]
    {
        let case = format!("{first} {deleted} {next}");
        let mut survivor = Group::new(open());
        survivor.done(Command::RaiseLogicVersion { version: 7 });
        assert!(survivor.declare(known_as(first)).is_ok(), "{case}");
        if deleted {
            survivor.done(Command::DeleteZone { name: name("@") });
        }
        let mut lost = Group { state: survivor.state.clone(), index: survivor.index };
        assert!(lost.declare(known_as(next)).is_ok(), "{case}");
        lost.index += MISSED;
        let changed = Zone { ttl: Duration::from_secs(60), ..known_as(next) };
        assert!(lost.declare(changed).is_ok(), "{case}");

        survivor.done(recovery(1));
        assert!(survivor.declare(known_as(next)).is_ok(), "{case}");
        let (served, after) = (lost.serial(), survivor.serial());
        assert!(is_newer(after, served), "{case}: {after} follows {served}");
    }
}

#[test]
fn a_recovery_by_older_rules_skips_serials_once_the_newer_ones_are_in_force() {
    let mut group = Group::new(open());
    group.done(Command::RaiseLogicVersion { version: 6 });
    let before = group.serial();
    group.done(recovery(1));
    assert_eq!(group.serial(), before);
    group.done(Command::RaiseLogicVersion { version: 7 });
    assert_eq!(u64::from(group.serial()), group.index + (1 << 20));
}

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::op::ResponseCode::{NXDomain, NoError, Refused, ServFail};
use holdfast_failover::answers::{NameAnswers, NameTerms, Pick, RecordSet, ZoneAnswers};
use holdfast_types::spec::{RecordData, Soa, Zone as Declared};

use super::*;
use crate::base::peer::{Peer, Transport};
use crate::reply::fast_path;
use crate::reply::precheck::{Screened, screen};

fn name(text: &str) -> DnsName {
    DnsName::new(text).expect("valid")
}

fn data(last: u8, refused: bool) -> Arc<NameAnswers> {
    let address = RecordData::A(Ipv4Addr::new(192, 0, 2, last));
    let set =
        RecordSet { ttl: Duration::from_secs(30), pick: Pick::All, records: vec![(address, 1)] };
    Arc::new(NameAnswers::new(NameTerms { refused, ..NameTerms::default() }, vec![set].into()))
}

fn zone(apex: &str) -> Arc<ZoneAnswers> {
    let soa = Soa::new(name("hostmaster.example.test"));
    let zone = Declared::new(name(apex), soa, vec![], Duration::ZERO);
    Arc::new(ZoneAnswers::new(zone, 0))
}

/// Many names of one zone, a closed one, and a wildcard.
fn view() -> Answers {
    let many = (0..5000).map(|number| format!("h{number}.svc.example.test"));
    let names = many.map(|text| (name(&text), data(1, false))).chain([
        (name("closed.example.test"), data(1, true)),
        (name("*.wild.example.test"), data(2, false)),
    ]);
    Answers {
        index: 1,
        zones: [(name("example.test"), zone("example.test"))].into(),
        names: names.collect(),
        ..Answers::default()
    }
}

/// The names whose entries differ between two tables, and the number of shards that they do not
/// share.
fn unshared(old: &Table, new: &Table) -> (Vec<Vec<u8>>, usize) {
    let mut names = Vec::new();
    let mut shards = 0;
    for (old, new) in old.shards.iter().zip(&new.shards) {
        shards += usize::from(!Arc::ptr_eq(old, new));
        let (old, new) = (old.described(), new.described());
        let all: BTreeSet<&Vec<u8>> = old.keys().chain(new.keys()).collect();
        names.extend(all.into_iter().filter(|name| old.get(*name) != new.get(*name)).cloned());
    }
    (names, shards)
}

#[test]
fn what_changes_at_a_name_touches_nothing_else() {
    let old = view();
    let table = Table::of(None, &old);
    let h7 = name("h7.svc.example.test");
    let mut new = old.clone();
    new.zones.insert(name("example.test"), zone("example.test"));
    new.names.insert(h7.clone(), data(9, false));
    let next = Table::of(Some((&old, &table)), &new);
    assert_eq!(unshared(&table, &next), (vec![h7.to_wire()], 1));

    let mut newer = new.clone();
    newer.names.remove(&h7);
    let last = Table::of(Some((&new, &next)), &newer);
    assert_eq!(unshared(&next, &last), (vec![h7.to_wire()], 1));
    assert!(last.node(&h7.to_wire()).is_none());
}

#[test]
fn a_host_is_compiled_again_only_if_its_answer_changes() {
    let old = view();
    let table = Table::of(None, &old);
    let h7 = name("h7.svc.example.test");
    let copied_shards = |last: u8, terms: NameTerms| {
        let mut new = old.clone();
        let sets = data(last, false).sets.clone();
        new.names.insert(h7.clone(), Arc::new(NameAnswers::new(terms, sets)));
        unshared(&table, &Table::of(Some((&old, &table)), &new)).1
    };
    let later = || NameTerms { epoch: holdfast_types::Epoch(2), ..NameTerms::default() };
    assert_eq!(copied_shards(1, later()), 0);
    assert_eq!(copied_shards(2, later()), 1);
    assert_eq!(copied_shards(1, NameTerms { refused: true, ..later() }), 1);
    assert_eq!(copied_shards(1, NameTerms { lease: Some(Duration::from_secs(1)), ..later() }), 1);
}

#[test]
fn names_above_the_last_name_go_with_it() {
    let mut old = view();
    old.names.insert(name("a.b.c.example.test"), data(1, false));
    let table = Table::of(None, &old);
    let above = ["b.c.example.test", "c.example.test"].map(|text| name(text).to_wire());
    assert!(above.iter().all(|wire| table.node(wire).is_some()));
    let mut new = old.clone();
    new.names.remove(&name("a.b.c.example.test"));
    let next = Table::of(Some((&old, &table)), &new);
    assert!(above.iter().all(|wire| next.node(wire).is_none()));
    assert!(next.node(&name("example.test").to_wire()).is_some(), "the apex stays");
}

fn answered(table: &Table, owner: &str, kind: u16) -> Option<(ResponseCode, usize)> {
    let mut wire = vec![1, 2, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    wire.extend(name(owner).to_wire());
    wire.extend([kind.to_be_bytes(), [0, 1]].as_flattened());
    let peer =
        Peer { address: (IpAddr::from([192, 0, 2, 1]), 4000).into(), transport: Transport::Udp };
    let Screened::Query(query) = screen(&wire, peer) else { panic!("{owner} is no query") };
    let mut out = Vec::new();
    let geo = crate::reply::geo::Geo::default();
    let asker =
        crate::reply::client::QueryOrigin { source: peer.address.ip(), subnet: None, geo: &geo };
    let plain = fast_path::answer(table, |_| true, &wire, &query, 512, (&asker, || 0), &mut out)?;
    Some((plain.labels.code, usize::from(out[7])))
}

#[test]
fn plain_questions_are_answered_without_the_handler_and_others_are_not() {
    let table = Table::of(None, &view());
    for (owner, kind, expected) in [
        ("h7.svc.example.test", 1, Some((NoError, 1))),
        ("h7.svc.example.test", 28, Some((NoError, 0))),
        ("h7.svc.example.test", 65, Some((NoError, 0))),
        ("svc.example.test", 1, Some((NoError, 0))),
        ("example.test", 1, Some((NoError, 0))),
        ("no.svc.example.test", 1, Some((NXDomain, 0))),
        ("a.b.c.d.e.f.no.example.test", 1, Some((NXDomain, 0))),
        ("closed.example.test", 1, Some((ServFail, 0))),
        ("elsewhere.test", 1, Some((Refused, 0))),
        ("a.wild.example.test", 1, None),
        ("example.test", 6, None),
        ("h7.svc.example.test", 255, None),
        ("h7.svc.example.test", 252, None),
        ("_holdfast.example.test", 16, None),
        // The SOA's mailbox could be compressed against it.
        ("hostmaster.example.test", 1, None),
    ] {
        assert_eq!(answered(&table, owner, kind), expected, "{owner} {kind}");
    }
}

#[test]
fn a_dname_in_the_place_of_name_servers_at_an_apex_renews_what_is_below() {
    let with = |data: RecordData| {
        let mut view = view();
        let set =
            RecordSet { ttl: Duration::from_secs(30), pick: Pick::All, records: vec![(data, 1)] };
        let here = NameAnswers::of_zone(vec![set].into());
        view.names.insert(name("example.test"), Arc::new(here));
        view
    };
    let old = with(RecordData::Ns(name("ns.elsewhere.test")));
    let table = Table::of(None, &old);
    assert_eq!(answered(&table, "h7.svc.example.test", 1), Some((NoError, 1)));
    let new = with(RecordData::Dname(name("elsewhere.test")));
    let next = Table::of(Some((&old, &table)), &new);
    assert_eq!(answered(&next, "h7.svc.example.test", 1), None, "it is renamed, by the handler");
}

#[test]
fn names_of_one_hash_are_kept_apart() {
    let table = Table::of(None, &view());
    let (view, mut shard) = (view(), Shard::default());
    let names = ["h7.svc.example.test", "closed.example.test"].map(name);
    for (zone, name) in names.iter().enumerate() {
        assert!(Node::compile(&view, name, zone, |node| shard.set(7, &name.to_wire(), node)));
    }
    let zone = |name: &DnsName| shard.find(7, &name.to_wire()).map(|entry| entry.node().zone);
    assert_eq!(names.each_ref().map(zone), [Some(0), Some(1)]);
    assert_eq!(zone(&name("h8.svc.example.test")), None);
    let long = format!("{}.{}.example.test", "a".repeat(63), "b".repeat(63));
    let mut view = view;
    view.names.insert(name(&long), data(3, false));
    let next = Table::of(Some((&self::view(), &table)), &view);
    assert_eq!(answered(&next, &long, 1), Some((NoError, 1)), "longer than the usual name");
}

/// Data of so many addresses; those of a closed name, and more than eight, are not packed.
fn addresses(count: u8, refused: bool) -> Arc<NameAnswers> {
    let records = (0..count).map(|last| (RecordData::A(Ipv4Addr::new(192, 0, 2, last)), 1));
    let set =
        RecordSet { ttl: Duration::from_secs(30), pick: Pick::All, records: records.collect() };
    let sets = std::iter::once(set).collect();
    Arc::new(NameAnswers::new(NameTerms { refused, ..NameTerms::default() }, sets))
}

#[test]
fn a_shard_whose_entries_grow_shrink_and_go_is_as_a_new_one_and_as_small() {
    let (mut view, mut shard) = (Answers::default(), Shard::default());
    let set = |shard: &mut Shard, view: &Answers, name: &DnsName| {
        let wire = name.to_wire();
        Node::compile(view, name, 3, |node| shard.set(hash_of(&wire), &wire, node))
    };
    let mut chance = 1_u32;
    for step in 0..3000 {
        chance = chance.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let [host, count, closed, _] = chance.to_be_bytes();
        let (owner, count) = (name(&format!("h{}.test", host % 40)), count % 11);
        let wire = owner.to_wire();
        if count == 0 {
            assert_eq!(shard.remove(hash_of(&wire), &wire), view.names.remove(&owner).is_some());
        } else {
            let before = view.names.insert(owner.clone(), addresses(count, closed < 64));
            assert_eq!(set(&mut shard, &view, &owner), before.is_none());
        }
        if step % 100 == 99 {
            let mut anew = Shard::default();
            view.names.keys().for_each(|name| assert!(set(&mut anew, &view, name)));
            assert_eq!(shard.described(), anew.described());
            shard.tidy();
            anew.tidy();
            assert_eq!(shard.described(), anew.described(), "once tidied");
            assert!(shard.allocated() <= anew.allocated() * 3 / 2, "after step {step}");
        }
    }
}

#[test]
fn a_name_with_an_address_takes_less_than_seventy_bytes() {
    let table = Table::of(None, &view());
    let bytes: usize = table.shards.iter().map(|shard| shard.allocated()).sum();
    assert!(bytes / table.len() < 70, "{bytes} bytes");
}

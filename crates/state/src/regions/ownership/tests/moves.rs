//! What travels with a zone, what a frozen zone refuses, and what follows the loss of a group.

use ObserverState::{Down, Up};
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_types::id::OverrideId;
use holdfast_types::sealed::{Sealed, SealingKeyId};
use holdfast_types::spec::{
    Check, CheckEffect, CheckKind, HeartbeatCheck, KeyAlgorithm, Record, RecordData,
};
use holdfast_types::zone::signing::ZoneKey;
use holdfast_types::zone::tsig::{TsigAlgorithm, TsigKey};
use serde_json::json;

use super::*;
use crate::regions::registry::{Parcel, ReleaseProof};
use crate::testing::{StateDriver, restored};

fn resource(kind: ResourceKind, written: serde_json::Value) -> Command {
    let spec = ResourceSpec::read(kind, written).expect("it can be read");
    Command::ApplyResource { resource: Resource { name: named("one"), spec }, if_revision: None }
}

fn sealed() -> Sealed {
    Sealed { key: SealingKeyId([7; 8]), nonce: [7; 12], ciphertext: [7; 48].into() }
}

#[test]
fn a_frozen_zone_neither_moves_nor_takes_changes() {
    let Two { global: mut state, .. } = Two::new();
    let lower = Order::ForceDown(holdfast_failover::overrides::Scope::Endpoint(named("e1")));
    let (reason, ticket) = (String::from("x"), String::new());
    apply(
        &mut state,
        Command::SetOverride { service: shop(), order: lower, reason, lasting: HOUR, ticket },
    );
    let order = *state.data.overrides.keys().next().expect("in force");
    apply(&mut state, release(&apex(), EU));
    let frozen = state.view().answers.clone();
    let mut second = Service { id: named("second"), ..service() };
    second.dns.name = named("second.example.test");
    for command in [
        pin("eu"),
        Command::ClearOverride { id: order, reason: String::new() },
        declare(second),
        declare(Service { pools: service().pools[..1].into(), ..service() }),
        declare_zone(Zone { client_subnet: true, ..zone() }),
        Command::DeleteService { id: shop(), if_revision: None },
        Command::DeleteZone { name: apex() },
        Command::DeregisterEndpoint { service: shop(), endpoint: named("e2") },
        release(&apex(), GroupId::GLOBAL),
    ] {
        assert!(refusal(&mut state, command).contains("on its way to group eu"));
    }
    see(&mut state, [Up, Down]);
    let later = NOON + 2 * HOUR;
    try_at(&mut state, later, Command::AdvanceTime).expect("possible");
    assert!(state.data.overrides.is_empty(), "the order has expired");
    assert!(state.next_deadline().is_none_or(|due| due.at > later), "the ticker runs in place");
    let answers = state.view().answers.clone();
    assert_eq!((&answers.names, &answers.zones), (&frozen.names, &frozen.zones));
}

#[test]
fn the_new_owner_moves_on_its_own_observers_and_never_on_their_silence() {
    let mut two = Two::new();
    let pause = Command::Pause { reason: "work".into(), lasting: HOUR };
    apply(&mut two.global, pause);
    see(&mut two.global, [Down, Up]);
    two.send(&apex(), EU);
    let pause = two.region.data.pauses.get(&PausedPart::Service(shop())).expect("it travels");
    assert_eq!(pause.expires_at, NOON + HOUR);
    try_at(&mut two.region, NOON + 2 * HOUR, Command::AdvanceTime).expect("possible");
    assert_eq!(serves(&two.region), "e1", "the old group's verdict moves nothing");
    see(&mut two.region, [Down, Up]);
    assert_eq!(serves(&two.region), "e2");
    assert!(two.global.data.services.is_empty() && two.global.data.zones.is_empty());
}

#[test]
fn keys_travel_and_leave_the_old_group() {
    let mut two = Two::new();
    let (name, key) = (
        named::<DnsName>("key.test"),
        TsigKey { algorithm: TsigAlgorithm::HmacSha256, secret: sealed() },
    );
    apply(&mut two.global, Command::ApplyTsigKey { name: name.clone(), key, replace: false });
    let mut keyed = zone();
    keyed.transfer.keys.push(name.clone());
    apply(&mut two.global, declare_zone(keyed));
    let (algorithm, public) = (KeyAlgorithm::Ed25519, [7; 32].into());
    let signer = ZoneKey { algorithm, public, private: sealed(), created: NOON };
    two.global.change_zone(&apex(), |zone| zone.signing.keys.push(signer));
    // The key becomes ready for the parent, which changes the serial.
    apply(&mut two.global, Command::AdvanceTime);
    let before = two.global.snapshot().clone();
    two.send(&apex(), EU);
    let after = two.region.snapshot();
    assert_eq!(after.tsig_keys, before.tsig_keys);
    assert_eq!(after.zones[&apex()].signing.keys, before.zones[&apex()].signing.keys);
    // An agent of the old group may have served offline overrides under the next serials.
    assert_eq!(after.zones[&apex()].serial(), before.zones[&apex()].serial() + 8194);
    assert_eq!(after.zones[&apex()].resyncs, 1);
    assert!(two.global.data.tsig_keys.is_empty());
}

#[test]
fn orders_whose_ids_are_taken_get_new_ones_in_their_order() {
    let mut two = Two::new();
    two.clash();
    let other = named::<ServiceId>("other");
    apply(&mut two.region, Command::DeleteService { id: shop(), if_revision: None });
    let mut renamed = Service { id: other.clone(), ..service() };
    renamed.dns.name = named("shop.other.test");
    apply(&mut two.region, declare(renamed));
    apply(&mut two.global, pin("eu"));
    apply(&mut two.global, pin("us"));
    let (id, order) = two.global.data.overrides.last_key_value().expect("in force");
    let taken: OverrideId = *id;
    two.region.put_order(holdfast_failover::overrides::Override {
        service: other.clone(),
        ..order.clone()
    });
    two.send(&apex(), EU);
    assert_eq!(two.region.data.overrides[&taken].service, other);
    assert_eq!((two.region.data.overrides.len(), serves(&two.region).as_str()), (3, "e2"));
    apply(&mut two.region, pin("eu"));
    assert_eq!((two.region.data.overrides.len(), serves(&two.region).as_str()), (4, "e1"));
}

#[test]
fn each_group_declares_only_what_it_owns() {
    let mut two = Two::new();
    assert!(refusal(&mut two.region, declare_zone(bare("eu.test"))).contains("no zone that"));
    two.send(&named("eu.test"), EU);
    assert!(
        refusal(&mut two.global, declare_zone(bare("eu.test"))).contains("belongs to group eu")
    );
    assert!(refusal(&mut two.global, declare_zone(bare("a.eu.test"))).contains("to group eu"));
    let above =
        attempt(&mut two.global, declare_zone(bare("test"))).expect_err("it has a zone below");
    assert!(above.to_string().contains("do not nest"));
    assert!(refusal(&mut two.region, declare_zone(bare("a.eu.test"))).contains("do not nest"));
    for (nested, why) in [("test", "do not nest"), ("shop.example.test", "uses the name")] {
        assert!(refusal(&mut two.global, release(&named(nested), EU)).contains(why));
    }
    apply(&mut two.region, declare_zone(bare("eu.test")));
    two.send(&apex(), EU);
    assert!(refusal(&mut two.global, declare(service())).contains("belongs to group eu"));
}

#[test]
fn a_zone_stays_while_something_is_tied_to_it() {
    let refused = |tie: Command| {
        let mut state = Two::new().global;
        apply(&mut state, tie);
        refusal(&mut state, release(&apex(), EU))
    };
    let journey = json!({ "services": ["shop"] });
    assert!(refused(resource(ResourceKind::Journey, journey)).contains("would stay behind"));
    let data = RecordData::Alias(service().dns.name);
    let records = [Record { name: named("other.test"), ttl: HOUR, data }].into();
    assert!(refused(declare_zone(Zone { records, ..bare("other.test") })).contains("ALIAS"));
    let mut exclusive = service();
    exclusive.failover.failback = holdfast_types::spec::Failback::Manual;
    exclusive.failover.exclusive = Some(holdfast_types::spec::Exclusive::default());
    assert!(refused(declare(exclusive)).contains("is exclusive"));
    let data = RecordData::Txt(alloc::vec![alloc::vec![b'x'; 250]; 8].into());
    let record = |n: u32| Record {
        name: named(&format!("r{n}.example.test")),
        ttl: HOUR,
        data: data.clone(),
    };
    let large = Zone { records: (0..1100).map(record).collect(), ..zone() };
    assert!(refused(declare_zone(large)).contains("2097152 can move"));
}

#[test]
fn only_a_soft_dependency_may_cross_the_border() {
    let mut state = Two::new().global;
    apply(&mut state, declare_zone(bare("other.test")));
    for soft in [false, true] {
        let mut other = Service { id: named("other"), ..service() };
        other.dns.name = named("shop.other.test");
        other.context.depends_on.push(holdfast_types::spec::Dependency { service: shop(), soft });
        apply(&mut state, declare(other));
        for zone in [apex(), named("other.test")] {
            assert_eq!(state.check_release(&zone, EU).is_ok(), soft, "{zone}");
        }
    }
}

#[test]
fn a_proof_counts_only_for_its_addressee_and_its_parcel() {
    let mut two = Two::new();
    apply(&mut two.global, release(&apex(), EU));
    let sent = two.global.data.ownership.releases[&apex()].clone();
    let acquire = |proof: &ReleaseProof, parcel: &Parcel| {
        Command::MoveZone(ZoneMove::Acquire { proof: proof.clone(), parcel: parcel.clone() })
    };
    let stranger = refusal(&mut group(GroupId(3)), acquire(&sent.proof, &sent.parcel));
    assert!(stranger.contains("to group 2"));
    let cut = Parcel { bytes: Arc::new(sent.parcel.bytes[1..].into()), ..sent.parcel };
    assert!(refusal(&mut two.region, acquire(&sent.proof, &cut)).contains("not the one"));
}

#[test]
fn a_declined_zone_names_the_reason_and_catches_up_with_its_verdicts() {
    let mut two = Two::new();
    two.clash();
    apply(&mut two.global, release(&apex(), EU));
    see(&mut two.global, [Down, Up]);
    assert_eq!(serves(&two.global), "e1");
    two.settle();
    assert_eq!((two.owner(), serves(&two.global).as_str()), ((GroupId::GLOBAL, 2), "e2"));
    assert!(two.global.data.ownership.declined[&apex()].contains("has a service shop already"));
    apply(&mut two.region, Command::DeleteService { id: shop(), if_revision: None });
    two.send(&apex(), EU);
    assert_eq!(two.owner(), (EU, 3));
    assert!(two.global.data.ownership.declined.is_empty());
}

#[test]
fn a_restored_group_yields_to_the_later_owner_and_repeats_no_epoch() {
    let mut two = Two::new();
    let backup = two.global.clone();
    two.send(&apex(), EU);
    two.global = restored(&backup, HOUR);
    assert!(two.global.check_release(&apex(), EU).expect("it knows no better") > 1);
    two.settle();
    assert_eq!(two.owner(), (EU, 1));
    assert!(two.global.data.zones.is_empty());
    let backup = two.region.clone();
    two.send(&apex(), GroupId::GLOBAL);
    two.region = restored(&backup, HOUR);
    two.settle();
    assert_eq!(two.owner(), (GroupId::GLOBAL, 2));
    assert!(two.region.data.zones.is_empty());
}

#[test]
fn a_group_that_is_founded_anew_owns_its_zones_without_their_data() {
    let mut two = Two::new();
    two.send(&apex(), EU);
    two.region = group(EU);
    two.settle();
    let held = |state: &mut State| state.view().answers.owners[&apex()].held;
    assert_eq!((two.owner(), held(&mut two.region)), ((EU, 1), false));
    apply(&mut two.region, declare_zone(zone()));
    assert!(held(&mut two.region));
}

#[test]
fn a_zone_is_reclaimed_only_from_a_region_without_members() {
    let mut two = Two::new();
    let reclaim = || Command::MoveZone(ZoneMove::Reclaim { apex: apex() });
    assert!(refusal(&mut two.global, reclaim()).contains("only from a region"));
    apply(&mut two.global, release(&apex(), EU));
    assert!(two.step());
    apply(&mut two.region, release(&apex(), GroupId::GLOBAL));
    assert!(refusal(&mut two.global, reclaim()).contains("still has members"));
    seat(&mut two.global, &[(2, "us")]);
    apply(&mut two.global, reclaim());
    apply(&mut two.global, pin("us"));
    two.settle();
    assert_eq!((two.owner(), serves(&two.global).as_str()), ((GroupId::GLOBAL, 3), "e2"));
}

#[test]
fn a_zone_is_declined_where_its_safety_rule_is_missing() {
    let mut two = Two::new();
    let rule = || resource(ResourceKind::SafetyRule, json!({ "min_regions": 1 }));
    apply(&mut two.global, rule());
    two.send(&apex(), EU);
    assert_eq!(two.owner(), (GroupId::GLOBAL, 2));
    assert!(two.global.data.ownership.declined[&apex()].contains("safety rule one"));
    apply(&mut two.region, rule());
    two.send(&apex(), EU);
    assert_eq!(two.owner(), (EU, 3));
}

#[test]
fn a_tsig_key_that_two_zones_use_stays_for_each_and_replaces_no_other() {
    let name = named::<DnsName>("key.test");
    let key = |algorithm| {
        let key = TsigKey { algorithm, secret: sealed() };
        Command::ApplyTsigKey { name: name.clone(), key, replace: true }
    };
    let mut two = Two::new();
    apply(&mut two.global, key(TsigAlgorithm::HmacSha256));
    for mut keyed in [zone(), bare("other.test")] {
        keyed.transfer.keys.push(name.clone());
        apply(&mut two.global, declare_zone(keyed));
    }
    two.send(&named("other.test"), EU);
    assert!(two.global.data.tsig_keys.contains_key(&name), "the shop's zone needs it");
    apply(&mut two.region, key(TsigAlgorithm::HmacSha512));
    two.send(&apex(), EU);
    assert_eq!(two.owner(), (GroupId::GLOBAL, 2));
    assert_eq!(two.region.data.tsig_keys[&name].algorithm, TsigAlgorithm::HmacSha512);
}

#[test]
fn a_tsig_key_replaces_no_unused_one_from_logic_version_17_on() {
    let name = named::<DnsName>("key.test");
    let key = |algorithm| {
        let key = TsigKey { algorithm, secret: sealed() };
        Command::ApplyTsigKey { name: name.clone(), key, replace: false }
    };
    for (version, owner, kept) in
        [(16, EU, TsigAlgorithm::HmacSha256), (17, GroupId::GLOBAL, TsigAlgorithm::HmacSha512)]
    {
        let mut two = Two::new();
        let mut region = two.region.snapshot().clone();
        region.logic_version = version;
        two.region = State::restore(region);
        apply(&mut two.global, key(TsigAlgorithm::HmacSha256));
        apply(&mut two.region, key(TsigAlgorithm::HmacSha512));
        let mut keyed = zone();
        keyed.transfer.keys.push(name.clone());
        apply(&mut two.global, declare_zone(keyed));
        two.send(&apex(), EU);
        assert_eq!((two.owner().0, two.region.data.tsig_keys[&name].algorithm), (owner, kept));
    }
}

#[test]
fn a_release_names_the_services_from_logic_version_17_on() {
    for (version, expected) in [(16, 0), (17, 1)] {
        let mut global = Two::new().global.snapshot().clone();
        global.logic_version = version;
        let mut state = State::restore(global);
        let command = release(&apex(), EU);
        let records = state.apply_next(NOON, Actor::system(), command).records;
        let named = records.iter().filter(|one| one.content.event.kind() == "service.released");
        assert_eq!(named.count(), expected, "under version {version}");
    }
}

#[test]
fn a_pin_travels_with_its_zone() {
    let mut two = Two::new();
    apply(&mut two.global, pin("us"));
    two.send(&apex(), EU);
    see(&mut two.region, [Up, Up]);
    assert_eq!((two.region.data.overrides.len(), serves(&two.region).as_str()), (1, "e2"));
    assert!(two.global.data.overrides.is_empty());
}

#[test]
fn a_zone_is_declined_where_it_exceeds_an_inherited_quota() {
    let mut two = Two::new();
    let spec = ResourceSpec::read(ResourceKind::Quota, json!({ "endpoints": 1 })).expect("valid");
    let resource = Resource { name: named("default"), spec };
    apply(&mut two.global, Command::ApplyResource { resource, if_revision: None });
    let due = crate::regions::inherited_config::InheritedConfig::due(
        &two.global.view(),
        &two.region.view(),
    );
    apply(&mut two.region, Command::Inherit(due.expect("it is new").into()));
    two.send(&apex(), EU);
    assert!(two.global.data.ownership.declined[&apex()].contains("limits endpoints to 1"));
}

#[test]
fn a_zone_does_not_leave_a_freeze_of_its_region() {
    let mut two = Two::new();
    two.send(&apex(), EU);
    let freeze = json!({
        "matchers": ["service=shop"], "reason": "sale", "ask": "ann",
        "start": "2027-01-15T08:00 UTC", "duration": "1h",
    });
    apply(&mut two.region, resource(ResourceKind::Freeze, freeze));
    let (declared, until) = (two.region.index(), NOON + HOUR);
    let spans = Vec::from([holdfast_ops::alert::Span { from: NOON, until }]);
    let plan =
        crate::resources::window_schedule::Plan { declared, rules: String::new(), until, spans };
    apply(&mut two.region, Command::RecordPlan { term: 1, key: named("freeze/one"), plan });
    let refused = attempt(&mut two.region, release(&apex(), GroupId::GLOBAL));
    assert_eq!(refused.map_err(|why| why.reason()), Err("FROZEN"));
    try_at(&mut two.region, until, release(&apex(), GroupId::GLOBAL)).expect("it is over");
}

#[test]
fn a_stored_heartbeat_moves_with_its_zone_and_none_is_accepted_on_the_way() {
    let target = Target { service: shop(), endpoint: named("e1"), check: named("backup") };
    let beat =
        |reports| Command::RecordHeartbeats { term: 1, beats: [(target.clone(), reports)].into() };
    let kind = CheckKind::Heartbeat(HeartbeatCheck { ttl: 48 * HOUR });
    let mut watched = service();
    watched
        .checks
        .push(Check { effect: CheckEffect::Advisory, ..Check::new(named("backup"), kind) });
    let mut two = Two::new();
    for command in [declare(watched), beat(true), release(&apex(), EU)] {
        apply(&mut two.global, command);
    }
    refusal(&mut two.global, beat(true));
    two.settle();
    for (hours, expected) in [(47_u32, Verdict::Up), (48, Verdict::Down)] {
        try_at(&mut two.region, NOON + hours * HOUR, beat(false)).expect("possible");
        let moved = two.region.data.services.get(&shop()).expect("it has moved");
        let verdict = moved.endpoints[&target.endpoint].checks[&target.check].verdict;
        assert_eq!(verdict, expected, "after {hours} hours");
    }
}

//! Offline orders, as agents lay them and as the group takes them over.

use holdfast_types::spec::{AllDown, Exclusive, Failback};

use super::*;
use crate::AnswerChange;
use crate::audit::spool::{Deed, SpoolReplay, SpooledEvent};
use crate::failover::offline_override::{OfflineOrder, StandingOrder};
use crate::log::command::ActorKind;
use crate::testing::StateDriver;

const TAKEN: &str = "offline.order_taken";

/// Signs an order for an hour, a minute after whatever happened before.
fn sign(shop: &mut Shop, order: Option<Order>) -> OfflineOrder {
    shop.pass(MINUTE);
    let (cluster, reason, ticket) = ("prod".into(), "fire".into(), String::new());
    let (service, signed_at) = (super::shop(), shop.now);
    OfflineOrder { cluster, service, order, signed_at, lasting: HOUR, reason, ticket }
}

fn pin(pool: &str) -> Order {
    Order::Pin(named(pool))
}

/// What an agent replays that took these orders, and follows the last one if it `stands`.
fn spool(origin: u64, orders: &[&OfflineOrder], stands: bool) -> SpoolReplay {
    let event = |(sequence, order): (u64, &&OfflineOrder)| SpooledEvent {
        sequence,
        at: order.signed_at,
        actor: Actor::new(ActorKind::Person, "ann"),
        deed: Deed::OrderTaken { order: (*order).clone(), key: "k".into() },
    };
    let standing = orders.last().filter(|_| stands).map(|order| StandingOrder {
        order: (*order).clone(),
        key: "k".into(),
        by: "ann".into(),
        taken_at: order.signed_at,
        left: HOUR,
    });
    let events = (1..).zip(orders).map(event).collect();
    SpoolReplay { origin, events, standing: standing.into_iter().collect(), serials: [].into() }
}

fn replay(shop: &mut Shop, spool: SpoolReplay) {
    let actor = Actor::new(ActorKind::Agent, "a1");
    let command = Command::ReplaySpool(spool);
    let applied = shop.state.apply_next(shop.now, actor, command);
    assert_eq!(applied.outcome.result, Ok(Reply::Done));
    let mut taken = applied.records.iter().filter(|record| record.content.event.kind() == TAKEN);
    assert!(taken.all(|record| record.content.actor.name == "ann"));
    shop.unchecked.extend(applied.records);
    shop.apply(Command::AdvanceTime).expect("possible");
}

fn answered(shop: &mut Shop) -> Vec<String> {
    let name = shop.service().spec.dns.name.clone();
    AnswerChange::ways(shop.state.view().answers.names.get(&name).expect("it is served"))
}

#[test]
fn the_first_agent_turns_an_order_into_an_override_and_each_is_recorded_once() {
    let mut shop = Shop::new(|_| {});
    let order = sign(&mut shop, Some(pin("us")));
    let laid = shop.state.names_under(&super::shop(), &pin("us")).expect("possible");
    shop.pass(10 * MINUTE);
    for origin in [7, 7, 8, 7] {
        replay(&mut shop, spool(origin, &[&order], true));
    }
    assert_eq!((shop.told(TAKEN), shop.told("override.set")), (2, 1));
    let view = shop.state.view();
    let adopted = view.overrides.values().next().expect("one");
    assert_eq!((adopted.actor.as_str(), adopted.expires_at), ("ann", order.ends_at()));
    assert_eq!(answered(&mut shop), ["A 10.0.0.2"]);
    for (name, data) in laid {
        let agreed = view.answers.names.get(&name).expect("it is served");
        assert_eq!(AnswerChange::ways(agreed), AnswerChange::ways(&data), "{name}");
    }
    let alerts = view.alerts.keys().filter(|key| key.as_str().starts_with("BreakglassUsed/"));
    assert_eq!(alerts.count(), 1);
}

#[test]
fn what_people_ordered_since_stands_even_if_they_ended_it() {
    let mut shop = Shop::new(|_| {});
    let order = sign(&mut shop, Some(pin("us")));
    shop.pass(MINUTE);
    let Ok(Reply::Ordered { id, .. }) = shop.order(pin("ap")) else { panic!("it is possible") };
    shop.apply(Command::ClearOverride { id, reason: String::new() }).expect("possible");
    replay(&mut shop, spool(7, &[&order], true));
    assert_eq!(answered(&mut shop), ["A 10.0.0.1"]);
    let view = shop.state.view();
    assert!(view.offline.services.get(&order.service).expect("a mark").settles(order.signed_at));
}

#[test]
fn a_clearing_that_one_agent_missed_holds_whoever_reports_first() {
    for first in [0, 1] {
        let mut shop = Shop::new(|_| {});
        let (order, clearing) = (sign(&mut shop, Some(pin("us"))), sign(&mut shop, None));
        let spools = [spool(7, &[&order], true), spool(8, &[&order, &clearing], false)];
        replay(&mut shop, spools[first].clone());
        replay(&mut shop, spools[1 - first].clone());
        assert_eq!(answered(&mut shop), ["A 10.0.0.1"], "{first}");
    }
}

#[test]
fn an_order_that_is_over_by_the_groups_time_is_not_revived_by_an_agents_clock() {
    let mut shop = Shop::new(|_| {});
    let order = sign(&mut shop, Some(pin("us")));
    shop.pass(HOUR);
    replay(&mut shop, spool(7, &[&order], true));
    assert_eq!((shop.told(TAKEN), shop.told("override.set")), (1, 0));
}

#[test]
fn a_safety_rule_does_not_take_back_what_agents_answer_already() {
    let mut shop = rules::under(json!({ "min_regions": 3 }));
    shop.order(drain("eu")).expect_err("the rule refuses it");
    let order = sign(&mut shop, Some(drain("eu")));
    replay(&mut shop, spool(7, &[&order], true));
    assert_eq!(answered(&mut shop), ["A 10.0.0.2"]);
}

#[test]
fn no_order_makes_a_second_writer_or_an_empty_answer() {
    let exclusive = Shop::new(|service| {
        service.failover.failback = Failback::Manual;
        service.failover.exclusive = Some(Exclusive { guarded: true, ..Exclusive::default() });
    });
    let refused = exclusive.state.names_under(&shop(), &pin("us")).expect_err("it is exclusive");
    assert!(refused.to_string().contains("second writer"), "{refused}");

    let mut closed = Shop::new(|service| service.failover.all_down = AllDown::FailClosed);
    closed.see(&["us", "ap"], ObserverState::Down);
    let last = Order::ForceDown(Scope::Pool(named("eu")));
    let refused = closed.state.names_under(&shop(), &last).expect_err("nothing is left");
    assert!(refused.to_string().contains("no address"), "{refused}");
}

fn serial_and_resyncs(shop: &mut Shop) -> (u32, u32) {
    let view = shop.state.view();
    let served = view.answers.zones.get(&zone().name).expect("it is served");
    (served.serial, served.resyncs)
}

#[test]
fn secondaries_are_resynchronized_once_beyond_the_serial_of_each_agent() {
    let mut shop = Shop::new(|_| {});
    let order = sign(&mut shop, Some(pin("us")));
    for (agent, served) in [(1, 5000), (2, 5001), (3, 2)] {
        let (before, _) = serial_and_resyncs(&mut shop);
        let mut ended = spool(u64::from(agent), &[&order], false);
        ended.events[0].deed = Deed::OrderEnded { order: order.clone(), why: "expired".into() };
        ended.serials.insert(zone().name, served);
        replay(&mut shop, ended.clone());
        let (serial, resyncs) = serial_and_resyncs(&mut shop);
        assert!(serial > before.max(served), "{serial}");
        assert_eq!(resyncs, agent);
        replay(&mut shop, ended);
        assert_eq!(serial_and_resyncs(&mut shop), (serial, resyncs));
    }
}

fn shop_with_secondaries() -> Shop {
    let mut shop = Shop::new(|_| {});
    let mut zone = zone();
    zone.transfer.allow.push(named("192.0.2.0/24"));
    shop.apply(Command::ApplyZone { zone, if_revision: None }).expect("possible");
    shop
}

#[test]
fn the_group_leaves_odd_serials_to_offline_overrides() {
    let mut shop = shop_with_secondaries();
    for pool in ["eu", "us"] {
        let (before, _) = serial_and_resyncs(&mut shop);
        shop.order(drain(pool)).expect("possible");
        let (serial, _) = serial_and_resyncs(&mut shop);
        assert_eq!((before % 2, serial % 2), (0, 0));
        assert!(serial > before, "{pool}");
    }
}

#[test]
fn secondaries_leave_a_silent_agent_without_a_full_transfer() {
    let mut shop = shop_with_secondaries();
    let (before, _) = serial_and_resyncs(&mut shop);
    let silence = Command::SilenceObserver { term: 1, agent: AgentId(1), boot: BootId(1) };
    shop.apply(silence).expect("possible");
    assert_eq!(serial_and_resyncs(&mut shop), (before + 8194, 0));
}

#[test]
fn secondaries_are_resynchronized_when_a_spool_is_lost() {
    let mut shop = shop_with_secondaries();
    let (before, _) = serial_and_resyncs(&mut shop);
    let mut lost = spool(1, &[&sign(&mut shop, None)], false);
    lost.events[0].deed = Deed::offline_data_loss("it is damaged".into());
    replay(&mut shop, lost);
    let (serial, resyncs) = serial_and_resyncs(&mut shop);
    assert!(serial > before + 8192, "{serial}");
    assert_eq!(resyncs, 1);
}

#[test]
fn secondaries_are_resynchronized_when_an_agent_is_removed() {
    let mut shop = shop_with_secondaries();
    let id = AgentId(9);
    let admit = Command::AdmitAgent { id, name: named("a9"), region: named("eu"), observer: false };
    shop.apply(admit).expect("possible");
    let (before, _) = serial_and_resyncs(&mut shop);
    shop.apply(Command::RemoveAgent { id }).expect("possible");
    let (serial, resyncs) = serial_and_resyncs(&mut shop);
    assert!(serial > before + 8192, "{serial}");
    assert_eq!(resyncs, 1);
}

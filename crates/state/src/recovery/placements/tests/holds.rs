//! Modes that hold moves between pools.

use holdfast_ops::alert::AlertKey;

use super::*;
use crate::analysis::explain::Reason;

#[test]
fn an_approval_lets_one_move_happen() {
    let mut shop = Shop::new(|service| service.failover.mode = Mode::Approve);
    assert!(shop.approve("us", &[]).is_err(), "nothing is held");
    shop.down("eu");
    assert_eq!((shop.serves(), shop.brake()), ("eu".into(), Some(BlockReason::Approval)));
    let view = shop.state.view();
    for family in ["ServiceDown", "FailoverBlocked"] {
        let key = AlertKey::new(family, "shop");
        assert!(view.alerts.contains_key(&key));
        let told = format!("{:?}", crate::analysis::advice::advice(&view, &key));
        assert!(told.contains("holdfast service approve shop --to us --reason"), "{told}");
    }
    let refused = shop.approve("ap", &[]).expect_err("another pool").to_string();
    assert_eq!(refused, "service shop would move to pool us, not to ap");
    shop.pause();
    assert!(shop.approve("us", &[]).is_err(), "a pause outranks it");
    shop.pass(HOUR);
    shop.approve("us", &[]).expect("it is held");
    assert_eq!((shop.serves(), shop.brake()), ("us".into(), None));
    shop.up("eu");
    shop.pass(HOUR);
    assert_eq!((shop.serves(), shop.brake()), ("us".into(), Some(BlockReason::Approval)));
}

#[test]
fn a_blocked_recovery_pages_within_the_times_of_its_route_and_names_the_blocker() {
    let ruled: fn(&mut Shop) = |shop| {
        shop.switch(false);
        shop.declare(ResourceKind::SafetyRule, "careful", json!({ "switch": "master" }));
    };
    for (block, blocker, command) in [
        (
            ruled,
            "safety rule careful blocks the failover: switch master is off",
            "--override-rule careful",
        ),
        (Shop::pause, "holdfast paused automatic failover until", "holdfast resume"),
    ] {
        let mut shop = Shop::new(|_| {});
        for name in ["team", "boss"] {
            let written = json!({ "type": "teams", "url": "https://teams.example/workflow" });
            shop.declare(ResourceKind::Receiver, name, written);
        }
        let escalation = json!([{ "after": "2m", "receiver": "boss" }]);
        let route = json!({ "receiver": "team", "group_wait": "10s", "escalation": escalation });
        shop.declare(ResourceKind::AlertRoute, "main", route);
        block(&mut shop);
        shop.down("eu");
        for (receiver, after) in [("team", Duration::from_secs(10)), ("boss", 2 * MINUTE)] {
            let told = |shop: &mut Shop| {
                let view = shop.state.view();
                let places = view.outbox.places.iter();
                let own = places.filter(|(to, _)| to.receiver.as_str() == receiver);
                let keys = own.flat_map(|(_, place)| &place.letter).flat_map(|it| &it.firing);
                keys.map(|key| crate::analysis::advice::advice(&view, key)).collect::<Vec<_>>()
            };
            assert_eq!(told(&mut shop), [], "{receiver}");
            shop.pass(after);
            let told = told(&mut shop);
            let names = told
                .iter()
                .any(|it| it.summary.contains(blocker) && it.next_step.contains(command));
            assert!(names, "{receiver}: {told:?}");
        }
    }
}

#[test]
fn an_outage_is_no_way_around_a_manual_mode() {
    let mut shop = Shop::new(|service| service.failover.mode = Mode::Manual);
    shop.see(&POOLS, ObserverState::Down);
    assert_eq!((shop.serves(), shop.service().selection.basis), ("eu".into(), Basis::AllDown));
    shop.up("us");
    assert_eq!((shop.serves(), shop.brake()), ("eu".into(), Some(BlockReason::ManualMode)));
    assert!(shop.approve("us", &[]).is_err());
    shop.order(Order::Pin(named("us"))).expect("possible");
    shop.pass(2 * HOUR);
    assert_eq!(shop.serves(), "us", "the end of the pin leads to no dead pool");
}

/// The overrides that `explain` says to end, each with its position.
fn steps(shop: &mut Shop) -> Vec<String> {
    let reason = explain(&shop.state.view(), &named("shop"), shop.now).expect("a service");
    let step = |node: &Reason| {
        let (_, position) = node.facts.iter().find(|(name, _)| name == "recovery_step")?;
        Some(format!("{} {position}", node.outcome))
    };
    reason.children.iter().filter_map(step).collect()
}

/// Pool eu has both families, with IPv6 at endpoint `ap`, and pool us has only IPv6.
fn dual_stack_shop() -> Shop {
    Shop::new(|service| {
        let mut ipv6 = service.pools.pop().expect("pool ap").endpoints[0].clone();
        ipv6.address = Address::Ip("fd00::1".parse().expect("an address"));
        service.pools[0].endpoints.push(ipv6);
        service.pools[1].endpoints[0].address = Address::Ip("fd00::2".parse().expect("an address"));
    })
}

#[test]
fn explain_advises_ending_an_override_for_ipv6_only_if_it_leaves_ipv4_alone() {
    let mut shop = dual_stack_shop();
    shop.order(Order::Drain(Scope::Pool(named("us")))).expect("possible");
    shop.down("ap");
    assert_eq!(steps(&mut shop), ["drain 1"]);
    shop.order(Order::Pin(named("eu"))).expect("possible");
    assert_eq!(steps(&mut shop), [""; 0], "the pin holds IPv4 too");
}

#[test]
fn explain_names_a_force_up_that_cuts_off_only_ipv6() {
    let mut shop = dual_stack_shop();
    shop.order(Order::ForceUp(Scope::Pool(named("eu")))).expect("possible");
    assert_eq!(steps(&mut shop), [""; 0], "clients are served");
    shop.down("ap");
    assert_eq!(steps(&mut shop), ["force_up 1"]);
    shop.down("us");
    assert_eq!(steps(&mut shop), [""; 0], "no other endpoint has IPv6");
}

#[test]
fn explain_numbers_the_overrides_that_cause_an_outage() {
    let mut shop = Shop::new(|_| {});
    shop.order(Order::ForceUp(Scope::Pool(named("eu")))).expect("possible");
    shop.order(Order::ForceDown(Scope::Pool(named("us")))).expect("possible");
    assert_eq!(steps(&mut shop), [""; 0], "clients are served");
    shop.down("eu");
    assert_eq!(steps(&mut shop), ["force_up 1"], "pool ap needs nothing else");
    shop.down("ap");
    assert_eq!(steps(&mut shop), ["force_up 2", "force_down 1"]);
    shop.down("us");
    assert_eq!(steps(&mut shop), [""; 0], "nothing is up");
}

#[test]
fn triggers_see_real_and_injected_failures_but_not_under_a_pause_or_on_silence() {
    let mut shop = Shop::new(|service| service.failover.mode = Mode::Manual);
    shop.down("ap");
    assert!(shop.failed().is_empty());
    shop.inject(&["eu"]).expect("possible");
    assert_eq!((shop.serves(), shop.failed()), ("eu".into(), [("eu".into(), true)].into()));
    shop.down("eu");
    assert_eq!(shop.failed(), [("eu".into(), false)]);
    shop.pause();
    assert!(shop.failed().is_empty());
    shop.see(&POOLS, ObserverState::Unknown);
    shop.pass(HOUR);
    assert!(shop.failed().is_empty());
}

#[test]
fn only_the_policy_failover_has_moves_to_hold() {
    let mut service = Service { policy: Policy::Weighted, ..service() };
    service.failover.mode = Mode::Approve;
    assert_eq!(service.validate().expect_err("it has none").field, "failover.mode");
}

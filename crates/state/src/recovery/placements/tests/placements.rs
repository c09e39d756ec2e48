//! What placements and faults do to the answer.

use holdfast_failover::answer::{Kind, answer};
use holdfast_failover::steer::Client;

use super::*;

#[test]
fn no_return_undoes_a_placement_but_a_dead_placed_pool_is_left() {
    let mut shop = Shop::new(|_| {});
    shop.place(to("ap", 100)).expect("possible");
    assert!(shop.is_reached() && shop.service().moves.is_empty());
    shop.pass(24 * HOUR);
    assert_eq!((shop.serves(), shop.brake()), ("ap".into(), None));
    shop.explains("plan away prefers pool ap\"");
    shop.down("ap");
    assert_eq!(shop.serves(), "eu");
    shop.up("ap");
    assert_eq!((shop.serves(), shop.brake()), ("eu".into(), Some(BlockReason::HoldDown)));
    shop.pass(HOUR);
    assert_eq!(shop.serves(), "ap");
    shop.steer(SteerRequest::Unplace, &[]).expect("it is placed");
    shop.pass(HOUR);
    assert_eq!(shop.serves(), "eu");
    assert!(matches!(shop.steer(SteerRequest::Unplace, &[]), Err(Rejection::NotFound { .. })));
}

#[test]
fn a_placement_waits_for_its_pool_and_then_for_no_hold_down() {
    let mut shop = Shop::new(|service| service.failover.mode = Mode::Manual);
    shop.down("us");
    shop.place(to("us", 100)).expect("possible");
    assert_eq!((shop.serves(), shop.is_reached()), ("eu".into(), false));
    shop.up("us");
    assert_eq!((shop.serves(), shop.is_reached()), ("us".into(), true));
    shop.unplace(true);
    assert_eq!(shop.serves(), "eu");
}

#[test]
fn a_rollback_does_not_lead_back_to_a_dead_pool() {
    let mut shop = Shop::new(|_| {});
    shop.place(to("us", 100)).expect("possible");
    shop.down("eu");
    shop.unplace(true);
    assert_eq!(shop.serves(), "us");
}

#[test]
fn overrides_and_pauses_outrank_a_placement() {
    let mut shop = Shop::new(|_| {});
    shop.place(PoolLayout { pool: Some(named("ap")), share: 100, ..draining(&["eu"]) })
        .expect("possible");
    shop.order(Order::Pin(named("eu"))).expect("possible");
    assert_eq!(shop.serves(), "eu");
    shop.pass(HOUR);
    assert_eq!(shop.serves(), "ap");
    shop.down("us");
    shop.place(to("us", 100)).expect("possible");
    shop.pause();
    assert_eq!(shop.place(to("eu", 100)), Err(Unplaceable::Paused(shop.now + HOUR)));
    shop.up("us");
    assert!(!shop.is_reached());
    shop.apply(Command::Resume { reason: String::new() }).expect("possible");
    assert_eq!(shop.serves(), "us");
}

#[test]
fn a_pool_that_recovers_during_a_pause_is_explained_as_healthy() {
    let mut shop = Shop::new(|_| {});
    shop.down("ap");
    shop.down("us");
    shop.down("eu");
    shop.pause();
    shop.up("us");
    shop.explains("pool us is healthy but out of rotation");
    shop.explains("pool eu is down");
}

/// Returns how many of 10,000 answers lead to the pool `us`.
fn answers_with_us(shop: &mut Shop) -> u32 {
    let (view, name) = (shop.state.view(), shop.service().spec.dns.name.clone());
    let leads = |turn: u32| {
        let given = answer(&view.answers, &name, Kind::A, &Client::anybody(turn));
        assert_eq!(given.answers.len(), 1);
        u32::from(format!("{:?}", given.answers).contains("10.0.0.2"))
    };
    (0..10_000_u32).map(|turn| leads(turn.wrapping_mul(2_654_435_761))).sum()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_ramp_shows_in_the_answers_of_every_plain_policy() {
    for policy in [Policy::Failover, Policy::Weighted, Policy::Multivalue { max: 8 }] {
        let mut shop = Shop::new(|service| service.policy = policy.clone());
        for share in [1, 10, 50, 90, 100] {
            shop.place(to("us", share)).expect("possible");
            let counted = answers_with_us(&mut shop);
            assert!(shop.is_reached(), "{policy:?}");
            // Four standard deviations of 10,000 draws, which is two points at the most.
            let percent = u32::from(share);
            let most = 4 * (percent * (100 - percent)).isqrt();
            assert!(counted.abs_diff(100 * percent) <= most, "{policy:?} {share}: {counted}");
        }
    }
}

#[test]
fn a_sticky_client_moves_once_during_a_ramp() {
    let mut shop = Shop::new(|service| service.policy = Policy::Sticky);
    let name = shop.service().spec.dns.name.clone();
    let mut moved = BTreeSet::new();
    for share in [10, 50, 90, 100] {
        shop.place(to("us", share)).expect("possible");
        let view = shop.state.view();
        let is_moved = |network: &u32| {
            let client = Client::at(IpAddr::V4(Ipv4Addr::from(network << 8)), u32::from(share));
            format!("{:?}", answer(&view.answers, &name, Kind::A, &client).answers)
                .contains("10.0.0.2")
        };
        let now: BTreeSet<u32> = (0..10_000).filter(is_moved).collect();
        assert!(now.is_superset(&moved), "a client went back at {share} %");
        assert!(now.len().abs_diff(100 * usize::from(share)) <= 200, "{share}: {}", now.len());
        moved = now;
    }
}

#[test]
fn a_service_that_is_declared_anew_during_a_ramp_gets_no_share_that_it_would_refuse() {
    let mut shop = Shop::new(|_| {});
    shop.place(to("us", 50)).expect("possible");
    let mut service = Service::clone(&shop.service().spec);
    let mut declare = |service: &Service| {
        shop.apply(Command::ApplyService { service: service.clone(), if_revision: None })
            .expect("possible");
        shop.up("us");
        shop.serves()
    };
    service.pools[1].endpoints[0].address = Address::Name(named("us.example.net"));
    assert_eq!(declare(&service), "eu us");
    service.failover.exclusive = Some(holdfast_types::spec::Exclusive::default());
    service.failover.failback = holdfast_types::spec::Failback::Manual;
    assert_eq!(declare(&service), "eu");
}

#[test]
fn each_side_of_a_split_takes_over_from_the_other() {
    let mut shop = Shop::new(|_| {});
    shop.down("ap");
    shop.place(to("us", 10)).expect("possible");
    assert_eq!(shop.serves(), "eu us");
    shop.down("us");
    assert_eq!(shop.serves(), "eu");
    shop.up("us");
    assert_eq!(shop.serves(), "eu us");
    shop.down("eu");
    assert_eq!(shop.serves(), "us");
}

#[test]
fn during_a_ramp_back_the_rest_stays_where_it_was() {
    let mut shop = Shop::new(|_| {});
    shop.place(to("ap", 100)).expect("possible");
    shop.place_as(2, to("eu", 10), &[]).expect("possible");
    shop.pass(HOUR);
    assert_eq!(shop.serves(), "ap eu");
}

#[test]
fn a_ramp_takes_no_clients_from_a_pool_that_has_them_all() {
    let mut shop = Shop::new(|_| {});
    shop.down("eu");
    shop.place(to("us", 10)).expect("possible");
    assert_eq!((shop.serves(), shop.is_reached()), ("us".into(), true));
}

#[test]
fn a_drained_pool_serves_only_if_nothing_else_lives() {
    let mut shop = Shop::new(|service| service.policy = Policy::Weighted);
    shop.place(draining(&["eu"])).expect("possible");
    assert_eq!((shop.serves(), shop.is_reached()), ("us ap".into(), true));
    shop.explains("pool eu is out of rotation by plan away");
    shop.see(&["us", "ap"], ObserverState::Down);
    assert_eq!(shop.serves(), "eu");
}

#[test]
fn a_layout_that_the_service_cannot_follow_is_refused() {
    let mut shop = Shop::new(|_| {});
    for (layout, problem) in [
        (to("moon", 100), "service shop has no pool moon"),
        (to("us", 0), "a share is 1 to 100 percent, not 0"),
        (draining(&POOLS), "every pool of service shop would be drained"),
    ] {
        assert_eq!(shop.place(layout), Err(Unplaceable::Impossible(problem.into())));
    }
    assert_eq!(shop.told("placement.set"), 0);
}

#[test]
fn a_fault_moves_the_answer_but_no_verdict_alert_or_budget_and_ends_by_itself() {
    let mut shop = Shop::new(|_| {});
    let verdicts = shop.told("verdict.changed");
    shop.inject(&["eu"]).expect("possible");
    assert_eq!(shop.serves(), "us");
    shop.explains("drill weekly drains endpoint eu for another 1m");
    shop.pass(MINUTE / 2);
    shop.inject(&["eu"]).expect("a renewal");
    shop.pass(MINUTE / 2);
    assert_eq!(shop.serves(), "us");
    shop.pass(MINUTE / 2);
    assert_eq!(shop.serves(), "eu");
    assert_eq!((shop.told("fault.injected"), shop.told("fault.withdrawn")), (1, 1));
    assert_eq!((shop.told("verdict.changed"), shop.told("alert.began")), (verdicts, 0));
    assert!(shop.service().moves.is_empty() && shop.state.data.moves.is_empty());
}

#[test]
fn the_end_of_a_drill_leads_back_at_once_even_if_its_fault_moved_the_answer_first() {
    let mut shop =
        Shop::new(|service| service.failover.failback = holdfast_types::spec::Failback::Manual);
    shop.inject(&["eu"]).expect("possible");
    shop.place(to("us", 10)).expect("possible");
    assert_eq!(shop.serves(), "us");
    shop.unplace(true);
    shop.pass(MINUTE);
    assert_eq!((shop.serves(), shop.brake()), ("eu".into(), None));
}

#[test]
fn a_fault_needs_headroom_only_where_it_moves_a_pool_or_an_address_family() {
    for (last_capacity, failed, lacks) in [
        (60, &["eu", "eu6"][..], true),
        (60, &["eu"][..], true),
        (60, &["eu6"][..], false),
        (60, &["us"][..], false),
        (100, &["eu", "eu6"][..], false),
        (100, &["eu"][..], false),
    ] {
        let mut shop = Shop::new(|service| {
            let address = Address::Ip(named("fd00::1"));
            let six = Endpoint { name: named("eu6"), address, port: 80, weight: 1, probe: None };
            service.pools[0].endpoints.push(six);
            service.pools[1].capacity = Some(60);
            service.pools[2].capacity = Some(last_capacity);
            service.failover.without_headroom = holdfast_types::spec::WithoutHeadroom::Approve;
        });
        shop.see(&["eu6"], ObserverState::Up);
        let failed = failed.iter().map(|name| named(name)).collect();
        assert_eq!(shop.state.fault_lacks_headroom(&super::shop(), &failed), lacks, "{failed:?}");
    }
}

#[test]
fn a_fault_yields_to_pauses_orders_and_real_failures() {
    let deeds: [fn(&mut Shop); 4] = [
        Shop::pause,
        |shop| shop.down("us"),
        |shop| assert!(shop.order(drain("us")).is_ok()),
        |shop| shop.act(|state, work| state.withdraw_fault(work, &super::shop(), &named("weekly"))),
    ];
    for deed in deeds {
        let mut shop = Shop::new(|_| {});
        assert!(shop.inject(&POOLS).is_err(), "nothing would be left");
        shop.inject(&["eu", "ap"]).expect("possible");
        deed(&mut shop);
        assert_eq!((shop.serves(), &shop.service().guidance.fault), ("eu".into(), &None));
    }
}

//! Long mixtures of failures, orders, placements and faults, the same in every run.

use super::*;

const WALKS: u64 = 90;
const STEPS: usize = 40;

/// Returns the next number of a linear congruential sequence, below `bound`.
fn draw(seed: &mut u64, bound: u8) -> u8 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    u8::try_from((*seed >> 33) % u64::from(bound)).expect("below the bound")
}

fn step(shop: &mut Shop, seed: &mut u64) {
    let mut pool = || POOLS[usize::from(draw(seed, 3))];
    let (one, other) = (pool(), pool());
    let share = [10, 100, 100][usize::from(draw(seed, 3))];
    match draw(seed, 13) {
        0..=2 => shop.up(one),
        3 | 4 => shop.down(one),
        5 => drop(shop.place(to(one, share))),
        6 => drop(shop.place(PoolLayout { drained: [named(other)].into(), ..to(one, share) })),
        7 => drop(shop.place_as(2, draining(&[one, other]), &[])),
        8 => shop.unplace(share == 100),
        9 => drop(shop.inject(&[one, other])),
        10 => drop(shop.order(drain(one))),
        11 => drop(shop.approve(one, &[])),
        _ => shop.pass(MINUTE * u32::from(share)),
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn nothing_dead_is_served_while_something_lives_unless_a_brake_says_why() {
    let mut splits = 0;
    for walk in 0..WALKS {
        let mut seed = walk;
        let mut shop = Shop::new(|service| match walk % 3 {
            0 => {}
            1 => service.policy = Policy::Weighted,
            _ => service.failover.mode = Mode::Approve,
        });
        for number in 0..STEPS {
            step(&mut shop, &mut seed);
            let service = shop.service();
            let lives = service.endpoints.values().any(|one| one.verdict == Verdict::Up);
            let mut served = service.selection.served.iter();
            let is_wrong = served.any(|one| service.verdict_of(&one.endpoint) == Verdict::Down);
            let is_held = walk % 3 == 2 && service.blocked.is_some();
            assert!(!(lives && is_wrong) || is_held, "walk {walk}, step {number}: {service:?}");
            splits += usize::from(service.selection.basis == Basis::Split);
        }
        let restored = State::restore(shop.state.snapshot().clone());
        assert_eq!(restored.next_deadline(), shop.state.next_deadline());
    }
    assert!(splits > 50, "{splits}");
}

//! A drained pool is left whatever the budget says, and the checker S9 knows that.

use super::*;

#[test]
fn a_drained_pool_is_left_with_a_full_budget_also_after_a_snapshot() {
    for (by_plan, restores) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut shop = Shop::new(|service| service.failover.max_moves = 1);
        shop.down("ap");
        shop.down("eu");
        if by_plan {
            shop.place(draining(&["us"])).expect("possible");
        } else {
            shop.order(drain("us")).expect("possible");
        }
        assert_eq!((shop.serves(), shop.service().moves.len()), ("us".into(), 1));
        if restores {
            shop.state = State::restore(shop.state.snapshot().clone());
            shop.checker.restored(AgentId(1));
        }
        // The checker counts anew after a snapshot, so clients leave the drained pool twice.
        for _ in 0..2 {
            shop.up("eu");
            assert_eq!(shop.serves(), "eu");
            shop.down("eu");
            assert_eq!(shop.serves(), "us");
        }
        assert_eq!(shop.service().moves.len(), 5);
    }
}
